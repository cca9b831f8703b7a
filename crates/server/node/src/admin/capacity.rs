//! Estimates of the disk space that a ring change needs on each node. This module has no side effects.
//!
//! Keys are spread evenly over partitions, so a partition's size is a member's data size divided by its
//! partition count. A node drops a partition only after the change, so it needs room for its old and new
//! partitions at the same time.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Display;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Cluster, Plan};
use cartwheel_core::ring::{Partition, Phase, Ring};
use serde::{Deserialize, Serialize};

use crate::admin::cluster::Names;
use crate::admin::disk::DiskReport;

/// The percentage of its capacity above which a growing node is nearly full. The remainder is the margin for
/// estimation error.
const NEARLY_FULL_PERCENT: u64 = 85;

/// How many partitions a node holds at each stage of a ring change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// The partitions that the node holds now.
    pub now: u64,
    /// The subset of `now` that it fetched during the current change.
    pub fetched: u64,
    /// The partitions that it still has to fetch in that change. It may hold parts of them.
    pub fetching: u64,
    /// Old and new partitions combined.
    pub peak: u64,
    pub after: u64,
}

impl Holding {
    /// Returns each node's holding for the change to `ring`, which is either the cluster's current ring or a
    /// planned one.
    pub(crate) fn of_all(cluster: &Cluster, ring: &Ring) -> BTreeMap<NodeId, Self> {
        let n = ring.n_of_sets().into_iter().fold(cluster.n, u8::max);
        let mut holdings: BTreeMap<NodeId, Self> = BTreeMap::new();

        for partition in (0..ring.partitions()).map(Partition) {
            // In a change that is in progress, a new home only holds the partition once it has fetched it.
            let present = cluster
                .ring
                .partition_placement(partition, cluster.homes_per_key());
            for node in present.homes() {
                let is_new =
                    cluster.ring.phase() == Some(Phase::Copying) && !present.list.homes().contains(&node);
                let has_fetched = is_new
                    && cluster.has_seen(node, cluster.ring.version())
                    && cluster.members[&node].progress.received.contains(&partition);
                let holding = holdings.entry(node).or_default();
                if !is_new {
                    holding.now += 1;
                } else if has_fetched {
                    holding.now += 1;
                    holding.fetched += 1;
                } else {
                    holding.fetching += 1;
                }
            }

            // At the peak, both the old and the new homes hold the partition.
            let placement = ring.partition_placement(partition, n);
            let final_list = match &placement.joint {
                Some(new_list) if ring.phase() == Some(Phase::Copying) => new_list,
                _ => &placement.list,
            };
            for node in placement.homes() {
                let holding = holdings.entry(node).or_default();
                holding.peak += 1;
                if final_list.homes().contains(&node) {
                    holding.after += 1;
                }
            }
        }

        holdings
    }
}

/// The space that a ring change needs on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceReport {
    pub node: String,
    pub holding: Holding,
    /// Whether the node has lost data that it still has to fetch again.
    pub recovering: bool,
    pub disk: Option<DiskSpace>,
    /// Why `disk` is missing.
    pub unknown: Option<String>,
    /// `None` if no member has reported its data size.
    pub estimate: Option<Estimate>,
}

/// The sizes that a node has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpace {
    /// The data size, excluding deleted values that compaction will drop.
    pub data_bytes: u64,
    /// The approximate data size at which the node rejects writes.
    pub capacity_bytes: u64,
    pub free_bytes: u64,
}

/// The expected size of a node's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Estimate {
    /// The size of a partition.
    pub partition_bytes: u64,
    /// The amount that the node still has to fetch.
    pub growth_bytes: u64,
    /// The space needed for old and new partitions combined.
    pub peak_bytes: u64,
    pub after_bytes: u64,
}

/// Whether a node's disk has room for its data during a ring change.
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
        Self {
            node,
            holding,
            recovering: false,
            disk: None,
            unknown: None,
            estimate: None,
        }
    }

    /// Returns a report without sizes for each node involved in `plan`.
    pub(crate) fn unmeasured(cluster: &Cluster, plan: &Plan) -> Vec<Self> {
        let holdings = Holding::of_all(cluster, &plan.ring);
        let report = |node: NodeId| Self {
            recovering: cluster.members.get(&node).is_some_and(|member| member.lost.value),
            ..Self::new(
                Names(cluster).of(node),
                holdings.get(&node).copied().unwrap_or_default(),
            )
        };

        let mut reports: Vec<Self> = cluster.participants(plan).into_iter().map(report).collect();
        reports.sort_by(|one, other| one.node.cmp(&other.node));
        reports.dedup();
        reports
    }

    /// Records the node's disk report, or the reason it is missing.
    pub fn set_disk(&mut self, report: Result<Option<DiskReport>, impl Display>) {
        self.disk = match &report {
            Ok(Some(report)) => Some(DiskSpace::of(report)),
            Ok(None) | Err(_) => None,
        };
        self.unknown = match report {
            Ok(Some(_)) => None,
            Ok(None) => Some("its disk hangs".to_owned()),
            Err(error) => Some(error.to_string()),
        };
    }

    pub fn fit(&self) -> Fit {
        if self.holding.peak <= self.holding.now && !self.recovering {
            return Fit::Fits;
        }
        let Some(disk) = self.disk else {
            return Fit::Unknown;
        };
        let Some(estimate) = self.estimate else {
            return Fit::Unknown;
        };

        if estimate.peak_bytes > disk.capacity_bytes {
            Fit::TooLarge
        } else if estimate.peak_bytes > disk.capacity_bytes / 100 * NEARLY_FULL_PERCENT {
            Fit::NearlyFull
        } else {
            Fit::Fits
        }
    }

    /// Returns the average size of the node's partitions, unless it has lost data.
    fn partition_bytes(&self) -> Option<u64> {
        if self.recovering {
            return None;
        }
        self.disk?.data_bytes.checked_div(self.holding.now)
    }

    /// Returns whether the node holds only complete partitions, none of them from a change that could still
    /// be cancelled.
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
        let peak_bytes = if self.is_at_rest() {
            data_bytes + growth_bytes
        } else {
            peak * partition_bytes
        };
        let after_bytes = (after * partition_bytes).min(peak_bytes);

        Estimate {
            partition_bytes,
            growth_bytes,
            peak_bytes,
            after_bytes,
        }
    }
}

impl DiskSpace {
    fn of(report: &DiskReport) -> Self {
        // `deleted_bytes` is counted before compression, so it can overstate what compaction will free. Cap
        // it at a quarter, because a store with more deleted values than that is compacted within a minute.
        let deleted_bytes = report.deleted_bytes.min(report.data_bytes / 4);
        Self {
            data_bytes: report.data_bytes - deleted_bytes,
            capacity_bytes: report.capacity_bytes,
            free_bytes: report.free_bytes,
        }
    }
}

/// Fills in each report's estimate, provided that the partition size can be derived from at least one report.
pub fn estimate(reports: &mut [SpaceReport]) {
    let at_rest = reports.iter().filter(|report| report.is_at_rest());
    let mut sizes: Vec<u64> = at_rest.filter_map(SpaceReport::partition_bytes).collect();
    if sizes.is_empty() {
        sizes.extend(reports.iter().filter_map(SpaceReport::partition_bytes));
    }

    // The median stays accurate even if some members missed writes or hold records for other nodes.
    sizes.sort_unstable();
    let partition_bytes = sizes.get(sizes.len() / 2).copied();
    for report in reports {
        report.estimate = partition_bytes.map(|bytes| report.estimate(bytes));
    }
}
