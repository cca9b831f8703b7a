//! Encodes and decodes frames. A frame consists of the length of the rest (`u32`, big-endian), the message
//! code (`u8`) and the message.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

use super::message::{CodedMessage, RpbRequestOptions};

pub const LENGTH_BYTES: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    pub code: u8,
    pub body: Bytes,
}

impl Frame {
    pub fn asks_for_error_codes(&self) -> bool {
        RpbRequestOptions::decode(&self.body[..]).is_ok_and(|options| options.return_error_codes())
    }
}

/// An invalid frame. Nothing after it on the connection can be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("a frame without a message code")]
    Empty,
    #[error("a message of {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// The size of the frame, including the message code.
        size: usize,
        max: usize,
    },
}

pub fn put<M: CodedMessage>(out: &mut BytesMut, message: &M) {
    let length = message.encoded_len();
    out.reserve(LENGTH_BYTES + 1 + length);
    put_head(out, M::CODE, length);
    // This cannot fail, because the buffer grows as needed.
    _ = message.encode(out);
}

/// Writes a request that asks for error codes. The option is appended to the encoded message, where a
/// protobuf decoder reads it as one more field.
pub fn put_request<M: CodedMessage>(out: &mut BytesMut, message: &M) {
    let options = RpbRequestOptions {
        return_error_codes: Some(true),
    };
    let length = message.encoded_len() + options.encoded_len();
    out.reserve(LENGTH_BYTES + 1 + length);
    put_head(out, M::CODE, length);
    // This cannot fail, because the buffer grows as needed.
    _ = message.encode(out);
    _ = options.encode(out);
}

pub fn put_bare(out: &mut BytesMut, code: u8) {
    put_head(out, code, 0);
}

fn put_head(out: &mut BytesMut, code: u8, length: usize) {
    out.put_u32(u32::try_from(length + 1).unwrap_or(u32::MAX));
    out.put_u8(code);
}

/// Returns the size of the first frame in `buffer`, including the message code but not the length field, or
/// `None` if the length field is still incomplete. Detects an invalid size before the rest of the frame is
/// received.
pub fn announced(buffer: &[u8], max: usize) -> Result<Option<usize>, FrameError> {
    let Some(length) = buffer.first_chunk::<LENGTH_BYTES>() else {
        return Ok(None);
    };
    match u32::from_be_bytes(*length) as usize {
        0 => Err(FrameError::Empty),
        size if size > max => Err(FrameError::TooLarge { size, max }),
        size => Ok(Some(size)),
    }
}

/// Returns `None` if the first frame in `buffer` is still incomplete.
pub fn take(buffer: &mut BytesMut, max: usize) -> Result<Option<Frame>, FrameError> {
    let Some(size) = announced(buffer, max)? else {
        return Ok(None);
    };
    if buffer.len() < LENGTH_BYTES + size {
        return Ok(None);
    }

    buffer.advance(LENGTH_BYTES);
    let mut body = buffer.split_to(size).freeze();
    let code = body.get_u8();
    Ok(Some(Frame { code, body }))
}

#[cfg(test)]
mod tests {
    use super::super::code;
    use super::super::message::RpbGetClientIdResp;
    use super::*;

    const MAX: usize = 64;

    #[test]
    fn frames_can_arrive_in_chunks_of_any_size() {
        let mut bytes = BytesMut::new();
        put_bare(&mut bytes, code::PING_REQ);
        put(
            &mut bytes,
            &RpbGetClientIdResp {
                client_id: Bytes::from_static(b"abcd"),
            },
        );
        put_bare(&mut bytes, code::PING_RESP);
        assert_eq!(bytes[..5], [0, 0, 0, 1, 1]);
        for step in 1..bytes.len() {
            let mut buffer = BytesMut::new();
            let mut frames = Vec::new();
            for chunk in bytes.chunks(step) {
                buffer.extend_from_slice(chunk);
                while let Some(frame) = take(&mut buffer, MAX).expect("frames") {
                    frames.push((frame.code, frame.body));
                }
            }
            assert_eq!(
                frames,
                [
                    (1, Bytes::new()),
                    (4, Bytes::from_static(b"\x0a\x04abcd")),
                    (2, Bytes::new())
                ]
            );
        }
    }

    #[test]
    fn invalid_frames_are_detected_by_their_length() {
        let take_frame = |bytes: &[u8]| take(&mut BytesMut::from(bytes), MAX);
        assert_eq!(take_frame(&[0, 0, 0, 0]), Err(FrameError::Empty));
        assert_eq!(
            take_frame(&[0, 0, 0, 65]),
            Err(FrameError::TooLarge { size: 65, max: MAX })
        );
        assert_eq!(
            take_frame(&[0xff; 4]),
            Err(FrameError::TooLarge {
                size: 0xffff_ffff,
                max: MAX
            })
        );
        assert_eq!(take_frame(&[0, 0, 0, 64]), Ok(None));
        assert_eq!(take_frame(&[0, 0, 0]), Ok(None));
    }
}
