//! Compares the combinations of a sweep with each other: as paired differences, and as a plot.
//!
//! All combinations run with the same seeds. A seed gives each of them the same clients and faults as far as possible, so the
//! difference between two runs of one seed varies less than the runs do.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use cartwheel_plot::{COLOURS, Figure, Panel, Point, Scale, Series};

use super::statistics::Estimate;
use crate::data_file::frame::{Cell, Column, Frame, Kind, RUN, text};
use crate::files;
use crate::output::print_line;
use crate::table::Table;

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
                (combinations.table(1, &quantities, difference), combinations.name(&first[0], 0));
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

    /// Returns the settings of `run` after the first `skipped` ones, such as `r=1 w=2`.
    fn name(&self, run: &[Cell], skipped: usize) -> String {
        let setting = |at: usize| format!("{}={}", self.frame.columns[at].name, text(&run[at]));
        self.settings.clone().skip(skipped).map(setting).collect::<Vec<_>>().join(" ")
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

    fn panel(&self, quantity: &Quantity<'_>) -> Panel {
        let first = self.settings.start;
        let mut values: Vec<&Cell> = self.runs.iter().map(|runs| &runs[0][first]).collect();
        values.dedup();
        let (x_label, x_unit) = with_unit(&self.frame.columns[first].name);
        let (title, y_unit) = if quantity.divisor.is_some() {
            (quantity.name.to_owned(), 1.0)
        } else {
            with_unit(quantity.name)
        };
        let numbers: Option<Vec<f64>> = values.iter().map(|value| Some(value.as_f64()? / x_unit)).collect();
        let mut series: Vec<Series> = Vec::new();
        for runs in &self.runs {
            let (name, index) =
                (self.name(&runs[0], 1), values.iter().position(|it| **it == runs[0][first]).unwrap_or(0));
            let line = series.iter().position(|line| line.name == name).unwrap_or(series.len());
            series.extend((line == series.len()).then(|| Series { name, colour: line, ..Series::default() }));
            let Estimate { mean, margin } =
                quantity.estimate(runs).unwrap_or(Estimate { mean: f64::NAN, margin: None });
            let x = numbers.as_ref().map_or(index as f64, |numbers| numbers[index]);
            series[line].points.push(Point { x, y: mean / y_unit, margin: margin.unwrap_or(0.0) / y_unit });
        }
        series.iter_mut().for_each(|line| line.points.sort_by(|one, other| one.x.total_cmp(&other.x)));
        let x = numbers.map_or_else(|| Scale::Names(values.into_iter().map(text).collect()), scale_for);
        Panel { title, x_label, x, y: Scale::Linear, series }
    }
}

/// Returns the label of a column, and the number by which a plot divides its values.
fn with_unit(name: &str) -> (String, f64) {
    name.strip_suffix("_us").map_or_else(|| (name.to_owned(), 1.0), |name| (format!("{name} in ms"), 1_000.0))
}

/// The scale is logarithmic for values such as 1, 4, 16, 64, of which most are much nearer to the lowest than to the highest.
fn scale_for(mut values: Vec<f64>) -> Scale {
    values.sort_by(f64::total_cmp);
    let [low, middle, high] = [0, (values.len() - 1) / 2, values.len() - 1].map(|at| values[at]);
    if low > 0.0 && values.len() > 3 && middle - low < (high - low) / 4.0 {
        Scale::Logarithmic
    } else {
        Scale::Linear
    }
}
