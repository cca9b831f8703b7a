use std::cell::Cell;

use cartwheel_core::flaw::Flaw;
use cartwheel_sim::shrink::{Symptom, shrink};
use cartwheel_sim::{Scenario, run, swarm};

/// Plants the bug `flaw` in a seed of the swarm, and shrinks the failing run. The result must be small enough for a
/// person to understand. It must fail in the same way, but not without the bug.
fn check_shrinking(flaw: Flaw, seed: u64, runs_max: u64) {
    let flaw = Some(flaw);
    let mut scenario = Scenario { flaw, ..swarm::scenario(seed) };
    // The seeds of these tests fail in the wanted way only without killed processes.
    scenario.nemesis.get_or_insert_default().kill = 0;
    let runs = Cell::new(0);
    let within = || {
        runs.set(runs.get() + 1);
        runs.get() < runs_max
    };
    let shrunk = shrink(&scenario, seed, &within).expect("it fails");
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
    check_shrinking(Flaw::AmnesiaReusesActor, 2, 600);
}

/// The failure needs the coincidence of a lost record, a read, a delete and a late message.
#[test]
fn shrinking_keeps_a_rare_coincidence() {
    check_shrinking(Flaw::RepairTreatsMissingAsStale, 1243, 1_500);
}

/// The failure needs a cluster in which all members are homes and one more node joins. So N and the number of members
/// must be reduced together.
#[test]
fn a_cluster_without_fallbacks_is_reduced_as_a_whole() {
    check_shrinking(Flaw::ClaimIgnoresWrap, 34, 600);
}

#[test]
fn a_green_run_is_not_shrunk() {
    assert!(shrink(&swarm::scenario(1), 1, &|| true).is_none());
}
