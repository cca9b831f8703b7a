//! The ledger's keys, and how each kind of value stores their entries.
//!
//! The *ledger* (`run/ledger.rs`) writes numbered entries to a few keys of every kind, and an oracle checks
//! which entries each key contains. Entry 3, for example, is the byte 3 as a plain value or an element of a
//! set, a field with that name in a map, and an increment of its own in a counter (`entries/increments.rs`).

mod increments;

use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::datatype::{
    Field, FieldKind, FieldOp, FieldValue, FlagOp, Kind, Map, MapOp, MergedValue, Mutation, Op, SetOp, State,
};
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Expiry, Policy, Pruning, Siblings, Value};
use cartwheel_core::{ClientOp, Key, Update, WriteOptions};
use xxhash_rust::xxh3::xxh3_64;

use crate::scenario::faults::FaultKind;
use crate::scenario::file::ScenarioFile;

pub use self::increments::weight;

/// A set of entries, with one bit for each number.
pub type Entries = u32;

/// The number of entries that fit in an increment.
pub const ENTRIES_MAX: u8 = 30;
pub const PREFIX: &str = "ledger-";
/// At this precision, each entry has a separate HyperLogLog register.
const PRECISION: u8 = 9;

/// The data type of each key, or `None` for plain values.
const KINDS: [Option<Kind>; 11] = [
    None,
    Some(Kind::Counter),
    Some(Kind::Set),
    Some(Kind::Map),
    None,
    Some(Kind::Counter),
    Some(Kind::GSet),
    Some(Kind::Map),
    Some(Kind::Hll),
    Some(Kind::Set),
    None,
];
/// The number of keys, at the end of [`KINDS`], that use the scenario's bucket type.
const TYPED_KEYS: usize = 2;
const SHARED_KEYS: usize = 3;

/// Returns each key with its data type. The keys are in the workload's buckets, so that property changes
/// affect them too. If the scenario has a bucket type, the last two keys use it.
pub fn keys(scenario: &ScenarioFile) -> Vec<(Key, Option<Kind>)> {
    let interval = scenario.workload.ledger_every;
    if interval.is_none_or(|interval| interval.is_zero()) {
        return Vec::new();
    }

    let keeps_siblings = scenario.keeps_siblings();
    let bucket_type = scenario.all_faults().find_map(|fault| match &fault.kind {
        FaultKind::SetType { name, .. } => Some(name.as_bytes()),
        _ => None,
    });

    let mut keys = Vec::new();
    for (number, kind) in KINDS.into_iter().enumerate() {
        let bucket_type = match bucket_type {
            Some(name) if number + TYPED_KEYS >= KINDS.len() => name,
            _ => Key::DEFAULT_TYPE,
        };
        let bucket = scenario
            .workload
            .kind
            .bucket(number as u32 % scenario.workload.buckets);
        let name = format!("{PREFIX}{number}");
        let key = Key::typed(bucket_type, bucket.as_bytes(), name.as_bytes());
        // A data type needs a bucket that keeps siblings.
        keys.push((key, if keeps_siblings { kind } else { None }));
    }
    keys
}

/// Returns the data types that several clients write.
pub fn shared_keys(scenario: &ScenarioFile) -> Vec<(Key, Option<Kind>)> {
    if scenario.workload.ledger_writers.unwrap_or(0) == 0 {
        return Vec::new();
    }

    let data_types = keys(scenario)
        .into_iter()
        .filter(|(_, kind)| kind.is_some())
        .take(SHARED_KEYS);
    data_types
        .map(|(key, kind)| (Key::new(b"shared-ledger", key.key()), kind))
        .collect()
}

/// Returns the set that contains only entry `number`.
pub fn entry(number: u8) -> Entries {
    1 << number
}

/// Returns the request that writes entry `number`. Only a plain value supersedes the versions in `context`.
pub fn write(kind: Option<Kind>, number: u8, context: Context, options: WriteOptions) -> ClientOp {
    let bytes = Bytes::from(vec![number]);
    let Some(kind) = kind else {
        return ClientOp::Put {
            context,
            value: Value::Data(bytes),
            options,
        };
    };

    let add = SetOp {
        adds: vec![bytes.clone()],
        removes: Vec::new(),
    };
    let field = |op| MapOp {
        removes: Vec::new(),
        updates: vec![(bytes.clone(), op)],
    };
    let op = match kind {
        Kind::Counter => Op::Counter(increments::of_entry(number)),
        Kind::Set => Op::Set(add),
        Kind::GSet => Op::GSet(add.adds),
        Kind::Hll => Op::Hll {
            precision: PRECISION,
            adds: add.adds,
        },
        Kind::Map => Op::Map(field(match field_kind(number) {
            FieldKind::Set => FieldOp::Set(add),
            FieldKind::Counter => FieldOp::Counter(1),
            FieldKind::Flag => FieldOp::Flag(FlagOp::Enable),
            FieldKind::Register => FieldOp::Register(bytes.clone()),
            FieldKind::Map => FieldOp::Map(field(FieldOp::Set(add))),
        })),
    };

    ClientOp::Update {
        op,
        context: None,
        options: WriteOptions {
            condition: None,
            ..options
        },
    }
}

/// Returns an export from another cluster, whose first node wrote entry `number` at time `now`.
pub fn foreign_export(kind: Option<Kind>, number: u8, now: WallTime) -> Siblings {
    let value = match write(kind, number, Context::EMPTY, WriteOptions::default()) {
        ClientOp::Update { op, context, .. } => WriteContent::Changed(Arc::new(Mutation { op, context })),
        _ => Value::Data(Bytes::from(vec![number])).into(),
    };
    let id = xxh3_64(&[number]);
    let request = RequestId(u128::from(id) << 64);
    let write = Write {
        request,
        context: Context::EMPTY,
        value,
        written_at: now,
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
            node: NodeId(1),
            store: StoreId(id),
            boot: 1,
            sequence: 0,
        },
        continuous_since: 1,
        past_entries_max: 1,
        pruning: Pruning::Always,
        hint_home: None,
        policy: Policy::KeepSiblings,
        flaw: None,
        bytes_max: None,
        kept_ids: None,
        writer: None,
    };
    let (_, change) = update.apply(None).expect("an empty record accepts any entry");
    change.siblings
}

/// Returns the request that removes the entry `number` from a map or a set.
pub fn remove(kind: Option<Kind>, number: u8, context: Option<Context>) -> ClientOp {
    let name = Bytes::from(vec![number]);
    let op = if kind == Some(Kind::Map) {
        Op::Map(MapOp {
            removes: vec![Field {
                name,
                kind: field_kind(number),
            }],
            updates: Vec::new(),
        })
    } else {
        Op::Set(SetOp {
            adds: Vec::new(),
            removes: vec![name],
        })
    };
    update_of(op, context)
}

/// Returns the request for `op`, after which the value does not expire.
fn update_of(op: Op, context: Option<Context>) -> ClientOp {
    ClientOp::Update {
        op,
        context,
        options: WriteOptions {
            ttl: Some(0),
            ..WriteOptions::default()
        },
    }
}

/// Returns an update of the map field for entry `number` that [`write()`] never makes: it removes the element of
/// a set, disables a flag, assigns a register with a context, or changes a counter in a nested map.
pub fn change_field(number: u8, context: Option<Context>) -> ClientOp {
    let name = Bytes::from(vec![number]);
    let field = |op| MapOp {
        removes: Vec::new(),
        updates: vec![(name.clone(), op)],
    };
    let op = match field_kind(number) {
        FieldKind::Set => FieldOp::Set(SetOp {
            adds: Vec::new(),
            removes: vec![name.clone()],
        }),
        FieldKind::Flag => FieldOp::Flag(FlagOp::Disable),
        FieldKind::Register => FieldOp::Register(name.clone()),
        FieldKind::Map | FieldKind::Counter => FieldOp::Map(field(FieldOp::Counter(1))),
    };
    update_of(Op::Map(field(op)), context)
}

/// Returns the type of the map field that represents entry `number`.
fn field_kind(number: u8) -> FieldKind {
    let kinds = [
        FieldKind::Set,
        FieldKind::Counter,
        FieldKind::Flag,
        FieldKind::Register,
        FieldKind::Map,
    ];
    kinds[usize::from(number) % kinds.len()]
}

/// Returns the entries in `state`.
pub fn of(state: &Siblings) -> Entries {
    counted(state, 1)
}

/// Returns the entries that a counter in `state` has counted more than once.
pub fn doubled(state: &Siblings) -> Entries {
    counted(state, 2)
}

/// Returns the entries that `state` has at least `times` times. Only a counter can have one more than once.
fn counted(state: &Siblings, times: i128) -> Entries {
    let Some(value) = MergedValue::of_any(state) else {
        let plain = state
            .versions()
            .iter()
            .filter_map(|version| match &version.value {
                Value::Data(bytes) if times == 1 => Some(bytes),
                _ => None,
            });
        return of_elements(plain);
    };

    match value.state() {
        State::Counter(counter) => {
            let counts = increments::counts(counter.value());
            counts
                .filter(|(_, count)| *count >= times)
                .map(|(number, _)| entry(number))
                .sum()
        }
        State::Map(map) => of_fields(map, times),
        _ if times > 1 => 0,
        State::Set(set) => of_elements(set.elements()),
        State::GSet(set) => of_elements(set.elements()),
        State::Hll(hll) => {
            let is_added = |number: &u8| hll.registers()[hll_register(*number)] > 0;
            (0..ENTRIES_MAX).filter(is_added).map(entry).sum()
        }
    }
}

fn hll_register(number: u8) -> usize {
    (xxh3_64(&[number]) >> (64 - PRECISION)) as usize
}

fn of_elements<'a>(elements: impl IntoIterator<Item = &'a Bytes>) -> Entries {
    elements.into_iter().fold(0, |all, bytes| all | entry(bytes[0]))
}

fn of_fields(map: &Map, times: i128) -> Entries {
    let entries = map.0.iter().map(|(field, held)| match &held.value {
        FieldValue::Counter(counter) if counter.value() >= times => entry(field.name[0]),
        FieldValue::Map(inner) => of_fields(inner, times),
        _ if times > 1 => 0,
        FieldValue::Set(set) => of_elements(set.elements()),
        FieldValue::Flag(flag) if flag.is_on() => entry(field.name[0]),
        FieldValue::Register(register) => of_elements(register.value()),
        FieldValue::Counter(_) | FieldValue::Flag(_) => 0,
    });
    entries.fold(0, |all, entries| all | entries)
}
