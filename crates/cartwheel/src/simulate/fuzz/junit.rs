//! JUnit reports of a campaign's findings, for CI systems.

use std::path::Path;

use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

use super::findings::{Failure, Findings, Retest};
use crate::common::files;

pub fn write(path: &Path, findings: &Findings<'_>) -> Result<(), String> {
    let mut suite = TestSuite::new("cartwheel fuzz");
    suite.add_property(("build", cartwheel_sim::BUILD));
    let status = findings.nothing_checked().map_or_else(TestCaseStatus::success, |reason| {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
        status.set_message(reason);
        status
    });
    let mut whole = TestCase::new(findings.seeds(), status);
    whole.set_time(findings.took);
    if let Some(note) = findings.stop_note() {
        whole.set_system_out(note);
    }
    suite.add_test_case(whole);
    suite.add_test_cases(findings.failures.iter().map(|failure| test_case(findings, failure)));
    let mut report = Report::new("cartwheel fuzz");
    report.add_test_suite(suite);
    let text = report.to_string().map_err(|error| error.to_string())?;
    // Jenkins rejects a report with this attribute on `testsuites`, although it is allowed on each
    // `testsuite`.
    files::write(path, &text.replacen(" skipped=\"0\"", "", 1))
}

fn test_case(findings: &Findings<'_>, failure: &Failure<'_>) -> TestCase {
    let mut description = findings.summary(failure);
    if let Some(shrunk) = &failure.shrunk {
        description += &format!("\n\n{}:\n\n{}", shrunk.file, shrunk.scenario);
    }
    let retest = findings.group_led_by(failure).and_then(|group| group.retest.as_ref());
    if let Some(Retest { file, scenario: Some(scenario), .. }) = retest {
        description += &format!("\n\n{file}:\n\n{scenario}");
    }
    if let Some(mutant) = &failure.mutant {
        description += &format!("\n\nscenario of the first replay command:\n\n{mutant}");
    }
    description += &format!("\n\nreport of seed {}:\n\n{}\n", failure.report.seed, failure.report);
    let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
    status.set_message(&failure.cause).set_description(description);
    let mut test_case = TestCase::new(format!("seed {}", failure.report.seed), status);
    test_case.set_classname(&failure.report.scenario);
    test_case
}
