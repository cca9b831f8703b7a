//! Plots of a sweep: means against a setting, distributions, or runs over time.

use std::path::PathBuf;

use anyhow::{Context, Result, anyhow, bail};
use cartwheel_plot::{COLOURS, Figure, Panel, Point, Scale, Series, Style};

use super::categories;
use super::comparison::{Combinations, Quantity};
use super::label::Label;
use super::samples::{REQUEST_QUANTITIES, Samples};
use super::statistics::Estimate;
use crate::common::files;
use crate::common::output::print_progress;
use crate::simulate::data_file::frame::{Cell, Column, Frame};
use crate::simulate::timeline;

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
    /// Plot successful requests and their latency over time instead, for the first seed of each combination.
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

impl PlotArgs {
    /// Validates the options before any runs. `dimensions` holds the number of values of each setting.
    pub fn check(&self, columns: &[Column], dimensions: &[usize]) -> Result<()> {
        let Some(path) = &self.plot else { return Ok(()) };
        for name in self.cdf.iter().filter(|name| !is_per_request(name)) {
            Quantity::find("--cdf", name, columns)
                .map_err(|why| anyhow!("{why}; for requests: get_latency_us, put_latency_us, behind_us"))?;
        }

        if self.over_time || !self.cdf.is_empty() {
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
        self.check(columns, &[1])
    }

    pub fn samples(&self, runs_per_combination: u64) -> Samples {
        Samples::new(&self.cdf, self.over_time, runs_per_combination)
    }

    pub fn draw(
        &self,
        frame: &Frame,
        quantities: &[Quantity<'_>],
        samples: &Samples,
        title: &str,
    ) -> Result<()> {
        let Some(path) = &self.plot else { return Ok(()) };
        let needs_setting = !self.over_time && self.cdf.is_empty();
        let combinations = Combinations::of(frame).filter(|all| !needs_setting || !all.settings.is_empty());
        let combinations = combinations.context("--plot: the table has no runs with a varied setting")?;

        let mut figure = Figure {
            title: title.to_owned(),
            panels: Vec::new(),
        };
        if self.over_time {
            figure = over_time(&combinations, samples, title);
        } else if self.cdf.is_empty() {
            for quantity in quantities {
                figure.panels.push(self.means(&combinations, quantity)?);
            }
        }
        for name in &self.cdf {
            figure
                .panels
                .push(self.distributions(&combinations, name, samples)?);
        }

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
            scale: x,
            places,
        } = combinations.horizontal_axis();
        let has_names = matches!(x, Scale::Names(_));
        if has_names && self.log.contains(&Axis::X) {
            bail!("--log x: the values of \"{x_label}\" are not all numbers; omit this option");
        }

        let unknown = Estimate {
            mean: f64::NAN,
            margin: None,
        };
        let estimates: Vec<_> = combinations
            .runs
            .iter()
            .map(|runs| quantity.estimate(runs).unwrap_or(unknown))
            .collect();
        let y_label = quantity.label(estimates.iter().map(|estimate| estimate.mean).fold(0.0, f64::max));

        // A line would suggest that there are values between the names.
        let style = if has_names { Style::Dots } else { Style::Line };
        let mut names = Vec::new();
        let mut series = Vec::new();
        let other_settings = combinations.settings.clone().skip(1);
        let legend = combinations.legend(other_settings.filter(|index| !combinations.follows_first(*index)));
        for ((name, x), Estimate { mean, margin }) in legend.iter().zip(places).zip(estimates) {
            let line = index_in(&mut names, name);
            if line == series.len() {
                series.push(Series::new(name, line, style, []));
            }
            let [y, margin] = [mean, margin.unwrap_or(0.0)].map(|value| value * y_label.factor);
            series[line].points.push(Point { x, y, margin });
        }
        for line in &mut series {
            line.points.sort_by(|one, other| one.x.total_cmp(&other.x));
        }

        Ok(Panel {
            title: y_label.to_string(),
            x_label: x_label.to_string(),
            x: self.scale(Axis::X, Scale::Logarithmic, x),
            y: self.scale(Axis::Y, Scale::Logarithmic, Scale::Linear),
            series,
        })
    }

    /// Plots the cumulative distribution of the quantity `name` for each combination.
    fn distributions(&self, combinations: &Combinations<'_>, name: &str, samples: &Samples) -> Result<Panel> {
        let of_requests = REQUEST_QUANTITIES.iter().find(|quantity| quantity.name == name);
        let mut distributions = Vec::new();
        for runs in &combinations.runs {
            distributions.push(match of_requests {
                Some(quantity) => samples.distribution(combinations.number_of(&runs[0]), quantity.name),
                None => distribution(&Quantity::find("--cdf", name, &combinations.frame.columns)?, runs),
            });
        }

        let values = distributions.iter().flatten().map(|(value, _)| *value);
        let label = Label::of_quantity(name, values.fold(0.0, f64::max));
        let y = self.scale(Axis::Y, Scale::Nines, Scale::Linear);
        let height = |share: f64| {
            if matches!(y, Scale::Nines) {
                -(1.0 - share).log10()
            } else {
                100.0 * share
            }
        };

        let mut series = Vec::new();
        let legend = combinations.legend(combinations.settings.clone());
        for (name, counts) in legend.iter().zip(distributions) {
            let total: u64 = counts.iter().map(|(_, count)| count).sum();
            let mut below = 0;
            let mut steps = Vec::new();
            for (value, count) in counts {
                let x = value * label.factor;
                steps.push((x, height(below as f64 / total as f64)));
                below += count;
                steps.push((x, height(below as f64 / total as f64)));
            }
            series.push(Series::new(name, series.len(), Style::Line, steps));
        }

        let cases = if of_requests.is_some() {
            "successful requests"
        } else {
            "runs"
        };
        let unit = if matches!(y, Scale::Nines) { "" } else { " (%)" };
        Ok(Panel {
            title: format!("{cases} with at most this value{unit}"),
            x_label: label.to_string(),
            x: self.scale(Axis::X, Scale::Logarithmic, Scale::Linear),
            y,
            series,
        })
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

    fn number_of(&self, run: &[Cell]) -> u64 {
        run[self.settings.start - 1]
            .as_i64()
            .map_or(0, i64::cast_unsigned)
    }

    /// Describes the values that each combination has in these columns, such as `hint interval: 200 ms`.
    fn legend(&self, columns: impl Iterator<Item = usize>) -> Vec<String> {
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
        let changes = |pair: &[&[Vec<Cell>]], column: usize| pair[0][0][column] != pair[1][0][column];
        let mut steps = self
            .runs
            .windows(2)
            .filter(|pair| changes(pair, column))
            .peekable();
        steps.peek().is_some() && steps.all(|pair| changes(pair, self.settings.start))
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
            let scale = scale_for(places.clone());
            return HorizontalAxis { label, scale, places };
        }

        let mut names = Vec::new();
        let mut places = Vec::new();
        for name in categories::names(column, &values) {
            places.push(index_in(&mut names, name) as f64);
        }
        HorizontalAxis {
            label: Label::without_unit(column),
            scale: Scale::Names(names),
            places,
        }
    }
}

/// Plots the first run of each combination over time.
fn over_time(combinations: &Combinations<'_>, samples: &Samples, title: &str) -> Figure {
    let first_runs = samples.first_runs();
    let names = combinations.legend(combinations.settings.clone());
    let runs = Vec::from_iter(
        names
            .iter()
            .zip(&first_runs)
            .map(|(name, run)| (name.as_str(), &run.report)),
    );
    let duration = first_runs.iter().map(|run| run.duration).max();
    timeline::figure(title, duration.unwrap_or_default(), &runs)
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
            *point = Point {
                x: f64::NAN,
                y: f64::NAN,
                margin: 0.0,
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
fn index_in<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    if let Some(index) = items.iter().position(|other| *other == item) {
        return index;
    }
    items.push(item);
    items.len() - 1
}

/// Picks a logarithmic scale for values such as 1, 4, 16, 64, most of which are much closer to the lowest
/// than to the highest.
fn scale_for(mut values: Vec<f64>) -> Scale {
    values.sort_by(f64::total_cmp);
    values.dedup();

    let low = values[0];
    let middle = values[(values.len() - 1) / 2];
    let high = values[values.len() - 1];
    if low > 0.0 && values.len() > 3 && middle - low < (high - low) / 4.0 {
        Scale::Logarithmic
    } else {
        Scale::Linear
    }
}
