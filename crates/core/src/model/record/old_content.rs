//! Keeps an update on a stale disk from bringing a deleted data type back.
//!
//! A node [rescues](crate::machines::rescue) the versions that it has accepted on a stale disk, and drops the older
//! ones. But the new version of a data type includes the old content. So while a node is in doubt, a record
//! remembers what it had before. If the complete homes no longer know that, it was deleted and reaped, and the
//! rescue deletes it again.
//!
//! | event | n1, on a snapshot | the other homes |
//! |---|---|---|
//! | The set is deleted, and reaped. | `tea` by A | nothing |
//! | A client adds `milk` at n1. | `tea` by A, `milk` by B, and the old content A | nothing |
//! | n1 rescues the key. | the same, and a tombstone that covers A | the same, which reads as `milk` |
//!
//! Several stale nodes may hold the version, each with other old content. After the first rescue, the homes know all
//! its actors. So the tombstone also has a *witness* for each actor that they had not known.

use alloc::sync::Arc;

use super::Record;
use crate::model::datatype::RemovedCounts;
use crate::model::id::{RequestId, StoreId};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Dot, Expiry, Policy, Siblings, Value, Version, VersionVector};

/// The data types that a record had before its node began to serve on a disk that may be stale.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OldContent {
    /// The boot in which that doubt began.
    pub first_boot: u64,
    /// The dots of their versions, causal histories and clocks.
    pub dots: VersionVector,
    /// The latest timestamp of their versions.
    pub written_at: WallTime,
}

/// What a rescue has learned about a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RescuedKey {
    /// All that the complete homes know of the key.
    pub(crate) known: VersionVector,
    /// They have received every write from a disk with a lower fence.
    pub(crate) replicated_fence: u64,
    pub(crate) disk_fence: u64,
    /// The first boot that may have run on the stale disk.
    pub(crate) first_boot: u64,
    /// Versions with this or a later timestamp may have been accepted on the stale disk.
    pub(crate) written_since: Option<WallTime>,
    /// The actor for the tombstone.
    pub(crate) new_actor: Actor,
}

impl RescuedKey {
    fn is_known(&self, actor: Actor) -> bool {
        self.known.contains_version_of(Dot { actor, counter: 1 })
    }

    /// Returns whether the homes have lacked `actor` after they had received all that the stale disk has.
    fn was_reaped(&self, actor: Actor) -> bool {
        !self.is_known(actor) || self.known.counter(witness(actor)) > self.disk_fence
    }

    fn is_from_before_the_copy(&self, old: &OldContent) -> bool {
        old.first_boot <= self.first_boot && self.written_since.is_none_or(|since| old.written_at < since)
    }
}

/// Returns an actor that issues no dots. Its counter in a causal history is the replicated fence at which the homes
/// lacked `actor`.
fn witness(actor: Actor) -> Actor {
    Actor {
        store: StoreId(!actor.store.0),
        ..actor
    }
}

fn data_types(state: &Siblings) -> Siblings {
    let versions = state.versions().iter().filter(|version| version.is_data_type());
    Siblings::from_versions(versions.cloned().collect())
}

impl Record {
    /// Call this after a write to the versions `before`. `doubt` is the boot since which the node has been in doubt.
    pub(super) fn remember_old_content(&mut self, before: Option<&Siblings>, doubt: Option<u64>) {
        let remembered = self.old_content.as_ref().map(|old| old.first_boot);
        if remembered == doubt || before == Some(&self.siblings) {
            return;
        }

        let has_data_type = self.siblings.versions().iter().any(Version::is_data_type);
        self.old_content = doubt.filter(|_| has_data_type).map(|first_boot| {
            let old = before.map(data_types).unwrap_or_default();
            Arc::new(OldContent {
                first_boot,
                dots: old.context().0.actor_entries().iter().copied().collect(),
                written_at: old.latest_time().unwrap_or_default(),
            })
        });
    }

    /// Adds a tombstone for the old content that the cluster has reaped, unless the record has one.
    pub(super) fn delete_reaped_content(&mut self, key: &RescuedKey) {
        let old = self
            .old_content
            .iter()
            .filter(|old| key.is_from_before_the_copy(old));
        let old = old.flat_map(|old| old.dots.entries().iter().copied());
        let mut past: VersionVector = old.filter(|dot| key.was_reaped(dot.actor)).collect();

        for &dot in data_types(&self.siblings).context().0.actor_entries() {
            if !(key.is_known(dot.actor) || past.contains(dot)) {
                past.insert(Dot {
                    actor: witness(dot.actor),
                    counter: key.replicated_fence,
                });
            }
        }

        let is_added = |version: &Version| version.is_tombstone() && version.past.covers(&past);
        let covers_version = |version: &Version| past.contains(version.dot);
        let versions = self.siblings.versions();
        if past.is_empty() || versions.iter().any(is_added) || versions.iter().all(covers_version) {
            return;
        }

        let dot = Dot {
            actor: key.new_actor,
            counter: 1,
        };
        let tombstone = Version {
            dot,
            past,
            request: RequestId::anonymous(dot.actor.sequence.into()),
            written_at: self.siblings.latest_time().unwrap_or_default(),
            value: Value::Tombstone,
            expiry: Expiry::NEVER,
            removed: RemovedCounts::NONE,
        };
        self.siblings = self.siblings.with(tombstone, Policy::KeepSiblings);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::model::id::NodeId;

    fn actor(node: u64) -> Actor {
        Actor {
            node: NodeId(node),
            store: StoreId(node),
            boot: 1,
            sequence: 0,
        }
    }

    cartwheel_laws::laws! {
        fn a_witness_counts_only_for_disks_that_the_homes_had_replicated(witnessed: u8, disk_fence: u8) -> bool {
            let counter = u64::from(witnessed) + 1;
            let known = vec![Dot { actor: actor(1), counter: 1 }, Dot { actor: witness(actor(1)), counter }];
            let key = RescuedKey {
                known: known.into_iter().collect(),
                replicated_fence: 1000,
                disk_fence: disk_fence.into(),
                first_boot: 2,
                written_since: None,
                new_actor: actor(3),
            };
            key.was_reaped(actor(1)) == (disk_fence <= witnessed) && key.was_reaped(actor(2))
        }
    }
}
