//! Tombstones that are retained to outlast stale disks.

use std::time::Duration;

use cartwheel_core::message::Message;
use cartwheel_core::version::Context;
use cartwheel_core::{Event, Quorum};

use crate::LONG;
use crate::lab::{DiskCopy, TestCluster, key};

const RETENTION: Duration = Duration::from_secs(200);
/// Enough time for the members to find a tombstone and agree on it three times.
const AGREEMENT: Duration = Duration::from_secs(45);

fn cluster_with_milk() -> TestCluster {
    let mut cluster = TestCluster::new(3);
    cluster.expiry_interval = Some(Duration::from_secs(1));
    cluster.tombstone_retention = Some(RETENTION);
    restart(&mut cluster, Vec::new());
    cluster.put(1, "milk", Context::EMPTY);
    cluster
}

fn restart(cluster: &mut TestCluster, copies: Vec<DiskCopy>) {
    cluster.restart_all(copies);
    (1..=3).for_each(|node| cluster.read_clocks(node));
    cluster.advance(LONG);
}

fn delete_and_stamp(cluster: &mut TestCluster) {
    let read = cluster.get(1, Quorum::All);
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    cluster.delete_key(1, key(), context);
    cluster.advance(AGREEMENT);
}

fn records(cluster: &TestCluster) -> [usize; 3] {
    [1, 2, 3].map(|node| cluster.records(node))
}

fn starts_over(cluster: &TestCluster) -> usize {
    cluster
        .log
        .iter()
        .filter(|line| line.ends_with("it starts over"))
        .count()
}

#[test]
fn a_tombstone_waits_without_rounds_and_across_restarts_and_is_then_reaped() {
    let mut cluster = cluster_with_milk();
    delete_and_stamp(&mut cluster);
    let fence = cluster.status(1).cluster().fence;
    cluster.advance(RETENTION / 2);
    restart(&mut cluster, Vec::new());
    assert_eq!(
        (records(&cluster), cluster.status(1).cluster().fence),
        ([1; 3], fence)
    );
    cluster.advance(RETENTION / 2 + AGREEMENT);
    assert_eq!(records(&cluster), [0; 3]);
}

#[test]
fn a_retained_tombstone_is_no_sibling_of_a_write_without_a_context() {
    for node in 1..=3 {
        let mut cluster = cluster_with_milk();
        delete_and_stamp(&mut cluster);
        cluster.put(node, "bread", Context::EMPTY);
        let read = cluster.get(1, Quorum::All);
        assert_eq!(
            cluster
                .reply(read)
                .unwrap()
                .as_ref()
                .unwrap()
                .siblings
                .versions()
                .len(),
            1
        );
        cluster.advance(RETENTION + AGREEMENT);
        assert_eq!(cluster.disk(node).0, ["bread"]);
    }
}

#[test]
fn a_changed_retention_applies_to_the_tombstones_that_wait() {
    for retention in [None, Some(RETENTION * 3 / 4), Some(RETENTION * 3)] {
        let mut cluster = cluster_with_milk();
        cluster.tombstone_retention = Some(RETENTION * 2);
        restart(&mut cluster, Vec::new());
        delete_and_stamp(&mut cluster);
        cluster.advance(RETENTION / 2);
        cluster.tombstone_retention = retention;
        restart(&mut cluster, Vec::new());
        if let Some(retention) = retention {
            cluster.advance((retention - RETENTION / 2).saturating_sub(LONG));
            assert_eq!(records(&cluster), [1; 3], "{retention:?}");
        }
        cluster.advance(AGREEMENT);
        assert_eq!(records(&cluster), [0; 3], "{retention:?}");
    }
}

#[test]
fn a_key_keeps_its_actor_while_its_tombstones_wait() {
    let mut cluster = cluster_with_milk();
    for _ in 0..3 {
        delete_and_stamp(&mut cluster);
        cluster.put(1, "milk", Context::EMPTY);
    }
    let read = cluster.get(1, Quorum::All);
    assert_eq!(
        cluster
            .reply(read)
            .unwrap()
            .as_ref()
            .unwrap()
            .context()
            .0
            .entries()
            .len(),
        1
    );
}

#[test]
fn young_copies_are_merged_and_bring_nothing_back() {
    let mut cluster = cluster_with_milk();
    let copies = vec![cluster.copy_disk(1), cluster.copy_disk(2)];
    delete_and_stamp(&mut cluster);
    restart(&mut cluster, copies);
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::OldCopy { .. })),
        2
    );
    assert_eq!(
        (
            cluster.count_events(|event| *event == Event::OldDataKept),
            starts_over(&cluster)
        ),
        (0, 0)
    );
    let read = cluster.get(1, Quorum::All);
    assert!(!cluster.reply(read).unwrap().as_ref().unwrap().siblings.is_found());
    cluster.advance(2 * (RETENTION + AGREEMENT));
    assert_eq!(records(&cluster), [0; 3]);
}

#[test]
fn a_merged_copy_voids_the_retention_timestamps_of_other_nodes() {
    let mut cluster = cluster_with_milk();
    let last_home = cluster
        .status(1)
        .cluster()
        .ring
        .preference_list(key().token(), 3)
        .homes()[2];
    let copy = cluster.copy_disk(last_home.0);
    delete_and_stamp(&mut cluster);
    restart(&mut cluster, vec![copy]);
    cluster.advance(RETENTION + AGREEMENT);
    assert_eq!(records(&cluster), [1; 3]);
}

#[test]
fn after_a_reaping_only_a_copy_from_before_the_retention_timestamp_is_quarantined() {
    for is_from_before in [true, false] {
        let mut cluster = cluster_with_milk();
        let before = cluster.copy_disk(2);
        delete_and_stamp(&mut cluster);
        let copy = if is_from_before {
            before
        } else {
            cluster.copy_disk(2)
        };
        cluster.advance(RETENTION + AGREEMENT);
        assert_eq!(records(&cluster), [0; 3]);
        restart(&mut cluster, vec![copy]);
        assert_eq!(starts_over(&cluster), usize::from(is_from_before));
        let read = cluster.get(1, Quorum::All);
        assert!(!cluster.reply(read).unwrap().as_ref().unwrap().siblings.is_found());
    }
}

#[test]
fn copies_that_still_fetch_do_not_outvote_the_home_that_knows_of_a_delete() {
    let mut cluster = cluster_with_milk();
    let copies = vec![cluster.copy_disk(1), cluster.copy_disk(2)];
    delete_and_stamp(&mut cluster);
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    restart(&mut cluster, copies);
    assert_eq!([1, 2].map(|node| cluster.disk(node).0), [["milk"]; 2]);
    let read = cluster.get(1, Quorum::One);
    assert!(!cluster.reply(read).unwrap().as_ref().unwrap().siblings.is_found());
}
