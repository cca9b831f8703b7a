//! Encoding and decoding of frame contents.

use bytes::{Buf, Bytes};
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::time::{Instant, Now, WallTime};
use cartwheel_core::{Boot, Config, Input};
use cartwheel_wire::{
    DecodeError, DeltaReader, LengthSlot, SplitMessage, decode_boot, decode_config, encode_boot,
    encode_config, put_input, write_padded_varint,
};
use prost::Message as _;
use prost::encoding::encode_varint;

use crate::repeated_values::WrittenValues;
use crate::summary::Summary;

/// How a recording stores clients' values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Values {
    #[default]
    Whole,
    /// A hash of the value, repeated up to the length of the value: see [`redact`](crate::redact).
    Hashes,
    /// Neither inputs nor the start of the boot are recorded, only summaries.
    None,
}

/// The node and the boot that a recording comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    pub cluster: String,
    pub name: String,
    pub node: NodeId,
    pub store: StoreId,
    pub boot: u64,
    pub values: Values,
    pub software: String,
}

/// The start of a boot: everything that was passed to the core, and the digest of its first outputs.
#[derive(Clone, Debug)]
pub struct BootStart {
    pub config: Config,
    pub boot: Boot,
    pub now: Now,
    pub digest: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordedInput {
    pub now: Now,
    /// The input, or `None` if only its summaries were recorded.
    pub input: Option<Input>,
    pub summaries: Vec<Summary>,
    /// The digest of the resulting outputs, or `None` if the node exited before it finished handling the
    /// input.
    pub digest: Option<u32>,
}

#[derive(Clone, Debug)]
pub struct Head {
    pub origin: Origin,
    /// The zero-based position of the segment within its boot.
    pub place: u64,
    /// The number of the segment's first input. Each boot numbers its inputs from 0.
    pub first: u64,
    /// The base for all times in the segment.
    pub since: Now,
    /// The start of the boot. Only its first segment has one, and only if inputs are recorded.
    pub birth: Option<BootStart>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct HeadSchema {
    #[prost(string, tag = "1")]
    cluster: String,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(fixed64, tag = "3")]
    node: u64,
    #[prost(fixed64, tag = "4")]
    store: u64,
    #[prost(uint64, tag = "5")]
    boot: u64,
    #[prost(bool, tag = "6")]
    hashes: bool,
    #[prost(string, tag = "7")]
    software: String,
    #[prost(uint64, tag = "8")]
    place: u64,
    #[prost(uint64, tag = "9")]
    first: u64,
    #[prost(uint64, tag = "10")]
    monotonic_ns: u64,
    #[prost(uint64, tag = "11")]
    wall_us: u64,
    #[prost(message, optional, tag = "12")]
    birth: Option<BootStartSchema>,
    #[prost(bool, tag = "13")]
    only_summaries: bool,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct BootStartSchema {
    #[prost(bytes = "bytes", tag = "1")]
    config: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    boot: Bytes,
    #[prost(fixed32, tag = "3")]
    digest: u32,
}

impl BootStartSchema {
    fn into_boot_start(self, now: Now) -> Result<BootStart, DecodeError> {
        Ok(BootStart {
            config: decode_config(self.config)?,
            boot: decode_boot(self.boot)?,
            now,
            digest: self.digest,
        })
    }
}

/// An entry. Its times are relative to the previous entry, or to the segment header for the first entry of a
/// frame.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct EntrySchema {
    #[prost(uint64, tag = "1")]
    monotonic_ns: u64,
    #[prost(sint64, tag = "2")]
    wall_us: i64,
    #[prost(fixed32, optional, tag = "3")]
    digest: Option<u32>,
    #[prost(bytes = "bytes", optional, tag = "4")]
    input: Option<Bytes>,
    #[prost(bytes = "bytes", tag = "5")]
    summaries: Bytes,
}

/// The protobuf keys (field number and wire type) of the fields of an [`EntrySchema`].
const MONOTONIC_KEY: u8 = 1 << 3;
const WALL_KEY: u8 = 2 << 3;
const DIGEST_KEY: u8 = (3 << 3) | 5;
const INPUT_TAG: u32 = 4;
const SUMMARIES_KEY: u8 = (5 << 3) | 2;

/// The size of a time that is filled in later: its protobuf key, and a varint padded to its maximum length.
const TIME_FIELD_BYTES: usize = 1 + 10;

impl Head {
    pub fn encode(&self) -> Vec<u8> {
        let Self {
            origin,
            place,
            first,
            since,
            birth,
        } = self;
        let birth = birth.as_ref().map(|birth| BootStartSchema {
            config: encode_config(&birth.config).into(),
            boot: encode_boot(&birth.boot).into(),
            digest: birth.digest,
        });

        let head = HeadSchema {
            cluster: origin.cluster.clone(),
            name: origin.name.clone(),
            node: origin.node.0,
            store: origin.store.0,
            boot: origin.boot,
            hashes: origin.values == Values::Hashes,
            software: origin.software.clone(),
            place: *place,
            first: *first,
            monotonic_ns: since.monotonic.0,
            wall_us: since.wall.0,
            birth,
            only_summaries: origin.values == Values::None,
        };
        head.encode_to_vec()
    }

    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let head = HeadSchema::decode(bytes)?;

        let since = Now {
            monotonic: Instant(head.monotonic_ns),
            wall: WallTime(head.wall_us),
        };
        let origin = Origin {
            cluster: head.cluster,
            name: head.name,
            node: NodeId(head.node),
            store: StoreId(head.store),
            boot: head.boot,
            values: if head.only_summaries {
                Values::None
            } else if head.hashes {
                Values::Hashes
            } else {
                Values::Whole
            },
            software: head.software,
        };
        let birth = head.birth.map(|birth| birth.into_boot_start(since)).transpose()?;

        Ok(Self {
            origin,
            place: head.place,
            first: head.first,
            since,
            birth,
        })
    }
}

/// A batch of inputs, encoded as the content of a frame. Each entry is valid as soon as it is added, so that
/// the input is recorded even if the node panics on it.
#[derive(Debug)]
pub struct Entries {
    message: SplitMessage,
    began: Now,
    last: Now,
    /// The length prefix of the last entry.
    last_entry: LengthSlot,
    /// The offset of the first entry's times.
    first_times_at: usize,
    /// The number of the first input.
    pub(crate) first: u64,
    pub(crate) count: u64,
    /// Whether deltas in this batch may have their bases in earlier batches, which must then be in the same
    /// segment.
    pub(crate) needs_bases: bool,
    /// Whether deltas in the next batch may have their bases in this one.
    pub(crate) leaves_bases: bool,
}

impl Entries {
    /// Creates an empty batch whose first input will have the number `first`.
    pub fn new(first: u64) -> Self {
        Self::in_message(first, SplitMessage::default())
    }

    /// Returns an empty batch for the next inputs, preallocated for a similar size.
    pub(crate) fn successor(&self, bytes_max: usize) -> Self {
        let bytes = self.copied_bytes().min(bytes_max) * 5 / 4;
        let values = self.message.values().len() * 5 / 4;
        Self::in_message(
            self.first + self.count,
            SplitMessage::with_capacity(bytes, values),
        )
    }

    fn in_message(first: u64, mut message: SplitMessage) -> Self {
        encode_varint(first, &mut message.bytes);
        Self {
            message,
            began: Now::default(),
            last: Now::default(),
            last_entry: LengthSlot::default(),
            first_times_at: 0,
            first,
            count: 0,
            needs_bases: false,
            leaves_bases: false,
        }
    }

    /// Adds an `input` that the node received at `now`. For a peer message, `encoded` may hold its encoding.
    pub fn add(&mut self, now: Now, input: &Input, encoded: Option<&Bytes>) {
        self.add_with(now, |message| put_input(message, input, encoded));
    }

    pub(crate) fn add_delta(&mut self, now: Now, delta: &[u8]) {
        self.add_with(now, |message| message.bytes.extend_from_slice(delta));
    }

    fn add_with(&mut self, now: Now, put_input: impl FnOnce(&mut SplitMessage)) {
        self.begin_entry(now);
        self.message.put_field(INPUT_TAG, put_input);
        self.message.fill_length(self.last_entry);
    }

    /// Starts an entry, which the caller must complete with an input or with summaries.
    pub(crate) fn begin_entry(&mut self, now: Now) {
        self.last_entry = self.message.reserve_length();

        let bytes = &mut self.message.bytes;
        if self.count == 0 {
            // These times are relative to the segment header. The segment is not known yet, so `write` fills
            // them in.
            self.began = now;
            self.first_times_at = bytes.len();
            bytes.extend([0; 2 * TIME_FIELD_BYTES]);
        } else if now != self.last {
            let monotonic_ns = now.monotonic.0.wrapping_sub(self.last.monotonic.0);
            let wall_us = now.wall.0.wrapping_sub(self.last.wall.0).cast_signed();
            bytes.push(MONOTONIC_KEY);
            encode_varint(monotonic_ns, bytes);
            bytes.push(WALL_KEY);
            encode_varint(zigzag(wall_us), bytes);
        }

        self.last = now;
        self.count += 1;
    }

    /// Adds encoded summaries to the last entry.
    pub(crate) fn add_summaries(&mut self, summaries: &[u8]) {
        if !summaries.is_empty() {
            self.message.bytes.push(SUMMARIES_KEY);
            encode_varint(summaries.len() as u64, &mut self.message.bytes);
            self.message.bytes.extend_from_slice(summaries);
        }
        self.message.fill_length(self.last_entry);
    }

    /// Adds the digest of the resulting outputs to the last entry.
    pub fn add_digest(&mut self, digest: u32) {
        if self.count > 0 {
            self.message.bytes.push(DIGEST_KEY);
            self.message.bytes.extend(digest.to_le_bytes());
            self.message.fill_length(self.last_entry);
        }
    }

    /// Returns the time of the first input, or `None` if the batch is empty.
    pub fn began(&self) -> Option<Now> {
        (self.count > 0).then_some(self.began)
    }

    /// Returns the size of the entries in bytes, before compression.
    pub fn bytes(&self) -> usize {
        self.message.total_bytes()
    }

    /// Returns the size of the entries excluding large values, which the batch only references.
    pub(crate) fn copied_bytes(&self) -> usize {
        self.message.bytes.len()
    }

    /// Appends the frame's content to `content`. `since` is the time in the segment header, and `written`
    /// tracks the values in earlier frames.
    pub fn write(&mut self, since: Now, written: &mut WrittenValues, content: &mut Vec<u8>) {
        if self.count > 0 {
            let monotonic_ns = self.began.monotonic.0.wrapping_sub(since.monotonic.0);
            let wall_us = self.began.wall.0.wrapping_sub(since.wall.0).cast_signed();
            let times = &mut self.message.bytes[self.first_times_at..][..2 * TIME_FIELD_BYTES];
            let (monotonic, wall) = times.split_at_mut(TIME_FIELD_BYTES);
            monotonic[0] = MONOTONIC_KEY;
            write_padded_varint(&mut monotonic[1..], monotonic_ns);
            wall[0] = WALL_KEY;
            write_padded_varint(&mut wall[1..], zigzag(wall_us));
        }

        written.replace(&self.message, content);
    }
}

/// Encodes a signed number as protobuf's `sint64` does.
fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

/// Returns the number of the first input in a frame, and all entries.
pub fn decode_entries(
    since: Now,
    mut plain: Bytes,
    deltas: &mut DeltaReader,
) -> Result<(u64, Vec<RecordedInput>), DecodeError> {
    let first = prost::encoding::decode_varint(&mut plain)?;

    let mut last = since;
    let mut entries = Vec::new();
    while plain.has_remaining() {
        let mut entry = EntrySchema::decode_length_delimited(&mut plain)?;
        last = Now {
            monotonic: Instant(last.monotonic.0.wrapping_add(entry.monotonic_ns)),
            wall: WallTime(last.wall.0.wrapping_add_signed(entry.wall_us)),
        };

        let mut summaries = Vec::new();
        while entry.summaries.has_remaining() {
            summaries.push(Summary::decode(&mut entry.summaries)?);
        }

        entries.push(RecordedInput {
            now: last,
            input: entry.input.map(|input| deltas.decode_input(input)).transpose()?,
            summaries,
            digest: entry.digest,
        });
    }
    Ok((first, entries))
}
