//! Redaction, which replaces each value with bytes of the same length derived from its hash.
//!
//! The core never reads the content of a value: it only counts the bytes, and tells versions apart by their
//! dots. A node with redacted inputs therefore produces the same outputs as with the original inputs, except
//! that their values are redacted (`tests/flight/laws.rs`). Equal values redact to equal bytes everywhere, so
//! the recordings of different nodes are consistent. This is hashing, not encryption: anyone who guesses a
//! value can verify the guess.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::datatype::Mutation;
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest};
use cartwheel_core::version::{Siblings, Value, Version};
use cartwheel_core::{ClientOp, ClientReply, Input, Key, Output, Update};
use xxhash_rust::xxh3::xxh3_128;

/// Returns the xxh3-128 of the value, repeated up to the length of the value.
pub fn redact(value: &[u8]) -> Bytes {
    repeat_hash(xxh3_128(value), value.len()).collect()
}

pub(crate) fn repeat_hash(hash: u128, length: usize) -> impl Iterator<Item = u8> {
    hash.to_le_bytes().into_iter().cycle().take(length)
}

pub(crate) fn redact_input(input: &Input) -> Input {
    let mut input = input.clone();
    match &mut input {
        Input::Client(request) => match &mut request.op {
            ClientOp::Put { value, .. } => *value = redact_value(value),
            ClientOp::Update { op, .. } => *op = op.with_values(&redact_element),
            ClientOp::Merge { siblings, .. } => redact_siblings(siblings),
            ClientOp::Get(_) | ClientOp::Touch(_) => {}
        },
        Input::Peer { message, .. } => redact_message(message),
        Input::Storage(completion) => redact_completion(completion),
        // Keys are not treated as secret, and merging listings needs the index terms, so neither is redacted.
        Input::Timeout
        | Input::Admin(_)
        | Input::Listing(_)
        | Input::BackgroundLimits(_)
        | Input::Clock(_) => {}
    }
    input
}

pub(crate) fn redact_output(output: &Output) -> Output {
    let mut output = output.clone();
    match &mut output {
        Output::Reply(ClientReply {
            result: Ok(answer), ..
        }) => redact_siblings(&mut answer.siblings),
        Output::Send { message, .. } => redact_message(message),
        Output::Storage(StorageRequest {
            op: StorageOp::Apply { update, .. },
            ..
        }) => redact_update(update),
        Output::Storage(StorageRequest {
            op: StorageOp::MatchIndex(question),
            ..
        }) => redact_siblings(&mut question.siblings),
        _ => {}
    }
    output
}

fn redact_message(message: &mut Message) {
    match message {
        Message::Replica(
            ReplicaMessage::ReadReply {
                result: Ok(siblings), ..
            }
            | ReplicaMessage::Write { siblings, .. },
        ) => redact_siblings(siblings),
        Message::Forward(ForwardMessage::Request { value, .. } | ForwardMessage::Offer { value, .. }) => {
            redact_content(value);
        }
        Message::Forward(ForwardMessage::Reply {
            result: Ok(answer), ..
        }) => {
            redact_siblings(&mut answer.siblings);
        }
        _ => {}
    }
}

fn redact_completion(completion: &mut StorageCompletion) {
    match completion {
        StorageCompletion::Read {
            result: Ok(siblings), ..
        } => redact_siblings(siblings),
        StorageCompletion::Applied {
            result: Ok(Ok(change)),
            ..
        } => redact_siblings(&mut change.siblings),
        StorageCompletion::Hints {
            result: Ok(records), ..
        } => redact_records(records),
        StorageCompletion::Page { result: Ok(page), .. } => redact_records(&mut page.records),
        _ => {}
    }
}

fn redact_records(records: &mut [(Key, Siblings)]) {
    for (_, siblings) in records {
        redact_siblings(siblings);
    }
}

fn redact_update(update: &mut Update) {
    match update {
        Update::Coordinate { write, .. } => {
            let mut redacted = Write::clone(write);
            redact_content(&mut redacted.value);
            *write = Arc::new(redacted);
        }
        Update::Merge { siblings, .. } | Update::Rebuild { siblings, .. } => redact_siblings(siblings),
        Update::AddHint { .. }
        | Update::Redirect { .. }
        | Update::Confirm
        | Update::Drop { .. }
        | Update::DeleteHint { .. }
        | Update::Expire { .. }
        | Update::Stamp { .. }
        | Update::CheckAge(_) => {}
    }
}

fn redact_content(written: &mut WriteContent) {
    match written {
        WriteContent::Value(value) => *value = redact_value(value),
        WriteContent::Changed(mutation) => {
            let Mutation { op, context } = &**mutation;
            let op = op.with_values(&redact_element);
            let context = context.clone();
            *mutation = Arc::new(Mutation { op, context });
        }
    }
}

fn redact_siblings(siblings: &mut Siblings) {
    let version = |version: &Version| Version {
        value: redact_value(&version.value),
        ..version.clone()
    };
    *siblings = Siblings::from_versions(siblings.versions().iter().map(version).collect());
}

fn redact_value(value: &Value) -> Value {
    match value {
        Value::Data(data) => Value::Data(redact(data)),
        Value::Tombstone => Value::Tombstone,
        Value::DataType(value) => Value::DataType(Arc::new(value.with_values(&redact_element))),
    }
}

/// Redacts an element of a data type. Distinct elements must stay distinct, or a set would count fewer bytes,
/// so very short elements, which a hash would not hide anyway, are left unchanged.
fn redact_element(element: &Bytes) -> Bytes {
    const HIDES_NOTHING_BYTES: usize = 4;
    if element.len() <= HIDES_NOTHING_BYTES {
        element.clone()
    } else {
        redact(element)
    }
}
