//! Injection of the shared faults into the leader-based design.

use super::log::Log;
use super::{Event, Run};
use crate::run::faults::Faults;
use crate::run::faults::fault_log::FaultLog;
use crate::run::faults::target::{FaultTarget, Stop};
use crate::scenario::counter::Counter;
use crate::scenario::faults::{Fault, FaultKind};
use crate::util::index::NodeIndex;
use crate::world::disk::errors::DiskErrors;
use crate::world::event_queue::Origin;
use crate::world::network::{LinkFailure, LinkFault, Network};
use crate::world::nodes::process::Downtime;

impl Run<'_> {
    pub(super) fn schedule_faults(&mut self) {
        for (index, fault) in self.scenario.fault.iter().enumerate() {
            self.queue.push(
                fault.at.ns(),
                Event::Fault(FaultLog::listed(index), fault.clone()),
            );
        }
        if let Some(at_ns) = self.faults.first_draw_ns(self.scenario) {
            self.queue.push(at_ns, Event::NemesisFault);
        }
        self.queue.push(self.scenario.duration.ns(), Event::AllFaultsEnd);
    }

    pub(super) fn inject_random_fault(&mut self) {
        if !self.is_fault_phase() {
            return;
        }

        let are_steady = self
            .nodes
            .iter()
            .map(|node| node.is_running && node.downtime.is_steady(self.now_ns));
        let census = self
            .faults
            .census(self.now_ns, NodeIndex::all(self.nodes.len()).zip(are_steady));

        let (pause_ns, drawn) = self.faults.draw(self.now_ns, &census);
        self.schedule(pause_ns, Event::NemesisFault);
        if let Some((origin, fault)) = drawn {
            self.inject(origin, &fault);
        }
    }

    pub(super) fn inject(&mut self, origin: Origin, fault: &Fault) {
        if self.have_faults_ended {
            return;
        }
        match &fault.kind {
            FaultKind::CrashLoop { .. } | FaultKind::Flapping { .. } | FaultKind::RollingRestart { .. } => {
                self.inject_repeatedly(origin, fault);
            }
            _ => {
                self.faults.log.on_injected(origin, self.now_ns, fault);
                let strike = self.inject_common_fault(fault);
                self.faults.log.note(origin, strike);
            }
        }
    }

    pub(super) fn end_downtime(&mut self, node: NodeIndex) {
        if !self.node(node).is_running && self.node(node).downtime.down_until_ns <= self.now_ns {
            self.start(node);
        }
    }

    /// Handles the inputs that arrived during a pause, unless that has been extended.
    pub(super) fn resume(&mut self, node: NodeIndex) {
        if self.node(node).downtime.paused_until_ns > self.now_ns {
            return;
        }
        for input in self.node(node).deferred.take().unwrap_or_default() {
            self.handle(node, input);
        }
    }

    pub(super) fn reconnect(&mut self, links: &[(NodeIndex, NodeIndex)], effect: LinkFault) {
        for (from, to) in links {
            self.network.remove_fault(self.now_ns, *from, *to, effect);
        }
    }

    pub(super) fn end_all_faults(&mut self) {
        self.have_faults_ended = true;
        self.network.heal(self.now_ns);

        for node in NodeIndex::all(self.nodes.len()) {
            self.node(node).downtime.down_until_ns = 0;
            self.end_downtime(node);
            self.resume(node);
        }
        self.schedule(0, Event::CheckConvergence);
    }
}

impl FaultTarget for Run<'_> {
    fn now_ns(&self) -> u64 {
        self.now_ns
    }

    fn faults_end_ns(&self) -> u64 {
        self.scenario.duration.ns()
    }

    fn node_count(&self) -> usize {
        self.nodes.len()
    }

    fn exists(&self, _: NodeIndex) -> bool {
        true
    }

    fn is_running(&self, node: NodeIndex) -> bool {
        self.nodes[node.position()].is_running
    }

    fn downtime(&mut self, node: NodeIndex) -> &mut Downtime {
        &mut self.node(node).downtime
    }

    fn disk_errors(&mut self, node: NodeIndex) -> &mut DiskErrors {
        &mut self.node(node).disk_errors
    }

    fn faults(&mut self) -> &mut Faults {
        &mut self.faults
    }

    fn network(&mut self) -> &mut Network {
        &mut self.network
    }

    fn count(&mut self, counter: Counter) {
        self.meter.count(counter);
    }

    /// Stops a node. The power can also fail after a kill, which leaves unsynced writes in the machine's
    /// memory.
    fn stop(&mut self, node: NodeIndex, stop: Stop) -> bool {
        let process = &mut self.nodes[node.position()];
        let was_running = std::mem::take(&mut process.is_running);
        let (counter, close): (Counter, fn(&Log)) = match stop {
            Stop::PowerLoss => (Counter::Crashes, Log::lose_power),
            _ if !was_running => return false,
            Stop::Kill => (Counter::Kills, Log::end_sync),
            Stop::Clean => (Counter::Restarts, Log::sync_now),
        };

        if matches!(stop, Stop::PowerLoss) && process.logs.values().any(Log::needs_sync) {
            self.meter.count(Counter::UnsyncedUpdatesLost);
        }
        for log in process.logs.values() {
            close(log);
        }

        if was_running {
            process.replicas.clear();
            process.router.requests.clear();
            process.log_messages.clear();
            process.deferred = None;
            self.break_connections(node);
            self.meter.count(counter);
        }
        was_running
    }

    fn on_pause(&mut self, node: NodeIndex) {
        let process = &mut self.nodes[node.position()];
        // From now on, inputs are deferred. An extended pause keeps those that already are.
        process.deferred.get_or_insert_default();
        self.queue
            .push(process.downtime.paused_until_ns, Event::Resume { node });
    }

    fn schedule_start(&mut self, after_ns: u64, node: NodeIndex) {
        self.schedule(after_ns, Event::Start { node });
    }

    fn schedule_reconnect(&mut self, failure: LinkFailure) {
        self.schedule(
            failure.lasts_ns,
            Event::Reconnect {
                links: failure.links,
                effect: failure.effect,
            },
        );
    }

    fn schedule_part(&mut self, after_ns: u64, origin: Origin, part: Fault) {
        self.schedule(after_ns, Event::Fault(origin, part));
    }
}
