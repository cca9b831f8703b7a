//! Lets the repetition of a write replace its earlier attempts.
//!
//! A node can store a write and fail before anybody hears of it. The client repeats the write elsewhere, and later deletes it.
//! When the node returns, no past contains the dot of the first attempt, so the deleted value would be back. Therefore a
//! repetition has an *attempt entry* in its past: the hash of its request id and the number of earlier attempts, in the form of
//! a dot of a node that does not exist. Contexts carry the entry into the pasts of later writes, like any other dot. A version
//! is replaced wherever a past has a higher number for its request than its own past has.
//!
//! Attempts can have different pasts, because each also replaces what its coordinator held. If only the earlier one knows of
//! something, it leaves a tombstone like an expired value, so that this stays replaced.
//!
//! The `boot` of such a dot rises with each new entry of the key, so that the oldest entries can be pruned.

#[cfg(test)]
mod laws;

use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::{Actor, Context, Dot, Expiry, Siblings, Value, Version, VersionVector};
use crate::id::{NodeId, RequestId, StoreId};
use crate::time::WallTime;

/// The tombstone of an earlier attempt has expired at the earliest time that a record can hold.
const LONG_AGO: Expiry = Expiry(WallTime(1));

fn request_hash(request: RequestId) -> u64 {
    xxh3_64(&request.0.to_le_bytes())
}

/// Returns the actor under which a driver passes the number of an attempt. The coordinator gives it its `boot`.
fn provisional_actor(request: RequestId) -> Actor {
    Actor { node: NodeId(0), store: StoreId(0), boot: 0, sequence: request_hash(request) }
}

impl Context {
    /// Returns the context for an attempt of `request` that follows `earlier` ones which may have been executed. All attempts
    /// must have the same value and context. **Another write of the key under the same id would be lost.**
    #[must_use]
    pub fn with_attempt(mut self, request: RequestId, earlier: u32) -> Self {
        if earlier > 0 {
            self.0.insert(Dot { actor: provisional_actor(request), counter: earlier.into() });
        }
        self
    }

    /// Splits what a driver has passed with a change of a data type into the client's context and the attempt entry. An entry alone
    /// means that the client has sent no context.
    pub(crate) fn split_attempt(passed: Option<Self>, request: RequestId) -> (Option<Self>, Option<Self>) {
        let Some(context) = &passed else { return (None, None) };
        match context.0.counter(provisional_actor(request)) {
            0 => (passed, None),
            counter => {
                let attempt =
                    Self([Dot { actor: provisional_actor(request), counter }].into_iter().collect());
                (Some(context.without_attempt(request)).filter(|rest| !rest.0.is_empty()), Some(attempt))
            }
        }
    }

    /// Undoes [`Self::with_attempt`].
    #[must_use]
    pub fn without_attempt(&self, request: RequestId) -> Self {
        Self(self.0.without(provisional_actor(request)))
    }
}

impl VersionVector {
    /// Returns the entries that stand for repeated requests and not for actors, the oldest first.
    #[inline]
    pub fn attempt_entries(&self) -> &[Dot] {
        let is_attempt = |dot: &&Dot| (dot.actor.node, dot.actor.store) == (NodeId(0), StoreId(0));
        &self.entries()[..self.entries().iter().take_while(is_attempt).count()]
    }

    /// Returns the entries that are not [attempt entries](Self::attempt_entries).
    pub(crate) fn actor_entries(&self) -> &[Dot] {
        &self.entries()[self.attempt_entries().len()..]
    }

    /// Returns the number of the latest attempt of `request` that this vector knows. The first attempt has the number 0.
    pub fn attempt_of(&self, request: RequestId) -> u64 {
        let of_request =
            self.attempt_entries().iter().filter(|dot| dot.actor.sequence == request_hash(request));
        of_request.map(|dot| dot.counter).max().unwrap_or(0)
    }

    /// Makes the entry of `request`, if there is one, newer than all others here and in `stored`.
    pub(crate) fn with_newest_attempt(self, request: RequestId, stored: &Siblings) -> Self {
        let counter = self.attempt_of(request);
        if counter == 0 {
            return self;
        }
        let pasts = stored.versions().iter().map(|version| &version.past).chain([&self]);
        let newest = pasts.filter_map(|past| past.attempt_entries().last()).map(|dot| dot.actor.boot).max();
        let actor = provisional_actor(request);
        let boot = newest.unwrap_or(0).saturating_add(1);
        let mut past = self.without(actor);
        past.insert(Dot { actor: Actor { boot, ..actor }, counter });
        past
    }

    fn without(&self, actor: Actor) -> Self {
        let others: Self = self.entries().iter().copied().filter(|dot| dot.actor != actor).collect();
        others.with_latest(self.latest())
    }
}

impl Version {
    /// Checks whether this version is, or has replaced, a later attempt of the request of `other`. That never holds for a data
    /// type, whose version also contains the changes of other requests, even if it has expired here.
    pub fn knows_later_attempt_of(&self, other: &Self) -> bool {
        !matches!(other.value, Value::DataType(_))
            && !other.dot.actor.is_change_lane()
            && self.past.attempt_of(other.request) > other.past.attempt_of(other.request)
    }
}

impl Siblings {
    /// Returns both states without the earlier attempts of repeated requests. `None`: both stay as they are.
    pub(super) fn without_earlier_attempts<'a>(&'a self, other: &'a Self) -> Option<[Self; 2]> {
        let all = || self.versions().iter().chain(other.versions());
        let mut entries: Vec<u64> =
            all().flat_map(|it| it.past.attempt_entries()).map(|dot| dot.actor.sequence).collect();
        if entries.is_empty() {
            return None;
        }
        entries.sort_unstable();
        let is_repeated = |version: &Version| entries.binary_search(&request_hash(version.request)).is_ok();
        let heirs = |old: &'a Version| all().filter(move |new| new.knows_later_attempt_of(old));
        let is_earlier = |old: &'a Version| is_repeated(old) && heirs(old).next().is_some();
        let what_is_left = |old: &'a Version| {
            if !is_earlier(old) {
                return Some(old.clone());
            }
            let knows_all =
                |heir: &Version| old.past.actor_entries().iter().all(|&dot| heir.past.contains(dot));
            // Without a time, the tombstone never wins in a bucket that shows one value.
            let ended = || Version {
                value: Value::Tombstone,
                expiry: LONG_AGO,
                written_at: WallTime(0),
                ..old.clone()
            };
            (!heirs(old).any(knows_all)).then(ended)
        };
        let must_change = |old: &'a Version| is_earlier(old) && what_is_left(old).as_ref() != Some(old);
        // Versions can replace each other if each has won by its time against a repetition of the other.
        (all().any(must_change) && !all().all(is_earlier)).then(|| {
            [self, other]
                .map(|state| Self::from_versions(state.versions().iter().filter_map(what_is_left).collect()))
        })
    }
}
