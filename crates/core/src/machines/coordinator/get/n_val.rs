//! Gets in buckets whose [`n_val`](crate::model::bucket::Props::n_val) is, or once was, lower than the cluster's N.
//!
//! R replies are not always enough for such a key:
//!
//! - Before it responds "not found", the coordinator reads from the other homes of the partition. One of them
//!   may have been a fallback for a home that was down, or a home when the key was written.
//! - If `n_val` has changed, a majority of the current homes may miss what a majority of the former ones
//!   acknowledged. So the get needs enough replies for every `n_val` that the key may have had.
//!
//! In neither case does it wait for a node that is suspected, or silent for
//! [`Config::replica_timeout`](crate::Config). The exception is the get of a listing, which knows that some
//! home has the key. It repeats its reads for half of its time, so that a lost reply does not hide the key.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::replica_read::ReplicaRead;
use super::{Get, GetCaller};
use crate::env::cx::Cx;
use crate::io::quorum::Role;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;

#[derive(Debug)]
pub(super) struct OtherHomes {
    /// All N homes of the partition, starting with those of the key. Empty if the key has always had all of
    /// them.
    of_partition: Vec<NodeId>,
    /// The numbers of homes with which the key may have been written. `None` if that number has never
    /// changed.
    counts: Option<RangeInclusive<u8>>,
}

impl OtherHomes {
    pub fn of(cx: &Cx, key: &Key, n: u8) -> Self {
        let counts = home_counts(cx, key, n);
        let cluster_n = cx.env.cluster.homes_per_get();
        let has_others = n < cluster_n || counts.is_some();
        let of_partition = if has_others {
            cx.read_homes(key, cluster_n).to_vec()
        } else {
            Vec::new()
        };
        Self { of_partition, counts }
    }

    pub fn is_empty(&self) -> bool {
        self.of_partition.is_empty()
    }

    pub fn contains(&self, node: NodeId) -> bool {
        self.of_partition.contains(&node)
    }

    fn first(&self, count: u8) -> &[NodeId] {
        &self.of_partition[..self.of_partition.len().min(count.into())]
    }
}

/// Returns the numbers of homes with which `key` may have been written, or `None` if there is only one. A
/// request whose `n` is lower than its bucket's reads no more than `n` homes.
fn home_counts(cx: &Cx, key: &Key, n: u8) -> Option<RangeInclusive<u8>> {
    let cluster = &cx.env.cluster;
    if cluster.props.is_empty() && cluster.types.is_empty() {
        return None;
    }

    let of_bucket = cx.props_of_get(key).n;
    let (least, most) = cluster.home_counts_of_key(key, of_bucket).into_inner();
    if least >= most || cx.has(Flaw::FirstHomesTakenForOnly) {
        return None;
    }

    let end = if n < of_bucket { n } else { most };
    Some(least..=end)
}

impl Get {
    pub(super) fn read_from_former_homes(&mut self, cx: &mut Cx, op: OpId) {
        if let Some(counts) = &self.other_homes.counts {
            self.read_from_first_homes(cx, op, *counts.end());
        }
    }

    /// Returns whether the key's own homes do not have it, but the partition's other homes may.
    pub(super) fn must_search_other_homes(&self, cx: &Cx) -> bool {
        self.merged.is_empty() && self.tally.needs().n < cx.env.cluster.homes_per_get()
    }

    /// Returns whether, for some former `n_val`, too few homes have replied and more still can.
    pub(super) fn awaits_former_homes(&self, cx: &Cx) -> bool {
        let Some(counts) = self.other_homes.counts.clone() else {
            return false;
        };

        // The quorum covers the current `n_val`, unless replies from the other homes helped to meet it.
        let n = self.tally.needs().n;
        let has_other_homes = usize::from(n) < self.other_homes.of_partition.len();
        counts
            .filter(|count| *count != n || has_other_homes)
            .any(|count| self.awaits_first_homes(cx, count))
    }

    fn awaits_first_homes(&self, cx: &Cx, count: u8) -> bool {
        let homes = self.other_homes.first(count);
        let mut reads = self.reads.iter().filter(|read| homes.contains(&read.node));
        // If a majority of these homes has acknowledged a write, any half of them includes one that has it.
        let replies = reads.clone().filter(|read| read.state().is_some()).count();
        replies < usize::from(count.div_ceil(2)) && reads.any(|read| self.awaits_home(cx, read))
    }

    pub(super) fn awaits_home(&self, cx: &Cx, read: &ReplicaRead) -> bool {
        if matches!(self.caller, Some(GetCaller::Listing(_))) && !self.is_urgent(cx) {
            read.reply.is_none() && !read.is_suspected(cx)
        } else {
            read.may_reply(cx)
        }
    }

    /// Reads from those of the partition's first `count` homes that are available and have not been asked
    /// yet.
    pub(super) fn read_from_first_homes(&mut self, cx: &mut Cx, op: OpId, count: u8) {
        for index in 0..self.other_homes.first(count).len() {
            let node = self.other_homes.of_partition[index];
            if !cx.env.is_unavailable(node) && self.reads.iter().all(|read| read.node != node) {
                self.fallbacks.retain(|fallback| *fallback != node);
                self.send_read(cx, op, node, Role::Fallback);
            }
        }
    }
}
