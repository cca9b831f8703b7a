//! `cartwheel cert` creates a certificate authority for tests and small clusters, and issues certificates
//! from it.
//!
//! A node certificate contains the node's name, which peers verify, and the hosts that clients use to reach
//! it. A client certificate contains the user's name but no DNS name, so a client cannot impersonate a node.

mod authority;
mod verify;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, anyhow};
use cartwheel_cli::output::{CommandResult, print_line};

pub use self::authority::{Authority, Pair};

/// The default validity of certificates: 13 months, which leaves some slack for a yearly renewal.
pub const CERTIFICATE_DAYS: u32 = 397;
/// The default validity of certificate authorities, which is longer because they are harder to replace.
pub const AUTHORITY_DAYS: u32 = 3_650;

#[derive(clap::Subcommand)]
#[command(
    after_help = "Exit status: 0 if the files were written, 2 if not. Existing files are never overwritten."
)]
pub enum Command {
    /// Create a certificate authority: `ca.pem` (public) and `ca.key` (secret).
    Authority {
        /// Directory to write the files to.
        dir: PathBuf,
        /// Validity period in days.
        #[arg(long, default_value_t = AUTHORITY_DAYS, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
    /// Create a node certificate: `NAME.pem` and `NAME.key`.
    Node {
        /// Name of the node, as in its configuration.
        name: String,
        /// Host name or IP address that clients use to reach the node (can be repeated).
        #[arg(long = "host", value_name = "HOST")]
        hosts: Vec<String>,
        #[command(flatten)]
        files: Files,
    },
    /// Create a client certificate: `NAME.pem` and `NAME.key`.
    Client {
        /// User that the certificate authenticates as.
        name: String,
        #[command(flatten)]
        files: Files,
    },
}

#[derive(clap::Args)]
pub struct Files {
    /// Directory that contains the certificate authority.
    #[arg(long, value_name = "DIR")]
    ca: PathBuf,
    /// Validity period in days, capped at the expiry of the certificate authority.
    #[arg(long, default_value_t = CERTIFICATE_DAYS, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=36_500))]
    days: u32,
    /// Directory to write the files to.
    #[arg(short, long, default_value = ".", value_name = "DIR")]
    output: PathBuf,
}

pub fn run(command: Command) -> CommandResult {
    let written = match command {
        Command::Authority { dir, days } => Authority::make(&dir, days),
        Command::Node { name, hosts, files } => issue(&name, Some(&hosts), &files),
        Command::Client { name, files } => issue(&name, None, &files),
    };
    let written = written.map_err(|why| anyhow!("cert: {why}"))?;

    for file in written {
        print_line(&file.display());
    }
    Ok(ExitCode::SUCCESS)
}

fn issue(name: &str, hosts: Option<&[String]>, files: &Files) -> Result<Vec<PathBuf>> {
    Authority::open(&files.ca)?.issue(name, hosts, files.days, &files.output)
}
