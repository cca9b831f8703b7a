//! Plots of a sweep: means against a setting, distributions, or runs over time.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context, Result, anyhow, bail};
use cartwheel_cli::files;
use cartwheel_cli::output::print_progress;
use cartwheel_plot::{COLOURS, Figure, Panel, Point, Scale, Series, Style};
use cartwheel_sim::scenario::Span;

use super::comparison::{Combinations, Quantity};
use super::label::Label;
use super::samples::{REQUEST_QUANTITIES, Samples};
use super::statistics::Estimate;
use super::{categories, over_time};
use crate::data_file::frame::{Cell, Column, Frame, text};

#[derive(clap::Args)]
pub struct PlotArgs {
    /// Plot the columns against the first varied setting, with one line per combination of the other
    /// settings.
    #[arg(long, value_name = "FILE.svg")]
    plot: Option<PathBuf>,
    /// Plot cumulative distributions instead, with one line per combination.
    ///
    /// get_latency_us, put_latency_us and behind_us have one sample per successful request, across all seeds.
    /// A column name has one sample per run.
    #[arg(long, value_name = "NAME", value_delimiter = ',', requires = "plot")]
    cdf: Vec<String>,
    /// Plot successful requests, their latency and the faults over time instead, for the first seed of each
    /// combination.
    ///
    /// Each --column adds a panel: a count as a rate, a latency, a ratio, or a measurement of changed code.
    /// any_lost_writes shows the share of all runs that have lost a write so far.
    #[arg(long, requires = "plot", conflicts_with_all = ["cdf", "log"])]
    over_time: bool,
    /// Use a log scale for these axes. For a distribution, y stretches the tail so that 90 %, 99 % and 99.9 %
    /// are evenly spaced.
    #[arg(long, value_name = "AXES", value_delimiter = ',', requires = "plot")]
    log: Vec<Axis>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Axis {
    X,
    Y,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PlotKind {
    Means,
    Distributions,
    OverTime,
}

impl PlotArgs {
    fn kind(&self) -> PlotKind {
        if self.over_time {
            PlotKind::OverTime
        } else if self.cdf.is_empty() {
            PlotKind::Means
        } else {
            PlotKind::Distributions
        }
    }

    pub fn is_over_time(&self) -> bool {
        self.over_time
    }

    /// Validates the options before any runs. `dimensions` holds the number of values of each setting.
    pub fn check(&self, columns: &[Column], dimensions: &[usize]) -> Result<()> {
        let Some(path) = &self.plot else { return Ok(()) };
        for name in self.cdf.iter().filter(|name| !is_per_request(name)) {
            Quantity::find("--cdf", name, columns)
                .map_err(|why| anyhow!("{why}; for requests: get_latency_us, put_latency_us, behind_us"))?;
        }

        if matches!(self.kind(), PlotKind::Distributions | PlotKind::OverTime) {
            let lines: usize = dimensions.iter().product();
            if lines > COLOURS {
                bail!("--plot: each of the {lines} combinations needs a line; the limit is {COLOURS}");
            }
        } else {
            let (_, others) = dimensions
                .split_first()
                .context("--plot: no setting is varied, so there is nothing to plot against; add --vary")?;
            let lines: usize = others.iter().product();
            if lines > COLOURS {
                bail!(
                    "--plot: the settings after the first --vary need {lines} lines; the limit is \
                       {COLOURS}; put the setting with the most values first"
                );
            }
        }
        files::check_plot(path)
    }

    /// Like [`Self::check`], for a table read from files.
    pub fn check_for_table(&self, columns: &[Column]) -> Result<()> {
        const PROBLEM: &str = "a table has only one row per run; pass this option to the sweep itself";
        if let Some(name) = self.cdf.iter().find(|name| is_per_request(name)) {
            bail!("--cdf {name}: {PROBLEM}");
        }
        if self.over_time {
            bail!("--over-time: {PROBLEM}");
        }

        // The number of lines is not known here, so pass dimensions that are always within the limit.
        self.check(columns, &[1])
    }

    pub fn samples(&self, longest: Span, runs_per_combination: u64) -> Samples {
        Samples::new(&self.cdf, self.over_time.then_some(longest), runs_per_combination)
    }

    pub fn draw(
        &self,
        frame: &Frame,
        quantities: &[Quantity<'_>],
        samples: &Samples,
        title: &str,
    ) -> Result<()> {
        let Some(path) = &self.plot else { return Ok(()) };
        let kind = self.kind();
        let combinations = Combinations::of(frame)
            .filter(|combinations| kind != PlotKind::Means || !combinations.settings.is_empty())
            .context("--plot: the table has no runs with a varied setting")?;

        let mut figure = match kind {
            PlotKind::Means => Figure {
                title: format!("{title}: means of the runs' figures"),
                panels: quantities
                    .iter()
                    .map(|quantity| self.means(&combinations, quantity))
                    .collect::<Result<_>>()?,
            },
            PlotKind::Distributions => Figure {
                title: title.to_owned(),
                panels: self
                    .cdf
                    .iter()
                    .map(|name| self.distributions(&combinations, name, samples))
                    .collect::<Result<_>>()?,
            },
            PlotKind::OverTime => over_time::figure(&combinations, quantities, samples, title),
        };

        for panel in &mut figure.panels {
            drop_points_off_scale(panel);
        }
        files::write_plot(path, &figure)
    }

    fn scale(&self, axis: Axis, logarithmic: Scale, otherwise: Scale) -> Scale {
        if self.log.contains(&axis) {
            logarithmic
        } else {
            otherwise
        }
    }

    /// Plots the mean of `quantity` against the first setting.
    fn means(&self, combinations: &Combinations<'_>, quantity: &Quantity<'_>) -> Result<Panel> {
        let HorizontalAxis {
            label: x_label,
            scale: x_scale,
            places,
        } = combinations.horizontal_axis();
        let has_names = matches!(x_scale, Scale::Names(_));
        if has_names && self.log.contains(&Axis::X) {
            bail!("--log x: the values of \"{x_label}\" are not all numbers; omit this option");
        }

        // NaN leaves a gap in the plot, and `f64::max` ignores it.
        let unknown = Estimate::exact(f64::NAN);
        let estimates: Vec<_> = combinations
            .runs
            .iter()
            .map(|runs| quantity.estimate(runs).unwrap_or(unknown))
            .collect();
        let y_label = quantity.label(estimates.iter().map(|estimate| estimate.mean).fold(0.0, f64::max));
        let points = places.into_iter().zip(estimates).map(|(x, estimate)| Point {
            x,
            y: estimate.mean * y_label.factor,
            error_bar: estimate.scaled(y_label.factor).bounds(),
        });

        // A line would suggest that there are values between the names.
        let style = if has_names { Style::Dots } else { Style::Line };
        let other_settings = combinations.settings.clone().skip(1);
        let (followers, others): (Vec<_>, Vec<_>) =
            other_settings.partition(|index| combinations.follows_first(*index));
        let legend = combinations.legend(others.into_iter());

        let mut x_label = x_label.to_string();
        for index in followers {
            x_label += &format!(
                ", with {}",
                Label::without_unit(&combinations.frame.columns[index].name)
            );
        }

        Ok(Panel {
            title: y_label.to_string(),
            x_label,
            x: self.scale(Axis::X, Scale::Logarithmic, x_scale),
            y: self.scale(Axis::Y, Scale::Logarithmic, Scale::Linear),
            series: group_into_series(&legend, points, style),
        })
    }

    fn distributions(&self, combinations: &Combinations<'_>, name: &str, samples: &Samples) -> Result<Panel> {
        let of_requests = REQUEST_QUANTITIES.iter().find(|quantity| quantity.name == name);
        let mut distributions = Vec::new();
        for runs in &combinations.runs {
            distributions.push(match of_requests {
                Some(quantity) => samples.distribution(combinations.run_number(&runs[0]), quantity.name),
                None => distribution(&Quantity::find("--cdf", name, &combinations.frame.columns)?, runs),
            });
        }

        let values = distributions.iter().flatten().map(|(value, _)| *value);
        let label = Label::of_quantity(name, values.fold(0.0, f64::max));
        let y_scale = self.scale(Axis::Y, Scale::Nines, Scale::Linear);

        let mut series = Vec::new();
        let legend = combinations.legend(combinations.settings.clone());
        for (colour, (settings, counts)) in legend.iter().zip(distributions).enumerate() {
            let steps = cdf_steps(&counts)
                .into_iter()
                .map(|(value, share)| (value * label.factor, height_of_share(share, &y_scale)));
            series.push(Series::new(settings, colour, Style::Line, steps));
        }

        let cases = if of_requests.is_some() {
            "successful requests"
        } else {
            "runs"
        };
        let unit = if matches!(y_scale, Scale::Nines) {
            ""
        } else {
            " (%)"
        };
        Ok(Panel {
            title: format!("{cases} with at most this value{unit}"),
            x_label: label.to_string(),
            x: self.scale(Axis::X, Scale::Logarithmic, Scale::Linear),
            y: y_scale,
            series,
        })
    }
}

/// `legend` has an entry for each point. Points with equal entries form a series, in the order of x.
fn group_into_series(legend: &[String], points: impl Iterator<Item = Point>, style: Style) -> Vec<Series> {
    let mut names = Vec::new();
    let mut groups = Vec::new();
    for (name, point) in legend.iter().zip(points) {
        let index = find_or_push(&mut names, name);
        if index == groups.len() {
            groups.push(Series::new(name, index, style, []));
        }
        groups[index].points.push(point);
    }

    for series in &mut groups {
        series.points.sort_by(|one, other| one.x.total_cmp(&other.x));
    }
    groups
}

/// Turns ascending values with their counts into a staircase: each value appears with the share of the
/// samples before it, and again with its own samples included.
fn cdf_steps(counts: &[(f64, u64)]) -> Vec<(f64, f64)> {
    let total: u64 = counts.iter().map(|(_, count)| count).sum();
    let mut cumulative = 0_u64;
    let mut steps = Vec::new();
    for &(value, count) in counts {
        steps.push((value, cumulative as f64 / total as f64));
        cumulative += count;
        steps.push((value, cumulative as f64 / total as f64));
    }
    steps
}

/// A share of 0.99 is 2 nines, or 99 percent.
fn height_of_share(share: f64, scale: &Scale) -> f64 {
    if matches!(scale, Scale::Nines) {
        -(1.0 - share).log10()
    } else {
        100.0 * share
    }
}

struct HorizontalAxis {
    label: Label,
    scale: Scale,
    /// The position of each combination.
    places: Vec<f64>,
}

impl Combinations<'_> {
    /// Returns each combination's value in the given column.
    fn values(&self, index: usize) -> Vec<&Cell> {
        self.runs.iter().map(|runs| &runs[0][index]).collect()
    }

    fn run_number(&self, run: &[Cell]) -> u64 {
        let run_column = self.settings.start - 1;
        run[run_column].as_i64().map_or(0, i64::cast_unsigned)
    }

    /// Describes the values that each combination has in these columns, such as `hint interval: 200 ms`.
    pub fn legend(&self, columns: impl Iterator<Item = usize>) -> Vec<String> {
        let mut parts = vec![Vec::new(); self.runs.len()];
        for index in columns {
            let column = &self.frame.columns[index].name;
            let names = categories::names(column, &self.values(index));
            for (parts, name) in parts.iter_mut().zip(names) {
                parts.push(format!("{}: {name}", Label::without_unit(column)));
            }
        }
        parts.iter().map(|parts| parts.join(", ")).collect()
    }

    /// Returns whether a setting varies, but only together with the first one.
    fn follows_first(&self, column: usize) -> bool {
        let own = self.values(column);
        let first = self.values(self.settings.start);
        let pairs: BTreeSet<_> = first
            .iter()
            .zip(&own)
            .map(|(first, own)| (text(first), text(own)))
            .collect();
        let firsts: BTreeSet<_> = pairs.iter().map(|(first, _)| first).collect();
        own.iter().any(|value| *value != own[0]) && pairs.len() == firsts.len()
    }

    /// Returns the axis for the first setting, which is numeric if all its values are numbers.
    fn horizontal_axis(&self) -> HorizontalAxis {
        let column = &self.frame.columns[self.settings.start].name;
        let values = self.values(self.settings.start);
        let numbers: Option<Vec<f64>> = values
            .iter()
            .map(|value| categories::number(column, value))
            .collect();
        if let Some(numbers) = numbers {
            let label = Label::of(column, numbers.iter().copied().fold(0.0, f64::max));
            let places: Vec<f64> = numbers.iter().map(|number| number * label.factor).collect();
            return HorizontalAxis {
                label,
                scale: Scale::Linear,
                places,
            };
        }

        let mut names = Vec::new();
        let mut places = Vec::new();
        for name in categories::names(column, &values) {
            places.push(find_or_push(&mut names, name) as f64);
        }
        HorizontalAxis {
            label: Label::without_unit(column),
            scale: Scale::Names(names),
            places,
        }
    }
}

fn is_per_request(name: &str) -> bool {
    REQUEST_QUANTITIES.iter().any(|quantity| quantity.name == name)
}

/// Returns the values of `runs` in order, each with a count of 1.
fn distribution(quantity: &Quantity<'_>, runs: &[Vec<Cell>]) -> Vec<(f64, u64)> {
    let mut values: Vec<f64> = runs.iter().filter_map(|run| quantity.value(run)).collect();
    values.sort_by(f64::total_cmp);
    values.into_iter().map(|value| (value, 1)).collect()
}

/// Drops points at or below 0 on a logarithmic axis, where drawing them at the edge would show a wrong value.
fn drop_points_off_scale(panel: &mut Panel) {
    let [is_x_log, is_y_log] = [&panel.x, &panel.y].map(|scale| matches!(scale, Scale::Logarithmic));
    let mut has_dropped = false;
    for point in panel.series.iter_mut().flat_map(|series| &mut series.points) {
        if (is_x_log && point.x <= 0.0) || (is_y_log && point.y <= 0.0) {
            // NaN leaves a gap, whereas removing the point would join its neighbours.
            *point = Point {
                x: f64::NAN,
                y: f64::NAN,
                error_bar: None,
            };
            has_dropped = true;
        }
    }
    if has_dropped {
        print_progress(&format!(
            "warning: the plot of \"{}\" omits values of 0, which a logarithmic axis cannot show",
            panel.title
        ));
    }
}

/// Returns the index of `item`, appending it if it is new.
fn find_or_push<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    if let Some(index) = items.iter().position(|other| *other == item) {
        return index;
    }
    items.push(item);
    items.len() - 1
}
