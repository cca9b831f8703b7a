//! Decides which writes a node must *rescue* (send to other nodes) before it gives up a stale disk.
//!
//! Usually there are none, because a node does not serve from a disk that may be too old. It does if its clock is
//! wrong, if an operator forces it, if it has left the cluster, or if all members that the disk lists are as old. It
//! may then have the only copy of a write. But it cannot send everything: an old value may have been deleted since,
//! and would come back if the cluster has reaped (removed) its tombstone.
//!
//! So it sends the writes that were made after the disk was copied. The dot of each write, which is its vector clock
//! entry, contains the *boot*: the number of the start after which it was made. The first boot to rescue is the first
//! that the members have [not logged](super::boot_log).
//!
//! For example, a node stores `a` in boot 4, and its disk is backed up. The cluster deletes `a`, and reaps
//! the tombstone. The backup is restored, and in boot 5 the node is forced to start, and acknowledges `b` with W = 1.
//! When its peers return, it sends `b`, but not `a`.
//!
//! Damaged stores and machines that were resumed with their memory have no such boot: see [`RescueOrder`].

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::env::cx::Env;
use crate::env::startup::replacement::Replacement;
use crate::env::startup::{LocalData, Stage, Startup};
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::membership::{Cluster, Feature};
use crate::model::time::{Instant, Now, WallTime};

/// Which writes to rescue, and where to send them.
#[derive(Debug)]
pub(crate) struct RescueOrder {
    pub selection: Selection,
    /// A damaged store sends the records that its node has written at this time or later.
    pub written_since: Option<WallTime>,
    /// The cluster state as the peers know it.
    pub cluster: Arc<Cluster>,
    /// The members that are serving and reachable.
    pub receivers: Vec<NodeId>,
}

/// The part of an order that a rescue must start over for, if it changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Selection {
    /// The writes and imports of this boot and all later ones were made after the disk was copied.
    pub first_boot: Option<u64>,
    /// The records that were last written under this fence or a higher one may be on no complete home.
    pub fence: Option<u64>,
    /// Whether that holds for the records with hints.
    pub has_new_hints: bool,
    /// Whether some bucket has a single home, so that its records must be rescued unless they have a `replacement`.
    pub has_single_homes: bool,
    /// Set if the disk may have old records that others lack, and complete copies narrow that down.
    pub replacement: Option<Replacement>,
}

impl Startup {
    pub fn rescue_order(&self, env: &Env, now: Now) -> Option<RescueOrder> {
        if self.stage != Stage::Stale || env.config.flaw == Some(Flaw::OldCopyDropsNewWrites) {
            return None;
        }
        let cluster = Arc::clone(self.latest_cluster(env));
        let selection = self.selection(env, now.monotonic);

        // A damaged store has another ID than the one in its dots, so it finds its writes by their age.
        let written_since = match self.data {
            LocalData::Damaged { .. } if !cluster.is_gone(env.config.node) => {
                unreaped_since(env, now, &cluster)
            }
            _ => None,
        };

        let order = RescueOrder {
            selection,
            written_since,
            receivers: self.serving_members(env, now.monotonic),
            cluster,
        };
        (order.needs_partitions() || order.selection.has_new_hints).then_some(order)
    }

    fn selection(&self, env: &Env, now: Instant) -> Selection {
        let latest = self.latest_cluster(env);
        let has_single_homes = self.has_single_homes(env);
        let replacement = self
            .replacement(env, now)
            .filter(|replacement| replacement.is_rest_needed || has_single_homes);

        let first_unknown = self.fork(env).map(|fork| fork.first_boot);
        let first_boot = first_unknown
            .filter(|first| self.may_have_served_since(env, *first))
            .into_iter()
            .chain(self.first_unconfirmed_boot(env, latest))
            .min();

        // A boot that the members know has gone back in time, or has been displaced. It cannot tell when.
        let is_resumed = self.has_served && first_boot.is_none();
        let do_others_lack_data = self.stale.needed_since.is_some();
        let fence = if is_resumed && do_others_lack_data && self.stale.was_serving {
            Some(env.cluster.fence)
        } else {
            replacement.as_ref().and_then(|others| others.covered_fence)
        };

        Selection {
            first_boot,
            fence,
            has_new_hints: is_resumed && (self.has_lone_writes || do_others_lack_data),
            has_single_homes,
            replacement: replacement
                .filter(|others| fence.is_some() || has_single_homes || !others.covers_disk(env)),
        }
    }

    /// Returns the first boot that has not been confirmed, on this disk or on its original, if the node may have
    /// served since.
    pub(super) fn first_unconfirmed_boot(&self, env: &Env, theirs: &Cluster) -> Option<u64> {
        let note = self.disk_note();
        let log = theirs.boot_log(env.boot.store);
        let logged = note.later_boots.iter().rfind(|boot| log.boots().contains(boot));
        let first = logged.map_or(note.confirmed_boot, |boot| boot.number) + 1;
        self.may_have_served_since(env, first).then_some(first)
    }

    fn may_have_served_since(&self, env: &Env, first_boot: u64) -> bool {
        first_boot < env.boot.number || (first_boot == env.boot.number && self.has_served)
    }

    /// Returns whether this member has, or had, a bucket or bucket type with an `n_val` of 1.
    pub(super) fn has_single_homes(&self, env: &Env) -> bool {
        let latest = self.latest_cluster(env);
        !latest.is_gone(env.config.node) && (has_single_homes(latest) || has_single_homes(&env.cluster))
    }
}

impl RescueOrder {
    /// Returns whether the rescue must also scan the records that have no hints.
    pub(crate) fn needs_partitions(&self) -> bool {
        let hints_only = Selection {
            has_new_hints: self.selection.has_new_hints,
            ..Selection::default()
        };
        self.selection != hints_only || self.written_since.is_some()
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
