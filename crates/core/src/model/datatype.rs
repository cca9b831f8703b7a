//! Data types: values whose concurrent versions merge automatically, so that clients never have to reconcile
//! siblings.
//!
//! A [`DataType`] is a state-based CRDT, as described by Almeida, Shoker and Baquero ("Delta state replicated
//! data types", 2018, section 7) and implemented in Riak's `riak_dt`. Every element carries the [`Dot`] under
//! which it was written, and the value has a [`clock`](DataType::clock) of all dots that it has seen. If the
//! clock contains a dot that no element carries, that element was removed. A merge can thus distinguish a
//! replica that does *not yet* have an element from one that has *already removed* it. No decision depends on
//! time.
//!
//! The dots are those of the versions. An operation is coordinated like any other write (see
//! [`Record`](crate::Record)): the coordinator's store merges the data types of all siblings,
//! applies the operation under the new version's dot, and replaces the siblings with the result. The new
//! state is then replicated, handed off, repaired and compared like any other. Concurrent operations on
//! different nodes create siblings, which [`MergedValue`] merges when a client next reads or modifies the
//! key.
//!
//! Unlike a version's causal history, the clock is never pruned. If it lost a dot, a removed element would
//! look like a new one.

pub(crate) mod counter;
mod deferred;
mod difference;
mod dots;
mod form;
mod grow_only;
mod gset;
mod hll;
mod imported_counts;
mod large;
#[cfg(test)]
mod laws;
mod map;
mod merged_value;
mod op;
mod op_run;
mod own_bytes;
mod register;
mod removed_counts;
pub(crate) mod request_log;
mod rewrite;
mod set;
mod size;
#[cfg(test)]
mod tests;
mod view;

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;

use self::deferred::Arrivals;
use self::dots::DotStore;
use self::form::Form;
use self::op_run::OpRun;
use self::removed_counts::Collector;
use self::request_log::Recorder;
use crate::model::encodings::attempt::Attempts;
use crate::model::id::RequestId;
use crate::model::limits::Limits;
use crate::model::version::{Dot, VersionVector};

pub use self::counter::{
    Count, CountPrefix, Counter, KEPT_REQUESTS_MAX, Origin, REQUESTS_MAX, RecentRequest,
};
pub use self::deferred::{DeferredRemovals, Removal, RemovalTarget};
pub use self::difference::Difference;
pub use self::dots::DotSet;
pub use self::form::SMALL_BYTES_MAX;
pub use self::gset::GSet;
pub use self::hll::{Hll, PRECISION_DEFAULT, PRECISION_MAX, PRECISION_MIN, RecentAdd, RecentAdds};
pub use self::map::{Entry, Field, FieldKind, FieldValue, Map};
pub use self::merged_value::MergedValue;
pub use self::op::{FieldOp, FlagOp, Kind, MapOp, Mutation, Op, Refusal, SetOp};
pub use self::register::{Flag, Register};
pub use self::removed_counts::{INHERITED_TOTALS_MAX, RemovedCounts, Totals};
pub use self::request_log::{CounterPaths, LoggedRequest, RequestEffect, RequestLog};
pub use self::set::Set;
pub use self::size::PART_BYTES;
pub use self::view::FieldView;

/// The maximum nesting depth of maps. The outermost map counts as one level.
pub const DEPTH_MAX: usize = 16;

/// The maximum number of [deferred removes](DeferredRemovals) in one value.
pub const DEFERRED_MAX: usize = 1_024;

/// The value of a counter, set, map or HyperLogLog, with the metadata that merges need.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DataType {
    clock: VersionVector,
    state: Form,
    deferred: DeferredRemovals,
    log: RequestLog,
    removed: RemovedCounts,
}

/// The content of a [`DataType`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum State {
    Counter(Counter),
    Set(Set),
    Map(Map),
    Hll(Hll),
    /// A grow-only set.
    GSet(GSet),
}

/// A mutation, with everything needed to apply it.
#[derive(Clone, Copy)]
pub(crate) struct Edit<'a> {
    pub mutation: &'a Mutation,
    pub dot: Dot,
    pub request: RequestId,
    /// The number of earlier attempts, or 0 if the client does not count them.
    pub attempt: u64,
    /// The time of the request, in seconds since 1970.
    pub second: u64,
    /// The attempt entries of the numbered retries that the key remembers.
    pub retries: Attempts<'a>,
    pub limits: &'a Limits,
    pub counts: CountRemoval,
}

/// How an operation removes a field that can have counters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CountRemoval {
    /// By dots alone, because some member's release would drop the totals.
    ByDots,
    Exact,
    /// Not at all, because the client has seen versions that this node lacks.
    Refused,
}

impl DataType {
    pub fn new(kind: Kind) -> Self {
        let state = match kind {
            Kind::Counter => State::Counter(Counter::default()),
            Kind::Set => State::Set(Set::default()),
            Kind::Map => State::Map(Map::default()),
            Kind::Hll => State::Hll(Hll::new(PRECISION_MAX)),
            Kind::GSet => State::GSet(GSet::default()),
        };
        Self {
            clock: VersionVector::EMPTY,
            state: Form::Small(state),
            deferred: DeferredRemovals::default(),
            log: RequestLog::default(),
            removed: RemovedCounts::NONE,
        }
    }

    /// Reassembles a value decoded from a peer or from disk.
    pub fn from_parts(clock: VersionVector, state: State, deferred: DeferredRemovals) -> Self {
        Self {
            clock,
            state: Form::of(state),
            deferred,
            log: RequestLog::default(),
            removed: RemovedCounts::NONE,
        }
    }

    /// Returns this value with other content, and the same clock and bookkeeping.
    #[must_use]
    pub fn with_state(&self, state: State) -> Self {
        Self {
            clock: self.clock.clone(),
            state: Form::of(state),
            deferred: self.deferred.clone(),
            log: self.log.clone(),
            removed: self.removed.clone(),
        }
    }

    pub fn request_log(&self) -> &RequestLog {
        &self.log
    }

    #[must_use]
    pub fn with_request_log(self, log: RequestLog) -> Self {
        Self { log, ..self }
    }

    /// Returns all dots that this value has seen, including those of removed elements.
    pub fn clock(&self) -> &VersionVector {
        &self.clock
    }

    /// Returns the state. A [large](Self::is_large) value materializes and caches it on the first call, which
    /// doubles its memory use.
    pub fn state(&self) -> &State {
        match &self.state {
            Form::Small(state) => state,
            Form::Large(large) => large.state(),
        }
    }

    /// Like [`state`](Self::state), but does not cache the state of a large value.
    pub fn to_state(&self) -> Cow<'_, State> {
        self.state.to_state()
    }

    /// Iterates over the elements of a set in order, with their dots, without copying. Empty for other kinds.
    pub fn elements(&self) -> impl Iterator<Item = (&[u8], &[Dot])> {
        let elements: Box<dyn Iterator<Item = _>> = match &self.state {
            Form::Large(large) => Box::new(large.elements()),
            Form::Small(State::Set(set)) => Box::new(set.elements_with_dots()),
            Form::Small(State::GSet(set)) => Box::new(set.as_set().elements_with_dots()),
            Form::Small(_) => Box::new(core::iter::empty()),
        };
        elements
    }

    /// Returns whether this is a set or map larger than [`SMALL_BYTES_MAX`]. Copies of such a value share
    /// their common content, so the cost of changes, merges and comparisons is proportional to what differs.
    pub fn is_large(&self) -> bool {
        matches!(self.state, Form::Large(_))
    }

    /// Returns whether a count in this value remembers request IDs itself, instead of leaving them to the log.
    pub fn has_ids_in_counts(&self) -> bool {
        match &self.state {
            Form::Small(State::Counter(counter)) => counter.remembered().next().is_some(),
            state => state.has_ids_in_counts(),
        }
    }

    /// Returns the removes that are waiting for missing dots.
    pub fn deferred(&self) -> &DeferredRemovals {
        &self.deferred
    }

    pub fn kind(&self) -> Kind {
        self.state.kind()
    }

    /// Merges two values of the same kind. The operation is commutative, associative and idempotent. If the
    /// kinds differ, returns this value unchanged.
    #[must_use]
    pub fn merge(&self, other: &Self) -> Self {
        if self.kind() != other.kind() {
            return self.clone();
        }

        let [own, theirs] = [self.state_to_merge_with(other), other.state_to_merge_with(self)];
        let state = own.merge(&self.clock, &theirs, &other.clock);
        let mut clock = self.clock.clone();
        clock.join(&other.clock);
        let mut merged = Self {
            clock,
            state,
            deferred: self.deferred.clone(),
            log: self.log.merge(&self.clock, &other.log, &other.clock),
            removed: self.removed.clone(),
        };

        merged.removed.join(&other.removed);
        merged.state.subtract(&merged.removed);
        merged.deferred.join(&other.deferred);
        merged.apply_deferred();
        merged
    }

    /// Removes everything written by the versions in `seen`, like a delete with that context.
    pub(crate) fn delete(&mut self, seen: &VersionVector) {
        let seen = &seen.with_generations_of(&self.clock);
        self.state.change(
            |selection| selection.add_written_by(seen),
            |state| state.remove_dots(seen),
        );
    }

    /// Applies the deletes among this value's siblings, and drops the deferred removes that were waiting for
    /// those siblings.
    fn apply_siblings(&mut self, arrivals: &Arrivals<'_>, removed: &RemovedCounts) {
        self.delete(arrivals.deleted);
        self.state.subtract(removed);
        if let Some(deferred) = removed.deferred() {
            self.state.apply_removals(deferred, &self.clock);
        }
        self.deferred.remove_arrived(&self.clock, arrivals);
    }

    /// Applies `mutation` under `dot`, with the default limits, to a value that has no siblings.
    pub fn apply(&mut self, mutation: &Mutation, dot: Dot, request: RequestId) -> Result<(), Refusal> {
        let none = &VersionVector::EMPTY;
        let edit = Edit {
            mutation,
            dot,
            request,
            attempt: 0,
            second: 0,
            retries: Attempts::default(),
            limits: &Limits::DEFAULT,
            counts: CountRemoval::Exact,
        };
        let arrivals = Arrivals {
            deleted: none,
            staying: &[],
            replaced: none,
        };
        self.edit(&edit, &arrivals)
    }

    fn edit(&mut self, edit: &Edit<'_>, arrivals: &Arrivals<'_>) -> Result<(), Refusal> {
        if self.grow(edit) {
            return Ok(());
        }

        let op = &edit.mutation.op;
        if op.depth() > DEPTH_MAX {
            return Err(Refusal::TooDeep { max: DEPTH_MAX });
        }

        let seen = edit.mutation.context.as_ref().map(|context| &context.0);
        // The context of an expired value lists no generations, but a merge may have renewed their content.
        let removable = seen.map(|seen| seen.with_generations_of(&self.clock));
        let mut run = OpRun {
            edit,
            seen: removable.as_ref(),
            path: Vec::new(),
            deferred: Vec::new(),
            recorder: Recorder::new(self, edit, arrivals.deleted),
            removed: Collector::new(removable.as_ref(), &self.log),
        };
        self.state
            .change(|selection| selection.add_op(op), |state| run.change(state, op))?;

        let removals = run.deferred;
        let removed = run.removed.finish();
        let log = run.recorder.finish(&self.clock);
        if let Some(seen) = &removable {
            self.remove_missed_attempts(&removals.iter(), seen);
        }

        let max = edit.limits.deferred_max;
        self.deferred.remove_arrived(&self.clock, arrivals);
        if let Some(seen) = seen
            && !removals.is_empty()
            && let Some(awaited) = arrivals.awaited(seen, &self.clock)
        {
            let before = self.deferred.len();
            for removal in removals {
                self.deferred.add(&awaited, removal);
            }
            // A merge can exceed the limit, which is no reason to reject an operation that defers no
            // additional remove.
            if self.deferred.len() > before.max(max) {
                return Err(Refusal::TooManyDeferred { max });
            }
        }

        self.state.subtract(&removed);
        self.removed.limit(&self.clock);
        self.removed.join(&removed);
        self.removed.forget(edit.dot.actor);

        self.log = log;
        self.forget_requests(edit, arrivals.deleted);
        self.clock.insert(edit.dot);
        Ok(())
    }

    /// Applies the deferred removes to newly arrived elements, and drops those that are complete.
    fn apply_deferred(&mut self) {
        if self.deferred.is_empty() {
            return;
        }

        self.state.apply_removals(&self.deferred, &self.clock);
        self.deferred.remove_completed(&self.clock);
    }

    /// Returns the size of the content in bytes: elements, field names, assigned values, counts and removed totals.
    pub fn value_bytes(&self) -> u64 {
        let state = match &self.state {
            Form::Large(large) => large.totals().value_bytes,
            Form::Small(State::Counter(counter)) => counter.value_bytes(),
            Form::Small(State::Set(set)) => set.elements().map(|element| element.len() as u64).sum(),
            Form::Small(State::Map(map)) => map.value_bytes(),
            Form::Small(State::Hll(hll)) => hll.registers().len() as u64,
            Form::Small(State::GSet(set)) => set.elements().map(|element| element.len() as u64).sum(),
        };
        state + self.removed.value_bytes()
    }

    /// Returns a copy with `convert` applied to every element and register value, but not to field names.
    #[must_use]
    pub fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        let state = match &*self.to_state() {
            State::Set(set) => State::Set(set.with_values(convert)),
            State::Map(map) => State::Map(map.with_values(convert)),
            State::GSet(set) => State::GSet(GSet::new(set.as_set().with_values(convert))),
            state @ (State::Counter(_) | State::Hll(_)) => state.clone(),
        };
        Self {
            deferred: self.deferred.with_values(convert),
            ..self.with_state(state)
        }
    }
}

impl State {
    fn kind(&self) -> Kind {
        match self {
            Self::Counter(_) => Kind::Counter,
            Self::Set(_) => Kind::Set,
            Self::Map(_) => Kind::Map,
            Self::Hll(_) => Kind::Hll,
            Self::GSet(_) => Kind::GSet,
        }
    }

    fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        match (self, other) {
            (Self::Counter(a), Self::Counter(b)) => Self::Counter(a.merge(clock, b, other_clock)),
            (Self::Set(a), Self::Set(b)) => Self::Set(a.merge(clock, b, other_clock)),
            (Self::Map(a), Self::Map(b)) => Self::Map(a.merge(clock, b, other_clock)),
            (Self::Hll(a), Self::Hll(b)) => Self::Hll(a.merge(clock, b, other_clock)),
            (Self::GSet(a), Self::GSet(b)) => Self::GSet(a.merge(b)),
            _ => self.clone(),
        }
    }

    fn remove_dots(&mut self, seen: &VersionVector) {
        match self {
            Self::Counter(counter) => counter.remove_dots(seen),
            Self::Set(set) => set.remove_dots(seen),
            Self::Map(map) => map.remove_dots(seen),
            Self::Hll(hll) => hll.remove_dots(seen),
            Self::GSet(set) => set.remove_dots(seen),
        }
    }

    /// Returns the counter at `path`, which is empty unless this is a map.
    fn counter_mut(&mut self, path: &[Field]) -> Option<&mut Counter> {
        match self {
            Self::Counter(counter) if path.is_empty() => Some(counter),
            Self::Map(map) => map.counter_mut(path),
            _ => None,
        }
    }

    fn remove_known(&mut self, Removal { path, removed }: &Removal, seen: &VersionVector) {
        match (self, removed) {
            (Self::Set(set), RemovalTarget::Element(element)) => set.remove_known(element, seen),
            (Self::Map(map), removed) => map.remove_known(path, removed, seen),
            _ => {}
        }
    }
}
