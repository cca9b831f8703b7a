//! The public scenario types, and conversions to and from the internal one that the simulator runs.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use cartwheel_core::flaw::Flaw;
use cartwheel_core::internal::Frozen;
use cartwheel_core::read_policy::CustomReadPolicy;
use serde::{Deserialize, Serialize};

use super::checks::{open_counts, released_entries};
use super::faults::{Fault, NemesisSpec};
use super::serde_as_open;
use crate::internal;
use crate::report::Counter;
use crate::scenario::origin::Origin;
use crate::scenario::{
    AppVisit, ClockSpec, ClusterSpec, DiskSpec, ExpirySpec, FurtherKeys, ListingSpec, MuseumSpec,
    NetworkSpec, Probability, Span, VisitSpec, WorkloadSpec, ZoneSpec,
};

/// The full contents of a scenario file. Dereferences to [`Scenario`].
///
/// ```
/// // Each swarm seed generates a scenario, which can be saved as a file.
/// let generated = cartwheel_sim::swarm::file(7);
/// let saved = cartwheel_sim::ScenarioFile::parse("seed-7.toml", &generated.to_file())?;
/// assert_eq!(saved.cluster.nodes, generated.cluster.nodes);
/// # Ok::<(), cartwheel_sim::ScenarioError>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct ScenarioFile {
    /// The keys that [`Scenario::parse`] accepts.
    pub base: Scenario,
    /// The additional keys, which appear in the same sections of the file.
    pub further: FurtherKeys,
    /// The build and run that the file was saved from, if a command wrote it.
    pub origin: Option<Origin>,
    pub(super) newer: Newer,
}

/// The parts of a scenario that refer to a fault or counter without a released form.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Newer {
    /// Each fault with its index among all faults, because their order affects the run.
    pub faults: Vec<(usize, internal::Fault)>,
    /// The newer weights. The released ones are 0 here.
    weights: internal::NemesisSpec,
    /// A nemesis without any released weight, which would make the base invalid.
    nemesis: Option<internal::NemesisSpec>,
    happened: BTreeMap<internal::Counter, u64>,
}

/// The keys and sections of a scenario file that every release supports. [`ScenarioFile`] adds the newer
/// ones.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// The scenario's name. By convention, the file name without `.toml`.
    pub name: String,
    /// The purpose of the scenario, shown in the scenario list and the HTML report.
    pub about: String,
    /// The seed for all random choices. The command line can override it.
    pub seed: Option<u64>,
    /// How long clients work and faults are injected.
    pub duration: Span,
    /// How long the cluster has to converge after all faults have ended.
    pub settle: Span,
    /// How long the converged cluster must stay idle while all keys are read again.
    pub rest: Span,
    /// How often the writes that no node holds any more are checked and then forgotten. With 0, all writes
    /// are kept until the end of the run.
    pub judge_every: Span,
    /// The `[cluster]` section. Only `nodes` is required.
    pub cluster: ClusterSpec,
    /// The `[[zone]]` sections. Without any, all nodes are equidistant, and every client reaches every node.
    pub zone: Vec<ZoneSpec>,
    /// The `[network]` section. By default, links have a median latency of 0.5 ms and lose no messages.
    pub network: NetworkSpec,
    /// The `[disk]` section, which applies to all nodes.
    pub disk: DiskSpec,
    /// The `[clock]` section. By default, all clocks are exact.
    pub clock: ClockSpec,
    /// The workload. Its section is named after its kind, such as `[workload.cart]`.
    pub workload: WorkloadSpec,
    /// Client actions at fixed times. If empty, visits are generated at random from `workload`.
    pub visit: Vec<VisitSpec>,
    /// The visits of a shrunk application test. Only that test can run them.
    pub app_visit: Vec<AppVisit>,
    /// Faults at fixed times, one per `[[fault]]` section.
    pub fault: Vec<Fault>,
    /// The `[nemesis]` section, which injects faults at random times.
    pub nemesis: Option<NemesisSpec>,
    /// The `[listing]` section, which makes clients list keys and buckets during the faults.
    pub listing: Option<ListingSpec>,
    /// The `[expiry]` section. Without it, the workload's values never expire.
    pub expiry: Option<ExpirySpec>,
    /// The `[expect]` section. By default, no acknowledged write may be lost, and all replicas must converge.
    pub expect: ExpectSpec,
    /// The planted bug that this scenario must detect. Without the bug, no invariant may be violated.
    pub museum: Option<MuseumSpec>,
    /// The planted bug that is enabled on all nodes. Set by `--flaw`, never by a file.
    pub flaw: Option<Flaw>,
    /// A custom read policy, which overrides `cluster.read_policy`.
    pub custom_read_policy: Option<CustomReadPolicy>,
}

serde_as_open!(Scenario);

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
}

impl ScenarioFile {
    /// Splits `open` into the released base and the newer parts.
    pub(super) fn of(open: internal::Scenario) -> Self {
        let mut newer = Newer::default();
        let mut fault = Vec::new();
        for (index, listed) in open.fault.into_iter().enumerate() {
            match Fault::from_open(listed.clone()) {
                Some(released) => fault.push(released),
                None => newer.faults.push((index, listed)),
            }
        }

        newer.weights = NemesisSpec::default().with_newer(open.nemesis.unwrap_or_default());
        let mut nemesis = None;
        if let Some(whole) = open.nemesis {
            let released = NemesisSpec::released_part(whole);
            let has_only_newer_faults = !whole.is_idle() && released.into_open().is_idle();
            if has_only_newer_faults {
                newer.nemesis = Some(whole);
            } else {
                nemesis = Some(released);
            }
        }

        let expect = ExpectSpec {
            lost_writes_min: open.expect.lost_writes_min,
            lost_writes_max: open.expect.lost_writes_max,
            diverged_keys_max: open.expect.diverged_keys_max,
            stale_reads_max: open.expect.stale_reads_max,
            availability_min: open.expect.availability_min,
            happened: released_entries(&open.expect.happened),
        };
        newer.happened = open.expect.happened;
        newer
            .happened
            .retain(|counter, _| Counter::from_open(*counter).is_none());

        let base = Scenario {
            name: open.name,
            about: open.about,
            seed: open.seed,
            duration: open.duration,
            settle: open.settle,
            rest: open.rest,
            judge_every: open.judge_every,
            cluster: open.cluster,
            zone: open.zone,
            network: open.network,
            disk: open.disk,
            clock: open.clock,
            workload: open.workload,
            visit: open.visit,
            app_visit: open.app_visit,
            listing: open.listing,
            expiry: open.expiry,
            museum: open.museum,
            flaw: open.flaw,
            custom_read_policy: open.custom_read_policy,
            fault,
            nemesis,
            expect,
        };

        Self {
            base,
            further: open.further,
            origin: open.origin,
            newer,
        }
    }

    pub(super) fn to_open(&self) -> internal::Scenario {
        let Self {
            base,
            further,
            origin,
            newer,
        } = self.clone();

        let mut fault = base.fault.into_open();
        for (index, listed) in newer.faults {
            fault.insert(index.min(fault.len()), listed);
        }

        let mut expect = internal::ExpectSpec {
            lost_writes_min: base.expect.lost_writes_min,
            lost_writes_max: base.expect.lost_writes_max,
            diverged_keys_max: base.expect.diverged_keys_max,
            stale_reads_max: base.expect.stale_reads_max,
            availability_min: base.expect.availability_min,
            happened: open_counts(&base.expect.happened),
        };
        expect.happened.extend(newer.happened);

        internal::Scenario {
            name: base.name,
            about: base.about,
            seed: base.seed,
            duration: base.duration,
            settle: base.settle,
            rest: base.rest,
            judge_every: base.judge_every,
            cluster: base.cluster,
            zone: base.zone,
            network: base.network,
            disk: base.disk,
            clock: base.clock,
            workload: base.workload,
            visit: base.visit,
            app_visit: base.app_visit,
            listing: base.listing,
            expiry: base.expiry,
            museum: base.museum,
            flaw: base.flaw,
            custom_read_policy: base.custom_read_policy,
            fault,
            nemesis: base
                .nemesis
                .map(|released| released.with_newer(newer.weights))
                .or(newer.nemesis),
            expect,
            further,
            origin,
        }
    }
}

impl Scenario {
    /// Drops what this type cannot hold.
    pub(super) fn of(open: internal::Scenario) -> Self {
        ScenarioFile::of(open).base
    }

    pub(super) fn to_open(&self) -> internal::Scenario {
        self.clone().into_open()
    }
}

impl Frozen for Scenario {
    type Open = internal::Scenario;

    fn into_open(self) -> Self::Open {
        ScenarioFile::from(self).to_open()
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        let file = ScenarioFile::of(open);
        (file.newer == Newer::default() && file.further == FurtherKeys::default()).then_some(file.base)
    }
}

/// Leaves the additional keys at their defaults.
impl From<Scenario> for ScenarioFile {
    fn from(base: Scenario) -> Self {
        Self {
            base,
            further: FurtherKeys::default(),
            origin: None,
            newer: Newer::default(),
        }
    }
}

impl Deref for ScenarioFile {
    type Target = Scenario;

    fn deref(&self) -> &Scenario {
        &self.base
    }
}

impl DerefMut for ScenarioFile {
    fn deref_mut(&mut self) -> &mut Scenario {
        &mut self.base
    }
}
