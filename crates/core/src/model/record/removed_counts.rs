//! Decides which [totals](RemovedCounts) a delete or plain value keeps of the counters that it replaces.

use super::{Record, Write};
use crate::model::datatype::{DeferredRemovals, Kind, MergedValue, Refusal, RemovedCounts};
use crate::model::version::{Actor, Siblings, Value, Version, VersionVector};

impl Record {
    /// Returns the totals for the version of `write`, which has the causal history `past`.
    pub(super) fn counts_removed_by(
        &self,
        write: &Write,
        past: &VersionVector,
    ) -> Result<RemovedCounts, Refusal> {
        if !write.is_exact {
            return Ok(RemovedCounts::NONE);
        }
        if MergedValue::of(&self.siblings, Kind::Hll).is_too_late_to_delete(past) {
            return Err(Refusal::Changed);
        }
        if let Some(counts) = &write.read_counts {
            // The write can also replace tombstones that its read has missed.
            let mut removed = self.siblings.inherited_counts(past);
            removed.join(counts);
            removed.forget_ended_generations(past);
            return Ok(removed);
        }

        // The versions that have not arrived may have counts or deferred removes, unless the key is known to be of another kind.
        let mut kinds = self.siblings.kinds().peekable();
        let may_matter = kinds.peek().is_none() || kinds.any(|kind| !matches!(kind, Kind::GSet | Kind::Hll));
        if may_matter && !self.siblings.has_received(&write.context.0) {
            return Err(Refusal::Unseen);
        }
        self.siblings.counts_seen_by(past)
    }
}

impl Siblings {
    /// Returns the totals that a write with the causal history `seen` must keep in place of these versions.
    pub(crate) fn counts_seen_by(&self, seen: &VersionVector) -> Result<RemovedCounts, Refusal> {
        let mut removed = self.inherited_counts(seen);
        for kind in [Kind::Counter, Kind::Map] {
            if self.kinds().any(|found| found == kind) {
                removed.join(&MergedValue::of(self, kind).counts_seen_by(seen)?);
            }
        }
        removed.forget_ended_generations(seen);
        Ok(removed)
    }

    /// Returns the totals and deferred removes of earlier writes that one with the causal history `seen` takes over.
    fn inherited_counts(&self, seen: &VersionVector) -> RemovedCounts {
        let mut removed = RemovedCounts::NONE;
        let mut deferred = DeferredRemovals::default();
        // Even a version that `seen` does not cover may go: it can expire, or be an earlier attempt of the write.
        for version in self.versions() {
            removed.join(&version.removed);
            if let Value::DataType(value) = &version.value {
                removed.join(value.removed_counts());
                deferred.join(value.deferred());
            }
        }
        removed.limit(seen);
        let deferred = deferred.after_delete(removed.deferred(), seen);
        removed.with_deferred(deferred)
    }

    /// Drops the totals of `actor`, whose new version has subtracted them, from each sibling that has more than `kept`.
    ///
    /// Every update would otherwise process and copy them. Fewer totals stay, because that version can expire before a
    /// concurrent one arrives that still has the counts.
    pub(super) fn without_totals_of(self, actor: Actor, kept: usize) -> Self {
        let has_many = |version: &Version| version.removed.len() > kept;
        if !self.versions().iter().any(has_many) {
            return self;
        }

        self.map(|version| {
            let mut version = version.clone();
            if has_many(&version) {
                version.removed.forget(actor);
            }
            version
        })
    }

    /// Returns whether this state covers all the versions in `context`.
    pub fn has_received(&self, context: &VersionVector) -> bool {
        let known = self.context().0;
        context
            .actor_entries()
            .iter()
            .all(|&dot| known.contains_version_of(dot))
    }

    fn kinds(&self) -> impl Iterator<Item = Kind> {
        self.versions().iter().filter_map(|version| match &version.value {
            Value::DataType(value) => Some(value.kind()),
            Value::Data(_) | Value::Tombstone => None,
        })
    }
}
