//! Gives the contents of messages, updates and events as fields, for programs that read a trace.

use cartwheel_core::id::NodeId;
use cartwheel_core::internal::{Change, Event, Message, Output, Update};
use cartwheel_core::message::{AntiEntropyMessage, ForwardMessage, ReplicaMessage};
use cartwheel_core::replica::UpdateError;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Answer, ClientError, ClientRequest};
use serde_json::{Value, json};

use crate::internal::Fault;
use crate::simulator::message_role::{Role, classify};
use crate::simulator::workload::Truth;

pub(crate) type Fields = Vec<(&'static str, Value)>;

pub(crate) fn message(message: &Message, truth: &Truth) -> Fields {
    let mut fields = match message {
        Message::Replica(ReplicaMessage::ReadReply { result: Ok(held), .. }) => state(held, truth),
        Message::Replica(
            ReplicaMessage::ReadReply { result: Err(error), .. }
            | ReplicaMessage::WriteReply { result: Err(error), .. },
        ) => vec![("error", variant(error))],
        Message::Replica(ReplicaMessage::Write { siblings, owed, fence, .. }) => {
            let own = [("fence", json!(fence)), ("peer", json!(owed.map(|home| home.to_string())))];
            state(siblings, truth).into_iter().chain(own).collect()
        }
        Message::Forward(
            ForwardMessage::Request { request, value, .. } | ForwardMessage::Offer { request, value, .. },
        ) => vec![("write", json!(truth.of_request(truth.own_request_of(*request, value))))],
        Message::Forward(ForwardMessage::Declined { error, .. }) => vec![("error", variant(error))],
        Message::Forward(ForwardMessage::Reply { result, .. }) => response(result, truth),
        Message::AntiEntropy(AntiEntropyMessage::Compare { partition, nodes, .. }) => {
            vec![("partition", json!(partition.0)), ("count", json!(nodes.len()))]
        }
        Message::AntiEntropy(AntiEntropyMessage::Differ { nodes, .. }) => vec![("count", json!(nodes.len()))],
        Message::AntiEntropy(AntiEntropyMessage::Keys { partition, leaves, .. }) => {
            vec![("partition", json!(partition.0)), ("count", json!(leaves.len()))]
        }
        _ => Fields::new(),
    };
    // As a number, it would lose digits in JavaScript.
    if let Role::Request(op, _) | Role::PartialReply(op) | Role::FinalReply(op) = classify(message).1 {
        fields.push(("op", json!(format!("{:x}", op.0))));
    }
    fields
}

pub(crate) fn request(request: &ClientRequest, truth: &Truth) -> Fields {
    vec![("write", json!(truth.of_request(request.request)))]
}

pub(crate) fn response(result: &Result<Answer, ClientError>, truth: &Truth) -> Fields {
    match result {
        Ok(answer) => {
            let own = [("by", names(&answer.by)), ("dot", json!(answer.dot.map(|dot| dot.to_string())))];
            state(&answer.siblings, truth).into_iter().chain(own).collect()
        }
        Err(error) => vec![("error", variant(error))],
    }
}

pub(crate) fn update(update: &Update, result: &Result<Change, UpdateError>, truth: &Truth) -> Fields {
    let kind = match update {
        Update::Coordinate { .. } | Update::CoordinateWithin { .. } | Update::KeepingNames(_) => "coordinate",
        Update::Stamp { .. } => "stamp",
        Update::Merge { .. } => "merge",
        Update::Owe { .. } => "store_hint",
        Update::Redirect { .. } => "redirect_hint",
        Update::Expire { .. } => "expire",
        Update::Confirm => "confirm",
        Update::Drop { .. } => "drop",
        Update::Settle { .. } => "delete_hint",
        Update::Salvage { .. } => "mend",
    };
    let write = update.write().and_then(|write| truth.of_request(write.request));
    let mut fields = vec![("update", json!(kind)), ("write", json!(write))];
    match result {
        Ok(change) => {
            fields.extend(state(&change.siblings, truth));
            fields.push(("dot", json!(change.dot.map(|dot| dot.to_string()))));
            fields.extend((!change.newly_owed.is_empty()).then(|| ("new_hints", names(&change.newly_owed))));
        }
        Err(error) => fields.push(("error", variant(error))),
    }
    fields
}

pub(crate) fn output(output: &Output) -> Fields {
    let Output::Event(event) = output else { return Fields::new() };
    let own = match event {
        Event::HintStored { home: peer, .. }
        | Event::HintRefused { home: peer, .. }
        | Event::HintDelivered { home: peer, .. }
        | Event::HintRedirected { home: peer, .. }
        | Event::ReadRepair { node: peer, .. }
        | Event::AntiEntropyRepair { peer, .. }
        | Event::Forwarded { to: peer, .. }
        | Event::Suspected { node: peer }
        | Event::Alive { node: peer }
        | Event::Foreign { node: peer } => vec![("peer", json!(peer.to_string()))],
        Event::MemberChanged { node, status } => {
            vec![("peer", json!(node.to_string())), ("status", variant(status))]
        }
        Event::OldCopy { seen, number } => vec![("seen", json!(seen)), ("number", json!(number))],
        Event::SiblingsRead { count, .. } => vec![("count", json!(count))],
        Event::SiblingsLarge { bytes, .. } | Event::SiblingRefused { bytes, .. } => {
            vec![("bytes", json!(bytes))]
        }
        Event::PartitionReceived { partition } | Event::PartitionRecovered { partition } => {
            vec![("partition", json!(partition.0))]
        }
        Event::RingChanged { version, phase } => {
            vec![("epoch", json!(version.epoch.0)), ("status", json!(phase.as_ref().map(variant)))]
        }
        Event::BackgroundThrottled { rate, .. } => vec![("count", json!(rate))],
        _ => Fields::new(),
    };
    [("event", variant(event))].into_iter().chain(own).collect()
}

pub(crate) fn fault(fault: &Fault) -> Fields {
    let nodes: Vec<NodeId> = fault.nodes().into_iter().map(|node| NodeId(node.into())).collect();
    let lasts_ns = fault.clone().lasts_mut().map(|lasts| lasts.ns());
    let mut settings =
        json!(fault).as_object().and_then(|whole| whole.values().next().cloned()).unwrap_or_default();
    settings.as_object_mut().map(|settings| settings.remove("at"));
    vec![
        ("fault", json!(fault.name())),
        ("nodes", names(&nodes)),
        ("lasts_ns", json!(lasts_ns)),
        ("settings", settings),
    ]
}

fn state(state: &Siblings, truth: &Truth) -> Fields {
    let dots = state.versions().iter().map(|version| version.dot.to_string());
    vec![("writes", truth.of_siblings(state).map(|write| write.0).collect()), ("dots", dots.collect())]
}

fn names(nodes: &[NodeId]) -> Value {
    nodes.iter().map(NodeId::to_string).collect()
}

/// Returns the name of a variant in snake case, such as `hint_stored`.
fn variant(value: &impl std::fmt::Debug) -> Value {
    let mut name = String::new();
    for letter in format!("{value:?}").chars().take_while(char::is_ascii_alphanumeric) {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name.into()
}
