//! Drills that only measure a cost, with more keys or requests than the exact model can afford.

use cartwheel_sim::internal::Scenario;
use cartwheel_sim::streams::{Draws, mix};

use super::findings::{Failure, Findings};
use crate::plan::pick;

/// A scenario, and the limit for one figure of its report.
struct Load {
    tables: String,
    figure: &'static str,
    limit: u64,
    failure: Failure,
}

/// Runs a load for half of the seeds.
pub fn run(seed: u64, findings: &mut Findings) {
    let draws = &mut Draws::from(mix(seed, 1));
    let Load {
        tables,
        figure,
        limit,
        failure,
    } = match draws.below(4) {
        0 => transfer(draws),
        1 => hung_disk(draws),
        _ => return,
    };

    let text = format!("name = 'load'\nabout = ''\nduration = '7s'\nsettle = '10m'\n{tables}");
    let report = Scenario::parse("load", &text).unwrap().run(seed);
    if !report.expectations_hold {
        findings.fail(Failure::Checker, format!("{report}\n{text}"));
        return;
    }

    let report = serde_json::to_value(report).unwrap();
    let measured = report.pointer(figure).unwrap().as_u64().unwrap();
    if measured > limit {
        findings.fail(
            failure,
            format!("{figure} is {measured}, the budget is {limit}\n{text}"),
        );
    }
}

/// An idle cluster fills a new disk or delivers hints, through send queues that an operator has made small.
fn transfer(draws: &mut Draws) -> Load {
    let (messages_max, bytes_max, value_bytes) = pick(draws, &[(32, 4 << 20, 100), (256, 128 << 10, 10_000)]);
    let fault = pick(
        draws,
        &[
            "wipe_disk = { at = '6s', lasts = '1s', node = 3 }",
            "kill = { at = '1s', lasts = '6s', node = 3 }",
        ],
    );
    let rate = draws.between(100, 250);

    let tables = format!(
        "cluster = {{ defaults = 'real', nodes = 3, partitions = 8 }}
         network = {{ peer_queue_max = {messages_max}, peer_queue_bytes_max = {bytes_max}, bandwidth_kib = 100000 }}
         fault = [{{ {fault} }}]
         [workload]
         value_bytes = {value_bytes}
         rate_changes = [{{ at = '4s', rate = 0 }}]
         registers = {{ keys = 100000, clients = 20, rate = {rate}, read = 0.0 }}"
    );
    Load {
        tables,
        figure: "/converge_us",
        limit: 8_000_000,
        failure: Failure::SlowCatchUp,
    }
}

/// Writes need all N copies, so a fallback has to stand in for a node whose syncs hang.
fn hung_disk(draws: &mut Draws) -> Load {
    let n = draws.between(2, 3);
    let nodes = n + draws.between(1, 2);

    let tables = format!(
        "cluster = {{ defaults = 'real', nodes = {nodes}, n = {n}, w = {n}, partitions = 8 }}
         fault = [{{ disk_stall = {{ at = '2s', lasts = '5s', node = 3, what = 'syncs' }} }}]
         workload.registers = {{ keys = 100000, clients = 200, rate = 50, read = 0.0 }}"
    );
    Load {
        tables,
        figure: "/puts/latency/p99_us",
        limit: 2_000_000,
        failure: Failure::SlowDuringEvent,
    }
}
