//! The pure logic that decides what importing an exported key writes.
//!
//! Exported versions keep their dots. A dot contains the random ID of its store, so another cluster's dots
//! are never mistaken for this one's. An import therefore behaves like a replica that comes back: it
//! supersedes only what its writers had read.
//!
//! There is one exception. The homes of a key do not reap its tombstone simultaneously, so a home that has
//! not replied may still have one, which would delete the imported versions. In that case they get new dots.
//! Even a get from all homes is not a snapshot, because a repair can move the tombstone past it. So a missing
//! key also gets new dots if this cluster wrote its versions, or recently reaped it.
//!
//! A stale disk hides both deletes and reapings. So a node imports only once a majority of the members has
//! confirmed its disk. That majority can be stale too, so a missing key gets new dots until all have.

#[cfg(test)]
mod laws;
mod renaming;

use alloc::vec::Vec;

use self::renaming::Renaming;
use crate::io::boundary::{Answer, ReadOptions};
use crate::model::bucket::quorum::Quorum;
use crate::model::id::StoreId;
use crate::model::time::WallTime;
use crate::model::version::{Policy, SIBLINGS_MAX, Siblings, Value, Version};

/// What a node adds to its fence for a renaming, if that fence may be stale. The original disk may have used
/// the renamings of the next fences.
const STALE_FENCE_MARGIN: u64 = 1 << 24;

/// The facts that a node gathers before reading a key for an import
/// ([`Status::import_target`](crate::Status::import_target)).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub(crate) policy: Policy,
    /// The time against which gets expire values.
    pub(crate) now: WallTime,
    /// The cluster's fence. Every member raises it between a delete and the reaping of its tombstone.
    pub(crate) fence: u64,
    pub(crate) has_suspected_home: bool,
    /// Whether a request or a message may still carry a reaped tombstone of the key.
    pub(crate) was_reaped_lately: bool,
    /// The stores of all current and former members.
    pub(crate) stores: Vec<StoreId>,
    pub(crate) confirmed_by: ConfirmedBy,
    pub(crate) limits: KeyLimits,
}

/// The node's limits for one key, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyLimits {
    pub siblings_bytes_max: Option<u64>,
    pub data_type_bytes_max: Option<u64>,
}

/// The members that have confirmed, since a node started, that its disk is not stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConfirmedBy {
    Minority,
    Majority,
    All,
}

/// The homes that replied to the get that precedes an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Homes {
    Majority,
    All,
}

impl Homes {
    /// Returns the options for that get. A majority is required in addition to the bucket's R.
    pub fn read_options(self) -> ReadOptions {
        match self {
            Self::Majority => ReadOptions {
                pr: Some(Quorum::Majority),
                ..ReadOptions::default()
            },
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

/// Whether a key that was deleted after its export stays deleted.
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
    /// The cluster already has these versions.
    Unchanged,
    /// Later writes have superseded these versions, and are kept.
    Outdated,
    Deleted,
    Undeleted,
    Expired,
    /// The key is rejected, because it has this many siblings and its bucket would keep only one.
    SiblingsNotKept(usize),
    /// The key is rejected, because it would have this many siblings.
    TooManySiblings(usize),
}

impl Target {
    /// Returns whether the node may import. If not, its disk may be stale, and the caller must get a new
    /// target later.
    pub fn is_ready(&self) -> bool {
        self.confirmed_by != ConfirmedBy::Minority
    }

    /// Returns the homes to ask first. If not all of them reply, a majority will do.
    pub fn homes_to_read(&self) -> Homes {
        if self.may_have_reaped() {
            self.reachable_homes()
        } else {
            Homes::Majority
        }
    }

    /// Returns the most homes that a get can expect to reply.
    pub fn reachable_homes(&self) -> Homes {
        if self.has_suspected_home {
            Homes::Majority
        } else {
            Homes::All
        }
    }

    /// Returns the state that gives a missing key the versions in `state`, although the cluster may have had
    /// and deleted them before.
    pub fn recreate(&self, state: &Siblings) -> Siblings {
        if self.may_have_reaped() {
            self.with_new_dots(state)
        } else {
            state.clone()
        }
    }

    /// Returns the name and the value of a setting by which no client could write `state`. A merge checks none.
    pub fn exceeded_limit(&self, state: &Siblings) -> Option<(&'static str, u64)> {
        let has_larger_data_type = |max: &u64| {
            let mut values = state.versions().iter().map(|version| &version.value);
            values.any(|value| matches!(value, Value::DataType(value) if value.size_bytes() > *max))
        };
        if let Some(max) = self.limits.data_type_bytes_max.filter(has_larger_data_type) {
            return Some(("data_type_bytes_max", max));
        }
        let max = self.limits.siblings_bytes_max?;
        state.outgrows(0, max).then_some(("siblings_bytes_max", max))
    }

    /// Decides how to import a key for which `homes` replied with `held`. Returns the outcome, and the state
    /// to write with [`ClientOp::Merge`](crate::ClientOp::Merge).
    pub fn decide(
        &self,
        exported: &Siblings,
        (held, homes): (&Answer, Homes),
        deletes: Deletes,
    ) -> (Outcome, Option<Siblings>) {
        let (outcome, state) = self.choose_versions(exported, held, homes, deletes);

        // A home may not have stored the expiry of a data type yet, and the value would then survive next to
        // the imported one.
        let expired = held
            .siblings
            .versions()
            .iter()
            .filter(|version| version.has_expired());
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
        let state = self.renamed_as_before(exported, earlier, &held.siblings);

        let merged = held
            .siblings
            .merge(&state, self.policy)
            .expired(self.now)
            .visible(self.policy);
        let total = merged.versions().len();
        // A key that is already beyond the limit, here or in the export, is rejected only if it would grow.
        if total > SIBLINGS_MAX.max(count).max(held.siblings.versions().len()) {
            return (Outcome::TooManySiblings(total), None);
        }

        if !merged.is_found() {
            return if deletes == Deletes::Undo {
                (Outcome::Undeleted, Some(state.undeleted(&known)))
            } else {
                (Outcome::Deleted, None)
            };
        }

        let mut survivors = merged
            .versions()
            .iter()
            .filter(|version| has_version(&state, version))
            .peekable();
        if survivors.peek().is_none() {
            return (Outcome::Outdated, None);
        }
        if survivors.all(|version| version.value == Value::Tombstone) {
            return (Outcome::Outdated, Some(state));
        }

        // Write the state anyway, because an earlier import may have failed and left fewer than W copies.
        if merged.is_same_set(&held.siblings) {
            return (Outcome::Unchanged, Some(state));
        }

        // As long as the homes remember the export's causal history, none of them has reaped it.
        if earlier.is_some() || !self.may_have_unseen_tombstone(exported, homes) {
            return (Outcome::Imported, Some(state));
        }

        (Outcome::Imported, Some(self.with_new_dots(&state)))
    }

    /// Repeats the renaming of an `earlier` import of this history, which avoids duplicate siblings.
    fn renamed_as_before(&self, exported: &Siblings, earlier: Option<Renaming>, held: &Siblings) -> Siblings {
        match earlier {
            None | Some(Renaming::NONE) => exported.clone(),
            Some(renaming) => self.with_times(&renaming.apply(exported), |version| time_among(version, held)),
        }
    }

    fn with_new_dots(&self, state: &Siblings) -> Siblings {
        let mut fence = self.fence;
        if self.confirmed_by != ConfirmedBy::All {
            fence += STALE_FENCE_MARGIN;
        }

        let renamed = Renaming::unused(&state.context(), fence).apply(state);
        self.with_times(&renamed, |version| version.written_at.max(self.now))
    }

    /// Returns whether a partly reaped tombstone may cover `exported`, although a get from `homes` did not
    /// return it.
    fn may_have_unseen_tombstone(&self, exported: &Siblings, homes: Homes) -> bool {
        self.may_have_reaped()
            && (homes != Homes::All || self.was_reaped_lately || self.has_written(exported))
    }

    /// Returns `false` if the cluster has never reaped, so that no partly reaped tombstone can exist.
    fn may_have_reaped(&self) -> bool {
        self.fence > 0 || self.confirmed_by != ConfirmedBy::All
    }

    /// Returns whether a store of this cluster appears in the causal history of `state`.
    fn has_written(&self, state: &Siblings) -> bool {
        state
            .context()
            .0
            .entries()
            .iter()
            .any(|dot| self.stores.contains(&dot.actor.store))
    }

    /// Rewrites the timestamps, but only under a policy where they decide which version wins.
    fn with_times(&self, state: &Siblings, time: impl Fn(&Version) -> WallTime) -> Siblings {
        if self.policy == Policy::KeepSiblings {
            return state.clone();
        }
        let versions = state.versions().iter().map(|version| Version {
            written_at: time(version),
            ..version.clone()
        });
        Siblings::from_versions(versions.collect())
    }
}

fn has_version(state: &Siblings, version: &Version) -> bool {
    state.versions().iter().any(|other| other.dot == version.dot)
}

/// Returns the timestamp for `version`, given that an earlier import has rewritten its timestamp or that of a
/// version it supersedes.
fn time_among(version: &Version, held: &Siblings) -> WallTime {
    let mut time = version.written_at;
    for other in held.versions() {
        if other.dot == version.dot {
            time = time.max(other.written_at);
        } else if version.past.contains(other.dot) {
            time = time.max(WallTime(other.written_at.0.saturating_add(1)));
        }
    }
    time
}
