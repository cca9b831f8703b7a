//! Keeps the changes that different members have staged at the same time. This module has no side effects.
//!
//! All releases keep the staged changes in one register, of which a merge keeps one version. A node that sees
//! both keeps the changes of both, except those that an operator has committed or cleared.

use alloc::collections::BTreeMap;

use super::{Change, Cluster, PlanError, Register};
use crate::model::id::NodeId;

type Changes = BTreeMap<NodeId, Change>;

impl Cluster {
    pub(super) fn unstage(&mut self, by: NodeId, changes: &Changes) {
        let mut remaining = self.staged.value.clone();
        for &node in changes.keys() {
            remaining.remove(&node);
            if self.is_pending(node).is_some() {
                self.set_pending(node, false);
            }
        }
        self.staged.set_if_different(by, remaining);
    }

    /// Merges a peer's state, and keeps the changes that either side has staged.
    pub(crate) fn merge_with_staged(&mut self, theirs: &Self) {
        let loser = (&theirs.staged).min(&self.staged).clone();
        self.merge(theirs);
        self.restage(&loser);
    }

    /// Adds the changes of `loser`, the version of the register that a merge has just discarded.
    fn restage(&mut self, loser: &Register<Changes>) {
        if *loser == self.staged {
            return;
        }

        // A write stages at most one change. So the winner has too many to descend from a later `clear`.
        let later_writes = self.staged.count - loser.count;
        let is_concurrent = self.staged.value.len() as u64 >= later_writes;
        let mut changes = Changes::new();
        for (&node, change) in loser.value.iter().chain(&self.staged.value) {
            let is_likely = is_concurrent || self.staged.value.contains_key(&node);
            if self.is_still_staged(node, change, is_likely) {
                changes.insert(node, change.clone());
            } else {
                // The winner's change of this node replaces the loser's, even if it is dropped itself.
                changes.remove(&node);
            }
        }

        if changes != self.staged.value {
            let writes = changes.len().saturating_sub(self.staged.value.len()).max(1);
            self.staged.count = self.staged.count.saturating_add(writes as u64);
            self.staged.value = changes;
        }
    }

    /// Returns whether no operator has committed or cleared `change`. `is_likely` decides if no record tells.
    fn is_still_staged(&self, node: NodeId, change: &Change, is_likely: bool) -> bool {
        if matches!(self.check(node, change), Err(PlanError::Status { .. })) {
            return false;
        }

        self.is_pending(node).unwrap_or(is_likely)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::vec;
    use alloc::vec::Vec;

    use super::*;
    use crate::model::membership::{Contact, Share};
    use crate::model::ring::Ring;

    const MEMBERS: usize = 3;
    const FIRST_JOINER: u64 = 4;
    const LAST_JOINER: u64 = 40;

    /// The states of three members.
    struct Members {
        states: Vec<Cluster>,
        next_joiner: u64,
    }

    impl Members {
        fn new() -> Self {
            let founders = [1, 2, 3].map(NodeId);
            let mut cluster = Cluster::founded(&founders, Ring::new(&founders, 8, 3).unwrap(), 3, &[].into());
            for node in 1..=LAST_JOINER {
                cluster.set_contact(NodeId(node), &Contact::default().with_features());
            }
            Self {
                states: vec![cluster; MEMBERS],
                next_joiner: FIRST_JOINER,
            }
        }

        fn stage_join(&mut self, at: usize) -> NodeId {
            let joiner = NodeId(self.next_joiner);
            self.next_joiner += 1;
            let join = Change::Join(Share::default());
            self.states[at]
                .stage(NodeId(at as u64 + 1), joiner, join)
                .unwrap();
            joiner
        }

        fn receive(&mut self, at: usize, state: &Cluster) {
            self.states[at].merge_with_staged(state);
        }

        /// Stages a join for each step whose members are the same, and gossips otherwise. Returns the joiners,
        /// and the state that each step has produced.
        fn run(&mut self, steps: &[(u8, u8)]) -> (BTreeSet<NodeId>, Vec<Cluster>) {
            let mut joiners = BTreeSet::new();
            let mut history = Vec::new();
            for &(from, to) in steps.iter().take(16) {
                let from = usize::from(from) % MEMBERS;
                let to = usize::from(to) % MEMBERS;
                if from == to {
                    joiners.insert(self.stage_join(to));
                } else {
                    self.receive(to, &self.states[from].clone());
                }
                history.push(self.states[to].clone());
            }
            (joiners, history)
        }

        /// Delivers `delayed` to the first member, and gossips until all agree. Returns the staged nodes.
        fn settle(&mut self, delayed: &[Cluster]) -> BTreeSet<NodeId> {
            for state in delayed {
                self.receive(0, state);
            }
            for _ in 0..3 {
                for from in 0..MEMBERS {
                    self.receive((from + 1) % MEMBERS, &self.states[from].clone());
                }
            }

            assert!(self.states.iter().all(|state| *state == self.states[0]));
            self.states[0].staged.value.keys().copied().collect()
        }
    }

    cartwheel_laws::laws! {
        fn every_accepted_change_is_staged_on_all_members(steps: Vec<(u8, u8)>) -> bool {
            let mut members = Members::new();
            let (joiners, _) = members.run(&steps);
            members.settle(&[]) == joiners
        }

        fn no_late_message_undoes_a_clear(before: Vec<(u8, u8)>, after: Vec<(u8, u8)>) -> bool {
            let mut members = Members::new();
            let (_, mut history) = members.run(&before);
            members.settle(&history);
            members.states[0].clear(NodeId(1));
            members.settle(&[]);

            let (joiners, later) = members.run(&after);
            history.extend(later);
            members.settle(&history) == joiners
        }
    }

    #[test]
    fn a_clear_and_a_change_that_did_not_know_each_other_both_take_effect() {
        for (clears, stages) in [(0, 1), (1, 0)] {
            let mut members = Members::new();
            members.stage_join(2);
            members.settle(&[]);

            members.states[clears].clear(NodeId(clears as u64 + 1));
            let later = members.stage_join(stages);
            assert_eq!(members.settle(&[]), [later].into());
        }
    }

    #[test]
    fn a_change_survives_a_commit_of_others_that_did_not_know_it() {
        let mut members = Members::new();
        let unknown = members.stage_join(0);
        let committed = members.stage_join(1);
        let before_commit = members.states[1].clone();
        members.states[1].commit(NodeId(2), None, None).unwrap();

        assert_eq!(members.settle(&[before_commit]), [unknown].into());
        assert!(members.states[0].is_active(committed));
    }
}
