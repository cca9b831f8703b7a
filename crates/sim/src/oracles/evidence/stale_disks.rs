//! Records which disks a fault has made stale, and which nodes cannot know whether theirs is.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::WriteId;
use cartwheel_core::id::NodeId;
use cartwheel_core::message::{MembershipMessage, Message, ReplicaMessage};
use cartwheel_core::{ClientOp, Input, Key};

use super::unchecked_boots::{Period, UncheckedBoots};
use crate::world::cluster_snapshot::ClusterSnapshot;

/// The disks that a fault restored from a snapshot, or on which it destroyed synced updates.
#[derive(Debug, Default)]
pub struct StaleDisks {
    nodes: BTreeSet<NodeId>,
    /// The writes that each restored disk held when it was restored.
    restored_writes: BTreeMap<NodeId, BTreeSet<WriteId>>,
    /// How often each node had been started when it first received an import of a key. Imports to a stale
    /// disk and to a current one are tracked separately.
    first_imports: BTreeMap<(NodeId, DiskState, Key), u32>,
    /// The stale disks to which a peer has sent a version by another store of its own name, as an import can have.
    pub with_namesakes_version: BTreeSet<NodeId>,
    /// The nodes whose restored disk has a ring with one home for each key.
    restored_with_one_home: BTreeSet<NodeId>,
    pub boots: UncheckedBoots,
    /// The restored disks that were copied before their node had checked them.
    unchecked_copies: BTreeMap<NodeId, Period>,
    /// The highest fence in the cluster states that each node on a stale disk has received since its start.
    told_fences: BTreeMap<NodeId, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskState {
    Current,
    Stale,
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
        self.restored_with_one_home.remove(&node);
        self.unchecked_copies.remove(&node);
    }

    pub fn on_start(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, boot: u64) {
        self.told_fences.remove(&node);
        self.boots.on_start(snapshot, node, boot);
    }

    pub fn on_disk_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        let states = snapshot.disk(node).states();
        let writes = states.flat_map(|(_, state)| snapshot.truth.of_siblings(state));
        self.restored_writes.insert(node, writes.collect());
        self.nodes.insert(node);

        let disk = snapshot.disk(node);
        if let Some(period) = self.boots.period_of(disk) {
            self.unchecked_copies.insert(node, period);
        }

        let saved = disk.cluster.as_ref();
        if saved.is_some_and(|cluster| cluster.homes_per_key() == 1) {
            self.restored_with_one_home.insert(node);
        } else {
            self.restored_with_one_home.remove(&node);
        }
    }

    /// Returns the period in which the disk of `node` was copied, if its node had not checked it then.
    pub fn unchecked_copy(&self, node: NodeId) -> Option<Period> {
        self.unchecked_copies.get(&node).copied()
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
        let Input::Peer {
            from,
            message: Message::Membership(message),
        } = input
        else {
            return self.boots.on_input(snapshot, node, None);
        };

        // Only a digest says what the peer remembers of the node's store.
        let is_digest = matches!(
            message,
            MembershipMessage::Digest { .. } | MembershipMessage::Greeting { .. }
        );
        self.boots.on_input(snapshot, node, is_digest.then_some(*from));
        if let MembershipMessage::State { cluster, .. } = message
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

    /// Records when `node` is first left with versions that it has not created: by an import, or by a
    /// fallback if N is 1. `n` is the cluster's true N, but two restored disks may share an earlier one.
    pub fn on_input(&mut self, node: NodeId, start: u32, n: u8, input: &Input) {
        let has_one_home = |node| n == 1 || self.restored_with_one_home.contains(node);
        let key = match input {
            Input::Client(request) if matches!(request.op, ClientOp::Merge { .. }) => &request.key,
            Input::Peer {
                from,
                message: Message::Replica(ReplicaMessage::Write { key, .. }),
            } if has_one_home(&node) && has_one_home(from) => key,
            _ => return,
        };

        let disk = if self.contains(node) {
            DiskState::Stale
        } else {
            DiskState::Current
        };
        self.first_imports
            .entry((node, disk, key.clone()))
            .or_insert(start);
    }

    pub fn note_write(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, input: &Input) {
        if let Input::Peer {
            from,
            message: Message::Replica(ReplicaMessage::Write { siblings, .. }),
        } = input
            && self.contains(node)
        {
            // An import renames an actor in the upper half of its boot.
            let mut actors = siblings.versions().iter().map(|version| version.dot.actor);
            let store = snapshot.disk(*from).store;
            if actors.any(|actor| actor.node == *from && actor.store != store && actor.boot >> 32 == 0) {
                self.with_namesakes_version.insert(node);
            }
        }
    }

    /// Returns whether `node` has imported `key` before this `start`, on a disk in this `state`.
    pub fn has_imported(&self, node: NodeId, key: &Key, start: u32, state: DiskState) -> bool {
        let first = self.first_imports.get(&(node, state, key.clone()));
        first.is_some_and(|first| *first < start)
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

#[cfg(test)]
mod tests {
    use cartwheel_core::id::OpId;

    use super::*;
    use crate::oracles::test_history::{key, siblings};

    #[test]
    fn a_replicated_write_excuses_only_its_key_and_only_if_both_nodes_had_one_home() {
        let excused = |n, restored: &[u64]| {
            let mut disks = StaleDisks {
                nodes: [NodeId(1)].into(),
                restored_with_one_home: restored.iter().copied().map(NodeId).collect(),
                ..StaleDisks::default()
            };
            let message = Message::Replica(ReplicaMessage::Write {
                op: OpId(1),
                key: key(),
                siblings: siblings(&[]),
                hint_home: None,
                fence: 0,
                put_at: None,
                is_conditional: false,
            });
            disks.on_input(
                NodeId(1),
                1,
                n,
                &Input::Peer {
                    from: NodeId(2),
                    message,
                },
            );
            disks.has_imported(NodeId(1), &key(), 2, DiskState::Stale)
        };

        assert!(excused(1, &[]));
        assert!(excused(3, &[1, 2]));
        assert!(!excused(3, &[1]));
    }
}
