//! `cartwheel completions` and `cartwheel man` print the shell completions and the manual pages, which packages of this command install.

use std::path::Path;
use std::process::ExitCode;

use clap::CommandFactory;

use crate::Cli;
use crate::output::{CommandResult, print_success};

pub fn completions(shell: clap_complete::Shell) -> CommandResult {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "cartwheel", &mut script);
    print_success(&String::from_utf8_lossy(&script).trim_end())
}

pub fn man(dir: Option<&Path>) -> CommandResult {
    if let Some(dir) = dir {
        clap_mangen::generate_to(Cli::command(), dir)
            .map_err(|error| format!("{}: cannot write the pages: {error}", dir.display()))?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut page = Vec::new();
    clap_mangen::Man::new(Cli::command()).render(&mut page)?;
    print_success(&String::from_utf8_lossy(&page).trim_end())
}
