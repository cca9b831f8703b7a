//! Defines the frames on peer connections. A frame consists of these fields, all big-endian:
//!
//! 1. The length of the rest of the frame, as a `u32`.
//! 2. The version, as a `u8`.
//! 3. The CRC-32C of the payload, as a `u32`.
//! 4. The payload.
//!
//! The reader checks the length against a limit before it waits for the rest of the frame.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::tls::describe_io_error;

/// The only version so far. A receiver refuses frames of other versions. The handshake decides which version is used.
const VERSION: u8 = 1;
const LENGTH: usize = 4;
/// The reader makes room for `READ_BYTES` more when its buffer has room for fewer than `READ_BYTES_MIN`.
const READ_BYTES_MIN: usize = 4 << 10;
const READ_BYTES: usize = 64 << 10;
/// The size of the version and the checksum.
const HEADER: usize = 5;

/// After each of these errors, the reader gives up the connection, because it cannot trust any later data.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("frame of {size} bytes; at most {max} are allowed")]
    Size { size: usize, max: usize },
    #[error("frame version {0}; expected {VERSION}")]
    Version(u8),
    #[error("frame checksum {found:08x}; computed {computed:08x}")]
    Checksum { found: u32, computed: u32 },
    #[error("closed in the middle of a frame")]
    Truncated,
    #[error("{}", describe_io_error(.0))]
    Io(#[from] std::io::Error),
}

/// Appends a frame, whose payload `write` appends, and returns the payload's size. If that is more than `max`, nothing
/// is appended.
pub(crate) fn put(out: &mut BytesMut, max: usize, write: impl FnOnce(&mut BytesMut)) -> usize {
    let start = out.len();
    out.put_bytes(0, LENGTH + HEADER);
    write(out);
    let payload = start + LENGTH + HEADER;
    let size = out.len() - payload;
    if size > max {
        out.truncate(start);
        return size;
    }
    let checksum = crc32c::crc32c(&out[payload..]);
    let mut head = &mut out[start..payload];
    head.put_u32(u32::try_from(HEADER + size).unwrap_or(u32::MAX));
    head.put_u8(VERSION);
    head.put_u32(checksum);
    size
}

/// Removes the first frame from `buffer` and returns its payload, or `None` if the frame is not complete yet.
pub(crate) fn take(buffer: &mut BytesMut, payload_max: usize) -> Result<Option<Bytes>, FrameError> {
    let Some(length) = buffer.first_chunk::<LENGTH>() else { return Ok(None) };
    let size = u32::from_be_bytes(*length) as usize;
    if !(HEADER..=HEADER + payload_max).contains(&size) {
        return Err(FrameError::Size { size, max: HEADER + payload_max });
    }
    if buffer.len() < LENGTH + size {
        buffer.reserve(LENGTH + size - buffer.len());
        return Ok(None);
    }
    let mut frame = buffer.split_to(LENGTH + size).freeze();
    frame.advance(LENGTH);
    let (version, found) = (frame.get_u8(), frame.get_u32());
    let computed = crc32c::crc32c(&frame);
    match () {
        () if version != VERSION => Err(FrameError::Version(version)),
        () if found != computed => Err(FrameError::Checksum { found, computed }),
        () => Ok(Some(frame)),
    }
}

pub(crate) struct FrameReader<R> {
    io: R,
    buffer: BytesMut,
    pub payload_max: usize,
    has_received: bool,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub fn new(io: R, payload_max: usize) -> Self {
        Self { io, buffer: BytesMut::new(), payload_max, has_received: false }
    }

    /// Returns the next payload, or `None` if the other side closed the connection between two frames. This is
    /// cancel-safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>, FrameError> {
        loop {
            if let Some(payload) = take(&mut self.buffer, self.payload_max)? {
                return Ok(Some(payload));
            }
            if self.buffer.capacity() - self.buffer.len() < READ_BYTES_MIN {
                self.buffer.reserve(READ_BYTES.min(LENGTH + HEADER + self.payload_max));
            }
            if self.io.read_buf(&mut self.buffer).await? == 0 {
                return if self.buffer.is_empty() { Ok(None) } else { Err(FrameError::Truncated) };
            }
            self.has_received = true;
        }
    }

    /// Returns whether [`next`](Self::next) has read from the connection since the last call of this function.
    pub fn take_has_received(&mut self) -> bool {
        std::mem::take(&mut self.has_received)
    }

    /// Reads exactly `N` bytes that are not part of a frame. This is cancel-safe.
    pub async fn raw<const N: usize>(&mut self) -> Result<[u8; N], FrameError> {
        loop {
            if let Some(&bytes) = self.buffer.first_chunk::<N>() {
                self.buffer.advance(N);
                return Ok(bytes);
            }
            if self.io.read_buf(&mut self.buffer).await? == 0 {
                return Err(FrameError::Truncated);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames_of(payloads: &[&[u8]]) -> BytesMut {
        let mut out = BytesMut::new();
        for payload in payloads {
            put(&mut out, 100, |out| out.put_slice(payload));
        }
        out
    }

    #[test]
    fn frames_are_complete_whatever_the_size_of_the_chunks() {
        let bytes = frames_of(&[b"one", b"", b"three"]);
        for step in 1..bytes.len() {
            let (mut buffer, mut seen) = (BytesMut::new(), Vec::new());
            for chunk in bytes.chunks(step) {
                buffer.extend_from_slice(chunk);
                while let Some(payload) = take(&mut buffer, 5).expect("intact") {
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
        assert!(matches!(take(&mut length_only, 1 << 20), Err(FrameError::Size { .. })));
        let mut too_short = BytesMut::from(&[0, 0, 0, 4][..]);
        assert!(matches!(take(&mut too_short, 1 << 20), Err(FrameError::Size { size: 4, .. })));
    }
}
