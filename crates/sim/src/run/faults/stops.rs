//! Stopping nodes: individually, or all together as in a power cut or when an operator copies or restores the
//! cluster.

use std::sync::Arc;

use super::fault_log::Strike;
use super::target::{FaultTarget, Stop};
use super::{NO_SUCH_NODE, Rollback};
use crate::report::states::State;
use crate::run::Simulator;
use crate::scenario::Span;
use crate::scenario::counter::Counter;
use crate::trace::record_change::Occasion;
use crate::util::index::NodeIndex;
use crate::world::disk::{Disk, Loss};
use crate::world::event_queue::Event;
use crate::world::event_queue::event_seeds::{DiskWork, Subject};

struct Backup {
    node: NodeIndex,
    taken_ns: u64,
    disk: Disk,
}

impl Simulator<'_> {
    /// Simulates `cartwheel restore` on every node. `empty` holds one-based node numbers.
    pub fn restore_cluster(&mut self, lasts: Span, back: Span, empty: &[u32]) -> Strike {
        let backups = self.newest_complete_backup(self.queue.now().saturating_sub(back.ns()), empty);
        if !back.is_zero() && backups.is_empty() {
            return Err("no node had a backup");
        }

        _ = self.crash_all(lasts);
        if !back.is_zero() {
            self.undo_since_copies(backups, empty);
        }

        for node in self.nodes.existing() {
            if empty.contains(&node.number()) {
                self.wipe_disk(node, lasts);
            }
            let disk = &mut self.nodes[node].disk;
            if let Some(state) = &mut disk.cluster {
                *state = Arc::new(state.restored(node.id()));
            }
            disk.stopped_cleanly = false;
            if back.is_zero() {
                self.inform(|oracle, snapshot| oracle.on_backup_restored(snapshot, node));
            }
        }
        self.meter.count(Counter::ClusterRestores);
        Ok(())
    }

    /// Returns the newest copies from `backup_ns` or earlier that were all made at once.
    ///
    /// A hint that is delivered between the copy of its home and that of its fallback is in neither, so
    /// `cartwheel backup create` never completes a backup with an older copy of a member that is down.
    fn newest_complete_backup(&self, backup_ns: u64, empty: &[u32]) -> Vec<Backup> {
        let mut backups = self.newest_backups(backup_ns, empty);
        while let Some(oldest_ns) = backups.iter().map(|backup| backup.taken_ns).min()
            && backups.iter().any(|backup| backup.taken_ns > oldest_ns)
        {
            let earlier = self.newest_backups(oldest_ns, empty);
            if earlier.len() < backups.len() {
                // These nodes were never copied together, so the operator has nothing better.
                break;
            }
            backups = earlier;
        }
        backups
    }

    /// Skips the nodes in `empty`, and those without a copy from `backup_ns` or earlier.
    fn newest_backups(&self, backup_ns: u64, empty: &[u32]) -> Vec<Backup> {
        let mut backups = Vec::new();
        for node in self.nodes.existing() {
            if empty.contains(&node.number()) {
                continue;
            }
            let copies = &self.nodes[node].copies;
            let newest = copies.iter().rfind(|(taken_ns, _)| *taken_ns <= backup_ns);
            if let Some((taken_ns, disk)) = newest.cloned() {
                backups.push(Backup { node, taken_ns, disk });
            }
        }
        backups
    }

    /// Stops `nodes` cleanly, and copies their disks for a later [`Self::roll_back`].
    pub fn copy_stopped(&mut self, lasts: Span, nodes: &[u32]) -> Strike {
        let nodes = self.nodes.existing_among(nodes);
        if nodes.is_empty() {
            return NO_SUCH_NODE;
        }

        for node in nodes {
            _ = self.take_down(node, Stop::Clean, lasts);
            let process = &mut self.nodes[node];
            process.stopped_copy = Some((self.queue.now(), process.disk.snapshot()));
        }
        self.meter.count(Counter::StoppedCopies);
        Ok(())
    }

    /// Stops `nodes` cleanly, and restores the copies that [`Self::copy_stopped`] has made.
    pub fn roll_back(&mut self, lasts: Span, nodes: &[u32]) -> Strike {
        let nodes = self.nodes.existing_among(nodes);
        let mut backups = Vec::new();
        let mut lacks_founder = false;
        for &node in &nodes {
            match self.nodes[node].stopped_copy.clone() {
                Some((taken_ns, disk)) => backups.push(Backup { node, taken_ns, disk }),
                None => lacks_founder |= node.index() < self.scenario.cluster.nodes,
            }
        }
        if backups.is_empty() || lacks_founder {
            return Err("no copy_stopped had copied the disk");
        }

        for &node in &nodes {
            _ = self.take_down(node, Stop::Clean, lasts);
        }

        // Writes count as undone only if all nodes are rolled back.
        if nodes == self.nodes.existing() {
            self.undo_since_copies(backups, &[]);
        } else {
            for backup in backups {
                self.replace_disk(backup.node, backup.disk);
            }
        }
        self.meter.count(Counter::Rollbacks);
        Ok(())
    }

    /// Restores the copies while all nodes are down. A node without a copy had not joined yet, and stays off
    /// unless it is listed in `empty`.
    fn undo_since_copies(&mut self, backups: Vec<Backup>, empty: &[u32]) {
        let copied_ns = backups
            .iter()
            .map(|backup| backup.taken_ns)
            .min()
            .unwrap_or(self.queue.now());
        self.faults.rollbacks.push(Rollback {
            copied_ns,
            at_ns: self.queue.now(),
        });

        for node in self.nodes.existing() {
            if !empty.contains(&node.number()) && backups.iter().all(|backup| backup.node != node) {
                self.destroy(node);
            }
        }
        for backup in backups {
            self.replace_disk(backup.node, backup.disk);
        }

        // No connection survives the restore, so no message from the undone period arrives afterwards.
        self.queue.retain(|event| !matches!(event, Event::Deliver { .. }));
        self.faults.copy_processes.stop_all();
    }

    /// Stops the node for good.
    pub fn destroy(&mut self, node: NodeIndex) {
        self.nodes[node].exists = false;
        self.lose_power(node);
        self.faults.healing.note_loss(self.queue.now(), 0);
        self.inform(|oracle, snapshot| oracle.on_node_destroyed(snapshot));
        self.record(|recorder, snapshot| recorder.record_disk(snapshot, node, |_| Occasion::Destruction));
    }

    /// Kills the node's process. Returns whether it was running.
    pub fn kill(&mut self, node: NodeIndex) -> bool {
        let was_running = self.nodes[node].node.take().is_some();
        if was_running {
            let loss = self.nodes[node].disk.kill();
            self.count_loss(node, &loss, Counter::Kills);
            self.finish_stop(node);
        }
        was_running
    }

    /// Shuts the node down cleanly. Returns whether it was running.
    pub fn shut_down(&mut self, node: NodeIndex) -> bool {
        let was_running = self.nodes[node].node.take().is_some();
        if was_running {
            let loss = self.nodes[node].disk.stop();
            self.report_loss(node, &loss);
            self.meter.count(Counter::Restarts);
            self.finish_stop(node);
        }
        was_running
    }

    pub fn report_loss(&mut self, node: NodeIndex, loss: &Loss) {
        self.record(|recorder, snapshot| recorder.record_loss(snapshot, node, &loss.synced));

        let disk = &self.nodes[node].disk;
        if disk.is_sound && (disk.has_lost_data || !loss.synced.is_empty()) {
            self.inform(|oracle, snapshot| oracle.on_unexplained_loss(snapshot, node, loss));
        }
        for (key, state) in &loss.states {
            self.oracle.on_state_destroyed(self.queue.now(), node, key, state);
        }
        for key in &loss.synced {
            self.meter.count(Counter::SyncedUpdatesLost);
            self.inform(|oracle, snapshot| oracle.on_key_lost(snapshot, node, key));
        }

        if loss.is_torn {
            self.meter.count(Counter::TornBatches);
            self.note_state(node, State::TornJournalReplayed, None);
        }
        if loss.has_damaged_journal {
            self.note_state(node, State::DamagedJournalReplayed, None);
        }
        if let Some(replay) = &loss.replay {
            self.inform(|oracle, snapshot| oracle.on_journal_replayed(snapshot, node, replay));
        }
    }

    /// Cuts the node's power. Returns whether it was running.
    pub fn lose_power(&mut self, node: NodeIndex) -> bool {
        let process = &mut self.nodes[node];
        let was_running = process.node.take().is_some();
        // The unsynced writes of a killed process are still in the page cache, and can be lost too.
        if was_running || process.disk.is_in_page_cache {
            let mut draws = self.queue.disk_draws(node, DiskWork::Crash, Subject::NONE);
            let loss = self.nodes[node].disk.crash(&mut draws);
            self.count_loss(node, &loss, Counter::Crashes);
        }
        if was_running {
            self.finish_stop(node);
        }
        was_running
    }

    pub fn count_loss(&mut self, node: NodeIndex, loss: &Loss, stops: Counter) {
        if loss.updates > 0 {
            self.meter.count(Counter::UnsyncedUpdatesLost);
        }
        self.report_loss(node, loss);
        self.meter.count(stops);
    }

    /// Reports that `node` has stopped, and breaks its connections.
    pub fn finish_stop(&mut self, node: NodeIndex) {
        self.inform(|oracle, snapshot| oracle.on_crash(snapshot, node));
        self.meter.on_stop(self.queue.now(), u64::MAX, node);
        self.record(|recorder, snapshot| recorder.record_stop(snapshot, node));
        for call in self.calls.received_by(node) {
            self.break_connection(call);
        }
    }
}
