//! A causal history is pruned only once no member has a version that needs it.

use std::time::Duration;

use cartwheel_core::Quorum;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::Context;

use crate::LONG;
use crate::lab::{TestCluster, key};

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
