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
    pub first_attempt: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttemptFailure {
    Error(ClientError),
    Unreachable,
    Disconnected,
}

impl AttemptFailure {
    /// Classifies a result. If it is `None`, the connection broke after the request `reached` a node, or else
    /// the client could not connect.
    pub(crate) fn of<T>(result: Option<Result<T, ClientError>>, reached: bool) -> Result<T, Self> {
        result
            .ok_or(if reached {
                Self::Disconnected
            } else {
                Self::Unreachable
            })?
            .map_err(Self::Error)
    }

    pub fn is_maybe_done(&self) -> bool {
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

    pub fn requests(&self) -> Requests {
        let succeeded: u64 = self.latencies_us.values().sum();
        let quantile = |per_mille: u64| {
            let rank = (succeeded * per_mille).div_ceil(1_000);
            let mut seen = 0;
            let reached = self.latencies_us.iter().find(|(_, count)| {
                seen += **count;
                seen >= rank
            });
            reached.map_or(0, |(us, _)| *us)
        };
        let [p50_us, p95_us, p99_us, p999_us, max_us] = [500, 950, 990, 999, 1_000].map(quantile);
        let latency = Quantiles {
            p50_us,
            p95_us,
            p99_us,
            p999_us,
            max_us,
        };
        Requests {
            attempted: self.failed.total() + succeeded,
            succeeded,
            latency,
            failed: self.failed,
        }
    }
}
