//! Puts whose write the local store fails to apply, or rejects.

use alloc::vec::Vec;

use super::running::{NewState, Put};
use super::{PutRequest, Puts, answer_caller};
use crate::env::cx::{Caller, Cx};
use crate::env::waiters::UpdateWaiter;
use crate::io::boundary::event::Event;
use crate::io::boundary::reply::ClientError;
use crate::model::datatype::Refusal;
use crate::model::id::OpId;
use crate::model::record::{Condition, Update};
use crate::model::version::SIBLINGS_MAX;

impl Puts {
    /// Handles an update that the local store could not apply or sync.
    ///
    /// If it was not applied, nothing has been stored or sent, so this returns the requests for another node
    /// to coordinate. If only the sync failed, the new state has already been sent. A fallback then replaces
    /// this node, and the others may meet W without it.
    pub fn on_local_failure(&mut self, cx: &mut Cx, op: OpId) -> Vec<(Caller, PutRequest)> {
        let me = cx.me();
        let Some(put) = self.running.get_mut(&op) else {
            return Vec::new();
        };

        if put.new_state.is_some() {
            put.slots.record_refusal(me);
            put.replace_node(cx, op, me);
            self.advance(cx, op);
            return Vec::new();
        }

        // This is a retry whose client does not number its attempts. Another coordinator might not know the
        // dot of the earlier attempt and issue a second one, so the put moves only if this node's disk hangs.
        if put.earlier_dot.is_some()
            && !put.local_write.is_cancel_requested
            && put.request.write.attempt() == 0
        {
            self.refuse(cx, op, &ClientError::StorageFailed);
            return Vec::new();
        }

        let returned = put.take_callers(|caller| matches!(caller, Caller::Client(_)));
        // A peer that forwarded the put tries the next node itself.
        for waiting in put.callers.drain(..) {
            answer_caller(cx, waiting.caller, Err(ClientError::StorageFailed));
        }
        self.finish(cx, op);
        returned
    }

    /// Handles an operation that the local copy of a data type has rejected, such as the removal of a missing
    /// element.
    ///
    /// If another home may have what the operation needs, returns the requests, which must be started again
    /// after a get.
    pub fn on_refused(&mut self, cx: &mut Cx, op: OpId, refusal: Refusal) -> Vec<(Caller, PutRequest)> {
        let Some(put) = self.running.get_mut(&op) else {
            return Vec::new();
        };

        let is_final = put.request.has_read
            || matches!(
                refusal,
                Refusal::TooDeep { .. } | Refusal::TooLarge { .. } | Refusal::Changed
            );
        if is_final {
            self.refuse(cx, op, &ClientError::Refused(refusal));
            return Vec::new();
        }

        put.request.has_read = true;
        let returned = put.take_callers(|_| true);
        self.finish(cx, op);
        returned
    }

    /// Handles a put whose key has changed between the get and the update, so that the store has found its
    /// condition false.
    pub fn on_unmet_condition(&mut self, cx: &mut Cx, op: OpId) {
        let condition = self
            .running
            .get(&op)
            .and_then(|put| put.request.write.condition.as_ref());
        if let Some(unmet) = condition.map(Condition::after_change) {
            self.refuse(cx, op, &ClientError::Unfit(unmet));
        }
    }

    /// Handles a put whose causal history is due for pruning. Returns the requests, which must be started again
    /// once the members have been asked.
    pub fn on_long_history(&mut self, cx: &mut Cx, op: OpId) -> Vec<(Caller, PutRequest)> {
        let Some(put) = self.running.get_mut(&op) else {
            return Vec::new();
        };

        let returned = put.take_callers(|_| true);
        self.finish(cx, op);
        returned
    }

    /// Handles a put that would take the siblings of its key over a limit. The store may still count expired
    /// values, so the put is tried once more after those are removed.
    pub fn on_siblings_too_large(&mut self, cx: &mut Cx, op: OpId, bytes: u64) {
        let Some(put) = self.running.get_mut(&op) else {
            return;
        };
        let key = put.request.key.clone();

        if !put.request.has_expired_values && cx.storage_has_room() {
            let expire = Update::Expire {
                now: cx.cluster_time().for_deletes(),
                policy: put.policy,
            };
            cx.apply(key, expire, UpdateWaiter::Ignored);
            put.request.has_expired_values = true;

            let requests = put.take_callers(|_| true);
            self.finish(cx, op);
            for (caller, request) in requests {
                self.start(cx, caller, request);
            }
            return;
        }

        cx.event(Event::SiblingRefused {
            key: key.clone(),
            bytes,
        });
        let limit = cx.env.config.siblings_bytes_max.unwrap_or(u64::MAX);
        self.refuse(cx, op, &ClientError::SiblingsTooLarge { key, bytes, limit });
    }

    fn refuse(&mut self, cx: &mut Cx, op: OpId, error: &ClientError) {
        if let Some(put) = self.running.get_mut(&op) {
            for waiting in put.callers.drain(..) {
                put.request.refuse(cx, waiting.caller, error.clone());
            }
            self.finish(cx, op);
        }
    }
}

impl Put {
    /// Removes the selected callers, and returns a request for each of them.
    pub fn take_callers(&mut self, is_selected: impl Fn(Caller) -> bool) -> Vec<(Caller, PutRequest)> {
        assert!(
            self.new_state.is_none(),
            "a write that has its dot is coordinated again"
        );

        self.callers
            .extract_if(.., |waiting| is_selected(waiting.caller))
            .map(|waiting| {
                let request = PutRequest {
                    needs: waiting.needs,
                    expires_at: waiting.expires_at,
                    offered_until: waiting.offered_until,
                    ..self.request.clone()
                };
                (waiting.caller, request)
            })
            .collect()
    }

    pub fn report_large_siblings(&self, cx: &mut Cx) {
        /// The event is reported when the siblings exceed one of their limits divided by this number.
        const REPORT_DIVISOR: u8 = 4;

        let Some(NewState { siblings, .. }) = &self.new_state else {
            return;
        };

        if let Some(max) = cx.env.config.siblings_bytes_max
            && (siblings.outgrows(0, max / u64::from(REPORT_DIVISOR))
                || siblings.outnumbers(0, SIBLINGS_MAX / usize::from(REPORT_DIVISOR)))
        {
            let bytes = siblings.value_bytes();
            cx.event(Event::SiblingsLarge {
                key: self.request.key.clone(),
                bytes,
            });
        }
    }
}
