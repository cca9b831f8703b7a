//! Implements the commands that run a cluster.

mod admin;
mod backup;
mod bench;
mod cert;
mod cluster;
mod config;
mod dev;
mod read_back;
mod restore;
mod security;
mod serve;

use crate::common::output::CommandResult;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Run a test cluster on this machine, with one process for each node.
    ///
    /// The exit status is 0 after SIGTERM, SIGHUP or Ctrl-C, 1 if all nodes that it started have died, and 2 if the
    /// cluster could not be started.
    Dev(dev::Args),
    /// Run one node of a cluster.
    Serve(serve::Args),
    /// Check and print configuration files of nodes.
    #[command(subcommand)]
    Config(config::Command),
    /// Show the state of a cluster, change its members, and make backups.
    Cluster(cluster::Args),
    /// Manage bucket types, users and members with the commands of `riak admin`.
    Admin(admin::Args),
    /// Check backups. `cartwheel cluster backup` makes them.
    #[command(subcommand)]
    Backup(backup::Command),
    /// Restore the data of a node from a backup.
    ///
    /// The command copies a backup (from `cartwheel cluster backup`) into the data directory of a node. The node must
    /// not run, and must not have any data. A backup with missing or damaged files is refused.
    ///
    /// One node of a running cluster needs no backup: start it with an empty disk, and it fetches its data from the other nodes.
    #[command(after_help = restore::WHOLE_CLUSTER)]
    Restore(restore::Args),
    /// Merge the records of a directory that a node has put aside back into its data.
    ///
    /// The node must not run. The records keep their vector clocks, so they replace nothing that is newer. But keys that were deleted
    /// since return, so look at --dry-run first.
    ReadBack(read_back::Args),
    /// Create certificates for nodes and clients.
    #[command(subcommand)]
    Cert(cert::Command),
    /// Hash a password for a file of users. `cartwheel admin security` manages users.
    #[command(subcommand)]
    Security(security::Command),
    /// Measure the performance of a cluster, or compare two clusters.
    Bench(Box<bench::Args>),
}

pub fn run(command: Command) -> CommandResult {
    match command {
        Command::Dev(args) => dev::run(args),
        Command::Serve(args) => serve::run(args),
        Command::Config(command) => config::run(&command),
        Command::Cluster(args) => cluster::run(args),
        Command::Admin(args) => admin::run(args),
        Command::Backup(command) => backup::run(&command),
        Command::Restore(args) => restore::run(&args),
        Command::ReadBack(args) => read_back::run(&args),
        Command::Cert(command) => cert::run(command),
        Command::Security(security::Command::Hash) => security::hash(),
        Command::Bench(args) => bench::run(&args),
    }
}
