use std::cell::Cell;

use cartwheel_core::flaw::Flaw;
use cartwheel_sim::cause::Effort;
use cartwheel_sim::shrink::Symptom;
use cartwheel_sim::{ScenarioFile, swarm};

use crate::cause::failing;

/// Plants `flaw` in a scenario and shrinks the failing run. The result must be small enough for a person to
/// understand, must fail in the same way, and must pass without the bug.
fn check_shrinking(flaw: Flaw, scenario: ScenarioFile, seed: u64, runs_max: u64) {
    let flaw = Some(flaw);
    let scenario = ScenarioFile { flaw, ..scenario };
    let runs = Cell::new(0);
    let within = || {
        runs.set(runs.get() + 1);
        runs.get() < runs_max
    };
    let shrunk = scenario.shrink_failure(seed, &within).expect("the run fails");
    let small = &shrunk.scenario;
    let nodes = small.cluster.nodes + small.cluster.spares;
    assert_eq!(
        (small.cluster.n, small.cluster.w),
        (scenario.cluster.n, scenario.cluster.w)
    );
    let nodes_max = 5.max(u32::from(small.cluster.n) + 1);
    assert!(
        nodes <= nodes_max && small.fault.len() <= 3 && small.visit.len() <= 10,
        "{small:?}"
    );
    let seed = small.seed.expect("the seed is in the file");
    let read: ScenarioFile = small.to_file().parse().expect("a scenario");
    let again = ScenarioFile { flaw, ..read.clone() }.run(seed);
    assert_eq!(again.trace_digest, shrunk.report.trace_digest);
    assert!(shrunk.failure.is_in(&again));
    assert_eq!(Symptom::of(&read.run(seed)), None, "must pass without the flaw");
}

#[test]
#[ignore = "second tier: slow"]
fn a_failing_seed_shrinks_to_a_small_file_that_needs_the_planted_bug() {
    let flaw = Flaw::AmnesiaReusesActor;
    let fails = |seed: &u64| {
        !swarm::scenario(*seed)
            .with_flaw(Some(flaw))
            .run(*seed)
            .expectations_hold
    };
    let seed = (0..200).find(fails).expect("the swarm finds the bug");
    check_shrinking(flaw, swarm::scenario(seed), seed, 600);
}

/// The failure requires a lost record, a read, a delete and a late message to coincide. Many unrelated faults
/// and visits follow.
#[test]
#[ignore = "second tier: slow"]
fn shrinking_keeps_a_rare_coincidence() {
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../sim-scenarios/tests/museum/repair-treats-missing-as-stale.toml"
    );
    let mut text = std::fs::read_to_string(file)
        .expect("the museum has it")
        .replace("carts = 1", "carts = 4");
    for step in 0..20 {
        let at = 8_000 + 40 * step;
        let cart = 1 + step % 3;
        let node = 1 + step % 3;
        text += &format!(
            "[[visit]]\nat = '{at}ms'\nclient = 1\ncart = {cart}\ndoes = 'add_blindly'\n\
            write = {{ node = {node} }}\n[[fault]]\n\
            slow_node = {{ at = '{at}ms', lasts = '10ms', node = {node}, factor = 2 }}\n"
        );
    }
    check_shrinking(
        Flaw::RepairTreatsMissingAsStale,
        text.parse().expect("a scenario"),
        1,
        1_500,
    );
}

/// The failure requires a cluster in which all members are homes and one more node joins, so no member can be
/// removed.
#[test]
#[ignore = "second tier: slow"]
fn a_cluster_without_fallbacks_keeps_its_homes() {
    let flaw = Flaw::ClaimIgnoresWrap;
    let is_suitable = |seed: &u64| {
        let scenario = swarm::scenario(*seed);
        u32::from(scenario.cluster.n) == scenario.cluster.nodes
            && !scenario.with_flaw(Some(flaw)).run(*seed).expectations_hold
    };
    let seed = (0..200).find(is_suitable).expect("the swarm finds the bug");
    check_shrinking(flaw, swarm::scenario(seed), seed, 600);
}

#[test]
#[ignore = "second tier: slow"]
fn a_passing_run_is_not_shrunk() {
    assert!(swarm::scenario(1).shrink_failure(1, &|| true).is_none());
}

/// Each of these has a smaller variant that fails for a different reason, such as a single node that loses
/// its disk.
#[test]
#[ignore = "second tier: slow"]
fn a_shrunk_run_keeps_its_quorums_and_its_kind_of_cause() {
    for (name, says) in [
        ("lost-fallbacks", ["loses its disk", "cut off"]),
        ("lying-syncs", ["pretended to sync", "all nodes crash"]),
        ("clock-ahead", ["In real time", "clock jumps 3 s ahead"]),
        ("stale-in-partition", ["a sloppy quorum", "the network splits"]),
        ("two-homes-down", ["crashes", "is killed"]),
    ] {
        let (scenario, report) = failing(name);
        let runs = Cell::new(0);
        let shrunk = scenario
            .shrink_failure(report.seed, &|| runs.replace(runs.get() + 1) < 150)
            .unwrap();
        let before = &scenario.cluster;
        let after = &shrunk.scenario.cluster;
        assert_eq!(
            (after.n, after.r, after.w),
            (before.n, before.r, before.w),
            "{name}"
        );
        assert!(
            shrunk.scenario.visit.len() <= 10 && !shrunk.report.expectations_hold,
            "{:?}",
            shrunk.scenario
        );
        let effort = Effort {
            seeds: Some(0),
            threads: 1,
            may_continue: &|| true,
        };
        let cause = shrunk
            .scenario
            .explain(&shrunk.report, &effort)
            .unwrap()
            .to_string();
        assert!(says.iter().all(|words| cause.contains(words)), "{name}: {cause}");
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_shrunk_file_has_the_original_key_and_only_the_settings_that_it_needs() {
    let needless = [
        "cluster.suspect_after = 4",
        "cluster.counter_names_max = 2",
        "cluster.reuses_names = true",
        "network.connections = true",
        "network.peer_queue_max = 500",
        "workload.value_bytes = 100",
    ];
    let needed = "duration = '200ms'\ncluster.nodes = 3\ncluster.last_write_wins = true\n\
                  workload.cart = { clients = 4, carts = 2, think = '20ms' }\n";
    let scenario: ScenarioFile = (needed.to_owned() + &needless.join("\n")).parse().unwrap();
    let shrunk = scenario.shrink_failure(1, &|| true).unwrap();
    let file = shrunk.scenario.to_file();
    assert!(file.contains("last_write_wins"), "{file}");
    assert!(
        !needless
            .iter()
            .any(|line| file.contains(line.split_once('.').unwrap().1)),
        "{file}"
    );
    let [before, after] = [scenario.run(1), shrunk.report]
        .map(|report| shrunk.failure.violations(&report).next().unwrap().key.clone());
    assert_eq!(before, after);
}
