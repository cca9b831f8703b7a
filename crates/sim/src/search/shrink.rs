//! Shrinking: reducing a failing run to the smallest scenario that fails in the same way.
//!
//! First, the run is expanded into an explicit scenario ([`ScenarioFile::run_and_spell_out`]) that lists all
//! visits and faults. The remaining random numbers depend only on their own event, so removing one visit does
//! not change those of the others.
//!
//! Then the steps in `shrink/steps.rs` try to remove or simplify everything, largest parts first, until no
//! step succeeds. A smaller candidate replaces the scenario only if it fails like the original run, has the
//! same key and kind of cause, and stays within the fault budget. N, R and W never change. If the scenario
//! has a planted bug, the candidate must also pass without the bug.
//!
//! Some failures depend on a coincidence that any change to the ring or the timing destroys. Such candidates
//! are run with more and more seeds while the scenario is still too large for a person to read. The number of
//! seeds is limited by a budget of simulated events, so small candidates get many seeds and the result does
//! not depend on the machine.

mod aimed;
pub mod application;
mod ddmin;
mod nodes;
mod settings;
mod steps;

use std::collections::BTreeMap;

use crate::explain::cause::Mechanism;
use crate::report::Report;
pub use crate::report::failure::Failure;
pub use crate::report::symptom::Symptom;
use crate::scenario::expect::ExpectSpec;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{Probability, Span};

/// The smallest failing run that shrinking found.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ShrunkRun {
    /// The shrunk scenario, including its seed.
    pub scenario: ScenarioFile,
    /// The report of the shrunk scenario's run.
    pub report: Report,
    /// The failure that it shares with the original run.
    pub failure: Failure,
    /// The number of runs that shrinking took.
    pub runs: u64,
}

impl ScenarioFile {
    /// Shrinks a scenario that fails with `seed`, until nothing more can be removed or `may_continue` returns
    /// `false`. Returns the smallest run found, or `None` if the run has no [`Failure`] or uses the
    /// leader-based design.
    pub fn shrink_failure(&self, seed: u64, may_continue: &dyn Fn() -> bool) -> Option<ShrunkRun> {
        if self.has_leader() {
            return None;
        }

        let (report, mut explicit) = self.run_and_spell_out(seed);
        let failure = Failure::of(&report)?;
        explicit.expect = expectations_of_smaller_runs(&explicit.expect, failure);

        let target = Target {
            failure,
            check: failure.check(&report),
            mechanism: self.chain(&report)?.mechanism,
            key: failing_key(failure, &report),
            needs_bug: self.flaw.is_some() && explicit.is_green_without_bug(seed),
        };
        let mut trial = |candidate: &ScenarioFile, seed| {
            let candidate = candidate.clone().into_variant();
            let report = candidate.run(seed);
            (target.is_reproduced(&candidate, seed, &report), report)
        };

        let (fails, explicit_report) = trial(&explicit, seed);
        if !fails {
            // The explicit version does not reproduce the failure, so return the original.
            let scenario = ScenarioFile {
                seed: Some(seed),
                ..self.clone()
            }
            .into_variant();
            return Some(ShrunkRun {
                scenario,
                report,
                failure,
                // The original scenario and its explicit version were run.
                runs: 2,
            });
        }

        let mut search = Search::new(explicit, explicit_report, &mut trial, may_continue);
        search.repeat(steps::round);

        let scenario = ScenarioFile {
            seed: Some(search.seed),
            ..search.best
        };
        Some(ShrunkRun {
            scenario: scenario.into_variant(),
            report: search.report,
            failure,
            runs: search.runs + 1,
        })
    }

    fn is_green_without_bug(&self, seed: u64) -> bool {
        Symptom::of(&self.clone().with_flaw(None).run(seed)).is_none()
    }
}

/// What a candidate must share with the original run to count as failing in the same way.
struct Target {
    failure: Failure,
    check: String,
    mechanism: Mechanism,
    key: Option<String>,
    /// Whether the run passes without its planted bug.
    needs_bug: bool,
}

impl Target {
    /// Returns whether the run of `candidate` with `seed`, which produced `report`, fails in this way.
    fn is_reproduced(&self, candidate: &ScenarioFile, seed: u64, report: &Report) -> bool {
        let fails_same_check =
            Failure::of(report) == Some(self.failure) && self.failure.check(report) == self.check;
        if !fails_same_check || failing_key(self.failure, report) != self.key {
            return false;
        }

        // Each of the remaining conditions costs another run.
        let cause = candidate.chain(report);
        if cause.is_none_or(|cause| cause.mechanism != self.mechanism) {
            return false;
        }
        !self.needs_bug || candidate.is_green_without_bug(seed)
    }
}

/// Returns the key of the first violation. An exceeded limit concerns all keys, so it has none.
fn failing_key(failure: Failure, report: &Report) -> Option<String> {
    match failure {
        Failure::StaleReads | Failure::LowAvailability => None,
        _ => failure.violations(report).next()?.key.clone(),
    }
}

/// Adapts the expectations for shrinking. A smaller run need not reach the minimums, and one stale or failed
/// request is enough to show why there are too many.
fn expectations_of_smaller_runs(expect: &ExpectSpec, failure: Failure) -> ExpectSpec {
    ExpectSpec {
        happened: BTreeMap::new(),
        stale_reads_max: (failure == Failure::StaleReads).then_some(0),
        availability_min: match failure {
            Failure::LowAvailability => Probability::new(1.0).unwrap_or_default(),
            _ => Probability::default(),
        },
        ..expect.clone()
    }
}

/// A function that runs a candidate with a seed, and returns whether it fails like the original run, along
/// with its report.
pub type Trial<'a> = &'a mut dyn FnMut(&ScenarioFile, u64) -> (bool, Report);

/// The event budget for the runs of one candidate at the lowest effort level. No more seeds are tried once it
/// is used up.
const EVENTS_MAX: u64 = 25_000;

/// The maximum number of seeds for one candidate at the lowest effort level.
const SEEDS_MAX: u64 = 20;

/// The highest effort level. Each level multiplies the limits above by four.
const EFFORT_MAX: u32 = 6;

/// The size of a scenario, as far as it matters to a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Size {
    nodes: usize,
    faults: usize,
    visits: usize,
}

impl Size {
    /// The largest size that a person can easily understand.
    const SMALL: Self = Self {
        nodes: 5,
        faults: 3,
        visits: 10,
    };

    fn of(scenario: &ScenarioFile) -> Self {
        let nodes = (scenario.cluster.nodes + scenario.cluster.spares) as usize;
        Self {
            nodes,
            faults: scenario.fault.len(),
            visits: scenario.visit.len() + scenario.app_visit.len(),
        }
    }

    fn is_within(self, limit: Self) -> bool {
        self.nodes <= limit.nodes && self.faults <= limit.faults && self.visits <= limit.visits
    }
}

/// The smallest scenario so far, and the state of the search for a smaller one.
struct Search<'a> {
    trial: Trial<'a>,
    /// The size at which the search stops increasing its effort.
    small: Size,
    best: ScenarioFile,
    report: Report,
    seed: u64,
    /// Whether the original run stayed within the fault budget, in which case every candidate must too.
    is_within_budget: bool,
    /// The time that the original run had to converge.
    settle: Span,
    runs: u64,
    /// The effort level. Each level allows four times as many seeds per candidate.
    effort: u32,
    may_continue: &'a dyn Fn() -> bool,
}

impl<'a> Search<'a> {
    /// Starts a search from `failing`, which must list its visits and faults explicitly.
    fn new(
        failing: ScenarioFile,
        report: Report,
        trial: Trial<'a>,
        may_continue: &'a dyn Fn() -> bool,
    ) -> Self {
        Self {
            trial,
            // A failure may need a fallback or a joining node in addition to the homes.
            small: Size {
                nodes: Size::SMALL.nodes.max(usize::from(failing.cluster.n) + 1),
                ..Size::SMALL
            },
            is_within_budget: failing.is_within_budget(),
            settle: failing.settle,
            seed: report.seed,
            best: failing,
            report,
            runs: 1,
            effort: 0,
            may_continue,
        }
    }

    /// Repeats `round` while it makes progress, and raises the effort while the scenario is too large.
    fn repeat(&mut self, round: fn(&mut Search<'_>)) {
        while (self.may_continue)() {
            let before = Size::of(&self.best);
            round(self);
            let size = Size::of(&self.best);

            // Sizes are compared by nodes first, then by faults, and then by visits.
            if size < before {
                continue;
            }
            if size.is_within(self.small) || self.effort == EFFORT_MAX {
                break;
            }
            self.effort += 1;
        }
        self.restore_settle_time();
    }

    /// Undoes the shortening of `settle` if the result fails additional checks because of it.
    fn restore_settle_time(&mut self) {
        if self.best.settle >= self.settle || failed_checks(&self.report) <= 1 {
            return;
        }

        let patient = ScenarioFile {
            settle: self.settle,
            ..self.best.clone()
        };
        let (fails, report) = (self.trial)(&patient, self.seed);
        if fails && failed_checks(&report) < failed_checks(&self.report) {
            self.best = patient;
            self.report = report;
        }
    }

    /// Returns whether one dimension of the scenario is larger than a person can easily understand.
    fn has_too_many(&self, dimension: fn(Size) -> usize) -> bool {
        dimension(Size::of(&self.best)) > dimension(self.small)
    }

    /// Returns whether `candidate` fails in the same way, in which case it becomes the best scenario.
    fn try_one_seed(&mut self, candidate: &ScenarioFile) -> bool {
        self.try_seeds(candidate, 1, None)
    }

    /// Tries `candidate` with two seeds. This suits changes that preserve most random numbers.
    fn try_two_seeds(&mut self, candidate: &ScenarioFile) -> bool {
        self.try_seeds(candidate, 2, None)
    }

    /// Tries `candidate` with the seeds of the lowest effort. This suits changes that alter most random
    /// numbers.
    fn try_some_seeds(&mut self, candidate: &ScenarioFile) -> bool {
        self.try_seeds(candidate, 2, Some(0))
    }

    /// Tries `candidate` with as many seeds as the current effort allows.
    fn try_many_seeds(&mut self, candidate: &ScenarioFile) -> bool {
        self.try_seeds(candidate, 2, Some(self.effort))
    }

    /// Tries a `candidate` that is smaller in `dimension`: with many seeds if the scenario is still too large
    /// in it, otherwise with two.
    fn try_to_reduce(&mut self, candidate: &ScenarioFile, dimension: fn(Size) -> usize) -> bool {
        if self.has_too_many(dimension) {
            self.try_many_seeds(candidate)
        } else {
            self.try_two_seeds(candidate)
        }
    }

    /// Tries `candidate` with 16 times as many seeds as the current effort allows.
    fn try_most_seeds(&mut self, candidate: &ScenarioFile) -> bool {
        self.try_seeds(candidate, 2, Some(self.effort + 2))
    }

    /// Tries `candidate` with at least `seeds_min` seeds, and with more up to the limits of `effort`, if
    /// given. If a run fails in the same way, makes `candidate` the best scenario and returns `true`.
    fn try_seeds(&mut self, candidate: &ScenarioFile, seeds_min: u64, effort: Option<u32>) -> bool {
        let mut candidate = candidate.clone();
        candidate.forget_removed_visits();
        let candidate = &candidate;
        let is_allowed = !self.is_within_budget || candidate.is_within_budget();
        if *candidate == self.best || candidate.check().is_err() || !is_allowed {
            return false;
        }

        let scale = effort.map_or(0, |effort| 4_u64.pow(effort));
        let events_max = scale * EVENTS_MAX;
        let seeds_max = scale * SEEDS_MAX;
        let mut tried = 0;
        let mut events = 0;
        loop {
            let has_budget = tried < seeds_min || (events < events_max && tried < seeds_max);
            if !has_budget || !(self.may_continue)() {
                return false;
            }

            let seed = self.seed.wrapping_add(tried);
            self.runs += 1;
            let (fails, report) = (self.trial)(candidate, seed);
            tried += 1;
            events += report.events;

            if fails && self.fails_with_enough_time(candidate, seed) {
                self.best = candidate.clone();
                self.report = report;
                self.seed = seed;
                return true;
            }
        }
    }

    /// Returns whether the run still fails when it has as much time to converge as the original run. Even a
    /// healthy cluster needs some time.
    fn fails_with_enough_time(&mut self, candidate: &ScenarioFile, seed: u64) -> bool {
        if candidate.settle >= self.settle {
            return true;
        }

        self.runs += 1;
        let patient = ScenarioFile {
            settle: self.settle,
            ..candidate.clone()
        };
        let (fails, _) = (self.trial)(&patient, seed);
        fails
    }
}

fn failed_checks(report: &Report) -> usize {
    report.unmet_expectations().count()
}
