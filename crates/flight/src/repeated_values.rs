//! Values that occur several times in a segment. A node sees most values more than once: when a client writes them, when
//! its store has merged them, and at each get. A segment contains each large value once; later it contains only the hash.
//!
//! If the part with the value is damaged, later occurrences are read as [redacted](crate::redact) values.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasherDefault, Hasher};
use std::ops::Range;

use bytes::{Buf, Bytes};
use cartwheel_core::Input;
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::replica::WriteContent;
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::version::{Siblings, Value};
use cartwheel_core::{ClientOp, ClientRequest};
use cartwheel_wire::DecodeError;
use prost::encoding::{decode_varint, encode_varint};
use xxhash_rust::xxh3::xxh3_128;

use crate::format::PAYLOAD_BYTES_MAX;
use crate::redact::repeat_hash;

/// The minimum size in bytes of a value that is worth replacing with a hash.
const VALUE_BYTES_MIN: usize = 256;
/// The maximum size of the values in a segment that later inputs can refer to, in bytes. A reader keeps them in memory.
const VALUES_BYTES_MAX: usize = 64 << 20;
/// The maximum number of bytes between two values. It limits the search for them.
const GAP_MAX: usize = 4_096;

/// Returns the positions of the large values of `input` in `encoded`. It may leave out some: they are then written again.
pub(crate) fn find(input: &Input, encoded: &[u8], mut visit: impl FnMut(Range<usize>)) {
    let (value, siblings) = values(input);
    let versions = siblings.map_or(&[][..], Siblings::versions);
    let mut from = 0;
    for value in value.into_iter().chain(versions.iter().map(|version| &version.value)) {
        let Value::Data(value) = value else { continue };
        let Some(start) = value.first_chunk::<16>().filter(|_| value.len() >= VALUE_BYTES_MIN) else {
            continue;
        };
        let mut places = encoded[from..].windows(value.len()).take(GAP_MAX);
        // Comparing whole values would take time. A wrong place does no harm, because its bytes are written, not the value.
        let Some(gap) = places.position(|place| place.first_chunk() == Some(start)) else { return };
        let begin = from + gap;
        from = begin + value.len();
        visit(begin..from);
    }
}

/// Returns the values of the inputs that real nodes get most often.
fn values(input: &Input) -> (Option<&Value>, Option<&Siblings>) {
    match input {
        Input::Client(ClientRequest { op: ClientOp::Put { value, .. }, .. }) => (Some(value), None),
        Input::Peer { message, .. } => match message {
            Message::Replica(
                ReplicaMessage::ReadReply { result: Ok(siblings), .. }
                | ReplicaMessage::Write { siblings, .. },
            ) => (None, Some(siblings)),
            Message::Forward(ForwardMessage::Request { value: WriteContent::Value(value), .. }) => {
                (Some(value), None)
            }
            _ => (None, None),
        },
        Input::Storage(StorageCompletion::Read { result: Ok(siblings), .. }) => (None, Some(siblings)),
        Input::Storage(StorageCompletion::Applied { result: Ok(Ok(change)), .. }) => {
            (None, Some(&change.siblings))
        }
        _ => (None, None),
    }
}

/// Uses the first bytes of a hash as its hash.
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

/// The values that a segment contains, for its writer.
#[derive(Debug, Default)]
pub struct WrittenValues {
    hashes: HashSet<u128, BuildHasherDefault<PrefixHasher>>,
    bytes: usize,
}

impl WrittenValues {
    /// Replaces the `values` in `plain` that the segment already contains by their hashes. The result is appended to
    /// `content`: for each value, the length of the bytes before it, these bytes, twice the length of the value (plus 1
    /// for a hash), and the value or its hash. The rest has no length.
    pub fn replace(&mut self, plain: &[u8], values: &[Range<usize>], content: &mut Vec<u8>) {
        let mut from = 0;
        encode_varint(values.len() as u64, content);
        for range in values {
            let value = &plain[range.clone()];
            let hash = xxh3_128(value);
            let is_known = self.hashes.contains(&hash);
            encode_varint((range.start - from) as u64, content);
            content.extend_from_slice(&plain[from..range.start]);
            encode_varint((value.len() as u64) << 1 | u64::from(is_known), content);
            if is_known {
                content.extend_from_slice(&hash.to_le_bytes());
            } else {
                content.extend_from_slice(value);
                if self.bytes + value.len() <= VALUES_BYTES_MAX {
                    self.bytes += value.len();
                    self.hashes.insert(hash);
                }
            }
            from = range.end;
        }
        content.extend_from_slice(&plain[from..]);
    }
}

/// The values of a segment, for its reader.
#[derive(Debug, Default)]
pub(crate) struct ReadValues {
    values: HashMap<u128, Bytes>,
    bytes: usize,
}

impl ReadValues {
    /// Does the opposite of [`WrittenValues::replace`].
    pub fn restore(&mut self, mut content: Bytes) -> Result<Bytes, DecodeError> {
        let mut plain = Vec::with_capacity(content.len());
        for _ in 0..decode_varint(&mut content)? {
            let gap = decode_varint(&mut content)?;
            plain.extend_from_slice(&take(&mut content, gap)?);
            let length = decode_varint(&mut content)?;
            let (length, is_known) = (length >> 1, length & 1 == 1);
            if is_known {
                let too_long = DecodeError::OutOfRange { field: "value", got: length };
                let length =
                    usize::try_from(length).ok().filter(|length| plain.len() + length <= PAYLOAD_BYTES_MAX);
                let (length, hash) = (length.ok_or(too_long)?, take(&mut content, 16)?.get_u128_le());
                match self.values.get(&hash) {
                    Some(value) => plain.extend_from_slice(value),
                    None => plain.extend(repeat_hash(hash, length)),
                }
            } else {
                let value = take(&mut content, length)?;
                plain.extend_from_slice(&value);
                if self.bytes + value.len() <= VALUES_BYTES_MAX {
                    self.bytes += value.len();
                    // A slice would keep the whole frame in memory.
                    self.values.insert(xxh3_128(&value), Bytes::copy_from_slice(&value));
                }
            }
        }
        plain.extend_from_slice(&content);
        Ok(plain.into())
    }
}

/// Takes the next `length` bytes of `content`.
fn take(content: &mut Bytes, length: u64) -> Result<Bytes, DecodeError> {
    let fits = usize::try_from(length).ok().filter(|length| *length <= content.len());
    Ok(content.split_to(fits.ok_or(DecodeError::OutOfRange { field: "length", got: length })?))
}
