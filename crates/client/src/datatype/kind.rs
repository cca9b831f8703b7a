//! The behavior that differs between data types.

use std::collections::BTreeSet;
use std::fmt::Debug;

use bytes::Bytes;
use cartwheel_riak::pb::message::{DtOp, DtType, DtValue, GSetOp, HllOp};

use super::map::{MapOps, MapValue};
use super::ops::{CounterOps, ElementOps, SetOps};

mod sealed {
    pub trait Seal {}
}

/// The type parameter of a [`DataType`](super::DataType). The trait is sealed: programs cannot add data
/// types.
pub trait Kind: sealed::Seal {
    /// The result of [`fetch`](super::DataType::fetch) and [`store`](super::DataType::store).
    type Value: Clone + Debug + Send + Sync;

    /// The changes that [`edit`](super::DataType::edit) collects until the next `store`.
    type Ops: Clone + Debug + Default + Send + Sync;

    #[doc(hidden)]
    const TYPE: DtType;

    /// Whether Riak can return the value in its response to an update.
    #[doc(hidden)]
    const SHOWN_BY_RIAK: bool = true;

    #[doc(hidden)]
    fn value(value: DtValue) -> Self::Value;

    /// Returns `None` if there are no operations.
    #[doc(hidden)]
    fn op(ops: &Self::Ops) -> Option<DtOp>;

    /// Returns whether the operations remove anything, which requires a context.
    #[doc(hidden)]
    fn removes(ops: &Self::Ops) -> bool {
        Self::removes_unseen(ops, None)
    }

    /// Returns whether the operations remove something that is not in the given value.
    #[doc(hidden)]
    fn removes_unseen(ops: &Self::Ops, seen: Option<&Self::Value>) -> bool {
        Self::removals_seen(ops, seen).contains(&false)
    }

    /// Returns for each removal whether the given value has its target. The order depends only on the
    /// operations.
    #[doc(hidden)]
    fn removals_seen(_: &Self::Ops, _: Option<&Self::Value>) -> Vec<bool> {
        Vec::new()
    }

    /// Returns a sum of increments that is too large for the protocol, if there is one.
    #[doc(hidden)]
    fn oversized_sum(_: &Self::Ops) -> Option<i128> {
        None
    }

    /// Returns whether applying the operations twice would change the result.
    #[doc(hidden)]
    fn adds_up(_: &Self::Ops) -> bool {
        false
    }
}

/// The [`Kind`] of a [`Counter`](super::Counter), whose value is an `i64`.
#[derive(Clone, Copy, Debug)]
pub enum CounterKind {}

/// The [`Kind`] of a [`Set`](super::Set), whose value is a `BTreeSet<Bytes>`.
#[derive(Clone, Copy, Debug)]
pub enum SetKind {}

/// The [`Kind`] of a [`Map`](super::Map), whose value is a [`MapValue`].
#[derive(Clone, Copy, Debug)]
pub enum MapKind {}

/// The [`Kind`] of a [`GSet`](super::GSet), whose value is a `BTreeSet<Bytes>`.
#[derive(Clone, Copy, Debug)]
pub enum GSetKind {}

/// The [`Kind`] of an [`Hll`](super::Hll), whose value is the estimated number of elements as a `u64`.
#[derive(Clone, Copy, Debug)]
pub enum HllKind {}

impl sealed::Seal for CounterKind {}
impl sealed::Seal for SetKind {}
impl sealed::Seal for MapKind {}
impl sealed::Seal for GSetKind {}
impl sealed::Seal for HllKind {}

impl Kind for CounterKind {
    type Value = i64;
    type Ops = CounterOps;
    const TYPE: DtType = DtType::Counter;

    fn value(value: DtValue) -> i64 {
        value.counter_value.unwrap_or_default()
    }

    fn op(ops: &CounterOps) -> Option<DtOp> {
        ops.op().map(|op| DtOp {
            counter_op: Some(op),
            ..DtOp::default()
        })
    }

    fn oversized_sum(ops: &CounterOps) -> Option<i128> {
        ops.oversized_sum()
    }

    fn adds_up(_: &CounterOps) -> bool {
        true
    }
}

impl Kind for SetKind {
    type Value = BTreeSet<Bytes>;
    type Ops = SetOps;
    const TYPE: DtType = DtType::Set;

    fn value(value: DtValue) -> BTreeSet<Bytes> {
        value.set_value.into_iter().collect()
    }

    fn op(ops: &SetOps) -> Option<DtOp> {
        ops.op().map(|op| DtOp {
            set_op: Some(op),
            ..DtOp::default()
        })
    }

    fn removals_seen(ops: &SetOps, seen: Option<&Self::Value>) -> Vec<bool> {
        ops.removals_seen(seen)
    }
}

impl Kind for MapKind {
    type Value = MapValue;
    type Ops = MapOps;
    const TYPE: DtType = DtType::Map;

    fn value(value: DtValue) -> MapValue {
        MapValue::from_entries(value.map_value)
    }

    fn op(ops: &MapOps) -> Option<DtOp> {
        ops.op().map(|op| DtOp {
            map_op: Some(op),
            ..DtOp::default()
        })
    }

    fn removals_seen(ops: &MapOps, seen: Option<&Self::Value>) -> Vec<bool> {
        ops.removals_seen(seen)
    }

    fn oversized_sum(ops: &MapOps) -> Option<i128> {
        ops.oversized_sum()
    }

    fn adds_up(ops: &MapOps) -> bool {
        ops.adds_up()
    }
}

impl Kind for GSetKind {
    type Value = BTreeSet<Bytes>;
    type Ops = ElementOps;
    const TYPE: DtType = DtType::Gset;
    const SHOWN_BY_RIAK: bool = false;

    fn value(value: DtValue) -> BTreeSet<Bytes> {
        value.gset_value.into_iter().collect()
    }

    fn op(ops: &ElementOps) -> Option<DtOp> {
        let op = GSetOp {
            adds: ops.adds.iter().cloned().collect(),
        };
        (!op.adds.is_empty()).then(|| DtOp {
            gset_op: Some(op),
            ..DtOp::default()
        })
    }
}

impl Kind for HllKind {
    type Value = u64;
    type Ops = ElementOps;
    const TYPE: DtType = DtType::Hll;

    fn value(value: DtValue) -> u64 {
        value.hll_value.unwrap_or_default()
    }

    fn op(ops: &ElementOps) -> Option<DtOp> {
        let op = HllOp {
            adds: ops.adds.iter().cloned().collect(),
        };
        (!op.adds.is_empty()).then(|| DtOp {
            hll_op: Some(op),
            ..DtOp::default()
        })
    }
}
