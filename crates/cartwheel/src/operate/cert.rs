//! `cartwheel cert` creates a certificate authority for tests and small clusters, and certificates that are signed by this authority.
//!
//! The certificate of a node contains the node's name, which peers check, and the hosts that clients use for the node. The certificate of a
//! client contains the user's name but no DNS name, so a client cannot pretend to be a node.

mod authority;
mod verify;

use std::path::PathBuf;
use std::process::ExitCode;

pub use self::authority::Authority;
use crate::common::output::{CommandResult, print_line};

/// The default validity of certificates: 13 months, so that there is some time for a yearly renewal.
pub const CERTIFICATE_DAYS: u32 = 397;
/// The default validity of certificate authorities. It is longer, because they are harder to replace.
pub const AUTHORITY_DAYS: u32 = 3_650;

#[derive(clap::Subcommand)]
#[command(
    after_help = "Exit status: 0 if the files were written, 2 if not. Existing files are never overwritten."
)]
pub enum Command {
    /// Create a certificate authority: `ca.pem`, which is public, and `ca.key`, which must stay secret.
    Authority {
        /// The directory for the files of the authority.
        dir: PathBuf,
        /// The number of days until the certificate of the authority expires.
        #[arg(long, default_value_t = AUTHORITY_DAYS, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
    /// Create a certificate for a node: `NAME.pem` and `NAME.key`.
    Node {
        /// The name of the node, as in its configuration.
        name: String,
        /// A host name or an IP address that clients use for the node. The option can be repeated.
        #[arg(long = "host", value_name = "HOST")]
        hosts: Vec<String>,
        #[command(flatten)]
        files: Files,
    },
    /// Create a certificate for a client: `NAME.pem` and `NAME.key`.
    Client {
        /// The user as whom the client authenticates with this certificate.
        name: String,
        #[command(flatten)]
        files: Files,
    },
}

#[derive(clap::Args)]
pub struct Files {
    /// The directory with the files of the certificate authority.
    #[arg(long, value_name = "DIR")]
    ca: PathBuf,
    /// The number of days until the certificate expires. It expires with its authority at the latest.
    #[arg(long, default_value_t = CERTIFICATE_DAYS, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=36_500))]
    days: u32,
    /// The directory for the new files.
    #[arg(short, long, default_value = ".", value_name = "DIR")]
    output: PathBuf,
}

pub fn run(command: Command) -> CommandResult {
    let issue = |name: &str, hosts: Option<&[String]>, Files { ca, days, output }: &Files| {
        Authority::open(ca)?.issue(name, hosts, *days, output)
    };
    let written = match command {
        Command::Authority { dir, days } => Authority::make(&dir, days),
        Command::Node { name, hosts, files } => issue(&name, Some(&hosts), &files),
        Command::Client { name, files } => issue(&name, None, &files),
    };
    let written = written.map_err(|why| format!("cert: {why}"))?;
    written.iter().for_each(|file| print_line(&file.display()));
    Ok(ExitCode::SUCCESS)
}
