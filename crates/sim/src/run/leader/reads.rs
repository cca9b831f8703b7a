//! Linearizable gets without a log entry, like Raft's read index.
//!
//! The leader records how much of the log may be decided, and asks its followers whether it is still the
//! leader. Once a majority confirms that, no other leader can have decided anything before the get started.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::id::CallId;
use omnipaxos::ballot_leader_election::Ballot;

use super::replica::Waiter;
use crate::util::index::{ClientIndex, NodeIndex};

/// A leader's question whether it still leads with `ballot`, asked for one get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Question {
    pub client: ClientIndex,
    pub call: CallId,
    pub ballot: Ballot,
}

#[derive(Default)]
pub struct PendingReads {
    /// At most one per client.
    reads: BTreeMap<ClientIndex, PendingRead>,
    pub unsent: Vec<Question>,
}

struct PendingRead {
    waiter: Waiter,
    question: Question,
    /// The number of entries that the leader must have applied.
    index: usize,
    confirmed_by: BTreeSet<NodeIndex>,
}

impl PendingReads {
    /// Starts a get, unless its client has already sent a later one.
    pub fn begin(&mut self, waiter: Waiter, ballot: Ballot, index: usize) {
        let question = Question {
            client: waiter.request.client,
            call: waiter.call,
            ballot,
        };
        let known = self.reads.get(&question.client).map(|read| read.question);
        if known.is_some_and(|known| known.call > question.call) {
            return;
        }

        // A get that is resent under the same ballot keeps its confirmations.
        if known != Some(question) {
            self.reads.insert(
                question.client,
                PendingRead {
                    waiter,
                    question,
                    index,
                    confirmed_by: BTreeSet::new(),
                },
            );
        }
        self.unsent.push(question);
    }

    pub fn confirm(&mut self, follower: NodeIndex, question: Question) {
        if let Some(read) = self.reads.get_mut(&question.client)
            && read.question == question
        {
            read.confirmed_by.insert(follower);
        }
    }

    /// Removes and returns the gets that the leader of a group with `homes` members may answer after applying
    /// `applied` entries.
    pub fn take_ready(&mut self, homes: usize, applied: usize) -> impl Iterator<Item = Waiter> {
        let is_ready = move |_: &ClientIndex, read: &mut PendingRead| {
            // The leader itself completes the majority.
            read.confirmed_by.len() >= homes / 2 && read.index <= applied
        };
        self.reads.extract_if(.., is_ready).map(|(_, read)| read.waiter)
    }
}
