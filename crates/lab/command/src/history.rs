//! Export of a run's requests as a Jepsen history.

use std::path::Path;

use anyhow::Result;
use cartwheel_cli::files;
use cartwheel_cli::output::print_progress;
use cartwheel_sim::workload::Transcript;

use crate::record::write_file;

/// Validates the path before the run.
pub fn check(path: &Path) -> Result<()> {
    files::check_output("--history", path, "edn")
}

pub fn write(path: &Path, transcript: &Transcript, replay: &str) -> Result<()> {
    let mut lines = 0;
    write_file(path, |out| {
        lines = transcript.write_jepsen_from(&[("build", cartwheel_sim::BUILD), ("replay", replay)], out)?;
        Ok(())
    })?;
    print_progress(&format!("history       {lines} events in {}", path.display()));
    Ok(())
}
