//! Damage to synced data, and a model of the repair that a real store performs at the next start.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cartwheel_core::flaw::Flaw;
use cartwheel_core::id::StoreId;
use cartwheel_core::ring::{Partition, Token};
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::{Key, Record};

use super::log::damage_page;
use super::{Disk, Loss};
use crate::scenario::faults::DiskDamage;
use crate::streams::Draws;

/// A model of the log in which a real store notes each record that it removes or replaces with a tombstone.
#[derive(Clone, Debug, Default)]
pub struct Removals {
    /// For each key, the number of the last update that removed it.
    pub last: BTreeMap<Key, u64>,
    /// The last update whose removals are in the log. Later ones are only in the journal.
    pub secured: u64,
    /// The keys for which damage has exposed a version older than a logged removal.
    pub uncovered: BTreeSet<Key>,
}

/// Gaps in the data, which the store reports at each start until the node has persisted that it must fetch
/// them.
#[derive(Clone, Debug, Default)]
pub struct Gaps {
    pub partitions: BTreeSet<Partition>,
    /// Whether the log of removals may be incomplete, so that the store may hold values of reaped keys.
    may_hold_reaped: bool,
}

impl Gaps {
    pub fn report(&self) -> StorageCompletion {
        let partitions = self.partitions.iter().copied().collect();
        StorageCompletion::Damaged {
            partitions,
            may_hold_reaped: self.may_hold_reaped,
        }
    }
}

/// Returns whether an update belongs in the log of removals: it drops the record, or leaves only tombstones
/// that have just become reapable.
pub fn is_removal(before: Option<&Record>, after: Option<&Record>) -> bool {
    let Some(after) = after else {
        return before.is_some();
    };
    after.is_reapable()
        && !before.is_some_and(|before| before.is_reapable() && before.siblings == after.siblings)
}

impl Disk {
    /// Damages the journal, or a small file.
    pub fn damage(&mut self, damage: DiskDamage, draws: &mut Draws) -> Loss {
        self.is_sound = false;
        if matches!(
            damage,
            DiskDamage::Page | DiskDamage::PageBeforeRecovery | DiskDamage::Segment
        ) {
            self.log.note_damage();
        }

        match damage {
            DiskDamage::Page => damage_page(self.log.files_mut(), draws),
            DiskDamage::PageBeforeRecovery => {
                let mut directory = self.log.after_power_cut(draws);
                damage_page(&mut directory, draws);
                return self.recover(directory);
            }
            DiskDamage::Segment => {
                self.log.lose_segment(draws);
                self.removals.secured = 0;
                self.note_gap(0..=u64::MAX, true);
            }
            DiskDamage::BootFile => {
                self.boots = 0;
                self.note_gap(0..=u64::MAX, false);
            }
            DiskDamage::ClusterFile => self.cluster = None,
            DiskDamage::Block | DiskDamage::Table => {
                unreachable!("`damage_tables` damages blocks and tables")
            }
        }
        self.restart()
    }

    /// Destroys the latest versions of the keys within `tokens`, exposing older tables that hold the contents
    /// of an `earlier` copy of this store.
    pub fn damage_tables(&mut self, tokens: RangeInclusive<u64>, earlier: Option<&Self>) -> Loss {
        self.is_sound = false;
        let mut loss = self.restart();

        let keys = self.keys().chain(earlier.into_iter().flat_map(Self::keys));
        let keys: BTreeSet<Key> = keys
            .filter(|key| tokens.contains(&key.token().0))
            .cloned()
            .collect();
        for key in keys {
            let older = earlier.and_then(|copy| copy.record(&key));
            if self.record(&key) == older {
                continue;
            }
            loss.states.push((key.clone(), self.read(&key).clone()));
            self.replace_record(&key, older);
            self.log.forget(&key);
            self.damaged.remove(&key);

            // If the key was removed after the copy was made, the version from the copy must not come back,
            // so `repair` has to remove it again. `None` sorts before every update number.
            let last_removal = self.removals.last.get(&key).copied();
            let last_copied_update = earlier.map(|copy| copy.log.synced());
            if last_removal > last_copied_update {
                self.removals.uncovered.insert(key.clone());
            }
            loss.synced.insert(key);
        }

        self.note_gap(tokens, false);
        loss
    }

    /// Records that data within `tokens` is lost, for the next start to report.
    pub(super) fn note_gap(&mut self, tokens: RangeInclusive<u64>, may_hold_reaped: bool) {
        let first = Token(*tokens.start()).partition(self.partitions).0;
        let last = Token(*tokens.end()).partition(self.partitions).0;

        let gaps = self.gaps.get_or_insert_default();
        gaps.partitions.extend((first..=last).map(Partition));
        // A disk that lies about its syncs can silently lose the end of the log.
        gaps.may_hold_reaped |= may_hold_reaped || self.has_lied;
        self.has_lost_data = true;
    }

    /// Gives the store a new ID after data loss, and removes the deleted values that were exposed. Returns
    /// their keys.
    pub fn repair(&mut self, store: StoreId, flaw: Option<Flaw>) -> BTreeSet<Key> {
        self.store = store;
        self.has_lost_data = false;
        self.stopped_cleanly = false;

        let mut uncovered = std::mem::take(&mut self.removals.uncovered);
        uncovered.retain(|key| self.record(key).is_some() && flaw != Some(Flaw::RemovalsForgotten));
        for key in &uncovered {
            self.wipe_key(key);
        }

        if flaw == Some(Flaw::DamageCostsEverything) {
            self.cluster = None;
        }
        uncovered
    }
}
