//! Merging the separate recordings of real nodes into one.
//!
//! The network between the nodes is not recorded, so sent and received messages are matched by their
//! contents. The nodes' clocks are then adjusted so that no message is received before it was sent.

mod matching;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cartwheel_core::id::{CallId, NodeId, RequestId};
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest, Ticket};
use cartwheel_core::{ClientReply, ClientRequest, Input, Key, Output, Update};

use self::matching::{ClockOffsets, Observed};
use super::describe::{self, Operations};
use super::fields;
use super::recording::{
    Downtime, Lane, MessageOutcome, MessageTrace, Recording, RequestTrace, Sample, Step, StepKind,
    StoredCounts,
};
use crate::workload::Truth;

/// The part of the recordings to include in a merged trace.
#[derive(Clone, Debug, Default)]
pub struct TraceFilter {
    /// The start of the time range, in nanoseconds.
    pub from_ns: u64,
    /// The end of the time range (inclusive), in nanoseconds.
    pub until_ns: u64,
    /// The keys to include. An empty list selects all keys.
    pub keys: Vec<Key>,
    /// The maximum number of steps. If there are more, the last ones are kept.
    pub steps_max: usize,
}

impl TraceFilter {
    fn covers(&self, at_ns: u64) -> bool {
        (self.from_ns..=self.until_ns).contains(&at_ns)
    }
}

/// Collects the recorded inputs and outputs of real nodes, one node at a time. Each node's times are on its
/// own clock.
///
/// A node without a recording also gets a lane if another node exchanges messages with it.
#[derive(Debug, Default)]
pub struct TraceMerger {
    /// The lane of each node. Recorded nodes come first.
    nodes: BTreeMap<NodeId, u32>,
    /// The number of recorded nodes.
    recorded: u32,
    names: BTreeMap<NodeId, String>,
    filter: TraceFilter,
    truth: Truth,
    steps: Vec<Step>,
    /// The messages that nodes sent to peers, and all those between a client and a node.
    sent: Vec<Observed>,
    /// The messages that nodes received from peers.
    received: Vec<Observed>,
    requests: Vec<RequestTrace>,
    /// Each node's client requests in progress, as indexes into `requests`.
    calls: BTreeMap<(u32, CallId), usize>,
    ops: Operations,
    /// The updates that a node has sent to its disk and that the disk has not completed yet.
    updates: BTreeMap<(u32, Ticket), (Key, Update)>,
    downs: Vec<Downtime>,
    /// The periods in which a node did not record the messages that it received.
    unrecorded: Vec<(u32, Range<u64>)>,
    /// The time of the last known step of each node.
    last_ns: BTreeMap<u32, u64>,
    hints: Vec<HintCount>,
    /// The time of each update, and the number of siblings after it.
    siblings: Vec<(u64, u32)>,
}

/// The number of hints that a node reported. Ordered by time first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct HintCount {
    at_ns: u64,
    node: u32,
    hints: u32,
}

/// The result of [`TraceMerger::finish`].
#[derive(Debug)]
pub struct MergedTrace {
    /// The combined recording.
    pub recording: Recording,
    /// The correction added to each node's times, in nanoseconds.
    pub offsets_ns: Vec<u64>,
    /// Whether some messages still arrive before they were sent. No constant correction can fix a clock that
    /// jumped.
    pub is_contradictory: bool,
    /// The number of earlier steps omitted because of [`TraceFilter::steps_max`].
    pub left_out: u64,
}

impl TraceMerger {
    /// Creates a merger. `nodes` lists the recorded nodes with their names, in lane order.
    pub fn new(nodes: &[(NodeId, String)], filter: TraceFilter) -> Self {
        Self {
            nodes: nodes.iter().map(|(node, _)| *node).zip(0..).collect(),
            recorded: nodes.len() as u32,
            names: nodes.iter().cloned().collect(),
            filter,
            truth: Truth::unknown(),
            ..Self::default()
        }
    }

    /// Adds names for nodes without a recording. A node without a name is shown by its ID.
    pub fn add_names(&mut self, names: &BTreeMap<NodeId, String>) {
        for (node, name) in names {
            self.names.entry(*node).or_insert_with(|| name.clone());
        }
    }

    fn node_index(&self, node: NodeId) -> Option<u32> {
        self.nodes.get(&node).copied()
    }

    /// Returns the lane of a peer, allocating one if necessary.
    fn peer_index(&mut self, node: NodeId) -> u32 {
        let next = self.nodes.len() as u32;
        *self.nodes.entry(node).or_insert(next)
    }

    /// Returns whether a step at `at_ns` may be shown, or may be needed to describe a step up to `before_ns`
    /// later.
    pub fn may_show(&self, at_ns: u64, before_ns: u64) -> bool {
        (self.filter.from_ns.saturating_sub(before_ns)..=self.filter.until_ns).contains(&at_ns)
    }

    fn is_shown(&self, at_ns: u64, keys: &[Key]) -> bool {
        let has_selected_key =
            self.filter.keys.is_empty() || keys.iter().any(|key| self.filter.keys.contains(key));
        self.filter.covers(at_ns) && has_selected_key
    }

    fn add_step(&mut self, at_ns: u64, node: u32, what: StepKind, keys: Vec<Key>, text: String) {
        self.steps.push(Step {
            keys,
            text,
            ..Step::new(at_ns, Lane::Node(node), what)
        });
    }

    /// Adds a start of `node`. The time since its last known step counts as downtime.
    pub fn add_start(&mut self, at_ns: u64, node: NodeId, text: String) {
        let Some(node) = self.node_index(node) else { return };
        if let Some(last) = self.last_ns.insert(node, at_ns) {
            self.downs.push(Downtime {
                node,
                from_ns: last,
                until_ns: Some(at_ns),
            });
        }

        // The requests and updates of the previous process will never complete.
        self.calls.retain(|(of, _), _| *of != node);
        self.updates.retain(|(of, _), _| *of != node);

        if self.filter.covers(at_ns) {
            self.add_step(at_ns, node, StepKind::Up, Vec::new(), text);
        }
    }

    /// Adds the end of the recording of one run of a node's process.
    pub fn add_end(&mut self, at_ns: u64, node: NodeId, text: String) {
        let Some(node) = self.node_index(node) else { return };
        self.last_ns.insert(node, at_ns);
        if self.filter.covers(at_ns) {
            self.add_step(at_ns, node, StepKind::Down, Vec::new(), text);
        }
    }

    /// Adds the number of hints that `node` reported at `at_ns`.
    pub fn add_hints(&mut self, at_ns: u64, node: NodeId, hints: u32) {
        let Some(node) = self.node_index(node) else { return };
        self.hints.push(HintCount { at_ns, node, hints });
    }

    /// Adds an input of `node`. `at_ns` is on that node's clock.
    pub fn push_input(&mut self, at_ns: u64, node: NodeId, input: &Input) {
        let Some(node) = self.node_index(node) else { return };
        self.last_ns.insert(node, at_ns);

        match input {
            Input::Peer { from, message } => {
                let from = self.peer_index(*from);
                let mut trace = self.ops.trace(message, &self.truth, from, node, at_ns);
                if self.is_shown(at_ns, &trace.keys) {
                    trace.outcome = MessageOutcome::Heard(at_ns);
                    self.received
                        .push(Observed::between_peers(from, node, message, trace));
                }
            }
            Input::Clock(_) | Input::BackgroundLimits(_) => {}
            Input::Client(request) => self.add_request(at_ns, node, request),
            Input::Storage(completion) => self.add_completion(at_ns, node, completion),
            Input::Admin(_) | Input::Listing(_) | Input::Timeout => {
                if self.is_shown(at_ns, &[]) {
                    let (what, text) = describe::input(input);
                    self.add_step(at_ns, node, what, Vec::new(), text);
                }
            }
        }
    }

    /// Adds an output of `node`. `at_ns` is on that node's clock.
    pub fn push_output(&mut self, at_ns: u64, node: NodeId, output: &Output) {
        let Some(node) = self.node_index(node) else { return };
        match output {
            Output::Send { to, message } => {
                let to = self.peer_index(*to);
                let trace = self.ops.trace(message, &self.truth, node, to, at_ns);
                if self.is_shown(at_ns, &trace.keys) {
                    self.sent.push(Observed::between_peers(node, to, message, trace));
                }
            }
            Output::Reply(reply) => self.add_response(at_ns, node, reply),
            Output::Storage(StorageRequest {
                ticket,
                op: StorageOp::Apply { key, update },
            }) => {
                self.updates
                    .insert((node, *ticket), (key.clone(), update.clone()));
            }
            _ => {
                let Some((what, keys, text)) = describe::output(output) else {
                    return;
                };
                if self.is_shown(at_ns, &keys) || matches!(output, Output::StartOver { .. }) {
                    let fields = fields::output(output);
                    self.steps.push(Step {
                        keys,
                        text,
                        fields,
                        ..Step::new(at_ns, Lane::Node(node), what)
                    });
                }
            }
        }
    }

    /// Adds a step of which only a description was recorded. If it ends a client request, `request` holds
    /// the time at which that began, and whether it succeeded.
    pub fn push_summary(
        &mut self,
        at_ns: u64,
        node: NodeId,
        keys: &[Key],
        text: String,
        request: Option<(u64, bool)>,
    ) {
        let Some(node) = self.node_index(node) else { return };
        if !self.is_shown(at_ns, keys) {
            return;
        }

        if let (Some((began_ns, succeeded)), [key]) = (request, keys) {
            let mut trace = RequestTrace {
                request: RequestId(self.requests.len() as u128),
                client: node,
                key: key.clone(),
                kind: "request",
                began_ns,
                attempts: Vec::new(),
            };
            trace.begin_attempt(node, began_ns);
            trace.end_attempt(at_ns, succeeded, text.clone());
            self.requests.push(trace);
        }

        let lane = if request.is_some() {
            Lane::Client(node)
        } else {
            Lane::Node(node)
        };
        self.steps.push(Step {
            keys: keys.to_vec(),
            text,
            ..Step::new(at_ns, lane, StepKind::Note)
        });
    }

    /// Adds a period in which `node` recorded no messages, so that those sent to it do not count as lost.
    pub fn add_unrecorded(&mut self, node: NodeId, period_ns: Range<u64>) {
        let Some(node) = self.node_index(node) else { return };
        self.unrecorded.push((node, period_ns));
    }

    fn add_completion(&mut self, at: u64, node: u32, completion: &StorageCompletion) {
        let StorageCompletion::Applied { ticket, result } = completion else {
            return;
        };
        let Some((key, update)) = self.updates.remove(&(node, *ticket)) else {
            return;
        };
        let keys = vec![key];
        if !self.is_shown(at, &keys) {
            return;
        }

        let (text, held) = match result {
            Ok(result) => {
                let siblings = result
                    .as_ref()
                    .map_or(0, |change| change.siblings.versions().len() as u32);
                self.siblings.push((at, siblings));
                let held = result.is_ok().then_some(StoredCounts { siblings, hints: 0 });
                (describe::update(&update, result, &self.truth), held)
            }
            Err(error) => (format!("the disk fails: {error:?}"), None),
        };

        let request = update.write().map(|write| write.request);
        let fields = result
            .as_ref()
            .map(|result| fields::update(&update, result, &self.truth))
            .unwrap_or_default();
        let step = Step::new(at, Lane::Node(node), StepKind::Store);
        self.steps.push(Step {
            keys,
            request,
            text,
            held,
            fields,
            ..step
        });
    }

    /// Adds a client request at its time of arrival, because the time at which the client sent it is unknown.
    fn add_request(&mut self, at: u64, node: u32, request: &ClientRequest) {
        if !self.is_shown(at, std::slice::from_ref(&request.key)) {
            return;
        }

        let mut trace = RequestTrace::new(request, node, at);
        trace.begin_attempt(node, at);
        self.calls.insert((node, request.call), self.requests.len());

        // The message counts as sent and received at the same time, so it needs no fingerprint for matching.
        let lanes = (Lane::Client(node), Lane::Node(node));
        let contents = describe::request(request, &self.truth);
        let message = trace.message(at, lanes, contents, MessageOutcome::Heard(at));
        self.sent.push(Observed::without_counterpart(message));
        self.requests.push(trace);
    }

    fn add_response(&mut self, at: u64, node: u32, reply: &ClientReply) {
        let Some(index) = self.calls.remove(&(node, reply.call)) else {
            return;
        };

        let outcome = match &reply.result {
            Ok(_) => "ok".into(),
            Err(error) => error.to_string(),
        };
        self.requests[index].end_attempt(at, reply.result.is_ok(), outcome);

        let lanes = (Lane::Node(node), Lane::Client(node));
        let contents = describe::response(&reply.result, &self.truth);
        let message = self.requests[index].message(at, lanes, contents, MessageOutcome::Heard(at));
        self.sent.push(Observed::without_counterpart(message));
    }

    /// Matches the messages, corrects the clocks, and returns the combined recording.
    pub fn finish(mut self) -> MergedTrace {
        let pairs = self.unique_pairs();
        let offsets = self.clock_offsets(&pairs);
        self.match_messages(&pairs);
        self.mark_lost_messages();
        self.correct_times(&offsets);

        for trace in &mut self.requests {
            // A request without a recorded response need not have failed. The node may have responded after
            // its recording ended, or its inputs were read without being replayed, which yields no outputs.
            // Removing the attempts marks the result as unknown.
            if trace.ended_ns().is_none() {
                trace.attempts.clear();
            }
        }

        let names = self.lane_names();
        let mut messages: Vec<MessageTrace> = self.sent.into_iter().map(|sent| sent.trace).collect();
        messages.sort_by_key(|message| message.sent_ns);
        let mut steps = interleave_messages(self.steps, &messages);
        let left_out = steps.len().saturating_sub(self.filter.steps_max);
        steps.drain(..left_out);
        let begin_ns = steps.first().map_or(0, |step| step.at_ns);
        let end_ns = steps.last().map_or(0, |step| step.at_ns);

        let mut recording = Recording {
            nodes: self.nodes.len() as u32,
            clients: self.recorded,
            names,
            steps,
            messages,
            requests: self.requests,
            downs: self.downs,
            samples: samples(self.hints, self.siblings, self.nodes.len()),
            begin_ns,
            end_ns,
            ..Recording::default()
        };
        keep_since(&mut recording, begin_ns);
        name_nodes(&mut recording, &self.names);

        MergedTrace {
            recording,
            offsets_ns: offsets.by_node_ns,
            is_contradictory: offsets.is_contradictory,
            left_out: left_out as u64,
        }
    }

    /// Moves the collected times from each node's own clock to the common one.
    fn correct_times(&mut self, offsets: &ClockOffsets) {
        for Observed { fingerprint, trace } in &mut self.sent {
            trace.sent_ns += offsets.of(trace.from);
            if let MessageOutcome::Heard(at) = &mut trace.outcome {
                *at += offsets.of(trace.to);
                // Only one end has recorded this message, so its transit time is not known.
                if fingerprint.is_none() {
                    trace.sent_ns = *at;
                }
            }
        }

        for trace in &mut self.requests {
            let offset_ns = offsets.of(Lane::Client(trace.client));
            trace.began_ns += offset_ns;
            for attempt in &mut trace.attempts {
                attempt.began_ns += offset_ns;
                attempt.ended_ns = attempt.ended_ns.map(|at| at + offset_ns);
            }
        }

        for step in &mut self.steps {
            step.at_ns += offsets.of(step.lane);
        }
        for down in &mut self.downs {
            let offset_ns = offsets.of(Lane::Node(down.node));
            down.from_ns += offset_ns;
            down.until_ns = down.until_ns.map(|at| at + offset_ns);
        }
        for count in &mut self.hints {
            count.at_ns += offsets.of(Lane::Node(count.node));
        }
    }

    fn lane_names(&self) -> Vec<String> {
        let mut lanes: Vec<(u32, NodeId)> = self.nodes.iter().map(|(node, lane)| (*lane, *node)).collect();
        lanes.sort_unstable();
        lanes
            .iter()
            .map(|(_, node)| self.names.get(node).cloned().unwrap_or_else(|| node.to_string()))
            .collect()
    }
}

/// Returns a sample for each time at which a node reported its hints, with the last known counts of all
/// nodes.
fn samples(mut counts: Vec<HintCount>, mut siblings: Vec<(u64, u32)>, nodes: usize) -> Vec<Sample> {
    counts.sort_unstable();
    siblings.sort_unstable();

    let mut siblings = siblings.into_iter().peekable();
    let mut hints_by_node = vec![0; nodes];
    let mut samples = Vec::new();
    for HintCount { at_ns, node, hints } in counts {
        hints_by_node[node as usize] = hints;
        let mut siblings_max = 0;
        while let Some((_, count)) = siblings.next_if(|(at, _)| *at <= at_ns) {
            siblings_max = siblings_max.max(count);
        }
        samples.push(Sample {
            at_ns,
            hints: hints_by_node.clone(),
            siblings_max,
        });
    }
    samples
}

/// Removes everything that ended before `begin_ns`, and the messages without any remaining steps.
fn keep_since(recording: &mut Recording, begin_ns: u64) {
    let used: BTreeSet<usize> = recording.steps.iter().filter_map(|step| step.message).collect();
    let new_indexes: BTreeMap<usize, usize> = used.iter().copied().zip(0..).collect();
    recording.messages = std::mem::take(&mut recording.messages)
        .into_iter()
        .enumerate()
        .filter(|(index, _)| used.contains(index))
        .map(|(_, message)| message)
        .collect();
    for step in &mut recording.steps {
        step.message = step.message.map(|index| new_indexes[&index]);
    }

    recording
        .requests
        .retain(|trace| trace.ended_ns().unwrap_or(trace.began_ns) >= begin_ns);
    recording
        .downs
        .retain(|down| down.until_ns.is_none_or(|at| at >= begin_ns));
    recording.samples.retain(|sample| sample.at_ns >= begin_ns);
}

/// Adds a step for each send and each arrival, and orders all steps by time.
fn interleave_messages(mut steps: Vec<Step>, messages: &[MessageTrace]) -> Vec<Step> {
    for (index, message) in messages.iter().enumerate() {
        steps.push(message.step(index, message.sent_ns, message.from, StepKind::Send));
        if let MessageOutcome::Heard(at) = message.outcome {
            steps.push(message.step(index, at, message.to, StepKind::Receive));
        }
    }

    // A node receives a message before it acts on it, even if both have the same time.
    steps.sort_by_key(|step| (step.at_ns, step.what != StepKind::Receive));
    steps
}

/// Replaces the node IDs in all descriptions with the nodes' names.
fn name_nodes(recording: &mut Recording, names: &BTreeMap<NodeId, String>) {
    let names: Vec<(String, &String)> = names
        .iter()
        .map(|(node, name)| (node.to_string(), name))
        .collect();

    let step_texts = recording.steps.iter_mut().map(|step| &mut step.text);
    let message_texts = recording.messages.iter_mut().map(|message| &mut message.text);
    for text in step_texts.chain(message_texts) {
        for (id, name) in &names {
            if text.contains(id.as_str()) {
                *text = text.replace(id.as_str(), name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::id::OpId;
    use cartwheel_core::message::{LivenessMessage, Message, ReplicaMessage};
    use cartwheel_core::version::Siblings;
    use cartwheel_core::{Answer, ClientError, ClientOp, ReadOptions};

    use super::*;
    use crate::trace::Format;

    const N1: NodeId = NodeId(7_000_000);
    const N2: NodeId = NodeId(8_000_000);
    const SECOND: u64 = 1_000_000_000;

    fn merger(keys: Vec<Key>) -> TraceMerger {
        let filter = TraceFilter {
            from_ns: 0,
            until_ns: u64::MAX,
            keys,
            steps_max: 100,
        };
        TraceMerger::new(&[(N1, "one".into()), (N2, "two".into())], filter)
    }

    fn sends(to: NodeId, message: &Message) -> Output {
        Output::Send {
            to,
            message: message.clone(),
        }
    }

    fn received_from(from: NodeId, message: &Message) -> Input {
        Input::Peer {
            from,
            message: message.clone(),
        }
    }

    fn client_get(call: u64) -> Input {
        Input::Client(ClientRequest {
            call: CallId(call),
            request: RequestId(u128::from(call)),
            key: Key::new(b"carts", b"a"),
            op: ClientOp::Get(ReadOptions::default()),
            timeout: None,
        })
    }

    fn read(op: u64, key: &[u8]) -> Message {
        Message::Replica(ReplicaMessage::Read {
            op: OpId(op),
            key: Key::new(b"carts", key),
        })
    }

    fn reply(op: u64) -> Message {
        Message::Replica(ReplicaMessage::ReadReply {
            op: OpId(op),
            result: Ok(Siblings::default()),
            is_behind: false,
        })
    }

    #[test]
    fn no_message_is_received_before_it_was_sent() {
        let mut merger = merger(Vec::new());
        // The second node's clock is behind by more than the message's transit time.
        merger.push_output(5 * SECOND, N1, &sends(N2, &read(1, b"a")));
        merger.push_input(3 * SECOND, N2, &received_from(N1, &read(1, b"a")));
        merger.push_output(3 * SECOND, N2, &sends(N1, &reply(1)));
        merger.push_input(6 * SECOND, N1, &received_from(N2, &reply(1)));
        let MergedTrace {
            recording,
            offsets_ns,
            is_contradictory,
            ..
        } = merger.finish();
        assert_eq!((offsets_ns, is_contradictory), (vec![0, 2 * SECOND], false));
        let fates: Vec<_> = recording
            .messages
            .iter()
            .map(|message| (message.sent_ns, message.outcome))
            .collect();
        assert_eq!(
            fates,
            [
                (5 * SECOND, MessageOutcome::Heard(5 * SECOND)),
                (5 * SECOND, MessageOutcome::Heard(6 * SECOND))
            ]
        );
        assert!(recording.steps.is_sorted_by_key(|step| step.at_ns));
        assert_eq!(recording.lane_name(recording.messages[1].from), "two");
    }

    #[test]
    fn clocks_are_not_corrected_if_no_correction_fits() {
        let mut merger = merger(Vec::new());
        merger.push_output(5 * SECOND, N1, &sends(N2, &read(1, b"a")));
        merger.push_input(3 * SECOND, N2, &received_from(N1, &read(1, b"a")));
        merger.push_output(5 * SECOND, N2, &sends(N1, &read(2, b"a")));
        merger.push_input(3 * SECOND, N1, &received_from(N2, &read(2, b"a")));
        let MergedTrace {
            offsets_ns,
            is_contradictory,
            ..
        } = merger.finish();
        assert_eq!((offsets_ns, is_contradictory), (vec![0, 0], true));
    }

    #[test]
    fn the_last_of_several_equal_messages_was_received_and_the_others_were_lost() {
        let ping = Message::Liveness(LivenessMessage::Ping);
        let mut merger = merger(Vec::new());
        for at in [1, 2, 4] {
            merger.push_output(at * SECOND, N1, &sends(N2, &ping));
        }
        merger.push_input(3 * SECOND, N2, &received_from(N1, &ping));
        merger.push_input(
            9 * SECOND,
            N2,
            &received_from(N1, &read(9, b"of nobody knows when")),
        );
        let recording = merger.finish().recording;
        let fates: Vec<_> = recording.messages.iter().map(|message| message.outcome).collect();
        assert_eq!(
            fates,
            [
                MessageOutcome::Lost,
                MessageOutcome::Heard(3 * SECOND),
                MessageOutcome::Lost,
                MessageOutcome::Heard(9 * SECOND)
            ]
        );
        assert!(
            recording.messages[3].text.contains("not known") && recording.messages[3].sent_ns == 9 * SECOND
        );
    }

    #[test]
    fn nodes_without_a_recording_have_lanes_with_their_messages() {
        const N3: NodeId = NodeId(9_000_000);
        const N4: NodeId = NodeId(9_000_001);
        let mut merger = merger(Vec::new());
        // The second node's clock is two seconds behind.
        merger.push_output(5 * SECOND, N1, &sends(N2, &read(1, b"a")));
        merger.push_input(3 * SECOND, N2, &received_from(N1, &read(1, b"a")));
        merger.push_input(4 * SECOND, N2, &received_from(N4, &read(2, b"a")));
        merger.push_output(5 * SECOND, N2, &sends(N3, &read(3, b"a")));
        merger.push_input(9 * SECOND, N2, &Input::Timeout);
        merger.add_names(&BTreeMap::from([(N3, "three".into())]));
        let recording = merger.finish().recording;
        let messages = recording.messages.iter().map(|message| {
            let [from, to] = [message.from, message.to].map(|lane| recording.lane_name(lane));
            (from, to, message.sent_ns / SECOND, message.outcome)
        });
        let expected = [
            ("one", "two", 5, MessageOutcome::Heard(5 * SECOND)),
            (&N4.to_string(), "two", 6, MessageOutcome::Heard(6 * SECOND)),
            ("two", "three", 7, MessageOutcome::UnderWay(None)),
        ];
        let expected = expected.map(|(from, to, at, outcome)| (from.to_owned(), to.to_owned(), at, outcome));
        assert_eq!(messages.collect::<Vec<_>>(), expected);
        assert!(
            recording.messages[2]
                .text
                .ends_with("(whether it arrived is not known)")
        );
        assert_eq!((recording.nodes, recording.clients), (4, 2));
    }

    #[test]
    fn the_result_of_a_request_without_a_recorded_response_is_unknown() {
        let mut merger = merger(Vec::new());
        for call in 1..=3 {
            merger.push_input(call * SECOND, N1, &client_get(call));
        }
        let failure = ClientReply {
            call: CallId(2),
            result: Err(ClientError::NotAMember),
        };
        merger.push_output(4 * SECOND, N1, &Output::Reply(failure));
        let answer = Answer {
            siblings: Siblings::default(),
            seen: None,
            dot: None,
            by: vec![N1],
        };
        let found = ClientReply {
            call: CallId(3),
            result: Ok(answer),
        };
        merger.push_output(4 * SECOND, N1, &Output::Reply(found));
        let recording = merger.finish().recording;
        let results: Vec<_> = recording
            .requests
            .iter()
            .map(RequestTrace::has_succeeded)
            .collect();
        assert_eq!(results, [None, Some(false), Some(true)]);
        assert_eq!(recording.messages.len(), 5, "the request is shown nevertheless");
    }

    #[test]
    fn traces_for_other_tools_contain_the_names_of_the_nodes() {
        let mut merger = merger(Vec::new());
        merger.push_input(SECOND, N1, &client_get(1));
        merger.push_output(SECOND, N1, &sends(N2, &read(1, b"a")));
        merger.push_input(2 * SECOND, N2, &received_from(N1, &read(1, b"a")));
        let recording = merger.finish().recording;
        let write = |format| {
            let mut file = Vec::new();
            recording.write(format, &mut file).unwrap();
            String::from_utf8(file).unwrap()
        };
        let shiviz = write(Format::Shiviz);
        let hosts: Vec<&str> = shiviz.lines().step_by(2).collect();
        let expected = [
            r#"one {"one":1}"#,
            r#"clients-of-one {"clients-of-one":1}"#,
            r#"one {"one":2}"#,
            r#"two {"one":2, "two":1}"#,
        ];
        assert_eq!(hosts, expected);
        assert!(shiviz.contains("receive read from one carts/a"), "{shiviz}");
        let chrome = write(Format::Chrome);
        assert!(
            chrome.contains("send read to two") && chrome.contains("receive read from one"),
            "{chrome}"
        );
    }

    #[test]
    fn replies_have_the_keys_of_their_requests_and_other_keys_are_filtered_out() {
        let mut merger = merger(vec![Key::new(b"carts", b"a")]);
        for (op, key) in [(1, b"a"), (2, b"b")] {
            merger.push_output(op * SECOND, N1, &sends(N2, &read(op, key)));
            merger.push_input(op * SECOND + 5, N2, &received_from(N1, &read(op, key)));
            merger.push_output(op * SECOND + 5, N2, &sends(N1, &reply(op)));
            merger.push_input(op * SECOND + 9, N1, &received_from(N2, &reply(op)));
        }
        let recording = merger.finish().recording;
        let kinds: Vec<_> = recording
            .messages
            .iter()
            .map(|message| message.kind.name())
            .collect();
        assert_eq!(kinds, ["read", "read-reply"]);
        assert_eq!(recording.steps(), 4);
    }
}
