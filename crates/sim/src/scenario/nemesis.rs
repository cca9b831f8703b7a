//! Defines the section `[nemesis]`: faults at random times.

use serde::{Deserialize, Serialize};

#[cfg(doc)]
use super::Fault;
use super::units::{Probability, Span};

/// Defines the faults that the nemesis can draw. Each has a kind, and a weight with the name of the fault.
macro_rules! random_faults {
    ($($kind:ident $weight:ident,)*) => {
        /// Faults at random times. They stay within the budget that the cluster must survive with its N, R and W.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct NemesisSpec {
            /// The average time between two faults.
            pub every: Span,
            /// The average duration of a fault.
            pub lasts: Span,
            $(
                #[doc = concat!("Weight of [`Fault::", stringify!($kind), "`].")]
                #[serde(default)]
                pub $weight: u32,
            )*
            /// The probability that another fault affects the same node shortly after a fault.
            #[serde(default)]
            pub follow_up: Probability,
            /// If `true`, a loss of data for which the budget is used up waits until the cluster has healed.
            #[serde(default)]
            pub losses_after_healing: bool,
        }

        /// The nemesis draws each kind in proportion to its weight (see [`NemesisSpec::weights`]).
        #[allow(missing_docs, reason = "they are named as the faults are")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum FaultKind { $($kind,)* }
    };
}

// `Replace` removes a node if there is no spare node left. `SetProps` sets `node_confirms` of the first bucket.
random_faults! {
    Crash crash, Restart restart, RestoreDisk restore_disk, StartCopy start_copy, CopyBeside copy_beside,
    Partition partition, OneWay one_way, WipeDisk wipe_disk, WipeKey wipe_key,
    PartialPartition partial_partition, DropAcks drop_acks, SlowNode slow_node, ClockJump clock_jump,
    Join join, Leave leave, Replace replace, Pause pause, Suspend suspend, CrashLoop crash_loop,
    Flapping flapping, RollingRestart rolling_restart, LyingSync lying_sync, LateLink late_link,
    ReadErrors read_errors, WriteErrors write_errors, DiskFull disk_full, CorruptRecord corrupt_record,
    DamageDisk damage_disk, SyncErrors sync_errors, SetProps set_props, Kill kill,
    PowerCut power_cut, RestoreCluster restore_cluster, CopyStopped copy_stopped, RollBack roll_back,
    DiskStall disk_stall, Reshare reshare, After after,
}

impl NemesisSpec {
    /// Returns all kinds of faults, each with its name in scenario files and its weight.
    pub fn weights(&self) -> [(FaultKind, &'static str, u32); 38] {
        [
            (FaultKind::Crash, "crash", self.crash),
            (FaultKind::Partition, "partition", self.partition),
            (FaultKind::OneWay, "one_way", self.one_way),
            (FaultKind::WipeDisk, "wipe_disk", self.wipe_disk),
            (FaultKind::WipeKey, "wipe_key", self.wipe_key),
            (FaultKind::PartialPartition, "partial_partition", self.partial_partition),
            (FaultKind::DropAcks, "drop_acks", self.drop_acks),
            (FaultKind::SlowNode, "slow_node", self.slow_node),
            (FaultKind::ClockJump, "clock_jump", self.clock_jump),
            (FaultKind::Join, "join", self.join),
            (FaultKind::Leave, "leave", self.leave),
            (FaultKind::Replace, "replace", self.replace),
            (FaultKind::Restart, "restart", self.restart),
            (FaultKind::RestoreDisk, "restore_disk", self.restore_disk),
            (FaultKind::Pause, "pause", self.pause),
            (FaultKind::Suspend, "suspend", self.suspend),
            (FaultKind::CrashLoop, "crash_loop", self.crash_loop),
            (FaultKind::Flapping, "flapping", self.flapping),
            (FaultKind::RollingRestart, "rolling_restart", self.rolling_restart),
            (FaultKind::LyingSync, "lying_sync", self.lying_sync),
            (FaultKind::LateLink, "late_link", self.late_link),
            (FaultKind::ReadErrors, "read_errors", self.read_errors),
            (FaultKind::WriteErrors, "write_errors", self.write_errors),
            (FaultKind::DiskFull, "disk_full", self.disk_full),
            (FaultKind::SetProps, "set_props", self.set_props),
            (FaultKind::CorruptRecord, "corrupt_record", self.corrupt_record),
            (FaultKind::StartCopy, "start_copy", self.start_copy),
            (FaultKind::CopyBeside, "copy_beside", self.copy_beside),
            (FaultKind::DamageDisk, "damage_disk", self.damage_disk),
            (FaultKind::SyncErrors, "sync_errors", self.sync_errors),
            (FaultKind::Kill, "kill", self.kill),
            (FaultKind::PowerCut, "power_cut", self.power_cut),
            (FaultKind::RestoreCluster, "restore_cluster", self.restore_cluster),
            (FaultKind::CopyStopped, "copy_stopped", self.copy_stopped),
            (FaultKind::RollBack, "roll_back", self.roll_back),
            (FaultKind::DiskStall, "disk_stall", self.disk_stall),
            (FaultKind::Reshare, "reshare", self.reshare),
            (FaultKind::After, "after", self.after),
        ]
    }
}
