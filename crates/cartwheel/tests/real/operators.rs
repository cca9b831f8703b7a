//! Tests the output and the exit statuses of commands for operators.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::Output;

use cartwheel_node::{AdminAnswer, ClusterReport};

use crate::cluster::{Cluster, Node, cartwheel, free_address, wait_until};
use crate::http::{get, put, send};

/// Returns the exit status and the error message, which must be a single line.
fn status_and_error(Output { status, stderr, .. }: Output) -> (Option<i32>, String) {
    let stderr = String::from_utf8(stderr).expect("text");
    assert_eq!(stderr.trim_end().lines().count(), 1, "{stderr}");
    (status.code(), stderr)
}

fn assert_refused(output: Output, code: i32, words: &str) {
    let (status, line) = status_and_error(output);
    assert_eq!(status, Some(code), "{line}");
    assert!(line.contains(words), "{line:?} should say {words:?}");
}

#[test]
fn refused_commands_print_one_line_with_a_solution() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    wait_until("the cluster is bootstrapped", || {
        node.get_page::<ClusterReport>("cluster").serves
    });
    assert_refused(
        node.cluster_command(&["join", "n9"]),
        1,
        "n9 has not contacted this cluster; known nodes are n1 n2 n3",
    );
    assert_refused(
        node.cluster_command(&["join", "n2"]),
        1,
        "n2 is member; it must be joining",
    );
    assert_refused(
        node.cluster_command(&["set", "n2"]),
        2,
        "nothing to set; specify --weight, --zone or both",
    );
    assert_refused(node.cluster_command(&["commit"]), 1, "nothing is staged");
    let nobody = free_address().to_string();
    let output = cartwheel()
        .args(["cluster", "status", "--node", &nobody])
        .output()
        .expect("the binary");
    assert_refused(output, 1, "cannot connect");
    let output = cartwheel()
        .args(["cluster", "status", "--node", "n1"])
        .output()
        .expect("the binary");
    assert_eq!(output.status.code(), Some(2));
    let output = cartwheel()
        .args(["cluster", "status"])
        .env("CARTWHEEL_NODE", &nobody)
        .output()
        .expect("the binary");
    assert_refused(output, 1, &nobody);
}

fn answer_once(body: String) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound");
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a client");
        _ = stream.read(&mut [0; 4_096]).expect("a request");
        let head = format!(
            "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
            body.len()
        );
        stream.write_all((head + &body).as_bytes()).expect("sent");
    });
    address
}

/// If all nodes advertise 127.0.0.1:8098, every address points to the node on the operator's machine.
#[test]
fn the_numbers_of_one_node_are_not_shown_as_those_of_another() {
    let cluster = Cluster::of_three();
    let page = || get(cluster.http(0), "/cartwheel/cluster").expect("answered").body;
    let addresses = [0, 1, 2].map(|node| cluster.http(node).to_string());
    wait_until("n1 knows all addresses", || {
        addresses.iter().all(|address| page().contains(address))
    });
    let same_address = page().replace(&addresses[1], &addresses[0]);
    for command in ["hints", "anti-entropy", "transfers"] {
        let node = format!("http://{}", answer_once(same_address.clone()));
        let output = cartwheel()
            .args(["cluster", command, "--node", &node])
            .output()
            .expect("the binary");
        let shown = String::from_utf8(output.stdout).expect("text");
        assert!(shown.contains("without n2: its address points to n1"), "{shown}");
        assert!(
            !shown.contains("without n1") && !shown.contains("without n3"),
            "{shown}"
        );
    }
}

#[test]
#[ignore = "second tier: slow"]
fn changes_can_be_staged_before_they_are_possible_and_only_the_current_plan_is_committed() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    wait_until("the cluster is bootstrapped", || {
        node.get_page::<ClusterReport>("cluster").serves
    });
    let output = node.cluster_command_output(&["leave", "n2"]);
    assert!(
        output.contains("these changes cannot be committed: 2 members would be left, but n is 3"),
        "{output}"
    );
    let staged = || node.get_page::<ClusterReport>("cluster").staged;
    assert_eq!(staged().len(), 1, "the change stays staged");
    node.cluster_command_output(&["clear"]);
    assert_eq!(staged(), []);

    node.cluster_command_output(&["set", "n2", "--weight", "2", "--zone", "east"]);
    let has_staged_change = |node: &Node| node.get_page::<ClusterReport>("cluster").staged.len() == 1;
    wait_until("all nodes show the staged change", || {
        cluster.nodes.iter().all(has_staged_change)
    });
    let planned: AdminAnswer =
        serde_json::from_str(&cluster.nodes[1].cluster_command_output(&["plan", "--json"])).expect("JSON");
    let plan = planned.plan.expect("a plan");
    let owns: Vec<u32> = plan.balance.iter().map(|node| node.after).collect();
    assert!(owns[1] > owns[0] && owns[1] > owns[2], "{plan:?}");

    node.cluster_command_output(&["set", "n2", "--weight", "3"]);
    let stale = node.cluster_command(&["commit", "--plan", &plan.plan]);
    assert_refused(stale, 1, "the staged plan is");
    let committed = node.cluster_command_output(&["commit"]);
    assert!(
        committed.contains("n2 gets weight 3") && committed.contains("committed"),
        "{committed}"
    );
    node.cluster_command_output(&["transfers", "--watch"]);
    let report: ClusterReport =
        serde_json::from_str(&node.cluster_command_output(&["status", "--json"])).expect("JSON");
    let n2 = report
        .members
        .iter()
        .find(|member| member.name == "n2")
        .expect("a member");
    assert_eq!(
        (n2.weight, n2.zone.as_str()),
        (3, "east"),
        "both the weight and the zone are kept"
    );
    assert!(n2.owns > 16 / 3, "{n2:?}");
}

#[test]
#[ignore = "second tier: slow"]
fn every_status_command_prints_text_and_json() {
    let cluster = Cluster::of_three();
    let node = &cluster.nodes[0];
    wait_until("the cluster is bootstrapped", || {
        node.get_page::<ClusterReport>("cluster").serves
    });
    for page in ["status", "ring", "hints", "anti-entropy", "transfers"] {
        let output = node.cluster_command_output(&[page]);
        assert!(!output.is_empty(), "{page}");
        let json = node.cluster_command_output(&[page, "--json"]);
        serde_json::from_str::<serde_json::Value>(&json)
            .unwrap_or_else(|error| panic!("{page}: {error}: {json}"));
    }
}

#[test]
fn requests_that_a_web_page_can_send_are_refused() {
    let cluster = Cluster::of_three();
    let node = cluster.http(0);
    let stage = "/cartwheel/cluster/stage";
    let leave = r#"{"node":"n2","change":"leave"}"#;
    let json = [("Content-Type", "application/json")];
    for (method, path, headers, body, status, words) in [
        (
            "POST",
            stage,
            &[("Content-Type", "text/plain")][..],
            leave,
            400,
            "expected application/json",
        ),
        (
            "POST",
            stage,
            &json[..],
            r#"{"node":"n2"}"#,
            400,
            "missing field `change`",
        ),
        (
            "POST",
            stage,
            &json[..],
            &"x".repeat(1 << 17),
            400,
            "body too large",
        ),
        ("GET", stage, &[][..], "", 405, "use POST"),
        ("DELETE", "/cartwheel/cluster", &[][..], "", 405, "use GET"),
        (
            "GET",
            "/cartwheel/ring",
            &[][..],
            "",
            404,
            "there is no such page",
        ),
    ] {
        let response = send(node, method, path, headers, body).expect("answered");
        assert_eq!(response.status, status, "{method} {path} {response:?}");
        assert!(
            response.body.contains(words),
            "{:?} should say {words:?}",
            response.body
        );
    }
    assert_eq!(cluster.nodes[0].get_page::<ClusterReport>("cluster").staged, []);
}

#[test]
fn a_node_with_a_new_address_is_found_by_the_others() {
    let mut cluster = Cluster::of_three();
    assert_eq!(
        put(cluster.http(0), "/buckets/b/keys/k?w=all", None, "milk")
            .expect("answered")
            .status,
        204
    );
    cluster.nodes[1].kill();
    let members: Vec<(String, std::net::SocketAddr)> = cluster
        .nodes
        .iter()
        .map(|node| (node.name.clone(), node.peer))
        .collect();
    let moved = &mut cluster.nodes[1];
    moved.http = free_address();
    moved.peer = free_address();
    let peer = moved.peer;
    let here = |(name, known): &(String, std::net::SocketAddr)| if name == "n2" { peer } else { *known };
    // Only the configuration of the moved node changes.
    let members: Vec<_> = members
        .iter()
        .map(|member| (member.0.as_str(), here(member)))
        .collect();
    moved.configure("test", &members);
    moved.start();
    wait_until("writes reach n2 at its new address", || {
        put(cluster.http(0), "/buckets/b/keys/k?w=all", None, "bread")
            .is_ok_and(|response| response.status == 204)
    });
    let here = cluster.nodes[1].http.to_string();
    wait_until("the new address is reported", || {
        let report: ClusterReport = cluster.nodes[2].get_page("cluster");
        report
            .members
            .iter()
            .any(|member| member.name == "n2" && member.http.as_ref() == Some(&here))
    });
}

#[test]
fn a_cluster_works_after_all_addresses_have_changed() {
    let mut cluster = Cluster::of_three();
    assert_eq!(
        put(cluster.http(0), "/buckets/b/keys/k?w=all", None, "milk")
            .expect("answered")
            .status,
        204
    );
    for node in &cluster.nodes {
        wait_until("the node has stored the others' addresses", || {
            let report: ClusterReport = node.get_page("cluster");
            report.members.len() == 3 && report.members.iter().all(|member| member.http.is_some())
        });
    }
    for node in &mut cluster.nodes {
        node.terminate();
        node.http = free_address();
        node.peer = free_address();
    }
    let members: Vec<(String, std::net::SocketAddr)> = cluster
        .nodes
        .iter()
        .map(|node| (node.name.clone(), node.peer))
        .collect();
    let members: Vec<_> = members
        .iter()
        .map(|(name, peer)| (name.as_str(), *peer))
        .collect();
    cluster
        .nodes
        .iter()
        .for_each(|node| node.configure("test", &members));
    cluster.nodes.iter_mut().for_each(Node::spawn);
    cluster.nodes.iter_mut().for_each(Node::wait_until_ready);
    // The addresses that each node has stored are all wrong, but those in its configuration are right.
    for node in 0..3 {
        wait_until("writes reach all nodes", || {
            put(cluster.http(node), "/buckets/b/keys/k?w=all", None, "bread")
                .is_ok_and(|response| response.status == 204)
        });
    }
}
