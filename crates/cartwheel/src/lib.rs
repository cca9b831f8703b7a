//! The `cartwheel` command as a library, for programs that extend it with custom read policies.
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
//! This program has all the usual subcommands, and its scenarios can set `read_policy = "round_robin"`.

mod common;
mod data;
mod manual;
mod operate;
mod simulate;

use std::path::PathBuf;
use std::process::ExitCode;

use cartwheel_allocator as _;
pub use cartwheel_core::id::NodeId;
pub use cartwheel_core::read_policy;
pub use cartwheel_sim::scenario::register_read_policy;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

/// An always-writable, leaderless key-value store modelled on Amazon's Dynamo, with a simulator that tests
/// it.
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
    /// Generate a shell completion script.
    ///
    /// For bash, save it as `/etc/bash_completion.d/cartwheel`. For fish, save it as
    /// `~/.config/fish/completions/cartwheel.fish`. For zsh, save it as `_cartwheel` in a directory on
    /// `$fpath`.
    Completions { shell: clap_complete::Shell },
    /// Generate man pages.
    Man {
        /// Write one page per command to this directory, such as /usr/local/share/man/man1, instead of
        /// printing the main page.
        #[arg(long)]
        dir: Option<PathBuf>,
    },
}

const AUDIENCES: [manual::Audience; 3] = [
    manual::Audience {
        title: "Simulate",
        has_command: simulate::Command::has_subcommand,
    },
    manual::Audience {
        title: "Run a cluster",
        has_command: operate::Command::has_subcommand,
    },
    manual::Audience {
        title: "Work with data",
        has_command: data::Command::has_subcommand,
    },
];

/// Parses the process's arguments, runs the command, and returns its exit status.
pub fn run() -> ExitCode {
    let matches = manual::with_groups(Cli::command(), &AUDIENCES).try_get_matches();
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => cartwheel_cli::usage::exit(error, &Cli::command()),
    };

    cartwheel_parquet::register();
    let result = match cli.command {
        Command::Simulate(command) => simulate::run(command),
        Command::Operate(command) => operate::run(command),
        Command::Data(command) => data::run(command),
        Command::Completions { shell } => manual::completions(Cli::command(), shell),
        Command::Man { dir } => manual::man(Cli::command(), dir.as_deref()),
    };

    let status = cartwheel_cli::finish(result);
    cartwheel_lab::watch::exit_by_signal();
    status
}
