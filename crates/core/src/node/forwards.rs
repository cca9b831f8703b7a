//! Routes the messages about forwarded puts, on both the forwarding node and the coordinator.
//! The forwarder *offers* a put, a ready node returns a single-use *ticket*, and the forwarder sends one
//! ticket back with `Proceed`. So only one node executes the put, however late the messages are.

use alloc::sync::Arc;

use super::Machines;
use super::clients::check_data_type;
use crate::env::cx::{Caller, Cx};
use crate::io::boundary::reply::{ClientError, Overload};
use crate::io::message::envelope::Message;
use crate::io::message::forward::ForwardMessage;
use crate::machines::coordinator::{PutRequest, answer_caller};
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::Write;

impl Machines {
    pub(super) fn on_forward(&mut self, cx: &mut Cx, from: NodeId, message: ForwardMessage) {
        let is_offer = matches!(message, ForwardMessage::Offer { .. });
        match message {
            ForwardMessage::Offer {
                op,
                request,
                key,
                context,
                written_at,
                value,
                needs,
                time_left,
                expiry,
                read_counts,
                condition,
                keeps_expiry,
            }
            | ForwardMessage::Request {
                op,
                request,
                key,
                context,
                written_at,
                value,
                needs,
                time_left,
                expiry,
                read_counts,
                condition,
                keeps_expiry,
            } => {
                let keeps_time = !cx.has(Flaw::LateForwardIsNew);
                let write = Arc::new(Write {
                    request,
                    context,
                    value,
                    written_at: if keeps_time { written_at } else { cx.now.wall },
                    expiry,
                    was_forwarded: keeps_time,
                    read_counts,
                    is_exact: false,
                    condition,
                    keeps_expiry,
                    expiry_cutoff: None,
                });
                let mut put = PutRequest::new(key, write, needs, cx.deadline_after(time_left));
                put.offered_until = Some(put.expires_at);
                if is_offer {
                    self.on_offer(cx, from, op, put);
                } else {
                    self.on_forward_request(cx, from, op, put);
                }
            }
            ForwardMessage::Proceed { op, ticket, key } => self.on_proceed(cx, from, op, ticket, &key),
            ForwardMessage::Withdraw { op, ticket } => {
                self.offers.take(cx, Caller::Peer { node: from, op }, ticket);
            }
            ForwardMessage::Ready { op, ticket } => self.forwards.on_ready(cx, from, op, ticket),
            ForwardMessage::Accepted { op } => self.forwards.on_accepted(cx, from, op),
            ForwardMessage::Ended { op, dot } => self.forwards.on_ended(cx, from, op, dot),
            ForwardMessage::Declined { op, error } => {
                let returned_put = self.forwards.on_declined(cx, from, op, error);
                self.coordinate_returned_put(cx, returned_put);
            }
            ForwardMessage::Reply { op, result } => {
                let returned_put = self.forwards.on_reply(cx, from, op, result);
                self.coordinate_returned_put(cx, returned_put);
            }
        }
    }

    /// Holds an offered put until the forwarder confirms or withdraws it, or else declines it.
    fn on_offer(&mut self, cx: &mut Cx, from: NodeId, op: OpId, put: PutRequest) {
        match self.check_forwarded_put(cx, &put) {
            Ok(()) => self.offers.add(cx, from, op, put),
            Err(error) => cx.send(from, Message::Forward(ForwardMessage::Declined { op, error })),
        }
    }

    /// Coordinates a put that was forwarded without an offer.
    fn on_forward_request(&mut self, cx: &mut Cx, from: NodeId, op: OpId, put: PutRequest) {
        let caller = Caller::Peer { node: from, op };
        if let Err(error) = self.check_forwarded_put(cx, &put) {
            answer_caller(cx, caller, Err(error));
            return;
        }

        cx.send(from, Message::Forward(ForwardMessage::Accepted { op }));
        self.coordinate(cx, caller, put);
    }

    /// Coordinates an offered put. If the ticket has already been used, reports the status of the put
    /// instead.
    fn on_proceed(&mut self, cx: &mut Cx, from: NodeId, op: OpId, ticket: OpId, key: &Key) {
        let caller = Caller::Peer { node: from, op };
        if let Some(put) = self.offers.redeem(cx, caller, ticket) {
            if self.gossip.serves(cx.env, cx.startup) {
                cx.env.waiting_forwarders.insert((from, op));
                self.coordinate(cx, caller, put);
            } else {
                answer_caller(cx, caller, Err(ClientError::NotAMember));
            }
            return;
        }

        let message = if cx.env.waiting_forwarders.contains(&(from, op)) {
            ForwardMessage::Accepted { op }
        } else if let Some((identity, needs)) = self.offers.executed(caller, ticket) {
            self.puts.recall(op, identity, key, needs)
        } else {
            ForwardMessage::Ended { op, dot: None }
        };
        cx.send(from, Message::Forward(message));
    }

    fn check_forwarded_put(&self, cx: &Cx, put: &PutRequest) -> Result<(), ClientError> {
        if !self.gossip.serves(cx.env, cx.startup) {
            return Err(ClientError::NotAMember);
        }

        self.admit(cx)?;
        if !self.may_coordinate(cx, put) {
            return Err(cx.overloaded_error(Overload::Storage));
        }
        if !self.offers.has_room() {
            return Err(cx.overloaded_error(Overload::Offers));
        }

        // The sender may know of a higher N, and then tries another node or sends its cluster state.
        if put.needs.n > cx.n() {
            return Err(ClientError::NotAMember);
        }
        put.needs.validate_for(cx.n()).map_err(ClientError::Invalid)?;
        check_data_type(cx, put).map_err(ClientError::Invalid)
    }
}
