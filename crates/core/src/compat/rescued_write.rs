//! Marks the [rescued](crate::startup::Rescue) writes of a former member, whose other messages are ignored.
//! The mark is a hint for the sender itself.

use crate::id::NodeId;
use crate::internal::Message;
use crate::membership::Cluster;
use crate::message::ReplicaMessage;

/// Returns the `owed` field for the rescued writes of `sender`.
pub fn mark(cluster: &Cluster, sender: NodeId) -> Option<NodeId> {
    cluster.is_gone(sender).then_some(sender)
}

/// Removes the mark from `message`. Returns `true` if it had one.
pub fn take_rescue_mark(from: NodeId, message: &mut Message) -> bool {
    let Message::Replica(ReplicaMessage::Write { owed, .. }) = message else { return false };
    owed.take_if(|home| *home == from).is_some()
}
