//! Defines the section `[nemesis]`: faults at random times.

use serde::{Deserialize, Serialize};

use super::units::{Probability, Span};
#[cfg(doc)]
use crate::internal::Fault;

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
            /// The probability that a fault strikes a node or its peer just when a rare state of the protocol begins there.
            #[serde(default, skip_serializing_if = "is_zero")]
            pub coincide: Probability,
        }

        /// The nemesis draws each kind in proportion to its weight (see [`NemesisSpec::weights`]).
        #[allow(missing_docs, reason = "they are named as the faults are")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum FaultKind { $($kind,)* }

        impl NemesisSpec {
            /// Returns all kinds of faults, each with its name in scenario files and its weight.
            pub fn weights(&self) -> Vec<(FaultKind, &'static str, u32)> {
                vec![$((FaultKind::$kind, stringify!($weight), self.$weight)),*]
            }
        }
    };
}

// The draws of all seeds depend on the order, so a new kind goes last.
// `Replace` removes a node if there is no spare node left. `SetProps` sets `node_confirms` of the first bucket.
random_faults! {
    Crash crash, Partition partition, OneWay one_way, WipeDisk wipe_disk, WipeKey wipe_key,
    PartialPartition partial_partition, DropAcks drop_acks, SlowNode slow_node, ClockJump clock_jump,
    Join join, Leave leave, Replace replace, Restart restart, RestoreDisk restore_disk, Pause pause,
    Suspend suspend, CrashLoop crash_loop, Flapping flapping, RollingRestart rolling_restart,
    LyingSync lying_sync, LateLink late_link, ReadErrors read_errors, WriteErrors write_errors,
    DiskFull disk_full, SetProps set_props, CorruptRecord corrupt_record, StartCopy start_copy,
    CopyBeside copy_beside, DamageDisk damage_disk, SyncErrors sync_errors, Kill kill, PowerCut power_cut,
    RestoreCluster restore_cluster, CopyStopped copy_stopped, RollBack roll_back, DiskStall disk_stall,
    Reshare reshare, After after,
}

impl NemesisSpec {
    /// Returns whether faults strike at random times.
    pub(crate) fn has_weights(&self) -> bool {
        self.weights().iter().any(|(.., weight)| *weight > 0)
    }

    /// Returns whether no fault can strike.
    pub(crate) fn is_idle(&self) -> bool {
        !self.has_weights() && is_zero(&self.coincide)
    }
}

fn is_zero(probability: &Probability) -> bool {
    probability.value() == 0.0
}
