//! Records which disks a fault has made stale, and which nodes cannot know whether theirs is.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::WriteId;
use cartwheel_core::ClientOp;
use cartwheel_core::id::NodeId;
use cartwheel_core::internal::{Input, Message};
use cartwheel_core::message::ReplicaMessage;

use crate::world::cluster_snapshot::ClusterSnapshot;

/// The disks that a fault restored from a snapshot, or on which it destroyed synced updates.
#[derive(Debug, Default)]
pub struct StaleDisks {
    nodes: BTreeSet<NodeId>,
    /// The writes that each restored disk held when it was restored.
    restored_writes: BTreeMap<NodeId, BTreeSet<WriteId>>,
    /// How often each node had been started when it first received an import. Imports to a stale disk and to
    /// a current one are tracked separately.
    first_imports: BTreeMap<(NodeId, DiskState), u32>,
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
    }

    pub fn on_disk_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        let states = snapshot.disk(node).states();
        let writes = states.flat_map(|(_, state)| snapshot.truth.of_siblings(state));
        self.restored_writes.insert(node, writes.collect());
        self.nodes.insert(node);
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
    /// fallback if N is 1.
    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, input: &Input) {
        let is_import = match input {
            Input::Client(request) => matches!(request.op, ClientOp::Merge { .. }),
            Input::Peer {
                message: Message::Replica(ReplicaMessage::Write { .. }),
                ..
            } => snapshot
                .status(node)
                .is_some_and(|status| status.cluster().homes_per_key() == 1),
            _ => false,
        };
        if !is_import {
            return;
        }

        let disk = if self.contains(node) {
            DiskState::Stale
        } else {
            DiskState::Current
        };
        self.first_imports
            .entry((node, disk))
            .or_insert(snapshot.process(node).starts);
    }

    pub fn has_imported_before(&self, node: NodeId, start: u32, state: DiskState) -> bool {
        self.first_imports
            .get(&(node, state))
            .is_some_and(|first| *first < start)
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
