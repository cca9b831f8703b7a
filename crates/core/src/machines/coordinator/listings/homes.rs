//! Chooses the homes that a listing reads, from what it has experienced of each.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::plan::{Assignment, Choice, plan};
use crate::env::cx::Cx;
use crate::env::reports::NOTABLE_DELAY;
use crate::io::boundary::ReadOptions;
use crate::io::quorum::Needs;
use crate::model::bucket::Bucket;
use crate::model::id::NodeId;
use crate::model::listing::{ListingError, Query};
use crate::model::ring::Partition;
use crate::model::time::Instant;

#[derive(Clone, Debug)]
pub(super) struct Homes {
    /// The number of homes of the keys. For a list of buckets, it is that of their type.
    pub n: u8,
    /// The number of homes that overlap every write.
    pub quorum: usize,
    /// Whether some keys may have been written to fewer homes, so that a quorum can miss them.
    needs_all: bool,
    /// Whether the bucket asks for reads of a single replica, which even an isolated node serves.
    allows_minority: bool,
    /// The worst and the time of the last trouble with each node.
    troubles: BTreeMap<NodeId, (Trouble, Instant)>,
    /// The homes that do not have a partition, with the time at which they last said so.
    missing: BTreeMap<(Partition, NodeId), Instant>,
    /// The nodes that sent nothing at all while the listing waited for them, with the end of that wait.
    silent: BTreeMap<NodeId, Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trouble {
    /// The node is slow or overloaded. Other homes go first, but a quorum waits for it.
    Late,
    /// The node has used up its time. It is asked again only if a partition has no other home.
    Absent,
    StorageFailed,
}

/// How much a listing wants to read from a home, best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Near,
    Far,
    Late,
    /// Holds the time of the last failure, so that such homes take turns.
    LastResort(Instant),
}

impl Homes {
    pub fn of(cx: &Cx, query: &Query) -> Self {
        let cluster = &cx.env.cluster;
        let defaults = cx.env.config.effective_props();
        let (props, fewest) = match query {
            Query::Keys { bucket, .. } | Query::Index { bucket, .. } => (
                cluster.effective_props_of(bucket, &defaults),
                fewest_homes(cx, bucket),
            ),
            Query::Buckets { bucket_type } => (
                cluster.effective_props_of_type(bucket_type, &defaults),
                fewest_homes_in_type(cx, bucket_type),
            ),
        };

        let n = props.n.min(cluster.homes_per_get());
        let r = Needs::of_read(&ReadOptions::default(), &props).map_or(n, |needs| needs.total);
        Self {
            n,
            quorum: usize::from(r.clamp(n / 2 + 1, n)),
            needs_all: fewest < n,
            allows_minority: r == 1,
            troubles: BTreeMap::new(),
            missing: BTreeMap::new(),
            silent: BTreeMap::new(),
        }
    }

    /// Returns how many homes of a partition must agree, so that one of them has seen every write.
    pub fn wanted(&self) -> usize {
        if self.needs_all {
            self.n.into()
        } else {
            self.quorum
        }
    }

    /// Returns the homes for another query, which avoids the same nodes.
    pub fn for_query(&self, cx: &Cx, query: &Query) -> Self {
        Self {
            troubles: self.troubles.clone(),
            silent: self.silent.clone(),
            ..Self::of(cx, query)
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

    pub fn add_silent(&mut self, cx: &Cx, node: NodeId) {
        self.silent.insert(node, cx.time());
    }

    /// Forgets the troubles of the silent nodes that have been heard again. During a long listing, all homes
    /// of a partition may fail one after another.
    pub fn readmit_returned(&mut self, cx: &Cx) {
        let has_returned = |node: &NodeId, since: &mut Instant| cx.env.liveness.last_heard(*node) > *since;
        for (node, _) in self.silent.extract_if(.., has_returned) {
            self.troubles.remove(&node);
        }
    }

    /// Returns the partitions to read from each node.
    ///
    /// If a partition has no quorum, its remaining homes answer, as in a sloppy read. But not at a node that
    /// is cut off from most members, because they may have acknowledged any number of writes.
    pub fn assign(&self, cx: &Cx) -> Result<Vec<Assignment>, ListingError> {
        let is_isolated = !self.allows_minority && self.is_in_minority(cx);
        let mut choices = Vec::new();
        for partition in (0..cx.env.cluster.ring.partitions()).map(Partition) {
            let homes = cx.env.cluster.ring.read_homes(partition, self.n);
            let choice = self.choose(cx, partition, homes);
            if choice.count == 0 || (is_isolated && choice.count < self.quorum.min(homes.len())) {
                return Err(ListingError::Uncovered { partition });
            }
            choices.push(choice);
        }
        Ok(plan(choices, cx.me()))
    }

    fn choose(&self, cx: &Cx, partition: Partition, homes: &[NodeId]) -> Choice {
        let mut ranked: Vec<(Rank, NodeId)> = homes
            .iter()
            .filter_map(|&home| Some((self.rank(cx, partition, home)?, home)))
            .collect();
        ranked.sort_unstable();

        let usable = ranked.iter().filter(|(rank, _)| *rank <= Rank::Late).count();
        let count = self.wanted().min(usable).max(1);
        let Some(&(worst, _)) = ranked.get(count - 1) else {
            return Choice::default();
        };

        let mut choice = Choice {
            count,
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
        if is_recovering || is_down(cx, home) {
            return None;
        }

        let missing_at = self.missing.get(&(partition, home)).copied();
        match (self.troubles.get(&home), missing_at) {
            (Some((Trouble::StorageFailed, _)), _) => None,
            (Some((Trouble::Absent, _)), _) if cx.env.is_unavailable(home) => None,
            (Some(&(Trouble::Absent, at)), _) => Some(Rank::LastResort(at.max(missing_at.unwrap_or(at)))),
            (_, Some(at)) => Some(Rank::LastResort(at)),
            (Some((Trouble::Late, _)), None) => Some(Rank::Late),
            (None, None) if !cx.replies_in_time(home) => Some(Rank::Late),
            (None, None) if home == cx.me() && cx.storage_is_stalled() => Some(Rank::Late),
            (None, None) if cx.distance_to(home) >= NOTABLE_DELAY => Some(Rank::Far),
            (None, None) => Some(Rank::Near),
        }
    }

    fn is_in_minority(&self, cx: &Cx) -> bool {
        // A suspected member counts even if its link has just connected, because nothing was heard from it yet.
        // A member that refuses connections is not running, and so acknowledges no writes.
        let unreachable = cx
            .active_peers()
            .filter(|peer| cx.env.is_unavailable(*peer) || self.silent.contains_key(peer))
            .filter(|peer| !cx.env.liveness.refuses_connections(*peer));
        2 * unreachable.count() > cx.env.cluster.active().count()
    }
}

/// Returns whether a quorum need not wait for `node`. A mere suspicion is not enough, and neither is silence
/// while this node's connections are returning.
fn is_down(cx: &Cx, node: NodeId) -> bool {
    let liveness = &cx.env.liveness;
    cx.env.cluster.is_gone(node)
        || (cx.env.is_unavailable(node) && liveness.refuses_connections(node))
        || (liveness.ignores_pings(node) && !cx.is_rejoining())
}

/// Returns the smallest number of homes with which a key of `bucket` may have been written.
fn fewest_homes(cx: &Cx, bucket: &Bucket) -> u8 {
    let cluster = &cx.env.cluster;
    let props = cluster.effective_props_of(bucket, &cx.env.config.effective_props());
    let current = props.n.min(cluster.homes_per_get());
    *cluster.home_counts_of_bucket(bucket, current).start()
}

fn fewest_homes_in_type(cx: &Cx, bucket_type: &[u8]) -> u8 {
    let without_props = Bucket {
        bucket_type: bucket_type.to_vec(),
        name: Vec::new(),
    };
    let buckets = cx.env.cluster.props.keys();
    buckets
        .filter(|bucket| bucket.bucket_type == bucket_type)
        .map(|bucket| fewest_homes(cx, bucket))
        .fold(fewest_homes(cx, &without_props), u8::min)
}
