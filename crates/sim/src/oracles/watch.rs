//! Dispatches node inputs and outputs to the oracles that need no ground truth from the workload, and so
//! cover all keys.

use std::time::Duration;

use cartwheel_core::ClientOp;
use cartwheel_core::id::NodeId;
use cartwheel_core::internal::{Event, Input, LinkMessage, Message, Output, StorageOp, Update};
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::message::{ForwardMessage, MembershipMessage, ReapMessage, ReplicaMessage};

use super::Oracle;
use super::codecs::Origin;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    pub(super) fn watch_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, input: &Input) {
        self.fences.on_input();
        match input {
            Input::Client(request) => {
                let context = match &request.op {
                    ClientOp::Put { context, .. } => Some(context),
                    ClientOp::Update { context, .. } => context.as_ref(),
                    ClientOp::Get(_) | ClientOp::Merge { .. } => return,
                };
                if let Some(context) = context {
                    self.codecs.on_context(
                        Origin {
                            node,
                            at_ns: snapshot.at_ns,
                        },
                        context,
                        &mut self.findings,
                    );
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
            Input::Peer { from, message } => self.watch_message(snapshot, *from, node, message),
            _ => {}
        }
    }

    fn watch_message(&mut self, snapshot: &ClusterSnapshot<'_>, from: NodeId, to: NodeId, message: &Message) {
        let is_heard = || {
            snapshot
                .status(to)
                .is_some_and(|status| !status.cluster().is_gone(from))
        };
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
            Message::Link(LinkMessage::InTransit { .. }) => self.deadlines.on_in_transit(snapshot.at_ns, to),
            Message::Reap(ReapMessage::Ask { op, fence, .. }) => self.fences.on_question(to, from, op, fence),
            Message::Membership(MembershipMessage::Greeting { mine, yours, .. }) if is_heard() => {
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
            Output::Send { to, message } => {
                self.codecs.on_message(origin, message, findings);
                match message {
                    Message::Forward(ForwardMessage::Offer {
                        request,
                        key,
                        time_left,
                        ..
                    }) if !time_left.is_zero() => {
                        self.deadlines
                            .on_begun(snapshot, node, *request, key, *time_left, findings);
                    }
                    Message::Replica(ReplicaMessage::Held { mark, .. }) => {
                        super::requests::durable::check_mark(snapshot, node, mark.commits, findings);
                    }
                    Message::Reap(ReapMessage::Agree { op, keys, .. }) => {
                        self.fences.on_agreement(node, *to, *op, keys);
                    }
                    Message::Membership(MembershipMessage::Greeting { yours, .. }) => {
                        self.old_copies.on_greeting_sent(node, *to, *yours);
                    }
                    _ => {}
                }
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
                    let may_have_forgotten =
                        || self.known.losses.has_lost(node) || self.in_doubt.contains(&node);
                    self.fences
                        .on_merge(snapshot.at_ns, node, key, may_have_forgotten, findings);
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
            Output::Event(Event::Suspected { node: peer }) => {
                self.listing.on_suspicion(snapshot, node, *peer, findings);
            }
            Output::Event(Event::OldCopy { .. } | Event::PartitionRecovered { .. }) => {
                self.old_copies.on_noticed(node);
            }
            _ => {}
        }
    }
}
