//! When a version expires, and what happens to it then.
//!
//! An expired version becomes a tombstone **with the same dot and causal history**, so it deletes exactly the
//! write itself and what the write had replaced. A tombstone with a new dot could not be so precise: a
//! history that contains the expired dot also contains all earlier dots of its actor, which may be live
//! siblings.
//!
//! Each node expires its own copies, by the clocks of the majority. When two copies of a version are merged,
//! the later expiry wins, because a [renewal](Siblings::renewed) has set it. Of equal ones, the tombstone wins.

#[cfg(test)]
mod laws;

use core::hash::{Hash, Hasher};

use super::{Siblings, Value, Version};
use crate::model::time::WallTime;

/// The wall-clock time from which a version counts as deleted. Expiries are ordered by time, with
/// [`Self::NEVER`] last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry(pub WallTime);

impl Expiry {
    /// No expiry.
    pub const NEVER: Self = Self(WallTime(u64::MAX));

    /// Returns the expiry of a write that arrives at `now`, and has `ttl` seconds to live. A `ttl` of 0 means
    /// no expiry.
    pub fn after(now: WallTime, ttl: u32) -> Self {
        if ttl == 0 {
            Self::NEVER
        } else {
            Self(WallTime(now.0.saturating_add(u64::from(ttl) * 1_000_000)))
        }
    }

    /// Returns the time of the expiry, or `None` for [`Self::NEVER`].
    pub fn time(self) -> Option<WallTime> {
        (self != Self::NEVER).then_some(self.0)
    }

    /// Returns whether the expiry has been reached at `now`.
    pub fn is_due(self, now: WallTime) -> bool {
        self.time().is_some_and(|time| time <= now)
    }
}

impl Default for Expiry {
    fn default() -> Self {
        Self::NEVER
    }
}

/// Hashes nothing for [`Expiry::NEVER`]. This must not change: [`Siblings::digest`] uses it, so nodes of two
/// releases would disagree on every key in which only some siblings expire.
impl Hash for Expiry {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if let Some(time) = self.time() {
            time.hash(state);
        }
    }
}

impl Version {
    /// Returns whether this is the tombstone of an expired value. The tombstone of a delete has no expiry.
    pub fn has_expired(&self) -> bool {
        self.expiry != Expiry::NEVER && self.is_tombstone()
    }

    /// Returns whether this was written as a plain value or delete, by a client that had read a data type.
    /// Unlike the value, the lanes still show that after an expiry.
    pub(crate) fn has_overwritten_data_type(&self) -> bool {
        let mut replaced = self.past.actor_entries().iter();
        !self.dot.actor.is_change_lane() && replaced.any(|dot| dot.actor.is_change_lane())
    }

    /// Returns everything in which two copies of a version can differ, apart from their causal histories.
    pub(super) fn expiry_state(&self) -> (Expiry, bool) {
        (self.expiry, self.has_expired())
    }

    /// Returns this version as `copy`, which has the same dot, changes it, or `None` if it adds nothing. A copy lacks
    /// its expiry if it has passed through a release without that field.
    fn with_expiry_of(&self, copy: &Self) -> Option<Self> {
        if self.expiry_state() == copy.expiry_state() && self.is_tombstone() == copy.is_tombstone() {
            return None;
        }
        if self.is_withdrawn() || copy.is_withdrawn() {
            return (!self.is_withdrawn()).then(|| self.withdrawn());
        }

        let expiry = self
            .expiry
            .time()
            .max(copy.expiry.time())
            .map_or(Expiry::NEVER, Expiry);
        let has_ended = |version: &Self| version.is_tombstone() && version.expiry >= expiry;
        let value = match [self, copy].into_iter().find(|version| !version.is_tombstone()) {
            Some(live) if !has_ended(self) && !has_ended(copy) => live.value.clone(),
            _ => Value::Tombstone,
        };
        Some(Self {
            value,
            expiry,
            ..self.clone()
        })
    }
}

impl Siblings {
    /// Returns the state at the time `now`, with each expired value replaced by its tombstone.
    #[must_use]
    pub fn expired(&self, now: WallTime) -> Self {
        if !self.next_expiry().is_due(now) {
            return self.clone();
        }

        let state = self.map(|version| {
            if self.expiry_of(version).is_due(now) {
                Version {
                    value: Value::Tombstone,
                    ..version.clone()
                }
            } else {
                version.clone()
            }
        });

        assert!(
            [0, self.data_types().count()].contains(&state.data_types().count()),
            "a part of a data type expires"
        );
        state
    }

    /// Returns the time at which the first of the values expires.
    pub fn next_expiry(&self) -> Expiry {
        let values = self.versions().iter().filter(|version| !version.has_expired());
        values
            .map(|version| self.expiry_of(version))
            .min()
            .unwrap_or_default()
    }

    /// Returns when `version` expires. Clients see concurrent versions of a data type as one value, so they
    /// all expire with the last.
    fn expiry_of(&self, version: &Version) -> Expiry {
        if version.expiry == Expiry::NEVER || !version.is_data_type() {
            return version.expiry;
        }

        self.expiry_of_data_type().unwrap_or_default()
    }

    /// Returns `None` if the state has no data type.
    pub(crate) fn expiry_of_data_type(&self) -> Option<Expiry> {
        self.data_types().map(|version| version.expiry).max()
    }

    /// Returns this state, in which each value that is alive at `now` lives at least until `expiry`.
    ///
    /// The versions keep their dots, so a write that has read one replaces it whether or not it has seen the renewal.
    #[must_use]
    pub fn renewed(&self, now: WallTime, expiry: Expiry) -> Self {
        self.map(|version| {
            let is_alive = !version.is_tombstone() && !self.expiry_of(version).is_due(now);
            Version {
                expiry: if is_alive {
                    version.expiry.max(expiry)
                } else {
                    version.expiry
                },
                ..version.clone()
            }
        })
    }

    /// Returns whether any version has an expiry, whether or not it has been reached.
    #[inline]
    pub(super) fn has_expiry(&self) -> bool {
        self.versions()
            .iter()
            .any(|version| version.expiry != Expiry::NEVER)
    }

    /// Returns this state, updated with the expiries in `other`.
    pub(super) fn with_expiries_of(&self, other: &Self) -> Self {
        let changed = |ours: &Version| ours.with_expiry_of(other.by_dot(ours.dot)?);
        if self.versions().iter().all(|ours| changed(ours).is_none()) {
            return self.clone();
        }
        self.map(|ours| changed(ours).unwrap_or_else(|| ours.clone()))
    }
}
