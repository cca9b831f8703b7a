//! Fallbacks that reject a write because they have no room for its hint.

use super::{Slot, Slots};
use crate::io::quorum::HomeSet;
use crate::model::id::NodeId;

impl Slots {
    /// Records that `node` is overloaded, or has no room for another hint.
    pub fn record_overload(&mut self, node: NodeId) {
        if self.pending_write(node).flatten().is_some()
            || !(self.is_home(node) || self.full_fallbacks.contains(&node))
        {
            self.hint_refusals.push(node);
            self.full_fallbacks.push(node);
        }
    }

    /// Returns a fallback that rejected the write with a hint, and must store it without one because `total`
    /// votes are otherwise impossible. It gets its slot back.
    pub fn next_without_hint(&mut self, total: u8) -> Option<NodeId> {
        let may_vote = |slot: &&Slot| {
            let is_asked = self.nodes_asked.contains(&(slot.node, slot.home));
            slot.voter.is_some() || (is_asked && !slot.is_settled)
        };
        let misses_votes = |other_set: HomeSet| {
            let mut slots = self.slots.iter().filter(|slot| slot.sets != other_set).peekable();
            slots.peek().is_some() && slots.filter(may_vote).count() < usize::from(total)
        };
        if self.hint_refusals.is_empty() || !(misses_votes(HomeSet::Second) || misses_votes(HomeSet::First)) {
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

    /// Returns whether `node` is a home, or has had no room for a hint.
    pub fn may_omit_hint(&self, node: NodeId) -> bool {
        self.is_home(node) || self.full_fallbacks.contains(&node)
    }

    /// Returns whether `node` has rejected the write, and not just its hint.
    pub fn has_refused(&self, node: NodeId) -> bool {
        self.refusals.contains(&node) && !self.full_fallbacks.contains(&node)
    }
}
