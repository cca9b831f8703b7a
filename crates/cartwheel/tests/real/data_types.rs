//! Tests data types on real nodes. Increments that are sent to several nodes must count once, even if some
//! nodes are killed.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::cluster::{Cluster, Node, wait_until_ok};
use crate::http::{Response, get, send};

const JSON: (&str, &str) = ("Content-Type", "application/json");

/// Starts three nodes, and creates a bucket type for each data type.
fn cluster() -> Cluster {
    let cluster = Cluster::of_three();
    create_types(&cluster, &["counter", "set", "map", "hll"]);
    cluster
}

/// The name of each bucket type is the plural of its data type.
pub fn create_types(cluster: &Cluster, datatypes: &[&str]) {
    for datatype in datatypes {
        create_type(cluster, &format!("{datatype}s"), datatype);
    }
}

pub fn create_type(cluster: &Cluster, name: &str, datatype: &str) {
    let create = format!("{{\"name\":\"{name}\",\"props\":{{\"datatype\":\"{datatype}\"}}}}");
    let activate = format!("{{\"name\":\"{name}\"}}");
    for (what, body) in [("create", create), ("activate", activate)] {
        let path = format!("/cartwheel/types/{what}");
        // A type can be activated only when all nodes know it.
        wait_until_ok("the bucket type is there", || {
            let response = send(cluster.http(0), "POST", &path, &[JSON], &body).map_err(|e| e.to_string())?;
            if response.status < 300 {
                Ok(())
            } else {
                Err(format!("{response:?}"))
            }
        });
    }
    for node in 0..cluster.nodes.len() {
        wait_until_ok("every node knows the type", || {
            let response = get(cluster.http(node), &format!("/types/{name}/props")).expect("answered");
            if response.status == 200 {
                Ok(())
            } else {
                Err(format!("{response:?}"))
            }
        });
    }
}

pub fn update(
    cluster: &Cluster,
    node: usize,
    path: &str,
    id: Option<&str>,
    body: &str,
) -> std::io::Result<Response> {
    let mut headers = vec![JSON];
    headers.extend(id.map(|id| ("X-Cartwheel-Request-Id", id)));
    send(cluster.http(node), "POST", path, &headers, body)
}

pub fn json(response: &Response) -> Value {
    serde_json::from_str(&response.body).unwrap_or_else(|error| panic!("{error}: {response:?}"))
}

#[test]
#[ignore = "second tier: slow"]
fn retried_increments_count_once_even_if_nodes_die() {
    let mut cluster = cluster();
    let path = "/types/counters/buckets/b/datatypes/visits";
    let mut acknowledged = 0;
    let mut unknown = 0;
    for number in 0..90_u32 {
        match number {
            30 => cluster.nodes[1].kill(),
            60 => cluster.nodes[1].start(),
            _ => {}
        }
        // Each increment is sent to two nodes with the same request id, so it must count once.
        let id = format!("{number:032x}");
        let results = [0, 1].map(|offset| {
            let node = (number as usize + offset) % 3;
            update(&cluster, node, path, Some(&id), "1").is_ok_and(|response| response.status == 204)
        });
        if results.contains(&true) {
            acknowledged += 1;
        } else {
            unknown += 1;
        }
    }
    assert_eq!(unknown, 0, "a node was available for every request");
    cluster.wait_until_drained();
    for node in 0..3 {
        wait_until_ok("the replicas have converged", || {
            let fetched = get(cluster.http(node), &format!("{path}?r=3")).expect("answered");
            if fetched.status == 200 && json(&fetched)["value"] == acknowledged {
                Ok(())
            } else {
                Err(format!("{fetched:?}"))
            }
        });
    }
}

#[test]
fn a_change_returns_the_value_of_all_homes_even_at_one_that_was_down() {
    let mut cluster = cluster();
    let path = "/types/counters/buckets/b/datatypes/visits";
    cluster.nodes[0].kill();
    assert_eq!(
        update(&cluster, 1, path, None, "100").expect("answered").status,
        204
    );
    cluster.nodes[0].start();
    let path = format!("{path}?returnbody=true");
    let mut value = Value::Null;
    // While starting, the node may not know the bucket type yet.
    wait_until_ok("the node is serving", || {
        let changed = update(&cluster, 0, &path, None, "1").map_err(|error| error.to_string())?;
        if changed.status != 200 {
            return Err(format!("{changed:?}"));
        }
        value = json(&changed)["value"].clone();
        Ok(())
    });
    assert_eq!(value, 101);
}

#[test]
fn a_concurrently_added_element_survives_a_remove() {
    let cluster = cluster();
    let path = "/types/sets/buckets/b/datatypes/cart";
    let added = update(
        &cluster,
        0,
        &format!("{path}?returnbody=true"),
        None,
        "{\"add_all\":[\"a\",\"b\"]}",
    );
    let current = json(&added.expect("answered"));
    assert_eq!(current["value"], serde_json::json!(["a", "b"]));
    let again = update(&cluster, 1, path, None, "{\"add\":\"a\"}").expect("answered");
    assert_eq!(again.status, 204);
    let body = format!(
        "{{\"remove_all\":[\"a\",\"b\"],\"context\":{}}}",
        current["context"]
    );
    assert_eq!(
        update(&cluster, 2, path, None, &body).expect("answered").status,
        204
    );
    let fetched = get(cluster.http(0), &format!("{path}?r=3")).expect("answered");
    assert_eq!(json(&fetched)["value"], serde_json::json!(["a"]));
    let refused = update(&cluster, 0, path, None, "{\"remove\":\"zz\"}").expect("answered");
    assert_eq!(refused.status, 500);
    assert!(refused.body.contains("{precondition,{not_present,<<\"zz\">>}}"));
    // A set adds before it removes, whatever the order of the fields.
    let both = update(&cluster, 0, path, None, "{\"remove\":\"c\",\"add\":\"c\"}");
    assert_eq!(both.expect("answered").status, 204);
    let fetched = get(cluster.http(0), &format!("{path}?r=3")).expect("answered");
    assert_eq!(json(&fetched)["value"], serde_json::json!(["a"]));
    // This covers a key that the server generates, and a delete through the path for objects.
    let made = update(
        &cluster,
        0,
        "/types/sets/buckets/b/datatypes",
        None,
        "{\"add\":\"x\"}",
    )
    .expect("answered");
    assert_eq!(made.status, 201);
    let location = made
        .header("location")
        .expect("the response has a Location header")
        .replace("/keys/", "/datatypes/");
    assert_eq!(
        json(&get(cluster.http(1), &location).expect("answered"))["value"],
        serde_json::json!(["x"])
    );
    let keys = location.replace("/datatypes/", "/keys/");
    assert_eq!(
        crate::http::delete(cluster.http(2), &keys, None)
            .expect("answered")
            .status,
        204
    );
    let gone = get(cluster.http(1), &format!("{location}?r=3")).expect("answered");
    assert_eq!(
        (gone.status, &gone.body[..]),
        (404, "{\"type\":\"set\",\"error\":\"notfound\"}")
    );
}

/// All nodes coordinate updates concurrently, so the delta bases of their connections and journals differ.
#[test]
#[ignore = "second tier: slow"]
fn large_sets_and_maps_keep_concurrent_changes_through_kills() {
    const FIRST: usize = 2_000;
    const ROUNDS: usize = 4;
    const CHANGES: usize = 10;
    let mut cluster = cluster();
    let [set, map] = ["sets", "maps"].map(|name| format!("/types/{name}/buckets/b/datatypes/large"));
    let change = |cluster: &Cluster, node, change: Value| {
        for (path, body) in [
            (&set, change.clone()),
            (&map, json!({ "update": { "inner_set": change } })),
        ] {
            wait_until_ok("the node accepts the update", || {
                match update(cluster, node, path, None, &body.to_string()) {
                    Ok(response) if response.status == 204 => Ok(()),
                    failed => Err(format!("{failed:?}")),
                }
            });
        }
    };
    let mut expected: BTreeSet<String> = (0..FIRST).map(|number| format!("first {number}")).collect();
    change(&cluster, 0, json!({ "add_all": expected }));
    for round in 0..ROUNDS {
        let element = |node, number| format!("later {round} {node} {number}");
        std::thread::scope(|scope| {
            for node in 0..3 {
                let cluster = &cluster;
                let change = &change;
                scope.spawn(move || {
                    (0..CHANGES)
                        .for_each(|number| change(cluster, node, json!({ "add": element(node, number) })));
                });
            }
        });
        expected.extend((0..3).flat_map(|node| (0..CHANGES).map(move |number| element(node, number))));
        let gone = expected.pop_first().expect("an element");
        change(&cluster, round % 3, json!({ "remove": gone }));
        cluster.nodes.iter_mut().take(round).for_each(Node::kill);
        cluster.nodes.iter_mut().take(round).for_each(Node::spawn);
        cluster
            .nodes
            .iter_mut()
            .take(round)
            .for_each(Node::wait_until_ready);
    }
    for node in 0..3 {
        wait_until_ok("each node returns all elements", || {
            let [set, map] = [&set, &map].map(|path| get(cluster.http(node), &format!("{path}?r=3")));
            let [set, map] = [set, map].map(|response| {
                serde_json::from_str(&response.expect("answered").body).unwrap_or(Value::Null)
            });
            let is_whole = set["value"] == json!(expected) && map["value"]["inner_set"] == json!(expected);
            if is_whole {
                Ok(())
            } else {
                Err(format!("{:?}", set["value"].as_array().map(Vec::len)))
            }
        });
    }
}

#[test]
fn maps_hyperloglogs_and_old_counters_work() {
    let cluster = cluster();
    let path = "/types/maps/buckets/b/datatypes/user?returnbody=true";
    let body = "{\"update\":{\"name_register\":{\"assign\":\"Jan\"},\"logins_counter\":2,\"vip_flag\":\"enable\",\"carts_map\":{\"update\":{\"today_set\":{\"add\":\"milk\"}}}}}";
    let fetched = json(&update(&cluster, 0, path, None, body).expect("answered"));
    let value = serde_json::json!({
        "name_register": "Jan", "logins_counter": 2, "vip_flag": true, "carts_map": { "today_set": ["milk"] }
    });
    assert_eq!(fetched["value"], value);
    let hll = "/types/hlls/buckets/b/datatypes/visitors";
    let visitors: BTreeSet<String> = (0..5).map(|number| format!("\"v{number}\"")).collect();
    let all = visitors.into_iter().collect::<Vec<_>>().join(",");
    for node in 0..3 {
        let added = update(&cluster, node, hll, None, &format!("{{\"add_all\":[{all}]}}")).expect("answered");
        assert_eq!(added.status, 204);
    }
    assert_eq!(json(&get(cluster.http(1), hll).expect("answered"))["value"], 5);
    let old = "/buckets/b/counters/c";
    assert_eq!(get(cluster.http(0), old).expect("answered").status, 404);
    assert_eq!(update(&cluster, 0, old, None, "5").expect("answered").status, 204);
    let fetched = update(&cluster, 1, &format!("{old}?returnvalue=true"), None, "-2").expect("answered");
    assert_eq!((fetched.status, &fetched.body[..]), (200, "3"));
}
