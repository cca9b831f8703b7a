//! Data that some plots need beyond a sweep's rows: per-request distributions and run timelines.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cartwheel_sim::internal::Scenario;
use cartwheel_sim::scenario::Span;
use cartwheel_sim::{OperationRow, Report};
use hdrhistogram::Histogram;

/// Gives the histograms a precision of 1 %.
const SIGNIFICANT_DIGITS: u8 = 2;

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
    keeps_first_runs: bool,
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
    pub duration: Span,
    pub report: Report,
}

impl FirstRun {
    fn new(number: u64, duration: Span, mut report: Report) -> Self {
        // Next to a longer run, the time after the clients stopped would look like an outage.
        report
            .timeline
            .retain(|entry| entry.from_ms * 1_000_000 < duration.ns());
        Self {
            number,
            duration,
            report,
        }
    }
}

impl Samples {
    /// Creates a collector for the quantities in `names`, ignoring any that are not [`REQUEST_QUANTITIES`].
    pub fn new(names: &[String], keeps_first_runs: bool, runs_per_combination: u64) -> Self {
        let quantities = REQUEST_QUANTITIES
            .into_iter()
            .filter(|quantity| names.iter().any(|name| name == quantity.name))
            .collect();
        Self {
            quantities,
            keeps_first_runs,
            runs_per_combination,
            collected: Mutex::default(),
        }
    }

    /// Calls `simulate` for run number `run`, passing an observer if one is needed.
    pub fn collect(
        &self,
        run: u64,
        scenario: &Scenario,
        simulate: impl FnOnce(Option<&mut dyn FnMut(&OperationRow<'_>)>) -> Option<Report>,
    ) -> Option<Report> {
        let empty = || Histogram::new(SIGNIFICANT_DIGITS).expect("the precision is valid");
        let mut histograms: Vec<Histogram<u64>> = self.quantities.iter().map(|_| empty()).collect();
        let mut record = |row: &OperationRow<'_>| {
            for (quantity, histogram) in self.quantities.iter().zip(&mut histograms) {
                if row.outcome == "ok"
                    && let Some(value) = (quantity.value)(row)
                {
                    histogram.record(value).expect("the histogram grows as needed");
                }
            }
        };
        let report = simulate((!self.quantities.is_empty()).then_some(&mut record))?;

        let combination = run / self.runs_per_combination;
        let mut collected = self.collected();
        for (quantity, histogram) in self.quantities.iter().zip(histograms) {
            *collected
                .histograms
                .entry((combination, quantity.name))
                .or_insert_with(empty) += histogram;
        }

        let earlier = collected.first_runs.get(&combination);
        if self.keeps_first_runs && earlier.is_none_or(|first| run < first.number) {
            let first = FirstRun::new(run, scenario.duration, report.clone());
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
        self.collected.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
