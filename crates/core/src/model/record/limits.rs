//! Limits on how far client writes can grow a key.
//!
//! A merge must never fail, because both sides may have acknowledged writes. So only a coordinator checks
//! these limits, and a record has room for many times as much. A write that does not make the key larger is
//! always accepted, so that clients can shrink it again.

use super::{UpdateError, Write, WriteContent};
use crate::model::datatype::{Kind, MergedValue, Refusal};
use crate::model::version::{Dot, SIBLINGS_MAX, Siblings, Value};

/// The maximum total number of entries in the causal histories of all siblings. Only contexts from other keys
/// can add this many.
const PAST_ENTRIES_MAX: usize = 1 << 17;

/// Tombstones do not count as siblings, but a record must have room for them too.
const VERSIONS_MAX: usize = SIBLINGS_MAX + SIBLINGS_MAX / 2;

/// An operation that writes at most this much is cheap to apply, and [`check_growth`] then knows the exact size.
const CHEAP_BYTES_MAX: u64 = 1 << 20;

/// Checks, before `write` is applied, that what its operation writes can fit into `max` bytes. Building the
/// value takes about ten times its size in memory.
pub(super) fn check_operation(
    write: &Write,
    earlier_dot: Option<Dot>,
    before: &Siblings,
    max: u64,
) -> Result<(), UpdateError> {
    let WriteContent::Changed(mutation) = &write.value else {
        return Ok(());
    };
    let bytes = mutation.op.written_bytes();
    if bytes <= max.max(CHEAP_BYTES_MAX) {
        return Ok(());
    }

    // A retry must not be told that nothing was changed.
    let is_retry = write.dot_in(before, earlier_dot).is_some() || write.is_logged_in(before);
    if is_retry || bytes <= size_of_value(&write.without_expired(before), mutation.op.kind()) {
        return Ok(());
    }
    Err(UpdateError::Mutation(Refusal::TooLarge { bytes, max }))
}

/// Checks that `write` has not grown the state beyond `bytes_max` or the other limits.
pub(super) fn check_growth(
    write: &Write,
    before: &Siblings,
    after: &Siblings,
    bytes_max: u64,
) -> Result<(), UpdateError> {
    if let WriteContent::Changed(mutation) = &write.value {
        let before = &write.without_expired(before);
        return check_data_type(mutation.op.kind(), before, after, bytes_max).map_err(UpdateError::Mutation);
    }

    let count = before.versions().len();
    let bytes = before.value_bytes();
    // A write that replaces all siblings inherits their entries, plus their dots.
    let has_long_pasts = past_entries(after) > PAST_ENTRIES_MAX.max(past_entries(before) + count);
    let has_too_many =
        after.value_count() > SIBLINGS_MAX.max(before.value_count()) || after.outnumbers(count, VERSIONS_MAX);

    if after.outgrows(bytes, bytes_max) || has_too_many || has_long_pasts {
        return Err(UpdateError::SiblingsTooLarge { bytes });
    }
    Ok(())
}

fn check_data_type(kind: Kind, before: &Siblings, after: &Siblings, max: u64) -> Result<(), Refusal> {
    let sizes = after
        .versions()
        .iter()
        .filter_map(|version| match &version.value {
            Value::DataType(value) if value.kind() == kind => Some(value.size_bytes()),
            _ => None,
        });
    let bytes = sizes.max().unwrap_or(0);
    if bytes > max && bytes > size_of_value(before, kind) {
        return Err(Refusal::TooLarge { bytes, max });
    }
    Ok(())
}

fn size_of_value(state: &Siblings, kind: Kind) -> u64 {
    MergedValue::of(state, kind)
        .value
        .map_or(0, |value| value.size_bytes())
}

fn past_entries(state: &Siblings) -> usize {
    state
        .versions()
        .iter()
        .map(|version| version.past.entries().len())
        .sum()
}
