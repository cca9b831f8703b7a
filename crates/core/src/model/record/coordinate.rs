//! Adds a client's write to a record: issues its dot, and determines which stored versions it replaces.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Record, UpdateError, Write, WriteContent};
use crate::model::datatype::{CountRemoval, Edit, Kind, MergedValue, Mutation, RemovedCounts};
use crate::model::limits::Limits;
use crate::model::time::WallTime;
use crate::model::version::{
    Actor, CHANGE_LANE, Context, Dot, Expiry, Policy, Pruning, Receipts, Siblings, Value, Version,
    VersionVector, with_newest_retries,
};

/// The settings with which a store coordinates a write. [`Update::Coordinate`](super::Update::Coordinate)
/// describes them.
#[derive(Clone, Copy)]
pub(super) struct Coordination<'a> {
    pub new_actor: Actor,
    pub continuous_since: u64,
    pub past_entries_max: usize,
    pub pruning: &'a Pruning,
    pub policy: Policy,
    pub limits: &'a Limits,
}

impl Coordination<'_> {
    /// Returns whether `actor` belongs to this store, which cannot have forgotten any of its dots.
    fn may_continue(&self, actor: Actor) -> bool {
        actor.store == self.new_actor.store && actor.boot >= self.continuous_since
    }

    /// Prunes the causal history of a write to a record with the versions `stored`.
    fn pruned(&self, past: VersionVector, stored: &Siblings) -> Result<VersionVector, UpdateError> {
        self.pruning
            .apply(past, &actors(stored), self.past_entries_max)
            .ok_or(UpdateError::LongHistory)
    }
}

impl Record {
    /// Adds `write` to the record, unless the version of an earlier attempt suffices. Returns its dot.
    pub(super) fn coordinate_once(
        &mut self,
        write: &Write,
        earlier_dot: Option<Dot>,
        settings: Coordination<'_>,
    ) -> Result<Dot, UpdateError> {
        if let Some(dot) = write.dot_in(&self.siblings, earlier_dot)
            && !write.has_unknown_attempts(&self.siblings, settings.policy)
        {
            return Ok(dot);
        }
        self.coordinate(write, settings)
    }

    /// Issues a dot for `write`, and adds the new version to the record. Returns the dot.
    fn coordinate(&mut self, write: &Write, settings: Coordination<'_>) -> Result<Dot, UpdateError> {
        let version = match &write.value {
            WriteContent::Value(value) => self.version_of_value(write, value, settings)?,
            WriteContent::Changed(mutation) => {
                // The operation must not revive a value that has expired, but is still stored.
                self.siblings = write.without_expired(&self.siblings);
                self.version_of_change(write, mutation, settings)?
            }
        };

        let dot = version.dot;
        assert!(
            dot.counter > self.siblings.counter(dot.actor),
            "a write gets a dot that its record knows"
        );
        self.last_dot = Some(dot);
        self.stamp = None;

        let mut state = self
            .siblings
            .with(version, settings.policy)
            .without_values_behind_tombstone(settings.policy);
        if matches!(&write.value, WriteContent::Changed(mutation) if mutation.op.kind() == Kind::Map) {
            state = state.without_totals_of(dot.actor, settings.limits.totals_kept);
        }
        let before = core::mem::replace(&mut self.siblings, state);
        if settings.policy != Policy::KeepSiblings {
            self.prune_winner(dot, &before, settings)?;
        }
        Ok(dot)
    }

    /// Prunes the new version `dot` again if it has won by timestamp, and so has absorbed the causal
    /// histories of the losers in `before`.
    fn prune_winner(
        &mut self,
        dot: Dot,
        before: &Siblings,
        settings: Coordination<'_>,
    ) -> Result<(), UpdateError> {
        let [winner] = self.siblings.versions() else {
            return Ok(());
        };
        // An older winner is not pruned, because other homes may still have the versions that it replaced.
        if winner.dot != dot {
            return Ok(());
        }

        // Attempt entries count twice, because they are larger.
        let size = winner.past.entries().len() + winner.past.attempt_entries().len();
        if size <= settings.past_entries_max.min(settings.limits.retries_max) || has_data_type(before) {
            return Ok(());
        }

        let past = settings.pruned(winner.past.clone(), before)?;
        let past = with_newest_retries(past, settings.past_entries_max, settings.limits);
        self.siblings = Siblings::from_versions(alloc::vec![Version {
            past: past.with_receipts(winner.past.receipts().clone()),
            ..winner.clone()
        }]);
        Ok(())
    }

    fn version_of_value(
        &self,
        write: &Write,
        value: &Value,
        settings: Coordination<'_>,
    ) -> Result<Version, UpdateError> {
        let past = self.past_of(write, settings)?;
        let receipts = self.receipts_of(write, &past);
        let past = past.with_receipts(receipts);
        let is_free = |lane| self.is_lane_free(lane, write, &past);

        Ok(Version {
            dot: self.next_dot(0..CHANGE_LANE, is_free, &write.context.0, settings)?,
            removed: self
                .counts_removed_by(write, &past)
                .map_err(UpdateError::Mutation)?,
            expiry: self.expiry_of_value(write, &past),
            past,
            request: write.request,
            written_at: self.time_of(write, settings.policy),
            value: value.clone(),
        })
    }

    fn expiry_of_value(&self, write: &Write, past: &VersionVector) -> Expiry {
        let versions = self.siblings.versions().iter();
        let kept = versions.filter(|version| write.keeps_expiry && past.contains(version.dot));
        kept.map(|version| version.expiry)
            .filter(|expiry| *expiry != Expiry::NEVER)
            .fold(write.expiry, Expiry::max)
    }

    /// Returns the receipts in the context of `write`, and those of the versions that its causal history `past`
    /// replaces besides.
    fn receipts_of(&self, write: &Write, past: &VersionVector) -> Receipts {
        let context = &write.context.0;
        let is_unread = |version: &Version| past.contains(version.dot) && !context.contains(version.dot);
        let unread = self.siblings.receipts(is_unread);
        if unread.is_empty() {
            return context.receipts().clone();
        }

        // With its own receipt, a retry that replaces its earlier attempt would look deliberate.
        let own = write.hash_for_receipts();
        let others = unread.iter().filter(|receipt| Some(receipt.write) != own);
        others.chain(context.receipts().iter()).collect()
    }

    /// Returns whether `write`, with the causal history `past`, replaces every version that blocks `lane`.
    fn is_lane_free(&self, lane: Actor, write: &Write, past: &VersionVector) -> bool {
        self.siblings
            .versions()
            .iter()
            .filter(|version| version.dot.actor == lane)
            .all(|version| past.contains(version.dot) || !blocks_lane(version, write))
    }

    fn version_of_change(
        &self,
        write: &Write,
        mutation: &Mutation,
        settings: Coordination<'_>,
    ) -> Result<Version, UpdateError> {
        let merged = MergedValue::of(&self.siblings, mutation.op.kind());
        let is_free = |lane: Actor| merged.staying().iter().all(|dot| dot.actor != lane);
        let context = mutation
            .context
            .as_ref()
            .map_or(&write.context.0, |context| &context.0);
        let dot = self.next_dot(CHANGE_LANE..CHANGE_LANE + 1, is_free, context, settings)?;
        let dot = mutation.op.timed(dot, write.written_at);

        // The causal history omits the client's context, which may cover versions that have not arrived here
        // yet.
        let attempt = u32::try_from(write.attempt()).unwrap_or(u32::MAX);
        let Context(past) = Context(merged.past()).with_attempt(write.request, attempt);
        let past = past.with_newest_attempt(write.request, &self.siblings);
        let past = with_newest_retries(past, settings.past_entries_max, settings.limits);

        let receipts = self.siblings.receipts(|version| past.contains(version.dot));
        let past = past.with_receipts(receipts);

        // A delete may be all that this record has seen of a retry.
        let attempts = past
            .attempt_entries()
            .iter()
            .chain(merged.deleted().attempt_entries());
        let attempts: VersionVector = attempts.copied().collect();
        let retries = attempts.attempts();
        let edit = Edit {
            mutation,
            dot,
            request: write.request,
            attempt: write.attempt(),
            second: write.written_at.0 / 1_000_000,
            retries,
            limits: settings.limits,
            counts: match &mutation.context {
                _ if !write.is_exact => CountRemoval::ByDots,
                Some(Context(seen)) if !self.siblings.has_received(seen) => CountRemoval::Refused,
                _ => CountRemoval::Exact,
            },
        };

        // A retry can need a new version, but its operation must not be applied twice. If the value's log
        // has the request, that is safe, and the new dot then supersedes those of all earlier attempts.
        let is_applied = write.version_in(&self.siblings).is_some()
            || (merged.value.is_some() && write.receipt_in(&self.siblings).is_some());
        let value = if is_applied && !write.is_logged_in(&self.siblings) {
            merged.unchanged(edit)
        } else {
            merged.updated(edit).map_err(UpdateError::Mutation)?
        };

        Ok(Version {
            dot,
            past,
            request: write.request,
            written_at: write.written_at,
            value: Value::DataType(Arc::new(value)),
            removed: RemovedCounts::NONE,
            expiry: self
                .siblings
                .expiry_of_data_type()
                .filter(|_| write.keeps_expiry)
                .unwrap_or(write.expiry),
        })
    }

    /// Returns the causal history of the version that `write` creates.
    ///
    /// It contains the client's context. In a bucket that shows one value, it also contains all stored
    /// versions, unless the write may be outdated. A client cannot reconcile versions that it never sees, so
    /// they would accumulate.
    ///
    /// The history is pruned, with two exceptions. In a record with a data type, a stale version from a
    /// pruned actor would not be a harmless false sibling, but would bring deleted elements back. And a
    /// delete is not pruned, because a fallback cannot know which versions it replaces.
    fn past_of(&self, write: &Write, settings: Coordination<'_>) -> Result<VersionVector, UpdateError> {
        let mut seen = write.context.0.clone();
        if settings.policy == Policy::OneValue && !self.may_be_outdated(write) {
            seen.join(&self.siblings.context().0);
        }
        for tombstone in self.spent_tombstones(&write.context.0) {
            seen.join(&tombstone.past);
            seen.insert(tombstone.dot);
        }
        if settings.policy == Policy::KeepSiblings {
            self.assert_replaces_only_read_values(&seen, &write.context.0);
        }

        let seen = seen
            .with_latest(WallTime::default())
            .with_newest_attempt(write.request, &self.siblings);
        let seen = with_newest_retries(seen, settings.past_entries_max, settings.limits);

        if seen.entries().len() <= settings.past_entries_max
            || write.value == Value::Tombstone.into()
            || has_data_type(&self.siblings)
        {
            return Ok(seen);
        }
        settings.pruned(seen, &self.siblings)
    }

    fn assert_replaces_only_read_values(&self, past: &VersionVector, context: &VersionVector) {
        let versions = self.siblings.versions();
        for Version { dot, .. } in versions.iter().filter(|version| !version.is_tombstone()) {
            let was_replaced = || versions.iter().any(|other| other.past.contains(*dot));
            assert!(
                context.contains(*dot) || !past.contains(*dot) || was_replaced(),
                "a write replaces a value that its client has not read"
            );
        }
    }

    /// Returns the tombstones that a write replaces even if its `context` does not cover them, because no
    /// client would see them as a conflict: [retained](super::Stamp) ones, and those of expired values.
    ///
    /// Replacing one must not also replace an earlier sibling from the same actor, or the content of a data
    /// type whose expiry another home may have extended.
    fn spent_tombstones(&self, context: &VersionVector) -> impl Iterator<Item = &Version> {
        let versions = self.siblings.versions();
        let is_stamped = self.is_stamped();

        let unseen = versions.iter().filter(|version| !context.contains(version.dot));
        let mut staying = Vec::new();
        for version in unseen.clone() {
            // A write without a context would not inherit what this tombstone keeps.
            let keeps_removals = version.removed != RemovedCounts::NONE;
            if !version.has_expired()
                || keeps_removals
                || unseen.clone().any(|other| knows_content_of(version, other))
            {
                staying.push(version.dot);
            }
        }

        versions.iter().filter(move |version| {
            let Dot { actor, counter } = version.dot;
            if !version.has_expired() {
                return is_stamped;
            }
            // The expired content of a data type may still be renewed.
            if actor.is_change_lane() {
                return false;
            }
            is_stamped
                || !staying
                    .iter()
                    .any(|dot| dot.actor == actor && dot.counter <= counter)
        })
    }

    /// Returns whether `write` was forwarded, and a stored version is at least as recent. The client of that
    /// version may already have read `write`, as applied by another coordinator. A write that comes directly
    /// from its client is always new.
    fn may_be_outdated(&self, write: &Write) -> bool {
        write.was_forwarded && self.siblings.latest_time() >= Some(write.written_at)
    }

    /// Returns the timestamp of the version that `write` creates.
    ///
    /// A write must also be later than the versions that it replaces without having read them. Otherwise an older
    /// version, which one of those had hidden or deleted, could beat it by timestamp and come back.
    fn time_of(&self, write: &Write, policy: Policy) -> WallTime {
        let latest_unread = if policy == Policy::OneValue && !self.may_be_outdated(write) {
            self.siblings.latest_time()
        } else {
            let tombstones = self.spent_tombstones(&write.context.0);
            tombstones.map(|tombstone| tombstone.written_at).max()
        };

        match latest_unread {
            Some(WallTime(latest)) => write.written_at.max(WallTime(latest.saturating_add(1))),
            None => write.written_at,
        }
    }

    /// Returns the next dot for this record, in the first of `lanes` that is free.
    ///
    /// The record's actor continues only if this store cannot have forgotten any of its dots, and neither the
    /// record nor the client's context has a later one. Otherwise a new actor starts.
    fn next_dot(
        &self,
        lanes: core::ops::Range<u64>,
        is_free: impl Fn(Actor) -> bool,
        context: &VersionVector,
        settings: Coordination<'_>,
    ) -> Result<Dot, UpdateError> {
        let highest_known = |actor| self.siblings.counter(actor).max(context.counter(actor));

        if let Some(last) = self.last_dot
            && let Some(actor) = lanes
                .clone()
                .map(|lane| last.actor.in_lane(lane))
                .find(|&actor| is_free(actor))
            && settings.may_continue(actor)
            && highest_known(actor) <= last.counter
            && let Some(next) = (Dot { actor, ..last }).next()
        {
            return Ok(next);
        }

        let actor = settings.new_actor.in_lane(lanes.start);
        let counter = highest_known(actor);
        Dot { actor, counter }.next().ok_or(UpdateError::Spent)
    }
}

pub(super) fn actors(state: &Siblings) -> Vec<Actor> {
    state.versions().iter().map(|version| version.dot.actor).collect()
}

fn has_data_type(state: &Siblings) -> bool {
    state.versions().iter().any(Version::is_data_type)
}

/// Returns whether `write` must avoid the lane of `version`: that has expired, or will live more than twice
/// as long as `write`.
///
/// A causal history that covers a dot also covers the earlier dots of its lane. So if short-lived values
/// followed a long-lived one in the same lane, no write could replace their tombstones without replacing
/// that value too, and they would pile up.
fn blocks_lane(version: &Version, write: &Write) -> bool {
    let time_left = |expiry: Expiry| expiry.0.0.saturating_sub(write.written_at.0);
    version.has_expired() || time_left(version.expiry) / 2 > time_left(write.expiry)
}

/// Returns whether `other` is a data type with content that `version` may have seen.
fn knows_content_of(version: &Version, other: &Version) -> bool {
    let Value::DataType(value) = &other.value else {
        return false;
    };
    let mut dots = version.past.entries().iter().chain([&version.dot]);
    dots.any(|dot| dot.actor.is_change_lane() || value.clock().counter(dot.actor) > 0)
}
