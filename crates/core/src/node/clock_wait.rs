//! Holds client requests back until this node has read its peers' clocks, after a start or a jump of its own
//! clock.

use super::Machines;
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::io::boundary::ClientRequest;
use crate::io::boundary::input::ClockReading;
use crate::model::time::Instant;

impl Machines {
    /// Call this before each input. After a start, the wait is timed from the input that makes the node
    /// ready.
    pub(super) fn watch_clocks(cx: &mut Cx) {
        if cx.env.config.compares_clocks {
            cx.env.watch_own_clock(cx.now);
            if !cx.startup.is_serving() {
                cx.env.expect_clock_readings(cx.now.monotonic);
            }
        }
    }

    /// Returns whether `request` has to wait, and if so arms a timer for the end of the wait. Once a majority
    /// of the clocks is known, it waits for at most a quarter of its timeout.
    pub(super) fn wait_for_clocks(
        &mut self,
        cx: &mut Cx,
        request: &ClientRequest,
        expires_at: Instant,
    ) -> bool {
        if !cx.env.awaits_clocks(cx.now) {
            return false;
        }

        let timeout = cx
            .deadline_after(request.timeout.unwrap_or(cx.env.config.request_timeout))
            .since(cx.time());
        let mut ends_at = cx.env.clocks.wait_ends_at.min(expires_at);
        if cx.env.cluster_time(cx.now).has_majority {
            let time_to_spare = expires_at.since(cx.time()).saturating_sub(timeout / 4 * 3);
            ends_at = ends_at.min(cx.time() + time_to_spare);
        }
        if ends_at <= cx.time() {
            return false;
        }

        self.wake_waiting_clients(cx, ends_at);
        true
    }

    pub(super) fn on_clock_reading(&mut self, cx: &mut Cx, reading: ClockReading) {
        cx.env.add_clock_reading(reading, cx.now.monotonic);

        // A reading must not cause outputs, so the timer serves the waiting requests.
        if self.waiting_timer_at.is_some() {
            cx.rearm(&mut self.waiting_timer_at, cx.time(), Timer::WaitingClients);
        }
    }
}
