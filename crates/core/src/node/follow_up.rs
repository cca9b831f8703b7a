//! Starts the state machines, and lets each react to what the others have changed.

use super::Machines;
use crate::env::cx::Cx;
use crate::machines::anti_entropy::Exchanges;
use crate::machines::expire::Sweeper;
use crate::machines::reap::Reaper;

impl Machines {
    pub(super) fn start(&mut self, cx: &mut Cx) {
        self.gossip.start(cx);
        self.hints.start(cx);
        self.exchanges.on_ring_changed(cx);
        self.handoff.check_all(cx);
        Reaper::schedule_scan(cx);
        Sweeper::schedule(cx);

        self.follow_up(cx);
        self.ring = cx.env.cluster.ring.version();
    }

    /// Runs after every input.
    pub(super) fn follow_up(&mut self, cx: &mut Cx) {
        if !self.postponed.is_empty() && cx.startup.is_serving() {
            for timer in core::mem::take(&mut self.postponed) {
                self.on_timer(cx, timer);
            }
        }

        if !self.settings.is_idle() {
            self.settings.follow_up(cx, &mut self.gossip);
        }
        self.start_gets_of_listings(cx);
        self.reaper.follow_up(cx, &mut self.gossip);
        if core::mem::take(&mut cx.env.needs_recovery) {
            self.exchanges.recover(cx);
        }
        if core::mem::take(&mut cx.env.members_changed) {
            self.failure_detector.on_members_changed(cx);
            self.exchanges.schedule.on_members_changed(cx);
        }

        let counts_changed = core::mem::take(&mut cx.env.replica_counts_changed);
        if self.ring != cx.env.cluster.ring.version() {
            self.ring = cx.env.cluster.ring.version();
            self.exchanges.on_ring_changed(cx);
            self.hints.schedule_all(cx);
            self.handoff.check_all(cx);
            cx.env.may_lack_hints = true;
        } else if counts_changed {
            self.exchanges.on_ring_changed(cx);
        }

        if core::mem::take(&mut cx.env.copy_round_changed) {
            self.exchanges.schedule.check_new_copies(cx);
        }

        if let Some(inventory) = &mut self.inventory {
            inventory.follow_up(cx, &mut self.gossip, &mut self.exchanges);
        }
        self.report_received(cx);
    }

    /// Reports the partitions that this node has fetched, which lets their old homes give them up. A restart must
    /// not undo a report, so the ring's version and the partition's entry in the inventory must be on disk first.
    fn report_received(&mut self, cx: &mut Cx) {
        let Exchanges {
            schedule, completed, ..
        } = &mut self.exchanges;
        if schedule.received.is_empty()
            || !completed.is_empty()
            || !cx.env.cluster.has_seen(cx.me(), self.ring)
        {
            return;
        }

        for partition in core::mem::take(&mut schedule.received) {
            if self
                .inventory
                .as_ref()
                .is_some_and(|inventory| inventory.awaits_save(partition, &self.gossip))
            {
                schedule.received.push(partition);
            } else {
                self.gossip.report_received(cx, partition);
            }
        }
    }
}
