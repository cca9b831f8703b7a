//! Data types are values whose concurrent versions merge automatically, so that clients never have to reconcile siblings.
//!
//! A [`DataType`] is a state-based CRDT, as described by Almeida, Shoker and Baquero ("Delta state replicated data
//! types", 2018, section 7), and as implemented in Riak's `riak_dt`. Every element carries the [`Dot`] under which it
//! was written. The value also has a [`clock`](DataType::clock), which contains all dots that the value knows. If the
//! clock contains a dot but no element carries it, the element was removed. So a merge can distinguish a copy that
//! does *not yet* have an element from a copy that has *already removed* it. No decision depends on the time.
//!
//! The dots are those of the versions. A change is coordinated like any other write (see
//! [`Record`](crate::replica::Record)): the coordinator's store merges the data types of all siblings, applies the
//! change with the dot of the new version, and replaces the siblings with the result. The new state is then
//! replicated, handed off, repaired and compared like any other state. Concurrent changes on different nodes create
//! siblings, and [`MergedValue`] merges them when a client next reads or changes the key.
//!
//! The clock is never pruned, unlike the past of a version. If the clock lost a dot, a removed element would look
//! like a new one.

mod counter;
mod deferred;
mod dots;
mod hll;
#[cfg(test)]
mod laws;
mod map;
mod merged_value;
mod op;
mod register;
mod rewrite;
mod set;
mod size;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use bytes::Bytes;

use self::dots::DotStore;
#[expect(deprecated, reason = "programs for earlier releases use the old names")]
#[doc(hidden)]
pub use crate::former_names::{Deferred, Held, Recent, Removed};
use crate::id::RequestId;
use crate::version::{Dot, VersionVector};

pub use counter::{Count, Counter, REQUESTS_MAX, RecentRequest};
pub use deferred::{DeferredRemovals, Removal, RemovalTarget};
pub use dots::DotSet;
pub use hll::{Hll, PRECISION_DEFAULT, PRECISION_MAX, PRECISION_MIN};
pub use map::{Entry, Field, FieldKind, FieldValue, Map};
pub use merged_value::MergedValue;
pub use op::{FieldOp, FlagOp, Kind, MapOp, Mutation, Op, Refusal, SetOp};
pub use register::{Flag, Register};
pub use set::Set;

/// The outermost map counts as one level.
pub const DEPTH_MAX: usize = 16;

/// The maximum number of [deferred removes](DeferredRemovals) in one value.
pub const DEFERRED_MAX: usize = 1_024;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DataType {
    clock: VersionVector,
    state: State,
    deferred: DeferredRemovals,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum State {
    Counter(Counter),
    Set(Set),
    Map(Map),
    Hll(Hll),
    /// A set that only grows.
    GSet(BTreeSet<Bytes>),
}

struct OpRun<'a> {
    /// The dot of the new version.
    dot: Dot,
    request: RequestId,
    /// The context of the client, if it has sent one.
    seen: Option<&'a VersionVector>,
    /// The fields that lead from the outermost map to the value that is being changed.
    path: Vec<Field>,
    /// The removes of this operation. They must be deferred if this copy lacks dots of the context.
    deferred: Vec<Removal>,
}

impl DataType {
    pub fn new(kind: Kind) -> Self {
        let state = match kind {
            Kind::Counter => State::Counter(Counter::default()),
            Kind::Set => State::Set(Set::default()),
            Kind::Map => State::Map(Map::default()),
            Kind::Hll => State::Hll(Hll::new(PRECISION_MAX)),
            Kind::GSet => State::GSet(BTreeSet::new()),
        };
        Self { clock: VersionVector::EMPTY, state, deferred: DeferredRemovals::default() }
    }

    /// Creates a value that came from a peer or a disk.
    pub fn from_parts(clock: VersionVector, state: State, deferred: DeferredRemovals) -> Self {
        Self { clock, state, deferred }
    }

    /// Returns all dots that this value knows, including those of removed elements.
    pub fn clock(&self) -> &VersionVector {
        &self.clock
    }

    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the removes that wait for missing dots.
    pub fn deferred(&self) -> &DeferredRemovals {
        &self.deferred
    }

    pub fn kind(&self) -> Kind {
        match &self.state {
            State::Counter(_) => Kind::Counter,
            State::Set(_) => Kind::Set,
            State::Map(_) => Kind::Map,
            State::Hll(_) => Kind::Hll,
            State::GSet(_) => Kind::GSet,
        }
    }

    /// Merges two values of the same kind. The operation is commutative, associative and idempotent. If the kinds
    /// differ, the function returns this value without a change.
    #[must_use]
    pub fn merge(&self, other: &Self) -> Self {
        let (own_clock, other_clock) = (&self.clock, &other.clock);
        let state = match (&self.state, &other.state) {
            (State::Counter(a), State::Counter(b)) => State::Counter(a.merge(own_clock, b, other_clock)),
            (State::Set(a), State::Set(b)) => State::Set(a.merge(own_clock, b, other_clock)),
            (State::Map(a), State::Map(b)) => State::Map(a.merge(own_clock, b, other_clock)),
            (State::Hll(a), State::Hll(b)) => State::Hll(a.merge(b)),
            (State::GSet(a), State::GSet(b)) => State::GSet(a.union(b).cloned().collect()),
            _ => return self.clone(),
        };
        let mut clock = own_clock.clone();
        clock.join(other_clock);
        let mut merged = Self { clock, state, deferred: self.deferred.clone() };
        merged.deferred.join(&other.deferred);
        merged.apply_deferred();
        merged
    }

    /// Removes everything that was written by dots in `seen`, like a delete by a client that knew exactly these dots.
    /// Values that only grow keep their content. The dots of the deletes themselves (`tombstones`) are only added to
    /// the clock.
    pub(crate) fn delete(&mut self, seen: &VersionVector, tombstones: &[Dot]) {
        match &mut self.state {
            State::Counter(counter) => counter.remove_dots(seen),
            State::Set(set) => set.remove_dots(seen),
            State::Map(map) => map.remove_dots(seen),
            State::Hll(_) | State::GSet(_) => {}
        }
        self.clock.join(seen);
        tombstones.iter().for_each(|&dot| self.clock.insert(dot));
        self.apply_deferred();
    }

    pub fn apply(&mut self, mutation: &Mutation, dot: Dot, request: RequestId) -> Result<(), Refusal> {
        self.apply_with_foreign(&[], mutation, dot, request)
    }

    /// Applies a client's change if the key also has siblings that cannot be merged into this value. The dots of these
    /// siblings (`foreign`) are part of the client's context, like those of this value. Removes do not wait for them,
    /// because nothing in this value was written under these dots.
    pub(crate) fn apply_with_foreign(
        &mut self,
        foreign: &[Dot],
        mutation: &Mutation,
        dot: Dot,
        request: RequestId,
    ) -> Result<(), Refusal> {
        if mutation.op.depth() > DEPTH_MAX {
            return Err(Refusal::TooDeep { max: DEPTH_MAX });
        }
        let seen = mutation.context.as_ref().map(|context| &context.0);
        let mut run = OpRun { dot, request, seen, path: Vec::new(), deferred: Vec::new() };
        match (&mut self.state, &mutation.op) {
            (State::Counter(counter), Op::Counter(amount)) => counter.increment(dot, request, *amount),
            (State::Set(set), Op::Set(op)) => run.change_set(set, op)?,
            (State::Map(map), Op::Map(op)) => run.change_map(map, op)?,
            (State::Hll(hll), Op::Hll { precision, adds }) => {
                *hll = hll.reduced(*precision);
                adds.iter().for_each(|element| hll.add(element));
            }
            (State::GSet(set), Op::GSet(adds)) => set.extend(adds.iter().cloned()),
            _ => {}
        }
        self.deferred.remove_arrived(&self.clock, foreign);
        let missing = deferred::missing(seen.map_or(&[], VersionVector::entries), &self.clock, foreign);
        if !missing.is_empty() && !run.deferred.is_empty() {
            let before = self.deferred.len();
            run.deferred.into_iter().for_each(|removal| self.deferred.add(&missing, removal));
            // A merge can exceed the limit. This is no reason to refuse an operation that defers no further remove.
            let after = self.deferred.len();
            if after > before && after > DEFERRED_MAX {
                return Err(Refusal::TooManyDeferred { max: DEFERRED_MAX });
            }
        }
        self.clock.insert(dot);
        Ok(())
    }

    /// Makes room by ending the removes that wait only for dots in `past`. Those that the clock lacks have expired here, and are in
    /// every context. They can still arrive from a home that has renewed them, so the removes stay for as long as they can.
    fn stop_waiting_for(&mut self, past: &VersionVector) {
        if self.deferred.len() > DEFERRED_MAX / 2 {
            let mut known = self.clock.clone();
            known.join(past);
            self.deferred.remove_completed(&known);
        }
    }

    /// Applies the deferred removes to elements that have arrived since, and deletes the completed ones.
    fn apply_deferred(&mut self) {
        for (seen, Removal { path, removed }) in self.deferred.removals() {
            match (&mut self.state, removed) {
                (State::Set(set), RemovalTarget::Element(element)) => set.remove_known(element, &seen),
                (State::Map(map), removed) => map.remove_known(path, removed, &seen),
                _ => {}
            }
        }
        self.deferred.remove_completed(&self.clock);
    }

    /// Returns the size of the content in bytes: elements, field names, assigned values and counts.
    pub fn value_bytes(&self) -> u64 {
        match &self.state {
            State::Counter(counter) => counter.value_bytes(),
            State::Set(set) => set.elements().map(|element| element.len() as u64).sum(),
            State::Map(map) => map.value_bytes(),
            State::Hll(hll) => hll.registers().len() as u64,
            State::GSet(set) => set.iter().map(|element| element.len() as u64).sum(),
        }
    }

    /// Returns a copy in which `convert` has replaced every element and every assigned value, but no field name.
    #[must_use]
    pub fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        let state = match &self.state {
            State::Set(set) => State::Set(set.with_values(convert)),
            State::Map(map) => State::Map(map.with_values(convert)),
            State::GSet(set) => State::GSet(set.iter().map(convert).collect()),
            State::Counter(_) | State::Hll(_) => self.state.clone(),
        };
        Self { clock: self.clock.clone(), state, deferred: self.deferred.with_values(convert) }
    }
}

impl OpRun<'_> {
    fn change_set(&mut self, set: &mut Set, op: &SetOp) -> Result<(), Refusal> {
        op.adds.iter().for_each(|element| set.add(self.dot, element.clone()));
        for element in &op.removes {
            match self.seen {
                None => set.remove(element)?,
                Some(seen) => {
                    set.remove_known(element, seen);
                    self.defer(RemovalTarget::Element(element.clone()));
                }
            }
        }
        Ok(())
    }

    fn change_map(&mut self, map: &mut Map, op: &MapOp) -> Result<(), Refusal> {
        for field in &op.removes {
            match self.seen {
                None => map.remove(field)?,
                Some(seen) => {
                    map.remove_known(core::slice::from_ref(field), &RemovalTarget::Field, seen);
                    self.path.push(field.clone());
                    self.defer(RemovalTarget::Field);
                    self.path.pop();
                }
            }
        }
        for (name, op) in &op.updates {
            let field = Field { name: name.clone(), kind: op.kind() };
            let value = map.touch(self.dot, field.clone());
            self.path.push(field);
            self.change_field(value, op)?;
            self.path.pop();
        }
        Ok(())
    }

    fn change_field(&mut self, value: &mut FieldValue, op: &FieldOp) -> Result<(), Refusal> {
        match (value, op) {
            (FieldValue::Counter(counter), FieldOp::Counter(amount)) => {
                counter.increment(self.dot, self.request, *amount);
            }
            (FieldValue::Register(register), FieldOp::Register(value)) => {
                register.assign(self.dot, value.clone());
                // The client may have read values that have not arrived here. They must not win when they do.
                self.defer(RemovalTarget::Field);
            }
            (FieldValue::Map(map), FieldOp::Map(op)) => self.change_map(map, op)?,
            (FieldValue::Set(set), FieldOp::Set(op)) => self.change_set(set, op)?,
            (FieldValue::Flag(flag), FieldOp::Flag(op)) => self.change_flag(flag, *op),
            _ => {}
        }
        Ok(())
    }

    fn change_flag(&mut self, flag: &mut Flag, op: FlagOp) {
        match (op, self.seen) {
            (FlagOp::Enable, _) => flag.0.replace(self.dot),
            (FlagOp::Disable, None) => *flag = Flag::default(),
            (FlagOp::Disable, Some(seen)) => {
                flag.remove_dots(seen);
                self.defer(RemovalTarget::Flag);
            }
        }
    }

    fn defer(&mut self, removed: RemovalTarget) {
        self.deferred.push(Removal { path: self.path.clone(), removed });
    }
}
