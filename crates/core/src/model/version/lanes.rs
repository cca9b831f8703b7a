//! Lets one store have several entries in a key's vector clock, without the clock growing forever.
//!
//! The entry `A:2` in a vector clock means "the second write of actor A, *and the first*". So no version can
//! replace a write without also replacing all earlier writes of the same actor. In the two cases below, that
//! would remove too much. A new actor each time would avoid it, but each would add an entry to the clock.
//!
//! # Lanes
//!
//! **Versions that must be replaced independently are written in different *lanes*.** A lane is an actor that
//! is derived from the store's actor for the key. All lanes share one counter, and a lane is reused as soon
//! as it is free, so a key needs only a few.
//!
//! For example, store A writes a permanent value as `A:1`, and then a sibling that expires in a minute. If
//! that were `A:2`, no write could replace its tombstone and keep the permanent value. So it goes into lane
//! 1, as `A1:2`. A causal history can contain that dot without `A:1`.
//!
//! # Generations
//!
//! A data type has a clock of its own, and an element counts as removed if the clock covers its dot, but the
//! value lacks it. Suppose that a set with the element `L:1` expires here, while another replica has renewed
//! it. If the next add started an empty set with the clock `L:2`, a merge would remove the renewed element.
//!
//! So **after an expiry, new content is written in a new *generation* of the lane.** The version is still
//! `L:2`, but its element and its clock have the dot `G:2`, which says nothing about `L:1`. In a causal
//! history, `L:2` implies that counter in all generations of L, so histories need not list them.
//!
//! # Encoding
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
/// The bits of a lane's sequence that its generations keep.
const ORIGIN_MASK: u64 = (1 << GENERATION_SHIFT) - 1;

/// The lane for data type operations. All lower ones are for plain values and deletes.
pub(crate) const CHANGE_LANE: u64 = LANE_MASK;

/// Returns the first lane of the actor. All its lanes share one counter.
pub fn first_lane(actor: Actor) -> Actor {
    actor.in_lane(0)
}

impl Actor {
    /// Returns the lane with the number `lane` that belongs to the same actor as this one.
    pub(crate) fn in_lane(self, lane: u64) -> Self {
        Self {
            sequence: (self.sequence & !(LANE_MASK << LANE_SHIFT)) | (lane << LANE_SHIFT),
            ..self
        }
    }

    pub(crate) fn is_change_lane(self) -> bool {
        self.sequence >> LANE_SHIFT == CHANGE_LANE
    }

    /// Returns the generation of this lane that starts at `counter`.
    pub(crate) fn generation(self, counter: u64) -> Self {
        Self {
            sequence: IS_GENERATION | (counter << GENERATION_SHIFT) | (self.sequence & ORIGIN_MASK),
            ..self
        }
    }

    pub(crate) fn is_generation_of(self, lane: Self) -> bool {
        self.is_generation()
            && lane.is_change_lane()
            && (self.node, self.store, self.boot) == (lane.node, lane.store, lane.boot)
            && (self.sequence ^ lane.sequence) & ORIGIN_MASK == 0
    }

    fn is_generation(self) -> bool {
        // Node 0 marks an attempt entry, whose sequence is a hash and may have any bit set.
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
            let counter = self.counter_of_lane(actor);
            if counter > 0 {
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
