//! Human-readable descriptions of messages, updates, events and faults.

use std::collections::BTreeMap;

use cartwheel_core::id::{OpId, RequestId};
use cartwheel_core::internal::{Change, DotsMessage, Event, Input, Message, Output, ReportMessage, Update};
use cartwheel_core::listing::{ListingMessage, ListingOp, ListingReply, Part, Query};
use cartwheel_core::message::{
    AntiEntropyMessage, ForwardMessage, LivenessMessage, MembershipMessage, ReapMessage, ReplicaMessage,
};
use cartwheel_core::replica::{UpdateError, WriteContent};
use cartwheel_core::ring::Phase;
use cartwheel_core::version::{Digest, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Answer, ClientError, ClientOp, ClientRequest, Key};
use serde_json::Value as Json;

use super::datatype;
use super::fields::{self, Field, Fields};
use super::recording::{Lane, MessageKind, MessageOutcome, MessagePurpose, MessageTrace, StepKind};
use crate::scenario::faults::Fault;
use crate::util::words::{join, readable};
use crate::workload::Truth;
use crate::world::network::message_role::{Role, classify};

const DEBUG_CHARS_MAX: usize = 240;

/// The kind of a message, the keys that it contains, and a description of its other contents.
type Summary = (MessageKind, Vec<Key>, String);

/// The key of each node's operations, kept because replies do not contain the key.
#[derive(Debug, Default)]
pub(crate) struct Operations(BTreeMap<(u32, OpId), (Key, u64)>);

impl Operations {
    /// Forgets operations older than 30 seconds once the map is large. Later replies to them get no key.
    pub fn forget_old(&mut self, now_ns: u64) {
        if self.0.len() > 10_000 {
            self.0
                .retain(|_, (_, sent_ns)| now_ns - *sent_ns < 30_000_000_000);
        }
    }

    /// Describes a message between nodes that was sent at `at`. A reply gets the key of its request.
    pub fn trace(&mut self, message: &Message, truth: &Truth, from: u32, to: u32, at: u64) -> MessageTrace {
        let (purpose, (kind, mut keys, text)) = summary(message, truth);
        if matches!(purpose, MessagePurpose::Replica | MessagePurpose::Forward) {
            match (classify(message).1, keys.first()) {
                (Role::Request(op, _), Some(key)) => _ = self.0.insert((from, op), (key.clone(), at)),
                (Role::Request(op, _), None) => {
                    keys.extend(self.0.get(&(from, op)).map(|(key, _)| key.clone()));
                }
                (Role::PartialReply(op) | Role::FinalReply(op), _) => {
                    keys.extend(self.0.get(&(to, op)).map(|(key, _)| key.clone()));
                }
                (Role::OneWay, _) => {}
            }
        }
        let request = match message {
            Message::Forward(
                ForwardMessage::Request { request, .. } | ForwardMessage::Offer { request, .. },
            ) => Some(*request),
            _ => None,
        };
        let from = Lane::Node(from);
        let to = Lane::Node(to);
        let outcome = MessageOutcome::UnderWay(None);
        let fields = fields::message(message, truth);
        MessageTrace {
            from,
            to,
            kind,
            purpose,
            keys,
            request,
            text,
            fields,
            sent_ns: at,
            outcome,
            copy_of: None,
        }
    }
}

/// Returns the name of a request: `c3.7` is the seventh request of client 3. Real clients use random IDs,
/// which are shown in hexadecimal.
pub(crate) fn request_name(request: RequestId) -> String {
    if request.0 >> 96 != 0 {
        return format!("{:032x}", request.0);
    }
    format!("c{}.{}", (request.0 >> 64) + 1, request.0 as u64)
}

/// Describes siblings by the writes that created them, such as `[w3 w7]`.
pub(crate) fn siblings(siblings: &Siblings, truth: &Truth) -> String {
    format!(
        "[{}]",
        join(siblings.versions().iter().map(|made| version(made, truth)), " ")
    )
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
    let rest = bytes.get(8..).unwrap_or_default();
    if truth.of_value(bytes).is_none() || rest.chunks_exact(8).remainder().iter().any(|byte| *byte != 0) {
        return datatype::text(bytes);
    }
    let numbers = rest
        .chunks_exact(8)
        .map(|word| u64::from_le_bytes(word.try_into().unwrap_or_default()));
    format!("{{{}}}", join(numbers.take_while(|number| *number > 0), " "))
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
        ClientOp::Merge { .. } => true,
    };
    let mut fields = fields::request(request, truth);
    fields.extend((!is_sloppy).then_some(Field::Strict));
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
        Update::CoordinateWithin { coordinate, .. } | Update::KeepingNames(coordinate, _) => {
            action(coordinate, truth)
        }
        Update::Stamp { .. } => "timestamps the tombstone".into(),
        Update::Merge { siblings: merged, .. } => format!("merges {}", siblings(merged, truth)),
        Update::Owe { home } => format!("stores a hint for {home}"),
        Update::Redirect { home, to } => {
            format!("replaces the hint for {home} with hints for [{}]", join(to, " "))
        }
        Update::Expire { .. } => "deletes what has expired".into(),
        Update::Confirm => "confirms".into(),
        Update::Drop { .. } => "drops it".into(),
        Update::Settle { home, .. } => format!("deletes the hint for {home}"),
        Update::Salvage { siblings: found, .. } => format!("is rebuilt from {}", siblings(found, truth)),
    }
}

pub(crate) fn update(update: &Update, result: &Result<Change, UpdateError>, truth: &Truth) -> String {
    let action = action(update, truth);
    match result {
        Ok(change) => {
            let dot = change.dot.map(|dot| format!(" as {dot}")).unwrap_or_default();
            let hint: String = change
                .newly_owed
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
        Input::Coverage(request) => (StepKind::Note, listing_request(&request.op)),
        Input::Storage(completion) => {
            let text = debug(completion);
            (
                StepKind::Disk,
                text.split([' ', '{']).next().unwrap_or_default().to_owned(),
            )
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
        Output::Coverage(reply) => (StepKind::Note, Vec::new(), listing_response(reply)),
        Output::Reply(_) | Output::Send { .. } | Output::Storage(_) | Output::Contact { .. } => return None,
    })
}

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

fn summary(message: &Message, truth: &Truth) -> (MessagePurpose, Summary) {
    let membership = |kind, text| (MessagePurpose::Membership, (kind, Vec::new(), text));
    match message {
        Message::Replica(message) => (MessagePurpose::Replica, replica(message, truth)),
        Message::Forward(message) => (MessagePurpose::Forward, forward(message, truth)),
        Message::AntiEntropy(
            message @ (AntiEntropyMessage::Compare { .. } | AntiEntropyMessage::Differ { .. }),
        ) => (MessagePurpose::Trees, anti_entropy(message)),
        Message::AntiEntropy(message) => (MessagePurpose::AntiEntropy, anti_entropy(message)),
        Message::Reap(message) => (MessagePurpose::Reap, reap(message)),
        Message::Dots(DotsMessage::Ask { key, .. }) => (
            MessagePurpose::Replica,
            (
                MessageKind::DotsAsk,
                vec![key.clone()],
                "which versions do you have?".into(),
            ),
        ),
        Message::Dots(DotsMessage::Reply { dots, .. }) => {
            let list = |dots: &VersionVector| {
                Vec::from_iter(dots.entries().iter().map(ToString::to_string)).join(" ")
            };
            let text = dots
                .as_ref()
                .map_or("unknown".into(), |dots| format!("[{}]", list(dots)));
            (
                MessagePurpose::Replica,
                (MessageKind::DotsReply, Vec::new(), text),
            )
        }
        Message::Link(_) => membership(MessageKind::LinkReport, "I am slow, not dead".into()),
        Message::Report(ReportMessage::Ask { .. }) => {
            membership(MessageKind::LeaseAsk, "who has missed a write?".into())
        }
        Message::Report(ReportMessage::Report { lags, .. }) => {
            let nodes = Vec::from_iter(lags.keys().map(ToString::to_string));
            membership(MessageKind::LeaseGrant, format!("behind: [{}]", nodes.join(", ")))
        }
        Message::Report(ReportMessage::Grant { .. }) => {
            membership(MessageKind::LeaseGrant, "you have missed none".into())
        }
        Message::Liveness(LivenessMessage::Ping) => membership(MessageKind::Ping, String::new()),
        Message::Liveness(LivenessMessage::Pong) => membership(MessageKind::Pong, String::new()),
        Message::Membership(
            MembershipMessage::Digest { digest, ready } | MembershipMessage::Greeting { digest, ready, .. },
        ) => membership(
            MessageKind::GossipDigest,
            format!("{:08x}{}", digest.0 >> 96, readiness(*ready)),
        ),
        Message::Membership(MembershipMessage::Occupied(_)) => membership(
            MessageKind::Occupied,
            "peers accept another process of this node".into(),
        ),
        Message::Membership(MembershipMessage::State { cluster, ready }) => {
            let ring = cluster.ring.version();
            let members = cluster.members.len();
            membership(
                MessageKind::GossipState,
                format!("{members} members, ring {ring}{}", readiness(*ready)),
            )
        }
        Message::Swim(bytes) => membership(MessageKind::Swim, format!("{} bytes", bytes.len())),
        Message::Coverage(message) => (MessagePurpose::Replica, listing_message(message)),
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

fn listing_message(message: &ListingMessage) -> Summary {
    match message {
        ListingMessage::Ask { scan, .. } => (
            MessageKind::List,
            Vec::new(),
            format!("{} in {} partitions", query(&scan.query), scan.partitions.len()),
        ),
        ListingMessage::Answer {
            result: Ok(found), ..
        } => (
            MessageKind::Listed,
            Vec::new(),
            format!("{} entries", found.entries.len()),
        ),
        ListingMessage::Answer {
            result: Err(error), ..
        } => (MessageKind::Listed, Vec::new(), debug(error)),
    }
}

fn readiness(ready: bool) -> &'static str {
    if ready { "" } else { ", not serving yet" }
}

fn replica(message: &ReplicaMessage, truth: &Truth) -> Summary {
    match message {
        ReplicaMessage::Read { key, .. } | ReplicaMessage::ReadDigest { key, .. } => {
            (MessageKind::Read, vec![key.clone()], String::new())
        }
        ReplicaMessage::ReadReply { result: Ok(held), .. } => {
            (MessageKind::ReadReply, Vec::new(), siblings(held, truth))
        }
        ReplicaMessage::ReadReply {
            result: Err(error), ..
        } => (MessageKind::ReadReply, Vec::new(), debug(error)),
        ReplicaMessage::DigestReply { digest, .. } => (
            MessageKind::ReadReply,
            Vec::new(),
            format!("the digest {:08x}", digest.0 >> 96),
        ),
        ReplicaMessage::Write {
            key,
            siblings: state,
            owed,
            fence,
            ..
        } => {
            let hint = owed
                .map(|home| format!(", with a hint for {home}"))
                .unwrap_or_default();
            (
                MessageKind::Write,
                vec![key.clone()],
                format!("{}{hint}, behind fence {fence}", siblings(state, truth)),
            )
        }
        ReplicaMessage::Confirm { key, digest, .. } => (
            MessageKind::Confirm,
            vec![key.clone()],
            format!("is it {:08x}?", digest.0 >> 96),
        ),
        ReplicaMessage::WriteReply { result: Ok(()), .. } | ReplicaMessage::Held { .. } => {
            (MessageKind::WriteReply, Vec::new(), "held durably".into())
        }
        ReplicaMessage::WriteReply {
            result: Err(error), ..
        } => (MessageKind::WriteReply, Vec::new(), debug(error)),
    }
}

fn forward(message: &ForwardMessage, truth: &Truth) -> Summary {
    match message {
        ForwardMessage::Request {
            request,
            key,
            value: written,
            ..
        }
        | ForwardMessage::Offer {
            request,
            key,
            value: written,
            ..
        } => {
            let write = truth
                .of_request(*request)
                .map(|write| format!("{write}: "))
                .unwrap_or_default();
            let written = match written {
                WriteContent::Value(written) => value(written, truth),
                WriteContent::Changed(mutation) => {
                    datatype::operation(&mutation.op, mutation.context.as_ref())
                }
            };
            (
                MessageKind::Forward,
                vec![key.clone()],
                format!("{write}{written}"),
            )
        }
        ForwardMessage::Ready { .. } => (MessageKind::ForwardReady, Vec::new(), String::new()),
        ForwardMessage::Declined { error, .. } => {
            (MessageKind::ForwardDeclined, Vec::new(), error.to_string())
        }
        ForwardMessage::Proceed { key, .. } => {
            (MessageKind::ForwardProceed, vec![key.clone()], String::new())
        }
        ForwardMessage::Withdraw { .. } => (MessageKind::ForwardWithdraw, Vec::new(), String::new()),
        ForwardMessage::Ended { .. } => (MessageKind::ForwardEnded, Vec::new(), String::new()),
        ForwardMessage::Accepted { .. } => (MessageKind::ForwardAccepted, Vec::new(), String::new()),
        ForwardMessage::Reply { result, .. } => {
            (MessageKind::ForwardReply, Vec::new(), response(result, truth).1)
        }
    }
}

fn anti_entropy(message: &AntiEntropyMessage) -> Summary {
    match message {
        AntiEntropyMessage::Compare { partition, nodes, .. } => (
            MessageKind::Compare,
            Vec::new(),
            format!("{} hashes of partition {}", nodes.len(), partition.0),
        ),
        AntiEntropyMessage::Differ { nodes, .. } => (
            MessageKind::Differ,
            Vec::new(),
            format!("{} of them", nodes.len()),
        ),
        AntiEntropyMessage::Keys {
            partition,
            keys,
            leaves,
            ..
        } => {
            let text = format!("{} leaves of partition {}", leaves.len(), partition.0);
            (
                MessageKind::Keys,
                keys.iter().map(|(key, _)| key.clone()).collect(),
                text,
            )
        }
        AntiEntropyMessage::KeysDiffer { keys, .. } => (MessageKind::KeysDiffer, keys.clone(), String::new()),
    }
}

fn reap(message: &ReapMessage) -> Summary {
    let names = |keys: &[(Key, Digest)]| keys.iter().map(|(key, _)| key.clone()).collect();
    match message {
        ReapMessage::Ask { keys, fence, .. } => {
            (MessageKind::ReapAsk, names(keys), format!("behind fence {fence}"))
        }
        ReapMessage::Agree { keys, fence, .. } => (
            MessageKind::ReapAgree,
            keys.clone(),
            format!("behind fence {fence}"),
        ),
        ReapMessage::Drop { keys } => (MessageKind::ReapDrop, names(keys), String::new()),
    }
}
