//! Plots of successful requests, their latency and the faults over simulated time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;
use cartwheel_plot::{Figure, Panel, Scale, Series, Style};
use cartwheel_sim::report::{FaultPeriod, Statistic};
use cartwheel_sim::scenario::Span;
use cartwheel_sim::{OperationRow, Report};

use crate::common::files;

/// The interval of a point is a multiple of this.
const STEP_US: u64 = 250_000;

const POINTS_MAX: u64 = 60;

/// Latencies get a logarithmic axis if the highest exceeds the lowest by more than this factor.
const LINEAR_RATIO_MAX: f64 = 30.0;

/// More faults than this share one entry in the legend.
const NAMED_FAULTS_MAX: usize = 8;

/// The latencies of a run's successful requests, by the interval in which they ended.
#[derive(Clone)]
pub struct Timeline {
    interval_us: u64,
    end_us: u64,
    /// Percentiles cannot be merged, so each interval keeps the count of every latency.
    intervals: Vec<BTreeMap<u64, u64>>,
}

/// One line of a plot.
pub struct Line<'a> {
    pub name: &'a str,
    pub report: &'a Report,
    pub timeline: &'a Timeline,
}

impl Timeline {
    /// `longest` is the duration of the longest run in the same plot, so that all have the same intervals.
    pub fn new(duration: Span, longest: Span) -> Self {
        let end_us = duration.ns().div_ceil(1_000);
        let interval_us = longest.ns().div_ceil(1_000 * STEP_US * POINTS_MAX) * STEP_US;
        Self {
            interval_us,
            end_us,
            intervals: vec![BTreeMap::new(); end_us.div_ceil(interval_us) as usize],
        }
    }

    pub fn record(&mut self, row: &OperationRow<'_>) {
        if row.outcome == "ok" && row.end_us < self.end_us {
            let interval = &mut self.intervals[(row.end_us / self.interval_us) as usize];
            *interval.entry(row.latency_us).or_default() += 1;
        }
    }

    /// Returns the start of each interval in seconds, its requests per second, and their p99 in milliseconds.
    fn points(&self) -> impl Iterator<Item = [f64; 3]> {
        (0..).zip(&self.intervals).map(|(index, latencies)| {
            let from_us = index * self.interval_us;
            let seconds = self.interval_us.min(self.end_us - from_us) as f64 / 1e6;
            let requests: u64 = latencies.values().sum();
            let p99_us = Statistic::Percentile(99).of(latencies).unwrap_or(f64::NAN);
            [from_us as f64 / 1e6, requests as f64 / seconds, p99_us / 1e3]
        })
    }
}

pub fn write(path: &Path, title: &str, lines: &[Line<'_>]) -> Result<()> {
    files::write_plot(path, &figure(title, lines))
}

pub fn figure(title: &str, lines: &[Line<'_>]) -> Figure {
    let panel = |title: &str, y, value: usize| {
        let mut series = Vec::new();
        for (colour, line) in lines.iter().enumerate() {
            let points = line.timeline.points().map(|point| (point[0], point[value]));
            series.push(Series::new(line.name, colour, Style::Line, points));
        }
        series.extend(fault_bands(lines));
        Panel {
            title: title.into(),
            x_label: "simulated time (s)".into(),
            x: Scale::Linear,
            y,
            series,
        }
    };
    let served = panel("successful requests (per second)", Scale::Linear, 1);
    let latency = panel("99th percentile of their latency (ms)", latency_scale(lines), 2);

    let seed = lines
        .first()
        .map(|line| format!(", seed {}", line.report.seed))
        .unwrap_or_default();
    Figure {
        title: format!("{title}{seed}"),
        panels: vec![served, latency],
    }
}

/// Returns a band for each fault. If a fault is not in every run, its name says in which.
fn fault_bands(runs: &[Line<'_>]) -> Vec<Series> {
    let mut faults: BTreeMap<&FaultPeriod, BTreeSet<&str>> = BTreeMap::new();
    for Line { name, report, .. } in runs {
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

fn latency_scale(lines: &[Line<'_>]) -> Scale {
    let points = lines.iter().flat_map(|line| line.timeline.points());
    // Both folds ignore the NaN of an empty interval.
    let latencies = Vec::from_iter(points.map(|[.., p99_ms]| p99_ms));
    let min = latencies.iter().copied().fold(f64::INFINITY, f64::min);
    let max = latencies.iter().copied().fold(0.0, f64::max);
    if min > 0.0 && max > LINEAR_RATIO_MAX * min {
        Scale::Logarithmic
    } else {
        Scale::Linear
    }
}
