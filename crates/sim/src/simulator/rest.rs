//! Runs the last phase of a run, the phase of rest: after the cluster has converged, its nodes must find nothing to
//! repair.
//!
//! The simulator reads keys here, without any client. In scenarios without anti-entropy, it also does so before the
//! cluster has converged, because read repair is then the only way to make the homes agree.

use cartwheel_core::id::RequestId;
use cartwheel_core::{ClientOp, ClientRequest, Input, ReadOptions};

use super::Simulator;
use super::convergence::CHECK_INTERVAL;

/// The maximum time, besides the phase of rest, in which nodes may still find something to do after converging.
const ACTIVITY_NS_MAX: u64 = 60_000_000_000;

#[derive(Debug, Default)]
pub(super) struct RestPhase {
    /// The time at which the cluster had converged.
    began_ns: Option<u64>,
    has_drained: bool,
    reads: u64,
}

impl RestPhase {
    pub fn has_begun(&self) -> bool {
        self.began_ns.is_some()
    }

    /// Clients have stopped once the simulator reads keys, so all later gets are its own.
    pub fn has_read_keys(&self) -> bool {
        self.reads > 0
    }
}

impl Simulator<'_> {
    /// Tells the oracles that no work is pending, when this is so for the first time.
    pub(super) fn report_drained(&mut self) {
        if !std::mem::replace(&mut self.rest.has_drained, true) {
            let ring = self.latest_ring();
            self.inform(|oracle, snapshot| oracle.on_drained(snapshot, &ring));
        }
    }

    /// Call this when all homes agree. It ends the run if the scenario has no phase of rest.
    pub(super) fn begin_rest(&mut self) {
        if self.scenario.rest.is_zero() || !self.scenario.cluster.converges() {
            self.converged = true;
        } else {
            self.rest.began_ns = Some(self.now);
            self.oracle.rest.on_converged(self.now);
        }
    }

    /// Reads some keys. It ends the run after enough rest, or after the maximum time.
    pub(super) fn continue_rest(&mut self) {
        let rest_ns = self.scenario.rest.ns();
        // Each key is read about twice during the phase.
        let checks = (rest_ns / 2 / CHECK_INTERVAL.as_nanos() as u64).max(1);
        self.read_keys((self.clients.keys().len() as u64).div_ceil(checks));
        let began_ns = self.rest.began_ns.unwrap_or(self.now);
        if self.now >= self.oracle.rest.last_work_ns + rest_ns {
            self.converged = true;
        } else if self.now > began_ns + rest_ns + ACTIVITY_NS_MAX {
            self.oracle.on_rest_timeout(self.now);
            self.converged = true;
        }
    }

    /// Each key is always read through the same node, as by a client that knows only one node.
    pub(super) fn read_keys(&mut self, count: u64) {
        self.oracle.stale_reads.are_clients_done = true;
        let nodes = self.serving_nodes();
        for _ in 0..count {
            let at = self.rest.reads as usize % self.clients.keys().len();
            let Some(node) = nodes.get(at % nodes.len().max(1)).copied() else { return };
            self.rest.reads += 1;
            let request = ClientRequest {
                call: self.next_call(),
                // Request ids of clients never get this high.
                request: RequestId(u128::MAX - u128::from(self.rest.reads)),
                key: self.clients.keys()[at].clone(),
                op: ClientOp::Get(ReadOptions::default()),
                timeout: None,
            };
            self.handle(node, Input::Client(request));
        }
    }
}
