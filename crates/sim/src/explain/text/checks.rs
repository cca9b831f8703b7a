//! Rows for what the checkers and oracles found, and for what they did not check.

use std::collections::BTreeMap;

use cartwheel_check::{CheckResult, Exemption, Guarantee, Judgement};

use super::{row, verdict};
use crate::report::{NO_LOST_ACK, Quantity, Report, describe_copies};
use crate::util::words::{join, plural};

/// The number of examples that the details show for each check.
const EXAMPLES_MAX: usize = 3;
const UNFINISHED_MAX: usize = 8;

/// Returns the name and verdict of each checker and oracle.
pub(super) fn results(report: &Report) -> impl Iterator<Item = (String, &CheckResult)> {
    let judges = report
        .judgement
        .results()
        .map(|(judge, result)| (judge.to_string(), result));
    judges.chain(report.oracles.iter().map(|(name, result)| (name.clone(), result)))
}

/// Describes how many cases violated a check, such as `2 of 40 cases`.
pub(super) fn share(result: &CheckResult) -> String {
    format!(
        "{} of {}",
        result.violations(),
        plural(result.cases(), "case", "cases")
    )
}

/// Returns a row with the violation counts of the failed checks that the verdict row does not mention, if
/// there are any.
pub fn broken(report: &Report) -> Vec<String> {
    let leading = verdict::leading_check(report);
    let is_excused = |name: &str| name == NO_LOST_ACK && leading.is_some() && has_only_allowed_drops(report);
    let others = results(report).filter(|(name, result)| {
        result.violations() > 0 && leading.as_ref() != Some(name) && !is_excused(name)
    });
    let others = join(
        others.map(|(name, result)| format!("{name} ({})", share(result))),
        ", ",
    );
    if others.is_empty() {
        return Vec::new();
    }

    let label = if leading.is_some() {
        "also broken"
    } else {
        "broken"
    };
    vec![row(label, others)]
}

/// Returns whether the missing writes were all dropped by single-value buckets, as the scenario allows.
fn has_only_allowed_drops(report: &Report) -> bool {
    let mut losses = report.judgement.violations_of(NO_LOST_ACK);
    let is_kept = report
        .guarantee(Guarantee::Kept)
        .is_none_or(|kept| kept.violations() == 0);
    is_kept
        && !report.misses(Quantity::LostWrites)
        && losses.all(|loss| loss.exemption == Some(Exemption::OneValueBucket))
}

/// Returns a row with one violation, to show when a run has no cause.
pub fn example(report: &Report) -> Option<String> {
    results(report)
        .find_map(|(_, result)| result.examples().first())
        .map(|example| row("example", example))
}

/// Returns a row for each limit of the guarantees that has excused a case.
pub fn exemptions(judgement: &Judgement) -> Vec<String> {
    let mut rows = Vec::new();
    for (exemption, cases) in &judgement.exemptions {
        let label = if rows.is_empty() { "excused" } else { "" };
        let cases = plural(*cases, "case", "cases");
        rows.push(row(label, format!("{} ({cases})", exemption.limit())));
    }
    rows
}

/// Returns a row for each reason why guarantees were not checked.
fn unchecked_guarantees(judgement: &Judgement) -> Vec<String> {
    let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (guarantee, result) in &judgement.guarantees {
        if let CheckResult::NotChecked { why } = result {
            by_reason
                .entry(why)
                .or_default()
                .push(format!("\"{}\"", guarantee.words()));
        }
    }

    let mut rows = Vec::new();
    for (why, guarantees) in by_reason {
        let label = if rows.is_empty() { "not checked" } else { "" };
        rows.push(row(label, format!("{}: {why}", guarantees.join(", "))));
    }
    rows
}

/// Returns a row for each checker and each exemption. `lost_writes` is the number of writes lost in the same
/// runs.
pub fn judges(judgement: &Judgement, lost_writes: u64) -> Vec<String> {
    let mut judgement = judgement.clone();
    let mut rows = Vec::new();

    // `Kept` does not cover all writes, so it can hold even though some were lost.
    if let Some(&CheckResult::Held { cases }) = judgement.guarantees.get(&Guarantee::Kept)
        && lost_writes > 0
    {
        judgement.guarantees.remove(&Guarantee::Kept);
        let cases = plural(cases, "case", "cases");
        rows.push(row(
            "Kept",
            format!("This guarantee does not cover what was lost ({cases})"),
        ));
    }

    rows.extend(judgement.to_string().lines().map(String::from));
    rows
}

pub(super) fn brief(report: &Report) -> Vec<String> {
    let mut rows = unchecked_guarantees(&report.judgement);

    // The metrics alone do not show whether the failed requests were excused.
    let services = report
        .judgement
        .service
        .iter()
        .filter(|(_, result)| result.violations() > 0);
    rows.extend(services.map(|(service, result)| row(&service.to_string(), result)));
    rows.extend(exemptions(&report.judgement));
    rows
}

pub(super) fn details(report: &Report) -> Vec<String> {
    let mut rows = judges(&report.judgement, report.lost_writes);
    if let Some(result) = report.oracles.get(Report::LINEARIZABLE) {
        let words = "The requests of each key take effect one at a time";
        rows.push(row(Report::LINEARIZABLE, format!("{words}: {result}")));
        rows.extend(example_rows("", result.examples()));
    }

    let held = report.held_invariants();
    if !held.is_empty() {
        let with_cases = held
            .iter()
            .map(|name| format!("{name} ({})", report.oracles[name].cases()));
        rows.push(row("oracles held", join(with_cases, ", ")));
    }
    for line in report.unchecked_oracles() {
        rows.push(row("not checked", line));
    }

    let met = report
        .expectations
        .iter()
        .filter(|expectation| expectation.holds() && !expectation.restates_a_check());
    rows.extend(met.map(|expectation| row("expectation", format!("holds  {expectation}"))));
    rows.extend(examples(report));
    rows
}

fn examples(report: &Report) -> Vec<String> {
    let mut rows = Vec::new();
    for (judge, result) in report.judgement.failures() {
        rows.extend(example_rows(&judge.to_string(), result.examples()));
    }

    for why in report.lost.iter().take(EXAMPLES_MAX) {
        rows.push(row("lost", format!("{why}.")));
    }
    if let more @ 1.. = report.lost_writes.saturating_sub(EXAMPLES_MAX as u64) {
        rows.push(row(
            "",
            format!(
                "... and {more} more (--json lists up to {})",
                Report::EXAMPLES_MAX
            ),
        ));
    }

    for diverged in report.wrongly_diverged().iter().take(EXAMPLES_MAX) {
        rows.push(row(
            "diverged",
            format!("{}: {}", diverged.key, describe_copies(diverged)),
        ));
    }
    for work in report.unfinished.iter().take(UNFINISHED_MAX) {
        rows.push(row("unfinished", work));
    }

    for (invariant, result) in report.invariant_results() {
        rows.extend(example_rows(&invariant.to_string(), result.examples()));
    }
    rows
}

fn example_rows(label: &str, examples: &[String]) -> impl Iterator<Item = String> {
    examples
        .iter()
        .take(EXAMPLES_MAX)
        .map(move |example| row(label, example))
}

impl Report {
    /// Returns a line for each reason why oracles were not checked.
    pub(crate) fn unchecked_oracles(&self) -> Vec<String> {
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, result) in &self.oracles {
            if let CheckResult::NotChecked { why } = result {
                by_reason.entry(why).or_default().push(name);
            }
        }
        by_reason
            .iter()
            .map(|(why, names)| format!("{}: {why}", names.join(", ")))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::file::ScenarioFile;

    #[test]
    fn the_drops_that_a_single_value_bucket_is_allowed_are_not_listed_as_broken() {
        let text = "name = 'drops'\nabout = ''\nduration = '2s'\nsettle = '20s'
            cluster = { nodes = 3, last_write_wins = true }
            workload.cart = { clients = 4, carts = 1, retries = 0, think = { fixed = { value = '20ms' } } }
            fault = [{ partition = { at = '200ms', lasts = '2s', side = [1] } }]
            expect = { lost_writes_max = 1000, availability_min = 1.0 }";
        let report = text.parse::<ScenarioFile>().unwrap().run(1);

        assert!(report.lost_writes > 0 && !report.expectations_hold, "{report}");
        assert!(!broken(&report).concat().contains(NO_LOST_ACK), "{report}");
    }
}
