//! Lets the retry of a write replace its earlier attempts.
//!
//! A node can store a write and fail before anybody hears of it. The client then retries the write on another
//! node, which gives it another dot. Vector clocks treat the two attempts as unrelated writes, so the first
//! one would come back with its node, even after the second has been overwritten or deleted.
//!
//! A retry therefore has an *attempt entry* in its causal history: an [`Attempt`], which names the request
//! and counts its earlier attempts. Contexts carry the entry into later writes. The rule is that **a history
//! with attempt *n* of a request replaces the versions of all earlier attempts**, whatever their dots.
//!
//! # Example
//!
//! | event | dot | causal history |
//! |---|---|---|
//! | Node A stores request R, and crashes. | `A:1` | empty |
//! | The client retries R on node B. | `B:1` | attempt 1 of R |
//! | The client reads the key, and deletes it. | `B:2` | `B:1`, attempt 1 of R |
//!
//! When A returns, no history contains `A:1`. But that version is attempt 0 of R, so the delete replaces it.
//!
//! # Tombstones
//!
//! An earlier attempt is usually dropped. In two cases it becomes a tombstone, as if it had expired:
//!
//! - It has replaced a write that the later attempt has not, and that write must stay replaced. This can
//!   happen because an attempt may also replace versions that only its own coordinator had.
//! - It is an operation on a data type. Another replica may have built on its content, just as one may have
//!   renewed a value that has expired here. Its node then needs a new [generation](super::lanes), which stays
//!   in the value's clock. So the attempt is left alone if the value itself takes it for a duplicate.
//!
//! # Last-write-wins
//!
//! An earlier attempt can have the latest timestamp, and so discard other writes. If it were then replaced,
//! they would have lost to an older version, perhaps even to the one that they overwrote. In two cases, it
//! therefore competes by its timestamp: see [`Version::must_compete_with`].

#[cfg(test)]
mod laws;

use alloc::vec::Vec;

use super::{Context, Dot, Expiry, Policy, Siblings, Value, Version, VersionVector};
use crate::model::encodings::attempt::{Attempt, RequestHash};
use crate::model::id::RequestId;
use crate::model::time::WallTime;

/// The expiry of a withdrawn attempt's tombstone: the earliest time that a record can represent.
const LONG_AGO: Expiry = Expiry(WallTime(1));

impl Context {
    /// Returns the context for a retry of `request`, after `earlier` attempts that may have been applied.
    ///
    /// All attempts must have the same value and context. **A different write of the key under the same
    /// request ID would be lost.**
    #[must_use]
    pub fn with_attempt(mut self, request: RequestId, earlier: u32) -> Self {
        if earlier > 0 {
            self.0.insert_attempt(Attempt {
                request: RequestHash::of(request),
                number: earlier.into(),
                serial: 0,
            });
        }
        self
    }

    /// Splits the context that a driver has passed with a data type operation into the client's context and
    /// the attempt entry. If there is only the entry, the client sent no context.
    pub(crate) fn split_attempt(passed: Option<Self>, request: RequestId) -> (Option<Self>, Option<Self>) {
        let Some(context) = &passed else {
            return (None, None);
        };

        let is_new = |attempt: &Attempt| {
            attempt.request == RequestHash::of(request) && attempt.serial == 0 && attempt.number > 0
        };
        let Some(attempt) = context.0.attempts().iter().find(is_new) else {
            return (passed, None);
        };

        let mut only_attempt = Self::EMPTY;
        only_attempt.0.insert_attempt(attempt);
        let rest = context.without_attempt(request);
        let client_context = if rest.0.is_empty() { None } else { Some(rest) };
        (client_context, Some(only_attempt))
    }

    /// Undoes [`Self::with_attempt`].
    #[must_use]
    pub fn without_attempt(&self, request: RequestId) -> Self {
        Self(self.0.without_new_attempt(RequestHash::of(request)))
    }
}

impl VersionVector {
    /// Returns the number of the latest attempt of `request` in this vector. The first attempt has the
    /// number 0.
    pub fn attempt_of(&self, request: RequestId) -> u64 {
        let attempts = self
            .attempts()
            .iter()
            .filter(|attempt| attempt.request == RequestHash::of(request));
        attempts.map(|attempt| attempt.number).max().unwrap_or(0)
    }

    /// Makes the attempt of `request`, if there is one, newer than all others here and in `stored`.
    pub(crate) fn with_newest_attempt(self, request: RequestId, stored: &Siblings) -> Self {
        let number = self.attempt_of(request);
        if number == 0 {
            return self;
        }

        let histories = stored
            .versions()
            .iter()
            .map(|version| &version.past)
            .chain([&self]);
        let newest = histories.filter_map(|history| history.attempts().iter().next_back());
        let serial = newest
            .map(|attempt| attempt.serial)
            .max()
            .unwrap_or(0)
            .saturating_add(1);

        let request = RequestHash::of(request);
        let mut history = self.without_new_attempt(request);
        history.insert_attempt(Attempt {
            request,
            number,
            serial,
        });
        history
    }
}

impl Version {
    /// Returns whether this version is, or has replaced, a later attempt of the request that wrote `other`.
    ///
    /// The version of a data type also contains the operations of other requests. So if `other` is one, this
    /// version must cover all of those as well, and `other` must not have expired.
    pub fn knows_later_attempt_of(&self, other: &Self) -> bool {
        if self.past.attempt_of(other.request) <= other.past.attempt_of(other.request) {
            return false;
        }

        self.covers_other_writes_in(other)
    }

    /// Returns whether this version covers all that `other` contains besides its own write.
    pub(super) fn covers_other_writes_in(&self, other: &Self) -> bool {
        let Value::DataType(value) = &other.value else {
            // In the change lane, this is the tombstone of a data type.
            return !other.dot.actor.is_change_lane();
        };

        let own: VersionVector = [other.dot].into_iter().collect();
        let mut other_writes = value
            .clock()
            .actor_entries()
            .iter()
            .filter(|dot| !own.contains_version_of(**dot))
            .chain(other.past.actor_entries());
        other.dot.actor.is_change_lane() && other_writes.all(|dot| self.past.contains_version_of(*dot))
    }

    /// Returns whether, under last-write-wins, this earlier attempt is not simply replaced by `successor`.
    ///
    /// That matters only if it has discarded a write that `successor` has not seen. It then competes with its
    /// own retry, which has the same value, and with a version that it has already won against. Such a
    /// version knows of the retry only because it has won against that on another replica.
    fn must_compete_with(&self, successor: &Self) -> bool {
        if self.request != successor.request && !self.past.contains(successor.dot) {
            return false;
        }

        let mut seen = successor.past.clone();
        seen.insert(successor.dot);
        self.past.actor_entries().iter().any(|dot| !seen.contains(*dot))
    }

    fn absorbs(&self, attempt: &Self) -> bool {
        let (Value::DataType(own), Value::DataType(earlier)) = (&self.value, &attempt.value) else {
            return false;
        };
        // Siblings expire together, with the last of them.
        own.kind() == earlier.kind()
            && attempt.expiry <= self.expiry
            && own.absorbs_attempt(earlier, attempt.request)
    }

    /// Returns whether `entry` of a causal history is an attempt of the request that wrote this version.
    pub(super) fn is_own_attempt(&self, entry: Dot) -> bool {
        Attempt::of_entry(entry).is_some_and(|attempt| attempt.request == RequestHash::of(self.request))
    }

    /// Returns the tombstone that stands for this attempt once another one has taken its place.
    pub(super) fn withdrawn(&self) -> Self {
        Self {
            value: Value::Tombstone,
            expiry: LONG_AGO,
            // Without a timestamp, the tombstone never wins in a bucket that shows one value.
            written_at: WallTime(0),
            ..self.clone()
        }
    }

    /// Returns whether this is all that is left of an attempt whose place another attempt has taken.
    pub fn is_withdrawn(&self) -> bool {
        self.is_tombstone() && self.expiry == LONG_AGO && self.written_at == WallTime(0)
    }

    pub(super) fn covers_past_of(&self, other: &Self) -> bool {
        other
            .past
            .actor_entries()
            .iter()
            .all(|&dot| self.past.contains(dot))
    }
}

impl Siblings {
    /// Returns both states without the earlier attempts of retried requests, or `None` if neither changes.
    pub(super) fn without_earlier_attempts(&self, other: &Self, policy: Policy) -> Option<[Self; 2]> {
        let retries = Retries::find(self, other, policy)?;
        if !retries.versions().any(|version| retries.must_change(version)) {
            return None;
        }

        // Two versions can replace each other if each has won by timestamp against a retry of the other.
        if retries
            .versions()
            .all(|version| retries.is_earlier_attempt(version))
        {
            return None;
        }

        Some([retries.apply_to(self), retries.apply_to(other)])
    }
}

/// The retries that are recorded in two states of a key.
struct Retries<'a> {
    ours: &'a Siblings,
    theirs: &'a Siblings,
    /// The requests that have an attempt entry in either state, sorted.
    requests: Vec<RequestHash>,
    policy: Policy,
}

impl<'a> Retries<'a> {
    fn find(ours: &'a Siblings, theirs: &'a Siblings, policy: Policy) -> Option<Self> {
        let versions = ours.versions().iter().chain(theirs.versions());
        let mut requests: Vec<RequestHash> = versions
            .flat_map(|version| version.past.attempts().iter())
            .map(|attempt| attempt.request)
            .collect();
        if requests.is_empty() {
            return None;
        }

        requests.sort_unstable();
        Some(Self {
            ours,
            theirs,
            requests,
            policy,
        })
    }

    fn versions(&self) -> impl Iterator<Item = &'a Version> {
        self.ours.versions().iter().chain(self.theirs.versions())
    }

    /// Returns the versions that are, or have replaced, a later attempt of the request that wrote `old`.
    fn successors(&self, old: &Version) -> impl Iterator<Item = &'a Version> {
        let is_last_write_wins = self.policy == Policy::LastWriteWins;
        let shows_one_value = self.policy == Policy::OneValue;
        self.versions().filter(move |new| {
            // If a late attempt has overwritten its successor, withdrawing it would leave no value at all.
            let is_overwritten = shows_one_value && old.past.contains(new.dot);
            let must_compete = is_last_write_wins && old.must_compete_with(new);
            new.knows_later_attempt_of(old) && !(is_overwritten || must_compete || new.absorbs(old))
        })
    }

    fn is_earlier_attempt(&self, version: &Version) -> bool {
        let is_retried = self
            .requests
            .binary_search(&RequestHash::of(version.request))
            .is_ok();
        is_retried && self.successors(version).next().is_some()
    }

    /// Returns whether `version` is an earlier attempt that has yet to be dropped or turned into a tombstone.
    fn must_change(&self, version: &Version) -> bool {
        self.is_earlier_attempt(version) && self.remainder(version).as_ref() != Some(version)
    }

    /// Returns what remains of `version`: itself, a tombstone, or nothing.
    fn remainder(&self, version: &Version) -> Option<Version> {
        if !self.is_earlier_attempt(version) {
            return Some(version.clone());
        }

        let needs_tombstone = version.dot.actor.is_change_lane()
            || !self
                .successors(version)
                .any(|successor| successor.covers_past_of(version));
        needs_tombstone.then(|| version.withdrawn())
    }

    fn apply_to(&self, state: &Siblings) -> Siblings {
        let remaining = state
            .versions()
            .iter()
            .filter_map(|version| self.remainder(version));
        Siblings::from_versions(remaining.collect())
    }
}
