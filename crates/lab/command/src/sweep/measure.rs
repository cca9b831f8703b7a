//! The columns that a sweep computes from each run's report, such as counters, latencies and invariant
//! violations.

use std::fmt::Debug;

use cartwheel_sim::report::{
    CheckResult, Exemption, Guarantee, NodeLoad, Quantiles, Report, Requests, Service, Statistic, Traffic,
    experiment_figures,
};
use cartwheel_sim::scenario::{Counter, Invariant};

use crate::data_file::frame::{Cell, Column, Kind, count};

/// The column with a sentence for each fault that was never injected.
pub const MISSED_FAULTS: &str = "missed_faults";

/// The column with the command that repeats the run.
pub const REPLAY: &str = "replay";

pub const ORACLES_OFF: &str = "oracles_off";

pub const UNREAD_SETTINGS: &str = "unread_settings";

pub const FIRST_LOSS: &str = "first_loss_us";

pub const SETTLE_NEEDED: &str = "settle_needed_us";

pub struct Measure {
    pub column: Column,
    evaluate: Box<dyn Fn(&Report) -> Cell + Sync>,
}

impl Measure {
    fn new(name: impl Into<String>, kind: Kind, evaluate: impl Fn(&Report) -> Cell + Sync + 'static) -> Self {
        Self {
            column: Column::new(name, kind),
            evaluate: Box::new(evaluate),
        }
    }

    fn count(name: impl Into<String>, of: impl Fn(&Report) -> u64 + Sync + 'static) -> Self {
        Self::new(name, Kind::Int, move |report| count(of(report)))
    }

    pub fn cell(&self, report: &Report) -> Cell {
        (self.evaluate)(report)
    }
}

/// Returns a measure for each of these fields of a report's measurements, under the field's name.
macro_rules! measured {
    ($($field:ident: $kind:ident),* $(,)?) => {
        [$(Measure::new(stringify!($field), Kind::$kind, |report| report.measurements.$field.into())),*]
    };
}

/// Returns all measures, in the order of their columns. Newer columns come last, so that existing ones keep
/// their positions, which is why related measures can be far apart.
pub fn measures() -> Vec<Measure> {
    let mut all = built_in_measures();
    add_experiment_measures(&mut all);
    all
}

fn built_in_measures() -> Vec<Measure> {
    let mut all = basic_measures();
    add_check_measures(&mut all);
    add_measurements(&mut all);
    add_remaining_invariants(&mut all);
    all.extend(
        measured! { throughput_per_s: Float, get_mean_us: Int, put_mean_us: Int, ring_change_us: Int },
    );
    all.extend([
        Measure::new(SETTLE_NEEDED, Kind::Int, |report| {
            report.measurements.settle_needed_us.into()
        }),
        // Only the plan knows the command.
        Measure::new(REPLAY, Kind::Text, |_| Cell::Null),
    ]);
    all.extend(measured! { queued_visits: Int, clients: Int, first_loss_us: Int });
    all.extend(measured! { displaced_writes: Int, undone_writes: Int, final_availability: Float });
    all
}

/// Only a sweep that turns an oracle off has this column.
pub fn oracles_off_measure() -> Measure {
    Measure::new(ORACLES_OFF, Kind::Text, |report| {
        match &report.measurements.oracles_off[..] {
            [] => Cell::Null,
            names => names.join(" ").into(),
        }
    })
}

/// Only a sweep with a setting of `[experiment]` has this column.
pub fn unread_settings_measure() -> Measure {
    Measure::new(UNREAD_SETTINGS, Kind::Text, |report| {
        match &report.measurements.unread_settings[..] {
            [] => Cell::Null,
            names => names.join(" ").into(),
        }
    })
}

/// Returns the measurement of changed code that `column` has, and which figure of it.
pub fn own_figure(column: &str) -> Option<(&'static str, Statistic)> {
    let built_in = built_in_measures();
    let mut figures = experiment_figures().into_iter();
    Some(
        figures
            .find(|(figure, _)| own_column(figure, &built_in) == column)?
            .1,
    )
}

fn own_column(figure: &str, others: &[Measure]) -> String {
    if ["run", "seed"].contains(&figure) || others.iter().any(|measure| measure.column.name == figure) {
        format!("own_{figure}")
    } else {
        figure.to_owned()
    }
}

/// Returns the figures of changed code that have the name of another column, and so have got a prefix.
pub fn renamed_figures(measures: &[Measure]) -> Vec<String> {
    let is_renamed = |figure: &String| {
        measures
            .iter()
            .any(|measure| measure.column.name == format!("own_{figure}"))
    };
    experiment_figures().into_keys().filter(is_renamed).collect()
}

fn add_experiment_measures(all: &mut Vec<Measure>) {
    for (figure, (_, statistic)) in experiment_figures() {
        let name = own_column(&figure, all);
        let kind = if statistic == Statistic::Mean {
            Kind::Float
        } else {
            Kind::Int
        };

        all.push(Measure::new(name, kind, move |report| {
            match report.measurements.experiment.get(&figure) {
                Some(&Some(value)) if kind == Kind::Int => count(value as u64),
                Some(&Some(value)) => value.into(),
                _ => Cell::Null,
            }
        }));
    }
}

fn basic_measures() -> Vec<Measure> {
    let mut all = vec![
        Measure::new("verdict", Kind::Text, |report| report.verdict.as_str().into()),
        Measure::new("as_expected", Kind::Bool, |report| {
            report.expectations_hold.into()
        }),
        Measure::new("simulated_s", Kind::Float, |report| {
            (report.simulated_ns as f64 / 1e9).into()
        }),
        Measure::count("events", |report| report.events),
        Measure::count("messages_sent", |report| report.messages_sent),
        Measure::count("bytes_received", |report| report.bytes_received),
        Measure::count("operations", Report::operations),
        Measure::count("operations_succeeded", |report| {
            report.gets.succeeded + report.puts.succeeded
        }),
        Measure::new("availability", Kind::Float, |report| report.availability.into()),
    ];
    add_request_measures(&mut all, "get", |report| &report.gets);
    add_request_measures(&mut all, "put", |report| &report.puts);
    all.extend([
        Measure::count("acknowledged_writes", |report| report.acked_writes),
        Measure::new("lost_writes", Kind::Int, |report| {
            violations(report.oracles.get("NoLostAck"))
        }),
        Measure::count("siblings_max", |report| report.siblings_max.into()),
        Measure::count("diverged_keys", |report| report.diverged_keys),
        Measure::count("hints_left", |report| report.hints_left),
        Measure::count("unfinished", |report| report.unfinished.len() as u64),
    ]);
    all.extend(Counter::ALL.iter().copied().map(counter_measure));
    all
}

fn add_check_measures(all: &mut Vec<Measure>) {
    all.extend(
        Invariant::ALL
            .iter()
            .copied()
            .filter(|invariant| invariant.is_universal())
            .map(invariant_measure),
    );
    all.push(Measure::new("trace_digest", Kind::Text, |report| {
        report.trace_digest.as_str().into()
    }));
    all.extend([Invariant::Merged, Invariant::NoUndo, Invariant::Expires].map(invariant_measure));
    add_judgement_measures(all);
    all.push(Measure::new(MISSED_FAULTS, Kind::Text, |report| {
        match &report.missed_faults[..] {
            [] => Cell::Null,
            missed => Vec::from_iter(missed.iter().map(ToString::to_string))
                .join(" | ")
                .into(),
        }
    }));
    all.push(Measure::new("build", Kind::Text, |report| {
        report.build.as_str().into()
    }));
}

fn add_remaining_invariants(all: &mut Vec<Measure>) {
    for measure in Invariant::ALL.iter().copied().map(invariant_measure) {
        if all.iter().all(|other| other.column.name != measure.column.name) {
            all.push(measure);
        }
    }
}

fn counter_measure(counter: Counter) -> Measure {
    Measure::new(counter.name(), Kind::Int, move |report| {
        // The simulator cannot detect stale reads or false conflicts for data types.
        let is_known =
            ![Counter::StaleReads, Counter::FalseConflicts].contains(&counter) || !report.has_data_types;
        if is_known {
            count(report.count(counter))
        } else {
            Cell::Null
        }
    })
}

fn add_judgement_measures(all: &mut Vec<Measure>) {
    for guarantee in Guarantee::ALL {
        let name = to_snake_case(&guarantee);
        all.push(Measure::count(format!("{name}_cases"), move |report| {
            report
                .judgement
                .guarantees
                .get(&guarantee)
                .map_or(0, CheckResult::cases)
        }));
        all.push(Measure::new(format!("{name}_broken"), Kind::Int, move |report| {
            violations(report.judgement.guarantees.get(&guarantee))
        }));
    }

    all.extend(Exemption::ALL.iter().map(|exemption| {
        Measure::count(format!("exempt_{}", exemption.name()), |report| {
            report.judgement.exemptions.get(exemption).copied().unwrap_or(0)
        })
    }));
}

fn add_measurements(all: &mut Vec<Measure>) {
    all.extend(measured! {
        visits: Int,
        visits_succeeded: Int,
        gets_first_attempt: Int,
        puts_first_attempt: Int,
        converge_us: Int,
        detect_first_us: Int,
        detect_all_us: Int,
        spread_us: Int,
    });
    all.push(Measure::new(
        "clock_entries_max",
        Kind::Int,
        |Report { measurements, .. }| {
            let is_measured = measurements.clock_entries_mean.is_some();
            is_measured.then_some(measurements.clock_entries_max).into()
        },
    ));
    all.extend(measured! { clock_entries_mean: Float });
    all.push(Measure::new(
        "first_attempt_availability",
        Kind::Float,
        |report| report.first_attempt_availability().into(),
    ));

    all.extend(
        Traffic::ALL
            .iter()
            .copied()
            .filter(|traffic| *traffic != Traffic::Log)
            .map(bytes_measure),
    );

    add_node_measures(all, "copies", |node| node.copies);
    add_node_measures(all, "client_requests", |node| node.client_requests);
    add_node_measures(all, "disk_requests", |node| node.disk_requests);
    all.push(Measure::count("copies", |report| {
        report.measurements.nodes.iter().map(|node| node.copies).sum()
    }));
    all.extend(measured! {
        imbalance: Float,
        out_of_balance: Float,
        read_your_writes_violations: Int,
        monotonic_reads_violations: Int,
        gap_us: Int,
        conflicts: Int,
        elections: Int,
    });

    all.extend([
        Measure::new("linearizable_broken", Kind::Int, |report| {
            violations(report.oracles.get(Report::LINEARIZABLE))
        }),
        bytes_measure(Traffic::Log),
    ]);
    all.extend(Service::ALL.iter().map(|service| {
        Measure::new(
            format!("{}_broken", to_snake_case(service)),
            Kind::Int,
            |report| violations(report.judgement.service.get(service)),
        )
    }));
    all.push(Measure::new("converge_broken", Kind::Int, |report| {
        violations(report.oracles.get("Converge"))
    }));
    all.extend(measured! { false_suspicions: Int });
}

fn bytes_measure(traffic: Traffic) -> Measure {
    Measure::count(format!("bytes_{}", traffic.name()), move |report| {
        report.measurements.bytes.get(&traffic).copied().unwrap_or(0)
    })
}

/// Adds the minimum, mean and maximum across the members.
fn add_node_measures(all: &mut Vec<Measure>, name: &str, of: fn(&NodeLoad) -> u64) {
    let values = move |report: &Report| -> Vec<u64> {
        report
            .measurements
            .nodes
            .iter()
            .filter(|node| node.is_member)
            .map(of)
            .collect()
    };

    all.push(Measure::new(
        format!("node_{name}_min"),
        Kind::Int,
        move |report| values(report).into_iter().min().into(),
    ));
    all.push(Measure::new(
        format!("node_{name}_mean"),
        Kind::Float,
        move |report| {
            let values = values(report);
            (values.iter().sum::<u64>() as f64 / values.len() as f64).into()
        },
    ));
    all.push(Measure::new(
        format!("node_{name}_max"),
        Kind::Int,
        move |report| values(report).into_iter().max().into(),
    ));
}

fn invariant_measure(invariant: Invariant) -> Measure {
    let name = format!("{}_broken", to_snake_case(&invariant));
    Measure::new(name, Kind::Int, move |report| {
        violations(report.oracles.get(&invariant.to_string()))
    })
}

/// Returns the number of violations, or an empty cell if the run did not exercise the check.
fn violations(result: Option<&CheckResult>) -> Cell {
    result
        .filter(|result| result.cases() > 0)
        .map_or(Cell::Null, |result| count(result.violations()))
}

type Quantile = fn(&Quantiles) -> u64;

fn add_request_measures(all: &mut Vec<Measure>, kind: &str, of: fn(&Report) -> &Requests) {
    all.push(Measure::count(format!("{kind}s"), move |report| {
        of(report).attempted
    }));
    all.push(Measure::count(format!("{kind}s_succeeded"), move |report| {
        of(report).succeeded
    }));
    for (index, (reason, _)) in Requests::default().failed.by_reason().into_iter().enumerate() {
        let name = format!("{kind}s_failed_{reason}");
        all.push(Measure::count(name, move |report| {
            of(report).failed.by_reason()[index].1
        }));
    }

    let quantiles: [(&str, Quantile); 5] = [
        ("p50", |latency| latency.p50_us),
        ("p95", |latency| latency.p95_us),
        ("p99", |latency| latency.p99_us),
        ("p999", |latency| latency.p999_us),
        ("max", |latency| latency.max_us),
    ];
    for (name, quantile) in quantiles {
        all.push(Measure::new(
            format!("{kind}_{name}_us"),
            Kind::Int,
            move |report| {
                let requests = of(report);
                if requests.succeeded == 0 {
                    Cell::Null
                } else {
                    count(quantile(&requests.latency))
                }
            },
        ));
    }
}

fn to_snake_case(name: &impl Debug) -> String {
    let mut snake_case = String::new();
    for letter in format!("{name:?}").chars() {
        if letter.is_uppercase() && !snake_case.is_empty() {
            snake_case.push('_');
        }
        snake_case.extend(letter.to_lowercase());
    }
    snake_case
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn stale_reads_of_data_types_are_unknown() {
        let measures = measures();
        let stale = measures
            .iter()
            .find(|measure| measure.column.name == "stale_reads")
            .unwrap();
        assert_eq!(stale.cell(&Report::default()), count(0));
        assert_eq!(
            stale.cell(&Report {
                has_data_types: true,
                ..Report::default()
            }),
            Cell::Null
        );
    }

    #[test]
    fn column_names_are_unique_and_in_snake_case() {
        let names: Vec<String> = measures()
            .into_iter()
            .map(|measure| measure.column.name)
            .collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
        let is_snake = |name: &str| {
            name.chars()
                .all(|letter| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '_')
        };
        assert!(names.iter().all(|name| is_snake(name)), "{names:?}");
        for expected in [
            "get_p999_us",
            "puts_failed_quorum_unmet",
            "stale_reads",
            "dot_unique_broken",
        ] {
            assert!(names.iter().any(|name| name == expected), "{expected}");
        }
    }
}
