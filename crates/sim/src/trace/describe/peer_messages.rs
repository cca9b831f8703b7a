//! Descriptions of the messages between nodes.

use std::collections::BTreeMap;

use cartwheel_core::Key;
use cartwheel_core::id::OpId;
use cartwheel_core::listing::ListingMessage;
use cartwheel_core::message::{
    AntiEntropyMessage, DotsMessage, ForwardMessage, LivenessMessage, MembershipMessage, Message,
    ReapMessage, ReplicaMessage, ReportMessage,
};
use cartwheel_core::replica::WriteContent;

use super::{debug, query, response, siblings, value};
use crate::trace::recording::{Lane, MessageKind, MessageOutcome, MessagePurpose, MessageTrace};
use crate::trace::{datatype, fields};
use crate::util::words::join;
use crate::workload::Truth;
use crate::world::network::message_role::{Role, classify};

/// Old operations are forgotten only if there are more than this many operations in all.
const OPERATIONS_KEPT: usize = 10_000;
const OPERATION_AGE_NS_MAX: u64 = 30_000_000_000;

/// The key and the send time of each node's operations, kept because replies do not contain the key.
#[derive(Debug, Default)]
pub(crate) struct Operations(BTreeMap<(u32, OpId), (Key, u64)>);

impl Operations {
    /// Forgets old operations once the map is large. Later replies to them get no key.
    pub fn forget_old(&mut self, now_ns: u64) {
        if self.0.len() > OPERATIONS_KEPT {
            self.0
                .retain(|_, (_, sent_ns)| now_ns - *sent_ns < OPERATION_AGE_NS_MAX);
        }
    }

    /// Describes a message between nodes that was sent at `at`. A reply gets the key of its request.
    pub fn trace(&mut self, message: &Message, truth: &Truth, from: u32, to: u32, at: u64) -> MessageTrace {
        let purpose = purpose(message);
        let Summary { kind, mut keys, text } = summary(message, truth);

        if matches!(purpose, MessagePurpose::Replica | MessagePurpose::Forward) {
            let (_, role) = classify(message);
            match (role, keys.first()) {
                (Role::Request(op, _), Some(key)) => {
                    self.0.insert((from, op), (key.clone(), at));
                }
                (Role::Request(op, _), None) => keys.extend(self.key_of(from, op)),
                (Role::PartialReply(op) | Role::FinalReply(op), _) => keys.extend(self.key_of(to, op)),
                (Role::OneWay, _) => {}
            }
        }

        let request = match message {
            Message::Forward(
                ForwardMessage::Request { request, .. } | ForwardMessage::Offer { request, .. },
            ) => Some(*request),
            _ => None,
        };
        MessageTrace {
            from: Lane::Node(from),
            to: Lane::Node(to),
            kind,
            purpose,
            keys,
            request,
            text,
            fields: fields::message(message, truth),
            sent_ns: at,
            outcome: MessageOutcome::UnderWay(None),
            copy_of: None,
        }
    }

    fn key_of(&self, node: u32, op: OpId) -> Option<Key> {
        self.0.get(&(node, op)).map(|(key, _)| key.clone())
    }
}

/// The kind of a message, the keys that it contains, and a description of its other contents.
struct Summary {
    kind: MessageKind,
    keys: Vec<Key>,
    text: String,
}

impl Summary {
    fn new(kind: MessageKind, text: impl Into<String>) -> Self {
        Self {
            kind,
            keys: Vec::new(),
            text: text.into(),
        }
    }

    fn with_keys<'a>(mut self, keys: impl IntoIterator<Item = &'a Key>) -> Self {
        self.keys = keys.into_iter().cloned().collect();
        self
    }
}

fn purpose(message: &Message) -> MessagePurpose {
    match message {
        Message::Replica(_) | Message::Dots(_) | Message::Listing(_) => MessagePurpose::Replica,
        Message::Forward(_) => MessagePurpose::Forward,
        Message::AntiEntropy(AntiEntropyMessage::Compare { .. } | AntiEntropyMessage::Differ { .. }) => {
            MessagePurpose::Trees
        }
        Message::AntiEntropy(_) => MessagePurpose::AntiEntropy,
        Message::Reap(_) => MessagePurpose::Reap,
        Message::Link(_)
        | Message::Report(_)
        | Message::Liveness(_)
        | Message::Membership(_)
        | Message::Swim(_) => MessagePurpose::Membership,
    }
}

fn summary(message: &Message, truth: &Truth) -> Summary {
    match message {
        Message::Replica(message) => replica(message, truth),
        Message::Forward(message) => forward(message, truth),
        Message::AntiEntropy(message) => anti_entropy(message),
        Message::Reap(message) => reap(message),
        Message::Dots(message) => dots(message),
        Message::Report(message) => report(message),
        Message::Membership(message) => gossip(message),
        Message::Listing(message) => listing(message),
        Message::Link(_) => Summary::new(MessageKind::LinkReport, "I am slow, not dead"),
        Message::Liveness(LivenessMessage::Ping) => Summary::new(MessageKind::Ping, ""),
        Message::Liveness(LivenessMessage::Pong) => Summary::new(MessageKind::Pong, ""),
        Message::Swim(bytes) => Summary::new(MessageKind::Swim, format!("{} bytes", bytes.len())),
    }
}

fn replica(message: &ReplicaMessage, truth: &Truth) -> Summary {
    match message {
        ReplicaMessage::Read { key, .. } | ReplicaMessage::ReadDigest { key, .. } => {
            Summary::new(MessageKind::Read, "").with_keys([key])
        }
        ReplicaMessage::ReadReply { result, .. } => match result {
            Ok(held) => Summary::new(MessageKind::ReadReply, siblings(held, truth)),
            Err(error) => Summary::new(MessageKind::ReadReply, debug(error)),
        },
        ReplicaMessage::DigestReply { digest, .. } => {
            let digest = short_digest(digest.0);
            Summary::new(MessageKind::ReadReply, format!("the digest {digest}"))
        }
        ReplicaMessage::Write {
            key,
            siblings: state,
            hint_home,
            fence,
            ..
        } => {
            let state = siblings(state, truth);
            let text = match hint_home {
                Some(home) => format!("{state}, with a hint for {home}, behind fence {fence}"),
                None => format!("{state}, behind fence {fence}"),
            };
            Summary::new(MessageKind::Write, text).with_keys([key])
        }
        ReplicaMessage::Confirm { key, digest, .. } => {
            let digest = short_digest(digest.0);
            Summary::new(MessageKind::Confirm, format!("is it {digest}?")).with_keys([key])
        }
        ReplicaMessage::WriteReply { result: Ok(()), .. } | ReplicaMessage::Held { .. } => {
            Summary::new(MessageKind::WriteReply, "held durably")
        }
        ReplicaMessage::WriteReply {
            result: Err(error), ..
        } => Summary::new(MessageKind::WriteReply, debug(error)),
    }
}

fn forward(message: &ForwardMessage, truth: &Truth) -> Summary {
    match message {
        ForwardMessage::Request {
            request, key, value, ..
        }
        | ForwardMessage::Offer {
            request, key, value, ..
        } => {
            let content = write_content(value, truth);
            let text = match truth.of_request(*request) {
                Some(write) => format!("{write}: {content}"),
                None => content,
            };
            Summary::new(MessageKind::Forward, text).with_keys([key])
        }
        ForwardMessage::Ready { .. } => Summary::new(MessageKind::ForwardReady, ""),
        ForwardMessage::Declined { error, .. } => {
            Summary::new(MessageKind::ForwardDeclined, error.to_string())
        }
        ForwardMessage::Proceed { key, .. } => Summary::new(MessageKind::ForwardProceed, "").with_keys([key]),
        ForwardMessage::Withdraw { .. } => Summary::new(MessageKind::ForwardWithdraw, ""),
        ForwardMessage::Ended { .. } => Summary::new(MessageKind::ForwardEnded, ""),
        ForwardMessage::Accepted { .. } => Summary::new(MessageKind::ForwardAccepted, ""),
        ForwardMessage::Reply { result, .. } => {
            let (_, text, _) = response(result, truth);
            Summary::new(MessageKind::ForwardReply, text)
        }
    }
}

fn write_content(content: &WriteContent, truth: &Truth) -> String {
    match content {
        WriteContent::Value(written) => value(written, truth),
        WriteContent::Changed(mutation) => datatype::operation(&mutation.op, mutation.context.as_ref()),
    }
}

fn anti_entropy(message: &AntiEntropyMessage) -> Summary {
    match message {
        AntiEntropyMessage::Compare { partition, nodes, .. } => {
            let text = format!("{} hashes of partition {}", nodes.len(), partition.0);
            Summary::new(MessageKind::Compare, text)
        }
        AntiEntropyMessage::Differ { nodes, .. } => {
            Summary::new(MessageKind::Differ, format!("{} of them", nodes.len()))
        }
        AntiEntropyMessage::Keys {
            partition,
            keys,
            leaves,
            ..
        } => {
            let text = format!("{} leaves of partition {}", leaves.len(), partition.0);
            Summary::new(MessageKind::Keys, text).with_keys(keys.iter().map(|(key, _)| key))
        }
        AntiEntropyMessage::KeysDiffer { keys, .. } => {
            Summary::new(MessageKind::KeysDiffer, "").with_keys(keys)
        }
    }
}

fn reap(message: &ReapMessage) -> Summary {
    match message {
        ReapMessage::Ask { keys, fence, .. } => {
            let keys = keys.iter().map(|(key, _)| key);
            Summary::new(MessageKind::ReapAsk, format!("behind fence {fence}")).with_keys(keys)
        }
        ReapMessage::Agree { keys, fence, .. } => {
            Summary::new(MessageKind::ReapAgree, format!("behind fence {fence}")).with_keys(keys)
        }
        ReapMessage::Drop { keys } => {
            Summary::new(MessageKind::ReapDrop, "").with_keys(keys.iter().map(|(key, _)| key))
        }
    }
}

fn dots(message: &DotsMessage) -> Summary {
    match message {
        DotsMessage::Ask { key, .. } | DotsMessage::Recall { key, .. } => {
            Summary::new(MessageKind::DotsAsk, "which versions do you have?").with_keys([key])
        }
        DotsMessage::Reply { dots: Some(dots), .. } => {
            let dots = join(dots.entries(), " ");
            Summary::new(MessageKind::DotsReply, format!("[{dots}]"))
        }
        DotsMessage::Reply { .. } => Summary::new(MessageKind::DotsReply, "unknown"),
    }
}

fn report(message: &ReportMessage) -> Summary {
    match message {
        ReportMessage::Ask { .. } => Summary::new(MessageKind::LeaseAsk, "who has missed a write?"),
        ReportMessage::Report { lags, .. } => {
            let nodes = join(lags.keys(), ", ");
            Summary::new(MessageKind::LeaseGrant, format!("behind: [{nodes}]"))
        }
    }
}

fn gossip(message: &MembershipMessage) -> Summary {
    let readiness = |ready: bool| if ready { "" } else { ", not serving yet" };
    match message {
        MembershipMessage::Digest { digest, ready, .. }
        | MembershipMessage::Greeting { digest, ready, .. } => {
            let text = short_digest(digest.0) + readiness(*ready);
            Summary::new(MessageKind::GossipDigest, text)
        }
        MembershipMessage::Occupied(_) => {
            Summary::new(MessageKind::Occupied, "peers accept another process of this node")
        }
        MembershipMessage::State { cluster, ready, .. } => {
            let ring = cluster.ring.version();
            let members = cluster.members.len();
            let text = format!("{members} members, ring {ring}{}", readiness(*ready));
            Summary::new(MessageKind::GossipState, text)
        }
    }
}

fn listing(message: &ListingMessage) -> Summary {
    match message {
        ListingMessage::Ask { scan, .. } => {
            let text = format!("{} in {} partitions", query(&scan.query), scan.partitions.len());
            Summary::new(MessageKind::List, text)
        }
        ListingMessage::Answer { result, .. } => match result {
            Ok(found) => Summary::new(MessageKind::Listed, format!("{} entries", found.entries.len())),
            Err(error) => Summary::new(MessageKind::Listed, debug(error)),
        },
    }
}

/// Returns the first eight hexadecimal digits of a digest.
fn short_digest(digest: u128) -> String {
    format!("{:08x}", digest >> 96)
}
