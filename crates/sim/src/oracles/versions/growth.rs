//! The `Bounded` invariant: a key's metadata grows only with node restarts, however often the key is written,
//! deleted, expired or retried.
//!
//! - A node gives a key a new actor only after a restart, or after it had no record of the key.
//! - A causal history remembers a limited number of retries.
//!
//! The tests in `crates/lab/spec` measure the resulting size in bytes.

use cartwheel_check::ViolationKind;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Actor, Policy, RETRIES_MIN, Siblings, first_lane};
use cartwheel_core::{Change, Key, Update};

use super::version_with;
use crate::oracles::Findings;
use crate::oracles::facts::{Applied, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;

/// The default of `past_entries_max` on real nodes.
const PAST_ENTRIES: usize = 256;
/// A causal history of this length must not be inherited, or it could grow with every write.
const LONG_PAST_ENTRIES: usize = 64;

#[derive(Debug, Default)]
pub struct GrowthOracle {
    /// The actor of each node's last write to a key, as long as the node has kept the record.
    actors: Lookup<(NodeIndex, Key), Option<Actor>>,
    retries_max: usize,
}

impl Subscriber for GrowthOracle {
    /// Forgets the node's actors, because a boot from a stale disk can reuse an earlier boot count.
    fn disk_lost(&mut self, _: Scene<'_>, node: NodeId) {
        self.actors.retain(|(of, _), _| of.id() != node);
    }

    fn key_lost(&mut self, _: Scene<'_>, node: NodeId, key: &Key) {
        self.on_record_lost(NodeIndex::from_id(node), key);
    }

    fn updated(&mut self, scene: Scene<'_>, node: NodeId, applied: &Applied<'_>) {
        let Applied {
            key,
            update,
            before,
            change,
        } = *applied;
        self.on_update(
            (scene.snapshot.at_ns, NodeIndex::from_id(node)),
            key,
            update,
            (before, change),
            scene.findings,
        );
    }
}

impl GrowthOracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let room = (PAST_ENTRIES.max(scenario.cluster.past_entries_max as usize) / 2).max(RETRIES_MIN);
        let retries_max = room.min(scenario.cluster.record_limits().retries_max);
        Self {
            actors: Lookup::default(),
            retries_max,
        }
    }

    pub fn on_record_lost(&mut self, node: NodeIndex, key: &Key) {
        if let Some(actor) = self.actors.get_mut(&(node, key.clone())) {
            *actor = None;
        }
    }

    pub fn on_update(
        &mut self,
        (at_ns, node): (u64, NodeIndex),
        key: &Key,
        update: &Update,
        (before, change): (&Siblings, &Change),
        findings: &mut Findings,
    ) {
        if before.is_empty() || matches!(update, Update::Rebuild { .. }) {
            self.on_record_lost(node, key);
        }

        let Some(dot) = change.dot else { return };
        if update.write().is_none() || before.context().0.contains(dot) {
            return;
        }

        findings.count(Invariant::Bounded, 1);
        let mut report = |what: String| {
            let facts = found(ViolationKind::Other, node.id(), at_ns).key(key);
            findings.add(Invariant::Bounded, facts, || {
                format!("{node} wrote {key} at {} {what}", seconds(at_ns))
            });
        };

        let actor = first_lane(dot.actor);
        let last = self.actors.get_or_default((node, key.clone())).replace(actor);
        if let Some(last) = last
            && last != actor
            && (last.store, last.boot) == (actor.store, actor.boot)
        {
            report(format!(
                "as the new actor {actor}, although it has kept {last} and the record since it started"
            ));
        }

        // If there is a hidden version, a write inherits the causal histories of those it replaces, and only
        // the next write prunes them.
        let mut retries_max = self.retries_max;
        if hides_a_version(update, &change.siblings) {
            retries_max += inherited_retries(before, &change.siblings);
        }

        let version = version_with(&change.siblings, dot);
        let retries = version.map_or(0, |version| version.past.attempt_entries().len());
        if retries > retries_max {
            report(format!(
                "with {retries} retries in its causal history, the limit is {retries_max}"
            ));
        }
    }
}

fn hides_a_version(update: &Update, after: &Siblings) -> bool {
    matches!(update, Update::Coordinate { policy, .. } if *policy == Policy::OneValue)
        && after.versions().len() > 1
}

/// Returns the number of retries in the short causal histories of the versions that a write has replaced.
fn inherited_retries(before: &Siblings, after: &Siblings) -> usize {
    before
        .versions()
        .iter()
        .filter(|version| after.versions().iter().all(|kept| kept.dot != version.dot))
        .filter(|replaced| replaced.past.entries().len() < LONG_PAST_ENTRIES)
        .map(|replaced| replaced.past.attempt_entries().len())
        .sum()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cartwheel_core::Record;
    use cartwheel_core::id::RequestId;
    use cartwheel_core::replica::Write;
    use cartwheel_core::time::WallTime;
    use cartwheel_core::version::{Context, Expiry, Pruning, Value};

    use super::*;
    use crate::oracles::test_history::{dot, key, siblings, version};

    /// Has a node write twice. `between` modifies its record in between, and returns the boot count for the
    /// second write.
    fn violations(between: fn(&mut Record) -> u64) -> usize {
        let mut oracle = GrowthOracle::default();
        let mut findings = Findings::default();
        let mut record = Record::default();
        for sequence in [1, 2] {
            let boot = if sequence == 1 { 1 } else { between(&mut record) };
            let write = Write {
                request: RequestId(sequence.into()),
                context: Context::EMPTY,
                value: Value::Tombstone.into(),
                written_at: WallTime(0),
                expiry: Expiry::NEVER,
                was_forwarded: false,
                expiry_cutoff: None,
                read_counts: None,
                is_exact: false,
                condition: None,
                keeps_expiry: false,
            };
            let update = Update::Coordinate {
                write: Arc::new(write),
                earlier_dot: None,
                new_actor: Actor {
                    boot,
                    sequence,
                    ..dot(1, 1).actor
                },
                continuous_since: boot,
                past_entries_max: 256,
                pruning: Pruning::Always,
                hint_home: None,
                policy: Policy::KeepSiblings,
                flaw: None,
                bytes_max: None,
                kept_ids: None,
                writer: None,
            };
            let (after, change) = update.apply(Some(&record)).unwrap();
            oracle.on_update(
                (0, NodeIndex::FIRST),
                &key(),
                &update,
                (&record.siblings, &change),
                &mut findings,
            );
            record = after.unwrap();
        }
        findings.examples(Invariant::Bounded).len()
    }

    #[test]
    fn a_new_actor_needs_a_start_or_a_new_record() {
        assert_eq!(violations(|_| 1), 0);
        assert_eq!(violations(|_| 2), 0);
        let drop_record = |record: &mut Record| {
            *record = Record::default();
            1
        };
        assert_eq!(violations(drop_record), 0);
        let forget_actor = |record: &mut Record| {
            record.last_dot = None;
            1
        };
        assert_eq!(violations(forget_actor), 1);
    }

    #[test]
    fn a_write_inherits_retries_only_from_short_histories_that_it_replaces() {
        let with_retries = |count| {
            let mut retried = version(dot(1, 1), &[], 1);
            for request in 1..=count {
                retried
                    .past
                    .join(&Context::EMPTY.with_attempt(RequestId(request), 1).0);
            }
            siblings(&[retried])
        };
        let successor = siblings(&[version(dot(1, 2), &[dot(1, 1)], 2)]);
        assert_eq!(inherited_retries(&with_retries(5), &successor), 5);
        assert_eq!(inherited_retries(&with_retries(5), &with_retries(5)), 0);
        assert_eq!(inherited_retries(&with_retries(64), &successor), 0);
    }
}
