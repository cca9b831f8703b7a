//! Decides how long background work pauses between two steps.
//!
//! A rate in records per second cannot fit every machine, and the feedback loop reacts only when clients wait very long. The
//! duration of a step shows how fast and how busy the nodes are at that moment. So a pause in proportion to it leaves clients
//! most of the time on any machine. It also works on a new node, which coordinates no requests and so has no latencies.

use core::time::Duration;

use crate::time::Instant;

/// A longer step has mostly waited for a network or a timeout, so a longer pause would not help clients.
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// The last step of an exchange, or of a pass of handoff or hint delivery.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastStep {
    /// The time at which the step before it ended.
    pub admitted: Instant,
    pub began: Instant,
}

impl LastStep {
    /// Returns the pause after this step, which ends `now`. The step and its pause together take no longer than
    /// `period_max`, unless the step alone does.
    pub(super) fn pause(self, now: Instant, factor: u32, period_max: Duration) -> Duration {
        let took = now.since(self.began);
        took.saturating_mul(factor).min(period_max.saturating_sub(took)).min(PAUSE_MAX)
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_pause_is_proportional_to_the_step_unless_it_reaches_a_limit() {
        fn holds(took_us: u16, factor: u8, period_ms: u8) -> bool {
            let took = Duration::from_micros(took_us.into());
            let factor = u32::from(factor % 5);
            let period_max = Duration::from_millis(period_ms.into());
            let step = LastStep { admitted: Instant(1), began: Instant(7) };
            let pause = step.pause(step.began + took, factor, period_max);
            let is_allowed =
                pause <= took * factor && pause <= PAUSE_MAX && took + pause <= period_max.max(took);
            is_allowed && (pause == took * factor || pause == PAUSE_MAX || took + pause >= period_max)
        }
        cartwheel_laws::checker().tests(2_000).quickcheck(holds as fn(_, _, _) -> _);
    }
}
