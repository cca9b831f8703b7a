//! Tests of touches, and of updates that name no time to live.

use cartwheel_core::datatype::Op;
use cartwheel_core::id::CallId;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::Expiry;
use cartwheel_core::{ClientError, ClientOp, Quorum, UnmetCondition, WriteOptions};

use crate::LONG;
use crate::lab::{TestCluster, key};

fn started() -> TestCluster {
    let mut cluster = TestCluster::new(3);
    cluster.advance(LONG);
    cluster
}

fn living(ttl: Option<u32>) -> WriteOptions {
    WriteOptions {
        ttl,
        ..WriteOptions::default()
    }
}

fn touch(cluster: &mut TestCluster, node: u64, ttl: u32) -> CallId {
    cluster.ask_key(node, key(), ClientOp::Touch(living(Some(ttl))))
}

fn is_found(cluster: &mut TestCluster) -> bool {
    let get = cluster.get(3, Quorum::All);
    cluster.reply(get).unwrap().as_ref().unwrap().siblings.is_found()
}

#[test]
fn a_touch_outranks_the_expiry_on_a_home_that_has_missed_it() {
    let mut cluster = started();
    cluster.expiry_interval = Some(LONG / 10);
    cluster.restart(3);
    cluster.advance(LONG);
    cluster.read_clocks(3);
    cluster.put_with(1, "session", living(Some(5)));
    cluster.cut.insert(3);
    touch(&mut cluster, 2, 25);
    touch(&mut cluster, 1, 1);
    cluster.advance(LONG);
    assert!(!cluster.siblings(3, &key()).is_found());

    cluster.cut.clear();
    cluster.advance(LONG);
    assert!(is_found(&mut cluster) && cluster.siblings(3, &key()).is_found());
    cluster.advance(LONG);
    assert!(!is_found(&mut cluster));
}

#[test]
fn a_touch_neither_outlives_a_concurrent_delete_nor_creates_a_key() {
    let mut cluster = started();
    let put = cluster.put_with(1, "session", living(Some(60)));
    let context = cluster.reply(put).unwrap().as_ref().unwrap().context();
    cluster.is_delayed =
        |from, _, message| from == 2 && matches!(message, Message::Replica(ReplicaMessage::Write { .. }));
    let racing = touch(&mut cluster, 2, 600);
    cluster.delete_key(1, key(), context);
    cluster.end_delays();
    assert!(cluster.reply(racing).unwrap().is_ok());

    let late = touch(&mut cluster, 3, 600);
    assert_eq!(
        cluster.reply(late),
        Some(&Err(ClientError::Unfit(UnmetCondition::NotFound)))
    );
    assert!(!is_found(&mut cluster));
}

#[test]
fn an_update_keeps_the_expiry_of_a_data_type_unless_it_names_a_time_to_live() {
    let mut cluster = started();
    let mut expiry_after = |node, ttl| {
        let op = ClientOp::Update {
            op: Op::Counter(1),
            context: None,
            options: living(ttl),
        };
        cluster.ask_key(node, key(), op);
        cluster.advance(LONG);
        cluster.siblings(node, &key()).next_expiry()
    };

    let first = expiry_after(1, Some(60));
    assert_eq!(expiry_after(2, None), first);
    assert!((first..Expiry::NEVER).contains(&expiry_after(3, Some(60))));
    assert_eq!(expiry_after(1, Some(0)), Expiry::NEVER);
}
