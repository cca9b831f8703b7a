//! The recorder of a run. It consumes no random numbers and schedules no events, so it does not affect the
//! run.

mod disks;
pub(super) mod parts;

use std::collections::{BTreeMap, VecDeque};

use cartwheel_core::id::CallId;
use cartwheel_core::internal::{Change, Input, Message, Output, Update};
use cartwheel_core::replica::UpdateError;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Answer, ClientError, ClientRequest, Key};

use self::disks::KnownCopies;
use crate::report::Traffic;
use crate::scenario::faults::Fault;
use crate::scenario::file::Scenario;
use crate::trace::describe::{self, Operations};
use crate::trace::fault_name::fault_name;
use crate::trace::fields::{self, Field, Fields};
use crate::trace::record_change::{Occasion, RecordChange};
use crate::trace::recording::{
    Arrival, Detail, Downtime, FaultTrace, Lane, MessageKind, MessageOutcome, MessageTrace, Recording,
    RequestTrace, Sample, Settings, Step, StepKind, StoredCounts,
};
use crate::util::node_index::NodeIndex;
use crate::world::clock::{Clock, EPOCH_US};
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::network::message_role::message_size;

const SAMPLE_INTERVAL_NS: u64 = 50_000_000;

#[derive(Clone, Copy, Debug)]
struct Call {
    client: u32,
    request_message: usize,
    response_message: Option<usize>,
    /// The index of the request in [`Recording::requests`].
    request: usize,
    is_abandoned: bool,
    is_cut_off: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Recorder {
    recording: Recording,
    /// The messages in flight between nodes, in order, keyed by sender, receiver and arrival time.
    in_flight: BTreeMap<(NodeIndex, NodeIndex, u64), VecDeque<usize>>,
    /// The indexes of the messages that are on a link, keyed by message number.
    on_links: BTreeMap<usize, usize>,
    calls: BTreeMap<CallId, Call>,
    requests: BTreeMap<u128, usize>,
    ops: Operations,
    sampled_ns: Option<u64>,
    /// The number of messages so far, including duplicates.
    messages: usize,
    copies: KnownCopies,
    /// Whether a fault is being injected.
    is_in_fault: bool,
}

impl Recorder {
    pub fn new(scenario: &Scenario, nodes: u32, clients: u32, (ring, n): (Ring, u8)) -> Self {
        let buckets = (0..scenario.workload.buckets)
            .map(|number| scenario.workload.kind.bucket(number))
            .collect();
        let slow_disks = scenario.further.disk.slow.clone().unwrap_or_default();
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
        Self {
            recording,
            ..Self::default()
        }
    }

    pub fn finish(mut self, at_ns: u64) -> Recording {
        self.recording.end_ns = at_ns;
        for fault in &mut self.recording.faults {
            fault.until_ns = fault
                .until_ns
                .min(self.recording.peace_ns.unwrap_or(at_ns))
                .max(fault.at_ns);
        }
        self.recording
    }

    pub fn set_request_due(&mut self, call: CallId, due_ns: u64) {
        let message = self.calls.get(&call).map(|call| call.request_message);
        self.set_due(message, due_ns);
    }

    pub fn set_response_due(&mut self, call: CallId, due_ns: u64) {
        let message = self.calls.get(&call).and_then(|call| call.response_message);
        self.set_due(message, due_ns);
    }

    fn set_due(&mut self, message: Option<usize>, due_ns: u64) {
        let Some(message) = message.and_then(|message| self.recording.messages.get_mut(message)) else {
            return;
        };
        if message.outcome == MessageOutcome::UnderWay(None) {
            message.outcome = MessageOutcome::UnderWay(Some(due_ns));
        }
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
        let trace = self.trace(snapshot, from, to, traffic, message);
        let original = self.recording.messages.len();
        let outcome = |due: Option<u64>| due.map_or(MessageOutcome::Lost, |_| MessageOutcome::UnderWay(due));
        let [first, second] = arrivals;
        let copy = second.map(|_| MessageTrace {
            outcome: outcome(second),
            copy_of: Some(original),
            ..trace.clone()
        });
        self.add_messages(
            [MessageTrace {
                outcome: outcome(first),
                ..trace
            }]
            .into_iter()
            .chain(copy),
        );
        for (index, due) in (original..).zip(arrivals) {
            if let Some(due) = due {
                self.in_flight
                    .entry((from, to, due))
                    .or_default()
                    .push_back(index);
            }
        }
        let holdup = snapshot.network.last_holdup;
        self.message_step(snapshot.at_ns, Lane::Node(from.index()), StepKind::Send, original)
            .detail = (holdup.late_ns > 0 || holdup.queued_ns > 0).then(|| Box::new(Detail::Holdup(holdup)));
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
        let number = self.messages;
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
        let Some(index) = number.and_then(|number| self.on_links.remove(&number)) else {
            return;
        };
        self.recording.messages[index].outcome =
            due.map_or(MessageOutcome::Lost, |_| MessageOutcome::UnderWay(due));
        if let Some(due) = due {
            self.in_flight
                .entry((from, to, due))
                .or_default()
                .push_back(index);
        }
    }

    fn trace(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        from: NodeIndex,
        to: NodeIndex,
        traffic: Traffic,
        message: &Message,
    ) -> MessageTrace {
        let mut trace = self
            .ops
            .trace(message, snapshot.truth, from.index(), to.index(), snapshot.at_ns);
        trace
            .fields
            .extend([Field::Purpose(traffic), Field::Bytes(message_size(message))]);
        trace
    }

    fn add_messages(&mut self, copies: impl IntoIterator<Item = MessageTrace>) {
        let number = self.messages;
        for message in copies {
            self.recording.messages.push(message);
            self.recording.message_numbers.push(number);
            self.messages += 1;
        }
    }

    /// Records an input, which the node misses if it is down.
    pub fn record_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, input: &Input) {
        self.sample(snapshot);
        let at = snapshot.at_ns;
        let lane = Lane::Node(node.index());
        let is_up = snapshot.processes[node.position()].node.is_some();
        match input {
            Input::Peer {
                message: Message::Link(_),
                ..
            } => {}
            Input::Peer { from, .. } => self.record_arrival(at, NodeIndex::from_id(*from), node, is_up),
            Input::Client(request) => {
                if let Some(Call { request_message, .. }) = self.calls.get(&request.call).copied() {
                    self.recording.messages[request_message].outcome = MessageOutcome::Heard(at);
                    self.message_step(at, lane, StepKind::Receive, request_message)
                        .detail = Some(Box::new(Detail::Arrival(arrival(snapshot, node, &request.key))));
                    self.end_abandoned_call(request.call);
                }
            }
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
        if let Some(message) = self.take_arrived(at, from, to) {
            self.recording.messages[message].outcome = MessageOutcome::UnderWay(Some(until));
            self.in_flight
                .entry((from, to, until))
                .or_default()
                .push_back(message);
        }
    }

    /// Removes the next message that arrives at `at`, and returns its index.
    fn take_arrived(&mut self, at: u64, from: NodeIndex, to: NodeIndex) -> Option<usize> {
        let due = (from, to, at);
        let waiting = self.in_flight.get_mut(&due)?;
        let message = waiting.pop_front();
        if waiting.is_empty() {
            self.in_flight.remove(&due);
        }
        message
    }

    fn record_arrival(&mut self, at: u64, from: NodeIndex, to: NodeIndex, is_up: bool) {
        let Some(message) = self.take_arrived(at, from, to) else {
            return;
        };
        let (outcome, what) = if is_up {
            (MessageOutcome::Heard(at), StepKind::Receive)
        } else {
            (MessageOutcome::Unheard(at), StepKind::Unheard)
        };
        self.recording.messages[message].outcome = outcome;
        self.message_step(at, Lane::Node(to.index()), what, message);
    }

    /// Records an output, except for messages to peers, which [`Self::record_send`] handles.
    pub fn record_output(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, output: &Output) {
        let at = snapshot.at_ns;
        let lane = Lane::Node(node.index());
        match output {
            Output::Reply(reply) => {
                let waiting = self
                    .calls
                    .get(&reply.call)
                    .copied()
                    .filter(|call| !call.is_abandoned);
                let Some(call) = waiting else { return };
                let lanes = (lane, Lane::Client(call.client));
                let text = describe::response(&reply.result, snapshot.truth);
                let response_message = Some(self.send_client_message(at, lanes, text, call.request));
                self.calls.insert(
                    reply.call,
                    Call {
                        response_message,
                        ..call
                    },
                );
            }
            _ => {
                let Some((what, keys, text)) = describe::output(output) else {
                    return;
                };
                let step = self.step(at, lane, what);
                step.keys = keys;
                step.text = text;
                step.fields = fields::output(output);
            }
        }
    }

    /// Records a message belonging to the client request with this index. Returns the index of the message.
    fn send_client_message(
        &mut self,
        at: u64,
        lanes: (Lane, Lane),
        text: (MessageKind, String, Fields),
        request: usize,
    ) -> usize {
        let message = self.recording.messages.len();
        let trace = self.recording.requests[request].message(at, lanes, text, MessageOutcome::UnderWay(None));
        self.add_messages([trace]);
        self.message_step(at, lanes.0, StepKind::Send, message);
        message
    }

    pub fn record_request(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        client: usize,
        node: NodeIndex,
        request: &ClientRequest,
    ) {
        let client = client as u32;
        let at = snapshot.at_ns;
        let index = *self.requests.entry(request.request.0).or_insert_with(|| {
            self.recording
                .requests
                .push(RequestTrace::new(request, client, at));
            self.recording.requests.len() - 1
        });
        self.recording.requests[index].begin_attempt(node.index(), at);
        let lanes = (Lane::Client(client), Lane::Node(node.index()));
        let text = describe::request(request, snapshot.truth);
        let request_message = self.send_client_message(at, lanes, text, index);
        let call = Call {
            client,
            request_message,
            response_message: None,
            request: index,
            is_abandoned: false,
            is_cut_off: false,
        };
        self.calls.insert(request.call, call);
    }

    /// Records that the node of `call` is down, and misses the request if it is still in flight.
    pub fn record_broken_connection(&mut self, snapshot: &ClusterSnapshot<'_>, call: CallId) {
        let Some(Call { request_message, .. }) = self.calls.get(&call).copied() else {
            return;
        };
        let message = &mut self.recording.messages[request_message];
        if let (MessageOutcome::UnderWay(_), to) = (message.outcome, message.to) {
            message.outcome = MessageOutcome::Unheard(snapshot.at_ns);
            self.message_step(snapshot.at_ns, to, StepKind::Unheard, request_message);
        }
        self.end_abandoned_call(call);
    }

    fn end_abandoned_call(&mut self, call: CallId) {
        if self.calls.get(&call).is_some_and(|call| call.is_abandoned) {
            self.calls.remove(&call);
        }
    }

    /// Records the loss of the request of `call`, of its response, or of the notice that its connection
    /// broke.
    pub fn record_lost_client_message(&mut self, call: CallId) {
        let Some(call) = self.calls.get_mut(&call) else {
            return;
        };
        call.is_cut_off = true;
        let message = &mut self.recording.messages[call.response_message.unwrap_or(call.request_message)];
        if let MessageOutcome::UnderWay(_) = message.outcome {
            message.outcome = MessageOutcome::Lost;
        }
    }

    /// Records that a client crashes, and so misses the response.
    pub fn record_client_crash(&mut self, snapshot: &ClusterSnapshot<'_>, call: CallId) {
        let text = "the client crashes; it will retry";
        self.abandon_call(snapshot.at_ns, call, "the client crashed", text);
    }

    /// Records that a client times out, and so ignores any later response.
    pub fn record_client_timeout(&mut self, snapshot: &ClusterSnapshot<'_>, call: CallId) {
        let text = "the client times out waiting for a response";
        self.abandon_call(snapshot.at_ns, call, "the client timed out", text);
    }

    fn abandon_call(&mut self, at: u64, call: CallId, outcome: &str, text: &str) {
        let Some(entry) = self.calls.get_mut(&call) else {
            return;
        };
        entry.is_abandoned = true;
        let Call {
            client,
            request_message,
            response_message,
            request,
            is_cut_off,
            ..
        } = *entry;
        if let Some(message) = response_message.filter(|_| !is_cut_off) {
            self.recording.messages[message].outcome = MessageOutcome::Unheard(at);
        }
        // Only a request that is still in flight can have more steps.
        if !matches!(
            self.recording.messages[request_message].outcome,
            MessageOutcome::UnderWay(_)
        ) {
            self.calls.remove(&call);
        }
        self.recording.requests[request].end_attempt(at, false, outcome.into());
        self.break_request(at, client, request, text);
    }

    fn break_request(&mut self, at: u64, client: u32, request: usize, text: &str) {
        let RequestTrace { request, key, .. } = &self.recording.requests[request];
        let request = Some(*request);
        let keys = vec![key.clone()];
        let step = self.step(at, Lane::Client(client), StepKind::Broken);
        step.keys = keys;
        step.request = request;
        step.text = text.into();
    }

    /// Records a response. `result` is `None` if the connection broke.
    pub fn record_response(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        call: CallId,
        result: Option<&Result<Answer, ClientError>>,
    ) {
        let waiting = self.calls.remove(&call).filter(|call| !call.is_abandoned);
        let Some(Call {
            client,
            response_message,
            request,
            ..
        }) = waiting
        else {
            return;
        };
        let at = snapshot.at_ns;
        let outcome = match result {
            Some(Ok(_)) => "ok".into(),
            Some(Err(error)) => error.to_string(),
            None => "the connection broke".into(),
        };
        self.recording.requests[request].end_attempt(at, matches!(result, Some(Ok(_))), outcome);
        match response_message {
            Some(message) if result.is_some() => {
                self.recording.messages[message].outcome = MessageOutcome::Heard(at);
                self.message_step(at, Lane::Client(client), StepKind::Receive, message);
            }
            _ => self.break_request(
                at,
                client,
                request,
                "the connection broke before a response arrived",
            ),
        }
    }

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

    pub fn record_fault(&mut self, snapshot: &ClusterSnapshot<'_>, fault: &Fault) {
        let text = describe::fault(fault);
        let lasts = fault.lasts_ns().unwrap_or(0);
        let at_ns = snapshot.at_ns;
        let nodes = fault.nodes();
        let until_ns = at_ns.saturating_add(lasts);
        self.recording.faults.push(FaultTrace {
            name: fault_name(fault),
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
        let downs = self.recording.downs.iter_mut();
        if let Some(down) = downs
            .rev()
            .find(|down| down.node == node.index() && down.until_ns.is_none())
        {
            down.until_ns = Some(at);
        }
        let step = self.step(at, Lane::Node(node.index()), StepKind::Up);
        step.text = format!("starts, boot {boot} of its disk");
        step.fields = vec![Field::Boot(boot)];
    }

    pub fn record_stop(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        // Every other kind of stop has already reported its loss.
        self.record_disk(snapshot, node, |_| Occasion::StartOver);
        self.recording.downs.push(Downtime {
            node: node.index(),
            from_ns: snapshot.at_ns,
            until_ns: None,
        });
        self.step(snapshot.at_ns, Lane::Node(node.index()), StepKind::Down)
            .text = "is down".into();
    }

    fn sample(&mut self, snapshot: &ClusterSnapshot<'_>) {
        let at_ns = snapshot.at_ns;
        if self
            .sampled_ns
            .is_some_and(|last| at_ns < last + SAMPLE_INTERVAL_NS)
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

fn arrival(snapshot: &ClusterSnapshot<'_>, node: NodeIndex, key: &Key) -> Arrival {
    let clock = snapshot.processes[node.position()].clock;
    Arrival {
        homes: snapshot.read_homes(node.id(), key).to_vec(),
        wall: clock.read(snapshot.at_ns).wall,
        lead_us: Clock { tick_us: 1, ..clock }.lead_us(snapshot.at_ns) - EPOCH_US,
        tick_us: clock.tick_us as u64,
    }
}
