//! Tests of the limits that [`Update::Coordinate`] sets on siblings and data types.

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use super::*;
use crate::model::datatype::{Field, FieldKind, FieldOp, MapOp, Mutation, Op, Refusal};
use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::record::Write;
use crate::model::time::WallTime;
use crate::model::version::{Actor, Context, Expiry, Policy, Pruning, SIBLINGS_MAX, Siblings, Value};

const LIMIT: u64 = 100;

/// A store with one key, and a client that remembers the context of an earlier read.
#[derive(Default)]
struct Store {
    node: u64,
    record: Record,
    last_read: Context,
    writes: u64,
}

impl Store {
    fn update(&mut self, context: Context, bytes: u8) -> (Update, Update) {
        self.update_with(context, Value::Data(vec![0; bytes.into()].into()).into())
    }

    /// Returns the update without a limit, and with one.
    fn update_with(&mut self, context: Context, value: WriteContent) -> (Update, Update) {
        self.writes += 1;
        let write = Write {
            request: RequestId(u128::from(self.node) << 64 | u128::from(self.writes)),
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
        let coordinate = |bytes_max| Update::Coordinate {
            write: Arc::new(write.clone()),
            earlier_dot: None,
            new_actor: Actor {
                node: NodeId(self.node),
                store: StoreId(1),
                boot: 1,
                sequence: self.writes,
            },
            continuous_since: 1,
            past_entries_max: 1_000,
            pruning: Pruning::Always,
            hint_home: None,
            policy: Policy::KeepSiblings,
            flaw: None,
            bytes_max,
            kept_ids: None,
            writer: None,
        };
        (coordinate(None), coordinate(Some(LIMIT)))
    }

    /// Writes a value with this context, and checks the result against the limit. Returns whether the write
    /// was accepted.
    fn put(&mut self, context: Context, bytes: u8) -> bool {
        let before = self.record.siblings.value_bytes();
        let (coordinate, within) = self.update(context, bytes);
        let without_limit = coordinate
            .apply(Some(&self.record))
            .expect("only the limit on siblings can refuse the write");
        match within.apply(Some(&self.record)) {
            Ok(accepted) => {
                assert_eq!(accepted, without_limit);
                let after = &accepted.1.siblings;
                assert!(after.versions().len() == 1 || after.value_bytes() <= before.max(LIMIT));
                self.record = accepted.0.expect("a write leaves a record");
                true
            }
            Err(refused) => {
                assert_eq!(refused, UpdateError::SiblingsTooLarge { bytes: before });
                let left = &without_limit.1.siblings;
                assert!(left.value_bytes() > LIMIT || left.versions().len() > SIBLINGS_MAX);
                false
            }
        }
    }

    fn merge(&mut self, siblings: &Siblings) {
        let siblings = siblings.clone();
        let hint_home = None;
        let policy = Policy::KeepSiblings;
        let merged = Update::Merge {
            siblings,
            hint_home,
            policy,
            writer: None,
        }
        .apply(Some(&self.record));
        self.record = merged.expect("a merge is never refused").0.expect("a record");
    }
}

cartwheel_laws::laws! {
    /// Runs two coordinators. Each gets writes without a context, writes with an old context, and states from
    /// the other.
    fn only_merges_exceed_the_limit_and_a_write_can_always_replace_all_siblings(
        steps: Vec<(bool, u8, u8)>,
    ) -> bool {
        let mut stores = [Store { node: 1, ..Store::default() }, Store { node: 2, ..Store::default() }];
        for (is_first, action, bytes) in steps {
            let other = stores[usize::from(is_first)].record.siblings.clone();
            let store = &mut stores[usize::from(!is_first)];
            match action % 6 {
                0..=2 => drop(store.put(Context::EMPTY, bytes)),
                3 => drop(store.put(store.last_read.clone(), bytes)),
                4 => store.last_read = store.record.siblings.context(),
                _ => store.merge(&other),
            }
        }
        let [one, two] = stores.each_ref().map(|store| store.record.siblings.clone());
        stores[0].merge(&two);
        let all = one.merge(&two, Policy::KeepSiblings);
        let is_complete = stores[0].record.siblings == all;
        is_complete
            && stores[0].put(all.context(), u8::MAX)
            && stores[0].record.siblings.versions().len() == 1
    }
}

#[test]
fn a_coordinator_limits_the_number_of_siblings_but_merges_all_of_another_one() {
    let mut stores = [
        Store {
            node: 1,
            ..Store::default()
        },
        Store {
            node: 2,
            ..Store::default()
        },
    ];
    for store in &mut stores {
        assert!((0..SIBLINGS_MAX).all(|_| store.put(Context::EMPTY, 0)));
        assert!(!store.put(Context::EMPTY, 0));
    }
    let other = stores[1].record.siblings.clone();
    stores[0].merge(&other);
    assert_eq!(stores[0].record.siblings.versions().len(), 2 * SIBLINGS_MAX);
    let context = stores[0].record.siblings.context();
    assert!(stores[0].put(context, 0), "this write leaves one version");
    assert_eq!(stores[0].record.siblings.versions().len(), 1);
}

/// Returns an operation that `removes` these flags, and then assigns 3,000 registers twice.
fn large_operation(removes: &[&'static str]) -> WriteContent {
    let field = |name: &&'static str| Field {
        name: (*name).into(),
        kind: FieldKind::Flag,
    };
    let names = (0..6_000_u16).map(|n| (n % 3_000).to_be_bytes().to_vec().into());
    let op = Op::Map(MapOp {
        removes: removes.iter().map(field).collect(),
        updates: names.map(|name| (name, FieldOp::Register("".into()))).collect(),
    });
    WriteContent::Changed(Arc::new(Mutation { op, context: None }))
}

#[test]
fn an_operation_that_cannot_fit_is_refused_before_it_is_applied() {
    // Applying the operation would fail on its remove.
    let (_, limited) = Store::default().update_with(Context::EMPTY, large_operation(&["missing"]));
    let refusal = Refusal::TooLarge {
        bytes: 3_000 * 450,
        max: LIMIT,
    };
    assert_eq!(limited.apply(None).err(), Some(UpdateError::Mutation(refusal)));
}

#[test]
fn a_large_operation_may_rewrite_a_value_that_is_already_beyond_the_limit() {
    let mut store = Store::default();
    let (unlimited, retry) = store.update_with(Context::EMPTY, large_operation(&[]));
    let (stored, _) = unlimited.apply(None).unwrap();
    assert!(retry.apply(stored.as_ref()).is_ok());

    let (_, next) = store.update_with(Context::EMPTY, large_operation(&[]));
    assert!(next.apply(stored.as_ref()).is_ok());
}
