//! Anti-entropy: replicas compare Merkle trees of their data and exchange the records that differ (section
//! 4.7 of the Dynamo paper).

mod answer;
mod exchange;
mod new_copies;
mod schedule;

pub(crate) use self::answer::ExchangeServer;
pub(crate) use self::exchange::Exchanges;
pub use self::exchange::{LEAVES_PER_STEP, NODES_PER_STEP};

pub use crate::model::merkle_tree::{Leaf, MerkleTree, TreeHash, TreeNode};
