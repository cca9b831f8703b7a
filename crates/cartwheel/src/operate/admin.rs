//! `cartwheel admin` offers the commands of `riak admin`, for scripts and for users who know them.
//!
//! Arguments, output and exit status are the same as in Riak: results are printed to standard output, and the exit status is 0 after
//! success and 1 after a failure. Riak runs these commands on the machine of the node. Here they are sent to a node over HTTP, as with
//! `cartwheel cluster`.

mod arguments;
mod bucket_type;
mod cluster;
mod erlang;
mod grid;
mod security;

use super::cluster::{show, status};
use crate::common::output::{CommandResult, print_success};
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
    /// Manage bucket types. Each type is a set of properties for buckets.
    #[command(subcommand)]
    BucketType(bucket_type::Command),
    /// Manage users, groups, permissions, and the networks that users can connect from.
    #[command(subcommand)]
    Security(security::Command),
    /// Show and change the members with the commands of Riak. `cartwheel cluster` has more functions.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Show the statistics of the node, one per line.
    #[command(alias = "stats")]
    Status,
    /// Show the members, and how many partitions each of them owns.
    MemberStatus,
    /// Show the owner of each partition.
    RingStatus,
}

pub fn run(Args { command, access }: Args) -> CommandResult {
    let client = access.client()?;
    Ok(client::run_command(async {
        match command {
            Command::BucketType(command) => bucket_type::run(command, &client).await,
            Command::Security(command) => security::run(command, &client).await,
            Command::Cluster(command) => cluster::run(command, &client).await,
            Command::Status => cluster::stats(&client).await,
            Command::MemberStatus => status::run(&client, false).await,
            Command::RingStatus => print_success(&show::ring(&client.cluster().await?)),
        }
    }))
}
