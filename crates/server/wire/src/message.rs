//! The encoding of messages between nodes.

use bytes::{Bytes, BytesMut};
use cartwheel_core::message::Message;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};

use crate::error::{DecodeError, check_limit};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::proto::envelope::Conversation;
use crate::proto::{Envelope, VersionList, forward, forwarded_put, read_reply, replica, tags, version};

// The possible values of `LastValue::path`.
const WRITE_PATH: &[u32] = &[
    tags::ENVELOPE_REPLICA,
    tags::REPLICA_WRITE,
    tags::WRITE_SIBLINGS,
    tags::LIST_ITEMS,
];
const READ_REPLY_PATH: &[u32] = &[
    tags::ENVELOPE_REPLICA,
    tags::REPLICA_READ_REPLY,
    tags::READ_REPLY_SIBLINGS,
    tags::LIST_ITEMS,
];
const FORWARDED_PUT_PATH: &[u32] = &[tags::ENVELOPE_FORWARD, tags::FORWARD_REQUEST];

/// Encodes a message. The caller adds the framing, with the length and checksum.
///
/// The receiver rejects messages larger than [`MESSAGE_BYTES_MAX`]. Messages that carry a stored state (see
/// [`encode_record`](crate::encode_record)) never are, and neither are those that carry a client request
/// below this size.
pub fn encode_message(message: &Message) -> Bytes {
    Envelope::from(message).encode_to_vec().into()
}

/// Appends the same bytes as [`encode_message`] to `out`.
pub fn put_message(out: &mut BytesMut, message: &Message) {
    // This cannot fail, because the buffer grows as needed.
    _ = Envelope::from(message).encode(out);
}

/// Appends an encoding of `message` to `out`, except for its tail, which is returned.
///
/// The tail is the message's last plain value, if it has one. It is not copied, so the transfers to all peers
/// and the flight recorder share the buffer in which the client's request arrived.
pub fn put_message_head(out: &mut BytesMut, message: &Message) -> Bytes {
    let mut envelope = Envelope::from(message);
    let last = take_last_value(&mut envelope);
    _ = envelope.encode(out);

    let Some(LastValue {
        path,
        mut fields,
        tag,
        data,
    }) = last
    else {
        return Bytes::new();
    };

    // Protobuf merges repeated occurrences of a message, so this value completes the message that was written
    // without it.
    fields.extend(field_header(tag, data.len()));
    // Each enclosing message's header is prepended, innermost first, since its length includes the others.
    for tag in path.iter().rev() {
        fields.splice(..0, field_header(*tag, fields.len() + data.len()));
    }
    out.extend_from_slice(&fields);
    data
}

/// A value, and the innermost message that contains it.
struct LastValue {
    /// The field numbers that lead from the envelope to that message.
    path: &'static [u32],
    /// The encoding of its other fields, unless they remain in the envelope.
    fields: Vec<u8>,
    /// The field number of the value.
    tag: u32,
    data: Bytes,
}

/// Removes the last value from a write, a read reply or a forwarded put, if it is a plain value.
fn take_last_value(envelope: &mut Envelope) -> Option<LastValue> {
    match envelope.conversation.as_mut()? {
        Conversation::Replica(replica) => match replica.body.as_mut()? {
            replica::Body::Write(write) => take_last_version(write.siblings.as_mut()?, WRITE_PATH),
            replica::Body::ReadReply(reply) => match reply.result.as_mut()? {
                read_reply::Result::Siblings(versions) => take_last_version(versions, READ_REPLY_PATH),
                read_reply::Result::Error(_) => None,
            },
            _ => None,
        },
        Conversation::Forward(message) => {
            let forward::Body::Request(put) = message.body.as_mut()? else {
                return None;
            };
            let plain = put
                .value
                .take_if(|value| matches!(value, forwarded_put::Value::Data(_)));
            let Some(forwarded_put::Value::Data(data)) = plain else {
                return None;
            };

            Some(LastValue {
                path: FORWARDED_PUT_PATH,
                fields: Vec::new(),
                tag: tags::FORWARDED_PUT_DATA,
                data,
            })
        }
        _ => None,
    }
}

/// Removes the last version if its value is plain. All of it goes, because protobuf appends the items of a
/// list instead of merging them.
fn take_last_version(versions: &mut VersionList, path: &'static [u32]) -> Option<LastValue> {
    let mut last = versions
        .items
        .pop_if(|last| matches!(last.value, Some(version::Value::Data(_))))?;
    let Some(version::Value::Data(data)) = last.value.take() else {
        unreachable!("the value is plain")
    };

    Some(LastValue {
        path,
        fields: last.encode_to_vec(),
        tag: tags::VERSION_DATA,
        data,
    })
}

fn field_header(tag: u32, length: usize) -> Vec<u8> {
    let mut header = Vec::new();
    encode_key(tag, WireType::LengthDelimited, &mut header);
    encode_varint(length as u64, &mut header);
    header
}

/// Decodes a message. Its values are slices of `bytes`.
///
/// # Errors
///
/// Fails if `bytes` is not a valid message. The caller must then drop the message, as if it had been lost.
pub fn decode_message(bytes: Bytes) -> Result<Message, DecodeError> {
    check_limit("bytes of a message", bytes.len(), MESSAGE_BYTES_MAX)?;
    Envelope::decode(bytes)?.try_into()
}
