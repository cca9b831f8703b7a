//! The Merkle trees of the stored records, one per partition.
//!
//! The trees live only in memory and are updated by every commit, so a crash cannot leave a tree out of step
//! with its records. After a start, the [`TreeBuilder`](crate::engine::TreeBuilder) builds them while the
//! store serves requests. The store never returns a hash from an incomplete tree, because a wrong hash is
//! worse than none.
//!
//! The builder reads a snapshot, and later commits update the tree while it is still reading. This works
//! because changes to a tree commute. The snapshot includes its commit count, so no commit is applied twice.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::anti_entropy::{MerkleTree, TreeHash, TreeNode};
use cartwheel_core::ring::Partition;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Key, Record};
use parking_lot::Mutex;

use crate::engine::RecordChange;

pub struct Trees {
    pub partitions: u32,
    state: Mutex<State>,
}

struct State {
    trees: BTreeMap<Partition, Tree>,
    missing: BTreeSet<Partition>,
}

struct Tree {
    hashes: MerkleTree,
    /// The number of commits in the snapshot that the tree is built from.
    snapshot_commits: u64,
    counts: KeyCounts,
}

/// The number of stored keys that have a value, and the number that have only tombstones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyCounts {
    pub keys: u64,
    pub tombstones: u64,
}

impl Tree {
    fn replace(&mut self, key: &Key, before: &Siblings, now: &Siblings, partitions: u32) {
        self.hashes.replace(key, before, now, partitions);

        // A commit can remove a record before the builder has added it, so a count can wrap temporarily.
        for (state, change) in [(before, -1), (now, 1)] {
            if state.is_empty() {
                continue;
            }
            let count = if state.is_found() {
                &mut self.counts.keys
            } else {
                &mut self.counts.tombstones
            };
            *count = count.wrapping_add_signed(change);
        }
    }
}

impl Trees {
    /// Creates empty trees for a ring of `partitions` partitions. All of them still have to be built.
    pub fn new(partitions: u32) -> Self {
        let missing = (0..partitions).map(Partition).collect();
        Self {
            partitions,
            state: Mutex::new(State {
                trees: BTreeMap::new(),
                missing,
            }),
        }
    }

    pub fn missing(&self) -> usize {
        self.state.lock().missing.len()
    }

    /// Returns `None` while any tree is incomplete.
    pub fn key_counts(&self) -> Option<KeyCounts> {
        let state = self.state.lock();
        if !state.missing.is_empty() {
            return None;
        }

        Some(KeyCounts {
            keys: state.trees.values().map(|tree| tree.counts.keys).sum(),
            tombstones: state.trees.values().map(|tree| tree.counts.tombstones).sum(),
        })
    }

    /// Applies the changes of commit number `commit` to the trees whose snapshots do not include it.
    pub fn apply_commit<'a>(&self, commit: u64, changes: impl Iterator<Item = &'a RecordChange>) {
        let mut state = self.state.lock();
        let none = Siblings::default();
        let siblings = |record: &'a Option<Record>| record.as_ref().map_or(&none, |record| &record.siblings);
        for RecordChange { key, before, now, .. } in changes {
            let partition = key.token().partition(self.partitions);
            if let Some(tree) = state.trees.get_mut(&partition)
                && tree.snapshot_commits < commit
            {
                tree.replace(key, siblings(before), siblings(now), self.partitions);
            }
        }
    }

    /// Discards the tree of `partition`, so that the builder rebuilds it.
    pub fn discard(&self, partition: Partition) {
        let mut state = self.state.lock();
        state.trees.remove(&partition);
        state.missing.insert(partition);
    }

    /// Returns `None` if the tree of `partition` is incomplete, or if the ring has no such partition.
    pub fn hashes(&self, partition: Partition, nodes: &[TreeNode]) -> Option<Vec<TreeHash>> {
        let state = self.state.lock();
        if state.missing.contains(&partition) {
            return None;
        }

        let tree = state.trees.get(&partition)?;
        Some(nodes.iter().map(|node| tree.hashes.hash(*node)).collect())
    }

    /// Returns the first partition at or after `from` whose tree is incomplete, wrapping around if necessary.
    pub fn next_missing(&self, from: Partition) -> Option<Partition> {
        let missing = &self.state.lock().missing;
        missing.range(from..).chain(missing).next().copied()
    }

    /// Starts building the tree of `partition`. `take_snapshot` returns the snapshot to build it from, and
    /// that snapshot's commit count.
    pub fn begin<S, E>(
        &self,
        partition: Partition,
        take_snapshot: impl FnOnce() -> Result<(S, u64), E>,
    ) -> Result<S, E> {
        // A commit updates the trees after it has become visible in the database. The lock makes it wait, so
        // that a commit that is not in the snapshot finds the new tree instead of being missed.
        let mut state = self.state.lock();
        let (snapshot, snapshot_commits) = take_snapshot()?;
        let tree = Tree {
            hashes: MerkleTree::default(),
            snapshot_commits,
            counts: KeyCounts::default(),
        };
        state.trees.insert(partition, tree);
        Ok(snapshot)
    }

    /// Adds a record from the snapshot to its tree. Returns `false` if the tree has been discarded in the
    /// meantime.
    pub fn add(&self, key: &Key, siblings: &Siblings) -> bool {
        let mut state = self.state.lock();
        let Some(tree) = state.trees.get_mut(&key.token().partition(self.partitions)) else {
            return false;
        };
        tree.replace(key, &Siblings::default(), siblings, self.partitions);
        true
    }

    /// Marks a tree as complete, once the builder has read the entire snapshot.
    pub fn complete(&self, partition: Partition) {
        let mut state = self.state.lock();
        if state.trees.contains_key(&partition) {
            state.missing.remove(&partition);
        }
    }
}
