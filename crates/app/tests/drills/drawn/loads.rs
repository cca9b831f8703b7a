//! Drills that only measure figures, with more keys or requests than the exact model can afford, or with a
//! pair of faults that it would excuse.

use cartwheel_sim::report::Traffic;
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::streams::{Draws, mix};
use cartwheel_sim::{Report, ScenarioFile};
use cartwheel_testkit::traffic::problem::Symptom;

use super::findings::{Failure, Findings};
use crate::fork;
use crate::plan::pick;

const LOADS: [fn(&mut Draws) -> Load; 10] = [
    small_queues,
    hung_disk,
    refill,
    hints_after_load,
    refill_beside_clients,
    refill_beside_stale_home,
    refill_with_read_errors,
    listings_at_last_node,
    listings_during_one_fault,
    wrong_clock_in_isolation,
];

const DURATION_MS: u64 = 7_000;

/// A scenario, and its limits beside the simulator's own checks.
struct Load {
    duration_ms: u64,
    tables: String,
    limits: Vec<(Figure, u64)>,
}

#[derive(Clone, Copy, Debug)]
enum Figure {
    /// The time from the end of the faults until all homes agree.
    CatchUpMs,
    PutP99Ms,
    GetMedianMs,
    Bytes(Traffic),
    StaleReads,
    FailedListings,
    PartialListings,
}

impl Figure {
    /// Returns the figure, and what it means if that is too high.
    fn measure(self, report: &Report) -> (u64, Failure) {
        let json = serde_json::to_value(report).unwrap();
        let ms = |pointer| json.pointer(pointer).unwrap().as_u64().unwrap() / 1_000;

        match self {
            Self::CatchUpMs => (ms("/converge_us"), Failure::SlowCatchUp),
            Self::PutP99Ms => (ms("/puts/latency/p99_us"), Failure::SlowDuringEvent),
            Self::GetMedianMs => (ms("/gets/latency/p50_us"), Failure::SlowDuringEvent),
            Self::Bytes(traffic) => (report.measurements.bytes[&traffic], Failure::BytesWritten),
            Self::StaleReads => (
                report.count(Counter::StaleReads),
                Failure::SharedKey(Symptom::WrongAnswer),
            ),
            Self::PartialListings => (
                report.count(Counter::ListingsPartial),
                Failure::SharedKey(Symptom::WrongQuery),
            ),
            Self::FailedListings => (
                report.count(Counter::ListingsFailed),
                Failure::SharedKey(Symptom::FailedQuery),
            ),
        }
    }
}

/// Runs one of the loads. Consecutive seeds take turns.
pub fn run(seed: u64, findings: &mut Findings) {
    let draws = &mut Draws::from(mix(seed, 1));
    let Load {
        duration_ms,
        tables,
        limits,
    } = LOADS[(seed % LOADS.len() as u64) as usize](draws);

    let text = format!("name = 'load'\nabout = ''\nduration = '{duration_ms}ms'\nsettle = '10m'\n{tables}");
    let report = fork::run(ScenarioFile::parse("load", &text).unwrap(), seed);
    if !report.expectations_hold {
        findings.fail(Failure::Checker, format!("{report}\n{text}"));
        return;
    }

    for (figure, limit) in limits {
        let (measured, failure) = figure.measure(&report);
        if measured > limit {
            findings.fail(
                failure,
                format!("{figure:?} is {measured}, the budget is {limit}\n{text}"),
            );
        }
    }
}

/// An idle cluster fills a new disk or delivers hints, through send queues that an operator has made small.
fn small_queues(draws: &mut Draws) -> Load {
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
        duration_ms: DURATION_MS,
        tables,
        limits: vec![(Figure::CatchUpMs, 8_000)],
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
        duration_ms: DURATION_MS,
        tables,
        limits: vec![(Figure::PutP99Ms, 2_000)],
    }
}

/// An idle cluster fills a new disk. Its fetches overlap, but each key is compared and sent only once.
fn refill(draws: &mut Draws) -> Load {
    let distance_ms = pick(draws, &[0, 0, 20, 40, 75]);

    let tables = format!(
        "cluster = {{ defaults = 'real', nodes = 3, partitions = 32 }}
         zone = [{{ name = 'near', nodes = [1, 2] }}, {{ name = 'far', nodes = [3] }}]
         network.between_zones = '{distance_ms}ms'
         disk.sync = '10ms'
         fault = [{{ wipe_disk = {{ at = '6s', lasts = '1s', node = 3 }} }}]
         [workload]
         preload = 3000
         rate_changes = [{{ at = '4s', rate = 0 }}]
         registers = {{ keys = 3000, clients = 20, rate = 50, read = 0.0 }}"
    );
    Load {
        duration_ms: DURATION_MS,
        tables,
        limits: vec![
            (Figure::CatchUpMs, 1_500 + 100 * 2 * distance_ms),
            (Figure::Bytes(Traffic::MerkleTrees), 3_000 * 900),
            (Figure::Bytes(Traffic::AntiEntropy), 3_000 * 330),
        ],
    }
}

/// Requests that have ended must not slow hints down. Each of about 64 small pages waits for two syncs.
fn hints_after_load(draws: &mut Draws) -> Load {
    let sync_ms = draws.between(5, 20);

    let tables = format!(
        "cluster = {{ defaults = 'real', nodes = 3, partitions = 8 }}
         network.peer_queue_max = 32
         disk.sync = '{sync_ms}ms'
         fault = [{{ kill = {{ at = '1s', lasts = '6s', node = 3 }} }}]
         [workload]
         rate_changes = [{{ at = '4s', rate = 0 }}]
         registers = {{ keys = 100000, clients = 20, rate = 250, read = 0.0 }}"
    );
    Load {
        duration_ms: DURATION_MS,
        tables,
        limits: vec![(Figure::CatchUpMs, 1_500 + 64 * 2 * sync_ms)],
    }
}

/// A refill could keep slow disks busy. It must yield, so that most gets meet the default latency target.
fn refill_beside_clients(draws: &mut Draws) -> Load {
    let rate = draws.between(60, 100);

    let tables = format!(
        "cluster = {{ defaults = 'real', nodes = 3, partitions = 8 }}
         disk = {{ read = '1ms', device = {{ scanned = '2ms', kib = '10us' }} }}
         fault = [{{ wipe_disk = {{ at = '1s', lasts = '100ms', node = 3 }} }}]
         [workload]
         preload = 3000
         warmup = '3s'
         registers = {{ keys = 3000, clients = 100, rate = {rate}, read = 0.5 }}"
    );
    Load {
        duration_ms: DURATION_MS,
        tables,
        limits: vec![(Figure::GetMedianMs, 50)],
    }
}

/// Gets must wait for the one home that has every write, although the other two are nearer.
fn refill_beside_stale_home(draws: &mut Draws) -> Load {
    Load {
        duration_ms: DURATION_MS,
        tables: one_complete_home(draws, ""),
        limits: vec![(Figure::StaleReads, 0)],
    }
}

/// A fetch must not count as complete if the one home that has every write fails to read some.
fn refill_with_read_errors(draws: &mut Draws) -> Load {
    let one_in = draws.between(10, 40);
    let errors = format!("{{ read_errors = {{ at = '4s', lasts = '3s', node = 2, one_in = {one_in} }} }}");
    Load {
        duration_ms: DURATION_MS,
        tables: one_complete_home(draws, &errors),
        limits: Vec::new(),
    }
}

/// Returns a scenario in which n3 misses writes, and n1 loses its disk and its hints just as n3 returns.
fn one_complete_home(draws: &mut Draws, more_faults: &str) -> String {
    let distance_ms = draws.between(5, 40);
    format!(
        "cluster = {{ defaults = 'real', nodes = 3, partitions = 8 }}
         zone = [{{ name = 'near', nodes = [1, 3] }}, {{ name = 'far', nodes = [2] }}]
         network.between_zones = '{distance_ms}ms'
         fault = [
             {{ restart = {{ at = '1s', lasts = '3s', node = 3 }} }},
             {{ wipe_disk = {{ at = '4s', lasts = '100ms', node = 1 }} }},
             {more_faults}
         ]
         [workload]
         preload = 300
         registers = {{ keys = 300, clients = 100, rate = 200, read = 0.5 }}"
    )
}

/// A node whose peers have stopped must still list its keys for a client that asks for less.
fn listings_at_last_node(draws: &mut Draws) -> Load {
    let [first, second] = [(); 2].map(|()| pick(draws, &["kill", "restart"]));

    let tables = format!(
        "cluster = {{ defaults = 'real', nodes = 3, partitions = 8 }}
         listing = {{ every = '200ms', pr = 1 }}
         expect = {{ all_may_fail = true, happened = {{ listings = 10, listings_partial = 5 }} }}
         fault = [
             {{ {first} = {{ at = '1s', lasts = '6s', node = 2 }} }},
             {{ {second} = {{ at = '1s', lasts = '6s', node = 3 }} }},
         ]
         [workload]
         preload = 20
         registers = {{ keys = 20, clients = 2, rate = 5, read = 1.0 }}"
    );
    Load {
        duration_ms: DURATION_MS,
        tables,
        limits: vec![(Figure::FailedListings, 0)],
    }
}

/// One fault leaves a majority of every key's homes, so a listing is complete, or fails at a node that lacks them.
fn listings_during_one_fault(draws: &mut Draws) -> Load {
    let (fault, target) = pick(
        draws,
        &[
            ("partition", "side = [3, 4]"),
            ("partition", "side = [3, 4]"),
            ("partition", "side = [3]"),
            ("restart", "node = 3"),
            ("pause", "node = 3"),
        ],
    );
    let lasts_ms = draws.between(300, 12_000);
    let distance_ms = draws.between(1, 40);
    // If all nodes have a majority, even a listing that asks for less must get it.
    let pr = if fault == "partition" { "" } else { ", pr = 1" };

    let tables = format!(
        "cluster = {{ defaults = 'real', nodes = 6, partitions = 16 }}
         zone = [
             {{ name = 'a', nodes = [1, 2], clients = [1] }},
             {{ name = 'b', nodes = [3, 4] }},
             {{ name = 'c', nodes = [5, 6], clients = [2] }},
         ]
         network.between_zones = '{distance_ms}ms'
         listing = {{ every = '30ms'{pr} }}
         fault = [{{ {fault} = {{ at = '1s', lasts = '{lasts_ms}ms', {target} }} }}]
         workload.registers = {{ keys = 40, clients = 2, rate = 10, read = 0.0 }}"
    );
    Load {
        duration_ms: lasts_ms + 6_000,
        tables,
        limits: vec![(Figure::PartialListings, 0)],
    }
}

/// A node restarts while it is cut off, and so knows no clock but its own. It must not let values expire early.
fn wrong_clock_in_isolation(draws: &mut Draws) -> Load {
    let by_ms = pick(draws, &[-86_400_000, 60_000, 86_400_000]);

    let tables = format!(
        "cluster = {{ defaults = 'real', nodes = 3, partitions = 8 }}
         expiry.write_ttls = [30]
         fault = [
             {{ partition = {{ at = '2s', lasts = '5s', side = [3] }} }},
             {{ restart = {{ at = '2500ms', lasts = '100ms', node = 3 }} }},
             {{ clock_jump = {{ at = '2550ms', node = 3, by_ms = {by_ms} }} }},
         ]
         workload.registers = {{ keys = 20, clients = 5, rate = 20, read = 0.5 }}"
    );
    Load {
        duration_ms: DURATION_MS,
        tables,
        limits: Vec::new(),
    }
}

#[test]
#[ignore = "second tier: slow"]
fn every_load_meets_its_budget() {
    let seeds = std::env::var("CARTWHEEL_DRILL_SEEDS").map_or(0..40, |text| crate::parse_seeds(&text));
    fork::with_settings(|| {
        for seed in seeds {
            let mut findings = Findings::default();
            run(seed, &mut findings);
            assert!(findings.failures.is_empty(), "seed {seed}: {findings}");
        }
    });
}
