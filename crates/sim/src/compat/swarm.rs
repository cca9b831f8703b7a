//! Swarm testing: each seed generates its own cluster, network, workload and faults, so that rare
//! combinations are tested too.

use super::scenario::{Scenario, ScenarioFile};
use crate::search::swarm;

/// Returns the scenario for `seed`. Its faults stay within the budget, so every failing run is a bug.
pub fn file(seed: u64) -> ScenarioFile {
    ScenarioFile::of(swarm::scenario(seed))
}

/// Returns the scenario for `seed` with a workload of counters, sets or maps.
pub fn data_types_file(seed: u64) -> ScenarioFile {
    ScenarioFile::of(swarm::data_types(seed))
}

/// Returns the scenario for `seed` with a workload of large sets or maps.
pub fn large_data_types_file(seed: u64) -> ScenarioFile {
    ScenarioFile::of(swarm::large_data_types(seed))
}

#[deprecated(
    since = "0.1.2",
    note = "drops the additional keys that the seed generates; use `swarm::file`"
)]
pub fn scenario(seed: u64) -> Scenario {
    file(seed).base
}

#[deprecated(
    since = "0.1.2",
    note = "drops the additional keys that the seed generates; use `swarm::data_types_file`"
)]
pub fn data_types(seed: u64) -> Scenario {
    data_types_file(seed).base
}
