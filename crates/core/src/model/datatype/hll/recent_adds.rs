//! Lets a delete remove exactly the adds that its client had seen from a HyperLogLog.
//!
//! A register is a maximum, from which no add can be subtracted. So the value also lists its recent adds
//! with their dots. A delete that has seen all older ones rebuilds the registers from the listed adds that it
//! has not seen.
//!
//! An add leaves the list once a later one has at least its rank in the same register, because a delete that
//! has seen the later one has seen both. So the list never has more than one add for each actor, register and
//! rank.
//!
//! To stay short, the list also forgets adds. That takes three steps, each made by an update at least
//! [`STEP_SECONDS`] after the last step or the last sign of an outage:
//!
//! 1. The add is *marked*. Deletes that are between their read and their write have time to finish.
//! 2. It is *required*: nodes refuse a delete that has not seen it. Those that they accepted before have time
//!    to arrive.
//! 3. It is *forgotten*.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{Hll, PRECISION_MAX, locate};
use crate::model::version::{Actor, Dot, VersionVector};

/// Longer than a node with the default timeouts can be unaware of a delete without noticing an outage.
const STEP_SECONDS: u64 = 3;

/// The adds of a HyperLogLog that a delete may not have seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecentAdds {
    /// The adds of each actor, sorted. No list is empty.
    pub by_actor: BTreeMap<Actor, Vec<RecentAdd>>,
    /// The updates whose adds may be only in the registers.
    pub forgotten: VersionVector,
    /// The updates that a delete must have seen. The next step forgets them.
    pub required: VersionVector,
    /// The updates that the next step makes required.
    pub marked: VersionVector,
    /// The time of the last step or sign of an outage, in seconds since 1970.
    pub waiting_since: u64,
}

/// An added element, as a HyperLogLog with [`PRECISION_MAX`] sees it. That suffices for every precision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecentAdd {
    /// The counter of the update's dot.
    pub counter: u64,
    pub register: u16,
    /// From 1 to [`Self::RANK_MAX`].
    pub rank: u8,
}

impl RecentAdd {
    pub const RANK_MAX: u8 = 65 - PRECISION_MAX;

    pub(super) fn new(counter: u64, hash: u64) -> Self {
        let (register, rank) = locate(hash, PRECISION_MAX);
        Self {
            counter,
            register: register as u16,
            rank,
        }
    }

    /// Returns a hash with the same effect as that of the element.
    pub(super) fn hash(self) -> u64 {
        let rest_bits = 64 - PRECISION_MAX;
        (u64::from(self.register) << rest_bits) | (1 << rest_bits >> self.rank)
    }
}

impl RecentAdds {
    /// Returns the list of a value with `clock` that has none, because release 0.1.5 has handled it.
    pub(super) fn all_forgotten(clock: &VersionVector) -> Self {
        Self {
            forgotten: clock.clone(),
            required: clock.clone(),
            marked: clock.clone(),
            ..Self::default()
        }
    }

    /// Makes the next step if it is due at `second`. `clock` is that of the value.
    pub(super) fn advance(&mut self, clock: &VersionVector, second: u64) {
        if second < self.waiting_since.saturating_add(STEP_SECONDS) {
            return;
        }

        let required = core::mem::replace(&mut self.marked, clock.clone());
        self.forgotten = core::mem::replace(&mut self.required, required);
        self.waiting_since = second;
        self.remove_dots(&self.forgotten.clone());
    }

    pub(super) fn postpone(&mut self, second: u64) {
        self.waiting_since = self.waiting_since.max(second);
    }

    /// Lists the `hashes` that the update `dot` has added to a value with `precision`. Returns the dots of the
    /// adds that they displace.
    pub(super) fn record(&mut self, dot: Dot, hashes: &[u64], precision: u8) -> Vec<Dot> {
        let mut added = Hll::new(precision);
        for &hash in hashes {
            added.add_hash(hash);
        }
        let mut displaced = Vec::new();
        self.retain(|dot, add| {
            let stays = added.is_raised_by(add.hash());
            if !stays {
                displaced.push(dot);
            }
            stays
        });

        let is_highest = |hash: &&u64| {
            let (register, rank) = locate(**hash, precision);
            added.registers[register] == rank
        };
        let highest = hashes.iter().filter(is_highest);
        let mut adds: Vec<_> = highest.map(|&hash| RecentAdd::new(dot.counter, hash)).collect();
        adds.sort_unstable();
        adds.dedup_by_key(|add| locate(add.hash(), precision));
        if !adds.is_empty() {
            self.by_actor.entry(dot.actor).or_default().extend(adds);
        }
        displaced
    }

    /// Merges two lists, given the clocks of their values. An add stays unless one value has seen it and no
    /// longer lists it.
    #[must_use]
    pub(super) fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        let mut merged = self.clone();
        merged.retain(|dot, add| {
            let is_listed = |adds: &Vec<RecentAdd>| adds.binary_search(&add).is_ok();
            !other_clock.contains(dot) || other.by_actor.get(&dot.actor).is_some_and(is_listed)
        });
        for (&actor, adds) in &other.by_actor {
            let seen = clock.counter(actor);
            let unseen = &adds[adds.partition_point(|add| add.counter <= seen)..];
            if !unseen.is_empty() {
                merged.by_actor.entry(actor).or_default().extend(unseen);
            }
        }

        merged.forgotten.join(&other.forgotten);
        merged.required.join(&other.required);
        merged.marked.join(&other.marked);
        merged.postpone(other.waiting_since);
        merged
    }

    pub(super) fn remove_dots(&mut self, seen: &VersionVector) {
        self.by_actor.retain(|&actor, adds| {
            let seen = seen.counter(actor);
            adds.retain(|add| add.counter > seen);
            !adds.is_empty()
        });
    }

    pub(super) fn retain(&mut self, mut stays: impl FnMut(Dot, RecentAdd) -> bool) {
        self.by_actor.retain(|&actor, adds| {
            adds.retain(|&add| {
                let counter = add.counter;
                stays(Dot { actor, counter }, add)
            });
            !adds.is_empty()
        });
    }
}
