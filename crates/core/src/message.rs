//! Defines the messages between nodes. Each conversation has its own type.

pub(crate) mod envelope;

use crate::anti_entropy::{Leaf, TreeHash, TreeNode};
use crate::boundary::{Answer, ClientError};
pub use crate::compat::message::Message;
use crate::coordinator::quorum::Needs;
use crate::id::{NodeId, OpId, RequestId};
use crate::key::Key;
use crate::membership::{BootConflict, Cluster, ClusterDigest, StoreMark};
use crate::replica::WriteContent;
use crate::ring::Partition;
use crate::storage::StorageError;
use crate::version::{Context, Digest, Dot, Expiry, Siblings};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};
use core::time::Duration;

/// A message between a coordinator and a replica. The replica copies the coordinator's `op` to its reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaMessage {
    /// A request to the replica for its versions of a key.
    Read { op: OpId, key: Key },
    /// The versions that the sender holds. If there are none, it does not have the key.
    ReadReply { op: OpId, result: Result<Siblings, ReplicaError> },
    /// The sender asks the receiver to store the complete state after a write durably. It is not just the write itself,
    /// so messages that arrive in a different order cannot hide an earlier dot. If the receiver is a fallback, `owed`
    /// is the home that it replaces, and the receiver also stores a hint for this home. The receiver refuses the write
    /// if it may have agreed to reap the key under a higher [fence](crate::membership::Cluster::fence) than the sender had.
    Write { op: OpId, key: Key, siblings: Siblings, owed: Option<NodeId>, fence: u64 },
    /// The sender asks whether the receiver durably holds exactly this state. The receiver replies with `WriteReply` or `Held`.
    Confirm { op: OpId, key: Key, digest: Digest },
    /// The reply to `Write` and `Confirm`. Success means that the sender durably holds the state.
    WriteReply { op: OpId, result: Result<(), ReplicaError> },
    /// The successful reply to `Write` and `Confirm`. `mark` also says how much the sender's store holds. The receiver
    /// remembers the mark and returns it in a [`Greeting`](MembershipMessage::Greeting), so that the sender notices
    /// after a restart if its store has lost data. A node that does not know how much its store holds sends a
    /// `WriteReply` instead.
    Held { op: OpId, mark: StoreMark },
    /// The sender asks for the versions of a key, as `Read` does. If the values take at least `digest_reply_bytes_min`
    /// bytes, their digest is enough. Earlier releases read this message as a `Read`.
    ReadDigest { op: OpId, key: Key, digest_reply_bytes_min: u64 },
    /// A reply that contains only the digest of the versions that the sender holds. There is at least one. Only the
    /// sender of a `ReadDigest` gets this.
    DigestReply { op: OpId, digest: Digest },
}

/// Recordings and runs of the simulator are compared by hashes of messages. `ReadDigest` has the hash of `Read`, so the
/// hashes of a run only change if a node replies with a digest. All other hashes are those that `derive` defines.
impl Hash for ReplicaMessage {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Self::Read { op, key } | Self::ReadDigest { op, key, .. } => (0_isize, op, key).hash(state),
            Self::ReadReply { op, result } => (1_isize, op, result).hash(state),
            Self::Write { op, key, siblings, owed, fence } => {
                (2_isize, op, key, siblings, owed, fence).hash(state);
            }
            Self::Confirm { op, key, digest } => (3_isize, op, key, digest).hash(state),
            Self::WriteReply { op, result } => (4_isize, op, result).hash(state),
            Self::Held { op, mark } => (5_isize, op, mark).hash(state),
            Self::DigestReply { op, digest } => (6_isize, op, digest).hash(state),
        }
    }
}

impl ReplicaMessage {
    /// Returns the operation that this message acknowledges: the sender durably holds the state that it was sent.
    pub fn acknowledges(&self) -> Option<OpId> {
        match self {
            Self::Held { op, .. } | Self::WriteReply { op, result: Ok(()) } => Some(*op),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReplicaError {
    /// The replica has too many requests in flight, or has just started. The sender may try again later, or ask another
    /// node.
    Overloaded,
    /// The replica has not recovered the partition since it lost its disk. A missing key proves nothing.
    Recovering,
    Differs,
    /// The write was sent with a lower fence than the replica's own, which is included here. The write may therefore be
    /// older than data that was reaped. The sender may send it again if it is still needed.
    Fenced(u64),
    Storage(StorageError),
}

/// A message between a node that received a put from a client and the coordinator that it has chosen. The coordinator
/// copies the forwarder's `op` to its replies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ForwardMessage {
    /// The sender asks the receiver to coordinate a put at once. Only earlier releases send this.
    Request {
        op: OpId,
        /// The client's request keeps this ID, however often the put is forwarded.
        request: RequestId,
        key: Key,
        /// The versions that the client had seen. The context also carries the time of the write: the latest time in
        /// the context is one microsecond before the write.
        context: Context,
        value: WriteContent,
        needs: Needs,
        time_left: Duration,
        expiry: Expiry,
    },
    /// The sender coordinates the put, and has no result yet.
    Accepted { op: OpId },
    /// The put has succeeded or failed.
    Reply { op: OpId, result: Result<Answer, ClientError> },
    /// The sender asks whether the receiver is ready to coordinate a put. The fields are those of `Request`, and earlier
    /// releases take the message for one.
    Offer {
        op: OpId,
        request: RequestId,
        key: Key,
        context: Context,
        value: WriteContent,
        needs: Needs,
        time_left: Duration,
        expiry: Expiry,
    },
    /// The sender executes the offered put when it gets `ticket` back, and not before.
    Ready { op: OpId, ticket: OpId },
    /// The sender does not take the offer.
    Declined { op: OpId, error: ClientError },
    /// The receiver, and no other node, must execute the put. The sender repeats this until it has a result. The receiver then
    /// replies with `Accepted`, `Reply` or `Ended`.
    Proceed { op: OpId, ticket: OpId, key: Key },
    /// The sender will never use this ticket.
    Withdraw { op: OpId, ticket: OpId },
    /// The sender does not work on the put, and has no result for it. It may have executed the put, and then it may remember
    /// the dot.
    Ended { op: OpId, dot: Option<Dot> },
}

/// A message between two homes of a partition. The node that leads the exchange sets `op`, and the other copies it to
/// its replies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AntiEntropyMessage {
    /// The leader asks which of at most [`NODES_PER_STEP`](crate::anti_entropy::NODES_PER_STEP) nodes of the
    /// partition's tree have other hashes on the receiver than on the leader.
    Compare { op: OpId, partition: Partition, nodes: Vec<(TreeNode, TreeHash)> },
    /// The reply to `Compare`: those of its tree nodes that have another hash on the sender.
    Differ { op: OpId, nodes: Vec<TreeNode> },
    /// The leader lists all keys that it holds in at most [`LEAVES_PER_STEP`](crate::anti_entropy::LEAVES_PER_STEP)
    /// leaves of the tree, each with the digest of its state, and asks which of them differ on the receiver.
    Keys { op: OpId, partition: Partition, leaves: Vec<Leaf>, keys: Vec<(Key, Digest)> },
    /// The reply to `Keys`: the keys whose states differ, or which only one of the two homes holds.
    KeysDiffer { op: OpId, keys: Vec<Key> },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum MembershipMessage {
    /// The digest of the sender's cluster state. A receiver with another digest replies with its state.
    /// `ready` is true if the sender takes part in the cluster.
    Digest { digest: ClusterDigest, ready: bool },
    /// A receiver in the same cluster merges `cluster` into its own state. `ready` means the same as in `Digest`.
    State { cluster: Arc<Cluster>, ready: bool },
    /// A message with the same fields as `Digest`, and three more. `whole` is true if the sender also holds all the
    /// data that it should. `mine` is the mark of its store, and `yours` is the highest mark that it remembers of the
    /// receiver's store.
    Greeting { digest: ClusterDigest, ready: bool, whole: bool, mine: StoreMark, yours: Option<StoreMark> },
    /// A peer has rejected the connection of this node, because the peer accepts another boot of this node
    /// ([`PeerAdmission`](crate::membership::PeerAdmission)). The node's own driver creates this message on behalf of
    /// the peer.
    Occupied(BootConflict),
}

/// A message between the first home of a deleted key and any other member. The first home sets `op`, and the others
/// copy it to their replies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ReapMessage {
    /// The sender asks whether the receiver holds exactly the tombstones with these digests. A node that is not a home
    /// of a key must hold nothing for it. The receiver may agree only if its own fence is at least as high as `fence`,
    /// and saved on its disk. From then on, the receiver refuses writes of these keys that were sent with a lower fence.
    Ask { op: OpId, keys: Vec<(Key, Digest)>, fence: u64 },
    /// The reply to `Ask`. The sender agrees for these keys, and has no operation in progress that could send older
    /// states of them. None of its earlier messages about these keys has a higher fence than `fence`.
    Agree { op: OpId, keys: Vec<Key>, fence: u64 },
    /// The sender asks the receiver to delete the tombstones with these digests. A tombstone remains if the receiver's
    /// state of its key has changed.
    Drop { keys: Vec<(Key, Digest)> },
}

/// A node pings the peers that it suspects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LivenessMessage {
    Ping,
    Pong,
}
