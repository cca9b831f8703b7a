//! Nodes that start on a new, stale or damaged disk.

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::message::{MembershipMessage, Message, Receipt};
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{Event, Key, Quorum, WriteOptions};
use std::time::Duration;

use crate::LONG;
use crate::lab::TestCluster;

/// Two nodes with new disks wait for the cluster state at the same time.
#[test]
fn two_nodes_with_new_disks_do_not_answer_each_other_forever() {
    let mut cluster = TestCluster::new(5);
    cluster.put(3, "milk", Context::EMPTY);
    cluster.cut.extend(1..=5);
    cluster.lose_disk(1);
    cluster.lose_disk(2);
    cluster.cut.retain(|node| *node > 2);
    cluster.advance(LONG);
    cluster.cut.clear();
    cluster.advance(6 * LONG);
    assert_eq!((cluster.recovering(1), cluster.recovering(2)), (0, 0));
    assert_eq!(
        (cluster.disk(1).0, cluster.disk(2).0),
        (vec!["milk".into()], vec!["milk".into()])
    );
}

/// A founding member with an empty disk assumes the ring with which its own release would bootstrap the
/// cluster. It must not mistake its own cluster for a foreign one, even if it first meets other nodes that
/// have lost their disks too.
#[test]
fn founders_that_lost_their_disks_find_a_cluster_that_an_earlier_release_bootstrapped() {
    let mut cluster = TestCluster::of_earlier_release(3);
    cluster.put(1, "milk", Context::EMPTY);
    let ring = cluster.status(3).cluster().ring.clone();
    for together in [false, true] {
        if together {
            cluster.cut.insert(3);
            cluster.lose_disk(1);
        }
        cluster.lose_disk(2);
        cluster.advance(LONG);
        assert_eq!(
            cluster.count_events(|event| matches!(event, Event::Foreign { .. })),
            0
        );
        cluster.cut.clear();
        cluster.advance(6 * LONG);
        for node in [1, 2] {
            assert_eq!(cluster.status(node).cluster().ring, ring, "n{node}");
            assert_eq!(
                (cluster.recovering(node), cluster.disk(node).0),
                (0, vec!["milk".into()]),
                "n{node}"
            );
        }
    }
}

/// The older release cannot read the cluster state, so it waits, and saves the first ring that it would
/// create.
#[test]
fn a_node_that_ran_an_earlier_release_on_an_empty_disk_returns_to_its_cluster() {
    let mut cluster = TestCluster::new(5);
    cluster.put(1, "milk", Context::EMPTY);
    let ring = cluster.status(3).cluster().ring.clone();
    cluster.upgrade_after_lost_disk(1);
    cluster.advance(6 * LONG);
    assert_eq!(cluster.status(1).cluster().ring, ring);
    assert_eq!(
        (cluster.recovering(1), cluster.disk(1).0),
        (0, vec!["milk".into()])
    );
}

#[test]
fn founders_that_waited_with_an_earlier_release_bootstrap_the_cluster_after_their_upgrade() {
    let mut cluster = TestCluster::new(3);
    let ring = cluster.status(3).cluster().ring.clone();
    cluster.cut.extend(1..=3);
    (1..=3).for_each(|node| cluster.upgrade_after_lost_disk(node));
    cluster.advance(LONG);
    assert!(
        (1..=3).all(|node| !cluster.status(node).serves()),
        "none of them has heard from another"
    );
    cluster.cut.clear();
    cluster.advance(6 * LONG);
    let put = cluster.put(1, "milk", Context::EMPTY);
    assert!(cluster.reply(put).unwrap().is_ok());
    for node in 1..=3 {
        assert_eq!(
            (&cluster.status(node).cluster().ring, cluster.recovering(node)),
            (&ring, 0),
            "n{node}"
        );
    }
}

/// A configuration template may list all nodes, although some of them are meant to join the running cluster.
#[test]
fn new_nodes_that_list_themselves_as_members_do_not_bootstrap_another_cluster() {
    for last in [4, 7] {
        let mut cluster = TestCluster::new(3);
        cluster.start_as_founders(4..=last);
        cluster.advance(LONG);
        for node in 4..=last {
            assert!(!cluster.status(node).serves(), "n{node} of {last}");
            assert_eq!(
                cluster.status(node).cluster_digest(),
                cluster.status(1).cluster_digest(),
                "n{node}"
            );
            let status = cluster.status(1).cluster().status(NodeId(node));
            assert_eq!(status, Some(MemberStatus::Joining), "n{node} of {last}");
        }
    }
}

#[test]
fn a_node_with_a_new_disk_and_a_new_address_publishes_the_new_address() {
    let mut cluster = TestCluster::new(3);
    cluster.address = "new";
    cluster.lose_disk(1);
    cluster.advance(LONG);
    let contact = &cluster.status(2).cluster().members[&NodeId(1)].contact.value;
    assert!(contact.address.starts_with("new"), "{contact:?}");
}

/// Another home is unreachable, so the node cannot recover all its data. A restart in the meantime must not
/// make it count as caught up, because its "not found" would then count towards quorums. The test repeats
/// this for a second loss.
#[test]
fn a_lost_disk_is_remembered_over_a_restart_until_all_data_is_recovered() {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    for loss in ["first", "second"] {
        cluster.cut.insert(3);
        cluster.lose_disk(2);
        cluster.advance(LONG);
        assert!(cluster.recovering(2) > 0, "{loss} loss: n3 has not been asked");
        cluster.restart(2);
        cluster.advance(LONG);
        assert!(cluster.recovering(2) > 0, "{loss} loss: forgotten by a restart");
        cluster.cut.clear();
        cluster.advance(6 * LONG);
        assert_eq!(cluster.recovering(2), 0, "{loss} loss");
        assert_eq!(cluster.disk(2).0, ["milk"], "{loss} loss");
    }
}

/// n3 is fetching the data of its lost disk when n2, the only node that still has it, restarts. n2 answers no
/// reads until it is serving again. n3 must retry rather than continue without the data, or it would count as
/// caught up, and the next node could discard its own data.
#[test]
fn a_home_that_fetches_lost_data_asks_a_restarted_node_again() {
    let mut cluster = TestCluster::new(3);
    let keys = (0_u32..).map(|number| Key::new(b"carts", &number.to_be_bytes()));
    // n2 compares this partition with n3 only a minute after its restart.
    let of_last_partition = keys.filter(|key| key.token().partition(64).0 == 63);
    for key in of_last_partition.take(200) {
        cluster.put_key(1, key, Value::Data("milk".into()));
    }
    cluster.wipe(1);
    cluster.cut.insert(1);
    cluster.unsynced.insert(3, Vec::new());
    cluster.lose_disk(3);
    while cluster.records(3) < 10 {
        cluster.advance(Duration::from_millis(10));
        cluster.sync_once(3);
    }
    assert!(cluster.records(3) < 200, "n3 has fetched a part of the data");
    cluster.restart(2);
    cluster.sync(3);
    cluster.advance(LONG);
    cluster.cut.clear();
    while cluster.recovering(3) > 0 {
        cluster.advance(Duration::from_millis(10));
    }
    assert_eq!(cluster.records(3), 200);
}

/// The remaining data may contain keys that were deleted since.
#[test]
fn the_data_of_a_damaged_store_is_quarantined_once_the_others_can_do_without_it() {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.cut.insert(3);
    cluster.damage(1);
    cluster.advance(LONG);
    assert_eq!(cluster.disk(1).0, ["milk"], "n3 may have lost data, too");
    let refused = cluster.get(1, Quorum::Default);
    assert!(
        cluster.reply(refused).is_some_and(Result::is_err),
        "the node is not serving"
    );
    cluster.cut.clear();
    cluster.advance(LONG);
    assert!(
        cluster
            .log
            .iter()
            .any(|line| line.starts_with("n1 ") && line.ends_with("it starts over")),
        "{:?}",
        cluster.log
    );
    cluster.advance(6 * LONG);
    assert_eq!(
        (cluster.recovering(1), cluster.disk(1).0),
        (0, vec!["milk".into()])
    );
}

#[test]
fn the_remaining_data_of_two_damaged_stores_is_used() {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.wipe(3);
    cluster.cut.extend([1, 2]);
    cluster.damage(1);
    cluster.damage(2);
    cluster.cut.clear();
    cluster.advance(Duration::from_secs(200));
    assert!(
        cluster.log.iter().all(|line| !line.ends_with("it starts over")),
        "{:?}",
        cluster.log
    );
    let disks = [1, 2, 3].map(|node| cluster.disk(node).0);
    assert_eq!(disks, [["milk"], ["milk"], ["milk"]]);
    let shown = cluster.get(1, Quorum::All);
    assert_eq!(cluster.values(shown), ["milk"]);
}

#[test]
fn a_member_on_a_new_disk_does_not_serve_with_a_state_from_before_its_boot() {
    let mut cluster = TestCluster::new(3);
    cluster.advance(LONG);
    let delayed = MembershipMessage::State {
        check: Some(Default::default()),
        receipt: Receipt::None,
        cluster: cluster.copy_disk(2).cluster,
        ready: true,
    };

    cluster.is_delayed = |_, to, _| to == 1;
    cluster.lose_disk(1);
    cluster.deliver(2, 1, Message::Membership(delayed));
    assert!(
        cluster.status(1).cluster().id().is_some(),
        "the state has arrived"
    );
    assert!(!cluster.status(1).serves());

    cluster.end_delays();
    assert!(cluster.status(1).serves());
}

/// Without a cluster state, the next start would take the data for the remains of a damaged store, and quarantine it.
#[test]
fn a_new_disk_does_not_acknowledge_the_only_copy_of_a_write_before_it_has_a_cluster_state() {
    let mut cluster = TestCluster::new(3);
    cluster.advance(LONG);
    cluster.cannot_save.insert(1);
    cluster.lose_disk(1);
    assert!(cluster.status(1).serves());

    cluster.cut.insert(1);
    let options = WriteOptions {
        w: Quorum::One,
        ..WriteOptions::default()
    };
    let put = cluster.put_with(1, "milk", options);
    assert_eq!(cluster.reply(put), None);

    cluster.cannot_save.clear();
    cluster.advance(Duration::from_secs(1));
    assert!(
        matches!(cluster.reply(put), Some(Ok(_))),
        "{:?}",
        cluster.reply(put)
    );
}
