//! Adds a client's write to a record: issues its dot, and determines which stored versions it replaces.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Record, UpdateError, Write, WriteContent};
use crate::datatype::MergedValue;
use crate::time::WallTime;
use crate::version::{Actor, Dot, Policy, Siblings, Value, Version, VersionVector, pruned};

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
                let past = self.past_of(write, past_entries_max, policy);
                // Behind a value that lives on, no write can replace the expired ones of the same actor. So they must not pile up.
                let is_left = |version: &&Version| version.has_expired() && !past.contains(version.dot);
                let mut left = self.siblings.versions().iter().filter(is_left);
                let is_blocked = self.last_dot.is_some_and(|last| left.any(|it| it.dot.actor == last.actor));
                let dot = self.next_dot(
                    &write.context.0,
                    mint,
                    if is_blocked { u64::MAX } else { continuous_since },
                )?;
                (dot, past, self.time_of(write, policy), value.clone())
            }
            WriteContent::Changed(mutation) => {
                // The change must not give a new life to a value that has expired, but is still stored.
                self.siblings = self.siblings.expired(write.expired_until());
                let held = MergedValue::of(&self.siblings, mutation.op.kind()).sparing_deletes();
                let may_continue = self.last_dot.is_some_and(|last| held.may_follow(last));
                let empty = VersionVector::EMPTY;
                let context = mutation.context.as_ref().map_or(&empty, |context| &context.0);
                let dot =
                    self.next_dot(context, mint, if may_continue { continuous_since } else { u64::MAX })?;
                let value = held.updated(mutation, dot, write.request).map_err(UpdateError::Mutation)?;
                // The past contains exactly the versions that were merged. It does not contain the context of the
                // client, which may know versions that have not arrived here yet.
                let past = pruned(&held.past(), &held.parents(), past_entries_max);
                (dot, past, write.written_at, Value::DataType(Arc::new(value)))
            }
        };
        assert!(dot.counter > self.siblings.counter(dot.actor), "a write gets a dot that its record knows");
        self.last_dot = Some(dot);
        self.stamp = None;
        let version = Version { dot, past, request: write.request, written_at, value, expiry: write.expiry };
        let state = self.siblings.with(version, policy).without_values_behind_tombstone(policy);
        let before = core::mem::replace(&mut self.siblings, state);
        // A version that wins by its time takes in the pasts of the losers. An older winner is not pruned again, because the
        // versions that it has replaced may still be on other homes.
        if let [winner] = self.siblings.versions()
            && winner.dot == dot
            && policy != Policy::KeepSiblings
            && winner.past.entries().len() + winner.past.attempt_entries().len() > past_entries_max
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
    /// would be deferred for ever, because they wait for dots that never arrive. A delete is not pruned either, because a
    /// fallback cannot know which versions it replaces.
    fn past_of(&self, write: &Write, entries_max: usize, policy: Policy) -> VersionVector {
        let mut seen = write.context.0.clone();
        if policy == Policy::OneValue && !self.may_be_outdated(write) {
            seen.join(&self.siblings.context().0);
        }
        for tombstone in self.spent_tombstones(&write.context.0) {
            seen.join(&tombstone.past);
            seen.insert(tombstone.dot);
        }
        let seen = seen.with_latest(WallTime::default()).with_newest_attempt(write.request, &self.siblings);
        let is_data_type = |version: &Version| matches!(version.value, Value::DataType(_));
        if seen.entries().len() + seen.attempt_entries().len() <= entries_max
            || write.value == Value::Tombstone.into()
            || self.siblings.versions().iter().any(is_data_type)
        {
            return seen;
        }
        pruned(&seen, &self.actors(), entries_max)
    }

    /// Returns the tombstones that a write with `context` replaces without having read them, because they are no conflict for a
    /// client: the [stamped](super::Stamp) ones, and those of expired values. None may take an earlier sibling of its actor along.
    fn spent_tombstones(&self, context: &VersionVector) -> impl Iterator<Item = &Version> {
        let (versions, is_stamped) = (self.siblings.versions(), self.is_stamped());
        let is_needed = move |other: &Version, Dot { actor, counter }| {
            let is_earlier = other.dot.actor == actor && other.dot.counter < counter;
            // The past of the write would remove content of a data type.
            (is_earlier || matches!(other.value, Value::DataType(_)))
                && !other.has_expired()
                && !context.contains(other.dot)
        };
        versions.iter().filter(move |it| {
            is_stamped || (it.has_expired() && !versions.iter().any(|other| is_needed(other, it.dot)))
        })
    }

    pub(super) fn actors(&self) -> Vec<Actor> {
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
}
