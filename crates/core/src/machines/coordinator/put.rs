//! The coordinator's side of a put (sections 4.5 and 4.6 of the Dynamo paper).
//!
//! 1. [`Puts::start`] has the local store apply the write. That gives it a *dot*, the unique name of a write,
//!    and replaces the versions that the client had read. Concurrent versions stay as siblings.
//! 2. [`Puts::on_applied`] sends the resulting state to the key's other *homes*, its primary replicas.
//! 3. [`Puts::on_durable`] and [`Puts::on_write_reply`] count the durable copies. The client gets its
//!    acknowledgement when there are W. [`next_step`] decides that.
//! 4. If a home is suspected, rejects the write or does not reply, a fallback stores it with a [hint](hints).
//!    The put continues after the acknowledgement, until every home has the write or a durable hint.
//!
//! [`Slots`] tracks which node stands in for which home. Once the store has the write, no other node may
//! coordinate it, because it would get a second dot. But any node can replicate a write that already has its
//! dot.
//!
//! The modules beside this path can be skipped on a first reading:
//!
//! | module | handles |
//! |---|---|
//! | [`timeouts`] | replicas, or a local store, that do not reply |
//! | [`retries`] | clients that send the same request again |
//! | [`restart`] | a ring that changes during the put |
//! | [`local_errors`] | a local store that fails or rejects the write |
//! | [`overlap`] | writes that have met W, but that a read could miss |
//! | [`merge`] | imports, whose versions already have dots |

mod hints;
mod inspection;
mod local_errors;
mod merge;
mod next_step;
mod overlap;
mod planted_bugs;
mod request;
mod restart;
mod retries;
mod running;
mod slots;
mod timeouts;

use alloc::boxed::Box;
use alloc::vec;

use self::next_step::Step;
pub(crate) use self::request::PutRequest;
use self::retries::Retry;
use self::running::{NewState, Put, WaitingCaller};
use self::slots::PendingWrite;
#[cfg(doc)]
use self::slots::Slots;
use super::recent_puts::Retention;
use super::remote_puts::RemotePuts;
use super::request_memory::{KeptAnswer, RequestMemory};
use crate::env::cx::{Caller, Cx};
use crate::env::deadlines::Timer;
use crate::env::peer_requests::Requester;
use crate::env::waiters::UpdateWaiter;
use crate::io::boundary::Answer;
use crate::io::boundary::reply::ClientError;
use crate::io::message::ReplicaError;
use crate::io::message::envelope::Message;
use crate::io::message::forward::ForwardMessage;
use crate::model::deque_map::DequeMap;
use crate::model::id::{NodeId, OpId};
use crate::model::record::Change;

/// The puts that this node coordinates.
#[derive(Debug, Default)]
pub(crate) struct Puts {
    /// Boxed, because the map moves its values and a `Put` is large.
    running: DequeMap<OpId, Box<Put>>,
    /// This node's recent puts, for recognizing retries.
    memory: RequestMemory,
    /// The recent puts of other coordinators, for the same purpose.
    remote_puts: RemotePuts,
}

impl Puts {
    /// Starts a put by handing the write to the local store.
    pub fn start(&mut self, cx: &mut Cx, caller: Caller, mut request: PutRequest) {
        let identity = request.write.identity();
        let waiting = WaitingCaller::new(caller, &request);
        let earlier_dot = match self.recognize_retry(cx, identity, &request, waiting) {
            Retry::No => None,
            Retry::Of(dot) => Some(dot),
            Retry::Handled => return,
        };
        request.may_be_applied |= earlier_dot.is_some();

        if cx.time() > request.offered_until.unwrap_or(request.expires_at) {
            // This node was paused, or its read was slow. Meanwhile the client may have retried the write
            // elsewhere, and overwritten it.
            request.refuse(cx, caller, request.timeout());
            return;
        }
        if let Some(error) = request.unreachable_quorum(cx) {
            request.refuse(cx, caller, error);
            return;
        }

        cx.env.retry_budget.on_request();
        let op = cx.next_request(Requester::Puts);
        let (mut put, hint_home) = Put::new(cx, request, identity, vec![waiting], earlier_dot, &[]);
        let update = put.request.update(cx, earlier_dot, hint_home, put.policy);
        cx.apply(put.request.key.clone(), update, UpdateWaiter::Put(op));
        put.local_write.ticket = Some(cx.last_ticket());
        put.rearm(cx, op, cx.time() + cx.env.config.forward_timeout);
        self.insert(op, put);
    }

    fn insert(&mut self, op: OpId, put: Put) {
        self.memory.record_start(put.identity, &put.request.key, op);
        self.running.insert(op, Box::new(put));
    }

    /// Sends the new state to the other replicas. The local store has applied the write, but not synced it
    /// yet.
    pub fn on_applied(&mut self, cx: &mut Cx, op: OpId, change: &Change) {
        let Some(put) = self.running.get_mut(&op) else {
            return;
        };
        if let Some(state) = &put.new_state {
            // A put that has started over counts its own copy anew, and a rival may have arrived since.
            if put.request.is_conditional() && state.siblings.is_contested_by(&change.siblings) {
                put.report_unmet_quorum(cx);
            }
            return;
        }

        let state = NewState {
            siblings: change.siblings.clone(),
            dot: change.dot,
        };
        put.new_state = Some(state.clone());
        put.report_large_siblings(cx);

        if self.restart_if_outdated(cx, op) {
            return;
        }
        if let Some(put) = self.running.get_mut(&op) {
            put.send_state(cx, op, state);
        }
    }

    /// Counts this node's own copy, which is now on disk.
    pub fn on_durable(&mut self, cx: &mut Cx, op: OpId) {
        let me = cx.me();
        let Some(put) = self.running.get_mut(&op) else {
            return;
        };
        assert!(put.new_state.is_some(), "a write is durable before it is applied");

        // The latency of client requests sets the throttle on background work.
        cx.foreground_access(me, put.started_at);

        if put.slots.was_asked(me) {
            put.count_copy(me, me);
        }
        put.slots.record_stored(me);
        self.advance(cx, op);
    }

    /// Counts a replica's durable copy, or replaces a replica that has rejected the write.
    pub fn on_write_reply(&mut self, cx: &mut Cx, from: NodeId, op: OpId, result: Result<(), ReplicaError>) {
        let me = cx.me();
        let Some(put) = self.running.get_mut(&op).filter(|put| put.slots.was_asked(from)) else {
            return;
        };

        match result {
            Err(ReplicaError::Overloaded) => cx.foreground_failure(put.sent_at),
            _ => cx.foreground_access(from, put.sent_at),
        }

        match result {
            Ok(()) => {
                put.count_copy(me, from);
                put.slots.record_stored(from);
            }
            // The fence is a cluster-wide number that rises before tombstones are reaped. Replicas reject
            // writes with a lower one, which could restore a deleted value. Resend with the new number,
            // unless this node has refused it because its own disk may be a stale copy (an old snapshot).
            Err(ReplicaError::Fenced(fence)) => {
                if let Some(PendingWrite { hint_home }) = put.slots.pending_write(from)
                    && cx.env.cluster.fence >= fence
                {
                    put.send(cx, op, from, hint_home);
                }
            }
            Err(error) => {
                if error == ReplicaError::Overloaded {
                    put.slots.record_overload(from);
                }
                put.slots.record_refusal(from);
                put.replace_node(cx, op, from);
            }
        }

        self.advance(cx, op);
    }

    /// Acknowledges the write when W is met, and finishes the put when every home has the write or a durable
    /// hint.
    fn advance(&mut self, cx: &mut Cx, op: OpId) {
        while let Some(put) = self.running.get_mut(&op) {
            if put.is_met() {
                put.met_at.get_or_insert(cx.time());
            } else if !put.callers.is_empty() {
                put.send_without_hints(cx, op);
            }

            match put.next_step(cx) {
                Step::Wait => return,
                Step::WaitForHomes => return put.ask_returned_homes(cx, op),
                Step::Acknowledge => self.acknowledge(cx, op),
                Step::Fail => put.report_unmet_quorum(cx),
                Step::Restart => {
                    put.adopt_higher_n(cx);
                    self.restart(cx, op, &[]);
                    return;
                }
                Step::Finish => return self.finish(cx, op),
            }
        }
    }

    fn acknowledge(&mut self, cx: &mut Cx, op: OpId) {
        let later_context = self.context_of_later_writes(cx, op);
        let Some(put) = self.running.get_mut(&op) else {
            return;
        };

        let mut answer = put.response();
        answer.seen = later_context.or(answer.seen);
        put.report_if_sloppy(cx, &answer);
        put.acknowledge(cx, &answer);

        if put.callers.is_empty()
            && let Some(NewState { dot: Some(dot), .. }) = put.new_state
        {
            let met = put.request.needs;
            let kept = KeptAnswer { answer, met };
            self.memory
                .record_success(put.identity, &put.request.key, dot, kept, Retention::of(cx));
        }
    }

    fn finish(&mut self, cx: &mut Cx, op: OpId) {
        let Some(put) = self.running.remove(&op) else {
            return;
        };
        assert!(put.callers.is_empty(), "a put ends without a response");

        cx.env.peer_requests.end(op);
        cx.disarm(put.timer_at, Timer::Put(op));
        self.memory
            .record_end(put.identity, &put.request.key, op, put.dot(), Retention::of(cx));
    }
}

/// Sends a result to a client of this node, or to the node that forwarded the put.
pub(crate) fn answer_caller(cx: &mut Cx, caller: Caller, result: Result<Answer, ClientError>) {
    match caller {
        Caller::Client(call) => cx.reply(call, result),
        Caller::Peer { node, op } => {
            cx.env.waiting_forwarders.remove(&(node, op));
            cx.send(node, Message::Forward(ForwardMessage::Reply { op, result }));
        }
    }
}
