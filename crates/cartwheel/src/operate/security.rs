//! `cartwheel security` hashes passwords for a security file.

use anyhow::{anyhow, bail};
use cartwheel_cli::files::read_input_line;
use cartwheel_cli::output::{CommandResult, print_success};

#[derive(clap::Subcommand)]
pub enum Command {
    /// Read a password (one line) from standard input and print its hash.
    Hash,
}

pub fn hash() -> CommandResult {
    let line = read_input_line().map_err(|error| anyhow!("security hash: standard input: {error}"))?;

    let password = line.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
    if cartwheel_node::is_empty_password(password) {
        bail!("security hash: no password; expected one line on standard input");
    }
    print_success(&cartwheel_node::hash_password(password))
}
