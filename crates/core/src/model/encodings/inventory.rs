//! Encodes an [`Inventory`] as a metadata entry: its number of stores, its epoch, and then, except for a
//! first disk, a bitmap of partitions that has at least one byte.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use super::metadata::BOOT_LOG_PREFIX;
use crate::model::id::NodeId;
use crate::model::membership::inventory::{Copies, Inventory};
use crate::model::membership::{Cluster, MetadataValue};
use crate::model::ring::{Partition, RingEpoch};

/// Who says that a member's copies are complete.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Author {
    Member,
    /// An operator who has accepted a loss.
    Operator,
}

impl Author {
    /// Returns the name of the entry about `node`. Earlier releases exempt its prefix from the limits on
    /// users and grants, and its length sets it apart from a boot log.
    pub fn entry_name(self, node: NodeId) -> Vec<u8> {
        let kind: &[u8] = match self {
            Self::Member => b"copies",
            Self::Operator => b"accepted",
        };
        [&BOOT_LOG_PREFIX, kind, &node.0.to_be_bytes()].concat()
    }
}

impl Inventory {
    pub fn encode(&self) -> MetadataValue {
        let mut bytes = [self.stores.to_be_bytes(), self.epoch.0.to_be_bytes()].concat();
        if let Copies::Of(partitions) = &self.copies {
            let last = partitions.last().map_or(0, |last| last.0 as usize);
            let mut bitmap = vec![0_u8; last / 8 + 1];
            for Partition(number) in partitions {
                bitmap[*number as usize / 8] |= 1 << (number % 8);
            }
            bytes.extend(bitmap);
        }
        MetadataValue(bytes)
    }

    /// Decodes an entry, ignoring the bits beyond the ring's number of `partitions`.
    fn decode(bytes: &[u8], partitions: u32) -> Option<Self> {
        let (stores, rest) = bytes.split_first_chunk()?;
        let (epoch, bitmap) = rest.split_first_chunk()?;

        let mut listed = BTreeSet::new();
        for number in 0..partitions {
            let byte = bitmap.get(number as usize / 8).copied().unwrap_or(0);
            if byte & (1 << (number % 8)) != 0 {
                listed.insert(Partition(number));
            }
        }

        Some(Self {
            copies: if bitmap.is_empty() {
                Copies::FirstDisk
            } else {
                Copies::Of(listed)
            },
            stores: u64::from_be_bytes(*stores),
            epoch: RingEpoch(u64::from_be_bytes(*epoch)),
        })
    }
}

impl Cluster {
    pub(crate) fn inventory(&self, author: Author, node: NodeId) -> Option<Inventory> {
        Inventory::decode(
            self.metadata_of(&author.entry_name(node))?,
            self.ring.partitions(),
        )
    }

    pub(crate) fn set_inventory(&mut self, node: NodeId, inventory: &Inventory) {
        let entry = self.metadata.entry(Author::Member.entry_name(node)).or_default();
        entry.set_if_different(node, Some(inventory.encode()));
    }

    pub(crate) fn remove_inventory(&mut self, author: Author, node: NodeId) {
        if let Some(entry) = self.metadata.get_mut(&author.entry_name(node)) {
            entry.set_if_different(node, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inventory_has_its_released_form() {
        let copies = Copies::Of([Partition(0), Partition(9)].into());
        let bytes = Inventory {
            copies,
            stores: 2,
            epoch: RingEpoch(3),
        }
        .encode()
        .0;
        assert_eq!(bytes, [0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 3, 1, 2]);
        assert_eq!(
            Author::Member.entry_name(NodeId(1)),
            b"cluster@copies\0\0\0\0\0\0\0\x01"
        );
        assert_eq!(
            Author::Operator.entry_name(NodeId(1)),
            b"cluster@accepted\0\0\0\0\0\0\0\x01"
        );
    }

    cartwheel_laws::laws! {
        fn an_inventory_survives_its_encoding(listed: Option<Vec<u8>>, stores: u64, epoch: u64) -> bool {
            let copies = match listed {
                Some(listed) => Copies::Of(listed.into_iter().map(u32::from).map(Partition).collect()),
                None => Copies::FirstDisk,
            };
            let inventory = Inventory { copies, stores, epoch: RingEpoch(epoch) };
            Inventory::decode(&inventory.encode().0, 256) == Some(inventory)
        }
    }
}
