//! Defines the further keys that shape the load: where clients send, how long they back off, sizes, rates, and slow disks.

use serde::{Deserialize, Serialize};

use super::checks::check_range;
use super::{ArrivalSpec, FurtherWorkloadKeys, KindSpec, RequestFile, Span, TypeSpec};
use crate::internal::Scenario;

/// A real node accepts no larger key with all its siblings.
pub(crate) const VALUE_BYTES_MAX: u32 = 16 << 20;

/// Scenario files write this as `workload.routing`. It decides which node gets the first attempt of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Routing {
    /// Any node gets it, as behind a load balancer.
    #[default]
    Random,
    /// A client stays with one node, until another one has to answer for it.
    Sticky,
    /// The client knows the ring, and asks a home of the key.
    Ring,
}

/// An entry of `workload.rate_changes`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RateChange {
    /// The change begins at this time.
    pub at: Span,
    /// Afterwards, this many visits arrive each second.
    pub rate: f64,
    /// The rate changes evenly during this time. With 0, it jumps.
    #[serde(default, skip_serializing_if = "Span::is_zero_ref")]
    pub over: Span,
}

impl RateChange {
    /// [`ScenarioFile::parse`](crate::ScenarioFile::parse) checks the values.
    pub fn new(at: Span, rate: f64, over: Span) -> Self {
        Self { at, rate, over }
    }
}

/// An entry of `disk.slow`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SlowDisk {
    /// Nodes are counted from 1.
    pub node: u32,
    /// Everything that the disk does takes this many times as long.
    pub factor: u32,
    /// The disk becomes slow at this time.
    #[serde(default, skip_serializing_if = "Span::is_zero_ref")]
    pub at: Span,
    /// Like every fault, this one ends with `duration` at the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Span>,
}

/// Knows how much longer each disk takes at each time.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskSpeeds {
    slow: Vec<SlowDisk>,
    end_ns: u64,
}

impl DiskSpeeds {
    pub fn new(slow: Option<&[SlowDisk]>, duration: Span) -> Self {
        Self { slow: slow.unwrap_or_default().to_vec(), end_ns: duration.ns() }
    }

    /// Returns the time for work that begins at `now_ns`, and takes `usual_ns` on a sound disk. `node` is counted from 1.
    /// Work that outlasts the slow time goes on at the usual speed.
    #[inline]
    pub fn took_ns(&self, node: u32, now_ns: u64, usual_ns: u64) -> u64 {
        let took_ns = |disk: &SlowDisk| {
            let end_ns =
                disk.lasts.map_or(u64::MAX, |lasts| disk.at.ns().saturating_add(lasts.ns())).min(self.end_ns);
            (disk.node == node && (disk.at.ns()..end_ns).contains(&now_ns)).then(|| {
                usual_ns.saturating_mul(disk.factor.into()).min((end_ns - now_ns).saturating_add(usual_ns))
            })
        };
        self.slow.iter().filter_map(took_ns).max().unwrap_or(usual_ns)
    }
}

impl Scenario {
    /// Attaches the content of `workload.file`, whose keys become those of the workload. Without it, a run of such a scenario is red.
    pub fn set_requests(&mut self, requests: RequestFile) -> Result<(), String> {
        let keys = requests.key_count();
        let listed = self.visit.iter().map(|visit| visit.cart + 1).max();
        self.workload.keys = listed.map_or(keys, |listed| keys.min(self.workload.keys).max(listed));
        self.further.workload.requests = Some(requests);
        self.check().map_err(|(key, message)| format!("{key}: {message}"))
    }

    /// An error consists of the key, and a message with the allowed values.
    pub(super) fn check_load(&self) -> Result<(), (String, String)> {
        let FurtherWorkloadKeys { value_bytes, value_bytes_sigma, backoff, backoff_max, .. } =
            self.further.workload;
        let wrong = |key: &str, message: String| Err((format!("workload.{key}"), message));
        let kind = &self.workload.kind;
        if value_bytes.is_some() && matches!(kind, KindSpec::DataTypes { of: TypeSpec::Counter, .. }) {
            return wrong(
                "value_bytes",
                "with counters; allowed: only with plain values, sets and maps".into(),
            );
        }
        if value_bytes_sigma.is_some() && matches!(kind, KindSpec::DataTypes { .. }) {
            return wrong("value_bytes_sigma", "with data types; allowed: only with plain values".into());
        }
        check_range("workload.value_bytes", value_bytes.unwrap_or(0), 0..=VALUE_BYTES_MAX, None)?;
        match (value_bytes_sigma, value_bytes) {
            (Some(_), None) => return wrong("value_bytes_sigma", "allowed: only with `value_bytes`".into()),
            (Some(sigma), _) if !(0.0..=3.0).contains(&sigma) => {
                return wrong("value_bytes_sigma", format!("{sigma}; allowed: 0 to 3"));
            }
            _ => {}
        }
        match (backoff, backoff_max) {
            (None, Some(_)) => return wrong("backoff_max", "allowed: only with `backoff`".into()),
            (Some(first), Some(max)) if max < first => {
                return wrong("backoff_max", format!("{max}; allowed: {first} (workload.backoff) or more"));
            }
            _ => {}
        }
        self.check_rate_changes()?;
        self.check_slow_disks()
    }

    fn check_rate_changes(&self) -> Result<(), (String, String)> {
        let workload = &self.further.workload;
        let mut earliest = Span::default();
        for (index, change) in workload.rate_changes.iter().flatten().enumerate() {
            let RateChange { at, rate, over } = *change;
            let (key, message) = if workload.file.is_some() {
                ("", "the times come from `workload.file`; allowed: one of the two".into())
            } else if !matches!(self.workload.arrivals, ArrivalSpec::Open { .. }) {
                ("", "a closed loop has no rate; allowed: only with `rate` instead of `think`".into())
            } else if !(0.0..=1e6).contains(&rate) {
                (".rate", format!("{rate}; allowed: 0 to 1000000 visits a second"))
            } else if at < earliest {
                (".at", format!("{at}; allowed: {earliest} (the end of the change before it) or later"))
            } else if at > self.duration {
                (".at", format!("{at}; allowed: up to {} (duration)", self.duration))
            } else {
                earliest = Span::from_ns(at.ns().saturating_add(over.ns()));
                continue;
            };
            return Err((format!("workload.rate_changes[{index}]{key}"), message));
        }
        Ok(())
    }

    fn check_slow_disks(&self) -> Result<(), (String, String)> {
        let nodes = 1..=self.cluster.nodes + self.cluster.spares;
        for (index, disk) in self.further.disk.slow.iter().flatten().enumerate() {
            let key = |name| format!("disk.slow[{index}].{name}");
            check_range(&key("node"), disk.node, nodes.clone(), Some("cluster.nodes + cluster.spares"))?;
            check_range(&key("factor"), disk.factor, 1..=10_000, None)?;
            if disk.at > self.duration {
                return Err((key("at"), format!("{}; allowed: up to {} (duration)", disk.at, self.duration)));
            }
        }
        Ok(())
    }
}
