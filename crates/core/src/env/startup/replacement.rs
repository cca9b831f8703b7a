//! Decides whether the members' complete copies can replace a stale disk, although other members lack data.
//!
//! Suppose that n1 and n2 start on old snapshots, which have a key that n3 lacks. Either it was deleted and reaped,
//! or n3 was down when it was written. A [copy round](crate::model::membership::copy_round) since the snapshots rules
//! out the second. Then n3 lacks only what n1 and n2 have accepted since their start, and they rescue that.
//!
//! In a larger cluster, some partitions may have no complete home. Those are rescued whole.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::verdict::OtherMembers;
use super::{LocalData, Startup};
use crate::env::cx::Env;
use crate::model::id::NodeId;
use crate::model::membership::Feature;
use crate::model::ring::Partition;
use crate::model::time::{Instant, WallTime};

/// What the other members have in place of a stale disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Replacement {
    /// The homes that have every write from before the disk was copied, for each partition that has any.
    pub complete: BTreeMap<Partition, Vec<NodeId>>,
    /// Whether other members lack data, so that this disk may have the last copy of the remaining partitions.
    pub is_rest_needed: bool,
    /// The first boot that may have accepted writes on the copy.
    pub first_boot: u64,
    /// Versions with this or a later timestamp may have been accepted on the copy, and their coordinators may have
    /// lost or handed off their own. `None` if this node has not served in doubt.
    pub written_since: Option<WallTime>,
    /// Set for a damaged store, which is no copy from one moment. The homes only have its records with lower fences.
    pub covered_fence: Option<u64>,
}

impl Startup {
    /// Returns `None` unless every member has answered, and some have complete copies that cover this disk.
    pub(super) fn replacement(&self, env: &Env, now: Instant) -> Option<Replacement> {
        if !self.is_replaceable(env, now) {
            return None;
        }
        let members = self.complete_members(env, now)?;
        // If every member that the disk lists was stale too, the node has had no reason to save a doubt.
        if !members.iter().any(|node| env.cluster.is_active(*node)) {
            return None;
        }

        let mut homes = self.latest_cluster(env).complete_homes();
        homes.retain(|_, homes| {
            homes.retain(|home| members.contains(home));
            !homes.is_empty()
        });

        let doubt = self.unreplicated.doubt;
        Some(Replacement {
            complete: homes,
            is_rest_needed: self.stale.needed_since.is_some(),
            first_boot: doubt.map_or(env.boot.number, |doubt| doubt.first_boot),
            written_since: doubt.map(|doubt| doubt.written_since),
            covered_fence: self.is_damaged().then(|| self.covered_fence(env)),
        })
    }

    pub(super) fn others_while_some_lack_data(&self, env: &Env, now: Instant) -> OtherMembers {
        if self.replacement(env, now).is_some() {
            OtherMembers::CanReplaceDisk
        } else if self.is_replaceable(env, now) && self.complete_members(env, now).is_none() {
            OtherMembers::Undecided
        } else {
            OtherMembers::NeedThisDisk
        }
    }

    /// Returns whether the homes have received all that was on the disk up to some moment, and this node can tell
    /// what it has accepted since.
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
            && env.cluster.has_feature(Feature::ReplicatedFences)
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
