//! The checks at the end of a run.

use std::collections::BTreeSet;

use cartwheel_check::{
    Copies, Exemption, Explanations, History, LostWrite, Operation, Outcome, Skip, SupersededVersion,
    Verdict, Violation, ViolationKind, WriteId, check_history, false_siblings, refused_but_done, resurrected,
};
use cartwheel_core::Key;
use cartwheel_core::ring::Ring;

use super::Oracle;
use super::membership::placement::PlacementOracle;
use crate::report::{NO_LOST_ACK, Violations};
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

impl Oracle {
    /// Called when all nodes are up, no request is in flight, and no hint is left.
    pub fn on_drained(&mut self, snapshot: &ClusterSnapshot<'_>, ring: &Ring) {
        self.hints_suffice
            .on_drained(snapshot, ring, &self.known, &mut self.findings);
    }

    /// Checks that the nodes have been idle for `rest_ns`.
    pub fn on_rest_over(&mut self, at_ns: u64, rest_ns: u64) {
        self.findings.count(Invariant::AtRest, 1);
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
                Outcome::Unknown if write.deletes && !self.applied.contains(write.id) => Outcome::Refused,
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
        let with_expired = self.with_expired_as_deletes(history);
        let history = with_expired.as_ref().unwrap_or(history);
        let may_return = self.applied.may_return(&self.once_per_request, &self.siblings);
        let explanations = Explanations {
            cause: &|lost| self.explain_loss(lost),
            may_return: &may_return,
        };

        let mut verdict = check_history(history, copies, &explanations);
        if !verdict.resurrected.is_empty() {
            let surviving = self.without_destroyed(history);
            verdict.resurrected = check_history(&surviving, copies, &explanations).resurrected;
        }
        verdict
    }

    /// Explains how `lost` was lost, as the end of a sentence about the write.
    fn explain_loss(&self, lost: WriteId) -> Option<String> {
        if let Some(cause) = self.version_drops.explain(lost) {
            return Some(cause);
        }
        let is_destroyed = self.destroyed.writes().contains(&lost);
        is_destroyed.then(|| "is gone: faults destroyed all its copies".into())
    }

    /// Returns `history` with the expired writes marked as deletes, because their tombstones may be reaped
    /// too. Returns `None` if nothing has expired.
    fn with_expired_as_deletes(&self, history: &History) -> Option<History> {
        if self.expiry.expired.is_empty() {
            return None;
        }

        let mut marked = History::default();
        for write in history.writes() {
            marked.record(Operation {
                deletes: write.deletes || self.expiry.expired.contains(&write.id),
                ..write.clone()
            });
        }
        Some(marked)
    }

    /// Returns `history` without the acknowledgements of destroyed writes. Such a write is reported as lost,
    /// and no node can know what it had replaced.
    fn without_destroyed(&self, history: &History) -> History {
        self.with_known_outcomes(history, self.destroyed.writes())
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
        self.settings.finish(snapshot, &mut self.findings);
        self.operator_acts
            .finish(snapshot, &self.known.losses, &mut self.findings);
        let is_hit = |node| self.known.losses.has_lost(node) || self.in_doubt.contains(node);
        self.inventory.finish(snapshot, is_hit, &mut self.findings);
        PlacementOracle::finish(snapshot, ring, &mut self.findings);
        self.findings.count(Invariant::RingConverge, 1);
        self.findings.count(Invariant::Placement, 1);

        self.data_types.finish(snapshot, ring, &mut self.findings);
        let request_ids_max = self.data_types.settings.names_remembered;
        self.ledger.finish(snapshot, request_ids_max, &mut self.findings);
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
        if !verdict.resurrected.is_empty() {
            let cases = resurrected(&self.without_destroyed(history), copies);
            let kind = ViolationKind::Returned;
            self.add_superseded(history, Invariant::NoResurrect, kind, cases, &verdict.resurrected);
        }

        if !verdict.false_siblings.is_empty() {
            let cases = false_siblings(&self.without_destroyed(history), copies);
            let kind = ViolationKind::KeptBeside;
            self.add_superseded(
                history,
                Invariant::SiblingBound,
                kind,
                cases,
                &verdict.false_siblings,
            );
        }

        let refused = refused_but_done(history, copies);
        for (write, sentence) in refused.into_iter().zip(&verdict.refused_but_done) {
            let facts = violation_of_write(history, ViolationKind::Other, write.id);
            self.findings
                .add(Invariant::RefusedNotDone, facts, || sentence.clone());
        }
    }

    /// Adds a violation for each of `cases` that is not excused. `sentences` describe only those.
    fn add_superseded(
        &mut self,
        history: &History,
        invariant: Invariant,
        kind: ViolationKind,
        cases: impl IntoIterator<Item = SupersededVersion>,
        sentences: &[String],
    ) {
        let may_return = self.applied.may_return(&self.once_per_request, &self.siblings);
        let unexcused = cases.into_iter().filter(|case| !may_return(case.old));
        for (case, sentence) in unexcused.zip(sentences) {
            let facts = violation_of_write(history, kind, case.old).successor(case.successor);
            self.findings.add(invariant, facts, || sentence.clone());
        }
    }

    /// Records the details of the writes that a check at `at_ns` found to be lost.
    pub fn note_lost(&mut self, at_ns: u64, lost: &[LostWrite], key_of: impl Fn(WriteId) -> Option<Key>) {
        for LostWrite { write, .. } in lost {
            self.destroyed.on_lost(write);
        }
        for LostWrite { write, why, .. } in lost.iter().take(Violations::EXAMPLES_MAX - self.lost.len()) {
            let has_one_value = key_of(write.id).is_some_and(|key| self.findings.one_value.contains(&key));
            let exemption = if self.destroyed.writes().contains(&write.id) {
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

        self.findings.count(Invariant::NoResurrect, replacing);
        self.findings.count(Invariant::SiblingBound, replacing);
        self.findings.count(Invariant::RefusedNotDone, refused);
    }
}

fn violation_of_write(history: &History, kind: ViolationKind, write: WriteId) -> Violation {
    let mut facts = Violation::of(kind).write(write);
    facts.key = history.write(write).map(|write| write.key.clone());
    facts
}
