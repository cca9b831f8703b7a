//! Decides what the import of an exported key writes. This module has no side effects.
//!
//! The versions of an export keep their dots. A dot contains the random id of its store, so those of another cluster are never
//! mistaken for writes of this one. An import is therefore like a replica that returns: it replaces only what its writers had read.
//!
//! There is one exception. The homes of a key do not reap its tombstone at the same moment, so a home that has not answered may
//! still have one, which would delete the imported versions. They get other dots then. Nor is a get of all homes a snapshot:
//! a repair can move the tombstone past it. So a missing key also gets other dots if this cluster has written its versions, or has
//! lately reaped it.

#[cfg(test)]
mod laws;
mod renaming;

use alloc::vec::Vec;

use self::renaming::Renaming;
use crate::id::StoreId;
use crate::time::WallTime;
use crate::version::{Policy, SIBLINGS_MAX, Siblings, Value, Version};
use crate::{Answer, Quorum, ReadOptions};

/// A node gathers these facts before it reads a key for an import ([`Status::import_target`](crate::Status::import_target)).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub(crate) policy: Policy,
    /// The time by which gets let values expire.
    pub(crate) now: WallTime,
    /// The cluster's fence. Each member has raised it between a delete and the reaping of its tombstone.
    pub(crate) fence: u64,
    pub(crate) has_suspected_home: bool,
    /// Whether a request or a message may still carry a reaped tombstone of the key.
    pub(crate) was_reaped_lately: bool,
    /// The stores of all present and former members.
    pub(crate) stores: Vec<StoreId>,
}

/// The homes that have answered the get before an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Homes {
    Majority,
    All,
}

impl Homes {
    /// A majority comes in addition to the R of the bucket.
    pub fn read_options(self) -> ReadOptions {
        match self {
            Self::Majority => ReadOptions { pr: Some(Quorum::Majority), ..ReadOptions::default() },
            // Without `notfound_ok`, a get of a missing key could succeed before all homes have answered.
            Self::All => ReadOptions {
                r: Quorum::All,
                pr: Some(Quorum::All),
                notfound_ok: Some(true),
                ..ReadOptions::default()
            },
        }
    }
}

/// The operator chooses whether a key that was deleted after its export stays deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Deletes {
    Keep,
    Undo,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    Imported,
    /// The cluster has these versions already.
    Unchanged,
    /// Later writes have replaced these versions, and stay.
    Outdated,
    Deleted,
    Undeleted,
    Expired,
    /// The key is refused, because its bucket would keep only one of so many siblings.
    SiblingsNotKept(usize),
    /// The key is refused, because it would have so many siblings.
    TooManySiblings(usize),
}

impl Target {
    /// Returns the homes to ask first. If not all of them answer, a majority will do.
    pub fn homes_to_read(&self) -> Homes {
        if self.fence == 0 || self.has_suspected_home { Homes::Majority } else { Homes::All }
    }

    /// Decides on a key for which `homes` have answered `held`. The function also returns the state to write with
    /// [`ClientOp::Merge`](crate::ClientOp::Merge).
    pub fn decide(
        &self,
        exported: &Siblings,
        (held, homes): (&Answer, Homes),
        deletes: Deletes,
    ) -> (Outcome, Option<Siblings>) {
        let (outcome, state) = self.choose_versions(exported, held, homes, deletes);
        // A home may not have stored the expiry of a data type yet, which would then live on beside the imported one.
        let expired = held.siblings.versions().iter().filter(|version| version.has_expired());
        let expired = Siblings::from_versions(expired.cloned().collect());
        (outcome, state.map(|state| state.merge(&expired, self.policy)))
    }

    fn choose_versions(
        &self,
        exported: &Siblings,
        held: &Answer,
        homes: Homes,
        deletes: Deletes,
    ) -> (Outcome, Option<Siblings>) {
        let count = exported.versions().len();
        let known = held.context();
        if !exported.expired(self.now).is_found() {
            return (Outcome::Expired, None);
        }
        if count > 1 && self.policy != Policy::KeepSiblings {
            return (Outcome::SiblingsNotKept(count), None);
        }
        let earlier = Renaming::between(&exported.context(), &known);
        let state = match earlier {
            None | Some(Renaming::NONE) => exported.clone(),
            Some(renaming) => self.with_times(&renaming.apply(exported), |it| time_among(it, &held.siblings)),
        };
        let merged = held.siblings.merge(&state, self.policy).expired(self.now).visible(self.policy);
        let total = merged.versions().len();
        if total > SIBLINGS_MAX.max(count).max(held.siblings.versions().len()) {
            return (Outcome::TooManySiblings(total), None);
        }
        let is_exported = |version: &&Version| state.versions().iter().any(|it| it.dot == version.dot);
        let survivors = || merged.versions().iter().filter(is_exported);
        if !merged.is_found() {
            return if deletes == Deletes::Undo {
                (Outcome::Undeleted, Some(state.undeleted(&known)))
            } else {
                (Outcome::Deleted, None)
            };
        }
        if survivors().all(|it| it.value == Value::Tombstone) {
            return (Outcome::Outdated, survivors().next().map(|_| state.clone()));
        }
        // An import that has failed may have left fewer than W copies.
        if merged.is_same_set(&held.siblings) {
            return (Outcome::Unchanged, Some(state));
        }
        // While the homes remember the history of the export, none has reaped it.
        if earlier.is_some()
            || (homes == Homes::All && !self.was_reaped_lately && !self.has_written(exported))
            || self.fence == 0
        {
            return (Outcome::Imported, Some(state));
        }
        let renamed = Renaming::unused(&state.context(), self.fence).apply(&state);
        (Outcome::Imported, Some(self.with_times(&renamed, |it| it.written_at.max(self.now))))
    }

    fn has_written(&self, state: &Siblings) -> bool {
        state.context().0.entries().iter().any(|dot| self.stores.contains(&dot.actor.store))
    }

    /// Changes the times only where they decide which version wins.
    fn with_times(&self, state: &Siblings, time: impl Fn(&Version) -> WallTime) -> Siblings {
        if self.policy == Policy::KeepSiblings {
            return state.clone();
        }
        let versions = state.versions().iter().map(|it| Version { written_at: time(it), ..it.clone() });
        Siblings::from_versions(versions.collect())
    }
}

/// An earlier import has given its own time to this version, or to one that it replaces.
fn time_among(version: &Version, held: &Siblings) -> WallTime {
    let times = held.versions().iter().filter_map(|it| {
        if it.dot == version.dot {
            Some(it.written_at)
        } else {
            version.past.contains(it.dot).then(|| WallTime(it.written_at.0.saturating_add(1)))
        }
    });
    times.fold(version.written_at, WallTime::max)
}
