//! Gets for which too few homes reply.
//!
//! The get asks fallbacks, which may have the key. If they do not, their replies can still complete the
//! quorum, as in Dynamo and Riak: a stale cart is better than none. Such a *sloppy read* needs at least one
//! meaningful reply, from a home that is caught up or a node with a copy. It first waits for the other homes.
//!
//! A home that has lost its disk, and has not fetched the key, is no better than such a fallback, and no
//! worse. It counts in the same way once no fallback is left, as in a cluster of only N nodes.

use alloc::vec::Vec;

use super::replica_read::ReplicaRead;
use super::{Get, GetCaller};
use crate::env::cx::Cx;
use crate::io::boundary::WriteOptions;
use crate::io::quorum::{Needs, NotFoundRules, Role};
use crate::model::id::NodeId;

/// Whether fallbacks that do not have the key may complete the quorum of a get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SloppyReads {
    Allowed,
    Forbidden,
}

impl ReplicaRead {
    fn is_empty_fallback(&self) -> bool {
        self.role == Role::Fallback && self.is_not_found()
    }

    fn is_empty_after_loss(&self, cx: &Cx) -> bool {
        self.is_recovering() && cx.env.cluster.is_lost(self.node)
    }
}

impl Get {
    /// Returns whether fallbacks without the key may count, and would meet the quorum.
    pub(super) fn can_read_sloppily(&self, cx: &Cx) -> bool {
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
        let is_last_resort = !self.has_fallback(cx);
        self.reads
            .iter()
            .filter(move |read| read.is_empty_fallback() || (is_last_resort && read.is_empty_after_loss(cx)))
            .map(|read| read.node)
            .filter(|node| !self.tally.by().contains(node))
    }

    pub(super) fn count_empty_nodes(&mut self, cx: &Cx) {
        let nodes: Vec<NodeId> = self.empty_nodes(cx).collect();
        for node in nodes {
            if !self.tally.is_met() {
                self.tally.add_vote(node, Role::Fallback);
            }
        }
    }

    pub(super) fn has_fallback(&self, cx: &Cx) -> bool {
        self.fallbacks.iter().any(|node| !cx.is_unreachable(*node))
    }

    /// Returns whether a get without `notfound_ok` may respond "not found" when no node is left to ask.
    ///
    /// One such reply from a home is enough. But if some nodes have not replied, so many homes must lack the
    /// key that W nodes cannot have acknowledged a write.
    pub(super) fn is_known_absent(&self, cx: &Cx) -> bool {
        let has_key = !self.merged.is_empty() || self.has_digest();
        let homes_needed = if self.have_all_replied() {
            1
        } else {
            self.homes_outside_write_quorum(cx) + 1
        };
        !self.not_found.notfound_ok && !has_key && self.homes_without_key() >= homes_needed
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
