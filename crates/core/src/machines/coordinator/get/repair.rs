//! Read repair: sends the merged result of a get to the homes that replied with an older state (section 5 of
//! the Dynamo paper).

use alloc::vec::Vec;

use super::replica_read::ReplicaRead;
use super::{Get, GetCaller, Gets};
use crate::env::cx::Cx;
use crate::env::waiters::UpdateWaiter;
use crate::io::boundary::ReadOptions;
use crate::io::boundary::event::Event;
use crate::io::quorum::{GetNeeds, Needs, Role};
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::Update;
use crate::model::version::Siblings;

impl Gets {
    /// Starts a get that only serves to repair the homes of `key`, unless this node is too busy.
    pub fn start_repair(&mut self, cx: &mut Cx, key: Key) {
        if let Ok(needs) = GetNeeds::of(&ReadOptions::default(), &cx.props_of_get(&key))
            && self.admit(cx, &key, needs.needs).is_ok()
        {
            self.start(
                cx,
                GetCaller::Repair,
                key,
                needs,
                cx.time() + 4 * cx.env.config.replica_timeout,
            );
        }
    }
}

impl Get {
    pub(super) fn repair_homes(&mut self, cx: &mut Cx, op: OpId) {
        let versions_before = self.merged.versions().len();
        self.merged = core::mem::take(&mut self.merged).without_values_behind_tombstone(self.policy);

        let may_repair = cx.env.config.repair.read_repair && cx.storage_has_room_for_values();
        if self.merged.is_empty() || !may_repair {
            return;
        }
        if cx.has(Flaw::RepairFromOwnCopyOnly) && !self.is_own_copy_current(cx) {
            return;
        }

        let has_dropped_values = self.merged.versions().len() < versions_before;
        let outdated = self.outdated_homes(cx, has_dropped_values);
        if outdated.is_empty() {
            return;
        }

        // The read policy may skip the repair, unless R is N.
        let Needs { total, n, .. } = self.tally.needs();
        if total < n && !cx.env.read_planner.repairs(cx.now.monotonic, op, &outdated) {
            return;
        }

        for node in outdated {
            // Repairs are optional, so a busy cluster rations them along with retries.
            if cx.try_spend_retry_budget() {
                self.repair(cx, node);
            }
        }
    }

    /// Returns the homes that replied with a state other than the merged one. If the repair has dropped
    /// values that a tombstone hides, this includes the partition's other homes, which must drop them too.
    fn outdated_homes(&self, cx: &Cx, has_dropped_values: bool) -> Vec<NodeId> {
        let is_outdated = |read: &&ReplicaRead| {
            (read.role == Role::Home || (has_dropped_values && self.other_homes.contains(read.node)))
                && read.state().is_some_and(|state| self.is_behind(cx, state))
        };
        self.reads
            .iter()
            .filter(is_outdated)
            .map(|read| read.node)
            .collect()
    }

    fn is_behind(&self, cx: &Cx, state: &Siblings) -> bool {
        let is_mistaken = cx.has(Flaw::EqualCopiesDiffer) && state.versions().len() > 1;
        !state.is_same_set(&self.merged) || is_mistaken
    }

    fn repair(&self, cx: &mut Cx, node: NodeId) {
        // This node may have handed the key off since the get started, and would then keep the new copy
        // forever.
        if node == cx.me() && !cx.is_home(&self.key) {
            return;
        }

        let key = self.key.clone();
        let siblings = self.merged.clone();
        cx.event(Event::ReadRepair {
            key: key.clone(),
            node,
        });

        if node == cx.me() {
            let siblings = cx.received(siblings);
            let update = Update::Merge {
                siblings,
                hint_home: None,
                policy: self.policy,
                writer: Some(cx.writer()),
            };
            cx.apply(key, update, UpdateWaiter::Ignored);
        } else {
            // The coordinator ignores the reply. If the repair fails, the next get repairs the home again.
            let op = cx.next_op();
            cx.send_repair(node, op, key, siblings);
        }
    }
}
