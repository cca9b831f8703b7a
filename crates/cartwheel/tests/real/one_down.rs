use crate::cluster::{Cluster, wait_until};
use crate::http::{delete, get, put};

const KEYS: usize = 30;

fn path(key: usize) -> String {
    format!("/buckets/carts/keys/cart-{key}")
}

fn hints_for_n2(cluster: &Cluster) -> u64 {
    [0, 2].iter().map(|&node| cluster.nodes[node].hint_count()).sum()
}

#[test]
fn a_killed_node_receives_the_writes_that_it_missed() {
    let mut cluster = Cluster::of_three();
    for key in 0..KEYS {
        assert_eq!(
            put(cluster.http(key % 3), &path(key), None, "before")
                .expect("answered")
                .status,
            204
        );
    }
    cluster.nodes[1].kill();

    for key in 0..KEYS {
        let here = [0, 2][key % 2];
        let there = [2, 0][key % 2];
        let current = get(cluster.http(here), &path(key)).expect("answered");
        assert_eq!(current.values(), ["before"]);
        let written = put(
            cluster.http(there),
            &path(key),
            current.vclock(),
            "while n2 was down",
        )
        .expect("answered");
        assert_eq!(written.status, 204, "{written:?}");
        assert_eq!(
            get(cluster.http(here), &path(key)).expect("answered").values(),
            ["while n2 was down"]
        );
    }
    wait_until("each missed write has a hint for n2", || {
        hints_for_n2(&cluster) >= KEYS as u64
    });

    // Hints are durable, so the node that stores them can be killed too.
    let runs = || cluster.nodes[0].status()["requests_running"] != 0;
    wait_until("no running put can add a hint", || !runs());
    let before = cluster.nodes[0].hint_count();
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    assert_eq!(
        cluster.nodes[0].hint_count(),
        before,
        "counted again at the start"
    );

    cluster.nodes[1].start();
    cluster.wait_until_drained();
    assert_eq!(hints_for_n2(&cluster), 0);
    let delivered: u64 = [0, 2]
        .iter()
        .map(|&node| cluster.nodes[node].count("hints_delivered"))
        .sum();
    assert!(
        delivered > 0,
        "the missed writes arrived by hint delivery, not by read repair"
    );

    // The other nodes are killed, so n2 can only return its own copy.
    cluster.nodes[0].kill();
    cluster.nodes[2].kill();
    for key in 0..KEYS {
        let own = get(cluster.http(1), &format!("{}?r=1", path(key))).expect("answered");
        assert_eq!(own.values(), ["while n2 was down"], "{}", path(key));
    }
}

#[test]
#[ignore = "second tier: slow"]
fn an_unmet_quorum_is_an_error_with_the_number_of_replicas() {
    let mut cluster = Cluster::of_three();
    cluster.nodes[1].kill();
    let refused = put(
        cluster.http(0),
        &format!("{}?w=all&timeout=2000", path(0)),
        None,
        "milk",
    )
    .expect("answered");
    assert_eq!(refused.status, 503, "{refused:?}");
    let numbers = refused
        .header("x-cartwheel-error")
        .expect("the response has an X-Cartwheel-Error header");
    assert!(numbers.contains("2 of 3 replicas"), "{numbers}");
    // After an error, some replicas may still have stored the write.
    assert_eq!(
        get(cluster.http(2), &path(0)).expect("answered").values(),
        ["milk"]
    );
    assert_eq!(refused.header("x-cartwheel-applied"), None);

    cluster.nodes[2].kill();
    let mut key = 0;
    wait_until("the last node refuses a write without storing it", || {
        key += 1;
        let url = format!("{}?timeout=500", path(key));
        let response = put(cluster.http(0), &url, None, "milk").expect("answered");
        response.header("x-cartwheel-applied") == Some("no")
    });
    let own = get(cluster.http(0), &format!("{}?r=1", path(key))).expect("answered");
    assert_eq!(own.status, 404);
}

#[test]
fn a_cleanly_stopped_node_continues_with_its_old_state() {
    let mut cluster = Cluster::of_three();
    assert_eq!(
        put(cluster.http(0), &path(0), None, "milk")
            .expect("answered")
            .status,
        204
    );
    assert!(cluster.nodes[0].terminate().success());
    cluster.nodes[0].start();
    let status = cluster.nodes[0].status();
    assert_eq!(
        (&status["boot"], &status["continuous_since"]),
        (&2.into(), &1.into()),
        "{status}"
    );
    assert_eq!(
        get(cluster.http(0), &path(0)).expect("answered").values(),
        ["milk"]
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_that_lost_its_disk_recovers_all_keys_without_any_read() {
    let mut cluster = Cluster::of_three();
    for key in 0..KEYS {
        assert_eq!(
            put(cluster.http(key % 3), &path(key), None, "milk")
                .expect("answered")
                .status,
            204
        );
    }
    cluster.wait_until_drained();
    cluster.nodes[1].kill();
    cluster.nodes[1].lose_disk();
    cluster.nodes[1].start();
    let repaired = || {
        cluster
            .nodes
            .iter()
            .map(|node| node.count("anti_entropy_repairs"))
            .sum::<u64>()
    };
    wait_until("the exchanges have found every key", || repaired() >= KEYS as u64);
    cluster.wait_until_drained();

    // The other nodes are killed, so n2 can only return its own copy.
    cluster.nodes[0].kill();
    cluster.nodes[2].kill();
    for key in 0..KEYS {
        let own = || {
            get(cluster.http(1), &format!("{}?r=1", path(key)))
                .expect("answered")
                .values()
        };
        wait_until("the last repairs are durable", || own() == ["milk"]);
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_delete_without_a_context_needs_no_read_quorum() {
    let mut cluster = Cluster::of_three();
    assert_eq!(
        put(cluster.http(0), &format!("{}?w=3", path(0)), None, "milk")
            .expect("answered")
            .status,
        204
    );
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let status = |key, query| {
        delete(cluster.http(0), &format!("{}?{query}", path(key)), None)
            .expect("answered")
            .status
    };
    assert_eq!(status(0, "w=1&r=2"), 503, "the client insists on two replies");
    assert_eq!(status(1, "w=1"), 503, "the other homes may have this key");
    assert_eq!(status(0, "w=1"), 204);
    assert_eq!(
        get(cluster.http(0), &format!("{}?r=1", path(0)))
            .expect("answered")
            .status,
        404
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_is_not_ok_to_stop_until_a_raised_n_val_has_given_its_keys_more_copies() {
    let mut cluster = Cluster::of_three();
    let n1 = cluster.http(0);
    let set_homes = |n_val: u8| {
        let json = [("Content-Type", "application/json")];
        let props = format!(r#"{{"props": {{"n_val": {n_val}}}}}"#);
        let response = crate::http::send(n1, "PUT", "/buckets/carts/props", &json, &props);
        response.expect("answered").status
    };
    wait_until("n_val is 1", || set_homes(1) == 204);
    for key in 0..KEYS {
        let response = put(cluster.http(0), &path(key), None, "milk").expect("answered");
        assert_eq!(response.status, 204);
    }

    // The round cannot finish while a home is down.
    cluster.nodes[2].kill();
    assert_eq!(set_homes(3), 204);
    let early = cluster.nodes[0].cluster_command(&["ok-to-stop", "n2"]);
    assert!(String::from_utf8_lossy(&early.stdout).contains("an n_val has changed"));
    cluster.nodes[2].start();
    cluster.nodes[0].cluster_command_output(&["ok-to-stop", "n2", "--wait"]);

    cluster.nodes[1].kill();
    for key in 0..KEYS {
        let response = get(cluster.http(0), &path(key)).expect("answered");
        assert_eq!(response.values(), ["milk"], "{key}");
    }
    let listed = crate::listings::json_at(n1, "/buckets/carts/keys?keys=true");
    assert_eq!(listed["keys"].as_array().map(Vec::len), Some(KEYS));

    wait_until("transfers names a remedy that three members allow", || {
        let output = cluster.nodes[0].cluster_command(&["transfers"]);
        String::from_utf8_lossy(&output.stdout).contains("`replace n2 NEW --dead`")
    });
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_is_ok_to_stop_only_while_the_others_hold_everything() {
    let mut cluster = Cluster::of_three();
    let ask = |cluster: &Cluster, words: &[&str]| {
        let output = cluster.nodes[0].cluster_command(&[&["ok-to-stop"], words].concat());
        (
            output.status.code(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    };
    assert_eq!(ask(&cluster, &["n2", "--wait"]).0, Some(0));
    wait_until("the cluster has an identity", || {
        crate::membership::cluster_report(&cluster.nodes[0])
            .identity
            .is_some()
    });
    let set_homes = |n_val: u8| {
        let json = [("Content-Type", "application/json")];
        let props = format!(r#"{{"props": {{"n_val": {n_val}}}}}"#);
        assert_eq!(
            crate::http::send(cluster.http(0), "PUT", "/buckets/few/props", &json, &props)
                .expect("answered")
                .status,
            204
        );
    };
    set_homes(1);
    assert!(matches!(ask(&cluster, &["--wait"]), (Some(1), text) if text.contains("some keys have 1 home")));
    assert_eq!(ask(&cluster, &["--wait", "--allow-few-homes"]).0, Some(0));
    set_homes(3);
    assert!(matches!(ask(&cluster, &["n9"]), (Some(1), text) if text.contains("no node \"n9\"")));

    cluster.nodes[2].kill();
    assert_eq!(
        put(cluster.http(0), "/buckets/b/keys/k", None, "milk")
            .expect("answered")
            .status,
        204
    );
    wait_until("a hint is stored", || cluster.nodes[0].hint_count() > 0);
    let (status, text) = ask(&cluster, &["n2"]);
    assert!(
        status == Some(1) && text.contains("n3 does not answer") && text.contains("n1 has 1 hint for n3"),
        "{text}"
    );
    assert_eq!(
        ask(&cluster, &["n3", "--wait"]).0,
        Some(0),
        "n3 is already stopped"
    );
    assert_eq!(
        ask(&cluster, &["n2", "--wait", "--give-up-after", "0"]).0,
        Some(1)
    );

    let dir = tempfile::tempdir().expect("a directory");
    let mut namesake = crate::cluster::Node::new(&dir, "n3");
    namesake.http = cluster.http(2);
    namesake.configure("test", &[("n3", namesake.peer)]);
    namesake.start();
    wait_until("the namesake is not mistaken for n3", || {
        ask(&cluster, &["n2"]).1.contains("another cluster")
    });
    namesake.kill();

    cluster.nodes[2].lose_disk();
    cluster.nodes[2].spawn();
    assert_eq!(ask(&cluster, &["n2", "--wait"]).0, Some(0));
    cluster.nodes[1].kill();
    assert_eq!(
        get(cluster.http(2), "/buckets/b/keys/k?pr=2")
            .expect("answered")
            .values(),
        ["milk"]
    );
}
