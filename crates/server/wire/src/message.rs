//! The encoding of messages between nodes.

mod replica;

use bytes::{Bytes, BytesMut};
use cartwheel_core::message::{Message, ReplicaMessage};
use prost::encoding::{WireType, encode_key, encode_varint, message};

use crate::error::{DecodeError, check_limit};
use crate::fields::{Buffer, Choice, Fields, put_slice};
use crate::limits::{MESSAGE_BYTES_MAX, SWIM_BYTES_MAX};
use crate::proto::{self, forward, forwarded_put, tags};
use crate::siblings::{plain_value, put_version};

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
    let mut bytes = Vec::new();
    put_message(&mut bytes, message);
    bytes.into()
}

/// Appends the same bytes as [`encode_message`] to `out`.
pub fn put_message(out: &mut impl Buffer, message: &Message) {
    match message {
        Message::Replica(body) => replica::put(out, body, replica::versions_of(body)),
        Message::Forward(body) => message::encode(tags::ENVELOPE_FORWARD, &proto::Forward::from(body), out),
        Message::Liveness(body) => {
            message::encode(tags::ENVELOPE_LIVENESS, &proto::Liveness::from(body), out);
        }
        Message::AntiEntropy(body) => {
            message::encode(tags::ENVELOPE_ANTI_ENTROPY, &proto::AntiEntropy::from(body), out);
        }
        Message::Membership(body) => {
            message::encode(tags::ENVELOPE_MEMBERSHIP, &proto::Membership::from(body), out);
        }
        Message::Reap(body) => message::encode(tags::ENVELOPE_REAP, &proto::Reap::from(body), out),
        Message::Swim(payload) => put_slice(out, tags::ENVELOPE_SWIM, payload),
        Message::Listing(body) => message::encode(tags::ENVELOPE_LISTING, &proto::Listing::from(body), out),
        Message::Report(body) => message::encode(tags::ENVELOPE_LEASE, &proto::Lease::from(body), out),
        Message::Link(body) => message::encode(tags::ENVELOPE_LINK, &proto::Link::from(body), out),
        Message::Dots(body) => message::encode(tags::ENVELOPE_DOTS, &proto::CopyCheck::from(body), out),
    }
}

/// Appends an encoding of `message` to `out`, except for its tail, which is returned.
///
/// The tail is the message's last plain value, if it has one. It is not copied, so the transfers to all peers
/// and the flight recorder share the buffer in which the client's request arrived.
pub fn put_message_head(out: &mut BytesMut, message: &Message) -> Bytes {
    let last = match message {
        Message::Replica(body) => put_replica_head(out, body),
        Message::Forward(body) => put_forward_head(out, body.into()),
        _ => {
            put_message(out, message);
            None
        }
    };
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

/// Leaves out the last version if its value is plain. All of it goes, because protobuf appends the items of a
/// list instead of merging them.
fn put_replica_head(out: &mut BytesMut, message: &ReplicaMessage) -> Option<LastValue> {
    let versions = replica::versions_of(message);
    let Some((last, others)) = versions
        .split_last()
        .filter(|(last, _)| plain_value(last).is_some())
    else {
        replica::put(out, message, versions);
        return None;
    };
    replica::put(out, message, others);

    let mut fields = Vec::new();
    put_version(&mut fields, last, None);
    Some(LastValue {
        path: match message {
            ReplicaMessage::Write { .. } => WRITE_PATH,
            _ => READ_REPLY_PATH,
        },
        fields,
        tag: tags::VERSION_DATA,
        data: plain_value(last)?.clone(),
    })
}

/// Leaves out the value of a forwarded put, if it is plain.
fn put_forward_head(out: &mut BytesMut, mut forward: proto::Forward) -> Option<LastValue> {
    let plain = match &mut forward.body {
        Some(forward::Body::Request(put)) => put
            .value
            .take_if(|value| matches!(value, forwarded_put::Value::Data(_))),
        _ => None,
    };
    message::encode(tags::ENVELOPE_FORWARD, &forward, out);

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
#[expect(clippy::needless_pass_by_value, reason = "the message keeps the buffer")]
pub fn decode_message(bytes: Bytes) -> Result<Message, DecodeError> {
    check_limit("bytes of a message", bytes.len(), MESSAGE_BYTES_MAX)?;

    let mut fields = Fields::of(&bytes);
    let mut conversation = Choice::default();
    while let Some(tag) = fields.next_tag()? {
        match tag {
            tags::ENVELOPE_REPLICA..=tags::ENVELOPE_DOTS => conversation.read(tag, &mut fields)?,
            _ => fields.skip(tag)?,
        }
    }

    let (tag, body) = conversation.finish("envelope.conversation")?;
    Ok(match tag {
        tags::ENVELOPE_REPLICA => Message::Replica(replica::read(body)?),
        tags::ENVELOPE_FORWARD => Message::Forward(body.decode::<proto::Forward>()?.try_into()?),
        tags::ENVELOPE_LIVENESS => Message::Liveness(body.decode::<proto::Liveness>()?.try_into()?),
        tags::ENVELOPE_ANTI_ENTROPY => Message::AntiEntropy(body.decode::<proto::AntiEntropy>()?.try_into()?),
        tags::ENVELOPE_MEMBERSHIP => Message::Membership(body.decode::<proto::Membership>()?.try_into()?),
        tags::ENVELOPE_REAP => Message::Reap(body.decode::<proto::Reap>()?.try_into()?),
        tags::ENVELOPE_SWIM => {
            let payload = body.into_bytes();
            check_limit(
                "bytes of a failure-detection message",
                payload.len(),
                SWIM_BYTES_MAX,
            )?;
            Message::Swim(payload)
        }
        tags::ENVELOPE_LISTING => Message::Listing(body.decode::<proto::Listing>()?.try_into()?),
        tags::ENVELOPE_LEASE => Message::Report(body.decode::<proto::Lease>()?.try_into()?),
        tags::ENVELOPE_LINK => Message::Link(body.decode::<proto::Link>()?.try_into()?),
        tags::ENVELOPE_DOTS => Message::Dots(body.decode::<proto::CopyCheck>()?.try_into()?),
        _ => unreachable!("only the tags of conversations are read"),
    })
}
