//! Scenario files that are saved from a run, and the check that they reproduce it.

use std::path::Path;

use crate::report::Report;
use crate::report::symptom::Symptom;
use crate::scenario::file::ScenarioFile;
use crate::scenario::origin::Origin;

/// Returns the comment at the top of a file that is saved from the run of `report`.
pub fn header(summary: &str, report: &Report, replay_command: Option<&str>) -> String {
    let origin = Origin::comment(report);
    let replay = replay_command
        .map(|command| format!("Replay: {command}"))
        .unwrap_or_default();

    let oracles_off = match &report.measurements.oracles_off[..] {
        [] => String::new(),
        names => format!("Oracles off: {}.", names.join(", ")),
    };

    let mut text = String::new();
    for line in [summary, &oracles_off, &origin, &replay]
        .into_iter()
        .flat_map(str::lines)
    {
        // TOML forbids control characters, even in comments.
        text += &format!("# {}\n", line.replace(char::is_control, " "));
    }
    text + "\n"
}

/// Checks that `replay` is the same run as `original`. The error describes what differs.
pub fn check_replay(original: &Report, replay: &Report) -> Result<(), String> {
    if replay.trace_digest != original.trace_digest {
        return Err(format!(
            "its digest is {} instead of {}",
            replay.trace_digest, original.trace_digest
        ));
    }

    match [replay, original].map(Symptom::seen_by) {
        [found, wanted] if found == wanted => Ok(()),
        [found, wanted] => Err(format!("it violates {found:?} instead of {wanted:?}")),
    }
}

/// Returns the warning about a file whose replay differs.
pub fn warning(path: &Path, difference: &str) -> String {
    format!(
        "WARNING       {} DOES NOT REPRODUCE THE RUN: {difference}",
        path.display()
    )
}

impl ScenarioFile {
    /// Like [`Self::to_file`], but records the seed and [`Origin`] of `report`, which must come from a run of
    /// this scenario.
    pub fn to_file_of(&self, report: &Report) -> String {
        let mut file = self.clone();
        file.seed = Some(report.seed);
        header("", report, None) + &file.to_file()
    }

    /// Parses and runs `text`, which was saved from the run of this scenario that produced `report`. The run
    /// uses this scenario's planted bug and custom read policy, which files do not contain. The error
    /// describes what differs.
    pub fn check_copy(&self, text: &str, report: &Report) -> Result<(), String> {
        let mut copy = Self::parse("its text", text)
            .map_err(|error| error.to_string())?
            .with_flaw(self.flaw);
        copy.custom_read_policy = self.custom_read_policy;
        if let Some(requests) = &self.workload.request_file {
            copy.set_requests(requests.clone())?;
        }

        check_replay(report, &copy.run(copy.seed.unwrap_or(report.seed)))
    }
}
