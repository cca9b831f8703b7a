//! A log as a delta from a *base*: the entries that the base lacks, and *runs* for the others. A run is two
//! numbers: how many entries of the base to skip, and how many to copy.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use super::RequestLog;
use super::chunks::{Aligned, Builder, Cursor, align};
use crate::model::version::VersionVector;

impl RequestLog {
    /// Returns the entries that `base` lacks, and the runs of those that it has.
    pub fn difference_from(&self, base: &Self) -> (Self, Vec<[u32; 2]>) {
        let mut new = Builder::default();
        let mut runs: Vec<[u32; 2]> = Vec::new();
        let mut skipped = 0;
        for step in align(self, base) {
            let shared = match step {
                Aligned::Chunk(chunk) => chunk.entries.len() as u32,
                Aligned::Both(own, copy) if Arc::ptr_eq(own, copy) || own.row() == copy.row() => 1,
                Aligned::Both(own, _) => {
                    new.push(Arc::clone(own));
                    skipped += 1;
                    continue;
                }
                Aligned::First(own) => {
                    new.push(Arc::clone(own));
                    continue;
                }
                Aligned::Second(_) => {
                    skipped += 1;
                    continue;
                }
            };
            match runs.last_mut() {
                Some([_, len]) if skipped == 0 => *len += shared,
                _ => runs.push([mem::take(&mut skipped), shared]),
            }
        }
        (new.finish(), runs)
    }

    /// Reverses [`difference_from`](Self::difference_from). Returns `None` if this log is too short for `runs`.
    pub fn with_difference(&self, new: &Self, runs: &[[u32; 2]]) -> Option<Self> {
        if new.is_empty() && runs == [[0, self.len() as u32]] {
            return Some(self.clone());
        }

        let mut shared = Builder::default();
        let mut cursor = Cursor::new(self);
        for &[skipped, len] in runs {
            cursor.advance(skipped as usize);
            let mut left = len as usize;
            while left > 0 {
                if let Some(chunk) = cursor.whole_chunk().filter(|chunk| chunk.entries.len() <= left) {
                    shared.push_chunk(chunk);
                    cursor.advance(chunk.entries.len());
                    left -= chunk.entries.len();
                } else {
                    shared.push(Arc::clone(cursor.take()?));
                    left -= 1;
                }
            }
        }
        Some(shared.finish().with_entries(new.entries().cloned()))
    }

    /// Returns whether `clock` has all dots that the entries mention.
    pub fn is_covered_by(&self, clock: &VersionVector) -> bool {
        self.chunks().iter().all(|chunk| clock.covers(&chunk.clock))
    }
}
