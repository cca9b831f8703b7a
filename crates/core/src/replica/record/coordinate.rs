//! Adds a client's write to a record: issues its dot, and determines which stored versions it replaces.

use alloc::borrow::Cow;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Record, UpdateError, Write, WriteContent};
use crate::datatype::{MergedValue, Mutation, Op};
use crate::flaw::Flaw;
use crate::time::WallTime;
use crate::version::{
    Actor, Context, Dot, Policy, Siblings, Value, Version, VersionVector, pruned, pruned_by_counter,
};

impl Record {
    /// Issues a dot for `write`, and adds the write to the record. It returns the dot. The dot belongs to the actor
    /// `mint` if the record has no actor that may continue, for example because that actor is from a boot before
    /// `continuous_since`.
    pub(super) fn coordinate(
        &mut self,
        write: &Write,
        (mint, continuous_since): (Actor, u64),
        past_entries_max: usize,
        policy: Policy,
    ) -> Result<Dot, UpdateError> {
        let (dot, past, written_at, value) = match &write.value {
            WriteContent::Value(value) => {
                let dot = self.next_dot(&write.context.0, mint, continuous_since)?;
                let past = self.past_of(write, past_entries_max, policy);
                (dot, past, self.time_of(write, policy), value.clone())
            }
            WriteContent::Changed(mutation) => {
                // The change must not give a new life to a value that has expired, but is still stored.
                self.siblings = self.siblings.expired(write.written_at);
                let held = MergedValue::of(&self.siblings, mutation.op.kind());
                // If the record keeps a version of its own actor that the change does not replace, the new actor must
                // start: a past cannot contain a later dot of an actor without containing the earlier ones.
                let has_foreign = self.last_dot.is_some_and(|last| held.has_foreign(last.actor));
                let empty = VersionVector::EMPTY;
                let context = mutation.context.as_ref().map_or(&empty, |context| &context.0);
                let dot =
                    self.next_dot(context, mint, if has_foreign { u64::MAX } else { continuous_since })?;
                let value = held.updated(mutation, dot, write.request).map_err(UpdateError::Mutation)?;
                // The past contains exactly the versions that were merged. It does not contain the context of the
                // client, which may know versions that have not arrived here yet.
                let past = pruned(&held.past(), &held.parents(), past_entries_max);
                (dot, past, write.written_at, Value::DataType(Arc::new(value)))
            }
        };
        self.last_dot = Some(dot);
        let version = Version { dot, past, request: write.request, written_at, value, expiry: write.expiry };
        let state = self.siblings.with(version, policy).without_values_behind_tombstone(policy);
        let before = core::mem::replace(&mut self.siblings, state);
        // A version that wins by its time takes in the pasts of the losers. An older winner is not pruned again, because the
        // versions that it has replaced may still be on other homes.
        if let [winner] = self.siblings.versions()
            && winner.dot == dot
            && policy != Policy::KeepSiblings
            && winner.past.entries().len() > past_entries_max
            && !before.versions().iter().any(|version| matches!(version.value, Value::DataType(_)))
        {
            let parents: Vec<Actor> = before.versions().iter().map(|version| version.dot.actor).collect();
            let past = pruned(&winner.past, &parents, past_entries_max);
            self.siblings = Siblings::from_versions(alloc::vec![Version { past, ..winner.clone() }]);
        }
        Ok(dot)
    }

    /// Returns the past of the version that `write` creates.
    ///
    /// The past contains the context of the client. In a bucket that shows one value, it also contains all stored
    /// versions, unless the write may be outdated: a client cannot reconcile versions that it does not get, so they
    /// would accumulate.
    ///
    /// The past is pruned, except if the record contains a data type. An old copy of a data type, written by an actor
    /// that was pruned, would not be a harmless false sibling. It would bring deleted elements back, and removes
    /// would be deferred for ever, because they wait for dots that never arrive.
    fn past_of(&self, write: &Write, entries_max: usize, policy: Policy) -> VersionVector {
        let mut seen = write.context.0.clone();
        if policy == Policy::OneValue && !self.may_be_outdated(write) {
            seen.join(&self.siblings.context().0);
        }
        let seen = seen.with_latest(WallTime::default());
        let is_data_type = |version: &Version| matches!(version.value, Value::DataType(_));
        if seen.entries().len() <= entries_max || self.siblings.versions().iter().any(is_data_type) {
            return seen;
        }
        pruned(&seen, &self.actors(), entries_max)
    }

    fn actors(&self) -> Vec<Actor> {
        self.siblings.versions().iter().map(|version| version.dot.actor).collect()
    }

    /// Checks whether `write` was forwarded, and a stored version is as late as the write, or later. The client of the
    /// stored version may then have read `write` already, as a version from another coordinator. A write that came
    /// directly from its client is always new.
    fn may_be_outdated(&self, write: &Write) -> bool {
        let is_forwarded = write.context.forwarded_time() == Some(write.written_at);
        is_forwarded && self.siblings.latest_time() >= Some(write.written_at)
    }

    /// Returns the time of the version that `write` creates. In a bucket that shows one value, a write must be later
    /// than all versions that it replaces. Otherwise, an old version that is earlier than a replaced one could be later
    /// than the write, and be shown again.
    fn time_of(&self, write: &Write, policy: Policy) -> WallTime {
        match self.siblings.latest_time() {
            Some(WallTime(latest)) if policy == Policy::OneValue && !self.may_be_outdated(write) => {
                write.written_at.max(WallTime(latest.saturating_add(1)))
            }
            _ => write.written_at,
        }
    }

    /// Returns the next dot for this record. The record's own actor continues only if this store has been continuous
    /// since the actor was created, and if nobody, not even the client, knows a later dot of that actor. Otherwise the
    /// new actor `mint` starts.
    fn next_dot(
        &self,
        context: &VersionVector,
        mint: Actor,
        continuous_since: u64,
    ) -> Result<Dot, UpdateError> {
        let highest_known = |actor| self.siblings.counter(actor).max(context.counter(actor));
        let may_continue = |last: &Dot| {
            last.actor.store == mint.store
                && last.actor.boot >= continuous_since
                && highest_known(last.actor) <= last.counter
        };
        let next = self.last_dot.filter(may_continue).and_then(Dot::next);
        next.or_else(|| Dot { actor: mint, counter: highest_known(mint) }.next()).ok_or(UpdateError::Spent)
    }

    /// Call this before the write is coordinated.
    pub(super) fn apply_planted_bugs<'a>(
        &mut self,
        write: &'a Write,
        mint: Actor,
        (past_entries_max, policy): (usize, Policy),
        flaw: Option<Flaw>,
    ) -> Cow<'a, Write> {
        if flaw == Some(Flaw::PruneNewestActor) {
            let past = pruned_by_counter(&write.context.0, &self.actors(), past_entries_max);
            let context = Context(past.with_latest(write.context.0.latest()));
            return Cow::Owned(Write { context, ..write.clone() });
        }
        if flaw == Some(Flaw::AssignmentIgnoresContext)
            && let WriteContent::Changed(mutation) = &write.value
            && matches!(&mutation.op, Op::Map(op) if op.only_assigns())
        {
            let value = WriteContent::Changed(Arc::new(Mutation { op: mutation.op.clone(), context: None }));
            return Cow::Owned(Write { value, ..write.clone() });
        }
        if flaw == Some(Flaw::WinnerForgetsLosers)
            && policy == Policy::LastWriteWins
            && self.siblings.latest_time() < Some(write.written_at)
        {
            self.siblings = Siblings::default();
        }
        if flaw == Some(Flaw::ReceiveKeepsIncarnation) {
            self.last_dot = self.last_dot.or_else(|| self.last_received_dot(mint));
        }
        if flaw == Some(Flaw::VectorsWithoutDots) {
            return Cow::Owned(self.without_dots(write));
        }
        Cow::Borrowed(write)
    }

    /// Returns the last dot of the store of `mint` that the stored state knows. A planted bug continues the count
    /// there.
    fn last_received_dot(&self, mint: Actor) -> Option<Dot> {
        let seen = self.siblings.context().0;
        let is_own = |dot: &Dot| dot.actor.node == mint.node && dot.actor.store == mint.store;
        seen.entries().iter().copied().filter(is_own).max()
    }

    /// Returns `write` as a coordinator understands it if all siblings share one version vector, which is a planted
    /// bug. If the client did not know the whole state, the write replaces none of the stored versions.
    fn without_dots(&self, write: &Write) -> Write {
        let mut write = write.clone();
        if !write.context.0.covers(&self.siblings.context().0) {
            let first_stored = |actor| {
                let stored = self.siblings.versions().iter().filter(|version| version.dot.actor == actor);
                stored.map(|version| version.dot.counter).min().unwrap_or(u64::MAX)
            };
            let known = write.context.0.entries().iter();
            let before =
                known.map(|dot| Dot { counter: dot.counter.min(first_stored(dot.actor) - 1), ..*dot });
            write.context = Context(before.filter(|dot| dot.counter > 0).collect());
        }
        write
    }
}
