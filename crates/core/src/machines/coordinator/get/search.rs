//! Gets whose homes are all [behind](crate::env::missed_writes).
//!
//! A write that too few homes have stored was refused by all the others. So one home that is not behind is
//! enough to trust a quorum. Without one, the get *searches* for the write, while it has
//! [patience](crate::machines::coordinator::patience):
//!
//! 1. It waits for the remaining homes.
//! 2. It asks all fallbacks, because any of them may have refused the write too.
//! 3. It asks the homes again, because a fallback may have delivered its hint in between, and dropped its copy.
//!    If all fallbacks have rejected the read, that would only prolong the overload, and could not rule out the write.

use alloc::vec::Vec;

use super::next_step::Step;
use super::replica_read::ReplicaRead;
use super::{Get, GetCaller, Gets, SloppyReads};
use crate::env::cx::Cx;
use crate::io::boundary::reply::Overload;
use crate::io::message::ReplicaError;
use crate::io::quorum::Role;
use crate::model::id::{NodeId, OpId};
use crate::model::time::Instant;
use crate::model::version::Siblings;

#[derive(Debug, Default)]
pub(super) struct Search {
    /// The homes that have said that they are behind.
    behind: Vec<NodeId>,
    /// When the homes were asked again.
    repeated_at: Option<Instant>,
    /// The homes that have yet to reply again.
    pending: Vec<NodeId>,
}

impl Gets {
    /// Records that `node` is behind. Call this before handling its reply.
    pub fn note_behind(&mut self, node: NodeId, op: OpId) {
        if let Some(get) = self.running.get_mut(&op)
            && get.has_asked_as_home(node)
            && !get.search.behind.contains(&node)
        {
            get.search.behind.push(node);
        }
    }
}

impl Get {
    pub(super) fn must_search(&self, cx: &Cx) -> bool {
        let is_current = |read: &ReplicaRead| {
            read.role == Role::Home
                && read.state().is_some()
                && !self.search.behind.contains(&read.node)
                && !cx.env.cluster.is_lost(read.node)
        };
        // Listings, and the read before an update, have their own rules.
        !self.search.behind.is_empty()
            && matches!(self.caller, Some(GetCaller::Client { .. } | GetCaller::Put(_)))
            && !self.is_read_before_update()
            && !self.reads.iter().any(is_current)
    }

    /// Returns the next step of a get that has enough replies for a response.
    pub(super) fn respond_or_search(&self, cx: &Cx) -> Step {
        if !self.must_search(cx) || !self.has_patience(cx) {
            return Step::Respond;
        }

        let is_expected_home = |read: &ReplicaRead| read.role == Role::Home && read.may_reply(cx);
        let is_missing = |read: &ReplicaRead| read.reply.is_none() && !cx.is_down(read.node);
        let is_searched_fallback = |read: &ReplicaRead| {
            read.role == Role::Fallback && read.reply != Some(Err(ReplicaError::Overloaded))
        };
        if self.reads.iter().any(is_expected_home) {
            Step::Wait
        } else if self.fallbacks.iter().any(|node| !cx.is_down(*node)) {
            Step::AskAllFallbacks
        } else if self.reads.iter().any(is_missing) || self.awaits_repeated_reads(cx) {
            Step::Wait
        } else if self.is_for_write() && self.may_be_on_overloaded_nodes(cx) {
            Step::Fail(cx.overloaded_error(Overload::Storage))
        } else if self.search.repeated_at.is_none() && self.reads.iter().any(is_searched_fallback) {
            Step::AskHomesAgain
        } else {
            Step::Respond
        }
    }

    fn awaits_repeated_reads(&self, cx: &Cx) -> bool {
        let is_recent = |at| cx.time().since(at) < cx.env.config.replica_timeout;
        !self.search.pending.is_empty() && self.search.repeated_at.is_some_and(is_recent)
    }

    /// A delete that relies on this get would be acknowledged without effect, whereas other requests expect stale reads.
    fn is_for_write(&self) -> bool {
        matches!(
            self.caller,
            Some(GetCaller::Client {
                sloppy_reads: SloppyReads::Forbidden,
                ..
            })
        )
    }

    /// Returns whether enough nodes for a write quorum have rejected the read.
    fn may_be_on_overloaded_nodes(&self, cx: &Cx) -> bool {
        let has_rejected = |read: &&ReplicaRead| {
            read.reply == Some(Err(ReplicaError::Overloaded)) && !cx.is_starting(read.node)
        };
        self.reads.iter().filter(has_rejected).count() > usize::from(self.tally.needs().n / 2)
    }

    pub(super) fn read_from_all_fallbacks(&mut self, cx: &mut Cx, op: OpId) {
        self.fallbacks.retain(|node| !cx.is_down(*node));
        while !self.fallbacks.is_empty() {
            self.read_from_fallback(cx, op);
        }
    }

    pub(super) fn read_homes_again(&mut self, cx: &mut Cx, op: OpId) {
        let homes = self
            .reads
            .iter()
            .filter(|read| read.role == Role::Home && read.state().is_some());
        self.search.pending = homes.map(|read| read.node).collect();
        self.search.repeated_at = Some(cx.time());
        for &home in &self.search.pending {
            self.request_copy(cx, op, home, true);
        }
    }

    /// Lets `result` replace the first reply of `from`, if it answers a repeated read and has a copy.
    pub(super) fn note_repeated_reply(&mut self, from: NodeId, result: &Result<Siblings, ReplicaError>) {
        let Some(index) = self.search.pending.iter().position(|home| *home == from) else {
            return;
        };
        self.search.pending.swap_remove(index);

        if result.as_ref().is_ok_and(|state| !state.is_empty())
            && let Some(read) = self.reads.iter_mut().find(|read| read.node == from)
        {
            read.reply = None;
        }
    }
}
