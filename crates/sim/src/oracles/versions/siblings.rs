//! The `SiblingBound` invariant during a run: of two siblings on one disk, neither was written by a client
//! that had seen the other. A key therefore never has more siblings than concurrent writes.
//!
//! A write is exempt if it was retried and applied twice, or if its own dot was pruned from a causal history.
//! Unless histories are truncated for a study, no member's disk may have had it then, and a snapshot or a message
//! must have had it.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Skip, ViolationKind, WriteId};
use cartwheel_core::version::{Actor, Dot, Siblings, Version, VersionVector, first_lane};
use cartwheel_core::{Change, Key};

use super::contexts::ContextOracle;
use super::version_with;
use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;
use crate::workload::Truth;
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::copies::Payload;

#[derive(Debug, Default)]
pub struct SiblingOracle {
    /// The writes whose dots a coordinator legitimately pruned from a causal history.
    pruned: BTreeSet<WriteId>,
    /// Those of them that [had a copy left](has_stray_copy).
    forgotten: BTreeSet<WriteId>,
    /// The highest pruned counter of each actor.
    pruned_through: BTreeMap<(Key, Actor), u64>,
    /// The deleted writes that a node kept on a stale disk, because the other nodes were missing data too.
    pub revived: BTreeSet<WriteId>,
}

/// Returns the dots that `node` legitimately pruned from the causal history of a write to `key` with `context`.
pub fn pruned_dots(
    snapshot: &ClusterSnapshot<'_>,
    node: NodeIndex,
    key: &Key,
    context: &VersionVector,
    before: &Siblings,
    change: &Change,
) -> Vec<Dot> {
    let Some(Version { past, .. }) = change.dot.and_then(|dot| version_with(&change.siblings, dot)) else {
        return Vec::new();
    };
    let config = &snapshot.processes[node.position()].config;
    let entries_max = config.past_entries_max as usize;
    let slack = if config.truncates_histories {
        0
    } else {
        entries_max / 8
    };
    if past.entries().len() - past.attempt_entries().len() < entries_max - slack {
        return Vec::new();
    }

    // The coordinator has asked the members during this put. A disk that was restored since was a snapshot then.
    let asked_ns = snapshot
        .at_ns
        .saturating_sub(config.request_timeout.as_nanos() as u64);
    let is_stored = |actor: Actor| {
        let mut copies = snapshot
            .remaining()
            .filter(|process| {
                process
                    .disk
                    .restored_ns
                    .is_none_or(|restored_ns| restored_ns < asked_ns)
            })
            .flat_map(|process| [process.disk.read(key), process.disk.durable(key)]);
        copies.any(|copy| has_version_of(copy, actor))
    };

    // In a single-value bucket, a write also replaces versions that are not in its context.
    let replaced = before
        .versions()
        .iter()
        .filter(|version| past.contains(version.dot));
    let known = context
        .entries()
        .iter()
        .chain(replaced.flat_map(|version| version.past.entries()));
    known
        .filter(|dot| !past.contains(**dot) && may_prune(dot.actor, past, before))
        .filter(|dot| config.truncates_histories || !is_stored(dot.actor))
        .copied()
        .collect()
}

/// Returns whether a version of the pruned `actor` may be where `node` could not ask for it: on a snapshot, on the disk
/// of a former member, or in flight. A node that truncates histories has asked nobody.
pub fn has_stray_copy(snapshot: &ClusterSnapshot<'_>, node: NodeIndex, key: &Key, actor: Actor) -> bool {
    if snapshot.processes[node.position()].config.truncates_histories {
        return true;
    }

    let disks = snapshot.processes.iter().flat_map(|process| process.disks());
    let in_flight = snapshot.payloads().filter_map(|payload| match payload {
        Payload::State(of, state) if of.is_none_or(|of| of == key) => Some(state),
        _ => None,
    });
    let mut copies = disks.map(|disk| disk.read(key)).chain(in_flight);
    copies.any(|copy| has_version_of(copy, actor))
}

fn has_version_of(state: &Siblings, actor: Actor) -> bool {
    state.versions().iter().any(|version| version.dot.actor == actor)
}

/// Returns whether a coordinator that holds `record` may prune `actor` from a causal history, leaving `kept`.
///
/// It must not prune a store's newest actor, an actor with a version in the record, or any actor while it
/// keeps an older one that has no version in the record.
fn may_prune(actor: Actor, kept: &VersionVector, record: &Siblings) -> bool {
    let has_version = |actor| has_version_of(record, actor);
    let mut of_store = kept
        .entries()
        .iter()
        .map(|dot| dot.actor)
        .filter(|other| other.store == actor.store);

    let keeps_newer = of_store
        .clone()
        .any(|other| first_lane(other) > first_lane(actor));
    let keeps_older = of_store.any(|other| first_lane(other) < first_lane(actor) && !has_version(other));
    keeps_newer && !keeps_older && !has_version(actor)
}

impl SiblingOracle {
    /// Called with the [`pruned_dots`] of a write to `key`.
    pub fn on_pruned(
        &mut self,
        contexts: &ContextOracle,
        key: &Key,
        dots: &[Dot],
        has_stray_copy: impl Fn(Actor) -> bool,
    ) {
        for &last in dots {
            let through = self.pruned_through.entry((key.clone(), last.actor)).or_default();
            let writes = Vec::from_iter(contexts.writes_between(key, *through, last));
            *through = last.counter.max(*through);

            if !writes.is_empty() && has_stray_copy(last.actor) {
                self.forgotten.extend(&writes);
            }
            self.pruned.extend(writes);
        }
    }

    /// Returns whether its key may not recognize a retry of `write`.
    pub fn may_be_unknown(&self, write: WriteId) -> bool {
        self.pruned.contains(&write) || self.revived.contains(&write)
    }

    pub fn forgotten(&self) -> &BTreeSet<WriteId> {
        &self.forgotten
    }

    pub fn retain(&mut self, keep: impl Fn(&WriteId) -> bool) {
        self.pruned.retain(&keep);
        self.forgotten.retain(&keep);
        self.revived.retain(keep);
    }

    pub fn may_return(&self, write: WriteId) -> bool {
        self.forgotten.contains(&write) || self.revived.contains(&write)
    }

    pub fn on_update(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        key: &Key,
        (before, after): (&Siblings, &Siblings),
        is_applied_twice: impl Fn(&Version) -> bool,
        findings: &mut Findings,
    ) {
        if after.versions().len() < 2 {
            return;
        }

        for (old, newer) in Self::new_pairs(before, after) {
            let Some((old_id, newer_id)) = Self::find_false_pair(snapshot.truth, old, newer) else {
                continue;
            };
            if is_applied_twice(old) || self.may_return(old_id) {
                findings.skip(Skip::MayReturn);
                continue;
            }

            let facts = found(ViolationKind::KeptBeside, node.id(), snapshot.at_ns)
                .key(key)
                .write(old_id)
                .successor(newer_id);
            findings.add(Invariant::SiblingBound, facts, || {
                let at = seconds(snapshot.at_ns);
                let old = old.dot;
                let newer = newer.dot;
                format!(
                    "{node} holds {old_id} ({old}) of {key} beside {newer_id} ({newer}) \
                     since {at}, although the client that wrote {newer_id} had read {old_id}"
                )
            });
        }
    }

    /// Pairs each version that an update added with each of its siblings, in both orders.
    fn new_pairs<'a>(
        before: &Siblings,
        after: &'a Siblings,
    ) -> impl Iterator<Item = (&'a Version, &'a Version)> {
        let is_new = move |version: &&Version| !before.versions().iter().any(|held| held.dot == version.dot);
        after.versions().iter().filter(is_new).flat_map(move |new| {
            let others = after.versions().iter().filter(move |other| other.dot != new.dot);
            others.flat_map(move |other| [(new, other), (other, new)])
        })
    }

    /// Returns the writes of `old` and `newer`, if the client that wrote `newer` had seen `old`.
    fn find_false_pair(truth: &Truth, old: &Version, newer: &Version) -> Option<(WriteId, WriteId)> {
        let old = truth.of_version(old)?;
        let newer = truth.of_version(newer)?;
        truth.has_seen(newer, old).then_some((old, newer))
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::Policy;

    use super::*;
    use crate::oracles::test_history::{TestHistory, dot, key, siblings, version};

    fn check_siblings(pruned: bool, twice: bool) -> Vec<String> {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        history.write(&[first]);
        let mut oracle = SiblingOracle::default();
        if pruned {
            oracle.forgotten.insert(first);
        }
        let before = siblings(&[version(dot(1, 1), &[], 1)]);
        let after = siblings(&[version(dot(1, 1), &[], 1), version(dot(2, 1), &[], 2)]);
        let mut findings = Findings::new(Policy::KeepSiblings);
        let snapshot = history.snapshot(7_000_000);
        oracle.on_update(
            &snapshot,
            NodeIndex::from_number(2),
            &key(),
            (&before, &after),
            |_| twice,
            &mut findings,
        );
        findings.examples(Invariant::SiblingBound).to_vec()
    }

    #[test]
    fn a_sibling_whose_client_had_seen_the_other_is_reported() {
        assert_eq!(
            check_siblings(false, false),
            [
                "n2 holds w1 (n1.1.1:1) of b/k beside w2 (n2.1.1:1) since 0.007 s, although the client that \
              wrote w2 had read w1"
            ]
        );
    }

    #[test]
    fn pruned_histories_and_retried_requests_are_not_reported() {
        assert_eq!(check_siblings(true, false), [] as [&str; 0]);
        assert_eq!(check_siblings(false, true), [] as [&str; 0]);
    }
}
