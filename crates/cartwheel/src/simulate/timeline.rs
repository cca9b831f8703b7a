//! Plots of successful requests and their latency over simulated time.

use std::path::Path;

use anyhow::Result;
use cartwheel_plot::{Figure, Panel, Scale, Series, Style};
use cartwheel_sim::internal::Scenario;
use cartwheel_sim::scenario::Span;
use cartwheel_sim::{Report, TimelineEntry};

use crate::common::files;

/// The resolution of a report's timeline.
const ENTRIES_PER_SECOND: usize = 4;

/// In longer runs, each point aggregates several entries.
const POINTS_MAX: usize = 60;

/// Writes a plot with one named line per run, ending at the scenario's `duration`.
pub fn write(path: &Path, scenario: &Scenario, runs: &[(&str, &Report)]) -> Result<()> {
    files::write_plot(path, &figure(&scenario.name, scenario.duration, runs))
}

pub fn figure(title: &str, duration: Span, runs: &[(&str, &Report)]) -> Figure {
    let entries = (duration.ns() * ENTRIES_PER_SECOND as u64).div_ceil(1_000_000_000) as usize;
    let per_point = entries.div_ceil(POINTS_MAX);
    let panel = |title: &str, y, of: fn(&[TimelineEntry]) -> f64| {
        let line = |(colour, (name, report)): (usize, &(&str, &Report))| {
            let points = report.timeline[..entries.min(report.timeline.len())].chunks(per_point);
            Series::new(
                name,
                colour,
                Style::Line,
                points.map(|chunk| (chunk[0].from_ms as f64 / 1_000.0, of(chunk))),
            )
        };
        let series = runs.iter().enumerate().map(line).collect();
        Panel {
            title: title.into(),
            x_label: "simulated time (s)".into(),
            x: Scale::Linear,
            y,
            series,
        }
    };
    let served = panel("successful requests (per second)", Scale::Linear, |entries| {
        entries.iter().map(|entry| entry.requests as f64).sum::<f64>() * ENTRIES_PER_SECOND as f64
            / entries.len() as f64
    });
    let latencies = || {
        runs.iter()
            .flat_map(|(_, report)| &report.timeline)
            .filter_map(|entry| entry.p99_us)
    };
    let is_wide = latencies()
        .max()
        .zip(latencies().min())
        .is_some_and(|(max, min)| max / 30 > min);
    let scale = if is_wide {
        Scale::Logarithmic
    } else {
        Scale::Linear
    };
    let latency = panel("99th percentile of their latency (ms)", scale, |entries| {
        entries
            .iter()
            .filter_map(|entry| entry.p99_us)
            .max()
            .map_or(f64::NAN, |us| us as f64 / 1_000.0)
    });
    let seed = runs
        .first()
        .map(|(_, report)| format!(", seed {}", report.seed))
        .unwrap_or_default();
    Figure {
        title: format!("{title}{seed}"),
        panels: vec![served, latency],
    }
}
