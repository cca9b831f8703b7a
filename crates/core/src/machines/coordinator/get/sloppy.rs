//! Gets for which too few homes reply.
//!
//! The get asks fallbacks, which may have the key. If they do not, their replies can still complete the
//! quorum, as in Dynamo and Riak: a stale cart is better than none. Such a *sloppy read* needs at least one
//! meaningful reply, from a home that is caught up or a node with a copy. The other homes must be
//! unreachable, because a home that is only slow is worth waiting for.
//!
//! A home that has lost its disk, and has not fetched the key, is no better than such a fallback, and no
//! worse. It counts in the same way once no fallback is left, as in a cluster of only N nodes.
//!
//! The get fails when no node is left that could complete its quorum.

use alloc::vec::Vec;

use super::replica_read::ReplicaRead;
use super::{Get, GetCaller};
use crate::env::cx::Cx;
use crate::io::boundary::reply::{ClientError, Overload};
use crate::io::boundary::{Answer, QuorumKind, WriteOptions};
use crate::io::quorum::{Needs, NotFoundRules, Role, Shortfall};
use crate::model::id::{NodeId, OpId};

/// Whether fallbacks that do not have the key may complete the quorum of a get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SloppyReads {
    Allowed,
    Forbidden,
}

impl ReplicaRead {
    /// Returns whether the node is suspected, and has ignored this read too.
    fn seems_down(&self, cx: &Cx) -> bool {
        self.is_silent(cx) && self.is_suspected(cx)
    }

    /// Returns whether the reply is worth waiting for, if the get would fail without it.
    pub(super) fn may_reply_late(&self, cx: &Cx) -> bool {
        self.reply.is_none() && !cx.is_unreachable(self.node)
    }

    /// Returns whether the node has ignored a ping: the failure detector's, or the one that this get sent
    /// after the replica timeout.
    pub(super) fn is_unreachable(&self, cx: &Cx) -> bool {
        if self.node == cx.me() || cx.is_rejoining() {
            return false;
        }

        let age = cx.time().since(self.sent_at);
        let ping_timeout = 2 * cx.env.config.replica_timeout + cx.patience_with(self.node);
        let has_ignored_own_ping = age >= ping_timeout && cx.silence_of(self.node) >= age;
        has_ignored_own_ping || cx.env.liveness.ignores_pings(self.node) || cx.env.cluster.is_gone(self.node)
    }

    fn is_empty_fallback(&self) -> bool {
        self.role == Role::Fallback && self.is_not_found()
    }

    fn is_empty_after_loss(&self, cx: &Cx) -> bool {
        self.is_recovering() && cx.env.cluster.is_lost(self.node)
    }
}

impl Get {
    /// Counts the fallbacks without the key, if that meets the quorum and no better reply can be expected in
    /// time.
    pub(super) fn try_sloppy_read(&mut self, cx: &Cx) {
        if !self.can_read_sloppily(cx) {
            return;
        }

        let is_slow = self.has_late_reply();
        let is_expected = |read: &ReplicaRead| match read.role {
            Role::Home => {
                self.awaits_healing(cx, read)
                    || (read.reply.is_none() && (is_slow || !read.is_unreachable(cx)))
            }
            Role::Fallback => read.may_reply(cx),
        };
        if self.must_settle(cx) || (self.hedging.has_sent_all() && !self.reads.iter().any(is_expected)) {
            self.count_empty_nodes(cx);
        }
    }

    /// Returns whether `read` is worth waiting for, because a partition is just healing.
    pub(super) fn awaits_healing(&self, cx: &Cx, read: &ReplicaRead) -> bool {
        read.reply.is_none() && cx.is_healing() && !self.is_urgent(cx) && !cx.env.cluster.is_gone(read.node)
    }

    /// Returns whether the homes have had enough time, so that the get makes do with other replies.
    pub(super) fn must_settle(&self, cx: &Cx) -> bool {
        let is_reconnecting = cx.was_cut_off_since(self.timing.started_at) && cx.is_rejoining();
        self.is_urgent(cx) && (!is_reconnecting || self.had_replies_before_rejoining(cx))
    }

    /// Returns whether R replies had arrived before this node got its connections back. Later replies may
    /// only show which nodes were the first to reconnect, so the homes deserve more time.
    ///
    /// Always `true` with R = 1, where the client has asked for an answer even from a node that is cut off.
    fn had_replies_before_rejoining(&self, cx: &Cx) -> bool {
        let r = usize::from(self.tally.needs().total);
        let times = self.reads.iter().filter_map(|read| read.state_received_at);
        r <= 1 || times.filter(|at| cx.was_cut_off_since(*at)).count() >= r
    }

    /// Returns whether a reply was late. The network may then be so slow that nobody answers a ping in time.
    pub(super) fn has_late_reply(&self) -> bool {
        self.reads
            .iter()
            .any(|read| read.is_overdue && read.reply.is_some())
    }

    /// Returns whether fallbacks without the key may count, and would meet the quorum.
    fn can_read_sloppily(&self, cx: &Cx) -> bool {
        let empty = self.empty_nodes(cx).count();
        empty > 0
            && self.allows_sloppy_read(cx)
            && !self.tally.by().is_empty()
            && self.tally.is_met_with(u8::try_from(empty).unwrap_or(u8::MAX), 0)
            && !(self.merged.is_empty() && self.has_digest())
    }

    fn allows_sloppy_read(&self, cx: &Cx) -> bool {
        cx.env.config.fallbacks_fill_reads
            && self.caller.as_ref().is_some_and(GetCaller::accepts_sloppy_read)
            && self.tally.needs().sloppy
            && self.not_found.notfound_ok
    }

    /// Returns the nodes that have replied that they lack the key, but cannot know whether it exists.
    fn empty_nodes(&self, cx: &Cx) -> impl Iterator<Item = NodeId> {
        // A fallback that has not been asked may have a copy.
        let is_last_resort = self.fallbacks.is_empty();
        self.reads
            .iter()
            .filter(move |read| read.is_empty_fallback() || (is_last_resort && read.is_empty_after_loss(cx)))
            .map(|read| read.node)
    }

    fn count_empty_nodes(&mut self, cx: &Cx) {
        let nodes: Vec<NodeId> = self.empty_nodes(cx).collect();
        for node in nodes {
            if !self.tally.is_met() {
                self.tally.add_vote(node, Role::Fallback);
            }
        }
    }

    /// Waits, or asks one more fallback. Returns the result of the get if neither can help.
    pub(super) fn continue_without_quorum(
        &mut self,
        cx: &mut Cx,
        op: OpId,
    ) -> Option<Result<Answer, ClientError>> {
        if self.must_shed_load(cx) {
            return Some(Err(cx.overloaded_error(Overload::Storage)));
        }
        if self.reads.iter().any(|read| read.may_reply(cx)) {
            return None;
        }

        // Replacing homes that are merely slow is extra work, which a busy cluster rations.
        let needs_budget =
            self.slow_homes_would_suffice(cx) && !self.fallbacks.is_empty() && !self.is_urgent(cx);
        if needs_budget && !cx.try_spend_retry_budget() {
            return None;
        }

        self.fallbacks.retain(|node| !cx.is_unreachable(*node));
        if self.can_read_sloppily(cx) {
            return None;
        }
        let has_asked_fallback = self.read_from_fallback(cx, op);
        if has_asked_fallback {
            return None;
        }

        self.final_result(cx)
    }

    fn slow_homes_would_suffice(&self, cx: &Cx) -> bool {
        let is_slow_home =
            |read: &&ReplicaRead| read.role == Role::Home && read.reply.is_none() && !read.is_unreachable(cx);
        let slow_homes = self.reads.iter().filter(is_slow_home).count();
        self.tally.is_met_with(slow_homes as u8, 0)
    }

    pub(super) fn result_at_timeout(&mut self, cx: &Cx) -> Result<Answer, ClientError> {
        self.try_sloppy_read(cx);

        if self.lacks_intact_homes(cx) && !self.must_settle(cx) {
            let got = self.intact_homes(cx) as u8;
            Err(ClientError::Timeout {
                needed: self.tally.needs().total,
                got,
            })
        } else if self.tally.is_met() {
            Ok(self.response())
        } else if self
            .reads
            .iter()
            .all(|read| read.reply.is_some() || read.seems_down(cx))
        {
            Err(self.unmet_quorum())
        } else {
            Err(self.tally.timeout(QuorumKind::R, QuorumKind::Pr))
        }
    }

    fn unmet_quorum(&self) -> ClientError {
        let Shortfall { quorum, needed, got } = self.tally.missed(QuorumKind::R, QuorumKind::Pr);
        ClientError::QuorumUnmet { quorum, needed, got }
    }

    /// Returns the result of a get that has no quorum and no node left to ask, or `None` if a reply can still
    /// arrive.
    ///
    /// If `notfound_ok` is off and no node has a copy, one "not found" from a home is enough to respond "not
    /// found". If some nodes have not replied, so many homes must lack the key that W nodes cannot have
    /// acknowledged a write.
    fn final_result(&self, cx: &Cx) -> Option<Result<Answer, ClientError>> {
        let has_key = !self.merged.is_empty() || self.has_digest();
        let have_all_replied = self.reads.iter().all(|read| read.reply.is_some());
        let homes_needed = if have_all_replied {
            1
        } else {
            self.homes_outside_write_quorum(cx) + 1
        };
        if !self.not_found.notfound_ok && !has_key && self.homes_without_key() >= homes_needed {
            return Some(Ok(self.response()));
        }

        // An update can do without its read, so it does not wait for nodes that ignore pings.
        let is_impatient = self.is_read_before_update() && !cx.is_rejoining();
        let is_awaited = |read: &ReplicaRead| {
            self.awaits_healing(cx, read)
                || (read.may_reply_late(cx) && !(is_impatient && cx.env.liveness.ignores_pings(read.node)))
        };
        if self.reads.iter().any(is_awaited) {
            return None;
        }

        if self.is_overloaded(cx) {
            Some(Err(cx.overloaded_error(Overload::Storage)))
        } else {
            Some(Err(self.unmet_quorum()))
        }
    }

    /// Returns whether Riak's *basic quorum* is met: a majority of the homes lacks the key, and no node has
    /// returned a copy.
    pub(super) fn has_basic_quorum(&self) -> bool {
        let majority = usize::from(self.tally.needs().n / 2 + 1);
        let NotFoundRules {
            notfound_ok,
            basic_quorum,
        } = self.not_found;
        basic_quorum && !notfound_ok && self.merged.is_empty() && self.homes_without_key() >= majority
    }

    fn homes_without_key(&self) -> usize {
        self.reads
            .iter()
            .filter(|read| read.role == Role::Home && read.is_not_found())
            .count()
    }

    /// Returns the number of homes that need not store a write of this bucket: N - W.
    fn homes_outside_write_quorum(&self, cx: &Cx) -> usize {
        let n = self.tally.needs().n;
        let options = WriteOptions {
            n: Some(n),
            ..WriteOptions::default()
        };
        let w = Needs::of_write(&options, &cx.effective_props(&self.key)).map_or(1, |needs| needs.total);
        usize::from(n.saturating_sub(w))
    }
}
