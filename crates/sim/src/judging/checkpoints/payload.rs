//! Finds the requests and the versions that are in the network, or in the queue of a disk.

use cartwheel_core::id::RequestId;
use cartwheel_core::internal::{Message, StorageOp, StorageRequest, Update};
use cartwheel_core::message::{ForwardMessage, ReplicaMessage};
use cartwheel_core::version::Siblings;

use crate::simulator::agenda::{Agenda, Event};
use crate::simulator::nodes::Nodes;

pub(super) enum Payload<'a> {
    /// The request may still get a dot.
    Request(RequestId),
    State(&'a Siblings),
}

impl<'a> Payload<'a> {
    pub fn under_way(agenda: &'a Agenda, nodes: &'a Nodes) -> impl Iterator<Item = Self> {
        let scheduled = agenda.iter().filter_map(|(_, event)| match event {
            Event::Request { request, .. } => Some(Self::Request(request.request)),
            Event::Deliver { message, .. } => Self::of_message(message),
            Event::Storage { request, .. } => Self::of_storage(request),
            _ => None,
        });
        let on_links =
            nodes.links.iter().flat_map(|links| links.messages()).filter_map(|(_, it)| Self::of_message(it));
        scheduled
            .chain(on_links)
            .chain(nodes.iter().flat_map(|it| it.device.waiting()).filter_map(Self::of_storage))
    }

    fn of_message(message: &'a Message) -> Option<Self> {
        match message {
            Message::Forward(
                ForwardMessage::Request { request, .. } | ForwardMessage::Offer { request, .. },
            ) => Some(Self::Request(*request)),
            Message::Replica(
                ReplicaMessage::Write { siblings, .. }
                | ReplicaMessage::ReadReply { result: Ok(siblings), .. },
            ) => Some(Self::State(siblings)),
            _ => None,
        }
    }

    fn of_storage(request: &'a StorageRequest) -> Option<Self> {
        let StorageOp::Apply { update, .. } = &request.op else { return None };
        Self::of_update(update)
    }

    fn of_update(update: &'a Update) -> Option<Self> {
        match update {
            Update::Coordinate { write, .. } => Some(Self::Request(write.request)),
            Update::CoordinateWithin { coordinate, .. } | Update::KeepingNames(coordinate) => {
                Self::of_update(coordinate)
            }
            Update::Merge { siblings, .. } | Update::Salvage { siblings, .. } => Some(Self::State(siblings)),
            _ => None,
        }
    }
}
