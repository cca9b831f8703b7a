//! A put that has met W waits for the homes without which a read could miss it.

use std::time::Duration;

use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{Change, Departure, Share};
use cartwheel_core::message::{LivenessMessage, Message, ReplicaMessage};
use cartwheel_core::ring::Phase;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{AdminOp, Key, Quorum, WriteOptions};

use crate::lab::{TestCluster, key};
use crate::{GRACE, LONG};

#[test]
fn a_joining_node_does_not_replace_an_old_home_that_is_merely_slow() {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.start_new_node(4);
    cluster.advance(LONG);

    // The copying never ends, so reads keep using the old homes.
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    let join = AdminOp::Stage {
        node: NodeId(4),
        change: Change::Join(Share::default()),
    };
    cluster.administer(1, join);
    cluster.administer(1, AdminOp::Commit { shown: None });
    cluster.advance(LONG);
    cluster.cut.insert(2);
    cluster.advance(LONG);

    cluster.is_delayed = |_, to, message| to == 1 || matches!(message, Message::AntiEntropy(_));
    let mut puts: Vec<CallId> = Vec::new();
    for number in 0..20_u8 {
        let key = Key::typed(Key::DEFAULT_TYPE, b"carts", &[number]);
        puts.push(cluster.put_key(3, key, Value::Data("eggs".into())));
    }
    for put in &puts {
        assert_eq!(cluster.reply(*put), None, "a read of n1 and n2 would miss it");
    }

    cluster.end_delays();
    for put in &puts {
        assert_eq!(cluster.values(*put), ["eggs"]);
    }
}

/// Cuts off all but n1 and the fallback n5, and returns as soon as n1 has heard the other fallback again.
fn partition_that_begins_to_heal() -> TestCluster {
    let mut cluster = TestCluster::new(5);
    cluster.cut.extend([2, 3, 4]);
    cluster.advance(2 * LONG);
    let put = cluster.put(1, "milk", Context::EMPTY);
    assert_eq!(cluster.values(put), ["milk"], "no home is expected back");

    cluster.cut.remove(&4);
    hear_fallbacks(&mut cluster);
    cluster
}

/// n5 comes first, so that n1 does not take itself for having been alone.
fn hear_fallbacks(cluster: &mut TestCluster) {
    for fallback in [5, 4] {
        cluster.deliver(fallback, 1, Message::Liveness(LivenessMessage::Ping));
    }
}

#[test]
fn a_node_that_was_cut_off_with_others_waits_for_the_homes_after_the_first_peer_is_back() {
    let mut cluster = partition_that_begins_to_heal();
    let put = cluster.put(1, "eggs", Context::EMPTY);
    assert_eq!(cluster.reply(put), None, "a read of n2 and n3 would miss it");

    cluster.cut.clear();
    cluster.advance(2 * GRACE);
    let answer = cluster.reply(put).unwrap().as_ref().unwrap();
    let homes = answer.by.iter().filter(|node| node.0 <= 3).count();
    assert!(homes >= 2, "{:?}", answer.by);
}

#[test]
fn a_put_succeeds_if_the_homes_do_not_follow_the_first_peer() {
    let mut cluster = partition_that_begins_to_heal();
    let put = cluster.put(1, "eggs", Context::EMPTY);
    cluster.advance(Duration::from_secs(3));
    assert!(matches!(cluster.reply(put), Some(Ok(_))));
}

#[test]
fn a_get_waits_for_the_homes_after_the_first_peer_is_back() {
    let mut cluster = partition_that_begins_to_heal();
    let get = cluster.get(1, Quorum::Default);
    assert_eq!(cluster.reply(get), None, "n2 and n3 may have a later write");

    cluster.advance(Duration::from_secs(3));
    assert_eq!(cluster.values(get), ["milk"]);
}

#[test]
fn a_get_whose_quorum_is_met_with_fallbacks_succeeds_after_that_wait() {
    let mut cluster = partition_that_begins_to_heal();
    cluster.put(1, "eggs", Context::EMPTY);
    let get = cluster.get(1, Quorum::Default);
    cluster.advance(Duration::from_secs(3));
    assert_eq!(cluster.values(get).len(), 2);
}

#[test]
fn the_wait_after_a_partition_takes_half_of_the_timeout_at_most() {
    let mut cluster = partition_that_begins_to_heal();
    cluster.timeout = Some(Duration::from_secs(2));
    let put = cluster.put(1, "eggs", Context::EMPTY);
    cluster.advance(Duration::from_millis(900));
    assert_eq!(cluster.reply(put), None);

    cluster.advance(Duration::from_millis(200));
    assert!(matches!(cluster.reply(put), Some(Ok(_))));
}

#[test]
fn a_put_does_not_fail_for_a_home_that_the_ring_has_since_replaced() {
    let mut cluster = TestCluster::with_n(2, 1);
    cluster.start_new_node(3);
    cluster.advance(LONG);
    let old_home = cluster
        .status(1)
        .cluster()
        .ring
        .preference_list(key().token(), 1)
        .homes()[0];
    let change = Change::Replace {
        with: NodeId(3),
        departure: Departure::Alive,
    };
    cluster.administer(
        1,
        AdminOp::Stage {
            node: old_home,
            change,
        },
    );
    cluster.administer(1, AdminOp::Commit { shown: None });
    let advance_to = |cluster: &mut TestCluster, phase| {
        while cluster.status(3).cluster().ring.phase() != phase {
            cluster.advance(Duration::from_millis(1));
        }
    };
    advance_to(&mut cluster, Some(Phase::Switching));

    // The old home rejects the write, and the put waits for its fallback until the change has ended.
    cluster.broken.insert(old_home.0);
    cluster.is_delayed = |_, _, message| {
        matches!(
            message,
            Message::Replica(ReplicaMessage::WriteReply { result: Ok(()), .. })
        )
    };
    let put = cluster.put_with(
        3,
        "milk",
        WriteOptions {
            pw: Some(Quorum::One),
            ..WriteOptions::default()
        },
    );
    cluster.broken.clear();
    advance_to(&mut cluster, None);
    assert_eq!(cluster.reply(put), None);

    cluster.end_delays();
    assert_eq!(cluster.values(put), ["milk"]);
}

/// n3 reports the last step of a join, loses its disk, and learns the previous step from n2, which is behind.
#[test]
fn a_ring_change_waits_for_a_member_that_has_forgotten_its_step() {
    let mut cluster = TestCluster::new(3);
    cluster.start_new_node(4);
    cluster.advance(LONG);
    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    let join = AdminOp::Stage {
        node: NodeId(4),
        change: Change::Join(Share::default()),
    };
    cluster.administer(1, join);
    cluster.administer(1, AdminOp::Commit { shown: None });
    cluster.advance(LONG);

    cluster.is_delayed = |_, to, message| to == 2 && matches!(message, Message::Membership(_));
    cluster.advance(12 * LONG);
    let phase = |cluster: &TestCluster, node| cluster.status(node).cluster().ring.phase();
    assert_eq!(phase(&cluster, 3), Some(Phase::Switching));

    cluster.delayed.clear();
    cluster.end_delays();
    cluster.cut.extend([1, 4]);
    cluster.lose_disk(3);
    cluster.advance(LONG);
    assert!(cluster.status(3).serves());
    assert_eq!(phase(&cluster, 3), Some(Phase::Copying));

    cluster.cut = [3].into();
    cluster.advance(LONG);
    assert_eq!(
        phase(&cluster, 1),
        Some(Phase::Switching),
        "n3 still reads from the old homes"
    );

    cluster.cut.clear();
    cluster.advance(3 * LONG);
    assert_eq!(phase(&cluster, 1), None);
}
