//! A request that is retried under the same ID must be executed only once.

use cartwheel_core::datatype::Op;
use cartwheel_core::id::{CallId, RequestId};
use cartwheel_core::message::{ForwardMessage, Message};
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{ClientError, ClientOp, Event, Key, Quorum, WriteOptions};

use crate::LONG;
use crate::lab::{self, TestCluster};

#[test]
fn a_retried_request_creates_no_sibling_at_any_coordinator() {
    let mut cluster = TestCluster::new(5);
    let first = cluster.put_as(1, 77, "milk", Context::EMPTY);
    let again = cluster.put_as(1, 77, "milk", Context::EMPTY);
    let elsewhere = cluster.put_as(2, 77, "milk", Context::EMPTY);
    for call in [first, again, elsewhere] {
        assert!(cluster.reply(call).unwrap().is_ok());
    }
    let read = cluster.get(3, Quorum::All);
    assert_eq!(cluster.values(read), ["milk"]);
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::RequestRepeated { .. })),
        2
    );
}

#[test]
fn a_retried_request_does_not_undo_a_later_write_at_another_home() {
    let mut cluster = TestCluster::new(5);
    let first = cluster.put_as(1, 77, "milk", Context::EMPTY);
    cluster.put_as(
        1,
        78,
        "bread",
        cluster.reply(first).unwrap().as_ref().unwrap().context(),
    );
    let again = cluster.put_as(2, 77, "milk", Context::EMPTY);
    assert_eq!(cluster.values(again), ["bread"]);
}

fn put_milk(cluster: &mut TestCluster, node: u64, options: WriteOptions) -> CallId {
    cluster.ask(
        node,
        77,
        ClientOp::Put {
            context: Context::EMPTY,
            value: Value::Data("milk".into()),
            options,
        },
    )
}

fn with_w(w: Quorum) -> WriteOptions {
    WriteOptions {
        w,
        ..WriteOptions::default()
    }
}

#[test]
fn a_retry_does_not_inherit_the_success_of_a_weaker_quorum() {
    let two_homes = WriteOptions {
        pw: Some(Quorum::Count(2)),
        ..WriteOptions::default()
    };
    let no_fallbacks = WriteOptions {
        sloppy: false,
        ..WriteOptions::default()
    };
    for stricter in [with_w(Quorum::All), two_homes, no_fallbacks] {
        let mut cluster = TestCluster::new(5);
        cluster.cut.extend([2, 3, 5]);
        let first = put_milk(&mut cluster, 1, WriteOptions::default());
        cluster.advance(LONG);
        assert_eq!(cluster.values(first), ["milk"]);

        let again = put_milk(&mut cluster, 1, stricter.clone());
        cluster.advance(LONG);
        assert!(
            matches!(cluster.reply(again), Some(Err(_))),
            "{stricter:?}: {:?}",
            cluster.reply(again)
        );

        cluster.cut.clear();
        cluster.advance(LONG);
        let last = put_milk(&mut cluster, 1, stricter);
        assert_eq!(cluster.values(last), ["milk"], "the write has one dot");
    }
}

#[test]
fn a_retry_of_a_running_put_waits_for_its_own_quorum() {
    let mut cluster = TestCluster::new(3);
    cluster.unsynced = [(1, vec![]), (2, vec![]), (3, vec![])].into();
    let calls = [Quorum::One, Quorum::Majority, Quorum::All].map(|w| put_milk(&mut cluster, 1, with_w(w)));
    for copies in 1..=3 {
        cluster.sync(copies);
        assert_eq!(
            calls.map(|call| cluster.reply(call).is_some()),
            [1, 2, 3].map(|w| w <= copies)
        );
    }
    assert_eq!(calls.map(|call| cluster.values(call)), [["milk"]; 3]);
}

#[test]
fn a_retry_asks_again_while_the_failed_put_still_stores_its_hints() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.extend([2, 3]);
    cluster.unsynced = [(1, vec![])].into();
    let timeout = std::time::Duration::from_millis(5);
    cluster.timeout = Some(timeout);
    let first = put_milk(&mut cluster, 1, WriteOptions::default());
    cluster.advance(2 * timeout);
    assert!(matches!(
        cluster.reply(first),
        Some(Err(ClientError::Timeout { .. }))
    ));
    cluster.cut.clear();
    let again = put_milk(&mut cluster, 1, WriteOptions::default());
    assert_eq!(cluster.values(again), ["milk"]);
}

#[test]
fn a_retry_does_not_wait_for_a_stronger_quorum() {
    for stricter in [
        with_w(Quorum::All),
        WriteOptions {
            sloppy: false,
            ..WriteOptions::default()
        },
    ] {
        let mut cluster = TestCluster::new(5);
        cluster.cut.extend([2, 3, 5]);
        cluster.timeout = Some(3 * LONG);
        let first = put_milk(&mut cluster, 1, stricter);
        cluster.timeout = None;
        let again = put_milk(&mut cluster, 1, WriteOptions::default());
        cluster.advance(LONG);
        assert_eq!(cluster.values(again), ["milk"]);
        assert!(!matches!(cluster.reply(first), Some(Ok(_))));
    }
}

#[test]
fn a_retry_keeps_its_quorum_when_another_node_takes_the_put_over() {
    let mut cluster = TestCluster::new(3);
    cluster.hung.insert(1);
    let [first, again] = [Quorum::Majority, Quorum::All].map(|w| put_milk(&mut cluster, 1, with_w(w)));
    cluster.advance(LONG);
    assert_eq!(cluster.values(first), ["milk"]);
    assert!(
        matches!(cluster.reply(again), Some(Err(_))),
        "{:?}",
        cluster.reply(again)
    );
}

#[test]
fn a_lost_failure_is_not_replaced_by_the_success_of_a_weaker_quorum() {
    let mut cluster = TestCluster::new(5);
    cluster.broken.extend([3, 4, 5]);
    cluster.is_delayed = |_, _, message| matches!(message, Message::Forward(ForwardMessage::Reply { .. }));
    let forwarded = put_milk(&mut cluster, 5, with_w(Quorum::All));
    assert_eq!(cluster.delayed.len(), 1, "the coordinator has failed the put");
    cluster.is_delayed = |_, _, _| false;
    let again = put_milk(&mut cluster, 1, with_w(Quorum::Majority));
    assert_eq!(cluster.values(again), ["milk"]);
    cluster.advance(LONG);
    assert!(
        matches!(cluster.reply(forwarded), Some(Err(_))),
        "{:?}",
        cluster.reply(forwarded)
    );
}

#[test]
fn the_same_request_id_with_another_value_is_another_request() {
    let mut cluster = TestCluster::new(5);
    for (node, value) in [(1, "milk"), (1, "bread"), (2, "eggs"), (5, "rice")] {
        let put = cluster.put_as(node, 77, value, Context::EMPTY);
        assert!(cluster.values(put).contains(&value.to_owned()), "{value}");
    }
}

#[test]
fn the_same_request_id_with_another_key_is_another_request() {
    let mut cluster = TestCluster::new(3);
    let other = Key::new(b"carts", b"bob");
    let op = |value: &'static str| ClientOp::Put {
        context: Context::EMPTY,
        value: Value::Data(value.into()),
        options: WriteOptions::default(),
    };
    cluster.put_as(1, 77, "milk", Context::EMPTY);
    let second = cluster.ask_for(1, 77, other.clone(), op("bread"));
    assert_eq!(cluster.values(second), ["bread"]);
    // The same applies if both requests run at the same time.
    cluster.unsynced = [(1, vec![]), (2, vec![]), (3, vec![])].into();
    let [third, fourth] = [("milk", lab::key()), ("bread", other.clone())]
        .map(|(value, key)| cluster.ask_for(1, 78, key, op(value)));
    (1..=3).for_each(|node| cluster.sync(node));
    assert_eq!(cluster.values(third), ["milk", "milk"]);
    assert_eq!(cluster.values(fourth), ["bread", "bread"]);
    let read = cluster.get_key(2, other);
    assert_eq!(cluster.values(read), ["bread", "bread"]);
}

#[test]
fn a_retried_update_of_a_data_type_is_applied_once() {
    let mut cluster = TestCluster::new(3);
    let add = || ClientOp::Update {
        op: Op::Counter(5),
        context: None,
        options: WriteOptions::default(),
    };
    let first = cluster.ask(1, 77, add());
    let again = cluster.ask(1, 77, add());
    assert!(cluster.reply(first).unwrap().is_ok() && cluster.reply(again).unwrap().is_ok());
    assert_eq!(cluster.values(again), cluster.values(first));
    let [dot, same] = [first, again].map(|call| cluster.reply(call).unwrap().as_ref().unwrap().dot);
    assert_eq!(dot, same);
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::RequestRepeated { .. })),
        1
    );
}

/// If the coordinator forgot a put that timed out, a retry would bring the overwritten value back as a
/// sibling.
#[test]
fn retrying_a_put_that_timed_out_does_not_undo_a_later_write() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.extend([2, 3]);
    let first = cluster.put_as(1, 77, "milk", Context::EMPTY);
    cluster.advance(LONG);
    assert!(matches!(
        cluster.reply(first),
        Some(Err(ClientError::Timeout { .. }))
    ));
    cluster.cut.clear();
    cluster.advance(LONG);
    let read = cluster.get(1, Quorum::Default);
    cluster.put(
        1,
        "milk bread",
        cluster.reply(read).unwrap().as_ref().unwrap().context(),
    );
    let retry = cluster.put_as(1, 77, "milk", Context::EMPTY);
    let answer = cluster.reply(retry).unwrap().as_ref().unwrap();
    assert_eq!(
        answer.by.len(),
        2,
        "the write is in the causal history of the version that replaced it"
    );
    let read = cluster.get(2, Quorum::All);
    assert_eq!(cluster.values(read), ["milk bread"]);
}

#[test]
fn a_retry_that_finds_its_first_attempt_still_supersedes_the_second() {
    let mut cluster = TestCluster::new(3);
    cluster.advance(LONG);
    cluster.cut.insert(3);
    for (attempt, node) in [(0, 1), (1, 3), (2, 1)] {
        cluster.put_as(
            node,
            77,
            "milk",
            Context::EMPTY.with_attempt(RequestId(77), attempt),
        );
        cluster.advance(crate::SHORT);
    }
    assert_eq!(cluster.disk(3).0, ["milk"]);
    let read = cluster.get(1, Quorum::Default);
    cluster.put(
        1,
        "eggs",
        cluster.reply(read).unwrap().as_ref().unwrap().context(),
    );
    cluster.cut.clear();
    cluster.advance(LONG);
    let read = cluster.get(3, Quorum::All);
    assert_eq!(cluster.values(read), ["eggs"]);
}

#[test]
fn only_a_write_that_stored_nothing_is_marked_as_not_applied() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.insert(3);
    for (request, is_marked) in [(1, false), (1, false), (2, true)] {
        let call = cluster.put_as(3, request, "milk", Context::EMPTY);
        cluster.advance(2 * LONG);
        assert!(cluster.reply(call).unwrap().is_err());
        assert_eq!(
            cluster.count_events(|event| *event == Event::NotApplied { call }),
            usize::from(is_marked)
        );
    }
    assert_eq!(cluster.disk(3).0, ["milk"]);
}

#[test]
fn a_retry_that_a_disk_rejects_is_in_doubt_but_no_timeout() {
    let mut cluster = TestCluster::new(3);
    cluster.broken.extend([2, 3]);
    cluster.put_as(1, 77, "milk", Context::EMPTY);
    cluster.broken.insert(1);
    let retry = cluster.put_as(1, 77, "milk", Context::EMPTY);
    assert!(matches!(
        cluster.reply(retry),
        Some(Err(ClientError::QuorumUnmet { .. }))
    ));
}

#[test]
fn a_put_whose_client_has_seen_its_delete_is_stored_again_even_without_the_receipt() {
    let mut cluster = TestCluster::new(3);
    let read = |cluster: &mut TestCluster| {
        let read = cluster.get(1, Quorum::All);
        cluster.reply(read).unwrap().as_ref().unwrap().context()
    };
    cluster.put_as(1, 77, "milk", Context::EMPTY);
    let context = read(&mut cluster);
    cluster.delete_key(1, crate::lab::key(), context);

    let Context(seen) = read(&mut cluster);
    // Running nodes remember the request itself.
    cluster.restart_all(Vec::new());
    cluster.advance(LONG);
    cluster.put_as(2, 77, "milk", Context(seen.with_receipts(Default::default())));
    cluster.advance(LONG);
    let read = cluster.get(3, Quorum::All);
    assert_eq!(cluster.values(read), ["milk"]);
}
