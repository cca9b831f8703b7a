//! Defines the messages for data types. Each dot is encoded as two numbers: the position of its actor in the value's
//! clock, counted from 0, and its counter.

use super::version::Vector;
use super::{BoundedList, NoData};
use crate::limits::{DEFERRED_CONTEXTS_MAX, DEFERRED_REMOVALS_MAX, ELEMENTS_MAX, VECTOR_ENTRIES_MAX};

schema! {
    message DataType {
        clock: Option<Vector> = 1,
        state: oneof State {
            Counter(Counter) = 2,
            Set(Elements) = 3,
            Map(Map) = 4,
            Hll(Hll) = 5,
            /// The elements have no dots.
            GSet(Elements) = 6,
        },
        deferred: Option<DeferredRemovals> = 7,
    }
}

pub type Counter = BoundedList<Count, VECTOR_ENTRIES_MAX>;
pub type Elements = BoundedList<Element, ELEMENTS_MAX>;
pub type Map = BoundedList<Entry, ELEMENTS_MAX>;
pub type DeferredRemovals = BoundedList<RemovalGroup, DEFERRED_CONTEXTS_MAX>;
pub type Removals = BoundedList<Removal, DEFERRED_REMOVALS_MAX>;

schema! {
    message Count {
        /// The position of the actor in the clock.
        actor: uint32 = 1,
        counter: uint64 = 2,
        increments_high: uint64 = 3,
        increments_low: uint64 = 4,
        decrements_high: uint64 = 5,
        decrements_low: uint64 = 6,
        /// The ids of the latest requests, oldest first.
        requests: repeated fixed64 = 7,
        /// The amounts that these requests added.
        amounts: repeated sint64 = 8,
    }

    /// An element of a set, or a value of a register. The value of a register has exactly one dot.
    message Element { value: bytes = 1, dots: repeated uint64 = 2 }

    message Entry {
        name: bytes = 1,
        presence: repeated uint64 = 2,
        value: oneof FieldValue {
            Counter(Counter) = 3,
            Register(Elements) = 4,
            Map(Map) = 5,
            Flag(Dots) = 6,
            Set(Elements) = 7,
        },
    }

    message Dots { dots: repeated uint64 = 1 }

    message Hll {
        precision: uint32 = 1,
        /// All registers, with one byte for each. This is empty if `sparse` is used.
        dense: bytes = 2,
        /// The registers that are not 0, in ascending order, with three bytes for each: the position (low byte first)
        /// and the value. This is empty if `dense` is used.
        sparse: bytes = 3,
    }

    /// The removals of a client that wait until the replica has received everything that the client had read.
    message RemovalGroup { seen: Option<Vector> = 1, removals: Option<Removals> = 2 }

    message Removal {
        path: Vec<Field> = 1,
        removed: oneof RemovalTarget { Field(NoData) = 2, Element: bytes = 3, Flag(NoData) = 4 },
    }

    message Field {
        name: bytes = 1,
        /// The code of the field's kind.
        kind: uint32 = 2,
    }

    message Mutation {
        /// If this is absent, a removal applies to everything that the coordinator finds.
        context: Option<Vector> = 1,
        op: oneof Op { Counter: sint64 = 2, Set(SetOp) = 3, Map(MapOp) = 4, Hll(HllOp) = 5, GSet(SetOp) = 6 },
    }

    message SetOp { adds: repeated bytes = 1, removes: repeated bytes = 2 }

    message HllOp { adds: repeated bytes = 1, precision: uint32 = 2 }

    message MapOp { removes: Vec<Field> = 1, updates: Vec<FieldUpdate> = 2 }

    message FieldUpdate {
        name: bytes = 1,
        op: oneof FieldOp {
            Counter: sint64 = 2,
            Register: bytes = 3,
            Map(MapOp) = 4,
            /// `true` turns the flag on, and `false` turns it off.
            Flag: bool = 5,
            Set(SetOp) = 6,
        },
    }

    message Refusal {
        kind: oneof RefusalKind {
            NoElement: bytes = 1,
            NoField(Field) = 2,
            /// The maximum depth.
            TooDeep: uint64 = 3,
            /// The maximum number of deferred removals.
            TooManyDeferred: uint64 = 4,
            TooLarge(Size) = 5,
        },
    }

    message Size { bytes: uint64 = 1, max: uint64 = 2 }
}
