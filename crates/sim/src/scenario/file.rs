//! The top level of a scenario file.

use cartwheel_core::flaw::Flaw;
use cartwheel_core::read_policy::{CustomReadPolicy, ReadPolicy};
use serde::{Deserialize, Serialize};

use super::{
    AppVisit, ClockSpec, ClusterSpec, DiskSpec, ExpirySpec, FurtherKeys, ListingSpec, MuseumSpec,
    NetworkSpec, Origin, ReadPolicySpec, Span, VisitSpec, WorkloadSpec, ZoneSpec, millis,
};
use crate::internal::{DiskDamage, ExpectSpec, Fault, NemesisSpec};

/// The whole content of a scenario file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// By convention, this is the name of the file without `.toml`.
    pub name: String,
    /// The purpose of the scenario. The list of scenarios and the HTML report show it.
    pub about: String,
    /// The seed for all random choices. The command line can override it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// The time during which clients work and faults happen.
    pub duration: Span,
    /// The time within which the cluster must converge after all faults have ended.
    pub settle: Span,
    /// After the cluster has converged, its nodes must find nothing to do for this time, although all keys are read.
    #[serde(default, skip_serializing_if = "Span::is_zero_ref")]
    pub rest: Span,
    /// At this interval, the judges rule on the writes that no node holds any more, and the run forgets them. With 0, it
    /// remembers all writes until its end.
    #[serde(default = "millis::<10_000>", skip_serializing_if = "is_ten_seconds")]
    pub judge_every: Span,
    /// Only `nodes` is required in this section. All other settings have defaults.
    pub cluster: ClusterSpec,
    /// Without `[[zone]]` sections, all nodes are equally far from each other, and every client reaches every node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zone: Vec<ZoneSpec>,
    /// By default, links have a median latency of 0.5 ms, and lose no messages.
    #[serde(default)]
    pub network: NetworkSpec,
    /// The same settings apply to all nodes.
    #[serde(default)]
    pub disk: DiskSpec,
    /// By default, all clocks are exact.
    #[serde(default)]
    pub clock: ClockSpec,
    /// The name of this section includes the kind of the workload, such as `[workload.cart]`.
    pub workload: WorkloadSpec,
    /// If this list is empty, the visits are chosen at random, as `workload` describes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub visit: Vec<VisitSpec>,
    /// These are the visits of a shrunk application. Only its own test can run them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub app_visit: Vec<AppVisit>,
    /// Each `[[fault]]` section of the file adds one fault at a fixed time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fault: Vec<Fault>,
    /// Without this section, no faults happen at random times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nemesis: Option<NemesisSpec>,
    /// Without this section, no client lists keys or buckets while faults happen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listing: Option<ListingSpec>,
    /// Without this section, no value of the workload expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry: Option<ExpirySpec>,
    /// By default, no acknowledged write may be lost, and all replicas must converge.
    #[serde(default)]
    pub expect: ExpectSpec,
    /// The planted bug that this scenario must detect. Without the bug, no promise may be broken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub museum: Option<MuseumSpec>,
    /// The planted bug that all nodes of this run have. Only `--flaw` sets this.
    #[serde(skip)]
    pub flaw: Option<Flaw>,
    /// A program can set a read policy of its own here. It replaces `cluster.read_policy`.
    #[serde(skip)]
    pub custom_read_policy: Option<CustomReadPolicy>,
    /// The keys that a file has in the sections above, but for which their released types have no field.
    #[serde(skip)]
    pub further: FurtherKeys,
    /// The build and the run from which a command has written the file.
    #[serde(skip)]
    pub origin: Option<Origin>,
}

impl Scenario {
    /// Completes a variant of a scenario, such as a shrunk one: drops the origin, and the further keys about nodes and times that
    /// the variant no longer has.
    #[must_use]
    pub fn into_variant(mut self) -> Self {
        let nodes = self.cluster.nodes + self.cluster.spares;
        if let Some(disks) = &mut self.further.disk.slow {
            disks.retain(|disk| disk.node <= nodes && disk.at <= self.duration);
        }
        if let Some(changes) = &mut self.further.workload.rate_changes {
            changes.retain(|change| change.at <= self.duration);
        }
        Self { origin: None, ..self }
    }

    pub(crate) fn read_policy(&self) -> ReadPolicy {
        match (self.custom_read_policy, self.cluster.read_policy) {
            (Some(custom), _) => ReadPolicy::Custom(custom),
            (None, ReadPolicySpec::AllAtOnce) => ReadPolicy::AllAtOnce,
            (None, ReadPolicySpec::Own(policy)) => ReadPolicy::Stateful(policy),
            (None, ReadPolicySpec::Hedged) => {
                let after = self.cluster.hedge_after;
                ReadPolicy::Hedged { after: (!after.is_zero()).then(|| after.duration()) }
            }
        }
    }

    /// Returns the listed faults. Those in `then` take the place of their `after` fault, and their `at` is a delay.
    pub fn all_faults(&self) -> impl Iterator<Item = &Fault> {
        self.fault.iter().flat_map(Fault::parts)
    }

    /// Returns whether a fault that needs an old copy of a running node's disk is listed, or can be drawn by the nemesis.
    pub fn may_restore_disks(&self) -> bool {
        let is_copy = |fault: &Fault| {
            matches!(fault, Fault::RestoreDisk { .. } | Fault::StartCopy { .. } | Fault::CopyBeside { .. })
                || matches!(fault, Fault::RestoreCluster { back, .. } if !back.is_zero())
                || matches!(fault, Fault::DamageDisk { what: DiskDamage::Block | DiskDamage::Table, .. })
        };
        let draws_copies = |nemesis: NemesisSpec| {
            nemesis.restore_disk + nemesis.start_copy + nemesis.copy_beside + nemesis.damage_disk > 0
        };
        self.all_faults().any(is_copy) || self.nemesis.is_some_and(draws_copies)
    }
}

fn is_ten_seconds(span: &Span) -> bool {
    *span == millis::<10_000>()
}
