//! A reader for the format 1 journal, written by fjall 3. Its files are `0.jnl`, `1.jnl` and so on, each
//! holding batches followed by zero padding.
//!
//! A batch, with all numbers in little-endian order:
//!
//! | bytes | content |
//! |---|---|
//! | 1, 4, 8 | 1; the number of entries; the sequence number |
//! | ... | the entries |
//! | 1, 8, 4 | 3; xxh3 of the entries; `FJL` 3 |
//!
//! An entry is either the byte 4 and the number of a keyspace to clear (8 bytes), or the byte 2 followed by:
//!
//! | bytes | content |
//! |---|---|
//! | 1, 1 | 0 if the key is set, else it is removed; 1 if the value is compressed (LZ4) |
//! | 8, 2, 4, 4 | the keyspace; the lengths of the key, of the value, and of the value as stored here |
//! | ... | the key, then the value |
//!
//! fjall itself is unsuitable for reading the journal. It refuses to open one with a hole in its last batch,
//! which a power cut can leave, and after some bit flips it silently drops all later batches.

use xxhash_rust::xxh3::xxh3_64;

use crate::database::Slice;

const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const CLEAR: u8 = 4;
const TRAILER: &[u8] = b"FJL\x03";

/// The largest plausible step between the sequence numbers of adjacent batches. No checksum covers them.
const STEP_MAX: u64 = 1 << 20;

/// The entries of a batch take effect in order.
#[derive(Debug, PartialEq, Eq)]
pub enum Entry {
    /// Sets a key, or removes it if `value` is `None`.
    Change {
        keyspace: u64,
        key: Slice,
        value: Option<Slice>,
    },
    /// Removes all keys of a keyspace.
    Clear(u64),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DamageReport {
    /// Whether there are invalid bytes before a valid batch, or a sequence number is wrong.
    pub is_damaged: bool,
    /// Whether there are invalid bytes at the end.
    pub is_torn: bool,
}

/// Passes every readable batch of a file and its sequence number to `take`. `last` tracks the last sequence
/// number across all files.
pub fn read(bytes: &[u8], last: &mut Option<u64>, mut take: impl FnMut(u64, Vec<Entry>)) -> DamageReport {
    let end = bytes
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(0, |last| last + 1);
    let mut rest = &bytes[..end];

    let mut found = DamageReport::default();
    while !rest.is_empty() {
        let mut reader = Reader(rest);
        let Some((sequence, entries)) = reader.batch() else {
            found.is_torn = true;
            let next = rest[1..].iter().position(|byte| *byte == START);
            rest = next.map_or(&[], |next| &rest[1 + next..]);
            continue;
        };
        rest = reader.0;
        // Invalid bytes that a valid batch follows are damage, not a torn write.
        if found.is_torn {
            found.is_torn = false;
            found.is_damaged = true;
        }

        let sequence = match *last {
            Some(last) if !(last + 1..=last + STEP_MAX).contains(&sequence) => {
                found.is_damaged = true;
                last + 1
            }
            _ => sequence,
        };
        *last = Some(sequence);
        take(sequence, entries);
    }
    found
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.bytes(N)?.try_into().ok()
    }

    fn byte(&mut self) -> Option<u8> {
        self.array().map(|[byte]| byte)
    }

    fn length(&mut self) -> Option<usize> {
        usize::try_from(u32::from_le_bytes(self.array()?)).ok()
    }

    fn batch(&mut self) -> Option<(u64, Vec<Entry>)> {
        if self.byte()? != START {
            return None;
        }
        let count = self.length()?;
        let sequence = u64::from_le_bytes(self.array()?);

        let begin = self.0;
        let mut entries = Vec::new();
        while entries.len() < count {
            entries.push(self.entry()?);
        }

        let written = &begin[..begin.len() - self.0.len()];
        let is_intact = self.byte()? == END
            && u64::from_le_bytes(self.array()?) == xxh3_64(written)
            && self.bytes(TRAILER.len())? == TRAILER;
        if !is_intact {
            return None;
        }

        // Entries are decoded only after the checksum is verified, because decompression allocates based on
        // the stored length.
        let entries = entries
            .into_iter()
            .map(StoredEntry::decode)
            .collect::<Option<_>>()?;
        Some((sequence, entries))
    }

    fn entry(&mut self) -> Option<StoredEntry<'a>> {
        match self.byte()? {
            ITEM => {
                let [kind, compression] = self.array()?;
                let keyspace = u64::from_le_bytes(self.array()?);
                let key_bytes = u16::from_le_bytes(self.array()?);
                let value_bytes = self.length()?;
                let stored_bytes = self.length()?;
                let key = self.bytes(key_bytes.into())?;
                let value = self.bytes(stored_bytes)?;
                Some(StoredEntry::Item {
                    keyspace,
                    key,
                    value,
                    is_set: kind == 0,
                    compression,
                    value_bytes,
                })
            }
            CLEAR => Some(StoredEntry::Clear(u64::from_le_bytes(self.array()?))),
            _ => None,
        }
    }
}

enum StoredEntry<'a> {
    Item {
        keyspace: u64,
        key: &'a [u8],
        value: &'a [u8],
        is_set: bool,
        compression: u8,
        value_bytes: usize,
    },
    Clear(u64),
}

impl StoredEntry<'_> {
    fn decode(self) -> Option<Entry> {
        match self {
            Self::Clear(keyspace) => Some(Entry::Clear(keyspace)),
            Self::Item {
                keyspace,
                key,
                value,
                is_set,
                compression,
                value_bytes,
            } => {
                let value = match (is_set, compression) {
                    (false, _) => None,
                    (true, 0) => Some(value.into()),
                    (true, 1) => Some(lz4_flex::block::decompress(value, value_bytes).ok()?.into()),
                    (true, _) => return None,
                };
                Some(Entry::Change {
                    keyspace,
                    key: key.into(),
                    value,
                })
            }
        }
    }
}
