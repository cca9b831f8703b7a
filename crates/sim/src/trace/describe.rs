//! Human-readable descriptions of messages, updates, events and faults.

mod options;
mod peer_messages;

use bytes::Bytes;
use cartwheel_core::id::RequestId;
use cartwheel_core::listing::{ListingOp, ListingReply, Part, Query};
use cartwheel_core::replica::{UpdateError, WriteContent};
use cartwheel_core::ring::Phase;
use cartwheel_core::version::{Siblings, Value, Version};
use cartwheel_core::{
    Answer, Change, ClientError, ClientOp, ClientRequest, Event, Input, Key, Output, Update,
};
use serde_json::Value as Json;

pub(crate) use self::peer_messages::Operations;
use super::datatype;
use super::fields::{self, Field, Fields};
use super::recording::{MessageKind, StepKind};
use crate::scenario::faults::Fault;
use crate::util::words::{join, readable};
use crate::workload::Truth;

const DEBUG_CHARS_MAX: usize = 240;

/// Returns the name of a request: `c3.7` is the seventh request of client 3. Real clients use random IDs,
/// which are shown in hexadecimal.
pub(crate) fn request_name(request: RequestId) -> String {
    // A simulated ID has the client's index in its upper half and the request's number in its lower half. The
    // index fits in 32 bits, so the top 32 bits are 0.
    let RequestId(id) = request;
    let is_random = id >> 96 != 0;
    if is_random {
        return format!("{id:032x}");
    }

    let client = (id >> 64) + 1;
    let number = id as u64;
    format!("c{client}.{number}")
}

/// Describes siblings by the writes that created them, such as `[w3 w7]`.
pub(crate) fn siblings(siblings: &Siblings, truth: &Truth) -> String {
    let versions = siblings.versions().iter().map(|sibling| version(sibling, truth));
    format!("[{}]", join(versions, " "))
}

/// Describes a version by its write, such as `w3` or `delete w3`, or by its dot if the write is unknown.
pub(crate) fn version(version: &Version, truth: &Truth) -> String {
    let write = truth
        .of_version(version)
        .map_or_else(|| version.dot.to_string(), |write| write.to_string());
    if version.value == Value::Tombstone {
        format!("delete {write}")
    } else {
        write
    }
}

/// Describes a value. A workload's value is the write ID followed by numbers, and is shown as those numbers.
/// A real client's value is shown as text if it is a short string.
pub(crate) fn value(value: &Value, truth: &Truth) -> String {
    let bytes = match value {
        Value::Data(bytes) => bytes,
        Value::Tombstone => return "tombstone".into(),
        Value::DataType(value) => return datatype::value(value),
    };

    match numbers(bytes, truth) {
        Some(numbers) => format!("{{{}}}", join(numbers, " ")),
        None => datatype::text(bytes),
    }
}

/// Returns the numbers in a workload's value, such as the items of a cart, or `None` for any other value.
pub(crate) fn numbers(bytes: &Bytes, truth: &Truth) -> Option<Vec<u64>> {
    let after_id = bytes.get(size_of::<u64>()..).unwrap_or_default();
    let (words, padding) = after_id.as_chunks();
    if truth.of_value(bytes).is_none() || padding.iter().any(|byte| *byte != 0) {
        return None;
    }

    // Zeros after the numbers are padding.
    let numbers = words.iter().map(|word| u64::from_le_bytes(*word));
    Some(numbers.take_while(|number| *number > 0).collect())
}

/// Returns a short UTF-8 value as a quoted string, without the control characters that client APIs add.
/// Returns `None` for any other value.
pub fn text_of(bytes: &[u8]) -> Option<String> {
    const TEXT_BYTES_MAX: usize = 80;

    let text = std::str::from_utf8(bytes)
        .ok()
        .filter(|text| text.len() <= TEXT_BYTES_MAX)?;
    let words: Vec<&str> = text
        .split(char::is_control)
        .filter(|word| !word.is_empty())
        .collect();
    Some(format!("{:?}", words.join(" ")))
}

/// Describes a client's request: its kind, and its contents without the key.
pub(crate) fn request(request: &ClientRequest, truth: &Truth) -> (MessageKind, String, Fields) {
    let (kind, text) = match &request.op {
        ClientOp::Get(_) => (MessageKind::Get, String::new()),
        ClientOp::Touch(_) => (MessageKind::Put, "touch".to_owned()),
        ClientOp::Merge { siblings, .. } => (MessageKind::Import, join(siblings.context().0.entries(), " ")),
        ClientOp::Put {
            value: written,
            context,
            ..
        } => {
            let write = truth
                .of_request(request.request)
                .map(|write| format!("{write} "))
                .unwrap_or_default();
            let written = value(written, truth);
            let seen = join(context.0.entries(), " ");
            (
                MessageKind::Put,
                format!("{write}{written}, having seen {{{seen}}}"),
            )
        }
        ClientOp::Update { op, context, .. } => {
            (MessageKind::Update, datatype::operation(op, context.as_ref()))
        }
    };

    let is_sloppy = match &request.op {
        ClientOp::Get(options) => options.sloppy,
        ClientOp::Put { options, .. } | ClientOp::Update { options, .. } => options.sloppy,
        ClientOp::Touch(_) | ClientOp::Merge { .. } => true,
    };
    let mut fields = fields::request(request, truth);
    if !is_sloppy {
        fields.push(Field::Strict);
    }
    if request.timeout.is_some() {
        fields.push(Field::OwnTimeout);
    }
    fields.extend(options::in_words(request).map(|words| Field::Options(words.into())));
    (kind, text, fields)
}

pub(crate) fn response(result: &Result<Answer, ClientError>, truth: &Truth) -> (MessageKind, String, Fields) {
    let (kind, text) = match result {
        Ok(answer) => {
            let shown = siblings(&answer.siblings, truth);
            let by = join(&answer.by, "+");
            let dot = answer
                .dot
                .map(|dot| format!(", written as {dot}"))
                .unwrap_or_default();
            (MessageKind::Answer, format!("{shown} by {by}{dot}"))
        }
        Err(error) => (MessageKind::Refusal, error.to_string()),
    };
    (kind, text, fields::response(result, truth))
}

fn action(update: &Update, truth: &Truth) -> String {
    match update {
        Update::Coordinate { write, .. } => match &write.value {
            WriteContent::Value(Value::Data(bytes)) => truth
                .of_value(bytes)
                .map_or_else(|| "coordinates".into(), |write| format!("coordinates {write}")),
            WriteContent::Value(Value::Tombstone) => "coordinates a delete".into(),
            WriteContent::Value(Value::DataType(value)) => format!("coordinates {}", datatype::value(value)),
            WriteContent::Changed(mutation) => format!("coordinates {}", datatype::change(&mutation.op)),
        },
        Update::Stamp { .. } => "timestamps the tombstone".into(),
        Update::Merge { siblings: merged, .. } => format!("merges {}", siblings(merged, truth)),
        Update::AddHint { home } => format!("stores a hint for {home}"),
        Update::Redirect { home, to } => {
            format!("replaces the hint for {home} with hints for [{}]", join(to, " "))
        }
        Update::Expire { .. } => "deletes what has expired".into(),
        Update::CheckAge(_) => "checks when it was written".into(),
        Update::Confirm => "confirms".into(),
        Update::Drop { .. } => "drops it".into(),
        Update::DeleteHint { home, .. } => format!("deletes the hint for {home}"),
        Update::Rebuild { siblings: found, .. } => format!("is rebuilt from {}", siblings(found, truth)),
    }
}

/// Describes an update of a record and its result, such as `merges [w3]: [w3 w7]`.
pub(crate) fn update(update: &Update, result: &Result<Change, UpdateError>, truth: &Truth) -> String {
    let action = action(update, truth);
    match result {
        Ok(change) => {
            let dot = change.dot.map(|dot| format!(" as {dot}")).unwrap_or_default();
            let hint: String = change
                .new_hints
                .iter()
                .map(|home| format!(", with a hint for {home}"))
                .collect();
            format!("{action}{dot}: {}{hint}", siblings(&change.siblings, truth))
        }
        Err(refused) => format!("{action}: refused, {refused:?}"),
    }
}

fn key_of(event: &Event) -> Option<&Key> {
    match event {
        Event::SloppyWrite { key }
        | Event::HintStored { key, .. }
        | Event::HintRefused { key, .. }
        | Event::SiblingsLarge { key, .. }
        | Event::SiblingRefused { key, .. }
        | Event::HintDelivered { key, .. }
        | Event::HintRedirected { key, .. }
        | Event::SiblingsRead { key, .. }
        | Event::ReadRepair { key, .. }
        | Event::AntiEntropyRepair { key, .. }
        | Event::Forwarded { key, .. }
        | Event::HandedOver { key }
        | Event::Reaped { key } => Some(key),
        _ => None,
    }
}

fn event_in_words(event: &Event) -> String {
    match event {
        Event::SloppyWrite { .. } => "meets W with a fallback".into(),
        Event::HintStored { home, .. } => format!("has synced a hint for {home}"),
        Event::HintDelivered { home, .. } => format!("has delivered a hint to {home}"),
        Event::HintRefused { home, .. } => format!("stores no hint for {home}"),
        Event::SiblingsRead { count, .. } => format!("reads {count} siblings"),
        Event::ReadRepair { node, .. } => format!("repairs {node} after a read"),
        Event::AntiEntropyRepair { peer, .. } => format!("finds that {peer} has a different state"),
        Event::Forwarded { to, .. } => format!("forwards a put to {to}"),
        Event::Suspected { node } => format!("suspects {node}"),
        Event::Alive { node } => format!("hears from {node} again"),
        Event::MemberChanged { node, status } => format!("learns the status of {node}: {status}"),
        Event::RingChanged { version, phase } => {
            let state = match phase {
                None => "is stable",
                Some(Phase::Copying) => "copies data to new replicas",
                Some(Phase::Switching) => "switches reads to the new replicas",
            };
            format!("adopts ring {}, which {state}", version.epoch.0)
        }
        Event::PartitionReceived { partition } => format!("has received partition {}", partition.0),
        Event::HandedOver { .. } => "has handed off the key".into(),
        Event::Reaped { .. } => "has reaped the tombstone".into(),
        _ => debug(event),
    }
}

/// Describes an input that is neither a peer message nor a client request.
pub(crate) fn input(input: &Input) -> (StepKind, String) {
    match input {
        Input::Admin(request) => (StepKind::Operator, debug(&request.op)),
        Input::Listing(request) => (StepKind::Note, listing_request(&request.op)),
        Input::Storage(completion) => {
            let text = debug(completion);
            let variant = text.split([' ', '{']).next().unwrap_or_default();
            (StepKind::Disk, variant.to_owned())
        }
        _ => (StepKind::Timer, "a timer fires".into()),
    }
}

/// Describes an output that is neither a message nor a storage request, and returns its key.
pub(crate) fn output(output: &Output) -> Option<(StepKind, Vec<Key>, String)> {
    Some(match output {
        Output::Event(event) => (
            StepKind::Note,
            key_of(event).into_iter().cloned().collect(),
            event_in_words(event),
        ),
        Output::AdminReply(reply) => (StepKind::Operator, Vec::new(), debug(&reply.result)),
        Output::StartOver { seen, number } => {
            let text = format!("its disk is stale: peers have seen boot {seen}, and this is boot {number}");
            (StepKind::Note, Vec::new(), text)
        }
        Output::Listing(reply) => (StepKind::Note, Vec::new(), listing_response(reply)),
        Output::Reply(_) | Output::Send { .. } | Output::Storage(_) | Output::Contact { .. } => return None,
    })
}

/// Describes a fault by its name in scenario files and all its settings except `at`.
pub fn fault(fault: &Fault) -> String {
    let Ok(Json::Object(whole)) = serde_json::to_value(fault) else {
        return debug(fault);
    };
    let Some((kind, fields)) = whole.iter().next() else {
        return debug(fault);
    };

    let settings = fields
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, value)| *name != "at" && !value.is_null());
    let settings = settings.map(|(name, value)| match value {
        Json::String(text) => format!("{name} {text}"),
        other => format!("{name} {other}"),
    });
    let settings: Vec<String> = settings.collect();

    if settings.is_empty() {
        kind.clone()
    } else {
        format!("{kind}: {}", settings.join(", "))
    }
}

/// Formats `what` with `Debug`, truncating long output.
fn debug<W: std::fmt::Debug>(what: &W) -> String {
    let text = readable(what);
    match text.char_indices().nth(DEBUG_CHARS_MAX) {
        Some((at, _)) => format!("{}...", &text[..at]),
        None => text,
    }
}

/// Describes the query of a listing, such as `keys of carts`.
fn query(query: &Query) -> String {
    match query {
        Query::Buckets { bucket_type } => format!("buckets of {}", bucket_type.escape_ascii()),
        Query::Keys { bucket, .. } => format!("keys of {bucket}"),
        Query::Index { bucket, field, .. } => format!("{} of {bucket}", field.escape_ascii()),
    }
}

fn listing_request(op: &ListingOp) -> String {
    match op {
        ListingOp::Begin(listing) => format!("list {}", query(&listing.query)),
        ListingOp::Next => "continue listing".into(),
        ListingOp::Cancel => "cancel listing".into(),
    }
}

fn listing_response(reply: &ListingReply) -> String {
    match &reply.result {
        Ok(Part { entries, is_last }) => {
            let end = if *is_last { ", the last" } else { "" };
            format!("a part of {} entries{end}", entries.len())
        }
        Err(error) => error.to_string(),
    }
}
