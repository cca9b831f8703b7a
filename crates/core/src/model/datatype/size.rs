//! Estimates of the space that a data type takes in a record and in memory.

use alloc::vec::Vec;

use super::form::Form;
use super::{Counter, DataType, Entry, Field, FieldValue, Map, Removal, RemovalTarget, Set, State};

/// An approximate upper bound on the encoding overhead of an element, a field or a count.
const PART_BYTES: u64 = 24;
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
            + self.removed.bytes()
    }

    fn deferred_bytes(&self) -> u64 {
        self.deferred.0.values().flatten().map(of_removal).sum()
    }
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
