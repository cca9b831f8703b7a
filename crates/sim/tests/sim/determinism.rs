//! The same seed must give the same digest, on every machine and with any number of threads.

use cartwheel_sim::fuzz::{FailurePolicy, fuzz};
use cartwheel_sim::{ScenarioFile, swarm};

/// The expected digests of swarm seeds. Any change to the core's behaviour changes them, intended or not; run
/// `just digests` to accept an intended one. Different digests on another platform or build profile are a
/// bug.
const FROZEN: &str = include_str!("../../../../ci/sim/digests.txt");

fn digest(seed: u64) -> String {
    swarm::scenario(seed).run(seed).trace_digest
}

#[test]
fn equal_seeds_give_equal_reports_and_different_seeds_different_ones() {
    let first = swarm::scenario(7).run(7);
    assert_eq!(first, swarm::scenario(7).run(7));
    assert_ne!(first.trace_digest, swarm::scenario(7).run(8).trace_digest);
}

#[test]
#[ignore = "second tier: slow"]
fn the_number_of_threads_does_not_matter() {
    let digests = |threads| {
        let seen = std::sync::Mutex::new(Vec::new());
        let note = |report: &cartwheel_sim::Report| {
            seen.lock()
                .unwrap()
                .push((report.seed, report.trace_digest.clone()));
            true
        };
        fuzz(
            0..20,
            threads,
            FailurePolicy::KeepGoing,
            |seed| Some(swarm::scenario(seed).run(seed)),
            note,
        );
        let mut seen = seen.into_inner().unwrap();
        seen.sort();
        seen
    };
    assert_eq!(digests(1), digests(2));
}

#[test]
#[ignore = "second tier: slow"]
fn the_explicit_scenario_of_a_run_repeats_the_run() {
    for seed in 0..10 {
        let (report, explicit) = swarm::scenario(seed).run_and_spell_out(seed);
        assert!(!explicit.visit.is_empty() && explicit.nemesis.is_none());
        let again = ScenarioFile::parse("scenario", &explicit.to_file())
            .unwrap()
            .run(seed);
        assert_eq!(again.trace_digest, report.trace_digest, "swarm seed {seed}");
    }
}

/// The scenarios cover all kinds of workloads, all ways to choose keys, and crashing clients.
#[test]
#[ignore = "second tier: slow"]
fn explicit_scenarios_repeat_runs_of_all_workloads() {
    let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../sim-scenarios/workloads");
    for entry in std::fs::read_dir(directory).unwrap() {
        let file = entry.unwrap().path();
        let scenario = ScenarioFile::load(&file).unwrap_or_else(|error| panic!("{error}"));
        let (report, explicit) = scenario.run_and_spell_out(5);
        let again = ScenarioFile::parse("explicit", &explicit.to_file())
            .unwrap()
            .run(5);
        assert_eq!(again.trace_digest, report.trace_digest, "{}", file.display());
    }
}

#[test]
fn digests_are_as_expected_in_every_build() {
    for line in FROZEN.lines().take(4) {
        let (seed, frozen) = line.split_once(' ').expect("a seed and its digest");
        assert_eq!(
            digest(seed.parse().expect("a number")),
            frozen,
            "swarm seed {seed}"
        );
    }
}
