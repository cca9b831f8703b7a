//! Property tests that run random histories on three stores that occasionally exchange their states.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;
use quickcheck::TestResult;

use super::{
    DataType, Field, FieldKind, FieldOp, FieldValue, FlagOp, Kind, MapOp, MergedValue, Mutation, Op, SetOp,
    State,
};
use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::record::{Record, Update, Write, WriteContent};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Context, Dot, Expiry, Policy, Pruning, Value, VersionVector};

const STORES: usize = 3;
/// The number of distinct requests in the counter test, small enough for counters to remember all of them.
const REQUESTS: u8 = 24;

struct World {
    records: [Record; STORES],
    /// All contexts that a client could have read so far.
    contexts: Vec<Context>,
    minted: u64,
    requests: u64,
    past_entries_max: u32,
}

impl Default for World {
    /// Limits causal histories to a few entries, so that superseded versions reappear as false siblings.
    fn default() -> Self {
        let records = Default::default();
        Self {
            records,
            contexts: Vec::new(),
            minted: 0,
            requests: 0,
            past_entries_max: 4,
        }
    }
}

impl World {
    fn coordinate(
        &mut self,
        store: usize,
        request: RequestId,
        value: WriteContent,
        context: Context,
    ) -> Option<Dot> {
        self.minted += 1;
        let new_actor = Actor {
            node: NodeId(store as u64 + 1),
            store: StoreId(store as u64),
            boot: 1,
            sequence: self.minted,
        };
        let update = Update::Coordinate {
            write: Arc::new(Write {
                request,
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
            }),
            earlier_dot: None,
            new_actor,
            continuous_since: 1,
            past_entries_max: self.past_entries_max,
            pruning: Pruning::Always,
            hint_home: None,
            policy: Policy::KeepSiblings,
            flaw: None,
            bytes_max: None,
            kept_ids: None,
            writer: None,
        };
        let (record, change) = update.apply(Some(&self.records[store])).ok()?;
        self.records[store] = record.unwrap();
        self.contexts.push(self.records[store].siblings.context());
        change.dot
    }

    fn change(&mut self, store: usize, op: Op, context: Option<Context>) -> Option<Dot> {
        self.requests += 1;
        let request = RequestId(u128::from(self.requests) << 64);
        self.coordinate(
            store,
            request,
            WriteContent::Changed(Arc::new(Mutation { op, context })),
            Context::EMPTY,
        )
    }

    fn send(&mut self, from: usize, to: usize) {
        let siblings = self.records[from].siblings.clone();
        let update = Update::Merge {
            siblings,
            hint_home: None,
            policy: Policy::KeepSiblings,
            writer: None,
        };
        let (record, _) = update.apply(Some(&self.records[to])).unwrap();
        self.records[to] = record.unwrap();
    }

    fn value(&self, store: usize, kind: Kind) -> DataType {
        let held = MergedValue::of(&self.records[store].siblings, kind).value;
        held.map_or_else(|| DataType::new(kind), |value| (*value).clone())
    }

    /// Exchanges states between all stores until they agree, and returns the agreed value.
    fn converge(&mut self, kind: Kind) -> DataType {
        for _ in 0..2 {
            for from in 0..STORES {
                (0..STORES).for_each(|to| self.send(from, to));
            }
        }
        let values: Vec<DataType> = (0..STORES).map(|store| self.value(store, kind)).collect();
        assert_eq!(values[0], values[1]);
        assert_eq!(values[1], values[2]);
        values[0].clone()
    }

    fn context(&self, n: u8) -> Option<Context> {
        let store = usize::from(n).checked_rem(self.contexts.len())?;
        Some(self.contexts[store].clone())
    }
}

fn element(n: u8) -> Bytes {
    Bytes::from(vec![b'a' + n % 3])
}

fn field(n: u8) -> (Bytes, FieldOp) {
    let op = match n % 7 {
        0 => FieldOp::Counter(i64::from(n)),
        1 => FieldOp::Register(element(n / 7)),
        2 => FieldOp::Flag(FlagOp::Enable),
        3 => FieldOp::Flag(FlagOp::Disable),
        4 => FieldOp::Set(SetOp {
            adds: vec![element(n / 7)],
            removes: vec![],
        }),
        5 => FieldOp::Set(SetOp {
            adds: vec![],
            removes: vec![element(n / 7)],
        }),
        _ => FieldOp::Map(MapOp {
            removes: vec![],
            updates: vec![field(n / 7)],
        }),
    };
    (element(n / 3), op)
}

fn op(kind: Kind, n: u8) -> Op {
    match kind {
        Kind::Counter => Op::Counter(i64::from(n) - 100),
        Kind::Set if n.is_multiple_of(2) => Op::Set(SetOp {
            adds: vec![element(n / 2)],
            removes: vec![],
        }),
        Kind::Set => Op::Set(SetOp {
            adds: vec![],
            removes: vec![element(n / 2)],
        }),
        Kind::Map if n.is_multiple_of(4) => {
            let (name, op) = field(n / 4);
            Op::Map(MapOp {
                removes: vec![Field {
                    name,
                    kind: op.kind(),
                }],
                updates: vec![],
            })
        }
        Kind::Map => Op::Map(MapOp {
            removes: vec![],
            updates: vec![field(n)],
        }),
        Kind::Hll => Op::Hll {
            precision: 4 + n % 3,
            adds: vec![element(n)],
        },
        Kind::GSet => Op::GSet(vec![element(n)]),
    }
}

const KINDS: [Kind; 5] = [Kind::Counter, Kind::Set, Kind::Map, Kind::Hll, Kind::GSet];

/// The index of a store, the action to take there, and its argument.
type Step = (u8, u8, u8);

fn run(kind: Kind, steps: &[Step]) -> World {
    let mut world = World::default();
    for &(store, action, n) in steps {
        let store = usize::from(store) % STORES;
        match action % 8 {
            0 | 1 => world.send(usize::from(n) % STORES, store),
            2 => {
                let context = world.context(n);
                world.change(store, op(kind, action), context);
            }
            3 if n < 40 => {
                let context = world.records[store].siblings.context();
                world.coordinate(store, RequestId(n.into()), Value::Tombstone.into(), context);
            }
            _ => _ = world.change(store, op(kind, n), None),
        }
    }
    world
}

cartwheel_laws::laws! {
    fn merging_is_commutative_associative_and_idempotent(kind: u8, steps: Vec<Step>) -> bool {
        let kind = KINDS[usize::from(kind) % KINDS.len()];
        let world = run(kind, &steps);
        let [a, b, c] = [0, 1, 2].map(|store| world.value(store, kind));
        a.merge(&b) == b.merge(&a)
            && a.merge(&b).merge(&c) == a.merge(&b.merge(&c))
            && a.merge(&a) == a
            && a.merge(&b).merge(&a) == a.merge(&b)
    }

    fn an_operation_writes_at_most_the_size_of_its_result(fields: Vec<u8>, elements: Vec<u8>) -> bool {
        let adds = Vec::from_iter(elements.into_iter().map(element));
        let map = MapOp { removes: vec![], updates: fields.into_iter().map(field).collect() };
        let set = SetOp { adds: adds.clone(), removes: vec![] };
        [Op::GSet(adds), Op::Set(set), Op::Map(map)].into_iter().all(|op| {
            let mut world = World::default();
            let (bytes, kind) = (op.written_bytes(), op.kind());
            // An operation that removes what is missing is rejected.
            world.change(0, op, None).is_none() || bytes <= world.value(0, kind).size_bytes()
        })
    }

    fn stores_agree_after_they_have_exchanged_their_states(kind: u8, steps: Vec<Step>) -> bool {
        let kind = KINDS[usize::from(kind) % KINDS.len()];
        let mut world = run(kind, &steps);
        let agreed = world.converge(kind);
        // All dots that any client had seen have arrived.
        agreed.deferred().is_empty()
    }

    fn a_change_replaces_all_siblings_but_deletes(kind: u8, steps: Vec<Step>) -> bool {
        let kind = KINDS[usize::from(kind) % KINDS.len()];
        let mut world = run(kind, &steps);
        let before = world.converge(kind);
        let is_accepted = world.change(0, op(kind, 6), None).is_some();
        let after = world.value(0, kind);
        let values =
            world.records[0].siblings.versions().iter().filter(|version| version.value != Value::Tombstone);
        !is_accepted || (values.count() == 1 && after.clock().covers(before.clock()))
    }

    /// Holds after any number of retries at any store.
    fn a_request_counts_once(steps: Vec<Step>) -> bool {
        let mut world = World::default();
        let mut counted = BTreeMap::new();
        for (store, action, n) in steps {
            let store = usize::from(store) % STORES;
            if action % 4 == 0 {
                world.send(usize::from(n) % STORES, store);
                continue;
            }
            let request = n % REQUESTS;
            let amount = i64::from(request) * 7 - 50;
            let mutation = Mutation { op: Op::Counter(amount), context: None };
            world.coordinate(
                store,
                RequestId(request.into()),
                WriteContent::Changed(Arc::new(mutation)),
                Context::EMPTY,
            );
            counted.insert(request, i128::from(amount));
        }
        let State::Counter(counter) = world.converge(Kind::Counter).state().clone() else { return false };
        // At its next change, each store subtracts the requests that another store has also counted.
        let sum = counted.values().sum::<i128>();
        let before = counter.value();
        for store in 0..STORES {
            world.change(store, Op::Counter(1), None);
        }
        let State::Counter(counter) = world.converge(Kind::Counter).state().clone() else { return false };
        before == sum && counter.value() == sum + 3
    }

    /// An element exists if at least one of its adds was not observed by any remove.
    fn an_add_survives_if_no_remove_knew_it(steps: Vec<Step>) -> TestResult {
        let mut world = World::default();
        let mut adds: Vec<(Bytes, Dot)> = Vec::new();
        let mut removes: Vec<(Bytes, VersionVector)> = Vec::new();
        for (store, action, n) in steps {
            let store = usize::from(store) % STORES;
            match action % 4 {
                0 => world.send(usize::from(n) % STORES, store),
                1 | 2 => {
                    let op = Op::Set(SetOp { adds: vec![element(n)], removes: vec![] });
                    let Some(dot) = world.change(store, op, None) else { return TestResult::failed() };
                    adds.push((element(n), dot));
                }
                _ => {
                    let context = if action & 4 == 0 { None } else { world.context(n) };
                    let seen =
                        context.clone().unwrap_or(Context(world.value(store, Kind::Set).clock().clone())).0;
                    let op = Op::Set(SetOp { adds: vec![], removes: vec![element(action / 8)] });
                    if world.change(store, op, context).is_some() {
                        removes.push((element(action / 8), seen));
                    }
                }
            }
        }
        let survives = |(element, dot): &&(Bytes, Dot)| {
            !removes.iter().any(|(removed, seen)| removed == element && seen.contains(*dot))
        };
        let expected: BTreeSet<Bytes> =
            adds.iter().filter(survives).map(|(element, _)| element.clone()).collect();
        let State::Set(set) = world.converge(Kind::Set).state().clone() else { return TestResult::failed() };
        TestResult::from_bool(set.elements().cloned().collect::<BTreeSet<_>>() == expected)
    }

    /// A remove is not deferred if the store has everything that its client had seen, whatever plain siblings
    /// exist.
    fn a_remove_with_the_context_of_the_same_store_is_not_deferred(kind: bool, steps: Vec<Step>) -> bool {
        let kind = if kind { Kind::Set } else { Kind::Map };
        let mut world = World { past_entries_max: 100, ..World::default() };
        for (store, action, n) in steps {
            let store = usize::from(store) % STORES;
            match action % 4 {
                0 => world.send(usize::from(n) % STORES, store),
                1 => {
                    let request = RequestId(world.minted.into());
                    world.coordinate(store, request, Value::Data(element(n)).into(), Context::EMPTY);
                }
                2 => _ = world.change(store, op(kind, n), None),
                _ => {
                    let context = world.records[store].siblings.context();
                    world.change(store, op(kind, n), Some(context));
                }
            }
        }
        (0..STORES).all(|store| world.value(store, kind).deferred().is_empty())
    }

    /// Dots superseded by a plain value never arrive, so no remove may wait for them. Once all stores have
    /// exchanged their states and the key has been modified, no remove is deferred.
    fn no_remove_waits_for_replaced_dots(kind: bool, steps: Vec<Step>) -> bool {
        let kind = if kind { Kind::Set } else { Kind::Map };
        let mut world = World { past_entries_max: 100, ..World::default() };
        for (store, action, n) in steps {
            let store = usize::from(store) % STORES;
            let context = world.context(n);
            match action % 6 {
                0 => world.send(usize::from(n) % STORES, store),
                1 => {
                    let value = if n % 4 == 0 { Value::Tombstone } else { Value::Data(element(n)) };
                    let request = RequestId(world.minted.into());
                    world.coordinate(store, request, value.into(), context.unwrap_or_default());
                }
                2 | 3 => _ = world.change(store, op(kind, action), context),
                _ => _ = world.change(store, op(kind, n), None),
            }
        }
        world.converge(kind);
        world.change(0, op(kind, 6), None);
        world.converge(kind).deferred().is_empty()
    }

    /// The write or delete removes only those elements. All others stay.
    fn a_plain_write_or_a_delete_removes_the_elements_that_its_client_knew(steps: Vec<Step>) -> TestResult {
        let mut world = World { past_entries_max: 100, ..World::default() };
        let mut adds: Vec<(Bytes, Dot)> = Vec::new();
        let mut replaced: Vec<VersionVector> = Vec::new();
        for (store, action, n) in steps {
            let store = usize::from(store) % STORES;
            match action % 4 {
                0 => world.send(usize::from(n) % STORES, store),
                1 => {
                    let value = if n % 2 == 0 { Value::Tombstone } else { Value::Data(element(n)) };
                    let request = RequestId(world.minted.into());
                    let context = world.context(n / 2);
                    let seen = context.unwrap_or_default();
                    world.coordinate(store, request, value.into(), seen.clone());
                    replaced.push(seen.0);
                }
                _ => {
                    let op = Op::Set(SetOp { adds: vec![element(n)], removes: vec![] });
                    let Some(dot) = world.change(store, op, None) else { return TestResult::failed() };
                    adds.push((element(n), dot));
                }
            }
        }
        let stays = |(_, dot): &&(Bytes, Dot)| !replaced.iter().any(|seen| seen.contains(*dot));
        let expected: BTreeSet<Bytes> =
            adds.iter().filter(stays).map(|(element, _)| element.clone()).collect();
        let State::Set(set) = world.converge(Kind::Set).state().clone() else { return TestResult::failed() };
        TestResult::from_bool(set.elements().cloned().collect::<BTreeSet<_>>() == expected)
    }

    /// Plain values remain siblings of a data type. An operation on the data type never supersedes one that
    /// its client had not seen.
    fn plain_siblings_survive_changes(steps: Vec<Step>) -> bool {
        let mut world = World { past_entries_max: 100, ..World::default() };
        let mut plain = BTreeSet::new();
        for (store, action, n) in steps {
            let store = usize::from(store) % STORES;
            match action % 4 {
                0 => world.send(usize::from(n) % STORES, store),
                1 => {
                    let minted = world.minted;
                    let value = Value::Data(element(n));
                    world.coordinate(store, RequestId(minted.into()), value.into(), Context::EMPTY);
                    plain.insert(minted);
                }
                _ => _ = world.change(store, Op::Counter(1), None),
            }
        }
        world.converge(Kind::Counter);
        let here = world.records[0].siblings.versions();
        let data = here.iter().filter(|version| matches!(version.value, Value::Data(_)));
        let data_types = here.len() - data.clone().count();
        data.map(|version| version.request.0 as u64).collect::<BTreeSet<_>>() == plain && data_types <= STORES
    }
}

#[test]
fn the_depth_of_a_map_includes_nested_maps() {
    let world = run(Kind::Map, &[(0, 4, 6)]);
    let State::Map(map) = world.value(0, Kind::Map).state().clone() else {
        panic!("a map")
    };
    assert_eq!(map.depth(), 2);
    let entry = map.0.values().next().unwrap();
    assert!(matches!(entry.value, FieldValue::Map(_)));
    assert_eq!(map.0.keys().next().unwrap().kind, FieldKind::Map);
}

#[test]
fn a_plain_value_replaces_only_the_elements_that_its_client_knew() {
    let mut world = World::default();
    let adds = |n| {
        Op::Set(SetOp {
            adds: vec![element(n)],
            removes: vec![],
        })
    };
    world.change(0, adds(0), None);
    world.send(0, 1);
    world.change(1, adds(1), None);
    let context = world.records[0].siblings.context();
    world.coordinate(0, RequestId(1), Value::Data(element(2)).into(), context.clone());
    let removes = Op::Set(SetOp {
        adds: vec![],
        removes: vec![element(0)],
    });
    world.change(0, removes, Some(context));
    assert!(world.value(0, Kind::Set).deferred().is_empty());
    // The other store has merged the replaced element, and has a new one.
    world.send(1, 0);
    let State::Set(set) = world.converge(Kind::Set).state().clone() else {
        panic!("a set")
    };
    assert_eq!(set.elements().collect::<Vec<_>>(), [&element(1)]);
}
