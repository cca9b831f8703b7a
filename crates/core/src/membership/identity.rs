//! Defines the identity of a cluster: a number that it gets when it is founded. It tells two clusters with the same
//! name apart. This module has no side effects.
//!
//! - *Each founder proposes* an identity when it reports for the first time that it has saved a ring. It derives the
//!   proposal from the ID of its store, so a founder that crashes and forgets its proposal makes the same one again. If
//!   there are several proposals, one of them remains, as in every [`Register`].
//! - *The identity is settled* once every active member has saved the current ring. Each founder has made its proposal
//!   by then. Because gossip sends whole states, a node that knows that all members have saved the ring also knows all
//!   proposals. All nodes that settle the identity therefore settle the same one. If no founder has made a proposal,
//!   because their release did not support it, the identity is derived from the first ring.
//!
//! A settled identity is written with a higher count than any proposal. Founders that start again with empty disks
//! therefore do not change it.

#[cfg(test)]
mod laws;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::cluster::Cluster;
use super::register::Register;
use crate::id::{ClusterId, NodeId, StoreId};
use crate::ring::RingVersion;

const PROPOSED_COUNT: u64 = 1;
const SETTLED_COUNT: u64 = 2;

impl Cluster {
    /// Returns the cluster's identity once it is settled. From then on, it does not change.
    pub fn id(&self) -> Option<ClusterId> {
        self.id_register().filter(|id| id.count >= SETTLED_COUNT).map(|id| id.value)
    }

    /// Proposes an identity if `founder` has not reported yet that it has saved a ring. Call this just before it does
    /// so. `store` is the ID of its store.
    pub(super) fn propose_id(&mut self, founder: NodeId, store: StoreId) {
        let seen = self.members.get(&founder).map(|own| own.progress.seen);
        if seen == Some(RingVersion::default()) && self.id().is_none() {
            let value = ClusterId(xxh3_64(&store.0.to_le_bytes()));
            self.merge_id_register(&Register { count: PROPOSED_COUNT, by: founder, value });
        }
    }

    /// Settles the identity if this state allows it. All nodes settle the same one.
    pub(super) fn settle_id(&mut self) {
        if self.id().is_some() || self.ring.phase().is_some() || self.active().next().is_none() {
            return;
        }
        if self.founding.is_some() && self.all_have_seen(self.ring.version()) {
            self.overwrite_id(SETTLED_COUNT, self.proposed_id());
        }
    }

    /// Gives this state the identity of another cluster, called `name`. The new identity is derived from the current
    /// one. Nodes whose states are changed separately therefore get the same new identity.
    pub(super) fn change_id(&mut self, name: &str) {
        let count = self.id_register().map_or(PROPOSED_COUNT, |id| id.count);
        let ClusterId(before) = self.proposed_id();
        self.overwrite_id(count, ClusterId(xxh3_64_with_seed(name.as_bytes(), before)));
    }

    /// Returns the identity, or the one that would be settled if no more proposals arrived.
    fn proposed_id(&self) -> ClusterId {
        let from_first_ring = || ClusterId(xxh3_64(&self.founding.unwrap_or_default().to_le_bytes()));
        self.id_register().map_or_else(from_first_ring, |id| id.value)
    }
}
