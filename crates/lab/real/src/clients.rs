//! The simulator's clients, running against real nodes with one task each.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cartwheel_check::{Exemption, Failure};
use cartwheel_core::{ClientError, ClientOp, Key, Quorum};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::index::{ClientIndex, KeyIndex};
use cartwheel_sim::scenario::{ClusterSpec, Span};
use cartwheel_sim::streams::Streams;
use cartwheel_sim::workload::{Clients, NextStep, OutgoingRequest};
use parking_lot::{Mutex, MutexGuard};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

use crate::http::Outcome;
use crate::places::Places;
use crate::{OnOperation, http};

/// How long a client waits beyond its request's timeout, as in the simulator.
const RESPONSE_TIME: Duration = Duration::from_millis(100);
/// How late Tokio's timers can fire, which is longer than a request takes.
const TIMER_ERROR: Duration = Duration::from_millis(2);
const UNEXPECTED_MAX: usize = 20;
const LOADERS_MAX: usize = 16;
/// The number up to which an open loop adds clients. Each needs a file descriptor.
const CLIENTS_MAX: usize = 200;

#[derive(Clone)]
pub struct ClientTasks {
    state: Arc<Mutex<State>>,
    nodes: Arc<[SocketAddr]>,
    cluster: Arc<ClusterSpec>,
    places: Arc<Places>,
    started_at: Instant,
    /// No visit starts at or after this time.
    end_ns: u64,
    on_operation: OnOperation,
}

#[derive(Debug)]
pub struct State {
    pub clients: Clients,
    pub unexpected: Vec<String>,
    /// The node (counted from 1) and send time of each successful request.
    pub successes: Vec<(u32, u64)>,
    written: BTreeSet<Key>,
}

impl State {
    /// Returns the keys to which a client has sent a write, each with its index among all keys.
    pub fn written_keys(&self) -> Vec<(KeyIndex, Key)> {
        let keys = self.clients.keys();
        let keys = KeyIndex::all(keys.len()).zip(keys.iter().cloned());
        keys.filter(|(_, key)| self.written.contains(key)).collect()
    }
}

impl ClientTasks {
    /// Creates the clients, and starts the run's clock.
    pub fn new(
        scenario: &ScenarioFile,
        seed: u64,
        nodes: Vec<SocketAddr>,
        places: Places,
        on_operation: OnOperation,
    ) -> Self {
        let mut clients = Clients::for_scenario(scenario, Streams::new(seed));
        let ring = scenario
            .first_ring()
            .expect("a checked scenario has a first ring");
        clients.learn_ring(&ring);

        let state = State {
            clients,

            unexpected: Vec::new(),
            successes: Vec::new(),
            written: BTreeSet::new(),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            nodes: nodes.into(),
            cluster: Arc::new(scenario.cluster.clone()),
            places: Arc::new(places),
            started_at: Instant::now(),
            end_ns: scenario.duration.ns(),
            on_operation,
        }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub fn elapsed(&self) -> Duration {
        self.started_at.elapsed()
    }

    /// Writes the keys that the workload preloads, and then restarts the run's clock.
    pub async fn load_keys(&mut self) {
        let mut loaders = JoinSet::new();
        let clients = self.state().clients.clients();
        for client in ClientIndex::all(clients.min(LOADERS_MAX)) {
            if self.state().clients.has_key_to_load(client) {
                loaders.spawn(self.clone().run_loader(client));
            }
        }
        loaders.join_all().await;
        self.started_at = Instant::now();
    }

    async fn run_loader(self, client: ClientIndex) {
        let time_limit = self.cluster.request_timeout.duration() + RESPONSE_TIME;
        while self.state().clients.has_key_to_load(client) {
            let mut next = NextStep::Ask(self.state().clients.begin(client, 0));
            while let NextStep::Ask(ask) = next {
                let outcome = http::send(self.nodes[ask.node.position()], &ask, time_limit).await;
                let mut state = self.state();
                state.written.insert(ask.key);

                next = state
                    .clients
                    .on_response(client, 0, outcome.result, outcome.may_have_arrived);
            }
        }
    }

    pub fn start(&self) -> JoinSet<()> {
        let mut state = self.state();
        let mut tasks = JoinSet::new();
        // Clients take the first arrivals in client order.
        for client in ClientIndex::all(state.clients.clients()) {
            let first = state.clients.think(client, 0);
            tasks.spawn(self.clone().run_client(client, 0, first));
        }
        drop(state);

        self.add_needed_clients(0, &mut tasks);
        tasks
    }

    fn add_needed_clients(&self, now_ns: u64, tasks: &mut JoinSet<()>) {
        let clients = &mut self.state().clients;
        while clients.clients() < CLIENTS_MAX
            && let Some((client, first)) = clients.add_client(now_ns)
        {
            tasks.spawn(self.clone().run_client(client, now_ns, first));
        }
    }

    pub fn now_ns(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Sleeps until `ns` after the start of the run.
    pub async fn sleep_until(&self, ns: u64) {
        let due = self.started_at + Duration::from_nanos(ns);
        let left = move || due.saturating_duration_since(Instant::now());
        if left() > TIMER_ERROR {
            sleep(left().saturating_sub(TIMER_ERROR)).await;
        }

        // Tokio's timers are too coarse for the rest.
        if !left().is_zero() {
            _ = spawn_blocking(move || std::thread::sleep(left())).await;
        }
    }

    /// Runs one client. A visit counts from its due time, so open-loop rows have the same times as in the
    /// simulator.
    async fn run_client(self, client: ClientIndex, mut now_ns: u64, mut next: NextStep) {
        let mut added = JoinSet::new();
        loop {
            let ask = match next {
                NextStep::Rest => break,
                NextStep::Ask(ask) => {
                    let backoff_ns = self.state().clients.take_backoff_ns(client);
                    self.sleep_until(now_ns.saturating_add(backoff_ns)).await;
                    ask
                }
                NextStep::Think(pause_ns) => {
                    let due_ns = now_ns.saturating_add(pause_ns);
                    if due_ns >= self.end_ns && !self.state().clients.has_late_visit(client, due_ns) {
                        let mut on_operation = &*self.on_operation;
                        self.state().clients.end_visits(client, now_ns, &mut on_operation);
                        break;
                    }
                    self.sleep_until(due_ns).await;
                    let ask = self.state().clients.begin(client, due_ns);
                    self.add_needed_clients(due_ns, &mut added);
                    ask
                }
            };
            (now_ns, next) = self.send(client, ask).await;
        }
        added.join_all().await;
    }

    /// Describes a failed write. Returns `None` for a read, or if the node was down.
    fn failure(&self, ask: &OutgoingRequest, outcome: &Outcome) -> Option<Failure> {
        let ClientOp::Put { options, .. } = &ask.op else {
            return None;
        };
        let error = outcome.error.clone()?;

        let resolve = |quorum: Quorum| {
            quorum
                .resolve(Quorum::Majority, self.cluster.n)
                .map_or(0, usize::from)
        };
        let confirms = options.node_confirms.map_or(0, usize::from);
        let w = resolve(self.cluster.w.0)
            .max(options.dw.map_or(0, resolve))
            .max(confirms);
        let pw = options.pw.map_or(0, resolve);
        // A strict write counts only homes.
        let pw = if options.sloppy { pw } else { pw.max(w) };

        let limit = match outcome.result {
            Some(Err(ClientError::SiblingsTooLarge { .. })) if self.cluster.siblings_bytes_max.is_some() => {
                Some(Exemption::SizeLimit)
            }
            Some(Err(ClientError::Overloaded { .. })) => Some(Exemption::Overloaded),
            _ => None,
        };
        let timeout_ns = ask.timeout.unwrap_or(self.cluster.request_timeout).ns();
        let members = (1..=self.nodes.len() as u32).collect();
        Some(Failure {
            error,
            limit,
            timeout_ns,
            w,
            pw,
            members,
            ..Failure::default()
        })
    }

    /// Makes one attempt. Returns its end time and the client's next step.
    async fn send(&self, client: ClientIndex, ask: OutgoingRequest) -> (u64, NextStep) {
        if let ClientOp::Put { .. } = ask.op {
            self.state().written.insert(ask.key.clone());
        }

        let sent_ns = self.now_ns();
        let time_limit = ask.timeout.unwrap_or(self.cluster.request_timeout).duration() + RESPONSE_TIME;
        let exchange = http::send(self.nodes[ask.node.position()], &ask, time_limit);
        let crash = async {
            match ask.crash_after.map(Span::duration) {
                Some(after) => sleep(after).await,
                None => std::future::pending().await,
            }
        };

        tokio::select! {
            outcome = self.places.carry(client, ask.node, time_limit, exchange) => {
                self.on_outcome(client, &ask, sent_ns, outcome.unwrap_or_else(Outcome::timed_out))
            }
            () = crash => {
                let restart_ns = self.state().clients.on_crash(client);
                sleep(Duration::from_nanos(restart_ns)).await;
                (self.now_ns(), NextStep::Ask(self.state().clients.ask(client)))
            }
        }
    }

    fn on_outcome(
        &self,
        client: ClientIndex,
        ask: &OutgoingRequest,
        sent_ns: u64,
        outcome: Outcome,
    ) -> (u64, NextStep) {
        let mut state = self.state();
        // Read the clock under the lock, so that rows are ordered by end time.
        let now_ns = self.now_ns();
        if let Some(Ok(_)) = outcome.result {
            state.successes.push((ask.node.number(), sent_ns));
        } else if let Some(failure) = self.failure(ask, &outcome) {
            state.clients.explain_failure(client, failure);
        }
        if let Some(unexpected) = outcome.unexpected
            && state.unexpected.len() < UNEXPECTED_MAX
        {
            state.unexpected.push(format!("{}: {unexpected}", ask.key));
        }

        let next = state
            .clients
            .on_response(client, now_ns, outcome.result, outcome.may_have_arrived);
        if let Some(row) = state.clients.take_row(now_ns) {
            (self.on_operation)(&row);
        }
        (now_ns, next)
    }
}
