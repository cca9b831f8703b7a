//! Explains an application failure in terms of the reads and writes that led to it.
//!
//! There is no way to know which data an assertion depends on, so each hypothesis is tested by experiment:
//! the run is repeated with one change, such as a read that also returns an overwritten value. Only changes
//! that make the failure disappear are reported.
//!
//! `what_if`, `races` and `dropped` look for the request that is the cause. `reads`, `updates` and `listings`
//! start from the effect: they look for what the failed visit should have read, and trace it to a write.

mod dropped;
mod listings;
mod races;
mod reads;
mod updates;
mod what_if;
mod writes;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::{Answer, Key};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::application::Ticket;
use cartwheel_sim::cause::Cause;
use cartwheel_sim::scenario::{AppVisit, Span};

use self::writes::Write;
use super::verdict::is_same_failure;
use crate::gateway::Position;
use crate::program::{CHECK, Definition};
use crate::run::{Outcome, Variation};
use crate::story::{Access, Clocks, Focus, Listed, Story, answer_in_words, one_line};

/// How many of the latest reads, and of the latest writes of each kind, are examined.
const SUSPECTS_MAX: usize = 32;
const FINDINGS_MAX: usize = 3;
/// How many of the latest pauses, and of the latest clock offsets, are mentioned.
const CIRCUMSTANCES_MAX: usize = 4;
/// A sequential run lasts the original duration times the number of clients, plus this margin.
const SERIAL_MARGIN_NS: u64 = 10_000_000_000;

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

/// An explanation that an experiment has confirmed.
#[derive(Default)]
struct Finding {
    /// `None` for a listing.
    key: Option<Key>,
    sentences: Vec<String>,
    /// The requests whose lines the user should look at.
    blamed: Vec<Blamed>,
    /// Whether this is a plain overwrite or a failed condition. Applications expect those, so they are only
    /// reported if there is no other finding.
    is_ordinary: bool,
    /// Whether this only shows what the failed visit saw, so that another visit's read may be the cause.
    is_effect: bool,
}

#[derive(Clone)]
struct Blamed {
    who: String,
    /// The kind of request, such as `write`.
    what: &'static str,
    at_ns: u64,
    ticket: Ticket,
    position: Position,
}

impl From<&Access> for Blamed {
    fn from(access: &Access) -> Self {
        Self {
            who: access.who.clone(),
            what: if access.is_read() { "read" } else { "write" },
            at_ns: access.at_ns,
            ticket: access.ticket,
            position: access.position,
        }
    }
}

impl From<&Listed> for Blamed {
    fn from(listed: &Listed) -> Self {
        Self {
            who: listed.who.clone(),
            what: "query",
            at_ns: listed.at_ns,
            ticket: listed.ticket,
            position: listed.position,
        }
    }
}

impl Finding {
    fn new(key: &Key, sentences: impl IntoIterator<Item = String>) -> Self {
        Self {
            key: Some(key.clone()),
            sentences: sentences.into_iter().collect(),
            ..Self::default()
        }
    }

    fn say(&mut self, sentence: impl Into<String>) {
        self.sentences.push(sentence.into());
    }

    fn blaming(mut self, request: impl Into<Blamed>) -> Self {
        self.blamed.push(request.into());
        self
    }

    /// Returns whether this names what has gone wrong, rather than a consequence.
    fn is_cause(&self) -> bool {
        !self.is_ordinary && !self.is_effect
    }
}

/// Adds to `cause` the reasons why the visit `who` failed, and returns what they are about.
pub fn explain(
    failed: &Outcome,
    who: &str,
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

    let (clocks, of_clocks) = inquiry.clocks();
    let circumstances = Vec::from_iter(inquiry.crashes().into_iter().chain(inquiry.pauses()));

    let (ordinary, mut findings): (Vec<_>, Vec<_>) = inquiry
        .findings()
        .into_iter()
        .partition(|finding| finding.is_ordinary);
    if findings.is_empty() && ordinary.len() == 1 {
        findings = ordinary;
    }
    if findings.is_empty() {
        findings.push(inquiry.compare_with_serial_run(!circumstances.is_empty() || of_clocks.is_some()));
    }
    findings.truncate(FINDINGS_MAX);
    findings.extend(circumstances);
    // Code that only works with exact clocks is wrong, whichever requests have shown it.
    findings.splice(..0, of_clocks);

    let mut focus = Focus {
        clocks,
        ..Focus::default()
    };
    let mut blamed = Vec::new();
    for finding in findings {
        for sentence in &finding.sentences {
            cause.say(one_line(sentence));
        }
        focus.keys.extend(finding.key);
        focus
            .requests
            .extend(finding.blamed.iter().map(|request| request.position));
        blamed.extend(finding.blamed);
    }
    for sentence in places_in_words(&failed.story, &blamed) {
        cause.say(one_line(&sentence));
    }
    focus
}

/// Says where in the application's code the requests come from, once for each place.
fn places_in_words(story: &Story, requests: &[Blamed]) -> Vec<String> {
    let mut named = BTreeSet::new();
    let mut sentences = Vec::new();
    for request in requests {
        let places = story.places_of(request.ticket);
        if !places.is_empty() && named.insert(places) {
            let Blamed { who, what, .. } = request;
            let at = request.at_ns as f64 / 1e9;
            let places = places.join(", called from ");
            sentences.push(format!("The {what} of {who} at {at:.4} s comes from {places}"));
        }
    }
    sentences
}

impl<'a> Inquiry<'a> {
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
        answers_like(&self.accesses[index], &self.accesses[..index])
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

    /// Returns the findings, causes first.
    fn findings(&self) -> Vec<Finding> {
        let own_listing = self.wrong_listing(|listed| listed.who == self.who);
        let mut of_reads = Vec::new();
        for index in self.own_reads() {
            of_reads.extend(self.wrong_read(index));
        }
        of_reads.extend(own_listing);

        // Only the first finding about each key is reported.
        let mut keys = BTreeSet::new();
        of_reads.retain(|finding| keys.insert(finding.key.clone()));

        // Changing the result of a write changes everything after it, so a run can pass by chance. The reads
        // show which keys matter.
        let is_certain = of_reads.iter().any(|finding| !finding.is_ordinary);
        let is_suspect = |write: &&Write<'a>| !is_certain || keys.contains(&Some(write.key().clone()));
        let writes = Vec::from_iter(self.writes.iter().filter(is_suspect));

        let mut findings = Vec::from_iter(self.failed_read());
        findings.extend(
            self.unknown_outcome(&writes)
                .or_else(|| self.second_winner(&writes)),
        );
        findings.extend(of_reads);
        findings.extend(self.dropped_part(&writes));

        // Many a run passes without one of its errors, or with another order, so these come last.
        if !findings.iter().any(Finding::is_cause) {
            let others = self.reads(|read| read.who != self.who);
            let cause = (others.into_iter().find_map(|index| self.stale_read(index)))
                .or_else(|| self.wrong_listing(|listed| listed.who != self.who))
                .or_else(|| self.failed_write())
                .or_else(|| {
                    self.own_reads()
                        .into_iter()
                        .find_map(|index| self.unmerged_field(index))
                })
                .or_else(|| self.race());
            findings.extend(cause);
        }
        findings
    }

    /// Tests whether the failure depends on the result of the read at `index`.
    fn wrong_read(&self, index: usize) -> Option<Finding> {
        self.stale_read(index)
            .or_else(|| self.wrong_values(index))
            .or_else(|| self.wrong_updates(index))
    }

    /// Tests whether the failure depends on crashed visits, and describes one, preferably one that wrote.
    fn crashes(&self) -> Option<Finding> {
        let crashes = &self.failed.story.crashes;
        let last_write = |who: &str| {
            self.writes
                .iter()
                .rev()
                .find(|write| write.first.who == who && write.is_applied())
        };
        let (who, at_ns) = crashes
            .iter()
            .find(|(who, _)| last_write(who).is_some())
            .or(crashes.first())?;
        if !self.passes(Variation::NoCrashes) {
            return None;
        }

        let before = last_write(who)
            .map(|write| format!("{}. Then ", write.first.in_words()))
            .unwrap_or_default();
        let others = if crashes.len() > 1 {
            format!(" {} visits crashed in total.", crashes.len())
        } else {
            String::new()
        };
        let at = *at_ns as f64 / 1e9;
        let mut finding = Finding::default();
        finding.say(format!(
            "{before}{who} crashed at {at:.4} s, before its next request.{others} Without crashes, the \
             run passes"
        ));
        finding
            .blamed
            .extend(last_write(who).map(|write| write.first.into()));
        Some(finding)
    }

    fn pauses(&self) -> Option<Finding> {
        let pauses = &self.failed.story.pauses;
        let latest = pauses.rchunks(CIRCUMSTANCES_MAX).next()?.join(", and ");

        let mut scenario = self.failed.expanded.clone();
        for visit in &mut scenario.app_visit {
            visit.pause = None;
        }

        let mut finding = Finding::default();
        finding.say(format!(
            "{latest}, as for a garbage collection. Without pauses, the run passes"
        ));
        self.passes_in(&scenario, Variation::None).then_some(finding)
    }

    fn clocks(&self) -> (Clocks, Option<Finding>) {
        let Some(latest) = self.failed.story.clocks.rchunks(CIRCUMSTANCES_MAX).next() else {
            return (Clocks::Irrelevant, None);
        };

        let mut scenario = self.failed.expanded.clone();
        scenario.clock.correct_clients();
        match (self.repeat)(&scenario, Story::default(), Variation::None) {
            Some(outcome) if self.has_passed(&outcome) => {
                let latest = latest.join(", and ");
                let mut finding = Finding::default();
                finding.say(format!(
                    "Clients have wrong clocks: {latest}. With correct clocks, the run passes"
                ));
                (Clocks::Matter, Some(finding))
            }
            Some(_) => (Clocks::Irrelevant, None),
            None => (Clocks::Unknown, None),
        }
    }

    /// Runs the same visits sequentially on one client without faults. Returns `None` if that shows nothing,
    /// because time ran out.
    fn run_serially(&self) -> Option<Outcome> {
        let original = &self.failed.expanded;
        let mut scenario = ScenarioFile {
            fault: Vec::new(),
            ..original.clone()
        };
        scenario.clock.correct_clients();
        scenario.app_visit = self.visits_in_printed_order();
        for visit in &mut scenario.app_visit {
            visit.client = 1;
            visit.pause = None;
        }
        let clients = u64::from(original.workload.clients);
        scenario.duration = Span::from_ns(original.duration.ns() * clients + SERIAL_MARGIN_NS);

        let serial = (self.repeat)(&scenario, Story::recording(), Variation::NoCrashes)?;
        let has_all_visits = serial.expanded.app_visit.len() >= original.app_visit.len();
        (has_all_visits || serial.mistake.is_some()).then_some(serial)
    }

    /// Returns the visits in the order of their first lines in the story, each due later than the one before.
    fn visits_in_printed_order(&self) -> Vec<AppVisit> {
        let original = &self.failed.expanded.app_visit;
        let mut visits = original.clone();
        // A visit without a line stays behind the one that began before it.
        let mut line = 0;
        let mut lines = BTreeMap::new();
        for AppVisit { name, id, .. } in original {
            line = self
                .failed
                .story
                .first_line_of(&format!("{name} #{id}"))
                .unwrap_or(line);
            lines.insert(*id, line);
        }
        visits.sort_by_key(|visit| lines[&visit.id]);

        for (index, visit) in visits.iter_mut().enumerate() {
            visit.at = Span::from_ns(original[index].at.ns() + 1_000 * index as u64);
        }
        visits
    }

    /// Looks for a read whose result in a sequential run makes the failure disappear.
    fn compare_with_serial_run(&self, has_other_explanation: bool) -> Finding {
        let order = "the visits run sequentially on one client, without faults";

        let mut finding = Finding::default();
        if self.failed.expanded.app_visit.is_empty() && !has_other_explanation {
            finding.say(
                "It fails without any visit. Either it is wrong for an empty store, or state outlives a run, \
                 such as in a file or another database",
            );
            return finding;
        }

        let serial = self.run_serially();
        match &serial {
            Some(serial) if self.has_passed(serial) => {
                let reads = self.own_reads().into_iter();
                let mut findings = Vec::from_iter(reads.filter_map(|index| self.other_result(index, serial)));
                if findings.len() == 1 {
                    return findings.remove(0);
                }
                if !has_other_explanation {
                    finding.say(format!("The run passes if {order}"));
                }
            }
            Some(serial) if is_same_failure(self.failed, serial, self.definition) => {
                finding.say(format!("It also fails if {order}"));
            }
            _ => {}
        }

        if !has_other_explanation {
            finding.say("Cartwheel cannot tell which read or write caused the failure");
            if serial.is_none() {
                finding.say("It may have run out of time, so replay the saved case on a quiet machine");
            }
        }
        finding
    }

    /// Tests whether the failure goes away if the read at `index` returns what it does in the run `serial`.
    fn other_result(&self, index: usize, serial: &Outcome) -> Option<Finding> {
        let read = &self.accesses[index];
        let answer = read.answer()?;
        // If this is the visit's second read of the key, compare it with the second one in the serial run.
        let position = self.earlier_answers(index).len();
        let other = *answers_like(read, &serial.story.accesses).get(position)?;
        if !self.passes_with(index, other.siblings.clone()) {
            return None;
        }

        let mut sentences = vec![read.in_words()];
        sentences.extend(self.origin_of(index, answer));
        sentences.push(format!(
            "If the visits run sequentially without faults, that read returns {}. With this response, \
             the run passes",
            answer_in_words(other)
        ));
        Some(Finding::new(&read.key, sentences).blaming(read))
    }

    /// Describes the writes that best explain why the read at `index` returned `answer`.
    fn origin_of(&self, index: usize, answer: &Answer) -> Option<String> {
        if let Some(siblings) = self.describe_concurrent_writes(answer, None) {
            return Some(siblings);
        }

        let key = &self.accesses[index].key;
        let writes = || self.writes_of(key).rev().filter(|write| write.index < index);
        for later in writes().take(SUSPECTS_MAX) {
            let earlier = writes().find(|other| other.index < later.index && other.is_concurrent_with(later));
            if let Some(earlier) = earlier {
                return Some(self.concurrency_in_words(earlier, later));
            }
        }

        let failed = writes().find(|write| write.acknowledgement().is_none() && write.has_taken_effect());
        if let Some(failed) = failed {
            let wrote = failed.first.in_words();
            return Some(format!("{wrote}, and got an error. But the write took effect"));
        }

        let wrote = writes().find(|write| write.is_among(answer))?.first.in_words();
        Some(format!("That value is there because {wrote}"))
    }
}

/// Returns the answers to the reads in `all` that have the visit and the key of `access`.
fn answers_like<'a>(access: &Access, all: &'a [Access]) -> Vec<&'a Answer> {
    let reads = all
        .iter()
        .filter(|other| other.is_read() && other.has_same_sender(access) && other.key == access.key);
    reads.filter_map(Access::answer).collect()
}
