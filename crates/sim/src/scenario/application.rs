//! Adapts a scenario for running an application.

use serde::{Deserialize, Serialize};

use super::{ClusterSpec, KindSpec, Probability, RequestMix, ScenarioError, Span};
use crate::internal::{ExpectSpec, Scenario};

/// The timeouts and limits, which default to those of a real node. Background work keeps the simulator's pace,
/// which the `settle` times of scenarios assume.
const REAL_KEYS: [&str; 6] = [
    "request_timeout",
    "replica_timeout",
    "past_entries_max",
    "siblings_bytes_max",
    "data_type_bytes_max",
    "digest_reply_bytes_min",
];

/// An `[[app_visit]]` section: one action of an application's client. If the client is still busy at that
/// time, the visit starts as soon as it is free.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AppVisit {
    /// When the visit is due, relative to the start of the run.
    pub at: Span,
    /// The client, numbered from 1.
    pub client: u32,
    /// The name of the application's function to call.
    pub name: String,
    /// The visit's ID, which should be unique within the run.
    pub id: u64,
    /// The seed for the visit's random numbers.
    #[serde(default)]
    pub seed: u32,
}

impl ClusterSpec {
    /// Returns the defaults for applications.
    pub(crate) fn of_application(nodes: u32) -> Self {
        let mut cluster = Self::of(nodes);
        cluster.adopt_real(|key| REAL_KEYS.contains(&key));
        cluster
    }
}

impl Scenario {
    /// Like [`Self::parse`] followed by [`Scenario::for_application`], but with a real node's timeouts and
    /// limits as defaults.
    pub fn parse_for_application(file: &str, text: &str) -> Result<Self, ScenarioError> {
        let mut scenario = Self::parse(file, text)?;
        if scenario.has_leader() {
            let message = "leader; allowed for an application: leaderless".into();
            return Err(ScenarioError::at_key(file, text, "cluster.replication".into(), message));
        }
        scenario.adopt_real(text, |key| REAL_KEYS.contains(&key));
        let workload = &mut scenario.further.workload;
        (workload.file, workload.routing, workload.backoff, workload.backoff_max) = Default::default();
        (workload.value_bytes, workload.value_bytes_sigma) = Default::default();
        (workload.warmup, workload.avoided_nodes, workload.request_ids) = Default::default();
        Ok(scenario.for_application())
    }

    /// Returns text that [`Self::parse_for_application`] parses back into this scenario.
    pub fn to_file_for_application(&self) -> String {
        self.text(&self.default_values(&REAL_KEYS))
    }

    /// Keeps the cluster, the faults, and the clients' number and pacing. Drops everything specific to the
    /// built-in workload.
    pub fn for_application(mut self) -> Self {
        let never = Probability::default();
        if let KindSpec::Ycsb { .. } | KindSpec::DataTypes { .. } = self.workload.kind {
            self.workload.kind = KindSpec::Cart { remove: never, blind: never };
        }
        self.workload.requests = RequestMix::default();
        let ExpectSpec { lost_writes_max, diverged_keys_max, .. } = self.expect;
        let expect = ExpectSpec { lost_writes_max, diverged_keys_max, ..ExpectSpec::default() };
        // An application can send an old context at any time, so the run must remember all writes.
        Self { visit: Vec::new(), listing: None, museum: None, judge_every: Span::default(), expect, ..self }
    }
}
