//! Draws the general swarm: each seed has its own cluster, network, workload and faults, so that rare combinations are tested too.

use super::scenario::{Scenario, ScenarioFile};
use crate::internal::swarm;

/// Returns the scenario of `seed`. Its faults stay within the budget, so every red verdict is a bug.
pub fn file(seed: u64) -> ScenarioFile {
    ScenarioFile::of(swarm::scenario(seed))
}

/// Returns the scenario of `seed` with a counter, sets or maps as its workload.
pub fn data_types_file(seed: u64) -> ScenarioFile {
    ScenarioFile::of(swarm::data_types(seed))
}

/// Returns the scenario of `seed` with sets or maps whose values are [large](cartwheel_core::datatype::DataType::is_large).
pub fn large_data_types_file(seed: u64) -> ScenarioFile {
    ScenarioFile::of(swarm::large_data_types(seed))
}

#[deprecated(since = "0.1.2", note = "drops the further keys that the seed has drawn; use `swarm::file`")]
pub fn scenario(seed: u64) -> Scenario {
    file(seed).base
}

#[deprecated(
    since = "0.1.2",
    note = "drops the further keys that the seed has drawn; use `swarm::data_types_file`"
)]
pub fn data_types(seed: u64) -> Scenario {
    data_types_file(seed).base
}
