//! The recent requests of a set, grow-only set, HyperLogLog or map, by which a retried request takes effect once.
//!
//! A node can apply a request and be cut off before anybody hears of it. The client retries at another node,
//! and both attempts meet when the first node returns. By then, other requests have built on each of them, so
//! neither version can simply be dropped.
//!
//! A value therefore has one *log*, with an entry for each recent request: its ID, its dot, and what it did.
//! Three rules use it:
//!
//! - What an earlier attempt wrote is [withdrawn](withdrawal) in favour of its numbered retry.
//! - A remove that has seen one attempt also covers those that it has [missed](missed_attempts), and their
//!   [increments](removed_increments).
//! - An [increment](increments) that two nodes have counted is read once.
//!
//! Entries merge like the elements of a set: one is gone if the other copy has seen its dot, but has
//! [forgotten](retention) it. A release that does not know the log thus forgets all entries, and nothing
//! else.

mod increments;
mod missed_attempts;
mod places;
mod recorder;
mod removed_increments;
mod retention;
#[cfg(test)]
mod tests;
mod withdrawal;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use bytes::Bytes;

pub(super) use self::places::PlaceHash;
pub(super) use self::recorder::Recorder;
use super::Field;
use crate::model::encodings::attempt::RequestHash;
use crate::model::id::RequestId;
use crate::model::version::{Dot, VersionVector};

/// The typical encoded sizes of an entry, an amount, a dot, and a field without its name.
const ENTRY_BYTES: u64 = 14;
const AMOUNT_BYTES: u64 = 2;
const DOT_BYTES: u64 = 5;
const FIELD_BYTES: u64 = 8;

/// The recent requests of one value, sorted by dot. It is cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestLog {
    entries: Arc<[Arc<LoggedRequest>]>,
    checksum: u64,
    bytes: u64,
    increments_bytes: u64,
}

/// One attempt of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedRequest {
    /// The dot under which it wrote its content.
    pub dot: Dot,
    /// The hash of the request ID.
    pub request: u64,
    /// The time of the request, in seconds since 1970.
    pub second: u64,
    /// Shared by the entries that did the same.
    pub effect: Arc<RequestEffect>,
}

/// What an attempt did to a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RequestEffect {
    /// The number of earlier attempts, or 0 if the client does not count them.
    pub attempt: u64,
    /// For a numbered retry, the clock of the value that it was applied to.
    pub seen: VersionVector,
    /// The dots that it overwrote in elements, flags and registers: the latest few of each actor.
    pub replaced: Vec<Dot>,
    /// Covers the overwritten dots that are too old to be in `replaced`.
    pub replaced_earlier: VersionVector,
    /// Where it overwrote the `replaced` dots: for each overwrite, 24 bits of the place's hash above 8 bits for the
    /// dot's index. If this is empty, each dot may have been anywhere.
    pub overwrites: Vec<u32>,
    /// The counters that it incremented.
    pub counters: Arc<CounterPaths>,
    /// What it added to each of those. An amount becomes 0 when its actor subtracts it again, and `None` when
    /// the count was removed and the actor starts a new one.
    pub amounts: Vec<Option<i64>>,
    /// How many dots earlier its actor had last changed each of those counts, or 0 for a new count. The last
    /// gap also stands for all further counters, because they tend to be equal.
    pub count_gaps: Vec<u64>,
    /// How often the actor has changed `amounts`.
    pub revision: u64,
    /// Whether its dot has been removed from the content.
    pub is_withdrawn: bool,
}

/// The paths of some counters in a map, sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct CounterPaths {
    paths: Vec<Vec<Field>>,
    bytes: u64,
}

impl CounterPaths {
    pub fn new(mut paths: Vec<Vec<Field>>) -> Self {
        let mut bytes = 0;
        for field in paths.iter_mut().flatten() {
            // A slice would keep an entire network buffer alive.
            field.name = Bytes::copy_from_slice(&field.name);
            bytes += FIELD_BYTES + field.name.len() as u64;
        }
        Self { paths, bytes }
    }

    pub fn paths(&self) -> &[Vec<Field>] {
        &self.paths
    }

    fn position(&self, path: &[Field]) -> Option<usize> {
        self.paths.binary_search_by(|other| other[..].cmp(path)).ok()
    }
}

impl RequestEffect {
    fn count_gap(&self, path: &[Field]) -> Option<u64> {
        let index = self.counters.position(path)?;
        self.count_gaps.get(index).or(self.count_gaps.last()).copied()
    }
}

impl LoggedRequest {
    /// Returns what distinguishes the copies of one entry. The later copy has the greater value.
    pub fn edition(&self) -> (u64, bool) {
        (self.effect.revision, self.effect.is_withdrawn)
    }

    fn has_increments(&self) -> bool {
        !self.effect.amounts.is_empty()
    }

    fn effect_mut(self: &mut Arc<Self>) -> &mut RequestEffect {
        Arc::make_mut(&mut Arc::make_mut(self).effect)
    }
}

impl RequestLog {
    pub fn new(mut entries: Vec<Arc<LoggedRequest>>) -> Self {
        entries.sort_by_key(|entry| entry.dot);
        entries.dedup_by_key(|entry| entry.dot);

        let mut log = Self::default();
        let mut counters: Option<Arc<CounterPaths>> = None;
        for entry in &mut entries {
            // The requests to one map tend to change the same counters, so neighbours share that list.
            if entry.has_increments() {
                match &counters {
                    Some(shared) if Arc::ptr_eq(shared, &entry.effect.counters) => {}
                    Some(shared) if *shared == entry.effect.counters => {
                        entry.effect_mut().counters = Arc::clone(shared);
                    }
                    _ => {
                        log.increments_bytes += entry.effect.counters.bytes;
                        counters = Some(Arc::clone(&entry.effect.counters));
                    }
                }
            }
            log.add_to_totals(entry);
        }

        log.bytes += log.increments_bytes;
        log.entries = entries.into();
        log
    }

    fn add_to_totals(&mut self, entry: &LoggedRequest) {
        let effect = &entry.effect;
        let dots =
            effect.seen.entries().len() + effect.replaced.len() + effect.replaced_earlier.entries().len();
        self.bytes += ENTRY_BYTES + DOT_BYTES * dots as u64 + size_of_val(&effect.overwrites[..]) as u64;
        self.increments_bytes += AMOUNT_BYTES * effect.amounts.len() as u64;
        self.increments_bytes += effect.count_gaps.len().saturating_sub(1) as u64;

        for word in [
            entry.request,
            entry.dot.actor.node.0 ^ entry.dot.actor.sequence,
            entry.dot.counter,
            effect.revision,
            effect.is_withdrawn.into(),
        ] {
            self.checksum = (self.checksum ^ word)
                .wrapping_mul(0x9e37_79b9_7f4a_7c15)
                .rotate_left(29);
        }
    }

    pub fn entries(&self) -> &[Arc<LoggedRequest>] {
        &self.entries
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns a hash that tells the logs of one key apart. Deltas store it, so it must never change.
    pub fn checksum(&self) -> u64 {
        self.checksum
    }

    /// Returns the approximate size of the encoded log.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the approximate size of the log in memory. Its encoding is never longer than this.
    pub fn memory_bytes(&self) -> u64 {
        16 * self.bytes
    }

    /// Returns the part of [`bytes`](Self::bytes) that grows with the size of the requests.
    pub(super) fn increments_bytes(&self) -> u64 {
        self.increments_bytes
    }

    /// Returns whether the log has an attempt of `request`.
    pub fn contains(&self, request: RequestId) -> bool {
        let RequestHash(request) = RequestHash::of(request);
        self.entries.iter().any(|entry| entry.request == request)
    }

    /// Merges the logs of two values, which have the clocks `clock` and `other_clock`.
    #[must_use]
    pub(super) fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        if Arc::ptr_eq(&self.entries, &other.entries) {
            return self.clone();
        }

        let mut merged = Vec::with_capacity(self.entries.len());
        let mut theirs = other.entries.iter().peekable();
        for own in self.entries() {
            while let Some(added) = theirs.next_if(|entry| entry.dot < own.dot) {
                if !clock.contains(added.dot) {
                    merged.push(Arc::clone(added));
                }
            }
            match theirs.next_if(|entry| entry.dot == own.dot) {
                Some(copy) if copy.edition() > own.edition() => merged.push(Arc::clone(copy)),
                None if other_clock.contains(own.dot) => {}
                _ => merged.push(Arc::clone(own)),
            }
        }
        merged.extend(theirs.filter(|entry| !clock.contains(entry.dot)).cloned());
        Self::new(merged)
    }
}

/// An empty log hashes nothing, so that the values in recordings of earlier releases keep their hashes.
impl Hash for RequestLog {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if !self.is_empty() {
            self.checksum.hash(state);
        }
    }
}
