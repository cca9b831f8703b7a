//! Keeps a set of ranges of keys, within a limit of memory.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

/// The limit for the vacancies of a keyspace, and for the keys that were added to it. Beyond it, sweeps find all vacancies anew.
pub const BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
pub struct Vacancies {
    /// The ranges do not overlap. Each has its first key, and the first key behind it.
    ends: BTreeMap<Vec<u8>, Vec<u8>>,
    bytes: usize,
}

impl Vacancies {
    /// Returns the first key behind the range that contains `key`.
    pub fn end_of(&self, key: &[u8]) -> Option<&[u8]> {
        self.last_until(Bound::Included(key)).map(|(_, end)| &end[..]).filter(|end| key < *end)
    }

    /// Joins `range` with those that it overlaps.
    pub fn add(&mut self, mut range: Range<Vec<u8>>) {
        while let Some(other) = self.take(&range) {
            range = range.start.min(other.start)..range.end.max(other.end);
        }
        self.insert(range);
    }

    /// Takes `key` out of its range.
    pub fn divide(&mut self, key: &[u8]) {
        let hole = key.to_vec()..successor(key);
        if let Some(around) = self.take(&hole) {
            self.insert(around.start..hole.start);
            self.insert(hole.end..around.end);
        }
    }

    fn last_until(&self, start: Bound<&[u8]>) -> Option<(&Vec<u8>, &Vec<u8>)> {
        self.ends.range::<[u8], _>((Bound::Unbounded, start)).next_back()
    }

    /// Removes the last range that overlaps `range`.
    fn take(&mut self, range: &Range<Vec<u8>>) -> Option<Range<Vec<u8>>> {
        let (start, _) =
            self.last_until(Bound::Excluded(&range.end)).filter(|(_, end)| **end > range.start)?;
        let (start, end) = self.ends.remove_entry(&start.clone())?;
        self.bytes -= memory_of(&start) + memory_of(&end);
        Some(start..end)
    }

    fn insert(&mut self, Range { start, end }: Range<Vec<u8>>) {
        if self.bytes > BYTES_MAX {
            *self = Self::default();
        }
        if start < end {
            self.bytes += memory_of(&start) + memory_of(&end);
            self.ends.insert(start, end);
        }
    }
}

/// Returns the least key that is greater than `key`.
pub fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Estimates the bytes that a collection needs for `key`.
pub fn memory_of(key: &[u8]) -> usize {
    size_of::<Vec<u8>>() + key.len()
}
