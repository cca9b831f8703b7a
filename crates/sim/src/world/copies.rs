//! Locates all copies of a key: on disks, in messages, and in disk queues.

use std::collections::BTreeSet;

use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::storage::{StorageOp, StorageRequest};
use cartwheel_core::version::Siblings;
use cartwheel_core::{Key, Update};

use super::cluster_snapshot::ClusterSnapshot;
use crate::util::index::NodeIndex;
use crate::world::disk::Disk;
use crate::world::event_queue::Event;

/// The content of a message, or of an update queued for a disk.
pub(crate) enum Payload<'a> {
    /// A request that may still get a dot.
    Request(RequestId),
    /// A key's state. The key is `None` in a reply, which does not include it.
    State(Option<&'a Key>, &'a Siblings),
}

impl<'a> ClusterSnapshot<'a> {
    /// Returns two copies of `key` per disk: the current state, and the state that would survive a crash now.
    pub fn copies(&self, key: &Key) -> impl Iterator<Item = (NodeId, &'a Siblings)> {
        let nodes = self.processes.iter().zip(NodeIndex::all(self.processes.len()));
        nodes
            .filter(|(process, _)| process.exists)
            .flat_map(move |(process, node)| {
                [process.disk.read(key), process.disk.durable(key)].map(|held| (node.id(), held))
            })
    }

    /// Returns the durable state of `key` on each disk of the cluster that can read it.
    pub fn readable_copies(&self, key: &Key) -> impl Iterator<Item = &'a Siblings> {
        self.disks().filter_map(|disk| disk.readable_copy(key))
    }

    /// Like [`readable_copies`](Self::readable_copies), without the `outdated` disks of former members. Such a
    /// disk is quarantined with everything that it had when it was copied.
    pub fn usable_copies(&self, key: &Key, outdated: &BTreeSet<NodeId>) -> Vec<&'a Siblings> {
        let mut copies = Vec::new();
        for (process, node) in self.processes.iter().zip(NodeIndex::all(self.processes.len())) {
            let has_left = self.statuses().any(|status| status.cluster().is_gone(node.id()));
            let is_quarantined = has_left && outdated.contains(&node.id());
            if process.exists && !is_quarantined {
                copies.extend(process.disk.readable_copy(key));
            }
        }
        copies
    }

    /// Returns the states of `key` that are in flight to a disk.
    pub fn copies_in_flight(&self, key: &Key) -> impl Iterator<Item = &'a Siblings> {
        self.payloads().filter_map(move |payload| match payload {
            Payload::State(Some(of), state) if of == key => Some(state),
            _ => None,
        })
    }

    /// Returns the states of `key` that are on a disk or in flight to one.
    pub fn all_copies(&self, key: &Key) -> impl Iterator<Item = &'a Siblings> {
        self.copies(key)
            .map(|(_, held)| held)
            .chain(self.copies_in_flight(key))
    }

    /// Returns everything in the network or in a disk queue, in no particular order.
    pub fn payloads(&self) -> impl Iterator<Item = Payload<'a>> + use<'a> {
        let scheduled = self.queue.iter().filter_map(|(_, event)| match event {
            Event::Request { request, .. } => Some(Payload::Request(request.request)),
            Event::Deliver { message, .. } => Payload::of_message(message),
            Event::Storage { request, .. } => Payload::of_storage(request),
            _ => None,
        });
        let on_links = self.links.into_iter().flat_map(|links| links.messages());
        let queued = self.processes.iter().flat_map(|process| process.device.waiting());

        scheduled
            .chain(on_links.filter_map(|(_, message)| Payload::of_message(message)))
            .chain(queued.filter_map(Payload::of_storage))
    }
}

impl Disk {
    pub fn readable_copy(&self, key: &Key) -> Option<&Siblings> {
        // A copy that its node has dropped disappears with the next sync.
        if self.is_damaged(key) || self.read(key).is_empty() {
            return None;
        }
        Some(self.durable(key))
    }
}

impl<'a> Payload<'a> {
    fn of_message(message: &'a Message) -> Option<Self> {
        match message {
            Message::Forward(
                ForwardMessage::Request { request, .. } | ForwardMessage::Offer { request, .. },
            ) => Some(Self::Request(*request)),
            Message::Replica(ReplicaMessage::Write { key, siblings, .. }) => {
                Some(Self::State(Some(key), siblings))
            }
            Message::Replica(ReplicaMessage::ReadReply {
                result: Ok(siblings), ..
            }) => Some(Self::State(None, siblings)),
            _ => None,
        }
    }

    fn of_storage(request: &'a StorageRequest) -> Option<Self> {
        let StorageOp::Apply { key, update } = &request.op else {
            return None;
        };
        match update {
            Update::Merge { siblings, .. } | Update::Rebuild { siblings, .. } => {
                Some(Self::State(Some(key), siblings))
            }
            _ => update.write().map(|write| Self::Request(write.request)),
        }
    }
}
