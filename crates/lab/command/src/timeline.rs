//! Plots of successful requests, their latency and the faults over simulated time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use anyhow::Result;
use cartwheel_cli::files;
use cartwheel_plot::{Figure, Panel, Scale, Series, Style};
use cartwheel_sim::report::{FaultPeriod, Statistic};
use cartwheel_sim::scenario::Span;
use cartwheel_sim::{OperationRow, Report};

/// The interval of a point is a multiple of this.
const STEP_US: u64 = 250_000;

const POINTS_MAX: u64 = 60;

/// Latencies get a logarithmic axis if the highest exceeds the lowest by more than this factor.
const LINEAR_RATIO_MAX: f64 = 30.0;

/// More faults than this share one entry in the legend.
const NAMED_FAULTS_MAX: usize = 8;

/// The division of a run's `duration` into intervals, of which only the last can be shorter.
#[derive(Clone, Copy)]
pub struct Ticks {
    interval_us: u64,
    end_us: u64,
}

/// The latencies of a run's successful requests, by the interval in which they ended.
#[derive(Clone)]
pub struct Timeline {
    pub ticks: Ticks,
    /// Percentiles cannot be merged, so each interval keeps the count of every latency.
    intervals: Vec<BTreeMap<u64, u64>>,
}

/// One line of a plot.
pub struct Line<'a> {
    pub name: &'a str,
    pub report: &'a Report,
    pub timeline: &'a Timeline,
}

impl Ticks {
    /// `longest` is the duration of the longest run in the same plot, so that all have the same intervals.
    pub fn new(duration: Span, longest: Span) -> Self {
        Self {
            interval_us: longest.ns().div_ceil(1_000 * STEP_US * POINTS_MAX) * STEP_US,
            end_us: duration.ns().div_ceil(1_000),
        }
    }

    pub fn count(self) -> usize {
        self.end_us.div_ceil(self.interval_us) as usize
    }

    /// Returns the interval of a time, or `None` after the last one.
    pub fn index(self, at_us: u64) -> Option<usize> {
        (at_us < self.end_us).then(|| (at_us / self.interval_us) as usize)
    }

    pub fn bounds_us(self, index: usize) -> Range<u64> {
        let start = index as u64 * self.interval_us;
        start..self.end_us.min(start + self.interval_us)
    }

    pub fn start_s(self, index: usize) -> f64 {
        self.bounds_us(index).start as f64 / 1e6
    }

    pub fn seconds(self, index: usize) -> f64 {
        let Range { start, end } = self.bounds_us(index);
        (end - start) as f64 / 1e6
    }
}

impl Timeline {
    /// See [`Ticks::new`] for `longest`.
    pub fn new(duration: Span, longest: Span) -> Self {
        let ticks = Ticks::new(duration, longest);
        Self {
            ticks,
            intervals: vec![BTreeMap::new(); ticks.count()],
        }
    }

    pub fn record(&mut self, row: &OperationRow<'_>) {
        if row.outcome == "ok"
            && let Some(index) = self.ticks.index(row.end_us)
        {
            *self.intervals[index].entry(row.latency_us).or_default() += 1;
        }
    }

    /// Returns the start of each interval in seconds, its requests per second, and their p99 in milliseconds.
    fn points(&self) -> impl Iterator<Item = [f64; 3]> {
        self.intervals.iter().enumerate().map(|(index, latencies)| {
            let requests: u64 = latencies.values().sum();
            let p99_us = Statistic::Percentile(99).of(latencies).unwrap_or(f64::NAN);
            [
                self.ticks.start_s(index),
                requests as f64 / self.ticks.seconds(index),
                p99_us / 1e3,
            ]
        })
    }
}

pub fn write(path: &Path, title: &str, lines: &[Line<'_>]) -> Result<()> {
    files::write_plot(path, &figure(title, lines))
}

pub fn figure(title: &str, lines: &[Line<'_>]) -> Figure {
    let of_requests = |title: &str, y, value: usize| {
        let mut series = Vec::new();
        for (colour, line) in lines.iter().enumerate() {
            let points = line.timeline.points().map(|point| (point[0], point[value]));
            series.push(Series::new(line.name, colour, Style::Line, points));
        }
        panel(title, y, series, lines)
    };
    let served = of_requests("successful requests (per second)", Scale::Linear, 1);
    let latency = of_requests("99th percentile of their latency (ms)", latency_scale(lines), 2);

    let seed = lines
        .first()
        .map(|line| format!(", seed {}", line.report.seed))
        .unwrap_or_default();
    Figure {
        title: format!("{title}{seed}"),
        panels: vec![served, latency],
    }
}

/// Returns a panel with `series` and the faults of `lines`.
pub fn panel(title: &str, y: Scale, mut series: Vec<Series>, lines: &[Line<'_>]) -> Panel {
    series.extend(fault_bands(lines));
    Panel {
        title: title.into(),
        x_label: "simulated time (s)".into(),
        x: Scale::Linear,
        y,
        series,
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
