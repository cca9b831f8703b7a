//! Ensures that an overload ends when its cause ends.
//!
//! A slow replica looks like a failed one, and the cure for a failed one is more work: a fallback, a hint, a second message.
//! If all replicas are slow, that work keeps them slow. Three rules prevent this:
//!
//! - A node admits work by the time that it would wait for the store, and [optional work](Work) stops first.
//! - While the cluster is busy, extra work for replicas that are only slow has a [budget](RetryBudget).
//! - A write whose time is up before the store has begun it is dropped (`coordinator/put.rs`).

mod store_queue;

use core::time::Duration;

pub(crate) use self::store_queue::StoreQueue;
use crate::cx::Cx;
use crate::id::NodeId;
use crate::key::Key;
use crate::time::Instant;

/// The kinds of work, in the order in which a node refuses them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// Work that can wait, or that only helps if a message was lost. Beyond its limit, it needs the budget.
    Extra,
    /// Work in the place of a home. It costs the cluster more than at the home itself.
    Fallback,
    /// A request for which nothing was done yet.
    New,
    /// A copy of a write that has its dot. A refusal only postpones it, and adds a hint.
    Replica,
}

impl Work {
    /// Returns the share of [`storage_wait_max`](crate::NodeConfig::storage_wait_max) that this work may wait.
    fn sixteenths(self) -> u32 {
        match self {
            Self::Extra => 1,
            Self::Fallback => 4,
            Self::New => 8,
            Self::Replica => 16,
        }
    }
}

/// This many requests pay for one extra message.
const REQUESTS_PER_RETRY: u32 = 32;

/// A full budget pays for this many extra messages at once.
const RETRIES_MAX: u32 = 16;

#[derive(Debug, Default)]
pub(crate) struct RetryBudget {
    /// The number of requests after which the budget is full again.
    debt: u32,
    /// The cluster counts as busy until this time, because a peer has refused work.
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
        self.debt += u32::from(has_enough) * REQUESTS_PER_RETRY;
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

    /// All work for a key of which this node is no home is that of a fallback.
    fn admits(&self, queue: &StoreQueue, key: &Key, work: Work) -> bool {
        queue.admits(self.time(), Work::Fallback) || (queue.admits(self.time(), work) && self.is_home(key))
    }

    /// Returns whether the store of this node has a queue that is no mere burst.
    pub fn has_backlog(&self) -> bool {
        let storage = &self.env.pending_storage;
        [&storage.reads, &storage.updates].iter().any(|queue| !queue.admits(self.time(), Work::Extra))
    }

    /// Returns whether this node may cause one piece of [extra work](Work::Extra), and charges the budget for it.
    pub fn take_extra_work(&mut self) -> bool {
        let is_busy = self.time() < self.env.retry_budget.busy_until || self.has_backlog();
        !is_busy || self.env.retry_budget.spend()
    }

    /// Returns whether a request may turn to another node, because `node` is late. If `node` is silent altogether, the other
    /// one only takes over its load.
    pub fn may_replace(&mut self, node: NodeId) -> bool {
        self.silence_of(node) >= self.env.config.replica_timeout || self.take_extra_work()
    }

    /// Returns the time since the last message from `node`.
    pub fn silence_of(&self, node: NodeId) -> Duration {
        self.time().since(self.env.liveness.last_heard(node))
    }

    /// Returns whether a request has used half of its time, or of the usual timeout. It then tries everything that can save it.
    pub fn is_urgent(&self, started_at: Instant, expires_at: Instant) -> bool {
        self.time().since(started_at) >= expires_at.since(started_at).min(self.env.config.request_timeout) / 2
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
                    granted >= (u32::from(new) / REQUESTS_PER_RETRY).min(wanted.into()) && retries <= RETRIES_MAX + requests / REQUESTS_PER_RETRY
                })
            }
        }
}
