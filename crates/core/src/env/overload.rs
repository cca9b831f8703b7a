//! Overload protection, which ensures that an overload ends when its cause does.
//!
//! A slow replica looks like a failed one, and the remedy for a failed one is more work: a fallback, a hint,
//! a second message. If all replicas are slow, that work keeps them slow. Three rules prevent this:
//!
//! - A node admits work according to its expected wait for the store, and sheds [optional work](Work) first.
//! - While the cluster is busy, extra work on account of replicas that are merely slow has a
//!   [budget](RetryBudget).
//! - A write that times out before the store has started it is dropped (`coordinator/put.rs`).
//!
//! # Admission
//!
//! A node rejects work as a fallback above a quarter of `storage_wait_max`, new requests above half, and the
//! replication of a put only at the full limit. For example, with the default of one second, a node whose disk is
//! 600 ms behind refuses new requests, but still stores its copy of a put that another node has accepted. The
//! default is a fifth of the request timeout, because a put waits three times: at the coordinator, at a replica,
//! and for the replica's sync.
//!
//! Another node takes the rejected work, so one slow disk fails no request that the other nodes can serve. If no
//! node takes a new request, the client gets `overload`, and nothing was applied. A get asks fallbacks in place
//! of one home that rejects it. If it needs several such homes, a busy node answers `overload`.
//!
//! # The budget
//!
//! Extra work is a resend, a read repair, or a fallback or hint for a node that is late but not silent. The
//! budget never fails a request: a silent node is always replaced, a request past half its timeout may try
//! everything, and a replica that has not stored a put within the request timeout gets its hint.
//!
//! # Deadlines
//!
//! A put that has spent half of its time in the queue of its coordinator's store moves to another node. Once a
//! put has a dot, it continues even after its deadline, because the replicas must converge.

mod store_queue;

use core::time::Duration;

pub(crate) use self::store_queue::StoreQueue;
use crate::env::cx::Cx;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::time::Instant;

/// The kinds of work, in the order in which a node sheds them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// Work that can wait, or that helps only if a message was lost. Beyond its limit, it draws on the
    /// budget.
    Extra,
    /// Work done in place of a home, which costs the cluster more than it would at the home itself.
    Fallback,
    /// A request on which no work has been done yet.
    New,
    /// The replication of a write that already has its dot. Rejecting it only postpones it, and adds a hint.
    Replica,
}

impl Work {
    /// Returns how long this work may wait, in sixteenths of
    /// [`storage_wait_max`](crate::Config::storage_wait_max).
    fn sixteenths(self) -> u32 {
        match self {
            Self::Extra => 1,
            Self::Fallback => 4,
            Self::New => 8,
            Self::Replica => 16,
        }
    }
}

/// The number of requests that pay for one extra message.
const REQUESTS_PER_RETRY: u32 = 32;

/// The burst of extra messages that a full budget allows.
const RETRIES_MAX: u32 = 16;

#[derive(Debug, Default)]
pub(crate) struct RetryBudget {
    /// The number of requests after which the budget is full again.
    debt: u32,
    /// The time until which the cluster is considered busy, because a peer has rejected work.
    busy_until: Instant,
}

impl RetryBudget {
    pub fn on_request(&mut self) {
        self.debt = self.debt.saturating_sub(1);
    }

    pub fn on_refusal(&mut self, now: Instant, wait_max: Option<Duration>) {
        self.busy_until = now + wait_max.unwrap_or_default();
    }

    fn spend(&mut self) -> bool {
        let has_enough = self.debt <= (RETRIES_MAX - 1) * REQUESTS_PER_RETRY;
        if has_enough {
            self.debt += REQUESTS_PER_RETRY;
        }
        has_enough
    }
}

impl Cx<'_> {
    pub fn admits_read(&self, key: &Key) -> bool {
        self.admits(&self.env.pending_storage.reads, key, Work::New)
    }

    pub fn admits_update(&self, key: &Key, work: Work) -> bool {
        self.admits(&self.env.pending_storage.updates, key, work)
    }

    /// Returns whether this node rejects a new put of `key`, even one that no other node has accepted.
    pub fn is_too_busy_for_put(&self, key: &Key) -> bool {
        self.storage_is_far_behind() || !self.admits_update(key, Work::New)
    }

    /// Any work on a key of which this node is not a home counts as fallback work.
    fn admits(&self, queue: &StoreQueue, key: &Key, work: Work) -> bool {
        queue.admits(self.time(), Work::Fallback) || (queue.admits(self.time(), work) && self.is_home(key))
    }

    /// Returns whether this node's store has a standing queue, as opposed to a brief burst.
    pub fn has_backlog(&self) -> bool {
        let storage = &self.env.pending_storage;
        [&storage.reads, &storage.updates]
            .iter()
            .any(|queue| !queue.admits(self.time(), Work::Extra))
    }

    /// Returns whether this node may cause one piece of [extra work](Work::Extra). The budget applies, and is
    /// charged, only while the node [is busy](Self::is_busy).
    pub fn try_spend_retry_budget(&mut self) -> bool {
        if !self.is_busy() {
            return true;
        }
        self.env.retry_budget.spend()
    }

    /// Returns whether this node has a backlog, or a peer has just rejected work.
    pub fn is_busy(&self) -> bool {
        self.time() < self.env.retry_budget.busy_until || self.has_backlog()
    }

    /// Returns whether a request may try another node because `node` is late. If `node` is completely silent,
    /// that is not extra work: the other node merely takes over its load.
    pub fn may_replace(&mut self, node: NodeId) -> bool {
        if self.silence_of(node) >= self.env.config.replica_timeout {
            return true;
        }
        self.try_spend_retry_budget()
    }

    /// Returns whether `node` has just said that it is not serving yet. Its rejections are then no sign of load.
    pub fn is_starting(&self, node: NodeId) -> bool {
        let said_at = self.env.liveness.starting_at(node);
        said_at.is_some_and(|at| self.time().since(at) < self.env.config.gossip_interval)
    }

    /// Returns the time since the last message from `node`.
    pub fn silence_of(&self, node: NodeId) -> Duration {
        self.time().since(self.env.liveness.last_heard(node))
    }

    /// Returns whether a request has used up half of its time. From then on it tries every means to succeed.
    pub fn is_urgent(&self, started_at: Instant, expires_at: Instant) -> bool {
        self.time().since(started_at) >= self.half_time(started_at, expires_at)
    }

    /// Returns half of a request's own timeout, or of the default one if that is shorter.
    pub fn half_time(&self, started_at: Instant, expires_at: Instant) -> Duration {
        expires_at.since(started_at).min(self.env.config.request_timeout) / 2
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    cartwheel_laws::laws! {
        fn extra_work_is_a_fixed_share_of_the_requests(steps: Vec<(u8, u8)>) -> bool {
            let mut budget = RetryBudget::default();
            let mut requests = 0;
            let mut retries = 0;
            steps.into_iter().all(|(new, wanted)| {
                (0..new).for_each(|_| budget.on_request());
                let granted = (0..wanted).filter(|_| budget.spend()).count() as u32;
                requests += u32::from(new);
                retries += granted;
                granted >= (u32::from(new) / REQUESTS_PER_RETRY).min(wanted.into())
                    && retries <= RETRIES_MAX + requests / REQUESTS_PER_RETRY
            })
        }
    }
}
