//! The `HandoffSafe` invariant: a node drops data only if the right other nodes hold it durably.
//!
//! Data can leave a disk in three ways:
//!
//! - *Handoff* drops a record from a node that is not one of its homes. At that moment, every home must
//!   durably hold a state that covers the record. The homes may be those of any ring version that was in use
//!   when the node decided.
//! - *Hint delivery* deletes a hint. At that moment, the home must durably hold the hinted state.
//! - *Reaping* drops a tombstone from a home. At that moment, no member's disk may hold anything it
//!   superseded.
//!
//! The last durable copy of an acknowledged write must never be dropped, except by reaping a tombstone.
//!
//! A home may lose a copy to a fault after acknowledging it. The node that then drops its own copy is not to
//! blame, even if that was the last one.

use std::collections::BTreeSet;

use cartwheel_check::{Skip, Violation, ViolationKind, WriteId};
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::version::Siblings;
use cartwheel_core::{Event, Key, Output, Update};

use super::hints::HintId;
use crate::oracles::Findings;
use crate::oracles::evidence::Evidence;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::facts::{Applied, RemovalCause, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::oracles::requests::durable::Claim;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::{join, seconds};
use crate::workload::{Truth, WriteSet};
use crate::world::cluster_snapshot::ClusterSnapshot;

/// How long before the removal was requested a home may have acknowledged the record.
const ACKNOWLEDGED_WITHIN_NS: u64 = 5_000_000_000;

#[derive(Debug, Default)]
pub struct HandoffOracle {
    /// The state for which each hint was last stored.
    hinted: Lookup<HintId, Siblings>,
}

/// A record or a hint that leaves a disk.
#[derive(Clone, Copy, Debug)]
pub struct Removal<'a> {
    pub node: NodeId,
    pub key: &'a Key,
    /// The state of the record before the removal.
    pub state: &'a Siblings,
    /// The earliest time at which the node may have requested the removal. Earlier than now if its disk
    /// stalled.
    pub requested_ns: u64,
}

impl Subscriber for HandoffOracle {
    fn crashed(&mut self, _: Scene<'_>, node: NodeId) {
        self.hinted.retain(|hint, _| hint.holder != node);
    }

    fn removing(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        removal: Removal<'_>,
        cause: RemovalCause<'_>,
    ) {
        match cause {
            RemovalCause::HintDelivered { home, is_record_gone } => {
                Self::on_hint_deleted(snapshot, &evidence.losses, removal, home, findings);
                if is_record_gone {
                    Self::check_last_copy(snapshot, evidence, removal, &[vec![home]], findings);
                }
            }
            RemovalCause::Handoff { receivers } => {
                Self::on_handoff(snapshot, &evidence.losses, removal, receivers, findings);
                Self::check_last_copy(snapshot, evidence, removal, receivers, findings);
            }
            RemovalCause::Reaping => {
                Self::on_reaped(
                    snapshot,
                    removal,
                    |write| evidence.may_return(write),
                    evidence.stale_disks.nodes(),
                    findings,
                );
            }
        }
    }

    /// Checks that a node releases the hint of a changed record only if the home has what the hint stood for.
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
            key, update, change, ..
        } = *applied;
        let id = |home: &NodeId| HintId {
            holder: node,
            home: *home,
            key: key.clone(),
        };
        match update {
            Update::Coordinate {
                hint_home: Some(home),
                ..
            }
            | Update::Merge {
                hint_home: Some(home),
                ..
            }
            | Update::AddHint { home } => {
                self.hinted.insert(id(home), change.siblings.clone());
            }
            Update::Redirect { home, to } => {
                if let Some(hinted) = self.hinted.remove(&id(home))
                    && to.is_empty()
                    && snapshot
                        .homes_by_ring(key)
                        .iter()
                        .all(|homes| homes.contains(home))
                {
                    let removal = evidence.removal(snapshot, node, key, &hinted);
                    Self::on_hint_deleted(snapshot, &evidence.losses, removal, *home, findings);
                }
            }
            Update::DeleteHint { home, delivered, .. } if change.siblings.digest() == *delivered => {
                self.hinted.remove(&id(home));
            }
            _ => {}
        }
    }

    /// Checks the records that a node takes along when it leaves, as if it had dropped them.
    fn emitted(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        if !matches!(output, Output::Event(Event::MemberChanged { node: member, status: MemberStatus::Left }) if *member == node)
        {
            return;
        }
        let disk = snapshot.disk(node);
        for key in disk.keys().filter(|key| evidence.is_of_workload(key)) {
            if evidence.losses.is_lost_while_leaving(node, key) {
                findings.skip(Skip::DataLost);
                continue;
            }
            let removal = Removal {
                node,
                key,
                state: disk.read(key),
                requested_ns: snapshot.at_ns,
            };
            Self::on_handoff(
                snapshot,
                &evidence.losses,
                removal,
                &snapshot.homes_by_ring(key),
                findings,
            );
        }
    }
}

impl HandoffOracle {
    /// Called when a node drops a record because it is not one of its homes.
    pub fn on_handoff(
        snapshot: &ClusterSnapshot<'_>,
        losses: &Losses,
        removal: Removal<'_>,
        receivers: &[Vec<NodeId>],
        findings: &mut Findings,
    ) {
        findings.count(Invariant::HandoffSafe, 1);
        let holds = |home| home != removal.node && holds_record(snapshot, losses, removal, home);
        if let Some(home) = find_missing_home(receivers, holds) {
            let problem = format!("the home {home} does not hold it durably");
            removal.report(snapshot, Missing::State(removal.state), &problem, findings);
        }
    }

    pub fn on_hint_deleted(
        snapshot: &ClusterSnapshot<'_>,
        losses: &Losses,
        removal: Removal<'_>,
        home: NodeId,
        findings: &mut Findings,
    ) {
        findings.count(Invariant::HandoffSafe, 1);
        if !holds_record(snapshot, losses, removal, home) {
            let problem = format!("{home}, for which it had a hint, does not hold it durably");
            removal.report(snapshot, Missing::State(removal.state), &problem, findings);
        }
    }

    /// Checks that a home may drop a tombstone.
    pub fn on_reaped(
        snapshot: &ClusterSnapshot<'_>,
        removal: Removal<'_>,
        may_return: impl Fn(WriteId) -> bool,
        stale_disks: &BTreeSet<NodeId>,
        findings: &mut Findings,
    ) {
        findings.count(Invariant::HandoffSafe, 1);
        let superseded = snapshot.superseded_by(removal.state);

        for (holder, held) in snapshot.copies(removal.key) {
            if holder == removal.node || has_departed(snapshot, holder, removal.node) {
                continue;
            }
            // Until it has rejoined, a node can still detect that its disk is stale.
            if stale_disks.contains(&holder) && !has_rejoined(snapshot, holder, removal.node) {
                continue;
            }

            for older in snapshot.truth.of_siblings(held) {
                if !snapshot.truth.is_among(older, &superseded) {
                    continue;
                }
                if may_return(older) {
                    findings.skip(Skip::MayReturn);
                    continue;
                }

                let problem = format!("{holder} still holds {older}, which it superseded");
                let facts = removal.facts(snapshot, &problem).write(older);
                findings.add(Invariant::HandoffSafe, facts, || {
                    removal.describe(snapshot, &problem)
                });
                return;
            }
        }
    }

    /// Checks that a drop did not remove the last copy. If all `receivers` in one list have acknowledged the record and
    /// then lost it to faults, those are to blame.
    pub fn check_last_copy(
        snapshot: &ClusterSnapshot<'_>,
        evidence: &Evidence,
        removal: Removal<'_>,
        receivers: &[Vec<NodeId>],
        findings: &mut Findings,
    ) {
        let Some(acked) = evidence
            .acked
            .get(removal.key)
            .filter(|_| !evidence.have_lost_record(removal, receivers))
        else {
            return;
        };

        let mut kept = WriteSet::default();
        for process in snapshot.processes.iter().filter(|process| process.exists) {
            // A dropped record stays durable until the drop is synced, so only disks that still return the
            // record count.
            if !process.disk.read(removal.key).is_empty() {
                kept.join(&snapshot.truth.known_in(process.disk.durable(removal.key)));
            }
        }
        if let Some(spent) = evidence.losses.spent.get(removal.key) {
            kept.join(spent);
        }

        if let Some(write) = find_last_copy(snapshot.truth, removal.state, &acked.writes, &kept) {
            let problem = format!("it was the last durable copy of {write}");
            removal.report(snapshot, Missing::Write(write), &problem, findings);
        }
    }
}

/// Returns whether both nodes know that `node` is no longer a member. It then sends no more data.
fn has_departed(snapshot: &ClusterSnapshot<'_>, node: NodeId, home: NodeId) -> bool {
    [node, home].into_iter().all(|observer| {
        snapshot
            .status(observer)
            .is_some_and(|status| status.cluster().is_gone(node))
    })
}

fn has_rejoined(snapshot: &ClusterSnapshot<'_>, node: NodeId, home: NodeId) -> bool {
    let Some(status) = snapshot.status(node) else {
        return false;
    };
    let view = snapshot.status(home).map(|status| status.cluster());
    status.serves() && view.is_none_or(|view| !view.is_gone(node) && status.cluster().fence >= view.fence)
}

/// Returns a home that is missing the record, unless all homes of some ring version hold it. `homes` is
/// grouped by ring version.
fn find_missing_home(homes: &[Vec<NodeId>], holds: impl Fn(NodeId) -> bool) -> Option<NodeId> {
    let missing = |homes: &Vec<NodeId>| homes.iter().copied().find(|home| !holds(*home));
    if homes.iter().any(|homes| missing(homes).is_none()) {
        None
    } else {
        homes.last().and_then(missing)
    }
}

/// Finds a write in `state` that no other disk has, and that is acknowledged or has seen an acknowledged
/// write.
fn find_last_copy(truth: &Truth, state: &Siblings, acked: &WriteSet, kept: &WriteSet) -> Option<WriteId> {
    truth.of_siblings(state).find(|write| {
        let known = truth.known_to([*write].into_iter());
        // The two sets intersect if removing the acknowledged writes makes `known` smaller.
        let is_acked = known.without(acked).count() < known.without(&WriteSet::default()).count();
        is_acked && !truth.is_among(*write, kept)
    })
}

fn holds_record(snapshot: &ClusterSnapshot<'_>, losses: &Losses, removal: Removal<'_>, home: NodeId) -> bool {
    let claim = Claim {
        node: home,
        key: removal.key,
        state: removal.state,
        since_ns: removal.requested_ns.saturating_sub(ACKNOWLEDGED_WITHIN_NS),
    };
    claim.holds(snapshot, losses)
}

impl Removal<'_> {
    fn report(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        missing: Missing<'_>,
        problem: &str,
        findings: &mut Findings,
    ) {
        let facts = self.facts(snapshot, problem);
        findings.add_missing(Invariant::HandoffSafe, self.key, missing, facts, || {
            self.describe(snapshot, problem)
        });
    }

    pub(crate) fn facts(&self, snapshot: &ClusterSnapshot<'_>, problem: &str) -> Violation {
        found(ViolationKind::DroppedEarly, self.node, snapshot.at_ns)
            .key(self.key)
            .detail(problem)
    }

    pub(crate) fn describe(&self, snapshot: &ClusterSnapshot<'_>, but: &str) -> String {
        let Self { node, key, state, .. } = self;
        let writes = join(snapshot.truth.of_siblings(state), "+");
        let at = seconds(snapshot.at_ns);
        format!("{node} dropped {writes} of {key} at {at}, but {but}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_history::{TestHistory, dot, siblings, version};

    const HOMES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    #[test]
    fn a_record_may_not_be_dropped_while_one_home_lacks_it() {
        let other = vec![NodeId(4), NodeId(5), NodeId(6)];
        assert_eq!(
            find_missing_home(&[HOMES.to_vec()], |home| home != NodeId(2)),
            Some(NodeId(2))
        );
        assert_eq!(find_missing_home(&[HOMES.to_vec()], |_| true), None);
        assert_eq!(
            find_missing_home(&[HOMES.to_vec(), other.clone()], |home| home.0 > 3),
            None,
            "the ring moved on"
        );
        assert_eq!(
            find_missing_home(&[HOMES.to_vec(), other], |home| home.0 > 1 && home.0 < 6),
            Some(NodeId(6))
        );
    }

    #[test]
    fn only_the_last_copy_of_an_acknowledged_write_is_reported() {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        let second = history.write(&[first]);
        let snapshot = history.snapshot(0);
        let state = siblings(&[version(dot(1, 2), &[], 2)]);
        let places = |writes: &[WriteId]| {
            let mut places = WriteSet::default();
            writes
                .iter()
                .for_each(|write| places.insert(snapshot.truth.place(*write).unwrap()));
            places
        };
        let find_last_copy = |acked: &[WriteId], kept: &[WriteId]| {
            find_last_copy(snapshot.truth, &state, &places(acked), &places(kept))
        };
        assert_eq!(
            find_last_copy(&[first], &[first]),
            Some(second),
            "it carries the acknowledged one"
        );
        assert_eq!(find_last_copy(&[second], &[first, second]), None);
        assert_eq!(find_last_copy(&[], &[]), None, "nothing was acknowledged");
    }
}
