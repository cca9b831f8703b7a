//! Anti-entropy: replicas compare Merkle trees of their data and exchange the records that differ (section
//! 4.7 of the Dynamo paper).

mod answer;
mod exchange;
mod schedule;
mod tree;

pub(crate) use answer::ExchangeServer;
pub(crate) use exchange::Exchanges;
pub use exchange::{LEAVES_PER_STEP, NODES_PER_STEP};

pub use tree::{Leaf, MerkleTree, TreeHash, TreeNode};
