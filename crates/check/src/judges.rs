//! Black-box checkers for the README's first five guarantees. They know nothing about dots, version vectors or
//! hints.
//!
//! Four guarantees are about data, and each kind of key has its own rules for them (`versions`,
//! `data_types`). The fifth is about requests (`writable`). Checking takes roughly linear time in the number
//! of requests.

mod availability;
mod data_types;
mod failures;
mod service;
#[cfg(test)]
mod tests;
mod timetable;
mod versions;
mod writable;

pub use self::service::judge_service;
use crate::history::Outcome;
use crate::judgement::{CheckResult, Exemption, Guarantee, Judgement};
use crate::observations::{Change, KeyHistory, KeyKind, Listing, Observations, Write};
use crate::verdict::seconds;
use crate::violation::{Violation, ViolationKind};

/// Checks each guarantee, and reports whether it held, was broken, or had no cases in the run.
pub fn judge_guarantees(observations: &Observations) -> Judgement {
    let mut checker = HistoryChecker {
        observations,
        tallies: Default::default(),
        judgement: Judgement::default(),
    };

    for key in &observations.keys {
        match key.kind {
            KeyKind::Siblings | KeyKind::OneValue(_) | KeyKind::Register => {
                versions::check(&mut checker, key);
            }
            KeyKind::Counter => data_types::check_counter(&mut checker, key),
            KeyKind::Set => data_types::check_set(&mut checker, key),
            KeyKind::Opaque => {}
        }
    }
    for listing in &observations.final_listings {
        checker.check_listing(listing);
    }
    writable::check(&mut checker);

    checker.finish()
}

/// Collects the cases and violations of all guarantees.
struct HistoryChecker<'a> {
    observations: &'a Observations,
    tallies: [Tally; Guarantee::ALL.len()],
    judgement: Judgement,
}

/// The cases of one guarantee.
#[derive(Default)]
struct Tally {
    cases: u64,
    violations: u64,
    examples: Vec<Violation>,
}

impl Tally {
    /// Counts a violation. Only the first few are kept as examples, so `sentence` is built on demand.
    fn report(&mut self, judge: impl std::fmt::Display, facts: Violation, sentence: impl FnOnce() -> String) {
        self.violations += 1;
        if self.examples.len() < CheckResult::EXAMPLES_MAX {
            self.examples.push(facts.found_by(judge, sentence()));
        }
    }

    /// Returns the verdict, and moves the violation details into `judgement`. If `why_unchecked` is given and
    /// there are no violations, the verdict is `NotChecked` with that reason.
    fn result(self, why_unchecked: Option<&str>, judgement: &mut Judgement) -> CheckResult {
        let Self {
            cases,
            violations,
            examples: found,
        } = self;
        let examples = found.iter().map(|violation| violation.sentence.clone()).collect();
        judgement.violations.extend(found);

        if violations > 0 {
            CheckResult::Broken {
                cases: cases.max(violations),
                violations,
                examples,
            }
        } else if let Some(why) = why_unchecked {
            CheckResult::NotChecked { why: why.into() }
        } else {
            CheckResult::Held { cases }
        }
    }
}

impl HistoryChecker<'_> {
    fn count(&mut self, guarantee: Guarantee, cases: usize) {
        self.tallies[guarantee as usize].cases += cases as u64;
    }

    fn report(&mut self, guarantee: Guarantee, facts: Violation, sentence: impl FnOnce() -> String) {
        self.tallies[guarantee as usize].report(guarantee, facts, sentence);
    }

    fn exempt(&mut self, exemption: Exemption) {
        self.judgement.exempt(exemption, 1);
    }

    /// Returns the exemption under which `write` may have been undone even if it was acknowledged.
    fn undo_exemption(&self, write: &Write) -> Option<Exemption> {
        let Observations {
            rollbacks,
            destroyed,
            internals,
            ..
        } = self.observations;
        let is_destroyed = destroyed.contains(&write.id);

        // Only a simulator knows whether the backups had the write.
        let may_be_missing = is_destroyed
            || internals
                .as_ref()
                .is_none_or(|known| known.reaped.contains(&write.id));
        if may_be_missing && rollbacks.iter().any(|period| write.last_attempt_overlaps(period)) {
            Some(Exemption::RolledBack)
        } else if is_destroyed {
            Some(Exemption::LastCopyDestroyed)
        } else {
            None
        }
    }

    /// Returns the outcome of a data type update. One that may have expired counts as unknown, since it need
    /// not be visible.
    fn outcome_after_expiry(&self, write: &Write) -> Outcome {
        match write.outcome() {
            Outcome::Acked if self.observations.expired.contains(&write.id) => Outcome::Unknown,
            outcome => outcome,
        }
    }

    /// Checks that a final listing has exactly the keys that the final reads found.
    fn check_listing(&mut self, listing: &Listing) {
        let Listing {
            node,
            listed,
            found,
            deleted,
        } = listing;
        self.count(Guarantee::Kept, found.len());
        self.count(Guarantee::StaysDeleted, *deleted as usize);

        let facts = |key| Violation::of(ViolationKind::Other).key(key).node(*node);
        for key in found.difference(listed) {
            self.report(Guarantee::Kept, facts(key), || {
                format!("at the end a get finds {key}, but n{node} does not list it")
            });
        }
        for key in listed.difference(found) {
            self.report(Guarantee::StaysDeleted, facts(key), || {
                format!("at the end n{node} lists {key}, but a get does not find it")
            });
        }
    }

    fn finish(mut self) -> Judgement {
        let keys = &self.observations.keys;
        let is_written = keys.iter().any(|key| !key.writes.is_empty());
        let is_unread = keys
            .iter()
            .any(|key| key.kind != KeyKind::Opaque && !key.writes.is_empty() && key.final_reads.is_empty());

        for (guarantee, tally) in Guarantee::ALL.into_iter().zip(self.tallies) {
            let why_unchecked = if !is_written {
                Some("no client wrote")
            } else if is_unread && guarantee != Guarantee::Writable {
                Some("the final state was not read")
            } else if tally.cases == 0 {
                Some(why_no_cases(guarantee))
            } else {
                None
            };
            let result = tally.result(why_unchecked, &mut self.judgement);
            self.judgement.guarantees.insert(guarantee, result);
        }
        self.judgement.stored.lost.sort_by_key(|lost| lost.write);
        self.judgement
    }
}

fn why_no_cases(guarantee: Guarantee) -> &'static str {
    match guarantee {
        Guarantee::Writable => "no write could reach W nodes",
        Guarantee::Kept => "no value was acknowledged",
        Guarantee::Once => "every write was retried, or would look the same if applied twice",
        Guarantee::AllShown => "no writes were concurrent where all versions are kept",
        Guarantee::StaysDeleted => "nothing was deleted or replaced",
    }
}

/// Describes a write for a message, such as `w3 (c1 deletes carts/cart-0, acknowledged at 1.200 s)`.
fn describe(key: &KeyHistory, write: &Write) -> String {
    let action = match &write.change {
        Change::Put => "writes".into(),
        Change::Delete => "deletes".into(),
        Change::Increment(amount) => format!("adds {amount} to"),
        Change::Add(element) => format!("adds {element} to"),
        Change::Remove { elements, .. } => format!("removes {} from", elements.join(" and ")),
    };
    let result = match write.outcome() {
        Outcome::Acked => format!("acknowledged at {}", seconds(write.ended_ns())),
        Outcome::Refused => format!("refused at {}", seconds(write.ended_ns())),
        Outcome::Unknown => format!("sent at {} and never acknowledged", seconds(write.began_ns())),
    };
    format!("{} (c{} {action} {}, {result})", write.id, write.client, key.name)
}
