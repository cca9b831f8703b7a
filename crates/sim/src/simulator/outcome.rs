//! Judges a run that has ended, and writes its report.

mod judges;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cartwheel_check::{Copies, Copy, DivergedKey, History, Outcome, Verdict};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Ring;
use cartwheel_core::version::{Policy, Siblings, Version};
use strum::VariantArray;

use super::Simulator;
use crate::scenario::{Counter, KindSpec, Promise};
use crate::views::report::{Report, Violations};

impl Simulator<'_> {
    pub(super) fn report(mut self) -> Report {
        let (gets, puts) = self.clients.requests();
        let verdict = self.check_disks();
        let unfinished = self.unfinished();
        let mut judgement = self.judge_guarantees();
        let findings = &self.oracle.findings;
        findings.exemptions.iter().for_each(|(exemption, uses)| judgement.exempt(*exemption, *uses));
        let report = Report {
            judgement,
            build: crate::BUILD.into(),
            missed_faults: self.missed_faults(),
            oracles: Promise::VARIANTS.iter().map(|it| (it.to_string(), findings.ruling(*it))).collect(),
            promises: self.promises(),
            scenario: self.scenario.name.clone(),
            seed: self.seed,
            flaw: self.scenario.flaw.map(|flaw| flaw.to_string()),
            trace_digest: format!("{:032x}", self.digest.value()),
            simulated_ns: self.now,
            events: self.events,
            messages_sent: self.network.sent,
            bytes_received: self.bytes_received,
            gets,
            puts,
            siblings_max: self.siblings_max,
            hints_left: self.hints_left(),
            unfinished,
            measurements: self.measurements(),
            acked_writes: self.checkpoints.acked_writes,
            lost_writes: self.checkpoints.lost.count,
            lost: self.checkpoints.lost.examples,
            counters: self.counters,
            timeline: self.timeline.finish(self.now),
            ..Report::default()
        };
        report.judge(verdict, self.scenario, self.clients.keys().len() as u64)
    }

    /// Compares the disks with the writes of the clients, and completes the findings and the counters.
    fn check_disks(&mut self) -> Verdict {
        let undone = self.clients.undo(&self.undone_periods());
        let mut history = self.oracle.with_known_outcomes(self.clients.history(), &undone);
        // If the time to settle is up, a write whose client still waits may have replaced acknowledged ones.
        self.clients.pending_writes().for_each(|write| history.record(write));
        let mut verdict = self.check_history(&history, &self.copies(self.scenario.cluster.converges()));
        verdict.diverged = self.diverged_keys();
        let deletes = history.writes().filter(|write| write.deletes && write.outcome == Outcome::Acked);
        for (counter, count) in [
            (Counter::MessagesLost, self.network.lost),
            (Counter::MessagesDuplicated, self.network.duplicated),
            (Counter::MessagesDelayed, self.network.delayed),
            (Counter::RequestsDoneTwice, self.oracle.once_per_request.done_twice_count()),
            (Counter::FalseSiblingsExplained, verdict.explained),
            (Counter::ValuesExpired, self.oracle.expiry.expired_count),
            (Counter::Deletes, deletes.count() as u64 + self.checkpoints.deletes),
        ] {
            if count > 0 {
                self.counters.insert(counter, count);
            }
        }
        self.counters.extend(self.clients.counters());
        let ring = self.latest_ring();
        self.inform(|oracle, snapshot| oracle.finish(snapshot, &ring, &history, &verdict));
        verdict
    }

    pub(super) fn check_history(&self, history: &History, copies: &Copies) -> Verdict {
        let mut verdict = self.oracle.check_history(history, copies);
        let replacement = |lost| self.oracle.version_drops.replacement(lost);
        let one_value_since =
            |key: &Key| self.oracle.findings.one_value.period(key).map(|period| *period.start());
        self.clients.remove_overwritten(&mut verdict.lost, replacement, one_value_since);
        verdict
    }

    /// Two homes also differ if they hold different versions of the same write.
    fn diverged_keys(&self) -> Vec<DivergedKey> {
        let ring = self.latest_ring();
        let keys = self.clients.keys().iter().filter(|key| !self.homes_agree_on(&ring, key));
        let names: BTreeSet<String> = keys.map(Key::to_string).collect();
        let copies = if names.is_empty() { Copies::new() } else { self.copies(true) };
        copies
            .into_iter()
            .filter(|(key, _)| names.contains(key))
            .map(|(key, copies)| DivergedKey { key, copies })
            .collect()
    }

    pub(super) fn undone_periods(&self) -> Vec<RangeInclusive<u64>> {
        self.rollbacks.iter().map(|rollback| rollback.copied_ns..=rollback.at_ns).collect()
    }

    fn unfinished(&self) -> Vec<String> {
        let unread = self.rest.final_reads.missing();
        let unread = (unread > 0).then(|| format!("{unread} keys cannot be read"));
        let mut work: Vec<String> = if self.converged { Vec::new() } else { self.pending_work().collect() };
        if work.is_empty() && !self.converged && self.homes_agree() {
            work.push("no check found the cluster idle, with all its listings done".into());
        }
        work.extend(unread);
        work
    }

    /// Returns the violations of the promises that the kind of the run allows to check.
    fn promises(&self) -> BTreeMap<Promise, Violations> {
        let findings = &self.oracle.findings;
        let has_data_types = matches!(self.scenario.workload.kind, KindSpec::DataTypes { .. });
        let applies = |promise: &&Promise| match promise {
            Promise::Merged => has_data_types,
            Promise::ContextTruth | Promise::HintsSuffice => !has_data_types,
            Promise::NoUndo => !findings.one_value.is_empty(),
            Promise::Expires => self.scenario.expiry.is_some(),
            _ => true,
        };
        Promise::VARIANTS
            .iter()
            .filter(applies)
            .map(|promise| (*promise, findings.violations(*promise)))
            .collect()
    }

    /// Returns the final state of each key: on each of its homes, or else merged from all of them.
    fn copies(&self, is_by_home: bool) -> Copies {
        let (cluster, truth, ring) = (&self.scenario.cluster, self.clients.truth(), self.latest_ring());
        let write = |version: &Version| {
            truth.of_version(version).or_else(|| self.clients.log.change_of(version.request))
        };
        let copy = |node, state: &Siblings| Copy {
            node,
            versions: state.versions().iter().filter_map(write).collect(),
        };
        let policy = if cluster.last_write_wins { Policy::LastWriteWins } else { Policy::KeepSiblings };
        let copies = |key: &Key| {
            let states = self.home_states(&ring, key);
            if is_by_home {
                return states.map(|(home, state)| copy(home.to_string(), state)).collect();
            }
            let merged = states.fold(Siblings::default(), |all, (_, state)| all.merge(state, policy));
            vec![copy("all homes".into(), &merged)]
        };
        self.clients.keys().iter().map(|key| (key.to_string(), copies(key))).collect()
    }

    pub(super) fn home_states(&self, ring: &Ring, key: &Key) -> impl Iterator<Item = (NodeId, &Siblings)> {
        let homes = ring.read_homes(ring.partition(key.token()), self.rings.n);
        homes.iter().map(move |home| (*home, self.processes[home.0 as usize - 1].disk.read(key)))
    }

    pub(super) fn hints_left(&self) -> u64 {
        let existing = self.processes.iter().filter(|process| process.exists);
        existing.map(|process| process.disk.hints() as u64).sum()
    }
}
