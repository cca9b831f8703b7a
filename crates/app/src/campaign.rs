//! Runs an application with many seeds, and shrinks and explains the first failure.

mod progress;
mod seeds;
mod summary;
mod verdict;

use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use cartwheel_core::bucket::Props;
use cartwheel_core::flaw::Flaw;
use cartwheel_sim::counted;
use cartwheel_sim::internal::Scenario;
use cartwheel_sim::internal::application::Ticket;
use cartwheel_sim::internal::cause::{Cause, Effort, Suspects};
use cartwheel_sim::internal::shrink::application;
use cartwheel_sim::scenario::Origin;
use serde::{Deserialize, Serialize};

use self::progress::Progress;
use self::seeds::{Runner, Seeds};
pub use self::summary::Summary;
use self::verdict::{Kind, cause, whose_fault};
use crate::program::{CHECK, SETUP, Subject};
use crate::run::{Outcome, run};
use crate::story::Story;

/// This variable names a shrunk file or a seed, which then replaces the seeds of a test.
const REPLAY: &str = "CARTWHEEL_REPLAY";

const WHY_TIME_MAX: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, Deserialize)]
pub struct Settings {
    /// A file, or a built-in name.
    pub scenario: PathBuf,
    pub seeds: Range<u64>,
    pub threads: usize,
    pub failures: PathBuf,
    pub shrink_seconds: f64,
    /// The shrunk file gets this name.
    pub test: String,
    /// The words of the command that runs the test again.
    pub command: Vec<String>,
    #[serde(skip)]
    pub flaw: Option<Flaw>,
}

/// A seed has failed, or the campaign could check nothing. [`Display`](fmt::Display) gives the whole story.
#[derive(Clone, Default, Serialize)]
#[non_exhaustive]
pub struct Failure {
    /// The story says what happened, whose fault it is, and how to replay it.
    pub story: String,
    /// The lowest seed that fails.
    pub seed: Option<u64>,
    /// The number of visits in the story, without the setup and the check.
    pub visits: usize,
    /// The shrunk scenario, for `CARTWHEEL_REPLAY`.
    pub file: Option<PathBuf>,
    /// The digest of the run that the story tells.
    pub trace_digest: Option<String>,
}

struct Campaign<'a> {
    subject: &'a dyn Subject,
    settings: &'a Settings,
    original: &'a Scenario,
    types: Vec<(String, Props)>,
    progress: Progress,
}

pub fn fuzz(subject: &dyn Subject, settings: &Settings) -> Result<Summary, Box<Failure>> {
    let replay = std::env::var_os(REPLAY).filter(|value| !value.is_empty()).map(PathBuf::from);
    let seed = replay.as_ref().and_then(|value| value.to_str()?.parse::<u64>().ok());
    let file = replay.filter(|_| seed.is_none());
    let scenario = cartwheel_scenarios::load_for_application(file.as_ref().unwrap_or(&settings.scenario))?;
    let scenario = scenario.with_flaw(settings.flaw);
    let campaign = Campaign {
        subject,
        settings,
        original: &scenario,
        types: check(subject, &scenario)?,
        progress: Progress::new(&settings.test),
    };
    if let Some(file) = file {
        return campaign.replay(&scenario, &file);
    }
    let seeds = seed.map_or(settings.seeds.clone(), |seed| seed..seed.saturating_add(1));
    if seeds.is_empty() {
        return Err("nothing was checked: there are no seeds".to_owned().into());
    }
    campaign.progress.during(|| campaign.search(&scenario, seeds))
}

/// Returns the bucket types.
fn check(subject: &dyn Subject, scenario: &Scenario) -> Result<Vec<(String, Props)>, String> {
    let visits = &subject.definition().visits;
    if visits.is_empty() {
        return Err("the application has no visit".into());
    }
    for (index, name) in visits.iter().enumerate() {
        if [SETUP, CHECK].contains(&&**name) || visits[..index].contains(name) {
            return Err(format!(
                "a visit has the name {name:?}; allowed: a name of its own, but not `setup` or `check`"
            ));
        }
    }
    if let Some(unknown) = scenario.app_visit.iter().find(|visit| !visits.contains(&visit.name)) {
        let (name, known) = (&unknown.name, visits.join(", "));
        return Err(format!(
            "the scenario has a visit {name:?}, but this application has only {known}; run the test that wrote the file"
        ));
    }
    let read = |(name, values): &(String, _)| {
        let props = cartwheel_riak::props::read(values, scenario.cluster.n);
        Ok((name.clone(), props.map_err(|error| format!("bucket type {name:?}: {error}"))?))
    };
    subject.definition().bucket_types.iter().map(read).collect()
}

impl Campaign<'_> {
    fn run(&self, scenario: &Scenario, seed: u64, story: Story) -> Outcome {
        self.run_in(self.subject, scenario, seed, story)
    }

    fn run_in(&self, subject: &dyn Subject, scenario: &Scenario, seed: u64, story: Story) -> Outcome {
        let scenario = &scenario.clone().into_variant();
        self.progress.of_seed(seed, || run(subject, &self.types, scenario, seed, story, None))
    }

    /// Runs a seed twice, and fails if the runs differ.
    fn tell(&self, scenario: &Scenario, seed: u64) -> Result<Outcome, Box<Failure>> {
        let [mut first, second] = [(); 2].map(|()| self.run(scenario, seed, Story::told()));
        let is_same =
            first.report.trace_digest == second.report.trace_digest && Kind::of(&first) == Kind::of(&second);
        match first.story.first_difference(&second.story) {
            None if is_same => {
                first.story.place =
                    first.invalid.as_ref().and_then(|(_, ticket)| self.place_of(scenario, seed, *ticket));
                Ok(first)
            }
            None => Err(self.not_deterministic(seed, None)),
            Some((difference, ticket)) => {
                let place = ticket.and_then(|ticket| self.place_of(scenario, seed, ticket));
                let place =
                    place.map(|place| format!("\nThe application sends it at {place}.")).unwrap_or_default();
                Err(self.not_deterministic(seed, Some(difference + &place)))
            }
        }
    }

    fn place_of(&self, scenario: &Scenario, seed: u64, request: Ticket) -> Option<String> {
        self.run(scenario, seed, Story::locating(request)).story.place
    }

    fn not_deterministic(&self, seed: u64, difference: Option<String>) -> Box<Failure> {
        let difference = difference
            .unwrap_or_else(|| "No request was seen to differ, but the runs end differently.\n".into());
        let story = format!(
            "The application is not deterministic: two runs of seed {seed} differ, so no failure could be replayed. {difference}\n{}",
            self.subject.advice_on_determinism()
        );
        Box::new(Failure { story, seed: Some(seed), ..Failure::default() })
    }

    fn search(&self, scenario: &Scenario, seeds: Range<u64>) -> Result<Summary, Box<Failure>> {
        let first = self.tell(scenario, seeds.start)?;
        if Kind::of(&first).is_some() {
            return Err(self.explain(scenario, &first));
        }
        let summary = Mutex::new(Summary::of(first));
        let add = |outcome: Outcome| {
            let mut summary = summary.lock().expect("no thread panics with the lock");
            summary.add(outcome);
            self.progress.set(format!("{} of {} seeds", summary.seeds, seeds.end - seeds.start));
        };
        let queue = Mutex::new(Seeds::new(seeds.start + 1..seeds.end));
        let queue = || queue.lock().expect("no thread panics with the lock");
        let work = |subject: &dyn Subject, runner| {
            for seed in std::iter::from_fn(|| queue().take(runner)) {
                let outcome = self.run_in(subject, scenario, seed, Story::default());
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
            for subject in (1..self.settings.threads).map(|_| self.subject).chain(self.subject.workers()) {
                scope.spawn(move || work(subject, Runner::Worker));
            }
            work(self.subject, Runner::Main);
        });
        // A worker may have put its seed back after all others had ended.
        work(self.subject, Runner::Main);
        let failing = queue().failing;
        match failing {
            None => summary
                .into_inner()
                .expect("no thread panics with the lock")
                .checked(self.subject.definition()),
            Some(seed) => match self.tell(scenario, seed)? {
                outcome if Kind::of(&outcome).is_some() => Err(self.explain(scenario, &outcome)),
                _ => Err(self.not_deterministic(seed, None)),
            },
        }
    }

    fn explain(&self, scenario: &Scenario, first: &Outcome) -> Box<Failure> {
        let (seed, kind) = (first.report.seed, Kind::of(first));
        self.progress.set(format!("seed {seed} fails, and is being shrunk"));
        let mut trial = |candidate: &Scenario, seed| {
            let outcome = self.run(candidate, seed, Story::default());
            (Kind::of(&outcome) == kind, outcome.report)
        };
        let (began, budget) = (
            Instant::now(),
            Duration::try_from_secs_f64(self.settings.shrink_seconds).unwrap_or(Duration::MAX),
        );
        let may_continue = || began.elapsed() < budget;
        let (small, runs) =
            application::shrink(first.spelled_out.clone(), first.report.clone(), &mut trial, &may_continue);
        let outcome = match self.tell(&small, small.seed.unwrap_or(seed)) {
            Ok(outcome) if Kind::of(&outcome) == kind => outcome,
            Ok(_) => return self.not_deterministic(seed, None),
            Err(failure) => return failure,
        };
        let was = counted(first.spelled_out.app_visit.len(), "visit");
        let more = if may_continue() { "" } else { ", until the time for it was up" };
        let head = format!(
            "Seed {seed} of {} fails after {was}. It was shrunk in {runs} runs{more}.",
            scenario.name
        );
        let about = format!("Shrunk from seed {seed} of {}.", scenario.name);
        let small = Scenario { name: self.settings.test.clone(), about, ..small };
        let written = self.write(&small, seed, &outcome);
        let mut failure = self.failure(&head, &outcome, written.as_deref().ok());
        written.err().iter().for_each(|why| {
            failure.story += &format!("\n{why}\nreplay        {}", self.command(&seed.to_string()));
        });
        failure.seed = Some(seed);
        failure
    }

    fn write(&self, small: &Scenario, seed: u64, outcome: &Outcome) -> Result<PathBuf, String> {
        let name: String =
            small.name.chars().map(|it| if it.is_alphanumeric() { it } else { '-' }).take(100).collect();
        let path = self.settings.failures.join(format!("{}-{seed}.toml", name.trim_matches('-')));
        let path = std::path::absolute(&path).unwrap_or(path);
        let comment = format!("{}\n{}", cause(outcome), Origin::comment(&outcome.report));
        let comment: String =
            comment.lines().map(|line| format!("# {}\n", line.replace(char::is_control, " "))).collect();
        let text = comment + "\n" + &small.to_file_for_application();
        let written = replace_file(&path, &text);
        written.map_err(|error| format!("{}: cannot write it: {error}", path.display()))?;
        self.read_back(&path, outcome)
            .map_err(|why| format!("WARNING       {} DOES NOT REPEAT THE RUN: {why}", path.display()))?;
        Ok(path)
    }

    fn read_back(&self, path: &Path, outcome: &Outcome) -> Result<(), String> {
        let copy = cartwheel_scenarios::load_for_application(path)?.with_flaw(self.settings.flaw);
        let seed = copy.seed.unwrap_or(1);
        let again = self
            .progress
            .of_seed(seed, || run(self.subject, &self.types, &copy, seed, Story::default(), None));
        match [&again, outcome].map(|it| &it.report.trace_digest) {
            [found, wanted] if found != wanted => Err(format!("its digest is {found}, and not {wanted}")),
            _ if Kind::of(&again) != Kind::of(outcome) => Err("it does not fail in the same way".into()),
            _ => Ok(()),
        }
    }

    fn replay(&self, scenario: &Scenario, file: &Path) -> Result<Summary, Box<Failure>> {
        let outcome = self.progress.during(|| self.tell(scenario, scenario.seed.unwrap_or(1)))?;
        let trace_digest = outcome.report.trace_digest.clone();
        if let Some(other) = self.original.origin.as_ref().and_then(Origin::other_build) {
            progress::print(&format!("{REPLAY}: {other}"));
        }
        if Kind::of(&outcome).is_none() {
            progress::print(&format!("{REPLAY}: {} does not fail; no other seed was run", file.display()));
            return Ok(Summary::of(outcome));
        }
        let is_as_written = std::fs::read_to_string(file).is_ok_and(|text| text.contains(&trace_digest));
        let how =
            if is_as_written { "again, with the same digest" } else { "with a digest that it does not name" };
        Err(self.failure(&format!("{} fails {how}.", file.display()), &outcome, Some(file)))
    }

    fn failure(&self, head: &str, outcome: &Outcome, file: Option<&Path>) -> Box<Failure> {
        let Outcome { spelled_out: run, report, story, .. } = outcome;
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
        let story = format!(
            "{}\n\n{head} This run has {size}:\n\n{}\n\n{}\n\n{}\n\ntrace digest  {}{replay}",
            cause(outcome),
            story.text(run),
            self.why(outcome),
            whose_fault(outcome),
            report.trace_digest
        );
        let (file, trace_digest) = (file.map(Path::to_owned), Some(report.trace_digest.clone()));
        Box::new(Failure { story, seed: Some(report.seed), visits, file, trace_digest })
    }

    fn why(&self, outcome: &Outcome) -> Cause {
        let (scenario, report, kind) = (&outcome.spelled_out, &outcome.report, Kind::of(outcome));
        let mut cause = Cause::default();
        if let Some(Kind::Store(symptom) | Kind::KnownLimit(symptom)) = kind {
            cause = Cause::of_repeated_run(report, symptom, |on_recording| {
                let scenario = &scenario.clone().into_variant();
                run(self.subject, &self.types, scenario, report.seed, Story::default(), Some(on_recording));
            });
        } else if let Some((who, mistake)) = &outcome.mistake {
            cause.say(format!("{who} fails at {}", outcome.story.place.as_ref().unwrap_or(&mistake.place)));
            outcome.story.explain(who, &mut cause);
        }
        // An application can be slow, and may have been shrunk for too short a time.
        let end = Instant::now() + WHY_TIME_MAX;
        let effort =
            Effort { seeds: None, threads: self.settings.threads, may_continue: &|| Instant::now() < end };
        let fails = |scenario: &Scenario, seed| Kind::of(&self.run(scenario, seed, Story::default())) == kind;
        Suspects { scenario, events: report.events, fails: &fails, loses_write: false, effort: &effort }
            .ask(&mut cause);
        cause
    }

    fn command(&self, replay: &str) -> String {
        let quoted = |word: &str| shlex::try_quote(word).map_or_else(|_| word.into(), String::from);
        let words: Vec<String> = self.settings.command.iter().map(|word| quoted(word)).collect();
        format!("{REPLAY}={} {}", quoted(replay), words.join(" "))
    }
}

/// Neither a crash nor another test with the same name leaves a part of the file.
fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(directory)?;
    let mut file = tempfile::Builder::new().make_in(directory, |path| File::create_new(path))?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.story)
    }
}

/// `unwrap` shows the story as it is meant to be read.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.story)
    }
}

impl std::error::Error for Failure {}

impl From<String> for Box<Failure> {
    fn from(story: String) -> Self {
        Self::new(Failure { story, ..Failure::default() })
    }
}
