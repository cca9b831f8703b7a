//! Which members have a complete copy of which partition. This module has no side effects.
//!
//! A copy is *complete* if it dates from the founding of the cluster, or was fetched from a complete copy.
//! Each member publishes an [`Inventory`] of its own, and a partition is lost while none of its homes lists
//! it. The loss itself is never stored, so an outdated view of the cluster cannot leave a false alarm behind.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::{Cluster, MetadataValue};
use crate::model::encodings::inventory::Author;
use crate::model::id::NodeId;
use crate::model::ring::{Partition, RingEpoch};

/// The complete copies on a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Copies {
    /// The disk started empty. It lacks nothing, unless it turns out to replace another.
    FirstDisk,
    Of(BTreeSet<Partition>),
}

/// A member's complete copies, and what is needed to tell whether that list is outdated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Inventory {
    pub copies: Copies,
    /// The number of stores that the member had run on. If it has since started on another one, the list
    /// describes a disk that it no longer uses.
    pub stores: u64,
    /// The epoch of the ring when the list was published. A member that confirms a later ring without
    /// updating its list must be running a release without inventories, so the list is then ignored.
    pub epoch: RingEpoch,
}

impl Cluster {
    /// Returns the partitions of which no home has a complete copy, in order.
    pub fn lost_partitions(&self) -> Vec<Partition> {
        let holders = self.complete_homes();
        let partitions = (0..self.ring.partitions()).map(Partition);
        partitions
            .filter(|partition| !holders.contains_key(partition))
            .collect()
    }

    /// Returns the changes to the metadata after which the present copies of all lost partitions count as
    /// complete, or `None` if one of these partitions has yet to get a living home.
    pub fn acceptance_of_loss(&self) -> Option<Vec<(Vec<u8>, Option<MetadataValue>)>> {
        let mut accepted = BTreeMap::new();
        for partition in self.lost_partitions() {
            let homes = self
                .ring
                .write_home_sets(partition, self.homes_per_key())
                .flatten();
            let living: Vec<NodeId> = homes.copied().filter(|home| self.is_active(*home)).collect();
            if living.is_empty() {
                return None;
            }
            for home in living {
                accepted
                    .entry(home)
                    .or_insert_with(|| self.accepted_copies(home))
                    .insert(partition);
            }
        }

        let mut changes = Vec::new();
        for (home, partitions) in accepted {
            let inventory = self.new_inventory(home, Copies::Of(partitions));
            changes.push((Author::Operator.entry_name(home), Some(inventory.encode())));
        }
        Some(changes)
    }

    /// Returns the homes with a complete copy, for each partition that has any.
    pub(crate) fn complete_homes(&self) -> BTreeMap<Partition, Vec<NodeId>> {
        let mut homes: BTreeMap<Partition, Vec<NodeId>> = BTreeMap::new();
        for node in self.active() {
            for partition in self.complete_copies(node) {
                if self.ring.is_home_of(node, partition, self.homes_per_key()) {
                    homes.entry(partition).or_default().push(node);
                }
            }
        }
        homes
    }

    /// Returns the partitions of which `node` has a complete copy on its latest store.
    pub(crate) fn complete_copies(&self, node: NodeId) -> BTreeSet<Partition> {
        let mut complete = self.accepted_copies(node);
        let inventory = self.inventory(Author::Member, node);
        if inventory.is_some_and(|inventory| inventory.stores != self.store_count(node)) {
            return complete;
        }

        match self.listed_copies(node) {
            Copies::FirstDisk => complete.extend(self.presumed_copies(node)),
            Copies::Of(partitions) => complete.extend(partitions),
        }
        complete
    }

    /// Returns the copies that `node` has listed, or the presumed ones if its release keeps no inventory.
    pub(crate) fn listed_copies(&self, node: NodeId) -> Copies {
        let seen = self.members.get(&node).map(|member| member.progress.seen.epoch);
        match self.inventory(Author::Member, node) {
            Some(inventory) if seen <= Some(inventory.epoch) => inventory.copies,
            _ => Copies::Of(self.presumed_copies(node)),
        }
    }

    /// Returns the partitions that `node` has if nothing was ever lost.
    pub(crate) fn presumed_copies(&self, node: NodeId) -> BTreeSet<Partition> {
        let n = self.homes_per_get();
        let is_presumed = |partition: &Partition| {
            self.ring.read_homes(*partition, n).contains(&node) || self.has_received(node, *partition)
        };
        (0..self.ring.partitions())
            .map(Partition)
            .filter(is_presumed)
            .collect()
    }

    /// Returns the copies on the latest store of `node` that an operator has accepted, and `node` has yet to
    /// list.
    pub(crate) fn accepted_copies(&self, node: NodeId) -> BTreeSet<Partition> {
        match self.inventory(Author::Operator, node) {
            Some(Inventory {
                copies: Copies::Of(accepted),
                stores,
                ..
            }) if stores == self.store_count(node) => accepted,
            _ => BTreeSet::new(),
        }
    }

    pub(crate) fn new_inventory(&self, node: NodeId, copies: Copies) -> Inventory {
        Inventory {
            copies,
            stores: self.store_count(node),
            epoch: self.ring.epoch(),
        }
    }

    /// Returns the number of stores that `node` is known to have run on.
    pub(crate) fn store_count(&self, node: NodeId) -> u64 {
        self.members
            .get(&node)
            .map_or(0, |member| member.boots.len() as u64)
    }
}
