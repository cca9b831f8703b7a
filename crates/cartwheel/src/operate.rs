//! Commands for running a cluster.

mod admin;
mod backup;
mod bench;
mod cert;
pub mod cluster;
mod config;
mod dev;
mod init;
#[cfg(target_os = "linux")]
mod node_user;
mod read_back;
mod restore;
mod security;
mod serve;

use cartwheel_cli::output::CommandResult;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Run a local test cluster, with one process per node.
    ///
    /// Exit status: 0 after SIGTERM, SIGHUP or Ctrl-C, 1 if all the nodes that it started have died, 2 if the
    /// cluster could not be started.
    Dev(dev::Args),
    /// Write the files for a secured cluster, with backups and monitoring.
    ///
    /// DIR gets a folder for each machine with its configuration and certificates, the administrator's login, the
    /// settings of the backup job, and Prometheus's job with the alerts. The command prints the next steps. Only
    /// --change-ca contacts the nodes, to check that they have the files of its last step.
    ///
    /// It never overwrites a file. When nodes change or certificates are renewed, it first moves the outdated
    /// files to DIR/previous.
    #[command(after_help = init::EXAMPLES)]
    Init(init::Args),
    /// Run one node of a cluster.
    Serve(serve::Args),
    /// Check and print node configuration files.
    #[command(subcommand)]
    Config(config::Command),
    /// Show cluster status, and change membership.
    Cluster(cluster::Args),
    /// Manage bucket types, users and members with `riak admin` syntax.
    Admin(admin::Args),
    /// Create, verify, list and prune backups.
    #[command(subcommand)]
    Backup(backup::Command),
    /// Restore a node's data from a backup.
    ///
    /// Copies the node's part of a backup into its data directory. The node must be stopped and must not have
    /// any data. A backup with missing or damaged files is rejected.
    ///
    /// You do not need a backup to recover a single node of a running cluster: start it with an empty disk
    /// and it fetches its data from the other nodes. Any writes that only it had are then lost.
    #[command(after_help = restore::WHOLE_CLUSTER)]
    Restore(restore::Args),
    /// Merge records from a quarantined directory back into a node's data.
    ///
    /// The node must be stopped. Records keep their vector clocks, so they never overwrite newer versions.
    /// However, keys that have since been deleted will reappear, so check with --dry-run first.
    ReadBack(read_back::Args),
    /// Create certificates for nodes and clients.
    #[command(subcommand)]
    Cert(cert::Command),
    /// Hash a password for a security file (to manage users, see `cartwheel admin security`).
    #[command(subcommand)]
    Security(security::Command),
    /// Benchmark a cluster, or compare two clusters.
    Bench(Box<bench::Args>),
}

pub fn run(command: Command) -> CommandResult {
    match command {
        Command::Dev(args) => dev::run(&args),
        Command::Init(args) => init::run(&args),
        Command::Serve(args) => serve::run(&args),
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
