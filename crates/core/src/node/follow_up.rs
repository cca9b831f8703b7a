//! Starts the state machines, and lets each react to what the others have changed.

use super::Machines;
use crate::env::cx::Cx;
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

        self.start_gets_of_listings(cx);
        self.reaper.follow_up(cx, &mut self.gossip);
        if cx.startup.take_save_request() {
            self.gossip.save(cx);
        }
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

        if core::mem::take(&mut cx.env.n_val_changed) {
            self.exchanges.schedule.check_new_copies(cx);
        }

        // This precedes the reports, which allow the old homes to give up their copies.
        if let Some(inventory) = &mut self.inventory {
            inventory.follow_up(cx, &mut self.gossip, &mut self.exchanges);
        }

        // A node may only report partitions for a ring version that it has saved. A partition that no other
        // node holds can be complete before that, so its report waits.
        if !self.exchanges.schedule.received.is_empty() && cx.env.cluster.has_seen(cx.me(), self.ring) {
            for partition in core::mem::take(&mut self.exchanges.schedule.received) {
                self.gossip.report_received(cx, partition);
            }
        }
    }
}
