//! Dispatches node inputs to the oracles.

use cartwheel_core::id::{NodeId, OpId};
use cartwheel_core::message::{ForwardMessage, Message, ReplicaError, ReplicaMessage};
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::{AdminOp, ClientOp, ClientRequest, Input};

use super::Oracle;
use super::requests::quorum::ReplicaReply;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, input: &Input) {
        self.node_outages.on_input(snapshot, node);
        self.facts.on_input(snapshot, node, input);
        self.local_reads.on_input(input);
        let is_cancel =
            matches!(input, Input::Admin(request) if matches!(request.op, AdminOp::Cancel { .. }));
        self.cancelled_ring = if is_cancel {
            snapshot.ring(node.id()).cloned()
        } else {
            None
        };

        let node = node.id();
        self.watch_input(snapshot, node, input);
        self.recovery.on_input(node, input);
        self.saved_state.on_input(snapshot, node, input);
        let may_lack_data = |node| self.known.losses.has_lost(node) || self.in_doubt.contains(node);
        self.staged_changes
            .on_input(snapshot, node, input, may_lack_data, &mut self.findings);
        self.stale_disks.note_gossip(snapshot, node, input);
        self.check_restored_disk(snapshot, node);

        match input {
            Input::Clock(_) | Input::BackgroundLimits(_) => {
                unreachable!("oracles get only traced inputs")
            }
            Input::Client(request) if !self.is_of_workload(&request.key) => {
                self.findings.one_value.on_use(snapshot, node, &request.key);
            }
            Input::Client(request) => self.on_client_request(snapshot, node, request),
            Input::Peer { from, message } => self.on_peer_message(snapshot, node, *from, message),
            Input::Storage(StorageCompletion::Read { ticket, result }) => {
                if let Some(read) = self.local_reads.take(node, *ticket)
                    && let Ok(held) = result
                {
                    let reply =
                        if held.is_empty() && self.recovery.lacked_during_read(snapshot, node, &read.key) {
                            ReplicaReply::Recovering
                        } else {
                            ReplicaReply::State(held)
                        };
                    self.quorums
                        .on_replica_reply(node, node, read.at_ns, &read.key, reply);
                }
            }
            Input::Storage(StorageCompletion::Found { result: Err(_), .. }) => self.listing.on_refusal(node),
            Input::Listing(request) => {
                self.listing
                    .on_request(snapshot, node, request, &self.recovery, &mut self.findings);
            }
            Input::Admin(request) => {
                if request.op == AdminOp::ForceStart {
                    self.on_forced_start(snapshot, node);
                }
                self.operator_acts.on_request(snapshot, node, request);
                self.settings.on_request(snapshot, node, request);
                self.facts.service.on_admin_request();
                self.expiry.on_admin_request(&request.op);
                self.listing.on_admin_request(snapshot, node, &request.op);
                self.findings.one_value.on_request(snapshot.at_ns, &request.op);
            }
            Input::Storage(_) | Input::Timeout => {}
        }
    }

    fn on_peer_message(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        from: NodeId,
        message: &Message,
    ) {
        match message {
            Message::Replica(message) => self.on_replica_message(snapshot.at_ns, node, from, message),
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
            ) => {
                let request = snapshot.truth.own_request_of(*request, value);
                self.overlap.on_put(snapshot, node, request);
                self.quorums
                    .put_homes
                    .on_request(snapshot, (node, request), key, *time_left);
            }
            _ => {}
        }
    }

    fn on_client_request(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: &ClientRequest) {
        let ClientRequest { call, key, op, .. } = request;
        let id = match op {
            ClientOp::Put { value, .. } => snapshot.truth.own_request(request.request, value),
            _ => request.request,
        };
        self.quorums.on_request(snapshot, node, id, request);
        self.winners.on_request(snapshot, node, id, request);
        self.findings.one_value.on_use(snapshot, node, key);
        self.expiry.on_request(snapshot, node, request);

        // This check gets slower with each write, and application runs never forget writes.
        if !self.data_types.is_of_application {
            self.contexts.on_request(node, *call, key);
        }

        if let ClientOp::Get(options) = op {
            self.regular_reads.on_get(snapshot.at_ns, node, *call, key);
            self.overlap.on_get(snapshot, node, *call, key);
            if options.sloppy {
                self.quorums.note_hints(snapshot, &self.facts, (node, *call));
            }
        } else {
            self.once_per_request.on_client_request(node, id);
            self.overlap.on_put(snapshot, node, id);
        }
    }

    pub(super) fn on_in_transit(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, ops: &[OpId]) {
        for op in ops {
            let of_replica = self
                .known
                .replica_requests
                .get(node, *op)
                .map(|request| &request.key);
            if let Some(key) =
                of_replica.or_else(|| self.facts.forwards.key_of(NodeIndex::from_id(node), *op))
            {
                self.deadlines.on_in_transit(snapshot, node, key);
            }
        }
    }

    fn on_replica_message(&mut self, at_ns: u64, node: NodeId, from: NodeId, message: &ReplicaMessage) {
        if let Some(op) = message.acknowledges() {
            self.known.replica_requests.on_acknowledgement(node, op, from);
        }

        if let ReplicaMessage::WriteReply {
            op,
            result: Err(error),
        } = message
            && !matches!(error, ReplicaError::Fenced(_))
            && let Some(write) = self.known.replica_requests.get(node, *op)
        {
            self.quorums.put_homes.on_rejection(at_ns, node, from, &write.key);
        }

        let (op, reply) = match message {
            ReplicaMessage::ReadReply {
                op, result: Ok(held), ..
            } => (op, ReplicaReply::State(held)),
            ReplicaMessage::ReadReply {
                op,
                result: Err(ReplicaError::Recovering),
                ..
            } => (op, ReplicaReply::Recovering),
            ReplicaMessage::ReadReply {
                op, result: Err(_), ..
            } => (op, ReplicaReply::Error),
            ReplicaMessage::DigestReply { op, digest } => (op, ReplicaReply::Digest(*digest)),
            _ => return,
        };
        let Some(read) = self.known.replica_requests.get(node, *op) else {
            return;
        };

        self.quorums
            .on_replica_reply(node, from, read.at_ns, &read.key, reply);
    }
}
