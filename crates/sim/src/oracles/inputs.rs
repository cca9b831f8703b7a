//! Derives the facts about the inputs of nodes.

use cartwheel_core::id::NodeId;
use cartwheel_core::message::{ForwardMessage, Message, ReplicaError, ReplicaMessage};
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::{AdminOp, ClientOp, ClientRequest, Input};

use crate::oracles::Oracle;
use crate::oracles::evidence::Evidence;
use crate::oracles::evidence::running_requests::ReplicaReply;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, input: &Input) {
        self.evidence.node_outages.on_input(snapshot, node);
        self.evidence.excuses.on_input(snapshot, node, input);
        let node = node.id();
        self.evidence.on_input(snapshot, node, input);
        self.publish(snapshot, |oracle, scene| oracle.received(scene, node, input));

        match input {
            Input::Client(request) => self.on_client_request(snapshot, node, request),
            Input::Peer {
                message:
                    Message::Forward(
                        ForwardMessage::Request {
                            request,
                            key,
                            value,
                            time_left,
                            ..
                        }
                        | ForwardMessage::Offer {
                            request,
                            key,
                            value,
                            time_left,
                            ..
                        },
                    ),
                ..
            } => {
                let id = snapshot.truth.own_request_of(*request, value);
                self.publish(snapshot, |oracle, scene| {
                    oracle.put_offered(scene, node, id, key, *time_left);
                });
            }
            Input::Admin(request) => {
                self.findings.one_value.on_request(snapshot.at_ns, &request.op);
                if request.op == AdminOp::ForceStart {
                    self.on_forced_start(snapshot, node);
                }
            }
            _ => {}
        }
    }

    fn on_client_request(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: &ClientRequest) {
        self.findings.one_value.on_use(snapshot, node, &request.key);
        let evidence = &mut self.evidence;
        if !evidence.is_of_workload(&request.key) {
            return;
        }

        let id = match &request.op {
            ClientOp::Put { value, .. } => snapshot.truth.own_request(request.request, value),
            _ => request.request,
        };
        evidence.requests.on_request(snapshot, node, id, request);
        if matches!(request.op, ClientOp::Get(options) if options.sloppy) {
            evidence
                .requests
                .note_hints(snapshot, &evidence.excuses, (node, request.call));
        }
        evidence.clocks.on_request(snapshot, node, request);
        self.publish(snapshot, |oracle, scene| {
            oracle.requested(scene, node, id, request);
        });
    }
}

impl Evidence {
    fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, input: &Input) {
        self.local_reads.on_input(input);
        self.recoveries.on_input(node, input);
        self.stale_disks.note_gossip(snapshot, node, input);
        self.cancelled_ring = None;

        match input {
            Input::Peer {
                from,
                message: Message::Replica(message),
            } => self.on_replica_message(node, *from, message),
            Input::Storage(StorageCompletion::Read { ticket, result }) => {
                if let Some(read) = self.local_reads.take(node, *ticket)
                    && let Ok(held) = result
                {
                    let reply =
                        if held.is_empty() && self.recoveries.lacked_during_read(snapshot, node, &read.key) {
                            ReplicaReply::Recovering
                        } else {
                            ReplicaReply::State(held)
                        };
                    self.requests
                        .on_replica_reply(node, node, read.at_ns, &read.key, reply);
                }
            }
            Input::Admin(request) => {
                if let AdminOp::Cancel { .. } = request.op {
                    self.cancelled_ring = snapshot.ring(node).cloned();
                }
                self.excuses.service.on_admin_request();
                self.clocks.on_admin_request(&request.op);
            }
            _ => {}
        }
    }

    fn on_replica_message(&mut self, node: NodeId, from: NodeId, message: &ReplicaMessage) {
        if let Some(op) = message.acknowledges() {
            self.replica_requests.on_acknowledgement(node, op, from);
        }

        let (op, reply) = match message {
            ReplicaMessage::ReadReply { op, result, .. } => match result {
                Ok(held) => (op, ReplicaReply::State(held)),
                Err(ReplicaError::Recovering) => (op, ReplicaReply::Recovering),
                Err(_) => (op, ReplicaReply::Error),
            },
            ReplicaMessage::DigestReply { op, digest } => (op, ReplicaReply::Digest(*digest)),
            _ => return,
        };
        if let Some(read) = self.replica_requests.get(node, *op) {
            self.requests
                .on_replica_reply(node, from, read.at_ns, &read.key, reply);
        }
    }
}
