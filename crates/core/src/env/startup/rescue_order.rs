//! Decides which writes a node must *rescue* (send to other nodes) before it gives up a stale disk.
//!
//! A node that starts on an old copy of its disk can acknowledge writes before it learns of that. With W = 1
//! it may have their only replica, so it cannot just discard the disk. Nor can it send everything: an old
//! value may have been deleted since, and would come back if the cluster has reaped (removed) its tombstone.
//!
//! The rule is to send the writes that were made after the disk was copied. The dot of each write, which is
//! its vector clock entry, contains the *boot*: the number of the start after which it was made. So the node
//! only has to find the first boot to rescue. That is the earlier of:
//!
//! - the first boot with [unreplicated writes](super::unreplicated), and
//! - the first boot that the [members do not know](super::boot_log), if they have changed since the copy.
//!
//! For example, a node stores `a` in boot 4, and its disk is backed up. The cluster deletes `a`, and reaps
//! the tombstone. The backup is restored, and in boot 5 the node acknowledges `b` with W = 1 while its peers
//! are unreachable. When they return, it sends `b`, but not `a`.
//!
//! The node cannot always tell. If a majority knew the boots with unreplicated writes, those may have run on
//! the original disk, and their writes may have been deleted since. So if the cluster may also have reaped
//! tombstones without this disk, only their records that still have hints are sent.
//!
//! Damaged stores, imports, buckets with a single replica, and clusters in which other members lack data too have
//! their own rules: see [`RescueOrder`].

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::env::cx::Env;
use crate::env::startup::replacement::Replacement;
use crate::env::startup::{LocalData, Stage, Startup};
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::membership::boots::{Doubt, Imports};
use crate::model::membership::{Cluster, Feature};
use crate::model::time::{Now, WallTime};

/// Which writes to rescue, and where to send them.
#[derive(Debug)]
pub(crate) struct RescueOrder {
    /// The writes of this boot and all later ones were made after the disk was copied.
    pub first_boot: Option<u64>,
    /// The same for records with hints. It can be an earlier boot, whose other writes may have been deleted
    /// and reaped.
    pub first_hinted_boot: Option<u64>,
    /// Tells the versions of those boots from those of the original's boots with the same numbers.
    pub doubt: Option<Doubt>,
    /// Whether some bucket has a single home, so that its records must be rescued unless they have a `replacement`.
    pub has_single_homes: bool,
    /// Set if the disk may have more than its own writes that others lack, and complete copies narrow that down.
    pub replacement: Option<Replacement>,
    /// Like `replacement`, but also set if the other members need only this disk's own writes.
    pub complete_copies: Option<Replacement>,
    /// The imports whose dots this node has forgotten.
    pub imports: Imports,
    /// A damaged store sends the records that its node has written at this time or later.
    pub written_since: Option<WallTime>,
    /// The cluster state as the peers know it.
    pub cluster: Arc<Cluster>,
    /// The members that are serving and reachable.
    pub receivers: Vec<NodeId>,
}

/// The boots from which on writes are rescued, depending on whether their record has a hint.
struct FirstBoots {
    any_record: Option<u64>,
    hinted_record: Option<u64>,
}

impl Startup {
    pub fn rescue_order(&self, env: &Env, now: Now) -> Option<RescueOrder> {
        if self.stage != Stage::Stale || env.config.flaw == Some(Flaw::OldCopyDropsNewWrites) {
            return None;
        }
        let cluster = Arc::clone(self.latest_cluster(env));
        let is_member = !cluster.is_gone(env.config.node);
        let has_single_homes = is_member && (has_single_homes(&cluster) || has_single_homes(&env.cluster));
        let complete_copies = self.replacement(env, now.monotonic);
        let replacement = complete_copies
            .clone()
            .filter(|replacement| replacement.is_rest_needed || has_single_homes);

        let boots = self.first_boots(env, &cluster);
        let on_copy = replacement.as_ref().map(|replacement| replacement.first_boot);
        let first_boot = boots.any_record.into_iter().chain(on_copy).min();
        let first_hinted_boot = boots.hinted_record.into_iter().chain(on_copy).min();

        // A damaged store has another ID than the one in its dots, so it finds its writes by their age.
        let written_since = match self.data {
            LocalData::Damaged { .. } if is_member => unreaped_since(env, now, &cluster),
            _ => None,
        };

        if first_hinted_boot.is_none() && written_since.is_none() && !has_single_homes {
            return None;
        }

        Some(RescueOrder {
            first_boot,
            first_hinted_boot,
            doubt: self.unreplicated.doubt,
            has_single_homes,
            replacement,
            complete_copies,
            imports: self.unreplicated.earlier_imports.clone(),
            written_since,
            receivers: self.serving_members(env, now.monotonic),
            cluster,
        })
    }

    fn first_boots(&self, env: &Env, latest: &Cluster) -> FirstBoots {
        // Writes with W > 1 have other replicas. But if this node was removed, those may have been too.
        let was_removed = latest.is_gone(env.config.node);
        let unreplicated = self.unreplicated.boots;
        let first_unreplicated = if was_removed {
            unreplicated.map(|boots| boots.first)
        } else {
            unreplicated.and_then(|boots| boots.first_with_w1)
        };
        let first_unseen = self.fork(env).map(|fork| fork.first_boot);
        let earliest = first_unreplicated.into_iter().chain(first_unseen).min();

        // Other nodes may have received the writes of a boot that they knew, and deleted and reaped them.
        let may_be_reaped =
            unreplicated.is_some_and(|boots| boots.were_heard) && latest.fence > env.cluster.fence;
        FirstBoots {
            any_record: if may_be_reaped { first_unseen } else { earliest },
            hinted_record: earliest,
        }
    }
}

impl RescueOrder {
    /// Returns whether the rescue must also scan the records that have no hints.
    pub(crate) fn needs_partitions(&self) -> bool {
        self.first_boot.is_some() || self.has_single_homes || self.written_since.is_some()
    }

    /// Returns the homes that have `key` unless it was reaped. While partitions move, a home may have handed it off.
    pub(crate) fn complete_homes_of(&self, key: &Key) -> Vec<NodeId> {
        let ring = &self.cluster.ring;
        // A damaged store cannot tell its own new actors from reaped ones, because its ID has changed.
        let is_usable = |copies: &&Replacement| ring.phase().is_none() && copies.covered_fence.is_none();
        let copies = self.complete_copies.as_ref().filter(is_usable);
        let homes = copies.and_then(|copies| copies.complete.get(&ring.partition(key.token())));
        let mut homes = homes.cloned().unwrap_or_default();
        homes.retain(|home| ring.is_home(*home, key.token(), self.cluster.homes_per_key()));
        homes
    }

    /// Returns the homes of `key` that are reachable, or else any one receiver, which then hands the record
    /// off to the homes.
    pub(crate) fn receivers_of(&self, key: &Key) -> Vec<NodeId> {
        let mut homes = self
            .cluster
            .ring
            .placement(key.token(), self.cluster.homes_per_key())
            .homes();
        homes.retain(|home| self.receivers.contains(home));
        if homes.is_empty() {
            self.receivers.iter().take(1).copied().collect()
        } else {
            homes
        }
    }
}

/// Returns a time since which no write can have been deleted and reaped, if one is known. Reaping always
/// raises the fence first.
fn unreaped_since(env: &Env, now: Now, cluster: &Cluster) -> Option<WallTime> {
    if cluster.fence == 0 {
        return Some(WallTime(0));
    }
    if !cluster.has_feature(Feature::RetainedTombstones) {
        return None;
    }

    let retention_us = env.config.tombstone_retention?.as_micros() as u64;
    let WallTime(now_us) = env.cluster_time(now).for_writes;
    Some(WallTime(now_us.saturating_sub(retention_us)))
}

/// Returns whether some bucket or bucket type has an `n_val` of 1.
fn has_single_homes(cluster: &Cluster) -> bool {
    let mut all_props = cluster
        .props
        .values()
        .chain(cluster.types.values().map(|bucket_type| &bucket_type.props));
    all_props.any(|props| props.value.n_val == Some(1))
}
