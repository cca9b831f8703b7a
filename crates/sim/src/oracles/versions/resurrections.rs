//! The `NoResurrect` invariant during a run: once all nodes have reaped a tombstone, the versions it superseded must
//! not reappear.
//!
//! Until then, a copy of the tombstone suppresses those versions. Even a stale disk must not pass anything on, because
//! its node detects that it is stale. A version may reappear only if a causal history was pruned, or if a request was
//! executed twice.

use std::collections::BTreeSet;

use cartwheel_check::{Skip, ViolationKind, WriteId};
use cartwheel_core::id::NodeId;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Input, Status, Update};

use crate::oracles::facts::{Applied, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::oracles::old_data::replicates_fences;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;
use crate::workload::Truth;

#[derive(Debug, Default)]
pub struct ResurrectionOracle {
    /// The nodes that have not served since their disks were restored.
    unused: BTreeSet<NodeId>,
}

impl Subscriber for ResurrectionOracle {
    fn disk_lost(&mut self, _: Scene<'_>, node: NodeId) {
        self.unused.remove(&node);
    }

    fn disk_restored(&mut self, _: Scene<'_>, node: NodeId) {
        self.unused.insert(node);
    }

    fn rolled_back(&mut self, _: Scene<'_>) {
        self.unused.clear();
    }

    /// Checks that a node does not start to serve from a snapshot with a reaped value, unless it cannot know.
    fn received(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        _: &Input,
    ) {
        if !self.unused.contains(&node) || !snapshot.status(node).is_some_and(|status| status.serves()) {
            return;
        }
        self.unused.remove(&node);

        let is_intact = |other: Status<'_>| other.serves() && !evidence.may_lack_data(other.node());
        let can_know = snapshot.statuses().any(is_intact) && !evidence.may_be_misled(snapshot, node);
        if !can_know || !replicates_fences(snapshot, node) || evidence.losses.is_damaged(node) {
            return;
        }

        let truth = snapshot.truth;
        for (key, state) in snapshot.disk(node).states() {
            let is_reaped = |write: &WriteId| {
                evidence.reaped_tombstones.is_reaped(truth, key, *write)
                    && !truth.is_delete(*write)
                    && !evidence.pruning.may_return(*write)
            };
            if state.is_found()
                && let Some(write) = truth.of_siblings(state).find(is_reaped)
            {
                let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
                findings.add(Invariant::NoResurrect, facts, || {
                    format!(
                        "{node} serves from a snapshot with {write} of {key}, which was deleted and reaped"
                    )
                });
            }
        }
    }

    /// Stale disks hold and share deleted versions until their nodes find out, but those must not spread any further.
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
        let (Update::Merge { siblings, .. } | Update::Rebuild { siblings, .. }) = applied.update else {
            return;
        };
        let key = applied.key;
        let Some((superseded, fence)) = evidence.reaped_tombstones.superseded(key) else {
            return;
        };

        let merge = Merge {
            incoming: siblings,
            after: &applied.change.siblings,
            stale_fence: evidence.stale_disks.fence_of(snapshot, node),
        };
        for write in merge.arrivals(snapshot.truth, fence) {
            if !snapshot.truth.is_among(write, superseded) {
                continue;
            }
            if evidence.may_return(write) || evidence.stale_disks.may_share(node, write) {
                findings.skip(Skip::MayReturn);
                continue;
            }
            let facts = found(ViolationKind::Returned, node, snapshot.at_ns)
                .key(key)
                .write(write);
            return findings.add(Invariant::NoResurrect, facts, || {
                let at = seconds(snapshot.at_ns);
                format!("{write} of {key} reached {node} at {at}: it had been deleted, and all nodes had reaped the tombstone")
            });
        }
    }
}

/// An update of a disk, which receives `incoming` and then holds `after`.
struct Merge<'a> {
    incoming: &'a Siblings,
    after: &'a Siblings,
    /// The fence of the node, if its disk is stale.
    stale_fence: Option<u64>,
}

impl Merge<'_> {
    /// Returns the writes that must not have been deleted behind `fence`. A stale disk may hold those already. It
    /// cannot refuse a late one either, until its node has learned of that fence again.
    fn arrivals(&self, truth: &Truth, fence: u64) -> Vec<WriteId> {
        let incoming = truth.of_siblings(self.incoming);
        match self.stale_fence {
            None => incoming.chain(truth.of_siblings(self.after)).collect(),
            Some(known) if known < fence => Vec::new(),
            Some(_) => {
                let is_stored = |write: &WriteId| truth.of_siblings(self.after).any(|held| held == *write);
                incoming.filter(is_stored).collect()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::evidence::Evidence;
    use crate::oracles::test_history::{TestHistory, dot, found_after, key, merge, siblings, version};

    /// Returns a history whose second write, a tombstone, has superseded the first.
    fn deleted() -> TestHistory {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        history.write(&[first]);
        history
    }

    fn state(request: u128) -> Siblings {
        siblings(&[version(dot(1, request as u64), &[], request)])
    }

    #[test]
    fn a_version_may_not_return_after_all_nodes_have_reaped_its_tombstone() {
        let history = deleted();
        let snapshot = history.snapshot(2_000_000);
        let mut evidence = Evidence::default();
        evidence
            .reaped_tombstones
            .on_reaped(&snapshot, &key(), &state(2), 5);
        evidence.reaped_tombstones.on_merge(&snapshot, &key());

        let check = |request| {
            found_after(Invariant::NoResurrect, &snapshot, &evidence, |scene| {
                let states = [&siblings(&[]), &state(request), &state(request)];
                merge(&mut ResurrectionOracle::default(), scene, NodeId(3), states);
            })
        };
        assert_eq!(
            check(1),
            ["w1 of b/k reached n3 at 0.002 s: it had been deleted, and all nodes had reaped the tombstone"]
        );
        assert_eq!(
            check(2),
            [] as [&str; 0],
            "the tombstone itself may, and is reaped again"
        );
    }

    #[test]
    fn only_a_stale_disk_may_receive_a_deleted_version_and_store_it_only_if_it_lacks_the_fence() {
        let history = deleted();
        let is_checked = |after, stale_fence| {
            let merge = Merge {
                incoming: &state(1),
                after: &state(after),
                stale_fence,
            };
            merge.arrivals(history.snapshot(0).truth, 5).contains(&WriteId(1))
        };
        assert!(!is_checked(1, Some(4)) && is_checked(1, Some(5)));
        assert!(!is_checked(2, Some(5)) && is_checked(2, None));
    }
}
