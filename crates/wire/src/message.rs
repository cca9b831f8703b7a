use bytes::{Bytes, BytesMut};
use cartwheel_core::internal::Message;
use prost::Message as _;

use crate::error::{DecodeError, check_limit};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::proto::Envelope;

/// The caller adds the frame, with the length and the checksum.
///
/// The receiver refuses messages that exceed [`MESSAGE_BYTES_MAX`]. Messages with stored states (see
/// [`encode_record`](crate::encode_record)) never do, and neither do messages with client requests below this size.
pub fn encode_message(message: &Message) -> Bytes {
    Envelope::from(message).encode_to_vec().into()
}

/// Appends the same bytes as [`encode_message`] to `out`.
pub fn put_message(out: &mut BytesMut, message: &Message) {
    // This cannot fail, because the buffer grows as needed.
    _ = Envelope::from(message).encode(out);
}

/// The values of the result are slices of `bytes`.
///
/// # Errors
///
/// `bytes` is not a valid message. [`DecodeError`] names the problem. The caller must then drop the message, as if it had been
/// lost.
pub fn decode_message(bytes: Bytes) -> Result<Message, DecodeError> {
    check_limit("bytes of a message", bytes.len(), MESSAGE_BYTES_MAX)?;
    Envelope::decode(bytes)?.try_into()
}
