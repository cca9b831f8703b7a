//! The processes of all nodes, and queries about the cluster as a whole.

mod connections;
mod names;
pub(crate) mod process;

use std::ops::{Index, IndexMut};

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::ring::Ring;
use cartwheel_core::storage::StorageOp;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Key, Node, Outbox};

use self::names::Names;
use self::process::Process;
use super::event_queue::{Event, EventQueue};
use super::network::Network;
use super::network::links::Links;
use crate::scenario::file::ScenarioFile;
use crate::streams::{Component, Streams};
use crate::util::index::NodeIndex;
use crate::workload::Truth;
use crate::world::cluster_snapshot::{ClusterSnapshot, Rings};

/// Every node of a run, indexed by [`NodeIndex`].
pub(crate) struct Nodes {
    pub(crate) processes: Vec<Process>,
    pub rings: Rings,
    pub names: Names,
    /// The links between nodes, or `None` if each message is delivered independently.
    pub links: Option<Links>,
    pub(crate) streams: Streams,
    /// Shared by all nodes, so that handling an input does not allocate.
    pub(crate) outbox: Outbox,
    /// Whether only a bucket's `n_val` homes are expected to agree. An application can give a bucket fewer
    /// than N homes, and only anti-entropy would copy its keys to the others.
    pub repairs_only_n_val: bool,
}

impl Nodes {
    pub fn new(scenario: &ScenarioFile, streams: Streams) -> Self {
        let cluster = &scenario.cluster;
        let ring = scenario.first_ring_of_run(streams);
        let config = scenario.node_config(ring.clone());
        let process = |node| Process::new(node, scenario, &config, streams);
        Self {
            processes: NodeIndex::all((cluster.nodes + cluster.spares) as usize)
                .map(process)
                .collect(),
            rings: Rings::new(ring.with_founding_n(cluster.n), scenario.n_max()),
            names: Names::default(),
            links: Links::of(scenario),
            streams,
            outbox: Outbox::new(),
            repairs_only_n_val: false,
        }
    }

    /// Returns the number of nodes, including spare and dead ones.
    pub fn count(&self) -> usize {
        self.processes.len()
    }

    pub fn indexes(&self) -> impl Iterator<Item = NodeIndex> + use<> {
        NodeIndex::all(self.count())
    }

    pub fn iter(&self) -> impl Iterator<Item = &Process> {
        self.processes.iter()
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Process> {
        self.processes.iter_mut()
    }

    #[cfg(test)]
    pub fn into_processes(self) -> Vec<Process> {
        self.processes
    }

    pub fn indexed(&self) -> impl Iterator<Item = (&Process, NodeIndex)> {
        self.iter().zip(self.indexes())
    }

    pub fn existing_processes(&self) -> impl Iterator<Item = (&Process, NodeIndex)> {
        self.indexed().filter(|(process, _)| process.exists)
    }

    /// Returns the processes that are not [gone](Process::is_gone).
    pub fn remaining(&self) -> impl Iterator<Item = &Process> {
        self.iter().filter(|process| !process.is_gone())
    }

    pub fn snapshot<'a>(
        &'a self,
        queue: &'a EventQueue,
        truth: &'a Truth,
        network: &'a Network,
    ) -> ClusterSnapshot<'a> {
        ClusterSnapshot {
            at_ns: queue.now(),
            queue,
            links: self.links.as_ref(),
            rings: &self.rings,
            n: self.rings.n,
            truth,
            processes: &self.processes,
            network,
        }
    }

    /// Returns the seed of a copy process, which must differ from that of any node.
    pub fn boot_seed_of_copy(&self, at_ns: u64, of: NodeIndex) -> [u8; 32] {
        self.streams.seed(Component::Boot {
            node: u32::MAX - of.index(),
            at_ns,
        })
    }

    pub fn existing(&self) -> Vec<NodeIndex> {
        self.indexes().filter(|node| self[*node].exists).collect()
    }

    /// Returns the existing nodes among `numbers`, or all of them if it is empty.
    pub fn existing_among(&self, numbers: &[u32]) -> Vec<NodeIndex> {
        let mut existing = self.existing();
        existing.retain(|node| numbers.is_empty() || numbers.contains(&node.number()));
        existing
    }

    pub fn serving(&self) -> Vec<NodeIndex> {
        let serves = |node: &NodeIndex| self[*node].status().is_some_and(|status| status.serves());
        let mut serving = Vec::with_capacity(self.count());
        serving.extend(self.indexes().filter(serves));
        serving
    }

    /// Returns the latest ring state that any running node has.
    pub fn latest_ring(&self) -> Ring {
        let rings = self
            .iter()
            .filter_map(Process::status)
            .map(|status| &status.cluster().ring);
        rings
            .max_by_key(|ring| ring.version())
            .unwrap_or(&self[NodeIndex::FIRST].config.ring)
            .clone()
    }

    /// Returns the members in the latest saved state, even of those that are down.
    pub fn members(&self) -> Vec<NodeIndex> {
        let saved = self
            .remaining()
            .filter_map(|process| process.disk.cluster.as_ref());
        let Some(latest) = saved.max_by_key(|cluster| cluster.ring.version()) else {
            return Vec::new();
        };
        latest
            .active()
            .filter(|node| {
                latest.status(*node) != Some(MemberStatus::Joining) && !self.is_former_member(*node)
            })
            .map(NodeIndex::from_id)
            .collect()
    }

    /// Records the ring that `node` currently uses. Messages based on an earlier ring can still be in flight.
    pub fn update_ring(&mut self, now_ns: u64, node: NodeIndex) {
        if let Some(core) = &self.processes[node.position()].node {
            self.rings.note_use(now_ns, &core.status().cluster().ring);
        }
    }

    pub fn cluster_states_agree(&self) -> bool {
        // Nodes that have left the cluster do not receive updates of its state.
        let members = self.iter().filter_map(Process::status).filter(|status| {
            let own = status.cluster().status(status.node());
            own.is_some_and(|own| !own.is_gone())
        });
        let mut digests = members.map(|status| status.cluster_digest());
        digests
            .next()
            .is_none_or(|first| digests.all(|digest| digest == first))
    }

    pub fn homes_agree_on(&self, ring: &Ring, key: &Key) -> bool {
        let mut homes_to_compare = u8::MAX;
        if self.repairs_only_n_val
            && let Some(status) = self.remaining().find_map(Process::status)
        {
            homes_to_compare = status.effective_props_of_key(key).n;
        }

        let mut states = self
            .home_states(ring, key)
            .take(homes_to_compare.into())
            .map(|(_, state)| state);
        states
            .next()
            .is_none_or(|first| states.all(|state| first.is_same_set(state)))
    }

    pub fn home_states(&self, ring: &Ring, key: &Key) -> impl Iterator<Item = (NodeId, &Siblings)> {
        let homes = ring.read_homes(ring.partition(key.token()), self.rings.n);
        homes
            .iter()
            .map(move |home| (*home, self[NodeIndex::from_id(*home)].disk.read(key)))
    }

    pub fn hints_left(&self) -> u64 {
        let existing = self.iter().filter(|process| process.exists);
        existing.map(|process| process.disk.hints() as u64).sum()
    }

    /// Returns when the wait ends, if `event` is for a paused node or a stalled disk.
    pub fn paused_until(&mut self, now_ns: u64, event: &Event) -> Option<u64> {
        let until = match event {
            Event::Deliver { to: node, .. }
            | Event::Timer { node, .. }
            | Event::Clock { node, .. }
            | Event::Request { node, .. } => self[*node].downtime.paused_until_ns,
            Event::Storage { node, request, .. } if matches!(request.op, StorageOp::MatchIndex(_)) => {
                self[*node].downtime.paused_until_ns
            }
            Event::Storage { node, request, .. } => self[*node].disk_blocked_until(Some(&request.op)),
            Event::Synced { node, .. } => self[*node].disk_blocked_until(None),
            Event::CheckConvergence => self
                .iter()
                .map(|process| process.downtime.paused_until_ns)
                .min()?,
            _ => return None,
        };
        if until <= now_ns {
            return None;
        }

        // Updates must stay in order even if the wait was extended, so a new one queues behind those already
        // waiting.
        if let Event::Storage { node, request, .. } = event
            && matches!(request.op, StorageOp::Apply { .. })
        {
            let resume_ns = &mut self[*node].updates_resume_ns;
            if *resume_ns <= now_ns {
                *resume_ns = until;
            }
            return Some((*resume_ns).min(until));
        }
        Some(until)
    }

    /// Schedules a timer event for the node's next timeout, unless an earlier one is already scheduled.
    pub(crate) fn schedule_timer(&mut self, queue: &mut EventQueue, node: NodeIndex) {
        let process = &mut self[node];
        let Some(wanted) = process.node.as_ref().and_then(Node::next_timeout) else {
            return;
        };

        // An event is already scheduled for this timeout. It is early enough even if the machine has been
        // suspended since, because that can only delay its timeouts.
        if process.timer_for == Some(wanted) {
            return;
        }
        process.timer_for = Some(wanted);

        let at = process.clock.true_time_of(wanted).max(queue.now());
        if process.timer_at.is_none_or(|scheduled| at < scheduled) {
            process.timer_at = Some(at);
            let start = process.starts;
            queue.schedule_at(at, Event::Timer { node, start });
        }
    }

    /// Returns whether `node` has never run, and all members in its configuration have left and stopped.
    pub(crate) fn lists_only_former_members(&self, node: NodeIndex) -> bool {
        let process = &self[node];
        process.starts == 0
            && process
                .config
                .founders
                .iter()
                .all(|id| self.is_former_member(*id))
    }

    /// Returns whether a node is down, and gone according to the cluster state on any disk.
    fn is_former_member(&self, id: NodeId) -> bool {
        let mut saved = self.iter().filter_map(|process| process.disk.cluster.as_ref());
        self[NodeIndex::from_id(id)].node.is_none() && saved.any(|cluster| cluster.is_gone(id))
    }

    /// Lists the current members in the configuration of `node`, as an operator would.
    pub(crate) fn list_other_members(&mut self, node: NodeIndex) {
        let own = self[node].config.node;
        let saved = self.iter().filter_map(|process| process.disk.cluster.as_ref());
        let Some(latest) = saved.max_by_key(|cluster| cluster.ring.version()) else {
            return;
        };
        let mut listed: Vec<NodeId> = latest.active().filter(|node| *node != own).collect();
        if listed.is_empty() {
            listed.push(own);
        }

        let config = &mut self[node].config;
        if listed != config.founders {
            config.ring = Ring::new(&listed, config.ring.partitions(), 1)
                .expect("the number of partitions is that of the valid first ring");
            config.founders = listed;
        }
    }
}

impl Index<NodeIndex> for Nodes {
    type Output = Process;

    fn index(&self, node: NodeIndex) -> &Process {
        &self.processes[node.position()]
    }
}

impl IndexMut<NodeIndex> for Nodes {
    fn index_mut(&mut self, node: NodeIndex) -> &mut Process {
        &mut self.processes[node.position()]
    }
}
