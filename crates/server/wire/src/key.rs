//! Disk keys: the token (8 bytes, big-endian), followed by the bucket type, bucket and key, each escaped and
//! terminated.
//!
//! Within a part, a zero byte is escaped as `00 ff`, and the terminator is `00 01`. Length prefixes would be
//! simpler, but do not preserve order. With escapes, the bytes sort exactly like [`Key`], even if tokens
//! collide. A partition is therefore a contiguous range, as are the keys of one bucket with the same token.

use std::ffi::CStr;

use bytes::{BufMut, Bytes, BytesMut};
use cartwheel_core::Key;

use crate::error::{DecodeError, check_limit};
use crate::limits::KEY_BYTES_MAX;

const TOKEN_BYTES: usize = 8;
const ESCAPE: u8 = 0x00;
const ZERO: u8 = 0xff;
const END: u8 = 0x01;

/// Returns whether `key` is within [`KEY_BYTES_MAX`]. Client APIs reject longer keys, because peers and the
/// store would too.
pub fn key_fits(key: &Key) -> bool {
    check_parts([key.bucket_type(), key.bucket(), key.key()]).is_ok()
}

/// Encodes a disk key. If the key [fits](key_fits), the result is at most 8 + 2 * [`KEY_BYTES_MAX`] + 6 bytes
/// long.
pub fn encode_key(key: &Key) -> Bytes {
    let parts = [key.bucket_type(), key.bucket(), key.key()];
    let unescaped: usize = parts.iter().map(|part| part.len() + 2).sum();

    let mut bytes = BytesMut::with_capacity(TOKEN_BYTES + unescaped);
    bytes.put_u64(key.token().0);
    for part in parts {
        put_part(&mut bytes, part);
    }
    bytes.freeze()
}

/// Decodes a disk key, and checks that it hashes to its token.
pub fn decode_key(bytes: &[u8]) -> Result<Key, DecodeError> {
    let (token, rest) = bytes
        .split_first_chunk::<TOKEN_BYTES>()
        .ok_or(DecodeError::Key("shorter than a token"))?;
    let [bucket_type, bucket, key] = decode_parts(rest)?;
    check_parts([&bucket_type, &bucket, &key])?;
    let key = Key::typed(&bucket_type, &bucket, &key);

    let stored = u64::from_be_bytes(*token);
    let expected = key.token().0;
    if stored == expected {
        Ok(key)
    } else {
        Err(DecodeError::Token { stored, expected })
    }
}

/// Checks the total size of a bucket type, a bucket and a key.
pub fn check_parts(parts: [&[u8]; 3]) -> Result<(), DecodeError> {
    let bytes: usize = parts.iter().map(|part| part.len()).sum();
    check_limit("bytes of a key", bytes, KEY_BYTES_MAX)
}

/// Appends `part`, escaped and terminated.
pub fn put_part(bytes: &mut BytesMut, mut part: &[u8]) {
    while let Some((piece, rest)) = split_at_zero(part) {
        bytes.put_slice(piece);
        bytes.put_slice(&[ESCAPE, ZERO]);
        part = rest;
    }
    bytes.put_slice(part);
    bytes.put_slice(&[ESCAPE, END]);
}

/// Returns the bytes before and after the first zero.
fn split_at_zero(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    // This is the standard library's `memchr`, which is many times faster than a loop over a long key.
    let before = CStr::from_bytes_until_nul(bytes).ok()?.to_bytes();
    Some((before, &bytes[before.len() + 1..]))
}

/// Decodes bytes that consist of exactly `N` parts.
pub fn decode_parts<const N: usize>(mut bytes: &[u8]) -> Result<[Vec<u8>; N], DecodeError> {
    let mut parts = [const { Vec::new() }; N];
    for part in &mut parts {
        loop {
            let (piece, escaped) = split_at_zero(bytes).ok_or(DecodeError::Key("an unterminated part"))?;
            let [code @ (ZERO | END), rest @ ..] = escaped else {
                return Err(DecodeError::Key("an unknown escape"));
            };
            part.extend_from_slice(piece);
            bytes = rest;
            if *code == END {
                break;
            }
            part.push(0);
        }
    }

    if bytes.is_empty() {
        Ok(parts)
    } else {
        Err(DecodeError::Key("trailing bytes"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(parts: &[Vec<u8>]) -> Bytes {
        let mut bytes = BytesMut::new();
        for part in parts {
            put_part(&mut bytes, part);
        }
        bytes.freeze()
    }

    #[test]
    fn encoded_parts_sort_like_the_original_bytes() {
        fn holds(a: [Vec<u8>; 3], b: [Vec<u8>; 3]) -> bool {
            // Use only a few distinct bytes, so that common prefixes, zeros and escapes are likely.
            let few = |parts: [Vec<u8>; 3]| {
                parts.map(|part| {
                    part.iter()
                        .map(|b| [0, 1, 2, 0xff][usize::from(b % 4)])
                        .collect::<Vec<u8>>()
                })
            };
            let a = few(a);
            let b = few(b);
            parts(&a).cmp(&parts(&b)) == a.cmp(&b)
        }
        cartwheel_laws::checker().quickcheck(holds as fn([Vec<u8>; 3], [Vec<u8>; 3]) -> bool);
        for (a, b) in [
            ("", "\0"),
            ("\0", "\0\0"),
            ("a", "a\0"),
            ("a\0", "a\u{1}"),
            ("\0", "\u{1}"),
        ] {
            let one = |part: &str| parts(&[part.as_bytes().to_vec()]);
            assert!(one(a) < one(b), "{a:?} {b:?}");
        }
    }
}
