//! Runs an application with many seeds, and shrinks and explains the first failure.
//!
//! A campaign first reruns the failures that the test has saved. It then runs its first seed twice, to learn
//! whether the application is deterministic, and the other seeds once, in parallel. The lowest seed that fails
//! is shrunk, saved and reported.

mod budget;
mod calibration;
mod causes;
mod failure;
mod leftovers;
mod page;
mod progress;
mod repeats;
mod replay_command;
mod saved;
mod search;
mod shrinking;
mod summary;
pub mod verdict;
mod why;

use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use cartwheel_campaign::{Plan, Request, Shard};
use cartwheel_core::Key;
use cartwheel_core::bucket::Props;
use cartwheel_core::flaw::Flaw;
use cartwheel_sim::{Observers, ScenarioFile};
use serde::{Deserialize, Serialize};
use toml::Table;

use self::progress::Progress;
pub use self::saved::Owner;
pub use self::summary::Summary;
use self::verdict::Kind;
use crate::hostile::{self, Sizes};
use crate::program::{CHECK, SETUP, Subject, Warning};
use crate::run::{Outcome, Variation, run};
use crate::story::Story;

/// The environment variable that selects a shrunk file or a seed to run instead of the test's seeds.
const REPLAY: &str = "CARTWHEEL_REPLAY";

/// The settings of a campaign, as the test specifies them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// A file, the name of a built-in scenario, or [`hostile::NAME`].
    pub scenario: PathBuf,
    /// The scenario's text, if it differs from the file.
    pub scenario_text: Option<String>,
    pub seeds: Range<u64>,
    /// Whether the test left `seeds` at its default, in which case a time budget may extend the range.
    pub has_default_seeds: bool,
    /// Whether to shift `seeds` to a random start.
    pub has_fresh_seeds: bool,
    /// The time budget for the search.
    pub seconds: Option<f64>,
    /// The number of this shard, starting at 1, and the number of shards.
    pub shard: Option<(u64, u64)>,
    /// Whether to run all seeds, and report one failure of each kind.
    pub keeps_going: bool,
    /// If set, every generated scenario is long, and begins with this many visits.
    pub visits_per_run: Option<u32>,
    pub owner: Owner,
    pub threads: usize,
    /// The directory in which shrunk failures are saved.
    pub failures: PathBuf,
    /// The test's own files.
    pub sources: Vec<PathBuf>,
    /// Where to write a failure's page.
    pub report: Option<PathBuf>,
    pub shrink_seconds: f64,
    /// The name of the test, which is also used for the shrunk file.
    pub test: String,
    /// The command line that reruns the test.
    pub command: Vec<String>,
    /// The directory in which that command starts, if the test may have left it.
    pub directory: Option<PathBuf>,
    #[serde(skip)]
    pub flaw: Option<Flaw>,
}

impl Settings {
    fn plan(&self) -> Result<Plan, String> {
        Plan::new(&Request {
            seeds: self.seeds.clone(),
            has_default_seeds: self.has_default_seeds,
            is_fresh: self.has_fresh_seeds,
            seconds: self.seconds,
            shard: self.shard.map_or(Shard::WHOLE, |(shard, of)| Shard { shard, of }),
        })
    }
}

/// A failed campaign: either a seed failed, or nothing could be checked. [`Display`](fmt::Display) prints the
/// full report.
#[derive(Clone, Default, Serialize)]
#[non_exhaustive]
pub struct Failure {
    /// The failure report: what happened, whether the store or the application is at fault, and how to replay
    /// the run.
    pub story: String,
    /// The lowest seed that fails.
    pub seed: Option<u64>,
    /// The number of visits in the reported run, not counting the setup and the check.
    pub visits: usize,
    /// The path of the shrunk scenario, for use with `CARTWHEEL_REPLAY`.
    pub file: Option<PathBuf>,
    /// The trace digest of the reported run.
    pub trace_digest: Option<String>,
    /// Whether state from an earlier run may be the cause. The Python package can name such state.
    pub(crate) suspects_state: bool,
}

struct Campaign<'a> {
    subject: &'a dyn Subject,
    settings: &'a Settings,
    /// `None` if each seed generates its own scenario.
    scenario: Option<ScenarioFile>,
    /// The changes to the generated scenarios.
    hostile: Table,
    /// The duration of the setup without faults. Only measured if the setup is long.
    setup_ns: OnceLock<u64>,
    /// How many requests the visits send. Generated scenarios aim their faults at those.
    sizes: OnceLock<Sizes>,
    /// How two runs of a command have differed that should have been the same.
    difference: OnceLock<String>,
    types: Vec<(String, Props)>,
    progress: Progress,
    /// The simulated events of all runs so far.
    events: AtomicU64,
}

/// Finds the mistakes in the input that [`fuzz`] would report as a failure.
#[cfg(feature = "command")]
pub fn validate(subject: &dyn Subject, settings: &Settings) -> Result<(), String> {
    check_visits(subject)?;
    settings.plan()?;
    Campaign::new(subject, settings, &settings.scenario).map(drop)
}

/// Runs a campaign, or only the file or seed that `CARTWHEEL_REPLAY` selects.
pub fn fuzz(subject: &dyn Subject, settings: &Settings) -> Result<Summary, Box<Failure>> {
    let mut summary = replay_or_search(subject, settings)?;
    summary.is_of_command = subject.definition().is_command;
    summary.lacks_check = !subject.definition().has_check;
    Ok(summary)
}

/// Runs the saved scenario in `file` once, and returns whether it fails.
#[cfg(feature = "rust")]
pub fn fails_once(subject: &dyn Subject, settings: &Settings, file: &Path) -> Result<bool, String> {
    let campaign = Campaign::new(subject, settings, file)?;
    let scenario = campaign.scenario_of(1);
    let outcome = campaign.run(&scenario, scenario.seed.unwrap_or(1), Story::default());
    Ok(Kind::of(&outcome).is_some())
}

fn replay_or_search(subject: &dyn Subject, settings: &Settings) -> Result<Summary, Box<Failure>> {
    check_visits(subject)?;

    let replay = std::env::var_os(REPLAY)
        .filter(|value| !value.is_empty())
        .map(PathBuf::from);
    let seed = replay
        .as_ref()
        .and_then(|value| value.to_str()?.parse::<u64>().ok());
    if let Some(file) = replay
        && seed.is_none()
    {
        let file = replay_command::locate(settings, file);
        let Some(owner) = settings.owner.other_in(&cartwheel_scenarios::read(&file)?) else {
            return Campaign::new(subject, settings, &file)?.replay(&file);
        };
        progress::print(&format!(
            "{REPLAY}: {} belongs to {owner}, so {} runs as usual",
            file.display(),
            settings.test
        ));
    }

    let campaign = Campaign::new(subject, settings, &settings.scenario)?;
    warn_of_ignored_keys(settings);
    if let Some(seed) = seed {
        return campaign.progress.during(|| campaign.search(&Plan::only(seed)));
    }

    let plan = settings.plan()?;
    let search = || campaign.progress.during(|| campaign.search(&plan));
    match run_saved(subject, settings) {
        Ok(saved) => {
            let mut summary = search()?;
            summary.saved = saved;
            Ok(summary)
        }
        Err(mut failure) => {
            if settings.keeps_going
                && let Err(others) = search()
            {
                failure.story = format!("{}\n\n{}", failure.story, others.story);
            }
            Err(failure)
        }
    }
}

/// Names the keys of a user's scenario file that only the built-in workloads use.
fn warn_of_ignored_keys(settings: &Settings) {
    let path = &settings.scenario;
    let Some(text) = settings
        .scenario_text
        .clone()
        .or_else(|| cartwheel_sim::bounded_file::read_to_string(path).ok())
    else {
        return;
    };

    let ignored = ScenarioFile::parse("scenario", &text).map(|file| file.keys_ignored_by_applications());
    if let Ok(keys @ [_, ..]) = ignored.as_deref() {
        let keys = keys.join(", ");
        progress::print(&format!(
            "warning: {}: without effect on an application: {keys}",
            path.display()
        ));
    }
}

/// Reruns this test's saved failures, and returns their number if they all pass.
fn run_saved(subject: &dyn Subject, settings: &Settings) -> Result<u64, Box<Failure>> {
    let mut passed = 0;
    for (seed, file) in saved::find(settings) {
        // The file may refer to a visit that has since been removed from the application.
        match Campaign::new(subject, settings, &file) {
            Ok(campaign) => {
                if let Err(mut failure) = campaign.run_file(&file) {
                    failure.seed = failure.seed.and(Some(seed));
                    return Err(failure);
                }
                passed += 1;
            }
            Err(why) => progress::print(&format!(
                "skipping {}, which can be deleted: {why}",
                file.display()
            )),
        }
    }
    Ok(passed)
}

fn check_visits(subject: &dyn Subject) -> Result<(), String> {
    let visits = &subject.definition().visits;
    if visits.is_empty() {
        return Err("the application has no visit".into());
    }

    let exempt = &subject.definition().allows_no_requests;
    if let Some(name) = exempt.iter().find(|name| !visits.contains(name)) {
        let known = visits.join(", ");
        return Err(format!(
            "{name:?} is allowed to send no requests, but the only visits are {known}"
        ));
    }

    for (index, name) in visits.iter().enumerate() {
        if [SETUP, CHECK].contains(&&**name) || visits[..index].contains(name) {
            return Err(format!(
                "invalid visit name {name:?}: it must be unique, and cannot be `setup` or `check`"
            ));
        }
    }
    Ok(())
}

/// Validates `scenario` against the application, and returns the application's bucket types.
pub fn check(subject: &dyn Subject, scenario: &ScenarioFile) -> Result<Vec<(String, Props)>, String> {
    let visits = &subject.definition().visits;
    if let Some(unknown) = scenario
        .app_visit
        .iter()
        .find(|visit| !visits.contains(&visit.name))
    {
        let name = &unknown.name;
        let known = visits.join(", ");
        return Err(format!(
            "the scenario has a visit {name:?}, but this application has only {known}; run the test \
             that wrote the file"
        ));
    }

    let mut types = Vec::new();
    for (name, values) in &subject.definition().bucket_types {
        if name.as_bytes() == Key::DEFAULT_TYPE && !values.is_empty() {
            return Err(
                "bucket type \"default\" has no properties of its own. For Riak's untyped buckets, \
                use `--set riak_defaults=true`, or `cluster.riak_defaults = true` in a scenario. Or set a \
                bucket's properties in the setup"
                    .into(),
            );
        }
        let props = cartwheel_riak::props::read(values, scenario.cluster.n)
            .map_err(|error| format!("bucket type {name:?}: {error}"))?;
        types.push((name.clone(), props));
    }
    Ok(types)
}

impl<'a> Campaign<'a> {
    fn new(subject: &'a dyn Subject, settings: &'a Settings, path: &Path) -> Result<Self, String> {
        let text = match &settings.scenario_text {
            Some(text) if path == settings.scenario => Some(text.into()),
            _ if path == Path::new(hostile::NAME) && !path.is_file() => None,
            _ => Some(cartwheel_scenarios::read(path)?),
        };

        // A file is either a whole scenario, or a set of changes to the generated ones.
        let (scenario, hostile) = match text.as_deref() {
            None => (None, Table::new()),
            Some(text) if let Some(changes) = hostile::settings_in(text) => (None, changes),
            Some(text) => {
                let scenario = ScenarioFile::parse_for_application(&path.display().to_string(), text)
                    .map_err(|error| error.to_string())?;
                (Some(scenario), Table::new())
            }
        };
        if scenario.is_some() && path == settings.scenario && settings.visits_per_run.is_some() {
            return Err(format!(
                "the number of visits per run applies only to the default scenarios; raise the `duration` of {} instead",
                path.display()
            ));
        }

        let mut campaign = Self {
            subject,
            settings,
            scenario,
            hostile,
            setup_ns: OnceLock::new(),
            sizes: OnceLock::new(),
            difference: OnceLock::new(),
            types: Vec::new(),
            progress: Progress::new(&settings.test),
            events: AtomicU64::new(0),
        };
        hostile::check(campaign.test())?;
        campaign.types = check(subject, &campaign.scenario_of(0))?;
        Ok(campaign)
    }

    fn test(&self) -> hostile::Test<'_> {
        hostile::Test {
            names: &self.subject.definition().visits,
            setup_ns: self.setup_ns.get().copied().unwrap_or(0),
            sizes: self.sizes.get(),
            visits_per_run: self.settings.visits_per_run,
            settings: &self.hostile,
        }
    }

    fn scenario_of(&self, seed: u64) -> ScenarioFile {
        let scenario = match &self.scenario {
            Some(scenario) => scenario.clone(),
            None => hostile::scenario(seed, self.test()).expect("the settings have been checked"),
        };
        scenario.with_flaw(self.settings.flaw)
    }

    fn run(&self, scenario: &ScenarioFile, seed: u64, story: Story) -> Outcome {
        self.run_in(self.subject, scenario, seed, story, Variation::None)
    }

    fn run_in(
        &self,
        subject: &dyn Subject,
        scenario: &ScenarioFile,
        seed: u64,
        story: Story,
        variation: Variation,
    ) -> Outcome {
        let scenario = &scenario.clone().into_variant();
        let outcome = self.progress.of_seed(seed, || {
            run(
                subject,
                &self.types,
                scenario,
                seed,
                story,
                variation,
                Observers::default(),
            )
        });
        self.events.fetch_add(outcome.report.events, Ordering::Relaxed);
        outcome
    }

    /// Runs `scenario` exactly as given, without a story.
    fn run_observed(&self, scenario: &ScenarioFile, seed: u64, observers: Observers<'_>) -> Outcome {
        run(
            self.subject,
            &self.types,
            scenario,
            seed,
            Story::default(),
            Variation::None,
            observers,
        )
    }

    fn warnings(&self) -> Vec<Warning> {
        let mut warnings = self.subject.warnings();
        if let Some(why) = self.why_inexact() {
            let advice = self.subject.advice_on_determinism();
            let text = format!("the program is not deterministic: {why}. {advice}");
            warnings.push(Warning {
                label: "inexact",
                text,
            });
        }
        warnings
    }

    fn replay(&self, file: &Path) -> Result<Summary, Box<Failure>> {
        if let Some(scenario) = &self.scenario
            && let Some(origin) = &scenario.origin
            && let Some(other) = origin.other_build()
        {
            progress::print(&format!("{REPLAY}: {other}"));
        }

        let outcome = self.run_file(file)?;
        progress::print(&format!(
            "{REPLAY}: {} does not fail; no other seed was run",
            file.display()
        ));
        let plan = Plan::only(outcome.report.seed);
        let mut summary = Summary::of(outcome, &plan);
        summary.warnings = self.warnings();
        summary.checked(self.subject.definition())
    }

    /// Runs this campaign's scenario, which is from `file`, with the seed that it records. Returns the run if it
    /// passes.
    fn run_file(&self, file: &Path) -> Result<Outcome, Box<Failure>> {
        let scenario = self.scenario_of(1);
        let seed = scenario.seed.unwrap_or(1);
        let fails = |outcome: &Outcome| Kind::of(outcome).is_some();

        self.progress.during(|| {
            let mut outcome = self.run_twice(&scenario, seed)?;
            if let Some(why) = saved::why_inexact(file) {
                self.difference.get_or_init(|| why);
            }

            let mut recurrence = None;
            if !self.is_exact() {
                let (mut counted, failed) = self.rerun(&scenario, seed, fails);
                counted.runs += 1;
                counted.failures += u32::from(fails(&outcome));
                recurrence = Some(counted);
                outcome = failed.unwrap_or(outcome);
            }

            if fails(&outcome) {
                return Err(self.failure_of_file(file, outcome, recurrence));
            }
            Ok(outcome)
        })
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.story)
    }
}

/// Same as `Display`, so that `unwrap` prints a readable report.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.story)
    }
}

impl std::error::Error for Failure {}

impl From<String> for Box<Failure> {
    fn from(story: String) -> Self {
        Self::new(Failure {
            story,
            ..Failure::default()
        })
    }
}
