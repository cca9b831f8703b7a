//! The [planted bugs](crate::flaw) in actors and repairs.

use crate::flaw::UNFENCED;
use crate::id::{NodeId, OpId, StoreId};
use crate::internal::Message;
use crate::key::Key;
use crate::message::ReplicaMessage;
use crate::time::WallTime;
use crate::version::{Actor, Siblings};

pub(super) fn constant_actor(node: NodeId) -> Actor {
    Actor { node, store: StoreId(0), boot: 0, sequence: 0 }
}

pub(super) fn actor_from_clock(started_at: WallTime) -> Actor {
    let second = started_at.0 / 1_000_000;
    Actor { node: NodeId(0), store: StoreId(second), boot: 0, sequence: 0 }
}

pub(super) fn unfenced_write(op: OpId, key: Key, siblings: Siblings) -> Message {
    Message::Replica(ReplicaMessage::Write { op, key, siblings, owed: None, fence: UNFENCED })
}
