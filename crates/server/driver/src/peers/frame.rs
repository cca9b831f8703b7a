//! Reading and writing the [frames](cartwheel_link::frame) of handshakes and inquiries.

use bytes::{Buf, Bytes, BytesMut};
use cartwheel_link::LinkError;
use cartwheel_link::frame::{self, Kind};
use tokio::io::{AsyncRead, AsyncReadExt};

use cartwheel_tls::describe_io_error;

/// The buffer space reserved before each read.
const READ_BYTES: usize = 4 << 10;

/// An error after which the connection is closed, because later data cannot be trusted.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error("closed in the middle of a frame")]
    Truncated,
    #[error("{}", describe_io_error(.0))]
    Io(#[from] std::io::Error),
}

/// Appends a frame containing `message`. The size is not checked here: the receiver rejects an oversized
/// frame and logs why.
pub fn put(out: &mut BytesMut, message: &impl prost::Message) {
    frame::put(out, Kind::Whole, |out| _ = message.encode(out));
}

pub struct FrameReader<R> {
    io: R,
    buffer: BytesMut,
    pub payload_max: usize,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub fn new(io: R, payload_max: usize) -> Self {
        Self {
            io,
            buffer: BytesMut::new(),
            payload_max,
        }
    }

    /// Returns the connection, and any bytes read past the last frame.
    pub fn into_parts(self) -> (R, BytesMut) {
        (self.io, self.buffer)
    }

    /// Returns the next payload, or `None` if the other side closed the connection between frames.
    /// Cancel-safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>, FrameError> {
        loop {
            match frame::take(&mut self.buffer, self.payload_max).map_err(LinkError::from)? {
                Some((Kind::Whole, payload)) => return Ok(Some(payload)),
                Some((kind, _)) => return Err(LinkError::from(frame::FrameError::Kind(kind as u8)).into()),
                None => {}
            }

            self.buffer.reserve(READ_BYTES);
            if self.io.read_buf(&mut self.buffer).await? == 0 {
                return if self.buffer.is_empty() {
                    Ok(None)
                } else {
                    Err(FrameError::Truncated)
                };
            }
        }
    }

    /// Reads exactly `N` unframed bytes. Cancel-safe.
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
