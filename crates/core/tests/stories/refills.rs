//! Updates through a node that is refilling a new disk, while another home is down.

use std::sync::Arc;

use cartwheel_core::datatype::{DataType, FieldOp, FieldValue, FlagOp, MapOp, MergedValue, Op, SetOp, State};
use cartwheel_core::message::Message;
use cartwheel_core::version::Context;
use cartwheel_core::{Answer, ClientError, ClientOp, Quorum, WriteOptions};

use crate::LONG;
use crate::lab::{TestCluster, key};

fn update(cluster: &mut TestCluster, op: Op, context: Option<Context>) -> Result<Answer, ClientError> {
    let options = WriteOptions::default();
    let call = cluster.ask_key(3, key(), ClientOp::Update { op, context, options });
    cluster.advance(LONG);
    cluster.reply(call).unwrap().clone()
}

/// Applies `op` on all homes. Then n3 loses its disk, and fetches nothing.
fn refill_after(nodes: u64, op: Op, down: &[u64]) -> TestCluster {
    let mut cluster = TestCluster::new(nodes);
    update(&mut cluster, op, None).unwrap();

    cluster.is_delayed = |_, _, message| matches!(message, Message::AntiEntropy(_));
    cluster.lose_disk(3);
    cluster.advance(LONG);
    cluster.cut.extend(down);
    cluster.advance(LONG);
    cluster
}

fn final_value(cluster: &mut TestCluster) -> Arc<DataType> {
    cluster.cut.clear();
    cluster.end_delays();
    cluster.advance(3 * LONG);
    let read = cluster.get(1, Quorum::All);
    MergedValue::of_any(&cluster.reply(read).unwrap().as_ref().unwrap().siblings).unwrap()
}

fn flag(op: FlagOp) -> Op {
    Op::Map(MapOp {
        removes: Vec::new(),
        updates: vec![("admin".into(), FieldOp::Flag(op))],
    })
}

fn is_flag_on(value: &DataType) -> bool {
    let State::Map(map) = value.state() else {
        panic!("{value:?}")
    };
    map.0
        .values()
        .any(|entry| matches!(&entry.value, FieldValue::Flag(flag) if flag.is_on()))
}

#[test]
fn the_reply_of_one_home_lets_a_flag_be_disabled() {
    let mut cluster = refill_after(3, flag(FlagOp::Enable), &[1]);
    update(&mut cluster, flag(FlagOp::Disable), None).unwrap();
    assert!(!is_flag_on(&final_value(&mut cluster)));
}

#[test]
fn the_context_of_an_add_covers_what_one_home_has_replied() {
    let add = Op::Set(SetOp {
        adds: vec!["alice".into()],
        removes: Vec::new(),
    });
    let remove = Op::Set(SetOp {
        adds: Vec::new(),
        removes: vec!["alice".into()],
    });
    let mut cluster = refill_after(3, add.clone(), &[1]);

    let added = update(&mut cluster, add, None).unwrap();
    update(&mut cluster, remove, Some(added.context())).unwrap();
    assert_eq!(final_value(&mut cluster).elements().count(), 0);
}

#[test]
fn disabling_a_flag_fails_if_no_home_with_the_flag_replies() {
    let mut cluster = refill_after(5, flag(FlagOp::Enable), &[1, 2]);
    let result = update(&mut cluster, flag(FlagOp::Disable), None);
    assert!(
        matches!(result, Err(ClientError::QuorumUnmet { .. })),
        "{result:?}"
    );
    assert!(is_flag_on(&final_value(&mut cluster)));
}

#[test]
fn disabling_a_flag_that_is_off_succeeds_with_a_quorum() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.insert(1);
    update(&mut cluster, flag(FlagOp::Disable), None).unwrap();
}
