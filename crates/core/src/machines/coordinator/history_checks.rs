//! Asks every member which versions of a key it has, before a put [prunes](Pruning) the key's causal history.
//!
//! Hints cannot tell that, because they can be refused or lost, and a coordinator can crash before it has sent
//! its write. Any member may have been a fallback. The put goes ahead in any case, at worst with a long history.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::PutRequest;
use super::copy_checks::{CopyChecks, can_read};
use crate::env::cx::{Caller, Cx};
use crate::env::deadlines::Timer;
use crate::env::waiters::UpdateWaiter;
use crate::io::message::envelope::{DotsMessage, Message};
use crate::model::deque_map::DequeMap;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::Update;
use crate::model::time::Instant;
use crate::model::version::{Pruning, VersionVector};

/// The running checks. One that ends returns its put, which must then be started again.
#[derive(Debug, Default)]
pub(crate) struct HistoryChecks(DequeMap<OpId, Check>);

#[derive(Debug)]
struct Check {
    caller: Caller,
    put: PutRequest,
    pending: Vec<NodeId>,
    dots: VersionVector,
    timer_at: Instant,
}

impl HistoryChecks {
    pub fn start(
        &mut self,
        cx: &mut Cx,
        caller: Caller,
        mut put: PutRequest,
    ) -> Option<(Caller, PutRequest)> {
        put.pruning = Pruning::Postponed;
        let mut pending = Vec::from_iter(cx.active_peers());
        if pending.iter().any(|peer| cx.env.is_unavailable(*peer)) {
            return Some((caller, put));
        }

        let op = cx.next_op();
        for &peer in &pending {
            let ask = DotsMessage::Ask {
                op,
                key: put.key.clone(),
                is_durable: true,
            };
            cx.send(peer, Message::Dots(ask));
        }

        // The pruned history goes to the peers before it is durable here, so a crash must not uncover old versions.
        let from = cx.me();
        cx.apply(
            put.key.clone(),
            Update::Confirm,
            UpdateWaiter::DurableDots { from, op, dots: None },
        );
        pending.push(from);

        let time_left = put.offered_until.unwrap_or(put.expires_at).since(cx.time());
        let timer_at = cx.time() + (2 * cx.env.config.replica_timeout).min(time_left / 8);
        cx.arm(timer_at, Timer::HistoryCheck(op));

        let check = Check {
            caller,
            put,
            pending,
            dots: VersionVector::EMPTY,
            timer_at,
        };
        self.0.insert(op, check);
        self.end_if_complete(cx, op)
    }

    /// Starts answering `from`. `is_serving` is `false` if this node is not ready yet.
    pub fn on_ask(cx: &mut Cx, from: NodeId, op: OpId, key: Key, is_serving: bool) {
        if is_serving && can_read(cx, &key) {
            cx.apply(
                key,
                Update::Confirm,
                UpdateWaiter::DurableDots { from, op, dots: None },
            );
        } else {
            CopyChecks::answer(cx, from, op, None);
        }
    }

    pub fn on_reply(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        dots: Option<VersionVector>,
    ) -> Option<(Caller, PutRequest)> {
        let check = self.0.get_mut(&op)?;
        let index = check.pending.iter().position(|node| *node == from)?;

        // A home without the key can still get an old version, from a fallback that drops it before answering.
        let is_home = cx
            .placement(&check.put.key, check.put.needs.n)
            .homes()
            .contains(&from);
        let Some(dots) = dots.filter(|dots| !(is_home && dots.is_empty())) else {
            return self.end(cx, op);
        };

        check.pending.swap_remove(index);
        check.dots.join(&dots);
        self.end_if_complete(cx, op)
    }

    fn end_if_complete(&mut self, cx: &mut Cx, op: OpId) -> Option<(Caller, PutRequest)> {
        let check = self.0.get_mut(&op).filter(|check| check.pending.is_empty())?;
        check.put.pruning = Pruning::Unless(Arc::new(core::mem::take(&mut check.dots)));
        self.end(cx, op)
    }

    pub fn end(&mut self, cx: &mut Cx, op: OpId) -> Option<(Caller, PutRequest)> {
        let check = self.0.remove(&op)?;
        cx.disarm(check.timer_at, Timer::HistoryCheck(op));
        Some((check.caller, check.put))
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
