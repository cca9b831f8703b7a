//! Defines the result that a scenario expects.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Probability;
use crate::internal::Counter;

/// The section `[expect]`. By default, no acknowledged write may be lost, and the replicas of each key must be equal
/// at the end.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ExpectSpec {
    /// Only acknowledged writes count. Scenarios that study how writes are lost set this.
    pub lost_writes_min: u64,
    /// Only acknowledged writes count. The default is 0, or unlimited if `lost_writes_min` is set.
    pub lost_writes_max: Option<u64>,
    /// A key counts if its replicas differ at the end of the run.
    pub diverged_keys_max: u64,
    /// The maximum number of gets that miss a write which was acknowledged before they began. The default is unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale_reads_max: Option<u64>,
    /// The minimum share of successful requests.
    pub availability_min: Probability,
    /// The minimum number of events of each kind. A run without hints, for example, proves nothing about hint delivery.
    pub happened: BTreeMap<Counter, u64>,
}
