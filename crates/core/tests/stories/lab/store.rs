//! The test cluster's in-memory store.

use std::collections::BTreeMap;

use cartwheel_core::anti_entropy::{Leaf, MerkleTree};
use cartwheel_core::id::NodeId;
use cartwheel_core::listing::{EntryPage, Indexer, Scan};
use cartwheel_core::replica::{HintTotal, UpdateError};
use cartwheel_core::ring::Partition;
use cartwheel_core::storage::{
    Page, RecordSummary, StorageCompletion, StorageError, StorageOp, StorageRequest,
};
use cartwheel_core::version::Siblings;
use cartwheel_core::{Change, Input, Key, Record, Update};

use super::{PARTITIONS, TestCluster};

impl TestCluster {
    pub(super) fn store(&mut self, node: u64, StorageRequest { ticket, op }: StorageRequest) {
        let failed = self.broken.contains(&node);
        let disk = self.disks.get_mut(&node).unwrap();
        let error = StorageError::Failed;
        let completion = match op {
            StorageOp::Apply { .. } if self.hung.contains(&node) => return,
            StorageOp::Apply { .. } if failed || self.full.contains(&node) => StorageCompletion::Applied {
                ticket,
                result: Err(error),
            },
            StorageOp::Read { .. } if failed => StorageCompletion::Read {
                ticket,
                result: Err(error),
            },
            StorageOp::Scan { .. } if failed => StorageCompletion::Found {
                ticket,
                result: Err(error),
            },
            StorageOp::SaveCluster { .. } if failed || self.cannot_save.contains(&node) => {
                StorageCompletion::Saved {
                    ticket,
                    result: Err(error),
                }
            }
            op => {
                if let StorageOp::SaveCluster { cluster } = &op {
                    self.clusters.insert(node, cluster.clone());
                }
                execute(disk, PARTITIONS, StorageRequest { ticket, op })
            }
        };
        let is_update = matches!(
            completion,
            StorageCompletion::Applied {
                result: Ok(Ok(_)),
                ..
            }
        );
        self.handle(node, Input::Storage(completion));
        match self.unsynced.get_mut(&node) {
            Some(held) if is_update => held.push(ticket),
            None if is_update => {
                self.handle(
                    node,
                    Input::Storage(StorageCompletion::Synced { through: ticket }),
                );
            }
            _ => {}
        }
    }
}

/// Executes a request on a healthy disk. The caller is responsible for saving the cluster state.
pub fn execute(
    disk: &mut BTreeMap<Key, Record>,
    partitions: u32,
    StorageRequest { ticket, op }: StorageRequest,
) -> StorageCompletion {
    let completed_scan = |page| StorageCompletion::Page {
        ticket,
        result: Ok(page),
    };

    match op {
        StorageOp::Read { key } => {
            let held = disk.get(&key).map(|record| record.siblings.clone());
            let result = Ok(held.unwrap_or_default());
            StorageCompletion::Read { ticket, result }
        }
        StorageOp::ScanHints { home, after, limit } => {
            let fits = |_: &Key, record: &Record| record.hints.contains(&home);
            let result = Ok(page(disk, after.as_ref(), limit, fits).records);
            StorageCompletion::Hints { ticket, result }
        }
        StorageOp::TreeHashes { partition, nodes } => {
            let tree = tree(disk, partitions, partition);
            let result = Ok(nodes.iter().map(|node| tree.hash(*node)).collect());
            StorageCompletion::TreeHashes { ticket, result }
        }
        StorageOp::LeafKeys { partition, leaves } => StorageCompletion::LeafKeys {
            ticket,
            result: Ok(leaf_keys(disk, partitions, partition, &leaves)),
        },
        StorageOp::ScanPartition {
            partition,
            after,
            limit,
        } => {
            let fits = |key: &Key, record: &Record| {
                key.token().partition(partitions) == partition && record.hints.is_empty()
            };
            completed_scan(page(disk, after.as_ref(), limit, fits))
        }
        StorageOp::ScanTombstones { after, limit } => {
            let fits = |_: &Key, record: &Record| record.is_reapable();
            completed_scan(page(disk, after.as_ref(), limit, fits))
        }
        StorageOp::ScanExpired {
            now,
            stamped_by,
            limit,
        } => {
            let fits = |_: &Key, record: &Record| record.is_due(now, stamped_by);
            completed_scan(page(disk, None, limit, fits))
        }
        StorageOp::Scan { scan } => StorageCompletion::Found {
            ticket,
            result: Ok(scan_disk(disk, partitions, &scan)),
        },
        StorageOp::MatchIndex(question) => StorageCompletion::Terms {
            ticket,
            terms: question.terms(INDEXER),
        },
        StorageOp::Occupied => StorageCompletion::Occupied {
            ticket,
            result: Ok(occupied(disk, partitions)),
        },
        StorageOp::Names { keys } => StorageCompletion::Names {
            ticket,
            result: Ok(names(disk, &keys)),
        },
        StorageOp::SaveCluster { .. } => StorageCompletion::Saved {
            ticket,
            result: Ok(()),
        },
        StorageOp::Apply { key, update } => StorageCompletion::Applied {
            ticket,
            result: Ok(apply(disk, key, &update)),
        },
    }
}

fn apply(disk: &mut BTreeMap<Key, Record>, key: Key, update: &Update) -> Result<Change, UpdateError> {
    let (record, change) = update.apply(disk.get(&key))?;
    match record {
        Some(record) => disk.insert(key, record),
        None => disk.remove(&key),
    };
    Ok(change)
}

pub fn hint_totals(disk: &BTreeMap<Key, Record>) -> Vec<(NodeId, HintTotal)> {
    let mut totals: BTreeMap<NodeId, HintTotal> = BTreeMap::new();
    for record in disk.values() {
        for home in &record.hints {
            let total = totals.entry(*home).or_default();
            total.keys += 1;
            total.bytes += record.siblings.value_bytes();
        }
    }
    totals.into_iter().collect()
}

fn names(disk: &BTreeMap<Key, Record>, keys: &[Key]) -> Vec<RecordSummary> {
    let name = |key: &Key| RecordSummary {
        digest: disk.get(key).map(|record| record.siblings.digest()),
        is_owed: disk.get(key).is_some_and(|record| !record.hints.is_empty()),
    };
    keys.iter().map(name).collect()
}

/// Each line of a value is also an index entry of its key.
const INDEXER: Indexer = |data| {
    let lines = data.split(|byte| *byte == b'\n');
    lines.map(|line| ("value".into(), data.slice_ref(line))).collect()
};

fn scan_disk(disk: &BTreeMap<Key, Record>, partitions: u32, scan: &Scan) -> EntryPage {
    let records = disk.iter().map(|(key, record)| (key, &record.siblings));
    scan.of(records, partitions, INDEXER)
}

fn tree(disk: &BTreeMap<Key, Record>, partitions: u32, partition: Partition) -> MerkleTree {
    let mut tree = MerkleTree::default();
    for (key, record) in disk
        .iter()
        .filter(|(key, _)| key.token().partition(partitions) == partition)
    {
        tree.replace(key, &Siblings::default(), &record.siblings, partitions);
    }
    tree
}

fn occupied(disk: &BTreeMap<Key, Record>, partitions: u32) -> Vec<Partition> {
    let mut occupied: Vec<Partition> = disk.keys().map(|key| key.token().partition(partitions)).collect();
    // Keys are sorted by their tokens, so the keys of a partition are next to each other.
    occupied.dedup();
    occupied
}

fn leaf_keys(
    disk: &BTreeMap<Key, Record>,
    partitions: u32,
    partition: Partition,
    leaves: &[Leaf],
) -> Vec<(Key, cartwheel_core::version::Digest)> {
    let within = |key: &Key| {
        key.token().partition(partitions) == partition && leaves.contains(&Leaf::of(key.token(), partitions))
    };
    let held = disk.iter().filter(|(key, _)| within(key));
    held.map(|(key, record)| (key.clone(), record.siblings.digest()))
        .collect()
}

fn page(
    disk: &BTreeMap<Key, Record>,
    after: Option<&Key>,
    limit: u32,
    fits: impl Fn(&Key, &Record) -> bool,
) -> Page {
    let later = disk
        .iter()
        .filter(|(key, record)| after.is_none_or(|after| *key > after) && fits(key, record));
    let mut records: Vec<(Key, Siblings)> = later
        .map(|(key, record)| (key.clone(), record.siblings.clone()))
        .take(limit as usize + 1)
        .collect();
    let more = records.len() > limit as usize;
    records.truncate(limit as usize);
    let next = if more {
        records.last().map(|(key, _)| key.clone())
    } else {
        None
    };
    Page { records, next }
}
