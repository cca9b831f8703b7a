use std::collections::BTreeSet;
use std::io::Write;
use std::net::SocketAddr;

use bytes::Bytes;
use cartwheel_riak::pb::message::{
    CodedMessage, DtUpdateReq, DtUpdateResp, IndexQueryType, RpbGetReq, RpbIndexBodyResp, RpbIndexReq,
    RpbIndexResp, RpbListBucketsReq, RpbListBucketsResp, RpbListKeysReq, RpbListKeysResp, RpbPair, RpbPutReq,
    RpbPutResp,
};
use serde_json::{Value, json};

use crate::cluster::{Cluster, wait_until_ok};
use crate::data_commands::create_type;
use crate::http::{self, Response, delete, get};
use crate::https::{Authority, Client as HttpsClient};
use crate::pb::{Client, put, single_node, three_nodes};
use crate::security::node_with_users_and_grants;

const KEYS: usize = 3_000;
/// The maximum number of requests that are sent before their responses are read.
const PIPELINED_MAX: usize = 100;

fn name(number: usize) -> String {
    format!("key-{number:05}")
}

fn names(numbers: impl Iterator<Item = usize>) -> BTreeSet<String> {
    numbers.map(name).collect()
}

fn put_with_index_entries(number: usize) -> RpbPutReq {
    let mut put = put("many", &name(number), "a value");
    let number = i64::try_from(number).expect("the number fits") - 100;
    put.content.indexes = vec![
        RpbPair::new(b"n_int", number.to_string().as_bytes()),
        RpbPair::new(b"half_bin", if number % 2 == 0 { b"even" } else { b"odd" }),
    ];
    put
}

fn write_all(to: SocketAddr, puts: impl Iterator<Item = RpbPutReq>) {
    let mut client = Client::connect(to);
    let mut unanswered = 0;
    for put in puts {
        client.send(&put).expect("sent");
        unanswered += 1;
        if unanswered == PIPELINED_MAX {
            client.expect::<RpbPutResp>().expect("written");
            unanswered -= 1;
        }
    }
    (0..unanswered).for_each(|_| drop(client.expect::<RpbPutResp>().expect("written")));
}

/// The body must be chunked.
pub fn objects(response: &Response) -> Vec<Value> {
    assert_eq!(response.header("transfer-encoding"), Some("chunked"));
    // The objects are not nested, and the text between them contains no braces.
    let json = |part: &str| Some(serde_json::from_str(&part[part.find('{')?..]).expect("JSON"));
    response.body.split_inclusive('}').filter_map(json).collect()
}

fn texts(value: &Value) -> Vec<String> {
    let all = value.as_array().unwrap_or_else(|| panic!("a list: {value}"));
    all.iter()
        .map(|text| text.as_str().expect("text").to_owned())
        .collect()
}

pub fn json_at(to: SocketAddr, path: &str) -> Value {
    let response = get(to, path).expect("answered");
    assert_eq!(response.status, 200, "{response:?}");
    serde_json::from_str(&response.body).unwrap_or_else(|error| panic!("{error}: {response:?}"))
}

fn keys_at(to: SocketAddr, path: &str) -> Result<BTreeSet<String>, String> {
    let body = json_at(to, path);
    match body.get("keys") {
        Some(keys) => {
            let all = texts(keys);
            let distinct = texts(keys).into_iter().collect::<BTreeSet<_>>();
            assert_eq!(all.len(), distinct.len(), "the listing has no duplicates");
            Ok(distinct)
        }
        None => Err(body.to_string()),
    }
}

pub fn read_stream<M: CodedMessage + Default>(
    client: &mut Client,
    ask: &impl CodedMessage,
    is_done: impl Fn(&M) -> bool,
) -> Vec<M> {
    client.send(ask).expect("sent");
    let mut all = Vec::new();
    loop {
        let part: M = client.expect().expect("a part");
        let done = is_done(&part);
        all.push(part);
        if done {
            return all;
        }
    }
}

pub fn list_keys(bucket: &'static str) -> RpbListKeysReq {
    RpbListKeysReq {
        bucket: bucket.into(),
        ..RpbListKeysReq::default()
    }
}

#[test]
#[ignore = "second tier: slow"]
fn thousands_of_keys_are_listed_by_every_node_even_if_others_are_down() {
    let (mut cluster, pb) = three_nodes();
    write_all(pb[0], (0..KEYS).map(put_with_index_entries));
    write_all(
        pb[1],
        [put("few", "only", "x"), put("few", "gone", "x")].into_iter(),
    );
    let current = get(cluster.http(0), "/buckets/few/keys/gone").expect("answered");
    let deleted = delete(cluster.http(0), "/buckets/few/keys/gone", current.vclock()).expect("answered");
    assert_eq!(deleted.status, 204);
    cluster.wait_until_drained();

    let all = names(0..KEYS);
    for node in 0..3 {
        assert_eq!(
            keys_at(cluster.http(node), "/buckets/many/keys?keys=true"),
            Ok(all.clone()),
            "n{node}"
        );
        let streamed = get(cluster.http(node), "/buckets/many/keys?keys=stream").expect("answered");
        let parts = objects(&streamed);
        assert!(parts.len() >= 3, "{} parts", parts.len());
        assert_eq!(
            parts
                .iter()
                .flat_map(|part| texts(&part["keys"]))
                .collect::<BTreeSet<_>>(),
            all
        );
    }
    assert_other_http_listings(&cluster);

    let mut client = Client::connect(pb[2]);
    let parts =
        read_stream::<RpbListKeysResp>(&mut client, &list_keys("many"), |part| part.done == Some(true));
    let listed = parts
        .iter()
        .flat_map(|part| &part.keys)
        .map(|key| String::from_utf8_lossy(key).into_owned());
    assert_eq!(listed.collect::<BTreeSet<_>>(), all);
    let buckets: RpbListBucketsResp = client.ask(&RpbListBucketsReq::default()).expect("answered");
    assert_eq!(
        (buckets.buckets, buckets.done),
        (vec![Bytes::from("few"), Bytes::from("many")], None)
    );
    let unknown = RpbListKeysReq {
        bucket_type: Some("none".into()),
        ..list_keys("many")
    };
    let refused = client.ask::<RpbListKeysResp>(&unknown);
    assert_eq!(refused, Err("No bucket-type named 'none'".to_owned()));

    // While n2 is down, it misses some writes. It fetches them later, and updates its index.
    cluster.nodes[1].kill();
    write_all(pb[0], (KEYS..KEYS + 200).map(put_with_index_entries));
    let more = names(0..KEYS + 200);
    for node in [0, 2] {
        wait_until_ok("listings are complete without the node that is down", || {
            let listed = keys_at(cluster.http(node), "/buckets/many/keys?keys=true")?;
            if listed == more {
                Ok(())
            } else {
                Err(format!("{} keys", listed.len()))
            }
        });
    }
    cluster.nodes[1].start();
    cluster.wait_until_drained();
    cluster.nodes[0].kill();
    cluster.nodes[2].kill();
    assert_eq!(
        keys_at(cluster.http(1), "/buckets/many/keys?keys=true&pr=1"),
        Ok(more),
        "the node lists all keys from its own copy"
    );
}

fn assert_other_http_listings(cluster: &Cluster) {
    assert_eq!(
        keys_at(cluster.http(1), "/buckets/few/keys?keys=true"),
        Ok(["only".to_owned()].into())
    );
    assert_eq!(json_at(cluster.http(1), "/buckets/few/keys"), json!({}));
    let with_props = json_at(cluster.http(1), "/riak/few?keys=true");
    assert_eq!(
        (&with_props["keys"], &with_props["props"]["name"]),
        (&json!(["only"]), &json!("few"))
    );
    let parts = objects(&get(cluster.http(1), "/riak/few?keys=stream&props=false").expect("answered"));
    assert_eq!(
        parts
            .iter()
            .flat_map(|part| texts(&part["keys"]))
            .collect::<Vec<_>>(),
        ["only"]
    );
    assert_eq!(
        json_at(cluster.http(1), "/buckets?buckets=true"),
        json!({ "buckets": ["few", "many"] })
    );
    let timeout = get(cluster.http(1), "/buckets/many/keys?keys=true&timeout=0").expect("answered");
    assert_eq!((timeout.status, &*timeout.body), (503, r#"{"error":"timeout"}"#));
    assert_eq!(
        get(cluster.http(1), "/types/none/buckets?buckets=true")
            .expect("answered")
            .status,
        404
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_name_that_is_not_text_fails_a_listing_unless_it_may_be_escaped() {
    let (cluster, pb) = three_nodes();
    let at = cluster.http(0);
    write_all(pb[0], (0..1_100).map(put_with_index_entries));
    for path in [
        "/buckets/many/keys/%FF",
        "/buckets/few/keys/%FE",
        "/buckets/%FF/keys/k",
    ] {
        assert_eq!(http::put(at, path, None, "v").expect("answered").status, 204);
    }

    for path in [
        "/buckets?buckets=true",
        "/buckets/many/keys?keys=true",
        "/buckets/few/keys?keys=stream",
        "/buckets/few/index/$bucket/_?max_results=5",
        // The filter leaves nothing of the first part.
        "/buckets/many/index/$bucket/_?stream=true&term_regex=%5E%5B%5Ek%5D",
    ] {
        let refused = get(at, path).expect("answered");
        assert!(
            refused.status == 500 && refused.body.contains("names=escaped"),
            "{path}: {refused:?}"
        );
        let escaped = get(at, &format!("{path}&names=escaped")).expect("answered");
        assert!(escaped.body.contains(r"\udcf"), "{path}: {escaped:?}");
    }

    create_type(&cluster, "sets", &json!({ "datatype": "set" }));
    let mut add = DtUpdateReq {
        bucket: "b".into(),
        key: Some("k".into()),
        bucket_type: "sets".into(),
        ..DtUpdateReq::default()
    };
    add.op.set_op.get_or_insert_default().adds = vec![Bytes::from_static(b"\xff")];
    Client::connect(pb[0]).ask::<DtUpdateResp>(&add).expect("added");
    let path = "/types/sets/buckets/b/datatypes/k";
    assert_eq!(get(at, path).expect("answered").status, 500);
    let escaped = get(at, &format!("{path}?names=escaped")).expect("answered");
    assert!(escaped.body.contains(r#"["\udcff"]"#), "{escaped:?}");

    // The name is in the second part, so the status has been sent.
    for path in [
        "/buckets/many/keys?keys=stream",
        "/buckets/many/index/$bucket/_?stream=true",
    ] {
        let mut stream = http::connect(at).expect("connected");
        write!(stream, "GET {path} HTTP/1.1\r\nHost: {at}\r\n\r\n").expect("sent");
        let response = std::io::read_to_string(stream).expect("the node closes the connection");
        assert!(
            response.starts_with("HTTP/1.1 200") && response.contains(r#"{"error":"#),
            "{path}"
        );
        assert!(
            !response.ends_with("\r\n0\r\n\r\n"),
            "{path}: the body looks complete"
        );
    }
}

fn query(index: &'static str, min: &'static str, max: &'static str) -> RpbIndexReq {
    RpbIndexReq {
        bucket: "many".into(),
        index: index.into(),
        qtype: IndexQueryType::Range.into(),
        range_min: Some(min.into()),
        range_max: Some(max.into()),
        ..RpbIndexReq::default()
    }
}

#[test]
#[ignore = "second tier: slow"]
fn indexes_are_queried_by_term_by_range_in_pages_and_as_a_stream() {
    let (cluster, pb) = three_nodes();
    write_all(pb[0], (0..1_200).map(put_with_index_entries));
    cluster.wait_until_drained();
    let at = cluster.http(1);
    // The values of the index start at -100.
    let one = json_at(at, "/buckets/many/index/n_int/-1");
    assert_eq!(one, json!({ "keys": [name(99)] }));
    let few = json_at(at, "/buckets/many/index/n_int/-2/1?return_terms=true");
    let results = json!([{ "-2": name(98) }, { "-1": name(99) }, { "0": name(100) }, { "1": name(101) }]);
    assert_eq!(few, json!({ "results": results }), "as numbers, not as strings");
    let odd = keys_at(at, "/buckets/many/index/half_bin/odd").expect("keys");
    assert_eq!(odd, names((0..1_200).filter(|number| number % 2 == 1)));
    assert_eq!(
        keys_at(at, "/buckets/many/index/$bucket/many")
            .expect("keys")
            .len(),
        1_200
    );
    let some = keys_at(at, "/buckets/many/index/$key/key-00010/key-00012").expect("keys");
    assert_eq!(some, names(10..13));
    let matching = keys_at(at, "/buckets/many/index/half_bin/a/z?term_regex=%5Eev").expect("keys");
    assert_eq!(matching.len(), 600);

    let mut pages = 0;
    let mut more = String::new();
    let mut seen = Vec::new();
    loop {
        let page = json_at(
            at,
            &format!("/buckets/many/index/n_int/-100/2000?max_results=500{more}"),
        );
        seen.extend(texts(&page["keys"]));
        pages += 1;
        let Some(continuation) = page.get("continuation") else {
            break;
        };
        more = format!(
            "&continuation={}",
            continuation
                .as_str()
                .expect("text")
                .replace('=', "%3D")
                .replace('+', "%2B")
        );
    }
    assert_eq!((pages, seen), (3, names(0..1_200).into_iter().collect()));

    let streamed_parts = get(at, "/buckets/many/index/n_int/-100/2000?stream=true").expect("answered");
    let keys = objects(&streamed_parts)
        .iter()
        .flat_map(|part| texts(&part["keys"]))
        .count();
    assert_eq!(keys, 1_200);
    for (path, body) in [
        (
            "/buckets/b/index/f_bad/1",
            "Invalid query: {unknown_field_type,<<\"f_bad\">>}\n",
        ),
        (
            "/buckets/b/index/n_int/x",
            "Invalid query: {field_parsing_failed,{<<\"n_int\">>,<<\"x\">>}}\n",
        ),
    ] {
        let refused = get(at, path).expect("answered");
        assert_eq!((refused.status, refused.body.as_str()), (400, body));
    }

    assert_index_queries_over_pb(pb[2]);
}

fn assert_index_queries_over_pb(pb: SocketAddr) {
    let mut client = Client::connect(pb);
    let terms = RpbIndexReq {
        return_terms: Some(true),
        max_results: Some(2),
        ..query("n_int", "-2", "1")
    };
    let page: RpbIndexResp = client.ask(&terms).expect("answered");
    let pair = |term: &str, number| RpbPair::new(term.as_bytes(), name(number).as_bytes());
    assert_eq!(
        (page.results, page.done),
        (vec![pair("-2", 98), pair("-1", 99)], None)
    );
    let rest = RpbIndexReq {
        continuation: page.continuation,
        ..terms
    };
    assert_eq!(
        client.ask::<RpbIndexResp>(&rest).expect("answered").results,
        [pair("0", 100), pair("1", 101)]
    );
    let stream = RpbIndexReq {
        stream: Some(true),
        ..query("n_int", "-100", "2000")
    };
    let parts = read_stream::<RpbIndexResp>(&mut client, &stream, |part| part.done == Some(true));
    assert_eq!(parts.iter().map(|part| part.keys.len()).sum::<usize>(), 1_200);
    let bodies = RpbIndexReq {
        return_body: Some(true),
        stream: Some(true),
        ..query("n_int", "0", "2")
    };
    let parts = read_stream::<RpbIndexBodyResp>(&mut client, &bodies, |part| part.done == Some(true));
    let objects: Vec<_> = parts.into_iter().flat_map(|part| part.objects).collect();
    assert_eq!(objects.len(), 3);
    assert_eq!(
        (&objects[0].key[..], &objects[0].object.content[0].value[..]),
        (&name(100).into_bytes()[..], &b"a value"[..])
    );
}

#[test]
fn index_entries_are_removed_with_their_value() {
    let dir = tempfile::tempdir().expect("a directory");
    let (node, _) = single_node(&dir, "");
    let path = "/buckets/b/keys/k";
    let write = |vclock: Option<&str>, index: &str| {
        let mut headers = vec![("Content-Type", "text/plain"), ("X-Riak-Index-f_bin", index)];
        headers.extend(vclock.map(|vclock| ("X-Riak-Vclock", vclock)));
        assert_eq!(
            http::send(node.http, "PUT", path, &headers, "x")
                .expect("answered")
                .status,
            204
        );
        get(node.http, path).expect("answered")
    };
    let found = |term: &str| {
        keys_at(node.http, &format!("/buckets/b/index/f_bin/{term}"))
            .expect("keys")
            .len()
    };
    let first = write(None, "one, two");
    assert_eq!([found("one"), found("two"), found("three")], [1, 1, 0]);
    let second = write(first.vclock(), "three, two");
    assert_eq!([found("one"), found("two"), found("three")], [0, 1, 1]);
    assert_eq!(second.header("x-riak-index-f_bin"), Some("three, two"));
    assert_eq!(
        delete(node.http, path, second.vclock()).expect("answered").status,
        204
    );
    assert_eq!([found("two"), found("three")], [0, 0]);
    let long = "x".repeat(40_000);
    let headers = [
        ("Content-Type", "text/plain"),
        ("X-Riak-Index-f_bin", long.as_str()),
    ];
    assert_eq!(
        http::send(node.http, "PUT", path, &headers, "x")
            .expect("answered")
            .status,
        400
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_request_during_a_stream_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let (_node, pb) = single_node(&dir, "");
    write_all(pb, (0..KEYS).map(put_with_index_entries));
    let mut client = Client::connect(pb);
    client.send(&list_keys("many")).expect("sent");
    client.expect::<RpbListKeysResp>().expect("the stream has begun");
    client
        .send(&RpbGetReq {
            bucket: "many".into(),
            key: "k".into(),
            ..RpbGetReq::default()
        })
        .expect("sent");
    let busy = loop {
        match client.expect::<RpbListKeysResp>() {
            Ok(part) if part.done == Some(true) => break None,
            Ok(_) => {}
            Err(why) => break Some(why),
        }
    };
    // The stream may have ended before the node received the request.
    if let Some(why) = busy {
        assert_eq!(why, "Cannot send another request while one is in progress");
        assert!(client.has_hung_up());
    }
}

#[test]
#[ignore = "second tier: slow"]
fn listings_and_index_queries_need_permissions() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(&dir.path().join("ca"));
    let grants = r#"
[[grant]]
to = ["alice"]
permissions = ["riak_kv.list_keys", "riak_kv.index"]
type = "default"
bucket = "carts"
[[grant]]
to = ["alice"]
permissions = ["riak_kv.list_buckets"]
type = "default"
"#;
    let (_node, https) = node_with_users_and_grants(&dir, &authority, grants);
    let client = HttpsClient::new(&authority, None);
    let ask = |path: &str, who: &str| {
        let response = client.send(https, "GET", path, Some(who), "").expect("answered");
        (response.status, response.body)
    };
    let put = client
        .send(https, "PUT", "/buckets/carts/keys/k", Some("alice:milk"), "bread")
        .expect("answered");
    assert_eq!(put.status, 204);
    assert_eq!(
        ask("/buckets/carts/keys?keys=true", "alice:milk"),
        (200, "{\"keys\":[\"k\"]}".to_owned())
    );
    assert_eq!(
        ask("/buckets?buckets=true", "alice:milk"),
        (200, "{\"buckets\":[\"carts\"]}".to_owned())
    );
    assert_eq!(ask("/buckets/carts/index/$bucket/x", "alice:milk").0, 200);
    for (path, who, expected) in [
        (
            "/buckets/orders/keys?keys=true",
            "alice:milk",
            "'riak_kv.list_keys' on default/orders",
        ),
        (
            "/buckets/carts/keys?keys=stream",
            "oscar:milk",
            "'riak_kv.list_keys' on default/carts",
        ),
        (
            "/types/t/buckets?buckets=true",
            "alice:milk",
            "'riak_kv.list_buckets' on t",
        ),
        (
            "/buckets/orders/index/f_bin/x",
            "alice:milk",
            "'riak_kv.index' on default/orders",
        ),
    ] {
        let (status, body) = ask(path, who);
        assert_eq!(status, 403, "{path}: {body}");
        assert!(body.contains(expected), "{path}: {body}");
    }
}
