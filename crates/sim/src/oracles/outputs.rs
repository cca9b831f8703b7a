//! Dispatches node outputs to the oracles.

use std::borrow::Cow;

use cartwheel_check::ViolationKind;
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::listing::ListingMessage;
use cartwheel_core::message::{ForwardMessage, Message, ReplicaError, ReplicaMessage};
use cartwheel_core::ring::Partition;
use cartwheel_core::storage::StorageOp;
use cartwheel_core::{Answer, ClientError, ClientReply, Event, InvalidRequest, Key, Output, Update};

use super::Oracle;
use super::evidence::limits::has_room_for_hint;
use super::findings::found;
use super::repair::at_rest::is_renewal;
use super::requests::durable::{self, Claim};
use super::requests::quorum::needs::QuorumNeeds;
use super::requests::quorum::{self, PendingPut};
use crate::oracles::evidence::facts::KeyFact;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    pub fn on_output(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, output: &Output) {
        self.facts.on_output(snapshot, node, output);
        let node = node.id();
        self.watch_output(snapshot, node, output);
        if !is_renewal(snapshot, node, output) {
            self.rest.on_output(snapshot.at_ns, node, output);
        }
        self.quorums.end_waits(snapshot, node);
        self.saved_state
            .on_output(snapshot, node, output, &mut self.findings);

        match output {
            Output::Reply(reply) => self.on_client_reply(snapshot, node, reply),
            Output::Send { to, message } => match message {
                Message::Replica(message) => self.on_replica_message_sent(snapshot, node, *to, message),
                Message::Forward(message) => self.on_forward_message_sent(snapshot, node, *to, message),
                Message::Listing(ListingMessage::Answer { result: Err(_), .. }) => {
                    self.listing.on_refusal(*to);
                }
                _ => {}
            },
            Output::Storage(request) => match &request.op {
                StorageOp::Apply { key, update } => {
                    self.findings.one_value.on_use(snapshot, node, key);
                    if matches!(update, Update::Coordinate { .. } | Update::Merge { .. }) {
                        self.stale_disks.on_write(node, key);
                    }
                    if let Some(write) = update.write() {
                        let request = snapshot.truth.own_request_of(write.request, &write.value);
                        let attempt = write.context.0.attempt_of(write.request);
                        self.once_per_request
                            .on_submitted(snapshot.at_ns, node, request, attempt);
                    }
                }
                StorageOp::Read { key } => {
                    self.recovery.on_read(snapshot, node, request.ticket, key);
                    if !self.local_reads.is_serving_peer() {
                        self.local_reads
                            .on_submitted(snapshot.at_ns, node, request.ticket, key);
                    }
                }
                _ => {}
            },
            Output::Event(Event::OldDataKept) => self.on_old_data_kept(snapshot, node),
            Output::Event(Event::OldCopy { .. }) if self.stale_disks.contains(node) => {
                self.node_outages
                    .on_old_copy(snapshot.at_ns, NodeIndex::from_id(node));
            }
            Output::Event(Event::HintRefused { home, key }) => {
                self.on_hint_refused(snapshot, node, *home, key);
            }
            Output::Event(Event::PartitionRecovered { partition }) => {
                self.on_partition_recovered(snapshot, node, *partition);
            }
            Output::Event(Event::ListingPartial { call }) => {
                self.listing
                    .on_partial(snapshot.at_ns, node, *call, &mut self.findings);
            }
            Output::Listing(reply) => {
                self.listing
                    .on_reply(snapshot, node, reply, &self.expiry, &mut self.findings);
            }
            Output::StartOver { .. } => {
                self.destroyed.on_start_over(node);
                let has_lost = self.known.losses.has_lost(node);
                self.ring_converge
                    .on_store_quarantined(snapshot, node, has_lost, &mut self.findings);
            }
            Output::AdminReply(reply) => {
                self.operator_acts.on_reply(snapshot, node, reply);
                self.settings.on_reply(snapshot, node, reply, &mut self.findings);
                self.saved_state
                    .on_admin_reply(snapshot, node, reply, &mut self.findings);
            }
            Output::Event(_) | Output::Contact { .. } => {}
        }
    }

    /// Treats the loading of a key before time zero like a client's put at `node`.
    pub fn on_loading(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: RequestId) {
        self.once_per_request.on_client_request(node, request);
        self.overlap.on_put(snapshot, node, request);
    }

    /// Treats a key that was loaded before time zero like a put that all its `homes` have acknowledged.
    pub fn on_loaded(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        request: RequestId,
        key: &Key,
        homes: &[NodeId],
    ) {
        let Some(write) = snapshot.truth.of_request(request) else {
            return;
        };
        self.regular_reads
            .on_put_acknowledged(snapshot, key, write, homes);
        self.overlap
            .on_put_acknowledged(snapshot, homes[0], request, key, write, homes);
        self.handoff.on_write_acknowledged(snapshot, key, write);
    }

    fn on_partition_recovered(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, partition: Partition) {
        self.recovery.on_partition_recovered(node, partition);
        self.check_recovered_partition(snapshot, node, partition);

        let own = snapshot
            .status(node)
            .and_then(|status| status.cluster().members.get(&node));
        if own.is_some_and(|own| own.lost.value) && !self.may_lack_data(node) {
            let facts = found(ViolationKind::NeedlessRecovery, node, snapshot.at_ns);
            self.findings.add(Invariant::RingConverge, facts, || {
                let at = seconds(snapshot.at_ns);
                let number = partition.0;
                format!(
                    "{node} had no vote on partition {number} until {at}, although it has never lost data"
                )
            });
        }
    }

    /// Records a refused hint as an excuse if `node` really had no room for it, and otherwise as a violation.
    pub(super) fn on_hint_refused(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        home: NodeId,
        key: &Key,
    ) {
        self.findings.count(Invariant::HintLive, 1);
        if !has_room_for_hint(snapshot, node, home) {
            self.hints_suffice.on_hint_refused(snapshot.at_ns, home, key);
            return;
        }

        let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
        self.findings.add(Invariant::HintLive, facts, || {
            let at = seconds(snapshot.at_ns);
            format!("{node} refused a hint with {key} for {home} at {at}, although it had room")
        });
    }

    fn on_forward_message_sent(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        to: NodeId,
        message: &ForwardMessage,
    ) {
        match message {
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
            } if self.is_of_workload(key) => {
                let request = snapshot.truth.own_request_of(*request, value);
                self.once_per_request.on_forward(node, to, request);

                let put = PendingPut {
                    at_ns: snapshot.at_ns,
                    request,
                    key: key.clone(),
                    needs: QuorumNeeds::of(needs),
                };
                self.quorums.on_forward(node, *op, put);
            }
            ForwardMessage::Reply {
                op,
                result: Ok(answer),
            } => {
                if let Some(put) = self.quorums.forwarded_put(to, *op) {
                    self.on_put_acknowledged(snapshot, node, put, answer);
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
        self.known
            .replica_requests
            .on_message(snapshot.at_ns, node, message);

        if let ReplicaMessage::Write { key, siblings, .. } = message {
            if let Some(hints) = &mut self.hints {
                hints.on_write_sent(snapshot, node, to, key, siblings);
            }
            self.on_record_sent(snapshot, node, key);
        }

        if let Some(op) = message.acknowledges()
            && let Some(request) = self.known.replica_requests.get(to, op)
            && let Some(state) = &request.state
            && self.is_of_workload(&request.key)
        {
            let claim = Claim {
                node,
                key: &request.key,
                state,
                since_ns: request.at_ns,
            };
            let holds = claim.holds(snapshot, &self.known.losses) || claim.is_reaped(snapshot, &self.known);
            durable::check_acknowledgement(snapshot.at_ns, to, claim, holds, &mut self.findings);
        }

        if let ReplicaMessage::WriteReply {
            op,
            result: Err(error),
        } = message
            && matches!(error, ReplicaError::Overloaded | ReplicaError::Storage(_))
            && let Some(request) = self.known.replica_requests.get(to, *op)
            && let Some(state) = &request.state
        {
            self.quorums.on_write_refused(node, &request.key, state);
        }

        if let ReplicaMessage::WriteReply {
            op,
            result: Err(ReplicaError::Differs),
        } = message
            && let Some(request) = self.known.replica_requests.get(to, *op)
            && let Some(sent) = &request.state
        {
            let held = snapshot.disk(node).read(&request.key);
            let is_home = snapshot.homes(&request.key).contains(&node);
            if !is_home || !sent.has_received(&held.context().0) {
                self.facts.note(snapshot.at_ns, &request.key, KeyFact::Contested);
            }
        }

        if let ReplicaMessage::ReadReply {
            op, result: Ok(held), ..
        } = message
            && held.is_empty()
            && let Some(request) = self.known.replica_requests.get(to, *op)
        {
            self.recovery
                .on_empty_reply(snapshot, node, to, &request.key, &mut self.findings);
        }
    }

    fn on_client_reply(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, reply: &ClientReply) {
        let call = (node, reply.call);
        let answer = reply.result.as_ref().ok();

        let put = self
            .quorums
            .take_put(snapshot, node, reply.call, &mut self.findings);
        if let (Some(put), Some(answer)) = (put, answer) {
            if !self.data_types.is_of_application && answer.by.len() >= put.needs.total {
                quorum::check_n_in_force(snapshot, node, &put.key, answer, &mut self.findings);
            }
            self.log_acknowledgement(&put.key, answer);
            self.on_put_acknowledged(snapshot, node, put, answer);
        }

        // Only an application can request a specific number of homes.
        if let Err(error @ ClientError::Invalid(InvalidRequest::Replicas { .. })) = &reply.result
            && !self.data_types.is_of_application
        {
            let facts = found(ViolationKind::Other, node, snapshot.at_ns);
            self.findings.add(Invariant::QuorumTruth, facts, || {
                let at = seconds(snapshot.at_ns);
                format!("{node} refused a valid request at {at}: {error}")
            });
        }

        let of_voters =
            answer.and_then(|answer| self.quorums.without_abstainers(call, answer, &self.known.losses));
        let reaped = &self.known.reaped_tombstones;
        let findings = &mut self.findings;
        let evidence = (&self.known.losses, &self.facts, &self.expiry);
        self.quorums
            .check_read(snapshot, call, &reply.result, evidence, findings);
        self.regular_reads
            .on_get_response(snapshot, call, of_voters.as_ref().or(answer), reaped, findings);
        self.overlap
            .on_get_response(snapshot, call, of_voters.as_ref().or(answer), reaped, findings);
        self.contexts.on_response(snapshot, call, answer, findings);
        let evidence = (&self.known.losses, self.expiry.latest_wall);
        self.winners.on_reply(snapshot, call, answer, evidence, findings);
        if let Some(answer) = answer {
            self.expiry
                .on_response(snapshot, node, &answer.siblings, findings);
        }
    }

    pub(super) fn on_put_acknowledged(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        put: PendingPut,
        answer: &Answer,
    ) {
        let put = self.quorums.check_put(
            snapshot,
            (&self.known, &self.facts),
            node,
            put,
            answer,
            &mut self.findings,
        );
        let Some(put) = put else { return };
        let Some(write) = snapshot.truth.of_request(put.request) else {
            return;
        };
        let key = &put.key;

        // A copy does not count if a fault destroyed it after its node acknowledged the write.
        let still_holds = |node: &&NodeId| !self.known.losses.is_lost_since(put.at_ns, **node, key);
        let by = &answer.by[..];
        let by: Cow<'_, [NodeId]> = if by.iter().all(|node| still_holds(&node)) {
            by.into()
        } else {
            by.iter().filter(still_holds).copied().collect()
        };

        // A fault is assessed for the writes that are acknowledged by then, which this one was not.
        let was_hit = !answer
            .by
            .iter()
            .chain(snapshot.homes(key))
            .all(|node| still_holds(&node));
        if was_hit {
            self.destroyed.on_copy_lost(key);
        }

        self.regular_reads.on_put_acknowledged(snapshot, key, write, &by);
        self.overlap
            .on_put_acknowledged(snapshot, node, put.request, key, write, &by);
        self.hints_suffice
            .on_put_acknowledged(snapshot, node, put.at_ns, key, write);
        self.handoff.on_write_acknowledged(snapshot, key, write);
    }
}
