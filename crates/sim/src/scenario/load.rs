//! The keys that shape the load: routing, backoff, value sizes, rates and slow disks.

use std::ops::Range;

use cartwheel_core::Quorum;
use serde::{Deserialize, Serialize};

use super::checks::check_range;
use super::key_error::{KeyError, beyond_limit, invalid};
use super::workload::COUNT_MAX;
use super::{ArrivalSpec, KindSpec, QuorumSpec, RequestFile, Span, TypeSpec};
use crate::scenario::file::ScenarioFile;

/// A real node's limit for a key with all its siblings.
pub(crate) const VALUE_BYTES_MAX: u32 = 16 << 20;

/// The value of `workload.routing`: which node gets the first attempt of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Routing {
    /// A random node, as behind a load balancer.
    #[default]
    Random,
    /// The same node each time, until the client has to fail over to another.
    Sticky,
    /// A home (primary replica) of the key, as for a ring-aware client.
    Ring,
    /// A random node. As with Cartwheel's own clients, a write that may have been applied is retried on the same
    /// node, which recognizes it.
    Client,
}

/// An entry of `workload.rate_changes`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RateChange {
    /// When the change starts.
    pub at: Span,
    /// The new rate, in visits per second.
    pub rate: f64,
    /// The duration of a linear ramp to the new rate. With 0, the change is instant.
    #[serde(default, skip_serializing_if = "Span::is_zero_ref")]
    pub over: Span,
}

impl RateChange {
    /// Creates a rate change. The values are not validated until
    /// [`ScenarioFile::parse`](crate::ScenarioFile::parse).
    pub fn new(at: Span, rate: f64, over: Span) -> Self {
        Self { at, rate, over }
    }
}

/// An entry of `disk.slow`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SlowDisk {
    /// The node, numbered from 1.
    pub node: u32,
    /// How many times longer every disk operation takes.
    pub factor: u32,
    /// When the disk becomes slow.
    #[serde(default, skip_serializing_if = "Span::is_zero_ref")]
    pub at: Span,
    /// How long it stays slow. Like every fault, this ends with the scenario's `duration` at the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Span>,
}

/// The slowdown of each disk over time.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskSpeeds {
    slow: Vec<SlowDisk>,
    end_ns: u64,
}

impl DiskSpeeds {
    pub fn new(slow: Option<&[SlowDisk]>, duration: Span) -> Self {
        Self {
            slow: slow.unwrap_or_default().to_vec(),
            end_ns: duration.ns(),
        }
    }

    /// Returns the duration of work that starts at `now_ns` and takes `usual_ns` on a healthy disk. Work that
    /// outlasts the slow period continues at normal speed. `node` is numbered from 1.
    #[inline]
    pub fn took_ns(&self, node: u32, now_ns: u64, usual_ns: u64) -> u64 {
        self.slow
            .iter()
            .filter(|disk| disk.node == node)
            .filter_map(|disk| self.slowed_ns(disk, now_ns, usual_ns))
            .max()
            .unwrap_or(usual_ns)
    }

    /// Returns how many times slower than usual the disk of `node` is at `now_ns`.
    pub fn factor(&self, node: u32, now_ns: u64) -> u64 {
        self.slow
            .iter()
            .filter(|disk| disk.node == node && self.period_of(disk).contains(&now_ns))
            .map(|disk| u64::from(disk.factor))
            .fold(1, u64::max)
    }

    /// Returns the duration of the work on `disk`, or `None` if that is not slow at `now_ns`.
    fn slowed_ns(&self, disk: &SlowDisk, now_ns: u64, usual_ns: u64) -> Option<u64> {
        let period = self.period_of(disk);
        if !period.contains(&now_ns) {
            return None;
        }

        let slowed_ns = usual_ns.saturating_mul(disk.factor.into());
        Some(slowed_ns.min((period.end - now_ns).saturating_add(usual_ns)))
    }

    pub fn period_of(&self, disk: &SlowDisk) -> Range<u64> {
        let end_ns = match disk.lasts {
            Some(lasts) => disk.at.ns().saturating_add(lasts.ns()).min(self.end_ns),
            None => self.end_ns,
        };
        disk.at.ns()..end_ns
    }
}

impl ScenarioFile {
    /// Attaches the contents of `workload.file`, whose keys become the workload's. A scenario with
    /// `workload.file` fails if it is run without them.
    pub fn set_requests(&mut self, requests: RequestFile) -> Result<(), String> {
        let keys = requests.key_count();
        let keys_of_visits = self.visit.iter().map(|visit| visit.cart + 1).max();
        self.workload.keys = match keys_of_visits {
            // A scenario with listed visits may have fewer keys than the file, but needs those of its visits.
            Some(needed) => keys.min(self.workload.keys).max(needed),
            None => keys,
        };
        self.workload.request_file = Some(requests);
        self.check()
            .and_then(|()| self.check_memory())
            .map_err(|error| error.to_string())
    }

    /// Returns the most clients that a run may have.
    pub(crate) fn clients_max(&self) -> u32 {
        let is_open_loop =
            self.visit.is_empty() && matches!(self.workload.arrivals, ArrivalSpec::Open { .. });
        match self.workload.clients_max {
            Some(max) if is_open_loop => max.max(self.workload.clients),
            _ => self.workload.clients,
        }
    }

    /// Returns whether the scenario turns its clients off, to study the nodes alone.
    pub(crate) fn has_no_clients(&self) -> bool {
        let workload = &self.workload;
        matches!(workload.arrivals, ArrivalSpec::Open { rate: 0.0 })
            && workload.rate_changes.is_none()
            && workload.file.is_none()
            && self.visit.is_empty()
    }

    /// Returns the number of keys that are written before time zero.
    pub(crate) fn preloaded_keys(&self) -> u32 {
        match (self.workload.preload, &self.workload.kind) {
            (_, KindSpec::DataTypes { .. }) => 0,
            (Some(keys), _) => keys.min(self.workload.keys),
            (None, KindSpec::Ycsb { .. }) if self.visit.is_empty() => self.workload.initial_keys(),
            (None, _) => 0,
        }
    }

    pub(super) fn check_load(&self) -> Result<(), KeyError> {
        let keys = &self.workload;
        if let Some(writers) = keys.ledger_writers
            && (writers > 16 || keys.ledger_every.is_none_or(Span::is_zero))
        {
            let message = format!("{writers}; allowed: 0 to 16, with `ledger_every`");
            return invalid("workload.ledger_writers", message);
        }

        if let Some(max) = keys.clients_max {
            check_range("workload.clients_max", max, 1..=COUNT_MAX, None)?;
        }
        if let KindSpec::DataTypes { .. } = self.workload.kind {
            if keys.preload > Some(0) {
                return invalid(
                    "workload.preload",
                    "with data types; allowed: only with plain values",
                );
            }
            if self.expect.stale_reads_max.is_some() {
                let message =
                    "stale reads of data types are not measured; remove it, or choose another workload";
                return invalid("expect.stale_reads_max", message);
            }
        }

        self.check_request_options()?;
        self.check_value_sizes()?;
        self.check_measurement()?;
        self.check_backoff()?;
        self.check_rate_changes()?;
        self.check_slow_disks()
    }

    fn check_request_options(&self) -> Result<(), KeyError> {
        let keys = &self.workload;
        let n = self.cluster.n;
        let confirms = keys.node_confirms.map(|count| QuorumSpec(Quorum::Count(count)));
        for (key, quorum) in [
            ("pr", keys.pr),
            ("pw", keys.pw),
            ("dw", keys.dw),
            ("node_confirms", confirms),
        ] {
            if let Some(QuorumSpec(Quorum::Count(count))) = quorum
                && count > n
            {
                return beyond_limit(
                    format!("workload.{key}"),
                    format!("{count}; allowed: 0 to {n}"),
                    "cluster.n",
                );
            }
        }
        Ok(())
    }

    fn check_value_sizes(&self) -> Result<(), KeyError> {
        let keys = &self.workload;
        if let KindSpec::DataTypes { of, .. } = self.workload.kind {
            if keys.value_bytes.is_some() && of == TypeSpec::Counter {
                let message = "with counters; allowed: only with plain values, sets and maps";
                return invalid("workload.value_bytes", message);
            }
            if keys.value_bytes_sigma.is_some() {
                let message = "with data types; allowed: only with plain values";
                return invalid("workload.value_bytes_sigma", message);
            }
        }

        if let Some(bytes) = keys.value_bytes {
            check_range("workload.value_bytes", bytes, 0..=VALUE_BYTES_MAX, None)?;
        }

        let Some(sigma) = keys.value_bytes_sigma else {
            return Ok(());
        };
        if keys.value_bytes.is_none() {
            return invalid("workload.value_bytes_sigma", "allowed: only with `value_bytes`");
        }
        if !(0.0..=3.0).contains(&sigma) {
            return invalid("workload.value_bytes_sigma", format!("{sigma}; allowed: 0 to 3"));
        }
        Ok(())
    }

    fn check_backoff(&self) -> Result<(), KeyError> {
        let keys = &self.workload;
        match (keys.backoff, keys.backoff_max) {
            (None, Some(_)) => invalid("workload.backoff_max", "allowed: only with `backoff`"),
            (Some(first), Some(max)) if max < first => {
                let message = format!("{max}; allowed: {first} (workload.backoff) or more");
                Err(KeyError::new("workload.backoff_max", message).limited_by("workload.backoff"))
            }
            _ => Ok(()),
        }
    }

    fn check_measurement(&self) -> Result<(), KeyError> {
        let keys = &self.workload;
        if let Some(warmup) = keys.warmup.filter(|warmup| *warmup >= self.duration) {
            return beyond_limit(
                "workload.warmup",
                format!("{warmup}; allowed: less than {}", self.duration),
                "duration",
            );
        }

        let may_retry = self.workload.retries > 0 || self.workload.crash.value() > 0.0;
        if keys.request_ids == Some(false) && may_retry {
            let reason = "a retry needs an ID; allowed: only with `retries = 0` and without `crash`";
            return invalid("workload.request_ids", reason);
        }

        let Some(avoided) = &keys.avoided_nodes else {
            return Ok(());
        };
        if (1..=self.cluster.nodes).all(|node| avoided.contains(&node)) {
            return invalid("workload.avoided_nodes", "every node; allowed: all but one");
        }
        let nodes = 1..=self.cluster.nodes + self.cluster.spares;
        for node in avoided {
            check_range(
                "workload.avoided_nodes",
                *node,
                nodes.clone(),
                Some("cluster.nodes + cluster.spares"),
            )?;
        }
        Ok(())
    }

    fn check_rate_changes(&self) -> Result<(), KeyError> {
        let workload = &self.workload;
        let mut earliest = Span::default();
        for (index, change) in workload.rate_changes.iter().flatten().enumerate() {
            let RateChange { at, rate, over } = *change;
            let key = format!("workload.rate_changes[{index}]");
            if workload.file.is_some() {
                return invalid(
                    key,
                    "the times come from `workload.file`; allowed: one of the two",
                );
            }
            if !matches!(self.workload.arrivals, ArrivalSpec::Open { .. }) {
                return invalid(
                    key,
                    "a closed loop has no rate; allowed: only with `rate` instead of `think`",
                );
            }

            if !(0.0..=1e6).contains(&rate) {
                let message = format!("{rate}; allowed: 0 to 1000000 visits a second");
                return invalid(format!("{key}.rate"), message);
            }
            if at < earliest {
                let message = format!("{at}; allowed: {earliest} (the end of the change before it) or later");
                return invalid(format!("{key}.at"), message);
            }
            if at > self.duration {
                let message = format!("{at}; allowed: up to {}", self.duration);
                return beyond_limit(format!("{key}.at"), message, "duration");
            }

            earliest = Span::from_ns(at.ns().saturating_add(over.ns()));
        }
        Ok(())
    }

    fn check_slow_disks(&self) -> Result<(), KeyError> {
        let nodes = 1..=self.cluster.nodes + self.cluster.spares;
        for (index, disk) in self.disk.slow.iter().flatten().enumerate() {
            let key = |name| format!("disk.slow[{index}].{name}");
            check_range(
                &key("node"),
                disk.node,
                nodes.clone(),
                Some("cluster.nodes + cluster.spares"),
            )?;
            check_range(&key("factor"), disk.factor, 1..=10_000, None)?;
            if disk.at > self.duration {
                return beyond_limit(
                    key("at"),
                    format!("{}; allowed: up to {}", disk.at, self.duration),
                    "duration",
                );
            }
        }
        Ok(())
    }
}
