//! The `NewHomesWhole` invariant: gets switch to a partition's new homes only once those durably hold what
//! the old homes had.
//!
//! New homes fetch a partition after every member has learned of the change. The oracle therefore records the
//! old homes' records whenever a member learns of it, and inspects the new homes' disks as soon as any node
//! takes the next step. This needs no client get, and gives anti-entropy no time to hide a gap.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{Phase, Ring, RingVersion};
use cartwheel_core::version::{Siblings, Version};

use crate::oracles::Findings;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::{found, number};
use crate::oracles::requests::durable::{Claim, covers};
use crate::scenario::invariant::Invariant;
use crate::util::words::{join, seconds};
use crate::workload::Truth;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct RingStepOracle {
    /// Each change, keyed by the ring version of its next step. The entry is `None` once checked.
    changes: BTreeMap<RingVersion, Option<RingChange>>,
}

#[derive(Debug)]
struct RingChange {
    ring: Ring,
    began_ns: u64,
    /// Whether the node that began the change knew of bucket properties, so that a key may have fewer homes.
    has_props: bool,
    informed_members: BTreeSet<NodeId>,
    /// The old homes' durable records at the time the last of these members learned of the change.
    records: Vec<OldRecord>,
}

#[derive(Debug)]
struct OldRecord {
    home: NodeId,
    key: Key,
    state: Siblings,
}

impl Subscriber for RingStepOracle {
    fn ring_changed(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
    ) {
        let Some(ring) = snapshot.ring(node) else { return };
        if ring.phase() == Some(Phase::Copying) {
            self.on_change_learned(snapshot, node, ring);
            return;
        }

        // A single merge of two cluster states can take both remaining steps.
        let is_due = |version: RingVersion, change: &RingChange| {
            version == ring.version() || change.ring.advanced().advanced().version() == ring.version()
        };
        for (version, entry) in &mut self.changes {
            if let Some(mut change) = entry.take_if(|change| is_due(*version, change)) {
                // The check needs the ground truth, which does not cover the ledger's keys.
                change
                    .records
                    .retain(|record| evidence.is_of_workload(&record.key));
                change.check(snapshot, &evidence.losses, node, findings);
            }
        }
    }
}

impl RingStepOracle {
    fn on_change_learned(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, ring: &Ring) {
        let cluster = snapshot.status(node).map(|status| status.cluster());
        let entry = self.changes.entry(ring.advanced().version()).or_insert_with(|| {
            Some(RingChange {
                ring: ring.clone(),
                began_ns: snapshot.at_ns,
                has_props: cluster
                    .is_some_and(|cluster| !cluster.props.is_empty() || !cluster.types.is_empty()),
                informed_members: BTreeSet::new(),
                records: Vec::new(),
            })
        });
        let Some(change) = entry else { return };

        // Nobody waits for a non-member, so it may learn of the change after fetching has started.
        let is_awaited = cluster.is_some_and(|cluster| cluster.is_active(node)) && !is_gone(snapshot, node);
        if !is_awaited {
            return;
        }

        if change.informed_members.insert(node) {
            change.note_records(snapshot);
        }
    }
}

impl RingChange {
    /// Returns the nodes that must fetch `key` from `old`.
    fn new_homes(&self, snapshot: &ClusterSnapshot<'_>, old: NodeId, key: &Key) -> Vec<NodeId> {
        // A bucket with a lower `n_val` uses only the first homes of a partition. A node can join those
        // although it was already one of the N homes, so the transfers for both numbers count.
        let n_val = self
            .has_props
            .then(|| snapshot.replicas(old, key).min(snapshot.n));

        let mut all = Vec::new();
        for n in n_val.into_iter().chain([snapshot.n]) {
            let (new_homes, old_homes) = self.ring.transfer(self.ring.partition(key.token()), n);
            if old_homes.contains(&old) {
                all.extend(new_homes);
            }
        }
        all
    }

    fn note_records(&mut self, snapshot: &ClusterSnapshot<'_>) {
        self.records.clear();
        for old in self.ring.members() {
            let disk = snapshot.disk(*old);
            for key in disk.keys() {
                // A fetch no longer finds a reaped tombstone whose removal waits for its sync.
                let is_current = covers(snapshot.truth, disk.read(key), disk.durable(key));
                if is_current && !self.new_homes(snapshot, *old, key).is_empty() {
                    self.records.push(OldRecord {
                        home: *old,
                        key: key.clone(),
                        state: disk.durable(key).clone(),
                    });
                }
            }
        }
    }

    /// Returns whether `old` lost `state` during the change, and so perhaps before the new homes could fetch it.
    fn is_lost_by_old_home(
        &self,
        snapshot: &ClusterSnapshot<'_>,
        losses: &Losses,
        old: NodeId,
        key: &Key,
        state: &Siblings,
    ) -> bool {
        let mut destroyed = losses.destroyed_since(self.began_ns, old, key);
        destroyed.any(|held| covers(snapshot.truth, held, state))
    }

    fn check(&self, snapshot: &ClusterSnapshot<'_>, losses: &Losses, node: NodeId, findings: &mut Findings) {
        let since_ns = self.began_ns;
        for OldRecord {
            home: old,
            key,
            state,
        } in &self.records
        {
            let state = &without_forgotten(snapshot.truth, state);
            if is_gone(snapshot, *old) {
                findings.skip(Skip::ClusterChanged);
                continue;
            }

            // The old home has reaped this tombstone, perhaps before the fetch.
            if !state.is_found() && losses.is_dropped_since(since_ns, *old, key) {
                continue;
            }

            findings.count(Invariant::NewHomesWhole, 1);
            let lacks = |new: &NodeId| {
                let claim = Claim {
                    node: *new,
                    key,
                    state,
                    since_ns,
                };
                !claim.holds(snapshot, losses) && !is_gone(snapshot, *new)
            };
            if let Some(new) = self.new_homes(snapshot, *old, key).into_iter().find(lacks) {
                if self.is_lost_by_old_home(snapshot, losses, *old, key, state) {
                    findings.skip(Skip::DataLost);
                    continue;
                }

                let facts = found(ViolationKind::Other, node, snapshot.at_ns).peer(number(new));
                findings.add_missing(
                    Invariant::NewHomesWhole,
                    key,
                    Missing::State(state),
                    facts,
                    || {
                        let writes = join(snapshot.truth.of_siblings(state), "+");
                        let at = seconds(snapshot.at_ns);
                        format!(
                            "{node} switched to the new homes at {at}, but {new} lacks {writes} of {key}, \
                         which the old home {old} had"
                        )
                    },
                );
            }
        }
    }
}

/// Returns `state` without the writes that the run has forgotten. They have left all disks, and there is no
/// longer any record of what replaced them.
fn without_forgotten(truth: &Truth, state: &Siblings) -> Siblings {
    let is_remembered = |version: &&Version| {
        truth
            .of_version(version)
            .is_none_or(|write| !truth.is_forgotten(write))
    };
    Siblings::from_versions(state.versions().iter().filter(is_remembered).cloned().collect())
}

/// Returns whether `node` was destroyed, or any node considers it gone.
fn is_gone(snapshot: &ClusterSnapshot<'_>, node: NodeId) -> bool {
    !snapshot.process(node).exists || snapshot.statuses().any(|status| status.cluster().is_gone(node))
}
