//! Part of `RingConverge`: in the end, every member reports the partitions that have lost all their copies,
//! and none reports a loss unless N nodes have lost data. The health check `data_lost` shows these reports.

use std::collections::BTreeMap;

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Partition;

use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct InventoryOracle {
    /// The partitions that lacked a complete copy on all homes at once, each with a key that lost a write then.
    lost: BTreeMap<Partition, Key>,
    /// Whether faults have at some time left no disk that knew the cluster.
    is_cluster_forgotten: bool,
}

impl InventoryOracle {
    /// Called when a fault has destroyed the last copy of an acknowledged write. `is_refilling` says whether
    /// a node has yet to fetch the partition of `key` again.
    pub fn on_write_destroyed(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        key: &Key,
        is_refilling: impl Fn(NodeId, Partition) -> bool,
    ) {
        let partition = snapshot.partition(key);
        let mut homes = snapshot.homes(key).iter();
        if homes.all(|&home| !snapshot.process(home).exists || is_refilling(home, partition)) {
            self.lost.insert(partition, key.clone());
        }
    }

    /// Called when a node starts after a fault gave it reason to doubt its disk.
    pub fn on_start_after_loss(&mut self, snapshot: &ClusterSnapshot<'_>) {
        let existing = snapshot.processes.iter().filter(|process| process.exists);
        let mut saved = existing.filter_map(|process| process.disk.cluster.as_deref());
        self.is_cluster_forgotten |= saved.all(|cluster| cluster.id().is_none());
    }

    /// A backup or snapshot brings its complete copies back.
    pub fn on_disk_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        self.lost.retain(|_, key| !snapshot.homes(key).contains(&node));
    }

    /// `is_hit` says whether a fault has ever given a node a reason to doubt its disk.
    pub fn finish(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        is_hit: impl Fn(NodeId) -> bool,
        findings: &mut Findings,
    ) {
        for status in snapshot.statuses().filter(cartwheel_core::Status::serves) {
            let node = status.node();
            if !snapshot.process(node).config.keeps_inventory {
                return;
            }
            let cluster = status.cluster();
            let reported = cluster.lost_partitions();
            let facts = || found(ViolationKind::Other, node, snapshot.at_ns);

            let members = cluster.members.keys();
            let hit = members.filter(|member| is_hit(**member) || !snapshot.process(**member).exists);
            let hit = hit.count();
            if !reported.is_empty() && hit < usize::from(cluster.n) {
                findings.add(Invariant::RingConverge, facts(), || {
                    format!("{node} reports lost partitions, although only {hit} nodes have lost data")
                });
            }

            let mut lost = self.lost.iter();
            let Some((Partition(number), key)) = lost.find(|(partition, _)| !reported.contains(partition))
            else {
                continue;
            };
            if self.is_cluster_forgotten && cluster.active().all(&is_hit) {
                findings.skip(Skip::DataLost);
            } else {
                findings.add(Invariant::RingConverge, facts().key(key), || {
                    format!(
                        "{node} does not report partition {number} as lost, although all its homes lost {key}"
                    )
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::{Observers, Simulator};
    use crate::scenario::file::ScenarioFile;

    /// Calls `test` at the end of a run in which the first `wiped` of three nodes lose their disks, with N = 2.
    fn after_wiping(wiped: u32, test: impl FnOnce(&InventoryOracle, &ClusterSnapshot<'_>)) {
        let wipe = |node| format!("{{ wipe_disk = {{ at = '2s', lasts = '100ms', node = {node} }} }}");
        let faults = Vec::from_iter((1..=wiped).map(wipe)).join(", ");
        let text = format!(
            "name = 'test'\nabout = ''\nduration = '3s'\nsettle = '60s'\nfault = [{faults}]
            cluster = {{ nodes = 3, n = 2, partitions = 8, keeps_inventory = true }}
            workload.registers = {{ keys = 16, clients = 1, rate = 10, read = 0.0 }}"
        );
        let scenario = ScenarioFile::parse("test", &text).unwrap();
        let mut simulator = Simulator::new(&scenario, 1, Observers::default());
        simulator.run();
        simulator.inform(|oracle, snapshot| test(&oracle.inventory, snapshot));
    }

    fn holds(oracle: &InventoryOracle, snapshot: &ClusterSnapshot<'_>, wiped: u64) -> bool {
        let mut findings = Findings::default();
        oracle.finish(snapshot, |node| node.0 <= wiped, &mut findings);
        findings.facts.is_empty()
    }

    #[test]
    fn silence_after_a_loss_and_an_alarm_without_one_are_violations() {
        after_wiping(2, |oracle, alarmed| {
            assert!(holds(oracle, alarmed, 2));
            assert!(!holds(oracle, alarmed, 1));

            after_wiping(1, |unharmed, silent| {
                assert!(holds(unharmed, silent, 1));
                assert!(!holds(oracle, silent, 2));
            });
        });
    }
}
