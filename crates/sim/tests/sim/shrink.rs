use std::cell::Cell;

use cartwheel_core::flaw::Flaw;
use cartwheel_sim::shrink::{Symptom, shrink};
use cartwheel_sim::{Scenario, run, swarm};

/// Plants the bug `flaw` in a scenario, and shrinks the failing run. The result must be small enough for a
/// person to understand. It must fail in the same way, but not without the bug.
fn check_shrinking(flaw: Flaw, scenario: Scenario, seed: u64, runs_max: u64) {
    let flaw = Some(flaw);
    let scenario = Scenario { flaw, ..scenario };
    let runs = Cell::new(0);
    let within = || {
        runs.set(runs.get() + 1);
        runs.get() < runs_max
    };
    let shrunk = shrink(&scenario, seed, &within).expect("the run fails");
    let small = &shrunk.scenario;
    let nodes = small.cluster.nodes + small.cluster.spares;
    assert!(nodes <= 5 && small.fault.len() <= 3 && small.visit.len() <= 10, "{small:?}");
    let seed = small.seed.expect("the seed is in the file");
    let read: Scenario = small.to_file().parse().expect("a scenario");
    let again = run(&Scenario { flaw, ..read.clone() }, seed);
    assert_eq!(again.trace_digest, shrunk.report.trace_digest);
    assert!(shrunk.symptom.is_in(&again));
    assert_eq!(Symptom::of(&run(&read, seed)), None, "green without the flaw");
}

#[test]
fn a_failing_seed_shrinks_to_a_small_file_that_needs_the_planted_bug() {
    let mut scenario = swarm::scenario(2);
    // This seed fails in the wanted way only without killed processes.
    scenario.nemesis.get_or_insert_default().kill = 0;
    check_shrinking(Flaw::AmnesiaReusesActor, scenario, 2, 600);
}

/// The failure needs the coincidence of a lost record, a read, a delete and a late message. Many faults and visits
/// that have nothing to do with it follow.
#[test]
fn shrinking_keeps_a_rare_coincidence() {
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../sim-scenarios/museum/repair-treats-missing-as-stale.toml"
    );
    let mut text =
        std::fs::read_to_string(file).expect("the museum has it").replace("carts = 1", "carts = 4");
    for step in 0..20 {
        let (at, cart, node) = (8_000 + 40 * step, 1 + step % 3, 1 + step % 3);
        text += &format!(
            "[[visit]]\nat = '{at}ms'\nclient = 1\ncart = {cart}\ndoes = 'add_blindly'\nwrite = {{ node = {node} }}\n\
             [[fault]]\nslow_node = {{ at = '{at}ms', lasts = '10ms', node = {node}, factor = 2 }}\n"
        );
    }
    check_shrinking(Flaw::RepairTreatsMissingAsStale, text.parse().expect("a scenario"), 1, 1_500);
}

/// The failure needs a cluster in which all members are homes and one more node joins. So N and the number of members
/// must be reduced together.
#[test]
fn a_cluster_without_fallbacks_is_reduced_as_a_whole() {
    check_shrinking(Flaw::ClaimIgnoresWrap, swarm::scenario(34), 34, 600);
}

#[test]
fn a_green_run_is_not_shrunk() {
    assert!(shrink(&swarm::scenario(1), 1, &|| true).is_none());
}
