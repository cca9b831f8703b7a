//! Deduplication of values within a segment. A node handles most values more than once: when a client writes
//! them, after its store has merged them, and on each get. A segment stores each large value once, and only
//! its hash after that.
//!
//! If the frame with the value is damaged, later occurrences are read as [redacted](crate::redact) values.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasherDefault, Hash, Hasher};

use bytes::{Buf, Bytes};
use cartwheel_core::canonical::CanonicalBytes;
use cartwheel_wire::{DecodeError, LargeValue, SplitMessage};
use prost::encoding::{decode_varint, encode_varint};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::format::PAYLOAD_BYTES_MAX;
use crate::redact::repeat_hash;

/// The maximum size of the values in a segment that later inputs can refer to, in bytes. A reader keeps them
/// in memory.
const VALUES_BYTES_MAX: usize = 64 << 20;
/// The maximum number of stored values whose hashes the writer remembers.
const STORED_VALUES_MAX: usize = 100_000;

/// A hasher for keys that are already hashes, so that their first bytes suffice.
#[derive(Clone, Copy, Debug, Default)]
struct PrefixHasher(u64);

impl Hasher for PrefixHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// The large values that have been written to the current segment.
#[derive(Debug, Default)]
pub struct WrittenValues {
    hashes: HashSet<u128, BuildHasherDefault<PrefixHasher>>,
    bytes: usize,
    /// The hashes of values read from the store, by [identity](Self::identity). Saves hashing a value again
    /// on each get.
    stored: HashMap<u64, u128, BuildHasherDefault<PrefixHasher>>,
    scratch: CanonicalBytes,
}

impl WrittenValues {
    /// Appends `message` to `content`, replacing values that the segment already contains with their hashes.
    ///
    /// After the number of values, it writes for each: the length of the preceding bytes, those bytes, twice
    /// the length of the value (plus 1 for a hash), and the value or its hash. The trailing bytes have no
    /// length prefix.
    pub fn replace(&mut self, message: &SplitMessage, content: &mut Vec<u8>) {
        let mut from = 0;
        encode_varint(message.values().len() as u64, content);
        for value @ LargeValue { position, data, .. } in message.values() {
            let hash = self.add(value);
            encode_varint((position - from) as u64, content);
            content.extend_from_slice(&message.bytes[from..*position]);
            encode_varint((data.len() as u64) << 1 | u64::from(hash.is_some()), content);
            match hash {
                Some(hash) => content.extend_from_slice(&hash.to_le_bytes()),
                None => content.extend_from_slice(data),
            }
            from = *position;
        }
        content.extend_from_slice(&message.bytes[from..]);
    }

    /// Returns the hash of `value` if the segment already contains the value. Otherwise, the caller must
    /// write it.
    fn add(&mut self, value: &LargeValue) -> Option<u128> {
        let identity = self.identity(value);
        if let Some(hash) = identity.and_then(|identity| self.stored.get(&identity)) {
            return Some(*hash);
        }

        let hash = xxh3_128(&value.data);
        if !self.hashes.contains(&hash) {
            if self.bytes + value.data.len() <= VALUES_BYTES_MAX {
                self.bytes += value.data.len();
                self.hashes.insert(hash);
            }
            return None;
        }

        if self.stored.len() >= STORED_VALUES_MAX {
            self.stored.clear();
        }
        if let Some(identity) = identity {
            self.stored.insert(identity, hash);
        }
        Some(hash)
    }

    /// Identifies a stored value by its dot and its memory address. The dot alone would suffice, because
    /// versions are immutable, but a recording should also expose a bug that gives two values the same dot.
    fn identity(&mut self, LargeValue { data, stored_as, .. }: &LargeValue) -> Option<u64> {
        self.scratch.clear();
        (stored_as.as_ref()?, data.as_ptr().addr(), data.len()).hash(&mut self.scratch);
        Some(xxh3_64(self.scratch.as_slice()))
    }
}

/// The large values that have been read from a segment, by hash.
#[derive(Debug, Default)]
pub(crate) struct ReadValues {
    values: HashMap<u128, Bytes>,
    bytes: usize,
}

impl ReadValues {
    /// The inverse of [`WrittenValues::replace`].
    pub fn restore(&mut self, mut content: Bytes) -> Result<Bytes, DecodeError> {
        let mut plain = Vec::with_capacity(content.len());
        for _ in 0..decode_varint(&mut content)? {
            let gap = decode_varint(&mut content)?;
            plain.extend_from_slice(&take(&mut content, gap)?);

            let length = decode_varint(&mut content)?;
            let is_hash = length & 1 == 1;
            let length = length >> 1;
            if is_hash {
                let length = match usize::try_from(length) {
                    Ok(length) if plain.len() + length <= PAYLOAD_BYTES_MAX => length,
                    _ => {
                        return Err(DecodeError::OutOfRange {
                            field: "value",
                            got: length,
                        });
                    }
                };
                let hash = take(&mut content, 16)?.get_u128_le();
                match self.values.get(&hash) {
                    Some(value) => plain.extend_from_slice(value),
                    None => plain.extend(repeat_hash(hash, length)),
                }
            } else {
                let value = take(&mut content, length)?;
                plain.extend_from_slice(&value);
                self.remember(&value);
            }
        }

        plain.extend_from_slice(&content);
        Ok(plain.into())
    }

    fn remember(&mut self, value: &[u8]) {
        if self.bytes + value.len() <= VALUES_BYTES_MAX {
            self.bytes += value.len();
            // A slice would keep the whole frame in memory.
            self.values.insert(xxh3_128(value), Bytes::copy_from_slice(value));
        }
    }
}

/// Splits off the first `length` bytes of `content`, or fails if it is shorter.
pub(crate) fn take(content: &mut Bytes, length: u64) -> Result<Bytes, DecodeError> {
    match usize::try_from(length) {
        Ok(length) if length <= content.len() => Ok(content.split_to(length)),
        _ => Err(DecodeError::OutOfRange {
            field: "length",
            got: length,
        }),
    }
}
