//! Anti-entropy: replicas compare Merkle trees of their data and exchange the records that differ (section
//! 4.7 of the Dynamo paper).
//!
//! It repairs whatever hints and read repair have missed. Comparing a million keys one by one would cost as much
//! as sending their names, so two homes compare their roots, and descend only where the hashes differ. If one key
//! of that million differs, they exchange 16 hashes on each of four levels, and then the 15 or so keys of one
//! leaf.

mod answer;
mod exchange;
mod new_copies;
mod schedule;

pub(crate) use self::answer::ExchangeServer;
pub(crate) use self::exchange::Exchanges;
pub use self::exchange::{LEAVES_PER_STEP, NODES_PER_STEP};

pub use crate::model::merkle_tree::{Leaf, MerkleTree, TreeHash, TreeNode};
