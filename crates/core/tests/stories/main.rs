//! Tests of puts and gets on a small cluster. Each checks one guarantee.

mod abandoned_writes;
mod catching_up;
mod clocks;
mod conditions;
mod deleted_counts;
mod digests;
mod filled_gets;
mod forwards;
mod lab;
mod leaving;
mod listings;
mod lone_founder;
mod long_timeouts;
mod lost_data;
mod missed_writes;
mod old_copies;
mod outgrown_copies;
mod overlap;
mod printing;
mod props;
mod props_changes;
mod pruning;
mod puts;
mod quorums;
mod refills;
mod renewals;
mod repeated_requests;
mod replaced_copies;
mod retained_tombstones;
mod schedules;
mod script;
mod settings;
mod siblings;
mod slow_peers;
mod snapshot_search;
mod starts;
mod types;
mod waiting;

use cartwheel_core::datatype::{Op, SetOp};
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::version::{Actor, Context, Dot, Value};
use cartwheel_core::{ClientError, ClientOp, Condition, Event, Quorum, UnmetCondition, WriteOptions};
use std::time::Duration;

use lab::TestCluster;

const LONG: Duration = Duration::from_secs(10);
const SHORT: Duration = Duration::from_millis(300);
/// How long a put that fallbacks have completed still waits for homes that have only just fallen silent.
const GRACE: Duration = Duration::from_millis(750);

#[test]
fn a_put_is_acknowledged_only_after_w_copies_are_durable() {
    let mut cluster = TestCluster::new(5);
    cluster.unsynced = [(1, vec![]), (2, vec![]), (3, vec![])].into();
    let put = cluster.put(1, "milk", Context::EMPTY);
    assert_eq!(cluster.reply(put), None, "applied everywhere, durable nowhere");
    cluster.sync(3);
    assert_eq!(
        cluster.reply(put),
        None,
        "durable on only one of the two required nodes"
    );
    cluster.sync(1);
    let by: Vec<u64> = cluster
        .reply(put)
        .unwrap()
        .as_ref()
        .unwrap()
        .by
        .iter()
        .map(|node| node.0)
        .collect();
    assert_eq!(by, [3, 1]);
}

#[test]
fn two_writes_from_the_same_context_become_siblings_and_a_reconciled_one_replaces_both() {
    let mut cluster = TestCluster::new(5);
    let first = cluster.put(1, "milk", Context::EMPTY);
    let context = cluster.reply(first).unwrap().as_ref().unwrap().context();
    cluster.put(2, "milk bread", context.clone());
    cluster.put(3, "milk eggs", context);
    let read = cluster.get(4, Quorum::Default);
    let mut seen = cluster.values(read);
    seen.sort();
    assert_eq!(seen, ["milk bread", "milk eggs"]);
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    cluster.put(1, "milk bread eggs", context);
    let read = cluster.get(5, Quorum::All);
    assert_eq!(cluster.values(read), ["milk bread eggs"]);
}

#[test]
fn a_fallback_keeps_a_hint_for_a_silent_home_and_delivers_it() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.insert(2);
    let put = cluster.put(1, "milk", Context::EMPTY);
    assert!(cluster.reply(put).unwrap().is_ok(), "two homes suffice");
    assert_eq!(cluster.disk(4), (vec![], vec![]));
    cluster.advance(SHORT);
    assert_eq!(
        cluster.disk(4),
        (vec!["milk".into()], vec![2]),
        "n4 is the fallback for n2"
    );
    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!(cluster.disk(2), (vec!["milk".into()], vec![]));
    assert_eq!(
        cluster.disk(4),
        (vec![], vec![]),
        "n4 is not a home: it drops what it delivered"
    );
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::HintDelivered { .. })),
        1
    );
}

#[test]
fn hints_survive_a_restart_of_the_node_that_stores_them() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.insert(2);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(SHORT);
    cluster.start(4);
    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!(cluster.disk(2), (vec!["milk".into()], vec![]));
}

#[test]
fn without_a_fallback_the_coordinator_stores_the_hint() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.insert(2);
    let put = cluster.put(1, "milk", Context::EMPTY);
    assert!(cluster.reply(put).unwrap().is_ok());
    cluster.advance(SHORT);
    assert_eq!(cluster.disk(1), (vec!["milk".into()], vec![2]));
    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!(cluster.disk(2), (vec!["milk".into()], vec![]));
    assert_eq!(
        cluster.disk(1),
        (vec!["milk".into()], vec![]),
        "n1 is a home: it keeps the record"
    );
}

#[test]
fn a_write_during_the_delivery_of_a_hint_keeps_the_hint() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.insert(2);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(SHORT);
    cluster.put(1, "bread", Context::EMPTY);
    cluster.cut.clear();
    cluster.advance(LONG);
    let (mut held, _) = cluster.disk(2);
    held.sort();
    assert_eq!(held, ["bread", "milk"]);
}

/// A forged context can claim to have seen dots of actors that the node has not created yet. The node and the
/// key must remain usable.
#[test]
fn a_forged_context_does_not_block_later_writes() {
    let mut cluster = TestCluster::new(5);
    let dot = |cluster: &TestCluster, call| cluster.reply(call).unwrap().as_ref().unwrap().dot.unwrap();
    let first = cluster.put(1, "milk", Context::EMPTY);
    let actor = dot(&cluster, first).actor;
    let next_ones = (1..=100).map(|after| Actor {
        sequence: actor.sequence + after,
        ..actor
    });
    let claimed = |counter| next_ones.clone().map(move |actor| Dot { actor, counter });
    // This context also contains a dot of n1's current actor. It looks as if n1 had forgotten that dot, so n1
    // has to retire the actor.
    let seen = |counter| Context(claimed(counter).chain([Dot { actor, counter }]).collect());
    for counter in [u64::MAX, u64::MAX - 1, Dot::COUNTER_MAX, Dot::COUNTER_MAX - 1] {
        let forged = cluster.put(1, "forged", seen(counter));
        assert!(
            cluster.reply(forged).unwrap().is_ok(),
            "n1 or another home has an actor for it"
        );
        for node in 1..=5 {
            let read = cluster.get(node, Quorum::All);
            let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
            let put = cluster.put(node, "honest", context);
            assert!(cluster.reply(put).unwrap().is_ok());
        }
    }
    let read = cluster.get(1, Quorum::All);
    assert_eq!(cluster.values(read), ["honest"]);
}

#[test]
fn not_found_from_an_empty_fallback_is_no_vote_if_fallbacks_do_not_fill_reads() {
    let mut cluster = TestCluster::new(5);
    cluster.fallbacks_fill_reads = false;
    cluster.restart(1);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.cut.extend([2, 3]);
    let read = cluster.get(1, Quorum::Default);
    cluster.advance(LONG);
    let unmet = Err(ClientError::QuorumUnmet {
        quorum: cartwheel_core::QuorumKind::R,
        needed: 2,
        got: 1,
    });
    assert_eq!(
        cluster.reply(read),
        Some(&unmet),
        "not found from the fallbacks n4 and n5 does not count"
    );
}

#[test]
fn a_read_repairs_the_replica_that_is_behind() {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.cut.insert(2);
    cluster.put(1, "bread", Context::EMPTY);
    cluster.cut.clear();
    // Read before any hint is delivered.
    let read = cluster.get(3, Quorum::All);
    assert_eq!(cluster.values(read).len(), 2);
    assert_eq!(cluster.disk(2).0.len(), 2);
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::ReadRepair { node, .. } if node.0 == 2)),
        1
    );
}

#[test]
fn a_deleted_key_reads_as_not_found_and_still_has_a_context() {
    let mut cluster = TestCluster::new(3);
    let put = cluster.put(1, "milk", Context::EMPTY);
    let context = cluster.reply(put).unwrap().as_ref().unwrap().context();
    let delete = cartwheel_core::ClientOp::Put {
        context,
        value: cartwheel_core::version::Value::Tombstone,
        options: WriteOptions {
            w: Quorum::All,
            ..WriteOptions::default()
        },
    };
    cluster.ask(2, 99, delete);
    let read = cluster.get(3, Quorum::All);
    let answer = cluster.reply(read).unwrap().as_ref().unwrap();
    assert!(!answer.siblings.is_found());
    assert_ne!(answer.context(), Context::EMPTY);
}

#[test]
fn a_node_that_does_not_answer_is_suspected_and_no_longer_waited_for() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.insert(2);
    for _ in 0..3 {
        cluster.put(1, "milk", Context::EMPTY);
        cluster.advance(SHORT);
    }
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::Suspected { node } if node.0 == 2)),
        1
    );
    cluster.put(1, "milk", Context::EMPTY);
    assert_eq!(cluster.disk(4).1, [2], "the fallback is asked immediately");
    cluster.cut.clear();
    cluster.advance(LONG);
    assert!(
        cluster.count_events(|event| matches!(event, Event::Alive { node } if node.0 == 2)) >= 1,
        "a ping was answered"
    );
}

#[test]
fn answers_to_an_earlier_boot_are_ignored() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.extend([2, 3]);
    let put = cluster.put(1, "milk", Context::EMPTY);
    for op in 0..1_000 {
        let op = cartwheel_core::id::OpId(op);
        cluster.deliver(
            2,
            1,
            Message::Replica(ReplicaMessage::WriteReply { op, result: Ok(()) }),
        );
        cluster.deliver(2, 1, Message::Forward(ForwardMessage::Accepted { op }));
    }
    assert_eq!(cluster.reply(put), None);
}

#[test]
fn impossible_quorums_are_refused_with_the_numbers() {
    let mut cluster = TestCluster::new(5);
    let read = cluster.get(1, Quorum::Count(4));
    let error = cluster.reply(read).unwrap().as_ref().unwrap_err();
    assert_eq!(
        error.to_string(),
        "quorum 4 is not within 1..=3; nothing was done"
    );
}

#[test]
fn anti_entropy_restores_missing_records() {
    let mut cluster = TestCluster::new(5);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.wipe(2);
    cluster.advance(Duration::from_secs(200));
    assert_eq!(cluster.disk(2).0, ["milk"]);
    assert_eq!(cluster.disk(4), (vec![], vec![]), "n4 is not a home");
    let repairs = cluster.count_events(|event| matches!(event, Event::AntiEntropyRepair { .. }));
    assert_eq!(repairs, 1);
    cluster.advance(Duration::from_secs(200));
    assert_eq!(
        cluster.count_events(|event| matches!(event, Event::AntiEntropyRepair { .. })),
        repairs,
        "all hints are delivered"
    );
}

#[test]
fn anti_entropy_merges_different_siblings() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.extend([2, 3]);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.cut = [1].into();
    cluster.put(2, "bread", Context::EMPTY);
    cluster.start(1);
    cluster.start(2);
    cluster.cut.clear();
    cluster.advance(Duration::from_secs(200));
    for node in 1..=3 {
        assert_eq!(cluster.disk(node).0.len(), 2, "n{node}");
    }
}

#[test]
fn conditional_puts_are_applied_only_if_the_condition_holds() {
    let mut cluster = TestCluster::new(5);
    let if_none = || WriteOptions {
        condition: Some(Condition::NoneMatch),
        ..WriteOptions::default()
    };
    let if_same = |context| WriteOptions {
        condition: Some(Condition::NotModified(context)),
        ..WriteOptions::default()
    };
    let early = cluster.put_with(5, "early", if_same(Context::EMPTY));
    assert_eq!(
        cluster.reply(early),
        Some(&Err(ClientError::Unfit(UnmetCondition::NotFound)))
    );
    let first = cluster.put_with(5, "first", if_none());
    let context = cluster.reply(first).unwrap().as_ref().unwrap().context();
    let second = cluster.put_with(5, "second", if_none());
    assert_eq!(
        cluster.reply(second),
        Some(&Err(ClientError::Unfit(UnmetCondition::Found)))
    );
    let third = cluster.put_with(1, "third", if_same(context.clone()));
    assert!(cluster.reply(third).unwrap().is_ok());
    let fourth = cluster.put_with(1, "fourth", if_same(context));
    assert_eq!(
        cluster.reply(fourth),
        Some(&Err(ClientError::Unfit(UnmetCondition::Modified)))
    );
}

#[test]
fn a_retried_conditional_put_does_not_fail_because_of_itself() {
    let mut cluster = TestCluster::new(5);
    let op = || ClientOp::Put {
        context: Context::EMPTY,
        value: Value::Data("milk".into()),
        options: WriteOptions {
            condition: Some(Condition::NoneMatch),
            ..WriteOptions::default()
        },
    };
    cluster.ask(1, 77, op());
    for node in [1, 2, 5] {
        let again = cluster.ask(node, 77, op());
        assert!(cluster.reply(again).unwrap().is_ok(), "n{node}");
        assert_eq!(cluster.values(again), ["milk"], "n{node}");
    }
    let other = cluster.ask(1, 78, op());
    assert_eq!(
        cluster.reply(other),
        Some(&Err(ClientError::Unfit(UnmetCondition::Found)))
    );
    // The coordinator still recognizes the request after its value was overwritten.
    let read = cluster.get(1, Quorum::All);
    cluster.put(
        1,
        "milk bread",
        cluster.reply(read).unwrap().as_ref().unwrap().context(),
    );
    let again = cluster.ask(1, 77, op());
    assert!(cluster.reply(again).unwrap().is_ok());
    let read = cluster.get(2, Quorum::All);
    assert_eq!(cluster.values(read), ["milk bread"]);
}

#[test]
fn a_refusal_is_certain_because_silent_nodes_have_only_had_an_offer() {
    let remove = || ClientOp::Update {
        op: Op::Set(SetOp {
            adds: vec![],
            removes: vec!["milk".into()],
        }),
        context: None,
        options: WriteOptions::default(),
    };
    let mut cluster = TestCluster::new(5);
    let refused = cluster.ask(5, 77, remove());
    assert!(
        matches!(cluster.reply(refused), Some(Err(ClientError::Refused(_)))),
        "the client gets the refusal of the coordinator n1"
    );
    cluster.cut.insert(1);
    let passed_on = cluster.ask(5, 78, remove());
    // First n5 waits for n1, and then n2's read does.
    cluster.advance(2 * SHORT);
    assert_eq!(cluster.reply(passed_on), cluster.reply(refused), "n2 refuses");
    let mut cluster = TestCluster::new(5);
    cluster.data_type_bytes_max = Some(1);
    cluster.restart(5);
    cluster.cut.extend(1..=4);
    let op = Op::Set(SetOp {
        adds: vec!["milk".into()],
        removes: vec![],
    });
    let options = WriteOptions {
        w: Quorum::One,
        ..WriteOptions::default()
    };
    let own = cluster.ask(
        5,
        79,
        ClientOp::Update {
            op,
            context: None,
            options,
        },
    );
    cluster.advance(LONG);
    assert!(
        matches!(cluster.reply(own), Some(Err(ClientError::Refused(_)))),
        "n5 itself refuses"
    );
}

#[test]
fn hint_totals_survive_restarts() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.insert(2);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(SHORT);
    assert_eq!(cluster.hint_count(4), 1);
    cluster.start(4);
    assert_eq!(cluster.hint_count(4), 1);
    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!(cluster.hint_count(4), 0);
}

#[test]
fn hints_are_limited_and_anti_entropy_delivers_the_rest() {
    let mut cluster = TestCluster::new(3);
    cluster.hint_bytes_max = 1;
    (1..=3).for_each(|node| cluster.start(node));
    cluster.advance(SHORT);
    cluster.cut.insert(2);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(SHORT);
    let second = cluster.ask(
        1,
        99,
        cartwheel_core::ClientOp::Put {
            context: Context::EMPTY,
            value: cartwheel_core::version::Value::Data("bread".into()),
            options: WriteOptions::default(),
        },
    );
    assert!(
        cluster.reply(second).unwrap().is_ok(),
        "a full budget refuses no write"
    );
    assert_eq!(cluster.hint_count(1), 1);
    cluster.cut.clear();
    cluster.advance(Duration::from_secs(200));
    assert_eq!(cluster.disk(2).0.len(), 2);
}

#[test]
fn writes_that_need_a_fallback_succeed_beyond_the_hint_limit() {
    let mut cluster = TestCluster::new(5);
    cluster.hint_bytes_max = 1;
    (1..=5).for_each(|node| cluster.start(node));
    cluster.advance(SHORT);
    cluster.cut.extend([2, 3]);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.advance(2 * SHORT);
    assert_eq!([1, 4, 5].map(|node| cluster.hint_count(node)), [0, 1, 1]);
    for value in ["bread", "eggs"] {
        let put = cluster.put(1, value, Context::EMPTY);
        cluster.advance(4 * SHORT);
        assert!(cluster.reply(put).unwrap().is_ok(), "{value}");
    }
    assert!(cluster.count_events(|event| matches!(event, Event::HintRefused { .. })) > 0);
    cluster.cut.clear();
    cluster.advance(Duration::from_secs(200));
    assert_eq!([2, 3].map(|home| cluster.disk(home).0.len()), [3, 3]);
    assert_eq!([4, 5].map(|node| cluster.disk(node).0.len()), [0, 0]);
}

#[test]
fn the_cluster_behaves_as_in_the_golden_scripts() {
    let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let mut scripts: Vec<_> = std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    scripts.sort();
    assert!(scripts.len() >= 5, "scripts are missing");
    for script in scripts {
        script::check(&script);
    }
}
