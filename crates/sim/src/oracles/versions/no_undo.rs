//! The `NoUndo` invariant for single-value buckets: no write wins against one whose client had seen it.
//!
//! If all clocks are exact, this also applies to two consecutive blind writes by one client, provided that
//! the first was acknowledged before the second started.
//!
//! Writes that were applied twice are not checked, because the last attempt may arrive long after the first, and then wins
//! with its later timestamp.

use cartwheel_check::{Skip, ViolationKind, WriteId};
use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Policy, Siblings, Version};
use cartwheel_core::{Key, Update};

use crate::oracles::Findings;
use crate::oracles::facts::{Applied, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct UndoOracle {
    pub has_exact_clocks: bool,
}

impl Subscriber for UndoOracle {
    fn stored(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        applied: &Applied<'_>,
    ) {
        let Applied {
            key,
            update,
            before,
            change,
        } = *applied;
        if !findings.one_value.contains(key) {
            return;
        }
        let truth = snapshot.truth;
        let mut writes = match update {
            Update::Coordinate { write, .. } => {
                Vec::from_iter(truth.of_request(truth.own_request_of(write.request, &write.value)))
            }
            Update::Merge { siblings, .. } | Update::Rebuild { siblings, .. } => {
                truth.of_siblings(siblings).collect()
            }
            _ => Vec::new(),
        };
        writes.extend(truth.of_siblings(before));

        let is_applied_twice = |version: &Version| {
            evidence
                .repeats
                .is_applied_twice(truth.own_request(version.request, &version.value))
        };
        self.on_update(
            snapshot,
            (NodeIndex::from_id(node), key),
            writes.into_iter(),
            &change.siblings,
            is_applied_twice,
            findings,
        );
    }
}

impl UndoOracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let clock = &scenario.clock;
        let is_exact = clock.offset_max.is_zero() && clock.tick.is_zero() && clock.drift_max_ppm == 0;
        let jumps = |fault: &Fault| matches!(fault.kind, FaultKind::ClockJump { .. });
        let may_jump = scenario.nemesis.is_some_and(|nemesis| nemesis.clock_jump > 0);
        Self {
            has_exact_clocks: is_exact && !may_jump && !scenario.all_faults().any(jumps),
        }
    }

    /// Checks an update to `node`'s disk, which held or received `writes` of `key`, and now holds `after`.
    pub fn on_update(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        (node, key): (NodeIndex, &Key),
        writes: impl Iterator<Item = WriteId>,
        after: &Siblings,
        is_applied_twice: impl Fn(&Version) -> bool,
        findings: &mut Findings,
    ) {
        let truth = snapshot.truth;
        let latest = after.visible(Policy::OneValue);
        let Some(shown) = latest.versions().first() else {
            return;
        };
        let Some(winner) = truth.of_version(shown) else {
            return;
        };
        if is_applied_twice(shown) {
            findings.skip(Skip::Retried);
            return;
        }

        findings.count(Invariant::NoUndo, 1);
        for write in writes {
            let knew = if truth.has_seen(write, winner) {
                "had seen it"
            } else if self.has_exact_clocks && truth.follows(write, winner) {
                "had already been told that it was applied"
            } else {
                continue;
            };

            let facts = found(ViolationKind::Returned, node.id(), snapshot.at_ns)
                .key(key)
                .write(winner)
                .successor(write);
            findings.add(Invariant::NoUndo, facts, || {
                let at = seconds(snapshot.at_ns);
                format!(
                    "{winner} of {key} is shown at {node} since {at}, and undoes {write}, whose writer {knew}"
                )
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::time::WallTime;

    use super::*;
    use crate::oracles::test_history::{TestHistory, dot, key, siblings, version};

    /// Returns the findings for two siblings. The second client read the first write if `has_read` is set.
    /// The first write has the later timestamp if `is_later` is set.
    fn check_siblings(has_exact_clocks: bool, has_read: bool, is_later: bool) -> Vec<String> {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        history.mark_acknowledged(first);
        let second = if has_read {
            history.write(&[first])
        } else {
            history.write(&[])
        };
        let at = |version, time| Version {
            written_at: WallTime(time),
            ..version
        };
        let after = siblings(&[
            at(version(dot(1, 1), &[], 1), if is_later { 9 } else { 5 }),
            at(version(dot(2, 1), &[], 2), 7),
        ]);
        let mut findings = Findings::new(Policy::LastWriteWins);
        let snapshot = history.snapshot(7_000_000);
        let writes = [first, second].into_iter();
        UndoOracle { has_exact_clocks }.on_update(
            &snapshot,
            (NodeIndex::from_number(2), &key()),
            writes,
            &after,
            |_| false,
            &mut findings,
        );
        findings.examples(Invariant::NoUndo).to_vec()
    }

    #[test]
    fn a_write_may_not_win_against_one_whose_client_had_seen_it() {
        assert_eq!(
            check_siblings(false, true, true),
            ["w1 of b/k is shown at n2 since 0.007 s, and undoes w2, whose writer had seen it"]
        );
        assert_eq!(check_siblings(true, true, false), [] as [&str; 0]);
    }

    #[test]
    fn consecutive_writes_of_one_client_are_checked_if_clocks_are_exact() {
        assert_eq!(check_siblings(false, false, true), [] as [&str; 0]);
        assert_eq!(
            check_siblings(true, false, true),
            [
                "w1 of b/k is shown at n2 since 0.007 s, and undoes w2, whose writer had already been told \
              that it was applied"
            ]
        );
    }
}
