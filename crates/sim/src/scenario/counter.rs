//! Defines the events that a run counts. Scenarios can require them, and reports list them.

use serde::{Deserialize, Serialize};
use strum::{Display, VariantArray};

/// Scenario files and reports spell these names in snake case, such as `hints_refused`.
#[allow(missing_docs, reason = "the other names say what is counted")]
#[derive(
    VariantArray, Display, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Counter {
    HintsStored,
    /// A node refused to store a hint, because the hints for that home have reached their maximum size.
    HintsRefused,
    HintsDelivered,
    /// A put reached its quorum with the help of a fallback.
    SloppyWrites,
    ReadRepairs,
    /// Anti-entropy found a key whose state differed between two homes.
    AntiEntropyRepairs,
    /// A get found concurrent versions.
    SiblingReads,
    Suspicions,
    Forwards,
    /// A node repeated its earlier response to a repeated request.
    RequestsRepeated,
    /// A node began to throttle its background work, because client requests had become slow.
    BackgroundThrottles,
    Crashes,
    /// A crash lost updates that had been applied but not synced.
    UnsyncedUpdatesLost,
    Partitions,
    OneWayCuts,
    /// Some pairs of nodes could no longer communicate.
    PartialPartitions,
    /// The replies on a link began to get lost.
    AckDrops,
    SlowNodes,
    LateLinks,
    DiskWipes,
    Restarts,
    /// A node restarted with an old copy of its disk.
    DiskRestores,
    /// A second process was started on a copy of a running node's disk.
    CopiesBeside,
    KeyWipes,
    CorruptRecords,
    ClockJumps,
    Pauses,
    Suspends,
    CrashLoops,
    /// A partition began to appear and disappear repeatedly.
    Flappings,
    RollingRestarts,
    /// A disk began to confirm syncs without carrying them out.
    LyingSyncs,
    /// A crash lost an update that the disk had confirmed as synced.
    SyncedUpdatesLost,
    /// At a start, the last batch in the journal was incomplete.
    TornBatches,
    DamagedDisks,
    /// At its start, a store detected that it had lost data, and continued with a new store id.
    StoresRenewed,
    SyncErrors,
    ReadErrors,
    WriteErrors,
    FullDisks,
    MessagesLost,
    MessagesDuplicated,
    /// A hint was redirected to the new homes of its key.
    HintsRedirected,
    RingChanges,
    /// A node had used a ring version that lost against another one.
    RingsSuperseded,
    /// A new home has received all records of a partition.
    PartitionsReceived,
    /// A home that had lost its disk has fetched a partition again.
    PartitionsRecovered,
    /// A node handed a record over to its homes, and dropped it.
    RecordsHandedOver,
    RecordsDamaged,
    /// A node rebuilt a damaged record from the state of the other homes.
    RecordsMended,
    /// A node detected that its disk was an old copy.
    Amnesias,
    TombstonesReaped,
    Joins,
    Leaves,
    Replacements,
    /// An operator declared a node dead.
    Removals,
    PropsSet,
    /// A message was delayed, so that later messages overtook it.
    MessagesDelayed,
    /// Several dots were issued for one request, by several coordinators or by one that had restarted.
    RequestsDoneTwice,
    /// At the end, a superseded version had returned harmlessly: the causal history of a version was pruned, or a request
    /// was done twice.
    FalseSiblingsExplained,
    Deletes,
    /// A get returned neither a write that had been acknowledged to its client before it began, nor a version that had seen it.
    StaleReads,
    ClientCrashes,
    /// A visit began late, because its client was still busy with an earlier visit.
    LateVisits,
    /// A client put a value without having read the key.
    BlindPuts,
    /// A client put a value with the context of an earlier visit.
    Updates,
    Scans,
    TypesSet,
    /// A client listed all keys of a bucket, or all buckets.
    Listings,
    ListingsFailed,
    /// A write was refused, because the siblings of its key have reached their maximum size.
    SiblingsRefused,
    /// A node replied to a get of another node with a digest.
    DigestReplies,
    /// A visit arrived during the run, but its client was busy with earlier visits until the end.
    MissedVisits,
    /// A process was killed, but its machine kept running.
    Kills,
    /// The power of all nodes failed.
    PowerCuts,
    ClusterRestores,
    /// An operator copied the disks of stopped nodes.
    StoppedCopies,
    /// An operator put such copies back.
    Rollbacks,
    DiskStalls,
    /// A member got another weight or zone.
    Reshares,
    /// The event came for which an `after` fault had waited.
    AimedFaults,
    /// A store refused an update, because the record would have exceeded a limit.
    RecordsTooLarge,
    /// A node kept the data of an old or damaged disk, because too few other nodes had all of theirs.
    OldDataKept,
    /// Deleted values that damage had uncovered, and that the repair of the store has removed again.
    UncoveredValuesRemoved,
    /// A client has removed one item from a cart, and got an acknowledgement.
    ItemsRemoved,
    /// Such an item was back in the union of a later get, although the get had seen the removal.
    RemovalsUndone,
    /// A get returned a version beside another one whose writer had seen it.
    FalseConflicts,
    /// A request or a response was lost, because a fault had cut the client off from the node.
    ClientMessagesLost,
    /// The judges have ruled on old writes, and the run has forgotten them.
    Checkpoints,
    /// An operator has committed a higher N.
    NRaises,
    /// An operator has cancelled a change.
    Cancellations,
    /// A disk or a response showed a write as expired. Each write counts once.
    ValuesExpired,
    /// A connection between two nodes has broken, or its sender has given it up.
    ConnectionsClosed,
    /// The queue for a peer has dropped a message, because it was full.
    QueueOverflows,
    /// The nemesis has drawn a fault because a rare state of the protocol had just begun.
    CoincidingFaults,
}

impl Counter {
    /// Campaigns use these as the rare events that a run can reach.
    pub const ALL: &'static [Self] = <Self as VariantArray>::VARIANTS;
    /// The counters of injected faults and of the losses that they cause, rather than of reactions of the cluster.
    pub const FAULTS: &'static [Self] = &[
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
    ];

    /// Returns the name of the counter in scenario files and reports.
    pub fn name(self) -> String {
        self.to_string()
    }
}
