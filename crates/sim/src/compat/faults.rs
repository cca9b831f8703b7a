//! The released faults, and the released `[nemesis]` section.

use cartwheel_core::internal::{Frozen, frozen_enum};

use super::serde_as_open;
use crate::internal;
use crate::scenario::faults::released::{DiskDamage, Stall, Trigger};
use crate::scenario::{Probability, QuorumSpec, Span, TypeStep};

frozen_enum! {
    /// A fault injected at a fixed time. See `docs/lab/faults.md` for each one. Newer faults are available
    /// only in scenario files.
    ///
    /// `at` is when the fault starts, and `lasts` is the time until it ends or until a stopped node restarts.
    /// `back` is the age of a disk snapshot, `every` is the period of a repeating fault, and `one_in` makes
    /// one in that many disk operations fail. Nodes are numbered from 1, and keys from 0.
    #[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr)]
    #[strum(serialize_all = "snake_case")]
    pub enum Fault for internal::Fault {
        /// A power failure: the node loses its memory and everything that it has not synced.
        Crash { at: Span, lasts: Span, node: u32 },
        /// The process is killed, as by `kill -9`. The node loses its memory, but the disk keeps everything
        /// that was written, synced or not. A later power failure can still lose the part that was not
        /// synced.
        Kill { at: Span, lasts: Span, node: u32 },
        /// A clean restart: the node drops its in-flight requests, syncs everything, and stops.
        Restart { at: Span, lasts: Span, node: u32 },
        /// A crash after which the node has a stale copy of its disk.
        RestoreDisk { at: Span, lasts: Span, node: u32, back: Span },
        /// Like `restore_disk`, but the copy has been started `starts` times, so it may have a higher boot
        /// count.
        StartCopy { at: Span, lasts: Span, node: u32, back: Span, starts: u32 },
        /// While the node runs, a second process runs under the same name, on a copy of the node's disk.
        CopyBeside { at: Span, lasts: Span, node: u32, back: Span },
        /// A crash after which the node has an empty disk.
        WipeDisk { at: Span, lasts: Span, node: u32 },
        /// Keys vanish from the disk of a running node, and the node does not notice.
        WipeKey { at: Span, node: u32, carts: Vec<u32> },
        /// Records on the disk of a running node are damaged, so that their checksums fail from then on.
        CorruptRecord { at: Span, node: u32, carts: Vec<u32> },
        /// The nodes in `side` cannot communicate with any of the others.
        Partition { at: Span, lasts: Span, side: Vec<u32> },
        /// Messages in one direction are lost. The other direction works.
        OneWay { at: Span, lasts: Span, from: Vec<u32>, to: Vec<u32> },
        /// The nodes of each pair cannot communicate with each other, but may both reach a third node.
        PartialPartition { at: Span, lasts: Span, pairs: Vec<[u32; 2]> },
        /// Replies to reads and writes are lost. All other messages arrive.
        DropAcks { at: Span, lasts: Span, from: Vec<u32>, to: Vec<u32> },
        /// Messages to and from this node take `factor` times as long.
        SlowNode { at: Span, lasts: Span, node: u32, factor: u32 },
        /// `percent` of the messages are delayed by `by` on average, as on a connection that has to
        /// retransmit.
        LateLink { at: Span, lasts: Span, from: Vec<u32>, to: Vec<u32>, percent: u32, by: Span },
        /// The process is paused while its clocks keep running, as after `SIGSTOP`. Messages to it are queued
        /// until it resumes.
        Pause { at: Span, lasts: Span, node: u32 },
        /// The machine sleeps. Like `pause`, but the monotonic clock stops too. The wall clock keeps running.
        Suspend { at: Span, lasts: Span, node: u32 },
        /// The power fails repeatedly, and is off for half of each interval.
        CrashLoop { at: Span, lasts: Span, node: u32, every: Span },
        /// A network partition that comes and goes, and is active for half of each interval.
        Flapping { at: Span, lasts: Span, side: Vec<u32>, every: Span },
        /// An operator restarts the members one at a time, as for an upgrade. Each is down for `lasts`.
        RollingRestart { at: Span, lasts: Span, every: Span },
        /// The disk acknowledges syncs without performing them. If the power fails before a later sync
        /// succeeds, some of that data is lost. The disk is not empty afterwards, so the node has no obvious
        /// sign of the loss.
        LyingSync { at: Span, lasts: Span, node: u32 },
        /// A crash that damages data the disk had already synced.
        DamageDisk { at: Span, lasts: Span, node: u32, what: DiskDamage as frozen },
        /// Some syncs fail. The disk still returns the data, and later syncs succeed, but the data never
        /// becomes durable.
        SyncErrors { at: Span, lasts: Span, node: u32, one_in: u32 },
        /// Some reads fail. The errors are transient, and the records stay intact on disk.
        ReadErrors { at: Span, lasts: Span, node: u32, one_in: u32 },
        /// Some writes fail with an I/O error, and have no effect.
        WriteErrors { at: Span, lasts: Span, node: u32, one_in: u32 },
        /// Reads work, but all writes fail, even deletions.
        DiskFull { at: Span, lasts: Span, node: u32 },
        /// A wall clock jumps by this many milliseconds. A negative value sets the clock back.
        ClockJump { at: Span, node: u32, by_ms: i64 },
        /// An operator starts a spare node and adds it to the cluster.
        Join { at: Span, node: u32 },
        /// An operator removes a running member from the cluster.
        Leave { at: Span, node: u32 },
        /// An operator replaces a member with the spare node `with`. A member that is down is declared dead.
        Replace { at: Span, node: u32, with: u32 },
        /// An operator sets properties of a bucket, retrying until that succeeds. `allow_mult = false` and
        /// `last_write_wins = true` lose acknowledged writes.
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
        /// [`Self::SetBucketProps`] without `n_val`. Files are always parsed as `SetBucketProps`.
        SetProps {
            at: Span,
            node: u32,
            bucket: u32,
            node_confirms: Option<u8>,
            allow_mult: Option<bool>,
            last_write_wins: Option<bool>,
        },
        /// A member and its disk are destroyed, and an operator declares the member dead.
        Remove { at: Span, node: u32 },
        /// An operator changes a bucket type, retrying until that succeeds. No workload key has this type,
        /// but all nodes must learn about it.
        SetType { at: Span, node: u32, name: String, step: TypeStep, node_confirms: Option<u8> },
        /// All nodes lose power at the same moment.
        PowerCut { at: Span, lasts: Span },
        /// All nodes lose power, and an operator restores each from its backup. The nodes in `empty` have no
        /// backup. If `back` is 0, the backups are complete and no write is undone.
        RestoreCluster { at: Span, lasts: Span, back: Span, empty: Vec<u32> },
        /// An operator stops `nodes` cleanly, and copies their disks. An empty list means all nodes.
        CopyStopped { at: Span, lasts: Span, nodes: Vec<u32> },
        /// An operator stops `nodes` cleanly, and restores their last `copy_stopped` copies. An empty list
        /// means all nodes.
        RollBack { at: Span, lasts: Span, nodes: Vec<u32> },
        /// Disk operations block until the fault ends, while the process keeps running.
        DiskStall { at: Span, lasts: Span, node: u32, what: Stall as frozen },
        /// An operator changes a member's weight and zone. Zones are numbered from 1, and 0 means no zone.
        Reshare { at: Span, node: u32, weight: u16, zone: u32 },
        /// An operator sets the quorums of a bucket, and how its gets treat "not found".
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
        /// An operator removes all properties of a bucket, so that the defaults apply again.
        ResetProps { at: Span, node: u32, bucket: u32 },
        /// The faults in `then` wait for the first `event` after `at`, on `node` if given and on any node
        /// otherwise. Their own `at` is the delay after the event.
        After { at: Span, event: Trigger as frozen, node: Option<u32>, then: Vec<Fault> as frozen },
        /// An operator raises N, as soon as the cluster has enough members.
        RaiseN { at: Span, n: u8 },
        /// An operator cancels the next ring change that copies data. The nodes it was adding leave again,
        /// except that those in `dead` are destroyed.
        Cancel { at: Span, dead: Vec<u32> },
    }
}

serde_as_open!(Fault);

impl Fault {
    /// Returns the fault's name in scenario files, such as `wipe_disk`.
    pub fn name(&self) -> &'static str {
        self.into()
    }

    /// Returns when the fault starts, relative to the start of the run.
    pub fn at(&self) -> Span {
        self.clone().into_open().at()
    }

    /// Moves the start of the fault to `when`, keeping its duration.
    #[must_use]
    pub fn struck_at(self, when: Span) -> Self {
        Self::from_open(self.into_open().struck_at(when)).expect("the kind stays the same")
    }

    /// Returns the fault's duration, or `None` if it has none, like a clock jump or `join`.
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

    /// Returns the interval of a periodic fault.
    pub fn every(&self) -> Option<Span> {
        self.clone().into_open().every()
    }

    /// Returns the start and end of the period in which the fault keeps its node down or paused. Returns
    /// `None` for faults that stop several nodes at once or wait for an event.
    pub fn downtime(&self) -> Option<(Span, Span)> {
        self.clone().into_open().downtime()
    }

    /// Renumbers the fault's nodes, dropping those for which `rename` returns `None`. Returns whether the
    /// fault still has an effect.
    pub fn retain_nodes(&mut self, rename: impl Fn(u32) -> Option<u32>) -> bool {
        let mut open = self.clone().into_open();
        let has_effect = open.retain_nodes(rename);
        *self = Self::from_open(open).expect("the kind stays the same");
        has_effect
    }

    /// Returns the nodes that the fault lists, possibly with duplicates. Empty for a fault that hits all
    /// nodes.
    pub fn nodes(&self) -> Vec<u32> {
        self.clone().into_open().nodes()
    }
}

/// Defines `NemesisSpec` and `FaultKind` from the released kinds of fault and the names of their weights.
macro_rules! frozen_nemesis {
    ($($kind:ident $weight:ident,)*) => {
        /// Faults at random times, within the budget that the cluster must survive. Each kind of fault has a
        /// weight of the same name.
        #[derive(Clone, Copy, Debug, Default, PartialEq)]
        pub struct NemesisSpec {
            /// The average time between two faults.
            pub every: Span,
            /// The average duration of a fault.
            pub lasts: Span,
            $(
                #[doc = concat!("The weight of [`Fault::", stringify!($kind), "`].")]
                pub $weight: u32,
            )*
            /// The probability that a fault is followed shortly by another on the same node.
            pub follow_up: Probability,
            /// Whether a data loss that would exceed the budget is postponed until the cluster has healed.
            pub losses_after_healing: bool,
        }

        frozen_enum! {
            /// A kind of fault, which the nemesis picks in proportion to its [weight](NemesisSpec::weights).
            #[derive(Clone, Copy, Debug, PartialEq, Eq)]
            pub enum FaultKind for internal::FaultKind {
                $(#[doc = concat!("See [`Fault::", stringify!($kind), "`].")] $kind,)*
            }
        }

        impl NemesisSpec {
            pub(super) fn released_part(open: internal::NemesisSpec) -> Self {
                Self {
                    every: open.every,
                    lasts: open.lasts,
                    $($weight: open.$weight,)*
                    follow_up: open.follow_up,
                    losses_after_healing: open.losses_after_healing,
                }
            }

            /// Returns these settings combined with the newer weights from `open`.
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
    /// Returns every kind of fault, with its name in scenario files and its weight.
    pub fn weights(&self) -> [(FaultKind, &'static str, u32); 38] {
        let weights = self.into_open().weights();
        std::array::from_fn(|index| {
            let (kind, name, weight) = weights[index];
            let kind = FaultKind::from_open(kind).expect("newer kinds come last");
            (kind, name, weight)
        })
    }
}

impl Frozen for NemesisSpec {
    type Open = internal::NemesisSpec;

    fn into_open(self) -> Self::Open {
        self.with_newer(Self::Open::default())
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        let released = Self::released_part(open);
        (released.into_open() == open).then_some(released)
    }
}

/// Describes a fault, including its parameters.
pub fn fault_in_words(fault: &Fault) -> String {
    internal::fault_in_words(&fault.clone().into_open())
}

/// Describes a fault in a short clause, such as `n2 crashes`.
pub fn fault_name(fault: &Fault) -> String {
    internal::fault_name(&fault.clone().into_open())
}
