//! The keys that are set while a sweep runs. They are not in its snapshot, so it could otherwise record their
//! positions as vacant.

use std::collections::BTreeSet;
use std::ops::Bound;

use super::vacancies::{BYTES_MAX, memory_of, successor};
use crate::database::KeyRange;

/// All keys that were set within a range. If they use too much memory, the range is shortened.
pub struct Additions {
    start: Vec<u8>,
    /// The exclusive end of the range, or `None` if it is unbounded.
    end: Option<Vec<u8>>,
    keys: BTreeSet<Vec<u8>>,
    bytes: usize,
}

impl Additions {
    pub fn new((from, to): &KeyRange) -> Self {
        let start = match from {
            Bound::Included(key) | Bound::Excluded(key) => key.clone(),
            Bound::Unbounded => Vec::new(),
        };
        let end = match to {
            Bound::Included(key) => Some(successor(key)),
            Bound::Excluded(key) => Some(key.clone()),
            Bound::Unbounded => None,
        };
        Self {
            start,
            end,
            keys: BTreeSet::new(),
            bytes: 0,
        }
    }

    pub fn note(&mut self, key: &[u8]) {
        let is_within = *self.start <= *key && self.end.as_deref().is_none_or(|end| key < end);
        if is_within {
            let is_new = self.keys.insert(key.to_vec());
            if is_new {
                self.bytes += memory_of(key);
            }
        }

        while self.bytes > BYTES_MAX
            && let Some(last) = self.keys.pop_last()
        {
            self.bytes -= memory_of(&last);
            self.end = Some(last);
        }
    }

    /// Returns `end`, or the end of the range if that is earlier.
    pub fn limit(&self, end: Vec<u8>) -> Vec<u8> {
        match &self.end {
            Some(own) if *own < end => own.clone(),
            _ => end,
        }
    }

    /// Returns the keys in `start..end`.
    pub fn within(&self, start: &[u8], end: &[u8]) -> impl Iterator<Item = &Vec<u8>> {
        self.keys
            .range::<[u8], _>((Bound::Included(start), Bound::Excluded(end)))
    }
}
