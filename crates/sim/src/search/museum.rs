//! The museum: planted bugs, which only tests enable, modelled on real bugs in similar systems. Each has a
//! scenario that passes without the bug and fails with it. The general swarm, which is not tuned to any bug,
//! must find it too.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use cartwheel_core::flaw::Flaw;
use serde::{Deserialize, Serialize};

use super::fuzz::{FailurePolicy, fuzz};
use crate::report::symptom::Symptom;
use crate::scenario::file::ScenarioFile;
use crate::search::swarm;

/// A comparison of the oracles that must detect a planted bug with those that did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlantedBugResult {
    /// The name of the planted bug.
    pub flaw: String,
    /// The oracles that must detect the bug, according to the scenario file.
    pub oracles: BTreeSet<String>,
    /// Whether the run without the bug met all expectations.
    pub green_without: bool,
    /// The oracles that reported a problem in the run with the bug.
    pub red_with: BTreeSet<String>,
}

impl PlantedBugResult {
    /// Returns whether the run without the bug passed and all expected oracles detected the bug.
    pub fn is_as_expected(&self) -> bool {
        self.green_without && self.red_with.is_superset(&self.oracles)
    }
}

/// The work that the general swarm needed to find a planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct SearchResult {
    /// The number of seeds that were run, from 0 up to and including the failing one.
    pub seeds: u64,
    /// The total simulated time of those runs, in seconds.
    pub sim_seconds: f64,
}

impl ScenarioFile {
    /// Runs a planted bug's scenario with and without the bug. Returns `None` if the scenario specifies no
    /// planted bug.
    pub fn show_planted_bug(&self) -> Option<PlantedBugResult> {
        let museum = self.museum.as_ref()?;
        let bug: Flaw = museum.flaw.parse().ok()?;
        let seed = self.seed.unwrap_or(1);

        let without = self.clone().with_flaw(None).run(seed);
        let with = self.clone().with_flaw(Some(bug)).run(seed);
        Some(PlantedBugResult {
            flaw: museum.flaw.clone(),
            oracles: museum.oracles.iter().cloned().collect(),
            green_without: without.expectations_hold,
            red_with: Symptom::seen_by(&with),
        })
    }
}

/// Searches for the planted `bug` with the general swarm, using the seeds `0..seeds_max`. A failing seed
/// counts only if it passes without the bug. The result does not depend on the number of threads.
pub fn find_bug(
    bug: Flaw,
    seeds_max: u64,
    threads: usize,
    progress: impl Fn() + Sync,
) -> Option<SearchResult> {
    let simulated_ns = Mutex::new(BTreeMap::new());
    let run = |seed| Some(swarm::scenario(seed).with_flaw(Some(bug)).run(seed));

    let mut from = 0;
    loop {
        let campaign = fuzz(from..seeds_max, threads, FailurePolicy::Stop, run, |report| {
            simulated_ns.lock().insert(report.seed, report.simulated_ns);
            progress();
            true
        });

        let seed = campaign.failures.first()?.seed;
        if swarm::scenario(seed).run(seed).expectations_hold {
            let simulated_ns = simulated_ns.into_inner();
            let ns: u128 = simulated_ns.range(..=seed).map(|(_, ns)| u128::from(*ns)).sum();
            return Some(SearchResult {
                seeds: seed + 1,
                sim_seconds: ns as f64 / 1e9,
            });
        }
        from = seed + 1;
    }
}
