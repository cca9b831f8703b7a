//! The interface for read policies that learn from their observations.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use super::{PlannedRead, ReadChoice};
use crate::model::id::NodeId;

/// A read policy with state. Each node has its own instance, and gets a new one when it restarts.
///
/// The methods must depend only on `self` and their arguments, so that a seed determines its run.
pub trait StatefulReadPolicy: Send + Sync {
    /// Returns the reads that a get issues, preferred homes first. Omitted homes are asked when the quorum
    /// needs them, or after the replica timeout. Duplicates and nodes that are not homes are ignored.
    fn plan(&mut self, get: &ReadChoice<'_>) -> Vec<PlannedRead>;

    /// Called when this node sends a read to a replica, which can be the node itself or a fallback.
    fn on_request(&mut self, _replica: NodeId, _now: Duration) {}

    /// Called exactly once for each call of [`on_request`](Self::on_request).
    fn on_reply(&mut self, _reply: &ReplicaReply) {}

    /// Returns whether a get should repair the stale replicas that it found. A get that needs all homes
    /// repairs them without calling this.
    fn repairs(&mut self, _get: &RepairChoice<'_>) -> bool {
        true
    }
}

/// A [`StatefulReadPolicy`] with its name. Two are equal if their names are.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct NamedPolicy {
    /// The name by which a scenario selects the policy.
    pub name: &'static str,
    /// Creates the instance for one node.
    pub new: fn() -> Box<dyn StatefulReadPolicy>,
}

impl NamedPolicy {
    /// Returns the policy `P` under `name`. Each node starts with `P::default()`.
    pub fn of<P: StatefulReadPolicy + Default + 'static>(name: &'static str) -> Self {
        Self {
            name,
            new: || Box::new(P::default()),
        }
    }
}

impl PartialEq for NamedPolicy {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for NamedPolicy {}

/// The result of one read from one replica.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ReplicaReply {
    /// The node that was asked.
    pub replica: NodeId,
    /// How the read ended.
    pub outcome: ReadOutcome,
    /// The time since the read was sent.
    pub latency: Duration,
    /// The replica's load when it replied, or `None` if it did not reply.
    pub load: Option<ReplicaLoad>,
    /// The time on the coordinator's monotonic clock.
    pub now: Duration,
}

/// How a read from a replica ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadOutcome {
    /// The replica returned its state, or a digest of it.
    Answered,
    /// The replica returned an error, for example because it is overloaded.
    Failed,
    /// The coordinator stopped waiting, because the replica timeout elapsed or the get finished.
    Unanswered,
}

/// The feedback that a replica sends with each reply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaLoad {
    /// The number of requests waiting for its disk. Reads queue only on a disk that serves one request at a
    /// time.
    pub queue: u32,
    /// The disk's service time for the latest read, excluding the wait in the queue.
    pub service_time: Duration,
}

/// The information that a policy has about a get that found stale replicas.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RepairChoice<'a> {
    /// The replicas that lack something that another replica returned.
    pub outdated: &'a [NodeId],
    /// A random number that differs for each get, derived from the seed.
    pub random: u32,
    /// The time on the coordinator's monotonic clock.
    pub now: Duration,
}
