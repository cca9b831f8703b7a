//! Defines the time at which a version expires, and what becomes of it then.
//!
//! An expired version becomes a tombstone **with its own dot and past**. So the delete covers what the write had replaced, and
//! the write itself, and nothing else. A tombstone with a new dot could not be so exact: a past that contains the expired dot
//! also contains all earlier dots of its actor, which may be siblings that live on.
//!
//! Each node makes the change itself, by the clocks of the majority. If two copies of a version meet, the tombstone wins.

#[cfg(test)]
mod laws;

use core::hash::{Hash, Hasher};

use super::{Siblings, Value, Version};
use crate::time::WallTime;

/// The clock time from which on a version counts as deleted. Later times are greater, and [`Self::NEVER`] is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry(pub WallTime);

impl Expiry {
    pub const NEVER: Self = Self(WallTime(u64::MAX));

    /// Returns the expiry of a write that arrives at `now`, and has `ttl` seconds to live. With 0, it lives for ever.
    pub fn after(now: WallTime, ttl: u32) -> Self {
        if ttl == 0 { Self::NEVER } else { Self(WallTime(now.0.saturating_add(u64::from(ttl) * 1_000_000))) }
    }

    /// Returns `None` for [`Self::NEVER`].
    pub fn time(self) -> Option<WallTime> {
        (self != Self::NEVER).then_some(self.0)
    }

    pub fn is_due(self, now: WallTime) -> bool {
        self.time().is_some_and(|time| time <= now)
    }
}

impl Default for Expiry {
    fn default() -> Self {
        Self::NEVER
    }
}

/// Hashes nothing for [`Expiry::NEVER`], so that traces without expiry have the same digests in all releases.
impl Hash for Expiry {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.time().into_iter().for_each(|time| time.hash(state));
    }
}

impl Version {
    /// Checks whether this is the tombstone that an expired value has left. The tombstone of a delete has no expiry.
    pub fn has_expired(&self) -> bool {
        self.expiry != Expiry::NEVER && matches!(self.value, Value::Tombstone)
    }

    /// Returns all in which two copies of a version can differ, apart from their pasts.
    pub(super) fn expiry_state(&self) -> (Expiry, bool) {
        (self.expiry, self.has_expired())
    }
}

impl Siblings {
    /// Returns the state at the time `now`: each value whose time is up has become a tombstone.
    #[must_use]
    pub fn expired(&self, now: WallTime) -> Self {
        if !self.next_expiry().is_due(now) {
            return self.clone();
        }
        self.map(|version| {
            if self.expiry_of(version).is_due(now) {
                Version { value: Value::Tombstone, ..version.clone() }
            } else {
                version.clone()
            }
        })
    }

    /// Returns the time at which the first of the values expires.
    pub fn next_expiry(&self) -> Expiry {
        let values = self.versions().iter().filter(|version| !version.has_expired());
        values.map(|version| self.expiry_of(version)).min().unwrap_or_default()
    }

    /// Concurrent versions of a data type are one value for clients, so they go together, with the last one.
    fn expiry_of(&self, version: &Version) -> Expiry {
        let is_data_type = |version: &&Version| matches!(version.value, Value::DataType(_));
        if version.expiry == Expiry::NEVER || !is_data_type(&version) {
            return version.expiry;
        }
        self.versions().iter().filter(is_data_type).map(|it| it.expiry).max().unwrap_or_default()
    }

    /// Checks whether a version expires, or has done so.
    #[inline]
    pub(super) fn has_expiry(&self) -> bool {
        self.versions().iter().any(|version| version.expiry != Expiry::NEVER)
    }

    /// Returns this state with what `other` knows about the expiry of its versions. A copy lacks its expiry if it has passed
    /// through a release that does not know the field.
    pub(super) fn with_expiries_of(&self, other: &Self) -> Self {
        let is_known = |ours: &Version| {
            other.by_dot(ours.dot).is_none_or(|theirs| {
                let is_tombstone = |version: &Version| matches!(version.value, Value::Tombstone);
                ours.expiry <= theirs.expiry && (is_tombstone(ours) || !is_tombstone(theirs))
            })
        };
        if self.versions().iter().all(is_known) {
            return self.clone();
        }
        self.map(|ours| match other.by_dot(ours.dot) {
            Some(theirs) => Version {
                expiry: ours.expiry.min(theirs.expiry),
                value: if matches!(theirs.value, Value::Tombstone) {
                    Value::Tombstone
                } else {
                    ours.value.clone()
                },
                ..ours.clone()
            },
            None => ours.clone(),
        })
    }
}
