//! Lets a get wait for a state that is [in transit](crate::env::transit).

use super::{GetCaller, Gets};
use crate::env::cx::{Caller, Cx};
use crate::model::id::{NodeId, OpId};

impl Gets {
    pub fn on_in_transit(&mut self, cx: &mut Cx, node: NodeId, op: OpId) {
        let Some(get) = self.running.get_mut(&op) else { return };
        let Some(read) = get.reads.iter_mut().find(|read| read.node == node && read.is_pending()) else {
            return;
        };
        read.sent_at = cx.time();
        read.is_overdue = false;
        // Another node would send the same state no faster.
        get.digests.state_wait = get.digests.state_wait.max(cx.env.config.replica_timeout);
        let caller = match &get.caller {
            Some(GetCaller::Client(call, _)) => Caller::Client(*call),
            Some(GetCaller::Put(waiting)) => waiting.caller,
            Some(GetCaller::Repair) | None => return,
        };
        let Some(mut at) = cx.grant_time_for_transit(caller, get.timing.started_at) else { return };
        if let Some(GetCaller::Put(waiting)) = &mut get.caller {
            waiting.put.expires_at = waiting.put.expires_at.max(at);
            // Leave half of the time for the put.
            at = cx.time() + at.since(cx.time()) / 2;
        }
        get.timing.expires_at = get.timing.expires_at.max(at);
    }
}
