//! Encoding a record as a delta against the record that it replaces.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::Record;
use cartwheel_core::datatype::DataType;
use cartwheel_core::version::{Dot, Siblings};

use super::{
    LargeValue, ValueForm, decode_delta, decode_value, encode_difference, put_delta, request_log, values,
    with_large_values, without_values,
};
use crate::error::DecodeError;
use crate::limits::RECORD_BYTES_MAX;
use crate::record::{check_clock_and_deferred, decode_record, encode_record};

/// Encodes `now` as a delta against `before`. Returns `None` if it must be encoded in full, because it has
/// little in common with `before` or might exceed a limit. A record that has a delta can therefore always be
/// encoded in full later.
pub fn encode_record_delta(before: &Record, now: &Record) -> Option<Vec<u8>> {
    if large_values(&now.siblings).next().is_none() || large_values(&before.siblings).next().is_none() {
        return None;
    }

    let rest = encode_record(&Record {
        siblings: without_values(&now.siblings, is_large_or_has_long_log),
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
        values.push(encode_value(dot, value, &bases));
    }

    let has_difference = values
        .iter()
        .any(|value| value.shared_requests.is_some() || matches!(value.form, ValueForm::Difference(_)));
    if !has_difference {
        return None;
    }

    let mut bytes = Vec::new();
    put_delta(&mut bytes, rest.into(), values);
    Some(bytes)
}

fn is_large_or_has_long_log(value: &DataType) -> bool {
    value.is_large() || request_log::is_long(value)
}

fn large_values(state: &Siblings) -> impl Iterator<Item = (Dot, &Arc<DataType>)> {
    values(state, is_large_or_has_long_log)
}

/// Encodes `value` as a difference from one of `bases`, or whole if none is similar enough. Tries the same
/// version first, and then those of the same actor.
fn encode_value(dot: Dot, value: &DataType, bases: &Siblings) -> LargeValue {
    let mut bases: Vec<_> = large_values(bases).collect();
    bases.sort_by_key(|(other, _)| (*other != dot, other.actor != dot.actor));

    let (value, shared_requests) = match bases.first() {
        Some((_, base)) => request_log::split(value, base),
        None => (Cow::Borrowed(value), None),
    };
    let difference = bases.iter().find_map(|(_, base)| encode_difference(&value, base));
    LargeValue {
        dot,
        form: difference.unwrap_or_else(|| ValueForm::Whole(Arc::new(value.into_owned()))),
        slot: 0,
        free_slots: Vec::new(),
        shared_requests,
    }
}

/// Decodes a record that [`encode_record_delta`] has encoded against `before`.
pub fn decode_record_with_delta(before: &Record, delta: &Bytes) -> Result<Record, DecodeError> {
    let (rest, values) = decode_delta(delta)?;
    // Any data type can be a base, so that stored deltas do not depend on which values the writer selects.
    let bases = || super::values(&before.siblings, |_| true).map(|(_, base)| base);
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
