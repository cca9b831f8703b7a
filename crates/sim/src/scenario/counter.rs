//! The events that a run counts. Scenarios can require them, and reports list them.

use serde::{Deserialize, Serialize};
use strum::{Display, VariantArray};

/// An event counted during a run. Scenario files and reports use snake case, such as `hints_refused`.
/// The manual's table is generated from these comments.
#[derive(
    VariantArray, Display, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Counter {
    /// A node stored a hint.
    HintsStored,
    /// A node refused to store a hint, because of `hint_bytes_max` or `hints = false`.
    HintsRefused,
    /// A node delivered a hint.
    HintsDelivered,
    /// A put reached its quorum with the help of a fallback.
    SloppyWrites,
    /// A get repaired a stale home.
    ReadRepairs,
    /// Anti-entropy found a key whose state differed between two homes.
    AntiEntropyRepairs,
    /// A get found concurrent versions.
    SiblingReads,
    /// A node started suspecting a peer.
    Suspicions,
    /// A node forwarded a put to a coordinator.
    Forwards,
    /// A node answered a retry with its earlier response.
    RequestsRepeated,
    /// A node started throttling its background work, because client requests had become slow.
    BackgroundThrottles,
    /// See [`FaultKind::Crash`](crate::scenario::FaultKind::Crash).
    Crashes,
    /// A crash lost updates that had not been synced.
    UnsyncedUpdatesLost,
    /// See [`FaultKind::Partition`](crate::scenario::FaultKind::Partition).
    Partitions,
    /// See [`FaultKind::OneWay`](crate::scenario::FaultKind::OneWay).
    OneWayCuts,
    /// Some pairs of nodes could no longer communicate.
    PartialPartitions,
    /// A link started dropping replies.
    AckDrops,
    /// See [`FaultKind::SlowNode`](crate::scenario::FaultKind::SlowNode).
    SlowNodes,
    /// See [`FaultKind::LateLink`](crate::scenario::FaultKind::LateLink).
    LateLinks,
    /// See [`FaultKind::WipeDisk`](crate::scenario::FaultKind::WipeDisk).
    DiskWipes,
    /// See [`FaultKind::Restart`](crate::scenario::FaultKind::Restart).
    Restarts,
    /// A node restarted from a stale copy of its disk.
    DiskRestores,
    /// A second process was started on a copy of a running node's disk.
    CopiesBeside,
    /// See [`FaultKind::WipeKey`](crate::scenario::FaultKind::WipeKey).
    KeyWipes,
    /// See [`FaultKind::CorruptRecord`](crate::scenario::FaultKind::CorruptRecord).
    CorruptRecords,
    /// See [`FaultKind::ClockJump`](crate::scenario::FaultKind::ClockJump).
    ClockJumps,
    /// See [`FaultKind::Pause`](crate::scenario::FaultKind::Pause).
    Pauses,
    /// See [`FaultKind::Suspend`](crate::scenario::FaultKind::Suspend).
    Suspends,
    /// See [`FaultKind::CrashLoop`](crate::scenario::FaultKind::CrashLoop).
    CrashLoops,
    /// A network partition started flapping.
    Flappings,
    /// See [`FaultKind::RollingRestart`](crate::scenario::FaultKind::RollingRestart).
    RollingRestarts,
    /// A disk started acknowledging syncs without performing them.
    LyingSyncs,
    /// A key lost an update that the disk had confirmed as synced.
    SyncedUpdatesLost,
    /// On startup, the last batch in the journal was incomplete.
    TornBatches,
    /// See [`FaultKind::DamageDisk`](crate::scenario::FaultKind::DamageDisk).
    DamagedDisks,
    /// On startup, a store detected that it had lost data, and continued with a new store ID.
    StoresRenewed,
    /// See [`FaultKind::SyncErrors`](crate::scenario::FaultKind::SyncErrors).
    SyncErrors,
    /// See [`FaultKind::ReadErrors`](crate::scenario::FaultKind::ReadErrors).
    ReadErrors,
    /// See [`FaultKind::WriteErrors`](crate::scenario::FaultKind::WriteErrors).
    WriteErrors,
    /// See [`FaultKind::DiskFull`](crate::scenario::FaultKind::DiskFull).
    FullDisks,
    /// The network lost a message.
    MessagesLost,
    /// The network duplicated a message.
    MessagesDuplicated,
    /// A hint was redirected to the new homes of its key.
    HintsRedirected,
    /// A node adopted another ring.
    RingChanges,
    /// A committed ring lost to a concurrent one.
    RingsSuperseded,
    /// A new home received all records of a partition.
    PartitionsReceived,
    /// A home that had lost its disk fetched a partition again.
    PartitionsRecovered,
    /// A node handed a record off to its homes, and dropped it.
    RecordsHandedOver,
    /// A node found a damaged record.
    RecordsDamaged,
    /// A node rebuilt a damaged record from the state of the other homes.
    RecordsMended,
    /// A node detected that its disk was a stale copy.
    Amnesias,
    /// A node reaped a tombstone.
    TombstonesReaped,
    /// See [`FaultKind::Join`](crate::scenario::FaultKind::Join).
    Joins,
    /// See [`FaultKind::Leave`](crate::scenario::FaultKind::Leave).
    Leaves,
    /// See [`FaultKind::Replace`](crate::scenario::FaultKind::Replace).
    Replacements,
    /// An operator declared a node dead.
    Removals,
    /// See [`FaultKind::SetProps`](crate::scenario::FaultKind::SetProps).
    PropsSet,
    /// A message was delayed, so that later messages overtook it.
    MessagesDelayed,
    /// A retried request got several dots, from several coordinators or from one that had restarted.
    RequestsDoneTwice,
    /// A superseded version remained at the end, under the exemption `pruned_past` or `repeated_by_client`.
    FalseSiblingsExplained,
    /// A delete was acknowledged.
    Deletes,
    /// A get missed a write that was acknowledged before it started. Unknown for data types.
    StaleReads,
    /// A client crashed during a request.
    ClientCrashes,
    /// A visit began late, because no client was idle.
    LateVisits,
    /// A client put a value without having read the key.
    BlindPuts,
    /// A client put a value with the context of an earlier visit.
    Updates,
    /// A client ran a scan, which reads several keys.
    Scans,
    /// See [`FaultKind::SetType`](crate::scenario::FaultKind::SetType).
    TypesSet,
    /// An administrator of `settings_every` changed a user, a grant or a property.
    SettingsChanged,
    /// Two nodes in a row served such a change, but did not acknowledge it.
    SettingsFailed,
    /// A client listed all keys of a bucket, or all buckets.
    Listings,
    /// A listing failed.
    ListingsFailed,
    /// A write was refused, because its key had reached a limit on siblings.
    SiblingsRefused,
    /// A node answered another node's read with a digest.
    DigestReplies,
    /// A visit never began, because no client was idle until the end.
    MissedVisits,
    /// A process was killed, but its machine kept running.
    Kills,
    /// All nodes lost power.
    PowerCuts,
    /// See [`FaultKind::RestoreCluster`](crate::scenario::FaultKind::RestoreCluster).
    ClusterRestores,
    /// An operator copied the disks of stopped nodes.
    StoppedCopies,
    /// An operator restored the copies of stopped nodes.
    Rollbacks,
    /// See [`FaultKind::DiskStall`](crate::scenario::FaultKind::DiskStall).
    DiskStalls,
    /// A member's weight or zone changed.
    Reshares,
    /// The event that an `after` fault was waiting for occurred.
    AimedFaults,
    /// A store refused an update, because the record would have exceeded a limit.
    RecordsTooLarge,
    /// An operator forced the start of a node that had the last copy of some keys on a stale disk, or that waited for a
    /// dead member.
    ForcedStarts,
    /// A node kept the data on a stale or damaged disk, because too few other nodes had all of theirs.
    OldDataKept,
    /// Damage had uncovered a deleted value, and the store's repair removed it again.
    UncoveredValuesRemoved,
    /// A removal from a cart was acknowledged.
    ItemsRemoved,
    /// A removed item came back, when a later get merged siblings.
    RemovalsUndone,
    /// A get returned a version alongside one that supersedes it. Unknown for data types.
    FalseConflicts,
    /// A request or a response was lost, because a fault had cut the client off from the node.
    ClientMessagesLost,
    /// Old writes were checked and then forgotten.
    Checkpoints,
    /// An operator committed a higher N.
    NRaises,
    /// An operator cancelled a ring change.
    Cancellations,
    /// A write expired before it had been replaced everywhere.
    ValuesExpired,
    /// A connection between two nodes broke, or its sender closed it.
    ConnectionsClosed,
    /// The queue for a peer was full and dropped a message.
    QueueOverflows,
    /// The nemesis injected a fault because a rare protocol state had just been entered.
    CoincidingFaults,
    /// A fault limited the bandwidth of some links.
    NarrowLinks,
    /// A listing was marked as partial, because it lacked a majority of some partition's homes.
    ListingsPartial,
    /// An entry of `disk.slow` took effect.
    SlowDisks,
    /// `workload.rate_changes` raised the load for a while.
    LoadSpikes,
    /// The nodes' clocks had offsets, or drifted.
    ClockErrors,
    /// A coordinator sent a read again before its replica had answered, which costs another disk read.
    ReadsResent,
}

impl Counter {
    /// All counters. Campaigns use them to measure coverage.
    pub const ALL: &'static [Self] = <Self as VariantArray>::VARIANTS;
    /// The counters for injected faults and the losses they cause, as opposed to the cluster's reactions.
    pub(crate) const FAULTS: &'static [Self] = &[
        Self::Crashes,
        Self::UnsyncedUpdatesLost,
        Self::Partitions,
        Self::OneWayCuts,
        Self::PartialPartitions,
        Self::AckDrops,
        Self::SlowNodes,
        Self::LateLinks,
        Self::DiskWipes,
        Self::KeyWipes,
        Self::CorruptRecords,
        Self::ClockJumps,
        Self::MessagesLost,
        Self::MessagesDuplicated,
        Self::Joins,
        Self::Leaves,
        Self::Replacements,
        Self::Removals,
        Self::PropsSet,
        Self::MessagesDelayed,
        Self::Restarts,
        Self::DiskRestores,
        Self::CopiesBeside,
        Self::Pauses,
        Self::Suspends,
        Self::CrashLoops,
        Self::Flappings,
        Self::RollingRestarts,
        Self::LyingSyncs,
        Self::SyncedUpdatesLost,
        Self::ClientCrashes,
        Self::DamagedDisks,
        Self::SyncErrors,
        Self::ReadErrors,
        Self::WriteErrors,
        Self::FullDisks,
        Self::TypesSet,
        Self::Kills,
        Self::PowerCuts,
        Self::ClusterRestores,
        Self::StoppedCopies,
        Self::Rollbacks,
        Self::DiskStalls,
        Self::Reshares,
        Self::NRaises,
        Self::Cancellations,
        Self::AimedFaults,
        Self::CoincidingFaults,
        Self::NarrowLinks,
        Self::SlowDisks,
        Self::LoadSpikes,
        Self::ClockErrors,
    ];

    /// Returns the name of the counter in scenario files and reports.
    pub fn name(self) -> String {
        self.to_string()
    }
}
