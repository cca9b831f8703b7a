//! `cartwheel admin` provides the commands of `riak admin`, for existing scripts and for users who know them.
//!
//! Arguments, output and exit status match Riak's: results go to standard output, and the exit status is 0 on
//! success and 1 on failure. Riak runs these commands on the node's machine, whereas here they are sent over
//! HTTP, as with `cartwheel cluster`.

mod add_user;
mod arguments;
mod bucket_type;
mod cluster;
mod erlang;
mod grid;
mod security;

use cartwheel_cli::output::{CommandResult, print_success};

use super::cluster::{show, status};
use crate::common::{access, client};

#[derive(clap::Args)]
#[command(after_help = "Exit status: 0 if the command succeeded, 1 if it failed, 2 on bad input.")]
pub struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    access: access::Args,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Manage bucket types, which are named sets of bucket properties.
    #[command(subcommand)]
    BucketType(bucket_type::Command),
    /// Manage users, groups, permissions, and the networks that users can connect from.
    Security(security::Args),
    /// Show and change membership with Riak's commands (`cartwheel cluster` offers more).
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Show the node's statistics, one per line.
    #[command(alias = "stats")]
    Status,
    /// Show the members and how many partitions each one owns.
    MemberStatus,
    /// Show the owner of each partition.
    RingStatus,
}

pub fn run(Args { command, access }: Args) -> CommandResult {
    if let Command::Status | Command::Cluster(cluster::Command::Leave { name: None }) = command {
        access.require_one_node()?;
    }

    let client = access.client()?;
    Ok(client::run_command(async {
        match command {
            Command::BucketType(command) => bucket_type::run(command, &client).await,
            Command::Security(args) => security::run(args, &client).await,
            Command::Cluster(command) => cluster::run(command, &client).await,
            Command::Status => cluster::stats(&client).await,
            Command::MemberStatus => status::run(&client, false).await,
            Command::RingStatus => print_success(&show::ring(&client.cluster().await?)),
        }
    }))
}
