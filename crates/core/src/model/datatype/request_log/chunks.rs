//! The entries of a log in memory. A busy value has hundreds, and an update adds one and forgets one. So the
//! entries are grouped into immutable *chunks*, which successive logs share.
//!
//! Where a chunk starts depends only on the entries. Logs that came from different peers share no memory, but
//! they still have equal chunks, which a merge or a delta passes over at once.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::{iter, mem};

use super::{CounterPaths, LoggedRequest, RequestLog};
use crate::model::version::VersionVector;

/// The average length of a chunk. It is near the square root of a busy log's length, because a change costs one
/// step for each chunk, and one for each entry of the chunks that it touches.
const CHUNK_ENTRIES: u64 = 17;

/// The typical encoded sizes of an entry, an amount and a dot.
const ENTRY_BYTES: u64 = 14;
const AMOUNT_BYTES: u64 = 2;
const DOT_BYTES: u64 = 5;

/// Adjacent entries of one actor. There is at least one.
pub(super) struct Chunk {
    pub entries: Vec<Arc<LoggedRequest>>,
    /// The [row](LoggedRequest::row) of each entry, so that scans follow no pointers.
    pub rows: Vec<[u64; 5]>,
    /// The requests of the entries that have increments.
    pub counted: Vec<u64>,
    /// The earliest and the latest time of the other entries.
    pub uncounted_seconds: Option<[u64; 2]>,
    pub has_retries: bool,
    /// Covers all dots that the entries mention.
    pub clock: VersionVector,
    /// The size without the increments.
    pub bytes: u64,
    /// The size of the increments, without the first list of counters, which an earlier chunk may have too.
    pub increments_bytes: u64,
    /// The first and the last list of counters.
    pub counters: Option<[Arc<CounterPaths>; 2]>,
}

impl LoggedRequest {
    /// Returns the numbers that tell this copy of an entry from all others of its actor. They include the size,
    /// because an earlier release drops a part of the effect.
    pub(super) fn row(&self) -> [u64; 5] {
        let effect = &self.effect;
        let dots =
            effect.seen.entries().len() + effect.replaced.len() + effect.replaced_earlier.entries().len();
        [
            self.request,
            self.dot.counter,
            effect.revision,
            effect.is_withdrawn.into(),
            ENTRY_BYTES + DOT_BYTES * dots as u64 + size_of_val(&effect.overwrites[..]) as u64,
        ]
    }
}

impl Chunk {
    fn new(entries: Vec<Arc<LoggedRequest>>) -> Self {
        let mut chunk = Self {
            entries: Vec::new(),
            rows: Vec::with_capacity(entries.len()),
            counted: Vec::new(),
            uncounted_seconds: None,
            has_retries: false,
            clock: entries.last().map(|entry| entry.dot).into_iter().collect(),
            bytes: 0,
            increments_bytes: 0,
            counters: None,
        };
        for entry in &entries {
            chunk.add_to_totals(entry);
        }
        Self { entries, ..chunk }
    }

    fn add_to_totals(&mut self, entry: &LoggedRequest) {
        let effect = &entry.effect;
        let row @ [.., bytes] = entry.row();
        self.rows.push(row);
        self.bytes += bytes;
        self.has_retries |= effect.attempt > 0;
        for dots in [
            effect.seen.entries(),
            &effect.replaced,
            effect.replaced_earlier.entries(),
        ] {
            for &dot in dots {
                self.clock.insert(dot);
            }
        }
        if !entry.has_increments() {
            let [earliest, latest] = self.uncounted_seconds.unwrap_or([entry.second; 2]);
            self.uncounted_seconds = Some([earliest.min(entry.second), latest.max(entry.second)]);
            return;
        }

        self.counted.push(entry.request);
        self.increments_bytes += AMOUNT_BYTES * effect.amounts.len() as u64;
        self.increments_bytes += effect.count_gaps.len().saturating_sub(1) as u64;
        match &mut self.counters {
            None => self.counters = Some([&effect.counters; 2].map(Arc::clone)),
            Some([_, last]) if *last == effect.counters => {}
            Some([_, last]) => {
                self.increments_bytes += effect.counters.bytes;
                *last = Arc::clone(&effect.counters);
            }
        }
    }

    pub fn first(&self) -> &LoggedRequest {
        &self.entries[0]
    }

    pub fn last(&self) -> &LoggedRequest {
        &self.entries[self.entries.len() - 1]
    }

    fn has_rows_of(self: &Arc<Self>, other: &Arc<Self>) -> bool {
        Arc::ptr_eq(self, other) || (self.rows == other.rows && self.first().dot == other.first().dot)
    }
}

impl PartialEq for Chunk {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl Eq for Chunk {}

/// Makes a log from entries and chunks, which must come in the order of their dots.
#[derive(Default)]
pub(super) struct Builder {
    chunks: Vec<Arc<Chunk>>,
    /// The entries of the chunk that follows those.
    open: Vec<Arc<LoggedRequest>>,
}

impl Builder {
    pub fn push(&mut self, mut entry: Arc<LoggedRequest>) {
        // The requests to one map tend to change the same counters, so neighbours share that list.
        if let Some(last) = self.last()
            && entry.has_increments()
            && !Arc::ptr_eq(&last.effect.counters, &entry.effect.counters)
            && last.effect.counters == entry.effect.counters
        {
            entry.effect_mut().counters = Arc::clone(&last.effect.counters);
        }

        if self.starts_chunk(&entry) {
            self.close();
        } else {
            self.reopen();
        }
        self.open.push(entry);
    }

    pub fn extend(&mut self, entries: impl IntoIterator<Item = Arc<LoggedRequest>>) {
        for entry in entries {
            self.push(entry);
        }
    }

    pub fn push_chunk(&mut self, chunk: &Arc<Chunk>) {
        if self.starts_chunk(chunk.first()) {
            self.close();
            self.chunks.push(Arc::clone(chunk));
        } else {
            self.reopen();
            self.open.extend_from_slice(&chunk.entries);
        }
    }

    pub fn finish(mut self) -> RequestLog {
        self.close();
        RequestLog::of_chunks(self.chunks)
    }

    fn last(&self) -> Option<&LoggedRequest> {
        match self.open.last() {
            Some(entry) => Some(entry),
            None => self.chunks.last().map(|chunk| chunk.last()),
        }
    }

    fn starts_chunk(&self, entry: &LoggedRequest) -> bool {
        entry.request.is_multiple_of(CHUNK_ENTRIES)
            || self.last().is_none_or(|last| last.dot.actor != entry.dot.actor)
    }

    fn close(&mut self) {
        if !self.open.is_empty() {
            self.chunks.push(Arc::new(Chunk::new(mem::take(&mut self.open))));
        }
    }

    fn reopen(&mut self) {
        if self.open.is_empty()
            && let Some(last) = self.chunks.pop()
        {
            self.open.reserve(last.entries.len() + 1);
            self.open.extend_from_slice(&last.entries);
        }
    }
}

/// One step of a walk through two logs.
pub(super) enum Aligned<'a> {
    /// A chunk of the first log, whose rows the second has too.
    Chunk(&'a Arc<Chunk>),
    /// The two copies of an entry.
    Both(&'a Arc<LoggedRequest>, &'a Arc<LoggedRequest>),
    First(&'a Arc<LoggedRequest>),
    Second(&'a Arc<LoggedRequest>),
}

/// Walks through two logs in the order of their dots.
pub(super) fn align<'a>(first: &'a RequestLog, second: &'a RequestLog) -> impl Iterator<Item = Aligned<'a>> {
    let [mut first, mut second] = [first, second].map(Cursor::new);
    iter::from_fn(move || {
        if let (Some(chunk), Some(other)) = (first.whole_chunk(), second.whole_chunk())
            && chunk.has_rows_of(other)
        {
            first.advance(chunk.entries.len());
            second.advance(chunk.entries.len());
            return Some(Aligned::Chunk(chunk));
        }

        let order = match (first.peek(), second.peek()) {
            (Some(one), Some(other)) => one.dot.cmp(&other.dot),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        Some(match order {
            Ordering::Less => Aligned::First(first.take()?),
            Ordering::Equal => Aligned::Both(first.take()?, second.take()?),
            Ordering::Greater => Aligned::Second(second.take()?),
        })
    })
}

/// A position in a log.
pub(super) struct Cursor<'a> {
    chunks: &'a [Arc<Chunk>],
    /// The index in the first of those chunks.
    index: usize,
}

impl<'a> Cursor<'a> {
    pub fn new(log: &'a RequestLog) -> Self {
        Self {
            chunks: log.chunks(),
            index: 0,
        }
    }

    /// Returns the chunk that starts here, if one does.
    pub fn whole_chunk(&self) -> Option<&'a Arc<Chunk>> {
        self.chunks.first().filter(|_| self.index == 0)
    }

    pub fn peek(&self) -> Option<&'a Arc<LoggedRequest>> {
        Some(&self.chunks.first()?.entries[self.index])
    }

    pub fn take(&mut self) -> Option<&'a Arc<LoggedRequest>> {
        let entry = self.peek()?;
        self.advance(1);
        Some(entry)
    }

    pub fn advance(&mut self, entries: usize) {
        self.index = self.index.saturating_add(entries);
        while let Some((chunk, rest)) = self.chunks.split_first()
            && self.index >= chunk.entries.len()
        {
            self.index -= chunk.entries.len();
            self.chunks = rest;
        }
    }
}
