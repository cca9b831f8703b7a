//! Describes messages, updates, events and faults in words.

use std::collections::BTreeMap;

use cartwheel_core::coverage::{CoverageMessage, CoverageOp, CoverageReply, Part, Query};
use cartwheel_core::id::{OpId, RequestId};
use cartwheel_core::message::{
    AntiEntropyMessage, ForwardMessage, LivenessMessage, MembershipMessage, Message, ReapMessage,
    ReplicaMessage,
};
use cartwheel_core::replica::{Change, Update, UpdateError, WriteContent};
use cartwheel_core::version::{Digest, Siblings, Value, Version};
use cartwheel_core::{Answer, ClientError, ClientOp, ClientRequest, Event, Input, Key, Output};

use serde_json::Value as Json;

use super::datatype;
use super::recording::{Lane, MessageOutcome, MessagePurpose, MessageTrace, StepKind};
use crate::scenario::Fault;
use crate::simulator::workload::Truth;
use crate::views::words::join;

/// The maximum length of a text that comes from a `Debug` implementation.
const DEBUG_CHARS_MAX: usize = 240;

#[derive(Debug)]
pub(crate) struct Summary {
    pub kind: &'static str,
    pub purpose: MessagePurpose,
    pub keys: Vec<Key>,
    /// The operation that the message belongs to. Requests name one of the sender, and replies one of the receiver.
    pub op: Option<(OpId, OpOwner)>,
    pub request: Option<RequestId>,
    pub text: String,
}

impl Summary {
    fn new(kind: &'static str, purpose: MessagePurpose, keys: Vec<Key>, text: String) -> Self {
        Self { kind, purpose, keys, op: None, request: None, text }
    }

    pub fn trace(
        self,
        keys: Vec<Key>,
        (from, to): (u32, u32),
        sent_ns: u64,
        outcome: MessageOutcome,
    ) -> MessageTrace {
        let Self { kind, purpose, request, text, .. } = self;
        let (from, to) = (Lane::Node(from), Lane::Node(to));
        MessageTrace { from, to, kind, purpose, keys, request, text, sent_ns, outcome, copy_of: None }
    }
}

/// The keys of the operations of each node. Replies do not contain the key.
#[derive(Debug, Default)]
pub(crate) struct Operations(BTreeMap<(u32, OpId), Key>);

impl Operations {
    /// Returns the keys of a message. For a reply, these are the keys of its request.
    pub fn keys(&mut self, summary: &Summary, from: u32, to: Option<u32>) -> Vec<Key> {
        let Some((op, op_owner)) = summary.op else { return summary.keys.clone() };
        let owner = if op_owner == OpOwner::Sender { Some(from) } else { to };
        if let (OpOwner::Sender, [key]) = (op_owner, summary.keys.as_slice()) {
            self.0.insert((from, op), key.clone());
        }
        let Some(owner) = owner.filter(|_| summary.keys.is_empty()) else { return summary.keys.clone() };
        self.0.get(&(owner, op)).into_iter().cloned().collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpOwner {
    Sender,
    Receiver,
}

/// Returns the name of a request: `c3.7` is the seventh of client 3. Real clients have random ids, in hexadecimal.
pub(crate) fn request_name(request: RequestId) -> String {
    if request.0 >> 96 != 0 {
        return format!("{:032x}", request.0);
    }
    format!("c{}.{}", (request.0 >> 64) + 1, request.0 as u64)
}

/// Describes siblings by the writes that made them, such as `[w3 w7]`.
pub(crate) fn siblings(siblings: &Siblings, truth: &Truth) -> String {
    format!("[{}]", join(siblings.versions().iter().map(|made| version(made, truth)), " "))
}

/// Describes a version by its write, such as `w3` or `delete w3`. If the write is not known, the function uses the dot.
pub(crate) fn version(version: &Version, truth: &Truth) -> String {
    let write = truth.of_version(version).map_or_else(|| version.dot.to_string(), |write| write.to_string());
    if version.value == Value::Tombstone { format!("delete {write}") } else { write }
}

/// Describes a value. The values of a workload contain the id of the write, followed by numbers, and this returns the
/// numbers. For a value of a real client, the function returns the text if the value is a short text.
pub(crate) fn value(value: &Value, truth: &Truth) -> String {
    let bytes = match value {
        Value::Data(bytes) => bytes,
        Value::Tombstone => return "tombstone".into(),
        Value::DataType(value) => return datatype::value(value),
    };
    let rest = bytes.get(8..).unwrap_or_default();
    if truth.of_value(bytes).is_none() || rest.len() % 8 != 0 {
        return text_of(bytes).unwrap_or_else(|| format!("{} bytes", bytes.len()));
    }
    let numbers = rest.chunks_exact(8).map(|word| u64::from_le_bytes(word.try_into().unwrap_or_default()));
    format!("{{{}}}", join(numbers, " "))
}

/// Returns the text in a short value, in quotes, without the control characters of client APIs.
pub fn text_of(bytes: &[u8]) -> Option<String> {
    const TEXT_BYTES_MAX: usize = 80;
    let text = std::str::from_utf8(bytes).ok().filter(|text| text.len() <= TEXT_BYTES_MAX)?;
    let words: Vec<&str> = text.split(char::is_control).filter(|word| !word.is_empty()).collect();
    Some(format!("{:?}", words.join(" ")))
}

/// Describes a client's request: its kind, and its contents without the key.
pub(crate) fn request(request: &ClientRequest, truth: &Truth) -> (&'static str, String) {
    match &request.op {
        ClientOp::Get(_) => ("get", String::new()),
        ClientOp::Put { value: written, context, .. } => {
            let write =
                truth.of_request(request.request).map(|write| format!("{write} ")).unwrap_or_default();
            let (written, seen) = (value(written, truth), join(context.0.entries(), " "));
            ("put", format!("{write}{written}, having seen {{{seen}}}"))
        }
        ClientOp::Update { op, context, .. } => ("update", datatype::operation(op, context.as_ref())),
    }
}

pub(crate) fn response(result: &Result<Answer, ClientError>, truth: &Truth) -> (&'static str, String) {
    match result {
        Ok(answer) => {
            let (shown, by) = (siblings(&answer.siblings, truth), join(&answer.by, "+"));
            let dot = answer.dot.map(|dot| format!(", written as {dot}")).unwrap_or_default();
            ("answer", format!("{shown} by {by}{dot}"))
        }
        Err(error) => ("refusal", error.to_string()),
    }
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
        Update::CoordinateWithin { coordinate, .. } => action(coordinate, truth),
        Update::Merge { siblings: merged, .. } => format!("merges {}", siblings(merged, truth)),
        Update::Owe { home } => format!("owes it to {home}"),
        Update::Redirect { home, to } => format!("owes it to {to:?} instead of {home}"),
        Update::Confirm => "confirms".into(),
        Update::Drop { .. } => "drops it".into(),
        Update::Settle { home, .. } => format!("settles the hint for {home}"),
        Update::Salvage { siblings: found, .. } => format!("is mended with {}", siblings(found, truth)),
    }
}

pub(crate) fn update(update: &Update, result: &Result<Change, UpdateError>, truth: &Truth) -> String {
    let action = action(update, truth);
    match result {
        Ok(change) => {
            let dot = change.dot.map(|dot| format!(" as {dot}")).unwrap_or_default();
            let hint: String =
                change.newly_owed.iter().map(|home| format!(", and owes it to {home}")).collect();
            format!("{action}{dot}: {}{hint}", siblings(&change.siblings, truth))
        }
        Err(refused) => format!("{action}: refused, {refused:?}"),
    }
}

/// Describes an event that a node reported, and returns its key.
fn event(event: &Event) -> (Option<&Key>, String) {
    let key = match event {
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
    };
    (key, debug(event))
}

/// Describes an input that is neither a message of a peer nor a request of a client.
pub(crate) fn input(input: &Input) -> (StepKind, String) {
    match input {
        Input::Admin(request) => (StepKind::Operator, debug(&request.op)),
        Input::Coverage(request) => (StepKind::Note, listing_request(&request.op)),
        Input::Storage(completion) => {
            let text = debug(completion);
            (StepKind::Disk, text.split([' ', '{']).next().unwrap_or_default().to_owned())
        }
        _ => (StepKind::Timer, "a time has come".into()),
    }
}

/// Describes an output that is neither a message nor for the disk, and returns its key.
pub(crate) fn output(output: &Output) -> Option<(StepKind, Vec<Key>, String)> {
    let (what, text) = match output {
        Output::Event(of_node) => {
            let (key, text) = event(of_node);
            return Some((StepKind::Note, key.into_iter().cloned().collect(), text));
        }
        Output::AdminReply(reply) => (StepKind::Operator, debug(&reply.result)),
        Output::StartOver { seen, number } => {
            let text =
                format!("its disk is an old copy: peers have seen boot {seen}, and this is boot {number}");
            (StepKind::Note, text)
        }
        Output::Coverage(reply) => (StepKind::Note, listing_response(reply)),
        Output::Reply(_) | Output::Send { .. } | Output::Storage(_) | Output::Contact { .. } => return None,
    };
    Some((what, Vec::new(), text))
}

/// Describes a fault: its kind and its settings.
pub fn fault(fault: &Fault) -> String {
    let Ok(Json::Object(whole)) = serde_json::to_value(fault) else { return debug(fault) };
    let Some((kind, fields)) = whole.iter().next() else { return debug(fault) };
    let settings =
        fields.as_object().into_iter().flatten().filter(|(name, value)| *name != "at" && !value.is_null());
    let settings = settings.map(|(name, value)| match value {
        Json::String(text) => format!("{name} {text}"),
        other => format!("{name} {other}"),
    });
    let settings: Vec<String> = settings.collect();
    if settings.is_empty() { kind.clone() } else { format!("{kind}: {}", settings.join(", ")) }
}

/// Formats a value with its `Debug` implementation, and cuts long texts.
fn debug<W: std::fmt::Debug>(what: &W) -> String {
    let text = format!("{what:?}");
    match text.char_indices().nth(DEBUG_CHARS_MAX) {
        Some((at, _)) => format!("{}...", &text[..at]),
        None => text,
    }
}

pub(crate) fn summary(message: &Message, truth: &Truth) -> Summary {
    match message {
        Message::Replica(message) => replica(message, truth),
        Message::Forward(message) => forward(message, truth),
        Message::AntiEntropy(message) => anti_entropy(message),
        Message::Reap(message) => reap(message),
        Message::Liveness(LivenessMessage::Ping) => membership("ping", String::new()),
        Message::Liveness(LivenessMessage::Pong) => membership("pong", String::new()),
        Message::Membership(
            MembershipMessage::Digest { digest, ready } | MembershipMessage::Greeting { digest, ready, .. },
        ) => membership("gossip-digest", format!("{:08x}{}", digest.0 >> 96, readiness(*ready))),
        Message::Membership(MembershipMessage::Occupied(_)) => {
            membership("occupied", "another life of this node is heard".into())
        }
        Message::Membership(MembershipMessage::State { cluster, ready }) => {
            let ring = cluster.ring.version();
            let members = cluster.members.len();
            membership("gossip-state", format!("{members} members, ring {ring}{}", readiness(*ready)))
        }
        Message::Swim(bytes) => membership("swim", format!("{} bytes", bytes.len())),
        Message::Coverage(message) => coverage(message),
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

fn listing_request(op: &CoverageOp) -> String {
    match op {
        CoverageOp::Begin(listing) => format!("list {}", query(&listing.query)),
        CoverageOp::Next => "list on".into(),
        CoverageOp::Cancel => "list no more".into(),
    }
}

fn listing_response(reply: &CoverageReply) -> String {
    match &reply.result {
        Ok(Part { entries, is_last }) => {
            let end = if *is_last { ", the last" } else { "" };
            format!("a part of {} entries{end}", entries.len())
        }
        Err(error) => error.to_string(),
    }
}

fn coverage(message: &CoverageMessage) -> Summary {
    let (kind, op, text) = match message {
        CoverageMessage::Ask { op, scan, .. } => {
            let text = format!("{} in {} partitions", query(&scan.query), scan.partitions.len());
            ("list", (*op, OpOwner::Sender), text)
        }
        CoverageMessage::Answer { op, result } => {
            let text = result.as_ref().map_or_else(debug, |found| format!("{} entries", found.entries.len()));
            ("listed", (*op, OpOwner::Receiver), text)
        }
    };
    Summary { op: Some(op), ..Summary::new(kind, MessagePurpose::Replica, Vec::new(), text) }
}

fn readiness(ready: bool) -> &'static str {
    if ready { "" } else { ", takes no part yet" }
}

fn membership(kind: &'static str, text: String) -> Summary {
    Summary::new(kind, MessagePurpose::Membership, Vec::new(), text)
}

fn replica(message: &ReplicaMessage, truth: &Truth) -> Summary {
    let (kind, key, op, text) = match message {
        ReplicaMessage::Read { op, key } | ReplicaMessage::ReadDigest { op, key, .. } => {
            ("read", Some(key), (*op, OpOwner::Sender), String::new())
        }
        ReplicaMessage::ReadReply { op, result } => {
            let text = result.as_ref().map_or_else(debug, |held| siblings(held, truth));
            ("read-reply", None, (*op, OpOwner::Receiver), text)
        }
        ReplicaMessage::DigestReply { op, digest } => {
            ("read-reply", None, (*op, OpOwner::Receiver), format!("the digest {:08x}", digest.0 >> 96))
        }
        ReplicaMessage::Write { op, key, siblings: state, owed, fence } => {
            let owed = owed.map(|home| format!(", owed to {home}")).unwrap_or_default();
            let text = format!("{}{owed}, behind fence {fence}", siblings(state, truth));
            ("write", Some(key), (*op, OpOwner::Sender), text)
        }
        ReplicaMessage::Confirm { op, key, digest } => {
            ("confirm", Some(key), (*op, OpOwner::Sender), format!("is it {:08x}?", digest.0 >> 96))
        }
        ReplicaMessage::WriteReply { op, result } => {
            let text = result.as_ref().map_or_else(debug, |()| "held durably".into());
            ("write-reply", None, (*op, OpOwner::Receiver), text)
        }
        ReplicaMessage::Held { op, .. } => {
            ("write-reply", None, (*op, OpOwner::Receiver), "held durably".into())
        }
    };
    let keys = key.into_iter().cloned().collect();
    Summary { op: Some(op), ..Summary::new(kind, MessagePurpose::Replica, keys, text) }
}

fn forward(message: &ForwardMessage, truth: &Truth) -> Summary {
    let summary = |kind, op, owner, text| Summary {
        op: Some((op, owner)),
        ..Summary::new(kind, MessagePurpose::Forward, Vec::new(), text)
    };
    match message {
        ForwardMessage::Request { op, request, key, value: written, .. } => {
            let write = truth.of_request(*request).map(|write| format!("{write}: ")).unwrap_or_default();
            let written = match written {
                WriteContent::Value(written) => value(written, truth),
                WriteContent::Changed(mutation) => {
                    datatype::operation(&mutation.op, mutation.context.as_ref())
                }
            };
            Summary {
                keys: vec![key.clone()],
                request: Some(*request),
                ..summary("forward", *op, OpOwner::Sender, format!("{write}{written}"))
            }
        }
        ForwardMessage::Accepted { op } => summary("forward-accepted", *op, OpOwner::Receiver, String::new()),
        ForwardMessage::Reply { op, result } => {
            summary("forward-reply", *op, OpOwner::Receiver, response(result, truth).1)
        }
    }
}

fn anti_entropy(message: &AntiEntropyMessage) -> Summary {
    let compares_trees =
        matches!(message, AntiEntropyMessage::Compare { .. } | AntiEntropyMessage::Differ { .. });
    let purpose = if compares_trees { MessagePurpose::Trees } else { MessagePurpose::AntiEntropy };
    let (kind, keys, text) = match message {
        AntiEntropyMessage::Compare { partition, nodes, .. } => {
            ("compare", Vec::new(), format!("{} hashes of partition {}", nodes.len(), partition.0))
        }
        AntiEntropyMessage::Differ { nodes, .. } => {
            ("differ", Vec::new(), format!("{} of them", nodes.len()))
        }
        AntiEntropyMessage::Keys { partition, keys, leaves, .. } => {
            let text = format!("{} leaves of partition {}", leaves.len(), partition.0);
            ("keys", keys.iter().map(|(key, _)| key.clone()).collect(), text)
        }
        AntiEntropyMessage::KeysDiffer { keys, .. } => ("keys-differ", keys.clone(), String::new()),
    };
    Summary::new(kind, purpose, keys, text)
}

fn reap(message: &ReapMessage) -> Summary {
    let names = |keys: &[(Key, Digest)]| keys.iter().map(|(key, _)| key.clone()).collect();
    let (kind, keys, text) = match message {
        ReapMessage::Ask { keys, fence, .. } => ("reap-ask", names(keys), format!("behind fence {fence}")),
        ReapMessage::Agree { keys, fence, .. } => {
            ("reap-agree", keys.clone(), format!("behind fence {fence}"))
        }
        ReapMessage::Drop { keys } => ("reap-drop", names(keys), String::new()),
    };
    Summary::new(kind, MessagePurpose::Reap, keys, text)
}
