//! Verification that a scenario file written by a command reproduces its run.

use std::path::Path;

use anyhow::Result;
use cartwheel_cli::files;
use cartwheel_cli::output::print_progress;
use cartwheel_sim::{Report, ScenarioFile, saved_runs};

use crate::watch;

/// Writes `text` to `path`, and [checks](check) the file unless a signal has been received.
pub fn write(path: &Path, text: &str, scenario: &ScenarioFile, report: &Report) -> Result<()> {
    files::write(path, text)?;
    if watch::signal().is_none() {
        check(path, text, scenario, report);
    }
    Ok(())
}

/// Checks that `text`, which was written to `path`, reproduces the run of `scenario` that produced `report`.
/// If not, prints a warning and returns the difference.
pub fn check(path: &Path, text: &str, scenario: &ScenarioFile, report: &Report) -> Option<String> {
    // A pipe cannot be read back.
    let text = if files::is_replaceable(path) {
        std::fs::read_to_string(path)
    } else {
        Ok(text.to_owned())
    };

    let difference = match text {
        Ok(text) => scenario.check_copy(&text, report).err(),
        Err(error) => Some(format!("cannot read: {error}")),
    };
    if let Some(why) = &difference {
        print_progress(&saved_runs::warning(path, why));
    }
    difference
}
