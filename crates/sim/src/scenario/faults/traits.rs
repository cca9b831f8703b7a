//! What several kinds of fault have in common, for the budget, the oracles and the explanations.

use super::Fault;

/// Something that several kinds of fault have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trait {
    /// Stops its nodes once, and restarts them after `lasts`.
    StopsNodes,
    /// Cuts the power of all nodes.
    StopsCluster,
    /// Keeps a process from running, without ending it.
    Pauses,
    /// Can take its nodes away for good.
    DestroysNodes,
    /// Can cost its nodes data that they had acknowledged, so it counts against the fault budget.
    LosesData,
    /// Leaves a node with a store that it must distrust and fill again.
    ForcesRecovery,
    /// Can make a node start with an earlier state of its disk.
    BringsOldData,
    /// Can undo acknowledged writes on all nodes at once.
    RollsBack,
    /// Makes syncs fail, which stops the node's store.
    FailsSyncs,
    /// Only has an effect when a disk operation happens to fail.
    FailsAtRandom,
    /// Is an operator's request to change the members, their shares, or N.
    ChangesMembers,
    /// Is an operator's request to change a bucket's properties.
    SetsProps,
    /// Is an operator's request to change a bucket type.
    SetsType,
}

impl Fault {
    pub(crate) fn has(&self, wanted: Trait) -> bool {
        self.kind.traits().contains(&wanted)
    }

    /// Returns whether an operator sends a request to the cluster.
    pub(crate) fn is_request(&self) -> bool {
        self.has(Trait::ChangesMembers) || self.has(Trait::SetsProps) || self.has(Trait::SetsType)
    }
}
