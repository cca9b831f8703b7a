//! The commands that need only the simulator. `cartwheel` includes them, and the binary `cartwheel-lab` has no
//! others, so that it builds without the server.
//!
//! These items serve those two programs, and can change in any release.

pub mod arguments;
mod data_file;
mod flight;
pub mod fuzz;
pub mod history;
mod list;
mod museum;
pub mod operations;
mod paper;
pub mod record;
mod replay;
pub mod rerun;
pub mod rows;
pub mod scenario;
pub mod settings;
mod shrink;
pub mod sim;
mod sweep;
mod timeline;
pub mod watch;
mod why;

use cartwheel_cli::output::CommandResult;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Simulate one scenario with one seed, or list the built-in scenarios.
    #[command(subcommand)]
    Sim(sim::Command),
    /// Replay a scenario or a flight recording up to a given time and show every node.
    ///
    /// To run a failing scenario to the end and see why it failed, use `cartwheel sim run`.
    Replay(replay::Args),
    /// Run a scenario, or random scenarios (the swarm), with many seeds and shrink the failures.
    ///
    /// To fuzz your own application, call the simulator from an ordinary test: `cartwheel.fuzz` in the Python
    /// package (docs/use/testing-python.md), or `App::fuzz` in the crate cartwheel-app (docs/use/testing.md).
    /// For any other language, use `cartwheel fuzz -- COMMAND` (docs/use/testing-any-language.md).
    Fuzz(fuzz::Args),
    /// Reduce a failing seed to the smallest scenario that fails in the same way.
    Shrink(shrink::Args),
    /// Run a scenario across many settings and seeds, and tabulate the results.
    Sweep(sweep::Args),
    /// Plant known bugs from real systems and check that the simulator finds them.
    Museum(museum::Args),
    /// Reproduce results from published papers and compare them with ours.
    Paper(paper::Args),
}

pub fn run(command: Command) -> CommandResult {
    match command {
        Command::Sim(command) => sim::run(command),
        Command::Replay(args) => replay::run(&args),
        Command::Fuzz(args) => fuzz::run(&args),
        Command::Shrink(args) => shrink::run(&args),
        Command::Sweep(args) => sweep::run(&args),
        Command::Museum(args) => museum::run(&args),
        Command::Paper(args) => paper::run(&args),
    }
}
