//! The released counters and invariants, and their accessors on [`Report`].

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::internal::{Frozen, frozen_enum};
use cartwheel_core::version::Policy;
use serde::{Deserialize, Serialize};
use strum::{Display, VariantArray};

use crate::internal;
use crate::report::{Report, Violations};

frozen_enum! {
    /// An event counted during a run. Scenario files and reports use snake case, such as `hints_refused`.
    ///
    /// Newer events are in [`further_counters`](crate::report::Measurements::further_counters).
    #[derive(VariantArray, Display, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    #[strum(serialize_all = "snake_case")]
    pub enum Counter for internal::Counter {
        /// A node stored a hint.
        HintsStored,
        /// A node refused to store a hint, because the hints for that home had reached their size limit.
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
        /// A crash lost updates that had been applied but not synced.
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
        /// A crash lost an update that the disk had acknowledged as synced.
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
        /// The ring changed.
        RingChanges,
        /// A node had used a ring version that lost to another one.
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
        /// See [`Fault::SetBucketProps`](crate::scenario::Fault::SetBucketProps).
        PropsSet,
        /// A message was delayed, so that later messages overtook it.
        MessagesDelayed,
        /// Several dots were issued for one request, by several coordinators or by one that had restarted.
        RequestsDoneTwice,
        /// At the end, a superseded version had reappeared harmlessly, because a causal history was pruned or
        /// a request was applied twice.
        FalseSiblingsExplained,
        /// A delete was acknowledged.
        Deletes,
        /// A get returned neither a write acknowledged before it started, nor a version that had seen that
        /// write.
        StaleReads,
        /// A client crashed.
        ClientCrashes,
        /// A visit began late, because its client was still busy with an earlier visit.
        LateVisits,
        /// A client put a value without having read the key.
        BlindPuts,
        /// A client put a value with the context of an earlier visit.
        Updates,
        /// A client ran a YCSB scan.
        Scans,
        /// See [`Fault::SetType`](crate::scenario::Fault::SetType).
        TypesSet,
        /// A client listed all keys of a bucket, or all buckets.
        Listings,
        /// A listing failed.
        ListingsFailed,
        /// A write was refused, because its key's siblings had reached their size limit.
        SiblingsRefused,
        /// A node answered another node's read with a digest.
        DigestReplies,
        /// A visit arrived during the run, but its client was busy with earlier visits until the end.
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
        /// Deleted values that damage had uncovered, and that the store's repair removed again.
        UncoveredValuesRemoved,
        /// A client removed an item from a cart, and got an acknowledgement.
        ItemsRemoved,
        /// A removed item reappeared in the merged result of a later get that had seen the removal.
        RemovalsUndone,
        /// A get returned a version alongside another whose writer had seen it.
        FalseConflicts,
        /// A request or a response was lost, because a fault had cut the client off from the node.
        ClientMessagesLost,
        /// Old writes were checked and then forgotten.
        Checkpoints,
        /// An operator committed a higher N.
        NRaises,
        /// An operator cancelled a ring change.
        Cancellations,
        /// A disk or a response showed a write as expired. Each write counts once.
        ValuesExpired,
    }
}

impl Counter {
    /// Every variant of this enum.
    pub const ALL: &'static [Self] = Self::VARIANTS;

    /// The counters for injected faults and the losses they cause, as opposed to the cluster's reactions.
    #[rustfmt::skip]
    pub const FAULTS: [Self; 47] = [
        Self::Crashes, Self::UnsyncedUpdatesLost, Self::Partitions, Self::OneWayCuts, Self::PartialPartitions,
        Self::AckDrops, Self::SlowNodes, Self::LateLinks, Self::DiskWipes, Self::KeyWipes,
        Self::CorruptRecords, Self::ClockJumps, Self::MessagesLost, Self::MessagesDuplicated, Self::Joins,
        Self::Leaves, Self::Replacements, Self::Removals, Self::PropsSet, Self::MessagesDelayed,
        Self::Restarts, Self::DiskRestores, Self::CopiesBeside, Self::Pauses, Self::Suspends,
        Self::CrashLoops, Self::Flappings, Self::RollingRestarts, Self::LyingSyncs, Self::SyncedUpdatesLost,
        Self::ClientCrashes, Self::DamagedDisks, Self::SyncErrors, Self::ReadErrors, Self::WriteErrors,
        Self::FullDisks, Self::TypesSet, Self::Kills, Self::PowerCuts, Self::ClusterRestores,
        Self::StoppedCopies, Self::Rollbacks, Self::DiskStalls, Self::Reshares, Self::NRaises,
        Self::Cancellations, Self::AimedFaults,
    ];

    /// Returns the name of the counter in scenario files and reports.
    pub fn name(self) -> String {
        self.to_string()
    }
}

frozen_enum! {
    /// An invariant that an oracle checks. See `docs/lab/promises.md` for the definitions.
    ///
    /// Verdicts for newer invariants are in [`Report::oracles`].
    #[derive(VariantArray, Display, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    pub enum Promise for internal::Promise {
        /// No dot is issued twice.
        DotUnique,
        /// An actor's counter only increases, and only the actor's own node uses it.
        ClockMonotone,
        /// A request that was sent once gets at most one dot.
        OncePerRequest,
        /// A node acknowledges only what would survive a crash.
        DurableAck,
        /// A response is backed by enough distinct nodes that actually answered.
        QuorumTruth,
        /// A get returns everything that the homes answering it had acknowledged.
        Regular,
        /// Quorums of successive ring versions overlap.
        Overlap,
        /// Partitions are placed on the right nodes, and records on their homes.
        Placement,
        /// A node drops data only once the right other nodes hold it durably.
        HandoffSafe,
        /// All nodes eventually agree on the members and the ring, and none reverts to an earlier state.
        RingConverge,
        /// Each Merkle tree matches the records on its disk.
        TreeTruth,
        /// A deliverable hint is delivered in time.
        HintLive,
        /// No sibling supersedes another.
        SiblingBound,
        /// Overwritten and deleted versions do not reappear.
        NoResurrect,
        /// A refused write was not applied.
        RefusedNotDone,
        /// A data type's final value matches the updates that clients made.
        Merged,
        /// In a single-value bucket, no write wins against one that supersedes it.
        NoUndo,
        /// A listing contains every key that all its homes held, and none that no disk held.
        ListingTruth,
        /// A context covers only the versions in its response and what they superseded.
        ContextTruth,
        /// Without anti-entropy, hints alone bring each acknowledged write to all homes.
        HintsSuffice,
        /// A converged cluster stops changing and sending data.
        AtRest,
        /// Gets switch to new homes only once those hold what the old homes had.
        NewHomesWhole,
        /// A value expires on time, and stays gone.
        Expires,
    }
}

impl Promise {
    /// The invariants checked in every run. `Merged` applies only to data types, `NoUndo` to single-value
    /// buckets, and `Expires` to scenarios with expiry.
    #[rustfmt::skip]
    pub const ALL: [Self; 20] = [
        Self::DotUnique, Self::ClockMonotone, Self::OncePerRequest, Self::DurableAck, Self::QuorumTruth,
        Self::Regular, Self::Overlap, Self::Placement, Self::HandoffSafe, Self::RingConverge, Self::TreeTruth,
        Self::HintLive, Self::SiblingBound, Self::NoResurrect, Self::RefusedNotDone, Self::ListingTruth,
        Self::ContextTruth, Self::HintsSuffice, Self::AtRest, Self::NewHomesWhole,
    ];

    /// Returns whether the invariant applies to all keys of a bucket with `policy`.
    pub fn applies_under(self, policy: Policy) -> bool {
        self.into_open().applies_under(policy)
    }

    /// Describes what a violation means, for readers who do not know the code.
    pub fn problem(self) -> &'static str {
        self.into_open().problem()
    }

    /// Returns the names of all oracles and checkers.
    pub fn oracles() -> BTreeSet<String> {
        internal::Promise::oracles()
    }
}

/// Returns the entries whose keys have a released form.
pub(crate) fn released_entries<K, V>(open: &BTreeMap<K::Open, V>) -> BTreeMap<K, V>
where
    K: Frozen<Open: Copy> + Ord,
    V: Clone,
{
    open.iter().filter_map(|(key, value)| Some((K::from_open(*key)?, value.clone()))).collect()
}

pub(super) fn open_counts(counts: &BTreeMap<Counter, u64>) -> BTreeMap<internal::Counter, u64> {
    counts.iter().map(|(counter, count)| (counter.into_open(), *count)).collect()
}

impl Report {
    /// Returns how often the event occurred.
    pub fn count(&self, counter: Counter) -> u64 {
        self.counters.get(&counter).copied().unwrap_or(0)
    }

    /// Like [`Self::count`], but also accepts newer counters.
    #[doc(hidden)]
    pub fn count_of(&self, counter: internal::Counter) -> u64 {
        self.recorded_count(counter).unwrap_or(0)
    }

    /// Returns the count of every event that occurred.
    #[doc(hidden)]
    pub fn counts(&self) -> BTreeMap<internal::Counter, u64> {
        internal::Counter::ALL
            .iter()
            .filter_map(|&counter| Some((counter, self.recorded_count(counter)?)))
            .collect()
    }

    fn recorded_count(&self, counter: internal::Counter) -> Option<u64> {
        match Counter::from_open(counter) {
            Some(released) => self.counters.get(&released).copied(),
            None => self.measurements.further_counters.get(&counter.name()).copied(),
        }
    }

    pub(crate) fn set_counts(&mut self, counts: &BTreeMap<internal::Counter, u64>) {
        self.counters = released_entries(counts);
        let newer = counts.iter().filter(|(counter, _)| Counter::from_open(**counter).is_none());
        self.measurements.further_counters = newer.map(|(counter, count)| (counter.name(), *count)).collect();
    }

    /// Returns the violations of an invariant, or `None` if it does not apply to this kind of run.
    #[doc(hidden)]
    pub fn violations_of(&self, promise: internal::Promise) -> Option<Violations> {
        match Promise::from_open(promise) {
            Some(released) => self.promises.get(&released).cloned(),
            None => {
                let ruling = self.oracles.get(&promise.to_string())?;
                Some(Violations { count: ruling.violations(), examples: ruling.examples().to_vec() })
            }
        }
    }

    /// Returns the invariants that apply to this kind of run, with their violations.
    pub(crate) fn violations_by_promise(&self) -> impl Iterator<Item = (internal::Promise, Violations)> {
        internal::Promise::ALL.iter().filter_map(|&promise| Some((promise, self.violations_of(promise)?)))
    }

    pub(crate) fn set_violations(&mut self, violations: &BTreeMap<internal::Promise, Violations>) {
        self.promises = released_entries(violations);
    }
}
