//! Scans over many records: hints, partitions, tombstones, and the keys in Merkle tree leaves.

use std::iter::Peekable;
use std::ops::Bound;

use cartwheel_core::anti_entropy::{Leaf, TreeHash, TreeNode};
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{Partition, Token};
use cartwheel_core::storage::{HINT_PAGE_BYTES_MAX, Page, RecordSummary, StorageError};
use cartwheel_core::version::{Digest, Siblings};
use cartwheel_core::{Key, Record};
use cartwheel_wire::limits::KEYS_PER_STEP_MAX;
use cartwheel_wire::{decode_key, encode_key};

use super::{Engine, decode_hint, decode_stored, hint_key, partition_range, token_range};
use crate::database::{KeyRange, Keyspace, Writes, end_of_prefix, token_of};
use crate::engine::read_ahead::read_ahead;
use crate::system::yielding::yielding;

/// A page is full once its values reach this size.
const PAGE_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionStats {
    pub records: u64,
    /// Records that contain only tombstones.
    pub tombstones: u64,
    /// Records with hints for other nodes.
    pub hinted: u64,
    pub bytes: u64,
    /// The root of the partition's Merkle tree, or `None` if the tree is incomplete. Two nodes with the same
    /// versions of the same keys have the same root.
    pub root: Option<TreeHash>,
}

impl Engine {
    /// Returns the keys in the given leaves of `partition`, each with the digest of its versions. Fails if
    /// they do not fit in one message.
    pub fn leaf_keys(
        &self,
        partition: Partition,
        leaves: &[Leaf],
    ) -> Result<Vec<(Key, Digest)>, StorageError> {
        let partitions = self.partition_count(partition)?;
        let snapshot = self.db.snapshot();
        let tokens = leaves.iter().map(|leaf| leaf.tokens(partition, partitions));
        let Some((_, end)) = tokens.clone().max() else {
            return Ok(Vec::new());
        };

        let mut keys = Vec::new();
        let mut previous = None;
        for (first, last) in yielding(tokens) {
            // A seek reads a block from every table. A node that fetches a partition requests its non-empty
            // leaves in order, so the previous leaf's scan is usually already at the right record. The scan
            // includes removed records, because looking for the next live one could run far past the leaf.
            let mut records = match continue_scan(previous.take(), first) {
                Some(records) => records,
                None => snapshot
                    .writes(Keyspace::Records, token_range(first, end))
                    .peekable(),
            };

            while let Some(entry) =
                records.next_if(|next| !matches!(next, Ok((key, _)) if token_of(key) > last.0))
            {
                let (disk_key, value) = entry.map_err(|error| self.read_failed(&error))?;
                if let Some(value) = value
                    && let Some((key, record)) = decode_stored(&disk_key, value.into_full())
                    && !record.siblings.is_empty()
                {
                    keys.push((key, record.siblings.digest()));
                }
                if keys.len() > KEYS_PER_STEP_MAX {
                    return Err(StorageError::Failed);
                }
            }
            previous = Some(PausedScan {
                read_until: last,
                records,
            });
        }
        Ok(keys)
    }

    /// Returns the keys after `after` that have a hint for `home`, with their versions, in key order. Stops
    /// at `limit` keys, or once their values reach [`HINT_PAGE_BYTES_MAX`].
    pub fn scan_hints(
        &self,
        home: NodeId,
        after: Option<&Key>,
        limit: u32,
    ) -> Result<Vec<(Key, Siblings)>, StorageError> {
        self.check_not_fenced()?;

        let prefix = home.0.to_be_bytes();
        let from = match after {
            Some(key) => Bound::Excluded(hint_key(home, &encode_key(key))),
            None => Bound::Included(prefix.to_vec()),
        };
        // The index and the records come from one snapshot, so that each hint has its record.
        let (snapshot, entries) = self.db.sweep(Keyspace::Hints, (from, end_of_prefix(&prefix)));
        let entries = read_ahead(self, entries, |entry| {
            let (hint, _) = entry.as_ref().ok()?;
            decode_key(hint.strip_prefix(&prefix)?).ok()
        });

        let mut hints = Vec::new();
        let mut bytes = 0;
        for entry in yielding(entries) {
            let (hint, _) = entry.map_err(|error| self.read_failed(&error))?;
            if hints.len() >= limit as usize || bytes >= HINT_PAGE_BYTES_MAX {
                break;
            }
            let Some(disk_key) = hint.strip_prefix(&prefix) else {
                break;
            };

            let encoded = snapshot
                .get(Keyspace::Records, disk_key)
                .map_err(|error| self.read_failed(&error))?;
            let Some((key, siblings)) = decode_hint(home, disk_key, encoded) else {
                continue;
            };
            bytes += siblings.value_bytes();
            hints.push((key, siblings));
        }
        Ok(hints)
    }

    /// Returns a page of the records of `partition` that have no hints, in key order.
    pub fn scan_partition(
        &self,
        partition: Partition,
        after: Option<&Key>,
        limit: u32,
    ) -> Result<Page, StorageError> {
        let (from, to) = self.disk_range(partition)?;
        let from = after.map_or(from, |key| Bound::Excluded(encode_key(key).to_vec()));

        let (_, records) = self.db.sweep(Keyspace::Records, (from, to));
        let records = records.map(|entry| {
            let (disk_key, encoded) = entry.map_err(|error| self.read_failed(&error))?;
            Ok(decode_stored(&disk_key, encoded))
        });
        Self::page(records, limit, |record| record.hints.is_empty())
    }

    /// Returns a page of the reapable records, in key order.
    pub fn scan_tombstones(&self, after: Option<&Key>, limit: u32) -> Result<Page, StorageError> {
        self.check_not_fenced()?;
        let from = after.map_or(Bound::Unbounded, |key| Bound::Excluded(encode_key(key).to_vec()));
        let (snapshot, entries) = self.db.sweep(Keyspace::Tombstones, (from, Bound::Unbounded));
        let entries = read_ahead(self, entries, |entry| decode_key(&entry.as_ref().ok()?.0).ok());

        let records = entries.map(|entry| {
            let (disk_key, _) = entry?;
            Ok(snapshot
                .get(Keyspace::Records, &disk_key)?
                .and_then(|encoded| decode_stored(&disk_key, encoded)))
        });
        let records = records.map(|found| found.map_err(|error| self.read_failed(&error)));

        // The index can have stale entries if an older release did not update it, so the record has the final
        // say.
        Self::page(records, limit, Record::is_reapable)
    }

    /// Returns a page of the first readable `records` that match `is_wanted`. A page is limited by count and
    /// by size, but always has room for one record.
    pub(super) fn page(
        records: impl Iterator<Item = Result<Option<(Key, Record)>, StorageError>>,
        limit: u32,
        is_wanted: impl Fn(&Record) -> bool,
    ) -> Result<Page, StorageError> {
        let mut page = Page {
            records: Vec::new(),
            next: None,
        };
        let mut bytes = 0;
        for found in yielding(records) {
            let Some((key, record)) = found?.filter(|(_, record)| is_wanted(record)) else {
                continue;
            };

            if page.records.len() >= limit.max(1) as usize || bytes >= PAGE_BYTES_MAX {
                page.next = page.records.last().map(|(key, _)| key.clone());
                break;
            }
            bytes += record.siblings.value_bytes();
            page.records.push((key, record.siblings));
        }
        Ok(page)
    }

    /// Returns the digest of each key's versions, and whether it has hints. The node may then agree to reap
    /// the keys, so their removals are made durable first.
    pub fn names(&self, keys: &[Key]) -> Result<Vec<RecordSummary>, StorageError> {
        let mut summaries = Vec::with_capacity(keys.len());
        let keys = read_ahead(self, keys.iter(), |key| Some(Key::clone(key)));
        for key in yielding(keys) {
            let record = self.read(key)?.unwrap_or_default();
            summaries.push(RecordSummary {
                digest: (!record.siblings.is_empty()).then(|| record.siblings.digest()),
                is_owed: !record.hints.is_empty(),
            });
        }

        self.db.secure_removals(0).map_err(|_| StorageError::Failed)?;
        Ok(summaries)
    }

    /// Returns the partitions that have any records, in order.
    pub fn occupied(&self) -> Result<Vec<Partition>, StorageError> {
        let partitions = self.trees.get().ok_or(StorageError::Failed)?.partitions;
        let mut occupied = Vec::new();
        for partition in yielding(0..partitions).map(Partition) {
            if self.is_occupied(partition)? {
                occupied.push(partition);
            }
        }
        Ok(occupied)
    }

    /// Returns whether `partition` has any records. A complete Merkle tree answers this without a read,
    /// whereas a seek in a partition that was handed off steps over all its deleted records until merges have
    /// dropped them. A tree omits only records that are damaged or have no versions, and those have nothing
    /// to hand off.
    fn is_occupied(&self, partition: Partition) -> Result<bool, StorageError> {
        if let Ok(root) = self.tree_hashes(partition, &[TreeNode::ROOT]) {
            return Ok(root != [TreeHash::default()]);
        }

        let first = self
            .db
            .snapshot()
            .range(Keyspace::Records, self.disk_range(partition)?)
            .next();
        match first {
            Some(Ok(_)) => Ok(true),
            Some(Err(error)) => Err(self.read_failed(&error)),
            None => Ok(false),
        }
    }

    /// Reads the entire store, and returns the statistics of each partition in order.
    pub fn partition_stats(&self) -> Result<Vec<PartitionStats>, StorageError> {
        let partitions = self.trees.get().ok_or(StorageError::Failed)?.partitions;
        (0..partitions)
            .map(|partition| self.stats(Partition(partition)))
            .collect()
    }

    fn stats(&self, partition: Partition) -> Result<PartitionStats, StorageError> {
        let root = self
            .tree_hashes(partition, &[TreeNode::ROOT])
            .ok()
            .map(|hashes| hashes[0]);
        let mut stats = PartitionStats {
            root,
            ..PartitionStats::default()
        };

        let snapshot = self.db.snapshot();
        for entry in yielding(snapshot.range(Keyspace::Records, self.disk_range(partition)?)) {
            self.check_not_fenced()?;
            let (disk_key, encoded) = entry.map_err(|error| self.read_failed(&error))?;
            let Some((_, record)) = decode_stored(&disk_key, encoded) else {
                continue;
            };

            stats.records += 1;
            stats.tombstones += u64::from(!record.siblings.is_found());
            stats.hinted += u64::from(!record.hints.is_empty());
            stats.bytes += record.siblings.value_bytes();
        }
        Ok(stats)
    }

    fn disk_range(&self, partition: Partition) -> Result<KeyRange, StorageError> {
        Ok(partition_range(partition, self.partition_count(partition)?))
    }

    /// Returns the number of partitions in the ring, or an error if the ring does not have `partition`.
    pub(super) fn partition_count(&self, partition: Partition) -> Result<u32, StorageError> {
        self.check_not_fenced()?;
        let partitions = self.trees.get().map(|trees| trees.partitions);
        partitions
            .filter(|partitions| partition.0 < *partitions)
            .ok_or(StorageError::Failed)
    }

    pub(super) fn check_not_fenced(&self) -> Result<(), StorageError> {
        if self.is_fenced() {
            Err(StorageError::Failed)
        } else {
            Ok(())
        }
    }
}

/// A scan that has returned all records up to and including the token `read_until`.
struct PausedScan {
    read_until: Token,
    records: Peekable<Writes>,
}

/// Returns the `previous` scan if it is already where a seek to `first` would lead.
fn continue_scan(previous: Option<PausedScan>, first: Token) -> Option<Peekable<Writes>> {
    let PausedScan {
        read_until,
        mut records,
    } = previous?;
    if read_until >= first {
        return None;
    }

    let is_behind = matches!(records.peek(), Some(Ok((key, _))) if token_of(key) < first.0);
    if is_behind { None } else { Some(records) }
}
