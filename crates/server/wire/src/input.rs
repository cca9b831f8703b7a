//! The encoding of a node's inputs and startup data for the flight recorder. Unlike peer messages, these
//! bytes come from the node's own disk and are protected by a checksum, so invalid bytes are rejected but
//! list lengths are not limited.

use bytes::Bytes;
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::replica::WriteContent;
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::version::{Siblings, Value};
use cartwheel_core::{Boot, Change, Config, Input};
use prost::Message as _;
use prost::encoding::{fixed64, message, uint64};

use crate::convert::stamp::join_dot_and_stamp;
use crate::error::DecodeError;
use crate::proto::{self, ClientRequest, client_request, input, put, tags};
use crate::siblings::{plain_value, put_version};
use crate::split_message::SplitMessage;

/// Encodes an input, copying its values. [`put_input`] avoids the copies.
pub fn encode_input(input: &Input) -> Vec<u8> {
    proto::Input::from(input).encode_to_vec()
}

/// Appends an input to `out`. For an input from a peer, `message` can be the bytes that it was decoded from,
/// which avoids encoding it again.
///
/// The frequent inputs that carry values are written field by field, so that the values are not copied.
pub fn put_input(out: &mut SplitMessage, input: &Input, message: Option<&Bytes>) {
    if let Some(encoded) = message
        && let Input::Peer { from, message } = input
    {
        out.put_field(tags::INPUT_PEER, |out| {
            fixed64::encode(tags::PEER_FROM, &from.0, &mut out.bytes);
            out.put_field(tags::PEER_MESSAGE, |out| {
                out.put_encoded(encoded, values_of(message));
            });
        });
        return;
    }

    match input {
        Input::Storage(StorageCompletion::Read {
            ticket,
            result: Ok(siblings),
        }) => out.put_field(tags::INPUT_STORAGE, |out| {
            uint64::encode(tags::COMPLETION_TICKET, &ticket.0, &mut out.bytes);
            out.put_field(tags::COMPLETION_READ, |out| {
                put_siblings(out, siblings, Source::Store);
            });
        }),
        Input::Storage(StorageCompletion::Applied {
            ticket,
            result: Ok(Ok(change)),
        }) => out.put_field(tags::INPUT_STORAGE, |out| {
            uint64::encode(tags::COMPLETION_TICKET, &ticket.0, &mut out.bytes);
            out.put_field(tags::COMPLETION_APPLIED, |out| put_change(out, change));
        }),
        _ => put_converted(out, input.into()),
    }
}

fn put_change(out: &mut SplitMessage, change: &Change) {
    out.put_field(tags::STATE_CHANGE_SIBLINGS, |out| {
        put_siblings(out, &change.siblings, Source::Update);
    });
    if let Some(dot) = &join_dot_and_stamp(change.dot, change.stamp) {
        message::encode(tags::STATE_CHANGE_DOT, &proto::Dot::from(dot), &mut out.bytes);
    }
    for home in &change.new_hints {
        fixed64::encode(tags::STATE_CHANGE_NEW_HINTS, &home.0, &mut out.bytes);
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Store,
    Update,
}

fn put_siblings(out: &mut SplitMessage, siblings: &Siblings, source: Source) {
    for version in siblings.versions() {
        out.put_field(tags::LIST_ITEMS, |out| {
            put_version(&mut out.bytes, version, None);
            if let Some(data) = plain_value(version) {
                let stored_as = (source == Source::Store).then_some(version.dot);
                out.put_value(tags::VERSION_DATA, data.clone(), stored_as);
            }
        });
    }
}

/// Appends an input with the generated encoder, except for the plain value of a client's put.
fn put_converted(out: &mut SplitMessage, mut input: proto::Input) {
    let data = match &mut input.kind {
        Some(input::Kind::Client(ClientRequest {
            op: Some(client_request::Op::Put(put)),
            ..
        })) => put.value.take_if(|value| matches!(value, put::Value::Data(_))),
        _ => None,
    };
    input.encode_raw(&mut out.bytes);

    if let Some(put::Value::Data(data)) = data {
        // Protobuf merges repeated occurrences of a message, so this value completes the put that was written
        // without it.
        out.put_field(tags::INPUT_CLIENT, |out| {
            out.put_field(tags::CLIENT_REQUEST_PUT, |out| {
                out.put_value(tags::PUT_DATA, data, None);
            });
        });
    }
}

/// Returns the values in the messages that real nodes receive most often.
fn values_of(message: &Message) -> impl Iterator<Item = &Bytes> {
    let (value, versions) = match message {
        Message::Replica(
            ReplicaMessage::ReadReply {
                result: Ok(siblings), ..
            }
            | ReplicaMessage::Write { siblings, .. },
        ) => (None, siblings.versions()),
        Message::Forward(ForwardMessage::Offer {
            value: WriteContent::Value(value),
            ..
        }) => (Some(value), &[][..]),
        _ => (None, &[][..]),
    };

    value
        .into_iter()
        .chain(versions.iter().map(|version| &version.value))
        .filter_map(|value| match value {
            Value::Data(data) => Some(data),
            Value::Tombstone | Value::DataType(_) => None,
        })
}

/// Decodes an input. Its values are slices of `bytes`.
pub fn decode_input(bytes: Bytes) -> Result<Input, DecodeError> {
    proto::Input::decode(bytes)?.try_into()
}

/// Encodes a configuration, omitting the planted bug ([`flaw`](cartwheel_core::Config::flaw)), which real
/// nodes never have.
pub fn encode_config(config: &Config) -> Vec<u8> {
    proto::Config::from(config).encode_to_vec()
}

/// Decodes a configuration. A setting that the recording release did not have is off, or zero.
pub fn decode_config(bytes: Bytes) -> Result<Config, DecodeError> {
    proto::Config::decode(bytes)?.try_into()
}

/// Encodes what the driver found in the store at startup.
pub fn encode_boot(boot: &Boot) -> Vec<u8> {
    proto::Boot::from(boot).encode_to_vec()
}

pub fn decode_boot(bytes: Bytes) -> Result<Boot, DecodeError> {
    proto::Boot::decode(bytes)?.try_into()
}
