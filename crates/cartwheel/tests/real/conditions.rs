//! Tests conditional requests and the legacy paths over HTTP.

use crate::cluster::Cluster;
use crate::http::{Response, get, put, send};

#[test]
fn writes_and_deletes_with_a_false_condition_are_refused() {
    let cluster = Cluster::of_three();
    let path = "/buckets/b/keys/k";
    let send_with = |method: &str, header: (&str, &str), body: &str| -> Response {
        let headers = [("Content-Type", "text/plain"), header];
        send(cluster.http(0), method, path, &headers, body).expect("answered")
    };
    assert_eq!(
        send_with("PUT", ("If-Match", "*"), "one").status,
        412,
        "the key does not exist yet"
    );
    assert_eq!(
        send_with("PUT", ("If-None-Match", "\"t\""), "one").status,
        204,
        "a missing key matches no tag"
    );
    let current = get(cluster.http(1), path).expect("answered");
    let tag = current.header("etag").expect("a tag");
    let vclock = current.vclock().expect("a context");
    for header in [
        ("If-Match", "\"t\""),
        ("If-None-Match", tag),
        ("If-Unmodified-Since", "Mon, 01 Jan 2024 00:00:00 GMT"),
    ] {
        assert_eq!(send_with("PUT", header, "two").status, 412, "{header:?}");
        assert_eq!(send_with("DELETE", header, "").status, 412, "{header:?}");
    }
    assert_eq!(
        get(cluster.http(2), path).expect("answered").body,
        "one",
        "nothing was applied"
    );
    let headers = [
        ("Content-Type", "text/plain"),
        ("If-Match", tag),
        ("X-Riak-Vclock", vclock),
    ];
    assert_eq!(
        send(cluster.http(2), "PUT", path, &headers, "two")
            .expect("answered")
            .status,
        204
    );
    let mismatch = send(cluster.http(1), "GET", path, &[("If-Match", tag)], "").expect("answered");
    assert_eq!(mismatch.status, 412, "the condition also applies to a get");
    assert_eq!(
        send_with("DELETE", ("If-Match", tag), "").status,
        412,
        "the ETag has changed"
    );
    let tag = get(cluster.http(0), path)
        .expect("answered")
        .header("etag")
        .expect("a tag")
        .to_owned();
    assert_eq!(send_with("DELETE", ("If-Match", &tag), "").status, 204);
    assert_eq!(get(cluster.http(1), path).expect("answered").status, 404);
}

#[test]
fn a_deleted_key_has_no_tag_but_the_date_of_its_delete() {
    let cluster = Cluster::of_three();
    let http = cluster.http(0);
    let path = "/buckets/b/keys/k";
    let status = |method: &str, conditions: &[(&str, &str)]| {
        let headers = [&[("Content-Type", "text/plain")], conditions].concat();
        send(http, method, path, &headers, "").expect("answered").status
    };
    assert_eq!((status("PUT", &[]), status("DELETE", &[])), (204, 204));
    let deleted = get(http, path).expect("answered");
    let any = ("If-Match", "*");
    let vclock = ("X-Riak-Vclock", deleted.vclock().expect("a context"));
    assert_eq!(
        ["GET", "DELETE", "PUT"].map(|method| status(method, &[any])),
        [404, 404, 412]
    );
    assert_eq!(status("DELETE", &[any, vclock]), 412);
    assert_eq!(
        status("PUT", &[("If-Unmodified-Since", "Mon, 01 Jan 2024 00:00:00 GMT")]),
        412
    );
    assert_eq!(
        status(
            "PUT",
            &[("If-None-Match", "*"), ("X-Riak-If-Not-Modified", vclock.1)]
        ),
        409
    );
    assert_eq!(status("PUT", &[("If-None-Match", "*")]), 204);
    assert_eq!(status("GET", &[]), 200, "the tombstone is not a sibling");
}

#[test]
fn counters_and_properties_have_preconditions_too() {
    let cluster = Cluster::of_three();
    let counter = "/buckets/b/counters/k";
    let props = "/buckets/b/props";
    for (method, path, condition, status) in [
        ("PUT", props, ("If-Match", "\"t\""), 412),
        ("PUT", props, ("If-None-Match", "*"), 412),
        ("PUT", props, ("If-Match", "*"), 204),
        ("POST", counter, ("If-Match", "*"), 412),
        ("POST", counter, ("If-None-Match", "*"), 204),
        ("POST", counter, ("If-None-Match", "*"), 412),
        ("GET", counter, ("If-Match", "\"t\""), 412),
    ] {
        let body = if path == props {
            r#"{"props":{"allow_mult":true}}"#
        } else {
            "1"
        };
        let response = send(
            cluster.http(0),
            method,
            path,
            &[("Content-Type", "application/json"), condition],
            body,
        );
        assert_eq!(
            response.expect("answered").status,
            status,
            "{method} {path} {condition:?}"
        );
    }
    assert_eq!(get(cluster.http(0), counter).expect("answered").body, "1");
}

/// The client lost the response to its first attempt, which changed the entity tag.
#[test]
fn a_retried_request_does_not_fail_because_of_its_first_attempt() {
    let cluster = Cluster::of_three();
    let path = "/buckets/b/keys/k";
    assert_eq!(
        put(cluster.http(0), path, None, "one").expect("answered").status,
        204
    );
    for (method, id) in [
        ("PUT", "0000000000000000000000000000000a"),
        ("DELETE", "0000000000000000000000000000000b"),
    ] {
        let found = get(cluster.http(0), path).expect("answered");
        let headers = [
            ("Content-Type", "text/plain"),
            ("If-Match", found.header("etag").expect("a tag")),
            ("X-Riak-Vclock", found.vclock().expect("a context")),
            ("X-Cartwheel-Request-Id", id),
        ];
        for node in 0..3 {
            let response = send(cluster.http(node), method, path, &headers, "two").expect("answered");
            assert_eq!(response.status, 204, "{method} at node {node}");
        }
    }
}

#[test]
fn the_old_paths_refer_to_the_same_keys_and_links() {
    let cluster = Cluster::of_three();
    let http = cluster.http(0);
    let headers = [
        ("Content-Type", "text/plain"),
        ("Link", "</riak/o/k2>; riaktag=\"next\""),
    ];
    assert_eq!(
        send(http, "PUT", "/riak/b/k", &headers, "milk")
            .expect("answered")
            .status,
        204
    );
    let new = get(cluster.http(1), "/buckets/b/keys/k").expect("answered");
    let up = "</buckets/o/keys/k2>; riaktag=\"next\", </buckets/b>; rel=\"up\"";
    assert_eq!((new.body.as_str(), new.header("link")), ("milk", Some(up)));
    let old = get(cluster.http(2), "/riak/b/k").expect("answered");
    assert_eq!(
        old.header("link"),
        Some("</riak/o/k2>; riaktag=\"next\", </riak/b>; rel=\"up\"")
    );
    let made = send(http, "POST", "/riak/b", &headers, "bread").expect("answered");
    let location = made.header("location").expect("a location").to_owned();
    assert!(made.status == 201 && location.starts_with("/riak/b/"), "{made:?}");
    assert_eq!(get(http, &location).expect("answered").body, "bread");

    let root = send(http, "GET", "/", &[("Accept", "application/json")], "").expect("answered");
    let paths: serde_json::Value = serde_json::from_str(&root.body).expect("JSON");
    assert_eq!(
        (root.status, &paths["riak_kv_wm_buckets"]),
        (200, &"/buckets".into())
    );
}
