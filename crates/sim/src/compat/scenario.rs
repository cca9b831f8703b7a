//! The scenario as programs write it, and its conversion to and from the one that the simulator runs.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use cartwheel_core::flaw::Flaw;
use cartwheel_core::internal::Frozen;
use cartwheel_core::read_policy::CustomReadPolicy;
use serde::{Deserialize, Serialize};

use super::checks::{Counter, open_counts, released_entries};
use super::faults::{Fault, NemesisSpec};
use super::serde_as_open;
use crate::internal;
use crate::scenario::{
    AppVisit, ClockSpec, ClusterSpec, DiskSpec, ExpirySpec, FurtherKeys, ListingSpec, MuseumSpec,
    NetworkSpec, Origin, Probability, Span, VisitSpec, WorkloadSpec, ZoneSpec,
};

/// The whole content of a scenario file. The fields of [`Scenario`] can be used like its own.
///
/// ```
/// // Each seed of the swarm draws a scenario, which can be saved as a file.
/// let drawn = cartwheel_sim::swarm::file(7);
/// let saved = cartwheel_sim::ScenarioFile::parse("drawn.toml", &drawn.to_file())?;
/// assert_eq!(saved.cluster.nodes, drawn.cluster.nodes);
/// # Ok::<(), cartwheel_sim::ScenarioError>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct ScenarioFile {
    /// The keys that [`Scenario::parse`] accepts.
    pub base: Scenario,
    /// The other keys, which a file has in the same sections.
    pub further: FurtherKeys,
    /// The build and the run from which a command has written the file.
    pub origin: Option<Origin>,
    pub(super) newer: Newer,
}

/// The parts of a scenario that name a fault or a counter without a released form.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Newer {
    /// Each fault has its index among all faults, because their order decides the run.
    pub faults: Vec<(usize, internal::Fault)>,
    /// The released settings are 0 here.
    weights: internal::NemesisSpec,
    happened: BTreeMap<internal::Counter, u64>,
}

/// The keys and sections that scenario files have had in all releases. A [`ScenarioFile`] has these and all others.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// By convention, this is the name of the file without `.toml`.
    pub name: String,
    /// The purpose of the scenario. The list of scenarios and the HTML report show it.
    pub about: String,
    /// The seed for all random choices. The command line can override it.
    pub seed: Option<u64>,
    /// The time during which clients work and faults happen.
    pub duration: Span,
    /// The time within which the cluster must converge after all faults have ended.
    pub settle: Span,
    /// After the cluster has converged, its nodes must find nothing to do for this time, although all keys are read.
    pub rest: Span,
    /// At this interval, the judges rule on the writes that no node holds any more, and the run forgets them. With 0, it
    /// remembers all writes until its end.
    pub judge_every: Span,
    /// Only `nodes` is required in this section. All other settings have defaults.
    pub cluster: ClusterSpec,
    /// Without `[[zone]]` sections, all nodes are equally far from each other, and every client reaches every node.
    pub zone: Vec<ZoneSpec>,
    /// By default, links have a median latency of 0.5 ms, and lose no messages.
    pub network: NetworkSpec,
    /// The same settings apply to all nodes.
    pub disk: DiskSpec,
    /// By default, all clocks are exact.
    pub clock: ClockSpec,
    /// The name of this section includes the kind of the workload, such as `[workload.cart]`.
    pub workload: WorkloadSpec,
    /// If this list is empty, the visits are chosen at random, as `workload` describes.
    pub visit: Vec<VisitSpec>,
    /// These are the visits of a shrunk application. Only its own test can run them.
    pub app_visit: Vec<AppVisit>,
    /// Each `[[fault]]` section of the file adds one fault at a fixed time.
    pub fault: Vec<Fault>,
    /// Without this section, no faults happen at random times.
    pub nemesis: Option<NemesisSpec>,
    /// Without this section, no client lists keys or buckets while faults happen.
    pub listing: Option<ListingSpec>,
    /// Without this section, no value of the workload expires.
    pub expiry: Option<ExpirySpec>,
    /// By default, no acknowledged write may be lost, and all replicas must converge.
    pub expect: ExpectSpec,
    /// The planted bug that this scenario must detect. Without the bug, no promise may be broken.
    pub museum: Option<MuseumSpec>,
    /// The planted bug that all nodes of this run have. Only `--flaw` sets this.
    pub flaw: Option<Flaw>,
    /// A program can set a read policy of its own here. It replaces `cluster.read_policy`.
    pub custom_read_policy: Option<CustomReadPolicy>,
}

serde_as_open!(Scenario);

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

impl ScenarioFile {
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
        let expect = ExpectSpec {
            lost_writes_min: open.expect.lost_writes_min,
            lost_writes_max: open.expect.lost_writes_max,
            diverged_keys_max: open.expect.diverged_keys_max,
            stale_reads_max: open.expect.stale_reads_max,
            availability_min: open.expect.availability_min,
            happened: released_entries(&open.expect.happened),
        };
        newer.happened = open.expect.happened;
        newer.happened.retain(|counter, _| Counter::from_open(*counter).is_none());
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
            nemesis: open.nemesis.map(NemesisSpec::released_part),
            expect,
        };
        Self { base, further: open.further, origin: open.origin, newer }
    }

    pub(super) fn to_open(&self) -> internal::Scenario {
        let Self { base, further, origin, newer } = self.clone();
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
            nemesis: base.nemesis.map(|released| released.with_newer(newer.weights)),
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

/// Leaves the further keys at their defaults.
impl From<Scenario> for ScenarioFile {
    fn from(base: Scenario) -> Self {
        Self { base, further: FurtherKeys::default(), origin: None, newer: Newer::default() }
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
