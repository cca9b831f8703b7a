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

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Skip, Violation, ViolationKind, WriteId};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::Siblings;

use super::hints::HintId;
use crate::oracles::Findings;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::evidence::one_value::Missing;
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
    acked: BTreeMap<Key, AckedWrites>,
    /// For each node and key that it has asked its store to drop: the key's homes at that moment, with one
    /// list for each ring version in use. There is no entry if the node was itself a home.
    receivers: Lookup<(NodeId, Key), Vec<Vec<NodeId>>>,
    /// The state for which each hint was last stored.
    hinted: Lookup<HintId, Siblings>,
}

#[derive(Debug)]
pub struct AckedWrites {
    /// The latest of the writes, for looking up the others in the ground truth.
    pub latest: WriteId,
    pub writes: WriteSet,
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

impl HandoffOracle {
    pub fn on_write_acknowledged(&mut self, snapshot: &ClusterSnapshot<'_>, key: &Key, write: WriteId) {
        if let Some(place) = snapshot.truth.place(write) {
            let acked = self.acked.entry(key.clone()).or_insert_with(|| AckedWrites {
                latest: write,
                writes: WriteSet::default(),
            });
            acked.latest = acked.latest.max(write);
            acked.writes.insert(place);
        }
    }

    pub fn forget_before(&mut self, key: &Key, floor: usize) {
        if let Some(acked) = self.acked.get_mut(key) {
            acked.writes.forget_before(floor);
        }
    }

    pub fn acked(&self) -> impl Iterator<Item = (&Key, &AckedWrites)> {
        self.acked.iter()
    }

    pub fn on_hint_stored(&mut self, holder: NodeId, home: NodeId, key: &Key, state: &Siblings) {
        let key = key.clone();
        self.hinted.insert(HintId { holder, home, key }, state.clone());
    }

    pub fn take_hint(&mut self, holder: NodeId, home: NodeId, key: &Key) -> Option<Siblings> {
        let key = key.clone();
        self.hinted.remove(&HintId { holder, home, key })
    }

    pub fn on_crash(&mut self, node: NodeId) {
        self.hinted.retain(|hint, _| hint.holder != node);
    }

    /// Called when `node` decides to drop `key`. The ring can change before a slow disk does so.
    pub fn on_drop_requested(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) {
        if snapshot
            .ring(node)
            .is_some_and(|ring| ring.is_home(node, key.token(), snapshot.n))
        {
            self.receivers.remove(&(node, key.clone()));
        } else {
            self.receivers
                .insert((node, key.clone()), snapshot.homes_by_ring(key));
        }
    }

    /// Returns the homes to which `node` has handed `key` off, or `None` if it drops the key as a home.
    pub fn receivers(&self, node: NodeId, key: &Key) -> Option<Vec<Vec<NodeId>>> {
        self.receivers.get(&(node, key.clone())).cloned()
    }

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

    pub fn check_last_copy(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        losses: &Losses,
        removal: Removal<'_>,
        findings: &mut Findings,
    ) {
        let Some(acked) = self.acked.get(removal.key) else {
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
        if let Some(spent) = losses.spent.get(removal.key) {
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
