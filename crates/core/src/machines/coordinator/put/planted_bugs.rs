//! The [planted bugs](crate::model::flaw) in puts.

use super::running::{NewState, Put};
use super::{PutRequest, Puts};
use crate::env::cx::Cx;
use crate::io::message::envelope::Message;
use crate::io::message::forward::ForwardMessage;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::version::Context;

impl Puts {
    /// Returns a context that covers all running puts of the same key as put `op`.
    pub(super) fn context_of_later_writes(&self, cx: &Cx, op: OpId) -> Option<Context> {
        if !cx.has(Flaw::ContextOfLaterWrites) {
            return None;
        }
        let key = &self.running.get(&op)?.request.key;
        let of_key = self.running.values().filter(|put| put.request.key == *key);
        let mut latest = Context::EMPTY;
        for NewState { siblings, .. } in of_key.filter_map(|put| put.new_state.as_ref()) {
            latest.0.join(&siblings.context().0);
        }
        Some(latest)
    }
}

impl Put {
    pub(super) fn settle_without_hints(&mut self, node: NodeId) {
        for home in self.slots.homes_waiting_for(node) {
            self.slots.record_missing_hint(home);
        }
    }

    /// Asks `node` to coordinate the client's write again.
    pub(super) fn forward_write(&self, cx: &mut Cx, op: OpId, node: NodeId) {
        let Some(NewState { siblings, .. }) = &self.new_state else {
            return;
        };
        let PutRequest {
            key,
            write,
            expires_at,
            ..
        } = &self.request;
        let Some(version) = siblings.by_request(write.request) else {
            return;
        };

        let request = ForwardMessage::Request {
            op,
            request: write.request,
            key: key.clone(),
            context: Context(version.past.clone()),
            written_at: cx.now.wall,
            value: version.value.clone().into(),
            needs: self.tally.needs(),
            time_left: expires_at.since(cx.time()),
            expiry: write.expiry,
            read_counts: None,
            condition: None,
            keeps_expiry: false,
        };
        cx.send(node, Message::Forward(request));
    }
}
