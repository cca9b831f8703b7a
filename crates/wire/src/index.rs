//! The disk keys of index entries. They consist of the bucket type, the bucket, the index, the term and the key. Each part is
//! escaped and terminated as in [`encode_key`](crate::encode_key).
//!
//! The entries of a bucket are therefore a contiguous range, and so are the entries of each index. Within an index, the entries
//! are sorted by term and then by key. The existence of a key is an entry too, in an index with an empty name and with an empty
//! term.

use bytes::{Bytes, BytesMut};
use cartwheel_core::Key;

use crate::error::DecodeError;
use crate::key::{put_part, take_part};
use crate::limits::{DISK_KEY_BYTES_MAX, TERM_BYTES_MAX};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexKey<'a> {
    pub bucket_type: &'a [u8],
    pub bucket: &'a [u8],
    /// The name of the index. It is empty for the entry that records the existence of the key.
    pub field: &'a [u8],
    pub term: &'a [u8],
    pub key: &'a [u8],
}

impl<'a> IndexKey<'a> {
    pub fn existence(key: &'a Key) -> Self {
        Self::of(key, b"", b"")
    }

    pub fn of(key: &'a Key, field: &'a [u8], term: &'a [u8]) -> Self {
        Self { bucket_type: key.bucket_type(), bucket: key.bucket(), field, term, key: key.key() }
    }

    pub fn encode(&self) -> Bytes {
        let Self { bucket_type, bucket, field, term, key } = *self;
        index_prefix(&[bucket_type, bucket, field, term, key])
    }
}

/// Returns the common prefix of all disk keys that begin with these parts.
pub fn index_prefix(parts: &[&[u8]]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(parts.iter().map(|part| part.len() + 2).sum());
    for part in parts {
        put_part(&mut bytes, part);
    }
    bytes.freeze()
}

/// Decodes the disk key of an index entry. The function returns its parts in this order: bucket type, bucket, index,
/// term, key.
pub fn decode_index_key(mut bytes: &[u8]) -> Result<[Vec<u8>; 5], DecodeError> {
    let mut parts: [Vec<u8>; 5] = Default::default();
    for part in &mut parts {
        *part = take_part(&mut bytes)?;
    }
    if bytes.is_empty() { Ok(parts) } else { Err(DecodeError::Key("bytes after its end")) }
}

/// Checks whether the store can hold this index entry. Client APIs refuse entries that are too long, because the storage engine
/// would refuse them too.
pub fn index_key_fits(key: &Key, field: &[u8], term: &[u8]) -> bool {
    let escaped = |part: &[u8]| part.len() + part.iter().filter(|byte| **byte == 0).count() + 2;
    let parts = [key.bucket_type(), key.bucket(), field, term, key.key()];
    field.len() <= TERM_BYTES_MAX
        && term.len() <= TERM_BYTES_MAX
        && parts.into_iter().map(escaped).sum::<usize>() <= DISK_KEY_BYTES_MAX
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::KEY_BYTES_MAX;

    quickcheck::quickcheck! {
        fn entries_are_decoded_unchanged_and_sorted_by_their_parts(a: [Vec<u8>; 5], b: [Vec<u8>; 5]) -> bool {
            // Use only a few distinct bytes, so that common prefixes, zeros and escapes are likely.
            let few = |parts: [Vec<u8>; 5]| {
                parts.map(|part| part.iter().map(|it| [0, 1, 2, 0xff][usize::from(it % 4)]).collect::<Vec<u8>>())
            };
            let (a, b) = (few(a), few(b));
            let encoded = |parts: &[Vec<u8>; 5]| {
                let [bucket_type, bucket, field, term, key] = parts;
                IndexKey { bucket_type, bucket, field, term, key }.encode()
            };
            let (x, y) = (encoded(&a), encoded(&b));
            x.cmp(&y) == a.cmp(&b) && decode_index_key(&x).as_ref() == Ok(&a)
        }
    }

    #[test]
    fn the_format_is_frozen() {
        let key = Key::new(b"carts", b"a\0b");
        let entry = IndexKey::of(&key, b"n_int", b"7").encode();
        assert_eq!(&entry[..], b"default\0\x01carts\0\x01n_int\0\x017\0\x01a\0\xffb\0\x01");
        assert_eq!(
            &IndexKey::existence(&key).encode()[..],
            b"default\0\x01carts\0\x01\0\x01\0\x01a\0\xffb\0\x01"
        );
    }

    #[test]
    fn every_valid_key_has_an_entry_and_too_long_terms_are_refused() {
        let longest = Key::new(b"", &vec![0; KEY_BYTES_MAX - Key::DEFAULT_TYPE.len()]);
        assert!(index_key_fits(&longest, b"", b""));
        assert!(!index_key_fits(&longest, b"f_bin", &[b'x'; 2_000]));
        let short = Key::new(b"b", b"k");
        assert!(index_key_fits(&short, b"f_bin", &vec![b'x'; TERM_BYTES_MAX]));
        assert!(!index_key_fits(&short, b"f_bin", &vec![b'x'; TERM_BYTES_MAX + 1]));
    }
}
