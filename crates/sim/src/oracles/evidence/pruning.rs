//! Records the superseded writes that their keys cannot recognize any more, and that may therefore return.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::WriteId;
use cartwheel_core::version::{Actor, Dot, Siblings, Version, VersionVector, first_lane};
use cartwheel_core::{Change, Key};

use crate::oracles::evidence::issued_writes::IssuedWrites;
use crate::oracles::versions::version_with;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::copies::Payload;

#[derive(Debug, Default)]
pub struct Pruning {
    /// The writes whose dots a coordinator legitimately pruned from a causal history.
    pruned: BTreeSet<WriteId>,
    /// Those of them that [had a copy left](has_stray_copy).
    forgotten: BTreeSet<WriteId>,
    /// The highest pruned counter of each actor.
    pruned_through: BTreeMap<(Key, Actor), u64>,
    /// The deleted writes that a node kept on a stale disk, because the other nodes were missing data too.
    pub revived: BTreeSet<WriteId>,
}

impl Pruning {
    /// Called with the [`pruned_dots`] of a write to `key`.
    pub fn on_pruned(
        &mut self,
        issued: &IssuedWrites,
        key: &Key,
        dots: &[Dot],
        has_stray_copy: impl Fn(Actor) -> bool,
    ) {
        for &last in dots {
            let through = self.pruned_through.entry((key.clone(), last.actor)).or_default();
            let writes = Vec::from_iter(issued.writes_between(key, *through, last));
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
