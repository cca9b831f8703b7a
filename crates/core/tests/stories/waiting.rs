//! Disks that may be too old wait for the members, and no others do.

use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::NotReadyReason;
use cartwheel_core::message::Message;
use cartwheel_core::version::Context;
use cartwheel_core::{ClientError, Event, Quorum, WriteOptions};

use crate::LONG;
use crate::lab::TestCluster;
use crate::replaced_copies::{
    RETENTION, assert_only_bread_remains, cluster_with_milk, copy_and_delete_milk, put_bread, restart,
};

const MONTH: Duration = Duration::from_hours(30 * 24);

fn waits_for(nodes: &[u64]) -> Option<NotReadyReason> {
    let awaited = nodes.iter().copied().map(NodeId).collect();
    Some(NotReadyReason::Unconfirmed { awaited })
}

fn serving(cluster: &TestCluster) -> [bool; 3] {
    [1, 2, 3].map(|node| cluster.status(node).serves())
}

fn switch_off_for_a_month(cluster: &mut TestCluster, nodes: u64) {
    cluster.clock_leads = (1..=nodes).map(|node| (node, MONTH)).collect();
    restart(cluster, nodes, Vec::new());
}

#[test]
fn old_snapshots_name_the_member_that_they_wait_for_and_refuse_requests_at_once() {
    let mut cluster = cluster_with_milk(3);
    put_bread(&mut cluster, 1);
    let copies = copy_and_delete_milk(&mut cluster, &[1, 2]);
    cluster.cut.insert(3);
    restart(&mut cluster, 3, copies);
    assert_eq!(
        [1, 2].map(|node| cluster.held_back(node)),
        [waits_for(&[3]), waits_for(&[3])]
    );
    let read = cluster.get(1, Quorum::One);
    assert_eq!(cluster.reply(read), Some(&Err(ClientError::NotAMember)));

    cluster.cut.clear();
    assert_only_bread_remains(&mut cluster);
}

#[test]
fn an_answer_from_before_the_start_does_not_end_the_wait() {
    let mut cluster = cluster_with_milk(3);
    cluster.is_delayed = |_, to, message| to == 1 && matches!(message, Message::Membership(_));
    cluster.advance(LONG);
    let late = std::mem::take(&mut cluster.delayed);
    cluster.end_delays();
    let copies = copy_and_delete_milk(&mut cluster, &[1]);

    cluster.is_delayed = |_, to, _| to == 1;
    restart(&mut cluster, 3, copies);
    assert!(late.len() > 2);
    for (from, to, message) in late {
        cluster.deliver(from, to, message);
    }
    assert_eq!(cluster.held_back(1), waits_for(&[2, 3]));
}

#[test]
fn a_recent_disk_serves_alone_but_does_not_renew_its_lease() {
    let mut cluster = cluster_with_milk(3);
    cluster.advance(10 * RETENTION);
    cluster.cut.insert(1);
    cluster.restart_with_silent_peers(1);
    cluster.advance(2 * RETENTION);
    assert!(cluster.status(1).serves());

    cluster.restart_with_silent_peers(1);
    assert_eq!(cluster.held_back(1), waits_for(&[2, 3]));
}

#[test]
fn members_confirm_each_other_for_as_long_as_a_third_is_off() {
    let mut cluster = cluster_with_milk(3);
    cluster.cut.insert(3);
    for node in [1, 2, 1] {
        cluster.advance(2 * RETENTION);
        cluster.restart_with_silent_peers(node);
        assert_eq!(serving(&cluster), [true; 3]);
    }
    restart(&mut cluster, 3, Vec::new());
    assert_eq!(serving(&cluster), [true; 3]);
}

#[test]
fn a_node_that_was_off_for_a_month_needs_one_serving_member() {
    let mut cluster = cluster_with_milk(3);
    cluster.cut.insert(3);
    cluster.clock_leads.insert(1, MONTH);
    cluster.restart_with_silent_peers(1);
    assert!(cluster.status(1).serves());
}

#[test]
fn a_cluster_that_was_off_for_a_month_starts_once_all_members_are_up() {
    let mut cluster = cluster_with_milk(3);
    cluster.cut.insert(3);
    switch_off_for_a_month(&mut cluster, 3);
    assert_eq!(serving(&cluster), [false; 3]);

    cluster.cut.clear();
    cluster.advance(Duration::from_secs(1));
    let read = cluster.get(1, Quorum::All);
    assert_eq!(cluster.values(read), ["milk"]);
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::OldCopy { .. })),
        0
    );
}

#[test]
fn so_does_a_restored_cluster_and_a_single_node() {
    for nodes in [1, 3] {
        let mut cluster = TestCluster::with_n(nodes, nodes as u8);
        cluster.put(1, "milk", Context::EMPTY);
        let backups = (1..=nodes)
            .map(|node| cluster.copy_disk(node).restored())
            .collect();
        cluster.restart_all(backups);
        switch_off_for_a_month(&mut cluster, nodes);
        let read = cluster.get(1, Quorum::All);
        assert_eq!(cluster.values(read), ["milk"]);
    }
}

#[test]
fn one_forced_start_is_enough_for_disks_of_the_same_age() {
    let mut cluster = cluster_with_milk(3);
    cluster.cut.insert(3);
    switch_off_for_a_month(&mut cluster, 3);
    cluster.force_start(2);
    cluster.advance(LONG);
    assert_eq!(serving(&cluster), [true, true, false]);
}

#[test]
fn a_stale_disk_that_is_forced_takes_the_word_of_the_complete_members_that_are_up() {
    let mut cluster = cluster_with_milk(3);
    put_bread(&mut cluster, 1);
    let copy = copy_and_delete_milk(&mut cluster, &[1]).remove(0);
    cluster.cut.insert(3);
    cluster.roll_back(copy);
    cluster.advance(LONG);
    let awaited = vec![NodeId(3)];
    assert_eq!(cluster.held_back(1), Some(NotReadyReason::OldCopy { awaited }));

    cluster.force_start(1);
    cluster.advance(LONG);
    assert!(cluster.status(1).serves());
    cluster.cut.clear();
    assert_only_bread_remains(&mut cluster);
}

#[test]
fn a_clock_that_leaps_fails_no_call() {
    for nodes in [1, 3] {
        let mut cluster = TestCluster::with_n(nodes, nodes as u8);
        cluster.tombstone_retention = Some(RETENTION);
        cluster.restart_all(Vec::new());
        cluster.advance(LONG);
        let options = WriteOptions {
            pw: Some(Quorum::All),
            ..WriteOptions::default()
        };
        for (leaps, node) in (1..).zip([1, nodes]) {
            cluster.clock_leads.insert(node, leaps * MONTH);
            let put = cluster.put_with(1, "milk", options.clone());
            assert!(
                matches!(cluster.reply(put), Some(Ok(_))),
                "{:?}",
                cluster.reply(put)
            );
        }
    }
}

#[test]
fn machines_that_are_resumed_from_old_snapshots_bring_nothing_back() {
    for resumed in [&[1][..], &[1, 2]] {
        let mut cluster = cluster_with_milk(3);
        put_bread(&mut cluster, 1);
        let snapshots = Vec::from_iter(resumed.iter().map(|node| cluster.suspend(*node)));
        restart(&mut cluster, 3, Vec::new());
        copy_and_delete_milk(&mut cluster, &[]);
        cluster.cut.insert(3);
        for snapshot in snapshots {
            cluster.resume(snapshot);
        }
        cluster.advance(LONG);
        assert!(!cluster.status(1).serves());

        // Two outdated identities reject each other until a third node tells them, and no time passes here meanwhile.
        cluster.is_delayed = |_, _, message| matches!(message, Message::Swim(_));
        cluster.cut.clear();
        assert_only_bread_remains(&mut cluster);
    }
}
