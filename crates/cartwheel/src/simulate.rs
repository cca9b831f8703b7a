//! Commands that run scenarios: in the simulator, on real nodes, and from recordings.

mod app;
mod arguments;
mod data_file;
mod explore;
mod flight;
mod fuzz;
mod history;
mod list;
mod museum;
mod operations;
mod paper;
mod real;
mod record;
mod replay;
mod rerun;
mod rows;
mod scenario;
mod settings;
mod shrink;
mod sim;
mod sweep;
mod timeline;
pub mod watch;
mod why;

use crate::common::output::CommandResult;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Simulate one scenario with one seed, or list the built-in scenarios.
    #[command(subcommand)]
    Sim(sim::Command),
    /// Explore a run in the browser: see why it failed and try other faults.
    Explore(explore::Args),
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
    /// Run scenarios on real nodes, with killed processes, network partitions and full disks.
    ///
    /// Each node is a separate process of this binary with its own disk. The clients and the checker are the
    /// same as in the simulator.
    ///
    /// When run as root on Linux, each node gets its own network namespace, so that links can be cut.
    /// Otherwise, or with --loopback, network faults are skipped, as are faults that cannot be injected on a
    /// real machine. The report lists which faults were skipped, how often and why.
    Real(real::Args),
    /// Plant known bugs from real systems and check that the simulator finds them.
    Museum(museum::Args),
    /// Reproduce results from published papers and compare them with ours.
    Paper(paper::Args),
    /// Simulate the client actions (visits) of the parent process. Used by the Python package.
    #[command(hide = true)]
    App,
}

pub fn run(command: Command) -> CommandResult {
    match command {
        Command::Sim(command) => sim::run(command),
        Command::Explore(args) => explore::run(args),
        Command::Replay(args) => replay::run(&args),
        Command::Fuzz(args) => fuzz::run(&args),
        Command::Shrink(args) => shrink::run(&args),
        Command::Sweep(args) => sweep::run(&args),
        Command::Real(args) => real::run(&args),
        Command::Museum(args) => museum::run(&args),
        Command::Paper(args) => paper::run(&args),
        Command::App => app::run(),
    }
}
