//! Counts the buckets of an export, whose keys arrive in any order.

use std::hash::{BuildHasher, RandomState};

/// Takes 8 to 16 bytes for each bucket. Two of a billion buckets count as one with a chance of 3 %.
#[derive(Default)]
pub struct DistinctBuckets {
    hasher: RandomState,
    hashes: Vec<u64>,
    /// The number of hashes when duplicates were last removed.
    known: usize,
}

impl DistinctBuckets {
    pub fn add(&mut self, bucket_type: &[u8], bucket: &[u8]) {
        let hash = self.hasher.hash_one((bucket_type, bucket));
        if self.hashes.last() != Some(&hash) {
            self.hashes.push(hash);
        }
        if self.hashes.len() > 2 * self.known + 1_024 {
            self.count();
        }
    }

    pub fn count(&mut self) -> usize {
        self.hashes.sort_unstable();
        self.hashes.dedup();
        self.known = self.hashes.len();
        self.known
    }
}
