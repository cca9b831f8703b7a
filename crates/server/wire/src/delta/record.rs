//! Encoding a record as a delta against the record that it replaces.

use bytes::Bytes;
use cartwheel_core::datatype::DataType;
use cartwheel_core::internal::Record;
use cartwheel_core::version::{Dot, Siblings};

use super::{
    decode_delta, decode_value, encode_difference, has_large_value, large_values, put_delta,
    with_large_values, without_values,
};
use crate::error::DecodeError;
use crate::limits::RECORD_BYTES_MAX;
use crate::proto::{self, large_value};
use crate::record::{check_clock_and_deferred, decode_record, encode_record};

/// Encodes `now` as a delta against `before`. Returns `None` if it must be encoded in full, because it has
/// little in common with `before` or might exceed a limit. A record that has a delta can therefore always be
/// encoded in full later.
pub fn encode_record_delta(before: &Record, now: &Record) -> Option<Vec<u8>> {
    if !has_large_value(&now.siblings) || !has_large_value(&before.siblings) {
        return None;
    }

    let rest = encode_record(&Record {
        siblings: without_values(&now.siblings, DataType::is_large),
        ..now.clone()
    })
    .ok()?;
    let bytes: u64 = large_values(&now.siblings)
        .map(|(_, value)| value.memory_bytes())
        .sum();
    if rest.len() as u64 + bytes > RECORD_BYTES_MAX as u64 {
        return None;
    }

    // The reader's copy of the earlier record has been normalized by decoding.
    let bases = Siblings::from_versions(before.siblings.versions().to_vec());
    let mut values = Vec::new();
    for (dot, value) in large_values(&now.siblings) {
        check_clock_and_deferred(value).ok()?;
        values.push(proto::LargeValue {
            dot: Some((&dot).into()),
            form: Some(encode_value(dot, value, &bases)),
            ..Default::default()
        });
    }

    let has_difference = values
        .iter()
        .any(|value| matches!(value.form, Some(large_value::Form::Difference(_))));
    if !has_difference {
        return None;
    }

    let mut bytes = Vec::new();
    put_delta(&mut bytes, rest.into(), values);
    Some(bytes)
}

/// Encodes `value` as a difference from one of `bases`, or whole if none is similar enough. Tries the same
/// version first, and then those of the same actor.
fn encode_value(dot: Dot, value: &DataType, bases: &Siblings) -> large_value::Form {
    let mut bases: Vec<_> = large_values(bases).collect();
    bases.sort_by_key(|(other, _)| (*other != dot, other.actor != dot.actor));

    let difference = bases.iter().find_map(|(_, base)| encode_difference(value, base));
    difference.unwrap_or_else(|| large_value::Form::Whole(value.into()))
}

/// Decodes a record that [`encode_record_delta`] has encoded against `before`.
pub fn decode_record_with_delta(before: &Record, delta: &Bytes) -> Result<Record, DecodeError> {
    let (rest, values) = decode_delta(delta)?;
    let bases = || large_values(&before.siblings).map(|(_, base)| base);
    let values: Vec<_> = values
        .into_iter()
        .map(|value| decode_value(value, bases()))
        .collect::<Result<_, _>>()?;

    let record = decode_record(rest)?;
    Ok(Record {
        siblings: with_large_values(&record.siblings, &values),
        ..record
    })
}
