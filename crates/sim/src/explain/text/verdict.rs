//! The one-sentence verdict of a run.

use cartwheel_check::{CheckResult, Exemption, Guarantee};

use super::{checks, row};
use crate::explain::cause;
use crate::report::experiment::describe_unread;
use crate::report::failure::Failure;
use crate::report::symptom::Symptom;
use crate::report::{CONVERGE, Measurements, NO_LOST_ACK, Report, Verdict, percent};
use crate::scenario::counter::Counter;
use crate::scenario::invariant::Invariant;
use crate::util::words::{join, plural};

/// From this many failed writes in a row at the end of a run, the cluster counts as failing.
const FINAL_FAILED_WRITES_MIN: u64 = 10;

/// Returns the verdict row, and a row for each unmet expectation that no failed check accounts for.
pub fn verdict(report: &Report) -> Vec<String> {
    let mut rows = vec![row("verdict", format!("{}: {}", label(report), headline(report)))];
    let missed = report.unexplained_misses();
    rows.extend(missed.map(|expected| row("expectation", format!("FAILS  {expected}"))));
    rows
}

/// Returns the verdict's colour, with a remark if the expectations say otherwise.
pub fn label(report: &Report) -> String {
    let remark = match (report.verdict == Verdict::Green, report.expectations_hold) {
        (true, false) => ", but NOT as expected",
        (false, true) => ", as the scenario expects",
        _ => "",
    };
    let limit = match &report.measurements.oracles_off[..] {
        [] => String::new(),
        names => format!(" (oracles off: {})", names.join(", ")),
    };
    format!("{}{remark}{limit}", report.verdict)
}

/// Returns the name of the failed check that the verdict describes.
pub(super) fn leading_check(report: &Report) -> Option<String> {
    cause::failure(report).map(|failure| failure.check(report))
}

/// Returns the most serious finding, or else the summary.
pub fn headline(report: &Report) -> String {
    if report.measurements.fails_for_unread_settings {
        return describe_unread("the run never read", &report.measurements.unread_settings);
    }
    if let Some(needed_us) = report.measurements.settle_needed_us {
        let seconds = needed_us.div_ceil(1_000_000);
        return format!(
            "only because `settle` is too short; the run is green after {seconds} s, so raise or remove it"
        );
    }

    let Some(Failure::Symptom(symptom)) = cause::failure(report) else {
        if report.measurements.is_idle {
            return "the run had no request; raise `duration` or the load, or set `expect.all_may_fail = true` if it needs none"
                .into();
        }
        return report.summary();
    };
    if symptom == Symptom::LostWrite {
        return report.describe_losses();
    }

    let problem = match &report.measurements.lack_of_progress {
        Some(sentence) if symptom == Symptom::Guarantee(Guarantee::Writable) => sentence.clone(),
        _ => symptom.problem_in(report),
    };
    let (initial, rest) = problem.split_at(problem.ceil_char_boundary(1));
    let check = Failure::Symptom(symptom).check(report);
    let result = checks::results(report).find(|(name, _)| *name == check);
    let share = result
        .map(|(_, result)| format!(", {}", checks::share(result)))
        .unwrap_or_default();
    format!("{}{rest} ({check}{share})", initial.to_lowercase())
}

impl Report {
    /// Returns all findings of the run in one sentence, without the full stop.
    pub fn summary(&self) -> String {
        let mut parts = Vec::from_iter(self.describe_writes().into_iter().chain(self.describe_replicas()));
        if let Some(keys @ 1..) = self.oracles.get(Self::LINEARIZABLE).map(CheckResult::violations) {
            let keys = plural(keys, "key", "keys");
            parts.push(format!("the history is not linearizable for {keys}"));
        }

        let guarantees = join(self.judgement.failures().map(|(judge, _)| judge), " ");
        if !guarantees.is_empty() {
            parts.push(format!("broken guarantees: {guarantees}"));
        }

        if let count @ 1.. = self.unfinished.len() as u64 {
            parts.push(plural(count, "thing was", "things were") + " unfinished");
        }
        if self.hints_left > 0 {
            parts.push(plural(self.hints_left, "hint was", "hints were") + " never delivered");
        }

        let invariants = self
            .invariant_results()
            .filter(|(_, result)| result.violations() > 0)
            .map(|(invariant, _)| invariant);
        let invariants = join(invariants, " ");
        if !invariants.is_empty() {
            parts.push(format!("broken oracles: {invariants}"));
        }

        if parts.is_empty() {
            parts.push("no check found a violation".into());
        }
        parts.extend(self.final_failures().map(|failures| format!("but {failures}")));
        parts.join(", ")
    }

    /// Describes how clients were still failing at the end of the run, if they were.
    pub fn final_failures(&self) -> Option<String> {
        if let Some(availability @ ..Measurements::FINAL_AVAILABILITY_MIN) =
            self.measurements.final_availability
        {
            let failed = percent(1.0 - availability);
            return Some(format!(
                "{failed} of the requests FAILED in the last tenth of the run"
            ));
        }
        // Successful reads can hide these in the availability.
        let writes = self.measurements.final_failed_writes;
        (writes >= FINAL_FAILED_WRITES_MIN).then(|| format!("the last {writes} writes FAILED"))
    }

    /// Describes what happened to acknowledged writes. Returns `None` if another part of the summary reports
    /// missing writes, or if no check looked for them.
    fn describe_writes(&self) -> Option<String> {
        if self.lost_writes > 0 {
            return Some(self.describe_losses());
        }

        let results = [self.guarantee(Guarantee::Kept), self.oracle(Invariant::Merged)];
        let results = || results.into_iter().flatten();
        if results().any(|result| result.violations() > 0) {
            return None;
        }

        let loaded = self.measurements.loaded_keys;
        let changes = self.measurements.acked_changes;
        let (writes, is_checked) = match (self.acked_writes.saturating_sub(changes), changes) {
            (writes, 0)
                if writes == loaded
                    && self.operations() > 0
                    && self.gets.succeeded + self.puts.succeeded == 0 =>
            {
                return Some("no write was acknowledged, and EVERY request failed".into());
            }
            (0, 0) => return Some("no write was acknowledged".into()),
            (0, changes) => (
                plural(changes, "acknowledged change", "acknowledged changes") + " to data types",
                results().any(|result| result.cases() > 0),
            ),
            (writes, 0) if writes == self.count(Counter::Deletes) => (
                plural(writes, "acknowledged delete", "acknowledged deletes"),
                self.has_checked(NO_LOST_ACK),
            ),
            _ if loaded > 0 => {
                let writes = plural(
                    self.acked_writes.saturating_sub(loaded),
                    "acknowledged write",
                    "acknowledged writes",
                );
                let keys = plural(loaded, "preloaded key", "preloaded keys");
                (format!("{writes} and {keys}"), self.has_checked(NO_LOST_ACK))
            }
            _ => (
                plural(self.acked_writes, "acknowledged write", "acknowledged writes"),
                self.has_checked(NO_LOST_ACK),
            ),
        };

        is_checked.then(|| format!("{writes}, {}", self.describe_allowed_losses()))
    }

    /// Says which writes have vanished within a documented limit, in a run without lost writes.
    fn describe_allowed_losses(&self) -> String {
        let measured = &self.measurements;
        let mut parts = Vec::new();
        if measured.displaced_writes > 0 {
            parts.push(format!(
                "{} displaced by a concurrent write",
                measured.displaced_writes
            ));
        }
        if measured.undone_writes > 0 {
            parts.push(format!("{} undone by a restore", measured.undone_writes));
        }
        if self
            .judgement
            .exemptions
            .contains_key(&Exemption::LastCopyDestroyed)
        {
            parts.push("some destroyed with their last copy".into());
        }

        parts.push(
            if parts.is_empty() {
                "none lost"
            } else {
                "no other lost"
            }
            .into(),
        );
        parts.join(", ")
    }

    fn describe_losses(&self) -> String {
        if self.acked_writes == 1 {
            return "the only acknowledged write was lost".into();
        }
        let verb = if self.lost_writes == 1 { "was" } else { "were" };
        format!(
            "{} of {} acknowledged writes {verb} lost",
            self.lost_writes, self.acked_writes
        )
    }

    /// Describes whether the replicas agree. Returns `None` if no key is known to differ but the cluster is
    /// not known to have converged either.
    fn describe_replicas(&self) -> Option<String> {
        if self.diverged_keys == 0 {
            let has_converged = matches!(self.oracles.get(CONVERGE), Some(CheckResult::Held { .. }));
            let is_merged = !self.breaks(Invariant::Merged);
            return (has_converged && is_merged).then(|| "all replicas agree".into());
        }

        let excuse = if self.wrongly_diverged().is_empty() {
            " that nothing repairs"
        } else {
            ""
        };
        Some(format!(
            "{} between replicas{excuse}",
            plural(self.diverged_keys, "key differs", "keys differ")
        ))
    }
}
