//! Settings for leader-based replication, and validation that rejects what it does not model.

use cartwheel_core::Quorum;
use serde::{Deserialize, Serialize};

use super::key_error::{KeyError, invalid};
use super::{ContextSpec, DiskSpec, KindSpec, Probability, ReadPolicySpec, Span};
use crate::scenario::file::ScenarioFile;

/// The faults that runs with a leader support.
const FAULTS: [&str; 15] = [
    "crash",
    "kill",
    "restart",
    "power_cut",
    "crash_loop",
    "rolling_restart",
    "pause",
    "partition",
    "flapping",
    "partial_partition",
    "one_way",
    "drop_acks",
    "late_link",
    "slow_node",
    "disk_stall",
];

const ELECTION_TIMEOUT: Span = Span::from_ms(500);
const ELECTION_TIMEOUT_MIN: Span = Span::from_ms(1);

const WITH_LEADER: &str = "with `replication = \"leader\"`";

/// The value of `cluster.replication`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Replication {
    /// The nodes run Cartwheel's core, with sloppy quorums and siblings.
    #[default]
    Leaderless,
    /// The homes of a key elect a leader, and agree on a log with Multi-Paxos. Only the simulator has this
    /// design.
    Leader,
}

/// The value of `cluster.leader_reads`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LeaderReads {
    /// A get is a log entry, like a put.
    #[default]
    Log,
    /// The leader answers from its own state. It has no lease, so the answer may be stale if another leader
    /// has been elected.
    Local,
    /// The leader answers from its own state once a majority confirms that it is still the leader. This takes
    /// a round trip, but no sync.
    Confirmed,
}

impl ScenarioFile {
    /// Returns whether `cluster.replication` is `leader`.
    pub fn has_leader(&self) -> bool {
        self.cluster.replication == Some(Replication::Leader)
    }

    /// Returns whether a run checks that each key behaves like a linearizable register.
    pub fn checks_linearizability(&self) -> bool {
        self.has_leader() || self.expect.nonlinearizable_keys_max.is_some()
    }

    pub(crate) fn election_timeout(&self) -> Span {
        self.cluster.election_timeout.unwrap_or(ELECTION_TIMEOUT)
    }

    /// Checks that the chosen replication design can run the scenario.
    ///
    /// Each design accepts the other's tuning settings, so that a sweep can run one file with both.
    pub(crate) fn check_leader(&self) -> Result<(), KeyError> {
        let timeout = self.election_timeout();
        if timeout < ELECTION_TIMEOUT_MIN {
            let message = format!("{timeout}; allowed: {ELECTION_TIMEOUT_MIN} or more");
            return invalid("cluster.election_timeout", message);
        }

        if !self.has_leader() {
            if self.checks_linearizability() && matches!(self.workload.kind, KindSpec::DataTypes { .. }) {
                return invalid(
                    "expect.nonlinearizable_keys_max",
                    "data types are not registers; remove it, or choose another workload",
                );
            }
            return Ok(());
        }

        self.check_leader_quorums()?;
        self.check_leader_faults()?;

        let message = format!("the simulator does not model this {WITH_LEADER}; remove it");
        if let Some(key) = self.unmodelled_setting() {
            return invalid(key, message);
        }
        if let Some(key) = self.unmodelled_requests() {
            return invalid(key, message);
        }
        Ok(())
    }

    fn check_leader_quorums(&self) -> Result<(), KeyError> {
        let n = self.cluster.n;
        if n < 2 {
            return invalid("cluster.n", format!("{n}; allowed {WITH_LEADER}: 2 or more"));
        }

        let majority = Quorum::Majority.resolve(Quorum::Majority, n).ok();
        for (key, quorum) in [("cluster.r", self.cluster.r), ("cluster.w", self.cluster.w)] {
            if quorum.0.resolve(Quorum::Majority, n).ok() != majority {
                let message = format!("this is not a majority of {n}; allowed {WITH_LEADER}: quorum");
                return invalid(key, message);
            }
        }
        Ok(())
    }

    fn check_leader_faults(&self) -> Result<(), KeyError> {
        let message = |name| format!("{name}; allowed {WITH_LEADER}: {}", FAULTS.join(", "));
        for (index, fault) in self.fault.iter().enumerate() {
            if !FAULTS.contains(&fault.name()) {
                return invalid(format!("fault[{index}]"), message(fault.name()));
            }
        }

        let Some(nemesis) = &self.nemesis else {
            return Ok(());
        };
        for (_, name, weight) in nemesis.weights() {
            if weight > 0 && !FAULTS.contains(&name) {
                return invalid(format!("nemesis.{name}"), message(name));
            }
        }
        Ok(())
    }

    /// Returns the first key that is set although runs with a leader do not model it.
    fn unmodelled_setting(&self) -> Option<&'static str> {
        let cluster = &self.cluster;
        let workload = &self.workload;
        let is_on = |span: Option<Span>| span.is_some_and(|span| !span.is_zero());
        let settings = [
            ("cluster.spares", cluster.spares > 0),
            ("cluster.last_write_wins", cluster.last_write_wins),
            ("cluster.allow_mult", cluster.allow_mult == Some(false)),
            (
                "cluster.read_policy",
                cluster.read_policy != ReadPolicySpec::AllAtOnce,
            ),
            ("cluster.siblings_bytes_max", cluster.siblings_bytes_max.is_some()),
            ("cluster.storage_wait_max", is_on(cluster.storage_wait_max)),
            (
                "cluster.careful_operators",
                cluster.careful_operators == Some(true),
            ),
            ("workload.pr", workload.pr.is_some()),
            ("workload.pw", workload.pw.is_some()),
            ("workload.dw", workload.dw.is_some()),
            ("workload.node_confirms", workload.node_confirms.is_some()),
            ("workload.warmup", workload.warmup.is_some()),
            ("network.connections", self.has_connections()),
            ("disk.device", self.disk.device.is_some()),
            (
                "disk.record_bytes_max",
                self.disk.record_bytes_max != DiskSpec::default().record_bytes_max,
            ),
            ("clock.drift_max_ppm", self.clock.drift_max_ppm > 0),
            (
                "workload.data_types",
                matches!(self.workload.kind, KindSpec::DataTypes { .. }),
            ),
            (
                "workload.conditional_every",
                workload.conditional_every.is_some_and(|every| every > 0),
            ),
            ("workload.ledger_every", is_on(workload.ledger_every)),
            ("workload.settings_every", is_on(workload.settings_every)),
            ("workload.bucket_type", workload.bucket_type.is_some()),
            (
                "nemesis.follow_up",
                self.nemesis
                    .is_some_and(|nemesis| nemesis.follow_up.value() > 0.0),
            ),
            (
                "nemesis.coincide",
                self.nemesis.is_some_and(|nemesis| nemesis.coincide.value() > 0.0),
            ),
            ("rest", !self.rest.is_zero()),
            ("listing", self.listing.is_some()),
            ("expiry", self.expiry.is_some()),
            ("app_visit", !self.app_visit.is_empty()),
            ("museum", self.museum.is_some()),
            ("flaw", self.flaw.is_some()),
            ("custom_read_policy", self.custom_read_policy.is_some()),
        ];

        settings
            .into_iter()
            .find_map(|(key, is_set)| is_set.then_some(key))
    }

    /// Like [`Self::unmodelled_setting`], for the workload's unusual requests.
    fn unmodelled_requests(&self) -> Option<String> {
        let mix = &self.workload.requests;
        let never = Probability::default();
        let requests = [
            ("reuse_id", mix.reuse_id != never),
            ("stale_context", mix.stale_context != never),
            ("foreign_context", mix.foreign_context != never),
            ("blind_delete", mix.blind_delete != never),
            (
                "listed",
                mix.listed
                    .iter()
                    .any(|visit| visit.reuse_id || visit.context != ContextSpec::Read),
            ),
        ];

        let (key, _) = requests.into_iter().find(|(_, is_set)| *is_set)?;
        Some(format!("workload.{}.requests.{key}", self.workload.kind.name()))
    }
}
