//! Estimates the space that a data type takes in a record, and in memory.

use bytes::Bytes;

use super::{Counter, DataType, Field, FieldValue, Map, Removal, RemovalTarget, Set, State};

/// The encoding of an element, a field or a count takes at most about this many bytes beside its content.
const PART_BYTES: u64 = 24;
/// A field that is no flag takes over a kilobyte of memory, however small its value is. It counts with this many bytes more, so
/// that a value takes at most about three times its size in memory.
const FIELD_BYTES: u64 = 400;

impl DataType {
    /// Returns about the size of the value in bytes, without its clock: the content, 24 bytes for each element, field and count,
    /// and 400 more for each field that is no flag. The result does not rise when a part is only written again.
    pub fn size_bytes(&self) -> u64 {
        let state = match &self.state {
            State::Counter(counter) => of_counter(counter),
            State::Set(set) => of_set(set),
            State::Map(map) => of_map(map),
            State::Hll(hll) => hll.registers().len() as u64,
            State::GSet(set) => set.iter().map(of_part).sum(),
        };
        state + self.deferred.0.values().flatten().map(of_removal).sum::<u64>()
    }
}

fn of_part(content: &Bytes) -> u64 {
    PART_BYTES + content.len() as u64
}

fn of_counter(counter: &Counter) -> u64 {
    counter.value_bytes() + PART_BYTES * counter.0.len() as u64
}

fn of_set(set: &Set) -> u64 {
    set.elements().map(of_part).sum()
}

fn of_map(map: &Map) -> u64 {
    let of_value = |value: &FieldValue| match value {
        FieldValue::Counter(counter) => FIELD_BYTES + of_counter(counter),
        FieldValue::Register(register) => FIELD_BYTES + register.0.values().map(of_part).sum::<u64>(),
        FieldValue::Map(map) => FIELD_BYTES + of_map(map),
        FieldValue::Flag(_) => PART_BYTES,
        FieldValue::Set(set) => FIELD_BYTES + of_set(set),
    };
    map.0.iter().map(|(field, entry)| of_part(&field.name) + of_value(&entry.value)).sum()
}

fn of_removal(Removal { path, removed }: &Removal) -> u64 {
    let element = if let RemovalTarget::Element(element) = removed { of_part(element) } else { 0 };
    element + path.iter().map(|Field { name, .. }| of_part(name)).sum::<u64>()
}
