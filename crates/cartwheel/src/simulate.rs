//! Commands that run scenarios. Those that need no sockets are in the crate cartwheel-lab.

mod app;
mod explore;
mod program;
mod real;

use cartwheel_cli::output::CommandResult;

#[derive(clap::Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process has only one")]
pub enum Command {
    #[command(flatten)]
    Lab(cartwheel_lab::Command),
    /// Explore a run in the browser: see why it failed and try other faults.
    Explore(explore::Args),
    /// Run scenarios on real nodes, with killed processes, network partitions and full disks.
    ///
    /// Each node is a separate process of this binary with its own disk. The clients and the checker are the
    /// same as in the simulator.
    ///
    /// When run as root on Linux, each node gets its own network namespace, so that links can be cut.
    /// Otherwise, or with --loopback, network faults are skipped, as are faults that cannot be injected on a
    /// real machine. The report lists which faults were skipped, how often and why.
    Real(real::Args),
    /// Simulate the client actions (visits) of the parent process. Used by the Python package.
    #[command(hide = true)]
    App,
}

pub fn run(command: Command) -> CommandResult {
    match command {
        Command::Lab(cartwheel_lab::Command::Fuzz(args)) if args.has_program() => program::run(&args),
        Command::Lab(command) => cartwheel_lab::run(command),
        Command::Explore(args) => explore::run(args),
        Command::Real(args) => real::run(&args),
        Command::App => app::run(),
    }
}
