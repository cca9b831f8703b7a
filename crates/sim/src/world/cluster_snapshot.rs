//! A read-only view of the whole cluster at one instant, and the ring versions that are still in use.

use std::borrow::Cow;
use std::cell::OnceCell;

use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{Partition, Ring};
use cartwheel_core::time::Instant;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Key, Status};

use crate::util::index::NodeIndex;
use crate::workload::{Truth, WriteSet};
use crate::world::disk::Disk;
use crate::world::event_queue::EventQueue;
use crate::world::network::Network;
use crate::world::network::links::Links;
use crate::world::nodes::process::Process;

/// How long the oracles remember an unused ring, since responses based on it may still be in flight.
const RINGS_REMEMBERED_NS: u64 = 5_000_000_000;

/// The simulation state that oracles may read, in addition to the events they receive.
#[derive(Clone, Copy)]
pub(crate) struct ClusterSnapshot<'a> {
    /// The true time, which no node knows exactly.
    pub at_ns: u64,
    pub rings: &'a Rings,
    /// The highest N in the run. Each ring gives a key only as many homes as its own N, even if the bucket
    /// asks for fewer.
    pub n: u8,
    pub truth: &'a Truth,
    pub processes: &'a [Process],
    pub network: &'a Network,
    pub queue: &'a EventQueue,
    pub links: Option<&'a Links>,
}

/// The ring versions in current or recent use, each with the last time it was used.
#[derive(Debug)]
pub(crate) struct Rings {
    /// The highest N of the run.
    pub n: u8,
    versions: Vec<(Ring, u64)>,
    /// The homes of each partition across these ring versions, computed lazily.
    homes: Vec<OnceCell<Vec<NodeId>>>,
}

impl Rings {
    pub fn new(founding: Ring, n: u8) -> Self {
        let homes = vec![OnceCell::new(); founding.partitions() as usize];
        Self {
            n,
            versions: vec![(founding, 0)],
            homes,
        }
    }

    pub fn note_use(&mut self, at_ns: u64, ring: &Ring) {
        match self.versions.iter_mut().find(|(version, _)| version == ring) {
            Some((_, last)) => *last = at_ns,
            None => {
                self.versions.push((ring.clone(), at_ns));
                self.homes.fill(OnceCell::new());
            }
        }
    }

    /// Forgets the ring versions that no node has used for a long time, except the latest one.
    pub fn forget(&mut self, at_ns: u64, request_timeout_ns: u64) {
        let latest = self.versions.iter().map(|(_, last)| *last).max().unwrap_or(0);
        let remembered_ns = RINGS_REMEMBERED_NS.max(request_timeout_ns);

        let before = self.versions.len();
        self.versions
            .retain(|(_, last)| *last == latest || *last + remembered_ns > at_ns);
        if self.versions.len() < before {
            self.homes.fill(OnceCell::new());
        }
    }
}

impl<'a> ClusterSnapshot<'a> {
    pub fn process(&self, node: NodeId) -> &'a Process {
        &self.processes[NodeIndex::from_id(node).position()]
    }

    /// Returns the processes that are not [gone](Process::is_gone).
    pub fn remaining(&self) -> impl Iterator<Item = &'a Process> + use<'a> {
        self.processes.iter().filter(|process| !process.is_gone())
    }

    /// Returns the disks of all nodes that exist.
    pub fn disks(&self) -> impl Iterator<Item = &'a Disk> + use<'a> {
        self.processes
            .iter()
            .filter(|process| process.exists)
            .map(|process| &process.disk)
    }

    /// Returns `node`'s disk, even while the node is down.
    pub fn disk(&self, node: NodeId) -> &'a Disk {
        &self.process(node).disk
    }

    /// Returns `None` while `node` is down.
    pub fn status(&self, node: NodeId) -> Option<Status<'a>> {
        self.processes.get(NodeIndex::from_id(node).position())?.status()
    }

    /// Returns the fence that `node` knows, or 0 if it is not running.
    pub fn fence(&self, node: NodeId) -> u64 {
        self.status(node).map_or(0, |status| status.cluster().fence)
    }

    pub fn monotonic_time(&self, node: NodeId) -> Instant {
        self.process(node).clock.read(self.at_ns).monotonic
    }

    /// Returns the status of every running node.
    pub fn statuses(&self) -> impl Iterator<Item = Status<'a>> + use<'a> {
        self.processes.iter().filter_map(Process::status)
    }

    /// Returns the number of homes of `key` according to `node`: the cluster's N, unless the bucket has
    /// fewer.
    pub fn replicas(&self, node: NodeId, key: &Key) -> u8 {
        let Some(status) = self.status(node) else {
            return self.n;
        };

        let cluster = status.cluster();
        if cluster.props.is_empty() && cluster.types.is_empty() {
            cluster.homes_per_key()
        } else {
            status.effective_props_of_key(key).n
        }
    }

    /// Like [`Self::replicas`], but limited to the number of homes that the gets of `node` currently use.
    pub fn replicas_of_get(&self, node: NodeId, key: &Key) -> u8 {
        let homes_per_get = self
            .status(node)
            .map_or(self.n, |status| status.cluster().homes_per_get());
        self.replicas(node, key).min(homes_per_get)
    }

    /// Returns the homes that `node` reads `key` from.
    pub fn read_homes(&self, node: NodeId, key: &Key) -> &'a [NodeId] {
        let n = self.replicas(node, key);
        match self.ring(node) {
            Some(ring) => ring.read_homes(ring.partition(key.token()), n),
            None => self.homes(key),
        }
    }

    /// Returns the first `n` homes of `key` in each ring version that a response may be based on.
    pub fn first_homes(&self, key: &Key, n: u8) -> Cow<'a, [NodeId]> {
        if n >= self.n {
            return Cow::Borrowed(self.homes(key));
        }

        Cow::Owned(self.home_sets(key, n).flatten().copied().collect())
    }

    /// Returns each set of `n` homes from which some ring version takes a quorum for `key`.
    pub fn home_sets(&self, key: &Key, n: u8) -> impl Iterator<Item = &'a [NodeId]> {
        let rings = self.rings.versions.iter();
        rings.flat_map(move |(ring, _)| ring.write_home_sets(ring.partition(key.token()), n))
    }

    /// Returns the homes of `key` for each ring version that a response may be based on.
    pub fn homes_by_ring(&self, key: &Key) -> Vec<Vec<NodeId>> {
        self.rings
            .versions
            .iter()
            .map(|(ring, _)| ring.placement(key.token(), self.n).homes())
            .collect()
    }

    pub fn ring(&self, node: NodeId) -> Option<&'a Ring> {
        Some(&self.status(node)?.cluster().ring)
    }

    /// Returns everything that the clients of the writes in `state` had seen, except the writes in `state`
    /// themselves.
    pub fn superseded_by(&self, state: &Siblings) -> WriteSet {
        let mut superseded = self.truth.known_in(state);
        for write in self.truth.of_siblings(state) {
            if let Some(place) = self.truth.place(write) {
                superseded.remove(place);
            }
        }
        superseded
    }

    pub fn partition(&self, key: &Key) -> Partition {
        key.token().partition(self.rings.homes.len() as u32)
    }

    /// Returns the homes of `key` in any ring version that a response may be based on.
    pub fn homes(&self, key: &Key) -> &'a [NodeId] {
        let Rings { versions, homes, .. } = self.rings;
        let partition = self.partition(key);
        homes[partition.0 as usize].get_or_init(|| {
            let all = versions
                .iter()
                .flat_map(|(ring, _)| ring.partition_placement(partition, self.n).homes());
            let mut homes: Vec<NodeId> = all.collect();
            homes.sort_unstable();
            homes.dedup();
            homes
        })
    }
}
