//! The contents of a simulated disk, without timing. A crash loses unsynced updates, and faults can wipe or
//! damage the disk.
//!
//! Updates are applied in ticket order, by the core's own `Update::apply`. A sync makes durable everything
//! that was applied before it started. Later updates wait for the next sync, as in the committer of a real
//! node. After a crash, the disk contains whatever the production journal recovers from its [`Log`].

mod batches;
#[cfg(test)]
mod contract;
mod damage;
mod deltas;
pub(crate) mod device;
pub(crate) mod errors;
mod log;
mod requests;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use cartwheel_core::anti_entropy::MerkleTree;
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::Cluster;
use cartwheel_core::replica::HintTotal;
use cartwheel_core::ring::Partition;
use cartwheel_core::storage::{StorageError, Ticket};
use cartwheel_core::version::Siblings;
use cartwheel_core::{Boot, Key, Record};
use cartwheel_journal::FileError;
use cartwheel_journal::simulated_disk::Directory;

use self::damage::{Gaps, Removals, is_removal};
use self::deltas::{drop_deltas_without_base, has_delta_encoding};
use self::log::{Log, LoggedUpdate};
pub use self::requests::Limits;
use crate::scenario::DiskSpec;
use crate::streams::Draws;

/// The empty record that stands in for a missing key.
static MISSING: LazyLock<Record> = LazyLock::new(Record::default);

/// The store of one node: its records, their indexes, and its journal.
#[derive(Clone, Debug)]
pub struct Disk {
    /// A new or wiped disk gets a new store ID.
    pub store: StoreId,
    pub boots: u64,
    records: BTreeMap<Key, Record>,
    /// A Merkle tree for each partition that has, or had, records.
    trees: BTreeMap<Partition, Tree>,
    /// Whether all trees are known to be correct, which makes checking an idle disk free.
    has_verified_trees: Cell<bool>,
    partitions: u32,
    /// The keys that have only tombstones and no hints.
    pub tombstones: BTreeSet<Key>,
    /// For each home, the keys that have a hint for it.
    pub hint_index: BTreeMap<NodeId, BTreeSet<Key>>,
    /// The first boot since which every stop has been clean.
    pub continuous_since: u64,
    /// Whether the last stop was clean, with all updates synced. Reset by the next start.
    pub stopped_cleanly: bool,
    /// The keys whose records fail their checksums, so that their contents are unknown.
    damaged: BTreeSet<Key>,
    pub log: Log,
    /// Whether the process was killed and has not restarted. A power cut can then still lose its unsynced
    /// writes.
    pub is_in_page_cache: bool,
    /// Whether the next start will detect a loss of durable data, and must give the store a new ID.
    pub has_lost_data: bool,
    pub gaps: Option<Gaps>,
    removals: Removals,
    /// Whether no fault so far could have made the disk lose synced data.
    pub is_sound: bool,
    /// Whether the disk has confirmed a sync that it did not perform, or may do so.
    pub has_lied: bool,
    /// Whether this is a stale copy that a fault swapped in, and that the node has not reported yet.
    pub is_unnoticed_copy: bool,
    /// When a fault last put this disk in the place of its original.
    pub restored_ns: Option<u64>,
    pub limits: Limits,
    /// The last saved cluster state. It is a small separate file, written and synced atomically.
    pub cluster: Option<Arc<Cluster>>,
}

#[derive(Clone, Debug, Default)]
struct Tree {
    hashes: MerkleTree,
    /// Whether [`Disk::wrong_trees`] has verified the hashes against the records since the partition last
    /// changed.
    is_verified: Cell<bool>,
}

/// The updates that a disk lost when its node stopped.
#[derive(Debug, Default)]
pub struct Loss {
    pub updates: usize,
    /// The keys whose lost updates had been reported as synced, excluding those with a later update that
    /// survived.
    pub synced: BTreeSet<Key>,
    /// The states that had been reported as synced, and are gone.
    pub states: Vec<(Key, Siblings)>,
    /// Whether only part of the last batch was in the journal.
    pub is_torn: bool,
    /// Whether the journal reported that synced batches are missing.
    pub has_damaged_journal: bool,
    /// Whether the journal returned what was written and reported what was damaged. Not checked if the disk
    /// has lied.
    pub replay: Option<Result<(), String>>,
}

impl Disk {
    pub fn new(store: StoreId, partitions: u32) -> Self {
        Self {
            store,
            boots: 0,
            continuous_since: 0,
            stopped_cleanly: false,
            records: BTreeMap::new(),
            trees: BTreeMap::new(),
            has_verified_trees: Cell::new(false),
            partitions,
            tombstones: BTreeSet::new(),
            hint_index: BTreeMap::new(),
            damaged: BTreeSet::new(),
            log: Log::new(0),
            is_in_page_cache: false,
            has_lost_data: false,
            gaps: None,
            removals: Removals::default(),
            is_sound: true,
            has_lied: false,
            is_unnoticed_copy: false,
            restored_ns: None,
            limits: Limits::of(&DiskSpec::default(), cartwheel_core::Limits::DEFAULT),
            cluster: None,
        }
    }

    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// Opens the store for a new process, and returns what its core starts with.
    pub fn next_boot(&mut self, seed: [u8; 32]) -> Boot {
        // If this fails, so does the node's first write.
        drop(self.log.begin());
        self.is_in_page_cache = false;

        self.boots += 1;
        let number = self.boots;
        // After a power cut, the actors of earlier boots must not issue any more dots.
        if !self.stopped_cleanly {
            self.continuous_since = number;
        }
        self.stopped_cleanly = false;

        Boot {
            store: self.store,
            number,
            continuous_since: self.continuous_since,
            hint_totals: self.hint_totals(),
            cluster: self.cluster.clone(),
            seed,
        }
    }

    pub fn record(&self, key: &Key) -> Option<&Record> {
        self.records.get(key)
    }

    /// Returns the siblings of `key`, which are empty if the record is damaged.
    pub fn read(&self, key: &Key) -> &Siblings {
        &self.records.get(key).unwrap_or(&MISSING).siblings
    }

    /// Returns the siblings of `key` that the disk considers durable: the least that would survive a crash
    /// now.
    pub fn durable(&self, key: &Key) -> &Siblings {
        match self.log.unsynced().find(|update| update.key == *key) {
            Some(entry) => &entry.before.as_ref().unwrap_or(&MISSING).siblings,
            None => self.read(key),
        }
    }

    /// Returns the keys that have a value, in order, each with whether it would still have one after a crash
    /// now.
    pub fn found_keys(&self) -> impl Iterator<Item = (&Key, bool)> {
        let found = self
            .records
            .iter()
            .filter(|(_, record)| record.siblings.is_found());
        found.map(|(key, _)| {
            let is_synced = self.unsynced_keys().all(|other| other != key);
            (key, is_synced || self.durable(key).is_found())
        })
    }

    pub fn unsynced_keys(&self) -> impl Iterator<Item = &Key> {
        self.log.unsynced().map(|update| &update.key)
    }

    /// Returns the partitions whose trees do not match their records.
    pub fn wrong_trees(&self) -> Vec<Partition> {
        if self.has_verified_trees.get() {
            return Vec::new();
        }

        // Records and trees are both ordered by partition, so one pass over each is enough.
        let mut wrong = Vec::new();
        let mut records = self.records.iter().peekable();
        let partition_of = |key: &Key| key.token().partition(self.partitions);
        for (partition, tree) in &self.trees {
            // These records are in partitions that have no tree at all.
            while let Some((key, _)) = records.next_if(|(key, _)| partition_of(key) < *partition) {
                wrong.push(partition_of(key));
            }

            let mut built = MerkleTree::default();
            while let Some((key, record)) = records.next_if(|(key, _)| partition_of(key) == *partition) {
                if !tree.is_verified.get() {
                    built.replace(key, &MISSING.siblings, &record.siblings, self.partitions);
                }
            }
            if tree.is_verified.get() || built == tree.hashes {
                tree.is_verified.set(true);
            } else {
                wrong.push(*partition);
            }
        }
        wrong.extend(records.map(|(key, _)| partition_of(key)));
        wrong.dedup();

        self.has_verified_trees.set(wrong.is_empty());
        wrong
    }

    /// Removes a stored key from its Merkle tree, to test that `TreeTruth` detects the mismatch.
    #[cfg(test)]
    pub fn forget_in_trees(&mut self, key: &Key) {
        self.has_verified_trees.set(false);
        let held = self.read(key).clone();
        if let Some(tree) = self.trees.get_mut(&key.token().partition(self.partitions)) {
            tree.is_verified.set(false);
            tree.hashes
                .replace(key, &held, &Siblings::default(), self.partitions);
        }
    }

    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.records.keys()
    }

    /// Returns the states that the disk holds, and the earlier ones that a loss in its journal would bring
    /// back.
    pub fn states(&self) -> impl Iterator<Item = (&Key, &Siblings)> {
        let earlier = self
            .log
            .recent()
            .filter_map(|update| Some((&update.key, update.before.as_ref()?)));
        self.records
            .iter()
            .chain(earlier)
            .map(|(key, record)| (key, &record.siblings))
    }

    pub fn hints(&self) -> usize {
        self.hint_index.values().map(BTreeSet::len).sum()
    }

    pub fn hint_totals(&self) -> Vec<(NodeId, HintTotal)> {
        let total = |keys: &BTreeSet<Key>| HintTotal {
            keys: keys.len() as u64,
            bytes: keys.iter().map(|key| self.read(key).value_bytes()).sum(),
        };
        let hinted = self.hint_index.iter().filter(|(_, keys)| !keys.is_empty());
        hinted.map(|(home, keys)| (*home, total(keys))).collect()
    }

    /// Stores a record as if it had long been in the tables, where no crash can undo it.
    pub fn preload(&mut self, key: &Key, record: Option<&Record>) {
        self.replace_record(key, record);
    }

    /// Returns the number of commits that the store reports to a node that starts.
    ///
    /// No real disk has records without a commit. If a node has lost its cluster state, it would take a disk
    /// with only preloaded records for empty.
    pub fn commits_at_start(&self) -> u64 {
        let has_remains = self.boots > 1 && self.cluster.is_none() && self.keys().next().is_some();
        self.log.written().max(u64::from(has_remains))
    }

    /// Replaces the record of `key`, and logs the update so that a crash can undo it.
    fn store(&mut self, ticket: Ticket, key: &Key, after: Option<Record>) {
        let before = self.replace_record(key, after.as_ref());
        let was_damaged = self.damaged.remove(key);
        if is_removal(before.as_ref(), after.as_ref()) {
            self.removals.last.insert(key.clone(), self.log.next_number());
        }

        let is_delta = match (&before, &after) {
            (Some(before), Some(after)) => has_delta_encoding(before, after),
            _ => false,
        };
        self.log.add(LoggedUpdate {
            number: 0,
            ticket,
            key: key.clone(),
            before,
            after,
            was_damaged,
            is_delta,
        });
    }

    /// Writes the new updates to the journal, and returns whether they need a sync.
    pub fn write_batch(&mut self) -> Result<bool, FileError> {
        self.log.write(self.limits.update_bytes)
    }

    /// Sets whether the disk confirms syncs without performing them.
    pub fn set_lying(&mut self, is_lying: bool) {
        if is_lying {
            self.is_sound = false;
            self.has_lied = true;
        }
        self.log.set_lying(is_lying);
    }

    /// Cuts the power: only some of the unsynced data survives.
    pub fn crash(&mut self, draws: &mut Draws) -> Loss {
        self.recover(self.log.after_power_cut(draws))
    }

    /// Recovers from the `directory` that a power cut left behind.
    fn recover(&mut self, directory: Directory) -> Loss {
        self.is_in_page_cache = false;
        let loss = self.reopen(directory, u64::MAX);
        drop(self.log.begin());
        loss
    }

    /// Kills the process. Everything written survives, but a later power cut can still lose the unsynced
    /// part.
    pub fn kill(&mut self) -> Loss {
        self.is_in_page_cache = true;
        // A flush can finish before the next batch is synced.
        self.log.finish_flush();
        self.reopen(self.log.directory(), self.log.synced())
    }

    /// Stops the node cleanly, with all updates synced. If the disk fails or is full, the stop does not count
    /// as clean.
    pub fn stop(&mut self) -> Loss {
        let synced = self.sync_all();
        let is_synced = synced.is_ok() && self.log.written() == self.log.known_synced();

        let loss = self.restart();
        self.stopped_cleanly = is_synced && loss.updates == 0;
        loss
    }

    /// Syncs the batch in flight, and then writes and syncs the updates that were waiting for it.
    fn sync_all(&mut self) -> Result<(), FileError> {
        self.log.sync(false)?;
        self.log.write(self.limits.update_bytes)?;
        self.log.sync(false)?;
        Ok(())
    }

    fn restart(&mut self) -> Loss {
        let loss = self.reopen(self.log.directory(), self.log.synced());
        drop(self.log.begin());
        loss
    }

    /// Opens the journal in `directory`, as the next start will, and undoes the updates that it does not
    /// contain.
    fn reopen(&mut self, directory: Directory, synced_max: u64) -> Loss {
        let synced = self.log.synced();
        let (recent, mut contents) = self.log.open(directory, synced_max);
        let has_lost_base = drop_deltas_without_base(&recent, &mut contents.updates);

        // The store cannot tell which keys the lost updates had, so the gap covers all tokens.
        let secured = self.removals.secured;
        let is_behind_removal_log = self.log.written() < secured && !self.has_lied;
        if contents.damage.is_loss() || has_lost_base || is_behind_removal_log {
            self.note_gap(0..=u64::MAX, false);
        }
        self.removals.secured = secured.min(self.log.written());

        let mut loss = Loss {
            is_torn: contents.damage.torn.is_some(),
            has_damaged_journal: contents.damage.is_loss(),
            replay: if self.has_lied {
                None
            } else {
                Some(contents.replay)
            },
            ..Loss::default()
        };

        // Undo all updates from the first missing one on, then reapply those that are in the journal.
        let is_in_journal = |update: &LoggedUpdate| contents.updates.contains(&update.number);
        let first_missing = recent
            .iter()
            .position(|update| !is_in_journal(update))
            .unwrap_or(recent.len());
        for update in recent.range(first_missing..).rev() {
            self.undo(update);
        }
        for update in recent.range(first_missing..) {
            if is_in_journal(update) {
                self.redo(update);
                loss.synced.remove(&update.key);
            } else {
                self.note_lost_removal(update, secured);
                loss.updates += 1;
                if update.number <= synced {
                    loss.synced.insert(update.key.clone());
                    if let Some(record) = &update.after {
                        loss.states.push((update.key.clone(), record.siblings.clone()));
                    }
                }
            }
        }

        for update in recent.into_iter().filter(is_in_journal) {
            self.log.keep(update);
        }
        loss
    }

    fn redo(&mut self, update: &LoggedUpdate) {
        self.replace_record(&update.key, update.after.as_ref());
        self.damaged.remove(&update.key);
        self.removals.uncovered.remove(&update.key);
    }

    /// Notes that losing `update` has exposed an older version of its key, if the next start can find that
    /// out and remove it. It can if the update is in the log of removals, which is synced up to update number
    /// `secured`.
    fn note_lost_removal(&mut self, update: &LoggedUpdate, secured: u64) {
        if self.has_lost_data
            && update.number <= secured
            && is_removal(update.before.as_ref(), update.after.as_ref())
        {
            self.removals.uncovered.insert(update.key.clone());
        }
    }

    /// Copies the disk without its unsynced updates.
    pub fn snapshot(&self) -> Self {
        let mut copy = Self {
            records: self.records.clone(),
            trees: self.trees.clone(),
            has_verified_trees: self.has_verified_trees.clone(),
            tombstones: self.tombstones.clone(),
            hint_index: self.hint_index.clone(),
            damaged: self.damaged.clone(),
            log: Log::new(self.log.synced()),
            cluster: self.cluster.clone(),
            gaps: self.gaps.clone(),
            // The copy has no journal, and no earlier versions that damage could expose.
            removals: Removals {
                uncovered: self.removals.uncovered.clone(),
                ..Removals::default()
            },
            ..*self
        };

        for update in self.log.unsynced().rev() {
            copy.undo(update);
        }
        copy
    }

    fn undo(&mut self, update: &LoggedUpdate) {
        self.replace_record(&update.key, update.before.as_ref());
        if update.was_damaged {
            self.damaged.insert(update.key.clone());
        }
    }

    /// Deletes the record of `key` without informing the node. Returns whether there was one.
    pub fn wipe_key(&mut self, key: &Key) -> bool {
        let was_stored = self.records.contains_key(key);
        self.replace_record(key, None);
        self.log.forget(key);
        self.removals.last.insert(key.clone(), self.log.next_number());
        was_stored
    }

    /// Makes the record of `key` fail its checksum. Returns whether there was one.
    pub fn damage_key(&mut self, key: &Key) -> bool {
        let was_stored = self.wipe_key(key);
        if was_stored {
            self.damaged.insert(key.clone());
        }
        was_stored
    }

    /// Reads the siblings of `key` on behalf of the node. Fails if the record is damaged.
    pub fn load(&self, key: &Key) -> Result<Siblings, StorageError> {
        if self.is_damaged(key) {
            Err(StorageError::Corrupt)
        } else {
            Ok(self.read(key).clone())
        }
    }

    pub fn has_damaged_records(&self) -> bool {
        !self.damaged.is_empty()
    }

    pub fn is_damaged(&self, key: &Key) -> bool {
        self.damaged.contains(key)
    }

    /// Replaces a record, updates the Merkle tree and the indexes, and returns the old record.
    fn replace_record(&mut self, key: &Key, record: Option<&Record>) -> Option<Record> {
        self.has_verified_trees.set(false);
        let before = match record {
            Some(record) => match self.records.get_mut(key) {
                Some(stored) => Some(std::mem::replace(stored, record.clone())),
                None => self.records.insert(key.clone(), record.clone()),
            },
            None => self.records.remove(key),
        };

        let was_reapable = before.as_ref().is_some_and(Record::is_reapable);
        let is_reapable = record.is_some_and(Record::is_reapable);
        if is_reapable && !was_reapable {
            self.tombstones.insert(key.clone());
        } else if was_reapable && !is_reapable {
            self.tombstones.remove(key);
        }

        let old = before.as_ref().unwrap_or(&MISSING);
        let new = record.unwrap_or(&MISSING);
        self.update_tree(key, old, new);
        self.update_hint_index(key, old, new);
        before
    }

    fn update_tree(&mut self, key: &Key, old: &Record, new: &Record) {
        let tree = self
            .trees
            .entry(key.token().partition(self.partitions))
            .or_default();
        tree.is_verified.set(false);
        if !old.siblings.is_same_set(&new.siblings) {
            tree.hashes
                .replace(key, &old.siblings, &new.siblings, self.partitions);
        }
    }

    fn update_hint_index(&mut self, key: &Key, old: &Record, new: &Record) {
        for home in old.hints.iter().filter(|home| !new.hints.contains(home)) {
            if let Some(keys) = self.hint_index.get_mut(home) {
                keys.remove(key);
            }
        }
        for home in &new.hints {
            self.hint_index.entry(*home).or_default().insert(key.clone());
        }
    }
}

/// The name of the index that [`indexer`] fills.
pub(crate) const INDEX: &[u8] = b"write";

/// Indexes a value by the ID of its write, so that runs also exercise the indexes.
pub(crate) fn indexer(value: &Bytes) -> Vec<(Bytes, Bytes)> {
    let Some(id) = value.first_chunk::<8>() else {
        return Vec::new();
    };
    vec![(Bytes::from_static(INDEX), Bytes::copy_from_slice(id))]
}
