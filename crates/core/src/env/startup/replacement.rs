//! Decides whether the members' complete copies can replace a stale disk, although other members lack data.
//!
//! Suppose that n1 and n2 start on old snapshots, which have a key that n3 lacks. Either it was deleted and reaped,
//! or n3 was down when it was written. A [copy round](crate::model::membership::copy_round) since the snapshots rules
//! out the second. Then n3 lacks nothing.
//!
//! In a larger cluster, some partitions may have no complete home. Those are rescued whole.

use alloc::collections::BTreeSet;

use super::verdict::OtherMembers;
use super::{LocalData, Startup};
use crate::env::cx::Env;
use crate::model::id::NodeId;
use crate::model::ring::Partition;
use crate::model::time::Instant;

/// What the other members have in place of a stale disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Replacement {
    /// The partitions with a home that has every write from before the disk was copied.
    pub complete: BTreeSet<Partition>,
    /// Whether other members lack data, so that this disk may have the last copy of the remaining partitions.
    pub is_rest_needed: bool,
    /// Set for a damaged store, which is no copy from one moment. The homes only have its records with lower fences.
    pub covered_fence: Option<u64>,
}

impl Replacement {
    /// Returns whether each partition of which the disk may have records has a complete home.
    pub(super) fn covers_disk(&self, env: &Env) -> bool {
        let own = &env.cluster;
        let has_hints = env.hint_totals.homes().next().is_some();
        (0..own.ring.partitions()).map(Partition).all(|partition| {
            let may_have_records = has_hints
                || own
                    .ring
                    .is_home_of(env.config.node, partition, own.homes_per_key());
            self.complete.contains(&partition) || !may_have_records
        })
    }
}

impl Startup {
    /// Returns `None` unless every member has answered, and some have complete copies that cover this disk.
    pub(super) fn replacement(&self, env: &Env, now: Instant) -> Option<Replacement> {
        if !self.is_replaceable(env, now) {
            return None;
        }
        let members = self.complete_members(env, now)?;
        if members.is_empty() {
            return None;
        }

        let mut homes = self.latest_cluster(env).complete_homes();
        homes.retain(|_, homes| homes.iter().any(|home| members.contains(home)));

        Some(Replacement {
            complete: homes.into_keys().collect(),
            is_rest_needed: self.stale.needed_since.is_some(),
            covered_fence: self.is_damaged().then(|| self.covered_fence(env)),
        })
    }

    pub(super) fn others_while_some_lack_data(&self, env: &Env, now: Instant) -> OtherMembers {
        if let Some(replacement) = self.replacement(env, now) {
            if replacement.covers_disk(env) {
                OtherMembers::CanReplaceDisk
            } else {
                OtherMembers::CanReplacePart
            }
        } else if self.is_replaceable(env, now) && self.complete_members(env, now).is_none() {
            OtherMembers::Undecided
        } else {
            OtherMembers::NeedThisDisk
        }
    }

    /// Returns whether the homes have received all that was on the disk up to some moment.
    fn is_replaceable(&self, env: &Env, now: Instant) -> bool {
        let latest = self.latest_cluster(env);
        let is_covered = if self.is_damaged() {
            self.covered_fence(env) > 0
        } else {
            latest.has_replicated_disks_with(env.cluster.fence)
        };
        is_covered
            && self.data != LocalData::KeptDespiteRisk
            && !self.stale.is_displaced
            && env.config.tombstone_retention.is_some()
            && self.can_serve_again(env, now)
            && latest.homes_per_get() > 1
    }

    /// Returns the fence below which every record on this disk has reached its homes, or was superseded first.
    fn covered_fence(&self, env: &Env) -> u64 {
        let own = env.boot.cluster.as_ref().map_or(0, |saved| saved.fence);
        own.min(self.latest_cluster(env).replicated_fence())
    }

    fn is_damaged(&self) -> bool {
        self.is_store_damaged || matches!(self.data, LocalData::Damaged { .. })
    }

    /// Returns the other members that have all their data, or `None` while it is unknown whether one has.
    fn complete_members(&self, env: &Env, now: Instant) -> Option<BTreeSet<NodeId>> {
        let latest = self.latest_cluster(env);
        let mut complete = BTreeSet::new();
        for node in latest.active().filter(|node| *node != env.config.node) {
            if self.is_complete(env, now, node, latest.fence_saved_by_all()) {
                complete.insert(node);
            } else if !self.is_lacking(env, now, node) {
                return None;
            }
        }
        Some(complete)
    }
}
