//! Comparison of a sweep's combinations by their means and by paired differences.
//!
//! All combinations run with the same seeds. As far as possible, a seed produces the same clients and faults
//! in each of them, so the difference between two runs of one seed has less variance than the runs
//! themselves.

use std::collections::BTreeMap;
use std::ops::Range;

use anyhow::{Result, bail};
use cartwheel_cli::output::print_line;
use cartwheel_cli::table::Table;
use cartwheel_sim::scenario::Span;

use super::label::{self, Label};
use super::plan::{BASELINE, CODE};
use super::plot::PlotArgs;
use super::samples::Samples;
use super::statistics::{Estimate, Nature};
use super::summary::missing_values;
use crate::data_file::frame::{Cell, Column, Frame, Kind, RUN, text};
use crate::rows::print_rows;

/// The columns that are compared without `--column`.
const USUAL_COLUMNS: [&str; 4] = [
    "availability",
    "stale_reads/gets_succeeded",
    "get_p99_us",
    "put_p99_us",
];

/// Their headings in the summary.
const USUAL_HEADINGS: [&str; 4] = ["availability", "stale", "get p99", "put p99"];

#[derive(clap::Args)]
pub struct ComparisonArgs {
    /// Column to compare and plot, such as get_p99_us, or a ratio, such as stale_reads/gets_succeeded (can be
    /// repeated).
    ///
    /// any_NAME, such as any_lost_writes, is the share of runs in which the column NAME is above 0.
    ///
    /// By default, the summary compares availability, stale reads and p99 latency, and the plot shows
    /// availability.
    #[arg(long, value_name = "NAME[/NAME]", value_delimiter = ',')]
    column: Vec<String>,
    #[command(flatten)]
    pub plot: PlotArgs,
}

/// A column, or the ratio of two.
pub struct Quantity<'a> {
    pub name: &'a str,
    heading: String,
    column: usize,
    divisor: Option<usize>,
    /// The factor that converts a value to the unit of `heading`.
    factor: f64,
    nature: Nature,
}

/// The runs of each combination of settings, in order.
pub struct Combinations<'a> {
    pub frame: &'a Frame,
    /// The columns of the settings. The seed follows them.
    pub settings: Range<usize>,
    pub runs: Vec<&'a [Vec<Cell>]>,
}

impl ComparisonArgs {
    /// Validates the column names before any runs.
    pub fn check(&self, columns: &[Column]) -> Result<()> {
        for name in &self.column {
            Quantity::find("--column", name, columns)?;
        }
        Ok(())
    }

    pub fn print(&self, frame: &Frame) -> Result<()> {
        let Some(combinations) = Combinations::of(frame) else {
            return Ok(());
        };

        let mut quantities = self.quantities(frame, &USUAL_COLUMNS)?;
        for quantity in &mut quantities {
            let values = frame.rows.iter().filter_map(|run| quantity.value(run));
            let (mut name, unit, factor) = label::printed(quantity.name, values.fold(0.0, f64::max));
            if self.column.is_empty()
                && let Some(index) = USUAL_COLUMNS.iter().position(|name| *name == quantity.name)
            {
                name = USUAL_HEADINGS[index];
            }
            quantity.heading = format!("{name}{unit}");
            quantity.factor = factor;
        }

        if !self.column.is_empty() {
            let means = combinations.table(&combinations.runs, &quantities, |runs, quantity| {
                Some(quantity.estimate(runs)?.scaled(quantity.factor).to_string())
            });
            print_line(&format!(
                "\nmeans over the seeds, with 95 % confidence intervals:\n{means}"
            ));
            let names = self.column.iter().flat_map(|name| name.split('/'));
            let columns = names.map(|name| column_behind(name, &frame.columns));
            print_rows(columns.filter_map(|name| missing_values(frame, name)));
        }

        combinations.print_differences(&quantities);
        Ok(())
    }

    /// Draws the plot. `samples` is empty for a merged table.
    pub fn draw(&self, frame: &Frame, samples: &Samples, title: &str) -> Result<()> {
        let usual = if self.plot.is_over_time() {
            &[]
        } else {
            &USUAL_COLUMNS[..1]
        };
        self.plot
            .draw(frame, &self.quantities(frame, usual)?, samples, title)
    }

    fn quantities<'a>(&'a self, frame: &Frame, usual: &[&'a str]) -> Result<Vec<Quantity<'a>>> {
        if self.column.is_empty() {
            return Ok(usual
                .iter()
                .filter_map(|name| Quantity::find("--column", name, &frame.columns).ok())
                .map(|quantity| quantity.in_table(frame))
                .collect());
        }
        self.column
            .iter()
            .map(|name| Ok(Quantity::find("--column", name, &frame.columns)?.in_table(frame)))
            .collect()
    }
}

impl<'a> Quantity<'a> {
    /// Looks up `NAME` or `NAME/NAME` in `columns`. `option` gave the name, and appears in errors.
    pub fn find(option: &str, name: &'a str, columns: &[Column]) -> Result<Self> {
        let (column, divisor) = match name.split_once('/') {
            Some((column, divisor)) => (column, Some(divisor)),
            None => (name, None),
        };
        let position = |name| numeric_position(option, name, columns);
        let stored = if divisor.is_none() {
            column_behind(column, columns)
        } else {
            column
        };
        let index = position(stored)?;
        let is_event = stored != column || (divisor.is_none() && columns[index].kind == Kind::Bool);
        Ok(Self {
            name,
            heading: name.to_owned(),
            factor: 1.0,
            nature: if is_event { Nature::Event } else { Nature::Amount },
            column: index,
            divisor: divisor.map(position).transpose()?,
        })
    }

    /// Finds out from the values in `frame` whether the quantity is a share.
    fn in_table(mut self, frame: &Frame) -> Self {
        let largest = frame
            .rows
            .iter()
            .filter_map(|run| self.value(run))
            .fold(0.0, f64::max);
        if self.nature == Nature::Amount && largest <= 1.0 && self.label(largest).is_percentage() {
            self.nature = Nature::Share;
        }
        self
    }

    pub fn label(&self, largest: f64) -> Label {
        Label::of_quantity(self.name, largest)
    }

    /// Returns `None` if the run lacks the value or the divisor is 0.
    pub fn value(&self, run: &[Cell]) -> Option<f64> {
        let number = |index: usize| {
            run[index]
                .as_f64()
                .or_else(|| run[index].as_bool().map(f64::from))
        };
        let divisor = match self.divisor {
            Some(index) => number(index)?,
            None => 1.0,
        };
        let value = number(self.column)? / divisor;
        match self.nature {
            Nature::Event => Some(f64::from(value > 0.0)),
            Nature::Amount | Nature::Share => value.is_finite().then_some(value),
        }
    }

    pub fn estimate(&self, runs: &[Vec<Cell>]) -> Option<Estimate> {
        Estimate::of(
            self.nature,
            &Vec::from_iter(runs.iter().filter_map(|run| self.value(run))),
        )
    }

    /// Estimates the difference between `runs` and `others`, pairing the runs that have the same seed.
    fn difference(&self, runs: &[Vec<Cell>], others: &[Vec<Cell>], seed_column: usize) -> Option<Estimate> {
        let by_seed = |run: &Vec<Cell>| Some((run[seed_column].as_i64()?, self.value(run)?));
        let others: BTreeMap<i64, f64> = others.iter().filter_map(by_seed).collect();
        let pairs = runs
            .iter()
            .filter_map(by_seed)
            .filter_map(|(seed, value)| Some((value, *others.get(&seed)?)));
        Estimate::of_difference(self.nature, &Vec::from_iter(pairs))
    }
}

/// Returns the column from which the quantity `name` is computed.
fn column_behind<'a>(name: &'a str, columns: &[Column]) -> &'a str {
    match name.strip_prefix("any_") {
        Some(column) if columns.iter().all(|column| column.name != name) => column,
        _ => name,
    }
}

/// Splits the name of a column of durations into the setting, and its unit in nanoseconds.
fn duration_unit(column: &Column) -> Option<(&str, u64)> {
    [("_us", 1_000), ("_ns", 1)]
        .into_iter()
        .find_map(|(suffix, unit_ns)| Some((column.name.strip_suffix(suffix)?, unit_ns)))
}

fn numeric_position(option: &str, name: &str, columns: &[Column]) -> Result<usize> {
    let is_numeric = |column: &Column| column.kind != Kind::Text;
    if let Some(index) = columns
        .iter()
        .position(|column| is_numeric(column) && column.name == name)
    {
        return Ok(index);
    }

    let similarity = |column: &Column| strsim::jaro_winkler(name, &column.name);
    let nearest = columns
        .iter()
        .filter(|column| is_numeric(column))
        .max_by(|a, b| similarity(a).total_cmp(&similarity(b)))
        .map_or("", |column| &column.name);
    bail!("{option} {name}: no such numeric column; the closest match is {nearest}")
}

impl<'a> Combinations<'a> {
    /// Groups the rows by their settings. Returns `None` if there are no rows, or the columns of the run and
    /// the seed are missing or out of order.
    pub fn of(frame: &'a Frame) -> Option<Self> {
        let settings = frame.position(RUN)? + 1..frame.position("seed")?;
        // Returns early unless there is a row, and `settings` is a valid range of its cells.
        frame.rows.first()?.get(settings.clone())?;

        let runs = frame
            .rows
            .chunk_by(|one, other| one[settings.clone()] == other[settings.clone()])
            .collect();
        Some(Self {
            frame,
            settings,
            runs,
        })
    }

    /// Returns the settings of `run`, each with a leading space, such as ` r=1 w=2`.
    pub fn name(&self, run: &[Cell]) -> String {
        let settings = self.headings().into_iter().zip(self.cells(run));
        settings.map(|(name, value)| format!(" {name}={value}")).collect()
    }

    /// Returns the names of the settings, without the units that [`Self::cells`] shows.
    pub fn headings(&self) -> Vec<&'a str> {
        let columns = self.frame.columns[self.settings.clone()].iter();
        columns
            .map(|column| duration_unit(column).map_or(&*column.name, |(name, _)| name))
            .collect()
    }

    /// Returns the settings of `run`, with durations as a scenario states them.
    pub fn cells(&self, run: &[Cell]) -> Vec<String> {
        let cell = |index: usize| match duration_unit(&self.frame.columns[index]).zip(run[index].as_u64()) {
            Some(((_, unit_ns), count)) => Span::from_ns(count.saturating_mul(unit_ns))
                .to_string()
                .replace(' ', ""),
            None => text(&run[index]),
        };
        self.settings.clone().map(cell).collect()
    }

    /// Returns the combination that `runs` is compared with: its baseline if there is one, or else the first.
    fn reference(&self, runs: &[Vec<Cell>]) -> Option<&'a [Vec<Cell>]> {
        let Some(code) = self.frame.position(CODE) else {
            return self.runs.first().copied();
        };
        let others = self.settings.start..code;
        let is_its_baseline =
            |row: &[Cell]| row[code] == BASELINE && row[others.clone()] == runs[0][others.clone()];
        self.runs.iter().copied().find(|other| is_its_baseline(&other[0]))
    }

    fn print_differences(&self, quantities: &[Quantity<'_>]) {
        let mut compared = self.runs.clone();
        compared.retain(|runs| self.reference(runs).is_some_and(|reference| reference != *runs));
        if compared.is_empty() {
            return;
        }

        let table = self.table(&compared, quantities, |runs, quantity| {
            let difference = quantity.difference(runs, self.reference(runs)?, self.settings.end)?;
            Some(format!("{:+}", difference.scaled(quantity.factor)))
        });
        let reference = match self.frame.position(CODE) {
            Some(_) => " the baseline".to_owned(),
            None => self.name(&self.runs[0][0]),
        };
        print_line(&format!(
            "\ndifferences from{reference}, paired by seed, with 95 % confidence intervals:\n{table}"
        ));
    }

    /// Formats a table with a column for each quantity, and a row for each of the `combinations`.
    fn table(
        &self,
        combinations: &[&[Vec<Cell>]],
        quantities: &[Quantity<'_>],
        cell: impl Fn(&[Vec<Cell>], &Quantity<'_>) -> Option<String>,
    ) -> String {
        let settings = self.headings().into_iter();
        let mut table = Table::new(settings.chain(quantities.iter().map(|quantity| &*quantity.heading)));
        for runs in combinations {
            let cells = quantities
                .iter()
                .map(|quantity| cell(runs, quantity).unwrap_or_else(|| "-".into()));
            let values = self.cells(&runs[0]).into_iter();
            table.push(values.chain(cells).collect());
        }
        table.fitted(self.settings.len())
    }
}
