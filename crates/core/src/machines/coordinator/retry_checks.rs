//! Asks the other homes about a retry that this node does not know.
//!
//! A record has the [receipts](crate::model::version::Receipts) of only its latest writes, and a node forgets the
//! others when it restarts. The homes that have kept running still know the dot of the first attempt.

use alloc::vec::Vec;

use super::PutRequest;
use crate::env::cx::{Caller, Cx};
use crate::env::deadlines::Timer;
use crate::io::message::envelope::{DotsMessage, Message};
use crate::model::deque_map::DequeMap;
use crate::model::id::{NodeId, OpId};
use crate::model::membership::Feature;
use crate::model::time::Instant;
use crate::model::version::{Dot, VersionVector};

#[derive(Debug, Default)]
pub(crate) struct RetryChecks(DequeMap<OpId, Check>);

#[derive(Debug)]
struct Check {
    caller: Caller,
    put: PutRequest,
    pending: Vec<NodeId>,
    timer_at: Instant,
}

/// A retry whose check has ended, with the dot of its earlier attempt if a home has reported one.
pub(crate) type CheckedRetry = Option<(Caller, PutRequest, Option<Dot>)>;

impl RetryChecks {
    pub fn start(&mut self, cx: &mut Cx, caller: Caller, mut put: PutRequest) -> CheckedRetry {
        put.has_asked_for_dot = true;
        let mut pending = cx.placement(&put.key, put.needs.n).homes();
        pending.retain(|&home| {
            home != cx.me()
                && !cx.env.is_unavailable(home)
                && cx.env.cluster.announces(home, Feature::CheckedWrites)
        });
        if pending.is_empty() {
            return Some((caller, put, None));
        }

        let op = cx.next_op();
        let identity = put.write.identity();
        for &home in &pending {
            let key = put.key.clone();
            cx.send(home, Message::Dots(DotsMessage::Recall { op, key, identity }));
        }

        let time_left = put.offered_until.unwrap_or(put.expires_at).since(cx.time());
        let timer_at = cx.time() + cx.env.config.replica_timeout.min(time_left / 8);
        cx.arm(timer_at, Timer::RetryCheck(op));
        self.0.insert(
            op,
            Check {
                caller,
                put,
                pending,
                timer_at,
            },
        );
        None
    }

    pub fn on_reply(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        dots: Option<&VersionVector>,
    ) -> CheckedRetry {
        let check = self.0.get_mut(&op)?;
        check.pending.retain(|home| *home != from);
        let dot = dots.and_then(|dots| dots.entries().first().copied());
        if dot.is_none() && !check.pending.is_empty() {
            return None;
        }
        self.end(cx, op, dot)
    }

    pub fn end(&mut self, cx: &mut Cx, op: OpId, dot: Option<Dot>) -> CheckedRetry {
        let check = self.0.remove(&op)?;
        cx.disarm(check.timer_at, Timer::RetryCheck(op));
        Some((check.caller, check.put, dot))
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
