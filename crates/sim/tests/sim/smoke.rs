//! Tests the whole protocol in a few seconds, with a few short swarm seeds and the scripted scenarios. No
//! oracle may find a violation, and the important mechanisms must be exercised.
//!
//! `just mutants` runs these tests against each mutant of the core that the core's own tests did not detect.
//! They compare no digests, because a change that violates no invariant is not a failure.

use std::path::{Path, PathBuf};

use cartwheel_core::flaw::Flaw;
use cartwheel_sim::scenario::{Counter, Span};
use cartwheel_sim::{Report, ScenarioFile, swarm};

fn scenarios(directory: &str) -> Vec<(PathBuf, ScenarioFile)> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../sim-scenarios/tests")
        .join(directory);
    let entries = std::fs::read_dir(directory).expect("the directory is there");
    let mut files: Vec<PathBuf> = entries
        .map(|entry| entry.expect("an entry can be read").path())
        .collect();
    files.sort();
    let load = |file: PathBuf| {
        let scenario = ScenarioFile::load(&file).unwrap_or_else(|error| panic!("{error}"));
        (file, scenario)
    };
    files.into_iter().map(load).collect()
}

#[test]
#[ignore = "for `just mutants`: the gates run these files with ci/sim/each-scenario.sh"]
fn scripted_scenarios_meet_their_expectations() {
    for (file, scenario) in ["faults", "membership", "regressions"]
        .into_iter()
        .flat_map(scenarios)
    {
        let report = scenario.run(scenario.seed.unwrap_or(1));
        assert!(report.expectations_hold, "{}:\n{report}", file.display());
    }
}

#[test]
#[ignore = "second tier: slow"]
fn scenarios_of_planted_bugs_are_red_only_with_the_bug() {
    let mut shown = Vec::new();
    for (file, scenario) in scenarios("museum") {
        let piece = scenario
            .show_planted_bug()
            .expect("the planted bug is in the museum");
        assert!(piece.is_as_expected(), "{}: {piece:?}", file.display());
        assert_eq!(
            file.file_stem().and_then(|name| name.to_str()),
            Some(piece.flaw.as_str())
        );
        shown.push(piece.flaw);
    }
    let mut all: Vec<String> = Flaw::SHOWN.iter().map(|bug| bug.to_string()).collect();
    all.sort();
    assert_eq!(shown, all, "each planted bug has a scenario");
}

/// The counters that the seeds below must reach between them. A passing run without any hints, for example,
/// proves nothing about hints.
const COUNTERS_REQUIRED: [Counter; 13] = [
    Counter::HintsStored,
    Counter::HintsRefused,
    Counter::HintsDelivered,
    Counter::HintsRedirected,
    Counter::SloppyWrites,
    Counter::ReadRepairs,
    Counter::AntiEntropyRepairs,
    Counter::SiblingReads,
    Counter::RequestsRepeated,
    Counter::RecordsHandedOver,
    Counter::PartitionsReceived,
    Counter::TombstonesReaped,
    Counter::DigestReplies,
];

#[test]
#[ignore = "second tier: slow"]
fn a_few_seeds_of_the_swarm_are_green_and_use_all_mechanisms() {
    let short = |seed| {
        let scenario = swarm::scenario(seed);
        // A scenario is invalid if a fault starts after its `duration`.
        let half = Span::from_ns(scenario.duration.ns() / 2);
        let duration = scenario.fault.iter().map(|fault| fault.at).fold(half, Span::max);
        ScenarioFile { duration, ..scenario }
    };
    let reports: Vec<Report> = (12..42).map(|seed| short(seed).run(seed)).collect();
    for report in &reports {
        assert!(report.expectations_hold, "swarm seed {}:\n{report}", report.seed);
    }
    for counter in COUNTERS_REQUIRED {
        let times: u64 = reports.iter().map(|report| report.count(counter)).sum();
        assert!(times > 0, "no seed reaches {}", counter.name());
    }
}
