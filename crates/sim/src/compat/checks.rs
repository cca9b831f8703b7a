//! The released counters and promises, and their places in a [`Report`].

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::internal::{Frozen, frozen_enum};
use cartwheel_core::version::Policy;
use serde::{Deserialize, Serialize};
use strum::{Display, VariantArray};

use crate::internal;
use crate::report::{Report, Violations};

frozen_enum! {
    /// An event that a run counts. Scenario files and reports spell the names in snake case, such as `hints_refused`.
    ///
    /// Newer events are in [`further_counters`](crate::report::Measurements::further_counters).
    #[derive(VariantArray, Display, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    #[strum(serialize_all = "snake_case")]
    pub enum Counter for internal::Counter {
        HintsStored, HintsRefused, HintsDelivered, SloppyWrites, ReadRepairs, AntiEntropyRepairs,
        SiblingReads, Suspicions, Forwards, RequestsRepeated, BackgroundThrottles, Crashes,
        UnsyncedUpdatesLost, Partitions, OneWayCuts, PartialPartitions, AckDrops, SlowNodes, LateLinks,
        DiskWipes, Restarts, DiskRestores, CopiesBeside, KeyWipes, CorruptRecords, ClockJumps, Pauses,
        Suspends, CrashLoops, Flappings, RollingRestarts, LyingSyncs, SyncedUpdatesLost, TornBatches,
        DamagedDisks, StoresRenewed, SyncErrors, ReadErrors, WriteErrors, FullDisks, MessagesLost,
        MessagesDuplicated, HintsRedirected, RingChanges, RingsSuperseded, PartitionsReceived,
        PartitionsRecovered, RecordsHandedOver, RecordsDamaged, RecordsMended, Amnesias, TombstonesReaped,
        Joins, Leaves, Replacements, Removals, PropsSet, MessagesDelayed, RequestsDoneTwice,
        FalseSiblingsExplained, Deletes, StaleReads, ClientCrashes, LateVisits, BlindPuts, Updates, Scans,
        TypesSet, Listings, ListingsFailed, SiblingsRefused, DigestReplies, MissedVisits, Kills, PowerCuts,
        ClusterRestores, StoppedCopies, Rollbacks, DiskStalls, Reshares, AimedFaults, RecordsTooLarge,
        OldDataKept, UncoveredValuesRemoved, ItemsRemoved, RemovalsUndone, FalseConflicts, ClientMessagesLost,
        Checkpoints, NRaises, Cancellations, ValuesExpired,
    }
}

impl Counter {
    /// All counters of this type.
    pub const ALL: &'static [Self] = Self::VARIANTS;

    /// The counters of injected faults and of the losses that they cause, rather than of reactions of the cluster.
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
    /// A promise that an oracle checks. `docs/lab/promises.md` has the exact meanings.
    ///
    /// [`Report::oracles`] also has the rulings on newer promises.
    #[derive(VariantArray, Display, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    pub enum Promise for internal::Promise {
        DotUnique, ClockMonotone, OncePerRequest, DurableAck, QuorumTruth, Regular, Overlap, Placement,
        HandoffSafe, RingConverge, TreeTruth, HintLive, SiblingBound, NoResurrect, RefusedNotDone, Merged,
        NoUndo, ListingTruth, ContextTruth, HintsSuffice, AtRest, NewHomesWhole, Expires,
    }
}

impl Promise {
    /// The promises of every run. `Merged` is only for data types, `NoUndo` for buckets with a single value, and `Expires` for
    /// scenarios with expiry.
    #[rustfmt::skip]
    pub const ALL: [Self; 20] = [
        Self::DotUnique, Self::ClockMonotone, Self::OncePerRequest, Self::DurableAck, Self::QuorumTruth,
        Self::Regular, Self::Overlap, Self::Placement, Self::HandoffSafe, Self::RingConverge, Self::TreeTruth,
        Self::HintLive, Self::SiblingBound, Self::NoResurrect, Self::RefusedNotDone, Self::ListingTruth,
        Self::ContextTruth, Self::HintsSuffice, Self::AtRest, Self::NewHomesWhole,
    ];

    /// Returns whether the promise applies to all keys of a bucket with `policy`.
    pub fn applies_under(self, policy: Policy) -> bool {
        self.into_open().applies_under(policy)
    }

    /// Describes what has happened if the promise is broken, for readers who do not know the code.
    pub fn problem(self) -> &'static str {
        self.into_open().problem()
    }

    /// Returns the names of all checks: the oracles and the judges.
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
    /// Returns how often the event has happened.
    pub fn count(&self, counter: Counter) -> u64 {
        self.counters.get(&counter).copied().unwrap_or(0)
    }

    /// Returns how often the event has happened.
    #[doc(hidden)]
    pub fn count_of(&self, counter: internal::Counter) -> u64 {
        self.recorded_count(counter).unwrap_or(0)
    }

    /// Returns all events that have happened, with their numbers.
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

    /// Returns the violations of a promise, or `None` if this kind of run does not have the promise.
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

    /// Returns the promises of this kind of run, with their violations.
    pub(crate) fn violations_by_promise(&self) -> impl Iterator<Item = (internal::Promise, Violations)> {
        internal::Promise::ALL.iter().filter_map(|&promise| Some((promise, self.violations_of(promise)?)))
    }

    pub(crate) fn set_violations(&mut self, violations: &BTreeMap<internal::Promise, Violations>) {
        self.promises = released_entries(violations);
    }
}
