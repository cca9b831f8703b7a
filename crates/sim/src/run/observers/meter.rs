//! The [measurements](Measurements) of a run. The meter consumes no random numbers and schedules no events.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::ring::{Phase, RingVersion};
use cartwheel_core::{Answer, Event as CoreEvent, Input, Output, Purpose};

use super::features::Features;
use super::states::States;
use crate::oracles::Oracle;
use crate::report::operations::Staleness;
use crate::report::timeline::Timeline;
use crate::report::{Measurements, NodeLoad, Report, Traffic};
use crate::scenario::counter::Counter;
use crate::scenario::file::ScenarioFile;
use crate::trace::TraceDigest;
use crate::util::index::NodeIndex;
use crate::workload::{Clients, FinishedRequest, OperationKind};
use crate::world::network::message_role::{Role, classify};
use crate::world::network::{Network, PendingRequests};
use crate::world::nodes::Nodes;
use crate::world::nodes::process::Process;

#[derive(Default)]
pub(crate) struct Meter {
    pub data_type_journal_bytes: Option<u64>,
    pub features: Features,
    pub states: States,
    digest: TraceDigest,
    counters: BTreeMap<Counter, u64>,
    siblings_max: u32,
    pub timeline: Timeline,
    pub parts_of_faults: BTreeMap<String, u64>,
    /// The latest ring of any node.
    ring: RingVersion,
    ring_change_began_ns: Option<u64>,
    ring_change_ns: Mean,
    bytes_received: u64,
    bytes: [u64; Traffic::ALL.len()],
    /// The replica requests that no client caused.
    background_requests: PendingRequests<Traffic>,
    unanswered_reads: PendingRequests<()>,
    undetected: BTreeMap<NodeIndex, UndetectedStop>,
    detect_first_ns: Mean,
    detect_all_ns: Mean,
    /// The time of the first property change that has not reached every member yet.
    /// When an operator asked for the change that is spreading, and a state that has it.
    spreading: Option<(u64, Cluster)>,
    spread_ns: Mean,
    pub converged_ns: Option<u64>,
    pub false_suspicions: u64,
    pub displaced_writes: u64,
    pub undone_writes: u64,
    clock_entries: Mean,
    clock_entries_max: u64,
}

/// The stop of a node that not every member suspects yet.
struct UndetectedStop {
    since_ns: u64,
    /// When a pause ends. A node that is down has its entry until it starts.
    until_ns: u64,
    /// Whether any member suspects the node.
    is_noticed: bool,
}

#[derive(Debug, Default)]
struct Mean {
    sum: u64,
    count: u64,
}

impl Mean {
    fn add(&mut self, value: u64) {
        self.sum += value;
        self.count += 1;
    }

    fn us(&self) -> Option<u64> {
        self.sum.checked_div(self.count).map(|ns| ns / 1_000)
    }
}

impl Meter {
    pub fn count_of(&self, counter: Counter) -> u64 {
        self.counters.get(&counter).copied().unwrap_or(0)
    }

    /// Returns the counters and the traffic so far, by the names of their columns in a sweep.
    pub fn named_counts(&self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::from([
            ("bytes_received".into(), self.bytes_received),
            ("false_suspicions".into(), self.false_suspicions),
        ]);
        for counter in Counter::ALL {
            counts.insert(counter.name(), self.count_of(*counter));
        }
        for (traffic, bytes) in Traffic::ALL.iter().zip(self.bytes) {
            counts.insert(format!("bytes_{}", traffic.name()), bytes);
        }
        counts
    }

    /// Returns the total of the events that bring a cluster closer to convergence.
    pub fn repairs(&self) -> u64 {
        let counters = [
            Counter::HintsDelivered,
            Counter::AntiEntropyRepairs,
            Counter::ReadRepairs,
            Counter::TombstonesReaped,
            Counter::RecordsHandedOver,
            Counter::PartitionsReceived,
            Counter::PartitionsRecovered,
            Counter::RingChanges,
        ];
        counters.into_iter().map(|counter| self.count_of(counter)).sum()
    }

    fn on_get(&mut self, answer: &Answer) {
        let entries = answer.context().0.entries().len() as u64;
        // Nodes report only the gets that find several versions.
        self.siblings_max = self.siblings_max.max(u32::from(!answer.siblings.is_empty()));
        self.clock_entries.add(entries);
        self.clock_entries_max = self.clock_entries_max.max(entries);
    }

    /// Notes that `node` is down or paused. If it was already, its outage only gets longer.
    pub fn on_stop(&mut self, now_ns: u64, until_ns: u64, node: NodeIndex) {
        let stop = match self.undetected.remove(&node) {
            Some(stop) if stop.until_ns >= now_ns => UndetectedStop { until_ns, ..stop },
            _ => UndetectedStop {
                since_ns: now_ns,
                until_ns,
                is_noticed: false,
            },
        };
        self.undetected.insert(node, stop);
    }

    pub fn on_start(&mut self, node: NodeIndex) {
        self.undetected.remove(&node);
    }

    /// Measures how long the first member and the last one take to suspect a stopped node.
    pub fn on_suspicion(&mut self, now_ns: u64, suspect: NodeId, nodes: &Nodes) {
        let node = NodeIndex::from_id(suspect);
        let Some(stop) = self
            .undetected
            .get_mut(&node)
            .filter(|stop| stop.until_ns >= now_ns)
        else {
            return;
        };

        if !stop.is_noticed {
            stop.is_noticed = true;
            self.detect_first_ns.add(now_ns - stop.since_ns);
        }

        let mut members = nodes
            .iter()
            .filter(|process| process.downtime.paused_until_ns <= now_ns)
            .filter_map(Process::status)
            .filter(|status| status.serves());
        if members.all(|status| status.suspected().contains(&suspect)) {
            self.detect_all_ns.add(now_ns - stop.since_ns);
            self.undetected.remove(&node);
        }
    }

    pub fn count(&mut self, counter: Counter) {
        *self.counters.entry(counter).or_default() += 1;
    }

    /// Adds the totals that other components have counted.
    pub fn set_counts(&mut self, counts: impl IntoIterator<Item = (Counter, u64)>) {
        self.counters.extend(counts);
    }

    #[inline(always)]
    pub fn on_input(&mut self, now_ns: u64, node: NodeIndex, input: &Input) {
        let bytes = self.digest.push(now_ns, node.index(), input);
        if let Input::Peer { .. } = input {
            self.bytes_received += bytes;
        }
    }

    pub fn on_output(&mut self, now_ns: u64, node: NodeIndex, output: &Output) {
        // Any other output that matters comes back as an input.
        if let Output::Reply(_) | Output::Listing(_) | Output::AdminReply(_) = output {
            self.digest.push(now_ns, node.index(), output);
        }
    }

    pub fn bytes_received(&self) -> u64 {
        self.bytes_received
    }

    /// Attributes a delivered message's bytes to `traffic`. Only the digest computes the size of a message,
    /// so the caller passes the total from before the delivery. A message that has arrived as a delta counts
    /// with `delta_bytes` instead.
    pub fn on_delivery(
        &mut self,
        is_measured: bool,
        traffic: Traffic,
        bytes_before: u64,
        delta_bytes: Option<NonZeroU32>,
    ) {
        let bytes = match delta_bytes {
            _ if !is_measured => 0,
            Some(bytes) => bytes.get().into(),
            None => self.bytes_received - bytes_before,
        };
        self.bytes_received = bytes_before + bytes;
        self.bytes[traffic as usize] += bytes;
    }

    /// Starts to time a change that `node` has made, unless an earlier one is still spreading.
    pub fn on_change(&mut self, asked_ns: u64, node: NodeIndex, nodes: &Nodes) {
        if self.spreading.is_none() {
            self.spreading = nodes[node]
                .status()
                .map(|status| (asked_ns, status.cluster().clone()));
        }
    }

    /// Measures a finished request. Returns its staleness if it is a get of a plain value.
    pub fn measure_request(
        &mut self,
        clients: &mut Clients,
        oracle: &Oracle,
        request: &FinishedRequest,
    ) -> Option<Staleness> {
        if request.kind != OperationKind::Get {
            return None;
        }
        self.on_get(request.answer.as_ref()?);

        let returned = clients.plain_read(request)?;
        let key = clients.key(request.key);
        let shown = oracle
            .evidence
            .reaped_tombstones
            .shown_by(clients.truth(), key, returned);
        let keeps_one_value = oracle.findings.one_value.contains(key);
        Some(clients.measure_get(request, returned, shown, keeps_one_value))
    }

    /// Measures a ring change, from the first ring with a phase to the first one without.
    fn on_ring_changed(&mut self, now_ns: u64, version: RingVersion, phase: Option<Phase>) {
        if version <= self.ring {
            return;
        }
        self.ring = version;

        if phase.is_some() {
            self.ring_change_began_ns.get_or_insert(now_ns);
        } else if let Some(began_ns) = self.ring_change_began_ns.take() {
            self.ring_change_ns.add(now_ns - began_ns);
        }
    }

    pub fn count_event(&mut self, now_ns: u64, event: &CoreEvent) {
        if let CoreEvent::HintDelivered { .. } | CoreEvent::AntiEntropyRepair { .. } = event {
            self.timeline.record_background(now_ns);
        }
        if let CoreEvent::RingChanged { version, phase } = *event {
            self.on_ring_changed(now_ns, version, phase);
        }

        let counter = match event {
            CoreEvent::HintStored { .. } => Counter::HintsStored,
            CoreEvent::HintRefused { .. } => Counter::HintsRefused,
            CoreEvent::SiblingRefused { .. } => Counter::SiblingsRefused,
            CoreEvent::HintDelivered { .. } => Counter::HintsDelivered,
            CoreEvent::SloppyWrite { .. } => Counter::SloppyWrites,
            CoreEvent::ReadRepair { .. } => Counter::ReadRepairs,
            CoreEvent::AntiEntropyRepair { .. } => Counter::AntiEntropyRepairs,
            CoreEvent::SiblingsRead { count, .. } => {
                self.siblings_max = self.siblings_max.max(*count);
                Counter::SiblingReads
            }
            CoreEvent::Suspected { .. } => Counter::Suspicions,
            CoreEvent::Forwarded { .. } => Counter::Forwards,
            CoreEvent::RequestRepeated { .. } => Counter::RequestsRepeated,
            CoreEvent::HintRedirected { .. } => Counter::HintsRedirected,
            CoreEvent::RingChanged { .. } => Counter::RingChanges,
            CoreEvent::RingSuperseded { .. } => Counter::RingsSuperseded,
            CoreEvent::PartitionReceived { .. } => Counter::PartitionsReceived,
            CoreEvent::PartitionRecovered { .. } => Counter::PartitionsRecovered,
            CoreEvent::HandedOver { .. } => Counter::RecordsHandedOver,
            CoreEvent::Reaped { .. } => Counter::TombstonesReaped,
            CoreEvent::BackgroundThrottled { .. } => Counter::BackgroundThrottles,
            CoreEvent::RecordDamaged { .. } => Counter::RecordsDamaged,
            CoreEvent::OldCopy { .. } => Counter::Amnesias,
            CoreEvent::OldDataKept => Counter::OldDataKept,
            CoreEvent::RecordMended { .. } => Counter::RecordsMended,
            _ => return,
        };
        self.count(counter);
    }

    /// Counts the replica reads and replies that have a counter.
    pub fn on_sent(&mut self, now_ns: u64, (from, to): (NodeIndex, NodeIndex), message: &ReplicaMessage) {
        match *message {
            ReplicaMessage::Read { op, .. } | ReplicaMessage::ReadDigest { op, .. } => {
                if self.unanswered_reads.get((from, to), op).is_some() {
                    self.count(Counter::ReadsResent);
                }
                self.unanswered_reads.add(now_ns, (from, to), op, ());
            }
            ReplicaMessage::ReadReply { op, .. } => _ = self.unanswered_reads.remove((to, from), op),
            ReplicaMessage::DigestReply { op, .. } => {
                self.unanswered_reads.remove((to, from), op);
                self.count(Counter::DigestReplies);
            }
            _ => {}
        }
    }

    /// Classifies a `message` that `from` has just sent.
    #[inline(always)]
    pub fn traffic_of(
        &mut self,
        now_ns: u64,
        nodes: &Nodes,
        from: NodeIndex,
        to: NodeIndex,
        message: &Message,
    ) -> Traffic {
        let usual = match message {
            Message::Replica(ReplicaMessage::ReadReply { .. } | ReplicaMessage::DigestReply { .. }) => {
                Traffic::Gets
            }
            Message::Replica(_) => Traffic::Puts,
            Message::Forward(_) | Message::Report(_) | Message::Dots(_) => return Traffic::Puts,
            Message::Liveness(_) | Message::Swim(_) | Message::Link(_) => return Traffic::FailureDetection,
            Message::AntiEntropy(_) => return Traffic::MerkleTrees,
            Message::Membership(_) => return Traffic::Gossip,
            Message::Reap(_) => return Traffic::Reaping,
            Message::Listing(_) => return Traffic::Listings,
        };

        // Background work uses the same replica messages as clients do. Only the sender of a request knows
        // its purpose, so that is remembered for the replies.
        let requests = &mut self.background_requests;
        let op = match classify(message).1 {
            Role::Request(op, _) => op,
            Role::PartialReply(op) | Role::FinalReply(op) => {
                return requests.get((to, from), op).unwrap_or(usual);
            }
            Role::OneWay => return usual,
        };

        let traffic = match nodes[from].status().map(|status| status.purpose_of(op)) {
            Some(Purpose::Get) => return Traffic::Gets,
            Some(Purpose::ReadRepair) => Traffic::ReadRepair,
            Some(Purpose::HintDelivery) => Traffic::Hints,
            Some(Purpose::AntiEntropy) => Traffic::AntiEntropy,
            Some(Purpose::Handoff) => Traffic::Handoff,
            _ => return Traffic::Puts,
        };
        requests.add(now_ns, (from, to), op, traffic);
        traffic
    }

    /// Checks whether the change has reached all members. Call this after a node has handled gossip.
    pub fn measure_spread(&mut self, now_ns: u64, nodes: &Nodes) {
        let has_spread = |(_, changed): &mut (u64, Cluster)| {
            let mut members = nodes.remaining().filter_map(|process| process.status());
            members.all(|status| {
                let cluster = status.cluster();
                cluster.ring.version() >= changed.ring.version() && cluster.has_settings_of(changed)
            })
        };
        if let Some((asked_ns, _)) = self.spreading.take_if(has_spread) {
            self.spread_ns.add(now_ns - asked_ns);
        }
    }

    pub fn measurements(
        &self,
        scenario: &ScenarioFile,
        nodes: &Nodes,
        network: &Network,
        clients: &Clients,
    ) -> Measurements {
        let load = |(process, node): (&Process, NodeIndex)| NodeLoad {
            node: node.to_string(),
            zone: network.sites.zone_of_node(node).map(str::to_owned),
            is_member: !process.is_gone(),
            copies: if process.exists {
                process.disk.keys().count() as u64
            } else {
                0
            },
            client_requests: process.client_requests,
            disk_requests: process.disk_requests,
        };

        let started = nodes.indexed().filter(|(process, _)| process.starts > 0);
        let entries = &self.clock_entries;
        Measurements {
            pairs: self.features.pairs.clone(),
            states: self.states.reached.clone(),
            bytes: Traffic::ALL.iter().copied().zip(self.bytes).collect(),
            data_type_journal_bytes: self.data_type_journal_bytes,
            converge_us: self.converged_ns.map(|ns| (ns - scenario.duration.ns()) / 1_000),
            detect_first_us: self.detect_first_ns.us(),
            detect_all_us: self.detect_all_ns.us(),
            spread_us: self.spread_ns.us(),
            ring_change_us: self.ring_change_ns.us(),
            parts_of_faults: self.parts_of_faults.clone(),
            false_suspicions: Some(self.false_suspicions),
            displaced_writes: self.displaced_writes,
            undone_writes: self.undone_writes,
            clock_entries_mean: (entries.count > 0).then(|| entries.sum as f64 / entries.count as f64),
            clock_entries_max: self.clock_entries_max,
            ..clients.measurements()
        }
        .with_nodes(started.map(load).collect())
    }

    pub fn trace_digest(&self) -> String {
        format!("{:032x}", self.digest.value())
    }

    pub fn take_counts(&mut self) -> BTreeMap<Counter, u64> {
        std::mem::take(&mut self.counters)
    }

    /// Returns a report with the meter's fields set, and the others at their defaults.
    pub fn into_report(self, now_ns: u64) -> Report {
        Report {
            trace_digest: self.trace_digest(),
            bytes_received: self.bytes_received,
            siblings_max: self.siblings_max,
            timeline: self.timeline.finish(now_ns),
            ..Report::default()
        }
    }
}
