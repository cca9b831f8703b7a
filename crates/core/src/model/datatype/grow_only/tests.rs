use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;

use crate::model::datatype::{
    DataType, Difference, Hll, Kind, MergedValue, Mutation, Op, PRECISION_DEFAULT, Refusal, State,
};
use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::limits::KeptIds;
use crate::model::record::{Record, Update, UpdateError, Write, WriteContent};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Context, Dot, Expiry, Policy, Pruning, Siblings, Value, Version};

const KINDS: [Kind; 2] = [Kind::GSet, Kind::Hll];
const STORES: usize = 3;
const MILK: u32 = 1;
const TEA: u32 = 2;

struct Stores {
    kind: Kind,
    precision: u8,
    records: [Record; STORES],
    second: u64,
    is_in_outage: bool,
    requests: u64,
}

impl Stores {
    fn new(kind: Kind) -> Self {
        Self {
            kind,
            precision: PRECISION_DEFAULT,
            records: Default::default(),
            second: 1_000,
            is_in_outage: false,
            requests: 0,
        }
    }

    fn write(&mut self, store: usize, value: WriteContent, context: Context) -> Result<Dot, UpdateError> {
        self.requests += 1;
        let write = Write {
            request: RequestId(self.requests.into()),
            context,
            value,
            written_at: WallTime(self.second * 1_000_000),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: true,
            condition: None,
            keeps_expiry: false,
        };
        let update = Update::Coordinate {
            write: Arc::new(write),
            earlier_dot: None,
            new_actor: Actor {
                node: NodeId(store as u64 + 1),
                store: StoreId(1),
                boot: 1,
                sequence: self.requests,
            },
            continuous_since: 1,
            past_entries_max: u32::MAX,
            hint_home: None,
            policy: Policy::KeepSiblings,
            flaw: None,
            bytes_max: None,
            kept_ids: self.is_in_outage.then_some(KeptIds::UpTo(1)),
            pruning: Pruning::Always,
            writer: None,
        };
        let (record, change) = update.apply(Some(&self.records[store]))?;
        self.records[store] = record.unwrap();
        Ok(change.dot.unwrap())
    }

    fn add(&mut self, store: usize, numbers: impl IntoIterator<Item = u32>) -> Dot {
        let adds = numbers.into_iter().map(element).collect();
        let op = match self.kind {
            Kind::GSet => Op::GSet(adds),
            _ => Op::Hll {
                precision: self.precision,
                adds,
            },
        };
        let mutation = Arc::new(Mutation { op, context: None });
        self.write(store, WriteContent::Changed(mutation), Context::EMPTY)
            .unwrap()
    }

    /// Adds each of `numbers` a second after the last.
    fn add_slowly(&mut self, store: usize, numbers: Range<u32>) {
        for number in numbers {
            self.second += 1;
            self.add(store, [number]);
        }
    }

    fn read(&self, store: usize) -> Context {
        self.records[store].siblings.context()
    }

    fn delete(&mut self, store: usize, context: Context) -> Result<Dot, UpdateError> {
        self.write(store, Value::Tombstone.into(), context)
    }

    fn send(&mut self, from: usize, to: usize) {
        let sent = self.records[from].siblings.clone();
        let held = &mut self.records[to].siblings;
        *held = held.merge(&sent, Policy::KeepSiblings);
    }

    /// Drops what release 0.1.5 drops.
    fn strip(&mut self, store: usize) {
        let strip = |version: &Version| match &version.value {
            Value::DataType(value) => Version {
                value: Value::DataType(Arc::new(stripped(value))),
                ..version.clone()
            },
            _ => version.clone(),
        };
        let held = &mut self.records[store].siblings;
        *held = Siblings::from_versions(held.versions().iter().map(strip).collect());
    }

    fn value(&self, store: usize) -> DataType {
        let merged = MergedValue::of(&self.records[store].siblings, self.kind).value;
        merged.map_or_else(|| DataType::new(self.kind), Arc::unwrap_or_clone)
    }

    fn merged(&mut self) -> DataType {
        (1..STORES).for_each(|from| self.send(from, 0));
        self.value(0)
    }

    /// Returns a value with only `numbers`.
    fn expected(&self, numbers: impl IntoIterator<Item = u32>) -> DataType {
        let mut fresh = Self {
            precision: self.precision,
            ..Self::new(self.kind)
        };
        fresh.add(0, numbers);
        fresh.value(0)
    }

    #[track_caller]
    fn assert_holds(&mut self, numbers: impl IntoIterator<Item = u32>) {
        assert_eq!(content(&self.merged()), content(&self.expected(numbers)));
    }
}

fn element(number: u32) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

fn stripped(value: &DataType) -> DataType {
    value.with_state(content(value))
}

fn content(value: &DataType) -> State {
    match value.to_state().into_owned() {
        State::GSet(set) => State::GSet(set.elements().cloned().collect()),
        State::Hll(hll) => State::Hll(hll.with_recent_adds(None)),
        other => other,
    }
}

fn listed_adds(value: &DataType) -> usize {
    let State::Hll(hll) = value.state() else {
        panic!("a HyperLogLog")
    };
    let recent = Hll::recent_adds(hll).unwrap();
    recent.by_actor.values().map(Vec::len).sum()
}

#[test]
fn a_delete_leaves_exactly_the_concurrent_adds() {
    for kind in KINDS {
        for added in [TEA, MILK] {
            let mut stores = Stores::new(kind);
            stores.add(0, [MILK, 7]);
            stores.send(0, 1);
            stores.delete(1, stores.read(1)).unwrap();
            stores.add(0, [added]);
            stores.assert_holds([added]);
        }
    }
}

#[test]
fn a_delete_is_exact_after_a_long_partition() {
    for kind in KINDS {
        let mut stores = Stores::new(kind);
        stores.add_slowly(0, 0..20);
        stores.send(0, 1);

        stores.is_in_outage = true;
        stores.delete(1, stores.read(1)).unwrap();
        stores.add_slowly(0, 15..40);
        // The side with the delete goes on to forget adds that the delete has not seen.
        stores.is_in_outage = false;
        stores.add_slowly(1, 40..60);
        stores.assert_holds(15..60);
    }
}

#[test]
fn a_hyperloglog_refuses_a_delete_well_before_it_forgets_an_add_that_the_delete_lacks() {
    let mut stores = Stores::new(Kind::Hll);
    stores.add_slowly(0, 0..10);
    let context = stores.read(0);

    let mut next = 10;
    let mut last_accepted = Record::default();
    loop {
        stores.records[1].siblings = stores.records[0].siblings.clone();
        match stores.delete(1, context.clone()) {
            Ok(_) => last_accepted = stores.records[1].clone(),
            Err(error) => break assert_eq!(error, UpdateError::Mutation(Refusal::Changed)),
        }
        stores.add_slowly(0, next..next + 1);
        next += 1;
    }
    assert!(next > 13, "a context stays valid for some seconds");
    assert!(stores.delete(1, Context::EMPTY).is_ok(), "this removes nothing");

    stores.add_slowly(0, next..next + 2);
    stores.records[1] = last_accepted;
    stores.assert_holds(10..next + 2);
}

#[test]
fn a_delete_removes_the_old_content_of_a_hyperloglog_that_was_merged_with_a_restored_one() {
    let mut stores = Stores::new(Kind::Hll);
    stores.add_slowly(0, 0..20);
    let dot = stores.add(1, 100..120);
    let old = stores.value(0);
    let mut restored = stores.value(1);
    restored.rewrite(Dot { counter: 2, ..dot });

    let mut merged = old.merge(&restored);
    merged.delete(old.clock());
    let registers = |value: &DataType| match value.state() {
        State::Hll(hll) => hll.registers().to_vec(),
        _ => panic!("a HyperLogLog"),
    };
    assert!(registers(&merged) == registers(&stores.value(1)));
}

#[test]
fn a_hyperloglog_lists_few_adds() {
    let mut stores = Stores::new(Kind::Hll);
    stores.add_slowly(0, 0..50);
    assert!(listed_adds(&stores.value(0)) <= 9);

    stores.precision = 4;
    stores.is_in_outage = true;
    stores.add_slowly(0, 0..2_000);
    assert!(listed_adds(&stores.value(0)) <= 5 * 16);
}

#[test]
fn a_value_from_release_0_1_5_is_deleted_exactly() {
    for kind in KINDS {
        let mut stores = Stores::new(kind);
        stores.add(0, [MILK]);
        stores.strip(0);
        let context = stores.read(0);
        stores.add(0, [TEA]);
        stores.delete(0, context).unwrap();
        stores.assert_holds([TEA]);
    }
}

#[test]
fn a_large_set_has_the_deltas_of_release_0_1_5_and_keeps_only_dots_that_are_complete() {
    let mut stores = Stores::new(Kind::GSet);
    stores.add(0, 0..1_000);
    let base = stores.value(0);
    stores.add(0, [MILK, 1_000]);
    let value = stores.value(0);
    assert!(base.is_large() && value != stripped(&value));

    let new = value.difference_from(&base).unwrap();
    assert_eq!(new.changed.elements().count(), 2);
    assert!(base.with_difference(&new).as_ref() == Some(&value));

    let old: Difference = stripped(&value).difference_from(&stripped(&base)).unwrap();
    assert_eq!(
        [new.base_digest, new.result_digest],
        [old.base_digest, old.result_digest]
    );
    assert!(base.with_difference(&old) == Some(stripped(&value)));
    assert!(stripped(&base).with_difference(&new) == Some(stripped(&value)));
}

/// The store that acts, its action, and an argument.
type Step = (u8, u8, u8);

/// Returns the stores after `steps`, and the elements of the adds that no delete has seen.
fn run(mut stores: Stores, steps: &[Step], strips: bool) -> (Stores, BTreeSet<u32>) {
    stores.precision = 4;
    let mut adds = Vec::new();
    let mut contexts = alloc::vec![Context::EMPTY];
    for &(store, action, n) in steps.iter().take(60) {
        let store = usize::from(store) % STORES;
        stores.second += 2;
        match action % 8 {
            0..=2 => stores.send(usize::from(n) % STORES, store),
            3 => {
                let context = &contexts[contexts.len().saturating_sub(1 + usize::from(n % 6))];
                if stores.delete(store, context.clone()).is_ok() {
                    adds.retain(|(dot, _)| !context.0.contains(*dot));
                }
            }
            4 if strips => stores.strip(store),
            _ => adds.push((stores.add(store, [u32::from(n % 16)]), u32::from(n % 16))),
        }
        contexts.push(stores.read(store));
    }
    (stores, adds.into_iter().map(|(_, number)| number).collect())
}

cartwheel_laws::laws! {
    fn during_an_outage_exactly_the_unseen_adds_remain(is_set: bool, steps: Vec<Step>) -> bool {
        let stores = Stores { is_in_outage: true, ..Stores::new(KINDS[usize::from(is_set)]) };
        let (mut stores, unseen) = run(stores, &steps, false);
        // An add of nothing gives an empty HyperLogLog its precision.
        stores.add(0, []);
        content(&stores.merged()) == content(&stores.expected(unseen))
    }

    fn no_unseen_add_is_lost_whatever_is_forgotten_or_dropped(is_set: bool, steps: Vec<Step>) -> bool {
        let (mut stores, unseen) = run(Stores::new(KINDS[usize::from(is_set)]), &steps, true);
        stores.add(0, []);
        let before = stores.merged();
        stores.add(0, unseen);
        content(&stores.value(0)) == content(&before)
    }
}
