//! The puts that other nodes have [offered](super::forward) to this one, held until it may proceed.
//!
//! Each offer gets a new single-use ticket. So no duplicate or late message makes this node apply a put
//! twice, and after a restart it applies none that was offered before.

use alloc::collections::BTreeMap;

use super::put::PutRequest;
use crate::env::cx::{Caller, Cx, WAITING_VALUE_BYTES_MAX};
use crate::env::deadlines::Timer;
use crate::env::invariants::{Inspection, SCAN_ENTRIES_MAX, ends};
use crate::io::message::envelope::Message;
use crate::io::message::forward::ForwardMessage;
use crate::io::quorum::Needs;
use crate::model::id::{NodeId, OpId, RequestId};
use crate::model::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Offers {
    by_ticket: BTreeMap<OpId, Offer>,
    value_bytes: u64,
    /// The latest puts that were allowed to proceed, by ticket.
    ///
    /// Messages refer to such a put by its ticket, never by its identity. The identity depends on the value,
    /// so a recording whose values are redacted could not be replayed if a message contained it.
    executed: BTreeMap<OpId, ExecutedOffer>,
}

#[derive(Debug)]
struct Offer {
    caller: Caller,
    put: PutRequest,
    until: Instant,
}

#[derive(Debug)]
struct ExecutedOffer {
    caller: Caller,
    identity: RequestId,
    needs: Needs,
}

impl Offers {
    pub fn waiting(&self) -> usize {
        self.by_ticket.len()
    }

    pub fn has_room(&self) -> bool {
        self.value_bytes < WAITING_VALUE_BYTES_MAX
    }

    /// Holds the put, and tells `from` that this node is ready. That node answers immediately unless it
    /// fails, so the put is held no longer than the default request timeout.
    pub fn add(&mut self, cx: &mut Cx, from: NodeId, op: OpId, put: PutRequest) {
        let ticket = cx.next_op();
        let until = put.expires_at.min(cx.time() + cx.env.config.request_timeout);
        cx.arm(until, Timer::Offer(ticket));

        self.value_bytes += put.write.value.value_bytes();
        let caller = Caller::Peer { node: from, op };
        self.by_ticket.insert(ticket, Offer { caller, put, until });
        cx.send(from, Message::Forward(ForwardMessage::Ready { op, ticket }));
    }

    /// Consumes a ticket of `caller`, and returns its put.
    pub fn take(&mut self, cx: &mut Cx, caller: Caller, ticket: OpId) -> Option<PutRequest> {
        if self.by_ticket.get(&ticket)?.caller != caller {
            return None;
        }
        self.remove(cx, ticket)
    }

    /// Like [`Self::take`], but remembers that the put was allowed to proceed.
    pub fn redeem(&mut self, cx: &mut Cx, caller: Caller, ticket: OpId) -> Option<PutRequest> {
        let put = self.take(cx, caller, ticket)?;
        let executed = ExecutedOffer {
            caller,
            identity: put.write.identity(),
            needs: put.needs,
        };
        self.executed.insert(ticket, executed);

        let executed_max = super::recent_puts::PUTS_MIN.min(cx.env.config.request_memory_max as usize);
        if self.executed.len() > executed_max {
            self.executed.pop_first();
        }
        Some(put)
    }

    /// Returns the identity and the quorums of the put for which `caller` has redeemed `ticket`.
    pub fn executed(&self, caller: Caller, ticket: OpId) -> Option<(RequestId, Needs)> {
        let offer = self.executed.get(&ticket)?;
        (offer.caller == caller).then_some((offer.identity, offer.needs))
    }

    pub fn remove(&mut self, cx: &mut Cx, ticket: OpId) -> Option<PutRequest> {
        let Offer { put, until, .. } = self.by_ticket.remove(&ticket)?;
        cx.disarm(until, Timer::Offer(ticket));
        self.value_bytes -= put.write.value.value_bytes();
        Some(put)
    }

    pub fn contains(&self, ticket: OpId) -> bool {
        self.by_ticket.contains_key(&ticket)
    }

    pub fn check_invariants(&self, node: &Inspection) {
        for (ticket, Offer { until, .. }) in ends(&self.by_ticket) {
            assert!(
                node.has_timer(*until, Timer::Offer(*ticket)),
                "an offer has no timer"
            );
            assert!(
                !self.executed.contains_key(ticket),
                "an executed offer can be executed again"
            );
        }

        if self.by_ticket.len() <= SCAN_ENTRIES_MAX {
            let bytes: u64 = self
                .by_ticket
                .values()
                .map(|offer| offer.put.write.value.value_bytes())
                .sum();
            assert_eq!(self.value_bytes, bytes, "the total size of the offers is wrong");
        }
        assert!(
            self.executed.len() <= node.env.config.request_memory_max as usize,
            "the executed offers exceed request_memory_max"
        );
    }
}
