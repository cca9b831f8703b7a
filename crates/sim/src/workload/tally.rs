//! Statistics for one kind of request.

use std::collections::BTreeMap;

use cartwheel_core::ClientError;

use crate::report::{Failures, Quantiles, Requests};

#[derive(Debug, Default)]
pub struct Tally {
    failed: Failures,
    /// The number of successful requests for each exact latency. A histogram would round, so its percentiles
    /// would differ from those of the operation rows.
    latencies_us: BTreeMap<u64, u64>,
    /// The number of requests that succeeded without a retry.
    pub first_attempt: u64,
}

/// Why an attempt of a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttemptFailure {
    /// The node responded with an error.
    Error(ClientError),
    /// The client could not connect.
    Unreachable,
    /// The connection broke after the request had reached the node.
    Disconnected,
}

impl AttemptFailure {
    /// Classifies a result. If it is `None`, the connection broke after the request `reached` a node, or else
    /// the client could not connect.
    pub(crate) fn of<T>(result: Option<Result<T, ClientError>>, reached: bool) -> Result<T, Self> {
        match result {
            Some(result) => result.map_err(Self::Error),
            None if reached => Err(Self::Disconnected),
            None => Err(Self::Unreachable),
        }
    }

    /// Returns whether a write may have been applied despite this failure.
    pub(crate) fn is_maybe_done(&self) -> bool {
        match self {
            Self::Error(error) => {
                matches!(
                    error,
                    ClientError::Timeout { .. } | ClientError::QuorumUnmet { .. }
                )
            }
            Self::Unreachable => false,
            Self::Disconnected => true,
        }
    }
}

impl Tally {
    /// Records the `result` of a request's last attempt, and returns the name of its outcome.
    pub fn record(
        &mut self,
        result: Result<(), &AttemptFailure>,
        took_us: u64,
        attempts: u32,
    ) -> &'static str {
        if let Err(failure) = result {
            return self.record_failure(failure);
        }
        *self.latencies_us.entry(took_us).or_default() += 1;
        self.first_attempt += u64::from(attempts == 1);
        "ok"
    }

    fn record_failure(&mut self, failure: &AttemptFailure) -> &'static str {
        let failed = &mut self.failed;
        let (count, name) = match failure {
            AttemptFailure::Unreachable => (&mut failed.unreachable, "unreachable"),
            AttemptFailure::Disconnected => (&mut failed.disconnected, "disconnected"),
            AttemptFailure::Error(ClientError::Timeout { .. }) => (&mut failed.timeout, "timeout"),
            AttemptFailure::Error(ClientError::QuorumUnmet { .. }) => {
                (&mut failed.quorum_unmet, "quorum_unmet")
            }
            AttemptFailure::Error(ClientError::Overloaded { .. }) => (&mut failed.overloaded, "overloaded"),
            AttemptFailure::Error(ClientError::StorageFailed) => {
                (&mut failed.storage_failed, "storage_failed")
            }
            AttemptFailure::Error(ClientError::NotAMember) => (&mut failed.not_a_member, "not_a_member"),
            AttemptFailure::Error(
                ClientError::Invalid(_)
                | ClientError::Unfit(_)
                | ClientError::NoType
                | ClientError::Refused(_)
                | ClientError::SiblingsTooLarge { .. },
            ) => (&mut failed.refused, "refused"),
        };
        *count += 1;
        name
    }

    pub fn mean_us(&self) -> Option<u64> {
        let total: u64 = self.latencies_us.iter().map(|(us, count)| us * count).sum();
        total.checked_div(self.latencies_us.values().sum())
    }

    /// Returns the latency of the `rank`-th fastest request, or 0 if there is none.
    fn latency_us_at(&self, rank: u64) -> u64 {
        let mut seen = 0;
        for (us, count) in &self.latencies_us {
            seen += count;
            if seen >= rank {
                return *us;
            }
        }
        0
    }

    pub fn requests(&self) -> Requests {
        let succeeded: u64 = self.latencies_us.values().sum();
        let quantile = |per_mille: u64| self.latency_us_at((succeeded * per_mille).div_ceil(1_000));
        let latency = Quantiles {
            p50_us: quantile(500),
            p95_us: quantile(950),
            p99_us: quantile(990),
            p999_us: quantile(999),
            max_us: quantile(1_000),
        };

        Requests {
            attempted: self.failed.total() + succeeded,
            succeeded,
            latency,
            failed: self.failed,
        }
    }
}
