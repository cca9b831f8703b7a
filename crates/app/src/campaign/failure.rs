//! Saves a failed run for replay, and composes its report.

use std::path::{Path, PathBuf};

use cartwheel_sim::counted;
use cartwheel_sim::internal::text::row;
use cartwheel_sim::internal::{Observers, Scenario, saved_runs};

use super::repeats::Recurrence;
use super::verdict::{Kind, cause, whose_fault};
use super::{Campaign, Failure, REPLAY, saved};
use crate::program::PROTOCOL;
use crate::run::Outcome;

/// The environment variable with the path for a failure's page.
const REPORT: &str = "CARTWHEEL_REPORT";

impl Campaign<'_> {
    /// Shrinks the failed run `first`, saves the result, and reports it.
    pub(super) fn explain(&self, first: Outcome) -> Box<Failure> {
        if let Some(why) = self.breakdown_in(&first) {
            return why.into();
        }

        let seed = first.report.seed;
        let name = first.expanded.name.clone();
        let visits = counted(first.expanded.app_visit.len(), "visit");
        let case = match self.smallest_case(first) {
            Ok(case) => case,
            Err(failure) => return failure,
        };
        let head = format!(
            "Seed {seed} of the scenario `{name}` fails after {visits}. {}",
            case.origin
        );

        let about = format!("Shrunk from seed {seed} of {name}.");
        let small = Scenario {
            name: self.settings.test.clone(),
            about,
            ..case.scenario
        };
        let saved = self.save(&small, seed, &case.outcome);

        let mut failure = self.failure(&head, &case.outcome, saved.as_deref().ok(), case.recurrence);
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
        let mut header = saved_runs::header(&cause(outcome), &outcome.report, None);
        if let Some(why) = self.why_inexact() {
            header = format!("{}{why}\n{header}", saved::INEXACT);
        }
        let text = self.settings.owner.comment() + &header + &small.to_file_for_application();
        let written = saved::write(&path, &text);
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;

        self.read_back(&path, outcome)
            .map_err(|why| saved_runs::warning(&path, &why))?;
        Ok(path)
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
    fn breakdown_in(&self, outcome: &Outcome) -> Option<String> {
        let blame = outcome.mistake.as_ref()?;
        self.subject
            .breakdown()
            .filter(|_| blame.mistake.place == PROTOCOL)
    }

    /// Reports a failed run of the saved `file`.
    pub(super) fn failure_of_file(
        &self,
        file: &Path,
        outcome: &Outcome,
        recurrence: Option<Recurrence>,
    ) -> Box<Failure> {
        if let Some(why) = self.breakdown_in(outcome) {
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
        let head = format!("{} fails {digest_note}.", file.display());
        self.failure(&head, outcome, Some(file), recurrence)
    }

    /// Composes the report of a failed run, and writes its page if one is wanted.
    fn failure(
        &self,
        head: &str,
        outcome: &Outcome,
        file: Option<&Path>,
        recurrence: Option<Recurrence>,
    ) -> Box<Failure> {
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

        let why = self.why(outcome, recurrence);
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
        let reservations = self.reservations(recurrence);
        let digest = &report.trace_digest;
        let story = format!(
            "{cause}\n\n{head} This run has {size}:\n\n{timeline}\n\n{why}\n\n{verdict}\n\n\
             {reservations}trace digest  {digest}{page}{replay}"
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

    /// Returns the rows that say how far the run can be repeated, and what it has not tested.
    fn reservations(&self, recurrence: Option<Recurrence>) -> String {
        let mut rows = String::new();
        for warning in self.warnings() {
            rows += &format!("{}\n", row(warning.label, warning.text));
        }

        if let Some(recurrence @ Recurrence { runs: 1.., .. }) = recurrence {
            let mut text = format!("in {recurrence} of the saved case");
            if recurrence.failures == 0 {
                text += ", each in a new process. If the program keeps state across `reset`, add --isolate";
            }
            rows += &format!("{}\n", row("fails again", text));
        }
        rows
    }

    /// Returns the shell command that replays a file or a seed.
    fn replay_command(&self, replay: &str) -> String {
        let quoted = |word: &str| shlex::try_quote(word).map_or_else(|_| word.into(), String::from);
        let words: Vec<String> = self.settings.command.iter().map(|word| quoted(word)).collect();
        format!("{REPLAY}={} {}", quoted(replay), words.join(" "))
    }
}
