//! The released faults, and the released section `[nemesis]`.

use cartwheel_core::internal::{Frozen, frozen_enum};
use serde::{Deserialize, Serialize};

use super::serde_as_open;
use crate::internal;
use crate::scenario::{Probability, QuorumSpec, Span, TypeStep};

frozen_enum! {
    /// A fault at a fixed time. `docs/lab/faults.md` describes each one. Newer faults can be written only in scenario files.
    ///
    /// `at` is the time at which the fault begins, and `lasts` the time until it ends, or until a stopped node restarts. Nodes are
    /// numbered from 1, and keys from 0.
    #[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr)]
    #[strum(serialize_all = "snake_case")]
    pub enum Fault for internal::Fault {
        Crash { at: Span, lasts: Span, node: u32 },
        Kill { at: Span, lasts: Span, node: u32 },
        Restart { at: Span, lasts: Span, node: u32 },
        RestoreDisk { at: Span, lasts: Span, node: u32, back: Span },
        StartCopy { at: Span, lasts: Span, node: u32, back: Span, starts: u32 },
        CopyBeside { at: Span, lasts: Span, node: u32, back: Span },
        WipeDisk { at: Span, lasts: Span, node: u32 },
        WipeKey { at: Span, node: u32, carts: Vec<u32> },
        CorruptRecord { at: Span, node: u32, carts: Vec<u32> },
        Partition { at: Span, lasts: Span, side: Vec<u32> },
        OneWay { at: Span, lasts: Span, from: Vec<u32>, to: Vec<u32> },
        PartialPartition { at: Span, lasts: Span, pairs: Vec<[u32; 2]> },
        DropAcks { at: Span, lasts: Span, from: Vec<u32>, to: Vec<u32> },
        SlowNode { at: Span, lasts: Span, node: u32, factor: u32 },
        LateLink { at: Span, lasts: Span, from: Vec<u32>, to: Vec<u32>, percent: u32, by: Span },
        Pause { at: Span, lasts: Span, node: u32 },
        Suspend { at: Span, lasts: Span, node: u32 },
        CrashLoop { at: Span, lasts: Span, node: u32, every: Span },
        Flapping { at: Span, lasts: Span, side: Vec<u32>, every: Span },
        RollingRestart { at: Span, lasts: Span, every: Span },
        LyingSync { at: Span, lasts: Span, node: u32 },
        DamageDisk { at: Span, lasts: Span, node: u32, what: DiskDamage as frozen },
        SyncErrors { at: Span, lasts: Span, node: u32, one_in: u32 },
        ReadErrors { at: Span, lasts: Span, node: u32, one_in: u32 },
        WriteErrors { at: Span, lasts: Span, node: u32, one_in: u32 },
        DiskFull { at: Span, lasts: Span, node: u32 },
        ClockJump { at: Span, node: u32, by_ms: i64 },
        Join { at: Span, node: u32 },
        Leave { at: Span, node: u32 },
        Replace { at: Span, node: u32, with: u32 },
        #[strum(serialize = "set_props")]
        SetBucketProps {
            at: Span,
            node: u32,
            bucket: u32,
            n_val: Option<u8>,
            node_confirms: Option<u8>,
            allow_mult: Option<bool>,
            last_write_wins: Option<bool>,
        },
        SetProps {
            at: Span,
            node: u32,
            bucket: u32,
            node_confirms: Option<u8>,
            allow_mult: Option<bool>,
            last_write_wins: Option<bool>,
        },
        Remove { at: Span, node: u32 },
        SetType { at: Span, node: u32, name: String, step: TypeStep, node_confirms: Option<u8> },
        PowerCut { at: Span, lasts: Span },
        RestoreCluster { at: Span, lasts: Span, back: Span, empty: Vec<u32> },
        CopyStopped { at: Span, lasts: Span, nodes: Vec<u32> },
        RollBack { at: Span, lasts: Span, nodes: Vec<u32> },
        DiskStall { at: Span, lasts: Span, node: u32, what: Stall as frozen },
        Reshare { at: Span, node: u32, weight: u16, zone: u32 },
        SetQuorums {
            at: Span,
            node: u32,
            bucket: u32,
            r: Option<QuorumSpec>,
            w: Option<QuorumSpec>,
            pr: Option<QuorumSpec>,
            pw: Option<QuorumSpec>,
            dw: Option<QuorumSpec>,
            notfound_ok: Option<bool>,
            basic_quorum: Option<bool>,
        },
        ResetProps { at: Span, node: u32, bucket: u32 },
        After { at: Span, event: Trigger as frozen, node: Option<u32>, then: Vec<Fault> as frozen },
        RaiseN { at: Span, n: u8 },
        Cancel { at: Span, dead: Vec<u32> },
    }
}

serde_as_open!(Fault);

impl Fault {
    /// Returns the variant's name as scenario files spell it, such as `wipe_disk`.
    pub fn name(&self) -> &'static str {
        self.into()
    }

    /// Returns the time from the start of the run to the beginning of the fault.
    pub fn at(&self) -> Span {
        self.clone().into_open().at()
    }

    /// Moves the beginning of the fault to `when`. Its duration stays the same.
    #[must_use]
    pub fn struck_at(self, when: Span) -> Self {
        Self::from_open(self.into_open().struck_at(when)).expect("the kind stays the same")
    }

    /// Returns `None` for a fault without a duration, such as a clock jump or `join`.
    pub fn lasts_mut(&mut self) -> Option<&mut Span> {
        match self {
            Self::Crash { lasts, .. }
            | Self::Kill { lasts, .. }
            | Self::Restart { lasts, .. }
            | Self::RestoreDisk { lasts, .. }
            | Self::StartCopy { lasts, .. }
            | Self::CopyBeside { lasts, .. }
            | Self::WipeDisk { lasts, .. }
            | Self::Partition { lasts, .. }
            | Self::OneWay { lasts, .. }
            | Self::PartialPartition { lasts, .. }
            | Self::DropAcks { lasts, .. }
            | Self::SlowNode { lasts, .. }
            | Self::Pause { lasts, .. }
            | Self::Suspend { lasts, .. }
            | Self::CrashLoop { lasts, .. }
            | Self::Flapping { lasts, .. }
            | Self::RollingRestart { lasts, .. }
            | Self::LyingSync { lasts, .. }
            | Self::LateLink { lasts, .. }
            | Self::DamageDisk { lasts, .. }
            | Self::SyncErrors { lasts, .. }
            | Self::ReadErrors { lasts, .. }
            | Self::WriteErrors { lasts, .. }
            | Self::PowerCut { lasts, .. }
            | Self::RestoreCluster { lasts, .. }
            | Self::CopyStopped { lasts, .. }
            | Self::RollBack { lasts, .. }
            | Self::DiskStall { lasts, .. }
            | Self::DiskFull { lasts, .. } => Some(lasts),
            _ => None,
        }
    }

    /// Returns the interval of a fault that repeats itself.
    pub fn every(&self) -> Option<Span> {
        self.clone().into_open().every()
    }

    /// Returns the time span in which the fault keeps its node down or paused. Faults that stop several nodes at once, or wait for
    /// an event, have none.
    pub fn downtime(&self) -> Option<(Span, Span)> {
        self.clone().into_open().downtime()
    }

    /// Replaces the node numbers, or removes them where `rename` returns `None`. Returns whether an effect is left.
    pub fn retain_nodes(&mut self, rename: impl Fn(u32) -> Option<u32>) -> bool {
        let mut open = self.clone().into_open();
        let has_effect = open.retain_nodes(rename);
        *self = Self::from_open(open).expect("the kind stays the same");
        has_effect
    }

    /// Returns the numbers of the named nodes. A number can occur twice. A fault of all nodes names none.
    pub fn nodes(&self) -> Vec<u32> {
        self.clone().into_open().nodes()
    }
}

frozen_enum! {
    /// The `event` of an `after` fault.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub enum Trigger for internal::Trigger {
        Started, Acknowledged, Responded, Forwarded, Accepted, Agreed, Reaped, ChangedRing, ReportedRing,
        Fetched, HandedOver, Healed,
    }
}

frozen_enum! {
    /// The `what` of a `disk_stall` fault: the operations that wait.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub enum Stall for internal::Stall { #[default] Everything, Writes, Syncs }
}

frozen_enum! {
    /// The `what` of a `damage_disk` fault: the part that is damaged.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    pub enum DiskDamage for internal::DiskDamage {
        Page, Segment, BootFile, ClusterFile, PageBeforeRecovery, Block, Table,
    }
}

macro_rules! frozen_nemesis {
    ($($kind:ident $weight:ident,)*) => {
        /// Faults at random times, within the budget that the cluster must survive. Each kind has a weight with its name.
        #[derive(Clone, Copy, Debug, Default, PartialEq)]
        pub struct NemesisSpec {
            /// The average time between two faults.
            pub every: Span,
            /// The average duration of a fault.
            pub lasts: Span,
            $(pub $weight: u32,)*
            /// The probability that another fault affects the same node shortly after a fault.
            pub follow_up: Probability,
            /// Whether a loss of data for which the budget is used up waits until the cluster has healed.
            pub losses_after_healing: bool,
        }

        frozen_enum! {
            /// A kind of fault that the nemesis draws in proportion to its [weight](NemesisSpec::weights).
            #[derive(Clone, Copy, Debug, PartialEq, Eq)]
            pub enum FaultKind for internal::FaultKind { $($kind,)* }
        }

        impl NemesisSpec {
            pub(super) fn released_part(open: internal::NemesisSpec) -> Self {
                let internal::NemesisSpec { every, lasts, $($weight,)* follow_up, losses_after_healing, .. } = open;
                Self { every, lasts, $($weight,)* follow_up, losses_after_healing }
            }

            /// Returns these settings, with the newer weights of `open`.
            pub(super) fn with_newer(self, mut open: internal::NemesisSpec) -> internal::NemesisSpec {
                open.every = self.every;
                open.lasts = self.lasts;
                $(open.$weight = self.$weight;)*
                open.follow_up = self.follow_up;
                open.losses_after_healing = self.losses_after_healing;
                open
            }
        }
    };
}

frozen_nemesis! {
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

serde_as_open!(NemesisSpec);

impl NemesisSpec {
    /// Returns all kinds of faults, each with its name in scenario files and its weight.
    pub fn weights(&self) -> [(FaultKind, &'static str, u32); 38] {
        let weights = self.into_open().weights();
        std::array::from_fn(|index| {
            let (kind, name, weight) = weights[index];
            (FaultKind::from_open(kind).expect("newer kinds come last"), name, weight)
        })
    }
}

impl Frozen for NemesisSpec {
    type Open = internal::NemesisSpec;

    fn into_open(self) -> Self::Open {
        self.with_newer(Self::Open::default())
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        Some(Self::released_part(open)).filter(|released| released.into_open() == open)
    }
}

/// Describes a fault with its settings.
pub fn fault_in_words(fault: &Fault) -> String {
    internal::fault_in_words(&fault.clone().into_open())
}

/// Returns a short clause, such as `n2 crashes`.
pub fn fault_name(fault: &Fault) -> String {
    internal::fault_name(&fault.clone().into_open())
}
