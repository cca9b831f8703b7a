//! Compares the combinations of a sweep with each other: as paired differences, and as a plot.
//!
//! All combinations run with the same seeds. A seed gives each of them the same clients and faults as far as possible, so the
//! difference between two runs of one seed varies less than the runs do.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use cartwheel_plot::{COLOURS, Figure, Panel, Point, Scale, Series, Style};

use super::label::{self, Label};
use super::statistics::Estimate;
use crate::common::files;
use crate::common::output::print_line;
use crate::common::table::Table;
use crate::simulate::data_file::frame::{Cell, Column, Frame, Kind, RUN, text};

const USUAL_COLUMNS: [&str; 4] = ["availability", "stale_reads/gets_succeeded", "get_p99_us", "put_p99_us"];

#[derive(clap::Args)]
pub struct ComparisonArgs {
    /// A column to compare and to plot, such as get_p99_us, or the ratio of two, such as stale_reads/gets_succeeded. It can be given
    /// several times. By default, the summary compares availability, stale reads and p99, and the plot shows availability.
    #[arg(long, value_name = "NAME[/NAME]", value_delimiter = ',')]
    column: Vec<String>,
    /// Draw the columns against the first varied setting into this SVG file, with a line for each combination of the other settings.
    #[arg(long, value_name = "FILE.svg")]
    plot: Option<PathBuf>,
}

/// A column, or the ratio of two.
struct Quantity<'a> {
    name: &'a str,
    column: usize,
    divisor: Option<usize>,
}

/// The runs of each combination of settings, in order.
struct Combinations<'a> {
    frame: &'a Frame,
    /// The columns of the settings. The seed follows them.
    settings: Range<usize>,
    runs: Vec<&'a [Vec<Cell>]>,
}

impl ComparisonArgs {
    /// Finds mistakes before the runs. `lines` is the number of combinations of all settings but the first, if any is varied.
    pub fn check(&self, columns: &[Column], lines: Option<usize>) -> Result<(), String> {
        self.column.iter().try_for_each(|name| Quantity::find(name, columns).map(drop))?;
        let Some(path) = &self.plot else { return Ok(()) };
        match lines {
            None => {
                Err("--plot: no setting is varied, so there is nothing to draw against; add --vary".into())
            }
            Some(lines) if lines > COLOURS => Err(format!(
                "--plot: the settings after the first --vary make {lines} lines; allowed: up to {COLOURS}; name the setting with the most \
                 values first"
            )),
            Some(_) => files::check_plot(path),
        }
    }

    pub fn print(&self, frame: &Frame) -> Result<(), String> {
        let Some(combinations) = Combinations::of(frame) else { return Ok(()) };
        let quantities = self.quantities(frame, &USUAL_COLUMNS)?;
        if !self.column.is_empty() {
            let means = combinations.table(0, &quantities, |runs, it| Some(it.estimate(runs)?.to_string()));
            print_line(&format!("\nmeans over the seeds, with confidence intervals of 95 %:\n{means}"));
        }
        if let [first, _, ..] = combinations.runs[..] {
            let difference = |runs: &[Vec<Cell>], it: &Quantity<'_>| {
                Some(format!("{:+}", it.difference(runs, first, combinations.settings.end)?))
            };
            let (table, first) =
                (combinations.table(1, &quantities, difference), combinations.name(&first[0]));
            print_line(&format!(
                "\ndifferences from {first}, paired by seed, with confidence intervals of 95 %:\n{table}"
            ));
        }
        Ok(())
    }

    pub fn draw(&self, frame: &Frame, title: &str) -> Result<(), String> {
        let Some(path) = &self.plot else { return Ok(()) };
        let combinations = Combinations::of(frame).filter(|it| !it.settings.is_empty());
        let combinations = combinations.ok_or("--plot: the table has no runs with a varied setting")?;
        let quantities = self.quantities(frame, &USUAL_COLUMNS[..1])?;
        let panels = quantities.iter().map(|quantity| combinations.panel(quantity)).collect();
        files::write_plot(path, &Figure { title: title.to_owned(), panels })
    }

    fn quantities<'a>(&'a self, frame: &Frame, usual: &[&'a str]) -> Result<Vec<Quantity<'a>>, String> {
        if self.column.is_empty() {
            return Ok(usual.iter().filter_map(|name| Quantity::find(name, &frame.columns).ok()).collect());
        }
        self.column.iter().map(|name| Quantity::find(name, &frame.columns)).collect()
    }
}

impl<'a> Quantity<'a> {
    fn find(name: &'a str, columns: &[Column]) -> Result<Self, String> {
        let numbers = || columns.iter().enumerate().filter(|(_, column)| column.kind != Kind::Text);
        let position = |name: &str| {
            numbers().find(|(_, column)| column.name == name).map(|(at, _)| at).ok_or_else(|| {
                let similarity = |column: &Column| strsim::jaro_winkler(name, &column.name);
                let nearest =
                    numbers().map(|(_, it)| it).max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
                let nearest = nearest.map_or("", |column| &column.name);
                format!("--column {name}: no column of numbers has this name; the nearest is {nearest}")
            })
        };
        let (first, second) =
            name.split_once('/').map_or((name, None), |(first, second)| (first, Some(second)));
        Ok(Self { name, column: position(first)?, divisor: second.map(position).transpose()? })
    }

    fn label(&self, largest: f64) -> Label {
        match self.name.split_once('/') {
            Some((column, divisor)) => Label::of_ratio(column, divisor, largest),
            None => Label::of(self.name, largest),
        }
    }

    /// A run without the value, or with a divisor of 0, is left out.
    fn value(&self, run: &[Cell]) -> Option<f64> {
        let number = |at: usize| run[at].as_f64().or_else(|| run[at].as_bool().map(f64::from));
        Some(number(self.column)? / self.divisor.map_or(Some(1.0), number)?).filter(|value| value.is_finite())
    }

    fn estimate(&self, runs: &[Vec<Cell>]) -> Option<Estimate> {
        Estimate::of(runs.iter().filter_map(|run| self.value(run)))
    }

    fn difference(&self, runs: &[Vec<Cell>], others: &[Vec<Cell>], seed: usize) -> Option<Estimate> {
        let by_seed = |run: &Vec<Cell>| Some((run[seed].as_i64()?, self.value(run)?));
        let others: BTreeMap<i64, f64> = others.iter().filter_map(by_seed).collect();
        Estimate::of(
            runs.iter().filter_map(by_seed).filter_map(|(seed, value)| Some(value - others.get(&seed)?)),
        )
    }
}

impl<'a> Combinations<'a> {
    fn of(frame: &'a Frame) -> Option<Self> {
        let settings = frame.position(RUN)? + 1..frame.position("seed")?;
        frame.rows.first()?.get(settings.clone())?;
        let runs =
            frame.rows.chunk_by(|one, other| one[settings.clone()] == other[settings.clone()]).collect();
        Some(Self { frame, settings, runs })
    }

    /// Returns the settings of `run`, such as `r=1 w=2`.
    fn name(&self, run: &[Cell]) -> String {
        let setting = |at: usize| format!("{}={}", self.frame.columns[at].name, text(&run[at]));
        self.settings.clone().map(setting).collect::<Vec<_>>().join(" ")
    }

    fn table(
        &self,
        skipped: usize,
        quantities: &[Quantity<'_>],
        cell: impl Fn(&[Vec<Cell>], &Quantity<'_>) -> Option<String>,
    ) -> Table {
        let settings = self.frame.columns[self.settings.clone()].iter().map(|column| column.name.as_str());
        let mut table = Table::new(settings.chain(quantities.iter().map(|quantity| quantity.name)));
        for runs in &self.runs[skipped..] {
            let cells = quantities.iter().map(|quantity| cell(runs, quantity).unwrap_or_else(|| "-".into()));
            table.push(runs[0][self.settings.clone()].iter().map(text).chain(cells).collect());
        }
        table
    }

    /// Returns the horizontal axis, and the place on it of each combination.
    fn horizontal_axis(&self) -> (Label, Scale, Vec<f64>) {
        let column = &self.frame.columns[self.settings.start].name;
        let values: Vec<&Cell> = self.runs.iter().map(|runs| &runs[0][self.settings.start]).collect();
        let numbers = values.iter().map(|value| value.as_f64().filter(|number| *number >= 0.0));
        if let Some(numbers) = numbers.collect::<Option<Vec<f64>>>() {
            let label = Label::of(column, numbers.iter().copied().fold(0.0, f64::max));
            let places: Vec<f64> = numbers.iter().map(|number| number * label.factor).collect();
            return (label, scale_for(places.clone()), places);
        }
        let mut names = Vec::new();
        let places = values.iter().map(|it| index_in(&mut names, label::value(column, it)) as f64).collect();
        (Label::without_unit(column), Scale::Names(names), places)
    }

    fn panel(&self, quantity: &Quantity<'_>) -> Panel {
        let (x_label, x, places) = self.horizontal_axis();
        let unknown = Estimate { mean: f64::NAN, margin: None };
        let estimates: Vec<_> =
            self.runs.iter().map(|runs| quantity.estimate(runs).unwrap_or(unknown)).collect();
        let y_label = quantity.label(estimates.iter().map(|it| it.mean).fold(0.0, f64::max));
        // A line would suggest that there are values between the names.
        let style = if matches!(x, Scale::Names(_)) { Style::Dots } else { Style::Line };
        let (mut lines, mut series) = (Vec::new(), Vec::new());
        for ((runs, x), Estimate { mean, margin }) in self.runs.iter().zip(places).zip(estimates) {
            let others = self.settings.start + 1..self.settings.end;
            let line = index_in(&mut lines, &runs[0][others.clone()]);
            if line == series.len() {
                let settings = others.map(|at| label::setting(&self.frame.columns[at].name, &runs[0][at]));
                series.push(Series::new(&Vec::from_iter(settings).join(", "), line, style, []));
            }
            let [y, margin] = [mean, margin.unwrap_or(0.0)].map(|value| value * y_label.factor);
            series[line].points.push(Point { x, y, margin });
        }
        series.iter_mut().for_each(|line| line.points.sort_by(|one, other| one.x.total_cmp(&other.x)));
        Panel { title: y_label.to_string(), x_label: x_label.to_string(), x, y: Scale::Linear, series }
    }
}

/// Appends `item` if it is new.
fn index_in<T: PartialEq>(items: &mut Vec<T>, item: T) -> usize {
    items.iter().position(|other| *other == item).unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}

/// The scale is logarithmic for values such as 1, 4, 16, 64, of which most are much nearer to the lowest than to the highest.
fn scale_for(mut values: Vec<f64>) -> Scale {
    values.sort_by(f64::total_cmp);
    values.dedup();
    let [low, middle, high] = [0, (values.len() - 1) / 2, values.len() - 1].map(|at| values[at]);
    if low > 0.0 && values.len() > 3 && middle - low < (high - low) / 4.0 {
        Scale::Logarithmic
    } else {
        Scale::Linear
    }
}
