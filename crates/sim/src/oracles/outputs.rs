//! Derives the facts about the outputs of nodes.

use std::borrow::Cow;

use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::message::{ForwardMessage, Message, ReplicaError, ReplicaMessage};
use cartwheel_core::storage::{StorageOp, StorageRequest};
use cartwheel_core::{Answer, ClientReply, Event, Key, Output, Update};

use crate::oracles::Oracle;
use crate::oracles::evidence::Evidence;
use crate::oracles::evidence::excuses::KeyFact;
use crate::oracles::evidence::replica_requests::ReplicaRequest;
use crate::oracles::evidence::running_requests::PendingPut;
use crate::oracles::facts::{Acknowledgement, Reply};
use crate::oracles::requests::quorum::needs::QuorumNeeds;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    /// Called when a node that compares clocks has handled an input, before its outputs are executed.
    pub fn on_step(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, outputs: &[Output]) {
        if let Some(time) = self.evidence.clocks.on_step(snapshot, node, outputs) {
            self.publish(snapshot, |oracle, scene| {
                oracle.stepped(scene, node.id(), outputs, time);
            });
        }
    }

    pub fn on_output(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, output: &Output) {
        self.evidence.excuses.on_output(snapshot, node, output);
        let node = node.id();
        self.evidence.on_output(snapshot, node, output);
        self.publish(snapshot, |oracle, scene| oracle.emitted(scene, node, output));

        match output {
            Output::Reply(reply) => self.on_client_reply(snapshot, node, reply),
            Output::Send {
                to,
                message:
                    Message::Forward(ForwardMessage::Reply {
                        op,
                        result: Ok(answer),
                    }),
            } => {
                if let Some(put) = self.evidence.requests.forwarded_put(*to, *op) {
                    self.on_put_acknowledged(snapshot, node, put, answer);
                }
            }
            Output::Send {
                message: Message::Replica(ReplicaMessage::Write { key, .. }),
                ..
            } => self.on_record_sent(snapshot, node, key),
            Output::Storage(request) if let StorageOp::Apply { key, .. } = &request.op => {
                self.findings.one_value.on_use(snapshot, node, key);
            }
            Output::Event(Event::OldDataKept) => self.on_old_data_kept(snapshot, node),
            _ => {}
        }
    }

    /// Treats the loading of a key before time zero like a client's put at `node`.
    pub fn on_loading(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: RequestId) {
        self.publish(snapshot, |oracle, scene| oracle.preloading(scene, node, request));
    }

    /// Treats a key that was loaded before time zero like a put that all its `homes` have acknowledged.
    pub fn on_loaded(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        request: RequestId,
        key: &Key,
        homes: &[NodeId],
    ) {
        if let Some(write) = snapshot.truth.of_request(request) {
            self.acknowledge(
                snapshot,
                homes[0],
                &Acknowledgement {
                    request,
                    key,
                    write,
                    by: homes,
                },
            );
        }
    }

    fn on_client_reply(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        ClientReply { call, result }: &ClientReply,
    ) {
        let put = self
            .evidence
            .requests
            .take_put(snapshot, node, *call, &mut self.findings);
        if let (Some(put), Ok(answer)) = (&put, result) {
            self.on_put_acknowledged(snapshot, node, put.clone(), answer);
        }

        let get = self.evidence.requests.take_get(snapshot, node, *call);
        let reply = Reply {
            call: *call,
            result,
            put: put.as_ref(),
            get: get.as_ref(),
        };
        self.publish(snapshot, |oracle, scene| oracle.replied(scene, node, &reply));
    }

    pub(super) fn on_put_acknowledged(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        mut put: PendingPut,
        answer: &Answer,
    ) {
        if !self.evidence.requests.note_response(&mut put, answer) {
            return;
        }
        self.publish(snapshot, |oracle, scene| {
            oracle.put_answered(scene, node, &put, answer);
        });

        let PendingPut {
            at_ns,
            request,
            ref key,
            ..
        } = put;
        let Some(write) = snapshot.truth.of_request(request) else {
            return;
        };
        let is_hit = |node: &NodeId| self.evidence.losses.is_lost_since(at_ns, *node, key);
        let mut by = Cow::Borrowed(&answer.by[..]);
        if by.iter().chain(snapshot.homes(key)).any(is_hit) {
            by.to_mut().retain(|node| !is_hit(node));
            // A fault is assessed for the writes that are acknowledged by then, which this one was not.
            self.evidence.destroyed.on_copy_lost(key);
        }
        self.acknowledge(
            snapshot,
            node,
            &Acknowledgement {
                request,
                key,
                write,
                by: &by,
            },
        );
    }

    fn acknowledge(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        acknowledged: &Acknowledgement<'_>,
    ) {
        self.evidence
            .acked
            .insert(snapshot.truth, acknowledged.key, acknowledged.write);
        self.publish(snapshot, |oracle, scene| {
            oracle.write_acknowledged(scene, node, acknowledged);
        });
    }
}

impl Evidence {
    fn on_output(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, output: &Output) {
        let at_ns = snapshot.at_ns;
        self.requests.end_waits(snapshot, node);

        match output {
            Output::Send {
                to,
                message: Message::Replica(message),
            } => self.on_replica_message_sent(snapshot, node, *to, message),
            Output::Send {
                message:
                    Message::Forward(
                        ForwardMessage::Request {
                            op,
                            request,
                            key,
                            value,
                            needs,
                            ..
                        }
                        | ForwardMessage::Offer {
                            op,
                            request,
                            key,
                            value,
                            needs,
                            ..
                        },
                    ),
                ..
            } if self.is_of_workload(key) => {
                let request = snapshot.truth.own_request_of(*request, value);
                let put = PendingPut {
                    at_ns,
                    request,
                    key: key.clone(),
                    needs: QuorumNeeds::of(needs),
                };
                self.requests.on_forward(node, *op, put);
            }
            Output::Storage(request) => self.on_storage_request(snapshot, node, request),
            Output::Event(Event::OldCopy { .. }) if self.stale_disks.contains(node) => {
                self.node_outages.on_old_copy(at_ns, NodeIndex::from_id(node));
            }
            Output::Event(Event::PartitionRecovered { partition }) => {
                self.recoveries.on_partition_recovered(node, *partition);
            }
            // A node's own departure is judged by what happened before it.
            Output::Event(Event::MemberChanged { node: member, status })
                if *status >= MemberStatus::Leaving && (*member, *status) != (node, MemberStatus::Left) =>
            {
                self.losses.on_leaving(at_ns, *member);
            }
            Output::StartOver { .. } => self.destroyed.on_start_over(node),
            _ => {}
        }
    }

    fn on_storage_request(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: &StorageRequest) {
        match &request.op {
            StorageOp::Apply {
                key,
                update: Update::Coordinate { .. } | Update::Merge { .. },
            } => self.stale_disks.on_write(node, key),
            StorageOp::Apply {
                key,
                update: Update::Drop { .. },
            } => {
                if snapshot
                    .ring(node)
                    .is_some_and(|ring| ring.is_home(node, key.token(), snapshot.n))
                {
                    self.handoffs.remove(&(node, key.clone()));
                } else {
                    self.handoffs
                        .insert((node, key.clone()), snapshot.homes_by_ring(key));
                }
            }
            StorageOp::Read { key } => {
                self.recoveries.on_read(snapshot, node, request.ticket, key);
                if !self.local_reads.is_serving_peer() {
                    self.local_reads
                        .on_submitted(snapshot.at_ns, node, request.ticket, key);
                }
            }
            _ => {}
        }
    }

    fn on_replica_message_sent(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        to: NodeId,
        message: &ReplicaMessage,
    ) {
        self.replica_requests.on_message(snapshot.at_ns, node, message);

        let ReplicaMessage::WriteReply {
            op,
            result: Err(error),
        } = message
        else {
            return;
        };
        let Some(ReplicaRequest {
            key,
            state: Some(sent),
            ..
        }) = self.replica_requests.get(to, *op)
        else {
            return;
        };
        match error {
            ReplicaError::Overloaded | ReplicaError::Storage(_) => {
                self.requests.on_write_refused(node, key, sent);
            }
            ReplicaError::Differs => {
                let held = snapshot.disk(node).read(key);
                if !snapshot.homes(key).contains(&node) || !sent.has_received(&held.context().0) {
                    self.excuses.note(snapshot.at_ns, key, KeyFact::Contested);
                }
            }
            _ => {}
        }
    }
}
