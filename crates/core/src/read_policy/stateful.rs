//! Defines the interface for read policies that learn from what they observe.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use super::{PlannedRead, ReadChoice};
use crate::id::NodeId;

/// A read policy with state. Each node has its own instance, and gets a new one when it restarts.
///
/// The methods must depend only on `self` and their arguments, or a seed no longer determines its run.
pub trait StatefulReadPolicy: Send + Sync {
    /// Returns the homes that a get asks, the preferred ones first. Homes that are left out are asked when the quorum needs them, or
    /// after the replica timeout. Other nodes and repeated homes are ignored.
    fn plan(&mut self, get: &ReadChoice<'_>) -> Vec<PlannedRead>;

    /// Called when this node sends a read to a replica, which can be the node itself or a fallback.
    fn on_request(&mut self, _replica: NodeId, _now: Duration) {}

    /// Called exactly once for each call of [`on_request`](Self::on_request).
    fn on_reply(&mut self, _reply: &ReplicaReply) {}

    /// Returns whether a get repairs the outdated replicas that it has found. A get that needs all homes repairs them without asking.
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
    /// Creates the instance of one node.
    pub new: fn() -> Box<dyn StatefulReadPolicy>,
}

impl NamedPolicy {
    /// Returns the policy `P` under `name`. Each node starts with `P::default()`.
    pub fn of<P: StatefulReadPolicy + Default + 'static>(name: &'static str) -> Self {
        Self { name, new: || Box::new(P::default()) }
    }
}

impl PartialEq for NamedPolicy {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for NamedPolicy {}

/// The end of one read of one replica.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ReplicaReply {
    /// The node that was asked.
    pub replica: NodeId,
    /// How the read has ended.
    pub outcome: ReadOutcome,
    /// The time since the read was sent.
    pub latency: Duration,
    /// The load of the replica when it sent its reply. This is `None` without a reply.
    pub load: Option<ReplicaLoad>,
    /// The time on the coordinator's monotonic clock.
    pub now: Duration,
}

/// The way in which a read of a replica ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadOutcome {
    /// The replica has sent its state, or a digest of it.
    Answered,
    /// The replica has sent an error, for example because it is overloaded.
    Failed,
    /// The coordinator has stopped waiting, because the replica timeout has passed or the get is over.
    Unanswered,
}

/// The feedback that a replica sends with each reply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaLoad {
    /// The number of requests that wait for its disk. Reads queue only on a disk that serves one request at a time.
    pub queue: u32,
    /// The time for which its disk worked on its latest read, without the wait in the queue.
    pub service_time: Duration,
}

/// What a policy knows about a get that has found outdated replicas.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RepairChoice<'a> {
    /// The replicas that lack something which another one has returned.
    pub outdated: &'a [NodeId],
    /// Each get has another random number, which depends only on the seed.
    pub random: u32,
    /// The time on the coordinator's monotonic clock.
    pub now: Duration,
}
