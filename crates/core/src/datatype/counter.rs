//! Implements a counter (PN-counter). For each actor, it contains the sum of all increments, the sum of all decrements,
//! and the dot of the latest change. A map needs that dot to remove the counter.
//!
//! Only the actor itself changes its [`Count`], and always with a new dot. Of two copies of a count, the later one is
//! therefore correct.
//!
//! An increment must count only once, however often the client retries it. A client retries at another node if a
//! coordinator does not answer. Therefore, each count remembers its latest requests, and a request that any count
//! remembers is not counted again.
//!
//! Two coordinators can count the same request before they learn of each other's change. Both counts then remember
//! the request. [`Counter::value`] includes only the one of the lowest actor, and each other actor subtracts the
//! request from its own count at its next change.
//!
//! The memory is limited: all counts of a node together remember [`REQUESTS_MAX`] requests, and each up to twice as many
//! while another actor still has to subtract one of them. A request is counted twice only if two coordinators have counted
//! it, and one of them has then made that many further changes to the same counter before it learned of the other.
//!
//! A node that restarts can continue as a new actor, and never changes the count of the old one again. But it may
//! forget requests of that count without a new dot, because they only serve to detect retries. If two copies of the
//! same count differ, a merge forgets what one of them has forgotten.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::dots::DotStore;
use crate::id::RequestId;
use crate::version::{Actor, Dot, VersionVector};

/// The number of requests that the counts of each node remember together, at ten bytes each. A coordinator with ten
/// increments per second can therefore be cut off for half a minute.
pub const REQUESTS_MAX: usize = 256;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Counter(pub BTreeMap<Actor, Count>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Count {
    /// The counter of the dot of the latest change. The dot also needs the actor.
    pub counter: u64,
    pub increments: u128,
    pub decrements: u128,
    /// The latest requests, oldest first. There are at most twice [`REQUESTS_MAX`].
    pub recent: Vec<RecentRequest>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RecentRequest {
    /// The xxh3-64 hash of the request id, as 16 little-endian bytes. This must never change.
    pub request: u64,
    /// This is 0 after the actor has subtracted the request, because another actor has also counted it.
    pub amount: i64,
}

fn request_hash(request: RequestId) -> u64 {
    xxh3_64(&request.0.to_le_bytes())
}

impl Counter {
    /// Counts every request once, even if several actors have counted it.
    pub fn value(&self) -> i128 {
        let mut value = self.0.values().fold(0i128, |sum, count| {
            sum.saturating_add_unsigned(count.increments).saturating_sub_unsigned(count.decrements)
        });
        let requests = self.recent_requests();
        for pair in requests.windows(2) {
            let [(request, ..), (again, _, amount)] = pair else { continue };
            if request == again {
                value -= i128::from(*amount);
            }
        }
        value
    }

    pub(super) fn value_bytes(&self) -> u64 {
        self.0.values().map(|count| 16 + 10 * count.recent.len() as u64).sum()
    }

    /// Adds `amount` with the dot `dot`. It does nothing if some count remembers `request`. If the count of the actor
    /// already has this very dot, the same operation has changed this counter before, because it names the counter more
    /// than once. The amount is then added as well.
    pub(super) fn increment(&mut self, dot: Dot, request: RequestId, amount: i64) {
        let request = request_hash(request);
        let actor = dot.actor;
        if let Some(own) = self.0.get_mut(&actor).filter(|own| own.counter == dot.counter) {
            own.add_to_latest(amount);
            return;
        }
        let mut others = self.recent_requests();
        if !entries_of(&others, request).is_empty() {
            return;
        }
        others.retain(|(_, other, _)| *other != actor);
        let own = self.0.entry(actor).or_default();
        own.undo_duplicates(actor, &others);
        own.add(amount);
        own.recent.push(RecentRequest { request, amount });
        own.drop_oldest(REQUESTS_MAX, |request| is_open(&others, actor, request));
        own.counter = dot.counter;
        self.forget_requests_of_earlier_actors(actor);
    }

    /// Replaces all counts by one. It remembers the latest requests of each, because a home may still go on with an old count.
    pub(super) fn rewrite(&mut self, dot: Dot) {
        let (value, share, mut seen) = (self.value(), REQUESTS_MAX / self.0.len().max(1), BTreeSet::new());
        let latest = self.0.values().flat_map(|count| count.recent.iter().rev().take(share));
        let recent = latest.copied().filter(|it| it.amount != 0 && seen.insert(it.request)).collect();
        let (increments, decrements) = (value.max(0).unsigned_abs(), value.min(0).unsigned_abs());
        self.0 = [(dot.actor, Count { counter: dot.counter, increments, decrements, recent })].into();
    }

    /// Limits the requests that all actors of the node of `actor` remember together. The node's other actors make no
    /// further changes, because the node counts as `actor` now.
    fn forget_requests_of_earlier_actors(&mut self, actor: Actor) {
        let is_earlier = |other: &Actor| other.node == actor.node && *other != actor;
        let own = self.0.get(&actor).map_or(0, |count| count.recent.len());
        let earlier = self.0.iter().filter(|(other, _)| is_earlier(other));
        if own + earlier.map(|(_, count)| count.recent.len()).sum::<usize>() <= REQUESTS_MAX {
            return;
        }
        let all = self.recent_requests();
        let mut remaining = REQUESTS_MAX.saturating_sub(own);
        for (&earlier, count) in self.0.iter_mut().rev().filter(|(other, _)| is_earlier(other)) {
            count.drop_oldest(remaining, |request| is_open(&all, earlier, request));
            remaining = remaining.saturating_sub(count.recent.len());
        }
    }

    /// Returns all remembered requests, sorted by request and then by actor.
    fn recent_requests(&self) -> Vec<CountedRequest> {
        let of_one = |(&actor, count): (&Actor, &Count)| {
            count.recent.iter().map(move |recent| (recent.request, actor, recent.amount)).collect::<Vec<_>>()
        };
        let mut all: Vec<CountedRequest> = self.0.iter().flat_map(of_one).collect();
        all.sort_unstable();
        all
    }
}

/// The hash of a request, the actor that has counted it, and the amount.
type CountedRequest = (u64, Actor, i64);

/// Returns the entries for `request`, lowest actor first.
fn entries_of(requests: &[CountedRequest], request: u64) -> &[CountedRequest] {
    let from = requests.partition_point(|(other, ..)| *other < request);
    let to = requests.partition_point(|(other, ..)| *other <= request);
    &requests[from..to]
}

/// Checks whether another actor than `actor` has also counted `request`, and has not subtracted it.
fn is_open(requests: &[CountedRequest], actor: Actor, request: u64) -> bool {
    entries_of(requests, request).iter().any(|(_, other, amount)| *other != actor && *amount != 0)
}

impl Count {
    fn add(&mut self, amount: i64) {
        let size = u128::from(amount.unsigned_abs());
        let sum = if amount < 0 { &mut self.decrements } else { &mut self.increments };
        *sum = sum.saturating_add(size);
    }

    /// Adds an amount to the latest request. If the total of the request does not fit in 64 bits, the nearest
    /// possible value is remembered, and could later be subtracted.
    fn add_to_latest(&mut self, amount: i64) {
        self.add(amount);
        if let Some(latest) = self.recent.last_mut() {
            latest.amount = latest.amount.saturating_add(amount);
        }
    }

    /// Subtracts the requests that a lower actor has also counted.
    fn undo_duplicates(&mut self, actor: Actor, others: &[CountedRequest]) {
        for recent in &mut self.recent {
            let is_theirs =
                entries_of(others, recent.request).first().is_some_and(|(_, first, _)| *first < actor);
            if is_theirs {
                let size = u128::from(recent.amount.unsigned_abs());
                let sum = if recent.amount < 0 { &mut self.decrements } else { &mut self.increments };
                *sum = sum.saturating_sub(size);
                recent.amount = 0;
            }
        }
    }

    /// Forgets the oldest requests beyond `max`, but keeps open ones, which one of two actors still has to subtract.
    fn drop_oldest(&mut self, max: usize, is_open: impl Fn(u64) -> bool) {
        let excess = self.recent.len().saturating_sub(2 * REQUESTS_MAX);
        self.recent.drain(..excess);
        let mut spare = self.recent.len().saturating_sub(max);
        self.recent.retain(|recent| {
            let goes = spare > 0 && !is_open(recent.request);
            spare -= usize::from(goes);
            !goes
        });
    }

    /// Returns this count without the requests that another copy of it has forgotten.
    fn merge(&self, other: &Self) -> Self {
        if self.recent == other.recent {
            return self.clone();
        }
        let remembered: BTreeSet<u64> = other.recent.iter().map(|recent| recent.request).collect();
        let recent = self.recent.iter().filter(|recent| remembered.contains(&recent.request));
        Self { recent: recent.copied().collect(), ..self.clone() }
    }
}

impl DotStore for Counter {
    fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        let mut merged = BTreeMap::new();
        let mut keep = |counts: &Self, others: &Self, seen: &VersionVector| {
            for (&actor, count) in &counts.0 {
                let dot = Dot { actor, counter: count.counter };
                let copy = others.0.get(&actor).filter(|other| other.counter == count.counter);
                if copy.is_some() || !seen.contains(dot) {
                    merged
                        .entry(actor)
                        .or_insert_with(|| copy.map_or_else(|| count.clone(), |copy| count.merge(copy)));
                }
            }
        };
        keep(self, other, other_clock);
        keep(other, self, clock);
        Self(merged)
    }

    fn remove_dots(&mut self, seen: &VersionVector) {
        self.0.retain(|&actor, count| !seen.contains(Dot { actor, counter: count.counter }));
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
