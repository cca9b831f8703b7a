//! The identity under which a node takes part in SWIM.

use crate::model::id::NodeId;

/// Identifies one boot of a node. Of two identities of the same node, the greater is newer, and all nodes
/// keep that one.
///
/// In SWIM, an identity that was declared down stays down, so that a late update cannot revive it. So a node
/// that restarts, or was wrongly declared down, comes back under a greater identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Identity {
    pub node: NodeId,
    /// A number that increases with every start of the node.
    pub boot: u64,
    /// A number that increases whenever the node learns that it was declared down.
    pub renewal: u32,
}

impl Identity {
    /// Returns the identity of a member that is only known from the ring. It is less than any identity that
    /// the member may be using. It is equal only to that of a node that was started with boot 0.
    pub fn placeholder(node: NodeId) -> Self {
        Self {
            node,
            boot: 0,
            renewal: 0,
        }
    }

    pub fn successor(self) -> Option<Self> {
        match self.renewal.checked_add(1) {
            Some(renewal) => Some(Self { renewal, ..self }),
            None => Some(Self {
                boot: self.boot.checked_add(1)?,
                renewal: 0,
                ..self
            }),
        }
    }
}

impl foca::Identity for Identity {
    type Addr = NodeId;

    fn renew(&self) -> Option<Self> {
        self.successor()
    }

    fn addr(&self) -> NodeId {
        self.node
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self > adversary
    }
}
