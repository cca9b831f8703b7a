//! Marks the [rescued](crate::machines::rescue::Rescue) writes of a former member, whose other messages are
//! ignored. The mark is a hint for the sender itself.

use crate::io::message::ReplicaMessage;
use crate::io::message::envelope::Message;
use crate::model::id::NodeId;
use crate::model::membership::Cluster;

/// Returns the `hint_home` field for the rescued writes of `sender`.
pub fn mark(cluster: &Cluster, sender: NodeId) -> Option<NodeId> {
    cluster.is_gone(sender).then_some(sender)
}

/// Removes the mark from `message`. Returns `true` if it had one.
pub fn take_rescue_mark(from: NodeId, message: &mut Message) -> bool {
    let Message::Replica(ReplicaMessage::Write { hint_home, .. }) = message else {
        return false;
    };
    hint_home.take_if(|home| *home == from).is_some()
}
