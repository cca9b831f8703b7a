//! Read-only queries about running gets, and their invariants.

use super::{Get, GetCaller, Gets};
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::{Inspection, are_distinct, ends};
use crate::env::peer_requests::Requester;
use crate::io::quorum::Role;
use crate::machines::coordinator::PutRequest;
use crate::model::flaw::Flaw;
use crate::model::id::OpId;
use crate::model::key::Key;
use crate::model::ring::RingVersion;
use crate::model::version::Siblings;

impl Gets {
    pub fn running(&self) -> usize {
        self.running.len()
    }

    pub fn states_of(&self, key: &Key) -> impl Iterator<Item = &Siblings> {
        let gets = self.running.values().filter(move |get| get.key == *key);
        gets.map(|get| &get.merged)
    }

    pub fn contains(&self, op: OpId) -> bool {
        self.running.contains_key(&op)
    }

    pub fn key_of(&self, op: OpId) -> Option<Key> {
        self.running.get(&op).map(|get| get.key.clone())
    }

    /// Returns whether a get of `key` is running. One that has responded counts, because it may still repair
    /// a home.
    pub fn is_running(&self, key: &Key) -> bool {
        self.running.values().any(|get| get.key == *key)
    }

    /// Returns the oldest version of the ring that an unanswered get uses.
    pub fn oldest_ring(&self) -> Option<RingVersion> {
        self.running
            .values()
            .filter(|get| get.caller.is_some())
            .map(|get| get.ring)
            .min()
    }

    pub fn conditional_puts(&self) -> impl Iterator<Item = &PutRequest> {
        self.running.values().filter_map(|get| {
            if let GetCaller::Put(waiting) = get.caller.as_ref()? {
                Some(&waiting.put)
            } else {
                None
            }
        })
    }

    pub fn check_invariants(&self, node: &Inspection) {
        for (op, get) in ends(self.running.iter()) {
            get.check_invariants(node, *op);
        }
    }
}

impl Get {
    /// Asserts that the replies themselves justify a successful response.
    pub(super) fn assert_options_are_met(&self, cx: &Cx) {
        let needs = self.tally.needs();
        let voters = || {
            self.reads
                .iter()
                .filter(|read| read.state().is_some() && self.tally.by().contains(&read.node))
        };

        if !self.not_found.notfound_ok {
            assert!(
                voters().all(|read| !read.is_not_found()),
                "a get ignores notfound_ok"
            );
            if self.merged.is_empty() {
                let mut homes = self.reads.iter().filter(|read| read.role == Role::Home);
                assert!(
                    homes.any(|read| read.state().is_some()),
                    "a get finds nothing without a home's reply"
                );
                return;
            }
        }

        let homes = voters().filter(|read| read.role == Role::Home).count();
        let recovering = self
            .reads
            .iter()
            .filter(|read| read.is_recovering() && self.tally.by().contains(&read.node))
            .count();
        assert!(
            voters().count() + recovering >= needs.total.into(),
            "a get succeeds without R replies"
        );
        assert!(
            homes >= needs.homes_min().into(),
            "a get succeeds with too few homes"
        );

        if recovering > 0 || voters().any(|read| read.role == Role::Fallback && read.is_not_found()) {
            assert!(
                cx.env.config.fallbacks_fill_reads,
                "a get ignores fallbacks_fill_reads"
            );
            assert!(
                self.caller.as_ref().is_some_and(GetCaller::accepts_sloppy_read),
                "a write relies on a sloppy read"
            );
        }
    }

    fn check_invariants(&self, node: &Inspection, op: OpId) {
        assert!(
            node.has_timer(self.timing.timer_at, Timer::Get(op)),
            "a get has no timer"
        );
        assert!(
            node.routes_replies(op, Requester::Gets),
            "replies do not reach a get"
        );

        if let Some(at) = self.hedging.timer_at {
            assert!(
                node.has_timer(at, Timer::Hedge(op)),
                "a delayed read has no timer"
            );
        }
        if let Some(at) = self.digests.timer_at {
            assert!(
                node.has_timer(at, Timer::GetState(op)),
                "a request for a state has no timer"
            );
        }

        if self.caller.is_none() {
            assert!(
                self.reads.iter().any(|read| read.reply.is_none()),
                "a get continues after its response and all replies"
            );
        }
        if !node.has(Flaw::ClaimIgnoresWrap) {
            assert!(
                are_distinct(&self.reads, |read| read.node),
                "a get reads from one node twice"
            );
        }

        if !node.has(Flaw::ErrorsAreVotes) {
            for voter in self.tally.by() {
                let read = self.reads.iter().find(|read| read.node == *voter);
                assert!(
                    read.is_some_and(|read| read.state().is_some() || read.is_recovering()),
                    "a node counts towards R without a state"
                );
            }
        }
    }
}
