//! Runs the study of the handoff storm: the same scenario with and without the controller that throttles
//! background work. It prints both results, and draws `docs/figures/handoff-storm.svg`. The first argument is
//! the seed; the default is 1.

#![allow(clippy::print_stdout, reason = "a study prints what it found")]

use std::path::Path;

use cartwheel_plot::{Figure, Panel, Scale, Series, Style};
use cartwheel_sim::{Report, ScenarioFile, TimelineEntry};

/// The times at which the home stops and starts again.
const DOWN_MS: u64 = 5_000;
const UP_MS: u64 = 30_000;
/// The latency target of the controller.
const TARGET_MS: u64 = 50;
const SHOWN_SECONDS: f64 = 75.0;

/// The length of one timeline entry.
const ENTRY_MS: usize = 250;
/// The number of timeline entries for each point of the figure. The point shows their worst p99.
const ENTRIES_PER_POINT: usize = 2;

fn main() {
    let seed = std::env::args()
        .nth(1)
        .map_or(1, |seed| seed.parse().expect("the argument is a seed"));
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let load = |name: &str| {
        let file = root.join("sim-scenarios/studies").join(name);
        ScenarioFile::load(&file).unwrap_or_else(|error| panic!("{error}"))
    };

    let unthrottled = load("handoff-storm-unheld.toml").run(seed);
    let throttled = load("handoff-storm.toml").run(seed);
    for report in [&unthrottled, &throttled] {
        println!("{report}\n");
        summarise(report);
    }

    let svg = figure(&unthrottled, &throttled).to_string();
    let file = root.join("docs/figures/handoff-storm.svg");
    std::fs::write(&file, svg).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    println!("drawn: docs/figures/handoff-storm.svg");
}

/// Prints a summary of the time after the home has restarted.
fn summarise(report: &Report) {
    let after = report.timeline.iter().filter(|entry| entry.from_ms >= UP_MS);
    let served: Vec<u64> = after.clone().filter_map(|entry| entry.p99_us).collect();
    let above = served.iter().filter(|p99| **p99 > TARGET_MS * 1_000).count();
    let above_ms = above * ENTRY_MS;
    let worst_ms = served.iter().max().copied().unwrap_or(0) / 1_000;

    let moved: u64 = after.clone().map(|entry| entry.background_records).sum();
    let last = after.clone().rfind(|entry| entry.background_records > 0);
    let last_ms = last.map_or(0, |entry| entry.from_ms);

    println!(
        "after the return: worst p99 {worst_ms} ms, above the target for {above_ms} ms; \
         {moved} records moved, the last at {last_ms} ms\n"
    );
}

fn figure(unthrottled: &Report, throttled: &Report) -> Figure {
    let panel = |title: &str, y, measure: Measure| {
        let series = vec![
            Series::new(
                "without the controller",
                1,
                Style::Line,
                points(unthrottled, measure),
            ),
            Series::new("with the controller", 0, Style::Line, points(throttled, measure)),
            Series::new(
                "one of five nodes is away",
                0,
                Style::Band,
                [DOWN_MS, UP_MS].map(|ms| (ms as f64 / 1_000.0, 0.0)),
            ),
        ];
        Panel {
            title: title.into(),
            x_label: "simulated seconds".into(),
            x: Scale::Linear,
            y,
            series,
        }
    };

    let mut latency = panel(
        "worst quarter second's p99 of gets and puts, in ms",
        Scale::Logarithmic,
        worst_p99_ms,
    );
    latency.series.push(Series::new(
        "target",
        7,
        Style::Dashed,
        [0.0, SHOWN_SECONDS].map(|x| (x, TARGET_MS as f64)),
    ));
    let background = panel(
        "background work, in records per second",
        Scale::Linear,
        background_records_per_second,
    );

    Figure {
        title: "A home comes back to a storm of background work".into(),
        panels: vec![latency, background],
    }
}

/// A function that computes one point's value from its timeline entries.
type Measure = fn(&[TimelineEntry]) -> f64;

fn points(report: &Report, measure: Measure) -> Vec<(f64, f64)> {
    report
        .timeline
        .chunks(ENTRIES_PER_POINT)
        .map(|entries| (entries[0].from_ms as f64 / 1_000.0, measure(entries)))
        .take_while(|(seconds, _)| *seconds <= SHOWN_SECONDS)
        .collect()
}

fn worst_p99_ms(entries: &[TimelineEntry]) -> f64 {
    let worst_us = entries.iter().filter_map(|entry| entry.p99_us).max();
    worst_us.map_or(f64::NAN, |us| us as f64 / 1_000.0)
}

fn background_records_per_second(entries: &[TimelineEntry]) -> f64 {
    let records: u64 = entries.iter().map(|entry| entry.background_records).sum();
    records as f64 * 1_000.0 / (entries.len() * ENTRY_MS) as f64
}
