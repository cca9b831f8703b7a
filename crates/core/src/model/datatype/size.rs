//! Estimates of the space that a data type takes in a record and in memory.

use alloc::vec::Vec;

use bytes::Bytes;

use super::form::Form;
use super::{
    Counter, DataType, Entry, Field, FieldOp, FieldValue, Map, Op, Removal, RemovalTarget, Set, State,
};

/// An approximate upper bound on the encoding overhead of an element, a field or a count.
pub const PART_BYTES: u64 = 24;
/// The surcharge for a field other than a flag, which takes over a kilobyte of memory however small its value
/// is. It keeps a value's memory use within a small multiple of its size.
const FIELD_BYTES: u64 = 400;
/// The estimated ratio of memory use to size, for small states and deferred removes.
const MEMORY_FACTOR: u64 = 3;
/// An upper bound on the size of a clock's dot, both in memory and encoded.
const DOT_BYTES: u64 = 64;

impl DataType {
    /// Returns the approximate size of the value in bytes, without its clock: the content, 24 bytes for each
    /// element, field and count, and another 400 for each field other than a flag. Merely rewriting a part
    /// does not increase it.
    pub fn size_bytes(&self) -> u64 {
        let state = match &self.state {
            Form::Small(state) => of_state(state),
            Form::Large(large) => large.totals().size_bytes,
        };
        state + self.deferred_bytes() + self.log.increments_bytes()
    }

    /// Estimates the value's memory use in bytes, as if it shared nothing with other values. The encoding of
    /// a [large](Self::is_large) value is never longer than this.
    pub fn memory_bytes(&self) -> u64 {
        let state = match &self.state {
            Form::Small(state) => MEMORY_FACTOR * of_state(state),
            Form::Large(large) => large.totals().memory_bytes,
        };
        let dots = self.clock.entries().len() + self.deferred.0.keys().map(Vec::len).sum::<usize>();
        state
            + MEMORY_FACTOR * self.deferred_bytes()
            + DOT_BYTES * dots as u64
            + self.log.memory_bytes()
            + self.removed.memory_bytes()
    }

    fn deferred_bytes(&self) -> u64 {
        self.deferred.0.values().flatten().map(of_removal).sum()
    }
}

impl Op {
    /// Returns a lower bound on the [size](DataType::size_bytes) of what this operation writes, without building
    /// it. An element or field counts once, however often it is listed, and even if the operation removes it again.
    pub fn written_bytes(&self) -> u64 {
        match self {
            Self::Set(op) => of_adds(op.adds.iter()),
            Self::GSet(adds) => of_adds(adds.iter()),
            Self::Map(op) => of_updates(op.updates.iter().collect()),
            Self::Counter(_) | Self::Hll { .. } => 0,
        }
    }
}

fn of_adds<'a>(adds: impl Iterator<Item = &'a Bytes>) -> u64 {
    let mut adds: Vec<&[u8]> = adds.map(|element| &element[..]).collect();
    adds.sort_unstable();
    adds.dedup();
    adds.into_iter().map(of_content).sum()
}

fn of_updates(mut updates: Vec<&(Bytes, FieldOp)>) -> u64 {
    // The sort is stable, because the last assignment to a register wins.
    updates.sort_by_key(|(name, op)| (name, op.kind()));
    updates
        .chunk_by(|(name, op), (next_name, next_op)| name == next_name && op.kind() == next_op.kind())
        .map(of_updated_field)
        .sum()
}

/// Returns the size of the one field that all `updates` change.
fn of_updated_field(updates: &[&(Bytes, FieldOp)]) -> u64 {
    let Some((name, last)) = updates.last() else {
        return 0;
    };

    let mut adds = Vec::new();
    let mut nested = Vec::new();
    for (_, op) in updates {
        match op {
            FieldOp::Set(op) => adds.extend(&op.adds),
            FieldOp::Map(op) => nested.extend(&op.updates),
            FieldOp::Counter(_) | FieldOp::Register(_) | FieldOp::Flag(_) => {}
        }
    }

    let value = match last {
        FieldOp::Counter(_) => FIELD_BYTES + PART_BYTES,
        FieldOp::Register(value) => FIELD_BYTES + of_content(value),
        FieldOp::Map(_) => FIELD_BYTES + of_updates(nested),
        FieldOp::Flag(_) => PART_BYTES,
        FieldOp::Set(_) => FIELD_BYTES + of_adds(adds.into_iter()),
    };
    of_content(name) + value
}

pub(super) fn of_state(state: &State) -> u64 {
    match state {
        State::Counter(counter) => of_counter(counter),
        State::Set(set) => of_set(set),
        State::Map(map) => of_map(map),
        State::Hll(hll) => hll.registers().len() as u64,
        State::GSet(set) => of_set(set.as_set()),
    }
}

pub(super) fn of_content(content: &[u8]) -> u64 {
    PART_BYTES + content.len() as u64
}

fn of_counter(counter: &Counter) -> u64 {
    counter.value_bytes() + PART_BYTES * counter.0.len() as u64
}

fn of_set(set: &Set) -> u64 {
    set.elements().map(|element| of_content(element)).sum()
}

fn of_map(map: &Map) -> u64 {
    map.0.iter().map(|(field, entry)| of_field(field, entry)).sum()
}

pub(super) fn of_field(field: &Field, entry: &Entry) -> u64 {
    let value = match &entry.value {
        FieldValue::Counter(counter) => FIELD_BYTES + of_counter(counter),
        FieldValue::Register(register) => {
            FIELD_BYTES + register.0.values().map(|value| of_content(value)).sum::<u64>()
        }
        FieldValue::Map(map) => FIELD_BYTES + of_map(map),
        FieldValue::Flag(_) => PART_BYTES,
        FieldValue::Set(set) => FIELD_BYTES + of_set(set),
    };
    of_content(&field.name) + value
}

fn of_removal(Removal { path, removed }: &Removal) -> u64 {
    let element = if let RemovalTarget::Element(element) = removed {
        of_content(element)
    } else {
        0
    };
    let names: u64 = path.iter().map(|field| of_content(&field.name)).sum();
    element + names
}
