//! Tells that the database has no record with some key, so that the put of a new key need not ask the filter of each table.
//!
//! This is a Bloom filter of the tokens of all records. It has a fixed size, so it saves less the more keys a node has: about four of five
//! lookups at ten million keys. It is only in memory, and is not used before it has learned the records that the start has found.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::token_of;

const WORDS: usize = (4 << 20) / size_of::<u64>();
const PAGE_WORDS: usize = 512;

pub struct TokenFilter {
    words: Box<[AtomicU64]>,
    is_complete: AtomicBool,
}

impl Default for TokenFilter {
    fn default() -> Self {
        // Without optimisation, a loop over single words would take longer than the rest of a start.
        let mut pages = Vec::with_capacity(WORDS / PAGE_WORDS);
        for _ in 0..WORDS / PAGE_WORDS {
            pages.push(const { [const { AtomicU64::new(0) }; PAGE_WORDS] });
        }
        Self { words: pages.into_flattened().into(), is_complete: AtomicBool::new(false) }
    }
}

impl TokenFilter {
    pub fn add(&self, key: &[u8]) {
        let (word, bits) = self.place(key);
        word.fetch_or(bits, Ordering::Relaxed);
    }

    /// The caller must have added the keys of all records that the database had when it was opened, and still has.
    pub fn complete(&self) {
        self.is_complete.store(true, Ordering::Release);
    }

    pub fn excludes(&self, key: &[u8]) -> bool {
        let (word, bits) = self.place(key);
        self.is_complete.load(Ordering::Acquire) && word.load(Ordering::Relaxed) & bits != bits
    }

    /// Returns the two bits of a key. They depend on the end of its token, because its partition is in the beginning.
    fn place(&self, key: &[u8]) -> (&AtomicU64, u64) {
        let token = token_of(key);
        (&self.words[(token >> 12) as usize % WORDS], 1 << (token % 64) | 1 << ((token >> 6) % 64))
    }
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn a_complete_filter_excludes_nearly_all_other_keys_and_none_of_its_own() {
        let filter = TokenFilter::default();
        let key = |n: u32| xxh3_64(&n.to_be_bytes()).to_be_bytes();
        let excluded = |keys: std::ops::Range<u32>| keys.filter(|n| filter.excludes(&key(*n))).count();
        (0..100_000).for_each(|n| filter.add(&key(n)));
        assert_eq!(excluded(0..200_000), 0);
        filter.complete();
        assert_eq!(excluded(0..100_000), 0);
        assert!(excluded(100_000..200_000) > 99_000);
    }
}
