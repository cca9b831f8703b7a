//! Summaries of the latencies and failures that clients saw.

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// Latency percentiles, in microseconds of simulated time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quantiles {
    /// The median.
    pub p50_us: u64,
    /// The 95th percentile.
    pub p95_us: u64,
    /// The 99th percentile.
    pub p99_us: u64,
    /// The 99.9th percentile.
    pub p999_us: u64,
    /// The maximum.
    pub max_us: u64,
}

impl Quantiles {
    /// Computes the percentiles of a histogram of microseconds.
    pub fn of(histogram: &Histogram<u64>) -> Self {
        let at = |quantile| histogram.value_at_quantile(quantile);
        Self {
            p50_us: at(0.5),
            p95_us: at(0.95),
            p99_us: at(0.99),
            p999_us: at(0.999),
            max_us: histogram.max(),
        }
    }
}

/// Statistics for one kind of request. A request counts once, even if it was retried.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requests {
    /// The number of requests that clients sent.
    pub attempted: u64,
    /// The number of requests that succeeded.
    pub succeeded: u64,
    /// The latencies of the successful requests, including retries. All 0 (`null` in JSON) if none succeeded.
    #[serde(with = "unknown_as_null")]
    pub latency: Quantiles,
    /// The failed requests, by reason.
    pub failed: Failures,
}

mod unknown_as_null {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::Quantiles;

    const NAMES: [&str; 5] = ["p50_us", "p95_us", "p99_us", "p999_us", "max_us"];

    pub fn serialize<S: Serializer>(latency: &Quantiles, to: S) -> Result<S::Ok, S::Error> {
        if *latency == Quantiles::default() {
            to.collect_map(NAMES.map(|name| (name, ())))
        } else {
            latency.serialize(to)
        }
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Quantiles, D::Error> {
        let fields = BTreeMap::<String, Option<u64>>::deserialize(from)?;
        let [p50_us, p95_us, p99_us, p999_us, max_us] =
            NAMES.map(|name| fields.get(name).copied().flatten().unwrap_or(0));
        Ok(Quantiles {
            p50_us,
            p95_us,
            p99_us,
            p999_us,
            max_us,
        })
    }
}

/// The number of failed requests, by the result of their last attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// Too few replicas answered in time.
    pub timeout: u64,
    /// All available nodes answered, but too many of them with an error.
    pub quorum_unmet: u64,
    /// The node rejected the request because it was overloaded.
    pub overloaded: u64,
    /// The node's storage failed.
    pub storage_failed: u64,
    /// The node was not serving as a member of the cluster.
    pub not_a_member: u64,
    /// The node rejected the request because of its content.
    pub refused: u64,
    /// The node was down.
    pub unreachable: u64,
    /// The node went down before it responded.
    pub disconnected: u64,
}

impl Failures {
    /// Returns the total number of failed requests.
    pub fn total(&self) -> u64 {
        self.by_reason().into_iter().map(|(_, count)| count).sum()
    }

    /// Returns the count for each reason, under the name that reports use.
    pub fn by_reason(&self) -> [(&'static str, u64); 8] {
        [
            ("timeout", self.timeout),
            ("quorum_unmet", self.quorum_unmet),
            ("overloaded", self.overloaded),
            ("storage_failed", self.storage_failed),
            ("not_a_member", self.not_a_member),
            ("refused", self.refused),
            ("unreachable", self.unreachable),
            ("disconnected", self.disconnected),
        ]
    }
}
