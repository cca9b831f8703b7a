//! Data that some plots need beyond a sweep's rows: per-request distributions and run timelines.

use std::collections::BTreeMap;

use cartwheel_sim::scenario::Span;
use cartwheel_sim::{Observers, OperationRow, Report, ScenarioFile};
use hdrhistogram::Histogram;
use parking_lot::{Mutex, MutexGuard};

use super::intervals::{CountIntervals, Course, RequestIntervals};
use crate::timeline::Timeline;

/// Gives the histograms a precision of 0.1 %, which is less than a pixel.
const SIGNIFICANT_DIGITS: u8 = 3;

/// A quantity that a successful request can have.
#[derive(Clone, Copy)]
pub struct RequestQuantity {
    pub name: &'static str,
    value: fn(&OperationRow<'_>) -> Option<u64>,
}

pub const REQUEST_QUANTITIES: [RequestQuantity; 3] = [
    RequestQuantity {
        name: "get_latency_us",
        value: |row| (row.kind == "get").then_some(row.latency_us),
    },
    RequestQuantity {
        name: "put_latency_us",
        value: |row| (row.kind != "get").then_some(row.latency_us),
    },
    RequestQuantity {
        name: "behind_us",
        value: |row| Some(row.staleness?.time_us),
    },
];

#[derive(Default)]
pub struct Samples {
    quantities: Vec<RequestQuantity>,
    /// The longest duration of any combination, if their timelines are wanted.
    longest: Option<Span>,
    runs_per_combination: u64,
    collected: Mutex<Collected>,
}

#[derive(Default)]
struct Collected {
    /// Keyed by combination and quantity.
    histograms: BTreeMap<(u64, &'static str), Histogram<u64>>,
    /// Keyed by combination.
    first_runs: BTreeMap<u64, FirstRun>,
}

/// The run of a combination that has the lowest number.
#[derive(Clone)]
pub struct FirstRun {
    number: u64,
    pub report: Report,
    pub timeline: Timeline,
    requests: RequestIntervals,
    counts: CountIntervals,
}

impl FirstRun {
    /// Returns `None` if `column` has only one value for the whole run.
    pub fn course(&self, column: &str) -> Option<Course> {
        let of_requests = self.requests.course(column);
        of_requests.or_else(|| self.counts.course(column, &self.report))
    }
}

impl Samples {
    /// Creates a collector for the quantities in `names`, ignoring any that are not [`REQUEST_QUANTITIES`].
    pub fn new(names: &[String], longest: Option<Span>, runs_per_combination: u64) -> Self {
        let quantities = REQUEST_QUANTITIES
            .into_iter()
            .filter(|quantity| names.iter().any(|name| name == quantity.name))
            .collect();
        Self {
            quantities,
            longest,
            runs_per_combination,
            collected: Mutex::default(),
        }
    }

    pub fn needs_operations(&self) -> bool {
        self.longest.is_some() || !self.quantities.is_empty()
    }

    /// Calls `simulate` for run number `run`, with the observers that are needed.
    pub fn collect(
        &self,
        run: u64,
        scenario: &ScenarioFile,
        simulate: impl FnOnce(Observers<'_>) -> Option<Report>,
    ) -> Option<Report> {
        let empty = || Histogram::new(SIGNIFICANT_DIGITS).expect("the precision is valid");
        let mut histograms: Vec<Histogram<u64>> = self.quantities.iter().map(|_| empty()).collect();
        let mut timeline = self
            .longest
            .map(|longest| Timeline::new(scenario.duration, longest));
        let ticks = timeline.as_ref().map(|timeline| timeline.ticks);
        let mut requests = ticks.map(RequestIntervals::new);
        let mut counts = ticks.map(CountIntervals::new);

        let mut on_totals = |totals| counts.as_mut().map_or(u64::MAX, |counts| counts.record(totals));
        let mut record = |row: &OperationRow<'_>| {
            if let Some((timeline, requests)) = timeline.as_mut().zip(requests.as_mut()) {
                timeline.record(row);
                requests.record(row);
            }
            for (quantity, histogram) in self.quantities.iter().zip(&mut histograms) {
                if row.outcome == "ok"
                    && let Some(value) = (quantity.value)(row)
                {
                    histogram.record(value).expect("the histogram grows as needed");
                }
            }
        };
        let mut observers = Observers::default();
        observers.on_operation = self.needs_operations().then_some(&mut record);
        observers.on_totals = ticks.is_some().then_some(&mut on_totals);
        let report = simulate(observers)?;

        let combination = run / self.runs_per_combination;
        let mut collected = self.collected();
        for (quantity, histogram) in self.quantities.iter().zip(histograms) {
            *collected
                .histograms
                .entry((combination, quantity.name))
                .or_insert_with(empty) += histogram;
        }

        let earlier = collected.first_runs.get(&combination);
        if let (Some(timeline), Some(requests), Some(counts)) = (timeline, requests, counts)
            && earlier.is_none_or(|first| run < first.number)
        {
            let first = FirstRun {
                number: run,
                report: report.clone(),
                timeline,
                requests,
                counts,
            };
            collected.first_runs.insert(combination, first);
        }
        Some(report)
    }

    /// Returns the sorted values of a quantity with their counts, for the combination that `run` belongs to.
    pub fn distribution(&self, run: u64, name: &'static str) -> Vec<(f64, u64)> {
        let collected = self.collected();
        let histogram = collected.histograms.get(&(run / self.runs_per_combination, name));
        let values = histogram.into_iter().flat_map(Histogram::iter_recorded);
        values
            .map(|bin| (bin.value_iterated_to() as f64, bin.count_at_value()))
            .collect()
    }

    pub fn first_runs(&self) -> Vec<FirstRun> {
        self.collected().first_runs.values().cloned().collect()
    }

    fn collected(&self) -> MutexGuard<'_, Collected> {
        self.collected.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timeline::{self, Line};

    /// The seeds draw the durations, most of which are no multiple of an interval.
    #[test]
    fn every_point_of_a_plot_equals_a_recount_of_the_operations() {
        for seed in 0..3 {
            let durations_ms = [700 + 9_377 * seed, 1_300 + 21_013 * seed];
            let longest = Span::from_ms(durations_ms[1]);
            let samples = Samples::new(&["get_latency_us".into()], Some(longest), 2);

            let mut operations = vec![Vec::new(); 4];
            for (run, rows) in (0..).zip(&mut operations) {
                let scenario: ScenarioFile = format!(
                    "duration = '{}ms'
                    cluster = {{ nodes = 3, anti_entropy = false }}
                    network.latency = {{ pareto = {{ min = '1ms', alpha = 2 }} }}
                    workload.registers = {{ read = 1, rate = 20 }}",
                    durations_ms[run as usize / 2]
                )
                .parse()
                .unwrap();
                samples.collect(run, &scenario, |observers| {
                    let record = observers.on_operation?;
                    let mut both = |row: &OperationRow<'_>| {
                        record(row);
                        rows.extend((row.outcome == "ok").then_some((row.end_us, row.latency_us)));
                    };
                    let mut observers = Observers::default();
                    observers.on_operation = Some(&mut both);
                    Some(scenario.run_observed(seed + run, observers))
                });
            }

            for (index, first) in samples.first_runs().iter().enumerate() {
                check_timeline(first, &operations[2 * index], 1_000 * durations_ms[index]);
                check_distribution(&samples, 2 * index as u64, &operations[2 * index..][..2].concat());
            }
        }
    }

    fn check_timeline(FirstRun { report, timeline, .. }: &FirstRun, rows: &[(u64, u64)], end_us: u64) {
        let figure = timeline::figure(
            "",
            &[Line {
                name: "",
                report,
                timeline,
            }],
        );
        let [served, p99] = [0, 1].map(|panel| &figure.panels[panel].series[0].points);
        let mut starts_us = Vec::from_iter(served.iter().map(|point| (point.x * 1e6).round() as u64));
        starts_us.push(end_us);

        for (index, bounds) in starts_us.windows(2).enumerate() {
            let inside = rows
                .iter()
                .filter(|(end_us, _)| (bounds[0]..bounds[1]).contains(end_us));
            let mut latencies = Vec::from_iter(inside.map(|(_, us)| *us));
            latencies.sort_unstable();

            let rate = latencies.len() as f64 * 1e6 / (bounds[1] - bounds[0]) as f64;
            assert!((served[index].y - rate).abs() < 1e-6);
            match (latencies.len() * 99).div_ceil(100) {
                0 => assert!(p99[index].y.is_nan()),
                rank => assert_eq!(p99[index].y, latencies[rank - 1] as f64 / 1e3),
            }
        }
    }

    fn check_distribution(samples: &Samples, run: u64, rows: &[(u64, u64)]) {
        let mut plotted = 0;
        for (value, count) in samples.distribution(run, "get_latency_us") {
            plotted += count as usize;
            assert_eq!(plotted, rows.iter().filter(|(_, us)| *us as f64 <= value).count());
        }
        assert_eq!(plotted, rows.len());
    }
}
