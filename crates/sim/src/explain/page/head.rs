//! The texts of a report page: the verdict and its caveats.

use cartwheel_check::{CheckResult, Checker};
use serde::Serialize;

use crate::explain::text::faults::missed_fault;
use crate::explain::text::verdict;
use crate::report::DivergedKey;
use crate::report::{Report, Verdict, describe_copies};
use crate::scenario::file::ScenarioFile;
use crate::util::words::{counted, plural, seconds};

/// The texts shown above and beside the diagrams.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PageHead {
    /// The page heading.
    pub title: String,
    /// A paragraph that describes the run.
    pub about: String,
    /// One line that identifies the run, such as its seed, trace digest and build.
    pub facts: String,
    /// `green` or `red`, or `not checked` for recordings that could not be re-executed.
    pub verdict: String,
    /// The verdict in one sentence, without the full stop.
    pub summary: String,
    /// For each guarantee: its wording in the README, its verdict, and the colour of the verdict (`green`,
    /// `red` or empty).
    pub guarantees: Vec<(String, String, String)>,
    /// Caveats to the verdict, grouped under titles: exemptions, oracles that had nothing to check, and
    /// faults that were never injected.
    pub notes: Vec<(String, Vec<String>)>,
    /// Problems and other findings, grouped under titles.
    pub findings: Vec<(String, Vec<String>)>,
    /// The names of the oracles whose invariants held.
    pub kept: Vec<String>,
    /// Each expectation, and whether it was met.
    pub expectations: Vec<(String, bool)>,
    /// The name and value of each counter.
    pub counters: Vec<(String, u64)>,
}

impl PageHead {
    pub fn of_run(scenario: &ScenarioFile, report: &Report) -> Self {
        let flaw = report
            .flaw
            .as_ref()
            .map(|flaw| format!("flaw {flaw} · "))
            .unwrap_or_default();
        let seed = report.seed;
        let digest = &report.trace_digest;
        let end = seconds(report.simulated_ns);

        Self {
            title: report.scenario.clone(),
            about: scenario.about.trim().to_owned(),
            facts: format!(
                "seed {seed} · {flaw}{end} simulated · trace digest {digest} · build {}",
                report.build
            ),
            verdict: report.verdict.to_string(),
            summary: report.summary(),
            guarantees: report.judgement.results().map(guarantee).collect(),
            notes: notes(report),
            findings: findings(report),
            kept: report.held_invariants(),
            expectations: report
                .expectations
                .iter()
                .map(|found| (found.to_string(), found.holds()))
                .collect(),
            counters: report
                .counters
                .clone()
                .iter()
                .map(|(counter, count)| (counter.name(), *count))
                .collect(),
        }
    }
}

/// The result of a run at a glance.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Badge {
    /// Whether the run is green and meets its expectations.
    pub passes: bool,
    /// The verdict as `cartwheel sim run` prints it, such as `green, but NOT as expected`.
    pub label: String,
    /// What went wrong, or else what was checked.
    pub headline: String,
}

impl Badge {
    pub fn of_run(report: &Report) -> Self {
        let is_green = report.verdict == Verdict::Green;
        let missed = report.unmet_expectations().next().filter(|_| is_green);

        Self {
            passes: is_green && missed.is_none(),
            label: verdict::label(report),
            headline: match missed {
                Some(missed) => format!("{missed} expected"),
                None => verdict::headline(report),
            },
        }
    }

    pub(super) fn of_head(head: &PageHead) -> Self {
        Self {
            passes: head.verdict == "green",
            label: head.verdict.clone(),
            headline: head.summary.clone(),
        }
    }
}

/// Returns a row of [`PageHead::guarantees`].
fn guarantee((guarantee, result): (Checker, &CheckResult)) -> (String, String, String) {
    let colour = match result {
        CheckResult::Held { .. } => "green",
        CheckResult::Broken { .. } => "red",
        CheckResult::NotChecked { .. } => "",
    };
    (guarantee.words().into(), result.to_string(), colour.into())
}

fn notes(report: &Report) -> Vec<(String, Vec<String>)> {
    let exemptions = report
        .judgement
        .exemptions
        .iter()
        .map(|(exemption, uses)| format!("{}: {}", exemption.limit(), plural(*uses, "time", "times")));
    let notes = [
        ("Exemptions used", exemptions.collect()),
        ("Not checked", report.unchecked_oracles()),
        (
            "Faults never injected",
            report.missed_faults.iter().map(missed_fault).collect(),
        ),
    ];
    notes
        .into_iter()
        .filter(|(_, lines)| !lines.is_empty())
        .map(|(title, lines)| (title.into(), lines))
        .collect()
}

fn findings(report: &Report) -> Vec<(String, Vec<String>)> {
    let broken = report
        .judgement
        .failures()
        .map(|(judge, result)| (judge.problem().to_owned(), result.examples().to_vec()));
    let mut found: Vec<(String, Vec<String>)> = broken.collect();
    found.push((
        format!("Acknowledged writes lost: {}", report.lost_writes),
        report.lost.clone(),
    ));

    for (invariant, result) in report.invariant_results() {
        let violations = counted(result.violations() as usize, "violation");
        found.push((format!("{invariant}: {violations}"), result.examples().to_vec()));
    }

    let differs = |diverged: &DivergedKey| format!("{}: {}", diverged.key, describe_copies(diverged));
    found.push((
        "Replicas differ".into(),
        report.diverged.iter().map(differs).collect(),
    ));
    found.push(("Unfinished".into(), report.unfinished.clone()));

    found.retain(|(_, sentences)| !sentences.is_empty());
    found
}
