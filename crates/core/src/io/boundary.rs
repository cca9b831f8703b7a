//! The interface between the core and its driver: [`Input`](crate::Input), [`Output`](crate::Output) and the caller's [`Outbox`](crate::Outbox).

pub(crate) mod event;
pub(crate) mod input;
pub(crate) mod output;
pub(crate) mod reply;

use alloc::vec::Vec;
use core::time::Duration;

pub use crate::model::bucket::quorum::{InvalidRequest, Quorum};
use crate::model::bucket::{Bucket, Props};
use crate::model::datatype::{Op, RemovedCounts};
use crate::model::id::{CallId, NodeId, RequestId};
use crate::model::key::Key;
use crate::model::membership::{Change, MetadataChanges, MetadataDigest, Plan, PlanError};
pub use crate::model::record::{Condition, UnmetCondition};
use crate::model::time::WallTime;
use crate::model::version::{Context, Dot, Expiry, Policy, Siblings, Value, Version};

/// A client's request to read or write one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClientRequest {
    /// The driver's ID for this call, echoed in the [`ClientReply`](crate::ClientReply).
    pub call: CallId,
    /// The client's ID for the request, which stays the same across retries.
    pub request: RequestId,
    /// The key to read or write.
    pub key: Key,
    /// The operation to perform.
    pub op: ClientOp,
    /// The time limit, or `None` for [`Config::request_timeout`](crate::Config::request_timeout). Capped at
    /// ten minutes, or at that setting if it is longer.
    pub timeout: Option<Duration>,
}

/// An operation on one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ClientOp {
    /// Reads the key, and repairs any stale homes that it finds.
    Get(ReadOptions),
    /// Writes a value. Writing [`Value::Tombstone`] deletes the key.
    Put {
        /// The versions that the client has seen, which this write supersedes.
        context: Context,
        /// The value to store.
        value: Value,
        /// The quorums and other options.
        options: WriteOptions,
    },
    /// Creates or modifies a data type (CRDT). The coordinator applies the operation to its own replica, so
    /// the client does not have to read the key first.
    Update {
        /// The operation to apply.
        op: Op,
        /// The versions that the client has seen. The operation removes only their content, including that of
        /// versions that reach the coordinator later. With `None`, it removes whatever the coordinator
        /// currently has.
        context: Option<Context>,
        /// The quorums and other options.
        options: WriteOptions,
    },
    /// Lets the values of a key live for at least the time to live, counted from now. It creates no version, and
    /// fails with [`UnmetCondition::NotFound`] if the key has no value. The answer has no dot.
    Touch(WriteOptions),
    /// Merges a full state into the key, for imports. The versions keep their dots, so retries are
    /// idempotent. The answer has no dot.
    Merge {
        /// The state to merge.
        siblings: Siblings,
        /// The quorums and other options. The condition is ignored.
        options: WriteOptions,
    },
}

/// An operator's request. Any member can execute it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AdminRequest {
    /// The driver's ID for this call, echoed in the [`AdminReply`].
    pub call: CallId,
    /// The operation to perform.
    pub op: AdminOp,
}

/// An operation on the cluster's membership, bucket properties or metadata.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AdminOp {
    /// Stages a membership change, replacing any that is already staged for `node`.
    Stage {
        /// The node that the change applies to.
        node: NodeId,
        /// The change to stage.
        change: Change,
    },
    /// Lets a node that waits go on, although deleted keys may return. It does nothing on any other node.
    ForceStart,
    /// Discards all staged changes.
    Clear,
    /// Reports what a commit would do.
    Plan,
    /// Commits the staged changes.
    Commit {
        /// The plan that the operator reviewed. The commit fails if the current plan differs. With `None`, it
        /// is unconditional.
        shown: Option<Plan>,
    },
    /// Sets properties of a bucket.
    SetProps {
        /// The bucket to change.
        bucket: Bucket,
        /// The properties to set. Those that are unset here keep their values.
        props: Props,
    },
    /// Removes a bucket's properties, so that the defaults apply again.
    ResetProps {
        /// The bucket to reset.
        bucket: Bucket,
    },
    /// Creates a bucket type. Replaces the properties of an inactive type with the same name, and fails for
    /// an active one.
    CreateType {
        /// The name of the type.
        name: Vec<u8>,
        /// Its properties.
        props: Props,
    },
    /// Activates a bucket type, so that clients can use it. This cannot be undone.
    ActivateType {
        /// The name of the type.
        name: Vec<u8>,
    },
    /// Sets properties of an active bucket type.
    SetTypeProps {
        /// The name of the type.
        name: Vec<u8>,
        /// The properties to set. Those that are unset here keep their values.
        props: Props,
    },
    /// Atomically changes the metadata that every node stores on behalf of its driver.
    SetMetadata {
        /// The name and new value of each entry. `None` removes the entry.
        changes: MetadataChanges,
        /// The metadata from which the driver has derived the changes. With `None`, they need no majority, and
        /// outrank concurrent ones.
        base: Option<MetadataDigest>,
    },
    /// Stages an increase of N.
    StageN {
        /// The new N.
        n: u8,
    },
    /// Rolls back the ring change in progress. Homes that were leaving stay, and the nodes that the change
    /// added leave again.
    Cancel {
        /// The added nodes that will not come back. They are removed instead of leaving gracefully.
        dead: Vec<NodeId>,
    },
}

impl AdminOp {
    /// Returns whether this changes properties, bucket types or metadata, rather than the membership.
    pub fn changes_settings(&self) -> bool {
        !matches!(
            self,
            Self::Stage { .. }
                | Self::StageN { .. }
                | Self::Clear
                | Self::Plan
                | Self::Commit { .. }
                | Self::Cancel { .. }
                | Self::ForceStart
        )
    }
}

/// The response to an [`AdminRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AdminReply {
    /// The call that this answers.
    pub call: CallId,
    /// The current or just committed plan, or `None` if nothing is staged. Changes to properties, bucket
    /// types and metadata also return `None`, once a majority has saved them.
    pub result: Result<Option<Plan>, PlanError>,
    /// The active members that have not confirmed such a change, because they are unreachable.
    pub unreached: Vec<NodeId>,
}

/// The conditions for a get to succeed, named as in Riak.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ReadOptions {
    /// The number of replicas that must reply.
    pub r: Quorum,
    /// How many of those replicas must be homes (primary replicas), or `None` for the bucket's setting. With
    /// a count of 0, none is required.
    pub pr: Option<Quorum>,
    /// How many distinct nodes must reply, or `None` for the bucket's setting. Acts as a second R.
    pub node_confirms: Option<u8>,
    /// Whether a "not found" from a home counts towards R, or `None` for the bucket's setting.
    pub notfound_ok: Option<bool>,
    /// Whether to respond "not found" as soon as a majority of the homes lack the key, or `None` for the
    /// bucket's setting. Only matters if `notfound_ok` is off.
    pub basic_quorum: Option<bool>,
    /// Whether fallbacks may reply in place of homes.
    pub sloppy: bool,
    /// The number of homes of the key, or `None` for the bucket's setting, which is also the maximum.
    pub n: Option<u8>,
    /// Whether the result determines a write, as in a precondition check. Such a get is never a [sloppy
    /// read](crate::Config::fallbacks_fill_reads): fallbacks without the key do not count towards its quorum.
    pub is_for_write: bool,
    /// The most [memory](Siblings::memory_bytes) that the result may take. The get drops a larger one, and fails with
    /// [`Overload::Memory`](crate::Overload::Memory).
    pub bytes_max: Option<u32>,
}

impl Default for ReadOptions {
    fn default() -> Self {
        Self {
            r: Quorum::Default,
            pr: None,
            node_confirms: None,
            notfound_ok: None,
            basic_quorum: None,
            sloppy: true,
            n: None,
            is_for_write: false,
            bytes_max: None,
        }
    }
}

/// The conditions for a put to succeed, named as in Riak.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WriteOptions {
    /// The number of replicas that must store the write.
    pub w: Quorum,
    /// How many of those replicas must be homes (primary replicas), or `None` for the bucket's setting. With
    /// a count of 0, none is required.
    pub pw: Option<Quorum>,
    /// The number of replicas that must store the write durably, or `None` for the bucket's setting. A count
    /// of 0 imposes no condition. Replicas acknowledge only durable writes, so this acts as a second W.
    pub dw: Option<Quorum>,
    /// How many distinct nodes must store the write, or `None` for the bucket's setting. Also acts as a
    /// second W.
    pub node_confirms: Option<u8>,
    /// Whether fallbacks may store the write in place of homes. If not, the put needs W homes, and only the
    /// coordinator stores hints.
    pub sloppy: bool,
    /// The number of homes of the key, or `None` for the bucket's setting, which is also the maximum.
    pub n: Option<u8>,
    /// A precondition for the write. Of two racing writes, at most one succeeds. That needs a majority of the
    /// homes, unless `pw` or `w` asks for less.
    pub condition: Option<Condition>,
    /// The time to live in seconds (0 for no expiry), or `None` for the bucket's setting. Ignored by deletes.
    /// Without one, an update of an existing data type keeps its expiry.
    pub ttl: Option<u32>,
    /// The time at which the value of a [`ClientOp::Put`] expires. Overrides the time to live.
    pub expires_at: Option<Expiry>,
    /// Whether the value of a [`ClientOp::Put`] lives at least as long as the expiring values that it replaces, which
    /// a touch may have renewed since they were read.
    pub keeps_expiry: bool,
    /// For a delete, the totals of the counters that its context covers. [`Answer::delete`] sets them. Without them, the delete of a counter
    /// or map is refused if the coordinator cannot work them out.
    pub read_counts: Option<RemovedCounts>,
    /// Whether the key's first reachable home coordinates the write, so that the answers to concurrent updates
    /// show them one after the other. A condition implies this.
    pub is_ordered: bool,
}

impl Default for WriteOptions {
    fn default() -> Self {
        Self {
            w: Quorum::Default,
            pw: None,
            dw: None,
            node_confirms: None,
            sloppy: true,
            n: None,
            condition: None,
            ttl: None,
            expires_at: None,
            keeps_expiry: false,
            read_counts: None,
            is_ordered: false,
        }
    }
}

/// The quorum that a [`ClientError::QuorumUnmet`](crate::ClientError::QuorumUnmet) refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum QuorumKind {
    /// The number of replies to a get.
    R,
    /// The number of replies to a get that come from homes.
    Pr,
    /// The number of replicas that store a put.
    W,
    /// The number of homes that store a put.
    Pw,
}

/// The response to a successful request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Answer {
    /// The merged state of the key after a get, or the state on the coordinator after a put. If a get returns
    /// no versions, or only tombstones, the key was not found, but its context is still valid. For a bucket
    /// that returns a single value to clients, this contains only that value.
    pub siblings: Siblings,
    /// The client's context, if `siblings` omits some versions. It covers the hidden versions, so that the
    /// client's next write supersedes them too.
    pub seen: Option<Context>,
    /// The dot of the write, if this answers a put.
    pub dot: Option<Dot>,
    /// The distinct nodes whose replies formed the quorum, in order of arrival.
    pub by: Vec<NodeId>,
}

impl Answer {
    /// Creates the response for a key with this `state`, in a bucket with this `policy`.
    pub fn new(state: &Siblings, policy: Policy, dot: Option<Dot>, by: Vec<NodeId>) -> Self {
        let siblings = state.visible(policy);
        let is_all = siblings.versions().len() == state.versions().len();
        Self {
            siblings,
            seen: if is_all { None } else { Some(state.context()) },
            dot,
            by,
        }
    }

    /// Replaces the values that have expired by `now` with tombstones.
    pub(crate) fn expired(mut self, now: impl FnOnce() -> WallTime) -> Self {
        if self.siblings.next_expiry().time().is_some() {
            self.siblings = self.siblings.expired(now());
        }
        self
    }

    /// Returns the operation that deletes exactly what this answer shows.
    pub fn delete(&self, options: WriteOptions) -> ClientOp {
        ClientOp::Put {
            context: self.context(),
            value: Value::Tombstone,
            options: WriteOptions {
                read_counts: self.counts(),
                ..options
            },
        }
    }

    /// Returns the totals of the counters in this answer, or `None` if it shows no data type.
    fn counts(&self) -> Option<RemovedCounts> {
        if !self.siblings.versions().iter().any(Version::is_data_type) {
            return None;
        }
        self.siblings.counts_seen_by(&self.siblings.context().0).ok()
    }

    /// Returns the context for the client's next write.
    pub fn context(&self) -> Context {
        let shown = self.siblings.context();
        let Some(Context(seen)) = &self.seen else {
            return shown;
        };

        // Coordinators running an older release do not send the time of the latest version that `seen`
        // covers.
        let latest = seen.latest().max(shown.0.latest());
        Context(seen.clone().with_latest(latest))
    }
}
