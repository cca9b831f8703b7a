//! The client requests that a node has refused in the last minute.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cartwheel_riak::ErrorCode;
use parking_lot::Mutex;
use tokio::time::Instant;

const WINDOW: Duration = Duration::from_mins(1);
const STEP: Duration = Duration::from_secs(1);

/// The number of requests for each name of an [`ErrorCode`].
pub(crate) type RefusalCounts = BTreeMap<String, u64>;

/// The counts of each step, oldest first.
#[derive(Debug, Default)]
pub(crate) struct RecentRefusals(Mutex<VecDeque<Step>>);

#[derive(Debug)]
struct Step {
    began: Instant,
    counts: BTreeMap<&'static str, u64>,
}

impl RecentRefusals {
    /// Ignores unmet conditions, which are answers that the client has asked for.
    pub fn count(&self, code: ErrorCode) {
        use ErrorCode::{KeyExists, KeyMissing, KeyModified, NotPresent, PreconditionFailed};
        if matches!(
            code,
            KeyExists | KeyMissing | KeyModified | NotPresent | PreconditionFailed
        ) {
            return;
        }

        let mut steps = self.0.lock();
        if let Some(step) = steps.back_mut().filter(|step| step.began.elapsed() < STEP) {
            *step.counts.entry(code.name()).or_default() += 1;
            return;
        }
        steps.retain(|step| step.began.elapsed() < WINDOW);
        steps.push_back(Step {
            began: Instant::now(),
            counts: BTreeMap::from([(code.name(), 1)]),
        });
    }

    pub fn counts(&self) -> RefusalCounts {
        let steps = self.0.lock();
        let recent = steps.iter().filter(|step| step.began.elapsed() < WINDOW);

        let mut counts = RefusalCounts::new();
        for (code, count) in recent.flat_map(|step| &step.counts) {
            *counts.entry((*code).to_owned()).or_default() += count;
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn refusals_count_for_a_minute_and_unmet_conditions_never() {
        let recent = RecentRefusals::default();
        for _ in 0..200 {
            recent.count(ErrorCode::Timeout);
            recent.count(ErrorCode::KeyExists);
            tokio::time::advance(STEP).await;
        }
        assert_eq!(recent.counts(), RefusalCounts::from([("timeout".to_owned(), 59)]));
        assert_eq!(recent.0.lock().len(), 60);

        tokio::time::advance(WINDOW).await;
        assert_eq!(recent.counts(), RefusalCounts::new());
    }
}
