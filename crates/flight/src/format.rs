//! The format of the frames. After a `kill -9` at any byte, all complete frames can be read. Changes to a frame are
//! detected.

use bytes::Bytes;

/// Every segment begins with these bytes. The last one is the version of the format.
pub const MAGIC: [u8; 8] = *b"CWFLGHT\x02";
/// The first bytes of a segment in format 1. Its frames contain every value whole, and no lengths of values.
pub const MAGIC_1: [u8; 8] = *b"CWFLGHT\x01";

/// The size of the length and the checksum at the beginning of a frame.
pub(crate) const FRAME_HEAD_BYTES: usize = 8;

/// The maximum size of a payload in bytes, before and after compression. An input contains at most one message, or one
/// page of records.
pub const PAYLOAD_BYTES_MAX: usize = 512 << 20;

/// The size of the number at the beginning of a payload, which is the length before compression.
const PLAIN_LENGTH_BYTES: usize = 4;

/// Returns `plain` as a frame.
pub fn frame(plain: &[u8]) -> Vec<u8> {
    let mut buffer = Vec::new();
    let length = frame_in(&mut buffer, plain).len();
    buffer.truncate(length);
    buffer
}

/// Writes `plain` as a frame to the beginning of `buffer` and returns the frame. The caller can use the buffer again.
pub(crate) fn frame_in<'a>(buffer: &'a mut Vec<u8>, plain: &[u8]) -> &'a [u8] {
    const START: usize = FRAME_HEAD_BYTES + PLAIN_LENGTH_BYTES;
    let most = START + lz4_flex::block::get_maximum_output_size(plain.len());
    if buffer.len() < most {
        buffer.resize(most, 0);
    }
    let compressed = lz4_flex::block::compress_into(plain, &mut buffer[START..]).expect("there is room");
    let frame = &mut buffer[..START + compressed];
    let (head, payload) = frame.split_at_mut(FRAME_HEAD_BYTES);
    let number = |length: usize| u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes();
    payload[..PLAIN_LENGTH_BYTES].copy_from_slice(&number(plain.len()));
    let length = number(payload.len());
    head[..length.len()].copy_from_slice(&length);
    head[length.len()..].copy_from_slice(&checksum(length, payload).to_le_bytes());
    frame
}

/// Returns the checksum of a payload and its length. It includes the length, so that a damaged length is detected too.
fn checksum(len: [u8; 4], payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&len), payload)
}

/// The result of reading a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FrameOutcome {
    /// A valid frame: its content, and the number of bytes that it takes.
    Frame(Bytes, usize),
    /// The checksum is wrong, or the payload cannot be decompressed. According to its length, the frame takes this many
    /// bytes.
    Damaged(usize),
    /// The frame ends after the last byte. Either it was not written completely, or its length is damaged.
    Torn,
    /// There are no more bytes.
    End,
}

/// Reads the frame at the beginning of `bytes`.
pub fn next(bytes: &[u8]) -> FrameOutcome {
    if bytes.is_empty() {
        return FrameOutcome::End;
    }
    let Some((head, rest)) = bytes.split_first_chunk::<FRAME_HEAD_BYTES>() else { return FrameOutcome::Torn };
    let [l0, l1, l2, l3, c0, c1, c2, c3] = *head;
    let len = [l0, l1, l2, l3];
    let (size, crc) = (u32::from_le_bytes(len) as usize, u32::from_le_bytes([c0, c1, c2, c3]));
    let Some(payload) = rest.get(..size).filter(|_| size <= PAYLOAD_BYTES_MAX) else {
        return FrameOutcome::Torn;
    };
    let taken = FRAME_HEAD_BYTES + size;
    if crc != checksum(len, payload) {
        return FrameOutcome::Damaged(taken);
    }
    let size =
        lz4_flex::block::uncompressed_size(payload).ok().filter(|(size, _)| *size <= PAYLOAD_BYTES_MAX);
    match size.and_then(|_| lz4_flex::block::decompress_size_prepended(payload).ok()) {
        Some(plain) => FrameOutcome::Frame(plain.into(), taken),
        None => FrameOutcome::Damaged(taken),
    }
}
