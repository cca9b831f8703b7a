//! The context that clients receive with an object and send back with a put. In HTTP, it is the
//! base64-encoded `X-Riak-Vclock` header. The format is:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | format, 1 or 2 |
//! | 4 | crc32c of the format byte and the body, little-endian |
//! | rest | body: the version vector, the time of its latest write and its receipts; in protobuf (1), or [packed] by store (2) |
//!
//! The checksum guards against accidents such as truncated headers or typos. Those are dangerous, because a
//! context that covers too much makes a put overwrite versions that its writer never saw. It does not protect
//! against a malicious client.

mod bits;
mod packed;

use bytes::Bytes;
use cartwheel_core::version::Context;

use crate::codec::{self, Layout, Writer};
use crate::error::{DecodeError, check_limit};
use crate::limits::CONTEXT_BYTES_MAX;

const PLAIN: u8 = 1;
const PACKED: u8 = 2;
const HEADER_BYTES: usize = 5;
/// Contexts with up to this many entries (about 1 KiB) use format 1.
const PLAIN_ENTRIES_MAX: usize = 32;

/// Encodes a context, packed if it is long. The same context always has the same encoding.
pub fn encode_context(context: &Context) -> Bytes {
    if context.0.entries().len() > PLAIN_ENTRIES_MAX {
        encode_packed_context(context)
    } else {
        encode_plain_context(context)
    }
}

/// Encodes a context of any length in format 1.
pub fn encode_plain_context(Context(vector): &Context) -> Bytes {
    let bytes = 16 + 40 * vector.entries().len() + size_of_val(vector.receipts().as_slice());
    with_header(PLAIN, bytes, |out| vector.put_fields(&mut Writer::new(out)))
}

/// Encodes a context of any length in format 2.
pub fn encode_packed_context(Context(vector): &Context) -> Bytes {
    let body = packed::encode(vector);
    with_header(PACKED, body.len(), |out| out.extend_from_slice(&body))
}

fn with_header(format: u8, body_bytes: usize, put_body: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + body_bytes);
    bytes.extend([format; HEADER_BYTES]);
    put_body(&mut bytes);

    let checksum = checksum(format, &bytes[HEADER_BYTES..]);
    bytes[1..HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
    bytes.into()
}

/// Decodes a context in either format.
///
/// # Errors
///
/// Fails if `bytes` is truncated, corrupt, too long or in an unknown format, or if the context covers a write
/// that cannot exist because its counter exceeds
/// [`Dot::COUNTER_MAX`](cartwheel_core::version::Dot::COUNTER_MAX).
pub fn decode_context(bytes: &[u8]) -> Result<Context, DecodeError> {
    check_limit("bytes of a context", bytes.len(), CONTEXT_BYTES_MAX)?;
    if let Some(&found) = bytes.first()
        && !matches!(found, PLAIN | PACKED)
    {
        return Err(DecodeError::ContextFormat { found, known: PACKED });
    }

    let Some((header, body)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
        return Err(DecodeError::ContextShort { len: bytes.len() });
    };
    let [format, crc @ ..] = *header;
    if u32::from_le_bytes(crc) != checksum(format, body) {
        return Err(DecodeError::ContextChecksum);
    }

    if format == PACKED {
        return packed::decode(body).map(Context);
    }
    codec::decode_copying(body)
}

fn checksum(format: u8, body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&[format]), body)
}
