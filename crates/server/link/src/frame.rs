//! Framing for connections between nodes. A frame consists of these fields, all big-endian:
//!
//! 1. The length of the rest of the frame, as a `u32`.
//! 2. The [kind](Kind), as a `u8`.
//! 3. The CRC-32C of the payload, as a `u32`.
//! 4. The payload.
//!
//! The reader checks the length against a limit before it waits for the rest of the frame.

use bytes::{Buf, BufMut, Bytes, BytesMut};

const LENGTH_BYTES: usize = 4;
/// The size of the kind and the checksum.
const HEADER_BYTES: usize = 5;
/// The bytes that a frame adds to its payload.
pub const OVERHEAD_BYTES: usize = LENGTH_BYTES + HEADER_BYTES;

/// The type of a payload. Any two kinds differ in at least two bits, because the checksum does not cover the
/// kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A complete message, or a step of a handshake or an inquiry.
    Whole = 1,
    /// Part of a message: its lane as a `u8`, the number of bytes remaining after this chunk as a `u32`, and
    /// the chunk's data.
    Chunk = 2,
    /// An empty frame that asks for an acknowledgement.
    Probe = 4,
    /// The number of chunks and probes that have arrived on this connection, as a `u64`. Only the receiver
    /// sends this.
    Ack = 8,
}

/// An invalid frame.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FrameError {
    /// The length is outside the limits.
    #[error("frame of {size} bytes; the limit is {max}")]
    Size {
        /// The length in the frame's header.
        size: usize,
        /// The maximum length.
        max: usize,
    },
    /// The kind is unknown, or not allowed here.
    #[error("unexpected frame of kind {0}")]
    Kind(u8),
    /// The payload is damaged.
    #[error("frame checksum {found:08x}; computed {computed:08x}")]
    Checksum {
        /// The checksum in the frame.
        found: u32,
        /// The checksum of the payload.
        computed: u32,
    },
}

/// Appends a frame whose payload is produced by `write`. Returns the size of the payload.
pub fn put(out: &mut BytesMut, kind: Kind, write: impl FnOnce(&mut BytesMut)) -> usize {
    let start = out.len();
    out.put_bytes(0, OVERHEAD_BYTES);
    write(out);

    let (mut head, payload) = out[start..].split_at_mut(OVERHEAD_BYTES);
    head.put_u32(u32::try_from(HEADER_BYTES + payload.len()).unwrap_or(u32::MAX));
    head.put_u8(kind as u8);
    head.put_u32(crc32c::crc32c(payload));
    payload.len()
}

/// Removes the first frame from `buffer`, or returns `None` if it is not complete yet.
///
/// # Errors
///
/// Fails if the frame is invalid, or if its payload would exceed `payload_max`.
pub fn take(buffer: &mut BytesMut, payload_max: usize) -> Result<Option<(Kind, Bytes)>, FrameError> {
    let Some(length) = buffer.first_chunk::<LENGTH_BYTES>() else {
        return Ok(None);
    };
    let size = u32::from_be_bytes(*length) as usize;
    if !(HEADER_BYTES..=HEADER_BYTES + payload_max).contains(&size) {
        return Err(FrameError::Size {
            size,
            max: HEADER_BYTES + payload_max,
        });
    }

    if buffer.len() < LENGTH_BYTES + size {
        buffer.reserve(LENGTH_BYTES + size - buffer.len());
        return Ok(None);
    }

    let mut frame = buffer.split_to(LENGTH_BYTES + size).freeze();
    frame.advance(LENGTH_BYTES);
    let kind = match frame.get_u8() {
        1 => Kind::Whole,
        2 => Kind::Chunk,
        4 => Kind::Probe,
        8 => Kind::Ack,
        other => return Err(FrameError::Kind(other)),
    };

    let found = frame.get_u32();
    let computed = crc32c::crc32c(&frame);
    if found != computed {
        return Err(FrameError::Checksum { found, computed });
    }
    Ok(Some((kind, frame)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames_of(payloads: &[&[u8]]) -> BytesMut {
        let mut out = BytesMut::new();
        for payload in payloads {
            put(&mut out, Kind::Whole, |out| out.put_slice(payload));
        }
        out
    }

    #[test]
    fn frames_are_complete_however_their_bytes_arrive() {
        let bytes = frames_of(&[b"one", b"", b"three"]);
        for step in 1..bytes.len() {
            let mut buffer = BytesMut::new();
            let mut seen = Vec::new();
            for piece in bytes.chunks(step) {
                buffer.extend_from_slice(piece);
                while let Some((_, payload)) = take(&mut buffer, 5).expect("intact") {
                    seen.push(payload);
                }
            }
            assert_eq!(seen, [&b"one"[..], b"", b"three"], "in steps of {step}");
        }
    }

    #[test]
    fn a_flipped_bit_is_detected() {
        let bytes = frames_of(&[b"payload"]);
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(!matches!(take(&mut damaged, 7), Ok(Some(_))), "bit {bit}");
        }
    }

    #[test]
    fn an_oversized_frame_is_refused_by_its_length() {
        let mut length_only = BytesMut::from(&u32::MAX.to_be_bytes()[..]);
        assert!(matches!(
            take(&mut length_only, 1 << 20),
            Err(FrameError::Size { .. })
        ));
        let mut too_short = BytesMut::from(&[0, 0, 0, 4][..]);
        assert!(matches!(
            take(&mut too_short, 1 << 20),
            Err(FrameError::Size { size: 4, .. })
        ));
    }
}
