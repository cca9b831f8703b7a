//! The messages that nodes exchange.

pub(crate) mod envelope;
pub(crate) mod forward;
pub(crate) mod rescued_write;

pub use self::envelope::{DotsMessage, LinkMessage, Message, ReportMessage};
pub use self::forward::ForwardMessage;

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::io::storage::StorageError;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::membership::{BootConflict, Cluster, ClusterDigest, StoreMark};
use crate::model::merkle_tree::{Leaf, TreeHash, TreeNode};
use crate::model::ring::Partition;
use crate::model::version::{Digest, Siblings};

/// A message between a coordinator and a replica. The replica echoes the coordinator's `op` in its reply.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ReplicaMessage {
    /// Requests the replica's versions of a key.
    Read { op: OpId, key: Key },
    /// The versions that the sender holds, or none if it does not have the key.
    ReadReply {
        op: OpId,
        result: Result<Siblings, ReplicaError>,
        /// Whether the sender may have missed a write of the key that other nodes hold for it.
        is_behind: bool,
    },
    /// Asks the receiver to durably store the full state after a write. Sending the state rather than just
    /// the write ensures that reordered messages cannot hide an earlier dot. If the receiver is a fallback,
    /// `hint_home` is the home that it stands in for, and it also stores a hint for that home. The receiver
    /// rejects the write if it may have agreed to reap the key under a higher
    /// [fence](crate::model::membership::Cluster::fence) than the sender's.
    Write {
        op: OpId,
        key: Key,
        siblings: Siblings,
        hint_home: Option<NodeId>,
        fence: u64,
        /// Whether the receiver replies [`Differs`](ReplicaError::Differs) if it had anything that `siblings`
        /// lacks, or cannot know. It stores them either way.
        is_conditional: bool,
    },
    /// Asks whether the receiver durably holds exactly this state. The reply is `WriteReply` or `Held`.
    Confirm { op: OpId, key: Key, digest: Digest },
    /// The reply to `Write` and `Confirm`. Success means that the sender durably holds the state.
    WriteReply {
        op: OpId,
        result: Result<(), ReplicaError>,
    },
    /// The successful reply to `Write` and `Confirm`, with a `mark` of how much the sender's store holds. The
    /// receiver remembers the mark and returns it in a [`Greeting`](MembershipMessage::Greeting), so that
    /// after a restart the sender can detect that its store has lost data. A node that does not know how much
    /// its store holds sends `WriteReply` instead.
    Held { op: OpId, mark: StoreMark },
    /// Like `Read`, but a digest is enough if the values take at least `digest_reply_bytes_min` bytes. Older
    /// releases decode this message as a `Read`.
    ReadDigest {
        op: OpId,
        key: Key,
        digest_reply_bytes_min: u64,
    },
    /// The digest of the sender's versions, of which there is at least one. Sent only in reply to
    /// `ReadDigest`, and only by a node that is not behind.
    DigestReply { op: OpId, digest: Digest },
}

impl ReplicaMessage {
    /// Returns the operation that this message acknowledges as durable, if any.
    pub fn acknowledges(&self) -> Option<OpId> {
        match self {
            Self::Held { op, .. } | Self::WriteReply { op, result: Ok(()) } => Some(*op),
            _ => None,
        }
    }
}

/// Why a replica has not served a read, a write or a confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReplicaError {
    /// The replica has too many requests in flight, or has just started. The sender may retry later, or ask
    /// another node.
    Overloaded,
    /// The replica has not recovered the partition since losing its disk, so a missing key proves nothing.
    Recovering,
    /// The replica's state is not the one that it was asked to confirm, or contests a conditional write.
    Differs,
    /// The write was sent with a lower fence than the replica's, which is included here, so it may predate
    /// data that was reaped. The sender may resend it if it is still needed.
    Fenced(u64),
    /// The replica's store failed.
    Storage(StorageError),
}

/// A message between two homes of a partition. The leader of the exchange chooses `op`, and the peer echoes
/// it in its replies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AntiEntropyMessage {
    /// Asks which of up to [`NODES_PER_STEP`](crate::machines::anti_entropy::NODES_PER_STEP) nodes of the
    /// partition's tree have a different hash on the receiver.
    Compare {
        op: OpId,
        partition: Partition,
        nodes: Vec<(TreeNode, TreeHash)>,
    },
    /// The reply to `Compare`: the tree nodes whose hashes differ.
    Differ { op: OpId, nodes: Vec<TreeNode> },
    /// Lists all of the leader's keys in up to
    /// [`LEAVES_PER_STEP`](crate::machines::anti_entropy::LEAVES_PER_STEP) leaves, each with the digest of
    /// its state, and asks which of them differ on the receiver.
    Keys {
        op: OpId,
        partition: Partition,
        leaves: Vec<Leaf>,
        keys: Vec<(Key, Digest)>,
    },
    /// The reply to `Keys`: the keys whose states differ, or which only one of the two homes holds.
    KeysDiffer { op: OpId, keys: Vec<Key> },
}

/// A gossip message about the cluster state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum MembershipMessage {
    /// The digest of the sender's cluster state. A receiver with a different digest replies with its state.
    /// `ready` is whether the sender is serving.
    Digest {
        digest: ClusterDigest,
        ready: bool,
        check: Option<DiskCheck>,
    },
    /// The sender's cluster state, which a receiver in the same cluster merges into its own. `ready` is as in
    /// `Digest`.
    State {
        cluster: Arc<Cluster>,
        ready: bool,
        receipt: Receipt,
        check: Option<DiskCheck>,
    },
    /// A `Digest` with three additional fields. `whole` is whether the sender is also caught up, holding all
    /// the data that it should. `mine` is the mark of its store, and `yours` is the highest mark that it
    /// remembers for the receiver's store.
    Greeting {
        digest: ClusterDigest,
        ready: bool,
        whole: bool,
        mine: StoreMark,
        yours: Option<StoreMark>,
        check: Option<DiskCheck>,
    },
    /// A peer has rejected this node's connection, because it has admitted another run of this node
    /// ([`PeerAdmission`](crate::model::membership::PeerAdmission)). The node's own driver creates this
    /// message on the peer's behalf.
    Occupied(BootConflict),
}

/// The part of a gossip message by which members [confirm](crate::env::startup) each other's disks. Nodes of 0.2.0
/// send none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct DiskCheck {
    /// A random number, until the sender's disk is confirmed.
    pub question: Option<u64>,
    /// The receiver's last question, which proves that this message is more recent.
    pub answer: Option<u64>,
    /// Whether the sender has yet to learn if its disk is too old.
    pub is_waiting: bool,
    pub is_confirmed: bool,
}

/// The part of a [`State`](MembershipMessage::State) in a [change of settings](crate::machines::settings).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Receipt {
    None,
    /// The receiver is to save the merged state, and then reply with `Given`.
    Wanted,
    /// The sender serves, and has these settings on its disk.
    Given,
}

/// A message between the first home of a deleted key and any other member. The first home chooses `op`, and
/// the others echo it in their replies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ReapMessage {
    /// Asks whether the receiver holds exactly the tombstones with these digests, or nothing at all for a key
    /// of which it is not a home. The receiver may agree only if its own fence is at least `fence` and saved
    /// to disk. From then on, it rejects writes of these keys that were sent with a lower fence.
    Ask {
        op: OpId,
        keys: Vec<(Key, Digest)>,
        fence: u64,
    },
    /// The reply to `Ask`. The sender agrees for these keys, and has no operation in progress that could send
    /// older states of them. None of its earlier messages about these keys has a higher fence than `fence`.
    Agree { op: OpId, keys: Vec<Key>, fence: u64 },
    /// Asks the receiver to delete the tombstones with these digests. A tombstone is kept if the receiver's
    /// state of its key has changed.
    Drop { keys: Vec<(Key, Digest)> },
}

/// A probe of a suspected peer, or its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LivenessMessage {
    Ping,
    Pong,
}
