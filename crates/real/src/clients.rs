//! Runs the simulator's clients against real nodes, each in a task of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use cartwheel_check::{Exemption, Failure, WriteId};
use cartwheel_core::{ClientError, ClientOp, Quorum};
use cartwheel_sim::scenario::{ClusterSpec, Span};
use cartwheel_sim::workload::{Clients, NextStep, OutgoingRequest};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::http;
use crate::places::Places;

#[derive(Clone)]
pub struct ClientTasks {
    state: Arc<Mutex<State>>,
    nodes: Arc<[SocketAddr]>,
    cluster: Arc<ClusterSpec>,
    places: Arc<Places>,
    started_at: Instant,
    closed: watch::Receiver<bool>,
}

#[derive(Debug)]
pub struct State {
    pub clients: Clients,
    /// The tags of the versions that each write has created. A write with several tags was applied more than once.
    pub tags: BTreeMap<WriteId, BTreeSet<String>>,
    pub unexpected: Vec<String>,
    /// The node, counted from 1, and the time at which it was asked, of each request that succeeded.
    pub successes: Vec<(u32, u64)>,
}

impl State {
    pub fn record_versions(&mut self, versions: Vec<(WriteId, String)>) {
        for (write, tag) in versions {
            self.tags.entry(write).or_default().insert(tag);
        }
    }

    /// Checks whether a write was applied more than once because its client repeated it. The second version may then
    /// appear after the first one was replaced.
    pub fn was_repeated_and_applied_twice(&self, write: WriteId) -> bool {
        self.clients.truth().is_write_repeated(write)
            && self.tags.get(&write).is_some_and(|tags| tags.len() > 1)
    }
}

const UNEXPECTED_MAX: usize = 20;

impl ClientTasks {
    /// The clients start no new requests after the signal `closed`.
    pub fn new(
        clients: Clients,
        cluster: &ClusterSpec,
        nodes: Vec<SocketAddr>,
        places: Places,
        closed: watch::Receiver<bool>,
    ) -> Self {
        let state = State { clients, tags: BTreeMap::new(), unexpected: Vec::new(), successes: Vec::new() };
        let (state, cluster) = (Arc::new(Mutex::new(state)), Arc::new(cluster.clone()));
        Self {
            state,
            nodes: nodes.into(),
            cluster,
            places: Arc::new(places),
            started_at: Instant::now(),
            closed,
        }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn elapsed(&self) -> Duration {
        self.started_at.elapsed()
    }

    pub fn start(&self) -> JoinSet<()> {
        let count = self.state().clients.clients();
        (0..count).map(|client| self.clone().run_client(client)).collect()
    }

    pub fn now_ns(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    async fn run_client(mut self, client: usize) {
        let now_ns = self.now_ns();
        let mut next = self.state().clients.think(client, now_ns);
        loop {
            next = match next {
                NextStep::Rest => return,
                NextStep::Ask(ask) => self.send(client, ask).await,
                NextStep::Think(ns) => {
                    // If the sender was dropped, this also counts as the signal.
                    tokio::select! {
                        () = sleep(Duration::from_nanos(ns)) => {}
                        _ = self.closed.wait_for(|closed| *closed) => return,
                    }
                    let now_ns = self.now_ns();
                    NextStep::Ask(self.state().clients.begin(client, now_ns))
                }
            };
        }
    }

    /// Describes a write that failed with `error`. It returns `None` for a read.
    fn failure(&self, ask: &OutgoingRequest, error: String) -> Option<Failure> {
        let ClientOp::Put { options, .. } = &ask.op else { return None };
        let resolve =
            |quorum: Quorum| quorum.resolve(Quorum::Majority, self.cluster.n).map_or(0, usize::from);
        let (w, pw) = (resolve(self.cluster.w.0), options.pw.map_or(0, resolve));
        let limit = match &error {
            error if error.starts_with("409") => {
                self.cluster.siblings_bytes_max.and(Some(Exemption::SizeLimit))
            }
            error => error.contains("overload").then_some(Exemption::Overloaded),
        };
        let timeout_ns = ask.timeout.unwrap_or(self.cluster.request_timeout).ns();
        let (pw, members) =
            (if options.sloppy { pw } else { pw.max(w) }, (1..=self.nodes.len() as u32).collect());
        Some(Failure { error, limit, timeout_ns, w, pw, members, ..Failure::default() })
    }

    async fn send(&self, client: usize, ask: OutgoingRequest) -> NextStep {
        let sent_ns = self.now_ns();
        let patience = ask.timeout.unwrap_or(self.cluster.request_timeout).duration();
        let crash = async {
            match ask.crash_after.map(Span::duration) {
                Some(after) => sleep(after).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            outcome = self.places.carry((client, ask.node), patience, http::send(self.nodes[ask.node], &ask)) => {
                let now_ns = self.now_ns();
                let mut state = self.state();
                let Some(outcome) = outcome else {
                    let timeout = ClientError::Timeout { needed: 1, got: 0 };
                    return state.clients.on_response(client, now_ns, Some(Err(timeout)), true);
                };
                if let Some(unexpected) = outcome.unexpected && state.unexpected.len() < UNEXPECTED_MAX {
                    state.unexpected.push(format!("{}: {unexpected}", ask.key));
                }
                state.record_versions(outcome.versions);
                if let Some(Ok(_)) = outcome.result {
                    state.successes.push((ask.node as u32 + 1, sent_ns));
                } else if let Some(failure) = outcome.error.and_then(|error| self.failure(&ask, error)) {
                    state.clients.explain_failure(client, failure);
                }
                state.clients.on_response(client, now_ns, outcome.result, outcome.may_have_arrived)
            }
            () = crash => {
                let restart_ns = self.state().clients.on_crash(client);
                sleep(Duration::from_nanos(restart_ns)).await;
                NextStep::Ask(self.state().clients.ask(client))
            }
        }
    }
}
