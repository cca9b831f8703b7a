//! Implements the commands that run scenarios: in the simulator, on real nodes, and from recordings.

mod app;
mod arguments;
mod data_file;
mod explore;
mod flight;
mod fuzz;
mod history;
mod museum;
mod operations;
mod paper;
mod real;
mod record;
mod replay;
mod rerun;
mod rows;
mod scenario;
mod shrink;
mod sim;
mod sweep;
mod timeline;
pub mod watch;
mod why;

use crate::common::output::CommandResult;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Run one scenario with a seed, for example to replay a failure, or list the built-in scenarios.
    #[command(subcommand)]
    Sim(sim::Command),
    /// Open a run in the browser: see why it failed, and what other faults would have done.
    Explore(explore::Args),
    /// Stop a scenario or a recording of real nodes at a given time, and show every node.
    ///
    /// To run a failure to its end and see why it happened, use `cartwheel sim run`.
    Replay(replay::Args),
    /// Run a scenario, or random ones (the swarm), with many seeds, and shrink those that fail.
    ///
    /// To fuzz your own application, call the simulator from an ordinary test: `cartwheel.fuzz` in the Python package
    /// (docs/use/testing-python.md), or `App::fuzz` in the crate cartwheel-app (docs/use/testing.md).
    Fuzz(fuzz::Args),
    /// Reduce a failing seed to the smallest scenario file that fails in the same way.
    Shrink(shrink::Args),
    /// Run a scenario with many settings and seeds, and write a table with one row for each run.
    Sweep(sweep::Args),
    /// Run scenarios on real nodes, with killed processes, network partitions and full disks.
    ///
    /// Each node is a process of this binary with its own disk. The clients and the checker are those of the simulator.
    ///
    /// As root on Linux, each node has its own network namespace, so that links can be cut. Otherwise, or with --loopback, network faults
    /// are skipped. Faults that are not possible on a real machine are skipped too. The report says which faults were skipped, how often
    /// and why.
    Real(real::Args),
    /// Plant known bugs of real systems, and check that the simulator finds each of them.
    Museum(museum::Args),
    /// Reproduce published results, and print them beside ours.
    Paper(paper::Args),
    /// Simulate the visits of the program that has started this command. The Python package uses it.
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
