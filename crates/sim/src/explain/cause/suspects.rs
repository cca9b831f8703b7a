//! The search for the faults that a failure requires, by rerunning the scenario without each of them.
//!
//! Removing a fault slightly changes everything after it, so a single run can pass by chance. The conclusion
//! therefore rests on several seeds. A fault that the chain does not mention did not affect this particular
//! failure, so it takes more failing seeds to blame it. The number of runs depends only on the event count of
//! the failing run, so every machine gives the same answer.

use std::ops::Range;

use super::Cause;
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::util::parallel;
use crate::util::words::{and, plural, seconds};

/// The approximate event budget for all runs together, unless the user sets the number of seeds.
const EVENTS_MAX: u64 = 8_000_000;
const SEEDS_MAX: u64 = 60;
/// Seeds run in rounds of this size until [`FAILURES_ENOUGH`] of them have failed.
const ROUND: u64 = 20;
const FAILURES_ENOUGH: u64 = 10;
/// If five seeds fail with a fault and none without it, the probability that this is chance is about 1 in 30.
const FAILURES_MIN: u64 = 5;
const SUSPECTS_MAX: usize = 3;
/// The seed of the failing run alone, as offsets from that seed.
const ORIGINAL_SEED: Range<u64> = 0..1;

/// Limits on the additional runs that look for the required faults.
#[derive(Clone, Copy)]
pub struct Effort<'a> {
    /// The number of seeds for each suspect, or `None` to derive it from the length of the run. 0 disables
    /// the additional runs.
    pub seeds: Option<u64>,
    /// The number of threads to run seeds on.
    pub threads: usize,
    /// Called before each run. Once it returns `false`, the search stops and the cause gets no sentence about
    /// faults.
    pub may_continue: &'a (dyn Fn() -> bool + Sync),
}

/// The search for the faults that a failure requires.
pub struct Suspects<'a> {
    /// The failing scenario, with its seed and all of its faults listed explicitly.
    pub scenario: &'a ScenarioFile,
    /// The number of events in the failing run.
    pub events: u64,
    /// Runs a scenario with a seed, and returns whether it fails in the same way.
    pub fails: &'a (dyn Fn(&ScenarioFile, u64) -> bool + Sync),
    /// Whether the failure is a lost write. This affects only the wording.
    pub loses_write: bool,
    /// The limits of the search.
    pub effort: &'a Effort<'a>,
}

pub(super) fn name(fault: &Fault) -> String {
    format!("the fault at {} ({})", seconds(fault.at.ns()), fault.clause())
}

impl Suspects<'_> {
    /// Runs the search and appends its conclusion to `cause`.
    pub fn ask(&self, cause: &mut Cause) {
        // The additional runs remove only the entries of `[[fault]]`.
        let mut settings = Vec::from_iter(self.scenario.standing_faults().iter().map(|fault| fault.setting));
        settings.dedup();
        if self.scenario.network.loss.value() > 0.0 {
            settings.push("network.loss");
        }
        let besides = match &settings[..] {
            [] => String::new(),
            _ => format!(" besides {}", and(settings.iter().map(|key| format!("`{key}`")))),
        };

        if let Some(text) = self.sentence(&cause.faults, &besides) {
            cause.say(text);
        }
    }

    /// Returns the conclusion. `named` are the faults in the chain, and `besides` mentions the faults that
    /// remain in every run.
    fn sentence(&self, named: &[Fault], besides: &str) -> Option<String> {
        let faults = &self.scenario.fault;
        let runs = EVENTS_MAX / self.events.max(1);
        if faults.is_empty() {
            let (seeds, failures) = self.run_seeds(std::slice::from_ref(self.scenario), runs)?;
            return Some(format!(
                "The run has no faults{besides}, and {}",
                self.share(failures[0], seeds)
            ));
        }

        let fault_free = ScenarioFile {
            fault: Vec::new(),
            ..self.scenario.clone()
        };
        let needs_fault = self.failures(std::slice::from_ref(&fault_free), ORIGINAL_SEED)? == [0];
        let (suspects, runs) = if needs_fault {
            self.suspects(named, runs)?
        } else {
            (Vec::new(), runs.min(ROUND / 2))
        };

        if !suspects.is_empty() {
            let variants: Vec<ScenarioFile> = [self.scenario.clone()]
                .into_iter()
                .chain(suspects.iter().map(|index| self.without(*index)))
                .collect();
            let (seeds, failures) = self.run_seeds(&variants, runs)?;
            if let Some(sentence) = self.verdict(named, &suspects, seeds, &failures) {
                return Some(sentence);
            }
        }

        // No single fault stands out, so compare all faults with none.
        let (seeds, failures) = self.run_seeds(&[self.scenario.clone(), fault_free], runs)?;
        let finding = match (needs_fault, named) {
            (true, _) if suspects.is_empty() => self
                .redundant_faults(runs)
                .unwrap_or_else(|| "No single fault was found to be required".into()),
            (true, _) => "Other seeds do not show which fault is required".into(),
            (false, []) => format!("No fault{besides} is required"),
            (false, _) => format!("This seed also fails without any fault{besides}"),
        };
        Some(format!(
            "{finding}: {}; without any fault{besides}, {}",
            self.share(failures[0], seeds),
            count(failures[1])
        ))
    }

    /// Returns the conclusion about `suspects`, or `None` if chance could explain the results. `failures`
    /// holds the number of failing seeds with all faults, followed by the number without each suspect.
    fn verdict(&self, named: &[Fault], suspects: &[usize], seeds: u64, failures: &[u64]) -> Option<String> {
        let faults = &self.scenario.fault;
        let all = failures[0];
        let results = suspects
            .iter()
            .map(|index| &faults[*index])
            .zip(failures[1..].iter().copied());
        let results: Vec<(&Fault, u64)> = results
            .filter(|(fault, left)| is_named(fault, named) || is_significant(all, *left, named))
            .collect();

        let share = self.share(all, seeds);
        let left = results.iter().map(|(_, left)| *left).min()?;
        let names: Vec<String> = results
            .iter()
            .filter(|(_, failures)| *failures == left)
            .map(|(fault, _)| name(fault))
            .collect();

        let without = match names.len() {
            1 => "without that fault",
            2 => "with either one removed",
            _ => "with any one of them removed",
        };
        let is_pair = names.len() == 2 && faults.len() == 2;
        let finding = match (and(&names), left) {
            (names, 0) if all >= FAILURES_MIN && is_pair => {
                format!("Both faults are required: with {names},")
            }
            (names, 0) if all >= FAILURES_MIN => format!("The failure requires {names}:"),
            (names, left) if left < all => format!("The failure may be more likely with {names}:"),
            (names, _) => format!("Other seeds do not require {names}:"),
        };
        Some(format!("{finding} {share}; {without}, {}", count(left)))
    }

    /// Returns the faults without which this seed passes, and the remaining run budget. Faults in the chain
    /// are tried first.
    fn suspects(&self, named: &[Fault], runs: u64) -> Option<(Vec<usize>, u64)> {
        let faults = &self.scenario.fault;
        let (mut order, others): (Vec<usize>, Vec<usize>) = (0..faults.len())
            .rev()
            .partition(|index| is_named(&faults[*index], named));
        // With too few runs to give the scenario and each suspect half of `SEEDS_MAX`, the search keeps to
        // the faults in the chain, if any, spends a third of the runs on them, and settles for one suspect.
        let is_budget_tight = runs < (SUSPECTS_MAX as u64 + 1) * SEEDS_MAX / 2 && self.effort.seeds.is_none();
        if order.is_empty() || !is_budget_tight {
            order.extend(others);
        }
        let (candidates_max, suspects_max) = if is_budget_tight {
            ((runs as usize / 3).max(1), 1)
        } else {
            (SEEDS_MAX as usize, SUSPECTS_MAX.max(named.len()))
        };
        order.truncate(candidates_max);

        let variants: Vec<ScenarioFile> = order.iter().map(|index| self.without(*index)).collect();
        let failures = self.failures(&variants, ORIGINAL_SEED)?;

        let mut needed: Vec<usize> = order
            .iter()
            .zip(failures)
            .filter(|(_, failures)| *failures == 0)
            .map(|(index, _)| *index)
            .take(suspects_max)
            .collect();
        needed.sort_unstable();
        Some((needed, runs.saturating_sub(order.len() as u64)))
    }

    /// Looks for two different sets of faults, each of which is enough to make this seed fail.
    fn redundant_faults(&self, runs: u64) -> Option<String> {
        let all = &self.scenario.fault;
        // Each call of `sufficient_part` costs up to one run per fault, and at least two calls are needed.
        if 3 * all.len() as u64 > runs.min(2 * SEEDS_MAX) {
            return None;
        }

        let first = self.sufficient_part(all.clone())?;
        let second = first.iter().find_map(|needed| {
            self.sufficient_part(all.iter().filter(|fault| *fault != needed).cloned().collect())
        })?;
        let [first, second] = [first, second].map(|faults| and(faults.iter().map(name)));
        Some(format!(
            "No single fault is required, because this seed fails with only {first}, and also with \
             only {second}"
        ))
    }

    /// Removes faults as long as this seed keeps failing. Returns `None` if it does not fail with all of
    /// `faults`.
    fn sufficient_part(&self, mut faults: Vec<Fault>) -> Option<Vec<Fault>> {
        let fails = |faults: &[Fault]| {
            let variant = ScenarioFile {
                fault: faults.to_vec(),
                ..self.scenario.clone()
            };
            Some(variant.check().is_ok() && self.failures(&[variant], ORIGINAL_SEED)? == [1])
        };
        if !fails(&faults)? {
            return None;
        }

        for index in (0..faults.len()).rev() {
            let fault = faults.remove(index);
            if !fails(&faults)? {
                faults.insert(index, fault);
            }
        }
        Some(faults)
    }

    fn without(&self, index: usize) -> ScenarioFile {
        let mut scenario = self.scenario.clone();
        scenario.fault.remove(index);
        scenario
    }

    /// Shares a budget of `runs` among `variants`. Returns the number of seeds that were run, and the number
    /// of failures of each variant.
    fn run_seeds(&self, variants: &[ScenarioFile], runs: u64) -> Option<(u64, Vec<u64>)> {
        let affordable = (runs / variants.len() as u64).clamp(1, SEEDS_MAX);
        let seeds_max = self.effort.seeds.unwrap_or(affordable);

        let mut seeds = 0;
        let mut sums = vec![0; variants.len()];
        while seeds < seeds_max && (sums[0] < FAILURES_ENOUGH || self.effort.seeds.is_some()) {
            let end = seeds_max.min(seeds + ROUND);
            for (sum, more) in sums.iter_mut().zip(self.failures(variants, seeds..end)?) {
                *sum += more;
            }
            seeds = end;
        }
        Some((seeds, sums))
    }

    /// Counts the failures of each variant. `seeds` are offsets from the failing run's seed. An invalid
    /// variant counts as failing, so that the fault it lacks is not blamed.
    fn failures(&self, variants: &[ScenarioFile], seeds: Range<u64>) -> Option<Vec<u64>> {
        let jobs = seeds.flat_map(|seed| (0..variants.len()).map(move |index| (seed, index)));
        let jobs = jobs.take_while(|_| (self.effort.may_continue)());
        let results = parallel::map(self.effort.threads, jobs, |(seed, index)| {
            let variant = &variants[index];
            let seed = self.scenario.seed.unwrap_or(1).wrapping_add(seed);
            let is_invalid = variant.check().is_err() && self.scenario.check().is_ok();
            (index, is_invalid || (self.fails)(variant, seed))
        });

        let mut sums = vec![0; variants.len()];
        for (index, has_failed) in results {
            sums[index] += u64::from(has_failed);
        }
        (self.effort.may_continue)().then_some(sums)
    }

    fn share(&self, failures: u64, seeds: u64) -> String {
        let verb = match (self.loses_write, failures) {
            (true, 1) => "loses a write",
            (true, _) => "lose a write",
            (false, 1) => "fails in this way",
            (false, _) => "fail in this way",
        };
        format!("{failures} of {} {verb}", plural(seeds, "seed", "seeds"))
    }
}

/// Returns whether the numbers of seeds that fail `with` and `without` a fault are enough to blame it
/// although the chain does not mention it. That takes more evidence if the chain has `named` other faults.
fn is_significant(with: u64, without: u64, named: &[Fault]) -> bool {
    if named.is_empty() {
        with >= FAILURES_MIN && without * 3 <= with
    } else {
        with >= FAILURES_ENOUGH && without == 0
    }
}

/// Returns whether the chain mentions `listed`. For a compound fault, it mentions the individual crashes,
/// partitions and restarts.
fn is_named(listed: &Fault, named: &[Fault]) -> bool {
    named.iter().any(|part| {
        let is_within =
            (listed.at.ns()..listed.at.ns().saturating_add(listed.lasts.ns())).contains(&part.at.ns());
        match (&listed.kind, &part.kind) {
            (FaultKind::CrashLoop { .. }, FaultKind::Crash)
            | (FaultKind::Flapping { .. }, FaultKind::Partition { .. }) => {
                is_within && listed.nodes() == part.nodes()
            }
            (FaultKind::RollingRestart { .. }, FaultKind::Restart) => listed.at <= part.at,
            (FaultKind::After { then, .. }, _) => {
                listed.at <= part.at && then.iter().any(|fault| fault.clone().struck_at(part.at) == *part)
            }
            _ => listed == part,
        }
    })
}

fn count(failures: u64) -> String {
    if failures == 0 {
        "none do".into()
    } else {
        plural(failures, "does", "do")
    }
}
