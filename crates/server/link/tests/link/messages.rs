use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::datatype::{DataType, Kind, Mutation, Op, SetOp};
use cartwheel_core::id::{NodeId, OpId, RequestId, StoreId};
use cartwheel_core::message::{LivenessMessage, Message, ReplicaMessage};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Siblings, Value, Version, VersionVector};

pub const PING: Message = Message::Liveness(LivenessMessage::Ping);

fn dot(node: u64, counter: u64) -> Dot {
    Dot {
        actor: Actor {
            node: NodeId(node),
            store: StoreId(node),
            boot: 1,
            sequence: 1,
        },
        counter,
    }
}

fn state(dot: Dot, value: Value) -> Siblings {
    let past = VersionVector::default();
    let version = Version {
        dot,
        past,
        request: RequestId(1),
        written_at: WallTime(1),
        value,
        expiry: Expiry::NEVER,
        removed: Default::default(),
    };
    Siblings::from_versions(vec![version])
}

fn write_of(op: u64, siblings: Siblings) -> Message {
    let key = Key::new(b"b", b"k");
    Message::Replica(ReplicaMessage::Write {
        op: OpId(op),
        key,
        siblings,
        hint_home: None,
        fence: 0,
        is_conditional: false,
    })
}

fn data(bytes: usize) -> Siblings {
    state(dot(1, 1), Value::Data(vec![7; bytes].into()))
}

pub fn write(op: u64, bytes: usize) -> Message {
    write_of(op, data(bytes))
}

pub fn read(op: u64) -> Message {
    Message::Replica(ReplicaMessage::Read {
        op: OpId(op),
        key: Key::new(b"b", b"k"),
    })
}

pub fn read_reply(op: u64, bytes: usize) -> Message {
    Message::Replica(ReplicaMessage::ReadReply {
        op: OpId(op),
        result: Ok(data(bytes)),
        is_behind: false,
    })
}

/// A set that one node changes.
pub struct Set {
    node: u64,
    changes: u64,
    value: DataType,
}

impl Set {
    pub fn new(node: u64) -> Self {
        Self {
            node,
            changes: 0,
            value: DataType::new(Kind::Set),
        }
    }

    /// Adds elements of 1,000 bytes, and returns the write of the new version.
    pub fn add(&mut self, numbers: Range<u64>) -> Message {
        self.changes += 1;
        let adds = numbers
            .map(|number| Bytes::from(format!("{number:01000}")))
            .collect();
        let mutation = Mutation {
            op: Op::Set(SetOp {
                adds,
                removes: Vec::new(),
            }),
            context: None,
        };
        let dot = dot(self.node, self.changes);
        self.value
            .apply(&mutation, dot, RequestId(self.changes.into()))
            .unwrap();
        write_of(
            self.changes,
            state(dot, Value::DataType(Arc::new(self.value.clone()))),
        )
    }
}
