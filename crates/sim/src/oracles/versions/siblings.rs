//! The `SiblingBound` invariant during a run: of two siblings on one disk, neither was written by a client
//! that had seen the other. A key therefore never has more siblings than concurrent writes.
//!
//! A write is exempt if it was retried and applied twice, or if its own dot was pruned from a causal history.
//! Unless histories are truncated for a study, no member's disk may have had it then, and a snapshot or a message
//! must have had it.

use cartwheel_check::{Skip, ViolationKind, WriteId};
use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Siblings, Version};

use crate::oracles::facts::{Applied, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;
use crate::workload::Truth;

#[derive(Debug, Default)]
pub struct SiblingOracle;

impl Subscriber for SiblingOracle {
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
            key, before, change, ..
        } = *applied;
        let after = &change.siblings;
        if after.versions().len() < 2 {
            return;
        }

        for (old, newer) in Self::new_pairs(before, after) {
            let Some((old_id, newer_id)) = Self::find_false_pair(snapshot.truth, old, newer) else {
                continue;
            };
            let request = snapshot.truth.own_request(old.request, &old.value);
            if evidence.repeats.is_excused(request) || evidence.pruning.may_return(old_id) {
                findings.skip(Skip::MayReturn);
                continue;
            }

            let facts = found(ViolationKind::KeptBeside, node, snapshot.at_ns)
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
}

impl SiblingOracle {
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
    use cartwheel_core::id::RequestId;

    use super::*;
    use crate::oracles::evidence::Evidence;
    use crate::oracles::test_history::{TestHistory, dot, found_after, merge, siblings, version};

    fn check_siblings(is_revived: bool, is_applied_twice: bool) -> Vec<String> {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        history.write(&[first]);
        let mut evidence = Evidence::default();
        if is_revived {
            evidence.pruning.revived.insert(first);
        }
        for _ in 0..=u8::from(is_applied_twice) {
            evidence.repeats.on_dot(RequestId(1), true);
        }

        let before = siblings(&[version(dot(1, 1), &[], 1)]);
        let after = siblings(&[version(dot(1, 1), &[], 1), version(dot(2, 1), &[], 2)]);
        found_after(
            Invariant::SiblingBound,
            &history.snapshot(7_000_000),
            &evidence,
            |scene| merge(&mut SiblingOracle, scene, NodeId(2), [&before, &after, &after]),
        )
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
    fn revived_writes_and_retried_requests_are_not_reported() {
        assert_eq!(check_siblings(true, false), [] as [&str; 0]);
        assert_eq!(check_siblings(false, true), [] as [&str; 0]);
    }
}
