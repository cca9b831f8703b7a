//! The `cartwheel` command as a library, for a program that adds its own read policies to it.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use cartwheel::read_policy::{PlannedRead, ReadChoice, StatefulReadPolicy};
//!
//! #[derive(Default)]
//! struct RoundRobin {
//!     gets: usize,
//! }
//!
//! impl StatefulReadPolicy for RoundRobin {
//!     fn plan(&mut self, get: &ReadChoice<'_>) -> Vec<PlannedRead> {
//!         self.gets += 1;
//!         vec![PlannedRead { home: get.homes[self.gets % get.homes.len()].node, after: Duration::ZERO }]
//!     }
//! }
//!
//! fn main() -> std::process::ExitCode {
//!     cartwheel::register_read_policy::<RoundRobin>("round_robin");
//!     cartwheel::run()
//! }
//! ```
//!
//! This program has all commands, and its scenarios can set `read_policy = "round_robin"`.

mod common;
mod data;
mod manual;
mod operate;
mod simulate;
mod usage;

use std::path::PathBuf;
use std::process::ExitCode;

use cartwheel_allocator as _;
pub use cartwheel_core::id::NodeId;
pub use cartwheel_core::read_policy;
pub use cartwheel_sim::scenario::register_read_policy;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::common::output;

/// An always-writable, leaderless key-value store modelled on Amazon's Dynamo, with a simulator that tests it.
#[derive(Parser)]
#[command(name = "cartwheel", version, long_version = cartwheel_sim::BUILD)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Simulate(simulate::Command),
    #[command(flatten)]
    Operate(operate::Command),
    #[command(flatten)]
    Data(data::Command),
    /// Print a script that lets a shell complete commands and options.
    ///
    /// For bash, write it to `/etc/bash_completion.d/cartwheel`. For fish, write it to `~/.config/fish/completions/cartwheel.fish`. For zsh,
    /// write it to a file `_cartwheel` in a directory of `$fpath`.
    Completions { shell: clap_complete::Shell },
    /// Print the manual page, or write the pages of all commands.
    Man {
        /// Write a page for each command to this directory, such as /usr/local/share/man/man1.
        #[arg(long)]
        dir: Option<PathBuf>,
    },
}

const AUDIENCES: [manual::Audience; 3] = [
    ("Simulate", simulate::Command::has_subcommand),
    ("Run a cluster", operate::Command::has_subcommand),
    ("Work with data", data::Command::has_subcommand),
];

/// Runs the command in the arguments of the process, and returns its exit status.
pub fn run() -> ExitCode {
    let matches = manual::with_groups(Cli::command(), &AUDIENCES).try_get_matches();
    let arguments = matches.and_then(|matches| Cli::from_arg_matches(&matches));
    let result = match arguments.unwrap_or_else(|error| usage::with_tip(error).exit()).command {
        Command::Simulate(command) => simulate::run(command),
        Command::Operate(command) => operate::run(command),
        Command::Data(command) => data::run(command),
        Command::Completions { shell } => manual::completions(Cli::command(), shell),
        Command::Man { dir } => manual::man(Cli::command(), dir.as_deref()),
    };
    let status = result.unwrap_or_else(|why| output::report_bad_input(&why));
    let status = output::unwritten_result().map_or(status, |why| output::report_bad_input(&why));
    simulate::watch::end_by_signal();
    status
}
