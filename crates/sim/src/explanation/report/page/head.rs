//! Collects the texts of a page: the verdict, and all that limits it.

use cartwheel_check::{DivergedKey, Judge, Ruling};
use serde::Serialize;

use crate::explanation::report::text::faults::missed_fault;
use crate::explanation::report::{Report, describe_copies};
use crate::explanation::words::{counted, plural, seconds};
use crate::internal::Scenario;

/// The texts above and beside the diagrams.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PageHead {
    pub title: String,
    /// The paragraph below the title.
    pub about: String,
    pub facts: String,
    /// The verdict is either `green` or `red`.
    pub verdict: String,
    /// The verdict in one sentence, without the full stop.
    pub summary: String,
    /// Each guarantee in the words of the README, its ruling, and the colour for that: `green`, `red` or none.
    pub guarantees: Vec<(String, String, String)>,
    /// These notes limit the verdict. They list exemptions, oracles without a case, and faults that never struck.
    pub notes: Vec<(String, Vec<String>)>,
    /// Problems and other findings, grouped under titles.
    pub findings: Vec<(String, Vec<String>)>,
    pub kept: Vec<String>,
    /// The flag is true if the expectation was met.
    pub expectations: Vec<(String, bool)>,
    pub counters: Vec<(String, u64)>,
}

impl PageHead {
    #[doc(hidden)]
    pub fn of_run(scenario: &Scenario, report: &Report) -> Self {
        let flaw = report.flaw.as_ref().map(|flaw| format!("flaw {flaw} · ")).unwrap_or_default();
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
            verdict: report.verdict.clone(),
            summary: report.summary(),
            guarantees: report.judgement.rulings().map(guarantee).collect(),
            notes: notes(report),
            findings: findings(report),
            kept: report.kept_promises(),
            expectations: report.expectations.iter().map(|found| (found.what.clone(), found.holds)).collect(),
            counters: report.counts().iter().map(|(counter, count)| (counter.name(), *count)).collect(),
        }
    }
}

fn guarantee((guarantee, ruling): (Judge, &Ruling)) -> (String, String, String) {
    let colour = match ruling {
        Ruling::Held { .. } => "green",
        Ruling::Broken { .. } => "red",
        Ruling::NotChecked { .. } => "",
    };
    (guarantee.words().into(), ruling.to_string(), colour.into())
}

fn notes(report: &Report) -> Vec<(String, Vec<String>)> {
    let exemptions = report
        .judgement
        .exemptions
        .iter()
        .map(|(it, uses)| format!("{}: {}", it.limit(), plural(*uses, "time", "times")));
    let notes = [
        ("Exemptions used", exemptions.collect()),
        ("Not checked", report.unchecked_oracles()),
        ("Faults that never struck", report.missed_faults.iter().map(|it| missed_fault(it)).collect()),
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
        .convictions()
        .map(|(it, ruling)| (it.problem().to_owned(), ruling.examples().to_vec()));
    let mut found: Vec<(String, Vec<String>)> = broken.collect();
    found.push((format!("Acknowledged writes lost: {}", report.lost_writes), report.lost.clone()));
    for (promise, broken) in report.violations_by_promise().filter(|(_, broken)| broken.count > 0) {
        found.push((
            format!("{promise}: {}", counted(broken.count as usize, "violation")),
            broken.examples.clone(),
        ));
    }
    let differs = |diverged: &DivergedKey| format!("{}: {}", diverged.key, describe_copies(diverged));
    found.push(("Replicas differ".into(), report.diverged.iter().map(differs).collect()));
    found.push(("Unfinished".into(), report.unfinished.clone()));
    found.retain(|(_, sentences)| !sentences.is_empty());
    found
}
