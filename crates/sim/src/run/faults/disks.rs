//! Injection of faults into one node's disk.

use cartwheel_core::Key;

use super::fault_log::Strike;
use super::target::FaultTarget;
use crate::report::Feature;
use crate::run::Simulator;
use crate::scenario::Span;
use crate::scenario::counter::Counter;
use crate::scenario::faults::{DiskDamage, Fault, FaultKind, Trait};
use crate::streams::Draws;
use crate::util::index::NodeIndex;
use crate::world::disk::errors::ErrorRate;
use crate::world::disk::{Disk, Loss};
use crate::world::event_queue::event_seeds::{DiskWork, Subject};
use crate::world::event_queue::{Event, FaultEnd, Origin};
use crate::world::nodes::process::Process;

const COPY_INTERVAL_NS: u64 = 1_000_000_000;

impl Simulator<'_> {
    pub fn inject_disk_fault(&mut self, origin: Origin, node: NodeIndex, fault: &Fault) -> Strike {
        let now = self.queue.now();
        let errors = &mut self.nodes[node].disk_errors;
        let rate = |lasts: Span, one_in| ErrorRate {
            until_ns: now + lasts.ns(),
            one_in,
            origin: Some(origin),
        };

        match fault.kind {
            FaultKind::ReadErrors { one_in } => errors.reads = rate(fault.lasts, one_in),
            FaultKind::WriteErrors { one_in } => errors.writes = rate(fault.lasts, one_in),
            FaultKind::SyncErrors { one_in } => errors.syncs = rate(fault.lasts, one_in),
            FaultKind::DiskFull => {
                errors.writes = rate(fault.lasts, 1);
                self.nodes[node].disk.log.set_full(true);
                self.meter.count(Counter::FullDisks);
                self.queue
                    .schedule(fault.lasts.ns(), Event::FaultEnd(FaultEnd::DiskFull { node }));
            }
            FaultKind::LyingSync => {
                self.meter.count(Counter::LyingSyncs);
                self.nodes[node].disk.set_lying(true);
                self.queue
                    .schedule(fault.lasts.ns(), Event::FaultEnd(FaultEnd::LyingSync { node }));
            }
            FaultKind::WipeDisk => self.wipe_disk(node, fault.lasts),
            FaultKind::RestoreDisk { back } => self.restore_disk(node, fault.lasts, back, 0),
            FaultKind::StartCopy { back, starts } => self.restore_disk(node, fault.lasts, back, starts),
            FaultKind::DamageDisk { what } => self.damage_disk(node, fault.lasts, what),
            _ => unreachable!("{} is not a disk fault", fault.name()),
        }

        if fault.has(Trait::FailsAtRandom) {
            Err("no operation on the disk failed while it lasted")
        } else {
            Ok(())
        }
    }

    /// Loses the records of `keys`. `lose` destroys one record, and returns whether it existed.
    pub fn lose_records(
        &mut self,
        node: NodeIndex,
        keys: &[u32],
        lose: fn(&mut Disk, &Key) -> bool,
        counter: Counter,
    ) -> Strike {
        let mut strike = Err("the node did not hold the key");
        for key in keys {
            // An application may have fewer keys than the workload.
            let Some(key) = self.clients.keys().get(*key as usize).cloned() else {
                continue;
            };
            let held = self.nodes[node].disk.read(&key).clone();
            if lose(&mut self.nodes[node].disk, &key) {
                self.oracle
                    .on_state_destroyed(self.queue.now(), node, &key, &held);
                if counter == Counter::KeyWipes {
                    self.oracle.evidence.losses.wiped.insert(key.clone());
                }
                self.meter.count(counter);
                strike = Ok(());
            }
            self.inform(|oracle, snapshot| oracle.on_key_lost(snapshot, node, &key));
        }
        strike
    }

    pub fn wipe_disk(&mut self, node: NodeIndex, lasts: Span) {
        _ = self.crash(node, lasts);
        self.note_lost_contents(node);
        self.nodes[node].wipe_disk();
        self.inform(|oracle, snapshot| oracle.on_disk_lost(snapshot, node));
        self.meter.count(Counter::DiskWipes);
    }

    /// Tells the oracles what is on a disk that is about to be replaced.
    fn note_lost_contents(&mut self, node: NodeIndex) {
        for (key, state) in self.nodes[node].disk.states() {
            self.oracle.on_state_destroyed(self.queue.now(), node, key, state);
        }
    }

    /// Crashes the node, and restores the copy of its disk from `back` ago, as if that copy had been started
    /// `starts` more times. Without any copy, the node gets an empty disk.
    fn restore_disk(&mut self, node: NodeIndex, lasts: Span, back: Span, starts: u32) {
        _ = self.crash(node, lasts);

        let process = &mut self.nodes[node];
        let disk = match process.copy_of(self.queue.now().saturating_sub(back.ns())) {
            Some(mut copy) => {
                copy.boots += u64::from(starts);
                copy
            }
            None => process.new_disk(),
        };
        self.replace_disk(node, disk);
    }

    /// Replaces the node's disk with a stale copy.
    pub fn replace_disk(&mut self, node: NodeIndex, disk: Disk) {
        self.note_lost_contents(node);
        self.nodes[node].disk = disk;
        self.nodes[node].disk.is_unnoticed_copy = true;
        self.nodes[node].disk.restored_ns = Some(self.queue.now());
        self.meter.features.note_disk(node, Feature::OldCopy);
        self.inform(|oracle, snapshot| oracle.on_disk_restored(snapshot, node));
        self.meter.count(Counter::DiskRestores);
    }

    /// Restarts a node on an empty disk after it has detected that its disk is a stale copy.
    pub fn start_over(&mut self, node: NodeIndex, start: u32) {
        if !self.nodes[node].runs_since(start) {
            return;
        }

        self.note_lost_contents(node);
        let process = &mut self.nodes[node];
        process.node = None;
        process.wipe_disk();
        self.finish_stop(node);
        self.inform(|oracle, snapshot| oracle.on_disk_lost(snapshot, node));
        self.faults.healing.note_loss(self.queue.now(), 0);
        self.start(node);
    }

    /// Snapshots the disks of all running nodes for faults that restore a stale disk, and schedules the next
    /// snapshots.
    pub fn copy_disks(&mut self) {
        /// The minimum time for which snapshots are kept. The nemesis needs only newer ones, but damage can
        /// expose versions this old.
        const KEPT_NS_MIN: u64 = 30_000_000_000;

        let now = self.queue.now();
        let kept_ns = self
            .scenario
            .all_faults()
            .map(snapshot_age_ns)
            .fold(KEPT_NS_MIN, u64::max);
        for process in self.nodes.iter_mut() {
            if process.node.is_some() {
                process.copies.push((now, process.disk.snapshot()));
            }

            let mut expired = process
                .copies
                .partition_point(|(taken_ns, _)| *taken_ns + kept_ns <= now);
            // A fault that goes back by all of `kept_ns` needs the newest of these.
            if process.exists {
                expired = expired.saturating_sub(1);
            }
            process.copies.drain(..expired);
        }

        if self.queue.is_fault_phase() {
            self.queue.schedule_at(now + COPY_INTERVAL_NS, Event::CopyDisks);
        }
    }

    pub fn free_disk_space(&mut self, node: NodeIndex) {
        let process = &mut self.nodes[node];
        process.disk.log.set_full(false);
        if process.node.is_some() {
            self.begin_sync(node);
        }
    }

    fn damage_disk(&mut self, node: NodeIndex, lasts: Span, what: DiskDamage) {
        if what == DiskDamage::PageBeforeRecovery {
            // Cut the power together with the damage, so that nothing opens the journal in between.
            self.damage_with_power_cut(node, lasts);
            return;
        }

        _ = self.crash(node, lasts);
        let mut draws = self.queue.disk_draws(node, DiskWork::Damage, Subject::NONE);
        let loss = self.apply_damage(node, what, &mut draws);

        if what == DiskDamage::ClusterFile {
            self.inform(|oracle, snapshot| oracle.on_cluster_state_lost(snapshot, node));
        }
        self.meter.count(Counter::DamagedDisks);
        self.report_loss(node, &loss);
    }

    /// Damages the disk of a stopped node. Damaged tables can expose the records of an earlier snapshot.
    fn apply_damage(&mut self, node: NodeIndex, what: DiskDamage, draws: &mut Draws) -> Loss {
        // Each node's block covers different keys, so together they destroy at most one copy of each key.
        let share = u64::MAX / self.nodes.count() as u64;
        let Process { disk, copies, .. } = &mut self.nodes[node];
        let earlier: Vec<&Disk> = copies
            .iter()
            .map(|(_, copy)| copy)
            .filter(|copy| copy.store == disk.store)
            .collect();

        match what {
            DiskDamage::Block => {
                // The block covers all, half or a quarter of the node's share of the tokens.
                let parts = 1 << draws.below(3);
                let tokens = share / parts;
                let first = share * u64::from(node.index()) + tokens * draws.below(parts);
                // One possible draw is past the end of `earlier`, and then no old records are exposed.
                let exposed = earlier.get(draws.index(earlier.len() + 1));
                disk.damage_tables(first..=first + tokens - 1, exposed.copied())
            }
            DiskDamage::Table => {
                let exposed = earlier.get(draws.index(earlier.len().max(1)));
                disk.damage_tables(0..=u64::MAX, exposed.copied())
            }
            _ => disk.damage(what, draws),
        }
    }

    fn damage_with_power_cut(&mut self, node: NodeIndex, lasts: Span) {
        let mut draws = self.queue.disk_draws(node, DiskWork::Damage, Subject::NONE);
        let process = &mut self.nodes[node];
        let was_running = process.node.take().is_some();
        let loss = process.disk.damage(DiskDamage::PageBeforeRecovery, &mut draws);

        self.count_loss(node, &loss, Counter::DamagedDisks);
        if was_running {
            self.meter.count(Counter::Crashes);
            self.finish_stop(node);
        }
        _ = self.keep_down(node, was_running, lasts);
    }
}

/// Returns the age of the snapshot that `fault` needs, or 0 if it needs none.
fn snapshot_age_ns(fault: &Fault) -> u64 {
    match &fault.kind {
        FaultKind::RestoreDisk { back }
        | FaultKind::StartCopy { back, .. }
        | FaultKind::CopyBeside { back }
        | FaultKind::RestoreCluster { back, .. } => back.ns(),
        _ => 0,
    }
}
