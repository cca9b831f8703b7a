//! The state that all nodes come to agree on: the members, the ring, and the changes that operators have
//! staged.
//!
//! [`Cluster`] is a semilattice: [`Cluster::merge`] joins two copies, and the order of merges does not
//! matter. So nodes that have received the same information have the same state. Nothing here reads a clock.
//! The [steps](crate::model::ring::Phase) of an ownership change are a function of the state, so any node can
//! take them, and all take the same ones.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};
use core::ops::RangeInclusive;

use super::member::{Contact, Member, MemberStatus, Share};
use super::members::Members;
use super::metadata::Metadata;
use super::plan::Change;
use super::register::{Register, merge_entries};
use crate::model::bucket::{Bucket, BucketType, Props};
use crate::model::canonical;
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::ring::{Claimant, Partition, Phase, Ring, RingVersion, claim_with};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// All nodes that are or have been members, and those that want to join.
    pub members: Members,
    pub ring: Ring,
    pub staged: Register<BTreeMap<NodeId, Change>>,
    /// A counter that keeps delayed writes from bringing deleted data back.
    ///
    /// It is raised before tombstones are reaped, and each replica write carries the fence of its sender.
    /// Once all nodes have agreed to reap a key under the new fence, they reject every write of that key that
    /// was sent under a lower one, however late it arrives.
    pub fence: u64,
    /// The N with which the cluster was bootstrapped. It must be the same on all members.
    /// [`Self::homes_per_key`] returns the current one.
    pub n: u8,
    /// The fingerprint of the cluster's first ring. Clusters that were bootstrapped separately cannot be
    /// merged. `None` on a joining node that has not heard from the cluster yet.
    pub founding: Option<u64>,
    pub props: BTreeMap<Bucket, Register<Props>>,
    pub types: BTreeMap<Vec<u8>, BucketType>,
    /// The entries that drivers store in the cluster state.
    pub metadata: Metadata,
}

/// Nodes compare digests to find out whether they have the same state, but earlier releases lack some fields.
/// So those are hashed only if they are not empty.
impl Hash for Cluster {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self {
            members,
            ring,
            staged,
            fence,
            n,
            founding,
            props,
            types,
            metadata,
        } = self;
        (members, ring, staged, fence, n, founding, props).hash(state);

        if !types.is_empty() {
            (u64::MAX, types).hash(state);
        }
        if !metadata.is_empty() {
            (u64::MAX - 1, metadata).hash(state);
        }
    }
}

/// The xxh3-128 hash of the content of a state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterDigest(pub u128);

impl Cluster {
    /// Returns the first state of a cluster, whose members are the `founders`.
    pub fn founded(founders: &[NodeId], ring: Ring, n: u8, shares: &BTreeMap<NodeId, Share>) -> Self {
        let members = founders
            .iter()
            .map(|node| (*node, founding_member(shares.get(node))))
            .collect();
        let founding = Some(ring.version().fingerprint);
        let is_raised = ring.homes().len() > usize::from(n) * ring.owners().len();
        let ring = if is_raised { ring } else { ring.with_founding_n(n) };

        Self {
            members,
            ring,
            staged: Register::default(),
            fence: 0,
            n,
            founding,
            props: BTreeMap::new(),
            types: BTreeMap::new(),
            metadata: Metadata::new(),
        }
    }

    /// Returns the state of a joining node. It contains only the initial N and the number of partitions.
    pub fn new_node(ring: &Ring, n: u8) -> Self {
        Self {
            founding: None,
            ..Self::founded(&[], ring.with_lowest_epoch(), n, &BTreeMap::new())
        }
    }

    /// Returns whether this is the state that a founding member assumes before the cluster is bootstrapped:
    /// at most half of the members have announced themselves.
    ///
    /// Releases up to 3bf0cfc save such a state. If one of them cannot read the ring of its cluster, it keeps
    /// waiting with this state, although the cluster has a different one.
    pub(crate) fn is_only_assumed(&self) -> bool {
        let mut active = 0;
        let mut announced = 0;
        for member in self.members.values().filter(|member| member.status.is_active()) {
            active += 1;
            // After a restore, the boots of the other members are unknown, but not their names.
            if !member.boots.is_empty() || member.contact.value != Contact::default() {
                announced += 1;
            }
        }

        active > 0 && 2 * announced <= active
    }

    /// Returns whether both states belong to the same cluster. Only then can they be merged.
    pub fn is_same_cluster(&self, other: &Self) -> bool {
        let same_founders =
            self.founding.is_none() || other.founding.is_none() || self.founding == other.founding;
        same_founders && self.has_same_layout(other)
    }

    /// Returns whether N and the number of partitions are the same.
    pub(crate) fn has_same_layout(&self, other: &Self) -> bool {
        self.n == other.n && self.ring.partitions() == other.ring.partitions()
    }

    pub fn digest(&self) -> ClusterDigest {
        ClusterDigest(canonical::digest(self))
    }

    /// Merges the state of another node, and takes the steps of an ownership change that this allows.
    pub fn merge(&mut self, other: &Self) {
        self.record_competing_homes(other);

        self.members.merge(&other.members);
        self.staged.merge(&other.staged);
        merge_entries(&mut self.props, &other.props, Register::merge);
        merge_entries(&mut self.types, &other.types, BucketType::merge);
        self.metadata.merge(&other.metadata);
        self.founding = self.founding.or(other.founding);
        self.fence = self.fence.max(other.fence);
        if other.ring.version() > self.ring.version() {
            self.ring = other.ring.clone();
        }

        self.take_steps();
    }

    /// Returns the status of `node`. A member whose leave was cancelled is a member again.
    pub fn status(&self, node: NodeId) -> Option<MemberStatus> {
        match self.members.roster().statuses.get(node)? {
            MemberStatus::Leaving if self.stays(node) => Some(MemberStatus::Member),
            status => Some(*status),
        }
    }

    /// Returns the nodes whose status differs from that in `before`, which is an earlier state.
    pub(crate) fn statuses_changed_since(&self, before: &Self) -> BTreeMap<NodeId, MemberStatus> {
        let with_new_entry = self.members.changed_since(&before.members).map(|(node, ..)| node);
        // Cancelling a leave changes a member's status without changing its entry.
        let candidates = with_new_entry.chain(self.members.roster().leaving.iter().copied());
        let statuses = candidates.filter_map(|node| Some((node, self.status(node)?)));
        statuses
            .filter(|(node, status)| before.status(*node) != Some(*status))
            .collect()
    }

    /// Returns whether `node` has left or was removed. Other nodes ignore such a node forever.
    pub fn is_gone(&self, node: NodeId) -> bool {
        self.members.has_gone() && self.status(node).is_some_and(MemberStatus::is_gone)
    }

    /// Returns whether `node` is a member, or was one.
    pub(crate) fn has_joined(&self, node: NodeId) -> bool {
        self.status(node)
            .is_some_and(|status| status != MemberStatus::Joining)
    }

    /// Returns whether `node` is known, and has neither left nor been removed.
    fn is_remaining(&self, node: NodeId) -> bool {
        self.status(node).is_some_and(|status| !status.is_gone())
    }

    /// Returns whether `node` has reported that it lost its disk, and still lacks data.
    pub(crate) fn is_lost(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.lost.value)
    }

    /// Returns whether `home` is gone, but is still a home after the current ring change. Some partitions
    /// then have fewer live homes until the next change replaces it.
    pub(crate) fn awaits_replacement(&self, home: NodeId) -> bool {
        let homes = self.ring.next_homes().unwrap_or(self.ring.homes());
        self.is_gone(home) && homes.contains(&home)
    }

    /// Returns whether other nodes send requests to `node`.
    pub fn is_active(&self, node: NodeId) -> bool {
        self.status(node).is_some_and(MemberStatus::is_active)
    }

    /// Returns whether `node` is leaving, and is no longer a home of any partition.
    pub fn is_relieved(&self, node: NodeId) -> bool {
        self.status(node) == Some(MemberStatus::Leaving) && !self.ring.members().contains(&node)
    }

    /// Returns all nodes except those that have left or were removed, in ID order.
    pub fn remaining_nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.members.roster().remaining.iter().copied()
    }

    /// Returns the members that other nodes send requests to, in ID order.
    pub fn active(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.members.roster().active.iter().copied()
    }

    /// Returns the members that can own partitions, in ID order. Leaving members cannot.
    pub fn claimants(&self) -> impl Iterator<Item = NodeId> + '_ {
        let leaving = &self.members.roster().leaving;
        self.active()
            .filter(|node| !leaving.contains(node) || self.stays(*node))
    }

    /// Returns whether every active member has saved this `version` of the ring or a later one, and has
    /// finished all requests that used earlier versions.
    pub(crate) fn all_have_seen(&self, version: RingVersion) -> bool {
        let mut active = self.members.values().filter(|member| member.status.is_active());
        active.all(|member| member.progress.seen >= version)
            && !self.active().any(|node| self.awaits_step_report(node))
    }

    /// Returns whether `version` is the latest version of the ring that `node` has saved.
    pub fn has_seen(&self, node: NodeId, version: RingVersion) -> bool {
        self.members
            .get(&node)
            .is_some_and(|member| member.progress.seen == version)
    }

    /// Returns the partitions that `node` still has to fetch, each with the nodes that it can fetch them
    /// from.
    pub fn missing_partitions(&self, node: NodeId) -> Vec<(Partition, Vec<NodeId>)> {
        if self.ring.phase() != Some(Phase::Copying) {
            return Vec::new();
        }

        let counts = self.replica_counts();
        let mut missing = Vec::new();
        for partition in (0..self.ring.partitions()).map(Partition) {
            let mut gaining = counts.clone().flat_map(|n| self.ring.gaining_homes(partition, n));
            if gaining.any(|home| home == node) && !self.has_received(node, partition) {
                let (_, old) = self.ring.transfer(partition, self.homes_per_key());
                let sources = old.into_iter().filter(|home| self.is_remaining(*home)).collect();
                missing.push((partition, sources));
            }
        }
        missing
    }

    /// Returns the numbers of homes that a key may have, or may have had when it was written.
    ///
    /// If no bucket or bucket type has ever had properties, that is only the cluster's N. Otherwise it is
    /// every number up to N, because the earlier properties are not recorded.
    pub(crate) fn replica_counts(&self) -> RangeInclusive<u8> {
        self.counts_up_to(self.homes_per_key())
    }

    fn counts_up_to(&self, n: u8) -> RangeInclusive<u8> {
        let never_had_props = self.props.is_empty() && self.types.is_empty();
        if never_had_props { n..=n } else { 1..=n }
    }

    /// Returns the nodes that must fetch each partition before `ring` can take effect.
    pub fn fetches(&self, ring: &Ring) -> Vec<(Partition, Vec<NodeId>)> {
        let counts = self.counts_up_to(ring.n().unwrap_or(self.n));
        let partitions = (0..ring.partitions()).map(Partition);
        partitions
            .map(|partition| (partition, new_homes(ring, partition, &counts)))
            .collect()
    }

    /// Returns the number of transfers in the current ownership change, and how many of them have finished.
    pub fn transfers(&self) -> (usize, usize) {
        let mut all = 0;
        let mut done = 0;
        for (partition, nodes) in self.fetches(&self.ring) {
            for node in nodes {
                all += 1;
                done += usize::from(self.has_received(node, partition));
            }
        }
        (all, done)
    }

    pub(super) fn has_received(&self, node: NodeId, partition: Partition) -> bool {
        self.members.get(&node).is_some_and(|member| {
            member.progress.seen == self.ring.version() && member.progress.received.contains(&partition)
        })
    }

    /// Takes every step of an ownership change that this state allows. All nodes take the same ones.
    pub(crate) fn take_steps(&mut self) {
        // After a step, the next one usually has to wait, because no node has saved the new ring yet. Steps
        // that move no partition are an exception. The limit of 8 exceeds the steps of two commits.
        for _ in 0..8 {
            let Some(next) = self.next_ring() else { break };
            self.ring = next;
        }

        self.settle_id();
    }

    /// Returns the ring after the next step, or `None` if this state allows no step.
    fn next_ring(&self) -> Option<Ring> {
        let all_have_seen = || self.all_have_seen(self.ring.version());
        match self.ring.phase() {
            // Finish the current change before starting another one, even if it moves partitions to nodes
            // that have left or were removed. Other nodes may already have taken its next step, and would
            // read from homes that no longer receive writes.
            None if self.has_pending_change() => {
                let homes = self.ring.homes_of_all(self.homes_per_key());
                let claimed = self.claim_homes(&homes, None);
                (claimed != homes).then(|| self.ring.moving_to(claimed))
            }
            Some(Phase::Copying) if all_have_seen() && self.all_have_received() => Some(self.ring.advanced()),
            Some(Phase::Switching) if all_have_seen() => Some(self.ring.advanced()),
            _ => None,
        }
    }

    /// Returns whether the ring has yet to catch up with the members that can own partitions.
    ///
    /// That has two causes. A commit during an ownership change assigns no homes. And of two concurrent
    /// commits, one loses its ring, and with it perhaps a higher N.
    ///
    /// Members that are gone are always replaced. Leaving members stay homes as long as too few others
    /// remain.
    fn has_pending_change(&self) -> bool {
        let n = self.wanted_n();
        if self.claimants().eq(self.ring.members().iter().copied()) {
            return n > self.homes_per_key() && self.claimants().count() >= usize::from(n);
        }

        let claimants = self.claimants().count();
        claimants > 0 && (claimants >= usize::from(self.homes_per_key()) || self.has_gone_home())
    }

    fn has_gone_home(&self) -> bool {
        self.members.has_gone() && self.ring.members().iter().any(|home| self.is_gone(*home))
    }

    /// Returns whether every node has fetched what it needs before gets can depend on it.
    fn all_have_received(&self) -> bool {
        let counts = self.replica_counts();
        // Nodes fetch their partitions in order, so a missing one is found sooner from the end.
        for partition in (0..self.ring.partitions()).rev().map(Partition) {
            for node in counts.clone().flat_map(|n| self.ring.gaining_homes(partition, n)) {
                if !self.has_received(node, partition) && self.is_remaining(node) {
                    return false;
                }
            }
        }
        true
    }

    /// Returns the homes of all partitions according to the members' current shares, changing little in
    /// `before`. Both lists have the format of [`Ring::homes`].
    pub(super) fn claim_homes(&self, before: &[NodeId], flaw: Option<Flaw>) -> Vec<NodeId> {
        let claimants: Vec<Claimant> = self
            .claimants_and_stand_ins(before)
            .into_iter()
            .map(|node| self.members[&node].share.value.claimant(node))
            .collect();
        let n = if claimants.len() >= usize::from(self.wanted_n()) {
            self.wanted_n()
        } else {
            self.homes_per_key()
        };
        claim_with(before, &claimants, self.ring.partitions(), n, flaw)
    }

    /// Returns the claimants in order, with as many leaving members as it takes to keep N homes. Those among the
    /// homes `before` are taken first, because they have the data.
    fn claimants_and_stand_ins(&self, before: &[NodeId]) -> Vec<NodeId> {
        let mut nodes = Vec::from_iter(self.claimants());
        let mut leaving = Vec::from_iter(self.active().filter(|node| !nodes.contains(node)));
        leaving.sort_by_key(|node| !before.contains(node));

        let missing = usize::from(self.homes_per_key()).saturating_sub(nodes.len());
        nodes.extend(leaving.into_iter().take(missing));
        nodes.sort_unstable();
        nodes
    }

    pub fn set_contact(&mut self, node: NodeId, contact: &Contact) {
        self.members.update(node, |member| {
            member.contact.set_if_different(node, contact.clone());
        });
    }
}

fn founding_member(share: Option<&Share>) -> Member {
    Member {
        status: MemberStatus::Member,
        share: Register {
            value: share.cloned().unwrap_or_default(),
            ..Register::default()
        },
        ..Member::default()
    }
}

/// Returns the nodes that become homes of keys in `partition`, for any number of homes in `counts`.
///
/// Each number has to be checked separately. For example, a node that moves up from second home to first can
/// lack the keys of buckets with `n_val = 1`, although it was already a home of the partition.
fn new_homes(ring: &Ring, partition: Partition, counts: &RangeInclusive<u8>) -> Vec<NodeId> {
    let mut nodes: Vec<NodeId> = counts
        .clone()
        .flat_map(|n| ring.gaining_homes(partition, n))
        .collect();
    nodes.sort_unstable();
    nodes.dedup();
    nodes
}
