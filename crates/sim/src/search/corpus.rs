//! Coverage-guided fuzzing: a corpus of scenarios that reached something new, which the campaign mutates.
//!
//! A run's scenario is kept if the run is the first to reach a [`Mark`]. From then on, half of the seeds on
//! average run a mutant of a kept scenario. Scenarios with the states that the fewest runs have reached are
//! picked most often.
//!
//! A kept scenario still generates its visits and random faults, so each mutant gets new ones. That is more
//! useful than repeating the timing of one run, because a rare state is usually common in the scenario that
//! reached it.
//!
//! The campaign works in generations. The scenario for a seed depends only on the seeds of earlier
//! generations.

mod mutate;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{UNLIMITED_LOSSES, swarm};
use crate::report::Report;
use crate::report::states::{Situation, State};
use crate::scenario::counter::Counter;
use crate::scenario::expect::ExpectSpec;
use crate::scenario::file::ScenarioFile;
use crate::streams::{Component, Streams};
pub use mutate::mutate;

/// The number of seeds in a generation. The corpus is updated only between generations.
pub const GENERATION: usize = 64;

/// A scenario whose run has this many events is picked half as often as a very short one.
const COSTLY_EVENTS: u64 = 100_000;
/// Scales the weights up, so that integer division keeps their proportions.
const WEIGHT_SCALE: u64 = 1 << 40;

/// The scenarios that a campaign has kept, and the coverage that its runs have reached.
#[derive(Clone, Debug, Default)]
pub struct Corpus {
    kept: Vec<KeptScenario>,
    /// The run that each kept scenario reproduces, at the same index.
    origins: Vec<Arc<Origin>>,
    /// The relative probability of picking each kept scenario.
    weights: Vec<u64>,
    /// The number of runs that have reached each mark.
    reached: BTreeMap<Mark, u64>,
    skipped: Vec<String>,
}

/// A unit of coverage: something that a run can reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// A protocol counter reached 2 to this power. Fault counters are excluded, because mutants can raise
    /// them at will.
    Count(Counter, u32),
    /// A node reached this protocol state in this situation.
    State(State, Situation),
}

/// A scenario in the corpus.
#[derive(Clone, Debug)]
pub struct KeptScenario {
    /// The scenario, including the seed of its run.
    pub scenario: Arc<ScenarioFile>,
    /// The mark that its run was the first to reach.
    pub first_to: Mark,
    /// Whether the current campaign found the scenario, rather than an earlier one.
    pub is_new: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum FoundBy {
    ThisCampaign,
    EarlierCampaign,
}

/// The run for which a scenario was kept.
#[derive(Debug)]
struct Origin {
    scenario: ScenarioFile,
    report: Report,
}

impl Mark {
    fn all_of(report: &Report) -> impl Iterator<Item = Self> {
        let counts = report
            .counters
            .clone()
            .into_iter()
            .filter(|(counter, _)| !Counter::FAULTS.contains(counter));
        let counts = counts.filter_map(|(counter, count)| Some(Self::Count(counter, count.checked_ilog2()?)));
        let states = report.measurements.states.iter();
        counts.chain(states.map(|(state, situation)| Self::State(state, situation)))
    }

    /// Returns the file name for the scenario that first reached this mark.
    pub(crate) fn file_name(self) -> String {
        match self {
            Self::Count(counter, power) => format!("{}-{}.toml", counter.name(), 1_u64 << power),
            Self::State(state, situation) => {
                format!("{}-{}.toml", <&str>::from(state), <&str>::from(situation))
            }
        }
    }
}

impl Corpus {
    /// Loads the scenarios that an earlier campaign saved in `dir`. If the directory does not exist, the
    /// corpus is empty. Damaged files are [skipped](Self::skipped).
    pub fn load(dir: &Path) -> Result<Self, String> {
        Self::load_with(dir, |file| {
            let scenario = ScenarioFile::load(file).map_err(|error| error.to_string())?;
            if scenario.further.workload.file.is_some() {
                return Err(format!(
                    "{}: only the command `cartwheel` reads `workload.file`",
                    file.display()
                ));
            }
            Ok(scenario)
        })
    }

    /// Like [`Self::load`], but reads each file with `load`.
    pub fn load_with(
        dir: &Path,
        mut load: impl FnMut(&Path) -> Result<ScenarioFile, String>,
    ) -> Result<Self, String> {
        let mut files: Vec<PathBuf> = match std::fs::read_dir(dir) {
            Ok(entries) => entries.filter_map(|entry| Some(entry.ok()?.path())).collect(),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(format!("{}: {error}", dir.display())),
        };
        files.retain(|file| file.extension().is_some_and(|extension| extension == "toml"));
        files.sort();

        let mut corpus = Self::default();
        for file in files {
            match load(&file) {
                Ok(scenario) => {
                    let report = scenario.run(scenario.seed.unwrap_or(1));
                    corpus.keep(scenario, report, FoundBy::EarlierCampaign);
                }
                Err(error) => corpus.skipped.push(error),
            }
        }
        corpus.weigh();
        Ok(corpus)
    }

    /// Returns the name and the error of each file that could not be loaded.
    pub fn skipped(&self) -> &[String] {
        &self.skipped
    }

    /// Returns the kept scenarios in the order in which they were found.
    pub fn kept(&self) -> &[KeptScenario] {
        &self.kept
    }

    /// Returns the marks that have been reached.
    pub fn marks(&self) -> impl Iterator<Item = Mark> {
        self.reached.keys().copied()
    }

    /// Returns the scenario for `seed`: either `fresh`, or a mutant of a kept one.
    pub fn scenario(&self, seed: u64, fresh: ScenarioFile) -> ScenarioFile {
        let mut stream = Streams::new(seed).stream(Component::Mutation);

        // The directory may hold the scenarios of another campaign. They have another name, and get weight 0.
        let weights = self.kept.iter().zip(&self.weights);
        let chosen = stream
            .weighted(weights.map(|(kept, weight)| weight * u64::from(kept.scenario.name == fresh.name)));
        let Some(chosen) = chosen else { return fresh };
        if stream.below(2) != 0 {
            return fresh;
        }

        let base = &self.kept[chosen].scenario;
        let lists_visits = !base.visit.is_empty();
        let is_meant_to_exceed = fresh.name != swarm::NAME && !fresh.is_within_budget();
        let may_move_faults = base.is_within_budget() || is_meant_to_exceed;
        // The swarm exceeds the fault budget only where the timing makes that safe, such as a loss after a
        // join has finished.
        let is_safe_as_it_is = fresh.name == swarm::NAME && !lists_visits;

        let mut mutant = if may_move_faults && (base.nemesis.is_none() || stream.below(4) == 0) {
            let donor = &self.kept[stream.index(self.kept.len())].scenario;
            mutate(base, donor, &mut stream)
        } else if may_move_faults || is_safe_as_it_is {
            ScenarioFile {
                seed: None,
                ..ScenarioFile::clone(base)
            }
        } else {
            return fresh;
        };

        // Expected events and metrics depend on the original's faults and settings, so only the limits on
        // losses and divergence are kept. If the original had to lose writes, the mutant still may.
        let implied_max = (mutant.expect.lost_writes_min > 0).then_some(UNLIMITED_LOSSES);
        mutant.expect = ExpectSpec {
            lost_writes_max: mutant.expect.lost_writes_max.or(implied_max),
            diverged_keys_max: mutant.expect.diverged_keys_max,
            ..ExpectSpec::default()
        };

        if !lists_visits {
            swarm::vary(&mut stream, &mut mutant);
        }
        mutant.into_variant().with_flaw(fresh.flaw)
    }

    /// Ends a generation by keeping the scenarios whose runs reached something new. The runs must be in seed
    /// order.
    pub fn learn(&mut self, runs: impl IntoIterator<Item = (ScenarioFile, Report)>) {
        for (scenario, report) in runs {
            self.keep(scenario, report, FoundBy::ThisCampaign);
        }
        self.weigh();
    }

    /// Counts the marks of a run, and keeps its scenario if one of them is new.
    fn keep(&mut self, scenario: ScenarioFile, report: Report, found_by: FoundBy) {
        let first_to = Mark::all_of(&report).find(|mark| !self.reached.contains_key(mark));
        for mark in Mark::all_of(&report) {
            *self.reached.entry(mark).or_default() += 1;
        }

        if let Some(first_to) = first_to {
            let kept = ScenarioFile {
                seed: Some(report.seed),
                ..scenario.clone()
            }
            .into_variant()
            .with_flaw(None);
            self.kept.push(KeptScenario {
                scenario: Arc::new(kept),
                first_to,
                is_new: found_by == FoundBy::ThisCampaign,
            });
            self.origins.push(Arc::new(Origin { scenario, report }));
        }
    }

    fn weigh(&mut self) {
        self.weights = self
            .origins
            .iter()
            .map(|origin| self.weight(&origin.report))
            .collect();
    }

    /// Returns the weight of a kept run. It falls with the number of runs that have reached its rarest state,
    /// and with its length.
    fn weight(&self, report: &Report) -> u64 {
        let states = report.measurements.states.iter();
        let runs = states
            .map(|(state, situation)| self.reached[&Mark::State(state, situation)])
            .min();
        1 + WEIGHT_SCALE / runs.unwrap_or(u64::MAX) / (COSTLY_EVENTS + report.events)
    }

    /// Writes the scenarios that this campaign found to `dir`, and returns the number of files.
    pub fn write_new(&self, dir: &Path) -> Result<usize, String> {
        for (kept, origin) in self.new_ones() {
            let text = kept.scenario.to_file_of(&origin.report);
            let path = dir.join(kept.first_to.file_name());
            write_atomically(dir, &path, &text).map_err(|error| format!("{}: {error}", path.display()))?;
        }
        Ok(self.new_ones().count())
    }

    /// Reads back the files from [`Self::write_new`], and [checks](Scenario::check_copy) one per iteration.
    pub fn check_new(&self, dir: &Path) -> impl Iterator<Item = (PathBuf, Result<(), String>)> {
        self.new_ones().map(move |(kept, origin)| {
            let path = dir.join(kept.first_to.file_name());
            let result = match std::fs::read_to_string(&path) {
                Ok(text) => origin.scenario.check_copy(&text, &origin.report),
                Err(error) => Err(format!("cannot read it: {error}")),
            };
            (path, result)
        })
    }

    fn new_ones(&self) -> impl Iterator<Item = (&KeptScenario, &Arc<Origin>)> {
        self.kept
            .iter()
            .zip(&self.origins)
            .filter(|(kept, _)| kept.is_new)
    }
}

/// Writes the file `path` in `dir` under another name first, so that a killed process leaves no partial
/// scenario.
fn write_atomically(dir: &Path, path: &Path, text: &str) -> std::io::Result<()> {
    let partial = path.with_extension("partial");
    std::fs::create_dir_all(dir)?;
    std::fs::write(&partial, text)?;
    std::fs::rename(&partial, path)
}
