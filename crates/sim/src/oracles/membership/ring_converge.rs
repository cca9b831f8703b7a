//! The `RingConverge` invariant: all nodes eventually agree on the members and the ring, and none reverts to
//! an earlier state.
//!
//! While a node runs, the ring's epoch, every member's status and every known boot count may only increase.
//!
//! At the end of a run, once the cluster has had time to settle, the oracle checks that:
//!
//! - All serving nodes agree on the cluster state.
//! - No ring change is in progress.
//! - No member that all serving nodes knew to have left has returned.
//! - The members know the current boot count of each running node.
//!
//! A node may quarantine its store only if the store really is stale.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Skip, Violation, ViolationKind};
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::{Cluster, MemberStatus, Members};
use cartwheel_core::ring::{Partition, Ring};
use cartwheel_core::{Event, Output};

use crate::oracles::Findings;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::{found, number};
use crate::oracles::versions::dots::NodeStart;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct RingConvergeOracle {
    views: BTreeMap<NodeId, MembershipView>,
    /// The members that all serving nodes knew to have left.
    departed: BTreeSet<NodeId>,
    /// How often a node was started on each store, including copies of the store.
    starts: BTreeMap<StoreId, u64>,
}

/// One node's view of the cluster state. Only views from the same `start` of the node are comparable.
#[derive(Clone, Debug, PartialEq, Eq)]
struct MembershipView {
    start: u32,
    epoch: u64,
    members: Members,
}

impl MembershipView {
    fn of(start: u32, cluster: &Cluster) -> Self {
        Self {
            start,
            epoch: cluster.ring.epoch().0,
            members: cluster.members.clone(),
        }
    }

    /// Describes the first value that is lower than in `before`. A crash may lose recent changes, which is
    /// allowed.
    fn find_regression(&self, before: &Self) -> Option<String> {
        if self.start != before.start {
            return None;
        }
        if self.epoch < before.epoch {
            return Some(format!(
                "the ring went from epoch {} back to {}",
                before.epoch, self.epoch
            ));
        }

        for (node, member) in before.members.iter() {
            let status = self.members.get(node).map(|member| member.status);
            if status < Some(member.status) {
                let now = status.map_or("unknown".into(), |status| status.to_string());
                return Some(format!("{node} was {} and is {now}", member.status));
            }
        }

        for (node, member) in before.members.iter() {
            for (store, boot) in member.boots.iter() {
                let known = self.members.get(node).and_then(|member| member.boots.get(store));
                if known.is_none_or(|known| known.number < boot.number) {
                    return Some(format!("boot {} of {node} is not known any more", boot.number));
                }
            }
        }
        None
    }
}

impl Subscriber for RingConvergeOracle {
    fn ended(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        _: &Ring,
    ) {
        findings.count(Invariant::RingConverge, 1);
        let views = serving_nodes(snapshot);
        for &(node, cluster) in &views {
            if must_postpone_leave(cluster, node) {
                findings.skip(Skip::ClusterChanged);
            }
        }

        let mut add = |facts, what: String| {
            findings.add(Invariant::RingConverge, facts, || format!("at the end {what}"));
        };

        for pair in views.windows(2) {
            let [(one, view), (other, other_view)] = pair else {
                continue;
            };
            if view.digest() != other_view.digest() {
                let facts = Violation::of(ViolationKind::Disagreement)
                    .node(number(*one))
                    .peer(number(*other));
                add(
                    facts,
                    format!("{one} and {other} disagree on the cluster's state"),
                );
            }
        }

        for &(node, cluster) in &views {
            for problem in self.final_problems(snapshot, node, cluster) {
                add(Violation::of(ViolationKind::Other).node(number(node)), problem);
            }
        }
    }

    fn started(&mut self, _: Scene<'_>, _: NodeId, start: NodeStart) {
        *self.starts.entry(start.store).or_default() += 1;
    }

    fn emitted(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        match output {
            Output::StartOver { .. } => {
                self.on_store_quarantined(snapshot, node, evidence.losses.has_lost(node), findings);
            }
            Output::Event(Event::PartitionRecovered { partition }) if !evidence.may_lack_data(node) => {
                check_needless_recovery(snapshot, node, *partition, findings);
            }
            _ => {}
        }
    }

    fn ring_changed(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
    ) {
        if let Some((before, after)) = evidence.cancelled_ring.as_ref().zip(snapshot.ring(node)) {
            super::cancels::check(snapshot.at_ns, node, before, after, findings);
        }
        self.check_node(snapshot, node, findings);
    }

    fn members_changed(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
    ) {
        self.check_node(snapshot, node, findings);
    }

    fn inspected(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        in_turn: NodeId,
    ) {
        for node in NodeIndex::all(snapshot.processes.len()).filter(|node| !evidence.may_lack_data(node.id()))
        {
            evidence.node_outages.check_serving(snapshot, node, findings);
        }
        self.record_departures(snapshot);
        self.check_node(snapshot, in_turn, findings);
    }
}

impl RingConvergeOracle {
    /// Called when `node` quarantines its store as stale. Either it must have lost data, or another copy must
    /// have been started more often, or it must be unable to tell whether it has missed a reaping.
    pub fn on_store_quarantined(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        has_lost: bool,
        findings: &mut Findings,
    ) {
        let disk = snapshot.disk(node);
        let has_newer_copy = self
            .starts
            .get(&disk.store)
            .is_some_and(|starts| *starts > disk.boots);
        let fences = snapshot.statuses().map(|status| status.cluster().fence);
        let is_of_unknown_age = may_predate_reaping(disk.cluster.is_some(), fences.max().unwrap_or(0));
        if !has_lost && !has_newer_copy && !is_of_unknown_age {
            let facts = found(ViolationKind::StorePutAside, node, snapshot.at_ns);
            findings.add(Invariant::RingConverge, facts, || {
                let at = seconds(snapshot.at_ns);
                let boots = disk.boots;
                format!(
                    "at {at}, {node} quarantines its store, whose boot count is {boots}, although \
                     there is no newer copy of it"
                )
            });
        }
    }

    /// Checks that the cluster state of `node` has not gone back since the last check.
    pub fn check_node(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, findings: &mut Findings) {
        let process = snapshot.process(node);
        let Some(running) = &process.node else { return };

        let now = MembershipView::of(process.starts, running.status().cluster());
        let before = self.views.insert(node, now.clone());
        if let Some(what) = before.and_then(|before| now.find_regression(&before)) {
            let facts = found(ViolationKind::Other, node, snapshot.at_ns);
            findings.add(Invariant::RingConverge, facts, || {
                format!("at {}, in the view of {node}, {what}", seconds(snapshot.at_ns))
            });
        }
    }

    pub fn record_departures(&mut self, snapshot: &ClusterSnapshot<'_>) {
        if !snapshot
            .statuses()
            .any(|status| status.cluster().members.has_gone())
        {
            return;
        }

        let all = serving_nodes(snapshot);
        let Some((_, first)) = all.first() else { return };
        for (&node, member) in first.members.iter() {
            if member.status.is_gone() && all.iter().all(|(_, cluster)| has_departed(cluster, node)) {
                self.departed.insert(node);
            }
        }
    }

    fn final_problems(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId, cluster: &Cluster) -> Vec<String> {
        let mut problems = Vec::new();
        if let Some(phase) = cluster.ring.phase() {
            problems.push(format!("{node} is {phase:?}"));
        }

        if let Some(back) = self.departed.iter().find(|gone| !has_departed(cluster, **gone)) {
            problems.push(format!("{back}, which had left, is back in the view of {node}"));
        }

        let disk = snapshot.disk(node);
        let boot = cluster
            .members
            .get(&node)
            .and_then(|member| member.boots.get(&disk.store));
        if boot.is_none_or(|boot| boot.number < disk.boots) {
            let boots = disk.boots;
            let known = boot.map(|boot| boot.number);
            problems.push(format!(
                "the boot count of {node} is {boots}, but its cluster state has {known:?}"
            ));
        }
        problems
    }
}

/// Checks that a node that has never lost data has not given up its vote while it fetched `partition`.
fn check_needless_recovery(
    snapshot: &ClusterSnapshot<'_>,
    node: NodeId,
    Partition(partition): Partition,
    findings: &mut Findings,
) {
    let own = snapshot
        .status(node)
        .and_then(|status| status.cluster().members.get(&node));
    if own.is_some_and(|own| own.lost.value) {
        let facts = found(ViolationKind::NeedlessRecovery, node, snapshot.at_ns);
        findings.add(Invariant::RingConverge, facts, || {
            let at = seconds(snapshot.at_ns);
            format!("{node} had no vote on partition {partition} until {at}, although it has never lost data")
        });
    }
}

fn has_departed(cluster: &Cluster, node: NodeId) -> bool {
    cluster.status(node).is_some_and(|status| status.is_gone())
}

/// Returns each serving node's view of the cluster state.
fn serving_nodes<'a>(snapshot: &ClusterSnapshot<'a>) -> Vec<(NodeId, &'a Cluster)> {
    let running = NodeIndex::all(snapshot.processes.len())
        .map(NodeIndex::id)
        .zip(snapshot.processes)
        .filter(|(_, process)| process.exists);
    let status = running.filter_map(|(node, process)| Some((node, process.status()?)));
    status
        .filter(|(_, status)| status.serves())
        .map(|(node, status)| (node, status.cluster()))
        .collect()
}

/// Returns whether `node` wants to leave, but must stay a home because fewer than N other members would remain.
/// Two operators can each commit a leave without knowing of the other.
pub(crate) fn must_postpone_leave(cluster: &Cluster, node: NodeId) -> bool {
    let remaining = cluster
        .active()
        .filter(|other| cluster.status(*other) == Some(MemberStatus::Member));
    cluster.status(node) == Some(MemberStatus::Leaving)
        && cluster.ring.members().contains(&node)
        && remaining.count() < usize::from(cluster.homes_per_key())
}

/// Returns whether nothing shows that a disk is newer than the last reaping, which raises the `fence` first.
fn may_predate_reaping(has_cluster_state: bool, fence: u64) -> bool {
    !has_cluster_state && fence > 0
}

#[cfg(test)]
mod tests {
    use cartwheel_core::membership::{Change, LastBoot};
    use cartwheel_core::ring::Ring;

    use super::*;

    #[test]
    fn a_leave_may_wait_only_while_too_few_members_would_remain() {
        let members = [1, 2].map(NodeId);
        let ring = Ring::new(&members, 8, 1).unwrap();
        let [mut one, other] = members.map(|node| {
            let mut cluster = Cluster::founded(&members, ring.clone(), 1, &BTreeMap::new());
            cluster.stage(node, node, Change::Leave).unwrap();
            cluster.commit(node, None, None).unwrap();
            cluster
        });
        assert!(!must_postpone_leave(&one, members[0]));

        one.merge(&other);
        assert!(members.iter().any(|node| must_postpone_leave(&one, *node)));
    }

    #[test]
    fn a_current_disk_may_be_quarantined_only_without_its_state_and_after_a_reaping() {
        assert!(may_predate_reaping(false, 1));
        assert!(!may_predate_reaping(false, 0));
        assert!(!may_predate_reaping(true, 1));
    }

    fn cluster(change: impl FnOnce(&mut Cluster)) -> Cluster {
        let members = [NodeId(1), NodeId(2)];
        let ring = Ring::new(&members, 8, 2).unwrap();
        let mut cluster = Cluster::founded(&members, ring, 2, &BTreeMap::new());
        change(&mut cluster);
        cluster
    }

    #[test]
    fn a_running_node_never_returns_to_an_earlier_state() {
        let base = MembershipView::of(1, &cluster(|_| {}));
        let removed = MembershipView::of(
            1,
            &cluster(|cluster| {
                cluster
                    .members
                    .update(NodeId(2), |member| member.status = MemberStatus::Removed);
            }),
        );
        let moved = MembershipView::of(
            1,
            &cluster(|cluster| {
                cluster.ring = cluster.ring.moving_to(vec![NodeId(1); 8]);
            }),
        );
        let booted = MembershipView::of(
            1,
            &cluster(|cluster| {
                let boots = [(StoreId(1), LastBoot::new(3, 1))].into();
                cluster.members.update(NodeId(1), |member| member.boots = boots);
            }),
        );
        for (later, back) in [
            (&removed, "n2 was removed and is member"),
            (&moved, "the ring went from epoch 2 back to 1"),
            (&booted, "boot 3 of n1 is not known any more"),
        ] {
            assert_eq!(later.find_regression(&base), None);
            assert_eq!(base.find_regression(later), Some(back.into()));
            assert_eq!(
                MembershipView {
                    start: 2,
                    ..base.clone()
                }
                .find_regression(later),
                None,
                "a crash may forget"
            );
        }
    }
}
