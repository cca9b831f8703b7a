//! Plots of successful requests, their latency and the faults over simulated time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;
use cartwheel_plot::{Figure, Panel, Scale, Series, Style};
use cartwheel_sim::internal::{FaultPeriod, Scenario};
use cartwheel_sim::scenario::Span;
use cartwheel_sim::{Report, TimelineEntry};

use crate::common::files;

/// The resolution of a report's timeline.
const ENTRIES_PER_SECOND: usize = 4;

/// In longer runs, each point aggregates several entries.
const POINTS_MAX: usize = 60;

/// Latencies get a logarithmic axis if the highest exceeds the lowest by more than this factor.
const LINEAR_RATIO_MAX: u64 = 30;

/// More faults than this share one entry in the legend.
const NAMED_FAULTS_MAX: usize = 8;

/// Writes a plot with one named line per run, ending at the scenario's `duration`.
pub fn write(path: &Path, scenario: &Scenario, runs: &[(&str, &Report)]) -> Result<()> {
    files::write_plot(path, &figure(&scenario.name, scenario.duration, runs))
}

pub fn figure(title: &str, duration: Span, runs: &[(&str, &Report)]) -> Figure {
    let entries = (duration.ns() * ENTRIES_PER_SECOND as u64).div_ceil(1_000_000_000) as usize;
    let per_point = entries.div_ceil(POINTS_MAX);
    let panel = |title: &str, y, of: fn(&[TimelineEntry]) -> f64| {
        let mut series = Vec::new();
        for (colour, (name, report)) in runs.iter().enumerate() {
            let chunks = report.timeline[..entries.min(report.timeline.len())].chunks(per_point);
            let points = chunks.map(|chunk| (chunk[0].from_ms as f64 / 1_000.0, of(chunk)));
            series.push(Series::new(name, colour, Style::Line, points));
        }
        series.extend(fault_bands(runs));
        Panel {
            title: title.into(),
            x_label: "simulated time (s)".into(),
            x: Scale::Linear,
            y,
            series,
        }
    };
    let served = panel("successful requests (per second)", Scale::Linear, throughput);
    let latency = panel(
        "99th percentile of their latency (ms)",
        latency_scale(runs),
        highest_p99_ms,
    );

    let seed = runs
        .first()
        .map(|(_, report)| format!(", seed {}", report.seed))
        .unwrap_or_default();
    Figure {
        title: format!("{title}{seed}"),
        panels: vec![served, latency],
    }
}

/// Returns a band for each fault. If a fault is not in every run, its name says in which.
fn fault_bands(runs: &[(&str, &Report)]) -> Vec<Series> {
    let mut faults: BTreeMap<&FaultPeriod, BTreeSet<&str>> = BTreeMap::new();
    for (name, report) in runs {
        for fault in report.measurements.faults() {
            faults.entry(fault).or_default().insert(name);
        }
    }

    let mut bands = Vec::new();
    for (fault, names) in &faults {
        let [from_s, until_s] = [fault.from_ns, fault.until_ns].map(|ns| (ns as f64 / 1e7).round() / 100.0);
        let mut name = if until_s > from_s {
            format!("{from_s}–{until_s} s: {}", fault.name)
        } else {
            format!("{from_s} s: {}", fault.name)
        };
        if faults.len() > NAMED_FAULTS_MAX {
            name = format!("{} faults", faults.len());
        } else if names.len() < runs.len() {
            name += &format!(" ({})", Vec::from_iter(names.iter().copied()).join("; "));
        }
        bands.push(Series::new(
            &name,
            0,
            Style::Band,
            [(from_s, 0.0), (until_s, 0.0)],
        ));
    }
    bands
}

fn throughput(entries: &[TimelineEntry]) -> f64 {
    let requests: f64 = entries.iter().map(|entry| entry.requests as f64).sum();
    requests * ENTRIES_PER_SECOND as f64 / entries.len() as f64
}

fn highest_p99_ms(entries: &[TimelineEntry]) -> f64 {
    let highest_us = entries.iter().filter_map(|entry| entry.p99_us).max();
    highest_us.map_or(f64::NAN, |us| us as f64 / 1_000.0)
}

fn latency_scale(runs: &[(&str, &Report)]) -> Scale {
    let latencies = runs
        .iter()
        .flat_map(|(_, report)| &report.timeline)
        .filter_map(|entry| entry.p99_us);
    match (latencies.clone().min(), latencies.max()) {
        (Some(min), Some(max)) if max / LINEAR_RATIO_MAX > min => Scale::Logarithmic,
        _ => Scale::Linear,
    }
}
