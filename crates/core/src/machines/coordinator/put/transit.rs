//! Lets a put wait for a node that is [slow rather than dead](crate::env::transit).

use super::Puts;
use super::running::Put;
use crate::env::cx::Cx;
use crate::model::id::{NodeId, OpId};

impl Puts {
    pub fn on_in_transit(&mut self, cx: &mut Cx, node: NodeId, op: OpId) {
        let Some(put) = self.running.get_mut(&op) else { return };
        put.in_transit_at.insert(node, cx.time());
        for waiting in &mut put.callers {
            if let Some(at) = cx.grant_time_for_transit(waiting.caller, put.started_at) {
                waiting.expires_at = waiting.expires_at.max(at);
            }
        }
    }
}

impl Put {
    /// Returns whether `node` should not be replaced yet, although it has not replied. A waiting client
    /// justifies a hint that may prove unnecessary, but not a second transfer of a large state.
    pub(super) fn is_only_slow(&self, cx: &Cx, node: NodeId) -> bool {
        let patience = cx.patience_with(node);
        match self.in_transit_at.get(&node) {
            Some(at) => cx.time().since(*at) < patience.max(cx.env.config.replica_timeout),
            None => {
                self.callers.is_empty()
                    && cx.time().since(self.started_at) < patience
                    && !cx.env.is_unavailable(node)
            }
        }
    }
}
