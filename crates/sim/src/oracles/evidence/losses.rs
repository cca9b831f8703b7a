//! Records the copies that a fault destroyed or that a node was allowed to drop, so that oracles do not
//! report them as bugs.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Siblings, Version};

use crate::util::lookup::Lookup;
use crate::workload::changes::has_seen;
use crate::workload::{Truth, WriteSet};

/// The time of the latest loss of each copy.
#[derive(Debug, Default)]
pub struct Losses {
    keys: Lookup<(NodeId, Key), u64>,
    disks: BTreeMap<NodeId, u64>,
    /// The keys of which a copy has vanished without a trace, which no real store allows.
    pub wiped: BTreeSet<Key>,
    /// What each node's copy of a key contained when it was destroyed, and when that was.
    contents: Lookup<(NodeId, Key), Vec<(u64, Siblings)>>,
    /// When a fault last destroyed the saved cluster state of each node, but not its records.
    cluster_states: BTreeMap<NodeId, u64>,
    drops: Lookup<(NodeId, Key), u64>,
    /// The nodes whose disks have lost some records.
    damaged: BTreeSet<NodeId>,
    /// When each node was permanently destroyed.
    destroyed: BTreeMap<NodeId, u64>,
    /// When each node began to leave the cluster.
    leaving: BTreeMap<NodeId, u64>,
    /// The spent tombstones (expired, or with a retention timestamp) that writes replaced without reading
    /// them, and everything they superseded.
    pub spent: Lookup<Key, WriteSet>,
    /// How often a loss has excused a node from holding a state.
    pub excused: Cell<u64>,
}

impl Losses {
    pub fn on_key_lost(&mut self, at_ns: u64, node: NodeId, key: &Key) {
        self.keys.insert((node, key.clone()), at_ns);
        self.damaged.insert(node);
    }

    pub fn on_state_destroyed(&mut self, at_ns: u64, node: NodeId, key: &Key, state: &Siblings) {
        let is_included = |earlier: &Siblings| {
            let mut versions = earlier.versions().iter();
            versions.all(|version| has_seen(state, version.dot))
        };
        let contents = self.contents.get_or_default((node, key.clone()));
        contents.retain(|(_, earlier)| !is_included(earlier));
        contents.push((at_ns, state.clone()));
    }

    /// Returns the states of `key` that `node` has lost at or after `since_ns`.
    pub fn destroyed_since(&self, since_ns: u64, node: NodeId, key: &Key) -> impl Iterator<Item = &Siblings> {
        let contents = self.contents.get(&(node, key.clone())).into_iter().flatten();
        contents.filter_map(move |(at_ns, state)| (*at_ns >= since_ns).then_some(state))
    }

    pub fn on_cluster_state_lost(&mut self, at_ns: u64, node: NodeId) {
        self.cluster_states.insert(node, at_ns);
    }

    /// Returns whether the cluster state that `node` had saved at `since_ns` is gone, alone or with the disk.
    pub fn is_cluster_state_lost_since(&self, since_ns: u64, node: NodeId) -> bool {
        self.cluster_states.get(&node).max(self.disks.get(&node)) >= Some(&since_ns)
    }

    pub fn on_leaving(&mut self, at_ns: u64, node: NodeId) {
        self.leaving.entry(node).or_insert(at_ns);
    }

    /// Returns whether a fault has replaced `node`'s copy of `key` since the node began to leave. It may then
    /// have handed over another copy than it has now.
    pub fn is_lost_while_leaving(&self, node: NodeId, key: &Key) -> bool {
        let since_ns = self.leaving.get(&node);
        since_ns.is_some_and(|since_ns| self.is_lost_since(*since_ns, node, key))
    }

    pub fn on_disk_damaged(&mut self, node: NodeId) {
        self.damaged.insert(node);
    }

    /// Called when `node` continues with an empty or stale disk.
    pub fn on_disk_lost(&mut self, at_ns: u64, node: NodeId) {
        self.disks.insert(node, at_ns);
    }

    /// Records the destruction of `node`. Returns `false` if it was already recorded at an earlier time.
    pub fn on_node_destroyed(&mut self, at_ns: u64, node: NodeId) -> bool {
        *self.destroyed.entry(node).or_insert(at_ns) == at_ns
    }

    /// Returns whether a fault at or after `since_ns` destroyed `node` or its copy of `key`.
    pub fn is_hit_since(&self, since_ns: u64, node: NodeId, key: &Key) -> bool {
        self.destroyed.get(&node) >= Some(&since_ns) || self.is_lost_since(since_ns, node, key)
    }

    /// Returns whether `node` may hold the last copy of a write: either another node has lost data, or a
    /// store is only damaged and so still has the latest writes.
    pub fn may_have_last_copy(&self, node: NodeId) -> bool {
        !self.damaged.is_empty()
            || self
                .disks
                .keys()
                .chain(self.destroyed.keys())
                .any(|other| *other != node)
    }

    /// Called when `node` drops its copy of `key` after a handoff, a hint delivery or reaping.
    pub fn on_copy_dropped(&mut self, at_ns: u64, node: NodeId, key: &Key) {
        self.drops.insert((node, key.clone()), at_ns);
    }

    /// Returns `state` without its spent tombstones. A node must hold the remaining versions, or writes whose
    /// clients had read them.
    pub fn without_spent(&self, truth: &Truth, key: &Key, state: &Siblings) -> Siblings {
        let Some(spent) = self.spent.get(key) else {
            return state.clone();
        };

        let is_needed = |version: &&Version| {
            truth
                .of_version(version)
                .is_none_or(|write| !truth.is_among(write, spent))
        };
        Siblings::from_versions(state.versions().iter().filter(is_needed).cloned().collect())
    }

    pub fn is_damaged(&self, node: NodeId) -> bool {
        self.damaged.contains(&node)
    }

    pub fn disk_lost_ns(&self, node: NodeId) -> Option<u64> {
        self.disks.get(&node).copied()
    }

    /// Returns whether a fault has ever destroyed data on `node`.
    pub fn has_lost(&self, node: NodeId) -> bool {
        self.disks.contains_key(&node) || self.damaged.contains(&node)
    }

    /// Returns whether a fault at or after `since_ns` destroyed `node`'s copy of `key`. A copy that the node
    /// dropped itself does not count.
    pub fn is_lost_since(&self, since_ns: u64, node: NodeId, key: &Key) -> bool {
        let later = |at_ns: Option<&u64>| at_ns.is_some_and(|at_ns| *at_ns >= since_ns);
        later(self.disks.get(&node)) || later(self.keys.get(&(node, key.clone())))
    }

    pub fn is_dropped_since(&self, since_ns: u64, node: NodeId, key: &Key) -> bool {
        self.drops
            .get(&(node, key.clone()))
            .is_some_and(|at_ns| *at_ns >= since_ns)
    }
}
