//! Maintains the hash trees of the stored records, one for each partition.
//!
//! The trees are kept in memory, and each commit updates them. So a crash cannot make a tree differ from its records.
//! After a start, the [`TreeBuilder`](crate::engine::TreeBuilder) builds the trees while the store executes requests. The
//! store never returns a hash of an incomplete tree, because a wrong hash is worse than none.
//!
//! The builder reads a snapshot, and later commits update the tree while the snapshot is still being read. This works
//! because the order of changes does not matter to a tree. The snapshot contains its number of commits, so no commit is
//! counted twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use cartwheel_core::Key;
use cartwheel_core::anti_entropy::{MerkleTree, TreeHash, TreeNode};
use cartwheel_core::internal::Record;
use cartwheel_core::ring::Partition;
use cartwheel_core::version::Siblings;

use crate::engine::RecordChange;
use crate::sync::lock;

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

/// The numbers of stored keys that have a value, and of those that have only tombstones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyCounts {
    pub keys: u64,
    pub tombstones: u64,
}

impl Tree {
    fn replace(&mut self, key: &Key, before: &Siblings, now: &Siblings, partitions: u32) {
        self.hashes.replace(key, before, now, partitions);
        // A commit can remove a record before the builder has added it, so a count can wrap for a while.
        for (state, change) in [(before, -1), (now, 1)] {
            let count = if state.is_found() { &mut self.counts.keys } else { &mut self.counts.tombstones };
            *count = count.wrapping_add_signed(if state.is_empty() { 0 } else { change });
        }
    }
}

impl Trees {
    /// Creates empty trees for a ring of `partitions` partitions. All of them still have to be built.
    pub fn new(partitions: u32) -> Self {
        let missing = (0..partitions).map(Partition).collect();
        Self { partitions, state: Mutex::new(State { trees: BTreeMap::new(), missing }) }
    }

    pub fn missing(&self) -> usize {
        lock(&self.state).missing.len()
    }

    /// Returns `None` while a tree is incomplete.
    pub fn key_counts(&self) -> Option<KeyCounts> {
        let state = lock(&self.state);
        let sum = |count: fn(&Tree) -> u64| state.trees.values().map(count).sum();
        let counts = || KeyCounts {
            keys: sum(|tree| tree.counts.keys),
            tombstones: sum(|tree| tree.counts.tombstones),
        };
        state.missing.is_empty().then(counts)
    }

    pub fn apply_commit<'a>(&self, commit: u64, changes: impl Iterator<Item = &'a RecordChange>) {
        let mut state = lock(&self.state);
        let none = Siblings::default();
        let siblings = |record: &'a Option<Record>| record.as_ref().map_or(&none, |record| &record.siblings);
        for RecordChange { key, before, now, .. } in changes {
            let tree = state.trees.get_mut(&key.token().partition(self.partitions));
            if let Some(tree) = tree.filter(|tree| tree.snapshot_commits < commit) {
                tree.replace(key, siblings(before), siblings(now), self.partitions);
            }
        }
    }

    /// The tree builder then builds the tree again.
    pub fn discard(&self, partition: Partition) {
        let mut state = lock(&self.state);
        state.trees.remove(&partition);
        state.missing.insert(partition);
    }

    /// Returns `None` if the tree of `partition` is incomplete, or if the ring has no such partition.
    pub fn hashes(&self, partition: Partition, nodes: &[TreeNode]) -> Option<Vec<TreeHash>> {
        let state = lock(&self.state);
        let Tree { hashes, .. } =
            state.trees.get(&partition).filter(|_| !state.missing.contains(&partition))?;
        Some(nodes.iter().map(|node| hashes.hash(*node)).collect())
    }

    /// Returns the next partition whose tree is incomplete: the first one from `from` on, or else the first of all.
    pub fn next_missing(&self, from: Partition) -> Option<Partition> {
        let missing = &lock(&self.state).missing;
        missing.range(from..).chain(missing).next().copied()
    }

    /// Begins to build the tree of `partition` from the snapshot that `take_snapshot` returns, together with its number
    /// of commits.
    pub fn begin<S, E>(
        &self,
        partition: Partition,
        take_snapshot: impl FnOnce() -> Result<(S, u64), E>,
    ) -> Result<S, E> {
        // Each commit changes the trees after it has become visible in the database. The lock makes it wait, so a commit
        // that is not in the snapshot finds the new tree. Without the lock, the tree could miss it.
        let mut state = lock(&self.state);
        let (snapshot, snapshot_commits) = take_snapshot()?;
        let tree = Tree { hashes: MerkleTree::default(), snapshot_commits, counts: KeyCounts::default() };
        state.trees.insert(partition, tree);
        Ok(snapshot)
    }

    /// Adds a record of the snapshot to its tree. It returns `false` if the tree was discarded in the meantime.
    pub fn add(&self, key: &Key, siblings: &Siblings) -> bool {
        let mut state = lock(&self.state);
        let tree = state.trees.get_mut(&key.token().partition(self.partitions));
        tree.map(|tree| tree.replace(key, &Siblings::default(), siblings, self.partitions)).is_some()
    }

    /// The builder calls this after it has read the whole snapshot.
    pub fn complete(&self, partition: Partition) {
        let mut state = lock(&self.state);
        if state.trees.contains_key(&partition) {
            state.missing.remove(&partition);
        }
    }
}
