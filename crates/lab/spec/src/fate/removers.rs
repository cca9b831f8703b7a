//! Collects the writes that can remove others, once for each history.

use std::collections::BTreeMap;

use super::{Part, has_seen};
use crate::{Action, Change, History, Id, Seen, Times, Write};

/// A part of a write that can remove or replace others, with what is needed to decide how far its effect
/// reaches.
pub(super) struct Remover<'a> {
    pub write: &'a Write,
    pub part: Part<'a>,
    pub is_certain: bool,
    /// The data type changes that are concurrent with `write`.
    pub concurrent_changes: Vec<Id>,
    /// The deletes and puts whose clients had seen `write`.
    pub deletes: Vec<Id>,
    /// Whether an expiry may have erased the key's record of the removal.
    pub may_be_forgotten: bool,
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
    pub(super) fn removers<'a>(&'a self, now: &Times, withdrawable: &Seen) -> Removers<'a> {
        let retries: Vec<Id> = self.ids().filter(|&id| self.writes[id].attempt > 0).collect();
        let superseded: Vec<bool> = self
            .ids()
            .map(|id| self.is_superseded_change(id, &retries))
            .collect();

        let mut by_path: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (id, write) in self.writes.iter().enumerate() {
            for part in removing_parts(write) {
                let remover = self.remover(id, part, now, &superseded, withdrawable);
                by_path.entry(path_of(part)).or_default().push(remover);
            }
        }
        Removers(by_path)
    }

    fn remover<'a>(
        &'a self,
        id: Id,
        part: Part<'a>,
        now: &Times,
        superseded: &[bool],
        withdrawable: &Seen,
    ) -> Remover<'a> {
        let write = &self.writes[id];
        let concurrent_changes = self
            .ids()
            .filter(|&other| self.is_concurrent_change(id, part, other) && !superseded[other])
            .collect();
        let deletes = self
            .ids()
            .filter(|&other| !self.writes[other].is_change() && self.writes[other].seen.contains(id))
            .collect();

        Remover {
            write,
            part,
            is_certain: write.is_certain && !withdrawable.contains(id),
            concurrent_changes,
            deletes,
            may_be_forgotten: self.may_forget_removal(write, now),
        }
    }

    /// Returns whether `other` is a change that neither precedes nor follows `part` of write `id`.
    fn is_concurrent_change(&self, id: Id, part: Part<'_>, other: Id) -> bool {
        let write = &self.writes[id];
        let is_before = has_seen(write, part, other) && write.base.contains(other);
        let is_after = self.includes(other, id);
        !is_before && !is_after && self.writes[other].is_change()
    }

    /// Returns whether an expiry may have erased the record of what `write` removed.
    ///
    /// A delete is still remembered after later changes expire, but not after a plain value that replaced it
    /// expires.
    fn may_forget_removal(&self, write: &Write, now: &Times) -> bool {
        self.writes
            .iter()
            .any(|other| other.has_expired(*now.end()) && (write.is_change() || other.action == Action::Put))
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
