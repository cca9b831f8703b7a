//! A model of the nodes' drivers, which connects the nodes to each other and to the clients.

use std::time::Duration;

use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::message::Message;
use cartwheel_core::storage::{StorageCompletion, StorageError, StorageOp, StorageRequest};
use cartwheel_core::{ClientReply, ClientRequest, ClockReading, Config, Event, Input, Node, Output};

use super::{World, words};
use crate::schedules::client::Failure;

pub enum Step {
    /// A point at which the clock may jump.
    Clock {
        has_expiry: bool,
    },
    Request(ClientRequest),
    Store(StorageRequest),
    Sync,
    /// The message leaves its node and arrives immediately.
    Send {
        to: u64,
        message: Message,
    },
    Receive {
        from: u64,
        message: Message,
    },
    Respond(ClientReply),
}

impl Step {
    pub(super) fn writes_to_disk(&self) -> bool {
        match self {
            Self::Store(request) => {
                matches!(
                    request.op,
                    StorageOp::Apply { .. } | StorageOp::SaveCluster { .. }
                )
            }
            step => matches!(step, Self::Sync),
        }
    }
}

impl World<'_> {
    pub(super) fn start(&mut self, node: u64) {
        let config = Config {
            founding_wait: Duration::ZERO,
            leave_wait: Duration::ZERO,
            keeps_inventory: false,
            tombstone_retention: None,
            background_rate_max: 10_000,
            flaw: self.setting.story.flaw,
            ..Config::new(NodeId(node), self.setting.ring.clone())
        };
        let machine = &mut self.machines[node as usize - 1];
        let boot = machine.disk.open(node);
        machine.node = Some(Box::new(Node::start(
            config,
            boot,
            machine.clock(self.now),
            &mut self.outbox,
        )));
        machine.next_readings.clear();
        self.machines
            .iter_mut()
            .for_each(|peer| _ = peer.next_readings.remove(&node));
        self.report_commits(node);
    }

    /// Passes the clock readings that are due to the nodes.
    pub(super) fn read_clocks(&mut self) {
        self.record_clock_doubts();
        for node in self.nodes() {
            for peer in self.nodes().filter(|peer| *peer != node) {
                let own = &self.machines[node as usize - 1];
                let other = &self.machines[peer as usize - 1];
                let is_due = own.next_readings.get(&peer).is_none_or(|at| *at <= self.now);
                if is_due && own.is_reachable() && other.is_reachable() {
                    let reading =
                        ClockReading::new(NodeId(peer), own.clock(self.now), other.clock(self.now).wall);
                    self.handle(node, Input::Clock(reading));
                    let next = self.now + reading.repeat_after();
                    self.machine(node).next_readings.insert(peer, next);
                }
            }
        }
    }

    fn report_commits(&mut self, node: u64) {
        let commits = self.machine(node).disk.commits;
        self.handle(node, Input::Storage(StorageCompletion::Holds { commits }));
    }

    pub(super) fn handle(&mut self, node: u64, input: Input) {
        let machine = &mut self.machines[node as usize - 1];
        let now = machine.clock(self.now);
        let core = machine.node.as_mut().expect("only a running node takes steps");
        let jumps = core.status().clock_jumps();
        core.handle(now, input, &mut self.outbox);
        core.check_invariants();
        if core.status().clock_jumps() != jumps {
            machine.next_readings.clear();
        }
        let mut cancelled = Vec::new();
        for output in self.outbox.drain() {
            match output {
                Output::Send { to, message } => {
                    self.steps.push_back((node, Step::Send { to: to.0, message }));
                }
                Output::Storage(request) => self.steps.push_back((node, Step::Store(request))),
                Output::Reply(reply) => self.steps.push_back((node, Step::Respond(reply))),
                Output::Event(Event::StoreStalled { ticket }) if machine.cancel(ticket) => {
                    cancelled.push(ticket);
                }
                Output::Event(Event::NotApplied { call }) => {
                    for client in self.clients.iter_mut().filter(|client| client.call == Some(call)) {
                        client.is_not_applied = true;
                    }
                }
                Output::StartOver { .. } => panic!("n{node} considers its disk stale"),
                Output::Event(_) | Output::AdminReply(_) | Output::Contact { .. } | Output::Listing(_) => {}
            }
        }
        for ticket in cancelled {
            let result = Err(StorageError::Failed);
            self.handle(
                node,
                Input::Storage(StorageCompletion::Applied { ticket, result }),
            );
        }
    }

    pub(super) fn take(&mut self, node: u64, step: Step) {
        let machine = self.machine(node);
        if machine.node.is_none()
            || machine.is_cut_off && matches!(step, Step::Send { .. } | Step::Receive { .. })
        {
            return;
        }
        if let Some(waiting) = machine
            .pause
            .as_mut()
            .or(machine.hang.as_mut().filter(|_| step.writes_to_disk()))
        {
            return waiting.push(step);
        }
        match step {
            Step::Clock { .. } => {}
            // A driver that resumes from a pause drops the requests of disconnected clients.
            Step::Request(request) if self.client_of(request.call).is_none() => {}
            Step::Request(request) => {
                self.record_clock_doubts();
                self.handle(node, Input::Client(request));
            }
            Step::Store(request) => self.store(node, request),
            Step::Sync => {
                if let Some(through) = self.machine(node).disk.sync() {
                    self.report_commits(node);
                    self.handle(node, Input::Storage(StorageCompletion::Synced { through }));
                }
            }
            Step::Send { to, message } => self.take(to, Step::Receive { from: node, message }),
            Step::Receive { from, message } => self.handle(
                node,
                Input::Peer {
                    from: NodeId(from),
                    message,
                },
            ),
            Step::Respond(reply) => self.respond(reply),
        }
    }

    fn store(&mut self, node: u64, request: StorageRequest) {
        let write = match &request.op {
            StorageOp::Apply { update, .. } => update.write().cloned(),
            _ => None,
        };
        let completion = self.machine(node).disk.execute(request);
        let StorageCompletion::Applied {
            result: Ok(Ok(change)),
            ..
        } = &completion
        else {
            return self.handle(node, Input::Storage(completion));
        };
        if let Some((dot, write)) = change.dot.zip(write)
            && self.executions.iter().all(|(known, _)| *known != dot)
        {
            self.note(|_| format!("n{node} executes the write of {}", words::client(write.request)));
            self.executions.push((dot, write));
        }
        self.handle(node, Input::Storage(completion));
        self.steps.push_back((node, Step::Sync));
    }

    pub(super) fn client_of(&self, call: CallId) -> Option<usize> {
        self.clients.iter().position(|client| client.call == Some(call))
    }

    pub(super) fn wake_client(&mut self, index: usize) {
        let client = &mut self.clients[index];
        if client.call.is_some() {
            return self.fail(index, &Failure::NoResponse);
        }
        let machine = &self.machines[client.node as usize - 1];
        if machine.node.is_none() && !machine.is_without_power {
            return self.fail(index, &Failure::Unreachable);
        }
        self.calls += 1;
        let call = CallId(self.calls);
        let op = client.begin_attempt(call, self.now);
        let request = ClientRequest {
            call,
            request: client.id,
            key: self.setting.key.clone(),
            op,
            timeout: None,
        };
        self.steps.push_back((client.node, Step::Request(request)));
        self.note(|world| words::request(&world.clients[index]));
    }

    fn respond(&mut self, reply: ClientReply) {
        let Some(index) = self.client_of(reply.call) else {
            return;
        };
        match reply.result {
            Ok(answer) => {
                let answer = answer.shown_to_client(self.clients[index].id);
                self.note(|world| words::answer(&world.clients[index], &answer));
                self.clients[index].on_answer(&answer, self.now);
            }
            Err(error) => self.fail(index, &Failure::Error(error)),
        }
    }

    pub(super) fn fail(&mut self, index: usize, failure: &Failure) {
        self.note(|world| words::failure(&world.clients[index], failure));
        self.clients[index].on_failure(failure, self.now);
        // Without a quorum, the rest of the story would only fail.
        if self
            .machines
            .iter()
            .filter(|machine| machine.is_healthy())
            .count()
            < 2
        {
            self.recover();
        }
    }
}
