//! The client requests that a node has refused in the last minute.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use cartwheel_riak::ErrorCode;
use parking_lot::Mutex;
use tokio::time::Instant;

const WINDOW: Duration = Duration::from_mins(1);
const STEP: Duration = Duration::from_secs(1);

/// The name under which failed TLS handshakes count.
pub(crate) const TLS: &str = "tls";

/// The number of refusals for [`TLS`] and for each name of an [`ErrorCode`].
pub(crate) type RefusalCounts = BTreeMap<String, u64>;

#[derive(Debug, Default)]
pub(crate) struct RecentRefusals {
    /// The oldest first.
    steps: Mutex<VecDeque<Step>>,
    last_at_tls: Mutex<Option<String>>,
}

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
        self.add(code.name());
    }

    pub fn count_handshake(&self, from: IpAddr, reason: &str) {
        *self.last_at_tls.lock() = Some(format!("{from}: {reason}"));
        self.add(TLS);
    }

    /// Describes the last failed handshake.
    pub fn last_at_tls(&self) -> Option<String> {
        self.last_at_tls.lock().clone()
    }

    fn add(&self, name: &'static str) {
        let mut steps = self.steps.lock();
        if let Some(step) = steps.back_mut().filter(|step| step.began.elapsed() < STEP) {
            *step.counts.entry(name).or_default() += 1;
            return;
        }
        steps.retain(|step| step.began.elapsed() < WINDOW);
        steps.push_back(Step {
            began: Instant::now(),
            counts: BTreeMap::from([(name, 1)]),
        });
    }

    pub fn counts(&self) -> RefusalCounts {
        let steps = self.steps.lock();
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
        assert_eq!(recent.steps.lock().len(), 60);

        tokio::time::advance(WINDOW).await;
        assert_eq!(recent.counts(), RefusalCounts::new());
    }
}
