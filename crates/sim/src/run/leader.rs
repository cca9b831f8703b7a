//! A simulated leader-based store, as a baseline for Cartwheel's leaderless design.
//!
//! The homes of a key form a group, which replicates a log with Multi-Paxos (`omnipaxos`). As in the
//! leaderless design, a client can send its request to any node. That node acts as its router: it forwards
//! the request to the leader, which responds once a majority has synced the entry.
//!
//! The oracles for Cartwheel's core assume dots and hints, so this design has a separate event loop. It
//! shares the clients, the network, the faults and the linearizability check, so that a seed produces the
//! same visits and faults in both designs.

mod clients;
mod faults;
mod groups;
mod log;
mod messages;
mod nodes;
mod reads;
mod replica;
mod router;
mod store;
mod verdict;

use std::collections::BTreeMap;
use std::rc::Rc;

use cartwheel_core::id::CallId;
use xxhash_rust::xxh3::Xxh3Default;

use self::clients::{Call, Response};
use self::groups::Groups;
use self::nodes::{Node, NodeInput};
use self::store::{Command, Request};
use super::faults::Faults;
use super::{Observers, PROGRESS_INTERVAL_EVENTS};
use crate::report::timeline::Timeline;
use crate::report::{Report, Traffic};
use crate::scenario::DiskSpeeds;
use crate::scenario::counter::Counter;
use crate::scenario::faults::Fault;
use crate::scenario::file::ScenarioFile;
use crate::streams::Streams;
use crate::util::index::{ClientIndex, NodeIndex};
use crate::workload::Clients;
use crate::world::event_queue::Origin;
use crate::world::event_queue::event_seeds::EventSeeds;
use crate::world::event_queue::queue::Queue;
use crate::world::network::{LinkFault, Network};

const CHECK_INTERVAL_NS: u64 = 100_000_000;

pub(super) fn simulate<'a>(scenario: &'a ScenarioFile, seed: u64, observers: Observers<'a>) -> Report {
    if let Err(error) = scenario.check_leader() {
        panic!("{error}");
    }

    let mut run = Run::new(scenario, Streams::new(seed), observers);
    run.begin();
    run.run();
    run.finish(seed)
}

/// A scheduled event. `Node` is ignored if the node has restarted since, and `Response` and `ClientCrash` if
/// their call has ended.
#[derive(Debug)]
enum Event {
    Node {
        node: NodeIndex,
        start: u32,
        input: NodeInput,
    },
    Visit {
        client: ClientIndex,
    },
    Attempt {
        client: ClientIndex,
        crash_after_ns: Option<u64>,
    },
    Arrival {
        node: NodeIndex,
        call: CallId,
        request: Rc<Request>,
        timeout_ns: u64,
    },
    Response {
        call: CallId,
        response: Response,
    },
    ClientCrash {
        call: CallId,
    },
    Fault(Origin, Fault),
    NemesisFault,
    Start {
        node: NodeIndex,
    },
    Resume {
        node: NodeIndex,
    },
    Reconnect {
        links: Vec<(NodeIndex, NodeIndex)>,
        effect: LinkFault,
    },
    AllFaultsEnd,
    CheckConvergence,
}

/// The state of one run of the leader-based design.
struct Run<'a> {
    scenario: &'a ScenarioFile,
    observers: Observers<'a>,
    streams: Streams,
    now_ns: u64,
    queue: Queue<Event>,
    seeds: EventSeeds,
    groups: Groups,
    nodes: Vec<Node>,
    disk_speeds: DiskSpeeds,
    network: Network,
    clients: Clients,
    calls: BTreeMap<CallId, Call>,
    calls_begun: u64,
    faults: Faults,
    have_faults_ended: bool,
    log_messages_sent: u64,
    meter: Meter,
    has_converged: bool,
}

#[derive(Default)]
struct Meter {
    digest: Xxh3Default,
    events: u64,
    elections: u64,
    counters: BTreeMap<Counter, u64>,
    bytes: BTreeMap<Traffic, u64>,
    timeline: Timeline,
}

impl Meter {
    fn count(&mut self, counter: Counter) {
        *self.counters.entry(counter).or_default() += 1;
    }

    fn add_to_digest(&mut self, words: &[u64]) {
        for word in words {
            self.digest.update(&word.to_le_bytes());
        }
    }
}

impl<'a> Run<'a> {
    fn new(scenario: &'a ScenarioFile, streams: Streams, observers: Observers<'a>) -> Self {
        let groups = Groups::of(scenario, streams);
        let nodes = scenario.cluster.nodes as usize;
        let mut clients = observers.clients(scenario, streams);
        clients.expect_no_siblings();
        clients.learn_ring(&groups.ring);

        Self {
            scenario,
            observers,
            streams,
            now_ns: 0,
            queue: Queue::new(),
            seeds: EventSeeds::new(streams),
            groups,
            nodes: (0..nodes).map(|_| Node::default()).collect(),
            disk_speeds: DiskSpeeds::new(scenario.disk.slow.as_deref(), scenario.duration),
            network: Network::of(scenario, nodes, streams),
            clients,
            calls: BTreeMap::new(),
            calls_begun: 0,
            faults: Faults::new(scenario, streams),
            have_faults_ended: false,
            log_messages_sent: 0,
            meter: Meter::default(),
            has_converged: false,
        }
    }

    fn begin(&mut self) {
        self.bootstrap_groups();
        for client in ClientIndex::all(self.clients.clients()) {
            let next = self.clients.think(client, 0);
            self.continue_client(client, next);
        }
        self.add_needed_clients();
        self.schedule_faults();
    }

    fn run(&mut self) {
        let end_ns = self
            .scenario
            .duration
            .ns()
            .saturating_add(self.scenario.settle.ns());
        while !self.has_converged
            && let Some(at_ns) = self.queue.next_time()
            && at_ns <= end_ns
        {
            self.now_ns = at_ns;
            self.meter.events += 1;

            self.observers.publish_time(at_ns);
            if self.meter.events.is_multiple_of(PROGRESS_INTERVAL_EVENTS) {
                self.observers.report_progress(at_ns);
            }
            if self.observers.wants_stop() {
                return;
            }

            let event = self.queue.pop().expect("an event is due");
            self.execute(event);
        }
    }

    fn execute(&mut self, event: Event) {
        match event {
            Event::Node { node, start, input } if self.node(node).starts == start => {
                self.handle(node, input);
            }
            Event::Node { .. } => {}
            Event::Visit { client } => self.begin_visit(client),
            Event::Attempt {
                client,
                crash_after_ns,
            } => self.begin_attempt(client, crash_after_ns),
            Event::Arrival {
                node,
                call,
                request,
                timeout_ns,
            } => {
                self.on_arrival(node, call, request, timeout_ns);
            }
            Event::Response { call, response } => self.on_response(call, response),
            Event::ClientCrash { call } => self.crash_client(call),
            Event::Fault(origin, fault) => self.inject(origin, &fault),
            Event::NemesisFault => self.inject_random_fault(),
            Event::Start { node } => self.end_downtime(node),
            Event::Resume { node } => self.resume(node),
            Event::Reconnect { links, effect } => self.reconnect(&links, effect),
            Event::AllFaultsEnd => self.end_all_faults(),
            Event::CheckConvergence => self.check_convergence(),
        }
    }

    /// Once the clients have stopped, each leader appends a final entry. A replica that has applied it has
    /// all earlier ones.
    fn check_convergence(&mut self) {
        self.schedule(CHECK_INTERVAL_NS, Event::CheckConvergence);
        if !self.clients.is_quiet() {
            return;
        }

        let open: Vec<usize> = self.open_groups().collect();
        self.has_converged = open.is_empty();
        for group in open {
            for home in self.groups[group].homes.clone() {
                if self.node(home).replicas[&group].is_leader() {
                    self.step(home, group, |replica| replica.propose(Command::Seal));
                }
            }
        }
    }

    /// Returns the groups in which some replica has not applied the final entry.
    fn open_groups(&self) -> impl Iterator<Item = usize> {
        (0..self.groups.len()).filter(|group| !self.is_sealed(*group))
    }

    fn is_sealed(&self, group: usize) -> bool {
        self.groups[group].homes.iter().all(|home| {
            let replica = self.nodes[home.position()].replicas.get(&group);
            replica.is_some_and(|replica| replica.store.is_sealed)
        })
    }

    fn is_fault_phase(&self) -> bool {
        self.now_ns < self.scenario.duration.ns()
    }

    fn node(&mut self, node: NodeIndex) -> &mut Node {
        &mut self.nodes[node.position()]
    }

    fn schedule(&mut self, after_ns: u64, event: Event) {
        self.queue.push(self.now_ns.saturating_add(after_ns), event);
    }

    fn schedule_input(&mut self, after_ns: u64, node: NodeIndex, input: NodeInput) {
        let start = self.node(node).starts;
        self.schedule(after_ns, Event::Node { node, start, input });
    }
}
