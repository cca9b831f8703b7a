use std::path::{Path, PathBuf};

use cartwheel_core::flaw::Flaw;
use cartwheel_sim::fuzz::{FailurePolicy, fuzz};
use cartwheel_sim::scenario::Invariant;
use cartwheel_sim::shrink::Symptom;
use cartwheel_sim::{Report, ScenarioFile, swarm};

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../sim-scenarios")
}

pub fn load(name: &str) -> ScenarioFile {
    ScenarioFile::load(&directory().join(name)).unwrap_or_else(|error| panic!("{error}"))
}

fn load_file(file: &Path) -> ScenarioFile {
    ScenarioFile::load(file).unwrap_or_else(|error| panic!("{error}"))
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).expect("the directory is there");
    let mut found: Vec<PathBuf> = entries
        .map(|entry| entry.expect("an entry can be read").path())
        .flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] })
        .filter(|path| path.extension().is_some_and(|extension| extension == "toml"))
        .collect();
    found.sort();
    found
}

/// `ci/sim/each-scenario.sh` runs them.
#[test]
fn every_file_is_valid() {
    let files = files(&directory());
    assert!(files.len() > 40, "{files:?}");
    for file in files {
        load_file(&file);
    }
}

#[test]
#[ignore = "second tier: slow"]
fn data_types_have_the_result_of_all_operations() {
    for name in ["counter", "set", "map", "random"] {
        let scenario = load(&format!("datatypes/{name}.toml"));
        let found = fuzz(
            0..4,
            2,
            FailurePolicy::Stop,
            |seed| Some(scenario.run(seed)),
            |_| true,
        );
        assert!(found.failures.is_empty(), "{}", found.failures[0]);
    }
}

/// With the planted bug, a second coordinator counts an increment again when a client retries it there.
#[test]
#[ignore = "second tier: slow"]
fn an_increment_that_is_counted_twice_is_found() {
    let flaw = Some(Flaw::RetryNewCoordinator);
    let scenario = ScenarioFile {
        flaw,
        ..load("datatypes/counter.toml")
    };
    let found = fuzz(
        0..100,
        2,
        FailurePolicy::Stop,
        |seed| Some(scenario.run(seed)),
        |_| true,
    );
    let text = found
        .failures
        .first()
        .map(ToString::to_string)
        .unwrap_or_default();
    assert!(text.contains("Merged"), "{text}");
}

#[test]
#[ignore = "second tier: slow"]
fn last_write_wins_loses_acknowledged_writes_and_the_report_explains_it() {
    let report = load("shopping-cart-lww.toml").run(42);
    assert!(report.lost_writes > 0);
    assert!(
        report.lost[0].contains("last-write-wins keeps the later clock"),
        "{}",
        report.lost[0]
    );
}

#[test]
#[ignore = "second tier: slow"]
fn last_write_wins_in_one_bucket_loses_no_writes_in_others() {
    for seed in [1, 2, 42] {
        let report = load("studies/one-bucket-lets-clocks-decide.toml").run(seed);
        assert!(!report.lost.is_empty());
        assert!(
            report.lost.iter().all(|lost| lost.contains("carts-1/")),
            "{:#?}",
            report.lost
        );
    }
}

#[test]
#[ignore = "second tier: slow"]
fn the_scenario_and_the_swarm_find_a_coordinator_that_reuses_dots() {
    let flaw = Some(Flaw::AmnesiaReusesActor);
    let scenario = ScenarioFile {
        flaw,
        ..load("shopping-cart.toml")
    };
    let found = fuzz(
        0..100,
        2,
        FailurePolicy::Stop,
        |seed| Some(scenario.run(seed)),
        |_| true,
    );
    assert!(
        !found.failures.is_empty(),
        "the cart scenario does not detect the flaw"
    );
    let is_explained = |report: &Report| {
        !report.expectations_hold
            && report
                .lost
                .first()
                .is_some_and(|lost| lost.contains("whose writer had never seen it"))
    };
    let swarm = fuzz(
        0..400,
        2,
        FailurePolicy::KeepGoing,
        |seed| Some(swarm::scenario(seed).with_flaw(flaw).run(seed)),
        |report| !is_explained(report),
    );
    assert!(
        swarm.failures.iter().any(is_explained),
        "the swarm finds no write lost to the flaw"
    );
}

/// Both the scenario and the swarm must find the bug. The swarm expects lost writes in single-value buckets,
/// so the explanation must not be about one of those.
#[test]
#[ignore = "second tier: slow"]
fn a_late_forward_that_undoes_a_later_write_is_found_and_explained() {
    let flaw = Some(Flaw::LateForwardIsNew);
    let scenario = load("tests/regressions/late-forward-undoes-a-later-write.toml");
    let report = ScenarioFile { flaw, ..scenario }.run(1);
    assert!(
        report.breaks(Invariant::OncePerRequest) && report.lost_writes == 9,
        "{report}"
    );
    // In seed 3 the same bug shows differently: without the handshake, a forwarded put waits for a
    // coordinator that has restarted.
    let found = fuzz(
        4..100,
        2,
        FailurePolicy::Stop,
        |seed| Some(swarm::scenario(seed).with_flaw(flaw).run(seed)),
        |_| true,
    );
    let report = found
        .failures
        .first()
        .expect("the swarm does not detect the flaw");
    let symptom = Symptom::of(report).expect("the run fails");
    let cause = symptom.cause(report);
    assert!(
        cause.starts_with("One write of a client was stored as two (OncePerRequest): n"),
        "{cause}"
    );
}

/// Each of these scenarios shows why the simulator has a particular oracle, switch or fault. It must pass
/// without its planted bug, and the oracle must report the bug.
#[test]
#[ignore = "second tier: slow"]
fn the_expected_oracles_detect_the_bugs_of_their_studies() {
    let files = files(&directory().join("tests/judges"));
    assert!(!files.is_empty());
    for file in files {
        let study = load_file(&file)
            .show_planted_bug()
            .unwrap_or_else(|| panic!("{}: no [museum]", file.display()));
        assert!(study.is_as_expected(), "{study:?}");
    }
}

#[test]
#[ignore = "second tier: slow"]
fn regression_scenarios_fail_without_their_fixes() {
    let pieces = files(&directory().join("tests/regressions"))
        .into_iter()
        .map(|file| load_file(&file).show_planted_bug());
    let pieces: Vec<_> = pieces.flatten().collect();
    assert!(
        pieces.len() >= 7 && pieces.iter().all(|piece| piece.is_as_expected()),
        "{pieces:#?}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn the_general_swarm_is_green() {
    let campaign = fuzz(
        0..150,
        2,
        FailurePolicy::KeepGoing,
        |seed| Some(swarm::scenario(seed).run(seed)),
        |_| true,
    );
    assert_eq!(campaign.seeds, 150);
    assert_eq!(
        campaign
            .judgement
            .results()
            .filter(|(_, result)| result.cases() > 0)
            .count(),
        7
    );
    let failed: Vec<String> = campaign
        .failures
        .iter()
        .map(|r| format!("{}: {}", r.seed, r.summary()))
        .collect();
    assert!(failed.is_empty(), "{failed:#?}");
}
