//! The fault budget, which defines what a cluster must survive.

use std::collections::BTreeSet;

use cartwheel_core::Quorum;

use crate::scenario::faults::{DiskDamage, Fault, FaultKind, Trait, Trigger};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ClusterSpec, QuorumSpec, Span};

pub(super) const NO_LOSS_LEFT: &str =
    "the fault budget allowed no additional node to lose data (at most W - 1 may)";

/// The faults that a cluster must survive, given its N, R and W. Within this budget, every failing run is a
/// bug.
///
/// - Acknowledged writes are on the disks of W different nodes, so at most W - 1 nodes may lose data. W is
///   the lowest value of any bucket: if some keys have only one replica, no node may lose data. Nor may any
///   without anti-entropy, because nodes then cannot discover what a disk has lost.
/// - Damaged blocks destroy at most one copy of each key, however many nodes they are on, so together they
///   count as one node.
/// - Once the cluster has healed, W - 1 nodes may lose data again. Such faults wait for [`Trigger::Healed`].
///   The nemesis draws none before the last listed loss, which does not wait.
/// - Crashes that keep the disk lose no data, but W nodes must be up for writes to succeed. At most
///   `nodes - W` nodes may therefore be down at the same time (one of three, for N = 3 and W = 2).
/// - A node counts as down for the duration of a pause or a crash loop. A rolling restart counts as one node
///   down.
/// - The power may fail everywhere, and an operator may stop all nodes. Triggered faults may stop any node.
/// - Full, stalled and failing disks are unlimited. They lose no data: the node reports the error and
///   acknowledges nothing.
/// - Network faults and wrong clocks are unlimited.
#[derive(Clone, Debug)]
pub struct Budget {
    lossy_nodes_max: usize,
    down_max: usize,
    lossy_nodes: BTreeSet<u32>,
}

impl Budget {
    /// Returns the budget of a cluster in which all buckets have N replicas.
    pub fn new(cluster: &ClusterSpec) -> Self {
        let w = cluster.w.0.resolve(Quorum::Majority, cluster.n).unwrap_or(1);
        Self {
            lossy_nodes_max: if cluster.anti_entropy {
                usize::from(w) - 1
            } else {
                0
            },
            down_max: (cluster.nodes as usize).saturating_sub(usize::from(w)),
            lossy_nodes: BTreeSet::new(),
        }
    }

    /// Returns the budget of a scenario, in which some buckets can have fewer than N replicas, or a lower W.
    pub fn of(scenario: &ScenarioFile) -> Self {
        let cluster = &scenario.cluster;
        let homes_min = fewest_homes(scenario);
        let of_buckets = scenario.all_faults().filter_map(|fault| match &fault.kind {
            FaultKind::SetQuorums { w, .. } => *w,
            _ => None,
        });
        let resolve = |w: QuorumSpec| match w.0 {
            Quorum::Count(count) => count.clamp(1, homes_min),
            quorum => quorum.resolve(Quorum::Majority, homes_min).unwrap_or(1),
        };
        let w = of_buckets.map(resolve).fold(resolve(cluster.w), u8::min);

        let of_cluster = Self::new(cluster);
        let lossy_nodes_max = of_cluster.lossy_nodes_max.min(usize::from(w) - 1);
        Self {
            lossy_nodes_max,
            ..of_cluster
        }
    }

    /// Returns the budget that remains after the listed faults of `scenario`.
    pub(super) fn left_by(scenario: &ScenarioFile) -> Self {
        let [down_max, lossy_nodes_max] = scenario.nemesis_limits().map(|limit| limit as usize);
        Self {
            down_max,
            lossy_nodes_max,
            lossy_nodes: scenario.all_faults().flat_map(lossy_nodes).collect(),
        }
    }

    /// Returns whether `node` may lose data. If so, charges it to the budget.
    pub(crate) fn may_lose_data(&mut self, node: u32) -> bool {
        let is_counted = self.lossy_nodes.contains(&node);
        let is_allowed = self.lossy_nodes.len() + usize::from(!is_counted) <= self.lossy_nodes_max;
        if is_allowed {
            self.lossy_nodes.insert(node);
        }
        is_allowed
    }

    /// Returns whether the data loss of `fault` is within the budget. If so, charges its nodes.
    fn try_charge(&mut self, fault: &Fault) -> bool {
        let nodes: BTreeSet<u32> = fault.parts().iter().flat_map(lossy_nodes).collect();
        let waits_for_healing =
            matches!(fault.kind, FaultKind::After { event, .. } if event == Trigger::Healed);
        if !waits_for_healing {
            for node in nodes {
                if !self.may_lose_data(node) {
                    return false;
                }
            }
            return true;
        }

        // This fault strikes only after earlier losses have been repaired, so it has the whole budget to
        // itself. Its nodes are charged all the same: its time is not known in advance, so a later loss that
        // does not wait for healing could coincide with it.
        let is_allowed = nodes.len() <= self.lossy_nodes_max;
        if is_allowed {
            self.lossy_nodes.extend(nodes);
        }
        is_allowed
    }

    /// Returns whether one more node may go down while `down` nodes already are.
    pub(crate) fn may_go_down(&self, down: usize) -> bool {
        down < self.down_max
    }

    /// Checks that `fault` may be injected while `down` nodes are down. If it can lose data, charges its node
    /// to the budget.
    pub(super) fn admit(&mut self, fault: &Fault, down: usize) -> Result<(), &'static str> {
        if fault.downtime().is_some() && !self.may_go_down(down) {
            return Err("the fault budget allowed no additional node to be down (W must stay up)");
        }
        if !self.try_charge(fault) {
            return Err(NO_LOSS_LEFT);
        }
        Ok(())
    }

    /// Returns whether the cluster must survive the faults that `scenario` lists.
    pub fn covers(mut self, scenario: &ScenarioFile) -> bool {
        self.lossy_nodes_max = self.lossy_nodes_max.min(Self::of(scenario).lossy_nodes_max);
        for fault in &scenario.fault {
            if !self.try_charge(fault) {
                return false;
            }
        }

        // The number of nodes that are down rises only when a downtime starts.
        let downtimes: Vec<(Span, Span)> = scenario.fault.iter().filter_map(Fault::downtime).collect();
        for &(start, _) in &downtimes {
            let down = downtimes
                .iter()
                .filter(|(from, until)| (*from..*until).contains(&start));
            if down.count() > self.down_max {
                return false;
            }
        }

        // At least N members must remain.
        let mut joined = 0;
        let mut left = 0;
        for fault in scenario.all_faults() {
            match &fault.kind {
                FaultKind::Join => joined += 1,
                FaultKind::Leave | FaultKind::Remove => left += 1,
                _ => {}
            }
        }
        scenario.cluster.nodes + joined >= left + u32::from(scenario.cluster.n)
    }
}

impl ScenarioFile {
    /// Returns how many nodes the nemesis may take down at once, and how many it may make lose data.
    pub fn nemesis_limits(&self) -> [u32; 2] {
        let budget = Budget::of(self);
        let spec = self.nemesis.unwrap_or_default();
        let usual = |limit: usize| {
            if spec.budget == Some(false) {
                u32::MAX
            } else {
                limit as u32
            }
        };
        [
            spec.down_max.unwrap_or(usual(budget.down_max)),
            spec.losses_max.unwrap_or(usual(budget.lossy_nodes_max)),
        ]
    }

    /// Returns whether the cluster must survive the listed faults.
    pub(crate) fn is_within_budget(&self) -> bool {
        Budget::of(self).covers(self)
    }
}

/// Returns the nodes that can lose data through `fault`. A rollback of all nodes returns none, because it is
/// not a loss that peers could repair.
pub(crate) fn lossy_nodes(fault: &Fault) -> Vec<u32> {
    /// A pseudo-node for all damaged blocks. No real node has this number.
    const ALL_BLOCKS: u32 = 0;

    match &fault.kind {
        FaultKind::DamageDisk {
            what: DiskDamage::Block,
        } => vec![ALL_BLOCKS],
        // The node that takes its place has nothing to lose.
        FaultKind::Replace { .. } => vec![fault.target()],
        _ if fault.has(Trait::LosesData) => fault.nodes(),
        _ => Vec::new(),
    }
}

/// Returns the lowest number of replicas that any bucket of `scenario` can have.
pub(super) fn fewest_homes(scenario: &ScenarioFile) -> u8 {
    let set = scenario.all_faults().filter_map(|fault| match &fault.kind {
        FaultKind::SetProps { n_val, .. } => *n_val,
        _ => None,
    });
    set.fold(scenario.cluster.n, u8::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fewer_than_w_nodes_may_lose_data() {
        let scenario: crate::scenario::file::ScenarioFile = r#"
            name = "t"
            about = "t"
            duration = "1s"
            settle = "1s"
            cluster = { nodes = 5, n = 5, w = 3 }
            workload.cart = { clients = 1, carts = 1, think = { fixed = { value = "1ms" } } }
        "#
        .parse()
        .unwrap();
        let mut budget = Budget::new(&scenario.cluster);
        assert!(budget.may_lose_data(4) && budget.may_lose_data(2) && budget.may_lose_data(4));
        assert!(
            !budget.may_lose_data(1),
            "W = 3 survives the loss of two nodes' data"
        );
        assert!(budget.may_go_down(1) && !budget.may_go_down(2));
        let at = Span::default();
        let lasts = Span::from_ms(500);
        let one_in = 1;
        let failing = |node| Fault::new(at, lasts, node, FaultKind::WriteErrors { one_in });
        let all_fail = crate::scenario::file::ScenarioFile {
            fault: (1..=5).map(failing).collect(),
            ..scenario.clone()
        };
        assert!(
            all_fail.is_within_budget(),
            "a disk that rejects writes loses nothing"
        );
        let wipes = (1..=2)
            .map(|node| Fault::new(at, lasts, node, FaultKind::WipeDisk))
            .collect();
        let mut left = Budget::left_by(&ScenarioFile {
            fault: wipes,
            ..scenario
        });
        assert!(
            left.may_lose_data(2) && !left.may_lose_data(3),
            "the listed faults count"
        );
    }
}
