//! The figures that changed code reports, and the settings that it has not read.

use std::collections::{BTreeMap, BTreeSet};

use experiment::{Histogram, Kind, Run, declarations};

use super::{Report, Verdict};
use crate::scenario::file::ScenarioFile;
use crate::util::words::and;

/// A figure of a counter or a distribution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Statistic {
    Sum,
    Count,
    Mean,
    Percentile(u64),
}

const OF_DISTRIBUTIONS: [(&str, Statistic); 5] = [
    ("count", Statistic::Count),
    ("mean", Statistic::Mean),
    ("p50", Statistic::Percentile(50)),
    ("p99", Statistic::Percentile(99)),
    ("max", Statistic::Percentile(100)),
];

/// Returns each figure that this build's code reports, with the name of its measurement.
pub fn experiment_figures() -> BTreeMap<String, (&'static str, Statistic)> {
    let mut figures = BTreeMap::new();
    for declared in declarations() {
        let name = declared.name;
        match declared.kind {
            Kind::Setting(_) => {}
            Kind::Counter => _ = figures.insert(name.to_owned(), (name, Statistic::Sum)),
            Kind::Distribution => {
                // Plots and tables recognize a time by the end of its name.
                let stem = name.strip_suffix("_us").unwrap_or(name);
                for (word, statistic) in OF_DISTRIBUTIONS {
                    let unit = if statistic == Statistic::Count {
                        ""
                    } else {
                        &name[stem.len()..]
                    };
                    figures.insert(format!("{stem}_{word}{unit}"), (name, statistic));
                }
            }
        }
    }
    figures
}

pub(crate) fn figures_of(run: &Run) -> BTreeMap<String, Option<f64>> {
    let measurements = run.measurements();
    let mut figures = BTreeMap::new();
    for (figure, (name, statistic)) in experiment_figures() {
        figures.insert(
            figure,
            statistic.of(measurements.get(name).unwrap_or(&Histogram::new())),
        );
    }
    figures
}

impl Report {
    /// Fails a run that has not read one of its settings, and so has not tested the change behind it. Many runs
    /// use [`SettingsCoverage`] instead, because one of them need not reach every change.
    pub fn require_settings_read(&mut self) {
        if self.expectations_hold && !self.measurements.unread_settings.is_empty() {
            self.measurements.fails_for_unread_settings = true;
            self.expectations_hold = false;
            self.verdict = Verdict::Red;
        }
    }
}

/// Which of the stated settings of `[experiment]` a set of runs has read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingsCoverage {
    stated: BTreeSet<String>,
    read: BTreeSet<String>,
}

impl SettingsCoverage {
    /// Adds a run of `scenario`.
    pub fn add(&mut self, scenario: &ScenarioFile, report: &Report) {
        for name in scenario.experiment.keys() {
            self.stated.insert(name.clone());
            if !report.measurements.unread_settings.contains(name) {
                self.read.insert(name.clone());
            }
        }
    }

    /// Explains why the runs have not tested a change, if none of them has read its setting.
    pub fn gap(&self) -> Option<String> {
        let unread = Vec::from_iter(self.stated.difference(&self.read).cloned());
        (!unread.is_empty()).then(|| describe_unread("no run read", &unread))
    }
}

pub(crate) fn describe_unread(subject: &str, names: &[String]) -> String {
    format!(
        "the change was not tested: {subject} {}; add the faults or requests that reach its `setting!`, or leave \
         it out",
        and(names.iter().map(|name| format!("experiment.{name}")))
    )
}

impl Statistic {
    /// Percentiles are nearest-rank. Returns `None` if there is no sample to take one, or a mean, from.
    pub fn of(self, histogram: &Histogram) -> Option<f64> {
        let count: u64 = histogram.values().sum();
        let sum = || {
            histogram
                .iter()
                .fold(0.0, |sum, (value, times)| sum + *value as f64 * *times as f64)
        };
        match self {
            Self::Sum => Some(sum()),
            Self::Count => Some(count as f64),
            Self::Mean => (count > 0).then(|| sum() / count as f64),
            Self::Percentile(percent) => {
                let rank = (count * percent).div_ceil(100);
                let mut seen = 0;
                for (value, times) in histogram {
                    seen += times;
                    if seen >= rank {
                        return Some(*value as f64);
                    }
                }
                None
            }
        }
    }
}
