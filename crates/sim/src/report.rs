//! The report of a simulated run, and its comparison with the scenario's expectations.

mod diverged;
mod expectation;
pub(crate) mod experiment;
pub(crate) mod failure;
mod measurements;
mod missed_fault;
pub(crate) mod operations;
mod origin;
pub(crate) mod pairs;
mod requests;
pub(crate) mod states;
pub(crate) mod symptom;
pub(crate) mod timeline;
pub(crate) mod unmeasured;
mod verdict;

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

use self::timeline::TimelineEntry;
use crate::scenario::file::ScenarioFile;
use crate::util::words::{join, plural};
pub use cartwheel_check::{
    CheckResult, Checker, Exemption, Guarantee, Judgement, Service, Violation, ViolationKind,
};

pub use self::diverged::{DivergedKey, Replica};
pub use self::expectation::{Amount, Expectation, Limit, Quantity};
pub use self::measurements::{Measurements, NodeLoad, Traffic};
pub use self::missed_fault::MissedFault;
pub(crate) use self::missed_fault::UnusedKind;
pub(crate) use self::pairs::Feature;
pub use self::pairs::FeaturePairs;
pub use self::requests::{Failures, Quantiles, Requests};
pub use self::verdict::Verdict;

pub use self::experiment::{SettingsCoverage, Statistic, experiment_figures};
pub use self::states::{ReachedStates, Situation, State};
pub use self::timeline::FaultPeriod;
pub use self::unmeasured::why_unmeasured;
pub use crate::scenario::{Counter, Invariant};

/// The violations of one invariant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Violations {
    /// The total number of violations.
    pub count: u64,
    /// One sentence for each of the first [`Violations::EXAMPLES_MAX`] violations.
    pub examples: Vec<String>,
}

impl Violations {
    /// The maximum number of examples. Additional violations are only counted.
    pub const EXAMPLES_MAX: usize = 20;

    pub(crate) fn add(&mut self, sentence: String) {
        self.count += 1;
        if self.examples.len() < Self::EXAMPLES_MAX {
            self.examples.push(sentence);
        }
    }

    /// Converts the violations to a verdict. `why` is the reason it gives if there were no cases to check.
    pub(crate) fn result(self, cases: u64, why: &str) -> CheckResult {
        match (self.count, cases) {
            (0, 0) => CheckResult::NotChecked { why: why.into() },
            (0, _) => CheckResult::Held { cases },
            (violations, _) => CheckResult::Broken {
                cases: cases.max(violations),
                violations,
                examples: self.examples,
            },
        }
    }
}

/// The result of a run. `--json` prints all of it.
///
/// ```
/// # let scenario = cartwheel_sim::ScenarioFile::parse("calm.toml", r#"
/// #     name = "calm"
/// #     about = "Nothing fails."
/// #     duration = "1s"
/// #     settle = "30s"
/// #     cluster = { nodes = 3 }
/// #     workload.cart = { clients = 2, carts = 2, think = { fixed = { value = "50ms" } } }
/// # "#).unwrap();
/// let report = scenario.run(1);
/// assert!(report.expectations_hold, "{report}");
/// for (guarantee, result) in report.judgement.results() {
///     // A verdict with no cases has checked nothing.
///     println!("{guarantee}: {} violations in {} cases", result.violations(), result.cases());
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The verdicts of the checkers, which test guarantees against the clients' history, and the exemptions
    /// that checkers and oracles applied. In JSON, these are the fields `guarantees`, `service` and
    /// `exemptions`.
    #[serde(flatten)]
    pub judgement: Judgement,
    /// The verdict of each oracle, by name. An oracle checks an invariant and can see inside the nodes.
    pub oracles: BTreeMap<String, CheckResult>,
    /// The build that produced the report.
    pub build: String,
    /// The faults in the scenario that were never injected.
    pub missed_faults: Vec<MissedFault>,
    /// The name of the scenario.
    pub scenario: String,
    /// The seed of the run.
    pub seed: u64,
    /// The name of the planted bug (a bug that only tests enable), if the run had one.
    pub flaw: Option<String>,
    /// Whether the run found a problem.
    pub verdict: Verdict,
    /// A hash of everything that nodes received and clients were told. Two runs are identical if their digests are.
    pub trace_digest: String,
    /// The length of the run in nanoseconds of simulated time, including the time to converge.
    pub simulated_ns: u64,
    /// The number of events that the simulator executed.
    pub events: u64,
    /// The number of messages sent between nodes, including lost ones.
    pub messages_sent: u64,
    /// The total size of the messages that nodes received from each other, in bytes, excluding framing.
    pub bytes_received: u64,
    /// Counts and latencies of the clients' gets.
    pub gets: Requests,
    /// Counts and latencies of the clients' puts, including deletes and data type updates.
    pub puts: Requests,
    /// The fraction of requests that succeeded, between 0 and 1. NaN (`null` in JSON) if there were no
    /// requests.
    #[serde(deserialize_with = "number_or_null")]
    pub availability: f64,
    /// Additional measurements. In JSON, their fields are flattened into the report.
    #[serde(flatten)]
    pub measurements: Measurements,
    /// The largest number of versions that a get found.
    pub siblings_max: u32,
    /// How often each kind of event occurred.
    pub counters: BTreeMap<Counter, u64>,
    /// The number of hints still undelivered at the end of the run.
    pub hints_left: u64,
    /// A description of each piece of work that was still unfinished at the end of the run.
    pub unfinished: Vec<String>,
    /// The number of writes that were acknowledged to clients, including data type updates.
    pub acked_writes: u64,
    /// The number of acknowledged writes that were lost.
    pub lost_writes: u64,
    /// One sentence for each lost write, up to [`Report::EXAMPLES_MAX`].
    pub lost: Vec<String>,
    /// The keys whose replicas differ at the end of the run, up to [`Report::EXAMPLES_MAX`].
    pub diverged: Vec<DivergedKey>,
    /// The total number of keys whose replicas differ, including those omitted from `diverged`. They are not
    /// a violation if the scenario disables repair.
    pub diverged_keys: u64,
    /// Whether clients changed data types. Stale reads and false conflicts are not measured in such a run.
    pub has_data_types: bool,
    /// Whether some bucket kept a single value instead of siblings.
    #[serde(default)]
    pub has_one_value_bucket: bool,
    /// Measurements over time, in intervals of 250 ms of simulated time.
    pub timeline: Vec<TimelineEntry>,
    /// The scenario's expectations, each compared with the result of the run. JSON has only their sentences,
    /// so a report that is read from it has none.
    #[serde(skip_deserializing)]
    pub expectations: Vec<Expectation>,
    /// Whether the run met all expectations. A `red` run meets them if the scenario expects its violations.
    pub expectations_hold: bool,
}

impl Report {
    /// The maximum length of `lost` and `diverged`. Additional cases are only counted.
    pub const EXAMPLES_MAX: usize = 20;

    /// Adds the `diverged` keys to the measurements of a run, and compares them with the expectations.
    pub(crate) fn judge(mut self, diverged: Vec<DivergedKey>, scenario: &ScenarioFile, keys: u64) -> Self {
        for fault in scenario.standing_faults() {
            *self.counters.entry(fault.counter).or_default() += 1;
        }

        let succeeded = self.gets.succeeded + self.puts.succeeded;
        self.availability = succeeded as f64 / self.operations() as f64;
        self.diverged_keys = diverged.len() as u64;
        self.diverged = diverged.into_iter().take(Self::EXAMPLES_MAX).collect();

        let lost = Violations {
            count: self.lost_writes,
            examples: self.lost.clone(),
        };
        self.oracles.insert(
            NO_LOST_ACK.into(),
            lost.result(self.acked_writes, "no plain write was acknowledged"),
        );
        self.oracles
            .insert(CONVERGE.into(), self.convergence(scenario, keys));

        self.expectations = self.check_expectations(scenario);
        if self.measurements.is_idle {
            self.expectations
                .push(Expectation::at_least(Quantity::Requests, 0, 1));
        }
        self.conclude();

        // Stale and failed requests are violations only if they exceed the scenario's limits.
        for (quantity, name) in [
            (Quantity::StaleReads, STALE_READS),
            (Quantity::Availability, AVAILABILITY),
        ] {
            if !self.misses(quantity) {
                self.judgement
                    .violations
                    .retain(|violation| violation.check != name);
            }
        }
        self
    }

    fn conclude(&mut self) {
        let is_green = !self.measurements.is_idle
            && self.judgement.is_green()
            && self.oracles.values().all(|result| result.violations() == 0);
        self.verdict = if is_green { Verdict::Green } else { Verdict::Red };
        self.expectations_hold = self.expectations.iter().all(Expectation::holds);
    }

    /// One seed of a short scenario can be idle by chance. A campaign fails only if all its seeds are.
    pub(crate) fn into_part_of_campaign(mut self) -> Self {
        if std::mem::take(&mut self.measurements.is_idle) {
            self.expectations
                .retain(|expectation| expectation.quantity != Quantity::Requests);
            self.conclude();
        }
        self
    }

    /// Returns the verdict on whether the cluster came to rest: equal replicas, no hints, and no unfinished
    /// work.
    fn convergence(&self, scenario: &ScenarioFile, keys: u64) -> CheckResult {
        let mut violations = Violations::default();
        let mut cases = 0;
        // Replicas may differ if the scenario disables repair.
        if scenario.cluster.converges() {
            for copies in &self.diverged {
                violations.add(format!("replicas of {} differ", copies.key));
            }
            // `diverged` lists only the first few keys.
            violations.count = self.diverged_keys;
            cases = keys;
        }

        if self.hints_left > 0 {
            violations.add(plural(self.hints_left, "hint is left", "hints are left"));
        }
        for work in &self.unfinished {
            violations.add(work.clone());
        }
        violations.result(cases, "neither anti-entropy nor read repair is on")
    }

    /// Returns whether the named oracle had at least one case to check in this run.
    pub fn has_checked(&self, oracle: &str) -> bool {
        self.oracles.get(oracle).is_some_and(|result| result.cases() > 0)
    }

    /// Returns how often the event occurred.
    pub fn count(&self, counter: Counter) -> u64 {
        self.counters.get(&counter).copied().unwrap_or(0)
    }

    /// Returns the verdict of the oracle for `invariant`.
    pub(crate) fn oracle(&self, invariant: Invariant) -> Option<&CheckResult> {
        self.oracles.get(&invariant.to_string())
    }

    /// Returns whether the run violated `invariant`.
    pub fn breaks(&self, invariant: Invariant) -> bool {
        self.oracle(invariant)
            .is_some_and(|result| result.violations() > 0)
    }

    /// Returns the verdict on each invariant, in the order of [`Invariant::ALL`].
    pub(crate) fn invariant_results(&self) -> impl Iterator<Item = (Invariant, &CheckResult)> {
        Invariant::ALL
            .iter()
            .filter_map(|&invariant| Some((invariant, self.oracle(invariant)?)))
    }

    /// Describes all problems in the report, in one sentence each.
    pub fn explanations(&self) -> Vec<String> {
        let mut sentences: Vec<String> = self.lost.iter().map(|why| format!("{why}.")).collect();
        for (guarantee, result) in self.judgement.failures() {
            for example in result.examples() {
                sentences.push(format!("{guarantee}: {example}"));
            }
        }
        for diverged in self.wrongly_diverged() {
            sentences.push(format!("Replicas of {} differ.", diverged.key));
        }
        for (invariant, result) in self.invariant_results() {
            for example in result.examples() {
                sentences.push(format!("{invariant}: {example}"));
            }
        }
        for what in &self.unfinished {
            sentences.push(format!("Unfinished: {what}."));
        }
        sentences
    }

    /// Returns the fraction of requests that succeeded without a retry, between 0 and 1, or NaN if there were
    /// no requests.
    pub fn first_attempt_availability(&self) -> f64 {
        let Measurements {
            gets_first_attempt,
            puts_first_attempt,
            ..
        } = self.measurements;
        (gets_first_attempt + puts_first_attempt) as f64 / self.operations() as f64
    }

    /// Returns the number of requests that were due. A visit that never started because its client was busy
    /// counts as one request.
    pub fn operations(&self) -> u64 {
        self.gets.attempted + self.puts.attempted + self.count(Counter::MissedVisits)
    }

    /// Returns the expectations that the run did not meet.
    pub fn unmet_expectations(&self) -> impl Iterator<Item = &Expectation> {
        self.expectations.iter().filter(|expected| !expected.holds())
    }

    /// Returns whether the run fails an expectation about `quantity`.
    pub(crate) fn misses(&self, quantity: Quantity) -> bool {
        self.unmet_expectations()
            .any(|expected| expected.quantity == quantity)
    }

    /// Returns the unmet expectations that no failed check accounts for.
    pub(crate) fn unexplained_misses(&self) -> impl Iterator<Item = &Expectation> {
        self.unmet_expectations().filter(|expected| {
            let has_no_check =
                expected.quantity == Quantity::DivergedKeys && self.wrongly_diverged().is_empty();
            has_no_check || !expected.restates_a_check()
        })
    }

    /// Returns the diverged keys that count as violations. Replicas may differ if the scenario disables
    /// repair.
    pub(crate) fn wrongly_diverged(&self) -> &[DivergedKey] {
        match self.oracles.get(CONVERGE) {
            Some(result) if result.cases() == 0 => &[],
            _ => &self.diverged,
        }
    }

    pub(crate) fn guarantee(&self, guarantee: Guarantee) -> Option<&CheckResult> {
        self.judgement.guarantees.get(&guarantee)
    }

    /// Returns the oracles that checked at least one case and found no violation.
    pub(crate) fn held_invariants(&self) -> Vec<String> {
        let kept = self
            .oracles
            .iter()
            .filter(|(_, result)| matches!(result, CheckResult::Held { .. }));
        kept.map(|(name, _)| name.clone()).collect()
    }

    fn check_expectations(&self, scenario: &ScenarioFile) -> Vec<Expectation> {
        let mut found = self.check_data_expectations(scenario);

        for (invariant, result) in self.invariant_results().filter(|(_, result)| result.cases() > 0) {
            found.extend(at_most(
                Quantity::OracleViolations(invariant),
                result.violations(),
                0,
            ));
        }
        for (guarantee, result) in self.judgement.results().filter(|(_, result)| result.cases() > 0) {
            found.extend(at_most(
                Quantity::CheckerViolations(guarantee),
                result.violations(),
                0,
            ));
        }

        found.extend(self.check_availability(scenario));
        for (counter, min) in &scenario.expect.happened {
            found.push(Expectation::at_least(
                Quantity::Events(*counter),
                self.count(*counter),
                *min,
            ));
        }

        if let Some(result) = self.oracles.get(Self::LINEARIZABLE)
            && result.cases() > 0
        {
            let max = scenario.expect.nonlinearizable_keys_max.unwrap_or(0);
            found.extend(at_most(Quantity::NonlinearizableKeys, result.violations(), max));
        }
        found
    }

    fn check_data_expectations(&self, scenario: &ScenarioFile) -> Vec<Expectation> {
        let expect = &scenario.expect;
        let mut found: Vec<Expectation> = Vec::new();

        if self.has_checked(NO_LOST_ACK) {
            // A scenario that demands losses allows any number of them, unless it sets a limit.
            let default_max = if expect.lost_writes_min > 0 { NO_LIMIT } else { 0 };
            let max = expect.lost_writes_max.unwrap_or(default_max);
            found.extend(at_most(Quantity::LostWrites, self.lost_writes, max));
        }
        if expect.lost_writes_min > 0 {
            found.push(Expectation::at_least(
                Quantity::LostWrites,
                self.lost_writes,
                expect.lost_writes_min,
            ));
        }

        if scenario.limits_diverged_keys() {
            found.extend(at_most(
                Quantity::DivergedKeys,
                self.diverged_keys,
                expect.diverged_keys_max,
            ));
        }
        if let Some(max) = expect.stale_reads_max {
            let stale_reads = self.count(Counter::StaleReads) + self.measurements.stale_reads_in_warmup;
            found.extend(at_most(Quantity::StaleReads, stale_reads, max));
        }
        found.extend(at_most(Quantity::HintsLeft, self.hints_left, 0));
        found.extend(at_most(Quantity::Unfinished, self.unfinished.len() as u64, 0));
        found
    }

    fn check_availability(&self, scenario: &ScenarioFile) -> Option<Expectation> {
        let actual = self.availability;
        let min = scenario.expect.availability_min.value();
        let is_measured = !actual.is_nan();
        (is_measured || min > 0.0).then_some(Expectation {
            quantity: Quantity::Availability,
            actual: Amount::Fraction(actual),
            limit: Limit::AtLeast(Amount::Fraction(min)),
        })
    }
}

/// The maximum that stands for no expectation at all.
const NO_LIMIT: u64 = u64::MAX;

pub(crate) const NO_LOST_ACK: &str = "NoLostAck";
pub(crate) const CONVERGE: &str = "Converge";

/// The names of the checks whose findings are violations only beyond a limit of the scenario.
pub(crate) const STALE_READS: &str = "stale reads";
pub(crate) const AVAILABILITY: &str = "availability";

fn number_or_null<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or(f64::NAN))
}

/// Returns `None` if there is no limit.
fn at_most(quantity: Quantity, actual: u64, max: u64) -> Option<Expectation> {
    (max != NO_LIMIT).then(|| Expectation::at_most(quantity, actual, max))
}

/// Formats a fraction between 0 and 1 as a percentage with three decimals, without ever rounding up to 100 %.
/// NaN means that there were no requests.
pub fn percent(part: f64) -> String {
    if part.is_nan() {
        return "unknown without requests".into();
    }
    let shown = if part < 1.0 { part.min(0.999_99) } else { part };
    format!("{:.3} %", shown * 100.0)
}

/// Lists the versions that each replica of a diverged key has.
pub(crate) fn describe_copies(diverged: &DivergedKey) -> String {
    let copies = diverged
        .copies
        .iter()
        .map(|copy| format!("{} has [{}]", copy.node, join(&copy.versions, " ")));
    join(copies, ", ")
}
