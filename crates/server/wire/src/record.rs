//! The encoding of the records in a store.

use bytes::Bytes;
use cartwheel_core::Record;
use cartwheel_core::datatype::{DataType, FieldValue, Map, State};
use cartwheel_core::version::Value;

use crate::codec::{self, Layout, Writer};
use crate::error::{DecodeError, EncodeError};
use crate::layout::record::{put_after_siblings, usual_bytes};
use crate::limits::{
    DEFERRED_CONTEXTS_MAX, DEFERRED_REMOVALS_MAX, ELEMENTS_MAX, NODES_MAX, RECORD_BYTES_MAX, SIBLINGS_MAX,
    VECTOR_ENTRIES_MAX,
};

const SPARE_BYTES_MAX: usize = 128;
/// The size of the fields after the siblings.
const USUAL_REST_BYTES: usize = 56;

/// Encodes a record. The store adds the format byte and checksum.
///
/// # Errors
///
/// Fails if the record exceeds one of the [`limits`](crate::limits), since it could not be decoded and peers
/// would reject it.
pub fn encode_record(record: &Record) -> Result<Vec<u8>, EncodeError> {
    encode_record_after(&[], record)
}

/// Returns `header` followed by the output of [`encode_record`].
pub fn encode_record_after(header: &[u8], record: &Record) -> Result<Vec<u8>, EncodeError> {
    let versions = record.siblings.versions();
    check_limit("siblings", versions.len(), SIBLINGS_MAX)?;
    for version in versions {
        check_limit(
            "entries of a version vector",
            version.past.entries().len(),
            VECTOR_ENTRIES_MAX,
        )?;
        if let Value::DataType(value) = &version.value {
            check_data_type(value)?;
        }
    }
    check_limit("nodes", record.hints.len(), NODES_MAX)?;

    let mut bytes = Vec::with_capacity(header.len() + usual_bytes(versions) + USUAL_REST_BYTES);
    bytes.extend_from_slice(header);
    record.put_fields(&mut Writer::new(&mut bytes));
    check_limit("bytes of a record", bytes.len() - header.len(), RECORD_BYTES_MAX)?;

    // The store keeps the buffer in memory, and only counts its length.
    let has_grown = bytes.capacity() > bytes.len() + SPARE_BYTES_MAX;
    Ok(if has_grown {
        bytes.as_slice().to_vec()
    } else {
        bytes
    })
}

/// Returns the number of bytes that follow the siblings in an encoded record. The last sibling's value ends
/// right before them.
pub fn bytes_after_siblings(record: &Record) -> usize {
    let mut bytes = Vec::with_capacity(USUAL_REST_BYTES);
    put_after_siblings(&mut Writer::new(&mut bytes), record);
    bytes.len()
}

pub(crate) fn check_clock_and_deferred(value: &DataType) -> Result<(), EncodeError> {
    check_limit(
        "entries of a clock",
        value.clock().entries().len(),
        VECTOR_ENTRIES_MAX,
    )?;

    let deferred = &value.deferred().0;
    check_limit(
        "contexts of deferred removes",
        deferred.len(),
        DEFERRED_CONTEXTS_MAX,
    )?;
    for removals in deferred.values() {
        check_limit("deferred removes", removals.len(), DEFERRED_REMOVALS_MAX)?;
    }
    Ok(())
}

fn check_data_type(value: &DataType) -> Result<(), EncodeError> {
    check_clock_and_deferred(value)?;

    // Each element and each field adds more than a byte to the size.
    if value.size_bytes() <= ELEMENTS_MAX as u64 {
        return Ok(());
    }
    match &*value.to_state() {
        State::Set(set) => check_limit("elements", set.0.len(), ELEMENTS_MAX),
        State::GSet(set) => check_limit("elements", set.as_set().0.len(), ELEMENTS_MAX),
        State::Map(map) => check_map(map),
        State::Counter(_) | State::Hll(_) => Ok(()),
    }
}

fn check_map(Map(fields): &Map) -> Result<(), EncodeError> {
    check_limit("fields", fields.len(), ELEMENTS_MAX)?;
    for entry in fields.values() {
        match &entry.value {
            FieldValue::Map(map) => check_map(map)?,
            FieldValue::Set(set) => check_limit("elements", set.0.len(), ELEMENTS_MAX)?,
            FieldValue::Counter(_) | FieldValue::Register(_) | FieldValue::Flag(_) => {}
        }
    }
    Ok(())
}

fn check_limit(what: &'static str, got: usize, max: usize) -> Result<(), EncodeError> {
    if got <= max {
        Ok(())
    } else {
        Err(EncodeError { what, got, max })
    }
}

/// Decodes a record. Its values are slices of `bytes`.
#[expect(
    clippy::needless_pass_by_value,
    reason = "all decoders take their bytes alike"
)]
pub fn decode_record(bytes: Bytes) -> Result<Record, DecodeError> {
    crate::error::check_limit("bytes of a record", bytes.len(), RECORD_BYTES_MAX)?;
    codec::decode(&bytes)
}
