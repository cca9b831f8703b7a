//! One member's entry in the cluster state.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use core::cmp::Ordering;
use core::fmt;

use super::register::Register;
use crate::model::id::{NodeId, StoreId};
use crate::model::order::compare_bytes;
use crate::model::ring::{Claimant, Partition, RingVersion};

/// One member's entry in the cluster state. Each field only moves forward, so copies can be merged in any
/// order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Member {
    /// Stays `Leaving` after a cancelled leave. [`Cluster::status`](super::Cluster::status) returns the
    /// effective status.
    pub status: MemberStatus,
    /// Written by the member itself.
    pub contact: Register<Contact>,
    /// Written by operators.
    pub share: Register<Share>,
    /// The member's progress in the current ownership change. Written by the member itself.
    pub progress: Progress,
    /// The latest boot of each store that the member has run on.
    pub boots: BTreeMap<StoreId, LastBoot>,
    /// Whether the member has lost its disk and still lacks data. Written by the member itself.
    pub lost: Register<bool>,
}

/// A member's status. It only moves forward, unless a leave is cancelled: a node that has left or was removed
/// never returns under the same ID.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MemberStatus {
    /// The node has announced itself, and waits for an operator to let it join.
    #[default]
    Joining,
    /// The node owns its share of the partitions.
    Member,
    /// The node is moving its partitions to other members.
    Leaving,
    /// The node has left, after handing off all its data and hints.
    Left,
    /// An operator has declared the node dead.
    Removed,
}

impl MemberStatus {
    /// Returns whether other nodes send requests to this node.
    pub fn is_active(self) -> bool {
        matches!(self, Self::Member | Self::Leaving)
    }

    /// Returns whether the node has left or was removed. Other nodes ignore such a node forever.
    pub fn is_gone(self) -> bool {
        matches!(self, Self::Left | Self::Removed)
    }
}

impl fmt::Display for MemberStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Joining => "joining",
            Self::Member => "member",
            Self::Leaving => "leaving",
            Self::Left => "left",
            Self::Removed => "removed",
        })
    }
}

/// The name and address of a member. The core does not interpret them, but appends its own fields to the
/// address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Contact {
    pub name: String,
    /// The address at which the member listens for peers, in the driver's format. The core appends fields
    /// such as `,ring=homes`, so the driver must ignore unknown fields after a comma.
    pub address: String,
}

impl Ord for Contact {
    fn cmp(&self, other: &Self) -> Ordering {
        compare_bytes(self.name.as_bytes(), other.name.as_bytes())
            .then_with(|| compare_bytes(self.address.as_bytes(), other.address.as_bytes()))
    }
}

impl PartialOrd for Contact {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// How much data a member stores, and which members may fail together with it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Share {
    pub weight: u16,
    /// Nodes in one zone fail together, so replicas are spread over zones. An empty name means no particular
    /// zone.
    pub zone: String,
}

impl Ord for Share {
    fn cmp(&self, other: &Self) -> Ordering {
        self.weight
            .cmp(&other.weight)
            .then_with(|| compare_bytes(self.zone.as_bytes(), other.zone.as_bytes()))
    }
}

impl PartialOrd for Share {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Share {
    pub fn claimant(&self, node: NodeId) -> Claimant {
        let zone = if self.zone.is_empty() {
            0
        } else {
            xxhash_rust::xxh3::xxh3_64(self.zone.as_bytes())
        };
        Claimant {
            node,
            weight: self.weight,
            zone,
        }
    }
}

impl Default for Share {
    fn default() -> Self {
        Self {
            weight: 1,
            zone: String::new(),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Progress {
    /// The latest version of the ring that the member has saved, and that all its requests use.
    pub seen: RingVersion,
    /// The partitions that the member had to fetch for this version, and has fetched.
    pub received: BTreeSet<Partition>,
}

impl Progress {
    fn covers(&self, other: &Self) -> bool {
        self.seen > other.seen || (self.seen == other.seen && other.received.is_subset(&self.received))
    }

    fn merge(&mut self, other: &Self) {
        match self.seen.cmp(&other.seen) {
            Ordering::Less => self.clone_from(other),
            Ordering::Equal => self.received.extend(&other.received),
            Ordering::Greater => {}
        }
    }
}

/// The latest boot of a store that any node has seen. A store is a stale copy if it starts with a lower boot
/// count, or with a count that another boot has already used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LastBoot {
    /// Each store counts its boots from 1. After a restore from backups, 0 means that only the store is
    /// known.
    pub number: u64,
    /// The boot IDs of all boots with this number. There is only one, unless the store was copied.
    pub nonces: BTreeSet<u64>,
}

impl LastBoot {
    pub fn new(number: u64, nonce: u64) -> Self {
        Self {
            number,
            nonces: [nonce].into(),
        }
    }

    /// Returns whether `own` is one of the boots in this entry.
    pub fn includes(&self, own: &Self) -> bool {
        self.number == own.number && own.nonces.is_subset(&self.nonces)
    }

    /// Returns whether there was a boot after `own`, or another with the same number that `own` does not
    /// include.
    pub(crate) fn outdates(&self, own: &Self) -> bool {
        self.number > own.number || (self.number == own.number && !self.nonces.is_subset(&own.nonces))
    }

    fn covers(&self, other: &Self) -> bool {
        self.number > other.number || (self.number == other.number && other.nonces.is_subset(&self.nonces))
    }

    pub fn merge(&mut self, other: &Self) {
        match self.number.cmp(&other.number) {
            Ordering::Less => self.clone_from(other),
            Ordering::Equal => self.nonces.extend(&other.nonces),
            Ordering::Greater => {}
        }
    }
}

impl Member {
    /// Returns whether merging `other` would change nothing.
    pub fn covers(&self, other: &Self) -> bool {
        let covers_boot =
            |(store, boot): (&StoreId, &LastBoot)| self.boots.get(store).is_some_and(|own| own.covers(boot));
        self.status >= other.status
            && self.contact >= other.contact
            && self.share >= other.share
            && self.progress.covers(&other.progress)
            && self.lost >= other.lost
            && other.boots.iter().all(covers_boot)
    }

    pub fn merge(&mut self, other: &Self) {
        self.status = self.status.max(other.status);
        self.contact.merge(&other.contact);
        self.share.merge(&other.share);
        self.progress.merge(&other.progress);
        self.lost.merge(&other.lost);
        for (store, boot) in &other.boots {
            self.boots.entry(*store).or_default().merge(boot);
        }
    }
}
