//! A comparison with the published numbers: table 4, and the probabilities in the paper's text.

use cartwheel_plot::{Series, Style};
use cartwheel_sim::scenario::PublishedLatencies::{self, LnkdDisk, LnkdSsd, Wan, Ymmr};

use super::trials::Trials;
use super::{Experiment, Latencies, Model, NOTES, SOURCE, figure};
use crate::{Comparison, Lab, Row, Section};

/// The number of trials behind each of the paper's probabilities.
const PUBLISHED_TRIALS: f64 = 50_000.0;
const PROBABILITY_TOLERANCE: f64 = 0.0015;

/// R and W for each row of table 4.
const QUORUMS: [(u8, u8); 6] = [(1, 1), (1, 2), (2, 1), (2, 2), (3, 1), (1, 3)];

/// For each set of latencies and each row: the 99.9th percentiles of reads and of writes, and the time until
/// 99.9 % of the reads are consistent, in milliseconds.
const TABLE_4: [(PublishedLatencies, [[&str; 3]; 6]); 4] = [
    (
        LnkdSsd,
        [
            ["0.66", "0.66", "1.85"],
            ["0.66", "1.63", "1.79"],
            ["1.63", "0.65", "0"],
            ["1.62", "1.64", "0"],
            ["4.14", "0.65", "0"],
            ["0.65", "4.09", "0"],
        ],
    ),
    (
        LnkdDisk,
        [
            ["0.66", "10.99", "45.5"],
            ["0.65", "20.97", "43.3"],
            ["1.63", "10.9", "13.6"],
            ["1.64", "20.96", "0"],
            ["4.12", "10.89", "0"],
            ["0.65", "112.65", "0"],
        ],
    ),
    (
        Ymmr,
        [
            ["5.58", "10.83", "1364"],
            ["5.61", "427.12", "1352"],
            ["32.6", "10.73", "202"],
            ["33.18", "428.11", "0"],
            ["219.27", "10.79", "0"],
            ["5.63", "1870.86", "0"],
        ],
    ),
    (
        Wan,
        [
            ["3.4", "55.12", "113.0"],
            ["3.4", "167.64", "0"],
            ["151.3", "56.36", "30.2"],
            ["151.31", "167.72", "0"],
            ["153.86", "55.19", "0"],
            ["3.44", "241.55", "0"],
        ],
    ),
];

/// For R = W = 1: the time in milliseconds, and the probability of a consistent read.
const PROBABILITIES: [(Latencies, &[(f64, &str)]); 6] = [
    (Latencies::Published(LnkdSsd), &[(0.0, "0.974"), (5.0, "0.99999")]),
    (Latencies::Published(LnkdDisk), &[(0.0, "0.439"), (10.0, "0.925")]),
    (Latencies::Published(Ymmr), &[(0.0, "0.893")]),
    (Latencies::Published(Wan), &[(0.0, "0.33")]),
    (
        Latencies::Exponential {
            write: 4.0,
            others: 1.0,
        },
        &[(0.0, "0.94"), (1.0, "0.999")],
    ),
    (
        Latencies::Exponential {
            write: 0.1,
            others: 1.0,
        },
        &[(0.0, "0.41"), (65.0, "0.999")],
    ),
];

/// Returns the relative tolerances for read latency, write latency, and true t-visibility.
fn tolerances(set: PublishedLatencies, r: u8, w: u8) -> [f64; 3] {
    match set {
        LnkdSsd => [0.03, 0.03, 0.03],
        LnkdDisk => [0.03, if w == 3 { 0.05 } else { 0.03 }, 0.06],
        Ymmr => [if r == 2 { 0.05 } else { 0.02 }, 0.02, 0.02],
        _ => [0.005, if w == 1 { 0.05 } else { 0.005 }, 0.015],
    }
}

/// Parses a printed number. Returns it with its rounding error, half a unit in the last place.
fn printed(text: &str) -> (f64, f64) {
    let decimals = text.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    (
        text.parse().expect("the tables hold numbers"),
        0.5 * libm::pow(10.0, -(decimals as f64)),
    )
}

/// A model for which the paper has numbers.
struct Case {
    model: Model,
    /// Its set of latencies and its row in [`TABLE_4`], if it has one.
    table: Option<(PublishedLatencies, [&'static str; 3])>,
}

fn cases() -> Vec<Case> {
    let model = |latencies, r, w| Model {
        n: 3,
        r,
        w,
        latencies,
    };
    let mut cases = Vec::new();
    for (set, rows) in TABLE_4 {
        for ((r, w), row) in QUORUMS.into_iter().zip(rows) {
            cases.push(Case {
                model: model(Latencies::Published(set), r, w),
                table: Some((set, row)),
            });
        }
    }

    // `PROBABILITIES` starts with the latencies of table 4, whose cases were added above.
    for &(latencies, _) in &PROBABILITIES[TABLE_4.len()..] {
        cases.push(Case {
            model: model(latencies, 1, 1),
            table: None,
        });
    }
    cases
}

/// Runs every model for which the paper has numbers, and compares the results.
pub fn compare_all(trials: usize, lab: Lab<'_>) -> Result<Comparison, String> {
    let mut results = Results::default();
    let cases = cases();
    for (index, &Case { model, table }) in cases.iter().enumerate() {
        model.check(trials)?;
        let step = format!("pbs {} of {}: {}", index + 1, cases.len(), model.name());
        let seed = lab.draws(&[index]).bits();
        let experiment = Experiment::run(model, trials, &step, Lab { seed, ..lab });

        if let Some((set, row)) = table {
            results.add_table_row(&experiment, set, row);
        }
        if (model.r, model.w) == (1, 1) {
            results.probabilities.extend(experiment.probabilities());
            if table.is_some() {
                results.add_curve(&experiment);
            }
        }
    }
    Ok(results.into_comparison(trials))
}

#[derive(Default)]
struct Results {
    latencies: Vec<Row>,
    visibility: Vec<Row>,
    probabilities: Vec<Row>,
    curves: Vec<Series>,
}

impl Results {
    fn add_table_row(&mut self, experiment: &Experiment, set: PublishedLatencies, published: [&str; 3]) {
        let Model { r, w, .. } = experiment.model;
        let [read, write, visible] = published;
        let [read_tolerance, write_tolerance, time_tolerance] = tolerances(set, r, w);
        let [read_error, write_error, time_error] = experiment.core.p999_errors_ms();

        let read_row = experiment.row("read", 2, Trials::read_p999_ms);
        let write_row = experiment.row("write", 2, Trials::write_p999_ms);
        self.latencies.extend([
            latency(read_row, read, read_tolerance, read_error),
            latency(write_row, write, write_tolerance, write_error),
        ]);

        let (visible, _) = printed(visible);
        self.visibility
            .extend(experiment.visibility(visible, time_tolerance, time_error));
    }

    fn add_curve(&mut self, experiment: &Experiment) {
        let name = experiment.model.latencies.name();
        let colour = self.curves.len();
        self.curves
            .push(Experiment::curve(&experiment.core, &name, colour, Style::Line));
    }

    fn into_comparison(self, trials: usize) -> Comparison {
        let rounding =
            "The tolerances are fixed fractions for a million trials, plus half of the last printed digit.";
        Comparison {
            name: "pbs",
            source: format!("{SOURCE}, table 4 and section 5"),
            sections: vec![
                Section {
                    key: "latencies",
                    heading: "latency in ms, 99.9th percentile, N = 3",
                    rows: excuse_short_run(self.latencies, trials),
                },
                Section {
                    key: "visibility",
                    heading: "time in ms until 99.9 % of the reads are consistent",
                    rows: excuse_short_run(self.visibility, trials),
                },
                Section {
                    key: "probabilities",
                    heading: "probability of a consistent read",
                    rows: excuse_short_run(self.probabilities, trials),
                },
            ],
            notes: NOTES.into_iter().chain([rounding]).collect(),
            figure: figure("PBS: N = 3, R = W = 1, on Cartwheel's core".into(), self.curves),
            ..Comparison::default()
        }
    }
}

fn excuse_short_run(rows: Vec<Row>, trials: usize) -> Vec<Row> {
    let why = "the tolerance assumes a million trials, and this run has fewer";
    rows.into_iter()
        .map(|row| row.explained(trials < super::TRIALS, why))
        .collect()
}

fn latency(row: Row, published: &str, tolerance: f64, error: f64) -> Row {
    let (published, rounding) = printed(published);
    let difference = (row.ours - published).abs() - rounding;
    let row = row
        .published(Some(published))
        .within(published * tolerance + rounding);
    by_chance(row, difference, error)
}

/// Attributes a difference to sampling error if it is small enough. Both numbers are estimates, so their
/// difference has a larger standard error than ours alone.
fn by_chance(row: Row, difference: f64, error: f64) -> Row {
    let why = "few trials lie beyond this percentile, and the difference is within three standard errors";
    row.explained(difference.abs() <= 3.0 * std::f64::consts::SQRT_2 * error, why)
}

fn probability(row: Row, published: &str) -> Row {
    let (published, rounding) = printed(published);
    let difference = row.ours - published;
    let error = (published * (1.0 - published) / PUBLISHED_TRIALS).sqrt();
    row.published(Some(published))
        .within(PROBABILITY_TOLERANCE + rounding)
        .explained(
            difference.abs() <= 3.0 * error,
            "the difference is within three standard errors of the paper's 50,000 trials",
        )
        .explained(
            (0.0..2.0 * rounding + PROBABILITY_TOLERANCE).contains(&difference),
            "the published number matches ours if truncated instead of rounded",
        )
}

impl Experiment {
    fn probabilities(&self) -> Vec<Row> {
        PROBABILITIES
            .iter()
            .filter(|(latencies, _)| *latencies == self.model.latencies)
            .flat_map(|(_, points)| *points)
            .map(|(ms, published)| probability(self.consistency(*ms), published))
            .collect()
    }

    /// Returns the rows for the authors' estimator and for the true quantile.
    ///
    /// The published time must lie in the 99% interval of the estimator. The true quantile was not published.
    fn visibility(&self, published: f64, tolerance: f64, error: f64) -> [Row; 2] {
        let [low, high] =
            [0.005, 0.995].map(|share| self.core.first_crossing_ms(self.model.latencies.grid_ms(), share));
        let estimated = self.first_crossing().published(Some(published));
        let median = estimated.ours;

        let exact = self.row("t, true quantile", 2, |trials| trials.visible_ms(0.999));
        let check = exact.check.unwrap_or(0.0);
        let difference = exact.ours - check;
        // A tolerance bounds ours minus the published time, so `high` gives its lower end.
        [
            estimated.with_tolerance([median - high, median - low]),
            by_chance(exact.within(check * tolerance), difference, error),
        ]
    }
}
