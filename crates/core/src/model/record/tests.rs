use alloc::vec;

use bytes::Bytes;

use super::*;
use crate::model::datatype::{Kind, MergedValue, Op, SetOp, State};
use crate::model::id::StoreId;
use crate::model::version::{Actor, Expiry, Policy, Pruning};

const HOME: NodeId = NodeId(7);

fn actor(sequence: u64) -> Actor {
    Actor {
        node: NodeId(1),
        store: StoreId(1),
        boot: 4,
        sequence,
    }
}

#[test]
fn a_rebuilt_record_contains_only_the_state_of_the_other_homes() {
    let elsewhere = put(1, Context::default(), 1)
        .apply(None)
        .unwrap()
        .0
        .unwrap()
        .siblings;
    let rebuild = |siblings: &Siblings| Update::Rebuild {
        siblings: siblings.clone(),
        policy: Policy::KeepSiblings,
        writer: None,
    };
    let rebuilt = rebuild(&elsewhere).apply(None).unwrap().0.unwrap();
    assert_eq!(
        (&rebuilt.siblings, rebuilt.last_dot, rebuilt.hints.len()),
        (&elsewhere, None, 0)
    );
    assert_eq!(
        rebuild(&Siblings::default()).apply(None).unwrap().0,
        None,
        "no record exists"
    );
    // The record was already rebuilt, and has been written since. A second rebuild does not lose that write.
    let written = put(2, Context::default(), 2)
        .apply(Some(&rebuilt))
        .unwrap()
        .0
        .unwrap();
    assert_eq!(
        rebuild(&elsewhere).apply(Some(&written)).unwrap().0,
        Some(written)
    );
}

fn put(request: u128, context: Context, new_actor: u64) -> Update {
    put_with_earlier_dot(request, context, new_actor, None)
}

fn put_with_earlier_dot(request: u128, context: Context, new_actor: u64, earlier_dot: Option<Dot>) -> Update {
    let write = Write {
        request: RequestId(request),
        context,
        value: Value::Tombstone.into(),
        written_at: WallTime(0),
        expiry: Expiry::NEVER,
        was_forwarded: false,
        expiry_cutoff: None,
        read_counts: None,
        is_exact: false,
        condition: None,
        keeps_expiry: false,
    };
    let policy = Policy::KeepSiblings;
    let new_actor = actor(new_actor);
    Update::Coordinate {
        write: Arc::new(write),
        earlier_dot,
        new_actor,
        continuous_since: 3,
        past_entries_max: 10,
        pruning: Pruning::Always,
        hint_home: None,
        policy,
        flaw: None,
        bytes_max: None,
        kept_ids: None,
        writer: None,
    }
}

fn apply_update(update: &Update, stored: Option<&Record>) -> (Record, Change) {
    let (record, change) = update.apply(stored).unwrap();
    (record.unwrap(), change)
}

#[test]
fn a_record_continues_the_count_of_its_actor() {
    let (first, _) = apply_update(&put(1, Context::EMPTY, 1), None);
    let (_, change) = apply_update(&put(2, first.siblings.context(), 2), Some(&first));
    assert_eq!(
        change.dot,
        Some(Dot {
            actor: actor(1),
            counter: 2
        })
    );
    assert_eq!(change.siblings.versions().len(), 1);
}

#[test]
fn a_record_that_was_created_by_a_merge_starts_a_new_actor() {
    let (first, _) = apply_update(&put(1, Context::EMPTY, 1), None);
    let merge = Update::Merge {
        siblings: first.siblings,
        hint_home: None,
        policy: Policy::KeepSiblings,
        writer: None,
    };
    let (copy, _) = apply_update(&merge, None);
    assert_eq!(copy.last_dot, None);
    let (_, change) = apply_update(&put(2, Context::EMPTY, 2), Some(&copy));
    assert_eq!(
        change.dot,
        Some(Dot {
            actor: actor(2),
            counter: 1
        })
    );
}

#[test]
fn an_actor_from_before_an_unclean_stop_does_not_continue() {
    let (mut record, _) = apply_update(&put(1, Context::EMPTY, 1), None);
    let mut last = record.last_dot.unwrap();
    last.actor.boot = 2;
    record.last_dot = Some(last);
    let (_, change) = apply_update(&put(2, Context::EMPTY, 2), Some(&record));
    assert_eq!(change.dot.unwrap().actor, actor(2));
}

#[test]
fn an_actor_does_not_continue_if_the_client_knows_a_later_dot_of_it() {
    let (record, _) = apply_update(&put(1, Context::EMPTY, 1), None);
    let ahead = Context(
        [Dot {
            actor: actor(1),
            counter: 5,
        }]
        .into_iter()
        .collect(),
    );
    let (_, change) = apply_update(&put(2, ahead, 2), Some(&record));
    assert_eq!(change.dot.unwrap().actor, actor(2));
}

/// A client's context can claim any dot of the next actor. The store still issues only dots that it can read
/// back, and accepts more writes to the key.
#[test]
fn a_forged_context_cannot_make_a_counter_overflow() {
    let claim = |new_actor, counter| {
        Context(
            [Dot {
                actor: actor(new_actor),
                counter,
            }]
            .into_iter()
            .collect(),
        )
    };
    for ahead in [u64::MAX, u64::MAX - 1, Dot::COUNTER_MAX + 1, Dot::COUNTER_MAX] {
        assert_eq!(
            put(1, claim(1, ahead), 1).apply(None),
            Err(UpdateError::Spent),
            "{ahead}"
        );
    }
    let (last, change) = apply_update(&put(1, claim(1, Dot::COUNTER_MAX - 1), 1), None);
    assert_eq!(
        change.dot,
        Some(Dot {
            actor: actor(1),
            counter: Dot::COUNTER_MAX
        })
    );
    let (_, change) = apply_update(&put(2, last.siblings.context(), 2), Some(&last));
    assert_eq!(
        change.dot,
        Some(Dot {
            actor: actor(2),
            counter: 1
        }),
        "the record's actor has no dots left"
    );
}

#[test]
fn a_repeated_request_gets_no_second_dot() {
    let (record, first) = apply_update(&put(1, Context::EMPTY, 1), None);
    let (again, second) = apply_update(&put(1, Context::EMPTY, 2), Some(&record));
    assert_eq!(again, record);
    assert_eq!(second.dot, first.dot);
}

#[test]
fn a_repeated_request_that_was_superseded_gets_a_second_dot_only_if_the_record_was_lost() {
    let (first, change) = apply_update(&put(1, Context::EMPTY, 1), None);
    let earlier_dot = change.dot;
    let (second, _) = apply_update(&put(2, first.siblings.context(), 2), Some(&first));
    let (again, change) = apply_update(
        &put_with_earlier_dot(1, Context::EMPTY, 3, earlier_dot),
        Some(&second),
    );
    assert_eq!((again, change.dot), (second, earlier_dot));
    let (_, change) = apply_update(&put_with_earlier_dot(1, Context::EMPTY, 3, earlier_dot), None);
    assert_eq!(
        change.dot.unwrap().actor,
        actor(3),
        "it must be written, or it would be lost"
    );
}

#[test]
fn a_hint_is_deleted_only_if_the_current_state_was_delivered() {
    let add_hint = |record: &Record| apply_update(&Update::AddHint { home: HOME }, Some(record)).0;
    let delete_hint = |delivered, settled| Update::DeleteHint {
        home: HOME,
        delivered,
        settled,
    };
    let (record, _) = apply_update(&put(1, Context::EMPTY, 1), None);
    let record = add_hint(&record);
    assert_eq!(record.hints, vec![HOME]);
    let delivered = record.siblings.digest();

    let (changed, _) = apply_update(&put(2, Context::EMPTY, 2), Some(&record));
    let (kept, _) = apply_update(
        &delete_hint(delivered, LastHintAction::DropRecord),
        Some(&changed),
    );
    assert_eq!(kept.hints, vec![HOME], "the home lacks the second write");

    let (settled, _) = apply_update(&delete_hint(delivered, LastHintAction::KeepRecord), Some(&record));
    assert_eq!(settled.hints, vec![]);
    assert_eq!(
        delete_hint(delivered, LastHintAction::DropRecord)
            .apply(Some(&record))
            .unwrap()
            .0,
        None
    );
}

#[test]
fn a_record_is_dropped_only_if_the_homes_have_its_state_and_it_has_no_hints() {
    let (record, _) = apply_update(&put(1, Context::EMPTY, 1), None);
    let held = record.siblings.digest();
    let (with_hint, _) = apply_update(&Update::AddHint { home: HOME }, Some(&record));
    assert_eq!(
        Update::Drop { held }.apply(Some(&with_hint)),
        Err(UpdateError::MovedOn)
    );
    let (changed, _) = apply_update(&put(2, Context::EMPTY, 2), Some(&record));
    assert_eq!(
        Update::Drop { held }.apply(Some(&changed)),
        Err(UpdateError::MovedOn)
    );
    assert_eq!(Update::Drop { held }.apply(Some(&record)).unwrap().0, None);
}

#[test]
fn a_hint_follows_the_key_to_its_new_homes() {
    let (record, _) = apply_update(&put(1, Context::EMPTY, 1), None);
    let (with_hint, _) = apply_update(&Update::AddHint { home: HOME }, Some(&record));
    let redirect = |to: &[u64]| Update::Redirect {
        home: HOME,
        to: to.iter().copied().map(NodeId).collect(),
    };
    let (redirected, _) = apply_update(&redirect(&[9, 8]), Some(&with_hint));
    assert_eq!(redirected.hints, vec![NodeId(8), NodeId(9)]);
    assert_eq!(apply_update(&redirect(&[]), Some(&with_hint)).0.hints, vec![]);

    // Each hint is counted once: a home that already has a hint gets no second one, and a deleted hint is not
    // deleted again.
    let (both, _) = apply_update(&Update::AddHint { home: NodeId(8) }, Some(&with_hint));
    let (redirected, change) = apply_update(&redirect(&[9, 8]), Some(&both));
    assert_eq!(redirected.hints, vec![NodeId(8), NodeId(9)]);
    assert_eq!(change.new_hints, [NodeId(9)]);
    assert_eq!(
        redirect(&[9]).apply(Some(&redirected)),
        Err(UpdateError::NotFound)
    );
    let delivered = redirected.siblings.digest();
    let deletion = Update::DeleteHint {
        home: HOME,
        delivered,
        settled: LastHintAction::KeepRecord,
    };
    assert_eq!(deletion.apply(Some(&redirected)), Err(UpdateError::NotFound));
}

#[test]
fn a_missing_record_cannot_get_a_hint() {
    assert_eq!(
        Update::AddHint { home: HOME }.apply(None),
        Err(UpdateError::NotFound)
    );
}

/// The Dynamo paper's truncation. Twelve actors of one store write a key in turn, so the entry of the first
/// is pruned. A merge with a replica that still has the first version creates exactly one false sibling.
#[test]
fn a_pruned_past_can_cause_one_false_sibling() {
    let mut siblings = Siblings::default();
    let mut first = Siblings::default();
    for turn in 1..=12 {
        let merge = Update::Merge {
            siblings: siblings.clone(),
            hint_home: None,
            policy: Policy::KeepSiblings,
            writer: None,
        };
        let (copy, _) = apply_update(&merge, None);
        let write = Write {
            request: RequestId(turn),
            context: siblings.context(),
            value: Value::Data("milk".into()).into(),
            written_at: WallTime(0),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        let new_actor = actor(turn as u64);
        let policy = Policy::KeepSiblings;
        let hint_home = None;
        let put = Update::Coordinate {
            write: Arc::new(write),
            earlier_dot: None,
            new_actor,
            continuous_since: 3,
            past_entries_max: 10,
            pruning: Pruning::Always,
            hint_home,
            policy,
            flaw: None,
            bytes_max: None,
            kept_ids: None,
            writer: None,
        };
        siblings = apply_update(&put, Some(&copy)).1.siblings;
        assert_eq!(siblings.versions().len(), 1);
        assert_eq!(
            siblings.versions()[0].past.entries().len() as u128,
            (turn - 1).min(10)
        );
        if turn == 1 {
            first = siblings.clone();
        }
    }
    assert_eq!(siblings.merge(&first, Policy::KeepSiblings).versions().len(), 2);
}

/// The elements stay removed for any number of coordinators, after a delete as well as after a plain value.
#[test]
fn a_copy_that_missed_a_delete_does_not_restore_elements_of_a_data_type() {
    check_that_elements_stay_deleted_after(Value::Tombstone);
    check_that_elements_stay_deleted_after(Value::Data(Bytes::from_static(b"plain")));
}

fn check_that_elements_stay_deleted_after(last: Value) {
    let mut record = Record::default();
    let mut first = Siblings::default();
    let mut next = 0;
    let mut coordinate = |record: &Record, value: WriteContent, context: Context| {
        next += 1;
        let copy = Record {
            last_dot: None,
            ..record.clone()
        };
        let write = Write {
            request: RequestId(next),
            context,
            value,
            written_at: WallTime(0),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        let put = Update::Coordinate {
            write: Arc::new(write),
            earlier_dot: None,
            new_actor: Actor {
                node: NodeId(next as u64),
                ..actor(1)
            },
            continuous_since: 3,
            past_entries_max: 10,
            pruning: Pruning::Always,
            hint_home: None,
            policy: Policy::KeepSiblings,
            flaw: None,
            bytes_max: None,
            kept_ids: None,
            writer: None,
        };
        apply_update(&put, Some(&copy)).0
    };
    for n in 1..=12u8 {
        let op = Op::Set(SetOp {
            adds: vec![Bytes::copy_from_slice(&[n])],
            removes: vec![],
        });
        let change = WriteContent::Changed(Arc::new(Mutation { op, context: None }));
        record = coordinate(&record, change, Context::EMPTY);
        if n == 1 {
            first = record.siblings.clone();
        }
    }
    record = coordinate(&record, last.into(), record.siblings.context());
    assert_eq!(
        record.siblings.merge(&first, Policy::KeepSiblings),
        record.siblings
    );
    // A new data type under the same key does not restore the old elements either.
    let op = Op::Set(SetOp {
        adds: vec![Bytes::from_static(b"new")],
        removes: vec![],
    });
    let change = WriteContent::Changed(Arc::new(Mutation { op, context: None }));
    record = coordinate(&record, change, Context::EMPTY);
    let merged = record.siblings.merge(&first, Policy::KeepSiblings);
    let Some(State::Set(set)) = MergedValue::of(&merged, Kind::Set)
        .value
        .map(|value| value.state().clone())
    else {
        panic!("a set")
    };
    assert_eq!(set.elements().collect::<Vec<_>>(), ["new"]);
}

/// Each write has a new actor, as after a restart. The second record only merges.
#[test]
fn pasts_stay_short_under_last_write_wins() {
    let mut coordinator = None;
    let mut replica = None;
    for number in 1..=300 {
        let request = RequestId(number.into());
        let written_at = WallTime(number);
        let write = Write {
            request,
            context: Context::EMPTY,
            value: Value::Tombstone.into(),
            written_at,
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        let policy = Policy::LastWriteWins;
        let hint_home = None;
        let put = Update::Coordinate {
            write: Arc::new(write),
            earlier_dot: None,
            new_actor: actor(number),
            continuous_since: u64::MAX,
            past_entries_max: 100,
            pruning: Pruning::Always,
            hint_home,
            policy,
            flaw: None,
            bytes_max: None,
            kept_ids: None,
            writer: None,
        };
        let (record, Change { siblings, .. }) = put.apply(coordinator.as_ref()).unwrap();
        coordinator = record;
        replica = Update::Merge {
            siblings,
            hint_home,
            policy,
            writer: None,
        }
        .apply(replica.as_ref())
        .unwrap()
        .0;
    }
    for record in [coordinator, replica] {
        assert_eq!(record.unwrap().siblings.versions()[0].past.entries().len(), 100);
    }
}
