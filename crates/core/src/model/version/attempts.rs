//! Lets the retry of a write replace its earlier attempts.
//!
//! A node can store a write and fail before anybody hears of it. The client retries the write elsewhere, and
//! later deletes it. When the node returns, no causal history contains the dot of the first attempt, so the
//! deleted value would come back. Therefore a retry has an [`Attempt`] in its history, which contexts carry
//! into later writes. A version is replaced wherever a history has a later attempt of its request than its
//! own.
//!
//! Attempts can have different histories, because each also replaces what its coordinator had. If only the
//! earlier attempt has replaced some write, it leaves a tombstone like that of an expired value, so that this
//! write stays replaced.
//!
//! The earlier attempt of a data type operation always leaves such a tombstone. Another home may have built on
//! its content, which is the same problem as a value that has expired here and was renewed there.

#[cfg(test)]
mod laws;

use alloc::vec::Vec;

use super::{Context, Expiry, Siblings, Value, Version, VersionVector};
use crate::model::encodings::attempt::{Attempt, RequestHash};
use crate::model::id::RequestId;
use crate::model::time::WallTime;

/// The expiry of an earlier attempt's tombstone: the earliest time that a record can represent.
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
        (
            Some(context.without_attempt(request)).filter(|rest| !rest.0.is_empty()),
            Some(only_attempt),
        )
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
        let Value::DataType(value) = &other.value else {
            return !other.dot.actor.is_change_lane();
        };
        let own: VersionVector = [other.dot].into_iter().collect();
        let merged = value
            .clock()
            .actor_entries()
            .iter()
            .filter(|dot| !own.contains_version_of(**dot));
        other.dot.actor.is_change_lane()
            && merged
                .chain(other.past.actor_entries())
                .all(|dot| self.past.contains_version_of(*dot))
    }
}

impl Siblings {
    /// Returns both states without the earlier attempts of retried requests, or `None` if neither changes.
    pub(super) fn without_earlier_attempts<'a>(&'a self, other: &'a Self) -> Option<[Self; 2]> {
        let all = || self.versions().iter().chain(other.versions());
        let mut entries: Vec<RequestHash> = all()
            .flat_map(|version| version.past.attempts().iter())
            .map(|attempt| attempt.request)
            .collect();
        if entries.is_empty() {
            return None;
        }
        entries.sort_unstable();
        let is_retried = |version: &Version| entries.binary_search(&RequestHash::of(version.request)).is_ok();
        let successors = |old: &'a Version| all().filter(move |new| new.knows_later_attempt_of(old));
        let is_earlier = |old: &'a Version| is_retried(old) && successors(old).next().is_some();
        let remainder = |old: &'a Version| {
            if !is_earlier(old) {
                return Some(old.clone());
            }
            let knows_all = |successor: &Version| {
                old.past
                    .actor_entries()
                    .iter()
                    .all(|&dot| successor.past.contains(dot))
            };
            // Without a timestamp, the tombstone never wins in a bucket that shows one value.
            let ended = || Version {
                value: Value::Tombstone,
                expiry: LONG_AGO,
                written_at: WallTime(0),
                ..old.clone()
            };
            (old.dot.actor.is_change_lane() || !successors(old).any(knows_all)).then(ended)
        };
        let must_change = |old: &'a Version| is_earlier(old) && remainder(old).as_ref() != Some(old);
        // Two versions can replace each other if each has won by timestamp against a retry of the other.
        (all().any(must_change) && !all().all(is_earlier)).then(|| {
            [self, other]
                .map(|state| Self::from_versions(state.versions().iter().filter_map(remainder).collect()))
        })
    }
}
