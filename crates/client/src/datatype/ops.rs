use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel_riak::pb::message::{CounterOp, SetOp};

/// The sum of the increments that have not been sent yet. A sum of 0 still creates the counter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CounterOps {
    by: Option<i128>,
}

/// The additions and removals that have not been sent yet. For each element, only the last call counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetOps {
    adds: BTreeSet<Bytes>,
    removes: BTreeSet<Bytes>,
}

/// The pending additions to a grow-only set or a HyperLogLog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ElementOps {
    pub(super) adds: BTreeSet<Bytes>,
}

/// A pending assignment to a register. Only the last assignment counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegisterOps {
    pub(super) value: Option<Bytes>,
}

/// A pending change to a flag. Only the last call to `enable` or `disable` counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FlagOps {
    pub(super) on: Option<bool>,
}

impl CounterOps {
    /// Adds `by`, which can be negative. [`store`](super::DataType::store) rejects a sum that overflows
    /// `i64`.
    pub fn increment(&mut self, by: i64) -> &mut Self {
        *self.by.get_or_insert(0) += i128::from(by);
        self
    }

    pub(super) fn op(&self) -> Option<CounterOp> {
        let by = i64::try_from(self.by?).ok()?;
        Some(CounterOp { increment: Some(by) })
    }

    pub(super) fn oversized_sum(&self) -> Option<i128> {
        self.by.filter(|by| i64::try_from(*by).is_err())
    }
}

impl SetOps {
    /// Adds an element, and cancels any pending removal of it.
    pub fn add(&mut self, element: impl Into<Bytes>) -> &mut Self {
        let element = element.into();
        self.removes.remove(&element);
        self.adds.insert(element);
        self
    }

    /// Removes an element, and cancels any pending addition of it.
    pub fn remove(&mut self, element: impl Into<Bytes>) -> &mut Self {
        let element = element.into();
        self.adds.remove(&element);
        self.removes.insert(element);
        self
    }

    pub(super) fn op(&self) -> Option<SetOp> {
        let op = SetOp {
            adds: self.adds.iter().cloned().collect(),
            removes: self.removes.iter().cloned().collect(),
        };
        (op != SetOp::default()).then_some(op)
    }

    /// Returns for each removed element whether `seen` has it.
    pub(super) fn removals_seen(&self, seen: Option<&BTreeSet<Bytes>>) -> Vec<bool> {
        self.removes
            .iter()
            .map(|element| seen.is_some_and(|seen| seen.contains(element)))
            .collect()
    }
}

impl ElementOps {
    /// Adds an element, which can never be removed.
    pub fn add(&mut self, element: impl Into<Bytes>) -> &mut Self {
        self.adds.insert(element.into());
        self
    }
}

impl RegisterOps {
    /// Assigns a value. Among concurrent assignments, the one with the latest timestamp wins.
    pub fn assign(&mut self, value: impl Into<Bytes>) -> &mut Self {
        self.value = Some(value.into());
        self
    }
}

impl FlagOps {
    /// Turns the flag on. If it is enabled and disabled concurrently, it stays on.
    pub fn enable(&mut self) -> &mut Self {
        self.on = Some(true);
        self
    }

    /// Turns the flag off, unless it is enabled concurrently.
    pub fn disable(&mut self) -> &mut Self {
        self.on = Some(false);
        self
    }
}
