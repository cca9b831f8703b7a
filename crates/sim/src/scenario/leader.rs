//! Settings for leader-based replication, and validation that rejects what it does not model.

use cartwheel_core::Quorum;
use serde::{Deserialize, Serialize};

use super::{ContextSpec, DiskSpec, FurtherKeys, KindSpec, Probability, QuorumSpec, ReadPolicySpec, Span};
use crate::scenario::file::Scenario;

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

impl Scenario {
    /// Returns whether `cluster.replication` is `leader`.
    pub fn has_leader(&self) -> bool {
        self.further.cluster.replication == Some(Replication::Leader)
    }

    /// Returns whether a run checks that each key behaves like a linearizable register.
    pub fn checks_linearizability(&self) -> bool {
        self.has_leader() || self.further.expect.nonlinearizable_keys_max.is_some()
    }

    pub(crate) fn election_timeout(&self) -> Span {
        self.further.cluster.election_timeout.unwrap_or(ELECTION_TIMEOUT)
    }

    /// Each design accepts the other's tuning settings, so that a sweep can run one file with both.
    pub(crate) fn check_leader(&self) -> Result<(), (String, String)> {
        let timeout = self.election_timeout();
        if timeout < ELECTION_TIMEOUT_MIN {
            let message = format!("{timeout}; allowed: {ELECTION_TIMEOUT_MIN} or more");
            return Err(("cluster.election_timeout".into(), message));
        }
        if !self.has_leader() {
            if self.checks_linearizability() && matches!(self.workload.kind, KindSpec::DataTypes { .. }) {
                return Err((
                    "expect.nonlinearizable_keys_max".into(),
                    "data types are not registers; remove it, or choose another workload".into(),
                ));
            }
            return Ok(());
        }
        let n = self.cluster.n;
        if n < 2 {
            return Err((
                "cluster.n".into(),
                format!("{n}; allowed {WITH_LEADER}: 2 or more"),
            ));
        }
        let resolve = |quorum: Quorum| quorum.resolve(Quorum::Majority, n).ok();
        let is_no_majority = |(_, quorum): &(_, QuorumSpec)| resolve(quorum.0) != resolve(Quorum::Majority);
        if let Some((key, _)) = [("cluster.r", self.cluster.r), ("cluster.w", self.cluster.w)]
            .into_iter()
            .find(is_no_majority)
        {
            return Err((
                key.into(),
                format!("this is not a majority of {n}; allowed {WITH_LEADER}: quorum"),
            ));
        }
        let listed = self
            .fault
            .iter()
            .enumerate()
            .map(|(index, fault)| (format!("fault[{index}]"), fault.name()));
        let weights = self
            .nemesis
            .iter()
            .flat_map(|nemesis| nemesis.weights())
            .filter(|(.., weight)| *weight > 0);
        let mut faults = listed.chain(weights.map(|(_, name, _)| (format!("nemesis.{name}"), name)));
        if let Some((key, name)) = faults.find(|(_, name)| !FAULTS.contains(name)) {
            return Err((
                key,
                format!("{name}; allowed {WITH_LEADER}: {}", FAULTS.join(", ")),
            ));
        }
        match self
            .unmodelled_setting()
            .map(str::to_owned)
            .or_else(|| self.unmodelled_requests())
        {
            Some(key) => Err((
                key,
                format!("the simulator does not model this {WITH_LEADER}; remove it"),
            )),
            None => Ok(()),
        }
    }

    fn unmodelled_setting(&self) -> Option<&'static str> {
        let cluster = &self.cluster;
        let FurtherKeys {
            cluster: further,
            workload,
            ..
        } = &self.further;
        let is_on = |span: Option<Span>| span.is_some_and(|span| !span.is_zero());
        let settings = [
            ("cluster.spares", cluster.spares > 0),
            ("cluster.last_write_wins", cluster.last_write_wins),
            (
                "cluster.read_policy",
                cluster.read_policy != ReadPolicySpec::AllAtOnce,
            ),
            ("cluster.siblings_bytes_max", cluster.siblings_bytes_max.is_some()),
            ("cluster.storage_wait_max", is_on(further.storage_wait_max)),
            (
                "cluster.careful_operators",
                further.careful_operators == Some(true),
            ),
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
            ("flaw", self.bug().is_some()),
            ("custom_read_policy", self.custom_read_policy.is_some()),
        ];
        settings
            .into_iter()
            .find_map(|(key, is_set)| is_set.then_some(key))
    }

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
