//! The premises of the guarantees, and what a scenario gives up if it goes beyond one.

use crate::scenario::faults::{Fault, FaultKind, Trait};
use crate::scenario::file::ScenarioFile;

/// The `lost_writes_max` of a scenario that may lose any number of writes.
const UNLIMITED_LOSSES: u64 = u32::MAX as u64;
/// With at least this `past_entries_max`, a run has too few restarts to prune a causal history.
const PAST_ENTRIES_MIN: u32 = 50;

/// A condition under which all guarantees hold. Network faults, disk errors and wrong clocks exceed none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Premise {
    /// The faults stay within the [`Budget`](super::Budget).
    Budget,
    /// All buckets keep concurrent versions.
    Siblings,
    /// No operator takes the whole cluster back in time.
    NoRollback,
    /// No causal history is pruned while an old copy may exist.
    WholeHistories,
}

impl Premise {
    const ALL: [Self; 4] = [
        Self::Budget,
        Self::Siblings,
        Self::NoRollback,
        Self::WholeHistories,
    ];

    /// Says what is given up. Each case still needs the oracles' proof that this was its cause.
    fn concession(self) -> &'static str {
        match self {
            Self::Budget => "Its faults exceed the budget, so a write may be lost with its last copy.",
            Self::Siblings => "A bucket keeps one value, so a write may lose to a concurrent one.",
            Self::NoRollback => "The cluster is restored, which undoes the writes since its backups.",
            Self::WholeHistories => {
                "Causal histories are short, so a version that they have dropped may return."
            }
        }
    }
}

impl ScenarioFile {
    pub(crate) fn exceeds(&self, premise: Premise) -> bool {
        match premise {
            Premise::Budget => !self.is_within_budget(),
            Premise::Siblings => !self.keeps_siblings(),
            Premise::NoRollback => self.all_faults().any(undoes_writes),
            Premise::WholeHistories => {
                self.cluster.past_entries_max < PAST_ENTRIES_MIN
                    || self.cluster.truncates_histories == Some(true)
            }
        }
    }

    /// States in `about` what a generated scenario gives up, and expects no more than that.
    pub(crate) fn declare_concessions(&mut self) {
        for premise in Premise::ALL {
            if self.exceeds(premise) {
                self.about = format!("{} {}", self.about, premise.concession());
            }
        }
        let may_lose_writes = self.exceeds(Premise::Budget) || self.exceeds(Premise::Siblings);
        self.expect.lost_writes_max = may_lose_writes.then_some(UNLIMITED_LOSSES);
        // Faults can fail every request of a short run. Each failure is still judged.
        self.expect.all_may_fail = self.has_faults().then_some(true);
    }
}

fn undoes_writes(fault: &Fault) -> bool {
    match &fault.kind {
        FaultKind::RestoreCluster { back, .. } => !back.is_zero(),
        _ => fault.has(Trait::RollsBack) && fault.nodes().is_empty(),
    }
}
