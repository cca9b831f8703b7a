use alloc::vec;

use bytes::Bytes;

use super::*;
use crate::model::datatype::{
    Field, FieldKind, FieldOp, FieldValue, FlagOp, MapOp, MergedValue, Mutation, Op, SetOp, State,
};
use crate::model::id::{NodeId, StoreId};
use crate::model::limits::KeptIds;
use crate::model::record::{Record, Update, Write, WriteContent};
use crate::model::version::{Actor, Expiry, Pruning, VersionVector};

const POLICIES: [Policy; 3] = [Policy::KeepSiblings, Policy::OneValue, Policy::LastWriteWins];
/// The request that is retried.
const RETRIED: u128 = 7;

/// Writes to replicas of one key, a microsecond apart.
struct Key {
    policy: Policy,
    now: u64,
}

impl Key {
    fn new(policy: Policy) -> Self {
        Self { policy, now: 0 }
    }

    /// Returns `state` after a node that has never written the key coordinates a write.
    fn write(&mut self, state: &Siblings, request: u128, context: Context, value: WriteContent) -> Siblings {
        self.now += 1;
        let update = Update::Coordinate {
            write: Arc::new(Write {
                request: RequestId(request),
                context,
                value,
                written_at: WallTime(self.now),
                expiry: Expiry::NEVER,
                was_forwarded: false,
                expiry_cutoff: None,
                is_exact: false,
                condition: None,
                keeps_expiry: false,
                read_counts: None,
            }),
            earlier_dot: None,
            new_actor: Actor {
                node: NodeId(self.now),
                store: StoreId(1),
                boot: 1,
                sequence: 1,
            },
            continuous_since: 1,
            past_entries_max: 256,
            hint_home: None,
            policy: self.policy,
            flaw: None,
            bytes_max: None,
            kept_ids: Some(KeptIds::Logged(None)),
            pruning: Pruning::Always,
            writer: None,
        };
        let record = Record {
            siblings: state.clone(),
            ..Record::default()
        };
        update.apply(Some(&record)).unwrap().1.siblings
    }

    fn attempt(&mut self, state: &Siblings, number: u32, value: WriteContent) -> Siblings {
        let context = Context::EMPTY.with_attempt(RequestId(RETRIED), number);
        self.write(state, RETRIED, context, value)
    }

    fn replace(&mut self, state: &Siblings, value: WriteContent) -> Siblings {
        self.write(state, 100 + u128::from(self.now), state.context(), value)
    }

    /// Returns the state after the first attempt of `value` and a delete.
    fn deleted(&mut self, value: WriteContent) -> Siblings {
        let first = self.attempt(&nothing(), 0, value);
        self.replace(&first, Value::Tombstone.into())
    }

    fn merge(&self, one: &Siblings, other: &Siblings) -> Siblings {
        let merged = one.merge(other, self.policy);
        assert!(merged.is_same_set(&other.merge(one, self.policy)));
        merged
    }

    fn shows(&self, state: &Siblings, text: &'static str) -> bool {
        let shown = state.visible(self.policy);
        shown
            .versions()
            .iter()
            .any(|version| version.value == Value::Data(text.into()))
    }
}

fn nothing() -> Siblings {
    Siblings::default()
}

fn put(text: &'static str) -> WriteContent {
    Value::Data(text.into()).into()
}

fn change(op: Op) -> WriteContent {
    WriteContent::Changed(Arc::new(Mutation { op, context: None }))
}

fn set(adds: &[&'static str], removes: &[&'static str]) -> SetOp {
    SetOp {
        adds: adds.iter().map(|&text| text.into()).collect(),
        removes: removes.iter().map(|&text| text.into()).collect(),
    }
}

fn update_field(op: FieldOp) -> Op {
    Op::Map(MapOp {
        removes: vec![],
        updates: vec![("field".into(), op)],
    })
}

/// Returns the elements of a set, or the names of a map's fields other than disabled flags.
fn content(state: &Siblings) -> Vec<Bytes> {
    match MergedValue::of_any(state).unwrap().state() {
        State::Set(set) => set.elements().cloned().collect(),
        State::Map(map) => {
            let is_off = |value: &FieldValue| matches!(value, FieldValue::Flag(flag) if !flag.is_on());
            let fields = map.0.iter().filter(|(_, entry)| !is_off(&entry.value));
            fields.map(|(field, _)| field.name.clone()).collect()
        }
        state => panic!("no test reads {state:?}"),
    }
}

#[test]
fn a_retry_stores_nothing_where_its_first_attempt_was_deleted() {
    for policy in POLICIES {
        let mut key = Key::new(policy);
        let deleted = key.deleted(put("milk"));
        for number in 0..4 {
            assert_eq!(key.attempt(&deleted, number, put("milk")), deleted, "{policy:?}");
        }
    }
}

#[test]
fn a_retry_on_a_node_that_has_missed_the_replacement_is_withdrawn_even_by_nodes_without_receipts() {
    for policy in POLICIES {
        let mut key = Key::new(policy);
        let first = key.attempt(&nothing(), 0, put("milk"));
        let replaced = key.replace(&first, put("tea"));
        for (held, number) in [(nothing(), 0), (nothing(), 1), (first, 2)] {
            let retried = key.attempt(&held, number, put("milk"));
            let merged = key.merge(&retried, &replaced);
            assert!(
                key.shows(&merged, "tea") && !key.shows(&merged, "milk"),
                "{policy:?}"
            );
            assert!(key.merge(&merged, &retried).is_same_set(&merged), "{policy:?}");

            let without_receipts = merged.map(|version| Version {
                past: version.past.clone().with_receipts(Receipts::NONE),
                ..version.clone()
            });
            // Under last-write-wins, such a node lets the retry win.
            let is_kept = key.merge(&without_receipts, &retried).is_same_set(&merged);
            assert_eq!(is_kept, policy != Policy::LastWriteWins, "{policy:?}");
        }
    }
}

#[test]
fn a_retry_that_has_displaced_a_later_write_keeps_the_key_from_looking_deleted() {
    for policy in [Policy::OneValue, Policy::LastWriteWins] {
        let mut key = Key::new(policy);
        let deleted = key.deleted(put("milk"));
        let later = key.write(&nothing(), 8, Context::EMPTY, put("tea"));
        let retried = key.attempt(&later, 1, put("milk"));
        assert!(key.shows(&key.merge(&retried, &deleted), "milk"), "{policy:?}");
    }
}

#[test]
fn a_late_first_attempt_that_has_overwritten_its_successor_leaves_a_value() {
    let mut key = Key::new(Policy::OneValue);
    let retried = key.attempt(&nothing(), 1, put("milk"));
    let replaced = key.replace(&retried, put("tea"));
    // One copy of a version can remember more than another.
    let forgetful = replaced.map(|version| Version {
        past: version.past.actor_entries().iter().copied().collect(),
        ..version.clone()
    });

    let late = key.attempt(&forgetful, 0, put("milk"));
    assert!(key.merge(&late, &replaced).is_found());
}

#[test]
fn a_reused_id_is_stored_with_another_value_or_by_a_client_that_has_seen_the_delete() {
    for policy in POLICIES {
        let mut key = Key::new(policy);
        let deleted = key.deleted(put("milk"));
        let later = key.replace(&deleted, Value::Tombstone.into());
        for (text, context) in [("tea", Context::EMPTY), ("milk", deleted.context())] {
            for held in [&nothing(), &deleted] {
                let written = key.write(held, RETRIED, context.clone(), put(text));
                assert!(key.shows(&key.merge(&written, &later), text), "{policy:?}");
            }
        }
    }
}

#[test]
fn an_undeleted_value_is_no_retry_even_without_its_receipts() {
    let mut key = Key::new(Policy::KeepSiblings);
    let exported = key.attempt(&nothing(), 0, put("milk"));
    let deleted = key.replace(&exported, Value::Tombstone.into());
    let restored = exported.undeleted(&deleted.context()).map(|version| Version {
        past: VersionVector::EMPTY,
        ..version.clone()
    });
    assert!(key.shows(&key.merge(&restored, &deleted), "milk"));
}

#[test]
fn a_key_remembers_exactly_its_latest_writes() {
    let mut key = Key::new(Policy::KeepSiblings);
    let mut state = key.attempt(&nothing(), 0, put("milk"));
    for writes in 1..=RECEIPTS_MAX + 1 {
        state = key.replace(&state, put("tea"));
        assert_eq!(
            state.versions()[0].past.receipts().as_slice().len(),
            writes.min(RECEIPTS_MAX)
        );
        let retried = key.attempt(&state, 1, put("milk"));
        assert_eq!(key.shows(&retried, "milk"), writes > RECEIPTS_MAX);
    }
}

#[test]
fn a_retried_update_does_not_outlive_the_delete_of_its_key() {
    let ops = [
        Op::Counter(1),
        Op::Set(set(&["milk"], &[])),
        Op::GSet(vec!["milk".into()]),
        update_field(FieldOp::Counter(1)),
    ];
    for op in ops {
        let mut key = Key::new(Policy::KeepSiblings);
        let deleted = key.deleted(change(op.clone()));
        for (held, number) in [(&deleted, 1), (&deleted, 2), (&nothing(), 1)] {
            let retried = key.attempt(held, number, change(op.clone()));
            assert!(!key.merge(&retried, &deleted).is_found(), "{op:?}");
        }
    }
}

#[test]
fn a_delete_removes_a_retried_add_that_another_has_built_on() {
    let mut key = Key::new(Policy::KeepSiblings);
    let add = |element| change(Op::Set(set(&[element], &[])));
    let deleted = key.deleted(add("milk"));
    let retried = key.attempt(&nothing(), 1, add("milk"));
    let built_on = key.write(&retried, 8, Context::EMPTY, add("tea"));

    assert_eq!(content(&key.merge(&built_on, &deleted)), ["tea"]);
}

#[test]
fn a_retried_update_restores_no_element_field_or_flag() {
    let remove_field = |kind| {
        Op::Map(MapOp {
            removes: vec![Field {
                name: "field".into(),
                kind,
            }],
            updates: vec![],
        })
    };
    let pairs = [
        (Op::Set(set(&["milk", "tea"], &[])), Op::Set(set(&[], &["milk"]))),
        (
            update_field(FieldOp::Counter(1)),
            remove_field(FieldKind::Counter),
        ),
        (
            update_field(FieldOp::Register("milk".into())),
            remove_field(FieldKind::Register),
        ),
        (
            update_field(FieldOp::Flag(FlagOp::Enable)),
            update_field(FieldOp::Flag(FlagOp::Disable)),
        ),
    ];
    for (op, removal) in pairs {
        let mut key = Key::new(Policy::KeepSiblings);
        let first = key.attempt(&nothing(), 0, change(op.clone()));
        let removed = key.write(&first, 8, Context::EMPTY, change(removal));
        assert_eq!(key.attempt(&removed, 1, change(op.clone())), removed, "{op:?}");

        let renewed = key.attempt(&removed, 2, change(op.clone()));
        assert_ne!(renewed, removed, "it must supersede attempt 1");
        assert_eq!(content(&renewed), content(&removed), "{op:?}");
    }
}

cartwheel_laws::laws! {
    fn receipts_join_in_any_order_and_keep_the_latest(lists: Vec<Vec<(u8, u8)>>) -> bool {
        let receipt = |&(time, write): &(u8, u8)| Receipt {
            written_at: WallTime(time.into()),
            write: WriteHash((write % 16).into()),
        };
        let mut joined = Receipts::NONE;
        for list in lists.iter().rev() {
            joined.join(&list.iter().map(receipt).collect());
        }

        let all = || lists.iter().flatten().map(receipt);
        joined == all().collect() && joined.iter().next() == all().max() && joined.as_slice().len() <= RECEIPTS_MAX
    }
}
