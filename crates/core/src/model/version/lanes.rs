//! Derives additional actors from the one that a store has for a key, so that a key needs only a few, however
//! long it is used.
//!
//! A version vector cannot contain a dot without the earlier dots of its actor. So versions that must be
//! replaced independently need different actors. These are the *lanes* of one actor. They share its counter,
//! and are reused as soon as they are free.
//!
//! A data type that restarts after an expiry must not claim to have seen the expired content, because another
//! home may have extended its expiry. So its content gets the dots of a new *generation* of the lane, with
//! the same counters as the versions. A dot of the lane in a vector implies that counter in all generations,
//! so the vector need not list them.
//!
//! Every release stores and compares such actors like any others. They differ only in their `sequence`:
//!
//! | actor | bit 63 | bits 62 to 0 |
//! |---|---|---|
//! | lane | 0 | the number of the lane in bits 55 to 49, and the sequence of the store's actor below |
//! | generation | 1 | 30 bits of its first counter, and the low 33 bits of the lane's sequence |

use super::{Actor, Dot, VersionVector};
use crate::model::id::NodeId;

const LANE_SHIFT: u32 = 49;
const LANE_MASK: u64 = 0x7f;
const IS_GENERATION: u64 = 1 << 63;
const GENERATION_SHIFT: u32 = 33;
const ORIGIN_MASK: u64 = (1 << GENERATION_SHIFT) - 1;

/// The lane for data type operations. All lower ones are for plain values and deletes.
pub(crate) const CHANGE_LANE: u64 = LANE_MASK;

/// Returns the first lane of the actor. All its lanes share one counter.
pub fn first_lane(actor: Actor) -> Actor {
    actor.in_lane(0)
}

impl Actor {
    pub(crate) fn in_lane(self, lane: u64) -> Self {
        Self {
            sequence: self.sequence & !(LANE_MASK << LANE_SHIFT) | lane << LANE_SHIFT,
            ..self
        }
    }

    pub(crate) fn is_change_lane(self) -> bool {
        self.sequence >> LANE_SHIFT == CHANGE_LANE
    }

    /// Returns the generation of this lane that starts at `counter`.
    pub(crate) fn generation(self, counter: u64) -> Self {
        Self {
            sequence: IS_GENERATION | counter << GENERATION_SHIFT | self.sequence & ORIGIN_MASK,
            ..self
        }
    }

    pub(crate) fn is_generation_of(self, lane: Self) -> bool {
        self.is_generation()
            && lane.is_change_lane()
            && (self.node, self.store, self.boot) == (lane.node, lane.store, lane.boot)
            && (self.sequence ^ lane.sequence) & ORIGIN_MASK == 0
    }

    /// Excludes attempt entries, whose sequence is a hash.
    fn is_generation(self) -> bool {
        self.sequence & IS_GENERATION != 0 && self.node != NodeId(0)
    }
}

impl VersionVector {
    /// Returns this vector's counter for the lane of `generation`, or 0 if that actor is not a generation.
    fn counter_of_lane(&self, generation: Actor) -> u64 {
        if !generation.is_generation() {
            return 0;
        }
        let lanes = self
            .entries()
            .iter()
            .filter(|dot| generation.is_generation_of(dot.actor));
        lanes.map(|dot| dot.counter).max().unwrap_or(0)
    }

    /// Returns whether this vector contains `dot`, or the version that wrote content under it.
    pub(crate) fn contains_version_of(&self, dot: Dot) -> bool {
        self.contains(dot) || self.counter_of_lane(dot.actor) >= dot.counter
    }

    /// Removes the generations that their lanes imply.
    pub(crate) fn without_generations(self) -> Self {
        let is_implied = |dot: &Dot| self.counter_of_lane(dot.actor) >= dot.counter;
        if !self.entries().iter().any(is_implied) {
            return self;
        }
        self.entries()
            .iter()
            .copied()
            .filter(|dot| !is_implied(dot))
            .collect()
    }

    /// Adds those generations in `clock` that the lanes of this vector imply.
    pub(crate) fn with_generations_of(&self, clock: &Self) -> Self {
        let mut listed = self.clone();
        for &Dot { actor, .. } in clock.entries() {
            if let counter @ 1.. = self.counter_of_lane(actor) {
                listed.insert(Dot { actor, counter });
            }
        }
        listed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id::StoreId;

    fn actor(sequence: u64) -> Actor {
        Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: sequence >> 16,
        }
    }

    cartwheel_laws::laws! {
        fn lanes_differ_and_lead_back_to_their_actor(sequence: u64, lane: u8) -> bool {
            let lane = u64::from(lane) % CHANGE_LANE;
            let own = actor(sequence);
            first_lane(own.in_lane(lane)) == own && own.in_lane(lane) != own.in_lane(lane + 1)
        }

        fn a_lane_implies_its_own_generations_up_to_its_counter(
            sequence: u64,
            first: u32,
            counter: u8,
        ) -> bool {
            let lane = actor(sequence).in_lane(CHANGE_LANE);
            let other = actor(sequence ^ 1 << 16).in_lane(CHANGE_LANE);
            let vector: VersionVector = [Dot { actor: lane, counter: 100 }].into_iter().collect();
            let content =
                |lane: Actor| Dot { actor: lane.generation(first.into()), counter: u64::from(counter) + 1 };
            let clock: VersionVector = [content(lane), content(other)].into_iter().collect();
            let listed = vector.with_generations_of(&clock);
            listed.contains(content(lane)) == (counter < 100)
                && !listed.contains(content(other))
                && listed.without_generations() == vector
        }
    }
}
