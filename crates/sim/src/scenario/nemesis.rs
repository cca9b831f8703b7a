//! The `[nemesis]` section: faults at random times.

use serde::{Deserialize, Serialize};

use super::millis;
use super::units::{Probability, Span};

#[cfg(doc)]
use crate::scenario::faults::{Fault, FaultKind};

/// Defines the faults that the nemesis can generate. Each has a kind, and a weight named after the fault.
macro_rules! random_faults {
    ($($kind:ident $weight:ident,)*) => {
        /// Faults at random times, within the budget that the cluster must survive given its N, R and W.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct NemesisSpec {
            /// The average time between two faults.
            #[serde(default = "millis::<2_000>")]
            pub every: Span,
            /// The average duration of a fault.
            #[serde(default = "millis::<1_000>")]
            pub lasts: Span,
            $(
                #[doc = concat!("Weight of [`FaultKind::", stringify!($kind), "`].")]
                #[serde(default)]
                pub $weight: u32,
            )*
            /// The probability that a fault is followed shortly by another on the same node.
            #[serde(default)]
            pub follow_up: Probability,
            /// Whether a data loss that would exceed the budget is postponed until the cluster has healed.
            #[serde(default)]
            pub losses_after_healing: bool,
            /// The probability of injecting a fault at a node or its peer just as the node enters a rare
            /// protocol state.
            #[serde(default, skip_serializing_if = "is_zero")]
            pub coincide: Probability,
            /// With `false`, faults are not limited to those that the cluster must survive.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub budget: Option<bool>,
            /// How many nodes may be down at once, instead of `nodes - W`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub down_max: Option<u32>,
            /// How many nodes may lose data, instead of `W - 1`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub losses_max: Option<u32>,
        }

        /// A kind of fault, which the nemesis picks in proportion to its [weight](NemesisSpec::weights).
        #[allow(missing_docs, reason = "the variants are named after the faults")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum RandomFault { $($kind,)* }

        impl NemesisSpec {
            /// Returns every kind of fault, with its name in scenario files and its weight.
            pub fn weights(&self) -> Vec<(RandomFault, &'static str, u32)> {
                vec![$((RandomFault::$kind, stringify!($weight), self.$weight)),*]
            }
        }
    };
}

// Every seed's faults depend on this order, so add new kinds at the end. `Replace` removes a node if no spare
// is left. `SetProps` sets `node_confirms` on the first bucket.
random_faults! {
    Crash crash,
    Partition partition,
    OneWay one_way,
    WipeDisk wipe_disk,
    WipeKey wipe_key,
    PartialPartition partial_partition,
    DropAcks drop_acks,
    SlowNode slow_node,
    ClockJump clock_jump,
    Join join,
    Leave leave,
    Replace replace,
    Restart restart,
    RestoreDisk restore_disk,
    Pause pause,
    Suspend suspend,
    CrashLoop crash_loop,
    Flapping flapping,
    RollingRestart rolling_restart,
    LyingSync lying_sync,
    LateLink late_link,
    ReadErrors read_errors,
    WriteErrors write_errors,
    DiskFull disk_full,
    SetProps set_props,
    CorruptRecord corrupt_record,
    StartCopy start_copy,
    CopyBeside copy_beside,
    DamageDisk damage_disk,
    SyncErrors sync_errors,
    Kill kill,
    PowerCut power_cut,
    RestoreCluster restore_cluster,
    CopyStopped copy_stopped,
    RollBack roll_back,
    DiskStall disk_stall,
    Reshare reshare,
    After after,
}

impl NemesisSpec {
    /// Returns whether any fault is injected at random times.
    pub(crate) fn has_weights(&self) -> bool {
        self.weights().iter().any(|(.., weight)| *weight > 0)
    }

    /// Returns whether the nemesis can never inject a fault.
    pub(crate) fn is_idle(&self) -> bool {
        !self.has_weights() && is_zero(&self.coincide)
    }
}

fn is_zero(probability: &Probability) -> bool {
    probability.value() == 0.0
}
