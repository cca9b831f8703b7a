//! `cartwheel app` simulates the client actions (visits) of its parent process.

use std::process::{self, ExitCode};

use cartwheel_cli::output::{BAD_INPUT, CommandResult, print_error};

pub fn run() -> CommandResult {
    cartwheel_app::process::serve(|why| {
        print_error(&why);
        process::exit(BAD_INPUT.into())
    });
    Ok(ExitCode::SUCCESS)
}
