//! Hysteresis that keeps a check from flapping.

use std::time::Duration;

use tokio::time::Instant;

use super::Check;
use super::verdict::Outcome;

/// How long a problem must persist before it is reported. Also gives a paused process time to catch up.
const FAILURE_DELAY: Duration = Duration::from_secs(2);
/// How long a problem must be absent before it is cleared.
const RECOVERY_DELAY: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct DampedOutcome {
    pub check: Check,
    pub shown: Outcome,
    /// When the outcomes started to consistently contradict `shown`.
    contradicted_since: Option<Instant>,
}

impl DampedOutcome {
    pub fn new(check: Check) -> Self {
        Self {
            check,
            shown: Outcome::Unknown("the node has just started"),
            contradicted_since: None,
        }
    }

    /// Records the latest outcome. Returns `true` if the check starts or stops failing as a result.
    pub fn update(&mut self, outcome: Outcome, now: Instant) -> bool {
        let is_change = outcome.is_failed() != self.shown.is_failed();
        if is_change {
            let since = *self.contradicted_since.get_or_insert(now);
            if now - since < self.delay() {
                return false;
            }
        }

        self.shown = outcome;
        self.contradicted_since = None;
        is_change
    }

    fn delay(&self) -> Duration {
        if self.check == Check::NotServing {
            // This is a state of the node rather than a measurement, and must agree with `/ready`.
            Duration::ZERO
        } else if self.shown.is_failed() {
            RECOVERY_DELAY
        } else {
            FAILURE_DELAY
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character of `outcomes` is one second in which the check fails (`x`) or passes (`.`).
    fn shown(check: Check, outcomes: &str) -> String {
        let start = Instant::now();
        let mut damped = DampedOutcome::new(check);
        let mut shown = String::new();
        for (second, letter) in (0..).zip(outcomes.chars()) {
            let outcome = if letter == 'x' {
                Outcome::Failed(String::new())
            } else {
                Outcome::Passed
            };
            let was_failed = damped.shown.is_failed();
            let is_change = damped.update(outcome, start + Duration::from_secs(second));
            assert_eq!(is_change, was_failed != damped.shown.is_failed());
            shown.push(if damped.shown.is_failed() { 'x' } else { '.' });
        }
        shown
    }

    #[test]
    fn short_problems_and_short_recoveries_are_not_shown() {
        assert_eq!(shown(Check::DiskHung, ".xx.xx.x."), ".........");
        assert_eq!(shown(Check::DiskFull, "xxx....x......"), "..xxxxxxxxxxx.");
    }

    #[test]
    fn whether_the_node_serves_is_shown_immediately() {
        assert_eq!(shown(Check::NotServing, "x..x."), "x..x.");
    }
}
