//! Merges the siblings of a key into the one data type that clients read and modify.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::deferred::Arrivals;
use super::form::Form;
use super::{DataType, Edit, Kind, Refusal, RemovedCounts, State};
use crate::model::version::{Dot, Siblings, Value, Version, VersionVector, WriteHash};

/// The result of merging all siblings of one kind of data type.
///
/// All versions of that kind are merged. A sibling delete or plain value removes the elements that its client
/// had seen, and concurrent changes survive it. Plain values and data types of another kind remain siblings,
/// as in Riak.
///
/// The tombstone of an expired data type removes nothing, because another home may have renewed that value in
/// time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MergedValue {
    /// `None` if there is no version of this kind, for example because the value was deleted.
    pub value: Option<Arc<DataType>>,
    /// The value to store, if its counts had to be corrected for readers.
    with_all_counts: Option<Arc<DataType>>,
    /// The dots superseded by deletes and plain values.
    deleted: VersionVector,
    /// The totals of the counts that they have removed.
    removed: RemovedCounts,
    /// The versions that the next change supersedes (the merged and the expired ones), with their causal
    /// histories.
    replaced: VersionVector,
    /// The dots of the versions that remain siblings of the next change. These include deletes, which must
    /// outlast a value that expires.
    staying: Vec<Dot>,
    /// The dots of the merged versions, if they are grow-only sets.
    gset_versions: Vec<Dot>,
}

impl MergedValue {
    pub fn of(siblings: &Siblings, kind: Kind) -> Self {
        let mut result = Self::default();
        for version in siblings.versions() {
            match &version.value {
                Value::DataType(value) if value.kind() == kind => result.mark_replaced(version),
                Value::Tombstone if version.has_expired() && !version.has_overwritten_data_type() => {
                    result.mark_replaced(version);
                }
                Value::Tombstone | Value::Data(_) => {
                    result.deleted.join(&version.past);
                    result.removed.join(&version.removed);
                    result.staying.push(version.dot);
                }
                Value::DataType(_) => result.staying.push(version.dot),
            }
        }

        for version in siblings.versions() {
            if let Value::DataType(value) = &version.value
                && value.kind() == kind
            {
                result.merge(value);
                if kind == Kind::GSet {
                    result.gset_versions.push(version.dot);
                }
            }
        }

        result.apply_staying_siblings();
        result.remove_missed_attempts(siblings, kind);
        result.subtract_deleted_requests();
        result.withdraw_earlier_attempts();
        result.correct_counts();
        result
    }

    /// Removes the content that the sibling deletes and plain values had seen. This must follow all merges,
    /// because any of the merged versions may still have that content.
    fn apply_staying_siblings(&mut self) {
        if !self.staying.is_empty()
            && let Some(mut value) = self.value.take()
        {
            Arc::make_mut(&mut value).apply_siblings(&self.arrivals(), &self.removed);
            self.value = Some(value);
        }
    }

    /// Applies the removes in each sibling to the attempts in the others.
    fn remove_missed_attempts(&mut self, siblings: &Siblings, kind: Kind) {
        let Some(merged) = &mut self.value else { return };
        if siblings.versions().len() < 2 || merged.log.is_empty() {
            return;
        }

        let merged = Arc::make_mut(merged);
        if !self.staying.is_empty() {
            merged.delete_missed_attempts(&self.deleted);
        }
        if matches!(kind, Kind::GSet | Kind::Hll) {
            return;
        }
        for version in siblings.versions() {
            if let Value::DataType(value) = &version.value
                && value.kind() == kind
            {
                merged.remove_attempts_missed_by(value);
            }
        }
        if let Some(deferred) = self.removed.deferred() {
            merged.remove_attempts_missed_by_deferred(deferred);
        }
    }

    /// Takes out of a counter all attempts of the numbered increments of which a delete has seen one.
    fn subtract_deleted_requests(&mut self) {
        let Some(value) = &mut self.value else { return };
        // A delete keeps totals only once no member would drop the record of what a count has subtracted.
        if self.removed.totals().is_none() || value.kind() != Kind::Counter {
            return;
        }

        let has_receipt = |request| self.deleted.receipts().contains(WriteHash::of_update(request));
        let missed = self.replaced.attempts().iter().map(|attempt| attempt.request);
        let seen = self.deleted.attempts().iter().map(|attempt| attempt.request);
        let requests: BTreeSet<u64> = missed
            .filter(|request| has_receipt(*request))
            .chain(seen)
            .map(|request| request.0)
            .collect();
        if let Form::Small(State::Counter(counter)) = &mut Arc::make_mut(value).state {
            counter.subtract_requests(&requests);
        }
    }

    fn withdraw_earlier_attempts(&mut self) {
        if let Some(value) = &self.value
            && let Some(remainder) = value.without_earlier_attempts(&self.deleted)
        {
            self.value = Some(Arc::new(remainder));
        }
    }

    /// Keeps readers from counting an increment twice: one that two nodes have applied, or that an
    /// [import](super::imported_counts) has copied. Nor do they count the other attempts of one that was removed.
    /// The next change needs the uncorrected value, which moves to `with_all_counts`.
    fn correct_counts(&mut self) {
        let Some(value) = &self.value else { return };
        let without_removed = value.without_removed_increments(&self.deleted, self.replaced.attempts());
        let with_disputes = without_removed
            .as_ref()
            .unwrap_or(value)
            .with_disputes_in_counts()
            .or(without_removed);
        let without_copies = with_disputes
            .as_ref()
            .unwrap_or(value)
            .without_included_counts(&self.deleted);
        if let Some(readable) = without_copies.or(with_disputes) {
            self.with_all_counts = self.value.replace(Arc::new(readable));
        }
    }

    fn mark_replaced(&mut self, version: &Version) {
        self.replaced.join(&version.past);
        self.replaced.insert(version.dot);
    }

    fn value_to_edit(&self, kind: Kind) -> DataType {
        let value = self.with_all_counts.as_deref().or(self.value.as_deref());
        value.cloned().unwrap_or_else(|| DataType::new(kind))
    }

    fn arrivals(&self) -> Arrivals<'_> {
        Arrivals {
            deleted: &self.deleted,
            staying: &self.staying,
            replaced: &self.replaced,
        }
    }

    /// Merges all siblings of the same kind as the first data type in `siblings`.
    pub fn of_any(siblings: &Siblings) -> Option<Arc<DataType>> {
        let kind = siblings
            .versions()
            .iter()
            .find_map(|version| match &version.value {
                Value::DataType(value) => Some(value.kind()),
                Value::Data(_) | Value::Tombstone => None,
            })?;
        Self::of(siblings, kind).value
    }

    fn merge(&mut self, other: &Arc<DataType>) {
        self.value = Some(match &self.value {
            None => Arc::clone(other),
            Some(value) => Arc::new(value.merge_after_delete(other, &self.deleted)),
        });
    }

    /// Returns the value of the next version, whose dot is in `edit`.
    pub(crate) fn updated(&self, edit: Edit<'_>) -> Result<DataType, Refusal> {
        let mut value = self.value_to_edit(edit.mutation.op.kind());
        if edit.is_exact() {
            value.restore_dots(&self.gset_versions);
        }
        let dot = self.content_dot(value.clock(), edit.dot);
        value.edit(&Edit { dot, ..edit }, &self.arrivals())?;
        Ok(value)
    }

    /// Like [`Self::updated`], for an operation that the value already contains.
    pub(crate) fn unchanged(&self, edit: Edit<'_>) -> DataType {
        let mut value = self.value_to_edit(edit.mutation.op.kind());
        value.clock.insert(self.content_dot(value.clock(), edit.dot));
        value
    }

    /// Returns the dot for the content that the version `dot` writes. That is `dot` itself, unless earlier
    /// content of its actor has expired.
    ///
    /// Suppose that the version `L:1` added an element and has expired here, while another home has renewed
    /// it. The version `L:2` starts from an empty set. A clock with `L:2` would cover `L:1` too, so a merge
    /// would take the renewed element for removed. The new content therefore gets the dot `G:2`, where `G`
    /// is a new actor, called a *generation* of the lane `L`. The version `L:3` continues with `G:3`.
    fn content_dot(&self, clock: &VersionVector, dot: Dot) -> Dot {
        let lane = dot.actor;
        let previous = self.replaced.counter(lane);
        // Nothing has expired if the lane's previous version is part of this value, or was deleted.
        if previous <= clock.counter(lane).max(self.deleted.counter(lane)) {
            return dot;
        }

        // Continue the generation of the lane's previous version, unless its content has expired too.
        let is_current = |entry: &&Dot| entry.counter == previous && entry.actor.is_generation_of(lane);
        let current = clock.entries().iter().find(is_current).map(|entry| entry.actor);
        Dot {
            actor: current.unwrap_or_else(|| lane.generation(dot.counter)),
            ..dot
        }
    }

    /// Returns the totals of the counts that a delete with the context `seen` removes.
    pub(crate) fn counts_seen_by(&self, seen: &VersionVector) -> Result<RemovedCounts, Refusal> {
        let value = self.with_all_counts.as_deref().or(self.value.as_deref());
        value.map_or(Ok(RemovedCounts::NONE), |value| value.counts_seen_by(seen))
    }

    /// Returns whether a delete with the context `seen` may fail to remove the adds to a HyperLogLog that its
    /// client has seen.
    pub(crate) fn is_too_late_to_delete(&self, seen: &VersionVector) -> bool {
        let is_too_late = |value: &Arc<DataType>| value.is_too_late_to_delete(seen, &self.deleted);
        self.value.as_ref().is_some_and(is_too_late)
    }

    /// Returns the causal histories of the deletes and plain values among the siblings.
    pub(crate) fn deleted(&self) -> &VersionVector {
        &self.deleted
    }

    /// Returns the dots of the versions that the next change leaves as its siblings.
    pub(crate) fn staying(&self) -> &[Dot] {
        &self.staying
    }

    /// Returns the causal history of a version that supersedes the merged and the expired versions, as far as
    /// that is possible without covering the others.
    ///
    /// The entry of a lane implies those of its generations. They are left out, or each expiry could make
    /// the history longer.
    pub(crate) fn past(&self) -> VersionVector {
        let entries = self
            .replaced
            .entries()
            .iter()
            .map(|&dot| self.before_staying(dot));
        entries
            .filter(|dot| dot.counter > 0)
            .collect::<VersionVector>()
            .without_generations()
    }

    /// Lowers the counter of `dot` until it covers none of the versions that stay. The result may be 0.
    fn before_staying(&self, dot: Dot) -> Dot {
        let staying = self.staying.iter().filter(|staying| staying.actor == dot.actor);
        let first = staying.map(|staying| staying.counter).min().unwrap_or(u64::MAX);
        Dot {
            counter: dot.counter.min(first - 1),
            ..dot
        }
    }
}
