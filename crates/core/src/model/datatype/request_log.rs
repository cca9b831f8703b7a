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

mod chunks;
mod delta;
mod increments;
#[cfg(test)]
mod laws;
mod missed_attempts;
mod places;
mod recorder;
mod removed_increments;
mod retention;
mod search;
#[cfg(test)]
mod tests;
mod withdrawal;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};

use bytes::Bytes;
use once_cell::race::OnceBox;

use self::chunks::{Aligned, Builder, Chunk, align};
pub(super) use self::places::PlaceHash;
pub(super) use self::recorder::Recorder;
use super::Field;
use crate::model::version::{Dot, VersionVector};

/// The typical encoded size of a field without its name.
const FIELD_BYTES: u64 = 8;

/// The recent requests of one value, sorted by dot. It is cheap to clone, and shares most of its memory with
/// the logs that it was made from.
#[derive(Clone, Default)]
pub struct RequestLog(Option<Arc<Content>>);

/// A log that is not empty.
#[derive(Default)]
struct Content {
    chunks: Vec<Arc<Chunk>>,
    len: usize,
    bytes: u64,
    increments_bytes: u64,
    /// These two take a pass over all entries, which most intermediate logs never need.
    checksum: OnceBox<u64>,
    repeated_increments: OnceBox<BTreeSet<u64>>,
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
    fn edition(&self) -> (u64, bool) {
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

        let mut log = Builder::default();
        log.extend(entries);
        log.finish()
    }

    fn of_chunks(chunks: Vec<Arc<Chunk>>) -> Self {
        if chunks.is_empty() {
            return Self::default();
        }

        let mut content = Content::default();
        let mut counters = None;
        for chunk in &chunks {
            content.len += chunk.entries.len();
            content.bytes += chunk.bytes;
            content.increments_bytes += chunk.increments_bytes;
            if let Some([first, last]) = &chunk.counters
                && counters.replace(last) != Some(first)
            {
                content.increments_bytes += first.bytes;
            }
        }
        content.bytes += content.increments_bytes;
        content.chunks = chunks;
        Self(Some(Arc::new(content)))
    }

    fn chunks(&self) -> &[Arc<Chunk>] {
        self.0.as_ref().map_or(&[], |content| &content.chunks)
    }

    pub fn entries(&self) -> impl DoubleEndedIterator<Item = &Arc<LoggedRequest>> + Clone {
        self.chunks().iter().flat_map(|chunk| &chunk.entries)
    }

    pub fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |content| content.len)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns a hash that tells the logs of one key apart. Deltas store it, so it must never change.
    pub fn checksum(&self) -> u64 {
        let Some(content) = &self.0 else { return 0 };
        *content.checksum.get_or_init(|| {
            let mix = |sum: u64, word: u64| (sum ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
            let mut sum = 0;
            for chunk in &content.chunks {
                let actor = chunk.first().dot.actor;
                for &[request, counter, revision, is_withdrawn, _] in &chunk.rows {
                    sum = mix(mix(sum, request), actor.node.0 ^ actor.sequence);
                    sum = mix(mix(mix(sum, counter), revision), is_withdrawn);
                }
            }
            Box::new(sum)
        })
    }

    /// Returns the approximate size of the encoded log.
    pub fn bytes(&self) -> u64 {
        self.0.as_ref().map_or(0, |content| content.bytes)
    }

    /// Returns the approximate size of the log in memory. Its encoding is never longer than this.
    pub fn memory_bytes(&self) -> u64 {
        16 * self.bytes()
    }

    /// Returns the part of [`bytes`](Self::bytes) that grows with the size of the requests.
    pub(super) fn increments_bytes(&self) -> u64 {
        self.0.as_ref().map_or(0, |content| content.increments_bytes)
    }

    /// Returns this log with `entries`, which must be sorted. They replace those that have the same dots.
    fn with_entries(&self, entries: impl IntoIterator<Item = Arc<LoggedRequest>>) -> Self {
        self.edited(entries.into_iter().map(|entry| (entry.dot, Some(entry))))
    }

    fn without(&self, dots: &BTreeSet<Dot>) -> Self {
        self.edited(dots.iter().map(|&dot| (dot, None)))
    }

    /// Sets or removes the entry of each dot in `edits`, which must be sorted.
    fn edited(&self, edits: impl Iterator<Item = (Dot, Option<Arc<LoggedRequest>>)>) -> Self {
        let mut edits = edits.peekable();
        if edits.peek().is_none() {
            return self.clone();
        }

        let mut log = Builder::default();
        for chunk in self.chunks() {
            while let Some((_, edit)) = edits.next_if(|(dot, _)| *dot < chunk.first().dot) {
                log.extend(edit);
            }
            if edits.peek().is_none_or(|(dot, _)| *dot > chunk.last().dot) {
                log.push_chunk(chunk);
                continue;
            }

            for entry in &chunk.entries {
                while let Some((_, edit)) = edits.next_if(|(dot, _)| *dot < entry.dot) {
                    log.extend(edit);
                }
                match edits.next_if(|(dot, _)| *dot == entry.dot) {
                    Some((_, edit)) => log.extend(edit),
                    None => log.push(Arc::clone(entry)),
                }
            }
        }
        log.extend(edits.filter_map(|(_, edit)| edit));
        log.finish()
    }

    /// Merges the logs of two values, which have the clocks `clock` and `other_clock`.
    #[must_use]
    pub(super) fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        let mut merged = Builder::default();
        for step in align(self, other) {
            match step {
                Aligned::Chunk(chunk) => merged.push_chunk(chunk),
                Aligned::Both(own, copy) if copy.edition() > own.edition() => merged.push(Arc::clone(copy)),
                Aligned::First(own) if other_clock.contains(own.dot) => {}
                Aligned::Second(added) if clock.contains(added.dot) => {}
                Aligned::Both(entry, _) | Aligned::First(entry) | Aligned::Second(entry) => {
                    merged.push(Arc::clone(entry));
                }
            }
        }
        merged.finish()
    }
}

impl PartialEq for RequestLog {
    fn eq(&self, other: &Self) -> bool {
        self.chunks() == other.chunks()
    }
}

impl Eq for RequestLog {}

impl fmt::Debug for RequestLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.entries()).finish()
    }
}

/// An empty log hashes nothing, so that the values in recordings of earlier releases keep their hashes.
impl Hash for RequestLog {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if !self.is_empty() {
            self.checksum().hash(state);
        }
    }
}
