//! Lets a fuzzing campaign learn from its runs: it keeps scenarios that reached something new, and mutates them.
//!
//! The campaign measures what a run reaches in pairs: a counter, and its value rounded down to a power of two. The
//! scenario of a run that is the first to reach a pair is kept. From then on, every second seed on average mutates the
//! faults of a kept scenario, because situations close to a rare one are worth trying.
//!
//! The campaign works in generations. The scenario of a seed depends only on the seeds of earlier generations.

mod mutate;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use mutate::is_within_budget;
pub use mutate::mutate;

use crate::explanation::report::Report;
use crate::internal::{Counter, Scenario};
use crate::simulator::streams::{Component, Streams};

pub const GENERATION: usize = 64;

#[derive(Clone, Debug, Default)]
pub struct Corpus {
    kept: Vec<KeptScenario>,
    /// Each kept scenario repeats the run at the same place of this list.
    origins: Vec<Arc<Origin>>,
    covered: BTreeSet<(Counter, u32)>,
    skipped: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct KeptScenario {
    /// The explicit form of the run, which lists all visits and faults with their times.
    pub scenario: Arc<Scenario>,
    /// A counter and an exponent: the counter reached at least this power of two.
    pub first_to: (Counter, u32),
    /// This campaign has found the scenario, rather than an earlier campaign.
    pub is_new: bool,
}

#[derive(Debug)]
struct Origin {
    scenario: Scenario,
    report: Report,
}

/// Returns the name of the file for a scenario that was the first to bring `counter` to 2 to the `power`.
pub(crate) fn file_name(counter: Counter, power: u32) -> String {
    format!("{}-{}.toml", counter.name(), 1_u64 << power)
}

impl KeptScenario {
    pub fn file_name(&self) -> String {
        file_name(self.first_to.0, self.first_to.1)
    }
}

impl Corpus {
    /// Loads the scenarios that an earlier campaign has kept in `dir`. Without this directory, the corpus is empty. Damaged
    /// files are [skipped](Self::skipped).
    pub fn load(dir: &Path) -> Result<Self, String> {
        let mut files: Vec<PathBuf> = match std::fs::read_dir(dir) {
            Ok(entries) => entries.filter_map(|entry| Some(entry.ok()?.path())).collect(),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(format!("{}: {error}", dir.display())),
        };
        files.retain(|file| file.extension().is_some_and(|extension| extension == "toml"));
        files.sort();
        let mut corpus = Self::default();
        for file in files {
            match Scenario::load(&file) {
                Ok(scenario) => {
                    let report = scenario.run(scenario.seed.unwrap_or(1));
                    corpus.keep(&report.counts(), false, || {
                        (scenario.clone().into_variant(), Origin { scenario, report })
                    });
                }
                Err(error) => corpus.skipped.push(error.to_string()),
            }
        }
        Ok(corpus)
    }

    /// Returns the name and the mistake of each file that could not be loaded.
    pub fn skipped(&self) -> &[String] {
        &self.skipped
    }

    /// The scenarios are in the order in which they were found.
    pub fn kept(&self) -> &[KeptScenario] {
        &self.kept
    }

    /// Returns the number of pairs that have been reached.
    pub fn covered(&self) -> usize {
        self.covered.len()
    }

    /// Returns the scenario for `seed`: either `fresh`, or a mutation of a kept one.
    pub fn scenario(&self, seed: u64, fresh: Scenario) -> Scenario {
        let mut stream = Streams::new(seed).stream(Component::Mutation);
        if self.kept.is_empty() || stream.below(2) == 0 {
            return fresh;
        }
        let chosen = stream.index(self.kept.len());
        let base = &self.kept[chosen].scenario;
        // A run can exceed the budget safely by its timing, such as a loss after a join has ended. No mutant of it is known to be safe,
        // so it gets none, unless the campaign's own scenario exceeds the budget anyway.
        let is_meant_to_exceed = base.cluster == fresh.cluster && !is_within_budget(&fresh);
        if !is_within_budget(base) && !is_meant_to_exceed {
            return fresh;
        }
        let donor = &self.kept[stream.index(self.kept.len())].scenario;
        let mutant = mutate(base, donor, &mut stream);
        mutant.into_variant().with_bug(fresh.bug())
    }

    /// Ends a generation: keeps the scenarios that reached something new, in the order of their seeds.
    pub fn learn(&mut self, ran: &BTreeMap<u64, BTreeMap<Counter, u64>>, of_seed: impl Fn(u64) -> Scenario) {
        for (seed, reached) in ran {
            self.keep(reached, true, || {
                let scenario = of_seed(*seed);
                let (report, spelled_out) = scenario.run_and_spell_out(*seed);
                (spelled_out.with_flaw(None), Origin { scenario, report })
            });
        }
    }

    fn keep(
        &mut self,
        reached: &BTreeMap<Counter, u64>,
        is_new: bool,
        run: impl FnOnce() -> (Scenario, Origin),
    ) {
        let pairs = reached.iter().filter_map(|(counter, count)| Some((*counter, count.checked_ilog2()?)));
        let new: Vec<(Counter, u32)> = pairs.filter(|pair| !self.covered.contains(pair)).collect();
        if let Some(first_to) = new.first().copied() {
            let (scenario, origin) = run();
            self.origins.push(Arc::new(origin));
            self.kept.push(KeptScenario { scenario: Arc::new(scenario), first_to, is_new });
            self.covered.extend(new);
        }
    }

    /// Skips the scenarios of earlier campaigns, and returns the number of files.
    pub fn write_new(&self, dir: &Path) -> Result<usize, String> {
        for (kept, origin) in self.new_ones() {
            let text = kept.scenario.to_file_of(&origin.report);
            let path = dir.join(kept.file_name());
            // If the process is killed, it must not leave half a scenario.
            let partial = path.with_extension("partial");
            let written = std::fs::create_dir_all(dir)
                .and_then(|()| std::fs::write(&partial, text))
                .and_then(|()| std::fs::rename(&partial, &path));
            written.map_err(|error| format!("{}: {error}", path.display()))?;
        }
        Ok(self.new_ones().count())
    }

    /// Reads the files of [`Self::write_new`] back, and [checks](Scenario::check_copy) one at each step.
    pub fn check_new(&self, dir: &Path) -> impl Iterator<Item = (PathBuf, Result<(), String>)> {
        self.new_ones().map(move |(kept, origin)| {
            let path = dir.join(kept.file_name());
            let text = std::fs::read_to_string(&path).map_err(|error| format!("cannot read it: {error}"));
            (path, text.and_then(|text| origin.scenario.check_copy(&text, &origin.report)))
        })
    }

    fn new_ones(&self) -> impl Iterator<Item = (&KeptScenario, &Arc<Origin>)> {
        self.kept.iter().zip(&self.origins).filter(|(kept, _)| kept.is_new)
    }
}
