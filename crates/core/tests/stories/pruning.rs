//! A causal history is pruned only once no member has a version that needs it.

use std::time::Duration;

use cartwheel_core::Quorum;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::Context;

use crate::LONG;
use crate::lab::{DiskCopy, TestCluster, key};

const ENTRIES_MAX: usize = 4;

fn with_old_value() -> TestCluster {
    let mut cluster = TestCluster::new(3);
    cluster.past_entries_max = ENTRIES_MAX as u32;
    cluster.put(1, "old", Context::EMPTY);
    cluster
}

fn context(cluster: &mut TestCluster) -> Context {
    let get = cluster.get(1, Quorum::Majority);
    cluster.advance(Duration::from_secs(3));
    cluster.reply(get).unwrap().as_ref().unwrap().context()
}

/// Restarts n1 again and again, and replaces the value after each start. Returns the last context.
fn crash_loop(cluster: &mut TestCluster) -> Context {
    for _ in 0..ENTRIES_MAX + 3 {
        cluster.restart_with_silent_peers(1);
        let context = context(cluster);
        let put = cluster.put(1, "new", context);
        cluster.advance(Duration::from_secs(1));
        assert_eq!(cluster.values(put), ["new"]);
    }
    context(cluster)
}

fn assert_stays_deleted(mut cluster: TestCluster) {
    let context = crash_loop(&mut cluster);
    cluster.delete_key(1, key(), context);

    cluster.cut.clear();
    cluster.delayed.clear();
    cluster.end_delays();
    cluster.advance(LONG);
    let get = cluster.get(1, Quorum::All);
    assert!(!cluster.reply(get).unwrap().as_ref().unwrap().siblings.is_found());
}

#[test]
fn a_deleted_value_does_not_return_with_a_node_that_missed_a_crash_loop() {
    let mut cluster = with_old_value();
    cluster.cut.insert(3);
    assert_stays_deleted(cluster);
}

#[test]
fn a_member_that_answers_but_has_an_old_version_postpones_pruning() {
    let mut cluster = with_old_value();
    cluster.is_delayed = |from, to, message| match message {
        Message::Replica(ReplicaMessage::Write { .. }) => to == 3,
        Message::Replica(_) | Message::AntiEntropy(_) => from == 3 || to == 3,
        _ => false,
    };
    assert_stays_deleted(cluster);
}

#[test]
fn a_long_history_shrinks_once_all_members_have_caught_up() {
    let mut cluster = with_old_value();
    cluster.cut.insert(3);
    assert!(crash_loop(&mut cluster).0.entries().len() > ENTRIES_MAX + 1);

    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!(crash_loop(&mut cluster).0.entries().len(), ENTRIES_MAX + 1);
}

/// Has n1 and n3 acknowledge a value that n2 does not get. Returns their disks from before that, and a backup of
/// n3 that has the value.
fn write_and_back_up(cluster: &mut TestCluster) -> (Vec<DiskCopy>, DiskCopy) {
    cluster.restart_with_silent_peers(1);
    let context = context(cluster);
    let before = vec![cluster.copy_disk(1), cluster.copy_disk(3)];

    cluster.cut.insert(2);
    let put = cluster.put(1, "backed up", context);
    assert_eq!(cluster.values(put), ["backed up"]);
    (before, cluster.copy_disk(3))
}

fn values_after_crash_loop(mut cluster: TestCluster, disks: Vec<DiskCopy>, backup: DiskCopy) -> Vec<String> {
    cluster.cut.clear();
    cluster.restart_all(disks);
    cluster.advance(LONG);

    // One loop has too few writes to displace the value's receipt.
    crash_loop(&mut cluster);
    crash_loop(&mut cluster);

    cluster.roll_back(backup);
    cluster.advance(2 * LONG);
    let get = cluster.get(1, Quorum::All);
    let mut values = cluster.values(get);
    values.sort();
    values
}

/// The two histories of the proof in `docs/design/versions.md`. A rule that drops the value in the first must
/// not lose it in the second.
#[test]
fn a_backup_restores_its_value_after_pruning_whether_that_was_replaced_or_lost() {
    let mut replaced = with_old_value();
    let (_, backup) = write_and_back_up(&mut replaced);
    assert_eq!(
        values_after_crash_loop(replaced, Vec::new(), backup),
        ["backed up", "new"]
    );

    let mut lost = with_old_value();
    let (before, backup) = write_and_back_up(&mut lost);
    assert_eq!(
        values_after_crash_loop(lost, before, backup),
        ["backed up", "new"]
    );
}

#[test]
fn a_backup_restores_no_replaced_value_while_the_history_is_within_its_limit() {
    let mut cluster = with_old_value();
    let (_, backup) = write_and_back_up(&mut cluster);
    cluster.past_entries_max = 5 * ENTRIES_MAX as u32;
    assert_eq!(values_after_crash_loop(cluster, Vec::new(), backup), ["new"]);
}
