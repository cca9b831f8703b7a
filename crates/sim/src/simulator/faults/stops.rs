//! Stops nodes: one of them, or all at once, as a power cut does and an operator who copies or restores the cluster.

use std::sync::Arc;

use cartwheel_core::id::NodeId;

use super::{FaultEnd, NO_SUCH_NODE, NODE_IS_DOWN};
use crate::scenario::{Counter, Span};
use crate::simulator::disk::{Disk, Loss};
use crate::simulator::event_seeds::{DiskWork, Subject};
use crate::simulator::fault_log::Strike;
use crate::simulator::{Event, Simulator};

/// An operator has put old copies back on all nodes. That undoes the writes between the two times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rollback {
    /// The time at which the oldest of the copies was made.
    pub copied_ns: u64,
    pub at_ns: u64,
}

impl Simulator<'_> {
    pub(super) fn cut_power(&mut self, lasts: Span) -> Strike {
        self.crash_all(lasts)?;
        self.count(Counter::PowerCuts);
        Ok(())
    }

    fn crash_all(&mut self, lasts: Span) -> Strike {
        let strikes = self.existing_nodes().into_iter().map(|node| self.crash(node, lasts));
        strikes.fold(Err("all nodes were down"), Result::or)
    }

    /// Does what `cartwheel restore` does on each node. `empty` is counted from 1.
    pub(super) fn restore_cluster(&mut self, lasts: Span, back: Span, empty: &[u32]) -> Strike {
        let (nodes, backup_ns) = (self.existing_nodes(), self.now.saturating_sub(back.ns()));
        let backup = |node: &u32| {
            let copies = &self.processes[*node as usize].copies;
            let backup = copies.iter().rfind(|(taken_ns, _)| *taken_ns <= backup_ns);
            Some((*node, backup.filter(|_| !empty.contains(&(node + 1)))?.clone()))
        };
        let backups: Vec<_> = nodes.iter().filter_map(backup).collect();
        if !back.is_zero() && backups.is_empty() {
            return Err("no node had a backup");
        }
        _ = self.crash_all(lasts);
        if !back.is_zero() {
            self.undo_since_copies(backups, empty);
        }
        for node in self.existing_nodes() {
            if empty.contains(&(node + 1)) {
                self.wipe_disk(node, lasts);
            }
            let disk = &mut self.processes[node as usize].disk;
            disk.cluster =
                disk.cluster.take().map(|state| Arc::new(state.restored(NodeId(u64::from(node) + 1))));
            disk.stopped_cleanly = false;
        }
        self.count(Counter::ClusterRestores);
        Ok(())
    }

    pub(super) fn copy_stopped(&mut self, lasts: Span, nodes: &[u32]) -> Strike {
        let nodes = self.existing_among(nodes);
        if nodes.is_empty() {
            return NO_SUCH_NODE;
        }
        for node in nodes {
            _ = self.restart(node, lasts);
            let process = &mut self.processes[node as usize];
            process.stopped_copy = Some((self.now, process.disk.snapshot()));
        }
        self.count(Counter::StoppedCopies);
        Ok(())
    }

    pub(super) fn roll_back(&mut self, lasts: Span, nodes: &[u32]) -> Strike {
        let nodes = self.existing_among(nodes);
        let copy = |node: &u32| Some((*node, self.processes[*node as usize].stopped_copy.clone()?));
        let copies: Vec<_> = nodes.iter().filter_map(copy).collect();
        let is_founder = |node: &&u32| **node < self.scenario.cluster.nodes;
        if copies.is_empty() || nodes.iter().filter(is_founder).any(|node| copy(node).is_none()) {
            return Err("no copy_stopped had copied the disk");
        }
        nodes.iter().for_each(|node| _ = self.restart(*node, lasts));
        if nodes == self.existing_nodes() {
            self.undo_since_copies(copies, &[]);
        } else {
            copies.into_iter().for_each(|(node, (_, disk))| self.replace_disk(node, disk));
        }
        self.count(Counter::Rollbacks);
        Ok(())
    }

    /// Puts the copies back while all nodes are down. A node without one had not joined yet, and stays off unless it is
    /// listed in `empty`.
    fn undo_since_copies(&mut self, copies: Vec<(u32, (u64, Disk))>, empty: &[u32]) {
        let copied_ns = copies.iter().map(|(_, (taken_ns, _))| *taken_ns).min().unwrap_or(self.now);
        self.rollbacks.push(Rollback { copied_ns, at_ns: self.now });
        for node in self.existing_nodes() {
            if !empty.contains(&(node + 1)) && copies.iter().all(|(copied, _)| *copied != node) {
                self.destroy(node);
            }
        }
        copies.into_iter().for_each(|(node, (_, disk))| self.replace_disk(node, disk));
        // No connection outlives the work of the operator, so no message from the undone time arrives afterwards.
        self.queue.retain(|event| !matches!(event, Event::Deliver { .. }));
        self.stop_copy_processes();
    }

    /// `nodes` is counted from 1, and the result from 0. An empty list means all nodes.
    fn existing_among(&self, nodes: &[u32]) -> Vec<u32> {
        let mut existing = self.existing_nodes();
        existing.retain(|node| nodes.is_empty() || nodes.contains(&(node + 1)));
        existing
    }

    pub(in crate::simulator) fn destroy(&mut self, node: u32) {
        self.processes[node as usize].exists = false;
        self.lose_power(node);
        self.note_loss(0);
        self.oracle.on_node_destroyed();
    }

    pub(in crate::simulator) fn crash(&mut self, node: u32, lasts: Span) -> Strike {
        let has_stopped = self.lose_power(node);
        self.keep_down(node, has_stopped, lasts)
    }

    /// The process has no time to sync its updates.
    pub(super) fn kill(&mut self, node: u32, lasts: Span) -> Strike {
        let was_running = self.processes[node as usize].node.take().is_some();
        if was_running {
            let loss = self.processes[node as usize].disk.kill();
            self.count_loss(node, &loss, Counter::Kills);
            self.finish_stop(node);
        }
        self.keep_down(node, was_running, lasts)
    }

    /// The stop is clean, unlike a kill or a power cut.
    pub(super) fn restart(&mut self, node: u32, lasts: Span) -> Strike {
        let was_running = self.processes[node as usize].node.take().is_some();
        if was_running {
            let loss = self.processes[node as usize].disk.stop();
            self.report_loss(node, &loss);
            self.count(Counter::Restarts);
            self.finish_stop(node);
        }
        self.keep_down(node, was_running, lasts)
    }

    /// Schedules the start of a node that a fault has just stopped, or had stopped before. In the second case, the node
    /// starts at the later of the two ends.
    pub(super) fn keep_down(&mut self, node: u32, has_stopped: bool, lasts: Span) -> Strike {
        let process = &mut self.processes[node as usize];
        let is_longer = process.down_until_ns < self.now.saturating_add(lasts.ns());
        if has_stopped || process.down_until_ns >= self.now {
            process.down_until_ns = process.down_until_ns.max(self.now.saturating_add(lasts.ns()));
            let end = FaultEnd::Restart { node, start: process.starts };
            self.schedule(lasts.ns(), Event::FaultEnd(end));
        }
        if has_stopped || is_longer { Ok(()) } else { NODE_IS_DOWN }
    }

    pub(super) fn report_loss(&mut self, node: u32, loss: &Loss) {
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
    pub(in crate::simulator) fn lose_power(&mut self, node: u32) -> bool {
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

    pub(super) fn count_loss(&mut self, node: u32, loss: &Loss, stops: Counter) {
        if loss.updates > 0 {
            self.count(Counter::UnsyncedUpdatesLost);
        }
        self.report_loss(node, loss);
        self.count(stops);
    }

    /// Reports that `node` has stopped, and breaks its connections.
    pub(super) fn finish_stop(&mut self, node: u32) {
        self.inform(|oracle, snapshot| oracle.on_crash(snapshot, node));
        self.meter.on_stop(self.now, node);
        self.record(|recorder, snapshot| recorder.record_stop(snapshot, node));
        let broken = self.calls.iter().filter(|(_, call)| call.node == node && call.has_reached_node);
        for call in broken.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.break_connection(call);
        }
    }
}
