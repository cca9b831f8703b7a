//! The released counters and invariants, and their accessors on [`Report`].

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::internal::Frozen;
use cartwheel_core::version::Policy;
use strum::VariantArray;

use crate::internal;
use crate::report::{Counter, Promise, Report, Violations};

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
    open.iter()
        .filter_map(|(key, value)| Some((K::from_open(*key)?, value.clone())))
        .collect()
}

pub(super) fn open_counts(counts: &BTreeMap<Counter, u64>) -> BTreeMap<internal::Counter, u64> {
    counts
        .iter()
        .map(|(counter, count)| (counter.into_open(), *count))
        .collect()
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

    /// Stores the released counters in `counters`, and the newer ones by name in the measurements.
    pub(crate) fn set_counts(&mut self, counts: &BTreeMap<internal::Counter, u64>) {
        self.counters = released_entries(counts);
        let newer = counts
            .iter()
            .filter(|(counter, _)| Counter::from_open(**counter).is_none());
        self.measurements.further_counters = newer.map(|(counter, count)| (counter.name(), *count)).collect();
    }

    /// Returns the violations of an invariant, or `None` if it does not apply to this kind of run.
    #[doc(hidden)]
    pub fn violations_of(&self, promise: internal::Promise) -> Option<Violations> {
        match Promise::from_open(promise) {
            Some(released) => self.promises.get(&released).cloned(),
            None => {
                let ruling = self.oracles.get(&promise.to_string())?;
                Some(Violations {
                    count: ruling.violations(),
                    examples: ruling.examples().to_vec(),
                })
            }
        }
    }

    /// Returns the invariants that apply to this kind of run, with their violations.
    pub(crate) fn violations_by_promise(&self) -> impl Iterator<Item = (internal::Promise, Violations)> {
        internal::Promise::ALL
            .iter()
            .filter_map(|&promise| Some((promise, self.violations_of(promise)?)))
    }

    pub(crate) fn set_violations(&mut self, violations: &BTreeMap<internal::Promise, Violations>) {
        self.promises = released_entries(violations);
    }
}
