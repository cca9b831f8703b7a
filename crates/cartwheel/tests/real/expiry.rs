//! Tests TTLs and times of expiry.

use cartwheel_riak::pb::message::{RpbPutReq, RpbPutResp};

use crate::cluster::{Cluster, wait_until};
use crate::http::{get, put, send};
use crate::pb;

const JSON: &[(&str, &str)] = &[("Content-Type", "application/json")];

#[test]
#[ignore = "second tier: slow"]
fn expired_values_leave_gets_listings_indexes_and_disks_and_all_others_stay() {
    let mut cluster = Cluster::of_three_with(&[
        "request_timeout_ms = 2000",
        "reap_after_ms = 2000",
        "tombstone_retention_ms = 0",
    ]);
    let first = cluster.http(0);
    let last = cluster.http(2);
    let set = send(first, "PUT", "/buckets/b/props", JSON, r#"{"props":{"ttl":2}}"#).expect("answered");
    assert_eq!(set.status, 204);
    let write = |key: &str, query: &str, value: &str| {
        let headers = [("Content-Type", "text/plain"), ("x-riak-index-v_bin", value)];
        let path = format!("/buckets/b/keys/{key}?w=all&returnbody=true{query}");
        send(first, "PUT", &path, &headers, value).expect("answered")
    };
    assert_eq!(
        write("kept", "&ttl=0", "long").header("x-cartwheel-expires"),
        None
    );
    assert!(
        write("both", "&ttl=86400", "long")
            .header("x-cartwheel-expires")
            .is_some()
    );
    // The same coordinator writes this sibling, so a tombstone with a new dot would supersede the other
    // sibling too.
    assert!([200, 300].contains(&write("both", "", "short").status));
    write("gone", "", "short");
    cluster.nodes[2].kill();
    cluster.nodes[2].start();

    wait_until("the value has expired", || {
        get(last, "/buckets/b/keys/gone").is_ok_and(|response| response.status == 404)
    });
    let keys = |path: &str| {
        let listed: serde_json::Value =
            serde_json::from_str(&get(last, path).expect("answered").body).expect("JSON");
        let mut keys: Vec<String> = serde_json::from_value(listed["keys"].clone()).expect("keys");
        keys.sort();
        keys
    };
    assert_eq!(keys("/buckets/b/keys?keys=true"), ["both", "kept"]);
    assert_eq!(keys("/buckets/b/index/v_bin/long"), ["both", "kept"]);
    assert_eq!(keys("/buckets/b/index/v_bin/short"), [""; 0]);
    wait_until("all homes have reaped the key", || {
        cluster
            .nodes
            .iter()
            .all(|node| node.count("tombstones_reaped") == 1)
    });
    for key in ["both", "kept"] {
        let found = get(last, &format!("/buckets/b/keys/{key}?r=all")).expect("answered");
        assert_eq!((found.status, found.body.as_str()), (200, "long"), "{key}");
    }
}

#[test]
fn a_ttl_that_is_not_a_number_of_seconds_is_refused() {
    let cluster = Cluster::of_three();
    let http = cluster.http(0);
    for ttl in ["-1", "1.5", "4294967296", "true"] {
        let write = put(http, &format!("/buckets/b/keys/k?ttl={ttl}"), None, "v").expect("answered");
        let props = format!(r#"{{"props":{{"ttl":{ttl}}}}}"#);
        for response in [
            write,
            send(http, "PUT", "/buckets/b/props", JSON, &props).expect("answered"),
        ] {
            assert!(
                response.status == 400 && response.body.contains("whole number of seconds"),
                "{response:?}"
            );
        }
    }
    assert_eq!(get(http, "/buckets/b/keys/k").expect("answered").status, 404);
}

#[test]
fn a_time_of_expiry_in_another_unit_is_refused() {
    const YEAR_2100: u64 = 4_102_444_800;
    let dir = tempfile::tempdir().expect("a directory");
    let (node, pb) = pb::single_node(&dir, "");
    let mut client = pb::Client::connect(pb);
    let write = |time: u64| {
        put(
            node.http,
            &format!("/buckets/b/keys/k?expires_at={time}"),
            None,
            "v",
        )
        .expect("answered")
    };

    for time in [0, YEAR_2100, YEAR_2100 * 1_000, YEAR_2100 * 1_000_000_000] {
        let response = write(time);
        assert!(
            response.status == 400 && response.body.contains("microseconds"),
            "{response:?}"
        );

        let request = RpbPutReq {
            expires_at: Some(time),
            ..pb::put("b", "k", "v")
        };
        let error = client.ask::<RpbPutResp>(&request).expect_err("the unit is wrong");
        assert!(error.contains("microseconds"), "{error}");
    }

    assert_eq!(write(YEAR_2100 * 1_000_000).status, 204);
    assert_eq!(
        get(node.http, "/buckets/b/keys/k").expect("answered").values(),
        ["v"]
    );
}
