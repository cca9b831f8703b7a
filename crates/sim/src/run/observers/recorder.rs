//! The recorder of a run. It consumes no random numbers and schedules no events, so it does not affect the
//! run.
//!
//! A message has a *number*, which identifies it throughout the run, and an *index* in
//! [`Recording::messages`]. The index changes whenever a part of the recording is handed to the observers, so
//! the links refer to their messages by number.

mod clients;
mod close_ups;
mod disks;
pub(super) mod parts;

use std::collections::{BTreeMap, VecDeque};

use cartwheel_core::id::CallId;
use cartwheel_core::message::Message;
use cartwheel_core::replica::UpdateError;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Change, Input, Key, Output, Update};

use self::clients::Call;
use self::close_ups::{CloseUpRecorder, is_small};
use self::disks::KnownCopies;
use crate::report::Traffic;
use crate::scenario::KindSpec;
use crate::scenario::faults::Fault;
use crate::scenario::file::ScenarioFile;
use crate::trace::describe::{self, Operations};
use crate::trace::fields::{self, Field};
use crate::trace::record_change::{Occasion, RecordChange};
use crate::trace::recording::{
    Detail, Downtime, FaultTrace, Lane, MessageOutcome, MessageTrace, Recording, Sample, Settings, Step,
    StepKind, StoredCounts,
};
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::network::message_role::message_size;

const SAMPLE_INTERVAL_NS: u64 = 50_000_000;

#[derive(Debug, Default)]
pub(crate) struct Recorder {
    recording: Recording,
    /// The indexes of the messages in flight between nodes, in order, by sender, receiver and arrival time.
    in_flight: BTreeMap<(NodeIndex, NodeIndex, u64), VecDeque<usize>>,
    /// The indexes of the messages that are on a link, keyed by message number.
    on_links: BTreeMap<usize, usize>,
    calls: BTreeMap<CallId, Call>,
    /// The index of each request in [`Recording::requests`], by its ID.
    requests: BTreeMap<u128, usize>,
    ops: Operations,
    sampled_ns: Option<u64>,
    /// The number that the next message gets. A duplicate shares its original's, but still uses one up.
    next_message_number: usize,
    copies: KnownCopies,
    /// `None` once the recording is too large for close-ups, or split into parts.
    close_ups: Option<CloseUpRecorder>,
    /// Whether a fault is being injected, so that changes to the disks are its doing. Set by
    /// [`Self::record_fault`], and cleared by [`Self::record_effects`].
    is_in_fault: bool,
}

impl Recorder {
    pub fn new(scenario: &ScenarioFile, nodes: u32, clients: u32, (ring, n): (Ring, u8)) -> Self {
        let buckets = (0..scenario.workload.buckets)
            .map(|number| scenario.workload.kind.bucket(number))
            .collect();
        let slow_disks = scenario.disk.slow.clone().unwrap_or_default();
        let has_device = scenario.disk.device.is_some();
        let settings = Some(Box::new(Settings {
            cluster: scenario.cluster.clone(),
            slow_disks,
            has_device,
            has_connections: scenario.has_connections(),
            buckets,
        }));

        let recording = Recording {
            nodes,
            clients,
            rings: vec![(0, ring)],
            n,
            settings,
            ..Recording::default()
        };
        let has_carts = matches!(scenario.workload.kind, KindSpec::Cart { .. });
        Self {
            recording,
            close_ups: Some(CloseUpRecorder::new(has_carts)),
            ..Self::default()
        }
    }

    pub fn finish(mut self, at_ns: u64) -> Recording {
        self.recording.end_ns = at_ns;
        self.recording.close_ups = self.close_ups.map(CloseUpRecorder::finish);
        let faults_end_ns = self.recording.peace_ns.unwrap_or(at_ns);
        for fault in &mut self.recording.faults {
            fault.until_ns = fault.until_ns.min(faults_end_ns).max(fault.at_ns);
        }
        self.recording
    }

    fn step(&mut self, at_ns: u64, lane: Lane, what: StepKind) -> &mut Step {
        self.recording.steps.push_mut(Step::new(at_ns, lane, what))
    }

    fn message_step(&mut self, at_ns: u64, lane: Lane, what: StepKind, index: usize) -> &mut Step {
        let message = &self.recording.messages[index];
        let is_copy = message.copy_of.is_some() && what != StepKind::Send;
        let text = if is_copy {
            format!("{} (a second copy)", message.text)
        } else {
            String::new()
        };
        self.recording.steps.push_mut(Step {
            text,
            ..message.step(index, at_ns, lane, what)
        })
    }

    /// Records a sent message. `arrivals` has one time per copy: none if it is lost, two if it is duplicated.
    pub fn record_send(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        from: NodeIndex,
        to: NodeIndex,
        traffic: Traffic,
        message: &Message,
        arrivals: [Option<u64>; 2],
    ) {
        let [first, second] = arrivals;
        let original = self.recording.messages.len();
        let mut trace = self.trace(snapshot, from, to, traffic, message);
        trace.outcome = outcome_of(first);
        if second.is_some() {
            let copy = MessageTrace {
                outcome: outcome_of(second),
                copy_of: Some(original),
                ..trace.clone()
            };
            self.add_messages([trace, copy]);
        } else {
            self.add_messages([trace]);
        }

        for (index, due) in (original..).zip(arrivals) {
            if let Some(due) = due {
                self.expect_arrival(due, from, to, index);
            }
        }

        let holdup = snapshot.network.last_holdup;
        let step = self.message_step(snapshot.at_ns, Lane::Node(from.index()), StepKind::Send, original);
        step.detail = (holdup.late_ns > 0 || holdup.queued_ns > 0).then(|| Box::new(Detail::Holdup(holdup)));
    }

    /// Records a message queued on a link, and returns its number. The links' own reports are not recorded.
    pub fn record_queued(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        (from, to): (NodeIndex, NodeIndex),
        traffic: Traffic,
        message: &Message,
    ) -> Option<usize> {
        if let Message::Link(_) = message {
            return None;
        }

        let trace = self.trace(snapshot, from, to, traffic, message);
        let index = self.recording.messages.len();
        let number = self.next_message_number;
        self.on_links.insert(number, index);
        self.add_messages([MessageTrace {
            outcome: MessageOutcome::UnderWay(None),
            ..trace
        }]);
        self.message_step(snapshot.at_ns, Lane::Node(from.index()), StepKind::Send, index);
        Some(number)
    }

    /// Records that a message leaves its link. It is lost if `due` is `None`.
    pub fn record_end_of_link(
        &mut self,
        number: Option<usize>,
        (from, to): (NodeIndex, NodeIndex),
        due: Option<u64>,
    ) {
        let Some(number) = number else { return };
        let Some(index) = self.on_links.remove(&number) else {
            return;
        };

        self.recording.messages[index].outcome = outcome_of(due);
        if let Some(due) = due {
            self.expect_arrival(due, from, to, index);
        }
    }

    /// Describes the message that is added next.
    fn trace(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        from: NodeIndex,
        to: NodeIndex,
        traffic: Traffic,
        message: &Message,
    ) -> MessageTrace {
        if let Some(close_ups) = &mut self.close_ups {
            close_ups.record_message(self.recording.messages.len(), message);
        }

        let mut trace = self
            .ops
            .trace(message, snapshot.truth, from.index(), to.index(), snapshot.at_ns);
        trace
            .fields
            .extend([Field::Purpose(traffic), Field::Bytes(message_size(message))]);
        trace
    }

    /// Adds the copies of one message, which share a number.
    fn add_messages(&mut self, copies: impl IntoIterator<Item = MessageTrace>) {
        let number = self.next_message_number;
        for message in copies {
            self.recording.messages.push(message);
            self.recording.message_numbers.push(number);
            self.next_message_number += 1;
        }
    }

    /// Records an input, which the node misses if it is down.
    pub fn record_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, input: &Input) {
        self.sample(snapshot);

        if !is_small(&self.recording) {
            self.close_ups = None;
        }
        if let Some(close_ups) = &mut self.close_ups {
            let peer = match input {
                Input::Peer { from, .. } => Some(*from),
                _ => None,
            };
            close_ups.record_input(snapshot, node, peer);
        }

        let at = snapshot.at_ns;
        let lane = Lane::Node(node.index());
        let is_up = snapshot.processes[node.position()].node.is_some();

        match input {
            Input::Peer {
                message: Message::Link(_),
                ..
            } => {}
            Input::Peer { from, .. } => self.record_arrival(at, NodeIndex::from_id(*from), node, is_up),
            Input::Client(request) => self.record_request_arrival(snapshot, node, request),
            _ if is_up => {
                let (what, text) = describe::input(input);
                let step = self.step(at, lane, what);
                step.text = text;
                step.fields = fields::input(input);
            }
            _ => {}
        }
    }

    /// Records that an arriving message must wait, because its receiver is paused until `until`.
    pub fn record_delay(&mut self, at: u64, from: NodeIndex, to: NodeIndex, until: u64) {
        if let Some(index) = self.take_arrived(at, from, to) {
            self.recording.messages[index].outcome = MessageOutcome::UnderWay(Some(until));
            self.expect_arrival(until, from, to, index);
        }
    }

    fn expect_arrival(&mut self, at: u64, from: NodeIndex, to: NodeIndex, index: usize) {
        self.in_flight.entry((from, to, at)).or_default().push_back(index);
    }

    /// Removes the next message that arrives at `at`, and returns its index.
    fn take_arrived(&mut self, at: u64, from: NodeIndex, to: NodeIndex) -> Option<usize> {
        let due = (from, to, at);
        let waiting = self.in_flight.get_mut(&due)?;
        let index = waiting.pop_front();
        if waiting.is_empty() {
            self.in_flight.remove(&due);
        }
        index
    }

    fn record_arrival(&mut self, at: u64, from: NodeIndex, to: NodeIndex, is_up: bool) {
        let Some(index) = self.take_arrived(at, from, to) else {
            return;
        };
        let (outcome, what) = if is_up {
            (MessageOutcome::Heard(at), StepKind::Receive)
        } else {
            (MessageOutcome::Unheard(at), StepKind::Unheard)
        };
        self.recording.messages[index].outcome = outcome;
        self.message_step(at, Lane::Node(to.index()), what, index);
    }

    /// Records an output, except for messages to peers, which [`Self::record_send`] handles.
    pub fn record_output(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, output: &Output) {
        if let Output::Reply(reply) = output {
            self.record_response_sent(snapshot, node, reply.call, &reply.result);
        } else if let Some((what, keys, text)) = describe::output(output) {
            let step = self.step(snapshot.at_ns, Lane::Node(node.index()), what);
            step.keys = keys;
            step.text = text;
            step.fields = fields::output(output);
        }
    }

    /// Records an update that the node's disk has just applied or refused.
    pub fn record_update(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        before: &Siblings,
        update: &Update,
        result: &Result<Change, UpdateError>,
    ) {
        let id = node.id();
        let disk = snapshot.disk(id);
        let change = result.as_ref().ok().map(|change| RecordChange {
            hints: disk
                .record(key)
                .iter()
                .flat_map(|record| record.hints.iter().copied())
                .collect(),
            homes: snapshot.read_homes(id, key).to_vec(),
            ..RecordChange::new(update, [before, disk.read(key)], change, snapshot.truth)
        });

        self.copies
            .entry(node)
            .or_default()
            .insert(key.clone(), disk.read(key).clone());

        let text = describe::update(update, result, snapshot.truth);
        let siblings = disk.read(key).versions().len() as u32;
        let hints = disk.hints() as u32;
        let step = self.step(snapshot.at_ns, Lane::Node(node.index()), StepKind::Store);
        step.keys = vec![key.clone()];
        step.request = update.write().map(|write| write.request);
        step.text = text;
        step.held = Some(StoredCounts { siblings, hints });
        step.fields = fields::update(update, result, snapshot.truth);
        step.detail = change.map(|change| Box::new(Detail::Record(Box::new(change))));
    }

    pub fn record_ring(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let rings = &mut self.recording.rings;
        if let Some(ring) = snapshot.ring(node.id())
            && rings
                .last()
                .is_none_or(|(_, last)| last.version() < ring.version())
        {
            rings.push((snapshot.at_ns, ring.clone()));
        }
    }

    /// Records a fault that is about to be applied. [`Self::record_effects`] must be called afterwards.
    pub fn record_fault(&mut self, snapshot: &ClusterSnapshot<'_>, fault: &Fault) {
        let text = describe::fault(fault);
        let lasts = fault.lasts_ns().unwrap_or(0);
        let at_ns = snapshot.at_ns;
        let nodes = fault.nodes();
        let until_ns = at_ns.saturating_add(lasts);
        self.recording.faults.push(FaultTrace {
            name: fault.clause(),
            text: text.clone(),
            at_ns,
            until_ns,
            nodes,
            cuts: fault.cuts(),
        });

        let step = self.step(snapshot.at_ns, Lane::World, StepKind::Fault);
        step.text = text;
        step.fields = vec![Field::Fault(Box::new(fault.clone()))];
        self.is_in_fault = true;
    }

    pub fn record_end_of_faults(&mut self, snapshot: &ClusterSnapshot<'_>) {
        self.recording.peace_ns = Some(snapshot.at_ns);
        self.step(snapshot.at_ns, Lane::World, StepKind::FaultsEnd).text = "all faults end".into();
    }

    pub fn record_start(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, boot: u64) {
        let at = snapshot.at_ns;
        self.record_disk(snapshot, node, |_| Occasion::Start);
        if let Some(close_ups) = &mut self.close_ups {
            close_ups.record_input(snapshot, node, None);
        }

        let mut downs = self.recording.downs.iter_mut();
        if let Some(down) = downs.rfind(|down| down.node == node.index() && down.until_ns.is_none()) {
            down.until_ns = Some(at);
        }

        let step = self.step(at, Lane::Node(node.index()), StepKind::Up);
        step.text = format!("starts, boot {boot} of its disk");
        step.fields = vec![Field::Boot(boot)];
    }

    pub fn record_stop(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        // A crash, kill or shutdown has already recorded its changes to the disk, in `record_loss`. If the
        // disk still differs, the node has wiped it to start over.
        self.record_disk(snapshot, node, |_| Occasion::StartOver);
        self.recording.downs.push(Downtime {
            node: node.index(),
            from_ns: snapshot.at_ns,
            until_ns: None,
        });
        let step = self.step(snapshot.at_ns, Lane::Node(node.index()), StepKind::Down);
        step.text = "is down".into();
    }

    fn sample(&mut self, snapshot: &ClusterSnapshot<'_>) {
        let at_ns = snapshot.at_ns;
        if let Some(last_ns) = self.sampled_ns
            && at_ns < last_ns + SAMPLE_INTERVAL_NS
        {
            return;
        }
        self.sampled_ns = Some(at_ns);

        let disks = snapshot.processes.iter().map(|process| &process.disk);
        let states = disks
            .clone()
            .flat_map(|disk| disk.keys().map(|key| disk.read(key)));
        let siblings_max = states
            .map(|state| state.versions().len() as u32)
            .max()
            .unwrap_or(0);
        let hints = disks.map(|disk| disk.hints() as u32).collect();

        self.recording.samples.push(Sample {
            at_ns,
            hints,
            siblings_max,
        });
    }
}

fn outcome_of(due_ns: Option<u64>) -> MessageOutcome {
    match due_ns {
        Some(_) => MessageOutcome::UnderWay(due_ns),
        None => MessageOutcome::Lost,
    }
}
