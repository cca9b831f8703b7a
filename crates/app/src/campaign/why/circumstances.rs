//! Asks whether the failure depends on what happened to the clients: crashes, pauses and wrong clocks.

use super::what_if::swallowed;
use super::{Event, Finding, Inquiry, Kind};
use crate::run::Variation;
use crate::story::{Clocks, Crash, Story};

/// How many of the latest pauses, and of the latest clock offsets, are mentioned.
const CIRCUMSTANCES_MAX: usize = 4;

const ADVICE_ON_CRASHES: &str = "A crash can come between any two writes. So write in an order that is safe at each \
    step, or store the intent first. A check must allow for visits that did not finish";

impl Inquiry<'_> {
    /// Tests whether the failure depends on crashed visits, and describes one, preferably one that wrote.
    pub(super) fn crashes(&self) -> Option<Finding> {
        let crashes = &self.failed.story.crashes;
        let last_write = |crash: &Crash| self.latest_write_before(&crash.who, crash.at_ns);
        let crash = crashes
            .iter()
            .rfind(|crash| last_write(crash).is_some())
            .or(crashes.last())?;
        if !self.passes(Variation::NoCrashes) {
            return None;
        }

        let Crash { who, at_ns, next } = crash;
        let crashed = format!(
            "{who} crashed at {:.4} s, before its next request",
            *at_ns as f64 / 1e9
        );
        let mut event = match next {
            Some(next) => Event::from(next)
                .worded(format!("{crashed}, which {}", next.action_in_words()))
                .blamed(),
            None => Event::at(*at_ns, crashed),
        };

        let mut finding = Finding {
            kind: Kind::Effect,
            ..Finding::default()
        };
        if let Some(write) = last_write(crash) {
            finding = Finding::new(write.key(), [Event::from(write).blamed()]);
            finding.conclusions.push(ADVICE_ON_CRASHES.into());
            event = event.remark("That left its update half done");
        }
        if next.is_some() && self.failed.story.completed.contains(who) {
            event = event.remark(format!("To the code, that request timed out. {}", swallowed(who)));
        }
        if crashes.len() > 1 {
            event = event.remark(format!("{} visits crashed in total", crashes.len()));
        }
        finding
            .events
            .push(event.remark("Without crashes, the run passes"));
        Some(finding)
    }

    pub(super) fn pauses(&self) -> Option<Finding> {
        let latest = self.failed.story.pauses.rchunks(CIRCUMSTANCES_MAX).next()?;

        let mut scenario = self.failed.expanded.clone();
        for visit in &mut scenario.app_visit {
            visit.pause = None;
        }

        let event = |(at_ns, clause): &(u64, String)| {
            Event::at(*at_ns, clause.clone()).tail("as for a garbage collection")
        };
        let mut finding = Finding::of(latest.iter().map(event));
        finding.conclusions.push("Without pauses, the run passes".into());
        self.passes_in(&scenario, Variation::None).then_some(finding)
    }

    pub(super) fn clocks(&self) -> (Clocks, Option<Finding>) {
        let Some(latest) = self.failed.story.clocks.rchunks(CIRCUMSTANCES_MAX).next() else {
            return (Clocks::Irrelevant, None);
        };

        let mut scenario = self.failed.expanded.clone();
        scenario.clock.correct_clients();
        match (self.repeat)(&scenario, Story::default(), Variation::None) {
            Some(outcome) if self.has_passed(&outcome) => {
                let latest = latest.join(", and ");
                let event = Event::at(0, format!("Clients have wrong clocks: {latest}"));
                (
                    Clocks::Matter,
                    Some(Finding::of([event.remark("With correct clocks, the run passes")])),
                )
            }
            Some(_) => (Clocks::Irrelevant, None),
            None => (Clocks::Unknown, None),
        }
    }
}
