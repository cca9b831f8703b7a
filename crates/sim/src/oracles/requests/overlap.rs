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
//! collide or a stale disk brings back an old ring, and last until all nodes settle on one ring. Both
//! exemptions end once all homes hold the writes again, or the homes that lost them have [fetched their
//! data](rebuilds).

mod rebuilds;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cartwheel_check::{Exemption, Violation, ViolationKind, WriteId};
use cartwheel_core::id::{CallId, NodeId, RequestId};
use cartwheel_core::ring::{Partition, Ring, RingVersion};
use cartwheel_core::{Answer, Key};

use crate::oracles::Findings;
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::findings::found;
use crate::oracles::versions::reaped_tombstones::ReapedTombstones;
use crate::scenario::promise::Promise;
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
    acked: Lookup<Key, Arc<AckedWrites>>,
    /// The ring under which each node first received each put.
    puts: Lookup<(NodeId, RequestId), Ring>,
    gets: Lookup<(NodeId, CallId), PendingGet>,
}

#[derive(Clone, Debug, Default)]
struct AckedWrites {
    /// The key's number of homes. When it changes, the oracle forgets the earlier writes.
    n: u8,
    /// Any one of the writes, for looking up the others in the ground truth.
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
        let Some(then) = self.puts.get(&(node, request)) else {
            return;
        };
        let Some(now) = snapshot.ring(node) else { return };
        let Some(place) = snapshot.truth.place(write) else {
            return;
        };

        // A key with the full N keeps its writes here while N is raised. A home that is not in the smaller
        // set cannot miss them.
        let n = snapshot.replicas(node, key);
        let has_all = snapshot
            .status(node)
            .is_some_and(|status| status.cluster().homes_per_key() == n);
        let n = if has_all { snapshot.n } else { n };

        let sets = [then, now].into_iter().flat_map(|ring| {
            ring.write_home_sets(ring.partition(key.token()), n)
                .zip(ring.n_of_sets())
        });
        let homes = sets
            .map(|(set, size)| match count_homes(set, by) {
                // A new home copies from the old homes, not from fallbacks.
                0 => 0,
                homes => homes + usize::from(n.saturating_sub(size)),
            })
            .min()
            .unwrap_or(0);

        // Copy on write: a pending get keeps the writes that were acknowledged when it started.
        let acked = Arc::make_mut(self.acked.get_or_default(key.clone()));
        if acked.n != n {
            let by_homes = vec![WriteSet::default(); usize::from(n) + 1];
            *acked = AckedWrites {
                n,
                by_homes,
                ..AckedWrites::default()
            };
        }
        acked.example = acked.example.max(Some(write));
        acked.by_homes[homes.min(usize::from(n))].insert(place);
    }

    pub fn on_get(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, call: CallId, key: &Key) {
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
        let Some(now) = snapshot.ring(node) else {
            return;
        };

        let partition = now.partition(get.key.token());
        let count = |ring: &Ring| count_homes(ring.read_homes(partition, get.acked.n), &answer.by);
        let homes = count(&get.ring).min(count(now));
        let shown = reaped_tombstones.shown_by(snapshot.truth, &get.key, &answer.siblings);
        findings.count(Promise::Overlap, 1);
        let Some(write) = self.find_unexcused(snapshot.truth, &get, shown, homes, findings) else {
            return;
        };

        let facts = found(ViolationKind::StaleRead, node, snapshot.at_ns).write(write);
        findings.add_missing(Promise::Overlap, &get.key, Missing::Write(write), facts, || {
            let began = seconds(get.at_ns);
            let at = seconds(snapshot.at_ns);
            let by = join(&answer.by, "+");
            let key = &get.key;
            let ring = now.version();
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
        homes: usize,
        findings: &mut Findings,
    ) -> Option<WriteId> {
        let mut write = get.acked.find_missing(truth, &shown, homes)?;
        if self.is_contested {
            findings.exempt(Exemption::RivalRings);
            return None;
        }

        let mut accounted_for = shown;
        for (exemption, writes) in self.acked.get(&get.key).iter().flat_map(|acked| &acked.exempt) {
            accounted_for.join(writes);
            let Some(other) = get.acked.find_missing(truth, &accounted_for, homes) else {
                findings.exempt(*exemption);
                return None;
            };
            write = other;
        }
        Some(write)
    }

    /// Called when a fault destroys `node`'s copies of the keys that satisfy `is_lost`.
    pub fn on_data_lost(&mut self, node: NodeId, is_lost: impl Fn(&Key) -> bool) {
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

    /// Called when a disk with the ring `saved` is restored. That is harmless only if it is the latest ring,
    /// with no change in progress.
    pub fn on_disk_restored(&mut self, saved: Option<&Ring>) {
        let Some(latest) = self.rings.keys().next_back() else {
            return;
        };
        let is_harmless = saved.is_some_and(|ring| ring.version() == *latest && ring.phase().is_none());
        self.is_contested |= !is_harmless;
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

    pub fn forget_before(&mut self, key: &Key, floor: usize) {
        if let Some(AckedWrites { by_homes, exempt, .. }) = self.acked.get_mut(key).map(Arc::make_mut) {
            for writes in by_homes.iter_mut().chain(exempt.values_mut()) {
                writes.forget_before(floor);
            }
        }
    }

    pub fn forget(&mut self, is_old: impl Fn(RequestId) -> bool) {
        self.puts.retain(|(_, request), _| !is_old(*request));
    }

    pub fn on_crash(&mut self, node: NodeId) {
        self.gets.retain(|(other, _), _| *other != node);
        self.puts.retain(|(other, _), _| *other != node);
    }

    /// Compares all ring versions that are in use with each other.
    pub fn on_ring_changed(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, findings: &mut Findings) {
        let Some(ring) = snapshot.ring(node) else { return };
        self.add_ring(ring);

        let (readers, writers) = rings_in_use(snapshot);
        for reader in &readers {
            for writer in writers.iter().filter(|writer| *writer != reader) {
                self.compare(snapshot, *reader, *writer, findings);
            }
        }
    }

    fn add_ring(&mut self, ring: &Ring) {
        let version = ring.version();
        let has_rival = self
            .rings
            .keys()
            .any(|known| known.epoch == version.epoch && *known != version);
        self.is_contested |= has_rival && !self.rings.contains_key(&version);
        self.rings.insert(version, ring.clone());
    }

    /// Compares the homes that gets ask under `reader` with those that puts must reach under `writer`.
    fn compare(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        reader: RingVersion,
        writer: RingVersion,
        findings: &mut Findings,
    ) {
        if !self.compared.insert((reader, writer)) {
            return;
        }
        let Some(read) = self.rings.get(&reader) else {
            return;
        };
        let Some(written) = self.rings.get(&writer) else {
            return;
        };
        findings.count(Promise::Overlap, 1);

        // A bucket may have fewer than N homes, and each count gives different sets, so check all of them.
        let Some(partition) = (1..=snapshot.n).find_map(|n| find_gap(read, written, n)) else {
            return;
        };

        if self.is_contested {
            findings.exempt(Exemption::RivalRings);
            return;
        }
        let facts = Violation::of(ViolationKind::Other).at_ns(snapshot.at_ns);
        findings.add(Promise::Overlap, facts, || {
            let at = seconds(snapshot.at_ns);
            let partition = partition.0;
            format!(
                "at {at} gets still use {reader} and puts {writer}, whose quorums for partition {partition} \
                 need not overlap"
            )
        });
    }
}

impl AckedWrites {
    fn exempt_all(&mut self, exemption: Exemption) {
        let exempt = self.exempt.entry(exemption).or_default();
        for writes in &self.by_homes {
            exempt.join(writes);
        }
    }

    /// Finds a write that is not `shown`, although its quorum must overlap that of a get from `homes` homes.
    fn find_missing(&self, truth: &Truth, shown: &WriteSet, homes: usize) -> Option<WriteId> {
        let mut overlapping = self
            .by_homes
            .iter()
            .enumerate()
            .filter(|(acked, _)| acked + homes > usize::from(self.n));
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

/// Returns the ring versions that serving nodes use for new gets, and those they use for puts, including
/// in-flight ones. In-flight gets do not matter, because a get need not return a put that started after it.
fn rings_in_use(snapshot: &ClusterSnapshot<'_>) -> (BTreeSet<RingVersion>, BTreeSet<RingVersion>) {
    let all: Vec<_> = snapshot.statuses().filter(|status| status.serves()).collect();
    let newest = all
        .iter()
        .map(|status| status.cluster())
        .max_by_key(|cluster| cluster.ring.version());
    let is_gone = |node| {
        newest
            .and_then(|newest| newest.status(node))
            .is_some_and(|status| status.is_gone())
    };

    let mut readers = BTreeSet::new();
    let mut writers = BTreeSet::new();
    for status in all.iter().filter(|status| !is_gone(status.node())) {
        let current = status.cluster().ring.version();
        readers.insert(current);
        writers.extend([current, status.oldest_ring()]);
    }
    (readers, writers)
}

fn count_homes(homes: &[NodeId], by: &[NodeId]) -> usize {
    by.iter().filter(|node| homes.contains(node)).count()
}

/// Finds a partition in which a get under `reader` can miss a put under `writer`.
fn find_gap(reader: &Ring, writer: &Ring, n: u8) -> Option<Partition> {
    (0..reader.partitions()).map(Partition).find(|partition| {
        let read = reader.read_homes(*partition, n);
        !writer
            .write_home_sets(*partition, n)
            .any(|set| set.iter().all(|home| read.contains(home)))
    })
}

#[cfg(test)]
mod tests {
    use cartwheel_core::ring::RingEpoch;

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
