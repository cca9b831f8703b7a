//! A PN-counter. For each actor it holds the sum of all increments, the sum of all decrements, and the dot of
//! the latest change, which a map needs in order to remove the counter.
//!
//! Only the actor itself changes its [`Count`], and always under a new dot, so the later of two copies of a
//! count is the correct one.
//!
//! An increment must count only once, however often it is retried, and a client retries at another node if a
//! coordinator does not respond. Each count therefore remembers its latest requests, and a request that any
//! count remembers is not counted again. An [anonymous](RequestId::anonymous) request has no retries, and is
//! not remembered.
//!
//! Two coordinators can count the same request before either learns of the other's change. Both counts then
//! remember the request. [`Counter::value`] includes it only for the lowest actor, and every other actor
//! subtracts it from its own count on its next change.
//!
//! This memory is bounded: a node's counts together remember its latest [`REQUESTS_MAX`] requests. Beyond
//! that, they keep the requests that another actor still has to subtract, and the numbered retries that the
//! key remembers. While the node is out of contact with a member, they forget nothing until they hold
//! [`KEPT_REQUESTS_MAX`].
//!
//! A restarted node may continue as a new actor, and then never changes the old actor's count again. It may,
//! however, forget that count's requests without a new dot, because they only serve to detect retries. If two
//! copies of the same count differ, a merge forgets whatever either has forgotten.

mod prefix;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use xxhash_rust::xxh3::xxh3_64;

pub use self::prefix::{CountPrefix, Origin};
use super::Edit;
use super::dots::DotStore;
use crate::model::id::RequestId;
use crate::model::limits::KeptIds;
use crate::model::version::{Actor, Dot, VersionVector};

/// The number of requests that a node's counts remember between them, at ten bytes each.
pub const REQUESTS_MAX: usize = 256;

/// The number of requests that a count can keep while its node is out of contact with a member.
pub const KEPT_REQUESTS_MAX: usize = 4_096;

/// The size of a count without its requests.
pub(super) const COUNT_BYTES: u64 = 16;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Counter(pub BTreeMap<Actor, Count>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// The counter of the latest change's dot. The dot's actor is this count's key.
    pub counter: u64,
    pub increments: u128,
    pub decrements: u128,
    /// The latest requests, oldest first. There are usually at most [`REQUESTS_MAX`].
    pub recent: Vec<RecentRequest>,
    pub origin: Origin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecentRequest {
    /// The xxh3-64 hash of the request ID's 16 little-endian bytes. The hash function must never change.
    pub request: u64,
    /// Set to 0 once the actor has subtracted the request because another actor counted it too, or a
    /// client has removed it.
    pub amount: i64,
    /// The counter of its dot, or 0 if a release that does not record this has written it.
    pub counter: u64,
}

/// Deltas of large maps contain this hash, so it covers only what every release stores.
impl Hash for Count {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.counter, self.increments, self.decrements, &self.recent).hash(state);
    }
}

impl Hash for RecentRequest {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.request, self.amount).hash(state);
    }
}

fn request_hash(request: RequestId) -> u64 {
    xxh3_64(&request.0.to_le_bytes())
}

impl Counter {
    /// Returns the value, counting each request once even if several actors have counted it.
    pub fn value(&self) -> i128 {
        let mut value = self.0.values().fold(0i128, |sum, count| {
            sum.saturating_add_unsigned(count.increments)
                .saturating_sub_unsigned(count.decrements)
        });

        // Entries for the same request are adjacent, and all but the first are subtracted.
        let entries = self.duplicates(&[], |_| true);
        for pair in entries.windows(2) {
            if let [previous, entry] = pair
                && previous.request == entry.request
            {
                value -= i128::from(entry.amount);
            }
        }
        value
    }

    /// Returns the dot of each actor's latest change.
    pub(super) fn dots(&self) -> impl Iterator<Item = Dot> {
        self.0.iter().map(|(&actor, count)| count.dot(actor))
    }

    pub(super) fn value_bytes(&self) -> u64 {
        self.0
            .values()
            .map(|count| COUNT_BYTES + 10 * count.recent.len() as u64)
            .sum()
    }

    /// Adds `amount` under the dot of `edit`, unless some count remembers its request. If the actor's count
    /// already has that dot, the same operation lists this counter more than once, and the amount is added as
    /// well.
    pub(super) fn increment(&mut self, edit: &Edit<'_>, amount: i64) {
        self.increment_in_map(edit, amount, &[], Memory::Counts);
    }

    /// Like [`Self::increment`], for a counter that also includes the `logged` requests. Returns those of
    /// them that the actor has subtracted, or `None` if the request was counted before.
    pub(super) fn increment_in_map(
        &mut self,
        edit: &Edit<'_>,
        amount: i64,
        logged: &[CountedRequest],
        memory: Memory,
    ) -> Option<Vec<u64>> {
        let dot = edit.dot;
        let request = request_hash(edit.request);
        let actor = dot.actor;
        if let Some(own) = self.0.get_mut(&actor)
            && own.counter == dot.counter
        {
            own.add_to_latest(request, amount);
            return Some(Vec::new());
        }

        if self
            .remembered()
            .chain(logged.iter().copied())
            .any(|known| known.request == request)
        {
            return None;
        }

        let others = self.duplicates(logged, |other| other != actor);
        let own = self.0.entry(actor).or_insert_with(|| Count {
            counter: dot.counter,
            ..Count::default()
        });
        own.origin.first = own.first();
        let subtracted = own.undo_duplicates(actor, logged, &others);
        own.add(amount);
        own.note_step(edit, amount);
        own.counter = dot.counter;

        let mut max = edit.limits.request_ids_max;
        if let Memory::Log { requests } = memory {
            max = max.saturating_sub(requests);
        } else if !edit.request.is_anonymous() {
            own.recent.push(RecentRequest {
                request,
                amount,
                counter: dot.counter,
            });
        }
        own.forget(max, edit, |request| is_open(&others, actor, request));
        self.forget_requests_of_earlier_actors(max, edit, logged);
        Some(subtracted)
    }

    /// Returns the requests that the counts remember themselves.
    pub(super) fn remembered(&self) -> impl Iterator<Item = CountedRequest> {
        self.0.iter().flat_map(|(&actor, count)| {
            count.recent.iter().map(move |recent| CountedRequest {
                request: recent.request,
                actor,
                amount: recent.amount,
                counter: recent.counter,
            })
        })
    }

    /// Subtracts `requests` from the counts that remember them. Any node may do this without a new dot, because each
    /// copy of a count shows whether it still includes a request.
    pub(super) fn subtract_requests(&mut self, requests: &BTreeSet<u64>) {
        for (actor, count) in &mut self.0 {
            // An import or undelete gives a count a new dot in order to outlive its tombstone.
            if *actor != actor.before_renaming() {
                continue;
            }
            for index in 0..count.recent.len() {
                let RecentRequest { request, counter, .. } = count.recent[index];
                if counter > 0 && requests.contains(&request) {
                    let amount = core::mem::take(&mut count.recent[index].amount);
                    count.subtract(amount, counter);
                }
            }
        }
    }

    /// Subtracts a logged `attempt`. The caller must set its amount in the log to 0.
    pub(super) fn subtract_attempt(&mut self, attempt: &CountedRequest) {
        if let Some(count) = self.0.get_mut(&attempt.actor) {
            count.subtract(attempt.amount, attempt.counter);
        }
    }

    /// Collapses all counts into one. It remembers the latest requests of each, because a home may still
    /// continue an old count.
    pub(super) fn rewrite(&mut self, dot: Dot) {
        let value = self.value();
        let share = REQUESTS_MAX / self.0.len().max(1);

        let mut seen = BTreeSet::new();
        let latest = self
            .0
            .values()
            .flat_map(|count| count.recent.iter().rev().take(share));
        let recent = latest
            .copied()
            .filter(|entry| entry.amount != 0 && seen.insert(entry.request))
            .map(|entry| RecentRequest { counter: 0, ..entry })
            .collect();

        let mut count = Count {
            counter: dot.counter,
            recent,
            ..Count::default()
        };
        count.set_net(value);
        self.0 = [(dot.actor, count)].into();
    }

    /// Limits the requests that all actors of the editing node remember between them. The node's other actors
    /// make no more changes, because it has moved on to the actor of `edit`.
    fn forget_requests_of_earlier_actors(&mut self, max: usize, edit: &Edit<'_>, logged: &[CountedRequest]) {
        let actor = edit.dot.actor;
        let is_earlier = |other: &Actor| other.node == actor.node && *other != actor;
        let own = self.0.get(&actor).map_or(0, |count| count.recent.len());
        let earlier = self.0.iter().filter(|(other, _)| is_earlier(other));
        if own + earlier.map(|(_, count)| count.recent.len()).sum::<usize>() <= max {
            return;
        }

        let all = self.duplicates(logged, |_| true);
        let mut remaining = max.saturating_sub(own);
        for (&earlier, count) in self.0.iter_mut().rev().filter(|(other, _)| is_earlier(other)) {
            count.forget(remaining, edit, |request| is_open(&all, earlier, request));
            remaining = remaining.saturating_sub(count.recent.len());
        }
    }

    /// Returns the selected actors' entries for the requests that are remembered more than once, sorted by
    /// request and then by actor. The result may also have some requests that are remembered only once.
    fn duplicates(
        &self,
        logged: &[CountedRequest],
        is_selected: impl Fn(Actor) -> bool,
    ) -> Vec<CountedRequest> {
        // Duplicates are rare, and counting hashes in a table is much cheaper than sorting them all.
        // With 16 slots for each entry, few unrelated requests share a slot.
        let total: usize = self.0.values().map(|count| count.recent.len()).sum();
        let mask = (16 * (total + logged.len())).next_power_of_two() - 1;
        let all = || self.remembered().chain(logged.iter().copied());
        let mut hits = alloc::vec![0_u8; mask + 1];
        for entry in all() {
            let slot = &mut hits[entry.request as usize & mask];
            *slot = slot.saturating_add(1);
        }

        let mut found: Vec<_> = all()
            .filter(|entry| hits[entry.request as usize & mask] > 1 && is_selected(entry.actor))
            .collect();
        found.sort_unstable();
        found
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CountedRequest {
    pub request: u64,
    pub actor: Actor,
    pub amount: i64,
    /// The counter of its dot.
    pub counter: u64,
}

/// Where a counter remembers new requests.
#[derive(Clone, Copy)]
pub(super) enum Memory {
    Counts,
    /// In the [log](super::request_log) of its map. That has this many `requests` of the editing node, which
    /// displace those in the counts.
    Log {
        requests: usize,
    },
}

/// Returns the entries for `request`, lowest actor first.
fn entries_of(requests: &[CountedRequest], request: u64) -> &[CountedRequest] {
    let from = requests.partition_point(|entry| entry.request < request);
    let to = requests.partition_point(|entry| entry.request <= request);
    &requests[from..to]
}

/// Returns whether an actor other than `actor` has also counted `request` and not yet subtracted it.
fn is_open(requests: &[CountedRequest], actor: Actor, request: u64) -> bool {
    entries_of(requests, request)
        .iter()
        .any(|entry| entry.actor != actor && entry.amount != 0)
}

impl Count {
    pub(super) fn dot(&self, actor: Actor) -> Dot {
        Dot {
            actor,
            counter: self.counter,
        }
    }

    fn add(&mut self, amount: i64) {
        let size = u128::from(amount.unsigned_abs());
        let sum = if amount < 0 {
            &mut self.decrements
        } else {
            &mut self.increments
        };
        *sum = sum.saturating_add(size);
    }

    /// Adds an amount to the latest request. If the request's total overflows 64 bits, the saturated value is
    /// what is remembered, and what may later be subtracted.
    fn add_to_latest(&mut self, request: u64, amount: i64) {
        self.add(amount);
        // Totals must be exact, and this sum of amounts may not fit.
        self.origin.steps.clear();
        if let Some(latest) = self.recent.last_mut().filter(|latest| latest.request == request) {
            latest.amount = latest.amount.saturating_add(amount);
        }
    }

    /// Subtracts a duplicate, which was added under the dot with `counter`.
    fn subtract(&mut self, amount: i64, counter: u64) {
        if amount != 0 {
            self.set_net(self.net().wrapping_sub(amount.into()));
            self.origin.add_duplicate(counter, amount);
        }
    }

    /// Subtracts the requests that a lower actor has also counted. Returns those that are `logged`.
    fn undo_duplicates(
        &mut self,
        actor: Actor,
        logged: &[CountedRequest],
        others: &[CountedRequest],
    ) -> Vec<u64> {
        let is_theirs = |request| {
            entries_of(others, request)
                .first()
                .is_some_and(|lowest| lowest.actor < actor)
        };

        for index in 0..self.recent.len() {
            if is_theirs(self.recent[index].request) {
                let amount = core::mem::take(&mut self.recent[index].amount);
                self.subtract(amount, self.recent[index].counter);
            }
        }

        let mut subtracted = Vec::new();
        for entry in logged {
            if entry.actor == actor && entry.amount != 0 && is_theirs(entry.request) {
                self.subtract(entry.amount, entry.counter);
                subtracted.push(entry.request);
            }
        }
        subtracted
    }

    /// Forgets all but the latest `max` requests. Keeps those whose first attempt may be on an unreachable
    /// node, and those that are open, meaning that one of two actors still has to subtract them.
    fn forget(&mut self, max: usize, edit: &Edit<'_>, is_open: impl Fn(u64) -> bool) {
        let capacity = self.capacity(edit);

        let is_out_of_contact = matches!(edit.limits.kept_ids, Some(KeptIds::UpTo(_)));
        if !is_out_of_contact {
            let is_retry = |request| edit.retries.iter().any(|attempt| attempt.request.0 == request);
            let may_go = |recent: &mut RecentRequest| !is_open(recent.request) && !is_retry(recent.request);
            let latest_start = self.recent.len().saturating_sub(max);
            self.recent.extract_if(..latest_start, may_go).for_each(drop);
        }

        // If there are still too many, drop those just before the latest `max`. The oldest are the likeliest
        // to have been counted twice, because a node stops counting once it notices that it is cut off.
        let excess = self.recent.len().saturating_sub(capacity);
        let latest_start = self.recent.len().saturating_sub(max);
        self.recent.drain(latest_start - excess..latest_start);
    }

    /// Returns the most requests that this count may remember after `edit`, including those that it has a
    /// reason to keep.
    fn capacity(&self, edit: &Edit<'_>) -> usize {
        let Some(KeptIds::UpTo(limit)) = edit.limits.kept_ids else {
            return KEPT_REQUESTS_MAX;
        };
        // The limit can fall during an outage. The count then keeps the length that it had before `edit`.
        let is_added = self
            .recent
            .last()
            .is_some_and(|last| last.request == request_hash(edit.request));
        limit.max(self.recent.len() - usize::from(is_added))
    }

    /// Merges two copies of one count. The result lacks the increments that either has removed, and the requests
    /// that either has forgotten.
    fn merge(&self, other: &Self) -> Self {
        let edition = |count: &Self| (count.origin.first > 0, count.origin.removed_up_to);
        let [later, earlier] = if edition(self) >= edition(other) {
            [self, other]
        } else {
            [other, self]
        };

        let mut merged = later.clone();
        if later.recent != earlier.recent {
            let remembered: BTreeSet<u64> = earlier.recent.iter().map(|recent| recent.request).collect();
            merged
                .recent
                .retain(|recent| remembered.contains(&recent.request));
        }
        merged
    }
}

impl DotStore for Counter {
    fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        let mut merged = BTreeMap::new();
        for (ours, theirs, seen_by_them) in [(self, other, other_clock), (other, self, clock)] {
            for (&actor, count) in &ours.0 {
                if let Some(copy) = theirs.0.get(&actor)
                    && copy.counter == count.counter
                {
                    merged.entry(actor).or_insert_with(|| count.merge(copy));
                } else if !seen_by_them.contains(count.dot(actor)) {
                    merged.entry(actor).or_insert_with(|| count.clone());
                }
            }
        }
        Self(merged)
    }

    fn remove_dots(&mut self, seen: &VersionVector) {
        self.0.retain(|&actor, count| !seen.contains(count.dot(actor)));
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
