//! Collects the statistics of one kind of requests.

use cartwheel_core::ClientError;
use hdrhistogram::Histogram;

use crate::views::report::{Failures, Quantiles, Requests};

#[derive(Debug)]
pub struct Tally {
    failed: Failures,
    latency_us: Histogram<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttemptFailure {
    Error(ClientError),
    Unreachable,
    Disconnected,
}

impl AttemptFailure {
    pub fn is_maybe_done(&self) -> bool {
        match self {
            Self::Error(error) => {
                matches!(error, ClientError::Timeout { .. } | ClientError::QuorumUnmet { .. })
            }
            Self::Unreachable => false,
            Self::Disconnected => true,
        }
    }
}

impl Default for Tally {
    fn default() -> Self {
        // The histogram holds latencies of up to one hour, with three significant digits.
        let latency_us = Histogram::new_with_bounds(1, 3_600_000_000, 3).expect("the bounds are valid");
        Self { failed: Failures::default(), latency_us }
    }
}

impl Tally {
    pub fn record_success(&mut self, took_us: u64) {
        self.latency_us.saturating_record(took_us);
    }

    /// `failure` is the reason why the last attempt failed, after which the client gave up.
    pub fn record_failure(&mut self, failure: &AttemptFailure) {
        let failed = &mut self.failed;
        *match failure {
            AttemptFailure::Unreachable => &mut failed.unreachable,
            AttemptFailure::Disconnected => &mut failed.disconnected,
            AttemptFailure::Error(ClientError::Timeout { .. }) => &mut failed.timeout,
            AttemptFailure::Error(ClientError::QuorumUnmet { .. }) => &mut failed.quorum_unmet,
            AttemptFailure::Error(ClientError::Overloaded { .. }) => &mut failed.overloaded,
            AttemptFailure::Error(ClientError::StorageFailed) => &mut failed.storage_failed,
            AttemptFailure::Error(ClientError::NotAMember) => &mut failed.not_a_member,
            AttemptFailure::Error(
                ClientError::Invalid(_)
                | ClientError::Unfit(_)
                | ClientError::NoType
                | ClientError::Refused(_)
                | ClientError::SiblingsTooLarge { .. },
            ) => &mut failed.refused,
        } += 1;
    }

    pub fn requests(&self) -> Requests {
        let (succeeded, latency) = (self.latency_us.len(), Quantiles::of(&self.latency_us));
        Requests { attempted: self.failed.total() + succeeded, succeeded, latency, failed: self.failed }
    }
}
