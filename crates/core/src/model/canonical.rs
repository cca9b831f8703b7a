//! A platform-independent byte encoding of any value that implements `Hash`. Digests of traces, of a node's
//! outputs and of cluster plans are hashes of these bytes.

use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use xxhash_rust::xxh3::xxh3_128;

/// A `Hasher` that collects the bytes instead of hashing them. Integers are little-endian, and lengths are 64
/// bits wide. Pass it to [`Hash::hash`], then feed the collected bytes to a stable hash function.
#[derive(Debug, Default)]
pub struct CanonicalBytes(Vec<u8>);

impl CanonicalBytes {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self(Vec::with_capacity(bytes))
    }

    pub fn as_slice(&self) -> &[u8] {
        &self.0
    }

    pub(crate) fn truncate(&mut self, len: usize) {
        self.0.truncate(len);
    }

    /// Clears the bytes, keeping the allocation.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}

/// Returns the xxh3-128 hash of `value`, which is the same on every platform.
pub(crate) fn digest(value: &impl Hash) -> u128 {
    let mut bytes = CanonicalBytes::with_capacity(512);
    value.hash(&mut bytes);
    xxh3_128(&bytes.0)
}

macro_rules! little_endian {
    ($($write:ident: $word:ty),*) => {
        $(#[inline]
        fn $write(&mut self, value: $word) {
            self.write(&value.to_le_bytes());
        })*
    };
}

// `#[inline]` lets other crates inline these methods: writing a word is cheaper than a call.
impl Hasher for CanonicalBytes {
    /// Always returns 0, because this type computes no hash.
    fn finish(&self) -> u64 {
        0
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    #[inline]
    fn write_u8(&mut self, value: u8) {
        self.0.push(value);
    }

    little_endian!(write_u16: u16, write_u32: u32, write_u64: u64, write_u128: u128);

    #[inline]
    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }

    #[inline]
    fn write_isize(&mut self, value: isize) {
        self.write_u64(value as u64);
    }
}
