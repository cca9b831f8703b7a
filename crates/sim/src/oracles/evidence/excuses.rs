//! The facts that can excuse a failed request: what actually happened on the disks, and which messages
//! actually arrived.

use std::ops::Range;

use cartwheel_check::{Internals, Outage, Part};
use cartwheel_core::id::RequestId;
use cartwheel_core::message::Message;
use cartwheel_core::storage::StorageOp;
use cartwheel_core::{Event, Input, Key, Output};

use super::disk_queues::{Access, DiskQueues};
use super::forwards::Forwards;
use super::service::ServiceRecord;
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::util::index::NodeIndex;
use crate::util::lookup::Lookup;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub(crate) struct Excuses {
    pub queues: DiskQueues,
    /// When a node last had as many storage requests in flight as it allows.
    pub store_full_ns: Option<u64>,
    pub forwards: Forwards,
    pub service: ServiceRecord,
    /// For each key, when each [`KeyFact`] last occurred.
    keys: Lookup<Key, Vec<(KeyFact, u64)>>,
    /// When each write was last too large for a disk.
    pub too_large: Lookup<RequestId, u64>,
    nodes: Vec<NodeFacts>,
    /// A single access that the scenario makes longer than this counts as a stall of its disk, which excuses
    /// the requests that need this disk for as long as it lasts. A shorter one only adds to its queue.
    hang_ns: u64,
    disk_faults: Vec<Outage>,
    suspicions: Vec<Outage>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFact {
    /// The node's disk stored a copy of a key it did not have.
    NewCopy(NodeIndex),
    /// A record exceeded the limits of the scenario's disks.
    TooLarge,
    /// A home had a version that a conditional write had not seen, or a write that had seen it.
    Contested,
}

#[derive(Clone, Debug, Default)]
struct NodeFacts {
    peers: Vec<PeerFacts>,
    /// When the node was last seen still recovering lost data.
    recovering_ns: Option<u64>,
    /// The disk's last stall. Back-to-back stalls count as one.
    stall: Option<Range<u64>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct PeerFacts {
    suspected_since_ns: Option<u64>,
}

impl Excuses {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let cluster = &scenario.cluster;
        let nodes = (cluster.nodes + cluster.spares) as usize;
        let node = NodeFacts {
            peers: vec![PeerFacts::default(); nodes],
            ..NodeFacts::default()
        };

        Self {
            queues: DiskQueues::new(scenario),
            hang_ns: cluster.request_timeout.ns() / 6,
            service: ServiceRecord::new(scenario),
            nodes: vec![node; nodes],
            ..Self::default()
        }
    }

    pub fn note(&mut self, now_ns: u64, key: &Key, fact: KeyFact) {
        let facts = self.keys.get_or_default(key.clone());
        facts.retain(|(other, _)| *other != fact);
        facts.push((fact, now_ns));
    }

    pub fn has_happened(&self, since_ns: u64, key: &Key, fact: KeyFact) -> bool {
        self.keys.get(key).is_some_and(|facts| {
            facts
                .iter()
                .any(|(other, at_ns)| *other == fact && *at_ns >= since_ns)
        })
    }

    /// Returns the start of a stall whose backlog the disk may still be processing, or `now_ns` if there is
    /// none.
    pub fn stall_began_ns(&self, now_ns: u64, node: NodeIndex) -> u64 {
        match &self.nodes[node.position()].stall {
            Some(stall) if stall.end.saturating_add(self.hang_ns) >= now_ns => stall.start,
            _ => now_ns,
        }
    }

    /// Returns since when `node` has suspected `peer`, and heard nothing from it.
    pub fn suspected_since_ns(&self, node: NodeIndex, peer: NodeIndex) -> Option<u64> {
        self.nodes[node.position()].peers[peer.position()].suspected_since_ns
    }

    pub fn was_recovering(&self, since_ns: u64, node: NodeIndex) -> bool {
        self.nodes[node.position()].recovering_ns >= Some(since_ns)
    }

    /// Records a fault. `end_ns` is when all faults end at the latest.
    pub fn on_fault(&mut self, now_ns: u64, fault: &Fault, end_ns: u64) {
        let lasts_ns = fault.lasts_ns().unwrap_or(0);
        let until_ns = now_ns.saturating_add(lasts_ns).min(end_ns).max(now_ns);

        match fault.kind {
            FaultKind::DiskStall { .. } => {
                self.on_stall(NodeIndex::from_number(fault.target()), now_ns, until_ns);
            }
            FaultKind::DiskFull => {
                self.on_disk_fault(NodeIndex::from_number(fault.target()), now_ns, until_ns);
            }
            _ => {}
        }
        self.on_disturbance(now_ns, until_ns);
    }

    /// Records that `op` takes `takes_ns`, after `queued_ns` in the queue. `op` is `None` for a sync.
    pub fn on_disk_work(
        &mut self,
        now_ns: u64,
        node: NodeIndex,
        op: Option<&StorageOp>,
        queued_ns: u64,
        takes_ns: u64,
    ) {
        let access = match op {
            Some(StorageOp::Read { .. }) => Some(Access::Read),
            Some(StorageOp::Apply { .. }) => Some(Access::Update),
            None | Some(StorageOp::SaveCluster { .. }) => None,
            // Scans are the cluster's own choice, so they excuse nothing.
            Some(_) => return,
        };

        if takes_ns > self.hang_ns {
            self.on_stall(node, now_ns, now_ns + queued_ns + takes_ns);
        } else {
            self.queues.on_work(now_ns, node, access, takes_ns);
        }
    }

    fn on_stall(&mut self, node: NodeIndex, now_ns: u64, until_ns: u64) {
        let began_ns = self.stall_began_ns(now_ns, node);
        let stall = &mut self.nodes[node.position()].stall;
        let ends_ns = stall
            .as_ref()
            .map_or(until_ns, |previous| previous.end.max(until_ns));
        *stall = Some(began_ns..ends_ns);

        self.disk_faults.push(Outage {
            part: Part::Node(node.number()),
            period: now_ns..=until_ns,
            is_total: true,
        });
        self.on_disturbance(now_ns, until_ns);
    }

    pub fn on_disk_fault(&mut self, node: NodeIndex, from_ns: u64, until_ns: u64) {
        self.disk_faults.push(Outage {
            part: Part::Node(node.number()),
            period: from_ns..=until_ns,
            is_total: false,
        });
        self.on_disturbance(from_ns, until_ns);
    }

    fn on_disturbance(&mut self, now_ns: u64, until_ns: u64) {
        self.queues.on_fault(now_ns, until_ns);
        self.service.on_fault(now_ns, until_ns);
    }

    /// Extends a fault until its node is serving again and the data movement it caused has finished.
    pub fn inspect(&mut self, snapshot: &ClusterSnapshot<'_>) {
        let now_ns = snapshot.at_ns;
        let is_disturbed = snapshot.remaining().any(|process| {
            let moves_data = process
                .status()
                .is_some_and(|status| status.recovering() > 0 || status.cluster().ring.phase().is_some());
            moves_data || process.up_since(now_ns).is_none() || !process.takes_part(now_ns)
        });
        if is_disturbed && self.service.has_had_fault() {
            self.on_disturbance(now_ns, now_ns);
        }
    }

    pub fn on_stop(&mut self, now_ns: u64, node: NodeIndex) {
        self.queues.on_stop(now_ns, node);
        for peer in NodeIndex::all(self.nodes.len()) {
            self.end_suspicion(now_ns, node, peer);
        }
    }

    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, input: &Input) {
        let now_ns = snapshot.at_ns;
        let Some(status) = snapshot.status(node.id()) else {
            return;
        };
        if status.recovering() > 0 {
            self.nodes[node.position()].recovering_ns = Some(now_ns);
        }

        let Input::Peer { from, message } = input else {
            return;
        };
        let from = NodeIndex::from_id(*from);

        // Link events come from the node's own link layer, although they carry the peer's ID.
        if !matches!(message, Message::Link(_)) {
            self.end_suspicion(now_ns, node, from);
        }
    }

    pub fn on_output(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, output: &Output) {
        let now_ns = snapshot.at_ns;
        let in_flight_max = snapshot.process(node.id()).config.storage_inflight_max as usize;
        if snapshot
            .status(node.id())
            .is_some_and(|status| status.storage_in_flight() >= in_flight_max)
        {
            self.store_full_ns = Some(now_ns);
        }

        match output {
            Output::Storage(request) => self.queues.on_submitted(now_ns, node, request.ticket),
            Output::Send {
                to,
                message: Message::Forward(message),
            } => self
                .forwards
                .on_sent(now_ns, (node, NodeIndex::from_id(*to)), message),
            Output::Event(Event::Suspected { node: peer }) => {
                self.peer(node, NodeIndex::from_id(*peer))
                    .suspected_since_ns
                    .get_or_insert(now_ns);
            }
            Output::Event(Event::Alive { node: peer }) => {
                self.end_suspicion(now_ns, node, NodeIndex::from_id(*peer));
            }
            _ => {}
        }
    }

    fn peer(&mut self, node: NodeIndex, peer: NodeIndex) -> &mut PeerFacts {
        &mut self.nodes[node.position()].peers[peer.position()]
    }

    fn end_suspicion(&mut self, now_ns: u64, node: NodeIndex, peer: NodeIndex) {
        if let Some(since_ns) = self.peer(node, peer).suspected_since_ns.take() {
            self.suspicions.push(suspicion(node, peer, since_ns, now_ns));
        }
    }

    /// Returns the facts that the checkers need, treating ongoing periods as ending at `now_ns`.
    pub fn internals(&self, now_ns: u64) -> Internals {
        let mut internals = Internals::default();
        internals.disk_faults = self.disk_faults.clone();
        internals.suspicions = self.suspicions.clone();

        for (node, facts) in NodeIndex::all(self.nodes.len()).zip(&self.nodes) {
            for (peer, peer_facts) in NodeIndex::all(self.nodes.len()).zip(&facts.peers) {
                if let Some(since_ns) = peer_facts.suspected_since_ns {
                    internals.suspicions.push(suspicion(node, peer, since_ns, now_ns));
                }
            }
        }

        self.queues.add_to(now_ns, &mut internals);
        internals
    }

    pub fn forget_before(&mut self, at_ns: u64) {
        for outages in [&mut self.disk_faults, &mut self.suspicions] {
            outages.retain(|outage| *outage.period.end() >= at_ns);
        }
        self.keys
            .retain(|_, facts| facts.last().is_some_and(|(_, ns)| *ns >= at_ns));
        self.too_large.retain(|_, ns| *ns >= at_ns);
        self.forwards.forget_before(at_ns);
        self.queues.forget_before(at_ns);
    }
}

fn suspicion(node: NodeIndex, peer: NodeIndex, from_ns: u64, until_ns: u64) -> Outage {
    Outage {
        part: Part::Link(node.number(), peer.number()),
        period: from_ns..=until_ns,
        is_total: false,
    }
}
