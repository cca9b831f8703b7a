//! Oracles check the cluster's invariants while a simulation runs. They can see inside the nodes and their
//! disks.
//!
//! The simulator reports every node input and output, every disk update, and every fault to the [`Oracle`].
//! Each invariant is checked in its own file. The oracles also help `cartwheel-check` explain what it finds.
//!
//! This file dispatches starts, faults and ring changes. [`inputs`], [`outputs`] and [`updates`] dispatch the
//! other events, [`inspection`] runs the periodic checks, and [`ending`] the final ones.

mod application;
pub(crate) mod codecs;
mod data_loss;
mod ending;
pub(crate) mod evidence;
#[cfg(test)]
mod exemption_tests;
mod findings;
mod forgetting;
mod inputs;
mod inspection;
pub(crate) mod membership;
mod old_data;
mod outputs;
mod repair;
mod requests;
#[cfg(test)]
pub(crate) mod test_history;
mod totals;
mod updates;
pub(crate) mod versions;
mod watch;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{ViolationKind, WriteId};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::StoreMark;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::Siblings;

use self::codecs::CodecOracle;
use self::evidence::NodeKnowledge;
use self::evidence::destroyed_writes::DestroyedWrites;
use self::evidence::facts::Facts;
use self::evidence::local_reads::LocalReads;
use self::evidence::node_outages::NodeOutages;
use self::evidence::request_samples::RequestSamples;
use self::evidence::settled_ring::SettledRing;
use self::evidence::stale_disks::{NodesInDoubt, StaleDisks};
use self::evidence::version_drops::VersionDrops;
use self::findings::found;
use self::inspection::InspectionSchedule;
use self::membership::cancels;
use self::membership::inventory::InventoryOracle;
use self::membership::old_copies::OldCopyOracle;
use self::membership::operator_acts::OperatorActOracle;
use self::membership::placement::PlacementOracle;
use self::membership::ring_converge::RingConvergeOracle;
use self::membership::ring_steps::RingStepOracle;
use self::membership::settings::SettingsOracle;
use self::membership::staged_changes::StagedChangeOracle;
use self::repair::at_rest::RestOracle;
use self::repair::handoff::HandoffOracle;
use self::repair::hints::{DeliveryLimit, HintOracle};
use self::repair::hints_suffice::HintsSufficeOracle;
use self::repair::retention::RetentionOracle;
use self::repair::trees;
use self::requests::deadlines::DeadlineOracle;
use self::requests::fences::FenceOracle;
use self::requests::listing::ListingOracle;
use self::requests::overlap::OverlapOracle;
use self::requests::quorum::QuorumOracle;
use self::requests::recovery::RecoveryOracle;
use self::requests::regular_reads::RegularOracle;
use self::requests::saved_state::SavedStateOracle;
use self::requests::timeouts::TimeoutOracle;
use self::requests::winners::WinnerOracle;
use self::versions::applied_writes::AppliedWrites;
use self::versions::change_log::ChangeLog;
use self::versions::contexts::ContextOracle;
use self::versions::data_types::DataTypeOracle;
use self::versions::dots::DotOracle;
use self::versions::expiry::ExpiryOracle;
use self::versions::growth::GrowthOracle;
use self::versions::ledger::LedgerOracle;
use self::versions::no_undo::UndoOracle;
use self::versions::once_per_request::OncePerRequestOracle;
use self::versions::reaped_tombstones::ReapedTombstones;
use self::versions::siblings::SiblingOracle;
use crate::run::standstill;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::{join, seconds};
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::disk::Loss;

pub(crate) use self::findings::Findings;
pub(crate) use self::requests::progress::{Attempts, ProgressOracle};
pub(crate) use self::requests::quorum::needs::requested_needs;
pub use self::versions::dots::NodeStart;

/// Dispatches the events of a run to the oracles, and collects the violations they find.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    pub findings: Findings,
    pub totals: totals::Totals,
    /// The node's ring before the current input, if that is an operator's cancel.
    pub cancelled_ring: Option<Ring>,
    inspections: InspectionSchedule,
    codecs: CodecOracle,

    // Evidence
    destroyed: DestroyedWrites,
    /// The writes that a fault left on no disk, after gets had ceased to need them.
    pub reaped_before_loss: BTreeSet<WriteId>,
    pub facts: Facts,
    pub in_doubt: NodesInDoubt,
    known: NodeKnowledge,
    local_reads: LocalReads,
    pub node_outages: NodeOutages,
    pub request_samples: RequestSamples,
    settled_ring: SettledRing,
    stale_disks: StaleDisks,
    pub version_drops: VersionDrops,

    // Versions
    applied: AppliedWrites,
    /// Kept only for an application's data types and the ledger's shared keys.
    change_logs: BTreeMap<Key, ChangeLog>,
    contexts: ContextOracle,
    pub data_types: DataTypeOracle,
    dots: DotOracle,
    pub expiry: ExpiryOracle,
    growth: GrowthOracle,
    pub ledger: LedgerOracle,
    pub once_per_request: OncePerRequestOracle,
    pub siblings: SiblingOracle,
    pub undo: UndoOracle,

    // Requests
    deadlines: DeadlineOracle,
    fences: FenceOracle,
    listing: ListingOracle,
    overlap: OverlapOracle,
    pub progress: ProgressOracle,
    quorums: QuorumOracle,
    winners: WinnerOracle,
    recovery: RecoveryOracle,
    regular_reads: RegularOracle,
    saved_state: SavedStateOracle,
    timeouts: TimeoutOracle,

    // Repair
    handoff: HandoffOracle,
    hints: Option<HintOracle>,
    hints_suffice: HintsSufficeOracle,
    pub rest: RestOracle,
    retention: RetentionOracle,

    // Membership
    inventory: InventoryOracle,
    old_copies: OldCopyOracle,
    pub operator_acts: OperatorActOracle,
    placement: PlacementOracle,
    ring_converge: RingConvergeOracle,
    ring_steps: RingStepOracle,
    settings: SettingsOracle,
    staged_changes: StagedChangeOracle,
}

impl Oracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        Self {
            findings: Findings::new(scenario.policy()).without(scenario.oracles_off()),
            node_outages: NodeOutages::new(scenario),
            facts: Facts::new(scenario),
            dots: DotOracle::new(scenario),
            growth: GrowthOracle::new(scenario),
            once_per_request: OncePerRequestOracle::new(scenario),
            retention: RetentionOracle::new(scenario),
            settled_ring: SettledRing::new(scenario.cluster.n),
            hints: (!scenario.standstill).then(|| HintOracle::new(DeliveryLimit::of(scenario))),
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
        self.known.losses.has_lost(node) || self.in_doubt.contains(node)
    }

    /// Returns whether the clients' ground truth covers `key`.
    fn is_of_workload(&self, key: &Key) -> bool {
        !self.ledger.owns(key) && !standstill::is_probed(key)
    }

    pub fn reaped_tombstones(&self) -> &ReapedTombstones {
        &self.known.reaped_tombstones
    }

    pub fn on_start(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, start: NodeStart) {
        // A start produces outputs, which must not be attributed to the previous input.
        self.cancelled_ring = None;
        self.fences.on_input();

        let mark = StoreMark {
            store: start.store,
            boot: start.boot,
            commits: snapshot.disk(node.id()).log.written(),
        };
        self.old_copies.on_start(node.id(), mark);
        self.stale_disks.on_start(node.id());
        self.dots.on_start(node, start);
        self.once_per_request.on_start(node);
        self.ring_converge.on_start(start.store);
        self.recovery.on_start(snapshot, node.id(), &mut self.findings);
        if self.may_lack_data(node.id()) {
            self.inventory.on_start_after_loss(snapshot);
        }
    }

    /// Called once `node`'s disk is already in its post-crash state.
    pub fn on_crash(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let id = node.id();
        self.node_outages.on_stop(snapshot.at_ns, node);
        self.facts.on_stop(snapshot.at_ns, node);
        self.old_copies.on_stop(id);

        self.timeouts.on_crash(id);
        self.quorums.on_crash(id);
        self.regular_reads.on_crash(id);
        self.overlap.on_crash(id);
        self.handoff.on_crash(id);
        self.known.replica_requests.on_crash(id);
        self.contexts.on_crash(id);
        self.listing.on_crash(id);
        self.listing.on_disk_changed(snapshot, id);
        self.local_reads.on_crash(id);
        self.staged_changes.on_crash(id);

        self.check_trees(snapshot, node, "after it stopped");
    }

    pub fn on_disk_lost(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let id = node.id();
        self.known.losses.on_disk_lost(snapshot.at_ns, id);
        self.destroyed.on_disk_lost(id);
        self.stale_disks.on_disk_lost(id);
        self.settings.on_state_lost(snapshot, &mut self.findings);

        self.growth.on_disk_lost(node);
        self.regular_reads.on_copy_lost(id, None);
        self.overlap.on_disk_lost(id);
        self.overlap
            .on_data_lost(id, |key| snapshot.homes(key).contains(&id));
        self.recovery.on_disk_lost(snapshot, id);
        self.listing.on_disk_lost(snapshot, id);
        self.listing.on_disk_changed(snapshot, id);

        self.check_trees(snapshot, node, "after the disk was wiped");
    }

    pub fn on_disk_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.on_disk_lost(snapshot, node);

        self.overlap.on_disk_restored(node.id());
        self.recovery.on_disk_restored(node.id());
        self.inventory.on_disk_restored(snapshot, node.id());
        self.stale_disks.on_disk_restored(snapshot, node.id());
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
        self.findings.add(Invariant::DurableAck, facts, || {
            if loss.synced.is_empty() {
                return format!(
                    "the store of {node} reported at {at} that it had lost synced data, although no fault had \
                     damaged its disk, and no synced update was missing"
                );
            }
            let keys = join(&loss.synced, ", ");
            format!(
                "{node} had reported updates of {keys} as synced, but they were missing at {at}, although no fault \
                 had damaged its disk"
            )
        });
    }

    pub fn on_journal_replayed(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        replay: &Result<(), String>,
    ) {
        self.findings.count(Invariant::JournalTruth, 1);
        if let Err(problem) = replay {
            let facts = found(ViolationKind::Other, node.id(), snapshot.at_ns);
            self.findings.add(Invariant::JournalTruth, facts, || {
                format!("at {}, the journal of {node} {problem}", seconds(snapshot.at_ns))
            });
        }
    }

    /// Called with each state of a record that `node`'s disk loses.
    pub fn on_state_destroyed(&mut self, at_ns: u64, node: NodeIndex, key: &Key, state: &Siblings) {
        self.known.losses.on_state_destroyed(at_ns, node.id(), key, state);
    }

    pub fn on_cluster_state_lost(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.known.losses.on_cluster_state_lost(snapshot.at_ns, node.id());
        self.settings.on_state_lost(snapshot, &mut self.findings);
    }

    /// Called when a fault removes a synced record, or its latest state, from `node`'s disk.
    pub fn on_key_lost(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, key: &Key) {
        let id = node.id();
        self.known.losses.on_key_lost(snapshot.at_ns, id, key);
        self.destroyed.on_copy_lost(key);
        self.stale_disks.on_key_lost(id);

        self.growth.on_record_lost(node, key);
        self.regular_reads.on_copy_lost(id, Some(key));
        self.overlap
            .on_data_lost(id, |other| other == key && snapshot.homes(key).contains(&id));
        self.listing.on_disk_changed(snapshot, id);

        self.check_trees(snapshot, node, "after a key was wiped");
    }

    /// Called when a node is permanently removed from the cluster, together with its disk.
    pub fn on_node_destroyed(&mut self, snapshot: &ClusterSnapshot<'_>) {
        self.settings.on_state_lost(snapshot, &mut self.findings);
        self.destroyed.on_node_destroyed();
    }

    pub fn on_ring_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        let node = node.id();
        if let Some((before, after)) = self.cancelled_ring.as_ref().zip(snapshot.ring(node)) {
            cancels::check(snapshot.at_ns, node, before, after, &mut self.findings);
        }
        if let Some(status) = snapshot.status(node) {
            self.settled_ring.on_ring_changed(status.cluster());
        }

        let findings = &mut self.findings;
        self.overlap.on_ring_changed(snapshot, node, findings);
        self.placement.on_ring_changed(snapshot, node, findings);
        self.ring_steps
            .on_ring_changed(snapshot, &self.known.losses, &self.ledger, node, findings);
        self.recovery.on_ring_changed(snapshot, node);
        self.listing.on_refusal(node);
        self.ring_converge.check_node(snapshot, node, findings);
    }

    pub fn on_members_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.ring_converge
            .check_node(snapshot, node.id(), &mut self.findings);
    }

    pub fn on_stop_allowed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.recovery
            .on_stop_allowed(snapshot, node.id(), &mut self.findings);
    }

    /// Returns whether a majority read can be stale, because a stale disk or a network partition produced a
    /// second ring.
    pub fn has_rival_rings(&self) -> bool {
        self.overlap.is_contested()
    }

    fn check_trees(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex, what: &str) {
        let disk = snapshot.disk(node.id());
        trees::check(snapshot.at_ns, node, what, disk, &mut self.findings);
    }
}
