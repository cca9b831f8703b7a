//! Chooses the homes that a listing reads, from what it has experienced of each.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;

use super::plan::Choice;
use crate::env::cx::Cx;
use crate::env::reports::NOTABLE_DELAY;
use crate::io::boundary::ReadOptions;
use crate::io::quorum::Needs;
use crate::model::bucket::Bucket;
use crate::model::bucket::quorum::Quorum;
use crate::model::id::NodeId;
use crate::model::listing::{ListingError, Query};
use crate::model::ring::Partition;
use crate::model::time::Instant;

/// The number of wrong entries after which other homes are cheaper to read than to check this one's.
pub(super) const MISTAKES_MAX: u32 = 16;

#[derive(Clone, Debug)]
pub(super) struct Homes {
    /// The number of homes of the keys. For a list of buckets, it is that of their type.
    pub n: u8,
    /// The smallest number of homes that a key has. In a list of buckets, it can be lower than `n`.
    lowest_n: u8,
    /// In a list of buckets, the names of those with fewer than `n` homes.
    with_few_homes: BTreeSet<Vec<u8>>,
    /// The smallest number of homes with which a key may have been written, and not been copied since.
    fewest: u8,
    /// The number of homes that overlap every write.
    pub quorum: usize,
    /// The number of homes that the request asks for, or else one.
    pr: usize,
    /// Whether the request asks for less than a majority. Otherwise the listing fails instead of being partial.
    pub allows_partial: bool,
    /// The worst and the time of the last trouble with each node.
    troubles: BTreeMap<NodeId, (Trouble, Instant)>,
    /// The homes that do not have a partition, with the time at which they last said so.
    missing: BTreeMap<(Partition, NodeId), Instant>,
    /// The number of entries about which a get has proved each node wrong.
    pub mistakes: BTreeMap<NodeId, u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trouble {
    /// The node is slow or overloaded. Other homes go first, but a quorum waits for it.
    Late,
    /// The node is running, and its page may still come: this node's own link can be what is slow. Only a
    /// majority waits for it.
    Overdue,
    /// The node is running, but has used up its time. It is asked again only as a last resort.
    Absent,
    StorageFailed,
}

/// How much a listing wants to read from a home, best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Near,
    Far,
    /// Holds the [magnitude] of its mistakes.
    Behind(u32),
    Late,
    /// Only a majority waits for such a home.
    Suspected,
    /// Holds the time of the last failure, so that such homes take turns.
    LastResort(Instant),
}

impl Homes {
    pub fn of(cx: &Cx, query: &Query, pr: Option<Quorum>) -> Self {
        let cluster = &cx.env.cluster;
        let defaults = cx.env.config.effective_props();
        let (props, buckets) = match query {
            Query::Keys { bucket, .. } | Query::Index { bucket, .. } => (
                cluster.effective_props_of(bucket, &defaults),
                vec![bucket.clone()],
            ),
            Query::Buckets { bucket_type } => (
                cluster.effective_props_of_type(bucket_type, &defaults),
                buckets_of_type(cx, bucket_type),
            ),
        };

        let n = props.n.min(cluster.homes_per_get());
        let mut lowest_n = n;
        let mut fewest = n;
        let mut with_few_homes = BTreeSet::new();
        for bucket in &buckets {
            let own_n = cluster
                .effective_props_of(bucket, &defaults)
                .n
                .min(cluster.homes_per_get());
            lowest_n = lowest_n.min(own_n);
            fewest = fewest.min(own_n);
            if cluster.awaits_copies(bucket) {
                fewest = fewest.min(*cluster.home_counts_of_bucket(bucket, own_n).start());
            }
            if own_n < n {
                with_few_homes.insert(bucket.name.clone());
            }
        }

        let majority = n / 2 + 1;
        let r = Needs::of_read(&ReadOptions::default(), &props).map_or(n, |needs| needs.total);
        let pr = match pr {
            None | Some(Quorum::Default) => None,
            Some(Quorum::Count(count)) => Some(count),
            Some(word) => Some(word.resolve(word, n).unwrap_or(n)),
        };
        let allows_partial = pr.is_some_and(|pr| pr < majority);
        let pr = pr.unwrap_or(0);

        Self {
            n,
            lowest_n,
            with_few_homes,
            fewest,
            quorum: r.max(pr).clamp(majority, n).into(),
            pr: pr.max(1).into(),
            allows_partial,
            troubles: BTreeMap::new(),
            missing: BTreeMap::new(),
            mistakes: BTreeMap::new(),
        }
    }

    pub fn majority(&self) -> usize {
        usize::from(self.n / 2 + 1)
    }

    /// Returns whether this is a list of buckets, in which `bucket` has fewer homes than its type.
    pub fn are_fewer_for(&self, bucket: &[u8]) -> bool {
        self.with_few_homes.contains(bucket)
    }

    /// Returns whether `nodes` overlap every majority that may have acknowledged a write under a lower `n_val`.
    pub fn overlaps_former_homes(&self, cx: &Cx, partition: Partition, nodes: &[NodeId]) -> bool {
        let homes = cx.env.cluster.ring.read_homes(partition, self.n);
        self.fewest >= self.n || overlaps(nodes, homes, self.fewest)
    }

    /// Returns the homes for another query, which avoids the same nodes.
    pub fn for_query(&self, cx: &Cx, query: &Query) -> Self {
        Self {
            troubles: self.troubles.clone(),
            ..Self::of(cx, query, Some(Quorum::One))
        }
    }

    /// Records a trouble with `node`. Returns whether it is worse than the earlier ones.
    pub fn add_trouble(&mut self, cx: &Cx, node: NodeId, trouble: Trouble) -> bool {
        let before = self.troubles.get(&node).map(|(worst, _)| *worst);
        if before <= Some(trouble) {
            self.troubles.insert(node, (trouble, cx.time()));
        }
        before < Some(trouble)
    }

    /// Records that `node` does not have `partition`. Returns whether that is new.
    pub fn add_missing(&mut self, cx: &Cx, node: NodeId, partition: Partition) -> bool {
        self.missing.insert((partition, node), cx.time()).is_none()
    }

    /// Records wrong entries of `node`. Returns whether that lowers its rank.
    pub fn add_mistakes(&mut self, node: NodeId, count: u32) -> bool {
        let mistakes = self.mistakes.entry(node).or_default();
        let before = core::mem::replace(mistakes, mistakes.saturating_add(count));
        magnitude(before) != magnitude(*mistakes)
    }

    /// Returns the homes to read for each partition. If one has no majority, those are its remaining homes.
    pub fn choose_all(&self, cx: &Cx) -> Result<Vec<Choice>, ListingError> {
        let mut choices = Vec::new();
        for partition in (0..cx.env.cluster.ring.partitions()).map(Partition) {
            let homes = cx.env.cluster.ring.read_homes(partition, self.n);
            let choice = self.choose(cx, partition, homes);
            if choice.count < self.pr {
                return Err(ListingError::Uncovered { partition });
            }
            choices.push(choice);
        }
        Ok(choices)
    }

    fn choose(&self, cx: &Cx, partition: Partition, homes: &[NodeId]) -> Choice {
        let mut ranked: Vec<(Rank, NodeId)> = homes
            .iter()
            .filter_map(|&home| Some((self.rank(cx, partition, home)?, home)))
            .collect();
        ranked.sort_unstable();

        let up_to = |worst| &ranked[..ranked.partition_point(|(rank, _)| *rank <= worst)];
        let nodes: Vec<NodeId> = ranked.iter().map(|(_, home)| *home).collect();
        let nodes_up_to = |worst| &nodes[..up_to(worst).len()];
        let has_stale_home = ranked.iter().any(|(rank, _)| matches!(rank, Rank::Behind(_)));
        let wanted = if self.fewest >= self.n {
            self.quorum
        } else if has_stale_home && overlaps(nodes_up_to(Rank::Far), homes, self.fewest) {
            self.quorum.max(up_to(Rank::Far).len())
        } else {
            homes.len()
        };
        let count = wanted
            .min(up_to(Rank::Late).len())
            .max(self.majority().min(up_to(Rank::Suspected).len()))
            .max(self.pr);
        let Some(&(worst, _)) = ranked.get(count - 1) else {
            return Choice::default();
        };

        let mut choice = Choice {
            count,
            is_partial: count < self.majority() || !overlaps(nodes_up_to(Rank::Late), homes, self.lowest_n),
            lacks_former_homes: !overlaps(nodes_up_to(Rank::Late), homes, self.fewest),
            ..Choice::default()
        };
        for (rank, home) in ranked {
            if rank < worst {
                choice.preferred.push(home);
            } else if rank == worst {
                choice.others.push(home);
            }
        }
        choice
    }

    /// Returns `None` if it is pointless to ask `home`.
    fn rank(&self, cx: &Cx, partition: Partition, home: NodeId) -> Option<Rank> {
        let is_recovering = home == cx.me() && cx.env.recovering.contains(&partition);
        if is_recovering || is_out_of_reach(cx, home) {
            return None;
        }

        let missing_at = self.missing.get(&(partition, home)).copied();
        let behind = self.mistakes.get(&home).copied().and_then(magnitude);
        Some(match (self.troubles.get(&home), missing_at) {
            (Some((Trouble::StorageFailed, _)), _) => return None,
            (Some(&(Trouble::Absent, at)), _) => Rank::LastResort(at.max(missing_at.unwrap_or(at))),
            (_, Some(at)) => Rank::LastResort(at),
            (Some((Trouble::Overdue, _)), _) => Rank::Suspected,
            _ if cx.env.is_unavailable(home) => Rank::Suspected,
            (Some((Trouble::Late, _)), _) => Rank::Late,
            _ if !cx.replies_in_time(home) || (home == cx.me() && cx.storage_is_stalled()) => Rank::Late,
            _ if cx.distance_to(home) >= NOTABLE_DELAY => behind.map_or(Rank::Far, Rank::Behind),
            _ => behind.map_or(Rank::Near, Rank::Behind),
        })
    }
}

/// Returns whether `chosen` includes half of the first `n` of the `homes`, for each lower `n` from `lowest_n` on.
fn overlaps(chosen: &[NodeId], homes: &[NodeId], lowest_n: u8) -> bool {
    (usize::from(lowest_n)..homes.len()).all(|n| {
        let included = chosen.iter().filter(|home| homes[..n].contains(home));
        2 * included.count() >= n
    })
}

/// Returns `None` for a few mistakes, and then a number that rises whenever they double. So two homes that are
/// both behind rarely swap places.
fn magnitude(mistakes: u32) -> Option<u32> {
    (mistakes / MISTAKES_MAX).checked_ilog2()
}

/// Returns whether a connection may still return after a partition. Unlike a get, a listing has the time to wait
/// for the slowest one.
pub(super) fn is_healing(cx: &Cx) -> bool {
    cx.has_reconnected_within(2 * cx.env.config.request_timeout)
}

/// Returns whether a majority need not wait for `node`.
fn is_out_of_reach(cx: &Cx, node: NodeId) -> bool {
    cx.env.cluster.is_gone(node)
        || (cx.is_down(node) && cx.env.liveness.refuses_connections(node))
        || (cx.is_unreachable(node) && cx.env.is_unavailable(node) && !is_healing(cx))
}

/// Returns the buckets of a type that have properties of their own, and one that stands for all others.
fn buckets_of_type(cx: &Cx, bucket_type: &[u8]) -> Vec<Bucket> {
    let without_props = Bucket {
        bucket_type: bucket_type.to_vec(),
        name: Vec::new(),
    };
    let with_props = cx
        .env
        .cluster
        .props
        .keys()
        .filter(|bucket| bucket.bucket_type == bucket_type);
    with_props.cloned().chain([without_props]).collect()
}
