//! Pauses between the steps of background work.
//!
//! No rate in records per second suits every machine, and the feedback loop reacts only once clients are
//! waiting very long. The duration of a step, however, reflects how fast and how busy the nodes are right
//! now, so a proportional pause leaves most of the time to clients on any machine. It also works on a joining
//! node, which coordinates no requests and so has no latencies to measure.
//!
//! While requests arrive and a latency target is set, a transfer pauses after each step for
//! `background_pause_factor` times the step's duration. Smaller steps would lower the latency of clients, but
//! slow transfers down. If no request has arrived during a quick step, the next one is larger, which saves round
//! trips and syncs. The values of one step are also limited in size, so that they fit into the send queue.

use core::time::Duration;

use crate::model::time::Instant;

/// A step that would warrant a longer pause has mostly waited for the network or a timeout, so pausing longer
/// would not help clients.
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// A few requests need no long pause. Work runs at half its speed beside a thousand requests a second.
const PAUSE_PER_REQUEST: Duration = Duration::from_micros(500);

/// How much larger a step is while no client needs the node. Each step waits for a round trip and a sync.
pub(crate) const IDLE_SCALE: u32 = 8;

/// After a longer step than this, the next one is small, because a request may arrive and queue behind it.
const IDLE_STEP_MAX: Duration = Duration::from_millis(25);

/// The last step of an exchange, or of a pass of handoff or hint delivery.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastStep {
    /// The number of foreground requests up to the end of the previous step.
    pub requests: u64,
    pub began: Instant,
}

impl LastStep {
    /// Returns the factor for the size of the next step. This one ends at `now`, after `requests` in all.
    pub(super) fn next_scale(self, now: Instant, requests: u64) -> u32 {
        if requests == self.requests && now.since(self.began) <= IDLE_STEP_MAX {
            IDLE_SCALE
        } else {
            1
        }
    }

    /// Returns the time that the foreground requests since the previous step could use. A node has received
    /// `requests` in all.
    pub(super) fn demand(self, requests: u64) -> Duration {
        // The count starts again if throttling is turned off and on.
        let new_requests = requests.saturating_sub(self.requests);
        PAUSE_PER_REQUEST * u32::try_from(new_requests).unwrap_or(u32::MAX)
    }

    /// Returns the pause after this step, which ends at `now`. Step and pause together take no longer than
    /// `period_max`, unless the step alone does.
    pub(super) fn pause(self, now: Instant, factor: u32, period_max: Duration) -> Duration {
        let took = now.since(self.began);
        took.saturating_mul(factor)
            .min(period_max.saturating_sub(took))
            .min(PAUSE_MAX)
    }
}

/// Slows down a transfer whose values a store rejects. A disk can be full for days, and the same values would
/// otherwise be sent again and again at full speed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RejectionPause {
    pub until: Instant,
}

impl RejectionPause {
    /// The longest that a transfer waits after the store has recovered.
    const MAX: Duration = Duration::from_secs(4);

    /// Extends the pause by a second for each rejected megabyte.
    pub fn extend(&mut self, now: Instant, bytes: u64) {
        self.until = (self.until.max(now) + Duration::from_micros(bytes)).min(now + Self::MAX);
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn only_a_quick_step_without_requests_is_followed_by_a_large_one() {
        let step = LastStep {
            requests: 3,
            began: Instant(7),
        };
        assert_eq!(step.next_scale(step.began + IDLE_STEP_MAX, 3), IDLE_SCALE);
        assert_eq!(step.next_scale(step.began + IDLE_STEP_MAX, 4), 1);
        assert_eq!(step.next_scale(step.began + 2 * IDLE_STEP_MAX, 3), 1);
    }

    #[test]
    fn a_pause_is_proportional_to_the_step_unless_it_reaches_a_limit() {
        fn holds(took_us: u16, factor: u8, period_ms: u8) -> bool {
            let took = Duration::from_micros(took_us.into());
            let factor = u32::from(factor % 5);
            let period_max = Duration::from_millis(period_ms.into());
            let step = LastStep {
                requests: 0,
                began: Instant(7),
            };
            let pause = step.pause(step.began + took, factor, period_max);
            let is_allowed =
                pause <= took * factor && pause <= PAUSE_MAX && took + pause <= period_max.max(took);
            is_allowed && (pause == took * factor || pause == PAUSE_MAX || took + pause >= period_max)
        }
        cartwheel_laws::checker()
            .tests(2_000)
            .quickcheck(holds as fn(_, _, _) -> _);
    }
}
