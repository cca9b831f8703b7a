//! Turns a failed run into a report: shrinks it, saves it for replay, and finds out why it failed.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cartwheel_sim::counted;
use cartwheel_sim::internal::cause::{Cause, Effort, Suspects};
use cartwheel_sim::internal::shrink::application;
use cartwheel_sim::internal::{Observers, Scenario, saved_runs};

use super::verdict::{Kind, cause, whose_fault};
use super::{Campaign, Failure, REPLAY, saved, why};
use crate::run::{Blame, Outcome};
use crate::story::Story;

/// The environment variable with the path for a failure's page.
const REPORT: &str = "CARTWHEEL_REPORT";
const WHY_TIME_MAX: Duration = Duration::from_secs(20);

impl Campaign<'_> {
    /// Shrinks the failed run `first`, saves the result, and reports it.
    pub(super) fn explain(&self, scenario: &Scenario, first: &Outcome) -> Box<Failure> {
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
            Ok(_) => return self.outcomes_differ(seed),
            Err(failure) => return failure,
        };

        let visits = counted(first.expanded.app_visit.len(), "visit");
        let cut_short = if may_continue() {
            ""
        } else {
            ", until the time limit"
        };
        let head = format!(
            "Seed {seed} of the scenario `{}` fails after {visits}. It was shrunk in {runs} runs{cut_short}.",
            scenario.name
        );

        let about = format!("Shrunk from seed {seed} of {}.", scenario.name);
        let small = Scenario {
            name: self.settings.test.clone(),
            about,
            ..small
        };
        let saved = self.save(&small, seed, &outcome);

        let mut failure = self.failure(&head, &outcome, saved.as_deref().ok());
        if let Err(why) = saved {
            let command = self.replay_command(&seed.to_string());
            failure.story += &format!("\n{why}\nreplay        {command}");
        }
        failure.seed = Some(seed);
        failure
    }

    /// Saves a shrunk scenario, and returns its path if the file reproduces the failure.
    fn save(&self, small: &Scenario, seed: u64, outcome: &Outcome) -> Result<PathBuf, String> {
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
        let again = self
            .progress
            .of_seed(seed, || self.run_observed(&copy, seed, Observers::default()));

        saved_runs::check_replay(&outcome.report, &again.report)?;
        if Kind::of(&again) != Kind::of(outcome) {
            return Err("it does not fail in the same way".into());
        }
        Ok(())
    }

    /// Reports a run of the saved `file`. Returns `None` if the run passed.
    pub(super) fn failure_of_file(&self, file: &Path, outcome: &Outcome) -> Option<Box<Failure>> {
        Kind::of(outcome)?;

        let has_same_digest =
            std::fs::read_to_string(file).is_ok_and(|text| text.contains(&outcome.report.trace_digest));
        let digest_note = if has_same_digest {
            "again, with the same digest"
        } else {
            "with a different digest than it records"
        };
        let head = format!("{} fails {digest_note}.", file.display());
        Some(self.failure(&head, outcome, Some(file)))
    }

    /// Composes the report of a failed run, and writes its page if one is wanted.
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
        let replay = match file {
            Some(file) => {
                let command = self.replay_command(&file.display().to_string());
                format!("\nreplay        {command}")
            }
            None => String::new(),
        };

        let why = self.why(outcome);
        let page = match self.page_path() {
            Some(path) => match self.write_page(&path, outcome, &why) {
                Ok(()) => format!("\npage          {}", path.display()),
                Err(error) => format!("\ncannot write {}: {error}", path.display()),
            },
            None => String::new(),
        };

        let cause = cause(outcome);
        let timeline = story.text(run);
        let verdict = whose_fault(outcome, self.subject.definition());
        let digest = &report.trace_digest;
        let story = format!(
            "{cause}\n\n{head} This run has {size}:\n\n{timeline}\n\n{why}\n\n{verdict}\n\n\
             trace digest  {digest}{page}{replay}"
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

    fn page_path(&self) -> Option<PathBuf> {
        if let Some(path) = &self.settings.report {
            return Some(path.clone());
        }
        std::env::var_os(REPORT)
            .filter(|path| !path.is_empty())
            .map(PathBuf::from)
    }

    /// Finds out what a failure depends on, by repeating its run.
    fn why(&self, outcome: &Outcome) -> Cause {
        let scenario = &outcome.expanded;
        let report = &outcome.report;

        let mut cause = Cause::default();
        if let Some(Kind::Store(symptom) | Kind::KnownLimit(symptom)) = Kind::of(outcome) {
            cause = Cause::of_repeated_run(report, symptom, |on_recording| {
                let scenario = &scenario.clone().into_variant();
                let mut observers = Observers::default();
                observers.on_recording = Some(on_recording);
                self.run_observed(scenario, report.seed, observers);
            });
        } else if let Some(Blame { who, mistake }) = &outcome.mistake {
            let place = outcome.story.place.as_ref().unwrap_or(&mistake.place);
            cause.say(format!("{who} fails at {place}"));

            let end = Instant::now() + WHY_TIME_MAX;
            let repeat = |scenario: &Scenario, story, variation| {
                if Instant::now() >= end || self.subject.is_stopped() {
                    return None;
                }
                Some(self.run_in(self.subject, scenario, report.seed, story, variation))
            };
            if outcome.invalid.is_none() {
                why::explain(outcome, who, &repeat, &mut cause);
            }
        }

        self.test_suspects(outcome, &mut cause);
        cause
    }

    fn test_suspects(&self, outcome: &Outcome, cause: &mut Cause) {
        let kind = Kind::of(outcome);

        // Limit the time: an application can be slow, and shrinking may have stopped early.
        let end = Instant::now() + WHY_TIME_MAX;
        let effort = Effort {
            seeds: None,
            threads: self.settings.threads,
            may_continue: &|| Instant::now() < end && !self.subject.is_stopped(),
        };
        let fails = |scenario: &Scenario, seed| Kind::of(&self.run(scenario, seed, Story::default())) == kind;
        Suspects {
            scenario: &outcome.expanded,
            events: outcome.report.events,
            fails: &fails,
            loses_write: false,
            effort: &effort,
        }
        .ask(cause);
    }

    /// Returns the shell command that replays a file or a seed.
    fn replay_command(&self, replay: &str) -> String {
        let quoted = |word: &str| shlex::try_quote(word).map_or_else(|_| word.into(), String::from);
        let words: Vec<String> = self.settings.command.iter().map(|word| quoted(word)).collect();
        format!("{REPLAY}={} {}", quoted(replay), words.join(" "))
    }
}
