//! Everything that a node asks of its driver.

use alloc::vec::Vec;

use super::AdminReply;
use super::reply::ClientReply;
use crate::io::boundary::event::Event;
use crate::io::message::envelope::Message;
use crate::io::storage::request::StorageRequest;
use crate::model::id::NodeId;
use crate::model::listing::ListingReply;
use crate::model::membership::Contact;

/// An output of a node. The driver must carry out outputs in the order in which the node added them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Output {
    /// The response to an [`Input::Client`](crate::Input::Client).
    Reply(ClientReply),
    /// The response to an [`Input::Admin`](crate::Input::Admin).
    AdminReply(AdminReply),
    /// The contact that the driver must use for `node` from now on.
    Contact { node: NodeId, contact: Contact },
    /// A message to send. Delivery is best-effort.
    Send { to: NodeId, message: Message },
    /// A storage request, whose result the driver passes back as
    /// [`Input::Storage`](crate::Input::Storage).
    Storage(StorageRequest),
    /// An event to log or count. The node expects no input in return.
    Event(Event),
    /// The driver must quarantine the store and restart this node on an empty one. The store is a stale copy:
    /// this is its boot `number`, but peers have seen the later boot `seen`. It may contain data that has
    /// since been deleted and reaped everywhere. The node ignores all further inputs. No acknowledged write
    /// is lost, because the other homes hold them, as after the loss of a disk.
    StartOver { seen: u64, number: u64 },
    /// Part of a listing, or an error, for the driver to send to a client.
    Listing(ListingReply),
}

/// The buffer for a node's outputs. The caller of [`Node::handle`](crate::Node::handle) owns and
/// reuses it.
#[derive(Debug, Default)]
pub struct Outbox(Vec<Output>);

impl Outbox {
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Removes the outputs in order. The outbox keeps its capacity.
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
