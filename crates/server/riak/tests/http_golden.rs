//! Replays recorded exchanges with Riak against the HTTP mapping. A simple in-memory store stands in for the
//! node.
//!
//! Some values always differ from Riak's: contexts, tags, dates, boundaries and generated keys. The tests
//! check only that they are present where Riak sent one. If the recording uses such a value in a later
//! request, the tests send our value instead.

#[path = "http_golden/in_memory_node.rs"]
mod in_memory_node;

use cartwheel_testkit::riak::http::exchange::{self, Exchange, ReplacedValues};
use cartwheel_testkit::riak::http::recordings::{self, Recording};
use in_memory_node::InMemoryNode;

fn replay(recording: &Recording) {
    let exchanges = Exchange::parse_all(recording.text);
    assert!(exchanges.len() > 5, "the file was read");
    let mut node = InMemoryNode::default();
    let mut replaced = ReplacedValues::default();
    for (path, headers, body) in recording.before {
        assert_eq!(
            node.answer(&exchange::request("PUT", path, headers), body)
                .status(),
            204,
            "{path}"
        );
    }
    for exchange in &exchanges {
        let response = node.answer(&exchange.request(&replaced), &exchange.body(&replaced));
        exchange
            .compare(&response, &mut replaced)
            .unwrap_or_else(|why| panic!("{}\n{why}", exchange.line()));
    }
}

#[test]
fn objects_match_the_recording() {
    replay(&recordings::OBJECTS);
}

#[test]
fn siblings_match_the_recording() {
    replay(&recordings::SIBLINGS);
}

#[test]
fn listings_and_index_queries_match_the_recording() {
    replay(&recordings::LISTINGS);
}

#[test]
fn data_types_match_the_recording() {
    replay(&recordings::DATA_TYPES);
}

#[test]
fn properties_match_the_recording() {
    replay(&recordings::PROPS);
}

/// Checks behaviour that no recording contains, but that follows from Riak's source code
/// (`riak_kv_wm_object`, `riak_kv_wm_counter`, `riak_index`).
#[test]
fn unrecorded_cases_follow_riaks_source_code() {
    let mut node = InMemoryNode::default();
    let mut request = |method: &str, path: &str, headers: &str, body: &str| {
        node.answer(&exchange::request(method, path, headers), body)
    };
    let text =
        |response: &cartwheel_riak::http::Response| String::from_utf8_lossy(response.body()).into_owned();
    let header = |response: &cartwheel_riak::http::Response, name: &str| {
        response
            .headers()
            .get(name)
            .map(|value| value.to_str().expect("text").to_owned())
    };
    let json = "{\"Content-Type\":\"application/json\",\"Accept\":\"application/json\"}";

    // A write that creates siblings succeeds even if the client accepts neither format for them, because it
    // has already been applied.
    let props = request(
        "PUT",
        "/buckets/s/props",
        json,
        "{\"props\":{\"allow_mult\":true}}",
    );
    assert_eq!(props.status(), 204);
    assert_eq!(
        request("PUT", "/buckets/s/keys/k?returnbody=true", json, "1").status(),
        200
    );
    let listed = request("PUT", "/buckets/s/keys/k?returnbody=true", json, "2");
    assert_eq!(
        (listed.status().as_u16(), text(&listed).lines().next()),
        (300, Some("Siblings:"))
    );
    let any = "{\"Content-Type\":\"application/json\",\"Accept\":\"*/*\"}";
    let whole = request("PUT", "/buckets/s/keys/k?returnbody=true", any, "3");
    assert!(
        header(&whole, "content-type").is_some_and(|value| value.starts_with("multipart/mixed")),
        "{whole:?}"
    );
    assert_eq!(
        request("GET", "/buckets/s/keys/k", json, "").status(),
        406,
        "a read may be refused"
    );
    // Only `true` requests the body. Other values are ignored, without an error.
    assert_eq!(
        request("PUT", "/buckets/s/keys/l?returnbody=1", json, "1").status(),
        204
    );
    assert_eq!(
        request("GET", "/buckets/s/keys/l?notfound_ok=True", "{}", "").status(),
        200
    );

    // If a sibling is a tombstone, the response says so.
    let seen = request("GET", "/buckets/s/keys/l", "{}", "");
    let seen = format!(
        "{{\"X-Riak-Vclock\":{:?}}}",
        header(&seen, "x-riak-vclock").expect("a vclock")
    );
    assert_eq!(request("PUT", "/buckets/s/keys/l", json, "2").status(), 204);
    assert_eq!(request("DELETE", "/buckets/s/keys/l", &seen, "").status(), 204);
    let list = text(&request("GET", "/buckets/s/keys/l", "{}", ""));
    let tags: Vec<&str> = list.lines().skip(1).collect();
    let shown = tags
        .iter()
        .map(|tag| request("GET", &format!("/buckets/s/keys/l?vtag={tag}"), "{}", ""));
    let deleted = shown.map(|one| (header(&one, "x-riak-deleted"), text(&one)));
    let mut deleted: Vec<(Option<String>, String)> = deleted.collect();
    deleted.sort();
    assert_eq!(
        deleted,
        [(None, "2".to_owned()), (Some("true".to_owned()), String::new())]
    );

    // A legacy counter can be read in any bucket, but only updated in one that keeps siblings.
    assert_eq!(request("GET", "/buckets/one/counters/c", "{}", "").status(), 404);
    assert_eq!(
        request("POST", "/buckets/one/counters/c", "{}", "1").status(),
        409
    );
    // A bucket's legacy path returns properties and keys together.
    let old_path = request("GET", "/riak/s?keys=true", "{}", "");
    let shown: serde_json::Value = serde_json::from_slice(old_path.body()).expect("JSON");
    assert_eq!(shown["props"]["name"], "s");
    assert_eq!(shown["keys"].as_array().map(Vec::len), Some(2));
    let only_keys = request("GET", "/riak/s?keys=true&props=false", "{}", "");
    assert_eq!(
        only_keys.body(),
        request("GET", "/buckets/s/keys?keys=true", "{}", "").body()
    );
    // Zero means the default timeout.
    assert_eq!(
        request("GET", "/buckets/s/index/f_bin/x?timeout=0", "{}", "").status(),
        200
    );
    assert_eq!(
        request("GET", "/types/sets/buckets/s/datatypes/k?timeout=0", "{}", "").status(),
        404
    );
}
