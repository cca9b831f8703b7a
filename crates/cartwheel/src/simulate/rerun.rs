//! Runs each scenario file that a command has written, and warns if it does not repeat its run.

use std::path::Path;

use cartwheel_sim::Report;
use cartwheel_sim::internal::Scenario;

use super::watch;
use crate::common::files;
use crate::common::output::print_progress;

/// Writes `text` to `path`, and [checks](check) the file unless a signal has come.
pub fn write(path: &Path, text: &str, scenario: &Scenario, report: &Report) -> Result<(), String> {
    files::write(path, text)?;
    if watch::signal().is_none() {
        check(path, text, scenario, report);
    }
    Ok(())
}

/// `text` was written to `path` for the run of `scenario` that gave `report`. The function returns what differs.
pub fn check(path: &Path, text: &str, scenario: &Scenario, report: &Report) -> Option<String> {
    // A pipe cannot be read again.
    let text = if files::is_replaceable(path) { std::fs::read_to_string(path) } else { Ok(text.to_owned()) };
    let text = text.map_err(|error| format!("cannot read it: {error}"));
    text.and_then(|text| scenario.check_copy(&text, report)).err().inspect(|why| warn(path, why))
}

pub fn warn(path: &Path, why: &str) {
    print_progress(&format!("WARNING       {} DOES NOT REPEAT THE RUN: {why}", path.display()));
}
