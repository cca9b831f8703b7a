//! Holds a peer's messages while this node makes sure that its disk is not stale. That takes a round trip, whereas a
//! refusal could fail a request. Reads wait for the first comparison of cluster states with their sender, and after a
//! leap of the clock, all requests wait for the members' answers.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::Machines;
use crate::env::cx::Cx;
use crate::io::message::envelope::Message;
use crate::model::id::NodeId;

/// Beyond this many, the oldest is dropped. Its sender has probably asked a fallback by then.
const HELD_MESSAGES_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct HeldMessages(VecDeque<(NodeId, Message)>);

impl HeldMessages {
    pub fn hold(&mut self, from: NodeId, message: Message) {
        if self.0.len() == HELD_MESSAGES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((from, message));
    }
}

pub(super) fn waits_for_recheck(message: &Message) -> bool {
    matches!(
        message,
        Message::Replica(_) | Message::Dots(_) | Message::Forward(_) | Message::Listing(_)
    )
}

impl Machines {
    /// Handles the messages whose wait has ended. A node that is not serving refuses them.
    pub(super) fn release_held_messages(&mut self, cx: &mut Cx) {
        if cx.startup.holds_requests(cx.env, cx.time()) {
            return;
        }

        // A read that must wait longer is held again.
        let held = Vec::from(core::mem::take(&mut self.held_messages.0));
        for (from, message) in held {
            if !cx.env.cluster.is_gone(from) && !cx.env.cluster.is_gone(cx.me()) {
                self.dispatch(cx, from, message);
            }
        }
    }
}
