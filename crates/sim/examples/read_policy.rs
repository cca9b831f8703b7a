//! Adds a read policy of its own, and compares it with the two built-in ones:
//! `cargo run --release -p cartwheel-sim --example read_policy`.

#![allow(clippy::print_stdout, reason = "a study prints what it found")]

use std::time::Duration;

use cartwheel_core::read_policy::{CustomReadPolicy, PlannedRead, ReadChoice};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::report::{Counter, Traffic};
use cartwheel_sim::scenario::ReadPolicySpec;

const SCENARIO: &str = r#"
name = "read-policies"
about = "Clients mostly read, while one node is slow."
duration = "20s"
settle = "30s"
cluster = { nodes = 8, n = 5, r = 2, w = 4 }
workload.ycsb = { mix = "b", clients = 20, keys = 200, rate = 1000 }
fault = [{ slow_node = { at = "5s", lasts = "10s", node = 2, factor = 30 } }]
"#;

/// Asks one home more than the get needs, the fastest first. The coordinator asks the others only if these
/// fail.
fn one_spare(get: &ReadChoice<'_>) -> Vec<PlannedRead> {
    let mut homes = get.homes.to_vec();
    homes.sort_by_key(|home| (home.is_suspected, home.latency.mean));
    homes
        .iter()
        .take(get.needed + 1)
        .map(|home| PlannedRead {
            home: home.node,
            after: Duration::ZERO,
        })
        .collect()
}

fn main() {
    let all_at_once: ScenarioFile = SCENARIO.parse().expect("the scenario is valid");
    let mut hedged = all_at_once.clone();
    hedged.cluster.read_policy = ReadPolicySpec::Hedged;
    let mut own = all_at_once.clone();
    own.custom_read_policy = Some(CustomReadPolicy {
        name: "one spare",
        plan: one_spare,
    });

    println!("policy       verdict  p50 us  p99.9 us  bytes per get  stale reads");
    for (name, scenario) in [
        ("all at once", all_at_once),
        ("hedged", hedged),
        ("one spare", own),
    ] {
        let report = scenario.run(1);
        let latency = report.gets.latency;
        let stale = report.count(Counter::StaleReads);
        let bytes = report.measurements.bytes[&Traffic::Gets] / report.gets.attempted;
        println!(
            "{name:12} {:8} {:6} {:9} {bytes:14} {stale:12}",
            report.verdict, latency.p50_us, latency.p999_us
        );
    }
}
