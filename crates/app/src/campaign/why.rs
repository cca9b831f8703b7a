//! Explains an application failure in terms of the reads and writes that led to it.
//!
//! There is no way to know which data an assertion depends on, so each hypothesis is tested by experiment:
//! the run is repeated with one change, such as a read that also returns an overwritten value. Only changes
//! that make the failure disappear are reported.

mod listings;
mod reads;
mod updates;
mod writes;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::{Answer, ClientError, Key, UnmetCondition};
use cartwheel_sim::internal::Scenario;
use cartwheel_sim::internal::cause::Cause;
use cartwheel_sim::scenario::{AppVisit, FurtherClockKeys, Span};

use self::reads::concurrency_in_words;
use self::writes::Write;
use super::verdict::is_same_failure;
use crate::gateway::Replacement;
use crate::program::{CHECK, Definition};
use crate::run::{Outcome, Variation};
use crate::story::{Access, Story, answer_in_words, one_line};

/// How many of the latest reads, and of the latest writes of each kind, are examined.
const SUSPECTS_MAX: usize = 32;
const FINDINGS_MAX: usize = 2;
/// How many of the latest pauses, and of the latest clock offsets, are mentioned.
const CIRCUMSTANCES_MAX: usize = 4;
/// The longest time that a write waits for a substituted error.
const ERROR_DELAY_NS_MAX: u64 = 10_000_000_000;
/// A sequential run lasts the original duration times the number of clients, plus this margin.
const SERIAL_MARGIN_NS: u64 = 10_000_000_000;

/// Repeats a run with the same seed. Returns `None` once the time budget is used up.
pub type Repeat<'a> = &'a dyn Fn(&Scenario, Story, Variation) -> Option<Outcome>;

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
struct Finding {
    key: Key,
    sentences: Vec<String>,
    /// Whether this is a plain overwrite or a failed condition. Applications expect those, so they are only
    /// reported if there is no other finding.
    is_ordinary: bool,
    /// Whether this only shows what the failed visit saw, so that another visit's read may be the cause.
    is_effect: bool,
}

impl Finding {
    fn new(key: &Key, sentences: impl IntoIterator<Item = String>) -> Self {
        Self {
            key: key.clone(),
            sentences: sentences.into_iter().collect(),
            is_ordinary: false,
            is_effect: false,
        }
    }

    fn say(&mut self, sentence: impl Into<String>) {
        self.sentences.push(sentence.into());
    }
}

/// Adds to `cause` the reasons why the visit `who` failed.
pub fn explain(failed: &Outcome, who: &str, definition: &Definition, repeat: Repeat<'_>, cause: &mut Cause) {
    let accesses = &failed.story.accesses;
    let inquiry = Inquiry {
        failed,
        who,
        definition,
        accesses,
        writes: writes::of(accesses),
        repeat,
    };

    let circumstances: Vec<String> = inquiry
        .crashes()
        .into_iter()
        .chain(inquiry.pauses())
        .chain(inquiry.clocks())
        .collect();

    let (ordinary, mut findings): (Vec<_>, Vec<_>) = inquiry
        .findings()
        .into_iter()
        .partition(|finding| finding.is_ordinary);
    if findings.is_empty() && ordinary.len() == 1 {
        findings = ordinary;
    }

    let mut sentences: Vec<String> = findings
        .into_iter()
        .take(FINDINGS_MAX)
        .flat_map(|finding| finding.sentences)
        .collect();
    if sentences.is_empty() {
        sentences = inquiry.compare_with_serial_run(&circumstances);
    }

    for sentence in sentences.iter().chain(&circumstances) {
        cause.say(one_line(sentence));
    }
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

    fn passes_in(&self, scenario: &Scenario, variation: Variation) -> bool {
        (self.repeat)(scenario, Story::default(), variation).is_some_and(|outcome| self.has_passed(&outcome))
    }

    /// Looks for the cause in the failed visit's reads, then in writes, and then in other visits' reads.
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
        let of_write = self.wrong_write(|write| !is_certain || keys.contains(write.key()));

        let mut findings: Vec<Finding> = of_write.into_iter().chain(of_reads).collect();
        if findings.iter().all(|finding| finding.is_effect) {
            let stale = self
                .reads(|read| read.who != self.who)
                .into_iter()
                .find_map(|index| self.stale_read(index));
            findings.extend(stale.or_else(|| self.wrong_listing(|listed| listed.who != self.who)));
        }
        findings
    }

    /// Tests whether the failure depends on the result of the read at `index`.
    fn wrong_read(&self, index: usize) -> Option<Finding> {
        self.stale_read(index)
            .or_else(|| self.wrong_values(index))
            .or_else(|| self.wrong_updates(index))
    }

    /// Examines the failed and the conditional writes that satisfy `is_suspect`, latest first.
    fn wrong_write(&self, is_suspect: impl Fn(&Write<'_>) -> bool) -> Option<Finding> {
        let suspects = self.writes.iter().rev().filter(|write| is_suspect(write));

        let failed = suspects
            .clone()
            .filter(|write| write.is_in_doubt && write.acknowledgement().is_none());
        if let Some(finding) = failed
            .take(SUSPECTS_MAX)
            .find_map(|write| self.unknown_outcome(write))
        {
            return Some(finding);
        }

        let conditional =
            suspects.filter(|write| write.is_conditional() && write.acknowledgement().is_some());
        conditional
            .take(SUSPECTS_MAX)
            .find_map(|write| self.second_winner(write))
    }

    /// Returns whether the failure goes away if `write` never reaches the cluster, and fails with `error`.
    fn passes_without(&self, write: &Write<'_>, error: ClientError) -> bool {
        let ended_ns = write.first.ended_ns.min(write.last.ended_ns);
        let after_ns = ended_ns.saturating_sub(write.first.at_ns).min(ERROR_DELAY_NS_MAX);
        self.passes(Variation::Request(Replacement {
            index: write.index,
            result: Err(error),
            after_ns,
        }))
    }

    /// Tests whether the failure depends on a write that took effect despite returning an error.
    fn unknown_outcome(&self, write: &Write<'a>) -> Option<Finding> {
        if !write.has_taken_effect()
            || !self.passes_without(write, ClientError::Timeout { needed: 2, got: 0 })
        {
            return None;
        }

        let wrote = write.first.in_words();
        let mut finding = Finding::new(write.key(), []);
        finding.say(format!(
            "{wrote}, and got an error. But the write took effect, which can happen"
        ));
        let mut retries = self.writes.iter().filter(|later| later.is_retry_of(write));
        if let Some(retry) = retries.find(|retry| retry.has_taken_effect()) {
            let again = retry.first.in_words();
            finding.say(format!(
                "Then {again}. That retry had a new request id, so it took effect too"
            ));
        }
        finding.say("If the failed write has no effect, the run passes");
        Some(finding)
    }

    /// Tests whether the failure depends on a conditional write that succeeded despite a concurrent write.
    fn second_winner(&self, write: &Write<'a>) -> Option<Finding> {
        let other = self
            .writes_of(write.key())
            .rev()
            .find(|other| other.index < write.index && other.is_concurrent_with(write))?;

        if !self.passes_without(write, ClientError::Unfit(UnmetCondition::Found)) {
            return None;
        }

        let who = &write.first.who;
        let mut finding = Finding::new(write.key(), [concurrency_in_words(other, write)]);
        finding.say(format!(
            "The condition of {who} still held. A node checks it with a read before the write, so it is not \
             a lock"
        ));
        finding.say("If that condition fails, the run passes");
        Some(finding)
    }

    /// Tests whether the failure depends on crashed visits, and describes one, preferably one that wrote.
    fn crashes(&self) -> Option<String> {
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
        Some(format!(
            "{before}{who} crashed at {at:.4} s, before its next request.{others} Without crashes, the \
             run passes"
        ))
    }

    fn pauses(&self) -> Option<String> {
        let pauses = &self.failed.story.pauses;
        let latest = pauses.rchunks(CIRCUMSTANCES_MAX).next()?.join(", and ");

        let mut scenario = self.failed.expanded.clone();
        for visit in &mut scenario.app_visit {
            visit.pause = None;
        }
        self.passes_in(&scenario, Variation::None)
            .then(|| format!("{latest}, as for a garbage collection. Without pauses, the run passes"))
    }

    fn clocks(&self) -> Option<String> {
        let clocks = &self.failed.story.clocks;
        let latest = clocks.rchunks(CIRCUMSTANCES_MAX).next()?.join(", and ");

        let mut scenario = self.failed.expanded.clone();
        scenario.further.clock = FurtherClockKeys::default();
        self.passes_in(&scenario, Variation::None)
            .then(|| format!("Clients have wrong clocks: {latest}. With correct clocks, the run passes"))
    }

    /// Runs the same visits sequentially on one client without faults. Returns `None` if that shows nothing,
    /// because time ran out.
    fn run_serially(&self) -> Option<Outcome> {
        let original = &self.failed.expanded;
        let mut scenario = Scenario {
            fault: Vec::new(),
            ..original.clone()
        };
        scenario.further.clock = FurtherClockKeys::default();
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

    /// Looks for a read whose result in a sequential run makes the failure disappear. `circumstances` are the
    /// explanations that have already been found.
    fn compare_with_serial_run(&self, circumstances: &[String]) -> Vec<String> {
        let order = "the visits run sequentially on one client, without faults";

        let mut sentences = Vec::new();
        match &self.run_serially() {
            Some(serial) if self.has_passed(serial) => {
                let findings: Vec<Vec<String>> = self
                    .own_reads()
                    .into_iter()
                    .filter_map(|index| self.other_result(index, serial))
                    .collect();
                if let [finding] = &findings[..] {
                    return finding.clone();
                }
                if circumstances.is_empty() {
                    sentences.push(format!("The run passes if {order}"));
                }
            }
            Some(serial) if is_same_failure(self.failed, serial, self.definition) => {
                sentences.push(format!("It also fails if {order}"));
            }
            _ => {}
        }

        if circumstances.is_empty() {
            sentences.push("Cartwheel cannot tell which read or write caused the failure".into());
        }
        sentences
    }

    /// Tests whether the failure goes away if the read at `index` returns what it does in the run `serial`.
    fn other_result(&self, index: usize, serial: &Outcome) -> Option<Vec<String>> {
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
        Some(sentences)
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
                return Some(concurrency_in_words(earlier, later));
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
