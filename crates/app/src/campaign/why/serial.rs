//! Compares the failed run with one in which the same visits run one after another, without faults.

use std::collections::BTreeMap;

use cartwheel_core::Answer;
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{AppVisit, Span};

use super::{Event, Finding, Inquiry, SUSPECTS_MAX, reads_like};
use crate::campaign::verdict::is_same_failure;
use crate::run::{Outcome, Variation};
use crate::story::{Story, answer_in_words};

/// A sequential run lasts the original duration times the number of clients, plus this margin.
const SERIAL_MARGIN_NS: u64 = 10_000_000_000;

impl Inquiry<'_> {
    /// Looks for a read whose result in a sequential run makes the failure disappear.
    pub(super) fn compare_with_serial_run(&self, has_other_explanation: bool) -> Finding {
        let order = "the visits run sequentially on one client, without faults";

        let mut finding = Finding::default();
        if self.failed.expanded.app_visit.is_empty() && !has_other_explanation {
            finding.conclusions.push(
                "It fails without any visit. Either it is wrong for an empty store, or state outlives a run, \
                 such as in a file or another database".into(),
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
                    finding.conclusions.push(format!("The run passes if {order}"));
                }
            }
            Some(serial) if is_same_failure(self.failed, serial, self.definition) => {
                finding.conclusions.push(format!("It also fails if {order}"));
            }
            _ => {}
        }

        if !has_other_explanation {
            finding
                .conclusions
                .push("Cartwheel cannot tell which read or write caused the failure".into());
        }
        finding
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
            visit.clear_faults();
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

    /// Tests whether the failure goes away if the read at `index` returns what it does in the run `serial`.
    pub(super) fn other_result(&self, index: usize, serial: &Outcome) -> Option<Finding> {
        let read = &self.accesses[index];
        let answer = read.answer()?;
        // If this is the visit's second read of the key, compare it with the second one in the serial run.
        let position = self.earlier_answers(index).len();
        let (_, other) = *reads_like(read, &serial.story.accesses).get(position)?;
        if !self.passes_with(index, other.siblings.clone()) {
            return None;
        }

        let remark = format!(
            "If the visits run sequentially without faults, that read returns {}. With this response, \
             the run passes",
            answer_in_words(other)
        );
        let mut finding = Finding::new(&read.key, self.origin_of(index, answer));
        finding.events.push(Event::from(read).remark(remark).blamed());
        Some(finding)
    }

    /// Tells of the writes that best explain why the read at `index` returned `answer`.
    fn origin_of(&self, index: usize, answer: &Answer) -> Vec<Event> {
        let siblings = self.concurrent_writes(answer, None);
        if !siblings.is_empty() {
            return siblings;
        }

        let key = &self.accesses[index].key;
        let writes = || self.writes_of(key).rev().filter(|write| write.index < index);
        for later in writes().take(SUSPECTS_MAX) {
            let earlier = writes().find(|other| other.index < later.index && other.is_concurrent_with(later));
            if let Some(earlier) = earlier {
                return self.concurrency(earlier, later).into();
            }
        }

        if let Some(failed) = writes().find(|write| write.has_failed() && write.has_taken_effect()) {
            return vec![Event::from(failed).remark("But the write took effect")];
        }
        Vec::from_iter(
            writes()
                .find(|write| write.is_among(answer))
                .map(|write| Event::from(write).blamed()),
        )
    }
}
