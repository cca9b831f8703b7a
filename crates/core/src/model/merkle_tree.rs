//! The Merkle tree of one partition: four levels below the root with a fan-out of 16, which makes 65,536
//! leaves.
//!
//! Each leaf covers an equal range of the partition's tokens. The hash of a leaf is the XOR of the hashes of
//! its keys, and the hash of an inner node is the XOR of its leaves. A change to one key therefore changes
//! only one stored hash, the order of changes does not matter, and an empty tree needs no memory.
//!
//! Only leaf hashes are stored. The hash of an inner node is needed once per exchange, and is computed from
//! the leaves on demand.

use alloc::collections::BTreeMap;
use core::hash::Hash;

use xxhash_rust::xxh3::xxh3_128;

use crate::model::canonical::CanonicalBytes;
use crate::model::key::Key;
use crate::model::ring::{Partition, Token};
use crate::model::version::Siblings;

const FAN_OUT: u32 = 16;
/// The number of levels below the root. The nodes of the last level are the leaves.
const DEPTH: u8 = 4;

/// The hash of a subtree, or 0 if the subtree is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct TreeHash(pub u128);

/// The index of a leaf, in token order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Leaf(pub u16);

/// A tree node, identified by its level (0 for the root) and its index within that level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TreeNode {
    level: u8,
    index: u16,
}

impl TreeNode {
    pub const ROOT: Self = Self { level: 0, index: 0 };

    pub fn new(level: u8, index: u16) -> Option<Self> {
        let exists = level <= DEPTH && u32::from(index) < FAN_OUT.pow(u32::from(level));
        exists.then_some(Self { level, index })
    }

    pub fn level(self) -> u8 {
        self.level
    }

    pub fn index(self) -> u16 {
        self.index
    }

    pub fn leaf(self) -> Option<Leaf> {
        (self.level == DEPTH).then_some(Leaf(self.index))
    }

    pub fn children(self) -> impl Iterator<Item = Self> {
        let children = if self.level == DEPTH { 0 } else { FAN_OUT as u16 };
        (0..children).map(move |child| Self {
            level: self.level + 1,
            index: self.index * FAN_OUT as u16 + child,
        })
    }

    fn leaves(self) -> core::ops::RangeInclusive<u16> {
        let width = FAN_OUT.pow(u32::from(DEPTH - self.level));
        let first = u32::from(self.index) * width;
        first as u16..=(first + width - 1) as u16
    }
}

impl Leaf {
    pub fn of(token: Token, partitions: u32) -> Self {
        // The top bits of a token select its partition, and the next 16 its leaf.
        let within = token.0 << partitions.trailing_zeros();
        Self((within >> 48) as u16)
    }

    /// Returns the first and the last token of this leaf in `partition`, in a ring with `partitions`
    /// partitions.
    pub fn tokens(self, partition: Partition, partitions: u32) -> (Token, Token) {
        let partition_bits = partitions.trailing_zeros();
        let partition_start = if partition_bits == 0 {
            0
        } else {
            u64::from(partition.0) << (64 - partition_bits)
        };
        let leaf_offset = (u64::from(self.0) << 48) >> partition_bits;
        let first = partition_start | leaf_offset;
        let width = (1_u64 << 48) >> partition_bits;
        (Token(first), Token(first + (width - 1)))
    }
}

/// The hash tree of a node's data in one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MerkleTree {
    leaves: BTreeMap<u16, u128>,
}

impl MerkleTree {
    /// Updates the tree after the state of `key` has changed from `before` to `after`.
    pub fn replace(&mut self, key: &Key, before: &Siblings, after: &Siblings, partitions: u32) {
        let mut key_hash = KeyHash::new(key);
        let change = key_hash.of(before) ^ key_hash.of(after);
        if change == 0 {
            return;
        }

        let Leaf(leaf) = Leaf::of(key.token(), partitions);
        let hash = self.leaves.entry(leaf).or_default();
        *hash ^= change;
        if *hash == 0 {
            self.leaves.remove(&leaf);
        }
    }

    pub fn hash(&self, node: TreeNode) -> TreeHash {
        TreeHash(
            self.leaves
                .range(node.leaves())
                .fold(0, |hash, (_, leaf)| hash ^ leaf),
        )
    }

    #[cfg(test)]
    fn child_hashes(&self, node: TreeNode) -> alloc::vec::Vec<TreeHash> {
        node.children().map(|child| self.hash(child)).collect()
    }
}

/// Hashes the states of one key. The input is the bucket type, bucket and key, followed by the digest of the
/// state.
struct KeyHash {
    bytes: CanonicalBytes,
    names_len: usize,
}

impl KeyHash {
    fn new(key: &Key) -> Self {
        let mut bytes = CanonicalBytes::with_capacity(256);
        (key.bucket_type(), key.bucket(), key.key()).hash(&mut bytes);
        Self {
            names_len: bytes.as_slice().len(),
            bytes,
        }
    }

    /// Returns the hash of the key with these versions, or 0 if there are none, as if the key did not exist.
    fn of(&mut self, siblings: &Siblings) -> u128 {
        if siblings.is_empty() {
            return 0;
        }
        self.bytes.truncate(self.names_len);
        siblings.digest().hash(&mut self.bytes);
        xxh3_128(self.bytes.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::model::id::{NodeId, RequestId, StoreId};
    use crate::model::time::WallTime;
    use crate::model::version::{Actor, Dot, Expiry, Value, Version, VersionVector};
    use alloc::collections::BTreeSet;
    use alloc::format;

    const PARTITIONS: u32 = 8;

    fn siblings(counter: u64) -> Siblings {
        if counter == 0 {
            return Siblings::default();
        }
        let actor = Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        };
        Siblings::from_versions(alloc::vec![Version {
            dot: Dot { actor, counter },
            past: VersionVector::EMPTY,
            request: RequestId(1),
            written_at: WallTime(0),
            value: Value::Tombstone,
            expiry: Expiry::NEVER,
            removed: Default::default(),
        }])
    }

    fn key(name: u32) -> Key {
        Key::new(b"b", format!("{name}").as_bytes())
    }

    /// Compares two trees as an exchange does. Returns the number of hashes that one side sends, and the
    /// leaves that differ.
    fn compare(ours: &MerkleTree, theirs: &MerkleTree) -> (usize, BTreeSet<u16>) {
        let mut sent = 1;
        let mut differing = BTreeSet::new();
        let mut open: Vec<TreeNode> = Vec::new();
        if ours.hash(TreeNode::ROOT) != theirs.hash(TreeNode::ROOT) {
            open.push(TreeNode::ROOT);
        }
        while let Some(node) = open.pop() {
            if let Some(Leaf(leaf)) = node.leaf() {
                differing.insert(leaf);
                continue;
            }
            let a = ours.child_hashes(node);
            let b = theirs.child_hashes(node);
            sent += a.len();
            open.extend(
                node.children()
                    .zip(a.iter().zip(&b))
                    .filter(|(_, (a, b))| a != b)
                    .map(|(child, _)| child),
            );
        }
        (sent, differing)
    }

    cartwheel_laws::laws! {
        fn a_tree_depends_on_the_content_only(changes: Vec<(u8, u8)>) -> bool {
            let mut content: BTreeMap<u8, u64> = BTreeMap::new();
            let mut tree = MerkleTree::default();
            for (name, counter) in changes {
                let before = content.insert(name, u64::from(counter)).unwrap_or(0);
                tree.replace(&key(name.into()), &siblings(before), &siblings(counter.into()), PARTITIONS);
            }
            let mut built = MerkleTree::default();
            for (name, counter) in content {
                built.replace(&key(name.into()), &Siblings::default(), &siblings(counter), PARTITIONS);
            }
            tree == built
        }

        fn every_token_is_in_the_range_of_its_leaf(token: u64, bits: u8) -> bool {
            let partitions = 1 << (bits % 17);
            let leaf = Leaf::of(Token(token), partitions);
            let partition = Token(token).partition(partitions);
            let (first, last) = leaf.tokens(partition, partitions);
            let locate = |token: Token| (Leaf::of(token, partitions), token.partition(partitions));
            (first..=last).contains(&Token(token))
                && locate(first) == (leaf, partition)
                && locate(last) == (leaf, partition)
        }

        fn a_comparison_finds_exactly_the_leaves_with_different_keys(
            common: Vec<u8>,
            differing: BTreeSet<u8>,
        ) -> bool {
            let mut ours = MerkleTree::default();
            for name in
                common.iter().copied().filter(|name| !differing.contains(name)).collect::<BTreeSet<_>>()
            {
                ours.replace(&key(name.into()), &Siblings::default(), &siblings(1), PARTITIONS);
            }
            let mut theirs = ours.clone();
            for &name in &differing {
                theirs.replace(&key(name.into()), &Siblings::default(), &siblings(2), PARTITIONS);
            }
            let leaves =
                differing.iter().map(|&name| Leaf::of(key(name.into()).token(), PARTITIONS).0).collect();
            compare(&ours, &theirs).1 == leaves
        }
    }

    /// In theory, the mean number of hashes is 1 + b + sum of b * b^i * (1 - (1 - b^-i)^k), with b = 16
    /// children, i from 1 to d - 1 for d = 4 levels, and k = 100 changed keys. This is 3,180.
    #[test]
    #[ignore = "second tier: slow"]
    fn a_comparison_sends_as_many_hashes_as_theory_predicts() {
        let mut ours = MerkleTree::default();
        for name in 0..1_000_000 {
            ours.replace(&key(name), &Siblings::default(), &siblings(1), 1);
        }
        let mut theirs = ours.clone();
        let mut sent = 0;
        let rounds = 10;
        for round in 0..rounds {
            let changed = || (0..100_u32).map(|i| key(round * 1_000 + i));
            changed().for_each(|key| theirs.replace(&key, &siblings(1), &siblings(2), 1));
            sent += compare(&ours, &theirs).0;
            changed().for_each(|key| theirs.replace(&key, &siblings(2), &siblings(1), 1));
        }
        let mean = sent / rounds as usize;
        assert!(
            (3_117..=3_243).contains(&mean),
            "{mean} is not within 2 % of 3180"
        );
        assert_eq!(
            compare(&ours, &theirs),
            (1, BTreeSet::new()),
            "equal trees exchange their roots only"
        );
    }

    #[test]
    fn nodes_that_do_not_exist_have_no_identifier() {
        assert_eq!(TreeNode::new(0, 1), None);
        assert_eq!(TreeNode::new(5, 0), None);
        assert_eq!(TreeNode::new(4, 65_535).unwrap().leaf(), Some(Leaf(65_535)));
        assert_eq!(TreeNode::ROOT.leaves(), 0..=65_535);
    }
}
