//! Tests that responses and stored values share the budget of request bodies.

use std::io::{Read, Write};
use std::net::TcpStream;

use cartwheel_riak::pb::message::RpbPutResp;

use crate::cluster::wait_until;
use crate::http;
use crate::pb::{Client, put, single_node};

const CONFIG: &str = "bodies_bytes_max = 20000000";

#[test]
fn unread_responses_hold_up_large_reads_but_no_small_ones() {
    let dir = tempfile::tempdir().expect("a directory");
    let (node, pb) = single_node(&dir, CONFIG);
    let mut client = Client::connect(pb);
    let large = "x".repeat(8_000_000);
    client
        .ask::<RpbPutResp>(&put("b", "large", &large))
        .expect("written");
    client
        .ask::<RpbPutResp>(&put("b", "medium", &large[..100_000]))
        .expect("written");

    let mut slow = TcpStream::connect(node.http).expect("connected");
    slow.write_all(b"GET /buckets/b/keys/large HTTP/1.0\r\n\r\n")
        .expect("sent");
    slow.read_exact(&mut [0; 100]).expect("the response has begun");

    let get =
        |key| http::send(node.http, "GET", &format!("/buckets/b/keys/{key}"), &[], "").expect("answered");
    let refused = get("large");
    assert_eq!(refused.status, 503);
    assert!(refused.body.contains("bodies_bytes_max"), "{refused:?}");
    assert_eq!(get("medium").body.len(), 100_000);

    drop(slow);
    wait_until("there is room again", || get("large").body == large);
}

#[test]
fn a_page_of_a_bucket_ends_before_the_large_values_that_follow_small_ones() {
    let dir = tempfile::tempdir().expect("a directory");
    let (node, pb) = single_node(&dir, CONFIG);
    let mut client = Client::connect(pb);
    // The store knows beforehand only of values that are larger still.
    let sizes = [10; 100].into_iter().chain([400_000; 40]).chain([6_000_000, 10]);
    for (key, size) in sizes.enumerate() {
        let put = put("b", &format!("{key:03}"), &"x".repeat(size));
        client.ask::<RpbPutResp>(&put).expect("written");
    }

    let mut pages = Vec::new();
    let mut request = serde_json::json!({"bucket": "b"});
    loop {
        let json = [("Content-Type", "application/json")];
        let response = http::send(
            node.http,
            "POST",
            "/cartwheel/data/size",
            &json,
            &request.to_string(),
        );
        let page: serde_json::Value = serde_json::from_str(&response.expect("answered").body).expect("JSON");
        pages.push(["keys", "bytes"].map(|name| page["found"][name].as_u64().expect("a number")));
        if page["next"].is_null() {
            break;
        }
        request["after"] = page["next"].clone();
    }

    assert_eq!(pages.iter().map(|[keys, _]| keys).sum::<u64>(), 142);
    let is_bounded = |[keys, bytes]: &[u64; 2]| *keys == 1 || *bytes <= 4 << 20;
    assert!(pages.iter().all(is_bounded), "{pages:?}");
}

#[test]
fn a_request_does_not_wait_for_the_memory_of_its_own_body() {
    let dir = tempfile::tempdir().expect("a directory");
    let (node, _) = single_node(&dir, "bodies_bytes_max = 8388608");
    let value = "x".repeat(2_000_000);
    let headers = [("Content-Type", "text/plain"), ("If-None-Match", "*")];
    let statuses = [(); 2].map(|()| {
        let response = http::send(node.http, "PUT", "/buckets/b/keys/k", &headers, &value);
        response.expect("answered").status
    });
    assert_eq!(statuses, [204, 412]);

    let request = serde_json::json!({"lines": [], "undelete": false}).to_string() + &" ".repeat(100_000);
    let json = [("Content-Type", "application/json")];
    let imported = http::send(node.http, "POST", "/cartwheel/data/import", &json, &request);
    assert_eq!(imported.expect("answered").status, 200);
}
