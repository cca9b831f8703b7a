//! Defines the identity of a cluster: a number that it gets when it is founded. It tells two clusters with the same
//! name apart. This module has no side effects.
//!
//! The identity is one entry of the cluster's [`Metadata`], however many members there are. Nodes with a release that
//! does not know the identity therefore still store it and pass it on.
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
use super::history::is_history;
use super::metadata::{Metadata, MetadataValue};
use super::register::Register;
use crate::id::{ClusterId, NodeId, StoreId};
use crate::ring::RingVersion;

/// This name cannot be that of a user or a grant, because those are JSON lists.
const ENTRY_NAME: &[u8] = b"cluster-id";
const PROPOSED_COUNT: u64 = 1;
const SETTLED_COUNT: u64 = 2;

impl Cluster {
    /// Returns the cluster's identity once it is settled. From then on, it does not change.
    pub fn id(&self) -> Option<ClusterId> {
        self.metadata.get(ENTRY_NAME).filter(|entry| entry.count >= SETTLED_COUNT).and_then(parse_entry)
    }

    /// Proposes an identity if `founder` has not reported yet that it has saved a ring. Call this just before it does
    /// so. `store` is the ID of its store.
    pub(super) fn propose_id(&mut self, founder: NodeId, store: StoreId) {
        let seen = self.members.get(&founder).map(|own| own.progress.seen);
        if seen == Some(RingVersion::default()) && self.id().is_none() {
            let proposal = new_entry(PROPOSED_COUNT, founder, ClusterId(xxh3_64(&store.0.to_le_bytes())));
            self.metadata.entry(ENTRY_NAME.into()).or_default().merge(&proposal);
        }
    }

    /// Settles the identity if this state allows it. All nodes settle the same one.
    pub(super) fn settle_id(&mut self) {
        if self.id().is_some() || self.ring.phase().is_some() || self.active().next().is_none() {
            return;
        }
        if self.founding.is_some() && self.all_have_seen(self.ring.version()) {
            self.write_id(SETTLED_COUNT, self.proposed_id());
        }
    }

    /// Gives this state the identity of another cluster, called `name`. The new identity is derived from the current
    /// one. Nodes whose states are changed separately therefore get the same new identity.
    pub(super) fn change_id(&mut self, name: &str) {
        let count = self.metadata.get(ENTRY_NAME).map_or(PROPOSED_COUNT, |entry| entry.count);
        let ClusterId(before) = self.proposed_id();
        self.write_id(count, ClusterId(xxh3_64_with_seed(name.as_bytes(), before)));
    }

    /// Returns the identity, or the one that would be settled if no more proposals arrived.
    fn proposed_id(&self) -> ClusterId {
        let from_first_ring = || ClusterId(xxh3_64(&self.founding.unwrap_or_default().to_le_bytes()));
        self.metadata.get(ENTRY_NAME).and_then(parse_entry).unwrap_or_else(from_first_ring)
    }

    fn write_id(&mut self, count: u64, id: ClusterId) {
        self.metadata.insert(ENTRY_NAME.into(), new_entry(count, NodeId(0), id));
    }
}

/// Checks whether two states have the same entries, apart from those that the core writes itself.
pub(crate) fn are_equal_for_drivers(a: &Metadata, b: &Metadata) -> bool {
    let is_of_driver = |entry: &(&alloc::vec::Vec<u8>, _)| entry.0 != ENTRY_NAME && !is_history(entry.0);
    a.iter().filter(is_of_driver).eq(b.iter().filter(is_of_driver))
}

fn new_entry(count: u64, by: NodeId, id: ClusterId) -> Register<Option<MetadataValue>> {
    Register { count, by, value: Some(MetadataValue(id.0.to_be_bytes().into())) }
}

fn parse_entry(entry: &Register<Option<MetadataValue>>) -> Option<ClusterId> {
    let bytes = entry.value.as_ref()?.0.as_slice().try_into().ok()?;
    Some(ClusterId(u64::from_be_bytes(bytes)))
}
