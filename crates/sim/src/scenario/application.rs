//! Adapts a scenario to the visits of an application.

use serde::{Deserialize, Serialize};

use super::{ExpectSpec, KindSpec, Probability, RequestMix, Scenario, Span};

/// An `[[app_visit]]` section. If the client is still busy at that time, it makes the visit as soon as it is free.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AppVisit {
    /// The time counts from the start of the run.
    pub at: Span,
    /// Clients are counted from 1.
    pub client: u32,
    /// The application has a function for each name.
    pub name: String,
    /// No other visit of the run should have this number.
    pub id: u64,
    /// This determines the random numbers of the visit.
    #[serde(default)]
    pub seed: u32,
}

impl Scenario {
    /// Keeps the cluster, the faults, and the number and the pauses of the clients. Everything that is about the built-in workload
    /// goes.
    #[doc(hidden)]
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
