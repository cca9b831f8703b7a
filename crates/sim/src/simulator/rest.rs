//! Runs the last phase of a run, the phase of rest: after the cluster has converged, its nodes must find nothing to
//! repair.
//!
//! The phase begins with the final reads. Then the simulator reads keys, without any client. In scenarios without anti-entropy, it also does so before the
//! cluster has converged, because read repair is then the only way to make the homes agree.

mod final_reads;

use cartwheel_core::id::{CallId, RequestId};
use cartwheel_core::read_policy::ReadPolicy;
use cartwheel_core::{ClientOp, ClientRequest, Input, Quorum, ReadOptions};

use self::final_reads::FinalReads;
use super::Simulator;
use super::convergence::{CHECK_INTERVAL, KEYS_PER_CHECK};

/// The maximum time, besides the phase of rest, in which nodes may still find something to do after converging.
const ACTIVITY_NS_MAX: u64 = 60_000_000_000;

#[derive(Debug, Default)]
pub(super) struct RestPhase {
    /// The time at which the cluster had converged.
    began_ns: Option<u64>,
    has_drained: bool,
    reads: u64,
    pub final_reads: FinalReads,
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

    /// Call this when all homes agree.
    pub(super) fn begin_rest(&mut self) {
        self.rest.began_ns = Some(self.now);
        self.oracle.rest.on_converged(self.now);
        self.continue_rest();
    }

    /// Reads some keys. It ends the run after the final reads and enough rest, or after the maximum time.
    pub(super) fn continue_rest(&mut self) {
        let rest_ns = if self.scenario.cluster.converges() { self.scenario.rest.ns() } else { 0 };
        let is_overdue = self.rest.began_ns.is_some_and(|ns| self.now > ns + rest_ns + ACTIVITY_NS_MAX);
        // The run must not end while members pass on a new state of the cluster.
        let mut may_end = self.continue_final_reads() && (rest_ns > 0 || self.cluster_states_agree());
        // Without anti-entropy, the run has not waited for tombstones, so some homes may just have reaped one. With it, a
        // final read may have dropped a sibling under last-write-wins, and only on the first `n_val` homes.
        if may_end && !self.homes_agree() {
            if !self.scenario.cluster.anti_entropy {
                self.read_keys(KEYS_PER_CHECK);
            }
            may_end = false;
        }
        if !may_end || rest_ns == 0 {
            self.converged = may_end || is_overdue;
            return;
        }
        // Each key is read about twice during the phase.
        let checks = (rest_ns / 2 / CHECK_INTERVAL.as_nanos() as u64).max(1);
        self.read_keys((self.clients.keys().len() as u64).div_ceil(checks));
        if is_overdue || self.now >= self.oracle.rest.last_work_ns + rest_ns {
            self.oracle.on_rest_over(self.now, rest_ns);
            self.converged = true;
        }
    }

    /// Each key is always read through the same node, as by a client that knows only one node.
    pub(super) fn read_keys(&mut self, count: u64) {
        let nodes = self.serving_nodes();
        // A get repairs only the homes that it has asked.
        let r =
            if self.scenario.read_policy() == ReadPolicy::AllAtOnce { Quorum::Default } else { Quorum::All };
        for _ in 0..count {
            let Some(key) = (self.rest.reads as usize).checked_rem(self.clients.keys().len()) else { return };
            let Some(node) = nodes.get(key % nodes.len().max(1)).copied() else { return };
            let call = self.next_call();
            self.read_key(call, node, key, ReadOptions { r, ..ReadOptions::default() });
        }
    }

    fn read_key(&mut self, call: CallId, node: u32, key: usize, options: ReadOptions) {
        self.rest.reads += 1;
        // Request ids of clients never get this high.
        let request = RequestId(u128::MAX - u128::from(self.rest.reads));
        let (key, op) = (self.clients.keys()[key].clone(), ClientOp::Get(options));
        self.handle(node, Input::Client(ClientRequest { call, request, key, op, timeout: None }));
    }
}
