//! The values that a sweep's columns have in each interval of one run.

use std::collections::BTreeMap;

use cartwheel_sim::report::{Requests, Statistic};
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::{OperationRow, Report, Totals};

use super::measure::own_figure;
use crate::timeline::Ticks;

/// How often each value occurred.
type Histogram = BTreeMap<u64, u64>;

const LATENCIES: [(&str, Statistic); 5] = [
    ("mean_us", Statistic::Mean),
    ("p50_us", Statistic::Percentile(50)),
    ("p95_us", Statistic::Percentile(95)),
    ("p99_us", Statistic::Percentile(99)),
    ("max_us", Statistic::Percentile(100)),
];

/// The requests that ended in each interval.
#[derive(Clone)]
pub struct RequestIntervals {
    ticks: Ticks,
    /// The gets and the puts of each interval.
    intervals: Vec<[Ended; 2]>,
}

#[derive(Clone, Default)]
struct Ended {
    outcomes: BTreeMap<&'static str, u64>,
    /// Those of the successful requests, in microseconds.
    latencies: Histogram,
}

/// What the simulator and changed code have counted in each interval.
#[derive(Clone)]
pub struct CountIntervals {
    ticks: Ticks,
    intervals: Vec<Totals>,
    /// The totals of the last call, which began an interval.
    last: Option<Totals>,
}

/// The values of a column in each interval. NaN stands for no value.
pub enum Course {
    /// Numbers of events, which grow with the length of an interval.
    Counts(Vec<f64>),
    Levels(Vec<f64>),
}

impl RequestIntervals {
    pub fn new(ticks: Ticks) -> Self {
        Self {
            ticks,
            intervals: vec![Default::default(); ticks.count()],
        }
    }

    pub fn record(&mut self, row: &OperationRow<'_>) {
        let Some(index) = self.ticks.index(row.end_us) else {
            return;
        };
        let ended = &mut self.intervals[index][usize::from(row.kind != "get")];
        *ended.outcomes.entry(row.outcome).or_default() += 1;
        if row.outcome == "ok" {
            *ended.latencies.entry(row.latency_us).or_default() += 1;
        }
    }

    /// Returns `None` if `column` is not about requests.
    pub fn course(&self, column: &str) -> Option<Course> {
        let both = |outcome| self.values(|[gets, puts]| gets.count(outcome) + puts.count(outcome));
        match column {
            "operations" => return Some(Course::Counts(both(None))),
            "operations_succeeded" => return Some(Course::Counts(both(Some("ok")))),
            "availability" => {
                let pairs = both(Some("ok")).into_iter().zip(both(None));
                return Some(Course::Levels(pairs.map(|(ok, all)| ok / all).collect()));
            }
            _ => {}
        }

        let (kind, rest) = [(0, "get"), (1, "put")]
            .into_iter()
            .find_map(|(kind, prefix)| Some((kind, column.strip_prefix(prefix)?)))?;
        if let Some((_, statistic)) = LATENCIES
            .iter()
            .find(|(name, _)| rest.strip_prefix('_') == Some(name))
        {
            let latency = |ended: &[Ended; 2]| statistic.of(&ended[kind].latencies).unwrap_or(f64::NAN);
            return Some(Course::Levels(self.values(latency)));
        }

        let outcome = match rest {
            "s" => None,
            "s_succeeded" => Some("ok"),
            _ => {
                let mut reasons = Requests::default().failed.by_reason().into_iter();
                Some(
                    reasons
                        .find(|(reason, _)| rest.strip_prefix("s_failed_") == Some(reason))?
                        .0,
                )
            }
        };
        Some(Course::Counts(self.values(|ended| ended[kind].count(outcome))))
    }

    fn values(&self, value: impl Fn(&[Ended; 2]) -> f64) -> Vec<f64> {
        self.intervals.iter().map(value).collect()
    }
}

impl Ended {
    /// Counts the requests with `outcome`, or all.
    fn count(&self, outcome: Option<&str>) -> f64 {
        match outcome {
            Some(outcome) => self.outcomes.get(outcome).copied().unwrap_or(0) as f64,
            None => self.outcomes.values().sum::<u64>() as f64,
        }
    }
}

impl CountIntervals {
    pub fn new(ticks: Ticks) -> Self {
        Self {
            ticks,
            intervals: vec![Totals::default(); ticks.count()],
            last: None,
        }
    }

    /// Ends an interval, and returns when the next one ends, in nanoseconds.
    pub fn record(&mut self, totals: Totals) -> u64 {
        if let Some(last) = &self.last
            && let Some(index) = self.ticks.index(last.next_event_ns / 1_000)
        {
            let interval = &mut self.intervals[index];
            interval.counts = increase(&totals.counts, Some(&last.counts));
            for (name, histogram) in &totals.experiment {
                interval
                    .experiment
                    .insert(name, increase(histogram, last.experiment.get(name)));
            }
        }

        let next = self.ticks.index(totals.next_event_ns / 1_000);
        self.last = Some(totals);
        next.map_or(u64::MAX, |index| 1_000 * self.ticks.bounds_us(index).end)
    }

    /// Returns `None` if the run of `report` has not counted `column` as it went along.
    pub fn course(&self, column: &str, report: &Report) -> Option<Course> {
        let last = self.last.as_ref()?;
        if let Some((name, statistic)) = own_figure(column) {
            let value =
                |interval: &Totals| statistic.of(interval.experiment.get(name).unwrap_or(&Histogram::new()));
            let values = self
                .intervals
                .iter()
                .map(|interval| value(interval).unwrap_or(f64::NAN));
            return Some(match statistic {
                Statistic::Sum | Statistic::Count => Course::Counts(values.collect()),
                Statistic::Mean | Statistic::Percentile(_) => Course::Levels(values.collect()),
            });
        }

        let total = *last.counts.get(column)?;
        let counter = Counter::ALL.iter().find(|counter| counter.name() == column);
        if counter.is_some_and(|counter| report.count(*counter) != total) {
            return None;
        }
        let count = |interval: &Totals| interval.counts.get(column).copied().unwrap_or(0) as f64;
        Some(Course::Counts(self.intervals.iter().map(count).collect()))
    }
}

/// Returns the counts that have grown, by how much they have.
fn increase<K: Ord + Clone>(now: &BTreeMap<K, u64>, before: Option<&BTreeMap<K, u64>>) -> BTreeMap<K, u64> {
    let mut grown = BTreeMap::new();
    for (key, &count) in now {
        let earlier = before.and_then(|before| before.get(key)).copied().unwrap_or(0);
        if count > earlier {
            grown.insert(key.clone(), count - earlier);
        }
    }
    grown
}

#[cfg(test)]
mod tests {
    use cartwheel_sim::{Observers, ScenarioFile};

    use super::*;

    #[test]
    fn counts_fall_into_the_intervals_of_their_events_and_add_up() {
        let text = "duration = '1100ms'
            cluster.nodes = 3
            workload.registers = { rate = 40, keys = 3, delete = 0.5 }
            workload.rate_changes = [{ at = '400ms', rate = 0 }]
            fault.crash = { at = '750ms', lasts = '100ms', node = 2 }";
        let scenario: ScenarioFile = text.parse().unwrap();
        let ticks = Ticks::new(scenario.duration, scenario.duration);
        let mut requests = RequestIntervals::new(ticks);
        let mut counts = CountIntervals::new(ticks);
        let mut on_operation = |row: &OperationRow<'_>| requests.record(row);
        let mut on_totals = |totals| counts.record(totals);
        let mut observers = Observers::default();
        observers.on_operation = Some(&mut on_operation);
        observers.on_totals = Some(&mut on_totals);
        let report = scenario.run_observed(1, observers);
        assert_eq!(report.trace_digest, scenario.run(1).trace_digest);

        let values = |column| match requests.course(column).or_else(|| counts.course(column, &report)) {
            Some(Course::Counts(values)) => values,
            _ => Vec::new(),
        };
        assert_eq!(values("crashes"), [0.0, 0.0, 0.0, 1.0, 0.0]);
        assert_eq!(values("puts").iter().sum::<f64>(), report.puts.attempted as f64);
        let bytes = values("bytes_puts");
        assert!(bytes[0] > 0.0 && bytes[2] == 0.0, "{bytes:?}");
        // Only the final checks count these.
        assert!(report.count(Counter::Deletes) > 0 && values("deletes").is_empty());
    }
}
