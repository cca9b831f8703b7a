//! Describes records by the leaves of their partition's Merkle tree, so that a store's tree shows which have changed.

use std::collections::BTreeMap;
use std::iter::Sum;

use bytes::{Buf, BufMut};
use cartwheel_core::anti_entropy::{Leaf, MerkleTree, TreeNode};
use cartwheel_core::ring::Token;
use cartwheel_core::version::Siblings;
use xxhash_rust::xxh3::xxh3_64;

use super::{Page, StoredRecord};
use crate::database::{Tokens, token_of};

pub type Leaves = BTreeMap<u16, Summary>;

/// Describes some records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The low bits of their hash in a Merkle tree. With a damaged record, it matches no tree.
    pub hash: u64,
    pub records: u64,
    pub damaged: u64,
    pub bytes: u64,
}

impl Summary {
    pub fn of((disk_key, encoded): &StoredRecord) -> Self {
        let decoded = cartwheel_wire::decode_key(disk_key)
            .ok()
            .zip(Page::record(disk_key, encoded));
        let hash = decoded.map(|(key, record)| {
            let mut tree = MerkleTree::default();
            tree.replace(&key, &Siblings::default(), &record.siblings, 1);
            tree.hash(TreeNode::ROOT).0 as u64
        });
        Self {
            hash: hash.unwrap_or_else(|| xxh3_64(disk_key) ^ xxh3_64(encoded)),
            records: 1,
            damaged: hash.is_none().into(),
            bytes: (disk_key.len() + encoded.len()) as u64,
        }
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        for number in [self.hash, self.records, self.damaged, self.bytes] {
            out.put_u64(number);
        }
    }

    pub(super) fn read(bytes: &mut impl Buf) -> Option<Self> {
        let mut number = || bytes.try_get_u64().ok();
        Some(Self {
            hash: number()?,
            records: number()?,
            damaged: number()?,
            bytes: number()?,
        })
    }
}

impl Sum for Summary {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        parts.fold(Self::default(), |total, part| Self {
            hash: total.hash ^ part.hash,
            records: total.records.saturating_add(part.records),
            damaged: total.damaged.saturating_add(part.damaged),
            bytes: total.bytes.saturating_add(part.bytes),
        })
    }
}

/// Returns the size of a ring in which `tokens` are one partition.
pub fn partitions_of(tokens: &Tokens) -> u32 {
    1 << tokens.end().wrapping_sub(*tokens.start()).leading_zeros().min(31)
}

pub fn leaf_of(disk_key: &[u8], tokens: &Tokens) -> u16 {
    Leaf::of(Token(token_of(disk_key)), partitions_of(tokens)).0
}

/// Returns the hash that `node` has in a tree with these `leaves`.
pub fn hash_of(node: TreeNode, leaves: &Leaves) -> u64 {
    let descend = |pick: fn(TreeNode) -> Option<TreeNode>| {
        let path = std::iter::successors(Some(node), |node| pick(*node));
        path.last().unwrap_or(node).index()
    };
    let within = descend(|node| node.children().next())..=descend(|node| node.children().last());
    leaves.range(within).fold(0, |hash, (_, leaf)| hash ^ leaf.hash)
}

pub(super) fn encode(leaves: &Leaves) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (leaf, summary) in leaves {
        bytes.put_u16(*leaf);
        summary.write(&mut bytes);
    }
    bytes
}

pub(super) fn decode(mut bytes: &[u8]) -> impl Iterator<Item = (u16, Summary)> {
    std::iter::from_fn(move || Some((bytes.try_get_u16().ok()?, Summary::read(&mut bytes)?)))
}
