//! Decides when the writes that a lost copy has exempted from the overlap check are checked again.
//!
//! A home that rebuilt a record or recovered a partition has asked all other homes. If two homes acknowledged
//! a write and only one home has lost its copy, the write survived, so the fetched state must include it.

use std::sync::{Arc, LazyLock};

use cartwheel_check::{Exemption, Skip, ViolationKind};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Partition;
use cartwheel_core::version::Siblings;

use super::{AckedWrites, OverlapOracle};
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::facts::Scene;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;
use crate::workload::WriteSet;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl OverlapOracle {
    pub(super) fn check_recovered_partition(
        &mut self,
        scene: &mut Scene<'_>,
        node: NodeId,
        partition: Partition,
    ) {
        let Scene {
            snapshot, evidence, ..
        } = *scene;
        let Some(ring) = snapshot.ring(node) else { return };
        let process = snapshot.process(node);
        let is_fetched = |key: &&Key| {
            ring.partition(key.token()) == partition
                && !process.disk.is_damaged(key)
                && !evidence.losses.is_lost_since(process.started_ns + 1, node, key)
        };

        for key in evidence.acked.iter().map(|(key, _)| key).filter(is_fetched) {
            self.check_fetched(scene, node, key, process.disk.durable(key));
        }
    }

    pub(super) fn check_rebuilt_record(
        &mut self,
        scene: &mut Scene<'_>,
        node: NodeId,
        key: &Key,
        state: &Siblings,
    ) {
        // A second loss exempts writes that are newer than the other homes' replies.
        if self
            .acked
            .get(key)
            .is_some_and(|acked| acked.losses.get(&node) == Some(&1))
        {
            self.check_fetched(scene, node, key, state);
        }
    }

    /// Checks the `state` that `node` has fetched after losing its copy. Once all such homes have fetched
    /// theirs, the writes that survived are no longer exempt.
    fn check_fetched(&mut self, scene: &mut Scene<'_>, node: NodeId, key: &Key, state: &Siblings) {
        let Scene {
            snapshot, evidence, ..
        } = *scene;
        let Some(ring) = snapshot.ring(node) else { return };
        let Some(acked) = self.acked.get_mut(key) else {
            return;
        };
        let homes = ring.read_homes(ring.partition(key.token()), acked.n);
        let has_open_loss = acked.losses.get(&node).is_some_and(|count| *count > 0);
        if !homes.contains(&node) || !has_open_loss {
            return;
        }

        let has_rival_rings = self.is_contested || acked.exempt.contains_key(&Exemption::RivalRings);
        if has_rival_rings {
            scene.findings.skip(Skip::ClusterChanged);
            return;
        }

        let surviving = acked.surviving_at_homes(snapshot, key, homes, state);

        let shown = evidence.reaped_tombstones.shown_by(snapshot.truth, key, state);
        let missing = surviving
            .iter()
            .find(|place| acked.precedes_loss(node, **place) && !shown.contains(**place));
        scene.findings.count(Invariant::Overlap, 1);
        if let Some(write) = missing.and_then(|place| snapshot.truth.write_at(acked.example?, *place)) {
            let facts = found(ViolationKind::Other, node, snapshot.at_ns).write(write);
            scene
                .findings
                .add_missing(Invariant::Overlap, key, Missing::Write(write), facts, || {
                    let at = seconds(snapshot.at_ns);
                    format!(
                        "{node} had fetched its lost copy of {key} at {at}, but lacks {write}, which \
                         another home has"
                    )
                });
        }

        // An in-flight get may already have asked the node.
        let has_running_get = self.gets.any(|get| get.key == *key);
        let acked = Arc::make_mut(acked);
        // The entry stays, so that `surviving` still counts the node among those that have lost a copy.
        acked.losses.insert(node, 0);
        if !has_running_get && acked.losses.values().all(|count| *count == 0) {
            acked.end_loss_exemption(&surviving);
        }
    }
}

impl AckedWrites {
    /// Returns the positions of the surviving writes that are in the fetched `state` or durable on a home.
    fn surviving_at_homes(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        key: &Key,
        homes: &[NodeId],
        state: &Siblings,
    ) -> Vec<usize> {
        let mut at_homes = snapshot.truth.known_in(state);
        for home in homes {
            at_homes.join(&snapshot.truth.known_in(snapshot.disk(*home).durable(key)));
        }
        self.surviving()
            .filter(|place| at_homes.contains(*place))
            .collect()
    }

    fn end_loss_exemption(&mut self, places: &[usize]) {
        if let Some(exempt) = self.exempt.get_mut(&Exemption::CopyLost) {
            for &place in places {
                exempt.remove(place);
            }
        }
    }

    pub(super) fn on_copy_lost(&mut self, node: NodeId) {
        self.exempt_all(Exemption::CopyLost);
        *self.losses.entry(node).or_default() += 1;
        self.before_loss
            .insert(node, self.exempt[&Exemption::CopyLost].clone());
    }

    fn precedes_loss(&self, node: NodeId, place: usize) -> bool {
        self.before_loss
            .get(&node)
            .is_some_and(|writes| writes.contains(place))
    }

    /// Returns the writes that are exempt because of lost copies, although a home that lost nothing
    /// acknowledged them.
    fn surviving(&self) -> impl Iterator<Item = usize> {
        static NONE: LazyLock<WriteSet> = LazyLock::new(WriteSet::default);

        let exempt = self.exempt.get(&Exemption::CopyLost).unwrap_or(&NONE);
        // A write is certain to survive only if more homes acknowledged it than have lost their copy.
        let acknowledged = self.by_homes.iter().skip(self.losses.len() + 1);
        acknowledged
            .flat_map(|writes| writes.without(&NONE))
            .filter(|place| exempt.contains(*place))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_home_must_fetch_the_writes_from_before_its_own_loss() {
        let mut acked = AckedWrites {
            by_homes: vec![Default::default(); 6],
            ..AckedWrites::default()
        };
        acked.by_homes[4].insert(0);
        acked.on_copy_lost(NodeId(1));
        acked.by_homes[4].insert(1);
        acked.on_copy_lost(NodeId(2));
        let required = |node| {
            Vec::from_iter(
                acked
                    .surviving()
                    .filter(|place| acked.precedes_loss(node, *place)),
            )
        };
        assert_eq!(required(NodeId(1)), [0]);
        assert_eq!(required(NodeId(2)), [0, 1]);
    }
}
