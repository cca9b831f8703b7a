//! What Cartwheel's commands share: terminal output, output files and usage errors.

pub mod build;
pub mod files;
pub mod journal;
pub mod output;
pub mod provenance;
pub mod table;
pub mod usage;

use std::process::ExitCode;

use crate::output::{CommandResult, report_bad_input, unwritten_result};

/// Reports what a command has left to say, and returns the exit status of the process.
pub fn finish(result: CommandResult) -> ExitCode {
    files::report_replaced();
    let status = result.unwrap_or_else(|why| report_bad_input(&why));
    unwritten_result().map_or(status, |why| report_bad_input(&why))
}
