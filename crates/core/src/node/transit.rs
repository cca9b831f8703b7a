//! Routes a report of [bytes in transit](crate::env::transit) to the state machine that waits for them.

use super::Machines;
use crate::env::cx::Cx;
use crate::env::peer_requests::Requester;
use crate::model::id::{NodeId, OpId};

impl Machines {
    pub(super) fn on_in_transit(&mut self, cx: &mut Cx, peer: NodeId, op: OpId) {
        match cx.env.peer_requests.requester(op) {
            Some(Requester::Gets) => self.gets.on_in_transit(cx, peer, op),
            Some(Requester::Puts) => self.puts.on_in_transit(cx, peer, op),
            Some(Requester::Forwards) => self.forwards.on_in_transit(cx, peer, op),
            Some(Requester::Hints(home)) => self.hints.on_in_transit(cx, home),
            Some(Requester::Exchange(_)) => self.exchanges.on_in_transit(cx, op),
            Some(Requester::Handoff) => self.handoff.on_in_transit(cx),
            Some(Requester::Rescue) => self.rescue.on_in_transit(cx),
            // A rebuild has no timeout.
            Some(Requester::Rebuilder) => {}
            None => {
                self.exchanges.on_in_transit(cx, op);
                self.listings.on_in_transit(cx, op);
            }
        }
    }
}
