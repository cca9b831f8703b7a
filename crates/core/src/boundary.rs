//! Defines the interface between the core and its driver: [`Input`], [`Output`], and the caller's [`Outbox`].

pub(crate) mod event;
pub(crate) mod input;
pub(crate) mod output;

use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::time::Duration;

use crate::bucket::{Bucket, Props};
pub use crate::compat::boundary::{Event, Input, NodeInput, Outbox, Output};
#[doc(hidden)]
pub use crate::compat::former_names::{Invalid, Unfit};
use crate::datatype::{Op, Refusal};
use crate::id::{CallId, NodeId, RequestId};
use crate::key::Key;
use crate::membership::{Change, MetadataValue, Plan, PlanError};
use crate::time::WallTime;
use crate::version::{Context, Dot, Policy, SIBLINGS_MAX, Siblings, Value};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClientRequest {
    pub call: CallId,
    /// The client's id for the request. It stays the same when the client retries.
    pub request: RequestId,
    pub key: Key,
    pub op: ClientOp,
    /// `None`: [`Config::request_timeout`](crate::Config) applies. A request ends after ten minutes at the latest, unless
    /// that setting is longer.
    pub timeout: Option<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ClientOp {
    /// A get also repairs the homes that it finds outdated.
    Get(ReadOptions),
    /// A put of [`Value::Tombstone`] deletes the key.
    Put { context: Context, value: Value, options: WriteOptions },
    /// A request to change a data type, or create it. The coordinator applies the change to its own copy, so the client
    /// does not have to read the key first. The change removes only what the versions in `context` contain. If some of
    /// them have not arrived at the coordinator yet, their content is removed when they arrive. `None`: the change
    /// removes what it finds on the coordinator.
    Update { op: Op, context: Option<Context>, options: WriteOptions },
    /// A request to merge a whole state into the key, for an import. The versions keep their dots, so a repetition changes
    /// nothing. The answer has no dot, and the condition in `options` has no effect.
    Merge { siblings: Siblings, options: WriteOptions },
}

/// Any node can execute an operator's request, because gossip spreads the result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AdminRequest {
    pub call: CallId,
    pub op: AdminOp,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AdminOp {
    /// This replaces any change that is already staged for `node`.
    Stage { node: NodeId, change: Change },
    /// A request to discard all staged changes.
    Clear,
    /// A request to return what a commit would do.
    Plan,
    /// A request to commit the staged changes, unless the plan differs from the one that the operator was shown.
    /// `None`: they are committed anyway.
    Commit { shown: Option<Plan> },
    /// Properties that are not listed stay as they are.
    SetProps { bucket: Bucket, props: Props },
    /// The bucket loses its own properties, so that the defaults apply again.
    ResetProps { bucket: Bucket },
    /// This replaces the properties of an inactive type with the same name, and fails for an active one.
    CreateType { name: Vec<u8>, props: Props },
    /// Clients can use a bucket type only after its activation, which cannot be undone.
    ActivateType { name: Vec<u8> },
    /// The bucket type must be active. Properties that are not listed stay as they are.
    SetTypeProps { name: Vec<u8>, props: Props },
    /// A request to change the metadata that all nodes store for their drivers. `None` removes an entry. Either all
    /// changes are applied, or none.
    SetMetadata { changes: Vec<(Vec<u8>, Option<MetadataValue>)> },
    /// A request to stage a higher N.
    StageN { n: u8 },
    /// A request to take the current ring change back. Leaving homes stay.
    /// The nodes that it has added leave again, or are removed if they are `dead`.
    Cancel { dead: Vec<NodeId> },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AdminReply {
    pub call: CallId,
    /// The present plan, or the plan that was committed. `None`: nothing is staged. Changes of properties, bucket types
    /// and metadata also return `None`. They are then in force on this node, and saved on its disk.
    pub result: Result<Option<Plan>, PlanError>,
}

/// The conditions under which a get succeeds. The names are Riak's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ReadOptions {
    /// The number of replicas that must reply.
    pub r: Quorum,
    /// The number of homes among them. `None`: the bucket's value applies. With a count of 0, no home is required.
    pub pr: Option<Quorum>,
    /// The number of distinct nodes among them. `None`: the bucket's value applies. This acts as a second R.
    pub node_confirms: Option<u8>,
    /// This is true if a "not found" from a home counts towards R. `None`: the bucket's value applies.
    pub notfound_ok: Option<bool>,
    /// This is true if a majority of homes without the key is enough for a "not found" response. It only matters if
    /// `notfound_ok` is off. `None`: the bucket's value applies.
    pub basic_quorum: Option<bool>,
    /// This is true if fallbacks may reply for homes.
    pub sloppy: bool,
    /// The number of homes of the key. `None`: the bucket's value applies, which is also the maximum.
    pub n: Option<u8>,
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
        }
    }
}

/// The conditions under which a put succeeds. The names are Riak's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteOptions {
    /// The number of replicas that must store the write.
    pub w: Quorum,
    /// The number of homes among them. `None`: the bucket's value applies. With a count of 0, no home is required.
    pub pw: Option<Quorum>,
    /// The number of replicas that must store the write durably. `None`: the bucket's value applies. With a count of 0,
    /// there is no such condition. Every acknowledgement here means a durable copy, so this acts as a second W.
    pub dw: Option<Quorum>,
    /// The number of distinct nodes among them. `None`: the bucket's value applies. This also acts as a second W.
    pub node_confirms: Option<u8>,
    /// This is true if fallbacks may store the write for homes. If not, the put needs W homes, and only the coordinator
    /// stores hints.
    pub sloppy: bool,
    /// The number of homes of the key. `None`: the bucket's value applies, which is also the maximum.
    pub n: Option<u8>,
    /// A condition for the write. **The check is not atomic**: the coordinator first runs a get with the default R,
    /// then the put. If two clients send such puts at the same time, both gets can come before both puts, and then both
    /// clients write.
    pub condition: Option<Condition>,
    /// The seconds after which the value expires, or 0 for never. `None`: the bucket's value applies. A delete ignores it.
    pub ttl: Option<u32>,
}

/// Hashes `ttl` only if it is set, so that traces without expiry have the same digests in all releases.
impl Hash for WriteOptions {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { w, pw, dw, node_confirms, sloppy, n, condition, ttl } = self;
        (w, pw, dw, node_confirms, sloppy, n, condition).hash(state);
        ttl.iter().for_each(|ttl| ttl.hash(state));
    }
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
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Condition {
    /// Riak's `if_none_match`: the key does not exist.
    NoneMatch,
    /// Riak's `if_not_modified`: the state of the key is exactly what a client with this context has seen.
    NotModified(Context),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum UnmetCondition {
    Found,
    NotFound,
    Modified,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum QuorumKind {
    /// The number of replies to a get.
    R,
    /// The number of replies to a get that come from homes.
    Pr,
    /// The number of copies of a put.
    W,
    /// The number of copies of a put on homes.
    Pw,
}

/// A number of distinct nodes, in the forms that Riak supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Quorum {
    /// The bucket's value, or else the node's configured value.
    #[default]
    Default,
    One,
    Majority,
    All,
    Count(u8),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClientReply {
    pub call: CallId,
    pub result: Result<Answer, ClientError>,
}

/// The response to a successful request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Answer {
    /// The merged state of the key after a get, or the state that a put left on its coordinator. If the state of a get
    /// has no versions, or only tombstones, the key was not found, but its context is still valid. If the bucket
    /// returns only one value to clients, this contains only that value.
    pub siblings: Siblings,
    /// The context of the client after this response, if `siblings` does not contain all versions. It includes the
    /// versions that the client does not see, so that the client's next write replaces them, too.
    pub seen: Option<Context>,
    /// The dot of the write, if this answers a put.
    pub dot: Option<Dot>,
    /// The distinct nodes whose replies met the quorum, in the order of arrival.
    pub by: Vec<NodeId>,
}

impl Answer {
    /// Returns the response for a client of a bucket with `policy`, if the key has this `state`.
    pub fn new(state: &Siblings, policy: Policy, dot: Option<Dot>, by: Vec<NodeId>) -> Self {
        let siblings = state.visible(policy);
        let is_all = siblings.versions().len() == state.versions().len();
        Self { siblings, seen: if is_all { None } else { Some(state.context()) }, dot, by }
    }

    /// Returns the response at the time `now`, which has tombstones in place of the expired values.
    pub(crate) fn expired(mut self, now: impl FnOnce() -> WallTime) -> Self {
        if self.siblings.next_expiry().time().is_some() {
            self.siblings = self.siblings.expired(now());
        }
        self
    }

    /// Returns the context for the client's next write.
    pub fn context(&self) -> Context {
        let shown = self.siblings.context();
        let Some(Context(seen)) = &self.seen else { return shown };
        // Coordinators of an older release do not send the time of the latest version that `seen` covers.
        let latest = seen.latest().max(shown.0.latest());
        Context(seen.clone().with_latest(latest))
    }
}

/// Each variant says what has happened to the data.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ClientError {
    /// Nothing was done.
    Invalid(InvalidRequest),
    /// This node has too many requests in flight. With a `limit` of 0, the request has waited too long. Nothing was done.
    Overloaded { limit: u32 },
    /// `got` nodes may have stored the put, and more may follow.
    Timeout { needed: u8, got: u8 },
    /// All available nodes have replied, but too many with an error. `got` nodes may have stored the put.
    QuorumUnmet { quorum: QuorumKind, needed: u8, got: u8 },
    /// The condition of the put is not met. Nothing was written.
    Unfit(UnmetCondition),
    /// This node is not a member of the cluster: not yet, or no longer. Nothing was done.
    NotAMember,
    /// The store of the coordinator failed. It has not stored the put, and has not sent it to any other node.
    StorageFailed,
    /// This node does not know an active bucket type with this name, perhaps not yet. Nothing was done.
    NoType,
    /// The data type does not support the operation. Nothing was changed.
    Refused(Refusal),
    /// The write would have added a sibling to a key whose siblings already take `bytes`. They would have become larger
    /// than `limit`, or more than [`SIBLINGS_MAX`]. Nothing was done. The node accepts a write with the context of a get,
    /// because that leaves only one version.
    SiblingsTooLarge { key: Key, bytes: u64, limit: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum InvalidRequest {
    /// A quorum is zero, or greater than N.
    Quorum { asked: u8, n: u8 },
    /// The requested N is zero, or greater than the configured N.
    Replicas { asked: u8, n: u8 },
    /// The request changes a data type in a bucket that does not keep siblings, and would lose concurrent changes.
    OneValue,
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid(InvalidRequest::Quorum { asked, n }) => {
                write!(f, "quorum {asked} is not within 1..={n}; nothing was done")
            }
            Self::Invalid(InvalidRequest::Replicas { asked, n }) => {
                write!(f, "n {asked} is not within 1..={n}; nothing was done")
            }
            Self::Invalid(InvalidRequest::OneValue) => {
                write!(f, "data types need a bucket that keeps siblings; nothing was done")
            }
            Self::Overloaded { limit: 0 } => {
                write!(f, "overloaded: the request has waited too long; nothing was done")
            }
            Self::Overloaded { limit } => {
                write!(f, "overloaded: {limit} requests in flight; nothing was done")
            }
            Self::Timeout { needed, got } => write!(f, "timeout: {got} of {needed} replicas answered"),
            Self::QuorumUnmet { quorum, needed, got } => {
                write!(f, "{quorum:?} unmet: {got} of {needed} replicas answered without error")
            }
            Self::Unfit(unfit) => write!(f, "condition unmet: {unfit:?}; nothing was written"),
            Self::NotAMember => write!(f, "this node is not a member of the cluster; nothing was done"),
            Self::StorageFailed => write!(f, "the coordinator's store failed"),
            Self::NoType => write!(f, "there is no such active bucket type; nothing was done"),
            Self::Refused(refusal) => write!(f, "{refusal}; nothing was changed"),
            Self::SiblingsTooLarge { key, bytes, limit } => write!(
                f,
                "too many siblings: those of {key} take {bytes} bytes, and siblings_bytes_max is {limit}; a key may have \
                 {SIBLINGS_MAX} siblings; read the key, and write one value with the context (vclock) of that read; \
                 nothing was done"
            ),
        }
    }
}

impl core::error::Error for ClientError {}

impl From<InvalidRequest> for ClientError {
    fn from(invalid: InvalidRequest) -> Self {
        Self::Invalid(invalid)
    }
}
