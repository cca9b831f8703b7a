//! Defines the format of the frames. After a `kill -9` at any byte, all complete frames can be read. Changes to a frame
//! are detected.

use bytes::Bytes;

/// Every segment begins with these bytes. The last one is the version of the format.
pub const MAGIC: [u8; 8] = *b"CWFLGHT\x03";
/// The first bytes of a segment in format 2, which has no amendments.
pub const MAGIC_2: [u8; 8] = *b"CWFLGHT\x02";
/// The first bytes of a segment in format 1. Its frames contain every value whole, and no lengths of values.
pub const MAGIC_1: [u8; 8] = *b"CWFLGHT\x01";

/// The size of the length and the checksum at the beginning of a frame.
pub(crate) const FRAME_HEAD_BYTES: usize = 8;

/// The maximum size of a payload in bytes, before and after compression. An input contains at most one message, or one
/// page of records.
pub const PAYLOAD_BYTES_MAX: usize = 512 << 20;

/// The size of the number at the beginning of a payload, which is the length before compression.
const PLAIN_LENGTH_BYTES: usize = 4;

/// After a frame that compression has hardly made smaller, this many frames are not compressed.
const UNCOMPRESSED_FRAMES: u8 = 15;
/// Smaller frames are always compressed. That costs little, and says little about the frames that follow.
const LARGE_FRAME_BYTES: usize = 16 << 10;

pub fn frame(plain: &[u8]) -> Vec<u8> {
    FrameEncoder::default().frame(plain).to_vec()
}

/// Reuses one buffer, and spends little time on values that cannot be compressed, such as images.
#[derive(Debug, Default)]
pub(crate) struct FrameEncoder {
    buffer: Vec<u8>,
    /// The number of large frames that are still to be written without compression.
    uncompressed: u8,
}

impl FrameEncoder {
    pub fn frame(&mut self, plain: &[u8]) -> &[u8] {
        const START: usize = FRAME_HEAD_BYTES + PLAIN_LENGTH_BYTES;
        let most = START + lz4_flex::block::get_maximum_output_size(plain.len());
        if self.buffer.len() < most {
            self.buffer.resize(most, 0);
        }
        let block = &mut self.buffer[START..];
        let is_large = plain.len() >= LARGE_FRAME_BYTES;
        let block_bytes = if is_large && self.uncompressed > 0 {
            self.uncompressed -= 1;
            write_literals(plain, block)
        } else {
            let compressed = lz4_flex::block::compress_into(plain, block).expect("there is enough space");
            if is_large && compressed > plain.len() / 4 * 3 {
                self.uncompressed = UNCOMPRESSED_FRAMES;
            }
            compressed
        };
        let frame = &mut self.buffer[..START + block_bytes];
        let (head, payload) = frame.split_at_mut(FRAME_HEAD_BYTES);
        let number = |length: usize| u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes();
        payload[..PLAIN_LENGTH_BYTES].copy_from_slice(&number(plain.len()));
        let length = number(payload.len());
        head[..length.len()].copy_from_slice(&length);
        head[length.len()..].copy_from_slice(&checksum(length, payload).to_le_bytes());
        frame
    }
}

/// Writes `plain`, which must have at least 15 bytes, as an LZ4 block without matches. It returns the size of the
/// block.
fn write_literals(plain: &[u8], block: &mut [u8]) -> usize {
    // The length is the sum of 15 in the token and of the next bytes, up to the first one below 255.
    let full = (plain.len() - 15) / 255;
    let rest = (plain.len() - 15) % 255;
    block[0] = 15 << 4;
    block[1..=full].fill(255);
    block[1 + full] = rest as u8;
    block[2 + full..][..plain.len()].copy_from_slice(plain);
    2 + full + plain.len()
}

/// Includes the length, so that a damaged length is detected too.
fn checksum(len: [u8; 4], payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&len), payload)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FrameOutcome {
    /// A valid frame: its content, and the number of bytes that it takes.
    Frame(Bytes, usize),
    /// The checksum is wrong, or the payload cannot be decompressed. According to its length, the frame takes this many
    /// bytes.
    Damaged(usize),
    /// The frame ends after the last byte. Either it was not written completely, or its length is damaged.
    Torn,
    End,
}

pub fn next(bytes: &[u8]) -> FrameOutcome {
    if bytes.is_empty() {
        return FrameOutcome::End;
    }
    let Some((head, rest)) = bytes.split_first_chunk::<FRAME_HEAD_BYTES>() else { return FrameOutcome::Torn };
    let [l0, l1, l2, l3, c0, c1, c2, c3] = *head;
    let len = [l0, l1, l2, l3];
    let size = u32::from_le_bytes(len) as usize;
    let crc = u32::from_le_bytes([c0, c1, c2, c3]);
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

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64_with_seed;

    use super::*;

    /// Returns the size of `plain` as a frame, after checking that the frame can be read.
    fn frame_bytes(encoder: &mut FrameEncoder, plain: &[u8]) -> usize {
        let frame = encoder.frame(plain);
        assert_eq!(next(frame), FrameOutcome::Frame(Bytes::copy_from_slice(plain), frame.len()));
        frame.len()
    }

    #[test]
    fn compression_pauses_after_a_frame_that_it_cannot_make_smaller() {
        let random: Vec<u8> =
            (0..LARGE_FRAME_BYTES as u64).map(|n| xxh3_64_with_seed(&[], n) as u8).collect();
        // The lengths cover each remainder in the encoding of an LZ4 length.
        for length in LARGE_FRAME_BYTES..=LARGE_FRAME_BYTES + 255 {
            let mut encoder = FrameEncoder::default();
            let zeros = vec![0; length];
            frame_bytes(&mut encoder, &random);
            assert!(frame_bytes(&mut encoder, &zeros[..1_000]) < 100, "small frames are compressed");
            for _ in 0..UNCOMPRESSED_FRAMES {
                assert!(frame_bytes(&mut encoder, &zeros) > length);
            }
            assert!(frame_bytes(&mut encoder, &zeros) < length / 10);
        }
    }
}
