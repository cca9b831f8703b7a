use crate::cluster::Cluster;
use crate::http::{get, put, put_as, send};

#[test]
fn concurrent_writes_are_both_returned_until_a_client_reconciles_them() {
    let cluster = Cluster::of_three();
    let cart = "/buckets/carts/keys/anna";
    assert_eq!(
        put(cluster.http(0), cart, None, "milk").expect("answered").status,
        204
    );
    let current = get(cluster.http(1), cart).expect("answered");
    assert_eq!(current.values(), ["milk"]);

    // Two devices add an item to the same version of the cart.
    for (node, cart_body) in [(1, "milk, bread"), (2, "milk, eggs")] {
        let written = put(cluster.http(node), cart, current.vclock(), cart_body).expect("answered");
        assert_eq!(written.status, 204, "{written:?}");
    }
    let conflict = get(cluster.http(0), cart).expect("answered");
    assert_eq!(conflict.status, 300, "{conflict:?}");
    let mut values = conflict.values();
    values.sort();
    assert_eq!(values, ["milk, bread", "milk, eggs"]);

    let all = "milk, bread, eggs";
    assert_eq!(
        put(cluster.http(2), cart, conflict.vclock(), all)
            .expect("answered")
            .status,
        204
    );
    let reconciled = get(cluster.http(1), cart).expect("answered");
    assert_eq!((reconciled.status, reconciled.body.as_str()), (200, all));
}

#[test]
fn a_delete_removes_only_the_versions_in_its_context() {
    let cluster = Cluster::of_three();
    let cart = "/buckets/carts/keys/berta";
    put(cluster.http(0), cart, None, "milk").expect("answered");
    let deleted = send(cluster.http(1), "DELETE", cart, &[], "").expect("answered");
    assert_eq!(deleted.status, 204, "{deleted:?}");
    let deleted = get(cluster.http(2), cart).expect("answered");
    assert_eq!(
        (deleted.status, deleted.header("x-riak-deleted")),
        (404, Some("true"))
    );
    assert!(deleted.vclock().is_some(), "a deleted key still has a context");

    put(cluster.http(0), cart, None, "eggs").expect("answered");
    let conflict = get(cluster.http(2), cart).expect("answered");
    assert_eq!(
        conflict.status, 300,
        "a write that is concurrent with the delete becomes its sibling"
    );
    let mut values = conflict.values();
    values.sort();
    assert_eq!(values, ["", "eggs"]);
}

#[test]
fn a_retried_request_writes_once() {
    let cluster = Cluster::of_three();
    let headers = [
        ("Content-Type", "text/plain"),
        ("X-Cartwheel-Request-Id", "0123456789abcdef0123456789abcdef"),
    ];
    let made: Vec<_> = (0..2)
        .map(|_| send(cluster.http(0), "POST", "/buckets/carts/keys", &headers, "milk").expect("answered"))
        .collect();
    assert_eq!(made[0].status, 201, "{made:?}");
    let location = made[0].header("location").expect("a location");
    assert_eq!(made[1].header("location"), Some(location));
    assert_eq!(
        get(cluster.http(1), location).expect("answered").values(),
        ["milk"]
    );
}

#[test]
#[ignore = "second tier: slow"]
fn each_retry_of_a_write_gets_its_own_quorum() {
    let mut cluster = Cluster::of_three();
    let node = cluster.http(0);
    let cart = "/buckets/carts/keys/clara";
    let status = |options: &str| {
        let id = "0123456789abcdef0123456789abcdef";
        put_as(node, &format!("{cart}?{options}"), id, None, "milk")
            .expect("answered")
            .status
    };
    cluster.nodes[2].kill();
    assert_eq!(["w=2", "w=3&timeout=500", "w=2"].map(status), [204, 503, 204]);
    cluster.nodes[2].start();
    cluster.wait_until_drained();
    assert_eq!(status("w=3"), 204);
    assert_eq!(get(cluster.http(2), cart).expect("answered").values(), ["milk"]);
}

#[test]
fn a_body_that_is_too_large_is_refused_with_the_limit() {
    let cluster = Cluster::of_three();
    let request = [("Content-Type", "text/plain")];
    let path = "/buckets/b/keys/large";
    let large = "x".repeat((8 << 20) + 1);
    let refused = send(cluster.http(0), "PUT", path, &request, &large);
    // The node responds before it has read the whole body. A client that is still sending may not receive
    // this response.
    if let Ok(refused) = refused {
        assert_eq!(refused.status, 413);
        assert_eq!(refused.body, "body too large: body_bytes_max is 8388608 bytes\n");
    }
    assert_eq!(get(cluster.http(0), path).expect("answered").status, 404);
}
