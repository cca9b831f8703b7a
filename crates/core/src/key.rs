//! The full key of a value: bucket type, bucket and key, with the position on the ring.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::cmp::Ordering;
use core::fmt;

use crate::ring::Token;

/// A bucket type, bucket and key, with the [`Token`] that they hash to. A key is cheap to clone. Keys are ordered by
/// token first, so that each partition is one range of an ordered store.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Key {
    /// The token is stored outside `parts`, so that most comparisons do not have to follow the pointer.
    token: Token,
    parts: Arc<Parts>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Parts {
    bucket_type: Box<[u8]>,
    bucket: Box<[u8]>,
    key: Box<[u8]>,
}

impl Key {
    /// The bucket type of a bucket for which the client names no type.
    pub const DEFAULT_TYPE: &'static [u8] = b"default";

    pub fn new(bucket: &[u8], key: &[u8]) -> Self {
        Self::typed(Self::DEFAULT_TYPE, bucket, key)
    }

    pub fn typed(bucket_type: &[u8], bucket: &[u8], key: &[u8]) -> Self {
        Self {
            token: Token::of(bucket_type, bucket, key),
            parts: Arc::new(Parts {
                bucket_type: bucket_type.into(),
                bucket: bucket.into(),
                key: key.into(),
            }),
        }
    }

    /// Returns the lower bound for all keys with `token`. All its names are empty, so it sorts before them. It is not the
    /// key of any client.
    pub fn before(token: Token) -> Self {
        Self { token, parts: Arc::new(Parts { bucket_type: [].into(), bucket: [].into(), key: [].into() }) }
    }

    pub fn token(&self) -> Token {
        self.token
    }

    /// Returns the type of the bucket: `default` if the client named none.
    pub fn bucket_type(&self) -> &[u8] {
        &self.parts.bucket_type
    }

    pub fn bucket(&self) -> &[u8] {
        &self.parts.bucket
    }

    pub fn key(&self) -> &[u8] {
        &self.parts.key
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        // Equal keys are usually copies that share their names.
        let compare_parts = || match Arc::ptr_eq(&self.parts, &other.parts) {
            true => Ordering::Equal,
            false => self.parts.cmp(&other.parts),
        };
        self.token.cmp(&other.token).then_with(compare_parts)
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.bucket_type() != Self::DEFAULT_TYPE {
            write!(f, "{}/", self.bucket_type().escape_ascii())?;
        }
        write!(f, "{}/{}", self.bucket().escape_ascii(), self.key().escape_ascii())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
