//! "Probabilistically Bounded Staleness" (Bailis et al., VLDB 2012): request latencies, and how soon after
//! its acknowledgement a write becomes visible when R + W <= N.

mod cluster;
mod published;
mod trials;

use cartwheel_plot::{Figure, Panel, Scale, Series, Style};
use cartwheel_sim::scenario::{Latency, PublishedLatencies, Span};
use serde_json::{Map, json};

pub use self::published::compare_all;
use self::trials::Trials;
use crate::{Comparison, Lab, Row, Section, Source, check_limit};

const SOURCE: &str = "Bailis et al., \"Probabilistically Bounded Staleness\", VLDB 2012";

/// The number of trials that the tolerances assume.
pub const TRIALS: usize = 1_000_000;
const TRIALS_MAX: usize = 20_000_000;

const NOTES: [&str; 3] = [
    "The core runs each put and get on a simulated network. As in the paper, its coordinators are not \
     replicas, and there is no repair.",
    "The check is the paper's WARS model, with four times as many trials and different random numbers.",
    "The authors report the first time at which 99.9 % of 50,000 fresh trials are consistent. That is \
     lower than the true quantile.",
];

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Latencies {
    Published(PublishedLatencies),
    /// Exponential latencies, given as rates per millisecond.
    Exponential {
        write: f64,
        others: f64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Model {
    pub n: u8,
    pub r: u8,
    pub w: u8,
    pub latencies: Latencies,
}

impl Latencies {
    /// Returns the latencies of the paper's WARS model: write, acknowledgement, read and response.
    fn wars(self) -> [Latency; 4] {
        let exponential = |rate: f64| Latency::Exponential {
            min: Span::default(),
            mean: Span::from_ns((1e6 / rate) as u64),
        };
        match self {
            Self::Published(set) => set.wars(),
            Self::Exponential { write, others } => [write, others, others, others].map(exponential),
        }
    }

    fn name(self) -> String {
        match self {
            Self::Published(set) => set.to_string(),
            Self::Exponential { write, others } => format!("rates {write} and {others}"),
        }
    }

    /// Returns the step between the times that the authors tried, or for exponential latencies a hundredth of
    /// the mean write latency.
    fn grid_ms(self) -> f64 {
        match self {
            Self::Published(PublishedLatencies::LnkdSsd) => 0.01,
            Self::Published(PublishedLatencies::Ymmr) => 1.0,
            Self::Published(_) => 0.1,
            Self::Exponential { write, .. } => 0.01 / write,
        }
    }
}

impl Model {
    fn check(self, trials: usize) -> Result<(), String> {
        // The put coordinator is an additional home.
        check_limit("-n", self.n.into(), 31)?;
        check_limit("-r", self.r.into(), self.n.into())?;
        check_limit("-w", self.w.into(), self.n.into())?;

        if let Latencies::Exponential { write, others } = self.latencies {
            for (name, rate) in [("--w-exp", write), ("--ars-exp", others)] {
                if !(1e-4..=1e3).contains(&rate) {
                    return Err(format!(
                        "{name}: {rate:?}; allowed: a rate per millisecond from 0.0001 to 1000"
                    ));
                }
            }
        }

        if (1_000..=TRIALS_MAX).contains(&trials) {
            Ok(())
        } else {
            Err(format!("--trials: {trials}; allowed: 1000 to {TRIALS_MAX}"))
        }
    }

    fn name(self) -> String {
        format!("{}, R = {}, W = {}", self.latencies.name(), self.r, self.w)
    }
}

/// One model's trials, run on the core and on the Monte Carlo check.
struct Experiment {
    model: Model,
    core: Trials,
    check: Trials,
}

impl Experiment {
    fn run(model: Model, trials: usize, step: &str, lab: Lab<'_>) -> Self {
        let check = Trials::by_formula(model, 4 * trials, &format!("{step}, check"), lab);
        Self {
            model,
            core: Trials::by_core(model, trials, step, lab),
            check,
        }
    }

    fn row(&self, quantity: &str, decimals: usize, of: impl Fn(&Trials) -> f64) -> Row {
        let Model { n, r, w, latencies } = self.model;
        let fields = json!({ "latencies": latencies.name(), "n": n, "r": r, "w": w, "quantity": quantity });
        let row = Row::new(
            format!("{}: {quantity}", self.model.name()),
            fields,
            of(&self.core),
            decimals,
        );
        row.checked_by(Source::MonteCarlo, of(&self.check))
    }

    fn consistency(&self, after_ms: f64) -> Row {
        self.row(&format!("consistent after {after_ms} ms"), 4, |trials| {
            trials.consistent_after(after_ms)
        })
    }

    fn first_crossing(&self) -> Row {
        self.row("t, authors' estimator", 2, |trials| {
            trials.first_crossing_ms(self.model.latencies.grid_ms(), 0.5)
        })
    }

    /// Plots the share of consistent reads, over three orders of magnitude of time.
    fn curve(trials: &Trials, name: &str, colour: usize, style: Style) -> Series {
        let end_ms = trials.visible_ms(0.9999).max(0.1);
        let times = (0..=60).map(|step| end_ms * libm::pow(10.0, f64::from(step - 60) / 20.0));
        Series::new(
            name,
            colour,
            style,
            times.map(|ms| (ms, 100.0 * trials.consistent_after(ms))),
        )
    }
}

/// Evaluates one model, including the probability of a consistent read at each of `times_ms` after the
/// acknowledgement.
pub fn compare(model: Model, times_ms: &[f64], trials: usize, lab: Lab<'_>) -> Result<Comparison, String> {
    model.check(trials)?;
    if let Some(ms) = times_ms.iter().find(|ms| !(0.0..=1e9).contains(*ms)) {
        return Err(format!("--at: {ms:?}; allowed: 0 to 1000000000 milliseconds"));
    }
    let experiment = Experiment::run(model, trials, "pbs", lab);

    // The sampling error falls with the square root of the number of trials.
    let scale = (TRIALS as f64 / trials as f64).sqrt();
    let mut rows: Vec<Row> = times_ms
        .iter()
        .map(|ms| experiment.consistency(*ms).within(0.002 * scale))
        .collect();
    let consistent: Map<_, _> = times_ms
        .iter()
        .zip(&rows)
        .map(|(ms, row)| (ms.to_string(), row.ours.into()))
        .collect();
    let mut results = Map::from_iter([("p_consistent".to_owned(), consistent.into())]);

    let visible = experiment.row("t, true quantile", 2, |trials| trials.visible_ms(0.999));
    let read = experiment.row("read p99.9", 2, Trials::read_p999_ms);
    let write = experiment.row("write p99.9", 2, Trials::write_p999_ms);
    for (name, row) in [
        ("t999_ms", visible),
        ("t999_first_crossing_ms", experiment.first_crossing()),
        ("read_p999_ms", read),
        ("write_p999_ms", write),
    ] {
        results.insert(name.to_owned(), row.ours.into());
        rows.push(row);
    }

    let series = vec![
        Experiment::curve(&experiment.core, "core", 0, Style::Line),
        Experiment::curve(&experiment.check, "Monte Carlo", 1, Style::Dashed),
    ];
    Ok(Comparison {
        name: "pbs",
        source: SOURCE.into(),
        sections: vec![Section {
            key: "rows",
            heading: "probabilities, and times in ms",
            rows,
        }],
        results,
        notes: NOTES.into(),
        figure: figure(format!("PBS: {}, N = {}", model.name(), model.n), series),
    })
}

fn figure(title: String, series: Vec<Series>) -> Figure {
    let x_label = "time since the write was acknowledged (ms)".into();
    let panel = Panel {
        title: "reads that return the write (%)".into(),
        x_label,
        x: Scale::Logarithmic,
        series,
        ..Panel::default()
    };
    Figure {
        title,
        panels: vec![panel],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TEST_LAB;

    /// The authors' own program gives 0.420 and 0.786.
    #[test]
    #[ignore = "second tier: slow"]
    fn the_core_gives_the_probabilities_of_the_paper() {
        let model = Model {
            n: 3,
            r: 1,
            w: 1,
            latencies: Latencies::Exponential {
                write: 0.1,
                others: 1.0,
            },
        };
        let results = compare(model, &[0.0, 10.0], 10_000, TEST_LAB).unwrap().results;
        for (time, published) in [("0", 0.420), ("10", 0.786)] {
            let ours = results["p_consistent"][time].as_f64().unwrap();
            assert!((ours - published).abs() < 0.015, "{ours} after {time} ms");
        }
        assert!(
            compare(Model { r: 4, ..model }, &[], 10_000, TEST_LAB)
                .is_err_and(|why| why == "-r: 4; allowed: 1 to 3")
        );
    }
}
