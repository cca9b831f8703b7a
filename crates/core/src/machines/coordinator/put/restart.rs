//! Replicates a write that already has its dot (its unique ID) to a new set of nodes.

use alloc::vec;
use alloc::vec::Vec;

use super::running::{NewState, Put, WaitingCaller};
use super::{PutRequest, Puts};
use crate::env::cx::{Caller, Cx};
use crate::env::peer_requests::Requester;
use crate::env::waiters::UpdateWaiter;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::record::Update;
use crate::model::version::{Dot, Siblings};

impl Puts {
    /// Restarts the put if the ring has changed, or if the next caller needs a different quorum. Returns
    /// `true` if it was restarted.
    ///
    /// A quorum of former homes need not overlap with the quorum of a get.
    pub(super) fn restart_if_outdated(&mut self, cx: &mut Cx, op: OpId) -> bool {
        let Some(put) = self.running.get(&op) else {
            return false;
        };
        if !put.has_old_ring(cx) && put.next_needs().is_none() {
            return false;
        }

        self.restart(cx, op, &[])
    }

    /// Chooses the nodes again, if the write has its dot and callers are waiting. Returns `true` if the put
    /// was restarted.
    pub(super) fn restart(&mut self, cx: &mut Cx, op: OpId, silent_nodes: &[NodeId]) -> bool {
        let Some(put) = self.running.get_mut(&op).filter(|put| !put.callers.is_empty()) else {
            return false;
        };
        let Some(state) = put.new_state.clone() else {
            return false;
        };

        if let Some(needs) = put.next_needs() {
            put.request.needs = needs;
        }

        let callers = core::mem::take(&mut put.callers);
        let request = put.request.clone();
        self.finish(cx, op);
        self.replicate(cx, callers, request, state, silent_nodes);
        true
    }

    /// Takes over the put of another coordinator, whose write has `dot` in `siblings`.
    pub fn adopt(&mut self, cx: &mut Cx, caller: Caller, request: PutRequest, siblings: Siblings, dot: Dot) {
        let callers = vec![WaitingCaller::new(caller, &request)];
        let state = NewState {
            siblings,
            dot: Some(dot),
        };
        self.replicate(cx, callers, request, state, &[]);
    }

    /// Sends `state` to the current homes. Never issues a dot, whatever the local store contains.
    pub(super) fn replicate(
        &mut self,
        cx: &mut Cx,
        callers: Vec<WaitingCaller>,
        request: PutRequest,
        state: NewState,
        silent_nodes: &[NodeId],
    ) {
        let op = cx.next_request(Requester::Puts);
        let identity = request.write.identity();
        let (mut put, hint_home) = Put::new(cx, request, identity, callers, state.dot, silent_nodes);

        let update = Update::Merge {
            siblings: state.siblings.clone(),
            hint_home,
            policy: put.policy,
            writer: Some(state.writer(cx)),
        };
        cx.apply(put.request.key.clone(), update, UpdateWaiter::Put(op));
        put.send_state(cx, op, state);
        self.insert(op, put);
    }
}

impl Put {
    pub(super) fn has_old_ring(&self, cx: &Cx) -> bool {
        self.ring != cx.env.cluster.ring.version() && !cx.has(Flaw::PutKeepsOldRing)
    }

    /// Gives the put and its callers the quorum of a [higher N](PutRequest::adopt_higher_n), if there is one.
    pub(super) fn adopt_higher_n(&mut self, cx: &Cx) {
        let old = self.request.needs;
        if !self.request.adopt_higher_n(cx) {
            return;
        }

        let new = self.request.needs;
        for waiting in &mut self.callers {
            if waiting.needs == old || new.implies(waiting.needs) {
                waiting.needs = new;
            }
        }
    }
}
