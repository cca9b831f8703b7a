use std::process::ExitCode;

use cartwheel_allocator as _;
use cartwheel_cli::usage;
use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};

const MISSING: &str = "Nodes, data, `explore`, `real`, tests of your own code and Parquet files need the program \
                       `cartwheel`. In a clone, `cargo run -- COMMAND` runs that.";

/// Cartwheel's simulator, without the server.
#[derive(Parser)]
#[command(version, long_version = cartwheel_sim::BUILD, after_help = MISSING)]
struct Cli {
    #[command(subcommand)]
    command: cartwheel_lab::Command,
}

fn main() -> ExitCode {
    let cli = Cli::try_parse().unwrap_or_else(|mut error| {
        if error.kind() == ErrorKind::InvalidSubcommand {
            error = usage::with_tip(error, MISSING);
        }
        usage::exit(error, &Cli::command())
    });

    let status = cartwheel_cli::finish(cartwheel_lab::run(cli.command));
    cartwheel_lab::watch::exit_by_signal();
    status
}
