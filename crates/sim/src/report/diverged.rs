//! Keys whose replicas have not converged.

use std::collections::BTreeSet;

use cartwheel_check::WriteId;
use serde::{Deserialize, Serialize};

/// A key for which two replicas hold different versions at the end of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DivergedKey {
    /// The key, such as `carts/cart-1`.
    pub key: String,
    /// What each replica holds.
    pub copies: Vec<Replica>,
}

/// The versions of one key on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The name of the node, such as `n3`.
    pub node: String,
    /// The writes whose versions it holds.
    pub versions: BTreeSet<WriteId>,
}
