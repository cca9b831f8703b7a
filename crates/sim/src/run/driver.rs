//! The driver of each node's protocol core: it starts the core, feeds it inputs, and executes its outputs.

use std::mem;
use std::num::NonZeroU32;

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::message::{LivenessMessage, Message};
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest};
use cartwheel_core::{Boot, ClientError, Event as CoreEvent, Input, Node, Outbox, Output};
use cartwheel_wire::DeltaWriter;

use crate::oracles::NodeStart;
use crate::oracles::codecs::{self, Origin};
use crate::report::states::State;
use crate::report::{Feature, Traffic};
use crate::run::Simulator;
use crate::run::observers::states::{in_situation, situation_of, state_of};
use crate::run::observers::{NodeStep, StepCause};
use crate::scenario::counter::Counter;
use crate::scenario::faults::Trigger;
use crate::streams::Component;
use crate::util::index::NodeIndex;
use crate::world::event_queue::Event;

impl Simulator<'_> {
    /// Starts the process of `node` on its current disk.
    pub fn start(&mut self, node: NodeIndex) {
        // Without a founding wait, a sole founding member would bootstrap a second cluster on an empty disk.
        let may_found_again = node == NodeIndex::FIRST
            && self.scenario.cluster.nodes == 1
            && self.nodes[node].config.founding_wait.is_zero();
        if may_found_again || self.nodes.lists_only_former_members(node) {
            self.nodes.list_other_members(node);
        }
        // A scenario's faults can begin at time zero, so its operator does not wait for all founding members.
        let process = &mut self.nodes[node];
        process.config.is_new_cluster = process.starts == 0 && self.scenario.cluster.nodes > 1;
        if process.disk.has_lost_data {
            self.repair_store(node);
        }

        self.nodes[node].config.compares_clocks = self.compares_clocks();
        let seed = self.nodes.streams.seed(Component::Boot {
            node: node.index(),
            at_ns: self.queue.now(),
        });
        let process = &mut self.nodes[node];
        let boot = process.disk.next_boot(seed);
        if process.starts > 0 && boot.cluster.is_none() {
            self.oracle.evidence.in_doubt.insert(node.id());
        }
        process.reset_for_start(self.queue.now());

        let start = NodeStart {
            store: boot.store,
            boot: boot.number,
            continuous_since: boot.continuous_since,
        };
        self.inform(|oracle, snapshot| oracle.on_start(snapshot, node, start));
        self.meter.on_start(node);
        self.record(|recorder, snapshot| recorder.record_start(snapshot, node, boot.number));

        self.start_core(node, &boot);
        self.report_store_at_start(node);
        self.nodes.schedule_timer(&mut self.queue, node);
        self.faults
            .on_trigger(&mut self.queue, &mut self.meter, node, Trigger::Started);
    }

    fn start_core(&mut self, node: NodeIndex, boot: &Boot) {
        let process = &mut self.nodes[node];
        let now = process.clock.read(self.queue.now());
        let mut outbox = Outbox::new();
        let core = Node::start(process.config.clone(), boot.clone(), now, &mut outbox);
        self.audience.emit_step(NodeStep {
            node: node.index(),
            now,
            cause: StepCause::Start(&process.config, boot),
            outputs: outbox.outputs(),
            next: core.next_timeout(),
        });
        process.node = Some(core);

        if process.config.compares_clocks {
            self.begin_clock_readings(node);
        }
        self.nodes.update_ring(self.queue.now(), node);
        self.execute_outputs(node, &mut outbox);
    }

    /// Repairs a store that has lost data, which gives it a new ID.
    fn repair_store(&mut self, node: NodeIndex) {
        let process = &mut self.nodes[node];
        let store = StoreId(process.store_ids.bits());
        let uncovered = process.disk.repair(store, self.scenario.flaw);

        self.meter.count(Counter::StoresRenewed);
        for key in &uncovered {
            self.meter.count(Counter::UncoveredValuesRemoved);
            self.inform(|oracle, snapshot| oracle.on_key_lost(snapshot, node, key));
        }
        self.inform(|oracle, snapshot| oracle.on_store_renewed(snapshot, node));
    }

    /// Tells a core that has just started how many commits its store holds, and where it has gaps.
    fn report_store_at_start(&mut self, node: NodeIndex) {
        let commits = self.nodes[node].disk.commits_at_start();
        self.handle(node, Input::Storage(StorageCompletion::Holds { commits }));
        if let Some(gaps) = &self.nodes[node].disk.gaps {
            self.handle(node, Input::Storage(gaps.report()));
        }
        if self.nodes[node].disk.log.known_synced() < commits {
            self.report_durable_commits(node);
        }
    }

    /// Handles a timer event, unless a restart or another timer has made it obsolete.
    pub fn on_timer(&mut self, node: NodeIndex, start: u32) {
        let process = &mut self.nodes[node];
        if process.starts != start || process.timer_at.is_none_or(|due_ns| due_ns > self.queue.now()) {
            return;
        }
        process.timer_at = None;
        process.timer_for = None;

        let now = process.clock.read(self.queue.now()).monotonic;
        let timeout = process.node.as_ref().and_then(Node::next_timeout);
        if timeout.is_some_and(|timeout| timeout <= now) {
            self.handle(node, Input::Timeout);
            self.force_start_if_stuck(node);
        } else {
            self.nodes.schedule_timer(&mut self.queue, node);
        }
    }

    #[inline(always)]
    pub fn deliver(
        &mut self,
        (from, to): (NodeIndex, NodeIndex),
        traffic: Traffic,
        delta_bytes: Option<NonZeroU32>,
        mut message: Message,
    ) {
        // Without links, nothing has encoded and decoded the delta yet.
        if DeltaWriter::uses_delta(&message) && self.nodes.links.is_none() {
            message = self.round_trip_delta(from, to, message);
        }

        self.faults
            .copy_processes
            .note_original_heard(self.queue.now(), &self.nodes, from, to);
        self.report_attached_load(from, to, &message);

        let bytes_before = self.meter.bytes_received();
        self.handle(
            to,
            Input::Peer {
                from: from.id(),
                message,
            },
        );
        self.meter.on_delivery(
            self.clients.statistics.is_measuring(self.queue.now()),
            traffic,
            bytes_before,
            delta_bytes,
        );

        self.ask_for_missing_time(to, from);
        if traffic == Traffic::Gossip {
            self.meter.measure_spread(self.queue.now(), &self.nodes);
        }
    }

    /// Returns what `to` decodes from `message`. If the codec fails, that is a finding.
    fn round_trip_delta(&mut self, from: NodeIndex, to: NodeIndex, message: Message) -> Message {
        let starts = [from, to].map(|node| self.nodes[node].starts);
        let decoded = self.nodes[to].connections.carry(from, starts, &message);
        let origin = Origin {
            node: from.id(),
            at_ns: self.queue.now(),
        };
        codecs::check(origin, "a delta", &message, decoded, &mut self.oracle.findings).unwrap_or(message)
    }

    /// Passes an input to a node, and executes the resulting outputs. A node that is down receives nothing.
    pub fn handle(&mut self, node: NodeIndex, input: Input) {
        if input.is_traced() {
            self.record(|recorder, snapshot| recorder.record_input(snapshot, node, &input));
            if self.nodes[node].node.is_none() {
                return;
            }
            self.meter.on_input(self.queue.now(), node, &input);
            self.inform(|oracle, snapshot| oracle.on_input(snapshot, node, &input));
        }

        let process = &mut self.nodes.processes[node.position()];
        let now = process.clock.read(self.queue.now());
        let Some(core) = &mut process.node else { return };
        let mut outbox = mem::take(&mut self.nodes.outbox);
        let copy = self.audience.wants_steps().then(|| Box::new(input.clone()));
        core.handle(now, input, &mut outbox);
        core.check_invariants();
        if let Some(input) = &copy {
            self.audience.emit_step(NodeStep {
                node: node.index(),
                now,
                cause: StepCause::Input(input),
                outputs: outbox.outputs(),
                next: core.next_timeout(),
            });
        }

        if process.config.compares_clocks {
            self.follow_clock_jumps(node);
            self.inform(|oracle, snapshot| {
                oracle.on_step(snapshot, node, outbox.outputs());
            });
        }
        self.execute_outputs(node, &mut outbox);
        self.nodes.outbox = outbox;
        self.nodes.schedule_timer(&mut self.queue, node);
    }

    fn execute_outputs(&mut self, node: NodeIndex, outbox: &mut Outbox) {
        let mut starts_over = false;
        // Outputs are large, so instead of moving them, take their contents and leave placeholders.
        for output in outbox.outputs_mut() {
            self.observe_output(node, output);

            match output {
                Output::Reply(reply) => {
                    let result = mem::replace(&mut reply.result, Err(ClientError::NoType));
                    self.respond(reply.call, Some(result));
                }
                Output::Send { to, message } => self.send(node, *to, message),
                Output::Storage(request) => {
                    let op = mem::replace(&mut request.op, StorageOp::Occupied);
                    self.submit(
                        node,
                        StorageRequest {
                            ticket: request.ticket,
                            op,
                        },
                    );
                }
                Output::AdminReply(reply) => {
                    self.on_application_change(reply);
                    self.on_admin_reply(reply);
                }
                Output::Listing(reply) if self.host.is_some() => self.on_application_listing(reply),
                Output::Listing(reply) => {
                    self.ledger.on_listing(reply);
                    self.calls
                        .listings
                        .on_reply(&mut self.queue, &mut self.meter, reply);
                }
                Output::StartOver { .. } => starts_over = true,
                // Simulated nodes need no addresses to reach each other.
                Output::Contact { .. } => {}
                Output::Event(event) => self.on_core_event(node, event),
            }
        }
        outbox.clear();

        if starts_over {
            self.queue.schedule_at(
                self.queue.now(),
                Event::StartOver {
                    node,
                    start: self.nodes[node].starts,
                },
            );
        }
    }

    #[inline(always)]
    fn observe_output(&mut self, node: NodeIndex, output: &Output) {
        self.meter.on_output(self.queue.now(), node, output);
        self.inform(|oracle, snapshot| oracle.on_output(snapshot, node, output));
        self.record(|recorder, snapshot| recorder.record_output(snapshot, node, output));

        if let Some(status) = self.nodes[node].status()
            && let Some((state, peer)) = state_of(output, status)
        {
            self.note_state(node, state, peer);
        }
        if self.faults.has_aimed_faults() {
            self.faults
                .watch_output(&mut self.queue, &mut self.meter, node, output);
        }
    }

    fn on_core_event(&mut self, node: NodeIndex, event: &CoreEvent) {
        match *event {
            CoreEvent::StoreStalled { ticket } => {
                let start = self.nodes[node].starts;
                self.queue
                    .schedule(0, Event::CancelUpdate { node, start, ticket });
            }
            CoreEvent::NotApplied { call } => {
                if let Some(call) = self.calls.get_mut(call) {
                    call.is_not_applied = true;
                }
            }
            CoreEvent::ListingPartial { call } => {
                if self.calls.listings.partial.insert(call) {
                    self.meter.count(Counter::ListingsPartial);
                }
            }
            // Siblings found by the simulator's own gets were not seen by clients.
            CoreEvent::SiblingsRead { .. } if self.rest.has_read_keys() => {}
            _ => {
                self.observe_membership(node, event);
                if let CoreEvent::Reaped { key } = event {
                    self.meter.features.note_key(key.clone(), Feature::Reaping.bit());
                }
                self.meter.count_event(self.queue.now(), event);
            }
        }
    }

    /// Sends `message`, leaving a placeholder in its place. Inlined to avoid an extra copy.
    #[inline(always)]
    pub fn send(&mut self, from: NodeIndex, to: NodeId, message: &mut Message) {
        let to = NodeIndex::from_id(to);
        let to = if self.nodes[to].exists {
            to
        } else {
            self.nodes.names.receiver(from, to, message)
        };

        if let Message::Replica(message) = message {
            self.meter.on_sent(self.queue.now(), (from, to), message);
        }
        self.attach_load(from, to, message);
        let traffic = self
            .meter
            .traffic_of(self.queue.now(), &self.nodes, from, to, message);
        if self.nodes.links.is_some() {
            self.send_on_link((from, to), traffic, take_message(message));
        } else {
            self.send_without_link((from, to), traffic, message);
        }
    }

    #[inline(always)]
    fn send_without_link(
        &mut self,
        (from, to): (NodeIndex, NodeIndex),
        traffic: Traffic,
        message: &mut Message,
    ) {
        // A lost message has no arrival, and a duplicated one has two.
        let mut arrivals = self.network.send(self.queue.now(), (from, to), message);
        let first = arrivals.next();
        let second = arrivals.next();
        let arrivals = [first, second].map(|after| Some(self.queue.now() + after?));
        self.record(|recorder, snapshot| {
            recorder.record_send(snapshot, from, to, traffic, message, arrivals);
        });

        let delivery = |message| Event::Deliver {
            from,
            to,
            traffic,
            delta_bytes: None,
            message,
        };
        if let Some(second) = second {
            self.queue.schedule(second, delivery(message.clone()));
        }
        if let Some(first) = first {
            self.queue.schedule(first, delivery(take_message(message)));
        }
    }

    /// Records that `node` is in `state`. If that state is rare, a fault may be injected to coincide with it.
    pub fn note_state(&mut self, node: NodeIndex, state: State, peer: Option<NodeId>) {
        let situation = situation_of(&self.nodes[node], self.queue.now());
        let state = in_situation(state, situation);
        if let Some(beginning) = self.meter.states.note(self.queue.now(), state, situation) {
            self.faults
                .on_beginning(&mut self.queue, beginning, node, peer.map(NodeIndex::from_id));
        }
    }

    /// Counts a suspicion as false if the suspect was running, and its links to `node` were not cut, for the
    /// full duration of a request or probe.
    fn note_suspicion(&mut self, node: NodeIndex, suspect: NodeIndex) {
        let now_ns = self.queue.now();
        let cluster = &self.scenario.cluster;
        let since_ns = now_ns.saturating_sub(cluster.request_timeout.max(cluster.swim_interval).ns());

        let has_run = self.nodes[suspect]
            .up_since(now_ns)
            .is_some_and(|up_ns| up_ns <= since_ns);
        let was_cut = [(node, suspect), (suspect, node)]
            .iter()
            .any(|link| self.network.was_cut_since(*link, since_ns));
        if has_run && !was_cut {
            self.meter.false_suspicions += 1;
        }
    }

    fn observe_membership(&mut self, node: NodeIndex, event: &CoreEvent) {
        match event {
            CoreEvent::RingChanged { .. } => {
                self.nodes.update_ring(self.queue.now(), node);
                self.record(|recorder, snapshot| recorder.record_ring(snapshot, node));
                self.inform(|oracle, snapshot| oracle.on_ring_changed(snapshot, node));
                if self.oracle.evidence.cancelled_ring.is_some() {
                    self.note_state(node, State::ChangeCancelled, None);
                }
            }
            CoreEvent::OldCopy { .. } => self.nodes[node].disk.is_unnoticed_copy = false,
            CoreEvent::Suspected { node: suspect } => {
                self.meter.on_suspicion(self.queue.now(), *suspect, &self.nodes);
                self.note_suspicion(node, NodeIndex::from_id(*suspect));
            }
            CoreEvent::Alive { node: peer } => {
                self.notify_link_of_return((node, NodeIndex::from_id(*peer)));
            }
            CoreEvent::MemberChanged { .. } => {
                self.inform(|oracle, snapshot| oracle.on_members_changed(snapshot, node));
            }
            _ => {}
        }
    }
}

#[inline(always)]
fn take_message(message: &mut Message) -> Message {
    mem::replace(message, Message::Liveness(LivenessMessage::Ping))
}
