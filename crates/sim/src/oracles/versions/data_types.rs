//! The `Merged` invariant: at the end of a run, a data type's value matches the updates that clients made.
//!
//! All homes of a key must then hold the same value. In a scenario without repair they may differ, so the
//! oracle merges their values. The result is checked against the [specification](cartwheel_spec), based on
//! what each client and coordinator had seen.

mod forgetting;
pub(crate) mod history;
mod lineage;
pub(crate) mod paths;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Exemption, Violation, ViolationKind};
use cartwheel_core::datatype::MergedValue;
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::ring::Ring;
use cartwheel_core::version::{Dot, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Answer, Key};
use cartwheel_spec::{History, Wrong};

use self::history::{Execution, HistoryBuilder};
use self::lineage::Lineage;
use super::merged;
use crate::oracles::Findings;
use crate::oracles::evidence::destroyed_writes::HitKeys;
use crate::oracles::evidence::running_requests::PendingPut;
use crate::oracles::facts::{Forgotten, NewDot, Scene, Subscriber};
use crate::oracles::updates::coordinator_time;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::index::KeyIndex;
use crate::workload::changes::{Change, Effect, effect, has_seen};
use crate::workload::log::text;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct DataTypeOracle {
    executions: BTreeMap<RequestId, Vec<Execution>>,
    executed: usize,
    /// An empty history with the scenario's limits.
    settings: History,
    /// Whether all homes of a key must hold the same value at the end.
    converges: bool,
    /// The updates that a node has acknowledged, although the client may not know that yet.
    answered: BTreeSet<RequestId>,
    /// The updates whose last copy a fault destroyed.
    pub destroyed: BTreeSet<RequestId>,
    /// `None` if nothing expires in this scenario.
    lineage: Option<Lineage>,
    /// The updates that may have expired. Filled in at the end of the run.
    pub expired: BTreeSet<RequestId>,
    /// The increments that the specification allows to count again, listed once per extra count. Filled in at
    /// the end of the run.
    pub recounted: Vec<RequestId>,
    /// The updates that a stale disk has brought back after they had expired and been reaped.
    revived: VersionVector,
}

impl Subscriber for DataTypeOracle {
    fn dot_issued(&mut self, _: Scene<'_>, new: &NewDot<'_>) {
        let NewDot {
            issued,
            write,
            before,
            stored,
            ..
        } = *new;
        if let (WriteContent::Changed(_), Some(version)) = (&write.value, stored) {
            self.on_dot_issued(issued.request, write, before, version);
            if let Some(lineage) = &mut self.lineage {
                lineage.on_version(before, version, coordinator_time(write));
            }
        }
    }

    fn put_answered(&mut self, _: Scene<'_>, _: NodeId, put: &PendingPut, _: &Answer) {
        if self.executions.contains_key(&put.request) {
            self.answered.insert(put.request);
        }
    }

    fn copies_lost(&mut self, Scene { snapshot, .. }: Scene<'_>, hit: &HitKeys) {
        self.on_copies_lost(snapshot, |key| hit.contains(key));
    }

    fn stale_record_kept(&mut self, scene: Scene<'_>, node: NodeId, key: &Key) {
        for version in scene.evidence.unknown_versions(scene.snapshot, node, key) {
            self.on_old_version_kept(version);
        }
    }

    fn forgotten(&mut self, scene: Scene<'_>, old: &Forgotten<'_>) {
        self.executions
            .retain(|request, _| !old.changes.contains(request));
        self.answered.retain(|request| !old.changes.contains(request));
        scene.findings.count(Invariant::Merged, old.changes.len());
    }

    fn ended(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        ring: &Ring,
    ) {
        // The change logs have an application's updates.
        if !evidence.is_of_application {
            self.finish(snapshot, ring, findings);
        }
    }
}

impl DataTypeOracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let lineage = scenario.expiry.as_ref().map(|_| Lineage::default());
        Self {
            converges: scenario.cluster.converges(),
            lineage,
            settings: history::settings(scenario),
            ..Self::default()
        }
    }

    /// Records that a coordinator holding `before` created `version`.
    pub fn on_dot_issued(&mut self, request: RequestId, write: &Write, before: &Siblings, version: &Version) {
        self.executed += 1;
        let execution = Execution::new(self.executed, write, before, version);
        self.executions.entry(request).or_default().push(execution);
    }

    /// Returns the updates that were executed more than once. The specification decides which of them may return.
    pub fn repeated(&self) -> impl Iterator<Item = RequestId> {
        let repeated = self.executions.iter().filter(|(_, all)| all.len() > 1);
        repeated.map(|(request, _)| *request)
    }

    /// Called when a fault destroys copies of the keys that satisfy `is_hit`.
    pub fn on_copies_lost(&mut self, snapshot: &ClusterSnapshot<'_>, is_hit: impl Fn(&Key) -> bool) {
        for (change, key) in snapshot.truth.changes() {
            if !(change.is_acked || self.answered.contains(&change.request)) || !is_hit(key) {
                continue;
            }

            let is_held = self
                .dots(change)
                .any(|dot| snapshot.readable_copies(key).any(|held| has_seen(held, dot)));
            if !is_held {
                self.destroyed.insert(change.request);
            }
        }
    }

    /// Called when a node keeps `version` from its stale disk, although no other disk knows of it.
    pub fn on_old_version_kept(&mut self, version: &Version) {
        let may_be_reaped = |lineage: &Lineage| lineage.expiring().contains(&version.dot);
        if matches!(version.value, Value::DataType(_)) && self.lineage.as_ref().is_some_and(may_be_reaped) {
            self.revived.join(&version.past);
            self.revived.insert(version.dot);
        }
    }

    fn find_expired<'a>(
        &mut self,
        final_states: impl Iterator<Item = &'a Siblings>,
        changes: &[(Change, Key)],
    ) {
        let Some(lineage) = &self.lineage else { return };
        let expiring = lineage.expiring();
        let surviving = lineage.surviving(final_states);

        let has_any = |executions: &[Execution], dots: &BTreeSet<Dot>| {
            executions.iter().any(|execution| dots.contains(&execution.dot))
        };
        let expired = self
            .executions
            .iter()
            .filter(|(_, all)| has_any(all, &expiring) && !has_any(all, &surviving));
        self.expired = expired.map(|(request, _)| *request).collect();
        self.expired
            .extend(self.removes_of_renewed_adds(lineage, &surviving, changes));

        // A client that reads an add as expired has still seen it, and removes it along with its field.
        for (remove, _) in changes {
            let Some(Effect::Remove(field, None)) = effect(&remove.op) else {
                continue;
            };
            for (add, _) in changes.iter().filter(|(add, _)| add.key == remove.key) {
                let is_in_field = matches!(effect(&add.op), Some(Effect::Add(path, _)) if path == field);
                if is_in_field
                    && self
                        .dots(add)
                        .any(|dot| expiring.contains(&dot) && had_read(remove, dot))
                {
                    self.expired.insert(add.request);
                }
            }
        }
    }

    /// Returns the removes that could not affect an add of their element: it had expired where they were applied,
    /// while another node renewed it.
    fn removes_of_renewed_adds(
        &self,
        lineage: &Lineage,
        surviving: &BTreeSet<Dot>,
        changes: &[(Change, Key)],
    ) -> Vec<RequestId> {
        let is_left_behind = |dot| lineage.left_behind.contains(dot);

        let mut removes = Vec::new();
        for (add, _) in changes {
            if !self
                .dots(add)
                .any(|dot| is_left_behind(dot) && surviving.contains(&dot))
            {
                continue;
            }
            let Some(Effect::Add(path, element)) = effect(&add.op) else {
                continue;
            };

            for (remove, _) in changes.iter().filter(|(remove, _)| remove.key == add.key) {
                if let Some(Effect::Remove(field, removed)) = effect(&remove.op)
                    && field == path
                    && removed.is_none_or(|removed| removed == element)
                    && !self.dots(remove).any(is_left_behind)
                {
                    removes.push(remove.request);
                }
            }
        }
        removes
    }

    pub fn finish(&mut self, snapshot: &ClusterSnapshot<'_>, ring: &Ring, findings: &mut Findings) {
        let changes = snapshot.truth.changes();
        let keys: BTreeMap<KeyIndex, &Key> = changes.iter().map(|(change, key)| (change.key, key)).collect();
        findings.count(Invariant::Merged, changes.len());

        let states: Vec<Siblings> = keys
            .values()
            .map(|key| merged(held_by_homes(snapshot, ring, key).into_iter()))
            .collect();
        self.find_expired(states.iter(), changes);

        for ((key_index, key), state) in keys.into_iter().zip(states) {
            let values: Vec<_> = held_by_homes(snapshot, ring, key)
                .into_iter()
                .map(MergedValue::of_any)
                .collect();
            if self.converges && values.windows(2).any(|pair| pair[0] != pair[1]) {
                let facts = Violation::of(ViolationKind::Diverged).key(key);
                findings.add(Invariant::Merged, facts, || {
                    format!("at the end the homes of {key} hold different values")
                });
            }

            let of_key = changes
                .iter()
                .map(|(change, _)| change)
                .filter(|change| change.key == key_index);
            self.check_key(key, &state, of_key, findings);
        }
    }

    /// Checks the final `state` of `key` against the specification.
    fn check_key<'a>(
        &mut self,
        key: &Key,
        state: &Siblings,
        changes: impl Iterator<Item = &'a Change>,
        findings: &mut Findings,
    ) {
        let changes: Vec<&Change> = changes.collect();
        let known = state.context().0;
        let effective = self.effective_dots(&changes, &known);

        // An acknowledged update without any effective attempt stays in the history, to be reported as lost.
        let counts = |change: &Change, execution: &Execution| {
            let is_lost = || change.is_acked && !self.dots(change).any(|dot| effective.contains(dot));
            effective.contains(execution.dot) || is_lost()
        };
        // An attempt that left no trace may also have been lost in a crash, or undone by a restore.
        let is_certain =
            |change: &Change, execution: &Execution| change.is_acked || known.contains(execution.dot);
        let (history, executions) = self.history(changes.into_iter(), counts, is_certain);

        let reading = paths::reading(MergedValue::of_any(state).as_deref());
        for mismatch in history.check(&reading, &(0..=history::end_time(state))) {
            let is_revived = |id: &usize| self.revived.contains(executions[*id].1.dot);
            if mismatch.wrong != Wrong::Lost && mismatch.writes.iter().any(is_revived) {
                findings.exempt(Exemption::OldDataKept);
                continue;
            }

            let suspects = mismatch.writes.iter().map(|&id| executions[id].0);
            let facts = match mismatch.wrong {
                Wrong::Lost => self.facts(state, suspects),
                // Any update could be the missing remove.
                _ => self.facts(state, executions.iter().map(|(change, _)| *change)),
            };
            findings.add(Invariant::Merged, facts.key(key), || {
                paths::describe(key, &mismatch)
            });
        }

        let recounted = self
            .recounts(&history, &executions)
            .map(|id| executions[id].0.request)
            .collect::<Vec<_>>();
        self.recounted.extend(recounted);
    }

    /// Returns the dots of the attempts that may have taken effect. One that is not `known` to the homes had
    /// no effect, unless the key has since expired and been reaped.
    fn effective_dots(&self, changes: &[&Change], known: &VersionVector) -> VersionVector {
        let mut effective = known.clone();
        for execution in changes.iter().flat_map(|change| self.executions_of(change)) {
            if execution.may_be_reaped(known) {
                execution.add_to(&mut effective);
            }
        }
        effective
    }

    /// Returns the history of the executions of `changes` that satisfy `counts`, and those executions in the
    /// same order.
    fn history<'a, 'b: 'a>(
        &'a self,
        changes: impl Iterator<Item = &'b Change>,
        counts: impl Fn(&Change, &Execution) -> bool,
        is_certain: impl Fn(&Change, &Execution) -> bool,
    ) -> (History, Vec<(&'a Change, &'a Execution)>) {
        let mut executions = Vec::new();
        for change in changes {
            for execution in self.executions_of(change) {
                if counts(change, execution) {
                    executions.push((change, execution));
                }
            }
        }
        executions.sort_by_key(|(_, execution)| execution.number);

        let mut builder = HistoryBuilder::new(&self.settings);
        for (change, execution) in &executions {
            let update = (&change.op, change.context.as_ref());
            builder.add(execution, Some(update), is_certain(change, execution));
        }
        (builder.history, executions)
    }

    /// Returns the indices of the retries that a counter may count again.
    fn recounts(
        &self,
        history: &History,
        executions: &[(&Change, &Execution)],
    ) -> impl Iterator<Item = usize> {
        (0..executions.len()).filter(move |&id| {
            let (change, execution) = executions[id];
            self.is_repeated_increment(change) && (execution.may_count_again || history.may_count_again(id))
        })
    }

    fn is_repeated_increment(&self, change: &Change) -> bool {
        self.dots(change).nth(1).is_some() && matches!(effect(&change.op), Some(Effect::Count(..)))
    }

    /// Describes the first acknowledged update among `suspects` that is missing from the final `state`.
    fn facts<'a>(&self, state: &Siblings, mut suspects: impl Iterator<Item = &'a Change>) -> Violation {
        let is_lost = |change: &&Change| {
            change.is_acked
                && !self.expired.contains(&change.request)
                && !self.dots(change).any(|dot| has_seen(state, dot))
        };
        let Some(change) = suspects.find(is_lost) else {
            return Violation::default();
        };

        let exemption = self
            .destroyed
            .contains(&change.request)
            .then_some(Exemption::LastCopyDestroyed);
        let detail = effect(&change.op).map(|effect| describe(&effect));
        Violation::of(ViolationKind::Lost)
            .request(change.request.0)
            .exemption(exemption)
            .detail(detail.unwrap_or_default())
    }

    fn executions_of(&self, change: &Change) -> &[Execution] {
        self.executions.get(&change.request).map_or(&[], Vec::as_slice)
    }

    fn dots(&self, change: &Change) -> impl Iterator<Item = Dot> {
        self.executions_of(change).iter().map(|execution| execution.dot)
    }
}

fn held_by_homes<'a>(snapshot: &ClusterSnapshot<'a>, ring: &Ring, key: &Key) -> Vec<&'a Siblings> {
    let list = ring.preference_list(key.token(), snapshot.n);
    list.homes()
        .iter()
        .map(|home| snapshot.disk(*home).read(key))
        .collect()
}

/// Returns a clause such as `adds 5 to the counter`.
fn describe(effect: &Effect) -> String {
    match effect {
        Effect::Count(_, amount) => format!("adds {amount} to the counter"),
        Effect::Add(_, element) => format!("adds {} to the set", text(element)),
        Effect::Remove(_, Some(element)) => format!("removes {} from the set", text(element)),
        Effect::Remove(_, None) => "removes the inner map".into(),
        Effect::Assign(..) => "assigns the register".into(),
    }
}

/// Returns whether `remove` covers `dot`. One without a context is taken to cover all dots.
fn had_read(remove: &Change, dot: Dot) -> bool {
    remove
        .context
        .as_ref()
        .is_none_or(|context| context.0.contains(dot))
}
