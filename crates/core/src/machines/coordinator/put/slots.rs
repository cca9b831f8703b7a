//! The slots of a put, one for each home.
//!
//! A slot records which node must store the write for its home: the home itself, a fallback, or the
//! coordinator. It gives at most one *vote* towards W, and it is *settled* once the put has nothing left to
//! do for that home.
//!
//! Suppose that the homes are A, B and C, and B is late. Its slot passes to the fallback D, whose copy
//! becomes the vote. If B then replies after all, its vote replaces that of D. The two must not both count,
//! because D deletes its copy once it has delivered the hint.

mod planted_bugs;
mod resending;

use alloc::vec::Vec;

use crate::env::invariants::are_distinct;
use crate::io::quorum::HomeSet;
use crate::model::id::NodeId;
use crate::model::ring::Placement;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Slots {
    slots: Vec<Slot>,
    /// The fallbacks that have not been asked yet, in the order of the preference list.
    fallbacks: Vec<NodeId>,
    /// Every node that was asked to store the write. A node's reply counts even after it has been replaced.
    nodes_asked: Vec<Asked>,
    /// The nodes that have rejected the write.
    refusals: Vec<NodeId>,
    /// The fallbacks that rejected the write with a hint, and might accept it without one.
    hint_refusals: Vec<NodeId>,
    /// Like `hint_refusals`, but a fallback stays here after it is asked again. Another rejection from it may
    /// be a late reply to the write with the hint.
    full_fallbacks: Vec<NodeId>,
    /// The fallbacks that have stored the write, whether or not they count towards W.
    holding_fallbacks: Vec<NodeId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Slot {
    home: NodeId,
    sets: HomeSet,
    /// The node that must store the write: the home itself, or another node, which then also stores a hint.
    node: NodeId,
    /// Whether `node` is a fallback that stores the write without a hint.
    omits_hint: bool,
    /// Whether no fallback was left, and the coordinator has durably stored a hint.
    has_local_hint: bool,
    is_settled: bool,
    /// The node whose copy counts towards W.
    voter: Option<NodeId>,
    /// Whether no more replies are expected, because a node has stored the write, or it was rejected.
    has_replied: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Asked {
    node: NodeId,
    home: NodeId,
}

pub(super) struct PendingWrite {
    /// The home for which the node must also store a hint.
    pub hint_home: Option<NodeId>,
}

impl Slots {
    /// Creates a slot for each home, old or new. If `sloppy` is set, fallbacks replace suspected homes.
    ///
    /// If the coordinator `me` is not a home, also returns the home for which it must store a hint with its
    /// own copy.
    pub fn choose(
        me: NodeId,
        placement: &Placement,
        sloppy: bool,
        suspected: impl Fn(NodeId) -> bool,
    ) -> (Self, Option<NodeId>) {
        let homes = placement.homes();
        let fallbacks = if sloppy { placement.list.fallbacks() } else { &[] };
        let fallbacks = fallbacks
            .iter()
            .copied()
            .filter(|node| *node != me && !homes.contains(node))
            .collect();
        let mut chosen = Self {
            slots: Vec::with_capacity(homes.len()),
            fallbacks,
            nodes_asked: Vec::with_capacity(homes.len()),
            ..Self::default()
        };

        // A coordinator that is not a home stores a copy anyway, so it is the first choice as a fallback.
        let mut hint_home = (!homes.contains(&me)).then(|| homes[0]);
        let mut coordinator_has_slot = hint_home.is_none() || !sloppy;
        for home in homes {
            let is_suspected = home != me && suspected(home);
            let node = if is_suspected && !coordinator_has_slot {
                coordinator_has_slot = true;
                hint_home = Some(home);
                me
            } else if is_suspected {
                chosen.take_fallback(&suspected).unwrap_or(home)
            } else {
                home
            };

            chosen.slots.push(Slot {
                home,
                sets: sets(placement, home),
                node,
                ..Slot::default()
            });
            chosen.nodes_asked.push(Asked { node, home });
        }
        (chosen, hint_home)
    }

    pub fn has_fallback(&self, suspected: impl Fn(NodeId) -> bool) -> bool {
        self.fallbacks.iter().any(|&node| !suspected(node))
    }

    fn take_fallback(&mut self, suspected: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let index = self.fallbacks.iter().position(|&node| !suspected(node))?;
        Some(self.fallbacks.remove(index))
    }

    /// Returns the other nodes that must store the write, each with the home for which it must also store a
    /// hint.
    pub fn writes_to_send(&self, me: NodeId) -> Vec<(NodeId, Option<NodeId>)> {
        let others = self.slots.iter().filter(|slot| slot.node != me);
        others
            .map(|slot| (slot.node, (slot.node != slot.home).then_some(slot.home)))
            .collect()
    }

    pub fn homes_without_copy(&self) -> impl Iterator<Item = NodeId> {
        self.slots
            .iter()
            .filter(|slot| slot.voter != Some(slot.home))
            .map(|slot| slot.home)
    }

    pub fn pending_write(&self, node: NodeId) -> Option<PendingWrite> {
        let slot = self
            .slots
            .iter()
            .find(|slot| slot.node == node && !slot.is_settled)?;
        let hint_home = (slot.node != slot.home && !slot.omits_hint).then_some(slot.home);
        Some(PendingWrite { hint_home })
    }

    /// Lets the reply of `home` count, although a fallback has stood in for it from the start.
    pub fn ask_home(&mut self, home: NodeId) {
        self.nodes_asked.push(Asked { node: home, home });
    }

    pub fn was_asked(&self, node: NodeId) -> bool {
        self.nodes_asked.iter().any(|asked| asked.node == node)
    }

    /// Returns the slot of which `node` is the home, or for which it was asked to store the write.
    fn slot_of(&mut self, node: NodeId) -> Option<&mut Slot> {
        let asked = self.nodes_asked.iter().find(|asked| asked.node == node);
        let home_of_slot = asked.map_or(node, |asked| asked.home);
        self.slots.iter_mut().find(|slot| slot.home == home_of_slot)
    }

    /// Records that `node` has durably stored the write, with a hint if it is not a home. This settles its
    /// slot.
    pub fn record_stored(&mut self, node: NodeId) {
        if !self.is_home(node) && !self.holding_fallbacks.contains(&node) {
            self.holding_fallbacks.push(node);
        }
        if let Some(slot) = self.slot_of(node) {
            slot.has_replied = true;
            slot.is_settled = true;
        }
    }

    /// Counts the copy on `node` as the vote of its slot. Returns the node whose vote it replaces, if any,
    /// and the sets of homes in which it counts, or `None` if it does not count.
    ///
    /// A fallback deletes its copy after handing it off, so a home and its fallback count as one copy.
    pub fn assign_vote(&mut self, node: NodeId) -> Option<(Option<NodeId>, HomeSet)> {
        let slot = self.slot_of(node)?;
        let counts = slot.voter.is_none() || (slot.home == node && slot.voter != Some(node));
        if !counts {
            return None;
        }

        let replaced = slot.voter.replace(node);
        Some((replaced, slot.sets))
    }

    /// Counts the coordinator's copy as the vote of a slot that has none, and for whose home `me` has durably
    /// stored a hint. Returns the sets of homes in which the vote counts, or `None` if there is no such slot,
    /// or `me` is a home or has already voted.
    pub fn assign_coordinator_vote(&mut self, me: NodeId) -> Option<HomeSet> {
        if !self.has_spare_copy(me) {
            return None;
        }

        let slot = self
            .slots
            .iter_mut()
            .find(|slot| slot.has_local_hint && slot.voter.is_none())?;
        slot.voter = Some(me);
        Some(slot.sets)
    }

    /// Returns whether the copy on `me` has no vote yet, and could get one with a hint.
    pub fn has_spare_copy(&self, me: NodeId) -> bool {
        !self
            .slots
            .iter()
            .any(|slot| slot.home == me || slot.voter == Some(me))
    }

    /// Returns how many votes the homes of the other set, or their fallbacks, add to `set`. Each stands in
    /// for a home that has not stored the write, and for which no fallback is left.
    ///
    /// This is safe because they are durable copies on distinct nodes, and are not deleted before all homes
    /// have the write: a home of only one set either is still a home after the ring change, or hands its
    /// record off.
    pub fn votes_from_other_set(&self, set: HomeSet) -> u8 {
        let other_set = if set == HomeSet::First {
            HomeSet::Second
        } else {
            HomeSet::First
        };

        let mut missing = 0;
        let mut replacements = 0;
        for slot in &self.slots {
            missing += u8::from(slot.sets != other_set && slot.is_settled && slot.voter.is_none());
            replacements += u8::from(slot.sets == other_set && slot.voter.is_some());
        }
        missing.min(replacements)
    }

    /// Returns whether some set of homes has too few copies, but would have enough if the homes that
    /// `may_store` the write did so. Enough is a majority of the set, or `copies_max` if that is less.
    ///
    /// Each set counts by itself, because a read asks the homes of only one.
    pub fn can_gain_overlap(&self, copies_max: usize, may_store: impl Fn(NodeId) -> bool) -> bool {
        [HomeSet::First, HomeSet::Second].into_iter().any(|set| {
            let homes = self.slots_in(set).count();
            let enough = (homes / 2 + 1).min(copies_max);

            let mut with_copy = 0;
            let mut expected = 0;
            for slot in self.slots_in(set) {
                if slot.voter == Some(slot.home) {
                    with_copy += 1;
                } else if may_store(slot.home) {
                    expected += 1;
                }
            }
            with_copy < enough && with_copy + expected >= enough
        })
    }

    fn slots_in(&self, set: HomeSet) -> impl Iterator<Item = &Slot> + Clone {
        self.slots
            .iter()
            .filter(move |slot| slot.sets == set || slot.sets == HomeSet::Both)
    }

    pub fn is_home(&self, node: NodeId) -> bool {
        self.slots.iter().any(|slot| slot.home == node)
    }

    /// Settles the slot of `home`, because the coordinator has durably stored a hint for it.
    pub fn record_local_hint(&mut self, home: NodeId) {
        self.settle(home, true);
    }

    /// Settles the slot of `home`, although no node stores a hint for it.
    pub fn record_missing_hint(&mut self, home: NodeId) {
        self.settle(home, false);
    }

    fn settle(&mut self, home: NodeId, has_local_hint: bool) {
        for slot in self.slots.iter_mut().filter(|slot| slot.home == home) {
            slot.is_settled = true;
            slot.has_local_hint = has_local_hint;
        }
    }

    pub fn record_refusal(&mut self, node: NodeId) {
        if !self.refusals.contains(&node) {
            self.refusals.push(node);
        }
        // A home can reject the write after it was given up on, and then nothing more will come for its slot.
        let is_decided = |slot: &&mut Slot| slot.node == node || (slot.home == node && slot.is_settled);
        for slot in self.slots.iter_mut().filter(is_decided) {
            slot.has_replied = true;
        }
    }

    pub fn homes_waiting_for(&self, node: NodeId) -> Vec<NodeId> {
        let waiting = self
            .slots
            .iter()
            .filter(|slot| slot.node == node && !slot.is_settled);
        waiting.map(|slot| slot.home).collect()
    }

    pub fn pending_nodes(&self, me: NodeId) -> Vec<NodeId> {
        self.slots
            .iter()
            .filter(|slot| !slot.is_settled && slot.node != me)
            .map(|slot| slot.node)
            .collect()
    }

    /// Returns the nodes that must still store the write, although they are `suspected`.
    pub fn unavailable_nodes(&self, suspected: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        let waiting = self
            .slots
            .iter()
            .filter(|slot| !slot.is_settled && suspected(slot.node));
        waiting.map(|slot| slot.node).collect()
    }

    /// Assigns the slot of `home` to the next fallback, and returns that fallback. If none is left, assigns
    /// the slot to `me` and returns `None`.
    pub fn next_fallback(
        &mut self,
        me: NodeId,
        home: NodeId,
        suspected: impl Fn(NodeId) -> bool,
    ) -> Option<NodeId> {
        let fallback = self.take_fallback(suspected);
        for slot in self.slots.iter_mut().filter(|slot| slot.home == home) {
            slot.node = fallback.unwrap_or(me);
            slot.omits_hint = false;
            if fallback.is_some() {
                slot.has_replied = false;
            }
        }

        if let Some(node) = fallback {
            self.nodes_asked.push(Asked { node, home });
        }
        fallback
    }

    /// Returns whether every home has the write or a durable hint, or has been given up on.
    pub fn are_settled(&self) -> bool {
        self.slots.iter().all(|slot| slot.is_settled)
    }

    /// Returns whether each slot has a reply, from its home or from the last fallback that was asked for it.
    pub fn have_all_replied(&self) -> bool {
        self.slots.iter().all(|slot| slot.has_replied)
    }

    pub fn check_invariants(&self, counted: &[NodeId]) {
        assert!(
            are_distinct(&self.slots, |slot| slot.home),
            "a home has two slots"
        );
        assert!(
            are_distinct(counted, |node| *node),
            "a node counts twice towards W"
        );

        let voters = || self.slots.iter().filter_map(|slot| slot.voter);
        assert_eq!(
            voters().count(),
            counted.len(),
            "the slots and the tally of a put have different numbers of votes"
        );
        for node in counted {
            assert!(
                voters().any(|voter| voter == *node),
                "a node counts towards W without a slot"
            );
        }
    }
}

/// While ownership moves, a put needs a quorum in two sets: the homes that serve reads, and the `joint` ones.
fn sets(placement: &Placement, home: NodeId) -> HomeSet {
    let is_in_second = placement
        .joint
        .as_ref()
        .is_some_and(|joint| joint.homes().contains(&home));
    match (placement.list.homes().contains(&home), is_in_second) {
        (_, false) => HomeSet::First,
        (false, true) => HomeSet::Second,
        (true, true) => HomeSet::Both,
    }
}

/// Fallbacks that reject a write because they have no room for its hint.
impl Slots {
    /// Records that `node` is overloaded, or has no room for another hint.
    pub fn record_overload(&mut self, node: NodeId) {
        let was_sent_hint = self
            .pending_write(node)
            .is_some_and(|write| write.hint_home.is_some());
        if was_sent_hint || !self.may_omit_hint(node) {
            self.hint_refusals.push(node);
            self.full_fallbacks.push(node);
        }
    }

    /// Returns a fallback that rejected the write with a hint, and must store it without one because `total`
    /// votes would otherwise need a `suspected` node. It gets its slot back.
    pub fn next_without_hint(&mut self, total: u8, suspected: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        if self.hint_refusals.is_empty() {
            return None;
        }
        let lacks_votes = |set| self.lacks_votes(set, total, &suspected);
        if !lacks_votes(HomeSet::First) && !lacks_votes(HomeSet::Second) {
            return None;
        }

        while let Some(node) = self.hint_refusals.pop() {
            if let Some(slot) = self.slot_of(node).filter(|slot| slot.voter.is_none()) {
                slot.node = node;
                slot.omits_hint = true;
                slot.is_settled = false;
                slot.has_replied = false;
                return Some(node);
            }
        }
        None
    }

    fn lacks_votes(&self, set: HomeSet, total: u8, suspected: impl Fn(NodeId) -> bool) -> bool {
        let may_vote = |slot: &&Slot| {
            let is_asked = self.nodes_asked.contains(&Asked {
                node: slot.node,
                home: slot.home,
            });
            slot.voter.is_some() || (is_asked && !slot.is_settled && !suspected(slot.node))
        };
        let mut slots = self.slots_in(set).peekable();
        slots.peek().is_some() && slots.filter(may_vote).count() < usize::from(total)
    }

    /// Returns whether `node` is a home, or has had no room for a hint.
    pub fn may_omit_hint(&self, node: NodeId) -> bool {
        self.is_home(node) || self.full_fallbacks.contains(&node)
    }

    /// Returns whether `node` has rejected the write, and not just its hint.
    pub fn has_refused(&self, node: NodeId) -> bool {
        self.refusals.contains(&node) && !self.full_fallbacks.contains(&node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ring::{Ring, RingEpoch, Token};

    /// Returns the placement of a key whose preference list has the nodes in ID order.
    fn list(nodes: u64, n: u8) -> Placement {
        let owners = (0..64).map(|index| NodeId(index % nodes + 1)).collect();
        Ring::from_parts(RingEpoch(1), owners, None)
            .unwrap()
            .placement(Token(0), n)
    }

    fn assignments(slots: &Slots) -> Vec<(u64, u64)> {
        slots
            .slots
            .iter()
            .map(|slot| (slot.home.0, slot.node.0))
            .collect()
    }

    #[test]
    fn every_home_gets_the_write_if_none_is_suspected() {
        let (slots, hint_home) = Slots::choose(NodeId(1), &list(5, 3), true, |_| false);
        assert_eq!(assignments(&slots), [(1, 1), (2, 2), (3, 3)]);
        assert_eq!(hint_home, None);
    }

    #[test]
    fn fallbacks_replace_suspected_homes_in_order() {
        let (slots, _) = Slots::choose(NodeId(1), &list(5, 3), true, |node| node.0 == 2 || node.0 == 4);
        assert_eq!(assignments(&slots), [(1, 1), (2, 5), (3, 3)]);
        assert_eq!(
            slots.writes_to_send(NodeId(1)),
            [(NodeId(5), Some(NodeId(2))), (NodeId(3), None)]
        );
    }

    #[test]
    fn a_coordinator_that_is_not_a_home_replaces_the_first_suspected_home() {
        let (slots, hint_home) = Slots::choose(NodeId(4), &list(5, 3), true, |node| node.0 == 2);
        assert_eq!(assignments(&slots), [(1, 1), (2, 4), (3, 3)]);
        assert_eq!(hint_home, Some(NodeId(2)));
    }

    #[test]
    fn a_coordinator_without_a_slot_stores_a_hint_and_has_no_vote() {
        let (slots, hint_home) = Slots::choose(NodeId(4), &list(5, 3), true, |_| false);
        assert_eq!(assignments(&slots), [(1, 1), (2, 2), (3, 3)]);
        assert_eq!(hint_home, Some(NodeId(1)));
        assert!(!slots.was_asked(NodeId(4)));
    }

    #[test]
    fn a_strict_put_uses_no_fallbacks() {
        let (mut slots, hint_home) = Slots::choose(NodeId(4), &list(5, 3), false, |node| node.0 == 2);
        assert_eq!(assignments(&slots), [(1, 1), (2, 2), (3, 3)]);
        assert_eq!(hint_home, Some(NodeId(1)));
        assert_eq!(slots.next_fallback(NodeId(4), NodeId(2), |_| false), None);
    }

    #[test]
    fn the_coordinator_stores_a_hint_if_no_fallback_is_left() {
        let (mut slots, _) = Slots::choose(NodeId(1), &list(3, 3), true, |_| false);
        assert_eq!(slots.next_fallback(NodeId(1), NodeId(3), |_| false), None);
        slots.record_stored(NodeId(1));
        slots.record_stored(NodeId(2));
        assert!(!slots.are_settled());
        slots.record_local_hint(NodeId(3));
        assert!(slots.are_settled());
        assert!(!slots.have_all_replied(), "n3 may still acknowledge the write");
        slots.record_refusal(NodeId(3));
        assert!(slots.have_all_replied(), "a late refusal ends the wait");
    }

    /// Nodes 1 to 3 are the homes. The coordinator, node 4, has stored hints for the last two.
    #[test]
    fn the_coordinator_votes_for_one_home_that_it_stores_a_hint_for() {
        let (mut slots, _) = Slots::choose(NodeId(4), &list(5, 3), true, |_| false);
        assert_eq!(
            slots.next_fallback(NodeId(4), NodeId(1), |_| false),
            Some(NodeId(5))
        );
        assert_eq!(slots.assign_coordinator_vote(NodeId(4)), None);
        for home in [2, 3].map(NodeId) {
            assert_eq!(slots.next_fallback(NodeId(4), home, |_| false), None);
            slots.record_local_hint(home);
        }
        assert_eq!(slots.assign_coordinator_vote(NodeId(4)), Some(HomeSet::First));
        assert_eq!(
            slots.assign_coordinator_vote(NodeId(4)),
            None,
            "one copy gives only one vote"
        );
        assert_eq!(
            slots.assign_vote(NodeId(2)),
            Some((Some(NodeId(4)), HomeSet::First))
        );
        assert_eq!(
            slots.assign_coordinator_vote(NodeId(4)),
            Some(HomeSet::First),
            "the coordinator's copy now counts for n3"
        );
    }

    #[test]
    fn a_fallback_that_was_replaced_still_votes_and_settles_its_slot() {
        let (mut slots, _) = Slots::choose(NodeId(1), &list(5, 3), true, |_| false);
        for fallback in [4, 5] {
            let next = slots.next_fallback(NodeId(1), NodeId(2), |_| false);
            assert_eq!(next, Some(NodeId(fallback)));
        }
        assert_eq!(slots.assign_vote(NodeId(4)), Some((None, HomeSet::First)));
        slots.record_stored(NodeId(4));
        assert_eq!(slots.homes_waiting_for(NodeId(5)), []);
        assert_eq!(
            slots.assign_vote(NodeId(5)),
            None,
            "both have a hint for the same home"
        );
    }

    #[test]
    fn while_ownership_moves_votes_count_in_the_sets_of_their_homes() {
        let owners = |nodes: [u64; 5]| nodes.into_iter().cycle().take(8).map(NodeId).collect();
        let ring = Ring::from_parts(RingEpoch(1), owners([1, 2, 3, 4, 5]), None).unwrap();
        let placement = ring.moving_to(owners([1, 2, 6, 3, 4])).placement(Token(0), 3);
        let (slots, _) = Slots::choose(NodeId(1), &placement, true, |node| node.0 == 3);
        assert_eq!(assignments(&slots), [(1, 1), (2, 2), (3, 4), (6, 6)]);
        let mut slots = slots;
        assert_eq!(slots.assign_vote(NodeId(1)), Some((None, HomeSet::Both)));
        assert_eq!(
            slots.assign_vote(NodeId(4)),
            Some((None, HomeSet::First)),
            "a fallback votes for the home that it replaces"
        );
        assert_eq!(
            slots.assign_vote(NodeId(3)),
            Some((Some(NodeId(4)), HomeSet::First)),
            "the vote of the home replaces that of its fallback"
        );
        assert_eq!(slots.assign_vote(NodeId(3)), None, "once");
        assert_eq!(slots.assign_vote(NodeId(6)), Some((None, HomeSet::Second)));
        assert_eq!(slots.assign_vote(NodeId(5)), None);
    }

    /// A fourth member joins three others, while n2 and n3 are down.
    #[test]
    fn a_new_home_replaces_an_old_one_if_no_fallback_is_left() {
        let owners = |nodes: [u64; 4]| nodes.into_iter().cycle().take(8).map(NodeId).collect();
        let ring = Ring::from_parts(RingEpoch(1), owners([1, 2, 3, 1]), None).unwrap();
        let placement = ring.moving_to(owners([1, 2, 4, 3])).placement(Token(0), 3);
        let (mut slots, _) = Slots::choose(NodeId(1), &placement, true, |node| node.0 == 2 || node.0 == 3);
        for node in [1, 4].map(NodeId) {
            slots.assign_vote(node);
            slots.record_stored(node);
        }
        let votes =
            |slots: &Slots| [HomeSet::First, HomeSet::Second].map(|set| slots.votes_from_other_set(set));
        assert_eq!(votes(&slots), [0, 0], "n2 and n3 may still reply");
        for home in [2, 3].map(NodeId) {
            assert_eq!(slots.next_fallback(NodeId(1), home, |_| false), None);
            slots.record_local_hint(home);
        }
        assert_eq!(
            votes(&slots),
            [1, 0],
            "n4 has one copy, and n1 has a vote in both sets"
        );
        slots.assign_vote(NodeId(2));
        assert_eq!(votes(&slots), [1, 0], "for n3");
        slots.assign_vote(NodeId(3));
        assert_eq!(votes(&slots), [0, 0]);
    }

    #[test]
    fn nodes_that_are_back_get_the_write_again() {
        let (mut slots, _) = Slots::choose(NodeId(1), &list(4, 3), true, |node| node.0 != 1);
        slots.assign_vote(NodeId(1));
        slots.record_stored(NodeId(1));
        assert_eq!(
            slots.writes_to_repeat(NodeId(1), |_| false),
            [],
            "the first writes may still be answered"
        );
        [2, 3]
            .into_iter()
            .for_each(|home| slots.record_local_hint(NodeId(home)));
        assert_eq!(slots.writes_to_repeat(NodeId(1), |_| true), []);
        let writes = slots.writes_to_repeat(NodeId(1), |node| node.0 == 2);
        assert_eq!(writes, [(NodeId(4), Some(NodeId(2))), (NodeId(3), None)]);
        assert_eq!(slots.assign_vote(NodeId(4)), Some((None, HomeSet::First)));
    }

    #[test]
    fn no_node_has_two_slots() {
        for suspects in 0..32_u64 {
            for me in 1..=5 {
                let suspected = |node: NodeId| suspects >> (node.0 - 1) & 1 == 1;
                let (slots, _) = Slots::choose(NodeId(me), &list(5, 3), true, suspected);
                let mut nodes: Vec<NodeId> = slots.slots.iter().map(|slot| slot.node).collect();
                nodes.sort_unstable();
                nodes.dedup();
                assert_eq!(
                    nodes.len(),
                    3,
                    "suspects {suspects:05b}, coordinator {me}: {slots:?}"
                );
            }
        }
    }
}
