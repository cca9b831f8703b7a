use std::process::ExitCode;

use cartwheel_allocator as _;
use cartwheel_cli::usage;
use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};

const OTHER_COMMANDS: &str =
    "`cartwheel` has these commands and all others; `cargo run --` builds and runs it";

/// Cartwheel's simulator, without the server.
#[derive(Parser)]
#[command(version, long_version = cartwheel_sim::BUILD, after_help = OTHER_COMMANDS)]
struct Cli {
    #[command(subcommand)]
    command: cartwheel_lab::Command,
}

fn main() -> ExitCode {
    let cli = Cli::try_parse().unwrap_or_else(|mut error| {
        if error.kind() == ErrorKind::InvalidSubcommand {
            let tip =
                "this program has only the simulator; for nodes, data and `explore`, use `cargo run --`";
            error = usage::with_tip(error, tip);
        }
        usage::exit(error, &Cli::command())
    });

    let status = cartwheel_cli::finish(cartwheel_lab::run(cli.command));
    cartwheel_lab::watch::exit_by_signal();
    status
}
