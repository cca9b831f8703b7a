//! `cartwheel config` checks and prints node configuration files.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow};
use cartwheel_cli::output::{CommandResult, counted, print_line, print_success, report_bad_input, warn};
use cartwheel_node::Settings;

use super::serve::{ConfigPath, environment};

#[derive(clap::Subcommand)]
pub enum Command {
    /// Check whether a node would start with each file, and print any errors.
    ///
    /// A certificate that peers or clients would reject is also an error. So are a user who could not log in,
    /// and an address that other machines can reach while security is not known to be on. Run it on the node's
    /// machine, as root or as the node's user, so that it also checks the directories and the addresses. Environment
    /// overrides, such as CARTWHEEL_SET_HTTP, apply as they do for a node.
    ///
    /// Exit status: 0 if all files are valid, 2 otherwise.
    Check {
        /// Configuration files (TOML).
        #[arg(required_unless_present = "config")]
        files: Vec<PathBuf>,
        /// The same as FILES.
        #[arg(long, value_name = "FILE")]
        config: Vec<PathBuf>,
    },
    /// Print the effective settings, including environment overrides and defaults.
    Show(ConfigPath),
    /// Print a short file to start from. `config show` then lists all other settings, with their defaults.
    Example,
}

pub fn run(command: &Command) -> CommandResult {
    match command {
        Command::Check { files, config } => {
            let mut status = ExitCode::SUCCESS;
            for file in files.iter().chain(config) {
                match check_as_node_user(file) {
                    Ok(good) => print_line(&good),
                    Err(error) => status = report_bad_input(&error),
                }
            }
            Ok(status)
        }
        Command::Show(config) => {
            let settings = Settings::load_with(config.path(), environment())?;
            print_success(&toml::to_string(&settings.with_defaults())?.trim_end())
        }
        Command::Example => print_success(&example().trim_end()),
    }
}

#[cfg(target_os = "linux")]
fn check_as_node_user(path: &Path) -> Result<String> {
    let data = Settings::load_with(path, environment())?.file.data;
    super::node_user::run_as(path, &data, || check(path))
}

#[cfg(not(target_os = "linux"))]
use check as check_as_node_user;

fn check(path: &Path) -> Result<String> {
    let settings = Settings::load_with(path, environment())?;
    let path = path.display();
    for warning in cartwheel_node::check(&settings).map_err(|error| anyhow!("{path}: {error}"))? {
        warn(&format!("{path}: {warning}"));
    }

    let file = settings.file;
    if let Some(why) = file.why_unreachable() {
        return Ok(format!(
            "{path}: valid, but the cluster will not form without a proxy: {why}"
        ));
    }

    let node = &file.node;
    let cluster = &file.cluster;
    // A joining node's file lists only some members, which need not be the founders.
    let role = if file.is_founder() {
        let founders = counted(file.members.len(), "founding member");
        format!("a founding member of cluster {cluster}, which has {founders}")
    } else {
        format!("a joining node of cluster {cluster}")
    };
    let insecure = if file.insecure { "; insecure = true" } else { "" };
    Ok(format!("{path}: good; node {node}, {role}{insecure}"))
}

/// Returns the example file from the documentation.
fn example() -> &'static str {
    let docs = include_str!(concat!(env!("OUT_DIR"), "/configuration.md"));
    let block = docs
        .split("```toml\n")
        .nth(1)
        .and_then(|rest| rest.split("```").next());
    block.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_is_valid() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("node.toml");
        std::fs::write(&path, example()).expect("written");
        assert!(Settings::load(&path).is_ok(), "{:?}", Settings::load(&path));
    }
}
