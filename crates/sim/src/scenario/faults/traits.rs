//! What each kind of fault does. The match is exhaustive, so the budget, the oracles and the explanations cannot
//! overlook a new one.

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
        self.traits().contains(&wanted)
    }

    /// Returns whether an operator sends a request to the cluster.
    pub(crate) fn is_request(&self) -> bool {
        self.has(Trait::ChangesMembers) || self.has(Trait::SetsProps) || self.has(Trait::SetsType)
    }

    const fn traits(&self) -> &'static [Trait] {
        use Trait::{
            BringsOldData, ChangesMembers, DestroysNodes, FailsAtRandom, FailsSyncs, ForcesRecovery,
            LosesData, Pauses, RollsBack, SetsProps, SetsType, StopsCluster, StopsNodes,
        };

        match self {
            Self::Crash { .. } | Self::Kill { .. } | Self::Restart { .. } | Self::CopyStopped { .. } => {
                &[StopsNodes]
            }
            Self::PowerCut { .. } => &[StopsCluster],
            Self::Pause { .. } | Self::Suspend { .. } => &[Pauses],

            Self::WipeDisk { .. } => &[StopsNodes, LosesData, ForcesRecovery],
            Self::RestoreDisk { .. } | Self::StartCopy { .. } | Self::DamageDisk { .. } => {
                &[StopsNodes, LosesData, ForcesRecovery, BringsOldData]
            }
            Self::RollBack { .. } => &[StopsNodes, LosesData, ForcesRecovery, BringsOldData, RollsBack],
            Self::RestoreCluster { .. } => &[StopsCluster, LosesData, ForcesRecovery, RollsBack],
            Self::LyingSync { .. } => &[LosesData, ForcesRecovery, BringsOldData],
            Self::CopyBeside { .. } => &[LosesData, BringsOldData],
            Self::WipeKey { .. } | Self::CorruptRecord { .. } => &[LosesData],

            Self::SyncErrors { .. } => &[FailsSyncs, FailsAtRandom],
            Self::DiskFull { .. } => &[FailsSyncs],
            Self::ReadErrors { .. } | Self::WriteErrors { .. } => &[FailsAtRandom],

            Self::Join { .. } | Self::Leave { .. } | Self::Reshare { .. } | Self::RaiseN { .. } => {
                &[ChangesMembers]
            }
            Self::Remove { .. } | Self::Replace { .. } | Self::Cancel { .. } => {
                &[ChangesMembers, DestroysNodes, LosesData]
            }
            Self::SetProps { .. } | Self::SetQuorums { .. } | Self::ResetProps { .. } => &[SetsProps],
            Self::SetType { .. } => &[SetsType],

            // These only delay or drop work, or are made of other faults, which have the traits.
            Self::Partition { .. }
            | Self::OneWay { .. }
            | Self::PartialPartition { .. }
            | Self::DropAcks { .. }
            | Self::SlowNode { .. }
            | Self::LateLink { .. }
            | Self::NarrowLink { .. }
            | Self::DiskStall { .. }
            | Self::ClockJump { .. }
            | Self::CrashLoop { .. }
            | Self::Flapping { .. }
            | Self::RollingRestart { .. }
            | Self::After { .. } => &[],
        }
    }
}
