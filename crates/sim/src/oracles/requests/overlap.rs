//! The `Overlap` invariant: while partitions change owners, the quorums of successive ring versions overlap.
//!
//! The oracle checks this in two ways:
//!
//! - *Requests*: suppose at least h homes acknowledged a put in each set of homes that it had to reach, and a
//!   later get was answered by hr homes of the set it reads from. If h + hr > N, the get must return the
//!   write or a version that has seen it, whatever happened to the ring in between.
//! - *Rings*: whenever a node switches ring versions, the oracle compares all versions in use by running
//!   nodes and their in-flight requests. In each partition, the homes that a get asks under one version must
//!   include a complete set of homes that a put must reach under the other.
//!
//! Two kinds of writes are exempt: those acknowledged before a fault destroyed a copy of their key, and those
//! acknowledged before or while rival rings were in use. Rival rings arise when two operators' commits
//! collide or a node serves with the old ring of a restored disk, and last until all nodes settle on one ring. Both
//! exemptions end once all homes hold the writes again, or the homes that lost them have [fetched their
//! data](rebuilds).

mod rebuilds;
mod rings;
mod subscriptions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cartwheel_check::{Exemption, ViolationKind, WriteId};
use cartwheel_core::id::{CallId, NodeId, RequestId};
use cartwheel_core::ring::{Ring, RingVersion};
use cartwheel_core::{Answer, Key};

use crate::oracles::Findings;
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::evidence::reaped_tombstones::ReapedTombstones;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::{join, seconds};
use crate::workload::{Truth, WriteSet};
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::nodes::process::Process;

#[derive(Debug, Default)]
pub struct OverlapOracle {
    rings: BTreeMap<RingVersion, Ring>,
    /// The pairs of a reader's and a writer's ring that were already checked.
    compared: BTreeSet<(RingVersion, RingVersion)>,
    /// Whether two commits collided or an old ring version reappeared, and the nodes have not yet settled on
    /// one ring.
    is_contested: bool,
    /// The latest ring that each node has adopted.
    adopted: BTreeMap<NodeId, RingVersion>,
    /// That ring, for the nodes that run on a restored disk. They cannot tell it from a current one while they
    /// hear no peer that knows better.
    forgotten: BTreeMap<NodeId, RingVersion>,
    acked: Lookup<Key, Arc<AckedWrites>>,
    /// The ring under which each node first received each put.
    puts: Lookup<(NodeId, RequestId), Ring>,
    gets: Lookup<(NodeId, CallId), PendingGet>,
}

#[derive(Clone, Debug, Default)]
struct AckedWrites {
    /// The key's [`effective_n`]. When it changes, the oracle forgets the earlier writes.
    n: u8,
    /// One of the writes, for looking up the others in the ground truth. It is the newest, because a long run
    /// forgets old writes, and the lookup fails for a forgotten one.
    example: Option<WriteId>,
    /// The writes, indexed by how many homes acknowledged them. If a put had to reach two sets of homes, the
    /// lower number counts.
    by_homes: Vec<WriteSet>,
    /// The writes that a get may miss, by exemption.
    exempt: BTreeMap<Exemption, WriteSet>,
    /// The homes that lost their copy while writes were exempt, each with its number of losses since it last
    /// fetched the key.
    losses: BTreeMap<NodeId, u32>,
    /// The writes that were exempt at each home's last loss. It need not fetch later ones, which may reach
    /// the other homes after they have replied.
    before_loss: BTreeMap<NodeId, WriteSet>,
}

#[derive(Debug)]
struct PendingGet {
    at_ns: u64,
    key: Key,
    ring: Ring,
    acked: Arc<AckedWrites>,
}

impl OverlapOracle {
    pub fn on_put(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, request: RequestId) {
        self.note_forgotten_rings(snapshot);
        if let Some(ring) = snapshot.ring(node) {
            self.puts.get_or_insert_with((node, request), || ring.clone());
        }
    }

    /// Called when `node` acknowledges the put. The nodes in `by` hold `write`.
    pub fn on_put_acknowledged(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        request: RequestId,
        key: &Key,
        write: WriteId,
        by: &[NodeId],
    ) {
        let Some(ring_at_start) = self.puts.get(&(node, request)) else {
            return;
        };
        let Some(current_ring) = snapshot.ring(node) else {
            return;
        };
        let Some(place) = snapshot.truth.place(write) else {
            return;
        };

        let n = effective_n(snapshot, node, key);
        let home_count = acknowledging_homes([ring_at_start, current_ring], key, n, by);

        // Copy on write: a pending get keeps the writes that were acknowledged when it started.
        let acked = Arc::make_mut(self.acked.get_or_default(key.clone()));
        if acked.n != n {
            // A pending get would keep the earlier writes, but not their exemptions.
            self.gets.retain(|_, get| get.key != *key);
            let by_homes = vec![WriteSet::default(); usize::from(n) + 1];
            *acked = AckedWrites {
                n,
                by_homes,
                ..AckedWrites::default()
            };
        }
        acked.example = acked.example.max(Some(write));
        acked.by_homes[home_count.min(usize::from(n))].insert(place);
    }

    pub fn on_get(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, call: CallId, key: &Key) {
        self.note_forgotten_rings(snapshot);
        self.end_exemptions(snapshot, key);
        let Some(ring) = snapshot.ring(node) else { return };
        let Some(acked) = self.acked.get(key) else { return };

        let get = PendingGet {
            at_ns: snapshot.at_ns,
            key: key.clone(),
            ring: ring.clone(),
            acked: acked.clone(),
        };
        self.gets.insert((node, call), get);
    }

    pub fn on_get_response(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        (node, call): (NodeId, CallId),
        answer: Option<&Answer>,
        reaped_tombstones: &ReapedTombstones,
        findings: &mut Findings,
    ) {
        let Some(get) = self.gets.remove(&(node, call)) else {
            return;
        };
        let Some(answer) = answer else {
            return;
        };
        let Some(current_ring) = snapshot.ring(node) else {
            return;
        };

        let partition = current_ring.partition(get.key.token());
        let count = |ring: &Ring| count_homes(ring.read_homes(partition, get.acked.n), &answer.by);
        let home_count = count(&get.ring).min(count(current_ring));
        let shown = reaped_tombstones.shown_by(snapshot.truth, &get.key, &answer.siblings);
        findings.count(Invariant::Overlap, 1);
        let Some(write) = self.find_unexcused(snapshot.truth, &get, shown, home_count, findings) else {
            return;
        };

        let facts = found(ViolationKind::StaleRead, node, snapshot.at_ns).write(write);
        findings.add_missing(Invariant::Overlap, &get.key, Missing::Write(write), facts, || {
            let began = seconds(get.at_ns);
            let at = seconds(snapshot.at_ns);
            let by = join(&answer.by, "+");
            let key = &get.key;
            let ring = current_ring.version();
            format!(
                "a read of {key} that began at {began} was answered by {node} at {at} on behalf of {by}, a \
                 quorum of the homes of {ring}, without {write}, which a quorum of all homes had \
                 acknowledged before, or anything that had seen it"
            )
        });
    }

    /// Finds a write that `get` wrongly missed. If exemptions excuse all that it missed, counts the last one
    /// that was needed.
    fn find_unexcused(
        &self,
        truth: &Truth,
        get: &PendingGet,
        shown: WriteSet,
        home_count: usize,
        findings: &mut Findings,
    ) -> Option<WriteId> {
        let mut write = get.acked.find_missing(truth, &shown, home_count)?;
        if self.is_contested {
            findings.exempt(Exemption::RivalRings);
            return None;
        }

        let mut accounted_for = shown;
        let acked = self.acked.get(&get.key);
        for (exemption, writes) in acked.iter().flat_map(|acked| &acked.exempt) {
            // Each lost copy takes only one home out of the overlap.
            let intact_count = home_count.saturating_sub(acked.map_or(0, |acked| acked.losses.len()));
            if *exemption == Exemption::CopyLost
                && let Some(survivor) = get.acked.find_missing(truth, &accounted_for, intact_count)
            {
                return Some(survivor);
            }

            accounted_for.join(writes);
            let Some(other) = get.acked.find_missing(truth, &accounted_for, home_count) else {
                findings.exempt(*exemption);
                return None;
            };
            write = other;
        }
        Some(write)
    }

    /// Called when a fault destroys `node`'s copies of the keys that satisfy `is_lost`.
    pub fn on_data_lost(&mut self, node: NodeId, is_lost: impl Fn(&Key) -> bool) {
        // Nothing is removed. `Lookup` has no iterator, and `change_each` does not pass the keys.
        self.acked.retain(|key, acked| {
            if is_lost(key) {
                Arc::make_mut(acked).on_copy_lost(node);
            }
            true
        });
    }

    pub fn is_contested(&self) -> bool {
        self.is_contested
    }

    /// Ends the exemptions for the writes to `key` that all its homes hold again, unless an in-flight get may
    /// already have missed them.
    fn end_exemptions(&mut self, snapshot: &ClusterSnapshot<'_>, key: &Key) {
        let Some(acked) = self.acked.get_mut(key).filter(|acked| !acked.exempt.is_empty()) else {
            return;
        };
        if self.gets.any(|get| get.key == *key) {
            return;
        }

        let acked = Arc::make_mut(acked);
        acked
            .exempt
            .retain(|_, writes| !all_homes_hold(snapshot, key, writes));
        if !acked.exempt.contains_key(&Exemption::CopyLost) {
            acked.losses.clear();
            acked.before_loss.clear();
        }
    }

    /// Clears `is_contested` once all nodes have settled on the same ring.
    pub fn inspect(&mut self, snapshot: &ClusterSnapshot<'_>) {
        if !self.is_contested {
            return;
        }

        let rings: Option<BTreeSet<_>> = snapshot.remaining().map(settled_ring).collect();
        if rings.is_some_and(|rings| rings.len() == 1) {
            self.is_contested = false;
            self.acked
                .change_each(|acked| Arc::make_mut(acked).exempt_all(Exemption::RivalRings));
        }
    }

    /// Forgets the writes whose index among the writes to `key` is below `floor`.
    pub fn forget_writes_before(&mut self, key: &Key, floor: usize) {
        if let Some(AckedWrites { by_homes, exempt, .. }) = self.acked.get_mut(key).map(Arc::make_mut) {
            for writes in by_homes.iter_mut().chain(exempt.values_mut()) {
                writes.forget_before(floor);
            }
        }
    }
}

impl AckedWrites {
    fn exempt_all(&mut self, exemption: Exemption) {
        let exempt = self.exempt.entry(exemption).or_default();
        for writes in &self.by_homes {
            exempt.join(writes);
        }
    }

    /// Finds a write that is not `shown`, although its quorum must overlap that of a get which `home_count`
    /// homes have answered.
    fn find_missing(&self, truth: &Truth, shown: &WriteSet, home_count: usize) -> Option<WriteId> {
        let mut overlapping = self
            .by_homes
            .iter()
            .enumerate()
            .filter(|(ack_count, _)| ack_count + home_count > usize::from(self.n));
        let place = overlapping.find_map(|(_, writes)| writes.without(shown).next())?;
        truth.write_at(self.example?, place)
    }
}

fn all_homes_hold(snapshot: &ClusterSnapshot<'_>, key: &Key, writes: &WriteSet) -> bool {
    snapshot.homes(key).iter().all(|&home| {
        let is_ready = snapshot
            .status(home)
            .is_some_and(|status| status.serves() && status.membership_idle());
        is_ready && writes.is_within(&snapshot.truth.known_in(snapshot.disk(home).durable(key)))
    })
}

fn settled_ring(process: &Process) -> Option<RingVersion> {
    let status = process.status()?;
    let is_settled =
        status.serves() && status.membership_idle() && status.handoff_open() + status.fetches() == 0;
    is_settled.then(|| status.oldest_ring())
}

/// Returns the N against which the quorums of `key` are measured.
///
/// If the key's bucket has fewer homes than the cluster's N, that is the bucket's number. Otherwise it is the
/// highest N of the whole run, so that raising N does not make the oracle forget the key's earlier writes.
fn effective_n(snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) -> u8 {
    let bucket_n = snapshot.replicas(node, key);
    let follows_cluster = snapshot
        .status(node)
        .is_some_and(|status| status.cluster().homes_per_key() == bucket_n);
    if follows_cluster { snapshot.n } else { bucket_n }
}

/// Returns how many of `n` homes count as holding a write that the nodes in `by` have acknowledged. Of all
/// the sets of homes that the put had to reach under `rings`, the one with the lowest count decides.
fn acknowledging_homes(rings: [&Ring; 2], key: &Key, n: u8, by: &[NodeId]) -> usize {
    let sets = rings.into_iter().flat_map(|ring| {
        ring.write_home_sets(ring.partition(key.token()), n)
            .zip(ring.n_of_sets())
    });
    let counts = sets.map(|(set, set_n)| match count_homes(set, by) {
        // Only fallbacks have the write, and a new home does not copy from those.
        0 => 0,
        // The homes that a higher N adds later will copy the write from the old homes, so they count too.
        // If 2 of 3 homes acknowledge it and N is then raised to 5, at least 4 of the 5 hold it.
        count => count + usize::from(n.saturating_sub(set_n)),
    });
    counts.min().unwrap_or(0)
}

fn count_homes(homes: &[NodeId], by: &[NodeId]) -> usize {
    by.iter().filter(|node| homes.contains(node)).count()
}

#[cfg(test)]
mod tests {
    use cartwheel_core::ring::{Partition, RingEpoch};

    use super::rings::find_gap;
    use super::*;
    use crate::oracles::test_history::TestHistory;

    fn ring(epoch: u64, nodes: &[u64]) -> Ring {
        let owners = nodes.iter().copied().map(NodeId).cycle().take(8).collect();
        Ring::from_parts(RingEpoch(epoch), owners, None).unwrap()
    }

    #[test]
    fn only_successive_ring_versions_must_overlap() {
        let settled = ring(4, &[1, 2, 3]);
        let copying = settled.moving_to(ring(1, &[4, 5, 6]).owners().to_vec());
        let switching = copying.advanced();
        let both = |one: &Ring, other: &Ring| (find_gap(one, other, 3), find_gap(other, one, 3));
        assert_eq!(both(&settled, &copying), (None, None));
        assert_eq!(both(&copying, &switching), (None, None));
        assert_eq!(
            both(&settled, &switching),
            (None, Some(Partition(0))),
            "somebody still puts to old homes only"
        );
        assert_eq!(both(&copying, &switching.advanced()).0, Some(Partition(0)));
    }

    #[test]
    fn a_get_must_return_a_write_if_the_quorums_overlap() {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        let second = history.write(&[first]);
        let snapshot = history.snapshot(0);
        let place = |write| snapshot.truth.place(write).unwrap();
        let mut acked = AckedWrites {
            n: 3,
            example: Some(second),
            by_homes: vec![WriteSet::default(); 4],
            ..AckedWrites::default()
        };
        acked.by_homes[2].insert(place(second));
        let find_missing = |shown: &[WriteId], homes| {
            let mut places = WriteSet::default();
            shown.iter().for_each(|write| places.insert(place(*write)));
            acked.find_missing(snapshot.truth, &places, homes)
        };
        assert_eq!(find_missing(&[first], 2), Some(second));
        assert_eq!(
            find_missing(&[first], 1),
            None,
            "2 + 1 homes of 3 need not overlap"
        );
        assert_eq!(find_missing(&[first, second], 3), None);
    }
}
