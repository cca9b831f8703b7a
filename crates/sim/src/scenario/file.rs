//! The top level of a scenario file.

use cartwheel_core::flaw::Flaw;
use cartwheel_core::read_policy::{CustomReadPolicy, ReadPolicy};
use cartwheel_core::version::Policy;
use serde::{Deserialize, Serialize};

use super::{
    AppVisit, ClockSpec, ClusterSpec, DiskSpec, ExpirySpec, ListingSpec, MuseumSpec, NetworkSpec,
    ReadPolicySpec, Span, VisitSpec, WorkloadSpec, ZoneSpec, millis,
};
use crate::scenario::expect::ExpectSpec;
use crate::scenario::faults::{DiskDamage, Fault, FaultKind};
use crate::scenario::nemesis::NemesisSpec;
use crate::scenario::origin::Origin;

/// The `duration` of a file that states none, unless its faults or visits need longer.
pub(super) const DEFAULT_DURATION: Span = Span::from_ms(10_000);

/// The full contents of a scenario file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScenarioFile {
    /// The scenario's name. By convention, the file name without `.toml`.
    #[serde(default)]
    pub name: String,
    /// The purpose of the scenario, shown in the scenario list and the HTML report.
    #[serde(default)]
    pub about: String,
    /// The seed for all random choices. The command line can override it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// How long clients work and faults are injected.
    #[serde(default = "default_duration")]
    pub duration: Span,
    /// How long the cluster has to converge after all faults have ended.
    #[serde(default = "millis::<60_000>")]
    pub settle: Span,
    /// Whether the faults stand still before they end, so that availability can be judged without exemptions. No
    /// single timeout or delay then breaks a check.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standstill: bool,
    /// How long the converged cluster must stay idle while all keys are read again.
    #[serde(default, skip_serializing_if = "Span::is_zero_ref")]
    pub rest: Span,
    /// How often the writes that no node holds any more are checked and then forgotten. With 0, all writes
    /// are kept until the end of the run.
    #[serde(default = "millis::<10_000>", skip_serializing_if = "is_ten_seconds")]
    pub judge_every: Span,
    /// The `[cluster]` section.
    #[serde(default)]
    pub cluster: ClusterSpec,
    /// The `[[zone]]` sections. Without any, all nodes are equidistant, and every client reaches every node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zone: Vec<ZoneSpec>,
    /// The `[network]` section. By default, links have a median latency of 0.5 ms and lose no messages.
    #[serde(default)]
    pub network: NetworkSpec,
    /// The `[disk]` section, which applies to all nodes.
    #[serde(default)]
    pub disk: DiskSpec,
    /// The `[clock]` section. By default, all clocks are exact.
    #[serde(default)]
    pub clock: ClockSpec,
    /// The workload. Its section is named after its kind, such as `[workload.cart]`.
    pub workload: WorkloadSpec,
    /// Client actions at fixed times. If empty, visits are generated at random from `workload`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub visit: Vec<VisitSpec>,
    /// The visits of a shrunk application test. Only that test can run them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub app_visit: Vec<AppVisit>,
    /// Faults at fixed times, one per `[[fault]]` section.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fault: Vec<Fault>,
    /// The `[nemesis]` section, which injects faults at random times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nemesis: Option<NemesisSpec>,
    /// The `[listing]` section, which makes clients list keys and buckets during the faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listing: Option<ListingSpec>,
    /// The `[expiry]` section. Without it, the workload's values never expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry: Option<ExpirySpec>,
    /// The `[expect]` section. By default, no acknowledged write may be lost, and all replicas must converge.
    #[serde(default)]
    pub expect: ExpectSpec,
    /// The planted bug that this scenario must detect. Without the bug, no invariant may be violated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub museum: Option<MuseumSpec>,
    /// The planted bug that is enabled on all nodes. Set by `--flaw`, never by a file.
    #[serde(skip)]
    pub flaw: Option<Flaw>,
    /// A custom read policy, which overrides `cluster.read_policy`.
    #[serde(skip)]
    pub custom_read_policy: Option<CustomReadPolicy>,
    /// The `[experiment]` table.
    #[serde(skip_deserializing, skip_serializing_if = "toml::Table::is_empty")]
    pub experiment: toml::Table,
    /// Whether the file has no `settle`.
    #[serde(skip)]
    pub has_default_settle: bool,
    /// Whether the file states `diverged_keys_max`, although it turns off what makes replicas converge.
    #[serde(skip)]
    pub limits_unrepaired_keys: bool,
    /// The build and run that the file was saved from, if a command wrote it.
    #[serde(skip)]
    pub origin: Option<Origin>,
}

impl ScenarioFile {
    /// Enables a planted bug on all nodes, or disables it with `None`. A scenario file cannot enable one.
    pub fn with_flaw(mut self, flaw: Option<Flaw>) -> Self {
        self.flaw = flaw;
        self
    }

    /// Finalizes a modified scenario, such as a shrunk one, by dropping its origin and any settings
    /// that refer to nodes or times it no longer has.
    #[must_use]
    pub fn into_variant(mut self) -> Self {
        let nodes = self.cluster.nodes + self.cluster.spares;
        if let Some(disks) = &mut self.disk.slow {
            disks.retain(|disk| disk.node <= nodes && disk.at <= self.duration);
        }
        if let Some(changes) = &mut self.workload.rate_changes {
            changes.retain(|change| change.at <= self.duration);
        }
        Self { origin: None, ..self }
    }

    /// Returns whether every bucket keeps concurrent versions throughout the run.
    pub(crate) fn keeps_siblings(&self) -> bool {
        let keeps_one_value = |fault: &Fault| match fault.kind {
            FaultKind::SetProps {
                allow_mult,
                last_write_wins,
                ..
            } => allow_mult == Some(false) || last_write_wins == Some(true),
            FaultKind::SetType { write_once, .. } => write_once == Some(true),
            _ => false,
        };
        self.policy() == Policy::KeepSiblings && !self.all_faults().any(keeps_one_value)
    }

    /// Returns what buckets without properties do with concurrent versions.
    pub(crate) fn policy(&self) -> Policy {
        if self.cluster.last_write_wins {
            Policy::LastWriteWins
        } else if self.cluster.allow_mult == Some(false) {
            Policy::OneValue
        } else {
            Policy::KeepSiblings
        }
    }

    /// Returns whether `expect.diverged_keys_max` applies. Without repair, it has no default.
    pub(crate) fn limits_diverged_keys(&self) -> bool {
        self.cluster.converges() || self.limits_unrepaired_keys || self.expect.diverged_keys_max > 0
    }

    pub(crate) fn has_faults(&self) -> bool {
        !self.fault.is_empty() || self.nemesis.is_some() || self.network.loss.value() > 0.0
    }

    /// Returns whether a run in which no get, or no write, succeeds has failed to do its work. Listed visits may
    /// be meant to show what a fault does to them.
    pub(crate) fn demands_progress(&self) -> bool {
        let is_demonstration = self.has_faults() && !self.visit.is_empty();
        !self.expect.all_may_fail.unwrap_or(is_demonstration)
    }

    pub(crate) fn read_policy(&self) -> ReadPolicy {
        match (self.custom_read_policy, self.cluster.read_policy) {
            (Some(custom), _) => ReadPolicy::Custom(custom),
            (None, ReadPolicySpec::AllAtOnce) => ReadPolicy::AllAtOnce,
            (None, ReadPolicySpec::Own(policy)) => ReadPolicy::Stateful(policy),
            (None, ReadPolicySpec::Hedged) => {
                let after = self.cluster.hedge_after;
                ReadPolicy::Hedged {
                    after: (!after.is_zero()).then(|| after.duration()),
                }
            }
        }
    }

    /// Returns the listed faults, with each `after` fault replaced by the faults in its `then`. For those,
    /// `at` is a delay.
    pub(crate) fn all_faults(&self) -> impl Iterator<Item = &Fault> {
        self.fault.iter().flat_map(Fault::parts)
    }

    pub(crate) fn may_bring_old_data(&self) -> bool {
        let is_old = |fault: &Fault| {
            fault.has(super::faults::Trait::BringsOldData)
                || matches!(fault.kind, FaultKind::RestoreCluster { .. })
        };
        let generates_it =
            |nemesis: NemesisSpec| nemesis.lying_sync + nemesis.restore_cluster + nemesis.after > 0;
        self.may_restore_disks() || self.all_faults().any(is_old) || self.nemesis.is_some_and(generates_it)
    }

    /// Returns whether any listed or random fault may need an earlier snapshot of a running node's disk.
    pub(crate) fn may_restore_disks(&self) -> bool {
        let generates_copies = |nemesis: NemesisSpec| {
            nemesis.restore_disk + nemesis.start_copy + nemesis.copy_beside + nemesis.damage_disk > 0
        };
        self.all_faults().any(needs_snapshot) || self.nemesis.is_some_and(generates_copies)
    }
}

/// Returns whether `fault` brings back earlier contents of a running node's disk.
fn needs_snapshot(fault: &Fault) -> bool {
    match &fault.kind {
        FaultKind::RestoreDisk { .. } | FaultKind::StartCopy { .. } | FaultKind::CopyBeside { .. } => true,
        FaultKind::RestoreCluster { back, .. } => !back.is_zero(),
        FaultKind::DamageDisk { what } => matches!(what, DiskDamage::Block | DiskDamage::Table),
        _ => false,
    }
}

fn default_duration() -> Span {
    DEFAULT_DURATION
}

fn is_ten_seconds(span: &Span) -> bool {
    *span == millis::<10_000>()
}
