//! The `TreeTruth` invariant: each Merkle tree on a disk equals one rebuilt from the disk's records.

use cartwheel_check::ViolationKind;
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Ring;

use crate::oracles::Findings;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;
use crate::world::disk::Disk;

#[derive(Debug, Default)]
pub struct TreeOracle;

impl Subscriber for TreeOracle {
    fn crashed(&mut self, scene: Scene<'_>, node: NodeId) {
        check_node(scene, node, "after it stopped");
    }

    fn disk_lost(&mut self, scene: Scene<'_>, node: NodeId) {
        check_node(scene, node, "after the disk was wiped");
    }

    fn key_lost(&mut self, scene: Scene<'_>, node: NodeId, _: &Key) {
        check_node(scene, node, "after a key was wiped");
    }

    fn inspected(&mut self, scene: Scene<'_>, in_turn: NodeId) {
        check_node(scene, in_turn, "during a periodic check");
    }

    fn ended(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        _: &Ring,
    ) {
        for node in NodeIndex::all(snapshot.processes.len()) {
            check(
                snapshot.at_ns,
                node,
                "at the end",
                snapshot.disk(node.id()),
                findings,
            );
        }
    }
}

fn check_node(
    Scene {
        snapshot, findings, ..
    }: Scene<'_>,
    node: NodeId,
    what: &str,
) {
    check(
        snapshot.at_ns,
        NodeIndex::from_id(node),
        what,
        snapshot.disk(node),
        findings,
    );
}

/// Checks all Merkle trees of `node`. `what` describes the occasion, such as `after a crash`.
fn check(at_ns: u64, node: NodeIndex, what: &str, disk: &Disk, findings: &mut Findings) {
    findings.count(Invariant::TreeTruth, 1);
    for partition in disk.wrong_trees() {
        let facts = found(ViolationKind::Other, node.id(), at_ns);
        findings.add(Invariant::TreeTruth, facts, || {
            let at = seconds(at_ns);
            let partition = partition.0;
            format!("the tree of partition {partition} at {node} differs from its records at {at}, {what}")
        });
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::Update;
    use cartwheel_core::id::StoreId;
    use cartwheel_core::storage::Ticket;
    use cartwheel_core::version::Policy;

    use super::*;
    use crate::oracles::test_history::{dot, key, siblings, version};

    #[test]
    fn a_record_that_is_missing_in_its_tree_is_reported() {
        let policy = Policy::KeepSiblings;
        let merge = |counter| {
            let siblings = siblings(&[version(dot(1, counter), &[], 1)]);
            Update::Merge {
                siblings,
                hint_home: None,
                policy,
                writer: None,
            }
        };
        let mut disk = Disk::new(StoreId(1), 8);
        disk.apply(Ticket(1), &key(), &merge(1)).unwrap();
        let mut findings = Findings::new(policy);
        check(
            1_000_000,
            NodeIndex::from_number(3),
            "after a crash",
            &disk,
            &mut findings,
        );
        assert_eq!(findings.examples(Invariant::TreeTruth), [] as [&str; 0]);
        disk.forget_in_trees(&key());
        check(
            1_000_000,
            NodeIndex::from_number(3),
            "after a crash",
            &disk,
            &mut findings,
        );
        let partition = key().token().partition(8).0;
        let expected = format!(
            "the tree of partition {partition} at n3 differs from its records at 0.001 s, after a crash"
        );
        assert_eq!(findings.examples(Invariant::TreeTruth), [expected]);
    }
}
