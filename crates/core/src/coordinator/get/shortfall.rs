//! Decides what becomes of a get for which too few homes reply.
//!
//! The get asks fallbacks, which may have the key. If they do not, they still *fill* its quorum, as in Dynamo and Riak: a stale
//! cart is better than none. That takes one reply that proves something, from a whole home or a node with a copy. And the other
//! homes must be out of reach, because the reply of a home that is only slow is worth waiting for.

use super::{EmptyFallbacks, Get, GetCaller, ReplicaRead};
use crate::boundary::{Answer, ClientError, QuorumKind, WriteOptions};
use crate::coordinator::quorum::{Needs, Role};
use crate::cx::Cx;
use crate::id::OpId;
use crate::message::ReplicaError;

/// Returns whether the homes cannot meet `needs` if so many of them refuse.
pub(super) fn are_too_many(refusals: usize, needs: Needs) -> bool {
    refusals > usize::from(needs.n.saturating_sub(needs.total.max(needs.homes)))
}

impl ReplicaRead {
    /// Returns whether the node is suspected, and has ignored this read too.
    fn seems_down(&self, cx: &Cx) -> bool {
        self.is_silent(cx) && self.is_suspected(cx)
    }

    /// Returns whether the get should wait for a reply without which it fails.
    fn may_reply_late(&self, cx: &Cx) -> bool {
        self.reply.is_none() && !cx.is_unreachable(self.node)
    }

    /// Returns whether the node has ignored a ping: one for suspected nodes, or that of this get after the replica timeout.
    fn is_out_of_reach(&self, cx: &Cx) -> bool {
        let age = cx.time().since(self.sent_at);
        self.node != cx.me()
            && ((age >= 2 * cx.env.config.replica_timeout && cx.silence_of(self.node) >= age)
                || cx.env.liveness.ignores_pings(self.node)
                || cx.env.cluster.is_gone(self.node))
    }

    fn is_empty_fallback(&self) -> bool {
        self.role == Role::Fallback && matches!(&self.reply, Some(Ok(held)) if held.is_empty())
    }
}

impl Get {
    pub(super) fn is_urgent(&self, cx: &Cx) -> bool {
        cx.is_urgent(self.started_at, self.expires_at)
    }

    /// Returns whether the fallbacks without the key are allowed and enough to meet the quorum.
    fn can_be_filled(&self, cx: &Cx) -> bool {
        let empty = self.reads.iter().filter(|read| read.is_empty_fallback()).count();
        empty > 0
            && cx.env.config.fallbacks_fill_reads
            && matches!(self.caller, Some(GetCaller::Client(_, EmptyFallbacks::MayFill)))
            && self.tally.needs().sloppy
            && self.not_found.notfound_ok
            && !self.tally.by().is_empty()
            && self.tally.is_met_with(u8::try_from(empty).unwrap_or(u8::MAX), 0)
            // A digest proves that the key exists, so "not found" would be wrong.
            && !(self.merged.is_empty() && self.reads.iter().any(|read| read.digest.is_some()))
    }

    /// Counts fallbacks without the key, if that meets the quorum and no better reply is to be expected in time.
    pub(super) fn fill_quorum(&mut self, cx: &Cx) {
        if !self.can_be_filled(cx) {
            return;
        }
        // If one reply was late, the network may be so slow that nobody answers a ping in time.
        let is_slow = self.reads.iter().any(|read| read.is_overdue && read.reply.is_some());
        let is_expected = |read: &ReplicaRead| match read.role {
            Role::Home => read.reply.is_none() && (is_slow || !read.is_out_of_reach(cx)),
            Role::Fallback => read.may_reply(cx),
        };
        if self.is_urgent(cx) || (self.delayed.is_empty() && !self.reads.iter().any(is_expected)) {
            self.count_empty_fallbacks();
        }
    }

    fn count_empty_fallbacks(&mut self) {
        for read in self.reads.iter().filter(|read| read.is_empty_fallback()) {
            if !self.tally.is_met() {
                self.tally.add_vote(read.node, Role::Fallback);
            }
        }
    }

    /// Waits, or asks one more fallback. The function returns the result if neither can help.
    pub(super) fn continue_without_quorum(
        &mut self,
        cx: &mut Cx,
        op: OpId,
    ) -> Option<Result<Answer, ClientError>> {
        let homes = || self.reads.iter().filter(|read| read.role == Role::Home);
        let refusing = || homes().filter(|read| read.reply == Some(Err(ReplicaError::Overloaded)));
        let refusals = refusing().count();
        // One of several homes may only be starting. And if the disk here hangs, its backlog is no sign of load.
        let may_be_replaced = |cx: &mut Cx| {
            if cx.storage_is_stalled() {
                refusing().filter(|read| read.node != cx.me()).count() <= 1
            } else {
                refusals == 1 && self.tally.needs().n > 1 && cx.take_extra_work()
            }
        };
        if !self.tally.is_met()
            && are_too_many(refusals, self.tally.needs())
            && cx.has_backlog()
            && !may_be_replaced(cx)
        {
            return Some(Err(cx.too_many_values()));
        }
        if self.reads.iter().any(|read| read.may_reply(cx)) {
            return None;
        }
        let may_vote = |read: &&ReplicaRead| read.reply.is_none() && !read.is_out_of_reach(cx);
        let are_only_slow = self.tally.is_met_with(homes().filter(may_vote).count() as u8, 0);
        if are_only_slow && !self.fallbacks.is_empty() && !self.is_urgent(cx) && !cx.take_extra_work() {
            return None;
        }
        self.fallbacks.retain(|node| !cx.is_unreachable(*node));
        if self.can_be_filled(cx) || self.read_from_fallback(cx, op) { None } else { self.final_result(cx) }
    }

    pub(super) fn result_at_timeout(&mut self, cx: &Cx) -> Result<Answer, ClientError> {
        self.fill_quorum(cx);
        if self.tally.is_met() {
            Ok(self.response())
        } else if self.reads.iter().all(|read| read.reply.is_some() || read.seems_down(cx)) {
            Err(self.unmet_quorum())
        } else {
            Err(self.tally.timeout(QuorumKind::R, QuorumKind::Pr))
        }
    }

    fn unmet_quorum(&self) -> ClientError {
        let (quorum, needed, got) = self.tally.missed(QuorumKind::R, QuorumKind::Pr);
        ClientError::QuorumUnmet { quorum, needed, got }
    }

    /// Returns the result of a get whose quorum is not met, although no node is left to ask. It returns `None` if a
    /// node that was asked can still reply.
    ///
    /// If `notfound_ok` is off and no node has a copy, one "not found" from a home is enough for a "not found" response.
    /// If some nodes have not replied, so many homes must lack the key that W nodes cannot have acknowledged a write.
    fn final_result(&self, cx: &Cx) -> Option<Result<Answer, ClientError>> {
        let has_key = !self.merged.is_empty() || self.reads.iter().any(|read| read.digest.is_some());
        let have_all_replied = self.reads.iter().all(|read| read.reply.is_some());
        let homes_needed = if have_all_replied { 1 } else { self.homes_outside_write_quorum(cx) + 1 };
        if !self.not_found.notfound_ok && !has_key && self.homes_without_key() >= homes_needed {
            return Some(Ok(self.response()));
        }
        if self.reads.iter().any(|read| read.may_reply_late(cx)) {
            return None;
        }
        Some(Err(self.unmet_quorum()))
    }

    /// Returns the number of homes that need not store a write of this bucket: N - W.
    fn homes_outside_write_quorum(&self, cx: &Cx) -> usize {
        let n = self.tally.needs().n;
        let options = WriteOptions { n: Some(n), ..WriteOptions::default() };
        let w = Needs::of_write(&options, &cx.effective_props(&self.key)).map_or(1, |needs| needs.total);
        usize::from(n.saturating_sub(w))
    }
}
