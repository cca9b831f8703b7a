//! The encoding of a node's inputs and startup data for the flight recorder. Unlike peer messages, these
//! bytes come from the node's own disk and are protected by a checksum, so invalid bytes are rejected but
//! list lengths are not limited.

use bytes::Bytes;
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::replica::WriteContent;
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::version::{Siblings, Value};
use cartwheel_core::{Boot, ClientOp, ClientRequest, Config, Input};

use crate::codec::{self, ITEMS, Layout, Writer};
use crate::error::DecodeError;
use crate::layout::record::{VERSION_DATA, plain_value, put_version};
use crate::layout::storage::put_after_siblings;
use crate::split_message::SplitMessage;

// The numbers in input.proto of the fields that lead to values.
const INPUT_CLIENT: u32 = 1;
const INPUT_PEER: u32 = 2;
const INPUT_STORAGE: u32 = 3;
const CLIENT_REQUEST_PUT: u32 = 7;
const PUT_DATA: u32 = 8;
const PEER_FROM: u32 = 1;
const PEER_MESSAGE: u32 = 2;
const COMPLETION_TICKET: u32 = 1;
const COMPLETION_READ: u32 = 2;
const COMPLETION_APPLIED: u32 = 3;
const STATE_CHANGE_SIBLINGS: u32 = 1;

/// Encodes an input, copying its values. [`put_input`] avoids the copies.
pub fn encode_input(input: &Input) -> Vec<u8> {
    codec::encode(input)
}

/// Appends an input to `out`. For an input from a peer, `message` can be the bytes that it was decoded from,
/// which avoids encoding it again.
///
/// The frequent inputs that carry values are written field by field, so that the values are not copied.
pub fn put_input(out: &mut SplitMessage, input: &Input, message: Option<&Bytes>) {
    if let Some(encoded) = message
        && let Input::Peer { from, message } = input
    {
        out.put_field(INPUT_PEER, |out| {
            Writer::new(&mut out.bytes).number(PEER_FROM, *from);
            out.put_field(PEER_MESSAGE, |out| {
                out.put_encoded(encoded, values_of(message));
            });
        });
        return;
    }

    match input {
        Input::Storage(StorageCompletion::Read {
            ticket,
            result: Ok(siblings),
        }) => out.put_field(INPUT_STORAGE, |out| {
            Writer::new(&mut out.bytes).number(COMPLETION_TICKET, *ticket);
            out.put_field(COMPLETION_READ, |out| {
                put_siblings(out, siblings, Source::Store);
            });
        }),
        Input::Storage(StorageCompletion::Applied {
            ticket,
            result: Ok(Ok(change)),
        }) => out.put_field(INPUT_STORAGE, |out| {
            Writer::new(&mut out.bytes).number(COMPLETION_TICKET, *ticket);
            out.put_field(COMPLETION_APPLIED, |out| {
                out.put_field(STATE_CHANGE_SIBLINGS, |out| {
                    put_siblings(out, &change.siblings, Source::Update);
                });
                put_after_siblings(&mut Writer::new(&mut out.bytes), change);
            });
        }),
        Input::Client(ClientRequest {
            op: ClientOp::Put {
                value: Value::Data(data),
                ..
            },
            ..
        }) => {
            let mut first = Writer::new(&mut out.bytes);
            first.omits_value_of_put = true;
            input.put_fields(&mut first);
            // Protobuf merges repeated occurrences of a message, so this completes the put.
            out.put_field(INPUT_CLIENT, |out| {
                out.put_field(CLIENT_REQUEST_PUT, |out| {
                    out.put_value(PUT_DATA, data.clone(), None);
                });
            });
        }
        _ => input.put_fields(&mut Writer::new(&mut out.bytes)),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Store,
    Update,
}

fn put_siblings(out: &mut SplitMessage, siblings: &Siblings, source: Source) {
    for version in siblings.versions() {
        out.put_field(ITEMS, |out| {
            put_version(&mut Writer::new(&mut out.bytes), version, false);
            if let Some(data) = plain_value(version) {
                let stored_as = (source == Source::Store).then_some(version.dot);
                out.put_value(VERSION_DATA, data.clone(), stored_as);
            }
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
#[expect(
    clippy::needless_pass_by_value,
    reason = "all decoders take their bytes alike"
)]
pub fn decode_input(bytes: Bytes) -> Result<Input, DecodeError> {
    codec::decode(&bytes)
}

/// Encodes a configuration, omitting the planted bug ([`flaw`](cartwheel_core::Config::flaw)), which real
/// nodes never have.
pub fn encode_config(config: &Config) -> Vec<u8> {
    codec::encode(config)
}

/// Decodes a configuration. A setting that the recording release did not have is off, or zero.
#[expect(
    clippy::needless_pass_by_value,
    reason = "all decoders take their bytes alike"
)]
pub fn decode_config(bytes: Bytes) -> Result<Config, DecodeError> {
    codec::decode(&bytes)
}

/// Encodes what the driver found in the store at startup.
pub fn encode_boot(boot: &Boot) -> Vec<u8> {
    codec::encode(boot)
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "all decoders take their bytes alike"
)]
pub fn decode_boot(bytes: Bytes) -> Result<Boot, DecodeError> {
    codec::decode(&bytes)
}
