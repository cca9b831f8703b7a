//! A filter that rules out keys without a record, so that the put of a new key does not have to check every
//! table's filter.
//!
//! It is a Bloom filter over the tokens of all records. Its size is fixed, so it saves less as a node gains
//! keys: about four in five lookups at ten million keys. It is kept only in memory, and is not used until the
//! records that existed at startup have been added.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::token_of;

const WORDS: usize = (4 << 20) / size_of::<u64>();
const PAGE_WORDS: usize = 512;

/// The size from which a record is large.
pub const LARGE_BYTES: usize = 512 << 10;

pub struct TokenFilter {
    words: Box<[AtomicU64]>,
    /// A second filter, for the keys that have had a large record.
    large: Box<[AtomicU64]>,
    has_large: AtomicBool,
    is_complete: AtomicBool,
}

impl Default for TokenFilter {
    fn default() -> Self {
        // In unoptimized builds, initializing word by word would take longer than the rest of startup.
        let mut pages = Vec::with_capacity(WORDS / PAGE_WORDS);
        for _ in 0..WORDS / PAGE_WORDS {
            pages.push(const { [const { AtomicU64::new(0) }; PAGE_WORDS] });
        }

        let large = (0..WORDS / 32).map(|_| AtomicU64::new(0)).collect();
        Self {
            words: pages.into_flattened().into(),
            large,
            has_large: AtomicBool::new(false),
            is_complete: AtomicBool::new(false),
        }
    }
}

impl TokenFilter {
    pub fn add(&self, key: &[u8], record_bytes: usize) {
        insert(&self.words, key);
        if record_bytes >= LARGE_BYTES {
            insert(&self.large, key);
            self.has_large.store(true, Ordering::Relaxed);
        }
    }

    pub fn may_be_large(&self, key: &[u8]) -> bool {
        self.has_large.load(Ordering::Relaxed) && contains(&self.large, key)
    }

    /// Returns whether a key may have a large record that this filter has not seen yet.
    pub fn may_lack_large(&self) -> bool {
        self.has_large.load(Ordering::Relaxed) && !self.is_complete.load(Ordering::Acquire)
    }

    /// Enables the filter. The caller must have added the key of every record that existed when the database
    /// was opened and still exists.
    pub fn complete(&self) {
        self.is_complete.store(true, Ordering::Release);
    }

    pub fn excludes(&self, key: &[u8]) -> bool {
        self.is_complete.load(Ordering::Acquire) && !contains(&self.words, key)
    }
}

fn insert(words: &[AtomicU64], key: &[u8]) {
    let (word, bits) = place(words, key);
    word.fetch_or(bits, Ordering::Relaxed);
}

fn contains(words: &[AtomicU64], key: &[u8]) -> bool {
    let (word, bits) = place(words, key);
    word.load(Ordering::Relaxed) & bits == bits
}

/// Returns the word and the two bits for a key. They come from the low bits of its token, because the
/// high bits determine the partition.
fn place<'a>(words: &'a [AtomicU64], key: &[u8]) -> (&'a AtomicU64, u64) {
    let token = token_of(key);
    (
        &words[(token >> 12) as usize % words.len()],
        1 << (token % 64) | 1 << ((token >> 6) % 64),
    )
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
        (0..100_000).for_each(|n| filter.add(&key(n), 0));
        assert_eq!(excluded(0..200_000), 0);
        filter.complete();
        assert_eq!(excluded(0..100_000), 0);
        assert!(excluded(100_000..200_000) > 99_000);
    }
}
