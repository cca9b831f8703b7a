//! Clients that send the same request again. A retry must not get a second dot, so it joins the running put
//! or reuses its result.

use super::running::{Put, WaitingCaller};
use super::{PutRequest, Puts, answer_caller};
use crate::env::cx::Cx;
use crate::io::boundary::event::Event;
use crate::io::boundary::reply::{ClientError, Overload};
use crate::io::message::forward::ForwardMessage;
use crate::io::quorum::Needs;
use crate::machines::coordinator::recent_puts::Retention;
use crate::machines::coordinator::request_memory::RequestStatus;
use crate::model::flaw::Flaw;
use crate::model::id::{OpId, RequestId};
use crate::model::key::Key;
use crate::model::version::{Dot, Siblings};

/// The maximum number of callers that wait for one put, so that a retrying client cannot exhaust the memory.
pub(super) const CALLERS_MAX: usize = 64;

/// Whether a request is a retry.
pub(super) enum Retry {
    No,
    /// An earlier attempt got this dot, but has no response that the retry could reuse.
    Of(Dot),
    /// The caller has been answered, or waits for the running put.
    Handled,
}

impl Puts {
    pub(super) fn recognize_retry(
        &mut self,
        cx: &mut Cx,
        identity: RequestId,
        request: &PutRequest,
        waiting: WaitingCaller,
    ) -> Retry {
        let status = if let Some(status) = self.memory.status(identity, &request.key) {
            status.clone()
        } else if let Some(dot) = self.remote_dot(cx, identity, &request.key) {
            RequestStatus::Done { dot, answer: None }
        } else {
            return Retry::No;
        };
        if matches!(status, RequestStatus::Running(_) | RequestStatus::Done { .. }) {
            cx.event(Event::RequestRepeated {
                request: request.write.request,
            });
        }

        // If this node saw attempt 0 and now gets attempt 2, another coordinator may have applied attempt 1.
        // Only a new update of the store can supersede that write, so such a retry neither joins the running
        // put nor reuses its response.
        let attempt = request.write.attempt();
        match status {
            RequestStatus::Running(op) => {
                if let Some(put) = self.running.get(&op)
                    && put.request.write.attempt() + 1 < attempt
                {
                    return put.dot().map_or(Retry::No, Retry::Of);
                }
                self.join(cx, op, waiting);
                Retry::Handled
            }
            RequestStatus::Done { dot, answer } => {
                // Attempts count from 0, so none can lie between the first two.
                let may_have_missed_attempt = attempt >= 2;
                if let Some(kept) = answer
                    && !may_have_missed_attempt
                    && kept.met.implies(request.needs)
                {
                    answer_caller(cx, waiting.caller, Ok(kept.answer));
                    return Retry::Handled;
                }
                Retry::Of(dot)
            }
            RequestStatus::Tried(dot) => Retry::Of(dot),
        }
    }

    fn join(&mut self, cx: &mut Cx, op: OpId, waiting: WaitingCaller) {
        let Some(put) = self.running.get_mut(&op) else {
            return;
        };

        // A put that has failed for all of its callers no longer tries to meet W.
        let has_given_up = put.callers.is_empty() && !cx.has(Flaw::PutKeepsOldRing);
        let would_time_out = put.pauses_until(waiting.expires_at);
        put.add_caller(cx, op, waiting);
        if has_given_up || would_time_out {
            self.restart(cx, op, &[]);
        } else {
            self.restart_if_outdated(cx, op);
        }
    }

    /// Returns whether this node is coordinating `put`, or remembers having done so.
    pub fn knows(&self, put: &PutRequest) -> bool {
        self.memory.status(put.write.identity(), &put.key).is_some()
    }

    /// Returns whether this node has acknowledged `put` with its quorum, and remembers that.
    pub fn has_acknowledged(&self, put: &PutRequest) -> bool {
        let status = self.memory.status(put.write.identity(), &put.key);
        matches!(status, Some(RequestStatus::Done { .. }))
    }

    /// Returns the dot that a write has got, from this node or another, if this node remembers it.
    pub fn known_dot(&self, cx: &Cx, identity: RequestId, key: &Key) -> Option<Dot> {
        self.own_dot(identity, key)
            .or_else(|| self.remote_dot(cx, identity, key))
    }

    fn own_dot(&self, identity: RequestId, key: &Key) -> Option<Dot> {
        match self.memory.status(identity, key)? {
            RequestStatus::Done { dot, .. } | RequestStatus::Tried(dot) => Some(*dot),
            RequestStatus::Running(running) => self.running.get(running)?.dot(),
        }
    }

    /// Remembers the dot that another home has reported for `put`.
    pub fn record_dot(&mut self, cx: &Cx, put: &PutRequest, dot: Dot) {
        self.remote_puts
            .insert(put.write.identity(), &put.key, dot, Retention::of(cx));
    }

    /// Returns what this node remembers about a forwarded put that it has already answered.
    pub fn recall(&self, op: OpId, identity: RequestId, key: &Key, needs: Needs) -> ForwardMessage {
        match self.memory.status(identity, key) {
            Some(RequestStatus::Done {
                answer: Some(kept), ..
            }) if kept.met.implies(needs) => ForwardMessage::Reply {
                op,
                result: Ok(kept.answer.clone()),
            },
            _ => ForwardMessage::Ended {
                op,
                dot: self.own_dot(identity, key),
            },
        }
    }

    /// Remembers the requests that created `siblings`, which another coordinator has sent.
    pub fn record_remote(&mut self, cx: &Cx, key: &Key, siblings: &Siblings) {
        self.remote_puts.record(key, siblings, Retention::of(cx));
    }

    /// Returns the dot of a put that another coordinator has applied.
    fn remote_dot(&self, cx: &Cx, identity: RequestId, key: &Key) -> Option<Dot> {
        let has_planted_bug = cx.has(Flaw::LateForwardIsNew) || cx.has(Flaw::ForwardRawPut);
        if has_planted_bug {
            None
        } else {
            self.remote_puts.dot(identity, key)
        }
    }
}

impl Put {
    fn add_caller(&mut self, cx: &mut Cx, op: OpId, waiting: WaitingCaller) {
        if self.callers.len() < CALLERS_MAX {
            self.callers.push(waiting);
            self.rearm(cx, op, self.timer_at);
        } else {
            let error = ClientError::Overloaded {
                limit: CALLERS_MAX as u32,
                cause: Overload::Retries,
            };
            answer_caller(cx, waiting.caller, Err(error));
        }
    }

    /// Returns the dot of the write. If this attempt has none, because the disk failed, an earlier one may.
    pub fn dot(&self) -> Option<Dot> {
        self.new_state
            .as_ref()
            .and_then(|state| state.dot)
            .or(self.earlier_dot)
    }

    /// Returns the quorum with which the put must restart, if its callers need a different one than it is
    /// trying to meet. Weaker quorums go first, because stronger ones may never be met.
    pub fn next_needs(&self) -> Option<Needs> {
        let current = self.request.needs;
        let is_current_needed = self.callers.iter().any(|waiting| waiting.needs == current);
        let mut next = if is_current_needed {
            current
        } else {
            self.callers.first()?.needs
        };

        for waiting in &self.callers {
            if waiting.needs.is_weaker_than(next) {
                next = waiting.needs;
            }
        }
        (next != current).then_some(next)
    }
}
