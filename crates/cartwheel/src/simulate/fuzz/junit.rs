//! JUnit reports of a campaign's findings, for CI systems.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

use super::findings::{Failure, Findings, Retest};
use crate::common::files;

/// Writes one test case for the whole campaign, and one for each failing seed.
pub fn write(path: &Path, findings: &Findings<'_>) -> Result<()> {
    let mut whole = TestCase::new(findings.seeds(), TestCaseStatus::success());
    whole.set_time(findings.took);
    if let Some(reason) = findings.nothing_checked() {
        whole.status = TestCaseStatus::non_success(NonSuccessKind::Failure);
        whole.status.set_message(reason);
    }
    let notes = Vec::from_iter(findings.stop_note().into_iter().chain(findings.limit_lines()));
    if !notes.is_empty() {
        whole.set_system_out(notes.join("\n"));
    }

    let mut cases = vec![whole];
    for failure in &findings.failures {
        cases.push(test_case(findings, failure));
    }

    let mut suite = suite();
    suite.add_property(("subject", findings.subject.as_str()));
    if let names @ [_, ..] = findings.scenario.oracles_off() {
        suite.add_property(("oracles_off", names.join(" ").as_str()));
    }
    write_cases(path, suite, cases)
}

/// Writes the result of testing a user's program, as one test case.
pub fn write_for_program(
    path: &Path,
    name: &str,
    result: &Result<cartwheel_app::Summary, Box<cartwheel_app::Failure>>,
    took: Duration,
) -> Result<()> {
    let mut case = TestCase::new(name, TestCaseStatus::success());
    case.set_time(took);
    match result {
        Ok(summary) => _ = case.set_system_out(summary.to_string()),
        Err(failure) => {
            case.status = TestCaseStatus::non_success(NonSuccessKind::Failure);
            case.status
                .set_message(failure.story.lines().next().unwrap_or_default())
                .set_description(&failure.story);
        }
    }
    write_cases(path, suite(), [case])
}

fn suite() -> TestSuite {
    let mut suite = TestSuite::new("cartwheel fuzz");
    suite.add_property(("build", cartwheel_sim::BUILD));
    suite
}

fn write_cases(path: &Path, mut suite: TestSuite, cases: impl IntoIterator<Item = TestCase>) -> Result<()> {
    suite.add_test_cases(cases);
    let mut report = Report::new("cartwheel fuzz");
    report.add_test_suite(suite);
    let text = report.to_string()?;

    // Jenkins rejects a report with this attribute on `testsuites`, although it is allowed on each
    // `testsuite`.
    files::write(path, &text.replacen(" skipped=\"0\"", "", 1))
}

fn test_case(findings: &Findings<'_>, failure: &Failure<'_>) -> TestCase {
    let mut description = findings.summary(failure);
    if let Some(shrunk) = &failure.shrunk {
        description += &format!("\n\n{}:\n\n{}", shrunk.file, shrunk.scenario);
    }
    let retest = findings
        .group_led_by(failure)
        .and_then(|group| group.retest.as_ref());
    if let Some(Retest {
        file,
        scenario: Some(scenario),
        ..
    }) = retest
    {
        description += &format!("\n\n{file}:\n\n{scenario}");
    }
    description += &format!(
        "\n\nreport of seed {}:\n\n{}\n",
        failure.report.seed, failure.report
    );

    let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
    status.set_message(&failure.cause).set_description(description);
    let mut test_case = TestCase::new(format!("seed {}", failure.report.seed), status);
    test_case.set_classname(&failure.report.scenario);
    test_case
}
