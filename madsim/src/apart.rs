//! Runs each seed in a separate process.
//!
//! A separate thread is not enough. tokio's `select!` starts with a random branch, and seeds each thread's
//! generator from a process-wide counter, so a seed's second run in one process would differ from its first.
//! A process also contains failures such as an abort.

use std::io;
use std::process::Command;

use cartwheel_node::PlantedBug;

use crate::run::Outcome;

/// The hidden option that runs one seed and prints its [`Outcome`].
pub const ONE: &str = "one";

/// Runs one seed in a new process. If this process dies, the outcome contains a problem.
pub fn run(seed: u64, sabotage: Option<PlantedBug>) -> io::Result<Outcome> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(format!("--{ONE}")).arg(seed.to_string());
    if let Some(sabotage) = sabotage {
        command.arg("--sabotage").arg(sabotage.name());
    }

    let output = command.stderr(std::process::Stdio::inherit()).output()?;
    if let Ok(outcome) = serde_json::from_slice(&output.stdout) {
        return Ok(outcome);
    }

    let problem = format!("its process exited abnormally: {}", output.status);
    Ok(Outcome::of_crash(problem))
}
