//! Runs the study of the handoff storm: the same scenario with and without the controller that throttles background
//! work. It prints both results, and draws `docs/figures/handoff-storm.svg`. The first argument is the seed; the
//! default is 1.

#![allow(clippy::print_stdout, reason = "a study prints what it found")]

mod figure;

use std::path::Path;

use cartwheel_sim::{Report, Scenario, TimelineEntry, run};

/// The number of timeline entries for each point of the figure. The point shows their worst p99.
const ENTRIES_PER_POINT: usize = 2;

fn main() {
    let seed = std::env::args().nth(1).map_or(1, |seed| seed.parse().expect("the argument is a seed"));
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let load = |name: &str| {
        let file = root.join("sim-scenarios/studies").join(name);
        Scenario::load(&file).unwrap_or_else(|error| panic!("{error}"))
    };
    let unthrottled = run(&load("handoff-storm-unheld.toml"), seed);
    let throttled = run(&load("handoff-storm.toml"), seed);
    for report in [&unthrottled, &throttled] {
        println!("{report}\n");
        summarise(report);
    }
    let svg = figure::draw(&points(&unthrottled), &points(&throttled));
    let file = root.join("docs/figures/handoff-storm.svg");
    std::fs::write(&file, svg).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    println!("drawn: docs/figures/handoff-storm.svg");
}

/// Prints a summary of the time after the home has restarted.
fn summarise(report: &Report) {
    let after = report.timeline.iter().filter(|entry| entry.from_ms >= figure::UP_MS);
    let served: Vec<u64> = after.clone().filter_map(|entry| entry.p99_us).collect();
    let above = served.iter().filter(|p99| **p99 > figure::TARGET_MS * 1_000).count();
    let worst = served.iter().max().copied().unwrap_or(0) / 1_000;
    let moved: u64 = after.clone().map(|entry| entry.background_records).sum();
    let last = after.clone().rfind(|entry| entry.background_records > 0);
    println!(
        "after the return: worst p99 {worst} ms, above the target for {} ms; {moved} records moved, the last at {} ms\n",
        above * 250,
        last.map_or(0, |entry| entry.from_ms)
    );
}

fn points(report: &Report) -> Vec<figure::Point> {
    let point = |entries: &[TimelineEntry]| {
        let span_ms = 250 * entries.len() as u64;
        let records: u64 = entries.iter().map(|entry| entry.background_records).sum();
        figure::Point {
            seconds: entries[0].from_ms as f64 / 1_000.0,
            p99_ms: entries.iter().filter_map(|entry| entry.p99_us).max().map(|us| us as f64 / 1_000.0),
            records_per_second: records as f64 * 1_000.0 / span_ms as f64,
        }
    };
    report.timeline.chunks(ENTRIES_PER_POINT).map(point).collect()
}
