//! Part of `RingConverge`: in the end, every member reports the partitions that have lost all their copies,
//! and none reports a loss unless N nodes have lost data. The health check `data_lost` shows these reports.

use std::collections::BTreeMap;

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{Partition, Ring};

use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::found;
use crate::oracles::versions::dots::NodeStart;
use crate::scenario::invariant::Invariant;

#[derive(Debug, Default)]
pub struct InventoryOracle {
    /// The partitions that lacked a complete copy on all homes at once, each with a key that lost a write then.
    lost: BTreeMap<Partition, Key>,
    /// Whether faults have at some time left no disk that knew the cluster.
    is_cluster_forgotten: bool,
}

impl Subscriber for InventoryOracle {
    fn write_destroyed(
        &mut self,
        Scene {
            snapshot, evidence, ..
        }: Scene<'_>,
        key: &Key,
    ) {
        let partition = snapshot.partition(key);
        let mut homes = snapshot.homes(key).iter();
        if homes
            .all(|&home| !snapshot.process(home).exists || evidence.recoveries.is_refilling(home, partition))
        {
            self.lost.insert(partition, key.clone());
        }
    }

    fn started(
        &mut self,
        Scene {
            snapshot, evidence, ..
        }: Scene<'_>,
        node: NodeId,
        _: NodeStart,
    ) {
        if !evidence.may_lack_data(node) {
            return;
        }
        let existing = snapshot.processes.iter().filter(|process| process.exists);
        let mut saved = existing.filter_map(|process| process.disk.cluster.as_deref());
        self.is_cluster_forgotten |= saved.all(|cluster| cluster.id().is_none());
    }

    /// A backup or snapshot brings its complete copies back.
    fn disk_restored(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId) {
        self.lost.retain(|_, key| !snapshot.homes(key).contains(&node));
    }

    fn ended(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        _: &Ring,
    ) {
        let is_hit = |node| evidence.may_lack_data(node);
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
    use crate::oracles::evidence::Evidence;
    use crate::oracles::test_history::found_after;
    use crate::run::{Observers, Simulator};
    use crate::scenario::file::ScenarioFile;
    use crate::world::cluster_snapshot::ClusterSnapshot;

    /// Calls `test` at the end of a run in which the first `wiped` of three nodes lose their disks, with N = 2.
    fn after_wiping(wiped: u32, test: impl FnOnce(&mut InventoryOracle, &ClusterSnapshot<'_>)) {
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
        simulator.inform(|oracle, snapshot| test(&mut oracle.checks.inventory, snapshot));
    }

    fn holds(oracle: &mut InventoryOracle, snapshot: &ClusterSnapshot<'_>, wiped: u64) -> bool {
        let mut evidence = Evidence::default();
        for node in 1..=wiped {
            evidence.losses.on_disk_lost(0, NodeId(node));
        }
        let ring = snapshot.ring(NodeId(1)).unwrap();
        found_after(Invariant::RingConverge, snapshot, &evidence, |scene| {
            oracle.ended(scene, ring);
        })
        .is_empty()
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
