//! Keeps a retry from bringing back a write that a client has already seen and replaced.
//!
//! A node can store a write and fail before it responds. Another client reads that version and deletes it, and
//! the writer's retry then gets a new dot, which the tombstone does not cover. So a context also has a
//! [`Receipt`] for each write that was read, and causal histories inherit those. The rule is that **a history
//! with the receipt of a write supersedes all its attempts, even later ones.**
//!
//! | event | dot | causal history |
//! |---|---|---|
//! | Node A stores request R, and its response is lost. | `A:1` | empty |
//! | Another client reads the key, and deletes it. | `B:1` | `A:1`, receipt of R |
//! | R is retried on node C, which has missed both. | `C:1` | attempt 1 of R |
//!
//! A node that has the tombstone acknowledges the retry, and stores nothing. Node C cannot know, so `C:1` is
//! [withdrawn](Version::withdrawn) when it meets the tombstone.
//!
//! An operation on a data type has the receipts of the versions that it was applied to. Those stop a retry at
//! its coordinator, but withdraw nothing, because the content may still be there.

#[cfg(test)]
mod tests;

use alloc::sync::Arc;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::{Context, Policy, Siblings, Value, Version};
use crate::model::encodings::attempt::RequestHash;
use crate::model::id::RequestId;
use crate::model::time::WallTime;

/// The number of receipts that a causal history or a context keeps: those with the latest timestamps.
pub const RECEIPTS_MAX: usize = 8;

/// A hash that all attempts of a write have in common. Records store it, so it must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteHash(pub u64);

impl WriteHash {
    /// Includes the value, because a client may reuse an ID for another one.
    pub(crate) fn of_put(request: RequestId, value: &[u8]) -> Self {
        Self(RequestHash::of(request).0 ^ xxh3_64(value))
    }

    /// A data type does not show which operation produced it. So only a numbered retry, whose ID serves one
    /// write, may be recognized by this hash.
    pub(crate) fn of_update(request: RequestHash) -> Self {
        Self(request.0)
    }
}

/// The proof that some attempt of a write has taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Receipt {
    /// The timestamp of that attempt, by which the oldest receipts are dropped.
    pub written_at: WallTime,
    /// The write.
    pub write: WriteHash,
}

/// At most [`RECEIPTS_MAX`] receipts, latest first. It is cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receipts(Option<Arc<[Receipt]>>);

impl Receipts {
    /// No receipts.
    pub const NONE: Self = Self(None);

    /// Returns the receipts, latest first.
    pub fn as_slice(&self) -> &[Receipt] {
        self.0.as_deref().unwrap_or_default()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn contains(&self, write: WriteHash) -> bool {
        self.iter().any(|receipt| receipt.write == write)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Receipt> {
        self.as_slice().iter().copied()
    }

    pub(super) fn join(&mut self, other: &Self) {
        if self.is_empty() {
            self.clone_from(other);
        } else if !other.is_empty() && self != other {
            *self = self.iter().chain(other.iter()).collect();
        }
    }
}

/// Keeps the latest receipts, and only one for each write.
impl FromIterator<Receipt> for Receipts {
    fn from_iter<I: IntoIterator<Item = Receipt>>(receipts: I) -> Self {
        Self::from(Vec::from_iter(receipts))
    }
}

impl From<Vec<Receipt>> for Receipts {
    fn from(mut receipts: Vec<Receipt>) -> Self {
        receipts.sort_unstable_by(|one, next| next.cmp(one));

        let mut kept = 0;
        for index in 0..receipts.len() {
            let receipt = receipts[index];
            if kept < RECEIPTS_MAX && receipts[..kept].iter().all(|known| known.write != receipt.write) {
                receipts[kept] = receipt;
                kept += 1;
            }
        }
        Self((kept > 0).then(|| Arc::from(&receipts[..kept])))
    }
}

impl Context {
    /// Returns whether this context has the receipt of the put of `value` under the ID `request`.
    pub fn has_receipt_of(&self, request: RequestId, value: &[u8]) -> bool {
        self.0.receipts().contains(WriteHash::of_put(request, value))
    }
}

impl Version {
    /// Returns `None` if no retry of this write can bring anything back.
    fn write_hash(&self) -> Option<WriteHash> {
        match &self.value {
            _ if self.request.is_anonymous() => None,
            Value::Data(data) => Some(WriteHash::of_put(self.request, data)),
            Value::DataType(_) => Some(WriteHash::of_update(RequestHash::of(self.request))),
            Value::Tombstone => None,
        }
    }

    fn receipt(&self) -> Option<Receipt> {
        // Whatever the clocks say, a write outlasts the receipts of those that it has replaced.
        let latest = self.past.receipts().iter().next();
        let after_past = latest.map_or(0, |receipt| receipt.written_at.0.saturating_add(1));
        Some(Receipt {
            written_at: self.written_at.max(WallTime(after_past)),
            write: self.write_hash()?,
        })
    }

    /// Returns whether this version supersedes `attempt`, whose hash is `write`, by a receipt.
    fn supersedes_by_receipt(&self, attempt: &Self, write: WriteHash, policy: Policy) -> bool {
        if !self.past.receipts().contains(write) || attempt.has_seen(self) {
            return false;
        }

        if attempt.is_data_type() {
            let is_put_or_delete = !self.is_data_type() && !self.dot.actor.is_change_lane();
            let is_numbered = attempt.past.attempt_of(attempt.request) > 0;
            return is_put_or_delete && is_numbered && self.covers_other_writes_in(attempt);
        }

        // A client that has seen the receipt of its own put wants the value stored again.
        let is_deliberate = attempt.past.receipts().contains(write);
        // Where only one value is kept, the attempt may be all that is left of the writes that it displaced.
        !is_deliberate && (policy == Policy::KeepSiblings || self.covers_past_of(attempt))
    }

    fn has_seen(&self, other: &Self) -> bool {
        let has_receipt = |write| self.past.receipts().contains(write);
        self.past.contains(other.dot) || other.write_hash().is_some_and(has_receipt)
    }
}

impl Siblings {
    /// Returns the receipts of a write that replaces the versions for which `is_replaced` holds.
    pub(crate) fn receipts(&self, is_replaced: impl Fn(&Version) -> bool) -> Receipts {
        self.versions()
            .iter()
            .filter(|version| is_replaced(version))
            .flat_map(|version| version.past.receipts().iter().chain(version.receipt()))
            .collect()
    }

    /// Merges two states in which a receipt supersedes an attempt. Returns `None` if none does.
    pub(super) fn merge_by_receipts(&self, other: &Self, policy: Policy) -> Option<Self> {
        let ours = self.without_attempts_seen_by(other, policy);
        let theirs = other.without_attempts_seen_by(self, policy);
        if ours.is_none() && theirs.is_none() {
            return None;
        }

        let ours = ours.as_ref().unwrap_or(self);
        let merged = ours.merge(theirs.as_ref().unwrap_or(other), policy);
        if policy == Policy::OneValue {
            // A node of release 0.1.5 would give the tombstone the timestamp of its own copy of the attempt,
            // and so delete the key.
            return Some(Self::replaced_by_latest(&merged.versions().iter()));
        }
        Some(merged)
    }

    /// Withdraws the versions that the receipts in `other` supersede. Returns `None` if there are none.
    ///
    /// They stay as tombstones, so that nodes without the receipt withdraw their copies too.
    fn without_attempts_seen_by(&self, other: &Self, policy: Policy) -> Option<Self> {
        let holders = || {
            let versions = other.versions().iter();
            versions.filter(|version| !version.past.receipts().is_empty())
        };
        holders().next()?;

        let is_superseded = |attempt: &Version| {
            if other.decides_without_receipts(attempt, policy) {
                return false;
            }
            attempt.write_hash().is_some_and(|write| {
                holders().any(|holder| holder.supersedes_by_receipt(attempt, write, policy))
            })
        };
        if !self.versions().iter().any(is_superseded) {
            return None;
        }

        Some(self.map(|version| {
            if is_superseded(version) {
                version.withdrawn()
            } else {
                version.clone()
            }
        }))
    }

    /// Returns whether a merge with this state may ignore the receipts for `version`: the state has it, replaces
    /// it anyway, or it is no attempt at all.
    fn decides_without_receipts(&self, version: &Version, policy: Policy) -> bool {
        // An import or undelete gives a write new dots in order to outlive its tombstone.
        let is_restored = version.dot.actor != version.dot.actor.before_renaming();
        let replaces = |ours: &Version| {
            let wins = policy != Policy::LastWriteWins || ours.written_at > version.written_at;
            wins && ours.past.contains(version.dot)
        };
        is_restored || self.by_dot(version.dot).is_some() || self.versions().iter().any(replaces)
    }
}
