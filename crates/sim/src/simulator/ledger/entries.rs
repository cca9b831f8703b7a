//! Defines the keys of the ledger, and how each kind of value holds their entries.

use bytes::Bytes;
use cartwheel_core::datatype::{FieldOp, MapOp, MergedValue, Op, SetOp};
use cartwheel_core::version::{Context, Siblings, Value};
use cartwheel_core::{ClientOp, Key, WriteOptions};

use crate::scenario::{Fault, FurtherKeys, Scenario, TypeSpec};
use crate::simulator::workload::changes::{counter_value, elements};

/// A set of entries. Each has two bits, of which the higher one shows that a counter has counted it twice.
pub type Entries = u64;

pub const DOUBLED: Entries = 0xAAAA_AAAA_AAAA_AAAA;
/// An increment has room for so many entries.
pub const ENTRIES_MAX: u8 = 30;
pub const PREFIX: &str = "ledger-";
const FIELD: &str = "set";

/// Returns each key with its data type. The keys are in the buckets of the workload, so that their properties change too.
pub fn keys(scenario: &Scenario, further: &FurtherKeys) -> Vec<(Key, Option<TypeSpec>)> {
    let drops_siblings = |fault: &Fault| match *fault {
        Fault::SetBucketProps { allow_mult, last_write_wins, .. }
        | Fault::SetProps { allow_mult, last_write_wins, .. } => {
            allow_mult == Some(false) || last_write_wins == Some(true)
        }
        _ => false,
    };
    let keeps_siblings = !scenario.cluster.last_write_wins && !scenario.all_faults().any(drops_siblings);
    let kinds = [None, Some(TypeSpec::Counter), Some(TypeSpec::Set), Some(TypeSpec::Map)];
    let key = |(number, kind): (u32, Option<TypeSpec>)| {
        let bucket = scenario.workload.kind.bucket(number % scenario.workload.buckets);
        (Key::new(bucket.as_bytes(), format!("{PREFIX}{number}").as_bytes()), kind.filter(|_| keeps_siblings))
    };
    let count = if further.workload.ledger_every.is_some_and(|every| !every.is_zero()) { 8 } else { 0 };
    (0..count).zip(kinds.into_iter().cycle()).map(key).collect()
}

pub fn entry(number: u8) -> Entries {
    1 << (2 * number)
}

/// Returns the request that writes the entry `number`. Only a plain value replaces what `context` contains.
pub fn write(kind: Option<TypeSpec>, number: u8, context: Context, options: WriteOptions) -> ClientOp {
    let bytes = Bytes::from(vec![number]);
    let add = SetOp { adds: vec![bytes.clone()], removes: Vec::new() };
    let op = match kind {
        None => return ClientOp::Put { context, value: Value::Data(bytes), options },
        Some(TypeSpec::Counter) => Op::Counter(entry(number) as i64),
        Some(TypeSpec::Set) => Op::Set(add),
        Some(TypeSpec::Map) => {
            Op::Map(MapOp { removes: Vec::new(), updates: vec![(FIELD.into(), FieldOp::Set(add))] })
        }
    };
    ClientOp::Update { op, context: None, options: WriteOptions { condition: None, ..options } }
}

pub fn of(state: &Siblings) -> Entries {
    let add = |all: Entries, bytes: &Bytes| all | entry(bytes[0]);
    let Some(value) = MergedValue::of_any(state) else {
        let plain = state
            .versions()
            .iter()
            .filter_map(|it| if let Value::Data(bytes) = &it.value { Some(bytes) } else { None });
        return plain.fold(0, add);
    };
    let counted = counter_value(&value, &Vec::new()) as Entries;
    elements(&value, &Vec::new()).chain(elements(&value, &vec![FIELD])).fold(counted, add)
}
