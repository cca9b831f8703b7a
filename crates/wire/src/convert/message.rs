//! Converts the messages between nodes, except for those in [`forward`](super::forward) and [`coverage`](super::coverage).

use std::sync::Arc;

use cartwheel_core::anti_entropy::{LEAVES_PER_STEP, TreeHash, TreeNode};
use cartwheel_core::membership::{BootConflict, BootId, StoreMark};
use cartwheel_core::message::{
    AntiEntropyMessage, LivenessMessage, MembershipMessage, Message, ReapMessage, ReplicaError,
    ReplicaMessage,
};
use cartwheel_core::storage::StorageError;
use cartwheel_core::version::{Digest, Siblings};
use prost::Message as _;

use super::{Wire, from_code, from_halves, out_of_range, to_code, to_halves, unknown};
use crate::cluster::decode_cluster;
use crate::error::{DecodeError, check_limit};
use crate::limits::{KEYS_PER_STEP_MAX, SWIM_BYTES_MAX};
use crate::schema::cluster::Cluster;
use crate::schema::message::{
    self as schema, AntiEntropy, AntiEntropyBody as Body, ClusterDigest, Comparison, Conversation, Envelope,
    HashedNode, Keys, Liveness, LivenessBody, Membership, MembershipBody, NamedKey, Read, ReadReply,
    ReadResult, Reap, ReapBody, Replica, ReplicaBody, State, Write, WriteReply, WriteResult,
};
use crate::schema::{Halves12, NoData};

convert! {
    required Message = Envelope {
        [conversation: "envelope.conversation"] {conversation} = {Envelope { conversation }}
    }
}

convert! {
    required_choice Message = Conversation {
        [message] {Message::Replica(message)} = {Conversation::Replica(message)}
        [message] {Message::Forward(message)} = {Conversation::Forward(message)}
        [message] {Message::Liveness(message)} = {Conversation::Liveness(message)}
        [message] {Message::AntiEntropy(message)} = {Conversation::AntiEntropy(message)}
        [message] {Message::Membership(message)} = {Conversation::Membership(message)}
        [message] {Message::Reap(message)} = {Conversation::Reap(message)}
        [message] {Message::Coverage(message)} = {Conversation::Coverage(message)}
        [] {Message::Swim(payload)} = {Conversation::Swim(payload)}
            encode { let payload = payload.clone(); }
            decode { check_limit("bytes of a failure-detection message", payload.len(), SWIM_BYTES_MAX)?; }
    }
}

convert! {
    required ReplicaMessage = Replica {
        [op, key] {ReplicaMessage::Read { op, key }}
            = {Replica { op, body: Some(ReplicaBody::Read(Read { key, digest_reply_bytes_min: None })) }}
        [op, key, digest_reply_bytes_min] {ReplicaMessage::ReadDigest { op, key, digest_reply_bytes_min }}
            = {Replica { op, body: Some(ReplicaBody::Read(Read {
                key,
                digest_reply_bytes_min: Some(digest_reply_bytes_min),
            })) }}
        [op] {ReplicaMessage::DigestReply { op, digest: Digest(digest) }}
            = {Replica { op, body: Some(ReplicaBody::DigestReply(Halves12 { high, low })) }}
            encode { let (high, low) = to_halves(*digest); }
            decode { let digest = from_halves(high, low); }
        [op, result: "read_reply.result"] {ReplicaMessage::ReadReply { op, result }}
            = {Replica { op, body: Some(ReplicaBody::ReadReply(ReadReply { result })) }}
        [op, key: "write.key", siblings: "write.siblings", owed, fence]
            {ReplicaMessage::Write { op, key, siblings, owed, fence }}
            = {Replica { op, body: Some(ReplicaBody::Write(Write { key, siblings, owed, fence })) }}
        [op, key: "named_key.key", digest] {ReplicaMessage::Confirm { op, key, digest }}
            = {Replica { op, body: Some(ReplicaBody::Confirm(NamedKey { key, digest })) }}
        [op] {ReplicaMessage::Held { op, mark }}
            = {Replica { op, body: Some(ReplicaBody::WriteReply(WriteReply {
                result: Some(WriteResult::Held(mark)),
            })) }}
            encode { let mark = schema::StoreMark::from(mark); }
            decode {
                if mark.boot == 0 {
                    return Ok(ReplicaMessage::WriteReply { op, result: Ok(()) });
                }
                let mark = StoreMark::try_from(mark)?;
            }
        [op, result: "write_reply.result"] {ReplicaMessage::WriteReply { op, result }}
            = {Replica { op, body: Some(ReplicaBody::WriteReply(WriteReply { result })) }}
        unknown { Replica { body: None, .. } => unknown("replica.body") }
    }
}

convert! {
    required_choice Result<Siblings, ReplicaError> = ReadResult {
        [siblings] {Ok(siblings)} = {ReadResult::Siblings(siblings)}
        [error] {Err(error)} = {ReadResult::Error(error)}
    }
}

convert! {
    required_choice Result<(), ReplicaError> = WriteResult {
        [] {Ok(())} = {WriteResult::Held(mark)}
            encode { let mark = schema::StoreMark::default(); }
            decode { _ = mark; }
        [fence] {Err(ReplicaError::Fenced(fence))} = {WriteResult::Fenced(fence)}
        [error] {Err(error)} = {WriteResult::Error(error)}
    }
}

/// The codes are the positions in this list, counted from 1. The order must never change.
const ERRORS: [ReplicaError; 5] = [
    ReplicaError::Overloaded,
    ReplicaError::Storage(StorageError::Failed),
    ReplicaError::Storage(StorageError::Corrupt),
    ReplicaError::Recovering,
    ReplicaError::Differs,
];

impl Wire<u32> for ReplicaError {
    /// [`Self::Fenced`] has no code: it occurs only in replies to writes, which have their own field for it.
    fn to_wire(&self) -> u32 {
        to_code(&ERRORS, if matches!(self, Self::Fenced(_)) { Self::Overloaded } else { *self })
    }
    fn from_wire(code: u32, _: &'static str) -> Result<Self, DecodeError> {
        from_code("replica error", &ERRORS, code)
    }
}

convert! {
    required LivenessMessage = Liveness {
        [] {LivenessMessage::Ping} = {Liveness { body: Some(LivenessBody::Ping(NoData {})) }}
        [] {LivenessMessage::Pong} = {Liveness { body: Some(LivenessBody::Pong(NoData {})) }}
        unknown { Liveness { body: None } => unknown("liveness.body") }
    }
}

convert! {
    required AntiEntropyMessage = AntiEntropy {
        [op, partition, nodes: "nodes of a comparison"] {AntiEntropyMessage::Compare { op, partition, nodes }}
            = {AntiEntropy { op, body: Some(Body::Compare(Comparison { partition, nodes: Some(nodes) })) }}
        [op, nodes: "nodes that differ"] {AntiEntropyMessage::Differ { op, nodes }}
            = {AntiEntropy { op, body: Some(Body::Differ(nodes)) }}
        [op, partition, leaves: "leaf", keys: "keys of an exchange"]
            {AntiEntropyMessage::Keys { op, partition, leaves, keys }}
            = {AntiEntropy { op, body: Some(Body::Keys(Keys { partition, leaves, keys: Some(keys) })) }}
            decode { check_limit("leaves of an exchange", Vec::len(&leaves), LEAVES_PER_STEP)?; }
        [op, keys: "keys that differ"] {AntiEntropyMessage::KeysDiffer { op, keys }}
            = {AntiEntropy { op, body: Some(Body::KeysDiffer(keys)) }}
        unknown {
            AntiEntropy { body: Some(Body::Compare(_)), .. }
                => DecodeError::Missing { field: "compare.nodes" },
            AntiEntropy { body: Some(Body::Keys(_)), .. } => DecodeError::Missing { field: "keys.keys" },
            AntiEntropy { body: None, .. } => unknown("anti_entropy.body"),
        }
    }
}

const _: () = assert!(KEYS_PER_STEP_MAX >= LEAVES_PER_STEP, "a step lists at least a key for each leaf");

convert! {
    required (TreeNode, TreeHash) = HashedNode {
        [node: "hashed_node.node", hash] {(node, hash)} = {HashedNode { node, hash }}
    }
}

convert! {
    required TreeNode = schema::TreeNode {
        [] {node} = {schema::TreeNode { level, index }}
            encode { let (level, index) = (node.level().into(), node.index().into()); }
            decode {
                let node = TreeNode::new(Wire::from_wire(level, "level")?, Wire::from_wire(index, "index")?);
                let node = node.ok_or_else(|| out_of_range("index", index))?;
            }
    }
}

convert! {
    required MembershipMessage = Membership {
        [digest, ready] {MembershipMessage::Digest { digest, ready }}
            = {Membership { body: Some(MembershipBody::Digest(ClusterDigest {
                digest, ready, whole, mine: None, yours,
            })) }}
            encode { let (whole, yours) = (false, None); }
            decode { _ = (whole, yours); }
        [digest, ready, whole, mine, yours]
            {MembershipMessage::Greeting { digest, ready, whole, mine, yours }}
            = {Membership { body: Some(MembershipBody::Digest(ClusterDigest {
                digest, ready, whole, mine: Some(mine), yours,
            })) }}
        [store, life, is_proven]
            {MembershipMessage::Occupied(BootConflict { by: BootId { store, life }, is_proven })}
            = {Membership { body: Some(MembershipBody::Occupied(schema::BootConflict { store, life, is_proven })) }}
        [ready] {MembershipMessage::State { cluster, ready }}
            = {Membership { body: Some(MembershipBody::State(State { cluster, ready })) }}
            encode { let cluster = Cluster::from(&**cluster).encode_to_vec().into(); }
            decode { let cluster = Arc::new(decode_cluster(&cluster)?); }
        unknown { Membership { body: None } => unknown("membership.body") }
    }
}

same_fields! { StoreMark = schema::StoreMark [store, boot, commits] }

convert! {
    required ReapMessage = Reap {
        [op, keys: "keys to reap", fence] {ReapMessage::Ask { op, keys, fence }}
            = {Reap { op, fence, body: Some(ReapBody::Ask(keys)) }}
        [op, keys: "keys to reap", fence] {ReapMessage::Agree { op, keys, fence }}
            = {Reap { op, fence, body: Some(ReapBody::Agree(keys)) }}
        [keys: "keys to reap"] {ReapMessage::Drop { keys }}
            = {Reap { op, fence, body: Some(ReapBody::Drop(keys)) }}
            encode { let (op, fence) = (0, 0); }
            decode { _ = (op, fence); }
        unknown { Reap { body: None, .. } => unknown("reap.body") }
    }
}
