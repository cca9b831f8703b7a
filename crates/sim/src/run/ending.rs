//! The end of a run. Once the faults have ended, the cluster must converge: no work is pending, and the
//! replicas agree. In the rest phase that follows, the nodes must find nothing to repair.
//!
//! The rest phase starts with the final reads. After those, the simulator keeps reading keys itself, without
//! a client. In scenarios without anti-entropy it also does so before convergence, because only read repair
//! can make the homes agree.

pub(crate) mod final_reads;
mod pace;
mod pending_work;
mod report;

use std::time::Duration;

use cartwheel_core::id::{CallId, RequestId};
use cartwheel_core::read_policy::ReadPolicy;
use cartwheel_core::{ClientOp, ClientRequest, Input, Quorum, ReadOptions};

use self::final_reads::FinalReads;
use self::pace::Pace;
use self::pending_work::{Work, WorkKind, work_in_cluster};
use super::Simulator;
use crate::scenario::DiskSpec;
use crate::util::index::{KeyIndex, NodeIndex};
use crate::world::event_queue::Event;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The extra delay after a check that finds only storage requests pending. Nodes scan their disks at fixed
/// intervals, for example for old tombstones, and every check could otherwise coincide with a scan.
const CHECK_SHIFT: Duration = Duration::from_micros(1_700);

/// The number of checks over which the simulator tries to read all keys, when only read repair can make the
/// homes converge.
const CHECKS_PER_PASS: u64 = 10;

/// How long nodes may keep finding work after convergence and the last final read, not counting the rest
/// period itself.
const ACTIVITY_NS_MAX: u64 = 60_000_000_000;

#[derive(Debug, Default)]
pub(crate) struct RestPhase {
    /// When the cluster converged.
    began_ns: Option<u64>,
    /// Whether any check has found no pending work.
    has_drained: bool,
    /// The total of the cluster's repairs at each extension of `settle`.
    extensions: Vec<u64>,
    /// The nodes whose stores have been busy at every check since all other work has ended.
    busy_stores: Option<Vec<NodeIndex>>,
    is_over: bool,
    /// The number of gets that the simulator has sent itself.
    reads: u64,
    pub final_reads: FinalReads,
    pub pace: Pace,
}

impl RestPhase {
    pub fn new(disk: &DiskSpec) -> Self {
        Self {
            pace: Pace::new(disk),
            ..Self::default()
        }
    }

    /// Starts `settle` again if the total of `repairs` has grown. Returns `true` if it was extended.
    pub fn try_extend(&mut self, repairs: u64) -> bool {
        /// Nodes that repair each other forever must not keep the run from ending.
        const EXTENSIONS_MAX: usize = 100;

        let has_progressed = self.extensions.last().is_none_or(|last| *last < repairs);
        if self.has_begun() || self.extensions.len() >= EXTENSIONS_MAX || !has_progressed {
            return false;
        }
        self.extensions.push(repairs);
        true
    }

    /// Records whose stores are `busy` now, and returns whether each has been idle at some check.
    fn has_each_store_paused(&mut self, busy: &[NodeIndex]) -> bool {
        let always_busy = self.busy_stores.get_or_insert_with(|| busy.to_vec());
        always_busy.retain(|node| busy.contains(node));
        always_busy.is_empty()
    }

    pub fn is_over(&self) -> bool {
        self.is_over
    }

    pub fn has_begun(&self) -> bool {
        self.began_ns.is_some()
    }

    /// Returns whether the simulator has started reading keys. Clients have stopped by then, so all later
    /// gets are its own.
    pub fn has_read_keys(&self) -> bool {
        self.reads > 0
    }
}

impl Simulator<'_> {
    /// Checks for convergence, and takes the next step towards ending the run.
    pub fn check_convergence(&mut self) {
        self.operate(|operator, console| {
            operator.repeat_lost_removals(console);
            None
        });
        if self.meter.converged_ns.is_none() && self.clients.is_quiet() && self.all_keys_agree() {
            self.meter.converged_ns = Some(self.queue.now());
        }

        let cluster = &self.scenario.cluster;
        let needs_reads = cluster.read_repair && !cluster.anti_entropy;
        let mut interval = CHECK_INTERVAL;
        if self.rest.has_begun() {
            self.continue_rest();
        } else if self.pending_work().next().is_none() || self.is_only_scanning() {
            self.report_drained();
            // The `finish_` calls do work: each starts its stage, and returns `false` until a later check.
            if self.homes_agree() && self.finish_application() && self.finish_listings() {
                self.begin_rest();
            } else if needs_reads {
                self.read_keys(CHECKS_PER_PASS);
            }
        } else if needs_reads && self.is_in_second_half_of_settle() && !self.homes_agree() {
            // Homes that disagree would keep their reapers busy forever.
            self.read_keys(CHECKS_PER_PASS);
        } else if self.pending_work().all(|work| work.kind == WorkKind::Storage) {
            interval += CHECK_SHIFT;
        }

        if !self.rest.is_over {
            self.queue
                .schedule(interval.as_nanos() as u64, Event::CheckConvergence);
        }
    }

    /// Returns whether only passing storage requests have been pending for a while. The periodic scans of many slow
    /// disks may never all pause at once.
    fn is_only_scanning(&mut self) -> bool {
        if !self.is_in_second_half_of_settle()
            || self.pending_work().any(|work| work.kind != WorkKind::Storage)
        {
            self.rest.busy_stores = None;
            return false;
        }

        let is_busy = |node: &NodeIndex| {
            let status = self.nodes[*node].status();
            status.is_some_and(|status| status.storage_in_flight() > 0)
        };
        let busy = Vec::from_iter(self.nodes.indexes().filter(is_busy));
        self.rest.has_each_store_paused(&busy)
    }

    fn is_in_second_half_of_settle(&self) -> bool {
        self.queue.now() + self.scenario.settle.ns() / 2 > self.time_limit_ns()
    }

    /// Returns whether the homes of all keys agree, or need not, because no mechanism makes them converge.
    fn homes_agree(&self) -> bool {
        !self.scenario.cluster.converges() || self.all_keys_agree()
    }

    fn all_keys_agree(&self) -> bool {
        let ring = self.nodes.latest_ring();
        let agrees = |key| self.nodes.homes_agree_on(&ring, key);
        if !self.clients.keys().iter().all(agrees) {
            return false;
        }
        // `read_keys` leaves out the ledger's keys, so read repair cannot be relied on for them.
        !self.scenario.cluster.anti_entropy || self.ledger.keys().all(agrees)
    }

    /// Returns the work that must finish before the cluster can converge.
    fn pending_work(&self) -> impl Iterator<Item = Work> {
        let mut waiting = Vec::new();
        if !self.clients.is_quiet() || !self.ledger.is_quiet() || self.is_application_busy() {
            waiting.push(Work::other("clients are waiting"));
        }
        if !self.operator.is_idle() || self.operator.has_waiting_administrator(&self.nodes) {
            waiting.push(Work::other("operators are waiting"));
        }

        // An application's values may keep expiring for days.
        let in_cluster = work_in_cluster(self.scenario, &self.queue, &self.nodes)
            .filter(|work| self.host.is_none() || work.kind != WorkKind::Expiry);
        waiting.into_iter().chain(in_cluster)
    }

    /// Notifies the oracles the first time that no work is pending.
    fn report_drained(&mut self) {
        if !self.rest.has_drained {
            self.rest.has_drained = true;
            let ring = self.nodes.latest_ring();
            self.inform(|oracle, snapshot| oracle.on_drained(snapshot, &ring));
        }
    }

    /// Starts the rest phase. All homes must agree.
    fn begin_rest(&mut self) {
        self.rest.began_ns = Some(self.queue.now());
        self.oracle.checks.rest.on_converged(self.queue.now());
        self.continue_rest();
    }

    /// Reads some keys, and ends the run once the final reads are done and the cluster has been idle long
    /// enough, or at the time limit.
    fn continue_rest(&mut self) {
        let rest_ns = if self.scenario.cluster.converges() {
            self.scenario.rest.ns()
        } else {
            0
        };

        let are_reads_done = self.continue_final_reads();
        // The run must not end while members are still gossiping a new cluster state.
        let is_finished = are_reads_done && (rest_ns > 0 || self.nodes.cluster_states_agree());
        let since_ns = self.rest.began_ns.unwrap_or(0).max(self.rest.final_reads.last_ns);
        let is_overdue = self.queue.now() > since_ns + rest_ns + ACTIVITY_NS_MAX;
        if !is_finished {
            self.rest.is_over = is_overdue;
            return;
        }

        // Without anti-entropy, the run has not waited for tombstones, so some homes may just have reaped
        // one. With it, a final read may have dropped a sibling under last-write-wins, and only on the first
        // `n_val` homes.
        if !self.homes_agree() {
            if !self.scenario.cluster.anti_entropy {
                self.read_keys(CHECKS_PER_PASS);
            }
            self.rest.is_over = is_overdue;
            return;
        }
        if rest_ns == 0 {
            self.rest.is_over = true;
            return;
        }

        // Each key is read about twice during the phase, if the cluster is fast enough.
        self.read_keys((rest_ns / 2 / CHECK_INTERVAL.as_nanos() as u64).max(1));
        if is_overdue || self.queue.now() >= self.oracle.checks.rest.last_work_ns + rest_ns {
            self.oracle
                .checks
                .rest
                .on_rest_over(self.queue.now(), rest_ns, &mut self.oracle.findings);
            self.rest.is_over = true;
        }
    }

    /// Reads `1 / checks` of the keys. Each key is always read through the same node, like a client that
    /// knows only one node.
    fn read_keys(&mut self, checks: u64) {
        let allowance = self.rest.pace.allowance(self.queue.now(), &self.scenario.cluster);
        let count = (self.clients.keys().len() as u64)
            .div_ceil(checks)
            .min(allowance as u64);
        let nodes = self.nodes.serving();

        // Only a get that requires all homes is certain to query and repair them.
        let repairs_all = self.scenario.read_policy() == ReadPolicy::AllAtOnce
            && self.scenario.cluster.read_repair_chance.is_none();
        let r = if repairs_all { Quorum::Default } else { Quorum::All };

        for _ in 0..count {
            let Some(key) = (self.rest.reads as usize).checked_rem(self.clients.keys().len()) else {
                return;
            };
            let Some(node) = nodes.get(key % nodes.len().max(1)).copied() else {
                return;
            };
            let call = self.calls.next_id();
            let options = ReadOptions {
                r,
                ..ReadOptions::default()
            };
            self.read_key(call, node, KeyIndex::from_position(key), options);
        }
    }

    fn read_key(&mut self, call: CallId, node: NodeIndex, key: KeyIndex, options: ReadOptions) {
        self.rest.reads += 1;
        self.rest.pace.begin(call);

        // Client request IDs never get this high.
        let request = RequestId(u128::MAX - u128::from(self.rest.reads));
        let key = self.clients.key(key).clone();
        let op = ClientOp::Get(options);
        self.handle(
            node,
            Input::Client(ClientRequest {
                call,
                request,
                key,
                op,
                timeout: None,
            }),
        );
    }

    /// Starts more final reads, and returns whether all keys have been read.
    fn continue_final_reads(&mut self) -> bool {
        let allowance = self.rest.pace.allowance(self.queue.now(), &self.scenario.cluster);
        let keys = self.rest.final_reads.next_keys(&self.clients, allowance);
        let nodes = if keys.is_empty() {
            Vec::new()
        } else {
            self.nodes.serving()
        };

        // If no mechanism makes the homes converge, the state of a key is only known by reading all of them.
        let r = if self.scenario.cluster.converges() {
            Quorum::Default
        } else {
            Quorum::All
        };

        for key in keys {
            let call = self.calls.next_id();
            let node = nodes
                .get(call.0 as usize % nodes.len().max(1))
                .copied()
                .unwrap_or(NodeIndex::FIRST);
            self.rest.final_reads.begin(call, key, node);
            let options = ReadOptions {
                r,
                sloppy: false,
                notfound_ok: Some(true),
                ..ReadOptions::default()
            };
            self.read_key(call, node, key, options);
        }
        self.rest.final_reads.are_complete()
    }

    /// Returns whether the cluster has converged, or the scenario's time limit is reached.
    pub fn is_over(&self) -> bool {
        // The rest phase has its own deadline, which can be after the time limit.
        let is_time_up = self.queue.stop_at_ns >= self.time_limit_ns() && !self.rest.has_begun();
        self.rest.is_over || is_time_up || self.queue.is_empty()
    }

    /// Returns the end time of the run, or the time at which it was stopped if it is not over.
    pub fn end_ns(&self) -> u64 {
        if self.rest.is_over {
            self.queue.now()
        } else if self.is_over() {
            // Delayed messages can keep a run going beyond its limit.
            self.time_limit_ns().max(self.queue.now())
        } else {
            self.queue.stop_at_ns
        }
    }

    fn time_limit_ns(&self) -> u64 {
        let healed_ns = self.scenario.duration.ns() + self.standstill.length_ns(self.queue.now());
        healed_ns + self.scenario.settle.ns() * (1 + self.rest.extensions.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_that_is_busy_at_every_check_keeps_the_cluster_from_resting() {
        let [n1, n2] = [1, 2].map(NodeIndex::from_number);
        let mut rest = RestPhase::default();

        assert!(!rest.has_each_store_paused(&[n1, n2]));
        assert!(!rest.has_each_store_paused(&[n1]));
        assert!(!rest.has_each_store_paused(&[n1, n2]));
        assert!(rest.has_each_store_paused(&[n2]));
    }
}
