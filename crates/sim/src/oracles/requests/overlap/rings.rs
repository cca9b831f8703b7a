//! The check of the rings themselves, which needs no request: under any two ring versions that are in use
//! together, a get must ask a complete set of the homes that a put must reach.

use std::collections::BTreeSet;

use cartwheel_check::{Exemption, Violation, ViolationKind};
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{Partition, Ring, RingVersion};

use super::OverlapOracle;
use crate::oracles::Findings;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl OverlapOracle {
    /// Compares all ring versions that are in use with each other.
    pub fn on_ring_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, findings: &mut Findings) {
        let Some(ring) = snapshot.ring(node) else { return };
        self.add_ring(ring);
        let adopted = self.adopted.entry(node).or_default();
        *adopted = ring.version().max(*adopted);
        self.note_forgotten_rings(snapshot);

        let (readers, writers) = rings_in_use(snapshot);
        for reader in &readers {
            for writer in writers.iter().filter(|writer| *writer != reader) {
                self.compare(snapshot, *reader, *writer, findings);
            }
        }
    }

    /// Notes a rival if a node on a restored disk serves with an earlier ring than it has had.
    pub(super) fn note_forgotten_rings(&mut self, snapshot: &ClusterSnapshot<'_>) {
        self.is_contested |= self.forgotten.iter().any(|(node, forgotten)| {
            let status = snapshot.status(*node);
            status.is_some_and(|status| status.serves() && status.oldest_ring() < *forgotten)
        });
    }

    fn add_ring(&mut self, ring: &Ring) {
        let version = ring.version();
        let has_rival = self
            .rings
            .keys()
            .any(|known| known.epoch == version.epoch && *known != version);
        self.is_contested |= has_rival && !self.rings.contains_key(&version);
        self.rings.insert(version, ring.clone());
    }

    /// Compares the homes that gets ask under `reader` with those that puts must reach under `writer`.
    fn compare(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        reader: RingVersion,
        writer: RingVersion,
        findings: &mut Findings,
    ) {
        if !self.compared.insert((reader, writer)) {
            return;
        }
        let Some(read) = self.rings.get(&reader) else {
            return;
        };
        let Some(written) = self.rings.get(&writer) else {
            return;
        };
        findings.count(Invariant::Overlap, 1);

        // A bucket may have fewer than N homes, and each count gives different sets, so check all of them.
        let Some(partition) = (1..=snapshot.n).find_map(|n| find_gap(read, written, n)) else {
            return;
        };

        if self.is_contested {
            findings.exempt(Exemption::RivalRings);
            return;
        }
        let facts = Violation::of(ViolationKind::Other).at_ns(snapshot.at_ns);
        findings.add(Invariant::Overlap, facts, || {
            let at = seconds(snapshot.at_ns);
            let partition = partition.0;
            format!(
                "at {at} gets still use {reader} and puts {writer}, whose quorums for partition {partition} \
                 need not overlap"
            )
        });
    }
}

/// Returns the ring versions that serving nodes use for new gets, and those they use for puts, including
/// in-flight ones. In-flight gets do not matter, because a get need not return a put that started after it.
fn rings_in_use(snapshot: &ClusterSnapshot<'_>) -> (BTreeSet<RingVersion>, BTreeSet<RingVersion>) {
    let all: Vec<_> = snapshot.statuses().filter(|status| status.serves()).collect();
    let newest = all
        .iter()
        .map(|status| status.cluster())
        .max_by_key(|cluster| cluster.ring.version());
    let is_gone = |node| {
        newest
            .and_then(|newest| newest.status(node))
            .is_some_and(|status| status.is_gone())
    };

    let mut readers = BTreeSet::new();
    let mut writers = BTreeSet::new();
    for status in all.iter().filter(|status| !is_gone(status.node())) {
        let current = status.cluster().ring.version();
        readers.insert(current);
        writers.extend([current, status.oldest_ring()]);
    }
    (readers, writers)
}

/// Finds a partition in which a get under `reader` can miss a put under `writer`.
pub(super) fn find_gap(reader: &Ring, writer: &Ring, n: u8) -> Option<Partition> {
    (0..reader.partitions()).map(Partition).find(|partition| {
        let read = reader.read_homes(*partition, n);
        !writer
            .write_home_sets(*partition, n)
            .any(|set| set.iter().all(|home| read.contains(home)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::evidence::Evidence;
    use crate::oracles::facts::Subscriber;
    use crate::oracles::test_history::{TestHistory, found_after};

    #[test]
    fn only_a_restored_disk_excuses_an_earlier_ring() {
        let node = NodeId(1);
        let version = Ring::new(&[node], 8, 1).unwrap().version();
        let mut oracle = OverlapOracle::default();
        oracle.adopted.insert(node, version);

        let history = TestHistory::new(1);
        let snapshot = history.snapshot(0);
        let evidence = Evidence::default();
        found_after(Invariant::Overlap, &snapshot, &evidence, |scene| {
            oracle.disk_restored(scene, node);
        });
        assert_eq!(oracle.forgotten.get(&node), Some(&version));
        found_after(Invariant::Overlap, &snapshot, &evidence, |scene| {
            oracle.disk_lost(scene, node);
        });
        assert_eq!(oracle.forgotten.get(&node), None);
    }
}
