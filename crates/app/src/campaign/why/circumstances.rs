//! Asks whether the failure depends on what happened to the clients: crashes, pauses and wrong clocks.

use super::{Finding, Inquiry};
use crate::run::Variation;
use crate::story::{Clocks, Story};

/// How many of the latest pauses, and of the latest clock offsets, are mentioned.
const CIRCUMSTANCES_MAX: usize = 4;

impl Inquiry<'_> {
    /// Tests whether the failure depends on crashed visits, and describes one, preferably one that wrote.
    pub(super) fn crashes(&self) -> Option<Finding> {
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

    pub(super) fn pauses(&self) -> Option<Finding> {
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

    pub(super) fn clocks(&self) -> (Clocks, Option<Finding>) {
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
}
