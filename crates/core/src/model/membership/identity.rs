//! The cluster's ID: a number that it gets when it is bootstrapped, and that distinguishes two clusters with
//! the same name. This module has no side effects.
//!
//! - *Each founding member proposes* an ID when it first reports that it has saved a ring. It derives the
//!   proposal from the ID of its store, so it makes the same one again after a crash. Of several proposals
//!   one survives, as in every [`Register`].
//! - *The ID is settled* once every active member has saved the current ring. By then, each founding member
//!   has made its proposal. Gossip sends full states, so a node that knows that all members have saved the
//!   ring also knows all proposals, and all nodes settle on the same ID. If there is no proposal, because the
//!   founding members ran an earlier release, the ID is derived from the first ring.
//!
//! A settled ID has a higher count than any proposal, so founding members that restart on empty disks do not
//! change it.

#[cfg(test)]
mod laws;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::cluster::Cluster;
use super::register::Register;
use crate::model::id::{ClusterId, NodeId, StoreId};
use crate::model::ring::RingVersion;

const PROPOSED_COUNT: u64 = 1;
const SETTLED_COUNT: u64 = 2;

impl Cluster {
    /// Returns the cluster's ID once it is settled. From then on, it does not change.
    pub fn id(&self) -> Option<ClusterId> {
        self.id_register()
            .filter(|id| id.count >= SETTLED_COUNT)
            .map(|id| id.value)
    }

    /// Proposes an ID derived from `store`, unless `founder` has already reported that it has saved a ring.
    /// Call this just before it does so.
    pub(crate) fn propose_id(&mut self, founder: NodeId, store: StoreId) {
        let seen = self.members.get(&founder).map(|own| own.progress.seen);
        if seen == Some(RingVersion::default()) && self.id().is_none() {
            let value = ClusterId(xxh3_64(&store.0.to_le_bytes()));
            self.merge_id_register(&Register {
                count: PROPOSED_COUNT,
                by: founder,
                value,
            });
        }
    }

    /// Settles the ID if this state allows it. All nodes settle on the same one.
    pub(super) fn settle_id(&mut self) {
        if self.id().is_some() || self.ring.phase().is_some() || self.active().next().is_none() {
            return;
        }
        if self.founding.is_some() && self.all_have_seen(self.ring.version()) {
            self.overwrite_id(SETTLED_COUNT, self.proposed_id());
        }
    }

    /// Gives this state the ID of a different cluster, called `name`. It is derived from the current ID, so
    /// nodes that do this independently get the same one.
    pub(super) fn change_id(&mut self, name: &str) {
        let count = self.id_register().map_or(PROPOSED_COUNT, |id| id.count);
        let ClusterId(before) = self.proposed_id();
        self.overwrite_id(count, ClusterId(xxh3_64_with_seed(name.as_bytes(), before)));
    }

    /// Returns the ID, or the one that would be settled if no more proposals arrived.
    fn proposed_id(&self) -> ClusterId {
        match self.id_register() {
            Some(id) => id.value,
            None => ClusterId(xxh3_64(&self.founding.unwrap_or_default().to_le_bytes())),
        }
    }
}
