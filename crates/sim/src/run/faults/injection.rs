//! Injecting and ending faults.

use cartwheel_core::message::{LivenessMessage, Message};

use super::copy_processes::Admission;
use super::fault_log::Strike;
use super::target::{FaultTarget, Stop};
use super::{Census, Faults, NO_SUCH_NODE};
use crate::run::Simulator;
use crate::scenario::counter::Counter;
use crate::scenario::faults::{Fault, FaultKind};
use crate::util::index::NodeIndex;
use crate::world::disk::Disk;
use crate::world::disk::errors::DiskErrors;
use crate::world::event_queue::{CopyEvent, Event, FaultEnd, Origin};
use crate::world::nemesis::coinciding::Hazard;
use crate::world::network::{LinkFailure, Network};
use crate::world::nodes::process::{Downtime, Process};

/// The delay of a data loss that happens at once.
const NO_DELAY_NS: u64 = 0;

impl Simulator<'_> {
    pub fn inject_random_fault(&mut self) {
        if !self.queue.is_fault_phase() {
            return;
        }

        let census = self.census();
        let (pause_ns, drawn) = self.faults.draw(self.queue.now(), &census);
        self.queue.schedule(pause_ns, Event::NemesisFault);
        if let Some((origin, fault)) = drawn {
            self.inject(origin, &fault);
        }
    }

    pub fn inject_coinciding_fault(
        &mut self,
        node: NodeIndex,
        peer: Option<NodeIndex>,
        hazard: Option<Hazard>,
    ) {
        let census = self.census();
        if let Some((origin, fault)) = self
            .faults
            .draw_coinciding(&self.queue, &census, node, peer, hazard)
        {
            self.meter.count(Counter::CoincidingFaults);
            self.inject(origin, &fault);
        }
    }

    /// Takes a census for the nemesis, which never targets nodes that have left the cluster but are still
    /// running.
    fn census(&self) -> Census {
        let now_ns = self.queue.now();
        let existing = self.nodes.existing_processes();
        let is_steady = |process: &Process| {
            process.node.is_some() && process.downtime.is_steady(now_ns) && !process.is_gone()
        };
        self.faults
            .census(now_ns, existing.map(|(process, node)| (node, is_steady(process))))
    }

    pub fn inject(&mut self, origin: Origin, fault: &Fault) {
        if !matches!(fault.kind, FaultKind::After { .. }) {
            self.faults.log.on_injected(origin, self.queue.now(), fault);
            self.record(|recorder, snapshot| recorder.record_fault(snapshot, fault));
            self.oracle
                .evidence
                .excuses
                .on_fault(self.queue.now(), fault, self.scenario.duration.ns());
            self.faults
                .healing
                .note_possible_loss(self.queue.now(), fault, NO_DELAY_NS);
        }

        let crashes_before = self.meter.count_of(Counter::Crashes);
        let key_wipes_before = self.meter.count_of(Counter::KeyWipes);
        self.apply_fault(origin, fault);
        let crashes = self.meter.count_of(Counter::Crashes) - crashes_before;
        let key_wipes = self.meter.count_of(Counter::KeyWipes) - key_wipes_before;

        // The crash of a `Crash` is the fault itself. Other faults crash nodes as a side effect.
        let own_crashes = u64::from(matches!(fault.kind, FaultKind::Crash));
        self.count_parts_of_fault(Counter::Crashes, crashes.saturating_sub(own_crashes));
        // Only `WipeKey` wipes keys, so the first wipe is always the fault itself.
        self.count_parts_of_fault(Counter::KeyWipes, key_wipes.saturating_sub(1));
        self.record(|recorder, snapshot| recorder.record_effects(snapshot));
    }

    /// Counts `parts` of the events in `counter` as parts of a fault, rather than faults of their own.
    fn count_parts_of_fault(&mut self, counter: Counter, parts: u64) {
        if parts > 0 {
            *self.meter.parts_of_faults.entry(counter.name()).or_default() += parts;
        }
    }

    /// Applies `fault`, and logs whether it took effect. The arms that return early do their own logging.
    fn apply_fault(&mut self, origin: Origin, fault: &Fault) {
        let strike = match &fault.kind {
            FaultKind::Join
            | FaultKind::Leave
            | FaultKind::Replace { .. }
            | FaultKind::Remove
            | FaultKind::Reshare { .. } => self.request_membership_change(origin, fault),
            FaultKind::RaiseN { .. } | FaultKind::Cancel { .. } => {
                self.operator.request_plan_change(&mut self.queue, origin, fault)
            }
            FaultKind::SetProps { .. }
            | FaultKind::SetQuorums { .. }
            | FaultKind::ResetProps { .. }
            | FaultKind::SetType { .. } => {
                self.request_setting(origin, fault);
                return;
            }
            FaultKind::After { event, node, then } => {
                self.faults.aim(&mut self.queue, origin, *event, *node, then);
                return;
            }
            FaultKind::Partition { .. }
            | FaultKind::PartialPartition { .. }
            | FaultKind::DropAcks { .. }
            | FaultKind::LateLink { .. }
            | FaultKind::NarrowLink { .. }
            | FaultKind::SlowNode { .. }
            | FaultKind::OneWay { .. }
            | FaultKind::PowerCut => self.inject_common_fault(fault),
            FaultKind::CrashLoop { .. } | FaultKind::Flapping { .. } | FaultKind::RollingRestart { .. } => {
                self.inject_repeatedly(origin, fault);
                return;
            }
            FaultKind::RestoreCluster { back, empty } => self.restore_cluster(fault.lasts, *back, empty),
            FaultKind::CopyStopped { nodes } => self.copy_stopped(fault.lasts, nodes),
            FaultKind::RollBack { nodes } => self.roll_back(fault.lasts, nodes),
            _ => self.inject_node_fault(origin, fault),
        };

        if strike.is_ok() {
            self.meter.features.on_fault(self.queue.now(), fault);
        }
        self.faults.log.note(origin, strike);
    }

    /// Injects a fault of one node's process, clock or disk.
    fn inject_node_fault(&mut self, origin: Origin, fault: &Fault) -> Strike {
        let first = fault.nodes().first().copied();
        let node = NodeIndex::from_number(first.expect("`apply_fault` passes on only single-node faults"));
        if !self.nodes[node].exists {
            return NO_SUCH_NODE;
        }

        match fault.kind {
            FaultKind::Crash | FaultKind::Kill | FaultKind::Pause | FaultKind::DiskStall { .. } => {
                self.inject_common_fault(fault)
            }
            FaultKind::Restart => {
                self.check_stop(node)?;
                self.inject_common_fault(fault)
            }
            FaultKind::Suspend => {
                let paused_ns = self.pause(node, fault.lasts)?;
                self.nodes[node].clock.suspended_ns += paused_ns;
                self.meter.count(Counter::Suspends);
                Ok(())
            }
            FaultKind::ClockJump { by_ms: 0 } => Err("the clock jumped by 0 ms"),
            FaultKind::ClockJump { by_ms } => {
                self.nodes[node].clock.jump(by_ms * 1_000);
                self.meter.count(Counter::ClockJumps);
                Ok(())
            }
            FaultKind::CopyBeside { back } => {
                self.faults
                    .copy_processes
                    .start(&mut self.queue, &self.nodes, node, fault.lasts, back)?;
                self.meter.count(Counter::CopiesBeside);
                Ok(())
            }
            FaultKind::WipeKey { ref carts } => {
                self.lose_records(node, carts, Disk::wipe_key, Counter::KeyWipes)
            }
            FaultKind::CorruptRecord { ref carts } => {
                self.lose_records(node, carts, Disk::damage_key, Counter::CorruptRecords)
            }
            _ => self.inject_disk_fault(origin, node, fault),
        }
    }

    /// Handles an event of a [copy process](super::copy_processes), unless it has stopped. That is a second
    /// process with the name of `original`, which runs on a copy of its disk.
    pub fn on_copy(&mut self, original: NodeIndex, start: u32, event: &CopyEvent) {
        let copies = &mut self.faults.copy_processes;
        if !copies.is_running(original, start) {
            return;
        }

        match *event {
            CopyEvent::Stop => _ = copies.stop(original),
            CopyEvent::Timer => copies.on_timer(&mut self.queue, &self.nodes, original),
            CopyEvent::Connect { peer } => self.connect_copy(original, peer),
        }
    }

    fn connect_copy(&mut self, original: NodeIndex, peer: NodeIndex) {
        let copies = &mut self.faults.copy_processes;
        match copies.connect(self.queue.now(), &self.nodes, &self.network, original, peer) {
            Some(Admission::Accepted) => self.replace_original(original),
            Some(Admission::Rejected(reply)) => {
                // Like a real node, the peer pings the original to find out whether it is still alive.
                self.send(peer, original.id(), &mut Message::Liveness(LivenessMessage::Ping));
                self.faults
                    .copy_processes
                    .on_rejection(&mut self.queue, &self.nodes, original, peer, reply);
            }
            None => {}
        }
    }

    /// Restarts the node on the disk of its copy process.
    fn replace_original(&mut self, original: NodeIndex) {
        if let Some(disk) = self.faults.copy_processes.stop(original)
            && self.nodes[original].exists
        {
            self.lose_power(original);
            self.faults.healing.note_loss(self.queue.now(), NO_DELAY_NS);
            self.replace_disk(original, disk);
            self.start(original);
        }
    }

    pub fn end_fault(&mut self, end: FaultEnd) {
        if self.standstill.is_on() {
            return;
        }
        match end {
            FaultEnd::Restart { node, start } => {
                let process = &self.nodes[node];
                let is_due = process.starts == start && process.downtime.down_until_ns <= self.queue.now();
                if process.exists && process.node.is_none() && is_due {
                    self.start(node);
                }
            }
            FaultEnd::LyingSync { node } => self.nodes[node].disk.set_lying(false),
            FaultEnd::DiskFull { node } => self.free_disk_space(node),
            // After the fault phase the network is already healed, and this has no effect.
            FaultEnd::Links { links, fault } => {
                for (from, to) in links {
                    self.network.remove_fault(self.queue.now(), from, to, fault);
                }
            }
        }
    }

    /// Repairs the links, the clocks, and all disks except full ones.
    pub fn end_passing_faults(&mut self) {
        self.network.heal(self.queue.now());
        self.faults.copy_processes.stop_all();
        self.faults.aimed.clear();

        for process in self.nodes.iter_mut() {
            process.disk.set_lying(false);
            process.disk_errors.end(self.queue.now());
        }

        // An application's values may keep expiring for days, so its run does not wait for them.
        if self.host.is_none() {
            self.advance_clocks_for_expiry();
        }
    }

    /// Starts every node that is down, and repairs all links and disks.
    pub fn end_all_faults(&mut self) {
        self.record(|recorder, snapshot| recorder.record_end_of_faults(snapshot));
        self.end_passing_faults();

        for node in self.nodes.indexes() {
            self.free_disk_space(node);
            let process = &self.nodes[node];
            if process.exists && process.node.is_none() {
                self.start(node);
            }
        }
        self.queue.schedule_at(self.queue.now(), Event::CheckConvergence);
    }

    /// Sets each clock forward to the latest time that any node has assumed. Otherwise a value that was
    /// written while clocks were far ahead would not expire before the run ends.
    fn advance_clocks_for_expiry(&mut self) {
        for process in self.nodes.iter_mut() {
            let wall = process.clock.read(self.queue.now()).wall;
            let behind_us = self.oracle.evidence.clocks.latest_wall.0.saturating_sub(wall.0);
            process.clock.jump(behind_us as i64);
        }
    }
}

impl FaultTarget for Simulator<'_> {
    fn now_ns(&self) -> u64 {
        self.queue.now()
    }

    fn faults_end_ns(&self) -> u64 {
        self.scenario.duration.ns()
    }

    fn node_count(&self) -> usize {
        self.nodes.count()
    }

    fn exists(&self, node: NodeIndex) -> bool {
        self.nodes[node].exists
    }

    fn is_running(&self, node: NodeIndex) -> bool {
        self.nodes[node].node.is_some()
    }

    fn downtime(&mut self, node: NodeIndex) -> &mut Downtime {
        &mut self.nodes[node].downtime
    }

    fn disk_errors(&mut self, node: NodeIndex) -> &mut DiskErrors {
        &mut self.nodes[node].disk_errors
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

    fn stop(&mut self, node: NodeIndex, stop: Stop) -> bool {
        match stop {
            Stop::PowerLoss => self.lose_power(node),
            Stop::Kill => self.kill(node),
            Stop::Clean => self.shut_down(node),
        }
    }

    fn on_pause(&mut self, node: NodeIndex) {
        let until_ns = self.nodes[node].downtime.paused_until_ns;
        self.oracle
            .evidence
            .node_outages
            .on_pause(self.queue.now(), node, until_ns);
        self.meter.on_stop(self.queue.now(), until_ns, node);
        self.calls.schedule_timeouts(&mut self.queue, node);
    }

    fn schedule_start(&mut self, after_ns: u64, node: NodeIndex) {
        let end = FaultEnd::Restart {
            node,
            start: self.nodes[node].starts,
        };
        self.queue.schedule(after_ns, Event::FaultEnd(end));
    }

    fn schedule_reconnect(&mut self, failure: LinkFailure) {
        let end = FaultEnd::Links {
            links: failure.links,
            fault: failure.effect,
        };
        self.queue.schedule(failure.lasts_ns, Event::FaultEnd(end));
    }

    fn schedule_part(&mut self, after_ns: u64, origin: Origin, part: Fault) {
        self.queue
            .schedule(after_ns, Event::PartOfFault(origin, Box::new(part)));
    }
}
