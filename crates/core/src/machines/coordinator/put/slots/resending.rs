//! Chooses more nodes for a put that cannot meet W with its first choice.

use alloc::vec::Vec;

use super::{Asked, Slot, Slots};
use crate::model::id::NodeId;

impl Slots {
    /// Adds `nodes` as fallbacks, except those that the put already uses or lists.
    pub fn add_fallbacks(&mut self, me: NodeId, nodes: &[NodeId]) {
        for &node in nodes {
            if node != me && !self.is_home(node) && !self.was_asked(node) && !self.fallbacks.contains(&node) {
                self.fallbacks.push(node);
            }
        }
    }

    /// Returns whether so many fallbacks have failed that the order of the preference list is no longer
    /// useful.
    pub fn has_tried_many(&self) -> bool {
        self.nodes_asked.len() >= 2 * self.slots.len() + 2
    }

    /// Replaces the fallbacks that have not been asked yet.
    pub fn set_fallbacks(&mut self, me: NodeId, nodes: &[NodeId]) {
        self.fallbacks.clear();
        self.add_fallbacks(me, nodes);
    }

    /// Returns whether a slot is settled without the vote of its home.
    pub fn has_replaced_home(&self) -> bool {
        self.slots
            .iter()
            .any(|slot| slot.is_settled && slot.voter != Some(slot.home))
    }

    /// Returns the available nodes that could still add a vote, in the format of [`Self::writes_to_send`].
    /// These are the homes that have not voted and, for a slot without any vote, the fallbacks that were
    /// asked for it, plus a new one.
    pub fn writes_to_repeat(
        &mut self,
        me: NodeId,
        suspected: impl Fn(NodeId) -> bool,
    ) -> Vec<(NodeId, Option<NodeId>)> {
        let mut writes = Vec::new();
        for index in 0..self.slots.len() {
            let Slot {
                home,
                voter,
                is_settled,
                ..
            } = self.slots[index];
            if voter == Some(home) || !is_settled {
                continue;
            }

            if home != me && !suspected(home) {
                writes.push((home, None));
                if !self.was_asked(home) {
                    self.ask_home(home);
                }
            }

            if voter.is_none() {
                if let Some(node) = self.take_fallback(&suspected) {
                    self.nodes_asked.push(Asked { node, home });
                }
                let fallbacks = self
                    .nodes_asked_for(home)
                    .filter(|&node| node != home && node != me && !suspected(node));
                writes.extend(fallbacks.map(|node| (node, self.hint_to_send(node, home))));
            }
        }
        writes
    }

    /// A fallback that has had no room for a hint is asked to store the write without one.
    fn hint_to_send(&self, fallback: NodeId, home: NodeId) -> Option<NodeId> {
        (!self.full_fallbacks.contains(&fallback)).then_some(home)
    }

    fn nodes_asked_for(&self, home: NodeId) -> impl Iterator<Item = NodeId> {
        self.nodes_asked
            .iter()
            .filter(move |asked| asked.home == home)
            .map(|asked| asked.node)
    }

    /// Returns whether a home has no vote and no fallback left, while a fallback was spent on a home that
    /// later voted itself.
    pub fn has_misplaced_fallback(&self, suspected: impl Fn(NodeId) -> bool) -> bool {
        let is_misplaced = |&Asked { node, home }: &Asked| {
            let is_available = !suspected(node) && !self.has_refused(node);
            node != home && is_available && self.slots.iter().any(|slot| slot.voter == Some(home))
        };
        let lacks_vote = self
            .slots
            .iter()
            .any(|slot| slot.is_settled && slot.voter.is_none());
        lacks_vote && !self.has_fallback(&suspected) && self.nodes_asked.iter().any(is_misplaced)
    }

    /// Returns the silent nodes, if a restart without them would bring the put to `total` votes.
    ///
    /// Suppose that the homes are A, B and C, and W = 3. The fallback D has stored the write for B, which
    /// then replied after all, while C is silent. Three nodes have the write, but B and D share one vote.
    /// After a restart without C, D can vote in the slot of C.
    pub fn nodes_to_do_without(&self, total: u8) -> Option<Vec<NodeId>> {
        let voters = self.slots.iter().filter(|slot| slot.voter.is_some()).count();
        let spares = self
            .nodes_asked
            .iter()
            .filter(|asked| self.is_spare(asked.node, asked.home))
            .count();
        let needed = usize::from(total);
        let spares_would_help = voters < needed && needed <= voters + spares;
        if !self.are_settled() || !spares_would_help {
            return None;
        }

        let involved = self.nodes_asked.iter().flat_map(|asked| [asked.node, asked.home]);
        let silent = involved.filter(|node| !self.is_voter(*node) && !self.has_answered_as_fallback(*node));
        Some(silent.collect())
    }

    /// Returns whether `node` has answered for `home`, whose vote another node has taken.
    fn is_spare(&self, node: NodeId, home: NodeId) -> bool {
        self.has_answered_as_fallback(node)
            && !self.is_voter(node)
            && self
                .slots
                .iter()
                .any(|slot| slot.home == home && slot.voter.is_some())
    }

    fn is_voter(&self, node: NodeId) -> bool {
        self.slots.iter().any(|slot| slot.voter == Some(node))
    }

    fn has_answered_as_fallback(&self, node: NodeId) -> bool {
        self.holding_fallbacks.contains(&node) || self.full_fallbacks.contains(&node)
    }

    /// Returns the homes that have not voted, and the fallbacks that have not voted for them.
    pub fn silent_nodes(&self) -> Vec<NodeId> {
        let mut silent = Vec::new();
        for slot in self.slots.iter().filter(|slot| slot.voter != Some(slot.home)) {
            let asked = self.nodes_asked_for(slot.home);
            silent.extend(asked.filter(|node| slot.voter != Some(*node)));
            silent.push(slot.home);
        }
        silent
    }
}
