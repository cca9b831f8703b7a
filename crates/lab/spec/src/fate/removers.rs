//! Collects the writes that can remove others, once for each history.

use std::collections::BTreeMap;

use super::{Fate, Part, has_seen};
use crate::{Change, History, Id, Seen, Write};

/// A part of a write that can remove or replace others, with what is needed to decide how far its effect
/// reaches.
pub(super) struct Remover<'a> {
    pub write: &'a Write,
    pub part: Part<'a>,
    pub is_certain: bool,
    /// The data type changes that are concurrent with `write`.
    pub concurrent_changes: Vec<Id>,
    /// Whether `write` is a change that may have expired, along with all that were applied on top of it.
    pub may_be_forgotten: bool,
    /// The changes that may have expired where `write` was applied, if that is a change too.
    pub lapsed: Seen,
}

/// The removers of a history, by their paths.
pub(super) struct Removers<'a>(BTreeMap<&'a [String], Vec<Remover<'a>>>);

impl Removers<'_> {
    /// Returns those that can reach `part`: the ones at its own path, or at one that encloses it.
    pub(super) fn around(&self, part: Part<'_>) -> impl Iterator<Item = &Remover<'_>> {
        let path = path_of(part);
        (0..=path.len())
            .filter_map(|length| self.0.get(&path[..length]))
            .flatten()
    }
}

impl History {
    pub(super) fn removers<'a>(&'a self, by_expiry: &[Fate], withdrawable: &Seen) -> Removers<'a> {
        let retries: Vec<Id> = self.ids().filter(|&id| self.writes[id].attempt > 0).collect();
        let superseded: Vec<bool> = self
            .ids()
            .map(|id| self.is_superseded_change(id, &retries))
            .collect();

        let renewals = self.renewals(withdrawable);

        let mut by_path: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (id, write) in self.writes.iter().enumerate() {
            for part in removing_parts(write) {
                let remover = self.remover(id, part, by_expiry[id], &superseded, withdrawable, &renewals);
                by_path.entry(path_of(part)).or_default().push(remover);
            }
        }
        Removers(by_path)
    }

    fn remover<'a>(
        &'a self,
        id: Id,
        part: Part<'a>,
        by_expiry: Fate,
        superseded: &[bool],
        withdrawable: &Seen,
        renewals: &[(Id, Seen)],
    ) -> Remover<'a> {
        let write = &self.writes[id];
        let concurrent_changes = self
            .ids()
            .filter(|&other| self.is_concurrent_change(id, part, other) && !superseded[other])
            .collect();

        Remover {
            write,
            part,
            is_certain: write.is_certain && !withdrawable.contains(id),
            concurrent_changes,
            may_be_forgotten: write.is_change() && by_expiry != Fate::Live,
            lapsed: self.lapsed_before(write, renewals),
        }
    }

    /// Returns each change that has a time to live, with the changes that were certainly applied to it in time.
    fn renewals(&self, withdrawable: &Seen) -> Vec<(Id, Seen)> {
        let renews = |later: Id, id: Id| {
            let write = &self.writes[later];
            let is_in_time = !self.writes[id].has_expired(*write.times.end());
            write.base.contains(id)
                && is_in_time
                && write.is_change()
                && write.is_certain
                && !withdrawable.contains(later)
        };
        self.ids()
            .filter(|&id| self.writes[id].is_change() && self.writes[id].expires.is_some())
            .map(|id| (id, self.ids().filter(|&later| renews(later, id)).collect()))
            .collect()
    }

    /// Returns the changes whose value had expired before `write`, by all that its node knew.
    fn lapsed_before(&self, write: &Write, renewals: &[(Id, Seen)]) -> Seen {
        let mut lapsed = Seen::new();
        for (id, renewals) in renewals {
            let last = &self.writes[*id];
            let is_due = write.base.contains(*id) && last.has_expired(*write.times.end());
            if write.is_change() && is_due && renewals.is_disjoint(&write.base) {
                lapsed.union_with(&last.base);
                lapsed.grow_and_insert(*id);
            }
        }
        lapsed
    }

    /// Returns whether `other` is a change that neither precedes nor follows `part` of write `id`.
    fn is_concurrent_change(&self, id: Id, part: Part<'_>, other: Id) -> bool {
        let write = &self.writes[id];
        let is_before = has_seen(write, part, other) && write.base.contains(other);
        let is_after = self.includes(other, id);
        !is_before && !is_after && self.writes[other].is_change()
    }
}

fn path_of(part: Part<'_>) -> &[String] {
    part.map_or(&[], |(path, _)| path)
}

/// Returns the parts of `write` that can remove others. A put or delete is one such part.
pub(super) fn removing_parts(write: &Write) -> impl Iterator<Item = Part<'_>> {
    let changes = write.changes().filter(|(_, change)| can_remove(change)).map(Some);
    let whole: Option<Part<'_>> = if write.is_change() { None } else { Some(None) };
    changes.chain(whole)
}

fn can_remove(change: &Change) -> bool {
    !matches!(change, Change::Add(_) | Change::Grow(_) | Change::Count(_))
}
