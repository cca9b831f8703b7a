//! Execution of a node's storage requests, with the limits and failure modes of the real store. The tests in
//! `contract.rs` compare the two.

use std::ops::Bound;
use std::sync::Arc;

use cartwheel_core::anti_entropy::{Leaf, MerkleTree, TreeHash, TreeNode};
use cartwheel_core::datatype::RequestLog;
use cartwheel_core::id::NodeId;
use cartwheel_core::listing::{EntryPage, Indexer, Scan};
use cartwheel_core::membership::{Cluster, Member};
use cartwheel_core::replica::UpdateError;
use cartwheel_core::ring::{Partition, Token};
use cartwheel_core::storage::{
    HINT_PAGE_BYTES_MAX, Page, RecordSummary, StorageCompletion, StorageError, StorageOp, Ticket,
};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Digest, Siblings, Value, Version};
use cartwheel_core::{Change, Key, Record, Update};
use cartwheel_wire::encode_record;
use cartwheel_wire::limits::{KEYS_PER_STEP_MAX, SIBLINGS_MAX};

use super::Disk;
use crate::scenario::DiskSpec;
use crate::world::disk::indexer;

/// The size limits that a scenario sets.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub(super) update_bytes: usize,
    record_bytes_max: usize,
    vector_entries_max: usize,
    page_bytes_max: u64,
    scanned_entries_max: usize,
    pub of_records: cartwheel_core::Limits,
}

impl Limits {
    pub fn of(spec: &DiskSpec, of_records: cartwheel_core::Limits) -> Self {
        Self {
            of_records,
            update_bytes: spec.update_bytes as usize,
            record_bytes_max: spec.record_bytes_max as usize,
            vector_entries_max: spec.vector_entries_max as usize,
            page_bytes_max: spec.page_bytes_max.into(),
            scanned_entries_max: spec.scanned_entries_max as usize,
        }
    }

    fn allow(&self, record: &Record) -> bool {
        /// The value size up to which a record is far below the real store's limits, and need not be encoded
        /// to check them.
        const SMALL_BYTES: u64 = 1 << 20;

        let versions = record.siblings.versions();
        if versions
            .iter()
            .any(|version| vector_entries(version) > self.vector_entries_max)
        {
            return false;
        }

        // Encoding every record would be slow, so skip it for those that are far below the default limits.
        let is_small = self.record_bytes_max == cartwheel_wire::limits::RECORD_BYTES_MAX
            && record.siblings.value_bytes() <= SMALL_BYTES
            && versions.len() <= SIBLINGS_MAX / 16;
        if is_small {
            return true;
        }

        let Ok(whole) = encode_record(record) else {
            return false;
        };
        if whole.len() <= self.record_bytes_max {
            return true;
        }

        // A lowered limit is a scale model, in which values shrink but request logs keep their real size.
        encode_record(&without_request_logs(record)).is_ok_and(|bytes| bytes.len() <= self.record_bytes_max)
    }
}

fn without_request_logs(record: &Record) -> Record {
    let mut versions = record.siblings.versions().to_vec();
    for version in &mut versions {
        if let Value::DataType(value) = &mut version.value {
            *value = Arc::new(value.as_ref().clone().with_request_log(RequestLog::default()));
        }
    }

    Record {
        siblings: Siblings::from_versions(versions),
        ..record.clone()
    }
}

/// Returns the length of the longest vector clock in `version`.
fn vector_entries(version: &Version) -> usize {
    let history = version.past.entries().len();
    match &version.value {
        Value::DataType(value) => history.max(value.clock().entries().len()),
        _ => history,
    }
}

fn attempt<T>(fails: bool, execute: impl FnOnce() -> T) -> Result<T, StorageError> {
    if fails {
        Err(StorageError::Failed)
    } else {
        Ok(execute())
    }
}

impl Disk {
    /// Executes `op`. If `fails` is set, it returns an I/O error and changes nothing.
    pub fn execute(&mut self, ticket: Ticket, op: StorageOp, fails: bool) -> StorageCompletion {
        match op {
            StorageOp::Read { key } => StorageCompletion::Read {
                ticket,
                result: attempt(fails, || self.load(&key)).flatten(),
            },
            StorageOp::ScanHints { home, after, limit } => {
                let result = attempt(fails, || self.scan_hints(home, after.as_ref(), limit));
                StorageCompletion::Hints { ticket, result }
            }
            StorageOp::TreeHashes { partition, nodes } => {
                let result = attempt(fails, || self.tree_hashes(partition, &nodes));
                StorageCompletion::TreeHashes { ticket, result }
            }
            StorageOp::LeafKeys { partition, leaves } => {
                let keys = self.leaf_keys(partition, &leaves);
                StorageCompletion::LeafKeys {
                    ticket,
                    result: attempt(fails || keys.len() > KEYS_PER_STEP_MAX, || keys),
                }
            }
            StorageOp::ScanPartition {
                partition,
                after,
                limit,
            } => {
                let result = attempt(fails, || self.scan_partition(partition, after.as_ref(), limit));
                StorageCompletion::Page { ticket, result }
            }
            StorageOp::ScanTombstones { after, limit } => {
                let result = attempt(fails, || self.scan_tombstones(after.as_ref(), limit));
                StorageCompletion::Page { ticket, result }
            }
            StorageOp::ScanExpired {
                now,
                stamped_by,
                limit,
            } => StorageCompletion::Page {
                ticket,
                result: attempt(fails, || self.scan_expired(now, stamped_by, limit)),
            },
            StorageOp::Occupied => StorageCompletion::Occupied {
                ticket,
                result: attempt(fails, || self.occupied()),
            },
            StorageOp::MatchIndex(question) => StorageCompletion::Terms {
                ticket,
                terms: question.terms(indexer),
            },
            StorageOp::Scan { scan } => StorageCompletion::Found {
                ticket,
                result: attempt(fails, || self.scan(&scan, indexer)),
            },
            StorageOp::Names { keys } => {
                // The real store syncs its log of removals before the node agrees to reap a tombstone.
                self.removals.secured = self.log.known_synced();
                let result = attempt(fails, || keys.iter().map(|key| self.summary(key)).collect()).flatten();
                StorageCompletion::Names { ticket, result }
            }
            StorageOp::SaveCluster { cluster } => StorageCompletion::Saved {
                ticket,
                result: attempt(fails, || self.save_cluster(cluster)),
            },
            StorageOp::Apply { key, update } => {
                let result = attempt(fails, || self.try_apply(ticket, &key, &update)).flatten();
                StorageCompletion::Applied { ticket, result }
            }
        }
    }

    fn save_cluster(&mut self, cluster: Arc<Cluster>) {
        self.removals.secured = self.log.known_synced();

        // A store with gaps has a new ID. It reports them until a saved state lists that ID.
        let lists_store = |member: &Member| member.boots.contains_key(&self.store);
        if self.gaps.is_some() && cluster.members.values().any(lists_store) {
            self.gaps = None;
        }
        self.cluster = Some(cluster);
    }

    /// Applies an update, which is visible immediately and durable after the next sync. Fails if the record
    /// is damaged or would exceed a limit.
    pub fn try_apply(
        &mut self,
        ticket: Ticket,
        key: &Key,
        update: &Update,
    ) -> Result<Result<Change, UpdateError>, StorageError> {
        if self.is_damaged(key) && !matches!(update, Update::Rebuild { .. }) {
            return Err(StorageError::Corrupt);
        }

        match update.apply_within(self.records.get(key), &self.limits.of_records) {
            Ok((Some(after), _)) if !self.limits.allow(&after) => Err(StorageError::Failed),
            Ok((after, change)) => {
                self.store(ticket, key, after);
                Ok(Ok(change))
            }
            Err(error) => Ok(Err(error)),
        }
    }

    #[cfg(test)]
    pub fn apply(&mut self, ticket: Ticket, key: &Key, update: &Update) -> Result<Change, UpdateError> {
        self.try_apply(ticket, key, update)
            .expect("the record is intact and small")
    }

    fn page<'a>(&self, records: impl Iterator<Item = (&'a Key, &'a Record)>, limit: u32) -> Page {
        let mut page = Page {
            records: Vec::new(),
            next: None,
        };
        let mut bytes = 0;
        for (key, record) in records {
            if page.records.len() >= limit.max(1) as usize || bytes >= self.limits.page_bytes_max {
                page.next = page.records.last().map(|(key, _)| key.clone());
                break;
            }
            bytes += record.siblings.value_bytes();
            page.records.push((key.clone(), record.siblings.clone()));
        }
        page
    }

    pub fn scan_hints(&self, home: NodeId, after: Option<&Key>, limit: u32) -> Vec<(Key, Siblings)> {
        let Some(keys) = self.hint_index.get(&home) else {
            return Vec::new();
        };
        let lower = after.map_or(Bound::Unbounded, Bound::Excluded);

        let mut page = Vec::new();
        let mut bytes = 0;
        for key in keys.range((lower, Bound::Unbounded)).take(limit as usize) {
            if bytes >= HINT_PAGE_BYTES_MAX {
                break;
            }
            let state = self.read(key);
            bytes += state.value_bytes();
            page.push((key.clone(), state.clone()));
        }
        page
    }

    pub fn tree_hashes(&self, partition: Partition, nodes: &[TreeNode]) -> Vec<TreeHash> {
        let empty = MerkleTree::default();
        let tree = self.trees.get(&partition).map_or(&empty, |tree| &tree.hashes);
        nodes.iter().map(|node| tree.hash(*node)).collect()
    }

    pub fn leaf_keys(&self, partition: Partition, leaves: &[Leaf]) -> Vec<(Key, Digest)> {
        let of_leaf = |leaf: &Leaf| {
            let (first, last) = leaf.tokens(partition, self.partitions);
            let from = self.records.range(Key::before(first)..);
            // Skip keys without versions, as the Merkle trees do.
            from.take_while(move |(key, _)| key.token() <= last)
                .filter(|(_, record)| !record.siblings.is_empty())
                .map(|(key, record)| (key.clone(), record.siblings.digest()))
        };
        leaves.iter().flat_map(of_leaf).collect()
    }

    /// Returns how often a scan of `leaves` must seek. It continues from one leaf to the next if no other record lies
    /// between them.
    pub fn seeks_for_leaves(&self, partition: Partition, leaves: &[Leaf]) -> usize {
        let tokens = Vec::from_iter(leaves.iter().map(|leaf| leaf.tokens(partition, self.partitions)));
        let jumps = tokens.array_windows().filter(|[(_, end), (start, _)]| {
            let mut following = self
                .records
                .range(Key::before(*end)..)
                .map(|(key, _)| key.token());
            end >= start
                || following
                    .find(|token| token > end)
                    .is_some_and(|next| next < *start)
        });
        usize::from(!leaves.is_empty()) + jumps.count()
    }

    /// Returns a page of a partition's records, skipping those with hints.
    pub fn scan_partition(&self, partition: Partition, after: Option<&Key>, limit: u32) -> Page {
        // The partition is in the top bits of a token.
        let bits = self.partitions.trailing_zeros();
        let first = if bits == 0 {
            0
        } else {
            u64::from(partition.0) << (64 - bits)
        };
        let start = match after {
            Some(key) => Bound::Excluded(key.clone()),
            None => Bound::Included(Key::before(Token(first))),
        };

        let within = self.records.range((start, Bound::Unbounded));
        let within = within.take_while(|(key, _)| key.token().partition(self.partitions) == partition);
        self.page(within.filter(|(_, record)| record.hints.is_empty()), limit)
    }

    /// Returns the partitions that have records, in order.
    pub fn occupied(&self) -> Vec<Partition> {
        let occupied = self
            .trees
            .iter()
            .filter(|(_, tree)| tree.hashes.hash(TreeNode::ROOT) != TreeHash::default());
        occupied.map(|(partition, _)| *partition).collect()
    }

    /// Returns a page of index entries. The real store's index is not ordered by partition, so entries
    /// outside the scan also count against its limit, and a page can end early or even be empty.
    pub fn scan(&self, scan: &Scan, indexer: Indexer) -> EntryPage {
        let page_of = |scan: &Scan| {
            scan.of(
                self.records.iter().map(|(key, record)| (key, &record.siblings)),
                self.partitions,
                indexer,
            )
        };
        let mut page = page_of(scan);
        let mut left = self.limits.scanned_entries_max;
        if self.records.len() < left {
            return page;
        }

        // Find the entry at which a scan of all partitions reaches the limit.
        let mut all = Scan {
            partitions: (0..self.partitions).map(Partition).collect(),
            ..scan.clone()
        };
        while left > 0 {
            all.limit = left as u32;
            let scanned = page_of(&all);
            if scanned.next.is_none() {
                return page;
            }
            left -= scanned.entries.len();
            all.after = scanned.next;
        }

        // The page must not extend beyond that entry.
        if page.next.is_none() || page.next > all.after {
            page.entries.retain(|entry| Some(entry) <= all.after.as_ref());
            page.next = all.after;
        }
        page
    }

    /// Returns a page of tombstones, skipping keys that also have a value or a hint.
    pub fn scan_tombstones(&self, after: Option<&Key>, limit: u32) -> Page {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let keys = self.tombstones.range((start, Bound::Unbounded));
        self.page(keys.filter_map(|key| Some((key, self.records.get(key)?))), limit)
    }

    pub fn scan_expired(&self, now: WallTime, stamped_by: WallTime, limit: u32) -> Page {
        let due = self
            .records
            .iter()
            .filter(|(_, record)| record.is_due(now, stamped_by));
        let mut due: Vec<_> = due.collect();
        due.sort_by_cached_key(|(key, record)| (record.waits_since(), record.siblings.next_expiry(), *key));
        self.page(due.into_iter(), limit)
    }

    fn summary(&self, key: &Key) -> Result<RecordSummary, StorageError> {
        let record = self.records.get(key);
        let state = self.load(key)?;
        Ok(RecordSummary {
            digest: (!state.is_empty()).then(|| state.digest()),
            is_owed: record.is_some_and(|record| !record.hints.is_empty()),
        })
    }
}
