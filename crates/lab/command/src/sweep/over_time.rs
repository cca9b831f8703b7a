//! The plot of `--over-time`.

use cartwheel_cli::output::print_progress;
use cartwheel_plot::{Figure, Panel, Scale, Series, Style};

use super::comparison::{Combinations, Quantity};
use super::intervals::Course;
use super::label::Label;
use super::measure::FIRST_LOSS;
use super::samples::{FirstRun, Samples};
use crate::timeline::{self, Line};

/// The only quantity that is drawn from all seeds.
const RUNS_WITH_LOSS: &str = "any_lost_writes";

/// Plots the requests, and below them each of `quantities` that has a value at each time.
pub fn figure(
    combinations: &Combinations<'_>,
    quantities: &[Quantity<'_>],
    samples: &Samples,
    title: &str,
) -> Figure {
    let runs = samples.first_runs();
    let names = combinations.legend(combinations.settings.clone());
    let lines = Vec::from_iter(names.iter().zip(&runs).map(|(name, run)| Line {
        name,
        report: &run.report,
        timeline: &run.timeline,
    }));

    let mut panels = Vec::new();
    for quantity in quantities {
        let panel = match quantity.name {
            RUNS_WITH_LOSS => runs_with_loss(combinations, quantity, &lines),
            name => course_of(name, &runs, &lines),
        };
        if panel.is_none() {
            print_progress(&format!(
                "warning: the plot omits {}, which has one value for the whole run; omit --over-time to plot it",
                quantity.name
            ));
        }
        panels.extend(panel);
    }

    let mut figure = timeline::figure(title, &lines);
    if !panels.is_empty() && runs.iter().all(|run| run.report.operations() == 0) {
        figure.panels.clear();
    }
    figure.panels.extend(panels);
    figure
}

fn course_of(name: &str, runs: &[FirstRun], lines: &[Line<'_>]) -> Option<Panel> {
    let mut is_rate = false;
    let mut courses = Vec::new();
    for run in runs {
        let values = match name.split_once('/') {
            Some((column, divisor)) => {
                let (Course::Counts(values) | Course::Levels(values)) = run.course(column)?;
                let (Course::Counts(divisors) | Course::Levels(divisors)) = run.course(divisor)?;
                Vec::from_iter(
                    values
                        .iter()
                        .zip(divisors)
                        .map(|(value, divisor)| value / divisor),
                )
            }
            None => match run.course(name)? {
                Course::Levels(values) => values,
                Course::Counts(counts) => {
                    is_rate = true;
                    let ticks = run.timeline.ticks;
                    Vec::from_iter(
                        counts
                            .iter()
                            .enumerate()
                            .map(|(index, count)| count / ticks.seconds(index)),
                    )
                }
            },
        };
        courses.push(values);
    }

    let finite = courses
        .iter()
        .flatten()
        .copied()
        .filter(|value| value.is_finite());
    let label = Label::of_quantity(name, finite.fold(0.0, f64::max));
    let label = if is_rate { label.per_second() } else { label };

    let mut series = Vec::new();
    for (colour, (line, values)) in lines.iter().zip(courses).enumerate() {
        let point = |(index, value): (usize, f64)| {
            let y = if value.is_finite() {
                value * label.factor
            } else {
                f64::NAN
            };
            (line.timeline.ticks.start_s(index), y)
        };
        series.push(Series::new(
            line.name,
            colour,
            Style::Line,
            values.into_iter().enumerate().map(point),
        ));
    }
    Some(timeline::panel(&label.to_string(), Scale::Linear, series, lines))
}

/// Plots the share of each combination's runs that have lost a write so far. Its last point has all losses.
fn runs_with_loss(
    combinations: &Combinations<'_>,
    has_loss: &Quantity<'_>,
    lines: &[Line<'_>],
) -> Option<Panel> {
    let first_loss = combinations.frame.position(FIRST_LOSS)?;
    let mut series = Vec::new();
    for (colour, (line, runs)) in lines.iter().zip(&combinations.runs).enumerate() {
        let judged = Vec::from_iter(runs.iter().filter(|run| has_loss.value(run).is_some()));
        let times_us = Vec::from_iter(judged.iter().filter_map(|run| run[first_loss].as_u64()));
        let ticks = line.timeline.ticks;
        let point = |index: usize| {
            let end_us = ticks.bounds_us(index).end;
            let losses = times_us.iter().filter(|at_us| **at_us < end_us).count();
            (ticks.start_s(index), 100.0 * losses as f64 / judged.len() as f64)
        };

        let mut shares = Series::new(line.name, colour, Style::Line, (0..ticks.count()).map(point));
        if let Some((last, total)) = shares.points.last_mut().zip(has_loss.estimate(runs)) {
            last.y = 100.0 * total.mean;
            last.error_bar = total.scaled(100.0).bounds();
        }
        series.push(shares);
    }
    Some(timeline::panel(
        "runs that have lost a write, of all seeds (%)",
        Scale::Linear,
        series,
        lines,
    ))
}
