//! The [planted bugs](crate::model::flaw) in actors and repairs.

use crate::io::message::ReplicaMessage;
use crate::io::message::envelope::Message;
use crate::model::flaw::UNFENCED;
use crate::model::id::{NodeId, OpId, StoreId};
use crate::model::key::Key;
use crate::model::time::WallTime;
use crate::model::version::{Actor, Siblings};

pub(super) fn constant_actor(node: NodeId) -> Actor {
    Actor {
        node,
        store: StoreId(0),
        boot: 0,
        sequence: 0,
    }
}

pub(super) fn actor_from_clock(started_at: WallTime) -> Actor {
    let second = started_at.0 / 1_000_000;
    Actor {
        node: NodeId(0),
        store: StoreId(second),
        boot: 0,
        sequence: 0,
    }
}

pub(super) fn unfenced_write(op: OpId, key: Key, siblings: Siblings) -> Message {
    Message::Replica(ReplicaMessage::Write {
        op,
        key,
        siblings,
        hint_home: None,
        fence: UNFENCED,
        is_conditional: false,
    })
}
