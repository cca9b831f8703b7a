//! Runs an application with many seeds, and shrinks and explains the first failure.

mod page;
mod plan;
mod progress;
mod saved;
mod seeds;
mod summary;
pub mod verdict;
mod why;

use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use cartwheel_core::bucket::Props;
use cartwheel_core::flaw::Flaw;
use cartwheel_sim::counted;
use cartwheel_sim::internal::application::Ticket;
use cartwheel_sim::internal::cause::{Cause, Effort, Suspects};
use cartwheel_sim::internal::shrink::application;
use cartwheel_sim::internal::{Observers, Scenario, saved_runs};
use serde::{Deserialize, Serialize};
use toml::Table;

use self::plan::Plan;
use self::progress::Progress;
pub use self::saved::Owner;
use self::seeds::{Runner, Seeds};
pub use self::summary::Summary;
use self::verdict::{Kind, cause, whose_fault};
use crate::hostile;
use crate::program::{CHECK, SETUP, Subject};
use crate::run::{Outcome, Variation, run};
use crate::story::Story;

/// The environment variable that selects a shrunk file or a seed to run instead of the test's seeds.
const REPLAY: &str = "CARTWHEEL_REPLAY";

/// The environment variable with the path for a failure's page.
const REPORT: &str = "CARTWHEEL_REPORT";
const WHY_TIME_MAX: Duration = Duration::from_secs(20);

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
    pub shard: Option<(u64, u64)>,
    pub owner: Owner,
    pub threads: usize,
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
    #[serde(skip)]
    pub flaw: Option<Flaw>,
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
}

struct Campaign<'a> {
    subject: &'a dyn Subject,
    settings: &'a Settings,
    /// `None` if each seed generates its own scenario.
    scenario: Option<Scenario>,
    /// The changes to the generated scenarios.
    hostile: Table,
    /// The duration of the setup without faults. Only measured if the setup is long.
    setup_ns: OnceLock<u64>,
    types: Vec<(String, Props)>,
    progress: Progress,
}

/// Finds the mistakes in the input that [`fuzz`] would report as a failure.
#[cfg(feature = "command")]
pub fn validate(subject: &dyn Subject, settings: &Settings) -> Result<(), String> {
    check_visits(subject)?;
    Plan::new(settings, |name| std::env::var(name).ok())?;
    Campaign::new(subject, settings, &settings.scenario).map(drop)
}

pub fn fuzz(subject: &dyn Subject, settings: &Settings) -> Result<Summary, Box<Failure>> {
    let mut summary = replay_or_search(subject, settings)?;
    summary.is_of_command = subject.definition().is_command;
    Ok(summary)
}

fn replay_or_search(subject: &dyn Subject, settings: &Settings) -> Result<Summary, Box<Failure>> {
    check_visits(subject)?;
    let replay = std::env::var_os(REPLAY)
        .filter(|value| !value.is_empty())
        .map(PathBuf::from);
    let seed = replay
        .as_ref()
        .and_then(|value| value.to_str()?.parse::<u64>().ok());
    if let Some(file) = replay.filter(|_| seed.is_none()) {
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
    let plan = Plan::new(settings, |name| std::env::var(name).ok())?;
    let saved = run_saved(subject, settings)?;
    let mut summary = campaign.progress.during(|| campaign.search(&plan))?;
    summary.saved = saved;
    Ok(summary)
}

/// Names the keys of a user's scenario file that only the built-in workloads use.
fn warn_of_ignored_keys(settings: &Settings) {
    let path = &settings.scenario;
    let Some(text) = settings
        .scenario_text
        .clone()
        .or_else(|| std::fs::read_to_string(path).ok())
    else {
        return;
    };
    let ignored = Scenario::parse("scenario", &text).map(|file| file.keys_ignored_by_applications());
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
                if let Some(failure) = campaign.run_file(&file)?.1 {
                    return Err(Box::new(Failure {
                        seed: Some(seed),
                        ..*failure
                    }));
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
pub fn check(subject: &dyn Subject, scenario: &Scenario) -> Result<Vec<(String, Props)>, String> {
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
    let read = |(name, values): &(String, _)| {
        let props = cartwheel_riak::props::read(values, scenario.cluster.n);
        Ok((
            name.clone(),
            props.map_err(|error| format!("bucket type {name:?}: {error}"))?,
        ))
    };
    subject.definition().bucket_types.iter().map(read).collect()
}

impl<'a> Campaign<'a> {
    fn new(subject: &'a dyn Subject, settings: &'a Settings, path: &Path) -> Result<Self, String> {
        let text = match &settings.scenario_text {
            Some(text) if path == settings.scenario => Some(text.into()),
            _ if path == Path::new(hostile::NAME) && !path.is_file() => None,
            _ => Some(cartwheel_scenarios::read(path)?),
        };
        let changes = text.as_deref().and_then(hostile::settings_in);
        let scenario = text
            .filter(|_| changes.is_none())
            .map(|text| Scenario::parse_for_application(&path.display().to_string(), &text));
        let scenario = scenario.transpose().map_err(|error| error.to_string())?;
        let hostile = changes.unwrap_or_default();
        hostile::check(&hostile, &subject.definition().visits)?;
        let mut campaign = Self {
            subject,
            settings,
            scenario,
            hostile,
            setup_ns: OnceLock::new(),
            types: Vec::new(),
            progress: Progress::new(&settings.test),
        };
        campaign.types = check(subject, &campaign.scenario_of(0))?;
        Ok(campaign)
    }

    fn scenario_of(&self, seed: u64) -> Scenario {
        let drawn = || {
            hostile::scenario(
                seed,
                &self.subject.definition().visits,
                self.setup_ns.get().copied().unwrap_or(0),
                &self.hostile,
            )
            .expect("the settings have been checked")
        };
        self.scenario
            .clone()
            .unwrap_or_else(drawn)
            .with_flaw(self.settings.flaw)
    }

    fn run(&self, scenario: &Scenario, seed: u64, story: Story) -> Outcome {
        self.run_in(self.subject, scenario, seed, (story, Variation::None))
    }

    fn run_in(
        &self,
        subject: &dyn Subject,
        scenario: &Scenario,
        seed: u64,
        story: (Story, Variation),
    ) -> Outcome {
        let scenario = &scenario.clone().into_variant();
        self.progress.of_seed(seed, || {
            run(subject, &self.types, scenario, seed, story, Observers::default())
        })
    }

    /// Runs a seed twice while recording its story, and fails if the runs differ.
    fn run_twice(&self, scenario: &Scenario, seed: u64) -> Result<Outcome, Box<Failure>> {
        let [mut first, second] = [(); 2].map(|()| self.run(scenario, seed, Story::recording()));
        if let Some(why) = self.subject.breakdown() {
            return Err(why.into());
        }
        let is_same =
            first.report.trace_digest == second.report.trace_digest && Kind::of(&first) == Kind::of(&second);
        match first.story.first_difference(&second.story) {
            None if is_same => {
                first.story.place = first
                    .invalid
                    .as_ref()
                    .and_then(|(_, ticket)| self.place_of(scenario, seed, *ticket));
                Ok(first)
            }
            None => Err(self.not_deterministic(seed, None, false)),
            Some((difference, ticket)) => {
                let third = self.run(scenario, seed, Story::recording());
                let has_settled = second.story.first_difference(&third.story).is_none();
                let place = ticket.and_then(|ticket| self.place_of(scenario, seed, ticket));
                let place = place
                    .map(|place| format!("\nThe application sends it at {place}."))
                    .unwrap_or_default();
                Err(self.not_deterministic(seed, Some(difference + &place), has_settled))
            }
        }
    }

    fn place_of(&self, scenario: &Scenario, seed: u64, request: Ticket) -> Option<String> {
        self.run(scenario, seed, Story::locating(request)).story.place
    }

    /// `has_settled` is whether a third run matched the second.
    fn not_deterministic(&self, seed: u64, difference: Option<String>, has_settled: bool) -> Box<Failure> {
        let advice = if has_settled {
            "A third run matches the second, so the first one left state behind, such as a cache or a \
             lazily initialized global. Clear it at the start of each run, or keep it in the run's state."
        } else {
            self.subject.advice_on_determinism()
        };
        let difference = difference
            .unwrap_or_else(|| "No request differs, but the runs have different outcomes.\n".into());
        let story = format!(
            "The application is not deterministic: two runs of seed {seed} differ, so no failure could \
             be replayed. {difference}\n{advice}"
        );
        Box::new(Failure {
            story,
            seed: Some(seed),
            ..Failure::default()
        })
    }

    /// Runs the first seed. If the setup turns out to be long, generated scenarios allow it more time from
    /// then on.
    fn run_first(&self, seed: u64) -> Result<Outcome, Box<Failure>> {
        let first = self.run_twice(&self.scenario_of(seed), seed)?;
        if self.scenario.is_some()
            || !self.subject.definition().has_setup
            || !hostile::is_long(first.setup_ns)
        {
            return Ok(first);
        }
        // Measure with a fixed seed, so that all shards and replays get the same result.
        let calm = self.run(
            &Scenario {
                fault: Vec::new(),
                ..self.scenario_of(0)
            },
            0,
            Story::default(),
        );
        self.setup_ns.get_or_init(|| calm.setup_ns.unwrap_or(0));
        self.run_twice(&self.scenario_of(seed), seed)
    }

    fn search(&self, plan: &Plan) -> Result<Summary, Box<Failure>> {
        let mut seeds = plan.own_seeds();
        let Some(seed) = seeds.next() else {
            return Ok(Summary::of_empty_shard(plan));
        };
        let first = self.run_first(seed)?;
        if Kind::of(&first).is_some() {
            return Err(self.explain(&self.scenario_of(seed), &first));
        }
        let summary = Mutex::new(Summary::of(first, plan));
        let goal = plan
            .count()
            .map(|count| format!(" of {count}"))
            .unwrap_or_default();
        let add = |outcome: Outcome| {
            let mut summary = summary.lock().expect("no thread panics with the lock");
            summary.add(outcome);
            self.progress.set(format!("{}{goal} seeds", summary.seeds));
        };
        let queue = Mutex::new(Seeds::new(
            seeds.take_while(|_| !plan.is_over() && !self.subject.is_stopped()),
        ));
        let queue = || queue.lock().expect("no thread panics with the lock");
        let work = |subject: &dyn Subject, runner| {
            for seed in std::iter::from_fn(|| queue().take(runner)) {
                let outcome = self.run_in(subject, &self.scenario_of(seed), seed, Default::default());
                if subject.has_quit() {
                    return queue().put_back(seed);
                }
                if Kind::of(&outcome).is_some() {
                    queue().fail(seed);
                }
                add(outcome);
            }
        };
        std::thread::scope(|scope| {
            for subject in (1..self.settings.threads)
                .map(|_| self.subject)
                .chain(self.subject.workers())
            {
                scope.spawn(move || work(subject, Runner::Worker));
            }
            work(self.subject, Runner::Main);
        });
        // A worker may have returned its seed after all the others finished.
        work(self.subject, Runner::Main);
        let failing = queue().failing;
        let Some(seed) = failing else {
            return summary
                .into_inner()
                .expect("no thread panics with the lock")
                .checked(self.subject.definition());
        };
        let scenario = self.scenario_of(seed);
        let outcome = self.run_twice(&scenario, seed)?;
        Err(if Kind::of(&outcome).is_some() {
            self.explain(&scenario, &outcome)
        } else {
            self.not_deterministic(seed, None, false)
        })
    }

    fn explain(&self, scenario: &Scenario, first: &Outcome) -> Box<Failure> {
        let seed = first.report.seed;
        let kind = Kind::of(first);
        self.progress.set(format!("shrinking failing seed {seed}"));
        let mut trial = |candidate: &Scenario, seed| {
            let outcome = self.run(candidate, seed, Story::default());
            (Kind::of(&outcome) == kind, outcome.report)
        };
        let began = Instant::now();
        let budget = Duration::try_from_secs_f64(self.settings.shrink_seconds).unwrap_or(Duration::MAX);
        let may_continue =
            || began.elapsed() < budget && !self.subject.is_stopped() && self.subject.breakdown().is_none();
        let (small, runs) = application::shrink(
            first.expanded.clone(),
            first.report.clone(),
            &mut trial,
            &may_continue,
        );
        let outcome = match self.run_twice(&small, small.seed.unwrap_or(seed)) {
            Ok(outcome) if Kind::of(&outcome) == kind => outcome,
            Ok(_) => return self.not_deterministic(seed, None, false),
            Err(failure) => return failure,
        };
        let was = counted(first.expanded.app_visit.len(), "visit");
        let more = if may_continue() {
            ""
        } else {
            ", until the time limit"
        };
        let head = format!(
            "Seed {seed} of {} fails after {was}. It was shrunk in {runs} runs{more}.",
            scenario.name
        );
        let about = format!("Shrunk from seed {seed} of {}.", scenario.name);
        let small = Scenario {
            name: self.settings.test.clone(),
            about,
            ..small
        };
        let written = self.write(&small, seed, &outcome);
        let mut failure = self.failure(&head, &outcome, written.as_deref().ok());
        written.err().iter().for_each(|why| {
            failure.story += &format!("\n{why}\nreplay        {}", self.command(&seed.to_string()));
        });
        failure.seed = Some(seed);
        failure
    }

    fn write(&self, small: &Scenario, seed: u64, outcome: &Outcome) -> Result<PathBuf, String> {
        let path = saved::path(self.settings, seed);
        let header = saved_runs::header(&cause(outcome), &outcome.report, None);
        let text = self.settings.owner.comment() + &header + &small.to_file_for_application();
        let written = saved::write(&path, &text);
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        self.read_back(&path, outcome)
            .map_err(|why| saved_runs::warning(&path, &why))?;
        Ok(path)
    }

    fn read_back(&self, path: &Path, outcome: &Outcome) -> Result<(), String> {
        let copy = cartwheel_scenarios::load_for_application(path)?.with_flaw(self.settings.flaw);
        let seed = copy.seed.unwrap_or(1);
        let again = self.progress.of_seed(seed, || {
            run(
                self.subject,
                &self.types,
                &copy,
                seed,
                Default::default(),
                Observers::default(),
            )
        });
        saved_runs::check_replay(&outcome.report, &again.report)?;
        if Kind::of(&again) != Kind::of(outcome) {
            return Err("it does not fail in the same way".into());
        }
        Ok(())
    }

    fn replay(&self, file: &Path) -> Result<Summary, Box<Failure>> {
        if let Some(other) = self
            .scenario
            .as_ref()
            .and_then(|scenario| scenario.origin.as_ref()?.other_build())
        {
            progress::print(&format!("{REPLAY}: {other}"));
        }
        let (outcome, failure) = self.run_file(file)?;
        failure.map_or(Ok(()), Err)?;
        progress::print(&format!(
            "{REPLAY}: {} does not fail; no other seed was run",
            file.display()
        ));
        let plan = Plan::only(outcome.report.seed);
        Ok(Summary::of(outcome, &plan))
    }

    /// Runs this campaign's scenario, which was loaded from `file`, with the seed recorded in it.
    fn run_file(&self, file: &Path) -> Result<(Outcome, Option<Box<Failure>>), Box<Failure>> {
        let scenario = self.scenario_of(1);
        let outcome = self
            .progress
            .during(|| self.run_twice(&scenario, scenario.seed.unwrap_or(1)))?;
        let failure = Kind::of(&outcome).map(|_| {
            let is_as_written =
                std::fs::read_to_string(file).is_ok_and(|text| text.contains(&outcome.report.trace_digest));
            let digest_note = if is_as_written {
                "again, with the same digest"
            } else {
                "with a different digest than it records"
            };
            self.failure(
                &format!("{} fails {digest_note}.", file.display()),
                &outcome,
                Some(file),
            )
        });
        Ok((outcome, failure))
    }

    fn failure(&self, head: &str, outcome: &Outcome, file: Option<&Path>) -> Box<Failure> {
        let Outcome {
            expanded: run,
            report,
            story,
            ..
        } = outcome;
        let visits = run.app_visit.len();
        let size = format!(
            "{} and {} on {}",
            counted(visits, "visit"),
            counted(run.fault.len(), "fault"),
            counted(run.cluster.nodes as usize, "node")
        );
        let replay = file
            .map(|file| format!("\nreplay        {}", self.command(&file.display().to_string())))
            .unwrap_or_default();
        let why = self.why(outcome);
        let path = self.settings.report.clone().or_else(|| {
            std::env::var_os(REPORT)
                .filter(|path| !path.is_empty())
                .map(PathBuf::from)
        });
        let page = path.map_or_else(String::new, |path| match self.write_page(&path, outcome, &why) {
            Ok(()) => format!("\npage          {}", path.display()),
            Err(error) => format!("\ncannot write {}: {error}", path.display()),
        });
        let story = format!(
            "{}\n\n{head} This run has {size}:\n\n{}\n\n{}\n\n{}\n\ntrace digest  {}{page}{replay}",
            cause(outcome),
            story.text(run),
            why,
            whose_fault(outcome, self.subject.definition()),
            report.trace_digest
        );
        let file = file.map(Path::to_owned);
        let trace_digest = Some(report.trace_digest.clone());
        Box::new(Failure {
            story,
            seed: Some(report.seed),
            visits,
            file,
            trace_digest,
        })
    }

    fn why(&self, outcome: &Outcome) -> Cause {
        let scenario = &outcome.expanded;
        let report = &outcome.report;
        let kind = Kind::of(outcome);
        let mut cause = Cause::default();
        if let Some(Kind::Store(symptom) | Kind::KnownLimit(symptom)) = kind {
            cause = Cause::of_repeated_run(report, symptom, |on_recording| {
                let scenario = &scenario.clone().into_variant();
                let mut observers = Observers::default();
                observers.on_recording = Some(on_recording);
                run(
                    self.subject,
                    &self.types,
                    scenario,
                    report.seed,
                    Default::default(),
                    observers,
                );
            });
        } else if let Some((who, mistake)) = &outcome.mistake {
            cause.say(format!(
                "{who} fails at {}",
                outcome.story.place.as_ref().unwrap_or(&mistake.place)
            ));
            let end = Instant::now() + WHY_TIME_MAX;
            let repeat = |scenario: &Scenario, story, variation| {
                (Instant::now() < end && !self.subject.is_stopped())
                    .then(|| self.run_in(self.subject, scenario, report.seed, (story, variation)))
            };
            if outcome.invalid.is_none() {
                why::explain(outcome, who, &repeat, &mut cause);
            }
        }
        // Limit the time: an application can be slow, and shrinking may have stopped early.
        let end = Instant::now() + WHY_TIME_MAX;
        let effort = Effort {
            seeds: None,
            threads: self.settings.threads,
            may_continue: &|| Instant::now() < end && !self.subject.is_stopped(),
        };
        let fails = |scenario: &Scenario, seed| Kind::of(&self.run(scenario, seed, Story::default())) == kind;
        Suspects {
            scenario,
            events: report.events,
            fails: &fails,
            loses_write: false,
            effort: &effort,
        }
        .ask(&mut cause);
        cause
    }

    fn command(&self, replay: &str) -> String {
        let quoted = |word: &str| shlex::try_quote(word).map_or_else(|_| word.into(), String::from);
        let words: Vec<String> = self.settings.command.iter().map(|word| quoted(word)).collect();
        format!("{REPLAY}={} {}", quoted(replay), words.join(" "))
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
