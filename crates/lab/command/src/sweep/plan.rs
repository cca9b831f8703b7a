//! The runs of a sweep and the columns of its table.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use cartwheel_cli::files::directory;
use cartwheel_cli::output::{print_progress, quoted, shell_path};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::report::SettingsCoverage;
use cartwheel_sim::scenario::Span;
use parking_lot::Mutex;

use super::SweepArgs;
use super::baseline::Baseline;
use super::grid::Grid;
use super::measure::{
    Measure, REPLAY, measures, oracles_off_measure, renamed_figures, unread_settings_measure,
};
use super::samples::Samples;
use super::vary::VariedSetting;
use crate::data_file::frame::{Cell, Column, Kind, Metadata, RUN, count};
use crate::scenario;
use crate::scenario::RequestFiles;
use crate::watch::Watch;

const DOWN_MAX: &str = "nemesis.down_max";
const LOSSES_MAX: &str = "nemesis.losses_max";
/// The settings that determine the fault budget. A sweep that varies one of them does not share the budget.
const BUDGET_KEYS: [&str; 4] = [DOWN_MAX, LOSSES_MAX, "nemesis.budget", "nemesis"];
/// The column with the file name, when several files are swept.
const SCENARIO: &str = "scenario";
/// The column that says which build has made a run, with `--baseline`.
pub const CODE: &str = "code";
pub const BASELINE: &str = "baseline";

/// All runs of a sweep: every combination of values with every seed. The first setting varies slowest.
/// Multiple files count as the last setting.
pub struct Plan {
    grid: Grid,
    coverage: Mutex<Coverage>,
    variants: Vec<Variant>,
    paths: Vec<PathBuf>,
    seeds: Range<u64>,
    measures: Vec<Measure>,
    baseline: Option<Baseline>,
    pub runs: u64,
    pub columns: Vec<Column>,
    pub metadata: Metadata,
}

/// What the finished runs of this build have tested.
#[derive(Default)]
struct Coverage {
    /// Whether any had something to do, or `None` before the first.
    has_work: Option<bool>,
    settings: SettingsCoverage,
}

/// One file with one combination of values.
#[derive(Clone)]
struct Variant {
    scenario: ScenarioFile,
    is_baseline: bool,
    /// The index of its file.
    file: usize,
    /// The options of `sim run` that make the scenario from its file.
    options: String,
    /// The cells between the run and the seed.
    settings: Vec<Cell>,
}

impl Plan {
    /// Loads the scenario for every combination up front, so that an invalid setting is not discovered hours
    /// later.
    pub fn new(paths: &[PathBuf], args: &SweepArgs) -> Result<Self> {
        let seeds = args.seeds.clone();
        let grid = Grid::new(&args.grid)?;
        let varied = &grid.settings;
        if i64::try_from(seeds.end).is_err() {
            bail!("--seeds: {} is too large; the limit is {}", seeds.end, i64::MAX);
        }

        let mut files = paths
            .iter()
            .map(|path| File::read(path))
            .collect::<Result<Vec<_>, _>>()?;
        let file_labels = file_labels(paths)?;
        let mut variants = load_variants(args, &grid, &mut files, &file_labels)?;
        if !varied.iter().any(|vary| BUDGET_KEYS.contains(&&*vary.path())) {
            share_budget(&mut variants);
        }

        let mut measures = measures();
        for name in renamed_figures(&measures) {
            print_progress(&format!(
                "warning: `{name}` is a built-in column, so yours is `own_{name}`"
            ));
        }
        if variants
            .iter()
            .any(|variant| !variant.scenario.oracles_off().is_empty())
        {
            measures.push(oracles_off_measure());
        }
        if variants
            .iter()
            .any(|variant| !variant.scenario.experiment.is_empty())
        {
            measures.push(unread_settings_measure());
        }
        let mut labels = Vec::from_iter((!file_labels.is_empty()).then_some(SCENARIO));
        if args.baseline.is_some() {
            variants = variants.into_iter().flat_map(with_baseline).collect();
            labels.push(CODE);
        }

        let runs = (variants.len() as u64).saturating_mul(seeds.end - seeds.start);
        let metadata = metadata(&files, args, &grid, runs);
        let columns = columns(varied, &labels, &measures);
        Ok(Self {
            grid,
            coverage: Mutex::default(),
            variants,
            paths: paths.to_vec(),
            seeds,
            measures,
            baseline: args.baseline.as_deref().map(Baseline::new),
            runs,
            columns,
            metadata,
        })
    }

    /// Explains why the finished runs show nothing, if they do not.
    pub fn gap(&self) -> Option<String> {
        let coverage = self.coverage.lock();
        match coverage.has_work {
            None if self.baseline.as_ref().is_some_and(Baseline::has_run) => None,
            None => Some("nothing was tested: this --shard contains none of the runs".into()),
            Some(false) => {
                Some("nothing was tested: no run had a request; raise `duration` or the load".into())
            }
            Some(true) => coverage.settings.gap(),
        }
    }

    /// Returns the number of values of each setting.
    pub fn dimensions(&self) -> Vec<usize> {
        let mut dimensions = self.grid.sizes.clone();
        let files = self.paths.len();
        if files > 1 {
            dimensions.push(files);
        }
        dimensions.extend(self.baseline.as_ref().map(|_| 2));
        dimensions
    }

    pub fn longest(&self) -> Span {
        let durations = self.variants.iter().map(|variant| variant.scenario.duration);
        durations.max().unwrap_or_default()
    }

    /// Fails if a run of the baseline has.
    pub fn check_baseline(&self) -> Result<()> {
        self.baseline.as_ref().map_or(Ok(()), Baseline::check)
    }

    pub fn runs_per_combination(&self) -> u64 {
        self.seeds.end - self.seeds.start
    }

    /// Simulates run number `run` and returns its row, or `None` if the sweep was stopped.
    pub fn run(&self, run: u64, watch: &Watch, samples: &Samples) -> Option<Vec<Cell>> {
        let seeds = self.runs_per_combination();
        let variant = (run / seeds) as usize;
        let seed = self.seeds.start + run % seeds;
        let Variant {
            scenario,
            settings,
            is_baseline,
            ..
        } = &self.variants[variant];

        let mut row = vec![count(run)];
        row.extend(settings.iter().cloned());
        row.push(count(seed));
        if let Some(baseline) = self.baseline.as_ref().filter(|_| *is_baseline) {
            row.extend(baseline.measure(scenario, seed, &self.measures)?);
            return Some(row);
        }

        let name = format!("run {run} (seed {seed})");
        let mut report = samples.collect(run, scenario, |observers| {
            watch.run_observed(&name, scenario, seed, observers)
        })?;
        scenario.diagnose_settle(&mut report);

        let mut coverage = self.coverage.lock();
        *coverage.has_work.get_or_insert(false) |= !report.measurements.is_idle;
        coverage.settings.add(scenario, &report);
        drop(coverage);

        row.extend(self.measures.iter().map(|measure| {
            match &*measure.column.name {
                // The table must not depend on the folders of one machine.
                REPLAY => self
                    .replay_command(run, |path| path.file_name().map_or(path, Path::new))
                    .into(),
                _ => measure.cell(&report),
            }
        }));
        Some(row)
    }

    /// Returns the command that repeats `run`. `shown` picks the part of the scenario's path to print.
    pub fn replay_command(&self, run: u64, shown: fn(&Path) -> &Path) -> String {
        let variant = (run / self.runs_per_combination()) as usize;
        let seed = self.seeds.start + run % self.runs_per_combination();
        let path = shell_path(shown(&self.paths[self.variants[variant].file]));
        format!(
            "cartwheel sim run {path}{} --seed {seed}",
            self.variants[variant].options
        )
    }
}

fn with_baseline(mut changed: Variant) -> [Variant; 2] {
    let mut baseline = changed.clone();
    baseline.scenario = baseline.scenario.without_experiment();
    baseline.is_baseline = true;

    baseline.settings.push(BASELINE.into());
    changed.settings.push("changed".into());
    [baseline, changed]
}

/// Loads the valid combinations, and names the others. A value that is valid in no combination is an error.
fn load_variants(
    args: &SweepArgs,
    grid: &Grid,
    files: &mut [File<'_>],
    file_labels: &[String],
) -> Result<Vec<Variant>> {
    let varied = &grid.settings;
    let cells: Vec<Vec<Cell>> = varied.iter().map(VariedSetting::cells).collect();
    let mut variants = Vec::new();
    let mut invalid = Vec::new();
    let mut valid_choices = BTreeSet::new();
    for combination in grid.combinations()? {
        let mut chosen = args.settings.clone();
        let mut values = Vec::new();
        for (setting, &choice) in combination.iter().enumerate() {
            chosen.set.push(varied[setting].single(choice));
            values.push(cells[setting][choice].clone());
        }

        for (index, file) in files.iter_mut().enumerate() {
            let choices = Vec::from_iter(combination.iter().copied().chain([index]).enumerate());
            let scenario = match chosen.parse(file.path, &file.text) {
                Ok(scenario) => scenario,
                Err(error) => {
                    invalid.push((choices, error));
                    continue;
                }
            };
            valid_choices.extend(choices);

            let label = file_labels.get(index).map(|label| Cell::from(label.as_str()));
            variants.push(Variant {
                scenario: file.requests.attach(scenario)?,
                is_baseline: false,
                file: index,
                options: chosen.options(),
                settings: values.iter().cloned().chain(label).collect(),
            });
        }
    }

    let is_mistake =
        |choices: &[(usize, usize)]| choices.iter().any(|choice| !valid_choices.contains(choice));
    if let Some(index) = invalid.iter().position(|(choices, _)| is_mistake(choices)) {
        return Err(invalid.swap_remove(index).1);
    }
    for (_, error) in invalid {
        print_progress(&format!("skipped       {error}"));
    }
    Ok(variants)
}

/// Gives clusters of one size the largest of their fault budgets, which depend on W. Otherwise a setting
/// would look better for getting fewer faults.
fn share_budget(variants: &mut [Variant]) {
    let largest = largest_limits_by_size(variants);
    let mut options = BTreeSet::new();
    for variant in variants {
        let [own_down, own_losses] = variant.scenario.nemesis_limits();
        let Some(nemesis) = &mut variant.scenario.nemesis else {
            continue;
        };
        let [shared_down, shared_losses] = largest[&variant.scenario.cluster.nodes];

        let mut raise_unless_set = |key: &str, setting: &mut Option<u32>, own: u32, shared: u32| {
            if setting.is_none() && own < shared {
                *setting = Some(shared);
                let option = format!(" --set {key}={shared}");
                variant.options += &option;
                options.insert(option);
            }
        };
        raise_unless_set(DOWN_MAX, &mut nemesis.down_max, own_down, shared_down);
        raise_unless_set(LOSSES_MAX, &mut nemesis.losses_max, own_losses, shared_losses);
    }

    if !options.is_empty() {
        print_progress(&"faults        all settings get the same random faults; to replay a row, use");
        print_progress(&format!(
            "              its column `replay`, or add{}",
            String::from_iter(options)
        ));
    }
}

fn largest_limits_by_size(variants: &[Variant]) -> BTreeMap<u32, [u32; 2]> {
    let mut largest: BTreeMap<u32, [u32; 2]> = BTreeMap::new();
    for Variant { scenario, .. } in variants {
        if scenario.nemesis.is_some() {
            let [down, losses] = scenario.nemesis_limits();
            let [down_max, losses_max] = largest.entry(scenario.cluster.nodes).or_default();
            *down_max = down.max(*down_max);
            *losses_max = losses.max(*losses_max);
        }
    }
    largest
}

struct File<'a> {
    path: &'a Path,
    text: String,
    requests: RequestFiles<'a>,
}

impl<'a> File<'a> {
    fn read(path: &'a Path) -> Result<Self> {
        let text = scenario::read(path)?;
        cartwheel_cli::files::protect_input(path, "the scenario");
        if let Ok(parsed) = scenario::parse(path, &text) {
            scenario::warn_of_other_build(&parsed);
        }
        Ok(Self {
            path,
            text,
            requests: RequestFiles::in_folder(directory(path)),
        })
    }
}

/// Returns the values of the [`SCENARIO`] column, or nothing for a single file.
fn file_labels(paths: &[PathBuf]) -> Result<Vec<String>> {
    if paths.len() == 1 {
        return Ok(Vec::new());
    }
    let are_distinct = |labels: &[String]| BTreeSet::from_iter(labels).len() == labels.len();

    let stems: Vec<String> = paths
        .iter()
        .map(|path| {
            path.file_stem()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned()
        })
        .collect();
    if are_distinct(&stems) {
        return Ok(stems);
    }

    let whole_paths: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
    if !are_distinct(&whole_paths) {
        bail!("a scenario occurs twice");
    }
    Ok(whole_paths)
}

fn columns(varied: &[VariedSetting], labels: &[&str], measures: &[Measure]) -> Vec<Column> {
    let is_taken = |name: &str| {
        [RUN, "seed"].contains(&name) || measures.iter().any(|measure| measure.column.name == name)
    };
    let mut columns = vec![Column::new(RUN, Kind::Int)];
    columns.extend(varied.iter().map(|vary| vary.column(is_taken)));
    columns.extend(labels.iter().map(|label| Column::new(*label, Kind::Text)));
    columns.push(Column::new("seed", Kind::Int));
    columns.extend(measures.iter().map(|measure| measure.column.clone()));
    columns
}

/// Builds the metadata. It is independent of shard and machine, so that a merged table equals one from a
/// single machine.
fn metadata(files: &[File<'_>], args: &SweepArgs, grid: &Grid, rows: u64) -> Metadata {
    let Range { start, end } = args.seeds;
    let names: String = files
        .iter()
        .map(|file| format!(" {}", quoted(file.path.file_name().unwrap_or_default())))
        .collect();
    let mut varied = args.settings.options() + &grid.options();
    if let Some(binary) = &args.baseline {
        varied += &format!(" --baseline {}", quoted(binary.file_name().unwrap_or_default()));
    }

    let entry = |name: &str, value: String| (format!("cartwheel.{name}"), value);
    let mut metadata = vec![
        entry("version", env!("CARGO_PKG_VERSION").to_owned()),
        entry(
            "command",
            format!("cartwheel sweep{names}{varied} --seeds {start}..{end}"),
        ),
        entry("rows", rows.to_string()),
    ];

    for (number, file) in (1..).zip(files) {
        let suffix = if number == 1 {
            String::new()
        } else {
            format!(".{number}")
        };
        metadata.push(entry(&format!("scenario{suffix}"), file.text.clone()));
        if let Some(digests) = file.requests.digests() {
            metadata.push(entry(&format!("requests{suffix}"), digests));
        }
    }
    metadata
}
