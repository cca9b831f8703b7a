//! Saves a failed run for replay, and composes its report.

use std::path::{Path, PathBuf};

use cartwheel_sim::text::row;
use cartwheel_sim::words::counted;
use cartwheel_sim::{Observers, ScenarioFile, saved_runs};

use super::repeats::Recurrence;
use super::verdict::{Kind, cause, whose_fault};
use super::{Campaign, Failure, replay_command, saved};
use crate::program::PROTOCOL;
use crate::run::{Blame, Outcome};
use crate::story::Story;

/// The environment variable with the path for a failure's page.
const REPORT: &str = "CARTWHEEL_REPORT";

/// How far a failure has been seen to replay.
#[derive(Clone, Copy)]
enum Replay {
    Exact,
    Inexact(Recurrence),
    /// It replays in this process, and was not tried in a new one for this reason.
    Unconfirmed(&'static str),
    /// It replays in a new process, but its shrunk case does not.
    OnlyUnshrunk,
}

impl From<Option<Recurrence>> for Replay {
    fn from(recurrence: Option<Recurrence>) -> Self {
        recurrence.map_or(Self::Exact, Self::Inexact)
    }
}

impl Campaign<'_> {
    /// Saves and shrinks the failed run `first`, and reports it.
    pub(super) fn explain(&self, first: Outcome) -> Box<Failure> {
        if let Some(why) = self.breakdown_in(&first) {
            return why.into();
        }

        // The test may be killed while it shrinks. If this write fails, the next one reports that.
        let seed = first.report.seed;
        let name = first.expanded.name.clone();
        let path = saved::path(self.settings, seed);
        let whole = self.named(
            first.expanded.clone().into_variant(),
            format!("Seed {seed} of {name}."),
        );
        let whole_text = self.file_text(&whole, &first);
        _ = saved::write(&path, &whole_text);

        let visits = counted(first.expanded.app_visit.len(), "visit");
        let mut case = match self.smallest_case(first) {
            Ok(case) => case,
            Err(failure) => {
                _ = std::fs::remove_file(&path);
                return failure;
            }
        };
        let small = self.named(case.scenario, format!("Shrunk from seed {seed} of {name}."));
        let saved = self.save(&path, &small, &case.outcome);

        let mut replay = Replay::from(case.recurrence);
        if saved.is_ok() && !self.subject.definition().is_command {
            match self.fails_in_new_process(&small, &path, &case.outcome) {
                Ok(true) => {}
                Err(why) => replay = Replay::Unconfirmed(why),
                Ok(false) => {
                    let is_real = saved::write(&path, &whole_text).is_ok()
                        && self.fails_in_new_process(&whole, &path, &case.outcome) == Ok(true);
                    let again = self.run(&whole, seed, Story::recording());
                    if !is_real || Kind::of(&again).is_none() {
                        _ = std::fs::remove_file(&path);
                        return Self::leftover_state(seed, &case.outcome);
                    }
                    case.outcome = again;
                    case.origin = "It could not be shrunk.".into();
                    replay = Replay::OnlyUnshrunk;
                }
            }
        }

        let head = format!(
            "Seed {seed} of the scenario `{name}` fails after {visits}. {}",
            case.origin
        );
        let file = saved.is_ok().then_some(&*path);
        let mut failure = self.failure(&head, case.outcome, file, replay);
        if let Err(why) = saved {
            let command = replay_command::text(self.settings, seed.to_string().as_ref());
            failure.story += &format!("\n{why}\nreplay        {command}");
        }
        failure.seed = Some(seed);
        failure
    }

    fn named(&self, scenario: ScenarioFile, about: String) -> ScenarioFile {
        ScenarioFile {
            name: self.settings.test.clone(),
            about,
            ..scenario
        }
    }

    fn file_text(&self, scenario: &ScenarioFile, outcome: &Outcome) -> String {
        let mut header = saved_runs::header(&cause(outcome), &outcome.report, None);
        if let Some(why) = self.why_inexact() {
            header = format!("{}{why}\n{header}", saved::INEXACT);
        }
        self.settings.owner.comment() + &header + &scenario.to_file_for_application()
    }

    /// Saves a shrunk scenario, and checks that the file reproduces the failure.
    fn save(&self, path: &Path, small: &ScenarioFile, outcome: &Outcome) -> Result<(), String> {
        let written = saved::write(path, &self.file_text(small, outcome));
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;

        self.read_back(path, outcome)
            .map_err(|why| saved_runs::warning(path, &why))
    }

    fn read_back(&self, path: &Path, outcome: &Outcome) -> Result<(), String> {
        let copy = cartwheel_scenarios::load_for_application(path)?.with_flaw(self.settings.flaw);
        if !self.is_exact() {
            return Ok(());
        }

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

    /// Returns the reason if the run ended because the application cannot be simulated.
    pub(super) fn breakdown_in(&self, outcome: &Outcome) -> Option<String> {
        let blame = outcome.mistake.as_ref()?;
        self.subject
            .breakdown()
            .filter(|_| blame.mistake.place == PROTOCOL)
    }

    /// Reports a failed run of the saved `file`.
    pub(super) fn failure_of_file(
        &self,
        file: &Path,
        outcome: Outcome,
        recurrence: Option<Recurrence>,
    ) -> Box<Failure> {
        if let Some(why) = self.breakdown_in(&outcome) {
            return why.into();
        }

        let has_same_digest =
            std::fs::read_to_string(file).is_ok_and(|text| text.contains(&outcome.report.trace_digest));
        let digest_note = if recurrence.is_some() {
            "again"
        } else if has_same_digest {
            "again, with the same digest"
        } else {
            "with a different digest than it records"
        };
        let head = format!(
            "{} fails {digest_note}.",
            replay_command::relative(self.settings, file).display()
        );
        self.failure(&head, outcome, Some(file), recurrence.into())
    }

    /// Composes the report of a failed run, and writes its page if one is wanted.
    fn failure(&self, head: &str, outcome: Outcome, file: Option<&Path>, replay: Replay) -> Box<Failure> {
        let outcome = &self.with_places(outcome);
        let Outcome {
            expanded: run,
            report,
            story,
            ..
        } = outcome;
        let visits = run.app_visit.len();
        let cut_visits = run.app_visit.iter().filter(|visit| visit.may_be_cut_off());
        let size = format!(
            "{} and {} on {}",
            counted(visits, "visit"),
            counted(run.fault.len() + cut_visits.count(), "fault"),
            counted(run.cluster.nodes as usize, "node")
        );
        let command = match file {
            Some(file) => {
                let command = replay_command::text(self.settings, file);
                format!("\nreplay        {command}")
            }
            None => String::new(),
        };

        let recurrence = match replay {
            Replay::Inexact(recurrence) => Some(recurrence),
            _ => None,
        };
        let (why, focus) = self.why(outcome, recurrence);
        let page = match self.page_path() {
            Some(path) => match self.write_page(&path, outcome, (&why, &focus)) {
                Ok(()) => format!("\npage          {}", path.display()),
                Err(error) => format!("\ncannot write {}: {error}", path.display()),
            },
            None => String::new(),
        };

        // The test's logs and its debugger show the last run.
        if !self.subject.definition().is_command {
            self.run(run, report.seed, Story::default());
        }

        let cause = cause(outcome);
        let timeline = story.text(run, &focus);
        let verdict = whose_fault(outcome, self.subject.definition());
        let advice = self
            .advice(outcome)
            .map(|text| format!(" {text}"))
            .unwrap_or_default();
        let reservations = self.reservations(replay);
        let digest = &report.trace_digest;
        let story = format!(
            "{cause}\n\n{head} This run has {size}:\n\n{timeline}\n\n{why}\n\n{verdict}{advice}\n\n\
             {reservations}trace digest  {digest}{page}{command}"
        );

        let file = file.map(Path::to_owned);
        let trace_digest = Some(report.trace_digest.clone());
        Box::new(Failure {
            story,
            seed: Some(report.seed),
            visits,
            file,
            trace_digest,
            suspects_state: matches!(replay, Replay::OnlyUnshrunk),
        })
    }

    /// Says what to change if a visit has ended with an exception or a panic that may be no bug.
    fn advice(&self, outcome: &Outcome) -> Option<String> {
        let Blame {
            who,
            mistake,
            follows_error,
        } = outcome.mistake.as_ref()?;
        if !mistake.is_unexpected || !matches!(Kind::of(outcome), Some(Kind::Application(_))) {
            return None;
        }

        Some(if *follows_error {
            let how = self.subject.advice_on_errors();
            format!(
                "A request of {who} had failed. If your code took that for a result, such as a missing key, \
                 that is the bug. If this error only reports the failure, {how}."
            )
        } else {
            format!(
                "No request of {who} had failed. If this error is an expected result, catch it in the test."
            )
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

    /// Returns the rows that say how far the run can be repeated, and what it has not tested.
    fn reservations(&self, replay: Replay) -> String {
        let mut rows = String::new();
        for warning in self.warnings() {
            rows += &format!("{}\n", row(warning.label, warning.text));
        }

        let (label, text) = match replay {
            Replay::Exact => return rows,
            Replay::Inexact(Recurrence { runs: 0, .. }) => {
                ("not replayed", "the saved case could not be run again".into())
            }
            Replay::Inexact(recurrence @ Recurrence { failures: 0, .. }) => (
                "fails again",
                format!(
                    "in {recurrence} of the saved case, each in a new process. If the program's state outlives \
                     a run and its `reset`, clear that state, or add --isolate"
                ),
            ),
            Replay::Inexact(recurrence) => ("fails again", format!("in {recurrence} of the saved case")),
            Replay::Unconfirmed(why) => (
                "not replayed",
                format!("in a new process: {why}. If the command below passes, state outlives a run"),
            ),
            Replay::OnlyUnshrunk => (
                "leftovers",
                "state outlives a run: this case also fails in a new process, but smaller ones only in this one"
                    .into(),
            ),
        };
        rows + &format!("{}\n", row(label, text))
    }
}
