//! Defines the report of a simulated run, and compares it with the expectations of the scenario.

pub mod page;
mod requests;
mod text;

use std::collections::BTreeMap;

use cartwheel_check::{DivergedKey, Verdict};
use serde::{Deserialize, Serialize};

pub use self::requests::{Failures, Quantiles, Requests};
pub(crate) use self::text::describe_copies;
pub use crate::scenario::{Counter, Promise};

use crate::scenario::ExpectSpec;
use crate::views::timeline::TimelineEntry;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violations {
    pub count: u64,
    /// One sentence for each of the first violations. There are at most [`Violations::EXAMPLES_MAX`].
    pub examples: Vec<String>,
}

impl Violations {
    /// Further violations are only counted.
    pub const EXAMPLES_MAX: usize = 20;
}

#[deprecated(note = "renamed to `Violations`")]
pub type Broken = Violations;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expectation {
    /// A description of the expected and the actual value.
    pub what: String,
    pub holds: bool,
}

/// The result of a run. `--json` prints all of it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Report {
    pub scenario: String,
    pub seed: u64,
    pub flaw: Option<String>,
    /// The verdict is `green` if the run found no problem, or else `red`.
    pub verdict: String,
    /// A hash of everything that happened. Two runs are identical if their digests are.
    pub trace_digest: String,
    pub simulated_ns: u64,
    pub events: u64,
    /// Only messages between nodes count, including lost ones.
    pub messages_sent: u64,
    /// The size of the messages that nodes received from each other, in bytes, without frames.
    pub bytes_received: u64,
    pub gets: Requests,
    pub puts: Requests,
    /// The share of requests that succeeded, between 0 and 1.
    pub availability: f64,
    /// The largest number of versions that a get found.
    pub siblings_max: u32,
    pub counters: BTreeMap<Counter, u64>,
    pub hints_left: u64,
    pub unfinished: Vec<String>,
    pub acked_writes: u64,
    pub lost_writes: u64,
    /// One sentence for each lost write, at most [`Report::EXAMPLES_MAX`].
    pub lost: Vec<String>,
    /// The keys whose replicas differ at the end, at most [`Report::EXAMPLES_MAX`].
    pub diverged: Vec<DivergedKey>,
    /// This count includes the keys that `diverged` leaves out.
    pub diverged_keys: u64,
    pub promises: BTreeMap<Promise, Violations>,
    /// The course of the run, in steps of a quarter of a simulated second.
    pub timeline: Vec<TimelineEntry>,
    pub expectations: Vec<Expectation>,
    pub expectations_hold: bool,
}

impl Report {
    /// The limit for `lost` and `diverged`. Further cases are only counted.
    pub const EXAMPLES_MAX: usize = 20;

    /// Completes the measurements of a run with the result of the checker, and compares them with the expectations.
    pub(crate) fn judge(mut self, verdict: Verdict, expect: &ExpectSpec) -> Self {
        let attempted = self.gets.attempted + self.puts.attempted;
        let succeeded = self.gets.succeeded + self.puts.succeeded;
        self.availability = if attempted == 0 { 1.0 } else { succeeded as f64 / attempted as f64 };
        let is_green = verdict.lost.is_empty()
            && verdict.diverged.is_empty()
            && self.hints_left == 0
            && self.unfinished.is_empty()
            && self.promises.values().all(|broken| broken.count == 0);
        self.verdict = if is_green { "green" } else { "red" }.to_string();
        self.acked_writes = verdict.acked_writes;
        self.lost_writes = verdict.lost.len() as u64;
        self.lost = verdict.lost.into_iter().take(Self::EXAMPLES_MAX).map(|lost| lost.why).collect();
        self.diverged_keys = verdict.diverged.len() as u64;
        self.diverged = verdict.diverged.into_iter().take(Self::EXAMPLES_MAX).collect();
        self.expectations = self.check_expectations(expect);
        self.expectations_hold = self.expectations.iter().all(|expectation| expectation.holds);
        self
    }

    /// Describes the main problem in one sentence, if there is one. Losses that the scenario expects come last.
    #[deprecated(note = "`shrink::Symptom::cause` says it in plain words")]
    pub fn explanation(&self) -> Option<String> {
        let lost = || self.lost.first().cloned();
        let mut limits = self.expectations.iter().filter(|expected| expected.what.starts_with(LOSSES));
        let unexpected = if limits.all(|expected| expected.holds) { None } else { lost() };
        let broken = || {
            let examples =
                self.promises.iter().filter_map(|(promise, of)| Some((promise, of.examples.first()?)));
            examples.map(|(promise, example)| format!("{promise}: {example}")).next()
        };
        let diverged =
            || self.diverged.first().map(|diverged| format!("replicas of {} differ", diverged.key));
        unexpected.or_else(broken).or_else(diverged).or_else(lost)
    }

    /// Describes all problems in the report, in one sentence each.
    pub fn explanations(&self) -> Vec<String> {
        let lost = self.lost.iter().map(|why| format!("{why}."));
        let diverged = self.diverged.iter().map(|diverged| format!("Replicas of {} differ.", diverged.key));
        let unfinished = self.unfinished.iter().map(|what| format!("Unfinished: {what}."));
        let broken = self.promises.iter().flat_map(|(promise, broken)| {
            broken.examples.iter().map(move |example| format!("{promise}: {example}"))
        });
        lost.chain(diverged).chain(broken).chain(unfinished).collect()
    }

    /// Returns 0 if the event never happened.
    pub fn count(&self, counter: Counter) -> u64 {
        self.counters.get(&counter).copied().unwrap_or(0)
    }

    fn kept_promises(&self) -> Vec<String> {
        let kept = self.promises.iter().filter(|(_, broken)| broken.count == 0);
        kept.map(|(promise, _)| promise.to_string()).collect()
    }

    fn check_expectations(&self, expect: &ExpectSpec) -> Vec<Expectation> {
        let lost_max =
            expect.lost_writes_max.unwrap_or(if expect.lost_writes_min > 0 { u64::MAX } else { 0 });
        let mut found: Vec<Expectation> = at_most(LOSSES, self.lost_writes, lost_max).into_iter().collect();
        if expect.lost_writes_min > 0 {
            found.push(at_least(LOSSES, self.lost_writes, expect.lost_writes_min));
        }
        found.extend(at_most("keys diverged", self.diverged_keys, expect.diverged_keys_max));
        found.extend(at_most("hints left", self.hints_left, 0));
        found.extend(at_most("things unfinished", self.unfinished.len() as u64, 0));
        for (promise, broken) in &self.promises {
            found.extend(at_most(&format!("{promise} broken"), broken.count, 0));
        }
        let (actual, min) = (self.availability, expect.availability_min.value());
        let what = format!("availability: {}, at least {}", percent(actual), percent(min));
        found.push(Expectation { what, holds: actual >= min });
        let happened = expect.happened.iter();
        found.extend(happened.map(|(counter, min)| at_least(&counter.name(), self.count(*counter), *min)));
        found
    }
}

/// The name of lost writes in the descriptions of expectations.
const LOSSES: &str = "acknowledged writes lost";

/// Returns `None` if there is no limit.
fn at_most(what: &str, found: u64, max: u64) -> Option<Expectation> {
    let expectation = || Expectation { what: format!("{what}: {found}, at most {max}"), holds: found <= max };
    (max != u64::MAX).then(expectation)
}

fn at_least(what: &str, found: u64, min: u64) -> Expectation {
    Expectation { what: format!("{what}: {found}, at least {min}"), holds: found >= min }
}

/// `part` is between 0 and 1. The result has three decimals.
pub(crate) fn percent(part: f64) -> String {
    format!("{:.3} %", part * 100.0)
}
