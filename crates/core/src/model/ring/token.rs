//! Positions on the ring, and the partitions that contain them.

use core::fmt;

use bytes::BufMut;
use smallvec::SmallVec;

/// A point on the 64-bit ring.
///
/// A key's token is the xxh3-64 hash of its bucket type, bucket and key, each prefixed with its length as a
/// 32-bit little-endian integer. This mapping must never change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

impl Token {
    /// Returns the token of a key.
    pub fn of(bucket_type: &[u8], bucket: &[u8], key: &[u8]) -> Self {
        // A streaming hasher takes longer to set up than a usual key takes to hash.
        let parts = [bucket_type, bucket, key];
        let length = parts.iter().map(|part| size_of::<u32>() + part.len()).sum();
        let mut bytes = SmallVec::<[u8; 128]>::from_elem(0, length);

        let mut rest = bytes.as_mut_slice();
        for part in parts {
            rest.put_u32_le(u32::try_from(part.len()).unwrap_or(u32::MAX));
            rest.put_slice(part);
        }
        Self(xxhash_rust::xxh3::xxh3_64(&bytes))
    }

    /// Returns the partition that contains this token, in a ring with `partitions` partitions.
    ///
    /// # Panics
    ///
    /// Panics if `partitions` is not a power of two.
    #[inline]
    pub fn partition(self, partitions: u32) -> Partition {
        assert!(partitions.is_power_of_two());
        let bits = partitions.trailing_zeros();
        Partition(if bits == 0 {
            0
        } else {
            u32::try_from(self.0 >> (64 - bits)).unwrap_or(0)
        })
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// One of the ring's Q equal token ranges, numbered from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Partition(pub u32);

impl Partition {
    /// Returns the partition's number as a `usize`.
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_never_changes() {
        assert_eq!(xxhash_rust::xxh3::xxh3_64(b"abc"), 0x78af_5f94_892f_3950);
        assert_eq!(
            Token::of(b"default", b"carts", b"alice"),
            Token(0x78f0_c2fd_f9d1_b2d8)
        );
    }

    #[test]
    fn the_hash_distinguishes_bucket_and_key() {
        assert_ne!(Token::of(b"t", b"ab", b"c"), Token::of(b"t", b"a", b"bc"));
    }

    #[test]
    fn partitions_are_equal_ranges() {
        assert_eq!(Token(0).partition(8), Partition(0));
        assert_eq!(Token((1 << 61) - 1).partition(8), Partition(0));
        assert_eq!(Token(1 << 61).partition(8), Partition(1));
        assert_eq!(Token(u64::MAX).partition(8), Partition(7));
    }
}
