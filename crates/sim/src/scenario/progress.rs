//! Rejects scenarios that would never end, because visits take no simulated time.

use super::key_error::{KeyError, invalid};
use super::{ArrivalSpec, KindSpec, Latency, Mix, Span, WorkloadSpec};
use crate::scenario::file::ScenarioFile;

/// With shorter visits, a simulated second would take hours.
const VISIT_TIME_MIN: Span = Span::from_us(1);

impl ScenarioFile {
    /// Checks that the visits of a closed loop take some time.
    pub(super) fn check_progress(&self) -> Result<(), KeyError> {
        let ArrivalSpec::Closed { think } = &self.workload.arrivals else {
            return Ok(());
        };
        // A list of visits is finite anyway.
        if !self.visit.is_empty() {
            return Ok(());
        }

        let mut latencies = vec![think, self.network.client_latency(), &self.disk.read];
        if self.workload.has_writes() {
            latencies.extend([&self.disk.write, &self.disk.sync]);
        }
        if latencies.iter().any(|latency| !latency.is_below(VISIT_TIME_MIN)) {
            return Ok(());
        }

        let key = format!("workload.{}.think", self.workload.kind.name());
        let message = format!(
            "below {VISIT_TIME_MIN}, and so are the latencies of the network and the \
            disks, so the run would not end; allowed: a pause of {VISIT_TIME_MIN} or more, or such a \
            `network.latency`"
        );
        invalid(key, message)
    }
}

impl WorkloadSpec {
    fn has_writes(&self) -> bool {
        let reads_only = match &self.kind {
            KindSpec::Cart { .. } => false,
            KindSpec::Registers { read } | KindSpec::Counters { read } | KindSpec::DataTypes { read, .. } => {
                read.value() >= 1.0
            }
            KindSpec::Ycsb { mix, .. } => *mix == Mix::C,
        };
        !reads_only || self.delete.value() > 0.0
    }
}

impl Latency {
    fn is_below(&self, limit: Span) -> bool {
        match self {
            Self::Fixed { value } => *value < limit,
            Self::Uniform { max, .. } => *max < limit,
            // Longer samples are possible, but too rare to help.
            Self::Exponential { min, mean } => min.ns().saturating_add(mean.ns()) < limit.ns(),
            Self::LogNormal { median, .. } => *median < limit,
            Self::Pareto { min, max, .. } => min.is_zero() || *max < limit,
            Self::Mixture { of } => of
                .iter()
                .all(|share| share.weight == 0 || share.latency.is_below(limit)),
            Self::Histogram { buckets } => buckets
                .iter()
                .all(|bucket| bucket.count == 0 || bucket.up_to < limit),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a closed loop in which nothing takes any time, except for the syncs of `disk`.
    fn parse(workload: &str, disk: &str) -> Result<ScenarioFile, String> {
        let none = "{ fixed = { value = \"0s\" } }";
        let text = format!(
            "name = \"test\"\nabout = \"\"\nduration = \"1s\"\nsettle = \"5s\"\n[cluster]\nnodes = 3\n\
             [network]\nlatency = {none}\n[disk]\nread = {none}\nwrite = {none}\n{disk}\n\
             [workload.{workload}\nclients = 1\nkeys = 1\nthink = {none}"
        );
        ScenarioFile::parse("a.toml", &text).map_err(|error| error.to_string())
    }

    #[test]
    fn visits_must_take_some_time() {
        let instant = "sync = { fixed = { value = \"1ns\" } }";
        let slow = "";
        let error = parse("registers]", instant).unwrap_err();
        assert!(
            error.starts_with("a.toml:16: workload.registers.think: below 1us, and so are"),
            "{error}"
        );
        assert!(parse("registers]", slow).is_ok());
        assert!(
            parse("registers]\nread = 1", slow).is_err(),
            "gets do not wait for syncs"
        );
    }
}
