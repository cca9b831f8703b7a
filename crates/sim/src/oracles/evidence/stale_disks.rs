//! Records which disks a fault has made stale, and which nodes cannot know whether theirs is.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::WriteId;
use cartwheel_core::id::NodeId;
use cartwheel_core::message::{MembershipMessage, Message};
use cartwheel_core::{Input, Key};

use crate::world::cluster_snapshot::ClusterSnapshot;

/// The disks that a fault restored from a snapshot, or on which it destroyed synced updates.
#[derive(Debug, Default)]
pub struct StaleDisks {
    nodes: BTreeSet<NodeId>,
    /// The writes that each restored disk held when it was restored.
    restored_writes: BTreeMap<NodeId, BTreeSet<WriteId>>,

    /// The keys that each node has written since its disk was restored.
    rewritten: BTreeMap<NodeId, BTreeSet<Key>>,
    /// The nodes that an operator has forced to start, on any disk.
    pub forced: BTreeSet<NodeId>,
    /// The highest fence in the cluster states that each node on a stale disk has received since its start.
    told_fences: BTreeMap<NodeId, u64>,
}

impl StaleDisks {
    pub fn nodes(&self) -> &BTreeSet<NodeId> {
        &self.nodes
    }

    pub fn contains(&self, node: NodeId) -> bool {
        self.nodes.contains(&node)
    }

    pub fn on_key_lost(&mut self, node: NodeId) {
        self.nodes.insert(node);
    }

    pub fn on_disk_lost(&mut self, node: NodeId) {
        self.nodes.remove(&node);
        self.restored_writes.remove(&node);
        self.rewritten.remove(&node);
    }

    pub fn on_start(&mut self, node: NodeId) {
        self.told_fences.remove(&node);
    }

    pub fn on_disk_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        let states = snapshot.disk(node).states();
        let writes = states.flat_map(|(_, state)| snapshot.truth.of_siblings(state));
        self.restored_writes.insert(node, writes.collect());
        self.nodes.insert(node);
    }

    pub fn on_write(&mut self, node: NodeId, key: &Key) {
        if self.contains(node) {
            self.rewritten.entry(node).or_default().insert(key.clone());
        }
    }

    pub fn has_rewritten(&self, node: NodeId, key: &Key) -> bool {
        self.rewritten.get(&node).is_some_and(|keys| keys.contains(key))
    }

    /// Returns the fence that `node` has to know, if its disk is stale. Once a peer has sent it a higher one, it must
    /// adopt that or stop serving.
    pub fn fence_of(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId) -> Option<u64> {
        if !self.contains(node) {
            return None;
        }
        let serves = snapshot.status(node).is_some_and(|status| status.serves());
        let told = self.told_fences.get(&node).filter(|_| serves);
        Some(snapshot.fence(node).max(told.copied().unwrap_or(0)))
    }

    /// Records what `node` has heard from its peers.
    pub fn note_gossip(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, input: &Input) {
        if let Input::Peer {
            from,
            message: Message::Membership(MembershipMessage::State { cluster, .. }),
        } = input
            && self.contains(node)
            && !snapshot.process(*from).is_gone()
        {
            let told = self.told_fences.entry(node).or_default();
            *told = cluster.fence.max(*told);
        }
    }

    /// Called when all disks are replaced at once.
    pub fn on_rollback(&mut self) {
        self.restored_writes.clear();
    }

    /// Returns whether `node` has a stale disk, and may have received `write` from another one. That includes
    /// the writes of its own snapshot, which the other disk can send back.
    pub fn may_share(&self, node: NodeId, write: WriteId) -> bool {
        self.contains(node)
            && self.restored_writes.keys().any(|other| *other != node)
            && self.restored_writes.values().any(|held| held.contains(&write))
    }

    pub fn is_restored(&self, node: NodeId) -> bool {
        self.restored_writes.contains_key(&node)
    }
}

/// The nodes that were restored, or restarted without a saved cluster state, and so cannot know what they are
/// missing.
#[derive(Debug, Default)]
pub struct NodesInDoubt(BTreeSet<NodeId>);

impl NodesInDoubt {
    pub fn insert(&mut self, node: NodeId) {
        self.0.insert(node);
    }

    pub fn contains(&self, node: NodeId) -> bool {
        self.0.contains(&node)
    }

    /// Returns whether `observer` believes that one of these nodes, other than itself, is recovering data.
    pub fn is_other_recovering(&self, snapshot: &ClusterSnapshot<'_>, observer: NodeId) -> bool {
        let Some(status) = snapshot.status(observer) else {
            return false;
        };
        self.0
            .iter()
            .filter(|node| **node != observer)
            .filter_map(|node| status.cluster().members.get(node))
            .any(|member| member.lost.value)
    }
}
