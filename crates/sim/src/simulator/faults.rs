//! Injects faults, and ends them.

use cartwheel_core::Key;

use super::{Event, Process, Simulator};
use crate::scenario::{Counter, DiskDamage, Fault, Span};
use crate::simulator::disk::{Disk, Loss};
use crate::simulator::event_seeds::{DiskWork, Subject};
use crate::simulator::network::LinkFault;

const COPY_INTERVAL_NS: u64 = 1_000_000_000;

#[derive(Debug)]
pub(crate) enum FaultEnd {
    Restart { node: u32, start: u32 },
    Links { links: Vec<(u32, u32)>, fault: LinkFault },
    LyingSync { node: u32 },
    DiskFull { node: u32 },
}

impl Simulator<'_> {
    pub(super) fn inject_random_fault(&mut self) {
        if !self.is_fault_phase() {
            return;
        }
        let now = self.now;
        // Nodes that have left the cluster can still run. The nemesis ignores them.
        let is_steady = |process: &Process| {
            process.up_since(now).is_some() && process.crash_loop_until_ns <= now && !process.is_gone()
        };
        let numbered = self.processes.iter().zip(1..);
        let up: Vec<u32> =
            numbered.filter(|(process, _)| is_steady(process)).map(|(_, number)| number).collect();
        // A rolling restart can stop another node at any time, so it counts as one more node that is down.
        let restarting = usize::from(self.rolling_restart_until > now);
        let down = self.processes.iter().filter(|process| process.exists).count() - up.len() + restarting;
        let Some(nemesis) = &mut self.nemesis else { return };
        let fault = nemesis.strike(&up, down);
        let pause = nemesis.pause();
        self.schedule(pause, Event::NemesisFault);
        if let Some(fault) = fault {
            self.inject(&fault);
            self.nemesis_faults.push(fault.struck_at(Span::from_ns(self.now)));
        }
    }

    pub(super) fn inject(&mut self, fault: &Fault) {
        self.record(|recorder, snapshot| recorder.record_fault(snapshot, fault));
        match fault {
            Fault::Crash { lasts, node, .. } => self.crash(node - 1, *lasts),
            Fault::Kill { lasts, node, .. } => self.kill(node - 1, *lasts),
            Fault::Restart { lasts, node, .. } => self.restart(node - 1, *lasts),
            Fault::RestoreDisk { lasts, node, back, .. } => self.restore_disk(node - 1, *lasts, *back, 0),
            Fault::StartCopy { lasts, node, back, starts, .. } => {
                self.restore_disk(node - 1, *lasts, *back, *starts);
            }
            Fault::CopyBeside { lasts, node, back, .. } => self.start_copy_process(node - 1, *lasts, *back),
            Fault::WipeDisk { lasts, node, .. } => self.wipe_disk(node - 1, *lasts),
            Fault::WipeKey { node, carts, .. } => {
                self.lose_records(node - 1, carts, Disk::wipe_key, Counter::KeyWipes);
            }
            Fault::CorruptRecord { node, carts, .. } => {
                self.lose_records(node - 1, carts, Disk::damage_key, Counter::CorruptRecords);
            }
            Fault::Partition { .. }
            | Fault::PartialPartition { .. }
            | Fault::DropAcks { .. }
            | Fault::LateLink { .. }
            | Fault::SlowNode { .. }
            | Fault::OneWay { .. } => self.inject_link_fault(fault),
            Fault::Pause { lasts, node, .. } => {
                self.pause(node - 1, *lasts);
                self.count(Counter::Pauses);
            }
            Fault::Suspend { lasts, node, .. } => {
                let paused_ns = self.pause(node - 1, *lasts);
                self.processes[*node as usize - 1].clock.suspended_ns += paused_ns;
                self.count(Counter::Suspends);
            }
            Fault::CrashLoop { .. } | Fault::Flapping { .. } | Fault::RollingRestart { .. } => {
                self.inject_repeatedly(fault);
            }
            Fault::LyingSync { lasts, node, .. } => {
                self.count(Counter::LyingSyncs);
                self.processes[*node as usize - 1].disk.set_lying(true);
                self.schedule(lasts.ns(), Event::FaultEnd(FaultEnd::LyingSync { node: node - 1 }));
            }
            Fault::DamageDisk { lasts, node, what, .. } => self.damage_disk(node - 1, *lasts, *what),
            Fault::ReadErrors { lasts, node, one_in, .. } => {
                self.processes[*node as usize - 1].disk_errors.reads = (self.now + lasts.ns(), *one_in);
            }
            Fault::WriteErrors { lasts, node, one_in, .. } => {
                self.processes[*node as usize - 1].disk_errors.writes = (self.now + lasts.ns(), *one_in);
            }
            Fault::SyncErrors { lasts, node, one_in, .. } => {
                self.processes[*node as usize - 1].disk_errors.syncs = (self.now + lasts.ns(), *one_in);
            }
            Fault::DiskFull { lasts, node, .. } => self.fill_disk(node - 1, *lasts),
            Fault::Join { .. } | Fault::Leave { .. } | Fault::Replace { .. } | Fault::Remove { .. } => {
                self.request_membership_change(fault);
            }
            Fault::SetBucketProps { .. } | Fault::SetProps { .. } | Fault::SetType { .. } => {
                self.request_setting(fault);
            }
            Fault::ClockJump { node, by_ms, .. } => {
                self.processes[*node as usize - 1].clock.offset_us += by_ms * 1_000;
                self.count(Counter::ClockJumps);
            }
        }
    }

    /// Injects a fault that consists of several shorter faults.
    fn inject_repeatedly(&mut self, fault: &Fault) {
        match fault {
            Fault::CrashLoop { lasts, node, every, .. } => {
                self.count(Counter::CrashLoops);
                self.processes[*node as usize - 1].crash_loop_until_ns = self.now + lasts.ns();
                let crash = |lasts| Fault::Crash { at: Span::default(), lasts, node: *node };
                self.schedule_repetitions(*lasts, *every, crash);
            }
            Fault::Flapping { lasts, side, every, .. } => {
                self.count(Counter::Flappings);
                let cut = |lasts| Fault::Partition { at: Span::default(), lasts, side: side.clone() };
                self.schedule_repetitions(*lasts, *every, cut);
            }
            Fault::RollingRestart { lasts, every, .. } => {
                self.count(Counter::RollingRestarts);
                let numbered = self.processes.iter().zip(1..);
                let nodes: Vec<u32> =
                    numbered.filter(|(process, _)| process.exists).map(|(_, number)| number).collect();
                self.rolling_restart_until = self.now + nodes.len() as u64 * every.ns() + lasts.ns();
                for (turn, node) in nodes.into_iter().enumerate() {
                    let restart = Fault::Restart { at: Span::default(), lasts: *lasts, node };
                    self.schedule(turn as u64 * every.ns(), Event::RepeatedFault(Box::new(restart)));
                }
            }
            _ => {}
        }
    }

    /// `lose` loses one record, and returns whether it existed.
    fn lose_records(&mut self, node: u32, keys: &[u32], lose: fn(&mut Disk, &Key) -> bool, counter: Counter) {
        for key in keys {
            let key = self.clients.keys()[*key as usize].clone();
            if lose(&mut self.processes[node as usize].disk, &key) {
                self.count(counter);
            }
            self.inform(|oracle, snapshot| oracle.on_key_lost(snapshot, node, &key));
        }
    }

    fn inject_link_fault(&mut self, fault: &Fault) {
        match fault {
            Fault::Partition { lasts, side, .. } => {
                let is_cut = |from, to| side.contains(&from) != side.contains(&to);
                self.fail_links(Counter::Partitions, LinkFault::Cut, *lasts, is_cut);
            }
            Fault::PartialPartition { lasts, pairs, .. } => {
                let is_cut = |a, b| pairs.contains(&[a, b]) || pairs.contains(&[b, a]);
                self.fail_links(Counter::PartialPartitions, LinkFault::Cut, *lasts, is_cut);
            }
            Fault::SlowNode { lasts, node, factor, .. } => {
                let is_slow = |from, to| from == *node || to == *node;
                self.fail_links(Counter::SlowNodes, LinkFault::Slow(*factor), *lasts, is_slow);
            }
            Fault::OneWay { lasts, from, to, .. }
            | Fault::DropAcks { lasts, from, to, .. }
            | Fault::LateLink { lasts, from, to, .. } => {
                let (counter, effect) = match fault {
                    Fault::DropAcks { .. } => (Counter::AckDrops, LinkFault::AcksDropped),
                    Fault::LateLink { percent, by, .. } => {
                        (Counter::LateLinks, LinkFault::Late { percent: *percent, by_ns: by.ns() })
                    }
                    _ => (Counter::OneWayCuts, LinkFault::Cut),
                };
                self.fail_links(counter, effect, *lasts, |a, b| from.contains(&a) && to.contains(&b));
            }
            _ => {}
        }
    }

    fn fill_disk(&mut self, node: u32, lasts: Span) {
        let process = &mut self.processes[node as usize];
        process.disk_errors.writes = (self.now + lasts.ns(), 1);
        process.disk.log.set_full(true);
        self.count(Counter::FullDisks);
        self.schedule(lasts.ns(), Event::FaultEnd(FaultEnd::DiskFull { node }));
    }

    /// Adds `fault` to each link between different nodes for which `is_selected` returns true. `is_selected` gets node
    /// numbers that start at 1.
    fn fail_links(
        &mut self,
        counter: Counter,
        fault: LinkFault,
        lasts: Span,
        is_selected: impl Fn(u32, u32) -> bool,
    ) {
        self.count(counter);
        let nodes = self.processes.len() as u32;
        let links: Vec<(u32, u32)> = (0..nodes)
            .flat_map(|from| (0..nodes).map(move |to| (from, to)))
            .filter(|(from, to)| from != to && is_selected(from + 1, to + 1))
            .collect();
        for (from, to) in &links {
            self.network.add_fault(self.now, *from, *to, fault);
        }
        self.schedule(lasts.ns(), Event::FaultEnd(FaultEnd::Links { links, fault }));
    }

    /// Pauses a node, but not longer than until all faults end. All events for the node wait until the end of the pause.
    /// The function returns the added time.
    fn pause(&mut self, node: u32, lasts: Span) -> u64 {
        let process = &mut self.processes[node as usize];
        let begin = process.paused_until_ns.max(self.now);
        process.paused_until_ns =
            begin.saturating_add(lasts.ns()).min(self.scenario.duration.ns()).max(begin);
        let added_ns = process.paused_until_ns - begin;
        self.limit_calls_to(node);
        added_ns
    }

    /// Schedules a fault once per `every` until `lasts` is over. Each fault lasts for half of `every`.
    fn schedule_repetitions(&mut self, lasts: Span, every: Span, fault: impl Fn(Span) -> Fault) {
        let times = lasts.ns().div_ceil(every.ns().max(1));
        for time in 0..times {
            let fault = fault(Span::from_ns(every.ns() / 2));
            self.schedule(time * every.ns(), Event::RepeatedFault(Box::new(fault)));
        }
    }

    pub(super) fn destroy(&mut self, node: u32) {
        self.processes[node as usize].exists = false;
        self.lose_power(node);
        self.oracle.on_node_destroyed();
    }

    pub(super) fn crash(&mut self, node: u32, lasts: Span) {
        let has_stopped = self.lose_power(node);
        self.keep_down(node, has_stopped, lasts);
    }

    /// The process has no time to sync its updates.
    fn kill(&mut self, node: u32, lasts: Span) {
        let was_running = self.processes[node as usize].node.take().is_some();
        if was_running {
            let loss = self.processes[node as usize].disk.kill();
            self.count_loss(node, &loss, Counter::Kills);
            self.finish_stop(node);
        }
        self.keep_down(node, was_running, lasts);
    }

    /// The stop is clean, unlike a kill or a power cut.
    fn restart(&mut self, node: u32, lasts: Span) {
        let was_running = self.processes[node as usize].node.take().is_some();
        if was_running {
            let loss = self.processes[node as usize].disk.stop();
            self.report_loss(node, &loss);
            self.count(Counter::Restarts);
            self.finish_stop(node);
        }
        self.keep_down(node, was_running, lasts);
    }

    /// Schedules the start of a node that a fault has just stopped, or had stopped before. In the second case, the node
    /// starts at the later of the two ends.
    fn keep_down(&mut self, node: u32, has_stopped: bool, lasts: Span) {
        let process = &mut self.processes[node as usize];
        if has_stopped || process.down_until_ns >= self.now {
            process.down_until_ns = process.down_until_ns.max(self.now.saturating_add(lasts.ns()));
            let end = FaultEnd::Restart { node, start: process.starts };
            self.schedule(lasts.ns(), Event::FaultEnd(end));
        }
    }

    fn wipe_disk(&mut self, node: u32, lasts: Span) {
        self.crash(node, lasts);
        self.processes[node as usize].wipe_disk();
        self.inform(|oracle, snapshot| oracle.on_disk_lost(snapshot, node));
        self.count(Counter::DiskWipes);
    }

    fn restore_disk(&mut self, node: u32, lasts: Span, back: Span, starts: u32) {
        self.crash(node, lasts);
        let process = &mut self.processes[node as usize];
        let disk = process.copy_of(self.now.saturating_sub(back.ns())).map(|mut copy| {
            copy.boots += u64::from(starts);
            copy
        });
        let disk = disk.unwrap_or_else(|| process.new_disk());
        self.replace_disk(node, disk);
    }

    /// `disk` is an old copy.
    pub(super) fn replace_disk(&mut self, node: u32, disk: Disk) {
        self.processes[node as usize].disk = disk;
        self.inform(|oracle, snapshot| oracle.on_disk_restored(snapshot, node));
        self.count(Counter::DiskRestores);
    }

    /// Restarts a node on an empty disk, because the node has found its disk to be an old copy.
    pub(super) fn start_over(&mut self, node: u32, start: u32) {
        let process = &mut self.processes[node as usize];
        if process.starts != start || process.node.take().is_none() {
            return;
        }
        process.wipe_disk();
        self.finish_stop(node);
        self.inform(|oracle, snapshot| oracle.on_disk_lost(snapshot, node));
        self.count(Counter::Amnesias);
        self.start(node);
    }

    /// Copies the disks of all running nodes, for faults that restore an old disk, and schedules the next copies.
    pub(super) fn copy_disks(&mut self) {
        let now = self.now;
        for process in self.processes.iter_mut().filter(|process| process.node.is_some()) {
            process.copies.push((now, process.disk.snapshot()));
        }
        if self.is_fault_phase() {
            self.queue.push(now + COPY_INTERVAL_NS, Event::CopyDisks);
        }
    }

    fn free_disk_space(&mut self, node: u32) {
        let process = &mut self.processes[node as usize];
        process.disk.log.set_full(false);
        if process.node.is_some() {
            self.begin_sync(node);
        }
    }

    fn damage_disk(&mut self, node: u32, lasts: Span, what: DiskDamage) {
        self.crash(node, lasts);
        let mut draws = self.disk_draws(node, DiskWork::Damage, Subject::NONE);
        let loss = self.processes[node as usize].disk.damage(what, &mut draws);
        self.count(Counter::DamagedDisks);
        self.report_loss(node, &loss);
    }

    fn report_loss(&mut self, node: u32, loss: &Loss) {
        let disk = &self.processes[node as usize].disk;
        if disk.is_sound && (disk.has_lost_data || !loss.synced.is_empty()) {
            self.inform(|oracle, snapshot| oracle.on_unexplained_loss(snapshot, node, loss));
        }
        for key in &loss.synced {
            self.count(Counter::SyncedUpdatesLost);
            self.inform(|oracle, snapshot| oracle.on_key_lost(snapshot, node, key));
        }
        if loss.is_torn {
            self.count(Counter::TornBatches);
        }
    }

    /// Returns whether the node was running.
    pub(super) fn lose_power(&mut self, node: u32) -> bool {
        let process = &mut self.processes[node as usize];
        let was_running = process.node.take().is_some();
        if was_running || process.disk.is_in_page_cache {
            let mut draws = self.disk_draws(node, DiskWork::Crash, Subject::NONE);
            let loss = self.processes[node as usize].disk.crash(&mut draws);
            self.count_loss(node, &loss, Counter::Crashes);
        }
        if was_running {
            self.finish_stop(node);
        }
        was_running
    }

    fn count_loss(&mut self, node: u32, loss: &Loss, stops: Counter) {
        if loss.updates > 0 {
            self.count(Counter::UnsyncedUpdatesLost);
        }
        self.report_loss(node, loss);
        self.count(stops);
    }

    /// Reports that `node` has stopped, and breaks its connections.
    fn finish_stop(&mut self, node: u32) {
        self.inform(|oracle, snapshot| oracle.on_crash(snapshot, node));
        self.record(|recorder, snapshot| recorder.record_stop(snapshot, node));
        let broken = self.calls.iter().filter(|(_, call)| call.node == node && call.has_reached_node);
        for call in broken.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.break_connection(call);
        }
    }

    pub(super) fn end_fault(&mut self, end: FaultEnd) {
        match end {
            FaultEnd::Restart { node, start } => {
                let process = &self.processes[node as usize];
                let is_due = process.starts == start && process.down_until_ns <= self.now;
                if process.exists && process.node.is_none() && is_due {
                    self.start(node);
                }
            }
            FaultEnd::LyingSync { node } => self.processes[node as usize].disk.set_lying(false),
            FaultEnd::DiskFull { node } => self.free_disk_space(node),
            // In the second phase the network is healed already, and this does nothing.
            FaultEnd::Links { links, fault } => {
                for (from, to) in links {
                    self.network.remove_fault(self.now, from, to, fault);
                }
            }
        }
    }

    /// Starts every node that is down, and repairs all links and disks.
    pub(super) fn end_all_faults(&mut self) {
        self.record(|recorder, snapshot| recorder.record_end_of_faults(snapshot));
        self.network.heal(self.now);
        self.stop_copy_processes();
        for process in &mut self.processes {
            process.disk.set_lying(false);
            process.disk_errors.end(self.now);
        }
        for node in 0..self.processes.len() as u32 {
            self.free_disk_space(node);
            let process = &self.processes[node as usize];
            if process.exists && process.node.is_none() {
                self.start(node);
            }
        }
        self.queue.push(self.now, Event::CheckConvergence);
    }
}
