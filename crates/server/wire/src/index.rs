//! The disk keys of index entries: the bucket type, bucket, index, term and key, each escaped and terminated
//! as in [`encode_key`](crate::encode_key).
//!
//! The entries of a bucket therefore form a contiguous range, as do those of each index. Within an index,
//! entries are sorted by term and then by key. Each key also has an entry that records its existence, with an
//! empty index name and an empty term.

use bytes::{Bytes, BytesMut};
use cartwheel_core::Key;

use crate::error::DecodeError;
use crate::key::{decode_parts, put_part};
use crate::limits::{DISK_KEY_BYTES_MAX, TERM_BYTES_MAX};

/// Encodes an entry of the index `field`. The entry that records a key's existence has an empty `field` and
/// `term`.
pub fn encode_index_key(key: &Key, field: &[u8], term: &[u8]) -> Bytes {
    index_prefix(&[key.bucket_type(), key.bucket(), field, term, key.key()])
}

/// Returns the common prefix of all disk keys that begin with these parts.
pub fn index_prefix(parts: &[&[u8]]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(parts.iter().map(|part| part.len() + 2).sum());
    for part in parts {
        put_part(&mut bytes, part);
    }
    bytes.freeze()
}

/// Returns the parts in this order: bucket type, bucket, index, term, key.
pub fn decode_index_key(bytes: &[u8]) -> Result<[Vec<u8>; 5], DecodeError> {
    decode_parts(bytes)
}

/// Returns whether the store can hold this index entry. Client APIs reject longer entries, because the
/// storage engine would too.
pub fn index_key_fits(key: &Key, field: &[u8], term: &[u8]) -> bool {
    field.len() <= TERM_BYTES_MAX
        && term.len() <= TERM_BYTES_MAX
        && index_key_len(key, field, term) <= DISK_KEY_BYTES_MAX
}

/// Returns the size with which an index entry counts toward limits: its disk key, and the store's overhead.
pub fn index_entry_bytes(key: &Key, field: &[u8], term: &[u8]) -> u64 {
    const OVERHEAD_BYTES: u64 = 64;
    OVERHEAD_BYTES + index_key_len(key, field, term) as u64
}

fn index_key_len(key: &Key, field: &[u8], term: &[u8]) -> usize {
    let parts = [key.bucket_type(), key.bucket(), field, term, key.key()];
    parts.into_iter().map(escaped_len).sum()
}

/// Returns the size of an encoded part, in which each zero and the terminator take two bytes.
fn escaped_len(part: &[u8]) -> usize {
    part.len() + part.iter().filter(|byte| **byte == 0).count() + 2
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::KEY_BYTES_MAX;

    cartwheel_laws::laws! {
        fn entries_are_decoded_unchanged_and_sorted_by_their_parts(a: [Vec<u8>; 5], b: [Vec<u8>; 5]) -> bool {
            // Use only a few distinct bytes, so that common prefixes, zeros and escapes are likely.
            let few = |parts: [Vec<u8>; 5]| {
                parts.map(|part| {
                    part.iter().map(|byte| [0, 1, 2, 0xff][usize::from(byte % 4)]).collect::<Vec<u8>>()
                })
            };
            let a = few(a);
            let b = few(b);
            let encoded = |parts: &[Vec<u8>; 5]| index_prefix(&parts.each_ref().map(Vec::as_slice));
            let x = encoded(&a);
            let y = encoded(&b);
            x.cmp(&y) == a.cmp(&b) && decode_index_key(&x).as_ref() == Ok(&a)
        }
    }

    #[test]
    fn the_format_is_frozen() {
        let key = Key::new(b"carts", b"a\0b");
        let entry = encode_index_key(&key, b"n_int", b"7");
        assert_eq!(
            &entry[..],
            b"default\0\x01carts\0\x01n_int\0\x017\0\x01a\0\xffb\0\x01"
        );
        assert_eq!(
            &encode_index_key(&key, b"", b"")[..],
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
