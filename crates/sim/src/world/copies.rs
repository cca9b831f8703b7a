//! Locates all copies of a key: on disks, in messages, and in disk queues.

use cartwheel_core::Key;
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::internal::{Message, StorageOp, StorageRequest, Update};
use cartwheel_core::message::{ForwardMessage, ReplicaMessage};
use cartwheel_core::version::Siblings;

use super::cluster_snapshot::ClusterSnapshot;
use crate::util::node_index::NodeIndex;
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
        nodes.filter(|(process, _)| process.exists).flat_map(move |(process, node)| {
            [process.disk.read(key), process.disk.durable(key)].map(|held| (node.id(), held))
        })
    }

    /// Returns the durable state of `key` on each disk of the cluster that can read it.
    pub fn readable_copies(&self, key: &Key) -> impl Iterator<Item = &'a Siblings> {
        let disks = self.disks();
        // A copy that its node has dropped disappears with the next sync.
        disks.filter(|disk| !disk.is_damaged(key) && !disk.read(key).is_empty()).map(|disk| disk.durable(key))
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
        self.copies(key).map(|(_, held)| held).chain(self.copies_in_flight(key))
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

impl<'a> Payload<'a> {
    fn of_message(message: &'a Message) -> Option<Self> {
        match message {
            Message::Forward(
                ForwardMessage::Request { request, .. } | ForwardMessage::Offer { request, .. },
            ) => Some(Self::Request(*request)),
            Message::Replica(ReplicaMessage::Write { key, siblings, .. }) => {
                Some(Self::State(Some(key), siblings))
            }
            Message::Replica(ReplicaMessage::ReadReply { result: Ok(siblings), .. }) => {
                Some(Self::State(None, siblings))
            }
            _ => None,
        }
    }

    fn of_storage(request: &'a StorageRequest) -> Option<Self> {
        let StorageOp::Apply { key, update } = &request.op else { return None };
        match update {
            Update::Merge { siblings, .. } | Update::Salvage { siblings, .. } => {
                Some(Self::State(Some(key), siblings))
            }
            _ => update.write().map(|write| Self::Request(write.request)),
        }
    }
}
