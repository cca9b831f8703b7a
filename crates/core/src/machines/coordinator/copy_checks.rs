//! Checks that this node's copy of a data type is current, before an operation is applied to it.
//!
//! A get would show that too. But the replicas of a busy key never have equal digests, so each operation would
//! fetch their states. Here they send only the dots of their versions. Writes that were in flight have usually
//! arrived by then, so the local copy contains those dots. Only if it does not, the operation needs a get.

use alloc::vec::Vec;

use super::PutRequest;
use crate::env::cx::{Caller, Cx};
use crate::env::deadlines::Timer;
use crate::env::reports::Reports;
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::io::message::envelope::{DotsMessage, Message};
use crate::io::storage::request::StorageOp;
use crate::model::deque_map::DequeMap;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::Update;
use crate::model::time::Instant;
use crate::model::version::{Siblings, VersionVector};

#[derive(Debug, Default)]
pub(crate) struct CopyChecks(DequeMap<OpId, Check>);

#[derive(Debug)]
struct Check {
    caller: Caller,
    put: PutRequest,
    homes: Vec<NodeId>,
    pending: Vec<NodeId>,
    /// The number of other homes that still have to send their dots, for a majority with this node.
    homes_missing: usize,
    dots: VersionVector,
    /// `None` while the local copy is being read.
    copy: Option<Siblings>,
    has_read_again: bool,
    timer_at: Instant,
}

/// An operation whose check has ended.
pub(crate) struct CheckedCopy {
    pub caller: Caller,
    pub put: PutRequest,
    pub is_current: bool,
}

/// Returns whether this node can vouch for its copy of `key`.
pub(super) fn can_read(cx: &Cx, key: &Key) -> bool {
    let partition = cx.env.cluster.ring.partition(key.token());
    cx.storage_has_room()
        && !cx.storage_is_stalled()
        && cx.admits_read(key)
        && !cx.env.recovering.contains(&partition)
}

fn has_usual_homes(cx: &Cx, put: &PutRequest) -> bool {
    put.needs.n == cx.n() && cx.env.cluster.homes_per_get() == cx.n()
}

impl CopyChecks {
    /// Returns `false` if only a get can tell whether the copy is current.
    pub fn start(&mut self, cx: &mut Cx, caller: Caller, put: &PutRequest) -> bool {
        let me = cx.me();
        let key = &put.key;
        let list = cx.preference_list(key, cx.n());
        if !(has_usual_homes(cx, put) && list.homes().contains(&me) && can_read(cx, key)) {
            return false;
        }

        let mut pending: Vec<NodeId> = list.homes().iter().copied().filter(|home| *home != me).collect();
        // A delete may have reached only a minority of the homes. A fallback may then have it.
        if !Reports::majority_suffices(cx)
            && let Some(&fallback) = list
                .fallbacks()
                .iter()
                .find(|node| !cx.env.is_unavailable(**node))
        {
            pending.push(fallback);
        }

        let op = cx.next_op();
        for &node in &pending {
            let ask = DotsMessage::Ask {
                op,
                key: key.clone(),
                is_durable: false,
            };
            cx.send(node, Message::Dots(ask));
        }
        cx.storage(StorageOp::Read { key: key.clone() }, Waiter::CopyCheck(op));

        let time_left = put.expires_at.since(cx.time());
        let timer_at = cx.time() + cx.env.config.replica_timeout.min(time_left / 8);
        cx.arm(timer_at, Timer::CopyCheck(op));

        let check = Check {
            caller,
            put: put.clone(),
            homes: list.homes().to_vec(),
            pending,
            homes_missing: list.homes().len() / 2,
            dots: VersionVector::EMPTY,
            copy: None,
            has_read_again: false,
            timer_at,
        };
        self.0.insert(op, check);
        true
    }

    /// Starts answering `from`. `is_serving` is `false` if this node is not ready yet.
    pub fn on_ask(cx: &mut Cx, from: NodeId, op: OpId, key: Key, is_serving: bool) {
        if is_serving && can_read(cx, &key) {
            cx.storage(StorageOp::Read { key }, Waiter::Dots { from, op });
        } else {
            Self::answer(cx, from, op, None);
        }
    }

    pub fn answer(cx: &mut Cx, to: NodeId, op: OpId, dots: Option<VersionVector>) {
        cx.send(to, Message::Dots(DotsMessage::Reply { op, dots }));
    }

    pub fn on_reply(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        dots: Option<VersionVector>,
    ) -> Option<CheckedCopy> {
        let check = self.0.get_mut(&op)?;
        let index = check.pending.iter().position(|node| *node == from)?;
        check.pending.swap_remove(index);

        // Ignore dots that arrive after the second read of the local copy has begun. For a busy key, they
        // would always include writes that this read has not seen, and the check would never succeed.
        if let Some(dots) = dots
            && !check.has_read_again
        {
            check.dots.join(&dots);
            if check.homes.contains(&from) {
                check.homes_missing = check.homes_missing.saturating_sub(1);
            }
        }

        self.advance(cx, op)
    }

    /// Handles the local copy, which is `None` if the store has failed.
    pub fn on_copy(&mut self, cx: &mut Cx, op: OpId, copy: Option<Siblings>) -> Option<CheckedCopy> {
        let Some(copy) = copy else {
            return self.end(cx, op, false);
        };
        self.0.get_mut(&op)?.copy = Some(copy);
        self.advance(cx, op)
    }

    /// Stops waiting for the replicas that have not replied.
    pub fn on_timer(&mut self, cx: &mut Cx, op: OpId) -> Option<CheckedCopy> {
        let is_current = self.0.get(&op)?.is_current();
        self.end(cx, op, is_current)
    }

    fn advance(&mut self, cx: &mut Cx, op: OpId) -> Option<CheckedCopy> {
        let check = self.0.get_mut(&op).filter(|check| check.copy.is_some())?;

        // Under a sloppy quorum, even a majority of the homes can have missed a delete. Unless the reports
        // rule that out, wait for every replica that can be expected to reply.
        let has_enough = check.has_read_again || (check.homes_missing == 0 && Reports::majority_suffices(cx));
        if !has_enough && check.pending.iter().any(|node| cx.replies_in_time(*node)) {
            return None;
        }

        let is_current = check.is_current();
        if is_current || check.has_read_again || check.homes_missing > 0 {
            return self.end(cx, op, is_current);
        }

        // Unlike a read, this update sees the writes that are still queued for the store.
        cx.apply(
            check.put.key.clone(),
            Update::Confirm,
            UpdateWaiter::CopyCheck(op),
        );
        check.copy = None;
        check.has_read_again = true;
        None
    }

    fn end(&mut self, cx: &mut Cx, op: OpId, is_current: bool) -> Option<CheckedCopy> {
        let Check {
            caller,
            put,
            timer_at,
            ..
        } = self.0.remove(&op)?;
        cx.disarm(timer_at, Timer::CopyCheck(op));
        Some(CheckedCopy {
            caller,
            put,
            is_current,
        })
    }

    pub fn running(&self) -> usize {
        self.0.len()
    }

    pub fn contains(&self, op: OpId) -> bool {
        self.0.contains_key(&op)
    }

    pub fn requests(&self) -> impl Iterator<Item = &PutRequest> {
        self.0.values().map(|check| &check.put)
    }
}

impl Check {
    /// Returns whether a majority of the homes has replied, and the local copy contains all dots received.
    fn is_current(&self) -> bool {
        let Some(copy) = &self.copy else {
            return false;
        };
        self.homes_missing == 0
            && self
                .dots
                .entries()
                .iter()
                .all(|dot| copy.counter(dot.actor) >= dot.counter)
    }
}
