//! Estimates the space that a ring change takes on each node. This module has no side effects.
//!
//! Keys are spread evenly over the partitions, so the size of a partition follows from the data and the number of partitions of a
//! member. A node gives a partition up only after the change, so it needs space for its old and its new ones together.

mod survey;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Cluster, Plan};
use cartwheel_core::ring::{Partition, Phase, Ring};
use serde::{Deserialize, Serialize};

use crate::admin::cluster::Names;
use crate::admin::disk::DiskReport;

/// A node that grows beyond this share of its capacity is nearly full, in percent. The estimates can be off by the rest.
const NEARLY_FULL_PERCENT: u64 = 85;

/// The numbers of partitions that a node holds in the course of a ring change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// The partitions that the node holds now.
    pub now: u64,
    /// Those of them that it has fetched in the change in progress.
    pub fetched: u64,
    /// The partitions that it has yet to fetch in that change. It may hold parts of them.
    pub fetching: u64,
    /// The old and the new partitions together.
    pub peak: u64,
    pub after: u64,
}

impl Holding {
    /// Returns the holdings for the change `ring`, which is either that of `cluster` or a planned one.
    pub(crate) fn of_all(cluster: &Cluster, ring: &Ring) -> BTreeMap<NodeId, Self> {
        let n = ring.n_of_sets().into_iter().fold(cluster.n, u8::max);
        let mut holdings: BTreeMap<NodeId, Self> = BTreeMap::new();
        for partition in (0..ring.partitions()).map(Partition) {
            let present = cluster.ring.partition_placement(partition, cluster.homes_per_key());
            for node in present.homes() {
                let is_new =
                    cluster.ring.phase() == Some(Phase::Copying) && !present.list.homes().contains(&node);
                let has_fetched = is_new
                    && cluster.has_seen(node, cluster.ring.version())
                    && cluster.members[&node].progress.received.contains(&partition);
                let holding = holdings.entry(node).or_default();
                holding.now += u64::from(!is_new || has_fetched);
                holding.fetched += u64::from(has_fetched);
                holding.fetching += u64::from(is_new && !has_fetched);
            }
            let placement = ring.partition_placement(partition, n);
            let new_homes = placement.joint.as_ref().filter(|_| ring.phase() == Some(Phase::Copying));
            for node in placement.homes() {
                let holding = holdings.entry(node).or_default();
                holding.peak += 1;
                holding.after += u64::from(new_homes.unwrap_or(&placement.list).homes().contains(&node));
            }
        }
        holdings
    }
}

/// The space that a ring change takes on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceReport {
    pub node: String,
    pub holding: Holding,
    /// Whether the node has lost data that it has yet to fetch again.
    pub recovering: bool,
    pub disk: Option<DiskSpace>,
    /// The reason why `disk` is missing.
    pub unknown: Option<String>,
    /// `None`: no member has reported the size of its data.
    pub estimate: Option<Estimate>,
}

/// The sizes that a node has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpace {
    /// The size of the data, without the deleted values that a compaction will drop.
    pub data_bytes: u64,
    /// The node refuses writes when its data has about this size.
    pub capacity_bytes: u64,
    pub free_bytes: u64,
}

/// The expected size of a node's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Estimate {
    /// The size of a partition.
    pub partition_bytes: u64,
    /// The size of what the node has yet to fetch.
    pub growth_bytes: u64,
    /// The space that it needs for its old and new partitions together.
    pub peak_bytes: u64,
    pub after_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fit {
    /// The data fits, or does not grow.
    Fits,
    NearlyFull,
    TooLarge,
    Unknown,
}

impl SpaceReport {
    /// Returns a report without sizes.
    pub fn new(node: String, holding: Holding) -> Self {
        Self { node, holding, recovering: false, disk: None, unknown: None, estimate: None }
    }

    /// Returns a report without sizes for each node that takes part in `plan`.
    pub(crate) fn unmeasured(cluster: &Cluster, plan: &Plan) -> Vec<Self> {
        let holdings = Holding::of_all(cluster, &plan.ring);
        let report = |node: NodeId| Self {
            recovering: cluster.members.get(&node).is_some_and(|member| member.lost.value),
            ..Self::new(Names(cluster).of(node), holdings.get(&node).copied().unwrap_or_default())
        };
        let mut reports: Vec<Self> = cluster.participants(plan).into_iter().map(report).collect();
        reports.sort_by(|one, other| one.node.cmp(&other.node));
        reports.dedup();
        reports
    }

    /// Records the node's report about its disk, or the reason why there is none.
    pub fn set_disk(&mut self, report: Result<Option<DiskReport>, String>) {
        let disk = report.and_then(|report| {
            let disk = report.as_ref().and_then(DiskSpace::of);
            disk.ok_or_else(|| "it runs an earlier release, or its disk hangs".to_owned())
        });
        self.disk = disk.as_ref().ok().copied();
        self.unknown = disk.err();
    }

    pub fn fit(&self) -> Fit {
        if self.holding.peak <= self.holding.now && !self.recovering {
            return Fit::Fits;
        }
        let Some(disk) = self.disk else { return Fit::Unknown };
        let Some(estimate) = self.estimate else { return Fit::Unknown };
        if estimate.peak_bytes > disk.capacity_bytes {
            Fit::TooLarge
        } else if estimate.peak_bytes > disk.capacity_bytes / 100 * NEARLY_FULL_PERCENT {
            Fit::NearlyFull
        } else {
            Fit::Fits
        }
    }

    fn partition_bytes(&self) -> Option<u64> {
        self.disk.filter(|_| !self.recovering)?.data_bytes.checked_div(self.holding.now)
    }

    /// Whether the node's data consists of whole partitions, none of which belongs to a change that may be taken back.
    fn is_at_rest(&self) -> bool {
        !self.recovering && self.holding.fetched + self.holding.fetching == 0
    }

    fn estimate(&self, partition_bytes: u64) -> Estimate {
        let Holding { now, peak, after, .. } = self.holding;
        let data_bytes = self.disk.map_or(now * partition_bytes, |disk| disk.data_bytes);
        let growth_bytes = if self.recovering {
            (peak * partition_bytes).saturating_sub(data_bytes)
        } else {
            peak.saturating_sub(now) * partition_bytes
        };
        let peak_bytes = if self.is_at_rest() { data_bytes + growth_bytes } else { peak * partition_bytes };
        let after_bytes = (after * partition_bytes).min(peak_bytes);
        Estimate { partition_bytes, growth_bytes, peak_bytes, after_bytes }
    }
}

impl DiskSpace {
    fn of(report: &DiskReport) -> Option<Self> {
        let data_bytes = report.data_bytes?;
        // Deleted values are counted before compression. A store with more than a quarter of them is compacted within a minute.
        let deleted_bytes = report.deleted_bytes.min(data_bytes / 4);
        Some(Self {
            data_bytes: data_bytes - deleted_bytes,
            capacity_bytes: report.capacity_bytes?,
            free_bytes: report.free_bytes,
        })
    }
}

/// Gives each of `reports` its estimate, if any of them tells the size of a partition.
pub fn estimate(reports: &mut [SpaceReport]) {
    // The median is right even if some members have missed writes, or hold records of other nodes.
    let at_rest = reports.iter().filter(|report| report.is_at_rest());
    let mut sizes: Vec<u64> = at_rest.filter_map(SpaceReport::partition_bytes).collect();
    if sizes.is_empty() {
        sizes.extend(reports.iter().filter_map(SpaceReport::partition_bytes));
    }
    sizes.sort_unstable();
    let partition_bytes = sizes.get(sizes.len() / 2).copied();
    for report in reports {
        report.estimate = partition_bytes.map(|bytes| report.estimate(bytes));
    }
}
