//! Dispatches node inputs and outputs to the oracles that need no ground truth from the workload, and so
//! cover all keys.

use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::message::{
    ForwardMessage, LinkMessage, MembershipMessage, Message, ReapMessage, ReplicaMessage,
};
use cartwheel_core::storage::StorageOp;
use cartwheel_core::{ClientOp, ClientRequest, Event, Input, Output, Update};

use super::Oracle;
use super::codecs::Origin;
use super::requests::{durable, quorum};
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    pub(super) fn watch_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, input: &Input) {
        self.fences.on_input();
        match input {
            Input::Client(request) => self.watch_request(snapshot, node, request),
            Input::Peer { from, message } => self.watch_received(snapshot, *from, node, message),
            _ => {}
        }
    }

    fn watch_request(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: &ClientRequest) {
        quorum::check_homes(snapshot, node, &request.key, &mut self.findings);
        if let Some(timeout) = request.timeout {
            self.timeouts
                .on_request(node, request.call, snapshot.monotonic_time(node) + timeout);
        }

        let context = match &request.op {
            ClientOp::Put { context, .. } => Some(context),
            ClientOp::Update { context, .. } => context.as_ref(),
            ClientOp::Get(_) | ClientOp::Touch(_) | ClientOp::Merge { .. } => return,
        };
        if let Some(context) = context {
            let origin = Origin {
                node,
                at_ns: snapshot.at_ns,
            };
            self.codecs.on_context(origin, context, &mut self.findings);
        }

        let timeout = request
            .timeout
            .unwrap_or(snapshot.processes[0].config.request_timeout);
        self.deadlines
            .on_request(snapshot, node, request.request, timeout);
        if request.timeout.is_none() {
            self.deadlines
                .allow_extension(snapshot.at_ns, node, request.request);
        }
    }

    fn watch_received(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        from: NodeId,
        to: NodeId,
        message: &Message,
    ) {
        match *message {
            Message::Forward(
                ForwardMessage::Offer {
                    request, time_left, ..
                }
                | ForwardMessage::Request {
                    request, time_left, ..
                },
            ) => self.deadlines.on_request(snapshot, to, request, time_left),
            Message::Replica(ReplicaMessage::Held { mark, .. })
                if snapshot.status(to).is_some_and(|status| status.serves()) =>
            {
                self.old_copies.on_acknowledged(to, from, mark);
            }
            Message::Replica(ReplicaMessage::Write { ref key, fence, .. }) => {
                self.fences.on_write(to, key, fence);
            }
            Message::Link(LinkMessage::InTransit { ref ops }) => self.on_in_transit(snapshot, to, ops),
            Message::Reap(ReapMessage::Ask { op, fence, .. }) => self.fences.on_question(to, from, op, fence),
            Message::Membership(MembershipMessage::Greeting { mine, yours, .. })
                if snapshot
                    .status(to)
                    .is_some_and(|status| !status.cluster().is_gone(from)) =>
            {
                self.old_copies
                    .on_greeting_received(snapshot.at_ns, from, to, mine, yours);
            }
            _ => {}
        }
    }

    pub(super) fn watch_output(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, output: &Output) {
        let origin = Origin {
            node,
            at_ns: snapshot.at_ns,
        };
        let findings = &mut self.findings;

        match output {
            Output::Reply(reply) => {
                let at_ns = snapshot.at_ns;
                let up_since_ns = snapshot.process(node).up_since(at_ns).unwrap_or(at_ns);
                let running = Duration::from_nanos(at_ns - up_since_ns);
                self.timeouts.on_response(
                    at_ns,
                    (node, reply.call),
                    snapshot.monotonic_time(node),
                    running,
                    findings,
                );
            }
            Output::Send { to, message } => {
                self.codecs.on_message(origin, message, findings);
                self.watch_sent(snapshot, node, *to, message);
            }
            Output::Storage(request) => match &request.op {
                StorageOp::Apply { key, update } if let Some(write) = update.write() => {
                    self.deadlines
                        .on_begun(snapshot, node, write.request, key, Duration::ZERO, findings);
                }
                StorageOp::Apply {
                    key,
                    update: Update::Merge { .. },
                } => {
                    self.fences
                        .on_merge(snapshot.at_ns, node, key, &self.known.losses, findings);
                }
                StorageOp::Apply {
                    key,
                    update: Update::Drop { .. },
                } => {
                    self.handoff.on_drop_requested(snapshot, node, key);
                }
                StorageOp::SaveCluster { cluster } => self.codecs.on_cluster(origin, cluster, findings),
                _ => {}
            },
            Output::Event(Event::MemberChanged {
                node: member,
                status: MemberStatus::Left,
            }) if *member == node => {
                self.on_left(snapshot, node);
            }
            Output::Event(Event::MemberChanged { node: member, status })
                if *status >= MemberStatus::Leaving =>
            {
                self.known.losses.on_leaving(snapshot.at_ns, *member);
            }
            Output::Event(Event::Suspected { node: peer }) => {
                self.listing.on_suspicion(node, *peer);
            }
            Output::Event(Event::OldCopy { .. } | Event::PartitionRecovered { .. }) => {
                self.old_copies.on_noticed(node);
            }
            _ => {}
        }
    }

    fn watch_sent(&mut self, snapshot: &ClusterSnapshot<'_>, from: NodeId, to: NodeId, message: &Message) {
        let findings = &mut self.findings;
        match message {
            Message::Forward(ForwardMessage::Offer {
                request,
                key,
                time_left,
                ..
            }) if !time_left.is_zero() => {
                self.deadlines
                    .on_begun(snapshot, from, *request, key, *time_left, findings);
            }
            Message::Replica(ReplicaMessage::Held { mark, .. }) => {
                durable::check_mark(snapshot, from, mark.commits, findings);
            }
            Message::Reap(ReapMessage::Agree { op, keys, .. }) => {
                self.fences.on_agreement(snapshot.at_ns, from, to, *op, keys);
            }
            Message::Membership(MembershipMessage::Greeting { yours, .. }) => {
                self.old_copies.on_greeting_sent(from, to, *yours);
            }
            _ => {}
        }
    }
}
