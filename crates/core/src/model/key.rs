//! The full key of a value: bucket type, bucket and key, with its position on the ring.

use alloc::sync::Arc;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};

use bytes::BufMut;

use crate::model::ring::Token;

/// A bucket type, bucket and key, with the [`Token`] that they hash to.
///
/// Keys are cheap to clone. They are ordered by token first, so that each partition is a contiguous range of
/// an ordered store.
#[derive(Clone, PartialEq, Eq)]
pub struct Key {
    /// Stored outside `names`, so that most comparisons do not have to follow the pointer.
    token: Token,
    /// The bucket type, bucket and key, each prefixed with its little-endian length. These are the [canonical
    /// bytes](crate::model::canonical) of the three names, so a single write hashes them.
    names: Arc<[u8]>,
}

fn join_names(names: [&[u8]; 3]) -> Arc<[u8]> {
    let length = names.iter().map(|name| size_of::<u64>() + name.len()).sum();
    let mut joined: Arc<[u8]> = core::iter::repeat_n(0, length).collect();

    let mut rest = Arc::get_mut(&mut joined).expect("nothing else has it yet");
    for name in names {
        rest.put_u64_le(name.len() as u64);
        rest.put_slice(name);
    }
    joined
}

/// Returns the first of the joined `names`, and the others.
#[inline]
fn split_name(names: &[u8]) -> (&[u8], &[u8]) {
    let (length, rest) = names.split_first_chunk().expect("a key has three names");
    rest.split_at(u64::from_le_bytes(*length) as usize)
}

impl Hash for Key {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.token.hash(state);
        state.write(&self.names);
    }
}

impl Key {
    /// The bucket type that applies if the client specifies none.
    pub const DEFAULT_TYPE: &'static [u8] = b"default";

    /// Creates a key in a bucket of the [default type](Self::DEFAULT_TYPE).
    pub fn new(bucket: &[u8], key: &[u8]) -> Self {
        Self::typed(Self::DEFAULT_TYPE, bucket, key)
    }

    /// Creates a key in a bucket of the given type.
    pub fn typed(bucket_type: &[u8], bucket: &[u8], key: &[u8]) -> Self {
        Self {
            token: Token::of(bucket_type, bucket, key),
            names: join_names([bucket_type, bucket, key]),
        }
    }

    /// Returns a lower bound for all keys with `token`. Its names are all empty, so it sorts before them, and
    /// no client can use it.
    pub fn before(token: Token) -> Self {
        Self {
            token,
            names: join_names([b""; 3]),
        }
    }

    /// Returns a hash that is wide enough to identify the key.
    pub(crate) fn digest(&self) -> u128 {
        xxhash_rust::xxh3::xxh3_128(&self.names)
    }

    /// Returns the key's position on the ring.
    #[inline]
    pub fn token(&self) -> Token {
        self.token
    }

    /// Returns the name of the bucket type, which is `default` if the client specified none.
    #[inline]
    pub fn bucket_type(&self) -> &[u8] {
        split_name(&self.names).0
    }

    /// Returns the name of the bucket.
    #[inline]
    pub fn bucket(&self) -> &[u8] {
        let (_, rest) = split_name(&self.names);
        split_name(rest).0
    }

    /// Returns the name of the key within its bucket.
    #[inline]
    pub fn key(&self) -> &[u8] {
        let (_, rest) = split_name(&self.names);
        let (_, rest) = split_name(rest);
        split_name(rest).0
    }

    fn compare_names(&self, other: &Self) -> Ordering {
        let own = (self.bucket_type(), self.bucket(), self.key());
        own.cmp(&(other.bucket_type(), other.bucket(), other.key()))
    }
}

impl Ord for Key {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        // Equal keys are usually clones that share their names.
        let compare_parts = || {
            if Arc::ptr_eq(&self.names, &other.names) {
                Ordering::Equal
            } else {
                self.compare_names(other)
            }
        };
        self.token.cmp(&other.token).then_with(compare_parts)
    }
}

impl PartialOrd for Key {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.bucket_type() != Self::DEFAULT_TYPE {
            write!(f, "{}/", self.bucket_type().escape_ascii())?;
        }
        write!(
            f,
            "{}/{}",
            self.bucket().escape_ascii(),
            self.key().escape_ascii()
        )
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::model::canonical::digest;

    type Names = (Vec<u8>, Vec<u8>, Vec<u8>);

    /// Returns a key with these names. All such keys have the same token.
    fn key((bucket_type, bucket, key): &Names) -> Key {
        Key {
            token: Token(7),
            ..Key::typed(bucket_type, bucket, key)
        }
    }

    cartwheel_laws::laws! {
        fn a_key_returns_its_names_and_is_hashed_like_them(names: Names) -> bool {
            let key = key(&names);
            (key.bucket_type(), key.bucket(), key.key()) == (&names.0, &names.1, &names.2)
                && digest(&key) == digest(&(key.token(), names))
        }

        fn keys_with_the_same_token_are_ordered_by_their_names(a: Names, b: Names) -> bool {
            let others = [
                (a.0.clone(), a.1.clone(), b.2.clone()),
                (a.0.clone(), b.1.clone(), b.2.clone()),
                a.clone(),
                b,
            ];
            others.iter().all(|b| key(&a).cmp(&key(b)) == a.cmp(b) && (key(&a) == key(b)) == (a == *b))
        }
    }
}
