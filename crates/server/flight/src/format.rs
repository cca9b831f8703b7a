//! The frame format. After a `kill -9` at any byte, all complete frames are readable. Corrupted frames are
//! detected.

use bytes::Bytes;

/// The first bytes of every segment. The last one is the format version.
pub const MAGIC: [u8; 8] = *b"CWFLGHT\x04";
/// The first bytes of a segment in format 3, which has no summaries.
pub(crate) const MAGIC_3: [u8; 8] = *b"CWFLGHT\x03";
/// The first bytes of a segment in format 2, which has no deltas.
pub(crate) const MAGIC_2: [u8; 8] = *b"CWFLGHT\x02";
/// The first bytes of a segment in format 1, whose frames contain every value in full and no value lengths.
pub(crate) const MAGIC_1: [u8; 8] = *b"CWFLGHT\x01";

/// The size of a frame's length and checksum.
pub(crate) const FRAME_HEAD_BYTES: usize = 8;

/// The maximum size of a payload in bytes, before and after compression. An input contains at most one
/// message, or one page of records.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 512 << 20;

/// The size of a payload's prefix, which holds its uncompressed length.
const PLAIN_LENGTH_BYTES: usize = 4;

/// The number of large frames that skip compression after one that compressed poorly.
const UNCOMPRESSED_FRAMES: u8 = 15;
/// Smaller frames are always compressed: that is cheap, and their ratio says little about later frames.
const LARGE_FRAME_BYTES: usize = 16 << 10;

pub fn frame(plain: &[u8]) -> Vec<u8> {
    FrameEncoder::default().frame(plain).to_vec()
}

/// A frame encoder that reuses one buffer and wastes little time on incompressible values, such as images.
#[derive(Debug, Default)]
pub(crate) struct FrameEncoder {
    buffer: Vec<u8>,
    /// The number of upcoming large frames that skip compression.
    uncompressed: u8,
}

impl FrameEncoder {
    pub fn frame(&mut self, plain: &[u8]) -> &[u8] {
        const START: usize = FRAME_HEAD_BYTES + PLAIN_LENGTH_BYTES;
        let frame_bytes_max = START + lz4_flex::block::get_maximum_output_size(plain.len());
        if self.buffer.len() < frame_bytes_max {
            self.buffer.resize(frame_bytes_max, 0);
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
        payload[..PLAIN_LENGTH_BYTES].copy_from_slice(&encode_length(plain.len()));
        let length = encode_length(payload.len());
        head[..length.len()].copy_from_slice(&length);
        head[length.len()..].copy_from_slice(&checksum(length, payload).to_le_bytes());
        frame
    }
}

fn encode_length(length: usize) -> [u8; 4] {
    u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes()
}

/// Writes `plain`, which must be at least 15 bytes long, as an LZ4 block without matches. Returns the size of
/// the block.
fn write_literals(plain: &[u8], block: &mut [u8]) -> usize {
    // LZ4 encodes the length as 15 in the token plus the following bytes, up to and including the first one
    // below 255.
    let full = (plain.len() - 15) / 255;
    let rest = (plain.len() - 15) % 255;
    block[0] = 15 << 4;
    block[1..=full].fill(255);
    block[1 + full] = rest as u8;
    block[2 + full..][..plain.len()].copy_from_slice(plain);
    2 + full + plain.len()
}

/// Computes a checksum that also covers the length, so that a damaged length is detected.
fn checksum(len: [u8; 4], payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&len), payload)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FrameOutcome {
    /// A valid frame: its content and its encoded size.
    Frame(Bytes, usize),
    /// A frame with a wrong checksum or a payload that does not decompress. Holds its size according to its
    /// length field.
    Damaged(usize),
    /// A frame that extends past the end of the input: it was only partly written, or its length is damaged.
    Torn,
    End,
}

/// Decodes the frame at the start of `bytes`.
pub fn next(bytes: &[u8]) -> FrameOutcome {
    if bytes.is_empty() {
        return FrameOutcome::End;
    }

    let Some((head, rest)) = bytes.split_first_chunk::<FRAME_HEAD_BYTES>() else {
        return FrameOutcome::Torn;
    };
    let [l0, l1, l2, l3, c0, c1, c2, c3] = *head;
    let len = [l0, l1, l2, l3];
    let size = u32::from_le_bytes(len) as usize;
    let crc = u32::from_le_bytes([c0, c1, c2, c3]);

    if size > PAYLOAD_BYTES_MAX {
        return FrameOutcome::Torn;
    }
    let Some(payload) = rest.get(..size) else {
        return FrameOutcome::Torn;
    };

    let taken = FRAME_HEAD_BYTES + size;
    if crc != checksum(len, payload) {
        return FrameOutcome::Damaged(taken);
    }
    match decompress(payload) {
        Some(plain) => FrameOutcome::Frame(plain.into(), taken),
        None => FrameOutcome::Damaged(taken),
    }
}

/// Decompresses a payload. Returns `None` if it is invalid, or claims to exceed [`PAYLOAD_BYTES_MAX`].
fn decompress(payload: &[u8]) -> Option<Vec<u8>> {
    let (size, _) = lz4_flex::block::uncompressed_size(payload).ok()?;
    if size > PAYLOAD_BYTES_MAX {
        return None;
    }
    lz4_flex::block::decompress_size_prepended(payload).ok()
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64_with_seed;

    use super::*;

    /// Returns the size of `plain` as a frame, after checking that the frame decodes.
    fn frame_bytes(encoder: &mut FrameEncoder, plain: &[u8]) -> usize {
        let frame = encoder.frame(plain);
        assert_eq!(
            next(frame),
            FrameOutcome::Frame(Bytes::copy_from_slice(plain), frame.len())
        );
        frame.len()
    }

    #[test]
    fn compression_pauses_after_a_frame_that_it_cannot_make_smaller() {
        let random: Vec<u8> = (0..LARGE_FRAME_BYTES as u64)
            .map(|n| xxh3_64_with_seed(&[], n) as u8)
            .collect();
        // Covers every remainder in LZ4's length encoding.
        for length in LARGE_FRAME_BYTES..=LARGE_FRAME_BYTES + 255 {
            let mut encoder = FrameEncoder::default();
            let zeros = vec![0; length];
            frame_bytes(&mut encoder, &random);
            assert!(
                frame_bytes(&mut encoder, &zeros[..1_000]) < 100,
                "small frames are compressed"
            );
            for _ in 0..UNCOMPRESSED_FRAMES {
                assert!(frame_bytes(&mut encoder, &zeros) > length);
            }
            assert!(frame_bytes(&mut encoder, &zeros) < length / 10);
        }
    }
}
