//! Tests membership changes under load. No request may fail at all nodes, and no acknowledged write may be
//! lost. Afterwards each node must have exactly the data that belongs to it according to the ring.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use cartwheel_node::{ClusterReport, PartitionReport};

use crate::cart_workload::CartWorkload;
use crate::cluster::{Cluster, Node, wait_until, wait_until_ok};
use crate::http::put;

const CLIENTS: u32 = 3;
/// There are enough keys that every partition contains some.
const KEYS: usize = 150;
/// The number of writes that must be acknowledged during or after each change.
const ACKED_PER_CHANGE: usize = 40;

pub fn cluster_report(node: &Node) -> ClusterReport {
    node.get_page("cluster")
}

pub fn member_status(report: &ClusterReport, name: &str) -> String {
    report
        .members
        .iter()
        .find(|member| member.name == name)
        .map(|member| member.status.to_string())
        .unwrap_or_default()
}

impl Cluster {
    /// Starts a joining node that is configured with the founding members, and waits until all members know
    /// about it.
    pub fn start_new_node(&mut self, name: &str) {
        let mut node = Node::new(&self.dir, name);
        let founders: Vec<(&str, SocketAddr)> = self.nodes[..3]
            .iter()
            .map(|node| (node.name.as_str(), node.peer))
            .collect();
        node.configure("test", &founders);
        node.start();
        wait_until(&format!("{name} has contacted the cluster"), || {
            self.nodes.iter().filter(|node| node.is_running()).all(|member| {
                member_status(&cluster_report(member), name) == "joining" || !cluster_report(member).serves
            })
        });
        self.nodes.push(node);
    }

    /// Adds all other nodes to the list of members of a sole founder, so that its cluster may grow.
    pub fn list_members_at(&self, index: usize) {
        let founder = &self.nodes[index];
        for Node { name, peer, .. } in self.nodes.iter().filter(|node| node.name != founder.name) {
            founder.configure_also("", &format!("[[member]]\nname = '{name}'\npeer = '{peer}'"));
        }
    }

    /// Stages the changes, commits them together, and waits until all transfers have finished.
    pub fn commit_changes(&self, by: usize, changes: &[&[&str]]) {
        let operator = &self.nodes[by];
        let before = cluster_report(operator).ring.epoch;
        for change in changes {
            operator.cluster_command_output(change);
        }
        operator.cluster_command_output(&["commit"]);
        operator.cluster_command_output(&["transfers", "--watch"]);
        let report = cluster_report(operator);
        assert!(report.ring.epoch >= before + 3, "{report:#?}");
        assert_eq!(report.ring.phase, cartwheel_node::RingPhase::Settled);
    }

    fn running(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.is_running())
    }

    pub fn wait_until_quiet(&self) {
        for node in self.running() {
            wait_until(&format!("{} is idle", node.name), || {
                let status = node.status();
                ["hints_idle", "membership_idle"]
                    .iter()
                    .all(|idle| status[idle] == true)
                    && ["fetches", "handoff_open", "recovering"]
                        .iter()
                        .all(|open| status[open] == 0)
                    && status["suspected"].as_array().is_some_and(Vec::is_empty)
            });
        }
    }
}

/// Checks that the homes of each partition all have the same number of keys, that there are `keys` keys in
/// total, and that no other node has any keys.
pub fn check_placement(cluster: &Cluster, keys: usize) -> Result<(), String> {
    let homes = cluster_report(&cluster.nodes[0]).ring.homes;
    let mut found: BTreeMap<u32, BTreeMap<String, u64>> = BTreeMap::new();
    for node in cluster.running() {
        for partition in node.get_page::<Vec<PartitionReport>>("partitions") {
            found
                .entry(partition.partition)
                .or_default()
                .insert(node.name.clone(), partition.records);
        }
    }
    let mut total = 0;
    for (partition, homes) in (0..).zip(&homes) {
        let found = found.remove(&partition).unwrap_or_default();
        let counts: Vec<u64> = homes
            .iter()
            .map(|home| found.get(home).copied().unwrap_or(0))
            .collect();
        if found.keys().any(|node| !homes.contains(node)) || counts.iter().any(|count| *count != counts[0]) {
            return Err(format!("partition {partition} of {homes:?} is held as {found:?}"));
        }
        total += counts[0];
    }
    if total == keys as u64 {
        Ok(())
    } else {
        Err(format!("{total} of {keys} keys are held"))
    }
}

#[test]
#[ignore = "second tier: slow"]
fn members_join_leave_and_are_replaced_under_load() {
    let mut cluster = Cluster::of_three();
    for key in 0..KEYS {
        let written = put(
            cluster.http(key % 3),
            &format!("/buckets/b/keys/{key}"),
            None,
            "milk",
        )
        .expect("answered");
        assert_eq!(written.status, 204, "{written:?}");
    }
    for name in ["n4", "n5"] {
        cluster.start_new_node(name);
    }
    // n3 will leave and n2 will be killed. The clients still try to use them, and then try the next node.
    let workload = CartWorkload::new(
        cluster.nodes.iter().map(|node| node.http).collect(),
        8,
        Duration::from_millis(5),
    );
    std::thread::scope(|scope| {
        let _guard = workload.start();
        for client in 0..CLIENTS {
            let workload = &workload;
            scope.spawn(move || workload.run_client(client));
        }
        let wait_for_progress = || {
            let before = workload.acknowledged_count();
            wait_until("clients are served", || {
                workload.acknowledged_count() >= before + ACKED_PER_CHANGE
            });
        };
        wait_for_progress();
        cluster.commit_changes(0, &[&["join", "n4"], &["join", "n5"]]);
        wait_for_progress();
        cluster.nodes[3].cluster_command_output(&["remove", "n2"]);
        // On a busy machine, the other nodes may suspect n2 for a moment. Then the warning is missing.
        wait_until("the plan warns that n2 is alive", || {
            cluster.nodes[3]
                .cluster_command_output(&["plan"])
                .contains("warning: n2 is alive")
        });
        cluster.nodes[3].cluster_command_output(&["clear"]);
        cluster.commit_changes(3, &[&["leave", "n3"]]);
        wait_for_progress();
        cluster.nodes[1].kill();
        wait_for_progress();
        cluster.start_new_node("n6");
        wait_until("`status` offers to replace n2", || {
            cluster.nodes[4]
                .cluster_command_output(&["status"])
                .contains("cluster replace n2 n6 --dead")
        });
        cluster.commit_changes(4, &[&["replace", "n2", "n6", "--dead"]]);
        wait_for_progress();
    });
    cluster.wait_until_quiet();
    let report = cluster_report(&cluster.nodes[0]);
    let status = |name| member_status(&report, name);
    let statuses = ["n1", "n2", "n3", "n4", "n5", "n6"].map(status);
    assert_eq!(
        statuses,
        ["member", "removed", "left", "member", "member", "member"]
    );
    let failed_requests = workload.failed_requests();
    assert!(
        failed_requests.is_empty(),
        "requests that failed eight times in turn: {failed_requests:#?}"
    );

    let members: Vec<&Node> = [0, 3, 4, 5].map(|index| &cluster.nodes[index]).into();
    // The four carts are also keys.
    wait_until_ok("each node holds what the ring says", || {
        check_placement(&cluster, KEYS + 4)
    });
    assert!(workload.assert_no_write_lost(&members) >= 5 * ACKED_PER_CHANGE as u64);
    assert_removed_member_is_refused(&mut cluster);
}

/// n2 was removed as dead, and returns with its old disk.
fn assert_removed_member_is_refused(cluster: &mut Cluster) {
    cluster.nodes[1].start();
    let returned = &cluster.nodes[1];
    wait_until("n2 learns of its removal", || {
        returned.status()["member"] == "removed"
    });
    let refused = put(returned.http, "/buckets/b/keys/0", None, "stale").expect("answered");
    assert_eq!(refused.status, 503, "{refused:?}");
    assert!(refused.body.contains("not a member"), "{refused:?}");
    returned.wait_until_logged("this node was removed from the cluster");
    let refused = returned.cluster_command(&["plan"]);
    assert_eq!(refused.status.code(), Some(1));
    let again = cluster.nodes[0].cluster_command(&["join", "n2"]);
    let why = String::from_utf8_lossy(&again.stderr).into_owned();
    let expected = "n2 is removed; it must be joining; restart the node, and it will ask to join again";
    assert!(why.contains(expected), "{why}");
}
