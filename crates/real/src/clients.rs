//! Runs the simulator's clients against real nodes, each in a task of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use cartwheel_check::WriteId;
use cartwheel_sim::scenario::Span;
use cartwheel_sim::workload::{Clients, NextStep, OutgoingRequest};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::http;

#[derive(Clone)]
pub struct ClientTasks {
    state: Arc<Mutex<State>>,
    nodes: Arc<[SocketAddr]>,
    started_at: Instant,
    closed: watch::Receiver<bool>,
}

#[derive(Debug)]
pub struct State {
    pub clients: Clients,
    /// The tags of the versions that each write has created. A write with several tags was applied more than once.
    pub tags: BTreeMap<WriteId, BTreeSet<String>>,
    pub unexpected: Vec<String>,
}

impl State {
    pub fn record_versions(&mut self, versions: Vec<(WriteId, String)>) {
        for (write, tag) in versions {
            self.tags.entry(write).or_default().insert(tag);
        }
    }

    /// Checks whether a write was applied more than once, under different dots. This can happen when a response is
    /// late. The checker must then allow an old version of the write to appear again, because nothing is lost by that.
    pub fn was_applied_twice(&self, write: WriteId) -> bool {
        self.tags.get(&write).is_some_and(|tags| tags.len() > 1)
    }
}

const UNEXPECTED_MAX: usize = 20;

impl ClientTasks {
    /// The clients start no new requests after the signal `closed`.
    pub fn new(clients: Clients, nodes: Vec<SocketAddr>, closed: watch::Receiver<bool>) -> Self {
        let state = Arc::new(Mutex::new(State { clients, tags: BTreeMap::new(), unexpected: Vec::new() }));
        Self { state, nodes: nodes.into(), started_at: Instant::now(), closed }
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

    fn now_ns(&self) -> u64 {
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

    async fn send(&self, client: usize, ask: OutgoingRequest) -> NextStep {
        let crash = async {
            match ask.crash_after.map(Span::duration) {
                Some(after) => sleep(after).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            outcome = http::send(self.nodes[ask.node], &ask) => {
                let now_ns = self.now_ns();
                let mut state = self.state();
                if let Some(unexpected) = outcome.unexpected && state.unexpected.len() < UNEXPECTED_MAX {
                    state.unexpected.push(format!("{}: {unexpected}", ask.key));
                }
                state.record_versions(outcome.versions);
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
