//! Tests that a cluster on slow disks serves what it can, and that an overload ends when its cause does.

use std::ops::Range;

use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::Span;

use crate::lab::with_rows;

const STALL: &str = include_str!("../../../../sim-scenarios/tests/faults/stall-under-load.toml");

const SLOW_DISK: &str =
    include_str!("../../../../sim-scenarios/tests/regressions/one-slow-disk-needs-no-budget.toml");

/// The most requests per second that five disks can serve at 4 ms for each of a request's three accesses.
const CAPACITY: usize = 416;

/// Returns the outcome and latency of each request that ended within `seconds`.
fn outcomes(scenario: &ScenarioFile, seconds: &Range<u64>) -> Vec<(&'static str, u64)> {
    let (_, rows) = with_rows(scenario, |row| {
        seconds
            .contains(&(row.end_us / 1_000_000))
            .then_some((row.outcome, row.latency_us))
    });
    rows.into_iter().flatten().collect()
}

#[test]
#[ignore = "second tier: slow"]
fn all_requests_succeed_again_soon_after_a_stall() {
    let rows = outcomes(&STALL.parse().unwrap(), &(15..20));
    assert!(
        rows.len() > 1_000 && rows.iter().all(|(outcome, _)| *outcome == "ok"),
        "{rows:?}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn at_twice_the_capacity_the_cluster_serves_most_of_it_and_refuses_the_rest_quickly() {
    let mut scenario: ScenarioFile = STALL
        .replace("rate = 267", &format!("rate = {}", 2 * CAPACITY))
        .parse()
        .unwrap();
    scenario.duration = Span::from_ms(10_000);
    scenario.fault = Vec::new();
    // Otherwise, many requests would wait for their own clients.
    scenario.workload.clients = 10_000;
    let rows = outcomes(&scenario, &(5..10));
    let served = rows.iter().filter(|(outcome, _)| *outcome == "ok").count();
    let refused = rows
        .iter()
        .filter(|(outcome, us)| *outcome == "overloaded" && *us < 50_000)
        .count();
    assert!(served / 5 >= CAPACITY * 8 / 10, "{served} served");
    assert!(
        refused >= (rows.len() - served) * 95 / 100,
        "{served} served and {refused} refused of {}",
        rows.len()
    );
}

#[test]
fn a_single_node_refuses_the_gets_that_it_cannot_serve_at_once() {
    let text = SLOW_DISK
        .replace("nodes = 4\nr = 3", "nodes = 1\nn = 1\nr = 1\nw = 1")
        .replace("factor = 100", "factor = 20")
        .replace("availability_min = 1.0", "availability_min = 0.0");
    // Earlier gets may time out, because the node admits them before it has measured the slow disk.
    let mut failures = outcomes(&text.parse().unwrap(), &(2..3));
    failures.retain(|(outcome, _)| *outcome != "ok");

    assert!(failures.len() > 100, "{failures:?}");
    for (outcome, latency_us) in failures {
        assert_eq!(outcome, "overloaded");
        assert!(latency_us < 10_000, "{latency_us} µs");
    }
}

#[test]
#[ignore = "second tier: slow"]
fn fallbacks_without_room_for_hints_fail_no_write() {
    let text =
        include_str!("../../../../sim-scenarios/tests/regressions/fallbacks-answer-for-the-same-home.toml");
    let report = ScenarioFile::parse("scenario", text).unwrap().run(1);
    assert!(
        report.expectations_hold && report.judgement.exemptions.is_empty(),
        "{report}"
    );
}
