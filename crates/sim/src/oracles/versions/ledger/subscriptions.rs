//! Follows what the disks and the faults do to the ledger's keys.

use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Ring;
use cartwheel_core::{Event, Key, Output};

use super::LedgerOracle;
use crate::oracles::evidence::destroyed_writes::HitKeys;
use crate::oracles::evidence::pruning::{has_stray_copy, pruned_dots};
use crate::oracles::facts::{Applied, Scene, Subscriber};
use crate::util::index::NodeIndex;

impl Subscriber for LedgerOracle {
    /// All nodes go back to a time that may precede a reaping.
    fn rolled_back(&mut self, _: Scene<'_>) {
        for account in self.0.values_mut() {
            account.reaped = 0;
        }
    }

    fn copies_lost(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        hit: &HitKeys,
    ) {
        self.on_copies_lost(
            snapshot,
            evidence.stale_disks.nodes(),
            |key| hit.contains(key),
            findings,
        );
    }

    fn stale_record_kept(&mut self, scene: Scene<'_>, node: NodeId, key: &Key) {
        self.on_old_data_kept(scene.snapshot, node, |other| other == key, scene.findings);
    }

    fn emitted(&mut self, _: Scene<'_>, _: NodeId, output: &Output) {
        if let Output::Event(Event::Reaped { key }) = output {
            self.on_reaped(key);
        }
    }

    fn updated(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        applied: &Applied<'_>,
    ) {
        let Applied {
            key,
            update,
            before,
            change,
        } = *applied;
        if !self.0.contains_key(key) {
            return;
        }
        if let Some(write) = update.write() {
            let node = NodeIndex::from_id(node);
            let mut pruned = pruned_dots(snapshot, node, key, &write.context.0, before, change);
            pruned.retain(|dot| has_stray_copy(snapshot, node, key, dot.actor));
            self.on_pruned(key, &pruned);
        }
        self.on_update(snapshot, key, update, (before, &change.siblings), findings);
    }

    fn ended(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        _: &Ring,
    ) {
        self.finish(
            snapshot,
            snapshot.processes[0].disk.limits.of_records.request_ids_max,
            findings,
        );
    }
}
