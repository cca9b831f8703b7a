//! Stale disks and restores from backups, after all nodes were restarted.

use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::id::{NodeId, OpId};
use cartwheel_core::membership::NotReadyReason;
use cartwheel_core::message::{Message, ReapMessage};
use cartwheel_core::ring::Partition;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{AdminOp, Event, Quorum, WriteOptions};

use crate::LONG;
use crate::lab::{TestCluster, key, key_in};

pub fn delete_and_reap(cluster: &mut TestCluster) {
    let read = cluster.get(1, Quorum::All);
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    cluster.delete_key(1, key(), context);
    while cluster.count_events(|event| matches!(event, Event::Reaped { .. })) < 3 {
        cluster.advance(Duration::from_millis(50));
    }
}

fn nodes_that_started_over(cluster: &TestCluster) -> Vec<&str> {
    cluster
        .log
        .iter()
        .filter(|line| line.ends_with("it starts over"))
        .map(|line| &line[..2])
        .collect()
}

#[test]
fn a_stale_copy_is_quarantined_after_a_power_cut_right_after_a_reaping() {
    for node in 1..=3 {
        let mut cluster = TestCluster::new(3);
        cluster.put(1, "milk", Context::EMPTY);
        let copy = cluster.copy_disk(node);
        delete_and_reap(&mut cluster);
        cluster.restart_all(vec![copy]);
        cluster.advance(LONG);
        assert_eq!(nodes_that_started_over(&cluster), [format!("n{node}")]);
        assert_eq!([1, 2, 3].map(|node| cluster.records(node)), [0, 0, 0]);
    }
}

#[test]
fn a_stale_copy_that_is_forced_to_start_before_its_peers_spreads_nothing() {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    let copy = cluster.copy_disk(1);
    delete_and_reap(&mut cluster);
    cluster.cut.insert(1);
    cluster.restart_all(vec![copy.restored()]);
    cluster.advance(LONG);
    cluster.force_start(1);
    assert!(
        cluster.status(1).serves(),
        "no peer has told n1 that its disk is stale"
    );
    cluster.cut.clear();
    let read = cluster.get(2, Quorum::All);
    cluster.advance(LONG);
    assert!(
        cluster.reply(read).unwrap().as_ref().is_err(),
        "the stale copy must not count towards the quorum"
    );
    assert_eq!([1, 2, 3].map(|node| cluster.records(node)), [0, 0, 0]);
}

#[test]
fn a_late_request_from_before_a_rollback_does_not_hide_that_a_disk_is_stale() {
    let mut cluster = TestCluster::new(5);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(LONG);
    let copies = vec![cluster.copy_disk(1), cluster.copy_disk(2)];
    delete_and_reap(&mut cluster);
    let fence = cluster.status(2).cluster().fence;
    cluster.cut.extend([3, 4, 5]);
    cluster.restart_all(copies);
    cluster.advance(LONG);
    cluster.force_start(1);
    cluster.advance(LONG);
    cluster.deliver(
        2,
        1,
        Message::Reap(ReapMessage::Ask {
            op: OpId(1),
            keys: Vec::new(),
            fence,
        }),
    );
    cluster.advance(LONG);
    cluster.cut.clear();
    cluster.advance(LONG);
    assert!(
        cluster
            .events
            .iter()
            .any(|(node, event)| *node == 1 && matches!(event, Event::OldCopy { .. }))
    );
}

#[test]
fn a_write_that_only_a_stale_copy_holds_outlives_it_and_brings_nothing_back() {
    for restarts in 0..3 {
        let mut cluster = TestCluster::new(3);
        cluster.put(1, "milk", Context::EMPTY);
        let copy = cluster.copy_disk(1);
        delete_and_reap(&mut cluster);
        cluster.cut.insert(1);
        cluster.restart_all(vec![copy]);
        cluster.advance(LONG);
        cluster.force_start(1);
        let put = cluster.put_with(
            1,
            "bread",
            WriteOptions {
                w: Quorum::One,
                ..WriteOptions::default()
            },
        );
        assert!(cluster.reply(put).unwrap().is_ok());
        for _ in 0..restarts {
            cluster.restart_with_silent_peers(1);
            cluster.advance(LONG);
        }
        cluster.cut.clear();
        cluster.advance(LONG);
        assert_eq!(nodes_that_started_over(&cluster), ["n1"]);
        let read = cluster.get(2, Quorum::All);
        assert_eq!(cluster.values(read), ["bread"]);
    }
}

#[test]
fn backups_from_before_and_after_a_reaping_are_restored_together() {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    let earlier = cluster.copy_disk(1);
    delete_and_reap(&mut cluster);
    let backups = [earlier, cluster.copy_disk(2), cluster.copy_disk(3)];
    cluster.restart_all(backups.map(|backup| backup.restored()).into());
    cluster.advance(LONG);
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::OldCopy { .. })),
        0
    );
    assert!((1..=3).all(|node| cluster.status(node).serves()));
}

/// Without a retention, the copies cannot determine whether `bread` was reaped or never reached the third home.
#[test]
fn several_stale_copies_keep_what_only_they_have_if_the_operator_says_so() {
    for (nodes, old) in [(3, &[1, 2][..]), (5, &[1, 2]), (5, &[1, 2, 4, 5])] {
        let mut cluster = TestCluster::new(nodes);
        cluster.put(1, "bread", Context::EMPTY);
        let copies = old.iter().map(|node| cluster.copy_disk(*node)).collect();
        delete_and_reap(&mut cluster);
        cluster.restart_all(copies);
        cluster.advance(3 * LONG);
        for node in old {
            assert_eq!(cluster.held_back(*node), Some(NotReadyReason::LastCopy));
        }
        old.iter().for_each(|node| cluster.force_start(*node));
        cluster.advance(3 * LONG);
        assert_eq!(
            cluster.count_events(|event| *event == Event::OldDataKept),
            old.len(),
            "{old:?}"
        );
        assert_eq!(nodes_that_started_over(&cluster), [""; 0]);
        assert!((1..=nodes).all(|node| cluster.status(node).serves() && cluster.recovering(node) == 0));
        let read = cluster.get(1, Quorum::All);
        assert_eq!(cluster.values(read), ["bread"]);

        cluster.events.clear();
        cluster.restart_all(Vec::new());
        cluster.advance(LONG);
        assert_eq!(
            cluster.count_events(|event| matches!(event, Event::OldCopy { .. })),
            0,
            "{old:?}"
        );
    }
}

/// Older releases forget the other members' stores when they restore a backup.
#[test]
fn an_empty_member_of_a_restored_cluster_fetches_its_data() {
    for are_stores_forgotten in [false, true] {
        let mut cluster = TestCluster::new(3);
        cluster.put(1, "milk", Context::EMPTY);
        let mut backups = [1, 2].map(|node| cluster.copy_disk(node).restored());
        for backup in backups.iter_mut().filter(|_| are_stores_forgotten) {
            Arc::make_mut(&mut backup.cluster)
                .members
                .update(NodeId(3), |member| member.boots.clear());
        }
        cluster.cut.insert(3);
        cluster.lose_disk(3);
        cluster.restart_all(backups.into());
        cluster.advance(LONG);
        cluster.cut.clear();
        cluster.advance(LONG);
        assert_eq!(
            cluster.count_events(|event| matches!(event, Event::PartitionRecovered { .. })),
            64
        );
        assert_eq!(cluster.disk(3).0, ["milk"]);
    }
}

#[test]
fn a_bucket_that_had_one_home_keeps_only_its_own_keys_of_a_stale_copy() {
    let mut cluster = TestCluster::new(3);
    let single = key_in(b"default", b"single");
    let props = Props {
        n_val: Some(1),
        ..Props::default()
    };
    cluster.administer(
        1,
        AdminOp::SetProps {
            bucket: Bucket::of(&single),
            props,
        },
    );
    cluster.advance(LONG);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.put_key(1, single.clone(), Value::Data("tea".into()));
    assert_eq!([1, 2, 3].map(|node| cluster.records(node)), [1, 2, 1]);
    let copy = cluster.copy_disk(2);
    cluster.lose_disk(2);
    cluster.administer(
        1,
        AdminOp::ResetProps {
            bucket: Bucket::of(&single),
        },
    );
    cluster.advance(LONG);
    delete_and_reap(&mut cluster);
    cluster.restart_all(vec![copy]);
    cluster.advance(LONG);
    cluster.force_start(2);
    cluster.advance(LONG);
    assert_eq!(nodes_that_started_over(&cluster), ["n2"]);
    let reads = [cluster.get_key(2, single), cluster.get(2, Quorum::All)];
    assert_eq!(reads.map(|read| cluster.values(read)), [vec!["tea"], vec![]]);
}

#[test]
fn a_stale_copy_is_not_kept_for_a_member_that_recovers_without_it() {
    let mut cluster = TestCluster::new(5);
    cluster.put(1, "milk", Context::EMPTY);
    let copy = cluster.copy_disk(1);
    delete_and_reap(&mut cluster);

    let ring = cluster.status(1).cluster().ring.clone();
    let elsewhere = (0..64)
        .map(Partition)
        .find(|partition| {
            !ring
                .partition_placement(*partition, 3)
                .homes()
                .contains(&NodeId(1))
        })
        .unwrap();
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    cluster.damage_partition(ring.owner(elsewhere).0, elsewhere);
    cluster.advance(Duration::from_millis(100));
    cluster.roll_back(copy);
    cluster.advance(Duration::from_millis(100));
    assert_eq!(cluster.recovering(ring.owner(elsewhere).0), 1);

    cluster.end_delays();
    cluster.advance(3 * LONG);
    assert_eq!(nodes_that_started_over(&cluster), ["n1"]);
    assert!((1..=5).all(|node| cluster.records(node) == 0));
}

#[test]
fn a_copy_from_any_boot_is_detected_before_its_node_serves() {
    for restarts in 0..3 {
        let mut cluster = TestCluster::new(3);
        for node in 1..=3 {
            cluster.report_commits(node, 1);
        }
        for commits in 2..2 + restarts {
            cluster.advance(LONG);
            cluster.restart_with_commits(3, commits);
        }
        cluster.report_commits(3, 9);
        cluster.advance(LONG);

        cluster.restart_with_commits(3, 8);
        let detections = cluster.count_events(|event| matches!(event, Event::OldCopy { .. }));
        assert_eq!(detections, 1, "{restarts}");
    }
}

#[test]
fn a_disk_without_a_cluster_state_is_quarantined_only_if_the_cluster_has_reaped() {
    for has_reaped in [false, true] {
        let mut cluster = TestCluster::new(3);
        cluster.put(1, "milk", Context::EMPTY);
        let copy = cluster.copy_disk(3);
        if has_reaped {
            delete_and_reap(&mut cluster);
        }

        // After their restart, the peers no longer remember how much the disk contained.
        cluster.cut.insert(3);
        cluster.restart_all(vec![copy]);
        cluster.advance(LONG);
        cluster.lose_cluster_state(3);
        cluster.cut.clear();
        cluster.restart_with_commits(3, 1);
        cluster.advance(3 * LONG);

        assert_eq!(nodes_that_started_over(&cluster).len(), usize::from(has_reaped));
        assert!((1..=3).all(|node| cluster.records(node) == usize::from(!has_reaped)));
    }
}
