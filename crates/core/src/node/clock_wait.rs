//! Lets client requests wait for readings of the peers' clocks, after a start and after a jump of this node's clock.

use super::Machines;
use crate::clocks::ClockReading;
use crate::cx::Cx;
use crate::deadlines::Timer;

impl Machines {
    /// Call this before each input. After a start, the wait counts from the input that makes the node ready.
    pub(super) fn watch_clocks(&self, cx: &mut Cx) {
        if cx.env.config.compares_clocks {
            cx.env.watch_own_clock(cx.now);
            if !self.gossip.is_ready() {
                cx.env.expect_clock_readings(cx.now.monotonic);
            }
        }
    }

    /// Returns whether requests have to wait. If so, a timer ends the wait.
    pub(super) fn wait_for_clocks(&mut self, cx: &mut Cx) -> bool {
        let must_wait = cx.env.awaits_clocks(cx.now);
        if must_wait {
            cx.rearm(&mut self.clocks_timer_at, cx.env.clocks.wait_ends_at, Timer::Clocks);
        }
        must_wait
    }

    pub(super) fn on_clock_reading(&mut self, cx: &mut Cx, reading: ClockReading) {
        cx.env.add_clock_reading(reading, cx.now.monotonic);
        if self.clocks_timer_at.is_some() {
            cx.rearm(&mut self.clocks_timer_at, cx.time(), Timer::Clocks);
        }
    }
}
