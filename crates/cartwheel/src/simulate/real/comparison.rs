//! Comparison of a real run's metrics with those of a simulated run of the same scenario and seed.

use std::fmt;

use cartwheel_cli::table::Table;
use cartwheel_real::Report;
use cartwheel_sim::report::Failures;
use cartwheel_sim::scenario::Counter;
use serde::{Serialize, Serializer};
use serde_json::Value;

const COUNTERS: [Counter; 7] = [
    Counter::MissedVisits,
    Counter::StaleReads,
    Counter::SiblingReads,
    Counter::HintsStored,
    Counter::HintsDelivered,
    Counter::SloppyWrites,
    Counter::ReadRepairs,
];

/// Serializes as the real run's report with two additional fields.
#[derive(Serialize)]
pub struct Comparison {
    #[serde(flatten)]
    real: Report,
    simulated: cartwheel_sim::Report,
    #[serde(rename = "comparison", serialize_with = "as_map")]
    figures: Vec<(String, Figure)>,
}

/// One metric in both runs. A value is null if that run has no data for it.
#[derive(Serialize)]
struct Figure {
    simulated: Value,
    real: Value,
}

impl Comparison {
    pub fn new(real: Report, simulated: cartwheel_sim::Report) -> Self {
        let reports = [serde_json::to_value(&simulated), serde_json::to_value(&real)]
            .map(|report| report.expect("reports serialize to JSON"));
        let figures = paths().into_iter().map(|path| {
            let [simulated, real] = reports.each_ref().map(|report| metric(report, &path));
            (path, Figure { simulated, real })
        });
        Self {
            figures: figures.collect(),
            real,
            simulated,
        }
    }
}

/// Returns the value at a dotted `path` in a serialized report.
fn metric(report: &Value, path: &str) -> Value {
    match path.split('.').try_fold(report, |parent, name| parent.get(name)) {
        Some(value) => value.clone(),
        // Reports omit counters that are 0.
        None if path.starts_with("counters.") => Value::from(0),
        None => Value::Null,
    }
}

/// Returns the JSON paths of the metrics, which are the same in both reports.
fn paths() -> Vec<String> {
    let mut paths = Vec::from(["availability", "visits", "visits_succeeded"].map(String::from));
    for kind in ["gets", "puts"] {
        paths.push(format!("{kind}.attempted"));
        paths.extend(
            Failures::default()
                .by_reason()
                .map(|(reason, _)| format!("{kind}.failed.{reason}")),
        );
        paths.extend(["p50_us", "p99_us"].map(|quantile| format!("{kind}.latency.{quantile}")));
    }
    paths.extend(COUNTERS.map(|counter| format!("counters.{}", counter.name())));
    paths.extend(["read_your_writes_violations", "monotonic_reads_violations"].map(String::from));
    paths
}

fn as_map<S: Serializer>(figures: &[(String, Figure)], to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(figures.iter().map(|(path, figure)| (path, figure)))
}

/// Returns the simulated value, the real one, and their difference.
fn cells(path: &str, figure: &Figure) -> [String; 3] {
    let values = [&figure.simulated, &figure.real].map(Value::as_f64);
    let is_share = path == "availability";
    let text = |value: f64| {
        if is_share {
            format!("{:.2} %", value * 100.0)
        } else {
            value.to_string()
        }
    };

    let difference = match values {
        [Some(simulated), Some(real)] if is_share => format!("{:+.2} points", (real - simulated) * 100.0),
        [Some(simulated), Some(real)] if simulated > 0.0 => {
            format!("{:+.0} %", (real / simulated - 1.0) * 100.0)
        }
        _ => String::new(),
    };
    let [simulated, real] = values.map(|value| value.map(text).unwrap_or_default());
    [simulated, real, difference]
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = Table::new(["figure", "simulated", "real", "difference"]);
        for (path, figure) in &self.figures {
            let is_unseen_failure = path.contains(".failed.") && figure.simulated == 0 && figure.real == 0;
            if !is_unseen_failure {
                table.push([path.clone()].into_iter().chain(cells(path, figure)).collect());
            }
        }
        write!(f, "{}\n\n{table}\n\n", self.real)?;

        let only_simulated: Vec<String> = self
            .real
            .left_out
            .keys()
            .map(ToString::to_string)
            .chain(self.real.ignored.keys().map(ToString::to_string))
            .collect();
        if !only_simulated.is_empty() {
            writeln!(
                f,
                "THE RUNS ARE NOT ALIKE: only the simulated one had {}.",
                only_simulated.join(", ")
            )?;
        }
        write!(
            f,
            "The verdict of the simulated run is {}.",
            self.simulated.verdict
        )
    }
}
