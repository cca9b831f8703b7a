//! Takes the [measurements](Measurements) of a run. The meter draws no random numbers and schedules no events.

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::{Answer, Purpose};

use super::message_role::{Role, classify};
use super::network::PendingRequests;
use super::{Process, Simulator};
use crate::views::report::{Measurements, NodeLoad, Traffic};

#[derive(Debug, Default)]
pub(super) struct Meter {
    pub bytes: [u64; Traffic::ALL.len()],
    /// The requests to replicas that no client has caused.
    background_requests: PendingRequests<Traffic>,
    /// The stopped nodes that some member does not suspect yet: since when they are down, and whether any member does.
    undetected: BTreeMap<u32, (u64, bool)>,
    detect_first_ns: Mean,
    detect_all_ns: Mean,
    /// The time of the first change of properties that some member does not know yet.
    pub spreading_since_ns: Option<u64>,
    spread_ns: Mean,
    pub converged_ns: Option<u64>,
    clock_entries: Mean,
    clock_entries_max: u64,
}

#[derive(Debug, Default)]
struct Mean {
    sum: u64,
    count: u64,
}

impl Mean {
    fn add(&mut self, value: u64) {
        (self.sum, self.count) = (self.sum + value, self.count + 1);
    }

    fn us(&self) -> Option<u64> {
        self.sum.checked_div(self.count).map(|ns| ns / 1_000)
    }
}

impl Meter {
    pub fn on_get(&mut self, answer: &Answer) {
        let entries = answer.context().0.entries().len() as u64;
        self.clock_entries.add(entries);
        self.clock_entries_max = self.clock_entries_max.max(entries);
    }

    pub fn on_stop(&mut self, now_ns: u64, node: u32) {
        self.undetected.insert(node, (now_ns, false));
    }

    pub fn on_start(&mut self, node: u32) {
        self.undetected.remove(&node);
    }

    pub fn on_suspicion(&mut self, now_ns: u64, suspect: NodeId, processes: &[Process]) {
        let node = suspect.0 as u32 - 1;
        let Some((since_ns, is_noticed)) = self.undetected.get_mut(&node) else { return };
        if !std::mem::replace(is_noticed, true) {
            self.detect_first_ns.add(now_ns - *since_ns);
        }
        let mut members = processes.iter().filter_map(Process::status).filter(|status| status.serves());
        if members.all(|status| status.suspected().contains(&suspect)) {
            self.detect_all_ns.add(now_ns - *since_ns);
            self.undetected.remove(&node);
        }
    }
}

impl Simulator<'_> {
    /// `from` has just sent `message`.
    #[inline(always)]
    pub(super) fn traffic_of(&mut self, (from, to): (u32, u32), message: &Message) -> Traffic {
        let usual = match message {
            Message::Replica(ReplicaMessage::ReadReply { .. } | ReplicaMessage::DigestReply { .. }) => {
                Traffic::Gets
            }
            Message::Replica(_) => Traffic::Puts,
            Message::Forward(_) => return Traffic::Puts,
            Message::Liveness(_) | Message::Swim(_) => return Traffic::FailureDetection,
            Message::AntiEntropy(_) => return Traffic::MerkleTrees,
            Message::Membership(_) => return Traffic::Gossip,
            Message::Reap(_) => return Traffic::Reaping,
            Message::Coverage(_) => return Traffic::Listings,
        };
        let requests = &mut self.meter.background_requests;
        let op = match classify(message).1 {
            Role::Request(op, _) => op,
            Role::PartialReply(op) | Role::FinalReply(op) => {
                return requests.get((to, from), op).unwrap_or(usual);
            }
            Role::OneWay => return usual,
        };
        let traffic = match self.processes[from as usize].status().map(|status| status.purpose_of(op)) {
            Some(Purpose::Get) => return Traffic::Gets,
            Some(Purpose::ReadRepair) => Traffic::ReadRepair,
            Some(Purpose::HintDelivery) => Traffic::Hints,
            Some(Purpose::AntiEntropy) => Traffic::AntiEntropy,
            Some(Purpose::Handoff) => Traffic::Handoff,
            _ => return Traffic::Puts,
        };
        requests.add(self.now, (from, to), op, traffic);
        traffic
    }

    /// A node has handled a message with gossip.
    pub(super) fn measure_spread(&mut self) {
        if let Some(since_ns) = self.meter.spreading_since_ns.filter(|_| self.cluster_states_agree()) {
            self.meter.spread_ns.add(self.now - since_ns);
            self.meter.spreading_since_ns = None;
        }
    }

    pub(super) fn measurements(&self) -> Measurements {
        let meter = &self.meter;
        let load = |(node, process): (usize, &Process)| NodeLoad {
            node: NodeId(node as u64 + 1).to_string(),
            zone: self.network.sites.zone_of_node(node).map(str::to_owned),
            is_member: !process.is_gone(),
            copies: if process.exists { process.disk.keys().count() as u64 } else { 0 },
            client_requests: process.client_requests,
            disk_requests: process.disk_requests,
        };
        let entries = &meter.clock_entries;
        Measurements {
            bytes: Traffic::ALL.iter().copied().zip(meter.bytes).collect(),
            converge_us: meter.converged_ns.map(|ns| (ns - self.scenario.duration.ns()) / 1_000),
            detect_first_us: meter.detect_first_ns.us(),
            detect_all_us: meter.detect_all_ns.us(),
            spread_us: meter.spread_ns.us(),
            clock_entries_mean: (entries.count > 0).then(|| entries.sum as f64 / entries.count as f64),
            clock_entries_max: meter.clock_entries_max,
            nodes: self.processes.iter().enumerate().filter(|(_, it)| it.starts > 0).map(load).collect(),
            ..self.clients.measurements()
        }
    }
}
