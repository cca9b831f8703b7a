//! A forwarded put must take effect once, whatever happens to its messages and its coordinator.

use cartwheel_core::id::RequestId;
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::version::{Context, Expiry};
use cartwheel_core::{AdminOp, ClientError, Quorum};

use crate::lab::{TestCluster, key};
use crate::{LONG, SHORT};

fn delete(cluster: &mut TestCluster, node: u64) {
    let read = cluster.get(node, Quorum::Default);
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    let delete = cluster.delete_key(node, key(), context);
    assert!(cluster.reply(delete).unwrap().is_ok());
}

fn is_found(cluster: &mut TestCluster) -> bool {
    let read = cluster.get(2, Quorum::All);
    cluster.reply(read).unwrap().as_ref().unwrap().siblings.is_found()
}

#[test]
fn an_abandoned_coordinator_does_not_execute_the_put_later() {
    let mut cluster = TestCluster::new(5);
    cluster.is_delayed = |from, to, _| from == 1 || to == 1;
    let put = cluster.put(5, "milk", Context::EMPTY);
    cluster.advance(SHORT);
    assert!(cluster.reply(put).unwrap().is_ok());
    delete(&mut cluster, 2);
    cluster.end_delays();
    cluster.advance(SHORT);
    assert!(!is_found(&mut cluster));
    assert_eq!(
        cluster.status(1).requests_running(),
        0,
        "n1 has forgotten the offer"
    );
}

#[test]
fn messages_that_arrive_again_after_a_restart_execute_nothing() {
    let mut cluster = TestCluster::new(5);
    cluster.is_delayed = |_, _, message| matches!(message, Message::Forward(_));
    let put = cluster.put(5, "milk", Context::EMPTY);
    let mut copies = Vec::new();
    while let Some((from, to, message)) = cluster.delayed.pop() {
        copies.push((from, to, message.clone()));
        cluster.deliver(from, to, message);
    }
    assert!(cluster.reply(put).unwrap().is_ok());
    cluster.end_delays();
    delete(&mut cluster, 2);
    cluster.restart(1);
    copies
        .into_iter()
        .for_each(|(from, to, message)| cluster.deliver(from, to, message));
    assert!(!is_found(&mut cluster));
}

#[test]
fn a_lost_permission_and_a_lost_reply_are_sent_again() {
    let proceed =
        |_, _, message: &Message| matches!(message, Message::Forward(ForwardMessage::Proceed { .. }));
    let reply = |_, _, message: &Message| matches!(message, Message::Forward(ForwardMessage::Reply { .. }));
    for is_lost in [proceed, reply] {
        let mut cluster = TestCluster::new(5);
        cluster.is_delayed = is_lost;
        let put = cluster.put(5, "milk", Context::EMPTY);
        assert_eq!(cluster.reply(put), None);
        cluster.is_delayed = |_, _, _| false;
        cluster.advance(SHORT);
        assert_eq!(cluster.values(put), ["milk"]);
    }
}

#[test]
fn the_forwarder_finishes_the_put_of_a_dead_coordinator_under_the_same_dot() {
    let mut cluster = TestCluster::new(5);
    cluster.is_delayed = |_, to, message| to == 1 && matches!(message, Message::Replica(_));
    let put = cluster.put(5, "milk", Context::EMPTY);
    cluster.cut.insert(1);
    cluster.advance(2 * SHORT);
    let answer = cluster.reply(put).unwrap().as_ref().unwrap();
    assert_eq!(
        (answer.dot.unwrap().actor.node.0, answer.siblings.versions().len()),
        (1, 1)
    );
    assert!(!answer.by.iter().any(|node| node.0 == 1));
}

#[test]
fn a_coordinator_that_dies_before_it_sends_the_write_fails_the_put_before_the_full_timeout() {
    let mut cluster = TestCluster::new(5);
    cluster.timeout = Some(6 * LONG);
    cluster.is_delayed = |_, _, message| matches!(message, Message::Replica(ReplicaMessage::Write { .. }));
    let put = cluster.put(5, "milk", Context::EMPTY);
    cluster.cut.insert(1);
    cluster.advance(10 * SHORT);
    assert!(matches!(
        cluster.reply(put),
        Some(Err(ClientError::Timeout { .. }))
    ));
    assert!(
        (2..=5).all(|node| cluster.records(node) == 0),
        "no other node may execute it"
    );
}

#[test]
fn a_coordinator_that_waits_for_replicas_is_not_abandoned() {
    let mut cluster = TestCluster::new(5);
    cluster.timeout = Some(6 * LONG);
    cluster.unsynced = (1..=5).map(|node| (node, Vec::new())).collect();
    let put = cluster.put(5, "milk", Context::EMPTY);
    cluster.advance(LONG);
    assert_eq!(cluster.reply(put), None);
    (1..=5).for_each(|node| cluster.sync(node));
    assert_eq!(cluster.values(put), ["milk"]);
}

#[test]
fn a_coordinator_that_starts_without_the_handshake_is_believed() {
    let mut cluster = TestCluster::new(5);
    cluster.is_delayed = |_, _, message| matches!(message, Message::Forward(ForwardMessage::Offer { .. }));
    cluster.unsynced = (1..=5).map(|node| (node, Vec::new())).collect();
    let put = cluster.put_as(5, 77, "milk", Context::EMPTY);
    let Some((
        5,
        1,
        Message::Forward(ForwardMessage::Offer {
            op,
            key,
            context,
            written_at,
            value,
            needs,
            time_left,
            ..
        }),
    )) = cluster.delayed.pop()
    else {
        panic!("n5 offers the put to n1");
    };
    let request = ForwardMessage::Request {
        op,
        request: RequestId(77),
        key,
        context,
        written_at,
        value,
        needs,
        time_left,
        expiry: Expiry::NEVER,
        read_counts: None,
        condition: None,
        keeps_expiry: false,
    };
    cluster.deliver(5, 1, Message::Forward(request));
    cluster.advance(10 * SHORT);
    assert_eq!(
        (cluster.reply(put), &cluster.delayed),
        (None, &Vec::new()),
        "no other node gets an offer"
    );
    (1..=5).for_each(|node| cluster.sync(node));
    assert_eq!(cluster.values(put), ["milk"]);
}

/// Returns two nodes, of which only n1 knows that N is being raised to 2. Its disk has failed since.
fn cluster_with_unannounced_raise() -> TestCluster {
    let mut cluster = TestCluster::with_n(2, 1);
    cluster.is_delayed = |_, _, message| matches!(message, Message::Membership(_));
    cluster.administer(1, AdminOp::StageN { n: 2 });
    cluster.administer(1, AdminOp::Commit { shown: None });
    cluster.broken.insert(1);
    cluster
}

#[test]
fn a_client_is_not_told_that_its_node_is_no_member_because_a_peer_lags() {
    let mut cluster = cluster_with_unannounced_raise();
    let put = cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(LONG);
    assert_eq!(cluster.reply(put), Some(&Err(ClientError::StorageFailed)));
}

#[test]
fn a_retry_that_joins_a_forwarded_put_keeps_its_own_deadline() {
    let mut cluster = TestCluster::new(5);
    cluster.hung.insert(1);
    cluster.can_cancel = true;
    cluster.timeout = Some(3 * SHORT);
    cluster.put_as(5, 77, "milk", Context::EMPTY);
    cluster.timeout = Some(LONG);
    let retry = cluster.put_as(1, 77, "milk", Context::EMPTY);
    // No peer takes the put over, so it returns to n1, whose disk works again.
    cluster.is_delayed = |_, _, message| matches!(message, Message::Forward(_));
    cluster.hung.clear();
    cluster.advance(LONG);
    assert_eq!(cluster.values(retry), ["milk"]);
}
