//! Explains an application failure in terms of the reads and writes that led to it.
//!
//! There is no way to know which data an assertion depends on, so each hypothesis is tested by experiment:
//! the run is repeated with one change, such as a read that also returns an overwritten value. Only changes
//! that make the failure disappear are reported.
//!
//! [`HYPOTHESES`] lists what is tested, when, and where it stands in the explanation. `what_if`, `races`, `merges`
//! and `dropped` look for the request that is the cause. `reads`, `updates` and `listings` start from the effect:
//! they look for what the failed visit should have read, and trace it to a write.

mod circumstances;
mod dropped;
mod fates;
mod finding;
mod listings;
mod merges;
mod races;
mod reads;
mod serial;
mod updates;
mod what_if;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cartwheel_core::{Answer, Key};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::cause::Cause;

use self::finding::{Event, Finding, Kind, chronicle};
use self::writes::Write;
use crate::program::{CHECK, Definition};
use crate::run::{Outcome, Variation};
use crate::story::{Access, Clocks, Focus, Story, one_line};

/// How many of the latest reads, and of the latest writes of each kind, are examined.
const SUSPECTS_MAX: usize = 32;
/// How many findings about requests are reported.
const FINDINGS_MAX: usize = 3;

/// The possible explanations, in the order in which they are tested.
#[rustfmt::skip]
const HYPOTHESES: [(Hypothesis, Tested, Rank); 17] = [
    (Hypothesis::WrongClocks,    Tested::Always,                             Rank::Clocks),
    (Hypothesis::Crashes,        Tested::Always,                             Rank::Outcome),
    (Hypothesis::Pauses,         Tested::Always,                             Rank::Circumstance),
    // This comes before the writes, because it shows which of them are suspects.
    (Hypothesis::OwnResults,     Tested::Always,                             Rank::OwnResult),
    (Hypothesis::FailedRead,     Tested::Always,                             Rank::Outcome),
    (Hypothesis::UnknownOutcome, Tested::Always,                             Rank::Outcome),
    (Hypothesis::MissingWrite,   Tested::Unless(Hypothesis::UnknownOutcome), Rank::Outcome),
    (Hypothesis::SecondWinner,   Tested::Unless(Hypothesis::UnknownOutcome), Rank::Outcome),
    (Hypothesis::ReusedId,       Tested::Always,                             Rank::Outcome),
    (Hypothesis::DroppedPart,    Tested::Always,                             Rank::OtherRequest),
    (Hypothesis::DroppedAgain,   Tested::WithoutCause,                       Rank::OtherRequest),
    // Many a run passes without one of its errors, or with another order, so these are a last resort.
    (Hypothesis::OthersRead,     Tested::WithoutCause,                       Rank::OtherRequest),
    (Hypothesis::OthersListing,  Tested::WithoutCause,                       Rank::OtherRequest),
    (Hypothesis::FailedWrite,    Tested::WithoutCause,                       Rank::OtherRequest),
    (Hypothesis::WrongMerge,     Tested::WithoutCause,                       Rank::OtherRequest),
    (Hypothesis::Race,           Tested::WithoutCause,                       Rank::OtherRequest),
    (Hypothesis::Concurrency,    Tested::WithoutRequest,                     Rank::OtherRequest),
];

/// Something that the failure may depend on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hypothesis {
    WrongClocks,
    Crashes,
    Pauses,
    /// A read or a listing of the failed visit returned the wrong data.
    OwnResults,
    FailedRead,
    /// A write returned an error, but took effect.
    UnknownOutcome,
    /// A write failed without effect, and its visit swallowed the error or left an update half done.
    MissingWrite,
    /// The conditions of two concurrent writes both held.
    SecondWinner,
    /// Two visits gave different writes the same request ID.
    ReusedId,
    /// A write left out something that the key had.
    DroppedPart,
    /// So did later writes, each of which is enough to make the run fail.
    DroppedAgain,
    /// A read of another visit was stale.
    OthersRead,
    /// A listing of another visit returned the wrong keys.
    OthersListing,
    FailedWrite,
    /// The application lost something when it merged siblings.
    WrongMerge,
    /// A visit used a key while another was changing it.
    Race,
    /// The visits overlapped or met faults, in a way that no other hypothesis describes.
    Concurrency,
}

/// When a hypothesis is worth its experiments.
#[derive(Clone, Copy)]
enum Tested {
    Always,
    /// Unless this one has been confirmed.
    Unless(Hypothesis),
    /// Only if no finding about a request is a [`Kind::Cause`].
    WithoutCause,
    /// Only if no finding about a request would be reported.
    WithoutRequest,
}

/// The place of a finding in the explanation, from first to last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Code that only works with exact clocks is wrong, whichever requests have shown it.
    Clocks,
    /// A request whose success or error misled the application.
    Outcome,
    OwnResult,
    OtherRequest,
    Circumstance,
}

/// The results of the hypotheses that have been tested so far.
#[derive(Default)]
struct Evidence {
    clocks: Clocks,
    confirmed: Vec<Hypothesis>,
    findings: BTreeMap<Rank, Vec<Finding>>,
}

impl Evidence {
    fn ranked(&self, ranks: RangeInclusive<Rank>) -> impl Iterator<Item = &Finding> {
        self.findings.range(ranks).flat_map(|(_, findings)| findings)
    }

    fn of_rank(&self, rank: Rank) -> impl Iterator<Item = &Finding> {
        self.ranked(rank..=rank)
    }

    /// Returns the findings about requests that are worth reporting.
    fn about_requests(&self) -> Vec<&Finding> {
        let mut findings = Vec::from_iter(self.ranked(Rank::Outcome..=Rank::OtherRequest));
        if findings.len() > 1 {
            findings.retain(|finding| finding.kind != Kind::Ordinary);
        }
        findings
    }

    fn calls_for(&self, tested: Tested) -> bool {
        match tested {
            Tested::Always => true,
            Tested::Unless(other) => !self.confirmed.contains(&other),
            Tested::WithoutCause => self
                .about_requests()
                .iter()
                .all(|finding| finding.kind != Kind::Cause),
            Tested::WithoutRequest => self.about_requests().is_empty(),
        }
    }

    /// Returns the findings to report, in order.
    fn explanation(&self) -> impl Iterator<Item = &Finding> {
        self.of_rank(Rank::Clocks)
            .chain(self.about_requests().into_iter().take(FINDINGS_MAX))
            .chain(self.of_rank(Rank::Circumstance))
    }
}
/// Repeats a run with the same seed. Returns `None` once the time budget is used up.
pub type Repeat<'a> = &'a dyn Fn(&ScenarioFile, Story, Variation) -> Option<Outcome>;

/// A failed run, and the means to experiment with it.
struct Inquiry<'a> {
    failed: &'a Outcome,
    /// The visit that failed.
    who: &'a str,
    definition: &'a Definition,
    accesses: &'a [Access],
    writes: Vec<Write<'a>>,
    repeat: Repeat<'a>,
}

/// Adds to `cause` the events that led to the failure of the visit `who`, the sentence `failure`, and the
/// conclusions. Returns what they are about.
pub fn explain(
    failed: &Outcome,
    (who, failure): (&str, &str),
    definition: &Definition,
    repeat: Repeat<'_>,
    cause: &mut Cause,
) -> Focus {
    let accesses = &failed.story.accesses;
    let inquiry = Inquiry {
        failed,
        who,
        definition,
        accesses,
        writes: writes::of(accesses),
        repeat,
    };

    let evidence = inquiry.test_hypotheses();

    let events = || evidence.explanation().flat_map(|finding| &finding.events);
    let conclusions = evidence
        .explanation()
        .flat_map(|finding| finding.conclusions.clone());
    for sentence in chronicle(&failed.story, events())
        .into_iter()
        .chain([failure.into()])
        .chain(conclusions)
    {
        cause.say(one_line(&sentence));
    }

    Focus {
        requests: events().filter_map(Event::position).collect(),
        keys: evidence
            .explanation()
            .filter_map(|finding| finding.key.clone())
            .collect(),
        clocks: evidence.clocks,
    }
}

impl<'a> Inquiry<'a> {
    fn test_hypotheses(&self) -> Evidence {
        let mut evidence = Evidence::default();
        for (hypothesis, tested, rank) in HYPOTHESES {
            if !evidence.calls_for(tested) {
                continue;
            }
            let findings = self.test(hypothesis, &mut evidence);
            if !findings.is_empty() {
                evidence.confirmed.push(hypothesis);
                evidence.findings.entry(rank).or_default().extend(findings);
            }
        }
        evidence
    }

    /// Runs the experiments for `hypothesis`, and returns its findings.
    fn test(&self, hypothesis: Hypothesis, evidence: &mut Evidence) -> Vec<Finding> {
        let finding = match hypothesis {
            Hypothesis::WrongClocks => {
                let (clocks, finding) = self.clocks();
                evidence.clocks = clocks;
                finding
            }
            Hypothesis::Crashes => self.crashes(),
            Hypothesis::Pauses => self.pauses(),
            Hypothesis::OwnResults => return self.wrong_results(),
            Hypothesis::FailedRead => self.failed_read(),
            Hypothesis::UnknownOutcome => self.unknown_outcome(&self.suspect_writes(evidence)),
            Hypothesis::SecondWinner => self.second_winner(&self.suspect_writes(evidence)),
            Hypothesis::ReusedId => self.reused_id(),
            Hypothesis::DroppedPart => self.dropped_part(&self.suspect_writes(evidence)),
            Hypothesis::DroppedAgain => self.dropped_again(&self.suspect_writes(evidence)),
            Hypothesis::OthersRead => {
                let reads = self.reads(|read| read.who != self.who);
                reads.into_iter().find_map(|index| self.stale_read(index))
            }
            Hypothesis::OthersListing => self.wrong_listing(|listed| listed.who != self.who),
            Hypothesis::MissingWrite => self.failed_write(|write| self.is_missing(write)),
            Hypothesis::FailedWrite => self.failed_write(|write| !self.is_missing(write)),
            Hypothesis::WrongMerge => self.wrong_merge(),
            Hypothesis::Race => self.race(),
            Hypothesis::Concurrency => {
                let has_other_explanation = evidence.explanation().next().is_some();
                Some(self.compare_with_serial_run(has_other_explanation))
            }
        };
        Vec::from_iter(finding)
    }

    /// Tests each read and listing of the failed visit, and returns the first finding about each key.
    fn wrong_results(&self) -> Vec<Finding> {
        let listing = self.wrong_listing(|listed| listed.who == self.who);
        let reads = self.own_reads().into_iter();
        let mut findings = Vec::from_iter(reads.filter_map(|index| self.wrong_read(index)).chain(listing));

        let mut keys = BTreeSet::new();
        findings.retain(|finding| keys.insert(finding.key.clone()));
        findings
    }

    /// Tests whether the failure depends on the result of the read at `index`.
    fn wrong_read(&self, index: usize) -> Option<Finding> {
        self.stale_read(index)
            .or_else(|| self.wrong_values(index))
            .or_else(|| self.wrong_updates(index))
    }

    /// Returns the writes to the keys that the failed visit has read wrongly, or all if that is not known.
    ///
    /// Changing the result of a write changes everything after it, so a run can pass by chance.
    fn suspect_writes(&self, evidence: &Evidence) -> Vec<&Write<'a>> {
        let results = || evidence.of_rank(Rank::OwnResult);
        let is_known = results().any(|finding| finding.kind != Kind::Ordinary);
        let is_suspect = |write: &&Write<'a>| {
            !is_known || results().any(|finding| finding.key.as_ref() == Some(write.key()))
        };
        self.writes.iter().filter(is_suspect).collect()
    }

    fn writes_of<'s>(&'s self, key: &'s Key) -> impl DoubleEndedIterator<Item = &'s Write<'a>> {
        self.writes.iter().filter(move |write| write.key() == key)
    }

    /// Returns the indexes of the successful reads that satisfy `is_wanted`, latest first.
    fn reads(&self, is_wanted: impl Fn(&Access) -> bool) -> Vec<usize> {
        let is_suspect = |index: &usize| {
            let access = &self.accesses[*index];
            access.is_read() && access.answer().is_some() && is_wanted(access)
        };
        (0..self.accesses.len()).rev().filter(is_suspect).collect()
    }

    /// Returns the reads of the failed visit. Reads of keys that were never written come last, because
    /// nothing can have happened to those keys.
    fn own_reads(&self) -> Vec<usize> {
        let mut reads = self.reads(|read| read.who == self.who);
        reads.sort_by_key(|index| self.writes_of(&self.accesses[*index].key).next().is_none());
        reads.truncate(SUSPECTS_MAX);
        reads
    }

    /// Returns what the visit that made the access at `index` had read from the same key before.
    fn earlier_answers(&self, index: usize) -> Vec<&'a Answer> {
        Vec::from_iter(self.earlier_reads(index).into_iter().map(|(_, answer)| answer))
    }

    /// Like [`Self::earlier_answers`], with the read of each.
    fn earlier_reads(&self, index: usize) -> Vec<(&'a Access, &'a Answer)> {
        reads_like(&self.accesses[index], &self.accesses[..index])
    }

    fn has_passed(&self, outcome: &Outcome) -> bool {
        let has_checked = outcome.tallies.get(CHECK).is_some_and(|tally| tally.done > 0);
        outcome.mistake.is_none() && (self.who != CHECK || has_checked)
    }

    fn passes(&self, variation: Variation) -> bool {
        self.passes_in(&self.failed.expanded, variation)
    }

    fn passes_in(&self, scenario: &ScenarioFile, variation: Variation) -> bool {
        (self.repeat)(scenario, Story::default(), variation).is_some_and(|outcome| self.has_passed(&outcome))
    }
}

/// Returns the successful reads in `all` that have the visit and the key of `access`, with their answers.
fn reads_like<'a>(access: &Access, all: &'a [Access]) -> Vec<(&'a Access, &'a Answer)> {
    let reads = all
        .iter()
        .filter(|other| other.is_read() && other.has_same_sender(access) && other.key == access.key);
    reads.filter_map(|read| Some((read, read.answer()?))).collect()
}
