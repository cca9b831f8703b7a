//! Tests that ordinary mistakes and bursts of connections neither go unnoticed nor keep clients out.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use rustix::process::Signal;

use crate::cluster::{Cluster, free_address, wait_until_ok};
use crate::http::{connect, get, put, send};

fn single_node() -> (Cluster, SocketAddr) {
    let pb = free_address();
    (
        Cluster::of_size(1, |_| format!("pb = \"{pb}\"\nbody_bytes_max = 2048")),
        pb,
    )
}

#[test]
fn every_port_queues_a_burst_of_connections() {
    let (cluster, pb) = single_node();
    let node = &cluster.nodes[0];
    node.signal(Signal::STOP);
    for address in [node.http, node.peer, pb] {
        let connect = |_| TcpStream::connect_timeout(&address, Duration::from_secs(5)).ok();
        assert_eq!((0..500).map_while(connect).count(), 500, "{address}");
    }
}

#[test]
fn refusals_are_counted_by_reason() {
    let (cluster, pb) = single_node();
    let node = &cluster.nodes[0];
    assert_eq!(
        get(node.http, "/buckets/b/keys/missing")
            .expect("answered")
            .status,
        404
    );
    assert_eq!(
        get(node.http, "/types/t/buckets/b/keys/k")
            .expect("answered")
            .status,
        404
    );
    assert_eq!(
        get(node.http, "/buckets/b/keys/k?r=many")
            .expect("answered")
            .status,
        400
    );
    assert_eq!(get(node.http, "/cartwheel/scrub").expect("answered").status, 405);
    assert_eq!(
        put(node.http, "/buckets/b/keys/k", None, &"x".repeat(4096))
            .expect("answered")
            .status,
        413
    );
    let _open = [node.http, node.peer, pb].map(|address| {
        let mut stream = connect(address).expect("connected");
        stream.write_all(&[0xff; 64]).expect("written");
        stream
    });
    let expected = [
        r#"cartwheel_connections_refused_total{reason="invalid"} 2"#,
        r#"cartwheel_connections_refused_total{reason="peer"} 1"#,
        r#"cartwheel_requests_refused_total{reason="invalid"} 4"#,
        r#"cartwheel_requests_refused_total{reason="no_such_type"} 1"#,
    ];
    wait_until_ok("all are counted", || {
        let page = get(node.http, "/metrics").expect("answered").body;
        let mut counted: Vec<_> = page
            .lines()
            .filter(|line| line.contains("_refused_total{"))
            .collect();
        counted.sort_unstable();
        if counted == expected {
            Ok(())
        } else {
            Err(counted.join("\n"))
        }
    });
}

#[test]
fn a_misspelled_property_is_refused_and_a_custom_one_is_reported() {
    const WARNING: &str = r#"stored, but ignored: "team""#;
    let body = |name: &str| format!(r#"{{"name": "t", "props": {{"{name}": 60}}}}"#);
    let (cluster, _) = single_node();
    let node = &cluster.nodes[0];
    let run = |words: &[&str], status| {
        let (out, error) =
            crate::data_commands::run(node, &[&["admin", "bucket-type"], words].concat(), status);
        out + &error
    };
    for verb in ["create", "update"] {
        assert!(run(&[verb, "t", &body("tll")], 1).contains("did you mean ttl?"));
        assert!(run(&[verb, "t", r#"{"props": {}, "ttl": 60}"#], 1).contains("move it into props"));
        assert!(run(&[verb, "t", &body("team")], 0).contains(WARNING));
        if verb == "create" {
            run(&["activate", "t"], 0);
        }
    }

    let send = |method, path, body: &str| {
        send(
            node.http,
            method,
            path,
            &[("Content-Type", "application/json")],
            body,
        )
        .expect("answered")
    };
    for (method, path, status) in [
        ("PUT", "/buckets/b/props", 204),
        ("PUT", "/riak/b", 204),
        ("PUT", "/types/t/props", 204),
        ("POST", "/cartwheel/types/update", 200),
    ] {
        let refused = send(method, path, &body("tll"));
        assert!(
            refused.status == 400 && refused.body.contains("did you mean ttl?"),
            "{refused:?}"
        );
        for (name, warning) in [("team", Some(WARNING)), ("ttl", None)] {
            let response = send(method, path, &body(name));
            assert_eq!(
                (response.status, response.header("x-cartwheel-warning")),
                (status, warning),
                "{path}"
            );
        }
    }
    assert_eq!(
        send("PUT", "/buckets/b/props", r#"{"props": {}, "ttl": 60}"#).status,
        400
    );
}

#[test]
fn a_plan_warns_when_a_zone_loses_its_last_member() {
    let cluster = Cluster::of_size(4, |_| String::new());
    let run = |words: &[&str]| cluster.nodes[0].cluster_command_output(words);
    run(&["set", "n3", "--zone", "west"]);
    run(&["set", "n4", "--zone", "west"]);
    run(&["commit"]);
    run(&["transfers", "--watch"]);
    assert!(!run(&["leave", "n4"]).contains("warning: zone"));
    run(&["set", "n3", "--zone", "east"]);
    assert!(run(&["plan"]).contains("warning: zone west will have no members"));
}
