//! The checks at the end of a run, and tracking of the writes that faults destroyed permanently.

use std::collections::BTreeSet;

use cartwheel_check::{
    Copies, Exemption, Explanations, History, LostWrite, Operation, Outcome, Skip, SupersededVersion,
    Verdict, Violation, ViolationKind, WriteId, check_history, false_siblings, refused_but_done, resurrected,
};
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::NodeId;
use cartwheel_core::internal::{Input, Message};
use cartwheel_core::message::ReplicaMessage;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::Actor;
use cartwheel_core::{ClientOp, Key};

use super::membership::placement::PlacementOracle;
use super::{Oracle, may_return};
use crate::report::{NO_LOST_ACK, Violations};
use crate::scenario::promise::Promise;
use crate::util::node_index::NodeIndex;
use crate::workload::{Clients, WriteSet};
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    /// Records the acknowledged writes of which the latest faults left no readable copy.
    pub(super) fn assess_losses(&mut self, snapshot: &ClusterSnapshot<'_>) {
        for (node, _) in NodeIndex::all(snapshot.processes.len())
            .zip(snapshot.processes)
            .filter(|(_, process)| !process.exists && process.starts > 0)
        {
            if self.known.losses.on_node_destroyed(snapshot.at_ns, node.id()) {
                self.overlap
                    .on_data_lost(node.id(), |key| snapshot.homes(key).contains(&node.id()));
            }
        }
        let existing = NodeIndex::all(snapshot.processes.len())
            .zip(snapshot.processes)
            .filter(|(_, process)| process.exists);
        let lost_ns = existing.map(|(node, process)| {
            self.known
                .losses
                .disk_lost_ns(node.id())
                .filter(|_| process.node.is_none())
        });
        // All nodes are down, and got stale or empty disks at the same moment.
        if let [Some(_)] = Vec::from_iter(BTreeSet::from_iter(lost_ns))[..] {
            self.known.reaped_tombstones.on_rollback();
            self.restored_writes.clear();
        }
        let losses: BTreeSet<Option<Key>> = self.new_losses.drain(..).collect();
        let is_hit = |key: &Key| losses.contains(&None) || losses.contains(&Some(key.clone()));
        self.data_types.on_copies_lost(snapshot, is_hit);
        for (key, log) in self.change_logs.iter_mut().filter(|(key, _)| is_hit(key)) {
            let copies = Vec::from_iter(snapshot.readable_copies(key));
            log.on_copies_lost(|dot| {
                copies
                    .iter()
                    .any(|held| crate::workload::changes::has_seen(held, dot))
            });
        }
        self.ledger
            .on_copies_lost(snapshot, &self.outdated_disks, is_hit, &mut self.findings);
        for (key, example, acked) in self.handoff.acked().filter(|(key, ..)| is_hit(key)) {
            let mut kept = WriteSet::default();
            for held in snapshot.readable_copies(key) {
                kept.join(&self.known.reaped_tombstones.shown_by(snapshot.truth, key, held));
            }
            let missing = acked
                .without(&kept)
                .filter_map(|place| snapshot.truth.write_at(example, place));
            // The fault is not to blame for a write that a node had already dropped, unless it destroyed the
            // winner in a single-value bucket.
            let has_one_value = self.findings.one_value.period(key).is_some();
            let is_gone = |(winner, _)| has_one_value && !snapshot.truth.is_among(winner, &kept);
            self.destroyed
                .extend(missing.filter(|write| self.version_drops.replacement(*write).is_none_or(is_gone)));
        }
    }

    /// Called when `node` continues with a stale disk. What was reaped in the meantime may reappear from it,
    /// but nothing else.
    pub(super) fn on_old_data_kept(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        if self.is_disk_needed(snapshot, node) {
            self.excuse_reaped_writes(snapshot, node, |_, _| true);
            if self.outdated_disks.contains(&node) {
                self.ledger.on_old_data_kept(snapshot, node, &mut self.findings);
            }
        }
    }

    /// Returns whether `node` has reason to think that it holds the last copy of a write. A member that crashed
    /// before its first save cannot tell that from a loss, so it counts until it has fetched its partitions.
    pub(super) fn is_disk_needed(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId) -> bool {
        let is_recovering = |other: &NodeId| {
            *other != node
                && snapshot.status(node).is_some_and(|status| {
                    status
                        .cluster()
                        .members
                        .get(other)
                        .is_some_and(|member| member.lost.value)
                })
        };
        self.settled_n.1 == 1
            || self.known.losses.may_have_last_copy(node)
            || self.in_doubt.iter().any(is_recovering)
    }

    /// Called when all nodes are restored from backups. If `node`'s backup was taken from a stale disk, the
    /// backups are from different moments, and no node can know what was reaped in between.
    pub fn on_backup_restored(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeIndex) {
        self.in_doubt.insert(node.id());
        self.excuse_reaped_writes(snapshot, node.id(), |_, _| true);
    }

    /// Records when `node` is first left with versions that it has not created: by an import, or by a fallback
    /// if N is 1.
    pub(super) fn note_import(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, input: &Input) {
        let is_import = match input {
            Input::Client(request) => matches!(request.op, ClientOp::Merge { .. }),
            Input::Peer {
                message: Message::Replica(ReplicaMessage::Write { .. }),
                ..
            } => snapshot
                .status(node)
                .is_some_and(|status| status.cluster().homes_per_key() == 1),
            _ => false,
        };
        if is_import {
            let is_outdated = self.outdated_disks.contains(&node);
            self.first_imports
                .entry((node, is_outdated))
                .or_insert(snapshot.process(node).starts);
        }
    }

    /// Called when `node` detects that its disk is stale. It still hands on its own writes from the boots
    /// recorded on the disk, although some may predate the snapshot, and all writes to buckets with one home or
    /// with imports.
    pub(super) fn on_old_copy(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        if self.outdated_disks.contains(&node) {
            self.node_outages
                .on_old_copy(snapshot.at_ns, NodeIndex::from_id(node));
        }
        // Only an operator's `n_val` counts. A stale node may believe that N is still 1.
        let is_single = |key: &Key, _| {
            snapshot.statuses().map(|status| status.cluster()).any(|cluster| {
                let own = cluster.props_of(&Bucket::of(key)).n_val;
                own.or_else(|| cluster.props_of_type(key.bucket_type())?.n_val) == Some(1)
            })
        };
        self.excuse_reaped_writes(snapshot, node, is_single);
        let saved = snapshot.disk(node).cluster.as_ref();
        let lone_boots = saved.and_then(|cluster| cluster.metadata.get(&b"cluster-lone-boots"[..]));
        // After a restart, a node knows only the buckets of its imports.
        let starts = snapshot.processes[NodeIndex::from_id(node).position()].starts;
        let has_imported = |was_outdated| {
            self.first_imports
                .get(&(node, was_outdated))
                .is_some_and(|at| *at < starts)
        };
        if self.outdated_disks.contains(&node)
            && (has_imported(true) || (lone_boots.is_some() && has_imported(false)))
        {
            self.excuse_reaped_writes(snapshot, node, |_, _| true);
            self.ledger.on_old_data_kept(snapshot, node, &mut self.findings);
        }
        if let Some(first) = lone_boots {
            self.excuse_reaped_writes(snapshot, node, |_, actor| {
                actor.node == node && actor.boot >= first.count
            });
        }
    }

    fn excuse_reaped_writes(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        is_kept: impl Fn(&Key, Actor) -> bool,
    ) {
        let disk = snapshot.disk(node);
        let reaped = &self.known.reaped_tombstones;
        for key in disk.keys().filter(|_| self.outdated_disks.contains(&node)) {
            let kept = disk
                .read(key)
                .versions()
                .iter()
                .filter(|version| is_kept(key, version.dot.actor));
            let writes = kept.filter_map(|version| snapshot.truth.of_version(version));
            // In a single-value bucket, a tombstone also covers writes that its client had not seen.
            let keeps_one = self.findings.one_value.period(key).is_some();
            self.siblings.revived.extend(writes.filter(|write| {
                reaped.is_optional(snapshot.truth, key, *write)
                    || (keeps_one && reaped.has_reaped_after(key, *write))
            }));
        }
    }

    pub fn destroyed_writes(&self, clients: &Clients) -> BTreeSet<WriteId> {
        let changes = self
            .data_types
            .destroyed
            .iter()
            .filter_map(|request| clients.log.change_of(*request));
        self.destroyed.iter().copied().chain(changes).collect()
    }

    /// Called when all nodes are up, no request is in flight, and no hint is left.
    pub fn on_drained(&mut self, snapshot: &ClusterSnapshot<'_>, ring: &Ring) {
        self.hints_suffice
            .on_drained(snapshot, ring, &self.known, &mut self.findings);
    }

    /// Checks that the nodes have been idle for `rest_ns`.
    pub fn on_rest_over(&mut self, at_ns: u64, rest_ns: u64) {
        self.findings.count(Promise::AtRest, 1);
        if at_ns < self.rest.last_work_ns + rest_ns {
            self.rest.on_timeout(at_ns, &mut self.findings);
        }
    }

    /// Returns `history` with corrected outcomes. A delete of unknown outcome that no node executed becomes
    /// `Refused`, since the checker would otherwise assume that it was applied and its tombstone reaped.
    /// Writes that an operator has `undone` become `Unknown`.
    pub fn with_known_outcomes(&self, history: &History, undone: &BTreeSet<WriteId>) -> History {
        let mut known = History::default();
        for write in history.writes() {
            let outcome = match write.outcome {
                Outcome::Unknown if write.deletes && self.requests.get(&write.id).is_none() => {
                    Outcome::Refused
                }
                Outcome::Acked if undone.contains(&write.id) => Outcome::Unknown,
                outcome => outcome,
            };
            known.record(Operation {
                outcome,
                ..write.clone()
            });
        }
        known
    }

    /// Checks the clients' history, using the oracles' explanations for what it finds.
    pub fn check_history(&self, history: &History, copies: &Copies) -> Verdict {
        let destroyed = |lost| {
            self.destroyed
                .contains(&lost)
                .then(|| "is gone: faults destroyed all its copies".into())
        };
        let cause = |lost| self.version_drops.explain(lost).or_else(|| destroyed(lost));
        let may_return = may_return(&self.requests, &self.once_per_request, &self.siblings);
        // The tombstone of an expired value may be reaped, like that of a delete.
        let with_expired = (!self.expiry.expired.is_empty()).then(|| {
            let mut all = History::default();
            for write in history.writes() {
                all.record(Operation {
                    deletes: write.deletes || self.expiry.expired.contains(&write.id),
                    ..write.clone()
                });
            }
            all
        });
        let history = with_expired.as_ref().unwrap_or(history);
        let explanations = Explanations {
            cause: &cause,
            may_return: &may_return,
        };
        let mut verdict = check_history(history, copies, &explanations);
        if !verdict.resurrected.is_empty() {
            verdict.resurrected = check_history(&self.lasting(history), copies, &explanations).resurrected;
        }
        verdict
    }

    /// Returns `history` without the acknowledgements of destroyed writes. Such a write is reported as lost,
    /// and no node can know what it had replaced.
    fn lasting(&self, history: &History) -> History {
        self.with_known_outcomes(history, &self.destroyed)
    }

    /// Checks the final state of the run, and adds the violations in `verdict` to the findings.
    pub fn finish(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        ring: &Ring,
        history: &History,
        copies: &Copies,
        verdict: &Verdict,
    ) {
        self.ring_converge.finish(snapshot, &mut self.findings);
        self.operator_acts
            .finish(snapshot, &self.known.losses, &mut self.findings);
        PlacementOracle::finish(snapshot, ring, &mut self.findings);
        self.findings.count(Promise::RingConverge, 1);
        self.findings.count(Promise::Placement, 1);
        self.data_types.finish(snapshot, ring, &mut self.findings);
        self.ledger.finish(
            snapshot,
            self.data_types.settings.names_remembered,
            &mut self.findings,
        );
        for node in NodeIndex::all(snapshot.processes.len()) {
            self.check_trees(snapshot, node, "at the end");
        }
        *self.findings.skipped.entry(Skip::DataLost).or_default() += self.known.losses.excused.take();
        self.count_cases(history);
        self.add_verdict(history, copies, verdict);
    }

    /// Adds the violations in `verdict`. It has only messages for these invariants, so the details are looked
    /// up again, in the same order.
    fn add_verdict(&mut self, history: &History, copies: &Copies, verdict: &Verdict) {
        let of_write = |kind, write| {
            let mut facts = Violation::of(kind).write(write);
            facts.key = history.write(write).map(|write| write.key.clone());
            facts
        };
        let may_return = may_return(&self.requests, &self.once_per_request, &self.siblings);
        let superseded: [(_, _, fn(&_, &_) -> _, _); 2] = [
            (
                Promise::NoResurrect,
                ViolationKind::Returned,
                resurrected,
                &verdict.resurrected,
            ),
            (
                Promise::SiblingBound,
                ViolationKind::KeptBeside,
                false_siblings,
                &verdict.false_siblings,
            ),
        ];
        for (promise, kind, find, sentences) in superseded.into_iter().filter(|check| !check.3.is_empty()) {
            let cases = find(&self.lasting(history), copies)
                .into_iter()
                .filter(|case| !may_return(case.old));
            for (SupersededVersion { old, successor }, sentence) in cases.zip(sentences) {
                self.findings
                    .add(promise, of_write(kind, old).successor(successor), || {
                        sentence.clone()
                    });
            }
        }
        for (write, sentence) in refused_but_done(history, copies)
            .into_iter()
            .zip(&verdict.refused_but_done)
        {
            self.findings.add(
                Promise::RefusedNotDone,
                of_write(ViolationKind::Other, write.id),
                || sentence.clone(),
            );
        }
    }

    /// Records the details of the writes that a check at `at_ns` found to be lost.
    pub fn note_lost(&mut self, at_ns: u64, lost: &[LostWrite], key_of: impl Fn(WriteId) -> Option<Key>) {
        for LostWrite { write, why, .. } in lost.iter().take(Violations::EXAMPLES_MAX - self.lost.len()) {
            let has_one_value =
                key_of(write.id).is_some_and(|key| self.findings.one_value.period(&key).is_some());
            let exemption = if self.destroyed.contains(&write.id) {
                Some(Exemption::LastCopyDestroyed)
            } else {
                has_one_value.then_some(Exemption::OneValueBucket)
            };
            let facts = Violation::of(ViolationKind::Lost)
                .key(&write.key)
                .write(write.id)
                .at_ns(at_ns);
            self.lost
                .push(facts.exemption(exemption).found_by(NO_LOST_ACK, why.clone()));
        }
    }

    /// Counts the writes in `history` as cases of the invariants that were checked for them.
    pub fn count_cases(&mut self, history: &History) {
        let replacing = history.acked().filter(|write| !write.seen.is_empty()).count();
        let refused = history
            .writes()
            .filter(|write| write.outcome == Outcome::Refused)
            .count();
        self.findings.count(Promise::NoResurrect, replacing);
        self.findings.count(Promise::SiblingBound, replacing);
        self.findings.count(Promise::RefusedNotDone, refused);
    }
}
