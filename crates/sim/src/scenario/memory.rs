//! Refuses a workload whose keys, values and clients, each within its own limit, cannot fit into memory together.
//!
//! The limit does not depend on the machine, so that a scenario is valid either everywhere or nowhere.

use cartwheel_core::version::{Policy, SIBLINGS_MAX};

use super::key_error::{KeyError, invalid};
use super::load::VALUE_BYTES_MAX;
use super::{ArrivalSpec, KindSpec, Latency, Mix, ScenarioFile};
use crate::streams::{Component, Stream, Streams};
use crate::util::index::KeyIndex;

const GIB: f64 = (1_u64 << 30) as f64;
const MEMORY_GIB_MAX: f64 = 16.0;

// Measured. Replicas share the bytes of a value.
const BYTES_PER_VERSION: f64 = 6_000.0;
const BYTES_PER_REPLICA: f64 = 1_000.0;
const BYTES_PER_CLIENT: f64 = 2_000.0;

impl ScenarioFile {
    pub(super) fn check_memory(&self) -> Result<(), KeyError> {
        let workload = &self.workload;
        let n = self.n_max();
        let versions = self.stored_versions();
        let clients = f64::from(workload.clients);
        let size = self.mean_value_bytes();

        let values = (versions + self.writes().min(clients)) * size;
        let others =
            versions * (BYTES_PER_VERSION + BYTES_PER_REPLICA * f64::from(n)) + clients * BYTES_PER_CLIENT;
        let gib = (values + others) / GIB;
        if gib <= MEMORY_GIB_MAX {
            return Ok(());
        }

        let keys = format!("workload.{}.{}", workload.kind.name(), workload.kind.keys_name());
        let key = match workload.value_bytes {
            _ if workload.request_file.is_some() => "workload.file",
            Some(_) if values > others => "workload.value_bytes",
            _ => &keys,
        };
        let message = format!(
            "about {versions:.0} values of {size:.0} bytes, with n = {n} and {clients} clients, need {gib:.0} GiB \
             of memory; allowed: {MEMORY_GIB_MAX} GiB; lower `workload.value_bytes`, `{keys}`, \
             `workload.preload` or the number of clients"
        );
        invalid(key, message)
    }

    /// Estimates the number of versions that the cluster has at the end.
    fn stored_versions(&self) -> f64 {
        let workload = &self.workload;
        // Clients that never read leave siblings.
        let siblings = match workload.kind {
            KindSpec::Registers { .. } if self.policy() == Policy::KeepSiblings => {
                workload.clients.min(SIBLINGS_MAX as u32)
            }
            _ => 1,
        };
        let room = f64::from(workload.keys) * f64::from(siblings);
        room.min(f64::from(self.preloaded_keys()) + self.writes())
    }

    /// Estimates the number of writes in the run.
    fn writes(&self) -> f64 {
        let workload = &self.workload;
        if let Some(file) = &workload.request_file {
            return file.rows() as f64;
        }

        let share = match &workload.kind {
            KindSpec::Registers { read } | KindSpec::Counters { read } | KindSpec::DataTypes { read, .. } => {
                1.0 - read.value()
            }
            KindSpec::Ycsb { mix: Mix::C, .. } => 0.0,
            KindSpec::Ycsb {
                mix: Mix::A | Mix::F, ..
            } => 0.5,
            KindSpec::Ycsb { .. } => 0.05,
            KindSpec::Cart { .. } => 1.0,
        };
        share * self.visits()
    }

    /// Estimates the number of visits in the run.
    fn visits(&self) -> f64 {
        let workload = &self.workload;
        let seconds = self.duration.ns() as f64 / 1e9;
        match &workload.arrivals {
            _ if !self.visit.is_empty() => self.visit.len() as f64,
            ArrivalSpec::Open { rate } => {
                let mut visits = 0.0;
                let mut since = 0.0;
                let mut rate = *rate;
                for change in workload.rate_changes.iter().flatten() {
                    let at = change.at.ns() as f64 / 1e9;
                    visits += rate * (at - since);
                    (since, rate) = (at, change.rate);
                }
                visits + rate * (seconds - since)
            }
            ArrivalSpec::Closed { think } => {
                let mean_seconds = |latency: &Latency| mean(|stream| latency.sample(stream)) / 1e9;
                let visit = mean_seconds(think)
                    + 2.0 * mean_seconds(&self.network.latency)
                    + mean_seconds(&self.disk.sync);
                f64::from(workload.clients) * (1.0 + seconds / visit.max(1e-6))
            }
        }
    }

    fn mean_value_bytes(&self) -> f64 {
        let workload = &self.workload;
        let median = workload.value_bytes.unwrap_or(0);
        if let Some(file) = &workload.request_file {
            let sizes =
                KeyIndex::all(file.key_count() as usize).map(|key| file.first_size(key).unwrap_or(median));
            return sizes.map(f64::from).sum::<f64>() / f64::from(file.key_count());
        }

        let sigma = workload.value_bytes_sigma.unwrap_or(0.0);
        mean(|stream| {
            stream
                .log_normal(median.into(), sigma)
                .min(VALUE_BYTES_MAX.into())
        })
    }
}

/// Returns the mean of a fixed number of samples, which are the same for every seed.
fn mean(mut sample: impl FnMut(&mut Stream) -> u64) -> f64 {
    const SAMPLES: u32 = 256;
    let mut stream = Streams::new(0).stream(Component::Luck);
    (0..SAMPLES).map(|_| sample(&mut stream) as f64).sum::<f64>() / f64::from(SAMPLES)
}
