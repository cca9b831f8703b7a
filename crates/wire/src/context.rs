//! Defines the context that clients get with an object, and send back with a put. In HTTP, it is the header
//! `X-Riak-Vclock`, encoded in base64. The format is:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | format, 1 |
//! | 4 | crc32c of the format byte and the body, little-endian |
//! | rest | body: the version vector in protobuf, entries in the order of their actors, and the time of the latest write in it |
//!
//! The checksum protects against accidents, such as truncated headers or typing errors. They are dangerous: a context that
//! covers too much makes a put replace versions that its writer has never seen. The checksum does not protect against a
//! malicious client.

use bytes::Bytes;
use cartwheel_core::version::{Context, VersionVector};
use prost::Message as _;

use crate::error::{DecodeError, check_limit};
use crate::limits::CONTEXT_BYTES_MAX;
use crate::proto;

const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 5;

/// The same context always has the same encoding.
pub fn encode_context(context: &Context) -> Bytes {
    let body = proto::VersionVector::from(&context.0).encode_to_vec();
    [&[FORMAT][..], &checksum(&body).to_le_bytes(), &body].concat().into()
}

/// # Errors
///
/// `bytes` is truncated, damaged, too long or in another format; or the context covers a write that cannot exist, because its
/// counter exceeds [`Dot::COUNTER_MAX`](cartwheel_core::version::Dot::COUNTER_MAX).
pub fn decode_context(bytes: &[u8]) -> Result<Context, DecodeError> {
    check_limit("bytes of a context", bytes.len(), CONTEXT_BYTES_MAX)?;
    if let Some(&found) = bytes.first()
        && found != FORMAT
    {
        return Err(DecodeError::ContextFormat { found, known: FORMAT });
    }
    let Some((header, body)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
        return Err(DecodeError::ContextShort { len: bytes.len() });
    };
    let [_, crc @ ..] = *header;
    if u32::from_le_bytes(crc) != checksum(body) {
        return Err(DecodeError::ContextChecksum);
    }
    VersionVector::try_from(proto::VersionVector::decode(body)?).map(Context)
}

fn checksum(body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&[FORMAT]), body)
}
