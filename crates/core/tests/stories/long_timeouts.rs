//! Requests whose timeouts are far longer than the nodes' background work takes.

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Change, Share};
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{AdminOp, ClientError, ClientOp, Quorum, WriteOptions};

use crate::lab::TestCluster;
use crate::{LONG, SHORT};

fn all() -> WriteOptions {
    WriteOptions {
        w: Quorum::All,
        ..WriteOptions::default()
    }
}

fn patient_cluster() -> TestCluster {
    let mut cluster = TestCluster::new(3);
    cluster.timeout = Some(360 * LONG);
    cluster
}

#[test]
fn a_put_succeeds_when_the_missing_home_is_back() {
    let mut cluster = patient_cluster();
    cluster.cut.insert(3);
    let put = cluster.put_with(1, "milk", all());
    cluster.advance(LONG);
    assert_eq!(cluster.reply(put), None);
    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!(cluster.values(put), ["milk"]);
}

#[test]
fn a_retry_with_a_smaller_quorum_outlives_the_first_attempt() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.insert(3);
    let [first, again] = [(LONG, all()), (3 * LONG, WriteOptions::default())].map(|(timeout, options)| {
        cluster.timeout = Some(timeout);
        cluster.ask(
            1,
            77,
            ClientOp::Put {
                context: Context::EMPTY,
                value: Value::Data("milk".into()),
                options,
            },
        )
    });
    cluster.advance(2 * LONG);
    assert_eq!(
        cluster.reply(first),
        Some(&Err(ClientError::Timeout { needed: 3, got: 2 }))
    );
    assert_eq!(cluster.values(again), ["milk"]);
    assert_eq!(cluster.disk(1).0, ["milk"], "the write has one dot");
}

#[test]
fn a_get_asks_again_for_a_lost_reply() {
    let mut cluster = patient_cluster();
    cluster.put(1, "milk", Context::EMPTY);
    cluster.is_delayed =
        |_, _, message| matches!(message, Message::Replica(ReplicaMessage::ReadReply { .. }));
    let read = cluster.get(1, Quorum::All);
    cluster.is_delayed = |_, _, _| false;
    cluster.advance(4 * SHORT);
    assert_eq!(cluster.values(read), ["milk"]);
}

#[test]
fn a_put_that_waits_does_not_hold_up_a_ring_change() {
    let mut cluster = patient_cluster();
    cluster.start_new_node(4);
    cluster.is_delayed = |_, _, message| {
        matches!(
            message,
            Message::Replica(ReplicaMessage::Held { .. } | ReplicaMessage::WriteReply { .. })
        )
    };
    let put = cluster.put_with(1, "milk", all());
    cluster.advance(LONG);
    let before = cluster.status(1).cluster().ring.version();
    cluster.administer(
        1,
        AdminOp::Stage {
            node: NodeId(4),
            change: Change::Join(Share::default()),
        },
    );
    cluster.administer(1, AdminOp::Commit { shown: None });
    cluster.advance(LONG);
    assert!(cluster.status(1).oldest_ring() > before);
    assert_eq!(cluster.reply(put), None);
    cluster.end_delays();
    cluster.advance(LONG);
    assert_eq!(cluster.values(put), ["milk"]);
}

#[test]
fn no_request_runs_longer_than_ten_minutes() {
    let mut cluster = patient_cluster();
    cluster.cut.insert(3);
    let put = cluster.put_with(1, "milk", all());
    cluster.advance(60 * LONG + SHORT);
    assert_eq!(
        cluster.reply(put),
        Some(&Err(ClientError::Timeout { needed: 3, got: 2 }))
    );
}
