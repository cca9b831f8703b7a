//! Adapts a scenario for running an application.

use cartwheel_core::Config;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Ring;
use serde::{Deserialize, Serialize};

use toml::{Table, Value};

use super::{ClusterSpec, KindSpec, Probability, RequestMix, ScenarioError, Span};
use crate::internal::{ExpectSpec, Scenario};

/// Two defaults that a real node sets on top of the core's.
const SIBLINGS_BYTES_MAX: u64 = 16 << 20;
const TOMBSTONE_RETENTION: Span = Span::from_ms(7 * 24 * 60 * 60 * 1_000);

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
    /// Returns the defaults for applications. Timeouts and limits are those of a real node. Background work
    /// keeps the simulator's pace, which the `settle` times of scenarios assume.
    pub(crate) fn of_application(nodes: u32) -> Self {
        let real = Config::new(NodeId(1), Ring::new(&[NodeId(1)], 64, 1).expect("one node makes a ring"));
        Self {
            request_timeout: Span::from_ns(real.request_timeout.as_nanos() as u64),
            replica_timeout: Span::from_ns(real.replica_timeout.as_nanos() as u64),
            past_entries_max: real.past_entries_max,
            siblings_bytes_max: Some(SIBLINGS_BYTES_MAX),
            data_type_bytes_max: real.data_type_bytes_max,
            digest_reply_bytes_min: real.digest_reply_bytes_min.map_or(u32::MAX, |bytes| bytes as u32),
            ..Self::of(nodes)
        }
    }
}

fn cluster_defaults() -> Table {
    let mut defaults = Table::try_from(ClusterSpec::of_application(1)).expect("TOML can hold the defaults");
    defaults.remove("nodes");
    defaults
}

impl Scenario {
    /// Like [`Self::parse`] followed by [`Scenario::for_application`], but with a real node's timeouts and
    /// limits as defaults.
    pub fn parse_for_application(file: &str, text: &str) -> Result<Self, ScenarioError> {
        #[derive(Deserialize)]
        struct Named {
            cluster: std::collections::BTreeMap<String, serde::de::IgnoredAny>,
        }
        let mut scenario = Self::parse(file, text)?;
        if scenario.has_leader() {
            let message = "leader; allowed for an application: leaderless".into();
            return Err(ScenarioError::at_key(file, text, "cluster.replication".into(), message));
        }
        let named = cartwheel_toml::parse::<Named>(text).expect("the file has a cluster").cluster;
        let real = ClusterSpec::of_application(scenario.cluster.nodes);
        macro_rules! unless_named {
            ($($key:ident),*) => {$(
                if !named.contains_key(stringify!($key)) {
                    scenario.cluster.$key = real.$key;
                }
            )*};
        }
        unless_named!(
            request_timeout,
            replica_timeout,
            past_entries_max,
            siblings_bytes_max,
            data_type_bytes_max,
            digest_reply_bytes_min
        );
        // Like a real node, retain no tombstones if `reap_after` is set explicitly.
        let retention = if named.contains_key("reap_after") { Span::default() } else { TOMBSTONE_RETENTION };
        scenario.further.cluster.tombstone_retention.get_or_insert(retention);
        let workload = &mut scenario.further.workload;
        (workload.file, workload.routing, workload.backoff, workload.backoff_max) = Default::default();
        (workload.value_bytes, workload.value_bytes_sigma) = Default::default();
        Ok(scenario.for_application())
    }

    /// Returns text that [`Self::parse_for_application`] parses back into this scenario.
    pub fn to_file_for_application(&self) -> String {
        let mut defaults = self.default_values();
        defaults.insert("cluster".into(), Value::Table(cluster_defaults()));
        self.text(&defaults)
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
