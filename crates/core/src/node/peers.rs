//! Routes each message from a peer to its state machine.

use alloc::sync::Arc;
use core::time::Duration;

use super::Machines;
use super::held_messages::waits_for_recheck;
use crate::env::cx::Cx;
use crate::env::peer_requests::Requester;
use crate::env::reports::{Reports, raise_lag};
use crate::io::message::envelope::{Lags, LinkMessage, Message, ReportMessage};
use crate::io::message::{
    AntiEntropyMessage, LivenessMessage, MembershipMessage, ReapMessage, rescued_write,
};
use crate::machines::anti_entropy::ExchangeServer;
use crate::model::id::{NodeId, OpId};

impl Machines {
    pub(super) fn on_peer(&mut self, cx: &mut Cx, from: NodeId, mut message: Message) {
        // A node on an empty disk must not found a new cluster while peers treat it as a member of theirs.
        self.gossip.detect_former_peer(cx, from, &message);

        // Former members are ignored, because their data may include values that have since been deleted and
        // reaped (their tombstones removed). The exception is a write marked as one that only they may have.
        // If this node has left, it must not store anything, because it could not hand it off.
        let cluster = &cx.env.cluster;
        let mut is_gone = cluster.is_gone(cx.me());
        if cluster.is_gone(from) {
            let is_rescued_write = rescued_write::take_rescue_mark(from, &mut message);
            is_gone |= !is_rescued_write;
        }
        if is_gone && !matches!(message, Message::Membership(_)) {
            return;
        }

        // These reports come from the local driver, so they do not show that the peer is alive.
        if !matches!(
            message,
            Message::Link(LinkMessage::RoundTrip(_) | LinkMessage::Connected(_) | LinkMessage::Refused)
        ) {
            cx.env.liveness.on_contact(from, cx.now.monotonic, &cx.env.config);
            cx.end_suspicion(from);
        }

        if cx.startup.holds_requests(cx.env, cx.time()) && waits_for_recheck(&message) {
            self.held_messages.hold(from, message);
        } else {
            self.dispatch(cx, from, message);
        }
    }

    pub(super) fn dispatch(&mut self, cx: &mut Cx, from: NodeId, message: Message) {
        match message {
            Message::Link(LinkMessage::RoundTrip(time)) => cx.env.liveness.set_round_trip(from, time),
            Message::Link(outcome @ (LinkMessage::Connected(_) | LinkMessage::Refused)) => {
                cx.on_connection_attempt(from, &outcome);
            }
            Message::Link(LinkMessage::InTransit { ops }) => {
                for op in ops {
                    self.on_in_transit(cx, from, op);
                }
            }
            Message::Swim(payload) => self.failure_detector.on_message(cx, from, &payload),
            Message::Replica(message) => self.on_replica(cx, from, message),
            Message::Dots(message) => self.on_dots(cx, from, message),
            Message::Forward(message) => self.on_forward(cx, from, message),
            // While this store may be stale, a recovering home gets no reply: it must not catch up without
            // the writes that only this store may have. Comparing cluster states shows if it is behind.
            Message::AntiEntropy(message) => {
                if cx.startup.is_serving() && self.gossip.ensure_compared_with(cx, from) {
                    self.on_anti_entropy(cx, from, message);
                }
            }
            Message::Membership(message) => self.on_membership(cx, from, message),
            Message::Liveness(LivenessMessage::Ping) => {
                cx.send(from, Message::Liveness(LivenessMessage::Pong));
            }
            Message::Reap(message) if cx.startup.is_serving() => self.on_reap(cx, from, message),
            Message::Report(message) if cx.startup.is_serving() => self.on_report(cx, from, message),
            Message::Reap(_) | Message::Report(_) | Message::Liveness(LivenessMessage::Pong) => {}
            Message::Listing(message) => self.on_listing_message(cx, from, message),
        }
    }

    fn on_membership(&mut self, cx: &mut Cx, from: NodeId, message: MembershipMessage) {
        let known = Arc::clone(&cx.env.cluster);
        let was_compared = cx.startup.is_compared_with(cx.env, from);
        let held_question = match &mut self.inventory {
            Some(inventory) => inventory.on_gossip(cx.env, from, &message),
            None => None,
        };
        if let MembershipMessage::State {
            cluster,
            ready,
            receipt,
            ..
        } = &message
        {
            self.settings.on_state(from, cluster, *ready, *receipt);
        }
        self.gossip.on_message(cx, from, message);

        if let Some(question) = held_question
            && cx.startup.is_serving()
        {
            self.on_anti_entropy(cx, from, question);
        }

        // Until the cluster states were compared, gets ignored this peer's replies.
        if !was_compared && cx.startup.is_compared_with(cx.env, from) {
            self.gets.read_again_from(cx, from);
        }
        self.release_held_messages(cx);

        self.quarantine_when_safe(cx);
        self.reject_waiting_clients(cx, &known);
        self.serve_waiting_clients(cx);
    }

    fn on_report(&mut self, cx: &mut Cx, from: NodeId, message: ReportMessage) {
        match message {
            ReportMessage::Ask { op } => {
                Reports::on_ask(cx, from, op, self.puts.has_open_delete(from), self.lags(cx));
            }
            ReportMessage::Report {
                op,
                has_open_delete,
                lags,
                put_time,
            } => {
                Reports::on_report(cx, from, op, has_open_delete, lags, put_time);
            }
        }
    }

    /// Returns for how long this node has had writes that others lack.
    fn lags(&self, cx: &Cx) -> Lags {
        // Nobody has acknowledged what this node stored while it was cut off.
        let rejoined_at = cx.env.liveness.rejoined_at.unwrap_or_default();
        let mut lags = Lags::new();
        for (node, since) in self.hints.waiting_since(cx).chain(self.puts.overdue_homes(cx)) {
            raise_lag(&mut lags, node, cx.time().since(since.max(rejoined_at)));
        }
        if !self.handoff.is_idle() {
            for &home in &cx.env.homes_without_hints {
                raise_lag(&mut lags, home, Duration::ZERO);
            }
        }
        lags
    }

    fn on_anti_entropy(&mut self, cx: &mut Cx, from: NodeId, message: AntiEntropyMessage) {
        let admitted = match &mut self.inventory {
            Some(inventory) => inventory.admit(cx.env, from, message),
            None => Some(message),
        };
        let Some(message) = admitted else {
            // The question is held back until the peer's cluster state shows that it knows this node's store.
            self.gossip.swap_states(cx, from);
            return;
        };

        match message {
            AntiEntropyMessage::Differ { op, nodes } => self.exchanges.on_differ(cx, from, op, &nodes),
            AntiEntropyMessage::KeysDiffer { op, keys } => self.exchanges.on_keys_differ(cx, from, op, keys),
            question => ExchangeServer::on_question(cx, from, question),
        }
    }

    fn on_reap(&mut self, cx: &mut Cx, from: NodeId, message: ReapMessage) {
        match message {
            ReapMessage::Ask { op, keys, fence } => {
                // The *fence* is a rising number that keeps late writes from restoring reaped keys.
                self.gossip.adopt_fence_of_request(cx, from, fence);
                self.reaper.on_ask(cx, from, op, keys, fence);
            }
            ReapMessage::Agree { op, keys, fence } => self.reaper.on_agree(cx, from, op, &keys, fence),
            ReapMessage::Drop { keys } => self.reaper.on_drop(cx, keys),
        }
    }

    /// Routes a report of [bytes in transit](crate::env::transit) to the state machine that waits for them.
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
