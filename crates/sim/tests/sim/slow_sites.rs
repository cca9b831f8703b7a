//! What a slow node without clients costs the other node of its site.

use cartwheel_sim::{Report, ScenarioFile};

/// Runs six nodes in three sites, with n2 slower by `factor`, and measures the last three seconds.
fn run_with_slow_node(factor: u32, carts: u32) -> Report {
    let text = format!(
        "duration = '8s'
         settle = '10m'
         cluster = {{ defaults = 'real', nodes = 6 }}
         network.between_zones = '35ms'
         zone = [{{ name = 'a' }}, {{ name = 'b' }}, {{ name = 'c' }}]
         workload = {{ warmup = '5s', avoided_nodes = [2], clients = 600, carts = {carts}, rate = 60 }}
         fault = [{{ slow_node = {{ at = '1s', lasts = '7s', node = 2, factor = {factor} }} }}]"
    );
    let report = text.parse::<ScenarioFile>().unwrap().run(1);
    assert!(report.expectations_hold);
    report
}

#[test]
#[ignore = "second tier: slow"]
fn puts_avoid_a_node_that_is_five_times_slower() {
    let p99_us = run_with_slow_node(5, 2_000).puts.latency.p99_us;
    assert!(p99_us < 2 * 70_000, "{p99_us}");
}

#[test]
#[ignore = "second tier: slow"]
fn a_stand_in_adds_few_actors_to_a_busy_key() {
    let entries = run_with_slow_node(10, 3).measurements.clock_entries_max;
    // Three homes, and one stand-in with two actors. One more allows for concurrent puts.
    assert!(entries <= 6, "{entries}");
}
