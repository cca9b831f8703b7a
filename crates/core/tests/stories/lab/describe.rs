//! The text form of messages and states in the golden scripts.

use super::{ClientReply, Event, Message, values};
use cartwheel_core::listing::ListingMessage;
use cartwheel_core::membership::{Cluster, MemberStatus};
use cartwheel_core::message::{ForwardMessage, ReapMessage, ReplicaMessage};

/// Returns `None` for received and recovered partitions, because there are dozens of them. The script command
/// `cluster` shows the result.
pub fn event(node: u64, event: &Event) -> Option<String> {
    let what = match event {
        Event::RingChanged { version, phase } => match phase {
            Some(phase) => format!("the ring is in epoch {}, {phase:?}", version.epoch.0),
            None => format!("the ring is in epoch {}", version.epoch.0),
        },
        Event::RingSuperseded { lost, .. } => {
            format!("what was committed in epoch {} here is superseded", lost.epoch.0)
        }
        Event::MemberChanged { node: member, status } => format!("{member} is {status}"),
        Event::PartitionReceived { .. } | Event::PartitionRecovered { .. } => return None,
        event => format!("{event:?}"),
    };
    Some(format!("n{node}: {what}"))
}

/// Describes the ring's epoch and phase, and the nodes whose status is not `Member`.
pub fn cluster(cluster: &Cluster) -> String {
    let phase = cluster
        .ring
        .phase()
        .map(|phase| format!(" {phase:?}"))
        .unwrap_or_default();
    let others = cluster
        .members
        .iter()
        .filter(|(_, member)| member.status != MemberStatus::Member);
    let others: String = others
        .map(|(node, member)| format!(", {node} {}", member.status))
        .collect();
    format!("in epoch {}{phase}{others}", cluster.ring.epoch().0)
}

pub fn reply(node: u64, reply: &ClientReply) -> String {
    let result = match &reply.result {
        Ok(answer) => {
            let by: Vec<String> = answer.by.iter().map(ToString::to_string).collect();
            format!("[{}] by {}", values(&answer.siblings).join(" | "), by.join(" "))
        }
        Err(error) => error.to_string(),
    };
    format!("n{node} answers call {}: {result}", reply.call.0)
}

pub fn message(from: u64, to: u64, message: &Message, lost: bool) -> Option<String> {
    let said = match message {
        Message::Replica(ReplicaMessage::Read { .. } | ReplicaMessage::ReadDigest { .. }) => "read".into(),
        Message::Replica(ReplicaMessage::ReadReply { result, .. }) => match result {
            Ok(siblings) => format!("holds [{}]", values(siblings).join(" | ")),
            Err(error) => format!("{error:?}"),
        },
        Message::Replica(ReplicaMessage::DigestReply { .. }) => "holds the digest".into(),
        Message::Replica(ReplicaMessage::Write {
            siblings, hint_home, ..
        }) => {
            let hint = hint_home.map(|home| format!(" for {home}")).unwrap_or_default();
            format!("write [{}]{hint}", values(siblings).join(" | "))
        }
        Message::Replica(ReplicaMessage::Held { .. }) => "held".into(),
        Message::Replica(ReplicaMessage::WriteReply { result, .. }) => match result {
            Ok(()) => "written".into(),
            Err(error) => format!("{error:?}"),
        },
        Message::Forward(ForwardMessage::Request { .. }) => "coordinate this".into(),
        Message::Forward(ForwardMessage::Offer { .. }) => "can you coordinate this?".into(),
        Message::Forward(ForwardMessage::Ready { .. }) => "ready".into(),
        Message::Forward(ForwardMessage::Declined { .. }) => "declined".into(),
        Message::Forward(ForwardMessage::Proceed { .. }) => "proceed".into(),
        Message::Forward(ForwardMessage::Withdraw { .. }) => "forget the offer".into(),
        Message::Forward(ForwardMessage::Ended { .. }) => "ended".into(),
        Message::Forward(ForwardMessage::Accepted { .. }) => "accepted".into(),
        Message::Forward(ForwardMessage::Reply { .. }) => "coordinated".into(),
        Message::AntiEntropy(_)
        | Message::Membership(_)
        | Message::Swim(_)
        | Message::Liveness(_)
        | Message::Report(_)
        | Message::Dots(_)
        | Message::Link(_) => {
            return None;
        }
        Message::Listing(ListingMessage::Ask { scan, .. }) => {
            format!("what do you hold of {} partitions?", scan.partitions.len())
        }
        Message::Listing(ListingMessage::Answer { result, .. }) => match result {
            Ok(found) => format!("found {}", found.entries.len()),
            Err(refusal) => format!("{refusal:?}"),
        },
        Message::Replica(ReplicaMessage::Confirm { .. }) => "do you hold this?".into(),
        Message::Reap(ReapMessage::Ask { keys, .. }) => {
            format!("do you hold anything but {} tombstone(s)?", keys.len())
        }
        Message::Reap(ReapMessage::Agree { keys, .. }) => {
            format!("nothing else of {} key(s)", keys.len())
        }
        Message::Reap(ReapMessage::Drop { keys }) => format!("drop {} tombstone(s)", keys.len()),
    };
    Some(format!(
        "n{from} > n{to}: {said}{}",
        if lost { " (lost)" } else { "" }
    ))
}
