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
    /// See [`Fault::Crash`](crate::scenario::Fault::Crash).
    Crashes,
    /// A crash lost updates that had not been synced.
    UnsyncedUpdatesLost,
    /// See [`Fault::Partition`](crate::scenario::Fault::Partition).
    Partitions,
    /// See [`Fault::OneWay`](crate::scenario::Fault::OneWay).
    OneWayCuts,
    /// Some pairs of nodes could no longer communicate.
    PartialPartitions,
    /// A link started dropping replies.
    AckDrops,
    /// See [`Fault::SlowNode`](crate::scenario::Fault::SlowNode).
    SlowNodes,
    /// See [`Fault::LateLink`](crate::scenario::Fault::LateLink).
    LateLinks,
    /// See [`Fault::WipeDisk`](crate::scenario::Fault::WipeDisk).
    DiskWipes,
    /// See [`Fault::Restart`](crate::scenario::Fault::Restart).
    Restarts,
    /// A node restarted from a stale copy of its disk.
    DiskRestores,
    /// A second process was started on a copy of a running node's disk.
    CopiesBeside,
    /// See [`Fault::WipeKey`](crate::scenario::Fault::WipeKey).
    KeyWipes,
    /// See [`Fault::CorruptRecord`](crate::scenario::Fault::CorruptRecord).
    CorruptRecords,
    /// See [`Fault::ClockJump`](crate::scenario::Fault::ClockJump).
    ClockJumps,
    /// See [`Fault::Pause`](crate::scenario::Fault::Pause).
    Pauses,
    /// See [`Fault::Suspend`](crate::scenario::Fault::Suspend).
    Suspends,
    /// See [`Fault::CrashLoop`](crate::scenario::Fault::CrashLoop).
    CrashLoops,
    /// A network partition started flapping.
    Flappings,
    /// See [`Fault::RollingRestart`](crate::scenario::Fault::RollingRestart).
    RollingRestarts,
    /// A disk started acknowledging syncs without performing them.
    LyingSyncs,
    /// A key lost an update that the disk had confirmed as synced.
    SyncedUpdatesLost,
    /// On startup, the last batch in the journal was incomplete.
    TornBatches,
    /// See [`Fault::DamageDisk`](crate::scenario::Fault::DamageDisk).
    DamagedDisks,
    /// On startup, a store detected that it had lost data, and continued with a new store ID.
    StoresRenewed,
    /// See [`Fault::SyncErrors`](crate::scenario::Fault::SyncErrors).
    SyncErrors,
    /// See [`Fault::ReadErrors`](crate::scenario::Fault::ReadErrors).
    ReadErrors,
    /// See [`Fault::WriteErrors`](crate::scenario::Fault::WriteErrors).
    WriteErrors,
    /// See [`Fault::DiskFull`](crate::scenario::Fault::DiskFull).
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
    /// See [`Fault::Join`](crate::scenario::Fault::Join).
    Joins,
    /// See [`Fault::Leave`](crate::scenario::Fault::Leave).
    Leaves,
    /// See [`Fault::Replace`](crate::scenario::Fault::Replace).
    Replacements,
    /// An operator declared a node dead.
    Removals,
    /// See [`Fault::SetProps`](crate::scenario::Fault::SetProps).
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
    /// See [`Fault::SetType`](crate::scenario::Fault::SetType).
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
    /// See [`Fault::RestoreCluster`](crate::scenario::Fault::RestoreCluster).
    ClusterRestores,
    /// An operator copied the disks of stopped nodes.
    StoppedCopies,
    /// An operator restored the copies of stopped nodes.
    Rollbacks,
    /// See [`Fault::DiskStall`](crate::scenario::Fault::DiskStall).
    DiskStalls,
    /// A member's weight or zone changed.
    Reshares,
    /// The event that an `after` fault was waiting for occurred.
    AimedFaults,
    /// A store refused an update, because the record would have exceeded a limit.
    RecordsTooLarge,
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
