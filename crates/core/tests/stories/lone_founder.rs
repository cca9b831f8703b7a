//! A node whose configuration lists only itself.

use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Change, Share};
use cartwheel_core::message::Message;
use cartwheel_core::version::Context;
use cartwheel_core::{AdminOp, Quorum};

use crate::LONG;
use crate::lab::TestCluster;

/// n1 bootstrapped a cluster that has grown to three members. It has been down for a while, and restarts on
/// an empty disk.
fn after_the_loss_of_its_disk() -> TestCluster {
    let mut cluster = TestCluster::of_one();
    cluster.put(1, "milk", Context::EMPTY);
    for node in [2, 3] {
        cluster.start_new_node(node);
        cluster.administer(
            1,
            AdminOp::Stage {
                node: NodeId(node),
                change: Change::Join(Share::default()),
            },
        );
    }
    cluster.administer(1, AdminOp::StageN { n: 3 });
    cluster.administer(1, AdminOp::Commit { shown: None });
    cluster.advance(3 * LONG);
    assert_eq!(cluster.disk(3).0, ["milk"]);
    cluster.cut.insert(1);
    cluster.advance(LONG);
    cluster.lose_disk(1);
    cluster.cut.clear();
    cluster
}

#[test]
fn a_lone_founder_that_lost_its_disk_returns_to_its_cluster_before_it_answers() {
    let mut cluster = after_the_loss_of_its_disk();
    let read = cluster.get(1, Quorum::Default);
    cluster.advance(LONG);
    assert_eq!(cluster.values(read), ["milk"]);
}

#[test]
fn a_lone_founder_does_not_bootstrap_while_former_peers_contact_it() {
    let mut cluster = after_the_loss_of_its_disk();
    cluster.is_delayed = |_, to, message| to == 1 && matches!(message, Message::Membership(_));
    cluster.advance(3 * LONG);
    assert!(!cluster.status(1).serves());
}

#[test]
fn a_lone_founder_waits_only_without_a_recent_disk_and_new_nodes_do_not_delay_it() {
    let mut cluster = TestCluster::of_one();
    cluster.tombstone_retention = Some(10 * LONG);
    cluster.restart(1);
    cluster.advance(LONG);
    cluster.restart(1);
    assert!(cluster.status(1).serves());
    cluster.lose_disk(1);
    cluster.advance(Duration::from_secs(3));
    cluster.start_new_node(2);
    assert!(!cluster.status(1).serves());
    cluster.advance(Duration::from_secs(2));
    assert!(cluster.status(1).serves());
}

#[test]
fn a_lone_founder_keeps_the_data_of_a_disk_without_a_state_of_the_cluster() {
    let mut cluster = TestCluster::of_one();
    cluster.put(1, "milk", Context::EMPTY);
    cluster.damage(1);
    cluster.advance(LONG);
    let read = cluster.get(1, Quorum::Default);
    assert_eq!(cluster.values(read), ["milk"]);
    assert_eq!(cluster.recovering(1), 0);
}
