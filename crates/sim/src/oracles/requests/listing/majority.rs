//! What a majority of each key's homes has held since a listing began.

use std::collections::BTreeSet;

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Policy, Siblings};

use super::{DurableKeys, deletes, policy_of};
use crate::oracles::Findings;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub(super) struct Majority {
    /// The keys of which a majority has a value that no disk knows to be deleted.
    pub present: BTreeSet<Key>,
    /// The keys of which a majority has a tombstone that replaces the values on all disks.
    pub deleted: BTreeSet<Key>,
}

impl Majority {
    /// Classifies `keys` for a listing at `coordinator`.
    pub fn of(
        snapshot: &ClusterSnapshot<'_>,
        coordinator: NodeId,
        keys: &BTreeSet<Key>,
        durable: &DurableKeys<'_>,
        findings: &Findings,
    ) -> Self {
        let mut majority = Self::default();
        for key in keys {
            let policy = policy_of(key, findings);
            let mut copies: Vec<&Siblings> = snapshot.copies(key).map(|(_, copy)| copy).collect();
            copies.retain(|copy| !copy.is_empty());
            copies.dedup();

            let has_value = |home: NodeId| {
                let held = snapshot.disk(home).read(key);
                durable.contains(home, key) && !copies.iter().any(|other| deletes(other, held, policy))
            };
            let has_delete = |home: NodeId| {
                let held = snapshot.disk(home).readable_copy(key);
                let mut values = copies.iter().filter(|copy| copy.is_found());
                held.is_some_and(|held| values.all(|value| deletes(held, value, Policy::KeepSiblings)))
            };

            // The coordinator may switch to another ring during the listing.
            let n = snapshot.replicas(coordinator, key);
            let holds = |test: &dyn Fn(NodeId) -> bool| {
                let mut sets = snapshot.home_sets(key, n);
                sets.all(|homes| 2 * homes.iter().filter(|home| test(**home)).count() > homes.len())
            };
            if holds(&has_value) {
                majority.present.insert(key.clone());
            } else if holds(&has_delete) {
                majority.deleted.insert(key.clone());
            }
        }
        majority
    }

    /// Forgets the keys whose state on `node` a crash or a fault may have taken.
    pub fn on_disk_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        let disk = snapshot.disk(node);
        let is_home = |key: &Key| snapshot.homes(key).contains(&node);
        self.present
            .retain(|key| !is_home(key) || disk.read(key).is_found());
        self.deleted
            .retain(|key| !is_home(key) && !disk.read(key).is_found());
    }
}
