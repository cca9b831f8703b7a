//! Summarizes the latencies and failures that clients saw.

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// The durations of requests, in microseconds of simulated time: 50 % of them took no longer than `p50_us`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quantiles {
    pub p50_us: u64,
    pub p95_us: u64,
    pub p99_us: u64,
    pub p999_us: u64,
    pub max_us: u64,
}

impl Quantiles {
    /// `histogram` must contain microseconds.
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

/// Statistics of one kind of requests. A request counts once, even if it was retried.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requests {
    pub attempted: u64,
    pub succeeded: u64,
    /// The durations of the successful requests, including retries. Without any, they are 0, and `null` in JSON.
    #[serde(with = "unknown_as_null")]
    pub latency: Quantiles,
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
        Ok(Quantiles { p50_us, p95_us, p99_us, p999_us, max_us })
    }
}

/// The numbers of failed requests by the result of the last attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// Too few replicas answered in time.
    pub timeout: u64,
    /// All available nodes had answered, but too many of them with an error.
    pub quorum_unmet: u64,
    pub overloaded: u64,
    pub storage_failed: u64,
    pub not_a_member: u64,
    /// The node refused the request because of its content.
    pub refused: u64,
    /// The node was down.
    pub unreachable: u64,
    /// The node went down before it responded.
    pub disconnected: u64,
}

impl Failures {
    pub fn total(&self) -> u64 {
        self.by_reason().into_iter().map(|(_, count)| count).sum()
    }

    /// The names are those that reports use.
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
