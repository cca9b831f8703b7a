//! Oracles check the cluster's invariants while a simulation runs. They can see inside the nodes and their
//! disks.
//!
//! The simulator reports every node input and output, every disk update, and every fault to the [`Oracle`].
//! Each invariant is checked in its own file. The oracles also help `cartwheel-check` explain what it finds.

mod application;
pub(crate) mod codecs;
mod ending;
pub(crate) mod evidence;
#[cfg(test)]
mod exemption_tests;
mod findings;
mod forgetting;
mod membership;
mod repair;
mod requests;
#[cfg(test)]
mod test_history;
mod updates;
pub(crate) mod versions;
mod watch;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Violation, ViolationKind, WriteId};
use cartwheel_core::flaw::Flaw;
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::internal::{DotsMessage, Event, Input, Message, Output, StorageCompletion, StorageOp};
use cartwheel_core::listing::ListingMessage;
use cartwheel_core::membership::StoreMark;
use cartwheel_core::message::{ForwardMessage, ReplicaMessage};
use cartwheel_core::ring::{Partition, RingVersion};
use cartwheel_core::storage::Ticket;
use cartwheel_core::{
    AdminOp, AdminRequest, Answer, ClientError, ClientOp, ClientReply, InvalidRequest, Key,
};

use self::codecs::CodecOracle;
use self::evidence::facts::{Facts, KeyFact};
use self::evidence::node_outages::NodeOutages;
use self::evidence::request_samples::RequestSamples;
use self::evidence::version_drops::VersionDrops;
pub(crate) use self::findings::Findings;
use self::findings::found;
use self::membership::cancels::CancelOracle;
use self::membership::old_copies::OldCopyOracle;
use self::membership::operator_acts::OperatorActOracle;
use self::membership::placement::PlacementOracle;
use self::membership::ring_converge::RingConvergeOracle;
use self::membership::ring_steps::RingStepOracle;
use self::repair::at_rest::RestOracle;
use self::repair::handoff::HandoffOracle;
use self::repair::hints::{DeliveryLimit, HintOracle};
use self::repair::hints_suffice::HintsSufficeOracle;
use self::repair::retention::RetentionOracle;
use self::repair::trees;
use self::requests::deadlines::DeadlineOracle;
use self::requests::durable::{self, Claim};
use self::requests::fences::FenceOracle;
use self::requests::listing::ListingOracle;
use self::requests::overlap::OverlapOracle;
pub(crate) use self::requests::quorum::requested_needs;
use self::requests::quorum::{self, NodeKnowledge, PendingPut, QuorumNeeds, QuorumOracle};
use self::requests::recovery::RecoveryOracle;
use self::requests::regular_reads::RegularOracle;
use self::requests::saved_state::SavedStateOracle;
use self::versions::change_log::ChangeLog;
use self::versions::contexts::ContextOracle;
use self::versions::data_types::DataTypeOracle;
use self::versions::dots::DotOracle;
pub use self::versions::dots::NodeStart;
use self::versions::expiry::ExpiryOracle;
use self::versions::growth::GrowthOracle;
use self::versions::ledger::LedgerOracle;
use self::versions::no_undo::UndoOracle;
use self::versions::once_per_request::OncePerRequestOracle;
use self::versions::reaped_tombstones::ReapedTombstones;
use self::versions::siblings::SiblingOracle;
use crate::scenario::file::Scenario;
use crate::scenario::promise::Promise;
use crate::util::lookup::Lookup;
use crate::util::node_index::NodeIndex;
use crate::util::words::{join, seconds};
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::disk::Loss;

const INSPECTION_INTERVAL_NS: u64 = 250_000_000;

/// Dispatches the events of a run to the oracles, and collects the violations they find.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    pub findings: Findings,
    /// Details of the first lost writes.
    pub lost: Vec<Violation>,
    pub request_samples: RequestSamples,
    pub node_outages: NodeOutages,
    pub facts: Facts,
    dots: DotOracle,
    growth: GrowthOracle,
    pub once_per_request: OncePerRequestOracle,
    pub version_drops: VersionDrops,
    known: NodeKnowledge,
    quorums: QuorumOracle,
    regular_reads: RegularOracle,
    overlap: OverlapOracle,
    pub operator_acts: OperatorActOracle,
    placement: PlacementOracle,
    ring_converge: RingConvergeOracle,
    ring_steps: RingStepOracle,
    saved_state: SavedStateOracle,
    handoff: HandoffOracle,
    retention: RetentionOracle,
    hints: HintOracle,
    pub data_types: DataTypeOracle,
    /// Kept only for an application's data types.
    change_logs: BTreeMap<Key, ChangeLog>,
    pub siblings: SiblingOracle,
    pub undo: UndoOracle,
    pub expiry: ExpiryOracle,
    pub ledger: LedgerOracle,
    listing: ListingOracle,
    contexts: ContextOracle,
    hints_suffice: HintsSufficeOracle,
    recovery: RecoveryOracle,
    old_copies: OldCopyOracle,
    cancels: CancelOracle,
    fences: FenceOracle,
    deadlines: DeadlineOracle,
    codecs: CodecOracle,
    /// Whether the current input is an operator's cancel.
    pub is_cancelling: bool,
    /// The disks that a fault restored from a snapshot, or on which it destroyed synced updates.
    outdated_disks: BTreeSet<NodeId>,
    /// The start in which each node was first sent an import, by whether its disk was outdated.
    first_imports: BTreeMap<(NodeId, bool), u32>,
    /// The writes that each restored disk held when it was restored.
    restored_writes: BTreeMap<NodeIndex, BTreeSet<WriteId>>,
    /// The nodes that were restored, or restarted without a saved cluster state, and so cannot know what they
    /// are missing.
    pub in_doubt: BTreeSet<NodeId>,
    pub rest: RestOracle,
    /// The keys whose copies a fault has just destroyed. `None` means all keys.
    new_losses: Vec<Option<Key>>,
    /// The plain writes whose last copy a fault destroyed.
    destroyed: BTreeSet<WriteId>,
    /// The nodes that are about to quarantine their store. That is their own decision, not a fault.
    starting_over: BTreeSet<NodeId>,
    /// The request that carried out each write.
    requests: Lookup<WriteId, RequestId>,
    /// The reads that a node made from its own disk for its clients, with their time and key.
    local_reads: Lookup<(NodeId, Ticket), (u64, Key)>,
    /// Whether the current input is a peer's request, in which case reads are not for the node's own clients.
    is_serving_peer: bool,
    /// The latest ring that all members have moved to, with its N.
    settled_n: (RingVersion, u8),
    last_inspection_ns: u64,
    inspections: usize,
}

impl Oracle {
    pub fn new(scenario: &Scenario) -> Self {
        let cluster = &scenario.cluster;
        let policy = cluster.policy();
        let ignores_owners = matches!(
            scenario.flaw,
            Some(Flaw::AmnesiaReusesActor | Flaw::ActorFromClock)
        );
        Self {
            findings: Findings::new(policy),
            node_outages: NodeOutages::new(scenario),
            facts: Facts::new(scenario),
            dots: DotOracle::new(ignores_owners),
            growth: GrowthOracle::new(scenario),
            once_per_request: OncePerRequestOracle::new(scenario),
            retention: RetentionOracle::new(scenario),
            settled_n: (RingVersion::default(), cluster.n),
            hints: HintOracle::new(DeliveryLimit::of(scenario)),
            data_types: DataTypeOracle::new(scenario),
            undo: UndoOracle::new(scenario),
            expiry: ExpiryOracle::new(scenario),
            ledger: LedgerOracle::new(scenario),
            listing: ListingOracle::new(scenario),
            hints_suffice: HintsSufficeOracle::new(scenario),
            ..Self::default()
        }
    }

    /// Returns whether a fault has ever given `node` a reason to doubt its disk.
    pub fn may_lack_data(&self, node: NodeId) -> bool {
        self.known.losses.has_lost(node) || self.in_doubt.contains(&node)
    }

    pub fn reaped_tombstones(&self) -> &ReapedTombstones {
        &self.known.reaped_tombstones
    }

    pub fn on_start(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, start: NodeStart) {
        let commits = snapshot.disk(node.id()).log.written();
        self.old_copies.on_start(
            node.id(),
            StoreMark {
                store: start.store,
                boot: start.boot,
                commits,
            },
        );
        self.is_cancelling = false;
        self.fences.on_input();
        self.dots.on_start(node, start);
        self.once_per_request.on_start(node);
        self.ring_converge.on_start(start.store);
        self.recovery.on_start(snapshot, node.id(), &mut self.findings);
    }

    /// Called once `node`'s disk is already in its post-crash state.
    pub fn on_crash(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let id = node.id();
        self.node_outages.on_stop(snapshot.at_ns, node);
        self.facts.on_stop(snapshot.at_ns, node);
        self.old_copies.on_stop(id);
        self.quorums.on_crash(id);
        self.regular_reads.on_crash(id);
        self.overlap.on_crash(id);
        self.handoff.hinted.retain(|(holder, ..), _| *holder != id);
        self.known.replica_requests.on_crash(id);
        self.contexts.on_crash(id);
        self.listing.on_crash(id);
        self.listing.on_disk_changed(snapshot, id);
        self.local_reads.retain(|(reader, _), _| *reader != id);
        self.check_trees(snapshot, node, "after it stopped");
    }

    pub fn on_disk_lost(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.known.losses.on_disk_lost(snapshot.at_ns, node.id());
        self.growth.on_disk_lost(node);
        self.regular_reads.on_copy_lost(node.id(), None);
        self.overlap
            .on_data_lost(node.id(), |key| snapshot.homes(key).contains(&node.id()));
        if !self.starting_over.remove(&node.id()) {
            self.new_losses.push(None);
        }
        self.recovery.on_disk_lost(snapshot, node.id());
        self.outdated_disks.remove(&node.id());
        self.restored_writes.remove(&node);
        self.listing.on_disk_lost(snapshot, node.id());
        self.listing.on_disk_changed(snapshot, node.id());
        self.check_trees(snapshot, node, "after the disk was wiped");
    }

    pub fn on_disk_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.on_disk_lost(snapshot, node);
        self.overlap
            .on_disk_restored(snapshot.disk(node.id()).cluster.as_ref().map(|saved| &saved.ring));
        self.recovery.on_disk_restored(node.id());
        let held = snapshot
            .disk(node.id())
            .states()
            .flat_map(|(_, state)| snapshot.truth.of_siblings(state));
        self.restored_writes.insert(node, held.collect());
        self.outdated_disks.insert(node.id());
    }

    /// Called when `node`'s store detects that it is missing data, and continues with a new store ID.
    pub fn on_store_renewed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.known.losses.on_disk_damaged(node.id());
        self.recovery.on_store_renewed(snapshot, node.id());
    }

    /// Called when `node`'s disk has lost synced data, or reports a loss, although no fault damaged it.
    pub fn on_unexplained_loss(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, loss: &Loss) {
        let at = seconds(snapshot.at_ns);
        let node = node.id();
        let facts = found(ViolationKind::Other, node, snapshot.at_ns);
        self.findings.add(Promise::DurableAck, facts, || {
            let keys = join(&loss.synced, " ");
            format!("the undamaged disk of {node} was missing synced data at {at}: [{keys}]")
        });
    }

    pub fn on_journal_replayed(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        replay: &Result<(), String>,
    ) {
        self.findings.count(Promise::JournalTruth, 1);
        if let Err(problem) = replay {
            let facts = found(ViolationKind::Other, node.id(), snapshot.at_ns);
            self.findings.add(Promise::JournalTruth, facts, || {
                format!("at {}, the journal of {node} {problem}", seconds(snapshot.at_ns))
            });
        }
    }

    /// Called when a fault removes a synced record, or its latest state, from `node`'s disk.
    pub fn on_key_lost(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, key: &Key) {
        self.outdated_disks.insert(node.id());
        self.growth.on_record_lost(node, key);
        self.known.losses.on_key_lost(snapshot.at_ns, node.id(), key);
        self.regular_reads.on_copy_lost(node.id(), Some(key));
        self.overlap.on_data_lost(node.id(), |of| {
            of == key && snapshot.homes(key).contains(&node.id())
        });
        self.new_losses.push(Some(key.clone()));
        self.listing.on_disk_changed(snapshot, node.id());
        self.check_trees(snapshot, node, "after a key was wiped");
    }

    /// Called when a node is permanently removed from the cluster, together with its disk.
    pub fn on_node_destroyed(&mut self) {
        self.new_losses.push(None);
    }

    pub fn on_ring_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        if let Some(ring) = snapshot.ring(node.id()).filter(|_| self.is_cancelling) {
            self.cancels.on_cancel(ring.version());
        }
        if let Some(cluster) = snapshot.status(node.id()).map(|status| status.cluster())
            && cluster.ring.phase().is_none()
        {
            self.settled_n = self
                .settled_n
                .max((cluster.ring.version(), cluster.homes_per_get()));
        }
        if !self.overlap.is_contested() {
            self.cancels
                .on_ring_changed(snapshot, node.id(), &mut self.findings);
        }
        self.overlap
            .on_ring_changed(snapshot, node.id(), &mut self.findings);
        self.placement
            .on_ring_changed(snapshot, node.id(), &mut self.findings);
        self.ring_steps.on_ring_changed(
            snapshot,
            &self.known.losses,
            &self.ledger,
            node.id(),
            &mut self.findings,
        );
        self.recovery.on_ring_changed(snapshot, node.id());
        self.listing.on_refusal(node.id());
        self.ring_converge
            .check_node(snapshot, node.id(), &mut self.findings);
    }

    pub fn on_members_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.ring_converge
            .check_node(snapshot, node.id(), &mut self.findings);
    }

    pub fn on_stop_allowed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.recovery
            .on_stop_allowed(snapshot, node.id(), &mut self.findings);
    }

    fn check_trees(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, what: &str) {
        let disk = snapshot.disk(node.id());
        trees::check(snapshot.at_ns, node, what, disk, &mut self.findings);
    }

    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, input: &Input) {
        self.node_outages.on_input(snapshot, node);
        self.facts.on_input(snapshot, node, input);
        let node = node.id();
        self.is_serving_peer = false;
        self.is_cancelling = matches!(
            input,
            Input::Admin(AdminRequest {
                op: AdminOp::Cancel { .. },
                ..
            })
        );
        self.watch_input(snapshot, node, input);
        self.note_import(snapshot, node, input);
        match input {
            Input::GetForWrite(_) | Input::Clock(_) => unreachable!("oracles get the traced form of inputs"),
            Input::Client(request) if self.ledger.owns(&request.key) => {
                self.findings.one_value.on_use(snapshot, node, &request.key);
            }
            Input::Client(request) => {
                let id = match &request.op {
                    ClientOp::Put { value, .. } => snapshot.truth.own_request(request.request, value),
                    _ => request.request,
                };
                self.quorums.on_request(snapshot, node, id, request);
                self.findings.one_value.on_use(snapshot, node, &request.key);
                self.expiry.on_request(snapshot, node, request);
                // This check gets slower with each write, and application runs never forget writes.
                if !self.data_types.is_of_application {
                    self.contexts.on_request(node, request.call, &request.key);
                }
                if let ClientOp::Get(_) = &request.op {
                    self.regular_reads
                        .on_get(snapshot.at_ns, node, request.call, &request.key);
                    self.overlap.on_get(snapshot, node, request.call, &request.key);
                } else {
                    self.once_per_request.on_client_request(node, id);
                    self.overlap.on_put(snapshot, node, id);
                }
            }
            Input::Peer {
                from,
                message: Message::Replica(message),
            } => {
                self.is_serving_peer = matches!(
                    message,
                    ReplicaMessage::Read { .. } | ReplicaMessage::ReadDigest { .. }
                );
                self.on_replica_message(snapshot.at_ns, node, *from, message);
            }
            // After a cluster state change, a node may resume its own clients' requests.
            Input::Peer {
                message: Message::Membership(_),
                ..
            } => {}
            Input::Peer { message, .. } => {
                // The coordinator of a forwarded data type update may start with a get of its own.
                self.is_serving_peer = !matches!(
                    message,
                    Message::Forward(_) | Message::Dots(DotsMessage::Reply { .. })
                );
                if let Message::Forward(
                    ForwardMessage::Request { request, value, .. }
                    | ForwardMessage::Offer { request, value, .. },
                ) = message
                {
                    self.overlap
                        .on_put(snapshot, node, snapshot.truth.own_request_of(*request, value));
                }
            }
            Input::Storage(StorageCompletion::Read { ticket, result }) => {
                if let Some((at_ns, key)) = self.local_reads.remove(&(node, *ticket))
                    && let Ok(held) = result
                {
                    self.quorums.on_replica_state(node, node, at_ns, &key, Ok(held));
                }
            }
            Input::Storage(StorageCompletion::Found { result: Err(_), .. }) => self.listing.on_refusal(node),
            Input::Coverage(request) => {
                self.listing
                    .on_request(snapshot, node, request, &self.recovery, &mut self.findings);
            }
            Input::Admin(request) => {
                self.operator_acts.on_request(snapshot, node, request);
                self.facts.service.log.loads = None;
                self.expiry.on_admin_request(&request.op);
                self.findings.one_value.on_request(snapshot.at_ns, &request.op);
            }
            Input::Storage(_) | Input::Timeout => {}
        }
    }

    fn on_replica_message(&mut self, at_ns: u64, node: NodeId, from: NodeId, message: &ReplicaMessage) {
        if let Some(op) = message.acknowledges() {
            self.known.replica_requests.on_acknowledgement(node, op, from);
        }
        let (op, held) = match message {
            ReplicaMessage::ReadReply { op, result: Ok(held) } => (op, Ok(held)),
            ReplicaMessage::DigestReply { op, digest } => (op, Err(*digest)),
            _ => return,
        };
        if let Some(read) = self.known.replica_requests.get(node, *op) {
            if held.is_err() {
                self.facts
                    .note(at_ns, &read.key, KeyFact::Digest(NodeIndex::from_id(node)));
            }
            self.quorums
                .on_replica_state(node, from, read.at_ns, &read.key, held);
        }
    }

    pub fn on_output(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, output: &Output) {
        self.facts.on_output(snapshot, node, output);
        let node = node.id();
        self.watch_output(snapshot, node, output);
        self.rest.on_output(snapshot.at_ns, node, output);
        self.quorums.end_waits(snapshot, node);
        self.saved_state
            .on_output(snapshot, node, output, &mut self.findings);
        match output {
            Output::Reply(reply) => self.on_client_reply(snapshot, node, reply),
            Output::Send {
                to,
                message: Message::Replica(message),
            } => {
                self.on_replica_message_sent(snapshot, node, *to, message);
            }
            Output::Send {
                to,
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
            } if !self.ledger.owns(key) => {
                let total = usize::from(needs.total);
                let homes = usize::from(needs.homes);
                let needs = QuorumNeeds {
                    n: needs.n,
                    total,
                    homes,
                    sloppy: needs.sloppy,
                };
                let request = snapshot.truth.own_request_of(*request, value);
                self.once_per_request.on_forward(node, *to, request);
                let put = PendingPut {
                    at_ns: snapshot.at_ns,
                    request,
                    key: key.clone(),
                    needs,
                };
                self.quorums.on_forward(node, *op, put);
            }
            Output::Send {
                to,
                message:
                    Message::Forward(ForwardMessage::Reply {
                        op,
                        result: Ok(answer),
                    }),
            } => {
                if let Some(put) = self.quorums.forwarded_put(*to, *op) {
                    self.on_put_acknowledged(snapshot, node, put, answer);
                }
            }
            Output::Storage(request) => {
                if let StorageOp::Apply { key, .. } = &request.op {
                    self.findings.one_value.on_use(snapshot, node, key);
                }
                if let StorageOp::Read { key } = &request.op
                    && !self.is_serving_peer
                {
                    self.ledger.on_read(node, key);
                    self.local_reads
                        .insert((node, request.ticket), (snapshot.at_ns, key.clone()));
                }
            }
            Output::Event(Event::OldDataKept) => self.on_old_data_kept(snapshot, node),
            Output::Event(Event::OldCopy { .. }) => self.on_old_copy(snapshot, node),
            Output::Event(Event::HintRefused { home, key }) => {
                self.on_hint_refused(snapshot, node, *home, key);
            }
            Output::Event(Event::PartitionRecovered { partition }) => {
                self.on_partition_recovered(snapshot, node, *partition);
            }
            Output::Send {
                to,
                message: Message::Coverage(ListingMessage::Answer { result: Err(_), .. }),
            } => {
                self.listing.on_refusal(*to);
            }
            Output::Coverage(reply) => {
                self.listing
                    .on_reply(snapshot, node, reply, &self.expiry, &mut self.findings);
            }
            Output::StartOver { .. } => {
                self.starting_over.insert(node);
                let has_lost = self.known.losses.has_lost(node);
                self.ring_converge
                    .on_store_quarantined(snapshot, node, has_lost, &mut self.findings);
            }
            Output::AdminReply(reply) => self.operator_acts.on_reply(snapshot, node, reply),
            Output::Send { .. } | Output::Event(_) | Output::Contact { .. } => {}
        }
    }

    fn on_partition_recovered(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, partition: Partition) {
        self.recovery.on_partition_recovered(node, partition);
        self.check_recovered_partition(snapshot, node, partition);
        let own = snapshot
            .status(node)
            .and_then(|status| status.cluster().members.get(&node));
        if own.is_some_and(|own| own.lost.value) && !self.may_lack_data(node) {
            let facts = found(ViolationKind::NeedlessRecovery, node, snapshot.at_ns);
            self.findings.add(Promise::RingConverge, facts, || {
                let at = seconds(snapshot.at_ns);
                let number = partition.0;
                format!(
                    "{node} had no vote on partition {number} until {at}, although it has never lost data"
                )
            });
        }
    }

    fn on_hint_refused(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, home: NodeId, key: &Key) {
        let node = NodeIndex::from_id(node);
        if self
            .facts
            .hint_room
            .is_full(&snapshot.processes[node.position()].config, home)
        {
            self.facts.note(snapshot.at_ns, key, KeyFact::NoRoom(node));
            self.hints_suffice.on_hint_refused(snapshot.at_ns, home, key);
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
        if let Some(op) = message.acknowledges()
            && let Some(request) = self.known.replica_requests.get(to, op)
            && let Some(state) = &request.state
            && !self.ledger.owns(&request.key)
        {
            let key = &request.key;
            let since_ns = request.at_ns;
            let known = &self.known;
            let claim = Claim {
                node,
                key,
                state,
                since_ns,
            };
            let holds = claim.holds(snapshot, &known.losses)
                || (known.losses.is_dropped_since(since_ns, node, key)
                    && known.reaped_tombstones.are_optional(snapshot.truth, key, state));
            durable::check_acknowledgement(snapshot.at_ns, to, claim, holds, &mut self.findings);
        }
        if let ReplicaMessage::ReadReply { op, result: Ok(held) } = message
            && held.is_empty()
            && let Some(request) = self.known.replica_requests.get(to, *op)
        {
            self.recovery
                .on_empty_reply(snapshot, node, to, &request.key, &mut self.findings);
        }
    }

    /// Returns whether a majority read can be stale, because a stale disk or a network partition produced a
    /// second ring.
    pub fn has_rival_rings(&self) -> bool {
        self.overlap.is_contested()
    }

    fn on_client_reply(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, reply: &ClientReply) {
        let call = (node, reply.call);
        let answer = reply.result.as_ref().ok();
        if let (Some(put), Some(answer)) = (
            self.quorums
                .take_put(snapshot, node, reply.call, &mut self.findings),
            answer,
        ) {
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
            self.findings.add(Promise::QuorumTruth, facts, || {
                format!(
                    "{node} refused a valid request at {}: {error}",
                    seconds(snapshot.at_ns)
                )
            });
        }
        let reaped = &self.known.reaped_tombstones;
        let findings = &mut self.findings;
        self.quorums
            .on_get_response(snapshot, call, answer, &self.known.losses, findings);
        self.regular_reads
            .on_get_response(snapshot, call, answer, reaped, findings);
        self.overlap
            .on_get_response(snapshot, call, answer, reaped, findings);
        self.contexts.on_response(snapshot, call, answer, findings);
        answer.into_iter().for_each(|answer| {
            self.expiry
                .on_response(snapshot, node, &answer.siblings, findings)
        });
    }

    fn on_put_acknowledged(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        put: PendingPut,
        answer: &Answer,
    ) {
        let put = self
            .quorums
            .check_put(snapshot, &self.known, node, put, answer, &mut self.findings);
        let Some(PendingPut {
            at_ns: since_ns,
            request,
            key,
            ..
        }) = &put
        else {
            return;
        };
        let by = &answer.by[..];
        let Some(write) = snapshot.truth.of_request(*request) else {
            return;
        };
        // A copy does not count if a fault destroyed it after its node acknowledged the write.
        let still_holds = |node: &&NodeId| !self.known.losses.is_lost_since(*since_ns, **node, key);
        let by: Cow<'_, [NodeId]> = if by.iter().all(|node| still_holds(&node)) {
            by.into()
        } else {
            by.iter().filter(still_holds).copied().collect()
        };
        self.regular_reads.on_put_acknowledged(snapshot, key, write, &by);
        self.overlap
            .on_put_acknowledged(snapshot, (node, *request), key, write, &by);
        self.hints_suffice
            .on_put_acknowledged(snapshot, node, *since_ns, key, write);
        self.handoff.on_write_acknowledged(snapshot, key, write);
    }

    /// If an inspection is due, checks the hints on all disks and the Merkle trees on the next disk in turn.
    /// Returns whether one was due.
    pub fn inspect(&mut self, snapshot: &ClusterSnapshot<'_>) -> bool {
        if !self.new_losses.is_empty() {
            self.assess_losses(snapshot);
        }
        if snapshot.at_ns < self.last_inspection_ns + INSPECTION_INTERVAL_NS {
            return false;
        }
        self.last_inspection_ns = snapshot.at_ns;
        self.inspections += 1;
        self.findings.one_value.inspect(snapshot);
        self.facts.inspect(snapshot);
        for node in NodeIndex::all(snapshot.processes.len()) {
            if !self.may_lack_data(node.id()) {
                self.node_outages
                    .check_serving(snapshot, node, &mut self.findings);
            }
        }
        let is_recovering = |node| {
            snapshot
                .status(node)
                .is_some_and(|status| status.recovering() > 0)
        };
        let serves = |node| snapshot.status(node).is_some_and(|status| status.serves());
        self.old_copies.inspect(is_recovering, serves, &mut self.findings);
        self.deadlines.forget_old(snapshot.at_ns);
        self.overlap.inspect(snapshot);
        self.hints.inspect(snapshot, &mut self.findings);
        self.hints_suffice.finish_old_puts(snapshot);
        self.ring_converge.record_departures(snapshot);
        let node = NodeIndex::from_position(self.inspections % snapshot.processes.len());
        self.check_trees(snapshot, node, "during a periodic check");
        self.ring_converge
            .check_node(snapshot, node.id(), &mut self.findings);
        true
    }
}

/// A superseded write may reappear if it was retried and applied twice, if its dot was pruned, or if a node
/// had to keep a stale copy of it.
fn may_return<'a>(
    requests: &'a Lookup<WriteId, RequestId>,
    once_per_request: &'a OncePerRequestOracle,
    siblings: &'a SiblingOracle,
) -> impl Fn(WriteId) -> bool + 'a {
    move |write| {
        requests
            .get(&write)
            .is_some_and(|request| once_per_request.is_excused(*request))
            || siblings.may_return(write)
    }
}
