//! Operations on data types at nodes that have missed a delete, or another node's attempt at an increment.

use cartwheel_core::datatype::{MergedValue, Op, REQUESTS_MAX, State};
use cartwheel_core::id::CallId;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::Value;
use cartwheel_core::{ClientError, ClientOp, Quorum, WriteOptions};

use crate::lab::{TestCluster, key};
use crate::{LONG, SHORT};

fn increment_with(cluster: &mut TestCluster, node: u64, request: u128, amount: i64, w: Quorum) -> CallId {
    let options = WriteOptions {
        w,
        ..WriteOptions::default()
    };
    cluster.ask(
        node,
        request,
        ClientOp::Update {
            op: Op::Counter(amount),
            context: None,
            options,
        },
    )
}

fn increment(cluster: &mut TestCluster, node: u64, amount: i64) {
    let call = increment_with(cluster, node, amount as u128, amount, Quorum::Default);
    // The read that precedes an operation waits for a node that has only just become unresponsive.
    if cluster.reply(call).is_none() && !cluster.cut.is_empty() {
        cluster.advance(SHORT);
    }
    assert!(
        cluster.reply(call).is_some_and(Result::is_ok),
        "{:?}",
        cluster.reply(call)
    );
}

fn delete(cluster: &mut TestCluster, node: u64) -> CallId {
    let read = cluster.get(node, Quorum::Default);
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    cluster.delete_key(node, key(), context)
}

fn sum(cluster: &mut TestCluster) -> i128 {
    let read = cluster.get(1, Quorum::All);
    let value = MergedValue::of_any(&cluster.reply(read).unwrap().as_ref().unwrap().siblings).unwrap();
    let State::Counter(counter) = value.state() else {
        panic!("{value:?}")
    };
    counter.value()
}

fn settled_cluster(nodes: u64) -> TestCluster {
    let mut cluster = TestCluster::new(nodes);
    cluster.advance(LONG);
    cluster
}

fn is_write_to_n3(_: u64, to: u64, message: &Message) -> bool {
    to == 3 && matches!(message, Message::Replica(ReplicaMessage::Write { .. }))
}

#[test]
fn a_home_that_has_missed_a_delete_reads_before_it_counts() {
    for nodes in [3, 5] {
        let mut cluster = settled_cluster(nodes);
        increment(&mut cluster, 3, 1);
        cluster.is_delayed = is_write_to_n3;
        let deleted = delete(&mut cluster, 1);
        cluster.advance(LONG);
        assert!(cluster.reply(deleted).unwrap().is_ok());
        increment(&mut cluster, 3, 10);
        increment(&mut cluster, 3, 100);
        cluster.end_delays();
        assert_eq!(sum(&mut cluster), 110, "{nodes} nodes");
    }
}

#[test]
fn homes_that_have_all_missed_a_delete_do_not_trust_each_other() {
    for missed in [2, 3] {
        let mut cluster = settled_cluster(5);
        let call = increment_with(&mut cluster, 1, 1, 1, Quorum::All);
        let homes: Vec<u64> = cluster
            .reply(call)
            .unwrap()
            .as_ref()
            .unwrap()
            .by
            .iter()
            .map(|node| node.0)
            .collect();
        let read = cluster.reply(call).unwrap().clone().unwrap();
        let other = (1..=5).find(|node| !homes.contains(node)).unwrap();
        cluster.cut.extend(&homes[..missed]);
        cluster.advance(LONG);
        let deleted = cluster.ask(other, 2, read.delete(WriteOptions::default()));
        cluster.advance(LONG);
        assert!(cluster.reply(deleted).unwrap().is_ok());

        cluster.is_delayed =
            |_, _, message| matches!(message, Message::Replica(ReplicaMessage::Write { .. }));
        cluster.cut.clear();
        cluster.advance(4 * SHORT);
        let call = increment_with(&mut cluster, homes[0], 10, 10, Quorum::Default);
        cluster.end_delays();
        cluster.advance(LONG);
        assert!(cluster.reply(call).unwrap().is_ok());
        assert_eq!(sum(&mut cluster), 10, "{missed} homes have missed the delete");
    }
}

#[test]
fn with_current_reports_neither_a_change_nor_a_delete_waits_for_the_last_home() {
    let mut cluster = settled_cluster(3);
    increment(&mut cluster, 3, 1);
    increment(&mut cluster, 1, 2);
    cluster.is_delayed = |_, to, _| to == 3;
    increment(&mut cluster, 1, 4);
    let deleted = delete(&mut cluster, 1);
    assert!(cluster.reply(deleted).unwrap().is_ok());
    cluster.is_delayed = is_write_to_n3;
    increment(&mut cluster, 3, 8);
    cluster.end_delays();
    assert_eq!(sum(&mut cluster), 8);
}

/// Deletes the key with W = 1 at n1, whose writes reach no other node.
fn delete_alone(cluster: &mut TestCluster) -> CallId {
    let read = cluster.get(1, Quorum::Default);
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    cluster.is_delayed = |_, _, message| matches!(message, Message::Replica(ReplicaMessage::Write { .. }));
    let options = WriteOptions {
        w: Quorum::One,
        ..WriteOptions::default()
    };
    cluster.ask(
        1,
        1_000,
        ClientOp::Put {
            context,
            value: Value::Tombstone,
            options,
        },
    )
}

#[test]
fn a_delete_that_no_majority_has_waits_for_one() {
    let mut cluster = settled_cluster(3);
    increment(&mut cluster, 3, 1);
    let deleted = delete_alone(&mut cluster);
    assert!(cluster.reply(deleted).is_none());
    cluster.end_delays();
    assert!(cluster.reply(deleted).unwrap().is_ok());
}

#[test]
fn a_delete_is_acknowledged_before_its_timeout_without_a_majority() {
    for (timeout, wait) in [(None, LONG), (Some(SHORT), std::time::Duration::ZERO)] {
        let mut cluster = settled_cluster(3);
        increment(&mut cluster, 3, 1);
        cluster.cut.insert(3);
        cluster.timeout = timeout;
        let deleted = delete_alone(&mut cluster);
        cluster.advance(wait);
        assert!(cluster.reply(deleted).is_some_and(Result::is_ok), "{timeout:?}");
    }
}

#[test]
fn a_majority_that_has_missed_a_delete_waits_for_the_home_that_has_it() {
    for is_cut in [false, true] {
        let mut cluster = settled_cluster(3);
        increment(&mut cluster, 3, 1);
        let deleted = delete_alone(&mut cluster);
        cluster.cut.extend(is_cut.then_some(1));
        cluster.advance(LONG);
        assert!(cluster.reply(deleted).unwrap().is_ok());
        cluster.cut.clear();
        cluster.advance(4 * SHORT);
        cluster.is_delayed = |from, _, _| from == 1;
        let call = increment_with(&mut cluster, 3, 10, 10, Quorum::Default);
        assert!(cluster.reply(call).is_none());
        cluster.end_delays();
        assert_eq!(sum(&mut cluster), 10);
    }
}

#[test]
fn an_occasional_change_does_not_wait_for_the_last_home() {
    let mut cluster = settled_cluster(3);
    increment(&mut cluster, 1, 1);
    cluster.advance(3 * LONG);
    cluster.is_delayed = |_, to, _| to == 3;
    increment(&mut cluster, 1, 2);
}

#[test]
fn a_node_that_is_cut_off_counts_only_what_it_can_acknowledge() {
    let mut cluster = settled_cluster(3);
    cluster.cut.insert(3);
    cluster.advance(LONG);
    let calls = [(1, Quorum::One), (10, Quorum::Default)]
        .map(|(amount, w)| increment_with(&mut cluster, 3, amount as u128, amount, w));
    cluster.advance(SHORT);
    assert!(cluster.reply(calls[0]).is_some_and(Result::is_ok));
    assert!(matches!(
        cluster.reply(calls[1]),
        Some(Err(ClientError::QuorumUnmet { .. }))
    ));
    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!(sum(&mut cluster), 1);
}

/// Counts an increment on both sides of a partition, and many others on the majority's side. `interlude` runs
/// before the last of them.
fn assert_unnumbered_retry_counts_once(interlude: impl FnOnce(&mut TestCluster)) {
    const AMOUNT: i64 = 1 << 32;
    let mut cluster = settled_cluster(3);
    increment(&mut cluster, 3, 1);
    cluster.cut.insert(3);
    increment_with(&mut cluster, 3, AMOUNT as u128, AMOUNT, Quorum::One);
    increment(&mut cluster, 1, AMOUNT);
    let last = 2 * REQUESTS_MAX as i64;
    for amount in 2..last {
        cluster.advance(SHORT / 30);
        increment(&mut cluster, 1, amount);
    }
    interlude(&mut cluster);
    increment(&mut cluster, 1, last);
    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!(sum(&mut cluster), (AMOUNT + (1..=last).sum::<i64>()).into());
}

#[test]
fn a_retry_without_a_number_counts_once_after_many_increments_during_a_partition() {
    assert_unnumbered_retry_counts_once(|_| {});
}

#[test]
fn a_retry_without_a_number_counts_once_if_its_coordinator_restarts_during_the_partition() {
    assert_unnumbered_retry_counts_once(|cluster| {
        cluster.restart(1);
        cluster.advance(LONG);
    });
}

/// All members grant leases to the fallback n4, although it never gets the increment that the homes have.
#[test]
fn a_retry_without_a_number_counts_once_after_many_increments_at_a_fallback() {
    const AMOUNT: i64 = 1 << 32;
    let mut cluster = settled_cluster(5);
    increment(&mut cluster, 1, AMOUNT);
    cluster.is_delayed =
        |_, to, message| to <= 3 && matches!(message, Message::Forward(_) | Message::Replica(_));
    let amounts = || [AMOUNT].into_iter().chain(1..=REQUESTS_MAX as i64 + 1);
    for amount in amounts() {
        increment_with(&mut cluster, 4, amount as u128, amount, Quorum::One);
        cluster.advance(SHORT);
    }
    cluster.advance(LONG);
    cluster.delayed.clear();
    cluster.end_delays();
    cluster.advance(LONG);
    assert_eq!(sum(&mut cluster), amounts().sum::<i64>().into());
}
