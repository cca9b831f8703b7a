//! Takes out of a map's counters the other attempts of a numbered increment that a client has removed.
//!
//! A count is a sum that only its actor changes. So this is settled like an [increment](super::increments) that
//! was counted twice: readers subtract the amount, the actor does so for good with its next increment of that
//! counter, and the log keeps the entries until then.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::LoggedRequest;
use crate::model::datatype::counter::CountedRequest;
use crate::model::datatype::{DataType, Field};
use crate::model::encodings::attempt::{Attempts, RequestHash};
use crate::model::version::{Dot, VersionVector, WriteHash};

/// An attempt that the counter at `path` still includes, although its request was removed from there.
pub(super) struct RemovedIncrement {
    pub path: Vec<Field>,
    pub attempt: CountedRequest,
}

impl DataType {
    /// Returns a copy for readers without the removed increments, or `None` if there are none. `deleted` is what
    /// the siblings have deleted, and `retries` are the attempt entries of the key.
    pub(in crate::model::datatype) fn without_removed_increments(
        &self,
        deleted: &VersionVector,
        retries: Attempts<'_>,
    ) -> Option<Self> {
        let removed = self.removed_increments(deleted, retries);
        if removed.is_empty() {
            return None;
        }

        let mut readable = self.clone();
        readable.state.change(
            |selection| selection.add_fields(removed.iter().map(|increment| &increment.path[..])),
            |state| {
                for RemovedIncrement { path, attempt } in &removed {
                    if let Some(counter) = state.counter_mut(path) {
                        counter.subtract_attempt(attempt);
                    }
                }
            },
        );

        // A response is merged again by the protocol that encodes it, which must find nothing to subtract.
        let mut changed = BTreeMap::new();
        for RemovedIncrement { path, attempt } in &removed {
            let dot = Dot {
                actor: attempt.actor,
                counter: attempt.counter,
            };
            if let Some(entry) = self.log.entry(dot)
                && let Some(index) = entry.effect.counters.position(path)
            {
                let entry = changed.entry(dot).or_insert_with(|| Arc::new(entry.clone()));
                entry.effect_mut().amounts[index] = Some(0);
            }
        }
        readable.log = self.log.with_entries(changed.into_values());
        Some(readable)
    }

    pub(super) fn removed_increments(
        &self,
        deleted: &VersionVector,
        retries: Attempts<'_>,
    ) -> Vec<RemovedIncrement> {
        if self.log.increments_bytes() == 0 {
            return Vec::new();
        }

        let deleted_retries: BTreeSet<u64> = deleted
            .attempts()
            .iter()
            .map(|attempt| attempt.request.0)
            .collect();
        let mut numbered = deleted_retries.clone();
        numbered.extend(retries.iter().map(|attempt| attempt.request.0));
        numbered.extend(self.log.retries().map(|entry| entry.request));

        let mut entries: Vec<&LoggedRequest> = self
            .log
            .attempts_of(numbered)
            .into_iter()
            .filter(|entry| entry.has_increments() && !self.has_imported_copy(entry.dot))
            .map(|entry| &**entry)
            .collect();
        entries.sort_by_key(|entry| entry.request);

        let mut removed = Vec::new();
        for attempts in entries.chunk_by(|one, next| one.request == next.request) {
            let request = attempts[0].request;
            let is_deleted = deleted_retries.contains(&request)
                || deleted
                    .receipts()
                    .contains(WriteHash::of_update(RequestHash(request)));
            if !is_deleted && attempts.len() < 2 {
                continue;
            }

            for entry in attempts {
                for path in entry.effect.counters.paths() {
                    if let Some(attempt) = self.still_counted(entry, path)
                        && (is_deleted || attempts.iter().any(|other| self.is_removed_from(other, path)))
                    {
                        let path = path.clone();
                        removed.push(RemovedIncrement { path, attempt });
                    }
                }
            }
        }
        removed
    }

    /// Returns whether an import has renamed the actor of `dot`, or has made it. Such a count outlives its
    /// removal on purpose, and [readers drop](crate::model::datatype::imported_counts) it without any.
    fn has_imported_copy(&self, dot: Dot) -> bool {
        let original = dot.actor.before_renaming();
        let is_copy = |other: &Dot| other.actor != original && other.actor.before_renaming() == original;
        self.clock.entries().iter().any(is_copy)
    }

    /// Returns what `entry` contributes to the counter at `path`, if the count is sure to include that.
    fn still_counted(&self, entry: &LoggedRequest, path: &[Field]) -> Option<CountedRequest> {
        let counter = self.state.counter(path)?;
        // Release 0.1.5 drops the record of what a count has subtracted, which then seems to begin later.
        let first = counter.0.get(&entry.dot.actor)?.origin.first;
        let is_known = (1..=entry.dot.counter).contains(&first);
        entry
            .counted_in(counter, path)
            .filter(|attempt| is_known && attempt.amount != 0)
    }

    /// Returns whether `entry` has incremented the counter at `path`, and a client has removed that increment.
    fn is_removed_from(&self, entry: &LoggedRequest, path: &[Field]) -> bool {
        let Some(index) = entry.effect.counters.position(path) else {
            return false;
        };
        let count = self
            .state
            .counter(path)
            .and_then(|counter| counter.0.get(&entry.dot.actor));
        entry.effect.amounts[index].is_none()
            || count.is_none_or(|count| entry.dot.counter <= count.origin.removed_up_to)
    }
}
