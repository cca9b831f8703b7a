//! Tests undoing a deleted bucket while its keys are being written.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::{Value, json};

use crate::cluster::{Cluster, wait_until};
use crate::data_commands::{JSON, create_type, run, run_json, set_props};
use crate::export::{in_parallel, path_in};
use crate::http::{get, put, send};
use crate::rollback::now;

const CARTS: usize = 300;

fn cart(cluster: &Cluster, number: usize) -> (BTreeSet<String>, Option<String>) {
    let path = format!("/buckets/carts/keys/{number}?r=all");
    let response = get(cluster.http(number % 3), &path).unwrap();
    let values = response.values();
    let items = values
        .iter()
        .flat_map(|value| value.split_whitespace().map(String::from));
    (items.collect(), response.vclock().map(String::from))
}

fn change_cart(cluster: &Cluster, number: usize, change: impl FnOnce(&mut BTreeSet<String>) -> bool) {
    let (mut items, vclock) = cart(cluster, number);
    assert!(change(&mut items));
    let path = format!("/buckets/carts/keys/{number}?w=all");
    let value = Vec::from_iter(items).join(" ");
    let response = put(cluster.http(number % 3), &path, vclock.as_deref(), &value);
    assert_eq!(response.unwrap().status, 204);
}

fn add_to_carts(cluster: &Cluster, carts: usize, item: &str) {
    in_parallel(carts, |number| {
        change_cart(cluster, number, |items| items.insert(item.into()));
    });
}

fn roll_back(cluster: &Cluster, backup: &str, window: &[String; 2], options: &[&str], status: i32) -> Value {
    let words = [
        "import",
        backup,
        "--rollback",
        "--since",
        &window[0],
        "--until",
        &window[1],
    ];
    run_json(&cluster.nodes[0], &[&words, options].concat(), status)
}

#[test]
#[ignore = "second tier: slow"]
fn every_cart_has_its_items_from_the_backup_and_since() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    add_to_carts(&cluster, CARTS, "old");
    let backup = path_in(&cluster, "monday");
    run(node, &["backup", "create", &backup], 0);

    let since = now();
    run(node, &["bucket", "delete", "carts", "--yes"], 0);
    add_to_carts(&cluster, 50, "during");
    let window = [since, now()];
    add_to_carts(&cluster, 100, "after");

    let words = [
        "import",
        &backup,
        "--rollback",
        "--since",
        &window[0],
        "--until",
        &window[1],
        "--dry-run",
    ];
    assert!(run(node, &words, 0).0.contains("--keep-both"));

    let is_done = AtomicBool::new(false);
    let added = thread::scope(|scope| {
        let shop = scope.spawn(|| {
            let steps = (0..100_000).take_while(|_| !is_done.load(Ordering::Relaxed));
            let add = |step: &usize| {
                change_cart(&cluster, step * 7 % CARTS, |items| {
                    items.insert(format!("item{step}"))
                });
            };
            steps.inspect(add).count()
        });
        wait_until("the shop is open", || cart(&cluster, 7).0.contains("item1"));
        let counts = roll_back(
            &cluster,
            &backup,
            &window,
            &["--keep-both", "--bucket", "carts"],
            0,
        );
        is_done.store(true, Ordering::Relaxed);
        assert_eq!(
            [&counts["later"], &counts["replaced"], &counts["failed"]],
            [0, 0, 0]
        );
        shop.join().unwrap()
    });

    for number in 0..CARTS {
        let own = (0..added).filter(|step| step * 7 % CARTS == number);
        let mut expected = BTreeSet::from_iter(own.map(|step| format!("item{step}")));
        let earlier = [("old", CARTS), ("during", 50), ("after", 100)];
        expected.extend(
            earlier
                .iter()
                .filter(|(_, carts)| number < *carts)
                .map(|(item, _)| (*item).into()),
        );
        assert_eq!(cart(&cluster, number).0, expected, "cart {number}");
    }

    in_parallel(CARTS, |number| {
        change_cart(&cluster, number, |items| {
            items.insert("new".into()) && items.remove("old")
        });
    });
    let counts = roll_back(&cluster, &backup, &window, &["--keep-both"], 0);
    assert_eq!(
        counts["unchanged"], CARTS,
        "a repeat brings back nothing: {counts}"
    );

    let log = node.log();
    let is_about = |line: &&str, action: &str| line.contains(action) && line.contains(r#"bucket="carts""#);
    for action in ["data/delete", "data/preview", "data/rollback"] {
        assert!(log.lines().any(|line| is_about(&line, action)), "{action}: {log}");
    }
}

#[test]
fn data_types_are_merged_once() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    let path = |kind: &str, key: &str| format!("/types/{kind}/buckets/b/datatypes/{key}");
    let update = |kind: &str, key: &str, op: Value| {
        let response = send(
            cluster.http(0),
            "POST",
            &(path(kind, key) + "?w=all"),
            &[JSON],
            &op.to_string(),
        );
        assert_eq!(response.unwrap().status, 204);
    };
    let value = |kind: &str, key: &str| {
        let body = get(cluster.http(1), &(path(kind, key) + "?r=all")).unwrap().body;
        serde_json::from_str::<Value>(&body).unwrap()["value"].take()
    };

    for kind in ["counter", "set", "map"] {
        create_type(&cluster, kind, &json!({ "datatype": kind }));
    }
    for key in ["busy", "idle"] {
        update("counter", key, json!(10));
    }
    update("set", "k", json!({ "add_all": ["old", "removed"] }));
    let fields = json!({ "n_counter": 10, "name_register": "old", "city_register": "Rome", "s_set": { "add": "old" } });
    update("map", "k", json!({ "update": fields }));
    let backup = path_in(&cluster, "monday");
    run(node, &["backup", "create", &backup], 0);

    let since = now();
    for kind in ["counter", "map"] {
        run(node, &["bucket", "delete", "b", "--type", kind, "--yes"], 0);
    }
    update("set", "k", json!({ "remove": "removed" }));
    let window = [since, now()];
    update("counter", "busy", json!(1));
    update("set", "k", json!({ "add": "new" }));
    update(
        "map",
        "k",
        json!({ "update": { "n_counter": 1, "name_register": "new", "s_set": { "add": "new" } } }),
    );

    for round in 0..3 {
        roll_back(&cluster, &backup, &window, &["--keep-both"], 0);
        assert_eq!(
            [value("counter", "busy"), value("counter", "idle")],
            [11 + round, 10 + round]
        );
        assert_eq!(value("set", "k"), json!(["new", "old", "removed"]));
        let expected = json!({ "n_counter": 11 + round, "name_register": "new", "city_register": "Rome", "s_set": ["new", "old"] });
        assert_eq!(value("map", "k"), expected);

        for key in ["busy", "idle"] {
            update("counter", key, json!(1));
        }
        update("map", "k", json!({ "update": { "n_counter": 1 } }));
    }
}

#[test]
fn a_bucket_without_siblings_keeps_its_new_values_and_says_so() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    set_props(node, "carts", &json!({ "allow_mult": false }));
    add_to_carts(&cluster, 2, "old");
    let backup = path_in(&cluster, "monday");
    run(node, &["backup", "create", &backup], 0);

    let since = now();
    run(node, &["bucket", "delete", "carts", "--yes"], 0);
    change_cart(&cluster, 0, |items| items.insert("new".into()));
    let window = [since, now()];
    change_cart(&cluster, 1, |items| items.insert("new".into()));

    let counts = roll_back(&cluster, &backup, &window, &["--keep-both"], 1);
    assert_eq!([&counts["failed"], &counts["later"]], [1, 1]);
    assert!((0..2).all(|number| cart(&cluster, number).0.into_iter().eq(["new"])));
}
