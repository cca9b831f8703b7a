//! Everything that a node asks of its driver.

use alloc::vec::Vec;

use super::{AdminReply, ClientReply};
use crate::id::NodeId;
use crate::internal::{Event, Message, StorageRequest};
use crate::listing::ListingReply;
use crate::membership::Contact;

/// An output of a node. The driver carries outputs out in the order in which the node added them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Output {
    /// This ends a call that began with [`Input::Client`](crate::internal::Input::Client).
    Reply(ClientReply),
    /// This ends a call that began with [`Input::Admin`](crate::internal::Input::Admin).
    AdminReply(AdminReply),
    /// The driver must use this contact for `node` from now on.
    Contact { node: NodeId, contact: Contact },
    /// The message may be lost.
    Send { to: NodeId, message: Message },
    /// The driver returns the result as [`Input::Storage`](crate::internal::Input::Storage).
    Storage(StorageRequest),
    /// The node expects no input in return.
    Event(Event),
    /// The driver must put the store aside, and restart this node on an empty one. The present store is an old copy:
    /// this is its boot `number`, but peers have seen the later boot `seen`. The store may contain data that was
    /// deleted and reaped everywhere since the copy was made. From now on, the node ignores all inputs. No acknowledged
    /// write is lost by this: the other homes hold them, as after the loss of a disk.
    StartOver { seen: u64, number: u64 },
    /// The driver must send a part of a listing to a client, or the reason why there is none.
    Coverage(ListingReply),
}

/// The buffer for a node's outputs. The caller of [`Node::handle`](crate::internal::Node::handle) owns and reuses it.
#[derive(Debug, Default)]
pub struct Outbox(Vec<Output>);

impl Outbox {
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// The outputs come in order. The outbox keeps its capacity.
    pub fn drain(&mut self) -> impl Iterator<Item = Output> + '_ {
        self.0.drain(..)
    }

    /// Drops all outputs. The outbox keeps its capacity.
    #[inline]
    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn outputs(&self) -> &[Output] {
        &self.0
    }

    /// Returns the outputs, so that a driver can take parts of them without moving the rest.
    pub fn outputs_mut(&mut self) -> &mut [Output] {
        &mut self.0
    }

    #[inline(always)]
    pub(crate) fn push(&mut self, output: Output) {
        self.0.push(output);
    }
}
