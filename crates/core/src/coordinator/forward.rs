//! Forwards a put to a coordinator in the preference list of its key (section 4.5 of the Dynamo paper).
//!
//! The request keeps its id on every hop, so that a coordinator does not execute a put twice. If a coordinator does not
//! accept the put in time, this node asks the next one in the list. The list also contains this node itself, so a put
//! is never refused for lack of a coordinator.
//!
//! A forward that this node has given up may still arrive, however late. By then, the receiver usually has the version
//! that another coordinator made of the put, and does not execute it again ([`RemotePuts`](super::remote_puts::RemotePuts)).
//! Otherwise it makes a second version of the same write. That version has the time of the first one, so it does not
//! replace any later write.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Caller;
use super::put::{PutRequest, answer_caller};
use crate::boundary::{Answer, ClientError, Event};
use crate::cx::Cx;
use crate::deadlines::Timer;
use crate::flaw::Flaw;
use crate::id::{NodeId, OpId, RequestId};
use crate::message::{ForwardMessage, Message};
use crate::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct ForwardedPuts {
    running: BTreeMap<OpId, ForwardedPut>,
}

#[derive(Debug)]
struct ForwardedPut {
    caller: Caller,
    put: PutRequest,
    /// The coordinators to ask next, in reverse order.
    candidates: Vec<NodeId>,
    coordinator: NodeId,
    sent_at: Instant,
    is_accepted: bool,
    timer_at: Instant,
}

/// A put that this node must coordinate itself, because it is the next candidate.
pub(crate) type ReturnedPut = Option<(Caller, PutRequest)>;

impl ForwardedPuts {
    pub fn running(&self) -> usize {
        self.running.len()
    }

    /// Forwards the put to the first coordinator in the preference list that is not suspected.
    pub fn start(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) -> ReturnedPut {
        let candidates = Self::candidates(cx, &put);
        self.forward_to(cx, candidates, caller, put)
    }

    /// Forwards the put to another node, because the disk of this node has failed.
    pub fn start_elsewhere(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) {
        let mut candidates = Self::candidates(cx, &put);
        candidates.retain(|node| *node != cx.me());
        if candidates.is_empty() {
            return answer_caller(cx, caller, Err(ClientError::StorageFailed));
        }
        let _never_returned = self.forward_to(cx, candidates, caller, put);
    }

    /// Forwards the put to another node, because the disk of this node hangs. The put returns if no other node accepts it,
    /// because the disk may only be slow.
    pub fn start_elsewhere_first(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) -> ReturnedPut {
        let mut candidates = Self::candidates(cx, &put);
        candidates.retain(|node| *node != cx.me());
        candidates.insert(0, cx.me());
        self.forward_to(cx, candidates, caller, put)
    }

    /// Returns the nodes that may coordinate the put, in reverse order. Suspected nodes are asked last.
    fn candidates(cx: &Cx, put: &PutRequest) -> Vec<NodeId> {
        let list = cx.preference_list(&put.key, put.needs.n);
        let mut candidates: Vec<NodeId> = list.nodes().iter().rev().copied().collect();
        candidates.sort_by_key(|&node| node == cx.me() || !cx.env.is_unavailable(node));
        candidates
    }

    fn forward_to(
        &mut self,
        cx: &mut Cx,
        candidates: Vec<NodeId>,
        caller: Caller,
        put: PutRequest,
    ) -> ReturnedPut {
        let op = cx.next_op();
        let (timer_at, coordinator, sent_at) = (put.expires_at, cx.me(), cx.time());
        cx.arm(timer_at, Timer::Forward(op));
        self.running.insert(
            op,
            ForwardedPut { caller, put, candidates, coordinator, sent_at, is_accepted: false, timer_at },
        );
        self.try_next(cx, op)
    }

    pub fn on_accepted(&mut self, cx: &mut Cx, from: NodeId, op: OpId) {
        let Some(forward) = self.running.get_mut(&op) else { return };
        if forward.coordinator == from {
            forward.is_accepted = true;
            forward.rearm(cx, op, forward.put.expires_at);
        }
    }

    /// Handles the reply of a coordinator, even if this node had given it up.
    ///
    /// If the coordinator did nothing because it is not available, the next one is asked. A coordinator that refuses
    /// the put did nothing either, and the next one would refuse it, too. But an earlier coordinator that did not reply
    /// may have executed the put, and that may be the reason for the refusal. The client then gets a timeout: after an
    /// error that says "nothing was done", it would not check the key.
    pub fn on_reply(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        result: Result<Answer, ClientError>,
    ) -> ReturnedPut {
        let forward = self.running.get(&op)?;
        let nothing_done = matches!(
            result,
            Err(ClientError::Overloaded { .. } | ClientError::StorageFailed | ClientError::NotAMember)
        );
        let is_last_reply = forward.candidates.is_empty() && !forward.put.may_be_done;
        if nothing_done && !(is_last_reply && forward.coordinator == from) {
            return if forward.coordinator == from { self.try_next(cx, op) } else { None };
        }
        let forward = self.end(cx, op)?;
        let is_refused = matches!(
            result,
            Err(ClientError::Refused(_) | ClientError::Invalid(_) | ClientError::SiblingsTooLarge { .. })
        );
        let result = if is_refused && forward.put.may_be_done { Err(forward.put.timeout()) } else { result };
        answer_caller(cx, forward.caller, result);
        None
    }

    pub fn on_timer(&mut self, cx: &mut Cx, op: OpId) -> ReturnedPut {
        let forward = self.running.get_mut(&op)?;
        if cx.time() >= forward.put.expires_at {
            let forward = self.end(cx, op)?;
            answer_caller(cx, forward.caller, Err(forward.put.timeout()));
            return None;
        }
        if !forward.is_accepted {
            cx.record_missed_reply(forward.coordinator, forward.sent_at);
            if cx.has(Flaw::RetryNewCoordinator) {
                let request = RequestId(u128::from(cx.random()) << 64);
                Arc::make_mut(&mut forward.put.write).request = request;
            }
        }
        forward.put.may_be_done = true;
        self.try_next(cx, op)
    }

    fn try_next(&mut self, cx: &mut Cx, op: OpId) -> ReturnedPut {
        let forward = self.running.get_mut(&op)?;
        let Some(next) = forward.candidates.pop() else {
            // All coordinators were asked. One of them may still reply.
            forward.rearm(cx, op, forward.put.expires_at);
            return None;
        };
        if next == cx.me() {
            let ForwardedPut { caller, mut put, .. } = self.end(cx, op)?;
            if put.may_be_done {
                // Another coordinator may have executed this write already, and clients may have read it. Keep the time
                // of the write.
                let write = Arc::make_mut(&mut put.write);
                write.context = write.context.forwarded(write.written_at);
            }
            return Some((caller, put));
        }
        forward.ask(cx, op, next);
        None
    }

    fn end(&mut self, cx: &mut Cx, op: OpId) -> Option<ForwardedPut> {
        let forward = self.running.remove(&op)?;
        cx.disarm(forward.timer_at, Timer::Forward(op));
        Some(forward)
    }
}

impl ForwardedPut {
    fn ask(&mut self, cx: &mut Cx, op: OpId, to: NodeId) {
        self.coordinator = to;
        self.sent_at = cx.time();
        self.is_accepted = false;
        let put = &self.put;
        let request = ForwardMessage::Request {
            op,
            request: put.write.request,
            key: put.key.clone(),
            context: put.write.context.forwarded(put.write.written_at),
            value: put.write.value.clone(),
            needs: put.needs,
            time_left: put.expires_at.since(cx.time()),
        };
        cx.event(Event::Forwarded { key: put.key.clone(), to });
        cx.send(to, Message::Forward(request));
        let at = cx.time() + cx.env.config.forward_timeout;
        self.rearm(cx, op, at.min(self.put.expires_at));
    }

    fn rearm(&mut self, cx: &mut Cx, op: OpId, at: Instant) {
        cx.disarm(self.timer_at, Timer::Forward(op));
        self.timer_at = at;
        cx.arm(at, Timer::Forward(op));
    }
}
