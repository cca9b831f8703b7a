//! Deltas of the request log of a set or map. It can be most of a busy value, and an update adds one entry.
//!
//! The entries that the base has too are taken out of the value, and listed beside it as *runs*: how many
//! entries of the base to skip, and how many to copy. A release without logs ignores them, and still gets all
//! content.

use std::borrow::Cow;
use std::sync::Arc;

use cartwheel_core::datatype::{DataType, RequestLog};

use crate::error::DecodeError;
use crate::proto;

/// For a shorter log, a delta is not worth its base.
const LOG_BYTES_MIN: u64 = 512;

pub(super) fn is_long(value: &DataType) -> bool {
    value.request_log().bytes() >= LOG_BYTES_MIN
}

/// Returns `value` without the entries that `base` has, and their runs if there are any.
pub(super) fn split<'a>(
    value: &'a DataType,
    base: &DataType,
) -> (Cow<'a, DataType>, Option<proto::SharedRequests>) {
    let mut known = base.request_log().entries().iter().peekable();
    let mut new = Vec::new();
    let mut runs: Vec<[u32; 2]> = Vec::new();
    let mut skipped = 0;
    for entry in value.request_log().entries() {
        while known.next_if(|old| old.dot < entry.dot).is_some() {
            skipped += 1;
        }
        let copy = known.next_if(|old| old.dot == entry.dot && old.edition() == entry.edition());
        if copy.is_none() {
            new.push(Arc::clone(entry));
        } else if skipped == 0
            && let Some([_, len]) = runs.last_mut()
        {
            *len += 1;
        } else {
            runs.push([std::mem::take(&mut skipped), 1]);
        }
    }

    if runs.is_empty() {
        return (Cow::Borrowed(value), None);
    }
    let shared = proto::SharedRequests {
        base_checksum: base.request_log().checksum(),
        runs: runs.into_flattened(),
    };
    (
        Cow::Owned(value.clone().with_request_log(RequestLog::new(new))),
        Some(shared),
    )
}

/// Reverses [`split`].
pub(super) fn join(
    value: DataType,
    shared: &proto::SharedRequests,
    bases: &[&Arc<DataType>],
) -> Result<DataType, DecodeError> {
    let mut logs = bases.iter().map(|base| base.request_log());
    let base = logs.find(|log| log.checksum() == shared.base_checksum);
    let mut known = base.ok_or(DecodeError::NoBase)?.entries();

    let mut entries = Vec::with_capacity(known.len() + 1);
    for &[skipped, len] in shared.runs.as_chunks().0 {
        let (run, rest) = known
            .get(skipped as usize..)
            .and_then(|entries| entries.split_at_checked(len as usize))
            .ok_or(DecodeError::NoBase)?;
        entries.extend_from_slice(run);
        known = rest;
    }

    // A value with dots beyond its clock could not be encoded again.
    for entry in &entries {
        let replaced = entry
            .effect
            .replaced
            .iter()
            .chain(entry.effect.replaced_earlier.entries());
        let mut dots = replaced.chain(entry.effect.seen.entries()).chain([&entry.dot]);
        if !dots.all(|dot| value.clock().contains(*dot)) {
            return Err(DecodeError::NoBase);
        }
    }

    entries.extend_from_slice(value.request_log().entries());
    Ok(value.with_request_log(RequestLog::new(entries)))
}
