//! Decides which writes must be rescued.
//!
//! A boot that a majority knew may have run on the original disk, and its writes may have been deleted since.
//! If the fence has risen without it, only its records with hints are sent. But if it acknowledged a write
//! before a majority knew it, all its writes are sent, unless every member has since accepted its disk.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::env::cx::Env;
use crate::env::startup::{LocalData, Stage, Startup};
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::membership::boots::{Imports, UnreplicatedBoots};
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
    /// Whether some bucket has a single home, so that all its records must be rescued.
    pub has_single_homes: bool,
    /// The imports whose dots this node has forgotten.
    pub imports: Imports,
    /// A damaged store sends the records that its node has written at this time or later.
    pub written_since: Option<WallTime>,
    /// The cluster state as the peers know it.
    pub cluster: Arc<Cluster>,
    /// The members that are serving and reachable.
    pub receivers: Vec<NodeId>,
}

impl Startup {
    /// Returns `None` if there is nothing to rescue.
    pub fn rescue_order(&self, env: &Env, now: Now) -> Option<RescueOrder> {
        if self.stage != Stage::Stale || env.config.flaw == Some(Flaw::OldCopyDropsNewWrites) {
            return None;
        }
        let cluster = Arc::clone(self.latest_cluster(env));
        let is_member = !cluster.is_gone(env.config.node);
        let boots = self
            .unreplicated
            .boots
            .filter(|boots| !(boots.are_shared && is_member));
        let has_single_homes = is_member && (has_single_homes(&cluster) || has_single_homes(&env.cluster));
        let is_damaged = is_member && matches!(self.data, LocalData::Damaged { .. });
        let written_since = unreaped_since(env, now, &cluster).filter(|_| is_damaged);
        // Other nodes may have received the writes of a boot that they knew, and deleted and reaped them.
        let needs_hint = |boots: &UnreplicatedBoots| boots.were_heard && cluster.fence > env.cluster.fence;
        let first_unreplicated_boot = boots.filter(|boots| !needs_hint(boots)).map(|boots| boots.first);
        let first_unseen_boot = self.fork(env).map(|fork| fork.first_boot);
        let first_boot = first_unreplicated_boot.into_iter().chain(first_unseen_boot).min();
        let first_hinted_boot = boots.map(|boots| boots.first).into_iter().chain(first_boot).min();
        (first_hinted_boot.is_some() || has_single_homes || written_since.is_some()).then(|| RescueOrder {
            first_boot,
            first_hinted_boot,
            has_single_homes,
            imports: self.unreplicated.earlier_imports,
            written_since,
            receivers: self.serving_members(env, now.monotonic),
            cluster,
        })
    }
}

impl RescueOrder {
    pub(crate) fn needs_partitions(&self) -> bool {
        self.first_boot.is_some() || self.has_single_homes || self.written_since.is_some()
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
    let retention = env
        .config
        .tombstone_retention
        .filter(|_| cluster.has_feature(Feature::RetainedTombstones))?;
    Some(WallTime(
        env.cluster_time(now)
            .for_writes
            .0
            .saturating_sub(retention.as_micros() as u64),
    ))
}

/// Returns whether some bucket or bucket type has an `n_val` of 1.
fn has_single_homes(cluster: &Cluster) -> bool {
    let mut all_props = cluster
        .props
        .values()
        .chain(cluster.types.values().map(|bucket_type| &bucket_type.props));
    all_props.any(|props| props.value.n_val == Some(1))
}
