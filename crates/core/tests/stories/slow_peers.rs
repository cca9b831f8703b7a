//! A node must wait for slow peers, but not for unreachable ones.

use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::datatype::Op;
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{Change, Share};
use cartwheel_core::message::{LinkMessage, MembershipMessage, Message, Receipt, ReplicaMessage};
use cartwheel_core::version::Context;
use cartwheel_core::{AdminOp, ClientError, ClientOp, Quorum, QuorumKind, WriteOptions};

use crate::LONG;
use crate::lab::TestCluster;
use crate::old_copies::delete_and_reap;

#[test]
fn a_node_that_reaches_no_quorum_refuses_a_put_immediately_and_stores_nothing() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.insert(1);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(2 * LONG);

    let put = cluster.put(1, "eggs", Context::EMPTY);
    let result = cluster.reply(put);
    assert!(
        matches!(
            result,
            Some(Err(ClientError::QuorumUnmet {
                quorum: QuorumKind::W,
                ..
            }))
        ),
        "{result:?}"
    );
    assert_eq!(cluster.disk(1).0, ["milk"]);

    let alone = cluster.put_with(
        1,
        "tea",
        WriteOptions {
            w: Quorum::One,
            ..WriteOptions::default()
        },
    );
    assert!(matches!(cluster.reply(alone), Some(Ok(_))));

    cluster.cut.clear();
    cluster.advance(LONG);
    let put = cluster.put(1, "eggs", Context::EMPTY);
    assert!(matches!(cluster.reply(put), Some(Ok(_))));
}

#[test]
fn a_node_that_hears_its_peers_but_cannot_connect_to_them_refuses_a_put_immediately() {
    let mut cluster = TestCluster::new(3);
    let report = |cluster: &mut TestCluster, is_connected| {
        for peer in [2, 3] {
            cluster.deliver(peer, 1, Message::Link(LinkMessage::Connected(is_connected)));
        }
    };
    report(&mut cluster, false);
    cluster.advance(LONG);
    let put = cluster.put(1, "milk", Context::EMPTY);
    assert!(matches!(
        cluster.reply(put),
        Some(Err(ClientError::QuorumUnmet { .. }))
    ));

    report(&mut cluster, true);
    let put = cluster.put(1, "eggs", Context::EMPTY);
    assert_eq!(cluster.values(put), ["eggs"]);
}

#[test]
fn a_put_waits_for_a_peer_that_has_just_accepted_a_connection() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.insert(1);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(2 * LONG);
    cluster.is_delayed = |_, _, _| true;
    cluster.cut.clear();
    cluster.deliver(2, 1, Message::Link(LinkMessage::Connected(true)));
    let put = cluster.put(1, "eggs", Context::EMPTY);
    cluster.end_delays();
    cluster.advance(LONG);
    assert!(matches!(cluster.reply(put), Some(Ok(_))));
}

/// Starts a put, and reports for half a minute that its writes are in transit.
fn put_slowly(cluster: &mut TestCluster) -> CallId {
    cluster.is_delayed = |_, _, message| matches!(message, Message::Replica(ReplicaMessage::Write { .. }));
    let put = cluster.put(1, "milk", Context::EMPTY);
    let Some((_, _, Message::Replica(ReplicaMessage::Write { op, .. }))) = cluster.delayed.first().cloned()
    else {
        panic!("the put has sent no write");
    };
    for _ in 0..300 {
        cluster.advance(Duration::from_millis(100));
        for peer in [2, 3] {
            cluster.deliver(peer, 1, Message::Link(LinkMessage::InTransit { ops: vec![op] }));
        }
    }
    put
}

#[test]
fn a_put_waits_as_long_as_its_value_is_moving() {
    let mut cluster = TestCluster::new(3);
    let put = put_slowly(&mut cluster);
    assert_eq!(cluster.reply(put), None);
    assert_eq!(cluster.status(1).suspected(), []);
    cluster.end_delays();
    assert_eq!(cluster.values(put), ["milk"]);
}

#[test]
fn a_put_times_out_when_its_value_has_stopped_moving() {
    let mut cluster = TestCluster::new(3);
    let put = put_slowly(&mut cluster);
    cluster.advance(LONG);
    assert!(matches!(
        cluster.reply(put),
        Some(Err(ClientError::Timeout { .. }))
    ));
}

#[test]
fn a_put_whose_value_has_stopped_moving_has_time_for_fallbacks() {
    let mut cluster = TestCluster::new(5);
    let put = put_slowly(&mut cluster);

    // Long round trips make the coordinator as patient as it can be.
    for peer in [2, 3] {
        cluster.deliver(peer, 1, Message::Link(LinkMessage::RoundTrip(LONG)));
    }
    cluster.is_delayed = |_, to, _| to == 2 || to == 3;
    cluster.advance(LONG);
    assert_eq!(cluster.values(put), ["milk"]);
}

#[test]
fn a_timeout_that_the_client_has_set_is_not_extended() {
    let mut cluster = TestCluster::new(3);
    cluster.timeout = Some(LONG);
    let put = put_slowly(&mut cluster);
    assert!(matches!(
        cluster.reply(put),
        Some(Err(ClientError::Timeout { .. }))
    ));
}

/// Forwards an increment to n1, whose read of the counter then takes half a minute.
fn increment_after_a_slow_read(cluster: &mut TestCluster) -> CallId {
    let increment = || ClientOp::Update {
        op: Op::Counter(1),
        context: None,
        options: WriteOptions::default(),
    };
    cluster.ask(2, 1, increment());
    cluster.wipe(1);
    cluster.is_delayed =
        |from, _, message| from == 1 && matches!(message, Message::Replica(_) | Message::AntiEntropy(_));
    let call = cluster.ask(5, 2, increment());
    for _ in 0..600 {
        cluster.advance(Duration::from_millis(50));
        for (_, peer, message) in cluster.delayed.clone() {
            if let Message::Replica(ReplicaMessage::Read { op, .. }) = message {
                cluster.deliver(peer, 1, Message::Link(LinkMessage::InTransit { ops: vec![op] }));
            }
        }
    }
    call
}

fn last_request(cluster: &mut TestCluster) -> u128 {
    let get = cluster.get(2, Quorum::All);
    let answer = cluster.reply(get).unwrap().as_ref().unwrap();
    answer
        .siblings
        .versions()
        .iter()
        .map(|version| version.request.0)
        .max()
        .unwrap()
}

#[test]
fn a_forwarded_put_survives_a_slow_read() {
    let mut cluster = TestCluster::new(5);
    let call = increment_after_a_slow_read(&mut cluster);
    assert_eq!(cluster.reply(call), None);
    cluster.end_delays();
    assert!(matches!(cluster.reply(call), Some(Ok(_))));
    assert_eq!(last_request(&mut cluster), 2);
}

#[test]
fn a_forwarded_put_does_not_start_after_the_timeout_of_its_client() {
    let mut cluster = TestCluster::new(5);
    cluster.timeout = Some(LONG);
    let call = increment_after_a_slow_read(&mut cluster);
    assert!(matches!(
        cluster.reply(call),
        Some(Err(ClientError::Timeout { .. }))
    ));
    cluster.end_delays();
    assert_eq!(last_request(&mut cluster), 1);
}

#[test]
fn states_that_are_out_of_date_on_arrival_get_one_answer() {
    let mut cluster = TestCluster::new(3);
    let old = Arc::new(cluster.status(2).cluster().clone());
    cluster.start_new_node(4);
    cluster.advance(LONG);
    cluster.administer(
        1,
        AdminOp::Stage {
            node: NodeId(4),
            change: Change::Join(Share::default()),
        },
    );
    cluster.advance(LONG);

    cluster.is_delayed = |from, to, _| (from, to) == (1, 2);
    for _ in 0..10 {
        let state = MembershipMessage::State {
            check: None,
            receipt: Receipt::None,
            cluster: Arc::clone(&old),
            ready: true,
        };
        cluster.deliver(2, 1, Message::Membership(state));
    }
    assert_eq!(cluster.delayed.len(), 1);
}

/// Starts n1 on a stale disk with a write that only it has, and lets half a minute pass in which its rescue does
/// not arrive.
fn rescue_slowly(is_moving: bool) -> TestCluster {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    let copy = cluster.copy_disk(1);
    delete_and_reap(&mut cluster);
    cluster.cut.insert(1);
    cluster.restart_all(vec![copy]);
    cluster.advance(LONG);
    cluster.force_start(1);

    let options = WriteOptions {
        w: Quorum::One,
        ..WriteOptions::default()
    };
    cluster.put_with(1, "bread", options);
    cluster.advance(LONG);
    cluster.restart_with_silent_peers(1);
    cluster.is_delayed =
        |from, _, message| from == 1 && matches!(message, Message::Replica(ReplicaMessage::Write { .. }));
    cluster.cut.clear();

    for _ in 0..300 {
        cluster.advance(Duration::from_millis(100));
        for (_, peer, message) in cluster.delayed.clone() {
            if is_moving && let Message::Replica(ReplicaMessage::Write { op, .. }) = message {
                cluster.deliver(peer, 1, Message::Link(LinkMessage::InTransit { ops: vec![op] }));
            }
        }
    }
    cluster
}

#[test]
fn a_rescue_is_sent_again_only_if_it_has_stopped_moving() {
    let mut cluster = rescue_slowly(true);
    assert_eq!(cluster.delayed.len(), 2, "one write for each of the other homes");
    assert!(rescue_slowly(false).delayed.len() > 2);

    cluster.end_delays();
    cluster.advance(LONG);
    let get = cluster.get(2, Quorum::All);
    assert_eq!(cluster.values(get), ["bread"]);
}

#[test]
fn a_malformed_probe_is_counted_and_has_no_effect() {
    let mut cluster = TestCluster::new(3);
    cluster.deliver(2, 1, Message::Swim("?".into()));
    assert_eq!(cluster.status(1).swim_ignored().malformed, 1);
    assert_eq!(cluster.status(1).suspected(), []);
}
