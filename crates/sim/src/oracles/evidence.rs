//! What really happened in a run. Several oracles use it to tell a violation from an excused case.

pub(crate) mod destroyed_writes;
pub(crate) mod disk_queues;
pub mod facts;
pub mod forwards;
pub mod limits;
pub(crate) mod local_reads;
pub(crate) mod losses;
pub(crate) mod node_outages;
pub(crate) mod one_value;
pub(crate) mod replica_requests;
pub mod request_samples;
mod service;
pub(crate) mod settled_ring;
pub(crate) mod stale_disks;
pub(crate) mod version_drops;

use self::losses::Losses;
use self::replica_requests::ReplicaRequests;
use super::versions::reaped_tombstones::ReapedTombstones;

/// The evidence that decides whether a node must still hold what it has acknowledged.
#[derive(Debug, Default)]
pub struct NodeKnowledge {
    pub losses: Losses,
    pub replica_requests: ReplicaRequests,
    pub reaped_tombstones: ReapedTombstones,
}
