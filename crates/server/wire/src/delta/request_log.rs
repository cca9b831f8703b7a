//! Deltas of the request log of a set or map. It can be most of a busy value, and an update adds one entry.
//!
//! The entries that the base has too are taken out of the value, and listed beside it as *runs*: how many
//! entries of the base to skip, and how many to copy. A release without logs ignores them, and still gets all
//! content.

use std::borrow::Cow;
use std::sync::Arc;

use cartwheel_core::datatype::DataType;

use super::Runs;
use crate::error::DecodeError;

/// For a shorter log, a delta is not worth its base.
const LOG_BYTES_MIN: u64 = 512;

pub(super) fn is_long(value: &DataType) -> bool {
    value.request_log().bytes() >= LOG_BYTES_MIN
}

/// Returns `value` without the entries that `base` has, and their runs if there are any.
pub(super) fn split<'a>(value: &'a DataType, base: &DataType) -> (Cow<'a, DataType>, Option<Runs>) {
    let (new, runs) = value.request_log().difference_from(base.request_log());
    if runs.is_empty() {
        return (Cow::Borrowed(value), None);
    }
    let shared = Runs {
        base_checksum: base.request_log().checksum(),
        runs: runs.into_flattened(),
    };
    (Cow::Owned(value.clone().with_request_log(new)), Some(shared))
}

/// Reverses [`split`].
pub(super) fn join(
    value: DataType,
    shared: &Runs,
    bases: &[&Arc<DataType>],
) -> Result<DataType, DecodeError> {
    let mut logs = bases.iter().map(|base| base.request_log());
    let base = logs.find(|log| log.checksum() == shared.base_checksum);
    let log = base.and_then(|base| base.with_difference(value.request_log(), shared.runs.as_chunks().0));

    // A value with dots beyond its clock could not be encoded again.
    let log = log.filter(|log| log.is_covered_by(value.clock()));
    Ok(value.with_request_log(log.ok_or(DecodeError::NoBase)?))
}
