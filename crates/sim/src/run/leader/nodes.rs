//! The nodes, with their replicas, timers and disks.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use cartwheel_core::id::CallId;
use omnipaxos::ballot_leader_election::Ballot;

use super::Run;
use super::groups::Group;
use super::log::Log;
use super::messages::Message;
use super::reads::Question;
use super::replica::{Replica, Waiter};
use super::router::Router;
use super::store::{Command, Outcome, Request};
use crate::streams::Component;
use crate::util::index::NodeIndex;
use crate::world::disk::errors::DiskErrors;
use crate::world::event_queue::event_seeds::{DiskWork, EventPlace, Subject};
use crate::world::nodes::process::Downtime;

/// A node. Its maps have an entry for each group that it belongs to.
#[derive(Default)]
pub struct Node {
    pub is_running: bool,
    pub starts: u32,
    pub logs: BTreeMap<usize, Log>,
    /// Empty while the node is down.
    pub replicas: BTreeMap<usize, Replica>,
    pub router: Router,
    /// Whether a sync is in progress. One sync covers all logs.
    is_syncing: bool,
    /// When the disk will have applied all writes.
    written_ns: u64,
    /// The numbered log messages in flight to this node, by group and sender, in order.
    pub log_messages: BTreeMap<(usize, NodeIndex), VecDeque<(u64, Message)>>,
    /// The inputs that have arrived during the current pause, or `None` if the node is not paused.
    pub deferred: Option<Vec<NodeInput>>,
    pub downtime: Downtime,
    pub disk_errors: DiskErrors,
    pub client_requests: u64,
    pub disk_requests: u64,
}

#[derive(Debug)]
pub enum NodeInput {
    Client {
        call: CallId,
        request: Rc<Request>,
        timeout_ns: u64,
    },
    Peer {
        from: NodeIndex,
        group: usize,
        message: Message,
    },
    /// The message with this number in [`Node::log_messages`] has arrived.
    LogMessage {
        from: NodeIndex,
        group: usize,
        number: u64,
    },
    /// An answer that is ready to send. For a get, the disk read has completed.
    Answer(Waiter, Outcome),
    Synced,
    /// A heartbeat round has ended.
    Tick,
    /// The router's wait for the answer to `call` has ended.
    Unanswered {
        call: CallId,
    },
}

impl Run<'_> {
    /// Bootstraps the groups. The first elections take no time, because the leaderless design is also ready
    /// immediately.
    pub(super) fn bootstrap_groups(&mut self) {
        let loaded = self.load_keys();
        for (index, group) in self.groups.iter().enumerate() {
            let logs: Vec<Log> = group.homes.iter().map(|_| Log::default()).collect();
            let replicas = start_group(group, &logs, &loaded[index]);
            for ((home, log), replica) in group.homes.iter().zip(logs).zip(replicas) {
                self.nodes[home.position()].logs.insert(index, log);
                self.nodes[home.position()].replicas.insert(index, replica);
            }
        }

        for node in NodeIndex::all(self.nodes.len()) {
            self.node(node).is_running = true;
            let mut stream = self.streams.stream(Component::Boot {
                node: node.index(),
                at_ns: 0,
            });
            self.schedule_input(stream.below(self.round_ns()), node, NodeInput::Tick);
        }
    }

    /// Returns the length of a heartbeat round. A replica stands for election after two rounds without its
    /// leader.
    fn round_ns(&self) -> u64 {
        self.scenario.election_timeout().ns() / 2
    }

    pub(super) fn start(&mut self, node: NodeIndex) {
        let process = &mut self.nodes[node.position()];
        let start =
            |(group, log): (&usize, &Log)| (*group, Replica::start(&self.groups[*group], node, log.clone()));
        process.replicas = process.logs.iter().map(start).collect();
        process.starts += 1;
        process.is_running = true;
        process.is_syncing = false;
        process.written_ns = 0;
        process.downtime.on_start();

        // An empty step sends the messages that the replicas have queued while starting.
        self.step_all(node, |_| {});
        self.schedule_input(self.round_ns(), node, NodeInput::Tick);
    }

    pub(super) fn handle(&mut self, node: NodeIndex, input: NodeInput) {
        let process = self.node(node);
        if !process.is_running {
            return;
        }
        if let Some(deferred) = &mut process.deferred {
            deferred.push(input);
            return;
        }

        let stalled_until_ns = match &input {
            NodeInput::Synced => process.disk_errors.stalled_until(None),
            NodeInput::Answer(waiter, _) if waiter.request.put.is_none() => {
                process.disk_errors.reads_stalled_until()
            }
            _ => 0,
        };
        if stalled_until_ns > self.now_ns {
            self.schedule_input(stalled_until_ns - self.now_ns, node, input);
            return;
        }

        self.meter.add_to_digest(&[self.now_ns, node.index().into()]);
        match input {
            NodeInput::Client {
                call,
                request,
                timeout_ns,
            } => self.route(node, call, request, timeout_ns),
            NodeInput::Peer { from, group, message } => self.on_message((from, node), group, message),
            NodeInput::LogMessage { from, group, number } => self.on_log_message(from, node, group, number),
            NodeInput::Answer(waiter, outcome) => self.send_answer(node, &waiter, outcome),
            NodeInput::Synced => {
                for log in self.node(node).logs.values() {
                    log.end_sync();
                }
                self.node(node).is_syncing = false;
                self.step_all(node, Replica::on_synced);
            }
            NodeInput::Tick => {
                self.step_all(node, Replica::tick);
                self.schedule_input(self.round_ns(), node, NodeInput::Tick);
            }
            NodeInput::Unanswered { call } => self.on_unanswered(node, call),
        }
    }

    fn send_answer(&mut self, node: NodeIndex, waiter: &Waiter, outcome: Outcome) {
        let group = waiter.request.group;
        let answer = Message::Answer {
            call: waiter.call,
            outcome,
            ballot: self.node(node).replicas[&group].ballot(),
            traffic: waiter.request.traffic(),
        };
        self.send((node, waiter.router), group, answer);
    }

    pub(super) fn on_message(
        &mut self,
        (from, node): (NodeIndex, NodeIndex),
        group: usize,
        message: Message,
    ) {
        let label = message.label();
        self.meter
            .add_to_digest(&[from.index().into(), group as u64, label.kind as u64, label.bytes]);
        self.meter.add_to_digest(&label.numbers);
        if from != node {
            *self.meter.bytes.entry(label.traffic).or_default() += label.bytes;
        }

        match message {
            Message::Paxos(message) => self.step(node, group, |replica| replica.receive(message)),
            Message::Forward { call, request } => {
                let reads = self.scenario.cluster.leader_reads.unwrap_or_default();
                let waiter = Waiter {
                    router: from,
                    call,
                    request,
                };
                self.step(node, group, |replica| replica.on_request(waiter, reads));
            }
            Message::Answer {
                call,
                outcome,
                ballot,
                ..
            } => {
                self.on_answer(node, call, outcome);
                self.learn_leader(node, group, ballot);
            }
            Message::AskIfLeader(question) => {
                if self.node(node).replicas[&group].ballot() <= question.ballot {
                    self.send((node, from), group, Message::StillLeader(question));
                }
            }
            Message::StillLeader(question) => {
                self.step(node, group, |replica| replica.on_confirmation(from, question));
            }
            Message::Elected(ballot) => self.learn_leader(node, group, ballot),
        }
    }

    fn step_all(&mut self, node: NodeIndex, act: fn(&mut Replica)) {
        let groups: Vec<usize> = self.node(node).replicas.keys().copied().collect();
        for group in groups {
            self.step(node, group, act);
        }
    }

    /// Runs `act` on a replica, and executes the resulting effects.
    pub(super) fn step(&mut self, node: NodeIndex, group: usize, act: impl FnOnce(&mut Replica)) {
        let Node { replicas, logs, .. } = self.node(node);
        let replica = replicas.get_mut(&group).expect("the node is a home");
        let log = logs[&group].clone();
        let was_leader = replica.is_leader();
        let old_ballot = replica.ballot();
        let old_writes = log.writes();

        act(replica);
        let messages = replica.take_messages();
        let answers = replica.take_answers();
        let ballot = replica.ballot();
        let questions = replica.take_questions();

        if replica.is_leader() && !was_leader {
            self.meter.elections += 1;
            self.announce_leader(node, group, ballot);
        }
        for message in messages {
            let to = self.groups[group].home(message.get_receiver());
            self.send((node, to), group, Message::Paxos(message));
        }
        for question in questions {
            self.ask_followers(node, group, question);
        }
        for (waiter, outcome) in answers {
            self.schedule_answer(node, waiter, outcome);
        }

        if ballot != old_ballot {
            self.learn_leader(node, group, ballot);
        }

        if log.writes() > old_writes {
            let begins_ns = self.node(node).written_ns.max(self.now_ns);
            self.node(node).written_ns = begins_ns + self.disk_time_ns(node, DiskWork::Write);
        }
        if log.needs_sync() && !self.node(node).is_syncing {
            self.begin_sync(node);
        }
    }

    fn ask_followers(&mut self, node: NodeIndex, group: usize, question: Question) {
        for home in self.groups[group].homes.clone() {
            if home != node {
                self.send((node, home), group, Message::AskIfLeader(question));
            }
        }
    }

    fn schedule_answer(&mut self, node: NodeIndex, waiter: Waiter, outcome: Outcome) {
        let is_read = waiter.request.put.is_none();
        let took_ns = if is_read {
            self.disk_time_ns(node, DiskWork::Read)
        } else {
            0
        };
        self.schedule_input(took_ns, node, NodeInput::Answer(waiter, outcome));
    }

    /// Tells the routers outside the group about its new leader. The members learn of it through Paxos.
    fn announce_leader(&mut self, leader: NodeIndex, group: usize, ballot: Ballot) {
        for router in NodeIndex::all(self.nodes.len()) {
            if !self.groups[group].homes.contains(&router) {
                self.send((leader, router), group, Message::Elected(ballot));
            }
        }
    }

    fn begin_sync(&mut self, node: NodeIndex) {
        self.node(node).is_syncing = true;
        for log in self.node(node).logs.values() {
            log.begin_sync();
        }

        let queued_ns = self.node(node).written_ns.saturating_sub(self.now_ns);
        let took_ns = self.disk_time_ns(node, DiskWork::Sync);
        self.schedule_input(queued_ns + took_ns, node, NodeInput::Synced);
    }

    /// Draws the duration of a disk operation, and counts it towards the node's load unless it is a sync.
    fn disk_time_ns(&mut self, node: NodeIndex, work: DiskWork) -> u64 {
        let disk = &self.scenario.disk;
        let latency = match work {
            DiskWork::Read => &disk.read,
            DiskWork::Write => &disk.write,
            _ => &disk.sync,
        };
        if work != DiskWork::Sync
            && self.is_fault_phase()
            && self.clients.statistics.is_measuring(self.now_ns)
        {
            self.node(node).disk_requests += 1;
        }

        let seed = self
            .seeds
            .seed(self.now_ns, EventPlace::Disk { node, work }, Subject::NONE);
        self.disk_speeds
            .took_ns(node.number(), self.now_ns, latency.sample(&mut seed.draws()))
    }
}

/// Starts the replicas of `group` on `logs`, elects its first leader, and commits `entries`.
fn start_group(group: &Group, logs: &[Log], entries: &[Command]) -> Vec<Replica> {
    let mut replicas: Vec<Replica> = group
        .homes
        .iter()
        .zip(logs)
        .map(|(home, log)| Replica::start(group, *home, log.clone()))
        .collect();
    let leader = group.pid(group.first_leader) as usize - 1;
    replicas[leader].stand_for_election();
    run_instantly(&mut replicas, logs);

    for entry in entries {
        replicas[leader].propose(entry.clone());
    }
    run_instantly(&mut replicas, logs);
    for replica in &mut replicas {
        // This applies the entries. Nobody waits for their answers.
        replica.take_answers();
    }
    replicas
}

/// Completes all syncs and delivers all messages, until there are no more.
fn run_instantly(replicas: &mut [Replica], logs: &[Log]) {
    loop {
        for log in logs {
            log.sync_now();
        }
        let messages: Vec<_> = replicas.iter_mut().flat_map(Replica::take_messages).collect();
        if messages.is_empty() {
            return;
        }
        for message in messages {
            replicas[message.get_receiver() as usize - 1].receive(message);
        }
    }
}
