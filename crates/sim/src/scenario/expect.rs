//! The result that a scenario expects.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Probability;
use crate::scenario::counter::Counter;

/// The `[expect]` section. By default, no acknowledged write may be lost, and the replicas of each key must
/// be equal at the end.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ExpectSpec {
    /// The minimum number of acknowledged writes that must be lost, for scenarios that demonstrate data loss.
    pub lost_writes_min: u64,
    /// The maximum number of acknowledged writes that may be lost. Defaults to 0, or unlimited if
    /// `lost_writes_min` is set.
    pub lost_writes_max: Option<u64>,
    /// The maximum number of keys whose replicas differ at the end of the run.
    pub diverged_keys_max: u64,
    /// The maximum number of gets that miss a write acknowledged before they started. Unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale_reads_max: Option<u64>,
    /// The minimum fraction of requests that must succeed.
    pub availability_min: Probability,
    /// The minimum count of each event. For example, a run without hints proves nothing about hint delivery.
    pub happened: BTreeMap<Counter, u64>,
    /// The maximum number of keys that do not behave like linearizable registers. By default, this is checked
    /// only in runs with a leader, where the limit is 0.
    pub nonlinearizable_keys_max: Option<u64>,
    /// The oracles that check nothing in this run, by name.
    pub oracles_off: Option<Vec<String>>,
    /// Whether a run can be green in which no get, or no write, succeeds. By default, it can only if the scenario
    /// has faults and lists its visits.
    pub all_may_fail: Option<bool>,
}
