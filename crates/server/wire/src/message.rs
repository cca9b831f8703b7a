//! The encoding of messages between nodes.

use bytes::{Bytes, BytesMut};
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::replica::WriteContent;
use cartwheel_core::version::{Siblings, Value};

use crate::codec::{self, Layout, Writer};
use crate::delta::DeltaWriter;
use crate::error::{DecodeError, check_limit};
use crate::layout::record::{VERSION_DATA, plain_value, put_version, usual_bytes};
use crate::limits::MESSAGE_BYTES_MAX;

// The field numbers that lead from the envelope to a plain value.
const WRITE_PATH: &[u32] = &[1, 4, 2, 1];
const READ_REPLY_PATH: &[u32] = &[1, 3, 1, 1];
const FORWARDED_PUT_PATH: &[u32] = &[2, 2];
const FORWARDED_PUT_DATA: u32 = 8;

/// The size of a message without its versions.
const USUAL_BYTES: usize = 128;

/// Encodes a message. The caller adds the framing, with the length and checksum.
///
/// The receiver rejects messages larger than [`MESSAGE_BYTES_MAX`]. Messages that carry a stored state (see
/// [`encode_record`](crate::encode_record)) never are, and neither are those that carry a client request
/// below this size.
pub fn encode_message(message: &Message) -> Bytes {
    encode(message, false).into()
}

fn encode(message: &Message, omits_value_of_put: bool) -> Vec<u8> {
    let state_bytes = DeltaWriter::state_of(message).map_or(0, |state| usual_bytes(state.versions()));
    let mut bytes = Vec::with_capacity(USUAL_BYTES + state_bytes);
    let mut out = Writer::new(&mut bytes);
    out.omits_value_of_put = omits_value_of_put;
    message.put_fields(&mut out);
    bytes
}

/// Appends the same bytes as [`encode_message`] to `out`.
pub fn put_message(out: &mut BytesMut, message: &Message) {
    out.extend_from_slice(&encode(message, false));
}

/// Appends an encoding of `message` to `out`, except for its tail, which is returned.
///
/// The tail is the message's last plain value, if it has one. It is not copied, so the transfers to all peers
/// and the flight recorder share the buffer in which the client's request arrived.
pub fn put_message_head(out: &mut BytesMut, message: &Message) -> Bytes {
    // Protobuf merges repeated occurrences of a message, so a second envelope completes the first.
    let mut second = Vec::new();
    let (path, data) = match message {
        Message::Forward(
            ForwardMessage::Request {
                value: WriteContent::Value(Value::Data(data)),
                condition: None,
                ..
            }
            | ForwardMessage::Offer {
                value: WriteContent::Value(Value::Data(data)),
                condition: None,
                ..
            },
        ) => {
            out.extend_from_slice(&encode(message, true));
            Writer::new(&mut second).header(FORWARDED_PUT_DATA, data.len());
            (FORWARDED_PUT_PATH, data)
        }
        Message::Replica(body)
            if let Some(state) = DeltaWriter::state_of(message)
                && let Some((last, others)) = state.versions().split_last()
                && let Some(data) = plain_value(last) =>
        {
            // All of the last version is left out, because protobuf appends the items of a list instead of merging them.
            let mut first = body.clone();
            if let ReplicaMessage::Write { siblings, .. }
            | ReplicaMessage::ReadReply {
                result: Ok(siblings), ..
            } = &mut first
            {
                *siblings = Siblings::from_versions(others.to_vec());
            }
            put_message(out, &Message::Replica(first));

            let mut fields = Writer::new(&mut second);
            put_version(&mut fields, last, false);
            fields.header(VERSION_DATA, data.len());
            let is_write = matches!(body, ReplicaMessage::Write { .. });
            (if is_write { WRITE_PATH } else { READ_REPLY_PATH }, data)
        }
        _ => {
            put_message(out, message);
            return Bytes::new();
        }
    };

    // The length of each enclosing message includes the headers of those within it.
    for tag in path.iter().rev() {
        let mut header = Vec::new();
        Writer::new(&mut header).header(*tag, second.len() + data.len());
        second.splice(..0, header);
    }
    out.extend_from_slice(&second);
    data.clone()
}

/// Decodes a message. Its values are slices of `bytes`.
///
/// # Errors
///
/// Fails if `bytes` is not a valid message. The caller must then drop the message, as if it had been lost.
#[expect(clippy::needless_pass_by_value, reason = "the message keeps the buffer")]
pub fn decode_message(bytes: Bytes) -> Result<Message, DecodeError> {
    check_limit("bytes of a message", bytes.len(), MESSAGE_BYTES_MAX)?;
    codec::decode(&bytes)
}
