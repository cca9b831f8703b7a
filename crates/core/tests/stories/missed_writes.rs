//! A get finds a write that most homes have refused, so a delete with its context removes it.

use std::time::Duration;

use cartwheel_core::Quorum;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::Context;

use crate::lab::{TestCluster, key};
use crate::{GRACE, LONG};

/// Returns five nodes, of which `full` have refused "eggs", which replaces "milk".
fn after_refusals(full: &[u64]) -> TestCluster {
    let mut cluster = TestCluster::new(5);
    let milk = cluster.put(1, "milk", Context::EMPTY);
    let context = cluster.reply(milk).unwrap().as_ref().unwrap().context();

    cluster.full.extend(full);
    let eggs = cluster.put(3, "eggs", context);
    cluster.advance(GRACE);
    assert_eq!(cluster.values(eggs), ["eggs"]);
    cluster
}

fn read(cluster: &mut TestCluster, node: u64) -> Vec<String> {
    let get = cluster.get(node, Quorum::Majority);
    cluster.values(get)
}

#[test]
fn a_delete_removes_a_value_that_two_full_disks_have_refused() {
    let mut cluster = after_refusals(&[1, 2]);
    let get = cluster.get(1, Quorum::Majority);
    let context = cluster.reply(get).unwrap().as_ref().unwrap().context();
    cluster.delete_key(1, key(), context);

    cluster.full.clear();
    cluster.advance(2 * LONG);
    assert!(!read(&mut cluster, 1).contains(&"eggs".into()));
}

#[test]
fn a_get_asks_the_fallbacks_if_all_homes_are_full() {
    assert_eq!(read(&mut after_refusals(&[1, 2, 3]), 1), ["eggs"]);
}

#[test]
fn homes_stay_behind_until_they_have_their_hints_even_if_they_restart() {
    let mut cluster = after_refusals(&[1, 2]);
    cluster.is_delayed = |_, _, message| matches!(message, Message::Replica(ReplicaMessage::Write { .. }));
    cluster.full.clear();
    cluster.advance(LONG);
    assert_eq!(read(&mut cluster, 1), ["eggs"]);

    cluster.restart(1);
    cluster.restart(2);
    cluster.advance(LONG);
    assert_eq!(read(&mut cluster, 1), ["eggs"]);

    cluster.end_delays();
    cluster.advance(LONG);
    cluster.cut.extend([3, 4, 5]);
    assert_eq!(read(&mut cluster, 1), ["eggs"], "two homes suffice again");
}

#[test]
fn a_get_finds_a_write_that_the_fallbacks_deliver_while_it_searches() {
    let mut cluster = after_refusals(&[1, 2, 3]);
    cluster.full.clear();
    cluster.is_delayed = |_, to, message| {
        to > 3
            && matches!(
                message,
                Message::Replica(ReplicaMessage::Read { .. } | ReplicaMessage::ReadDigest { .. })
            )
    };
    let get = cluster.get(1, Quorum::Majority);
    while cluster.records(4) + cluster.records(5) > 0 && cluster.reply(get).is_none() {
        cluster.advance(Duration::from_millis(50));
    }

    cluster.end_delays();
    assert_eq!(cluster.values(get), ["eggs"]);
}

#[test]
fn a_get_finds_a_write_that_two_hung_disks_have_not_applied() {
    let mut cluster = TestCluster::new(5);
    cluster.can_cancel = false;
    cluster.hung.extend([1, 2]);
    let put = cluster.put(3, "milk", Context::EMPTY);
    cluster.advance(2 * GRACE);
    assert_eq!(cluster.values(put), ["milk"]);
    assert_eq!(read(&mut cluster, 1), ["milk"]);
}
