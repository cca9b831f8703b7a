//! Tests a key whose siblings exceed the limit for their total size.

use cartwheel_riak::pb::message::RpbPutResp;

use crate::http::{delete, get, put};
use crate::pb::{self, Client, single_node};

const PATH: &str = "/buckets/carts/keys/alice";

#[test]
fn a_key_with_too_many_siblings_refuses_writes_until_a_client_reconciles_them() {
    let dir = tempfile::tempdir().expect("a directory");
    let (node, pb) = single_node(&dir, "siblings_bytes_max = 10000");
    let value = "v".repeat(1_000);
    let mut accepted = 0;
    let mut refused = None;
    while refused.is_none() {
        let response = put(node.http, PATH, None, &value).expect("answered");
        match response.status {
            204 => accepted += 1,
            _ => refused = Some(response),
        }
    }
    assert!(
        (7..10).contains(&accepted),
        "{accepted} writes, of 1,000 bytes and what the server adds"
    );
    let refused = refused.expect("the last write is refused");
    assert_eq!(refused.status, 409, "{refused:?}");
    for word in [
        "carts",
        "alice",
        "siblings_bytes_max is 10000",
        "vclock",
        "nothing was done",
    ] {
        assert!(refused.body.contains(word), "{word}: {refused:?}");
    }
    let mut client = Client::connect(pb);
    let why = client
        .ask::<RpbPutResp>(&pb::put("carts", "alice", &value))
        .expect_err("refused, too");
    assert_eq!(why, refused.body.trim_end());
    assert_eq!(node.count("siblings_refused"), 2);
    node.wait_until_logged("siblings pile up");
    assert_eq!(
        node.log().matches("siblings pile up").count(),
        1,
        "{}",
        node.log()
    );

    let read = get(node.http, PATH).expect("answered");
    assert_eq!(read.status, 300);
    let large = "w".repeat(20_000);
    assert_eq!(
        put(node.http, PATH, read.vclock(), &large)
            .expect("answered")
            .status,
        204
    );
    assert_eq!(get(node.http, PATH).expect("answered").values(), [large]);
    assert_eq!(delete(node.http, PATH, None).expect("answered").status, 204);
    assert_eq!(get(node.http, PATH).expect("answered").status, 404);
}
