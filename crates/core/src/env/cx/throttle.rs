//! The state machines' interface to the [throttle](crate::env::background). Foreground work reports its
//! latencies here, and background work reserves its budget.

use core::time::Duration;

use super::Cx;
use crate::env::background::{Admission, LastStep, ThrottleChange, surcharge};
use crate::io::boundary::event::Event;
use crate::model::id::NodeId;
use crate::model::time::Instant;

impl Cx<'_> {
    /// Records the arrival of a request that a client is probably waiting for.
    pub fn foreground_request(&mut self) {
        self.env.background.note_request();
    }

    /// Records that `node` has replied to a foreground request that was sent at `sent_at`.
    pub fn foreground_access(&mut self, node: NodeId, sent_at: Instant) {
        let now = self.time();
        let took = now.since(sent_at);
        self.watch(node, took);

        // The first replies of a distant node arrive before its distance is known.
        if self.is_being_measured(node) {
            return;
        }
        let load = took.saturating_sub(self.distance_to(node));
        self.env.background.observe(now, load);
        self.report_throttle_change();
    }

    /// Records that a replica was too busy to serve a foreground request that was sent at `sent_at`.
    pub fn foreground_failure(&mut self, sent_at: Instant) {
        let now = self.time();
        self.env.background.observe_failure(now, now.since(sent_at));
        self.report_throttle_change();
    }

    /// Records that `node` has not replied to a foreground request that was sent at `sent_at`. A node that is
    /// down or distant is no reason to throttle background work.
    pub fn foreground_silence(&mut self, node: NodeId, sent_at: Instant) {
        if self.replies_in_time(node) {
            self.foreground_failure(sent_at);
        }
    }

    /// Reserves the budget for indivisible background work worth `cost` records. Returns when the work may
    /// start, which can be now.
    pub fn background(&mut self, cost: u32) -> Instant {
        let admission = self.env.background.admit(self.now.monotonic, cost, cost);
        self.report_throttle_change();
        admission.at
    }

    /// Returns the most records for the step after `last` of a transfer, whose steps have `usual` beside clients.
    pub fn step_records_max(&self, usual: u32, last: Option<LastStep>) -> u32 {
        let scale = self.env.background.step_scale(self.time(), last);
        usual.saturating_mul(scale).min(self.env.config.step_records_max)
    }

    /// Reserves the budget for the step after `last`, of at least one and at most `most` records. The step
    /// may start now or later.
    pub fn background_step(
        &mut self,
        most: u32,
        distance: Duration,
        last: &mut Option<LastStep>,
    ) -> Admission {
        let admission = self
            .env
            .background
            .admit_step(self.now.monotonic, most, distance, last);
        self.report_throttle_change();
        admission
    }

    /// Charges the budget for `records` that were processed without a reservation.
    pub fn background_done(&mut self, records: usize) {
        self.env
            .background
            .charge(self.now.monotonic, u32::try_from(records).unwrap_or(u32::MAX));
        self.report_throttle_change();
    }

    /// Returns when the next step of expiry or reaping may start.
    pub fn cleanup_start(&mut self) -> Instant {
        if self.env.background.has_cleanup_credit() {
            self.time()
        } else {
            self.background(1)
        }
    }

    /// Charges for `records` of expiry or reaping.
    pub fn cleanup_done(&mut self, records: usize) {
        let unpaid = self.env.background.spend_cleanup_credit(records);
        self.background_done(unpaid);
    }

    /// Returns how many more updates expiry or reaping may give to the store, beside those that are `running`.
    pub fn room_for_cleanup(&self, running: usize) -> usize {
        let updates = &self.env.pending_storage.updates;
        // A busy store never has room for background work, so it would accept deletes faster than it reaps
        // them. Cleanup may therefore keep `share` updates running, however long the queue is.
        let share = if self.env.background.has_cleanup_credit() {
            updates.capacity_for_background().max(1)
        } else {
            1
        };
        updates.room_for_background().max(share.saturating_sub(running))
    }

    /// Charges the budget for the size of a record, which was not known at its reservation.
    pub fn background_bytes(&mut self, bytes: u64) {
        self.background_done(surcharge(bytes) as usize);
    }

    fn report_throttle_change(&mut self) {
        match self.env.background.take_throttle_change() {
            Some(ThrottleChange::Throttled { rate, p99 }) => {
                self.event(Event::BackgroundThrottled { rate, p99 });
            }
            Some(ThrottleChange::Recovered) => self.event(Event::BackgroundRecovered),
            None => {}
        }
    }
}
