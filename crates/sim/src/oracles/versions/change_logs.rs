//! The `Merged` invariant for the data types of applications and the ledger's shared keys, which get arbitrary requests.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cartwheel_check::{Exemption, Violation, ViolationKind};
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::version::{Siblings, Version};
use cartwheel_core::{Answer, Key};
use cartwheel_spec::History;

use super::change_log::ChangeLog;
use super::data_types::history;
use crate::oracles::Findings;
use crate::oracles::evidence::destroyed_writes::HitKeys;
use crate::oracles::facts::{Applied, Reply, Scene, Subscriber};
use crate::oracles::updates::coordinator_time;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::workload::changes::has_seen;

#[derive(Debug, Default)]
pub struct ChangeLogs {
    logs: BTreeMap<Key, ChangeLog>,
    /// An empty history with the scenario's limits.
    settings: History,
    /// The increments that the specification allows to count again, listed once per extra count.
    pub recounted: Vec<RequestId>,
}

impl Subscriber for ChangeLogs {
    fn version_created(
        &mut self,
        scene: Scene<'_>,
        key: &Key,
        write: &Write,
        before: &Siblings,
        version: &Version,
    ) {
        if matches!(write.value, WriteContent::Changed(_)) && scene.evidence.needs_change_log(key) {
            let log = self.logs.entry(key.clone()).or_default();
            log.note_expired(&before.expired(coordinator_time(write)));
        }
        if let Some(log) = self.logs.get_mut(key) {
            log.on_version(scene.snapshot.at_ns, write, before, version);
        }
    }

    fn replied(&mut self, _: Scene<'_>, _: NodeId, reply: &Reply<'_>) {
        if let Some((put, answer)) = reply.put.zip(reply.answer()) {
            self.on_acknowledged(&put.key, answer);
        }
    }

    fn stored(&mut self, _: Scene<'_>, _: NodeId, applied: &Applied<'_>) {
        if let Some(log) = self.logs.get_mut(applied.key) {
            log.note_expired(&applied.change.siblings);
        }
    }

    fn copies_lost(&mut self, scene: Scene<'_>, hit: &HitKeys) {
        for (key, log) in self.logs.iter_mut().filter(|(key, _)| hit.contains(key)) {
            let copies = Vec::from_iter(scene.snapshot.readable_copies(key));
            log.on_copies_lost(|dot| copies.iter().any(|held| has_seen(held, dot)));
        }
    }

    fn stale_record_kept(
        &mut self,
        Scene {
            snapshot, evidence, ..
        }: Scene<'_>,
        node: NodeId,
        key: &Key,
    ) {
        let Some(log) = self.logs.get_mut(key) else { return };
        for version in evidence.unknown_versions(snapshot, node, key) {
            log.on_old_version_kept(version, |dot| {
                snapshot.copies(key).any(|(_, held)| has_seen(held, dot))
            });
        }
    }
}

impl ChangeLogs {
    pub fn new(scenario: &ScenarioFile) -> Self {
        Self {
            settings: history::settings(scenario),
            ..Self::default()
        }
    }

    pub fn on_acknowledged(&mut self, key: &Key, answer: &Answer) {
        if let Some((log, dot)) = self.logs.get_mut(key).zip(answer.dot) {
            log.on_acknowledged(dot);
        }
    }

    /// Checks the final states. `undone` lists the periods whose writes an operator rolled back.
    pub fn check<'a>(
        &mut self,
        final_states: impl Iterator<Item = (&'a Key, &'a Siblings)>,
        undone: &[RangeInclusive<u64>],
        findings: &mut Findings,
    ) {
        for (key, state) in final_states {
            let Some(log) = self.logs.get_mut(key) else {
                continue;
            };
            log.note_expired(state);

            let mut history = log.history(&self.settings, state, undone);
            let mut problems = log.check(key, &history, state);
            if !problems.is_empty() && log.excuse_undone_deletes() {
                history = log.history(&self.settings, state, undone);
                problems = log.check(key, &history, state);
                if problems.is_empty() {
                    findings.exempt(Exemption::OldDataKept);
                }
            }

            let certain = history.writes().iter().filter(|write| write.is_certain);
            findings.count(Invariant::Merged, certain.count());
            self.recounted.extend(log.recounted(&history));
            for problem in problems {
                // Only a counter without a bucket type can lose its siblings through a change of bucket properties.
                if key.bucket_type() == Key::DEFAULT_TYPE && findings.one_value.contains(key) {
                    findings.exempt(Exemption::OneValueBucket);
                } else {
                    findings.add(
                        Invariant::Merged,
                        Violation::of(ViolationKind::Other).key(key),
                        || problem,
                    );
                }
            }
        }
    }

    /// Returns the requests of the logged writes to `key` that `state` has seen.
    pub fn updates_in(&self, key: &Key, state: &Siblings) -> Vec<RequestId> {
        self.logs
            .get(key)
            .map(|log| log.requests_in(state))
            .unwrap_or_default()
    }

    /// Returns whether a version of the data type at `key` has expired on any node.
    pub fn has_expired(&self, key: &Key) -> bool {
        self.logs.get(key).is_some_and(ChangeLog::has_expired)
    }
}
