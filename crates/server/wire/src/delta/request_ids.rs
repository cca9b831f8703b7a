//! Deltas of the request IDs that counters remember. They make up nearly all of a busy counter, and an
//! increment adds only one.
//!
//! The IDs in all counts of the base are read as one list. The leading IDs of a new count that are also in
//! that list are replaced by *runs*. A run is three numbers: the index of the count, how many IDs of the list
//! to skip after the previous run, and how many to copy. If the base has `a b c` and count 0 now has `b c d`,
//! the delta has the run `[0, 1, 2]` and the ID `d`.

use cartwheel_core::datatype::{Count, Counter, DataType, FieldValue, Map, RecentRequest, State};

use super::SharedIds;
use crate::error::DecodeError;

/// For a smaller value, it is not worth keeping a base at both ends of a stream.
const VALUE_BYTES_MIN: u64 = 192;

/// The encoded size of a request ID and its amount.
const ID_BYTES: u64 = 10;

/// Returns whether `value` is not large, but may have enough request IDs for a delta.
pub(super) fn has_many(value: &DataType) -> bool {
    !value.is_large() && value.has_ids_in_counts() && value.value_bytes() >= VALUE_BYTES_MIN
}

fn counts(state: &mut State) -> Vec<&mut Count> {
    match state {
        State::Counter(counter) => counter.0.values_mut().collect(),
        State::Map(map) => counts_in(map),
        _ => Vec::new(),
    }
}

fn counts_in(map: &mut Map) -> Vec<&mut Count> {
    let mut found = Vec::new();
    for entry in map.0.values_mut() {
        match &mut entry.value {
            FieldValue::Counter(counter) => found.extend(counter.0.values_mut()),
            FieldValue::Map(inner) => found.extend(counts_in(inner)),
            _ => {}
        }
    }
    found
}

fn ids_of(base: &DataType) -> Vec<RecentRequest> {
    let mut ids = Vec::new();
    match &*base.to_state() {
        State::Counter(counter) => add_ids(counter, &mut ids),
        State::Map(map) => add_ids_in(map, &mut ids),
        _ => {}
    }
    ids
}

fn add_ids(counter: &Counter, ids: &mut Vec<RecentRequest>) {
    ids.reserve(counter.0.values().map(|count| count.recent.len()).sum());
    for count in counter.0.values() {
        ids.extend_from_slice(&count.recent);
    }
}

fn add_ids_in(map: &Map, ids: &mut Vec<RecentRequest>) {
    for entry in map.0.values() {
        match &entry.value {
            FieldValue::Counter(counter) => add_ids(counter, ids),
            FieldValue::Map(inner) => add_ids_in(inner, ids),
            _ => {}
        }
    }
}

fn checksum(ids: &[RecentRequest]) -> u64 {
    ids.iter().fold(0, |sum: u64, id| {
        sum.wrapping_mul(31)
            .wrapping_add(id.request ^ id.amount.cast_unsigned())
    })
}

/// Like [`encode`], but returns `None` for a large value unless the result is less than half the size of its
/// ordinary difference from `base`.
pub(super) fn encode_if_smaller(value: &DataType, base: &DataType) -> Option<(SharedIds, u64)> {
    if !value.is_large() {
        return has_many(value).then(|| encode(value, base));
    }
    if !value.has_ids_in_counts() {
        return None;
    }

    // Encoding visits the whole map, which costs too much if only a small part of it has changed.
    let differing = value.differing_bytes(base);
    if differing * 16 < value.value_bytes() {
        return None;
    }

    let (encoded, bytes) = encode(value, base);
    (2 * bytes < differing).then_some((encoded, bytes))
}

/// Encodes `value` without the IDs that `base` has. Also returns the estimated size of the result.
fn encode(value: &DataType, base: &DataType) -> (SharedIds, u64) {
    let known = ids_of(base);
    let mut state = value.to_state().into_owned();
    let mut runs = Vec::new();

    // Runs never go backwards, so that a reader copies each ID at most once.
    let mut rest = &known[..];
    let mut shared_total = 0;
    for (index, count) in counts(&mut state).into_iter().enumerate() {
        let mut shared = 0;
        while let Some(next) = count.recent.get(shared)
            && let Some(skipped) = rest.iter().position(|id| id == next)
        {
            let len = rest[skipped..]
                .iter()
                .zip(&count.recent[shared..])
                .take_while(|(a, b)| a == b)
                .count();
            runs.extend([index, skipped, len].map(|number| number as u32));
            rest = &rest[skipped + len..];
            shared += len;
        }
        count.recent.drain(..shared);
        shared_total += shared as u64;
    }

    let encoded = SharedIds {
        rest: value.with_state(state),
        base_checksum: checksum(&known),
        runs,
    };
    (
        encoded,
        value.size_bytes().saturating_sub(ID_BYTES * shared_total),
    )
}

pub(super) fn decode(encoded: &SharedIds, base: &DataType) -> Result<DataType, DecodeError> {
    let known = ids_of(base);
    if checksum(&known) != encoded.base_checksum {
        return Err(DecodeError::NoBase);
    }

    let value = &encoded.rest;
    let mut state = value.to_state().into_owned();
    let mut runs = encoded
        .runs
        .as_chunks()
        .0
        .iter()
        .map(|run: &[u32; 3]| run.map(|number| number as usize))
        .peekable();

    let mut rest = &known[..];
    for (index, count) in counts(&mut state).into_iter().enumerate() {
        let mut ids = Vec::new();
        while let Some([_, skipped, len]) = runs.next_if(|run| run[0] == index) {
            let (run, after) = rest
                .get(skipped..)
                .and_then(|ids| ids.split_at_checked(len))
                .ok_or(DecodeError::NoBase)?;
            ids.extend_from_slice(run);
            rest = after;
        }
        ids.append(&mut count.recent);
        super::check_limit(
            "requests of a count",
            ids.len(),
            crate::limits::RECENT_REQUESTS_MAX,
        )?;
        count.recent = ids;
    }

    if runs.next().is_some() {
        return Err(DecodeError::NoBase);
    }
    Ok(value.with_state(state))
}
