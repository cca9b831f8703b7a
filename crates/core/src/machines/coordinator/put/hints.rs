//! The first half of hinted handoff (section 4.6 of the Dynamo paper): a write for an unavailable home goes
//! to the next fallback in the preference list, with a *hint* that names the home. If no fallback is left,
//! the coordinator stores the hint itself.
//!
//! The second half is [`HintDelivery`](crate::machines::hinted_handoff::HintDelivery).

use super::Puts;
use super::running::Put;
use crate::env::cx::Cx;
use crate::env::waiters::UpdateWaiter;
use crate::io::quorum::Role;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::record::Update;
use crate::model::ring::PREFERENCE_LIST_MAX;

impl Put {
    /// Finds a replacement for `node`, which has not stored the write.
    pub fn replace_node(&mut self, cx: &mut Cx, op: OpId, node: NodeId) {
        // In a large cluster, the preference list omits some members, so its fallbacks can run out while
        // others are available. Then, or after many have failed, prefer the most recently heard members.
        let has_run_out = cx.env.cluster.members.len() > PREFERENCE_LIST_MAX
            && self.request.needs.sloppy
            && !self.slots.has_fallback(|node| cx.env.is_unavailable(node));
        if (has_run_out || self.slots.has_tried_many()) && !self.callers.is_empty() {
            let list = cx.placement(&self.request.key, self.request.needs.n).list;
            self.slots.set_fallbacks(cx.me(), &cx.by_last_message(&list));
        }

        for home in self.slots.homes_waiting_for(node) {
            let suspected = |node| cx.env.is_unavailable(node);
            match self.slots.next_fallback(cx.env.config.node, home, suspected) {
                Some(fallback) => self.send(cx, op, fallback, Some(home)),
                None => self.try_store_local_hint(cx, op, home),
            }
        }
    }

    fn try_store_local_hint(&mut self, cx: &mut Cx, op: OpId, home: NodeId) {
        let key = &self.request.key;
        // The limit on hints must not keep an existing copy from counting towards W.
        let needs_vote =
            self.request.needs.sloppy && !self.callers.is_empty() && self.slots.has_spare_copy(cx.me());
        if home == cx.me() || needs_vote || cx.may_store_hint(home, key) {
            let update = self.local_hint(cx, home);
            cx.apply(key.clone(), update, UpdateWaiter::PutHint { op, home });
        } else {
            self.slots.record_missing_hint(home);
        }
    }

    /// Lets leaving members be fallbacks. They come last, because a hint keeps them in the cluster.
    pub fn add_leaving_fallbacks(&mut self, cx: &Cx) {
        if self.request.needs.sloppy {
            self.slots.add_fallbacks(cx.me(), &cx.leaving_members());
        }
    }

    /// Returns the update that stores a hint for `home` on this node. It includes the state, unless the local
    /// store issued the dot and so certainly has the write.
    fn local_hint(&self, cx: &Cx, home: NodeId) -> Update {
        let me = cx.me();
        match &self.new_state {
            Some(state) if self.local_write.ticket.is_none() || home == me => Update::Merge {
                siblings: state.siblings.clone(),
                hint_home: (home != me).then_some(home),
                policy: cx.policy(&self.request.key),
                writer: Some(state.writer(cx)),
            },
            _ => Update::AddHint { home },
        }
    }

    /// Counts the coordinator's own copy towards W, if it is a fallback and has a hint for a home that no
    /// other copy covers.
    pub fn count_hinted_copy(&mut self, me: NodeId) {
        if self.request.needs.sloppy
            && let Some(sets) = self.slots.assign_coordinator_vote(me)
        {
            self.tally.add_vote_in(me, Role::Fallback, sets);
        }
    }

    /// While ownership moves, replaces unavailable homes immediately. Homes of the other set can then count
    /// in their place, so the client does not have to wait for a timeout. The two sets are the old and the
    /// new homes, and a *joint* tally needs a quorum in each.
    ///
    /// Likewise if W needs a leaving member in place of such a home.
    pub fn replace_unavailable_homes(&mut self, cx: &mut Cx, op: OpId) {
        if !self.request.needs.sloppy {
            return;
        }
        let unavailable = self.slots.unavailable_nodes(|node| cx.env.is_unavailable(node));
        if unavailable.is_empty() {
            return;
        }

        let lacks_nodes =
            usize::from(self.request.needs.n.saturating_sub(self.request.needs.total)) < unavailable.len();
        if lacks_nodes {
            self.add_leaving_fallbacks(cx);
        }
        for node in unavailable {
            let has_fallback = self.slots.has_fallback(|node| cx.env.is_unavailable(node));
            if node != cx.me() && (self.tally.is_joint() || (lacks_nodes && has_fallback)) {
                self.replace_node(cx, op, node);
            }
        }
    }

    /// Asks fallbacks at once if no home has taken the put, and a caller has no time to wait for the homes again.
    /// The forward, and the read before an update, may each have waited for them already.
    pub fn replace_homes_if_late(&mut self, cx: &mut Cx, op: OpId) {
        // One timeout for the node, and one for its replacement.
        let done_at = cx.time() + 2 * cx.env.config.replica_timeout;
        let is_late = self.callers.iter().any(|waiting| waiting.expires_at < done_at);
        if !self.request.needs.sloppy || !is_late || self.slots.is_home(cx.me()) {
            return;
        }

        for node in self.slots.pending_nodes(cx.me()) {
            if self.slots.is_home(node) {
                self.replace_node(cx, op, node);
            }
        }
    }

    /// Resends the write without a hint to fallbacks that had no room for the hint, if W cannot be met
    /// otherwise. They hand the record off to all homes instead.
    pub fn send_without_hints(&mut self, cx: &mut Cx, op: OpId) {
        let total = self.request.needs.total;
        while let Some(fallback) = self
            .slots
            .next_without_hint(total, |node| cx.env.is_unavailable(node))
        {
            self.send(cx, op, fallback, None);
        }
    }
}

impl Puts {
    /// Handles a hint for `home` that has become durable on this node.
    pub fn on_hint_stored(&mut self, cx: &mut Cx, op: OpId, home: NodeId) {
        if let Some(put) = self.running.get_mut(&op) {
            put.slots.record_local_hint(home);
            put.count_hinted_copy(cx.me());
            // This node has only one copy, however many hints it stores.
            if cx.has(Flaw::WCountsPartitions) {
                put.tally.add_vote_again(cx.me());
            }
        }
        self.advance(cx, op);
    }

    /// Gives up on `home`, for which no hint could be stored. It has to wait for read repair or anti-entropy.
    pub fn on_hint_failed(&mut self, cx: &mut Cx, op: OpId, home: NodeId) {
        if let Some(put) = self.running.get_mut(&op) {
            put.slots.record_missing_hint(home);
        }
        self.advance(cx, op);
    }

    /// Stores the write again, together with a hint for `home`. This node was a fallback, and has handed its
    /// record off in the meantime.
    pub fn on_record_missing(&mut self, cx: &mut Cx, op: OpId, home: NodeId) {
        let Some(put) = self.running.get(&op) else { return };
        let Some(state) = &put.new_state else {
            self.on_hint_failed(cx, op, home);
            return;
        };

        let merge = Update::Merge {
            siblings: state.siblings.clone(),
            hint_home: Some(home),
            policy: cx.policy(&put.request.key),
            writer: Some(state.writer(cx)),
        };
        cx.apply(put.request.key.clone(), merge, UpdateWaiter::PutHint { op, home });
    }
}
