//! Adds up the runs of a campaign, and refuses to pass one that has tested nothing.

use std::collections::BTreeMap;
use std::fmt;

use cartwheel_sim::counted;
use cartwheel_sim::internal::Promise;
use cartwheel_sim::report::{Judgement, Ruling};
use serde::Serialize;

use super::Failure;
use super::verdict::PROMISES;
use crate::gateway::Traffic;
use crate::program::{CHECK, Definition, SETUP};
use crate::run::{Outcome, Tally};

/// The result of a campaign in which no seed has failed.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Summary {
    /// The number of seeds that were run.
    pub seeds: u64,
    /// The number of visits of each name that ended without an error.
    pub visits: BTreeMap<String, u64>,
    /// The number of visits of each name that an error of the client has ended.
    pub errors: BTreeMap<String, u64>,
    /// The number of visits of each name that have crashed, because the test asks for crashes.
    pub crashes: BTreeMap<String, u64>,
    /// The digest of the run with the first seed.
    pub trace_digest: String,
    #[serde(flatten)]
    judgement: Judgement,
    #[serde(skip)]
    cases: BTreeMap<Promise, u64>,
    #[serde(skip)]
    traffic: BTreeMap<String, Traffic>,
    /// Each error comes from the lowest seed that has one, so the order of the runs does not matter.
    #[serde(skip)]
    first_errors: BTreeMap<String, (u64, String)>,
}

impl Summary {
    pub(super) fn of(first: Outcome) -> Self {
        let mut summary = Self { trace_digest: first.report.trace_digest.clone(), ..Self::default() };
        summary.add(first);
        summary
    }

    pub(super) fn add(&mut self, outcome: Outcome) {
        self.seeds += 1;
        self.judgement.add(&outcome.report.judgement);
        for ruling in self.judgement.guarantees.values_mut().filter(|ruling| ruling.cases() == 0) {
            *ruling = Ruling::NotChecked { why: "no request was a case on which its judge can rule".into() };
        }
        for (promise, _) in PROMISES {
            *self.cases.entry(promise).or_default() +=
                outcome.report.oracles.get(&promise.to_string()).map_or(0, Ruling::cases);
        }
        for (name, Tally { done, errors, crashes, traffic, first_error }) in outcome.tallies {
            *self.traffic.entry(name.clone()).or_default() += traffic;
            *self.visits.entry(name.clone()).or_default() += done;
            if crashes > 0 {
                *self.crashes.entry(name.clone()).or_default() += crashes;
            }
            if let Some(error) = first_error {
                *self.errors.entry(name.clone()).or_default() += errors;
                let error = (outcome.report.seed, error);
                let first = self.first_errors.entry(name).or_insert_with(|| error.clone());
                *first = error.min(first.clone());
            }
        }
    }

    pub(super) fn checked(self, definition: &Definition) -> Result<Self, Box<Failure>> {
        let visits = definition.visits.iter().map(String::as_str);
        let mut names = definition
            .has_setup
            .then_some(SETUP)
            .into_iter()
            .chain(visits)
            .chain(definition.has_check.then_some(CHECK));
        let seeds = counted(self.seeds as usize, "seed");
        if let Some((name, why)) = names.find_map(|name| Some((name, self.lack_of(name)?))) {
            return Err(format!("The test has not checked `{name}`: in {seeds}, it {why}").into());
        }
        let mut all = Traffic::default();
        definition.visits.iter().for_each(|name| all += self.traffic[name]);
        // A test may do its work in the setup or the check, with visits that only ping.
        let has_answers = self.traffic.values().any(|traffic| traffic.answers > 0);
        let why = match all {
            Traffic { answers: 0, contacts, .. } if contacts == 0 || !has_answers => {
                "no request of a visit has reached the cluster's data. The visits may use no client, or swallow its errors"
            }
            Traffic { writes: 1.., answered_writes: 0, .. } => {
                "every write of a visit has failed. Let the visits pass their errors on to see why"
            }
            _ => return Ok(self),
        };
        Err(format!("The test has checked nothing: in {seeds}, {why}.").into())
    }

    /// Returns the reason if the runs say nothing about the visits with this name.
    fn lack_of(&self, name: &str) -> Option<String> {
        if let Some(done @ 1..) = self.visits.get(name) {
            let Traffic { requests, answers, .. } = self.traffic[name];
            return (answers == 0 && requests >= *done).then(|| {
                format!("sent {requests} requests, and all have failed; let it pass its errors on to see why")
            });
        }
        Some(match self.first_errors.get(name) {
            Some((_, error)) => format!("ended with an error each time, such as: {error}"),
            None if self.crashes.contains_key(name) => "crashed each time; ask for fewer crashes".into(),
            None if name == CHECK => {
                "never began, because the copies never agreed; use a scenario that repairs them".into()
            }
            None => "never began; use a longer scenario, or more seeds".into(),
        })
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "ran           {}, and none fails", counted(self.seeds as usize, "seed"))?;
        for (name, done) in &self.visits {
            write!(f, "{name:13} {done} done")?;
            if let Some(crashes) = self.crashes.get(name) {
                write!(f, ", {crashes} crashed")?;
            }
            if let Some((errors, (_, first))) = self.errors.get(name).zip(self.first_errors.get(name)) {
                write!(f, ", {errors} ended by an error, such as: {first}")?;
            }
            writeln!(f)?;
        }
        for (promise, words) in PROMISES {
            if let Some(cases @ 1..) = self.cases.get(&promise).copied() {
                writeln!(f, "{:13} {words}: {}", promise.to_string(), Ruling::Held { cases })?;
            }
        }
        write!(f, "{}", self.judgement)
    }
}
