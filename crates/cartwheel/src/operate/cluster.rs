//! `cartwheel cluster` shows the state of a cluster and changes its membership.

mod backup;
mod ok_to_stop;
pub mod show;
mod space;
pub mod status;
mod transfers;
mod upkeep;
mod warnings;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use cartwheel_node::{
    AcceptedLoss, AdminAnswer, BackupReport, BackupRequest, CancelRequest, ChangeKind, ChangeReport,
    CommitRequest, RaiseRequest,
};

use crate::common::advice::next_command;
use crate::common::client::Client;
use crate::common::output::{CommandResult, counted, print_line, print_progress, print_result};
use crate::common::survey::survey;
use crate::common::{access, client};

/// Generous, because the node reads its whole disk.
const BACKUP_TIMEOUT: Duration = Duration::from_hours(6);

#[derive(clap::Args)]
#[command(
    after_help = "Exit status: 0 if the command succeeded, 1 if the cluster rejected it or could not be \
         reached, 2 on bad input."
)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    access: access::Args,
    /// Print the node's response as JSON.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Show each member's status, partition count, reachability and health.
    Status,
    /// Check whether the node is accepting client requests.
    ///
    /// Intended for health checks; requires no authentication.
    ///
    /// Exit status: 0 if the node is ready, 1 if not.
    Ready,
    /// Check whether a member can be stopped safely.
    ///
    /// A member is safe to stop if no key would lose its quorum or its last copy. The check assumes the
    /// default quorum, a majority of a key's primary replicas.
    ///
    /// Exit status: 0 if the member can be stopped, 1 if not, in which case the output says what to wait for.
    OkToStop(ok_to_stop::Args),
    /// Stage a node to join the cluster.
    ///
    /// The node must be running and must have contacted the cluster.
    Join {
        /// Name of the joining node.
        name: String,
        #[command(flatten)]
        share: Share,
    },
    /// Stage a member to hand off its data and leave the cluster.
    Leave {
        /// Name of the leaving member.
        name: String,
    },
    /// Stage the replacement of a member by a new node, which takes over exactly its partitions.
    Replace {
        /// Name of the member to replace.
        name: String,
        /// Name of the replacement node.
        with: String,
        /// Declare the member dead: do not wait for it, and never accept its data again. The replacement
        /// fetches the data from the other members, so any writes that only the dead one has are lost.
        #[arg(long)]
        dead: bool,
    },
    /// Stage the permanent removal of a dead member. Any writes that only it has are lost.
    ///
    /// Its partitions are reassigned to the other members, and its data is never accepted again.
    Remove {
        /// Name of the dead member.
        name: String,
    },
    /// Stage a new weight or zone for a member.
    Set {
        /// Name of the member.
        name: String,
        #[command(flatten)]
        share: Share,
    },
    /// Show the staged changes, how much data they would move, and whether it fits on the disks.
    Plan,
    /// Commit the staged changes.
    ///
    /// Prints the plan and then commits exactly that plan, unless the data would not fit on the disks.
    Commit {
        /// Only commit if the current plan has this ID, as printed by `plan`.
        #[arg(long, value_name = "PLAN")]
        plan: Option<String>,
        /// Commit even if a required node is unreachable or the data would not fit.
        ///
        /// The change then waits for that node or for disk space. While n is being raised, this also allows
        /// removing a partition's last primary replica.
        #[arg(long)]
        force: bool,
    },
    /// Stage an increase of n, the number of replicas per key (cannot be lowered again).
    RaiseN {
        /// New value of n. The cluster needs at least this many members, counting staged joins.
        n: u8,
    },
    /// Cancel the membership change that is currently copying data.
    ///
    /// Nodes that it added leave again, leaving members stay, and n keeps its old value.
    Cancel {
        /// Node added by the change that will never run again; it is removed along with any data that it
        /// holds.
        #[arg(long, value_name = "NAME")]
        dead: Vec<String>,
    },
    /// Discard the staged changes.
    Clear,
    /// Accept that partitions have lost data, which clears the `data_lost` health check.
    ///
    /// Changes no keys: what these partitions hold now counts as complete. A later loss is reported again.
    AcceptLoss,
    /// Show data transfers between nodes: size, rate, time left, and what they are waiting for.
    Transfers {
        /// Keep watching until all transfers have finished.
        #[arg(long)]
        watch: bool,
    },
    /// Show the hints that nodes hold for members that were unavailable.
    Hints,
    /// Show which nodes are running anti-entropy and how many differences they have repaired.
    AntiEntropy,
    /// Show the owner of each partition, now and after the current change.
    Ring,
    /// Check all of the node's files now and repair any damage.
    ///
    /// Exits with status 1 if any file was damaged.
    Scrub,
    /// Reclaim the disk space of the node's deleted and overwritten values now.
    Compact,
    /// Copy the node's data to its backup directory while it keeps serving requests.
    ///
    /// To copy the whole cluster to this machine instead, use `cartwheel backup create`.
    Backup {
        /// Name of the backup within the backup directory.
        name: String,
        /// Back up all members concurrently. Exits with status 1 unless all of them succeed.
        #[arg(long)]
        all: bool,
    },
}

#[derive(clap::Args)]
struct Share {
    /// The node's share of the data, relative to the other nodes.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    weight: Option<u16>,
    /// The node's failure zone; replicas are spread across zones.
    #[arg(long)]
    zone: Option<String>,
}

pub fn run(args: Args) -> CommandResult {
    if let Command::Set {
        share: Share {
            weight: None,
            zone: None,
        },
        ..
    } = args.command
    {
        bail!("cluster set: nothing to set; specify --weight, --zone or both");
    }
    if let Command::Ready
    | Command::Scrub
    | Command::Compact
    | Command::Backup { all: false, .. }
    | Command::OkToStop(ok_to_stop::Args { name: None, .. }) = args.command
    {
        args.access.require_one_node()?;
    }
    let client = match &args.command {
        Command::Ready => args.access.client_without_user()?,
        _ => args.access.client()?,
    };
    Ok(client::run_command(run_command(args, client)))
}

async fn run_command(Args { command, json, .. }: Args, mut client: Client) -> Result<ExitCode> {
    let change = ChangeReport::new;
    let change = match command {
        Command::Status => return status::run(&client, json).await,
        Command::Ready => return print_result(json, &client.ready().await?, Clone::clone),
        Command::OkToStop(args) => return ok_to_stop::run(&client, args, json).await,
        Command::AcceptLoss => return accept_loss(&client, json).await,
        Command::Scrub => return upkeep::scrub(&client, json).await,
        Command::Compact => return upkeep::compact(&client, json).await,
        Command::Ring => return print_result(json, &client.cluster().await?, show::ring),
        Command::Backup { name, all } => {
            client.response_timeout = BACKUP_TIMEOUT;
            if ["create", "list", "prune", "verify"].contains(&&*name) {
                print_progress(&format!(
                    "cartwheel: making a backup named {name}; did you mean `cartwheel backup {name}`?"
                ));
            }
            if all {
                return backup::back_up(&client, &name, json).await;
            }
            let bar = crate::common::output::spinner("copying");
            let copied: BackupReport = client.post("/cartwheel/backup", &BackupRequest { name }).await?;
            drop(bar);
            print_progress(&"cartwheel: this backup has only one node; add --all for every member");
            return print_result(json, &copied, |BackupReport { path, records, bytes }| {
                let keys = counted(*records as usize, "key");
                format!(
                    "copied {keys}, {bytes} bytes, to {path} on the node's machine; deleted keys count too"
                )
            });
        }
        Command::Hints => return print_result(json, &survey(&client).await?, show::hints),
        Command::AntiEntropy => return print_result(json, &survey(&client).await?, show::anti_entropy),
        Command::Transfers { watch } => return transfers::run(&client, watch, json).await,
        Command::Plan => return print_staged(&client, json, &client.plan().await?).await,
        Command::Commit { plan, force } => return commit(&client, json, plan, force).await,
        Command::RaiseN { n } => {
            return print_staged(
                &client,
                json,
                &client
                    .post("/cartwheel/cluster/raise-n", &RaiseRequest { n })
                    .await?,
            )
            .await;
        }
        Command::Cancel { dead } => {
            let response: AdminAnswer = client
                .post("/cartwheel/cluster/cancel", &CancelRequest { dead })
                .await?;
            return print_result(json, &response, |_| format!("cancelled; {}", how_to_watch()));
        }
        Command::Clear => {
            let response: AdminAnswer = client.post("/cartwheel/cluster/clear", &()).await?;
            return print_result(json, &response, |_| {
                "the staged changes were discarded".to_owned()
            });
        }
        Command::Join {
            name,
            share: Share { weight, zone },
        } => ChangeReport {
            weight,
            zone,
            ..change(name, ChangeKind::Join)
        },
        Command::Set {
            name,
            share: Share { weight, zone },
        } => ChangeReport {
            weight,
            zone,
            ..change(name, ChangeKind::Set)
        },
        Command::Leave { name } => change(name, ChangeKind::Leave),
        Command::Remove { name } => change(name, ChangeKind::Remove),
        Command::Replace { name, with, dead } => ChangeReport {
            with: Some(with),
            dead,
            ..change(name, ChangeKind::Replace)
        },
    };
    stage(&client, json, &change).await
}

pub async fn stage(client: &Client, json: bool, change: &ChangeReport) -> Result<ExitCode> {
    print_staged(
        client,
        json,
        &client.post("/cartwheel/cluster/stage", change).await?,
    )
    .await
}

pub async fn print_staged(client: &Client, json: bool, response: &AdminAnswer) -> Result<ExitCode> {
    let warnings = warnings::of_changes(client, &response.staged).await?;
    print_result(json, response, |response| {
        show::admin_response(response, &warnings)
    })
}

/// Prints the plan and then commits exactly that plan. Fails if it is not the `expected` one.
async fn commit(client: &Client, json: bool, expected: Option<String>, force: bool) -> Result<ExitCode> {
    let plan = client.plan().await?.plan.context("no changes are staged")?;
    if let Some(expected) = expected.filter(|expected| *expected != plan.plan) {
        let now = plan.plan;
        bail!("the staged plan is {now}, not {expected}; review it with `plan`");
    }
    if !json {
        print_line(&show::plan(
            &plan,
            &warnings::of_changes(client, &plan.changes).await?,
        ));
    }
    let request = CommitRequest {
        plan: Some(plan.plan),
        force,
    };
    let response: AdminAnswer = client.post("/cartwheel/cluster/commit", &request).await?;
    print_result(json, &response, |_| format!("committed; {}", how_to_watch()))
}

async fn accept_loss(client: &Client, json: bool) -> Result<ExitCode> {
    let accepted: AcceptedLoss = client
        .post("/cartwheel/cluster/accept-loss", &AcceptedLoss::default())
        .await?;
    print_result(json, &accepted, |accepted| {
        match accepted.partitions.as_ref().map_or(0, Vec::len) {
            0 => "no loss is known, so there is nothing to accept".to_owned(),
            count => format!(
                "accepted the loss in {}; no keys were changed",
                counted(count, "partition")
            ),
        }
    })
}

fn how_to_watch() -> String {
    format!(
        "to follow the progress: {}",
        next_command("cluster transfers --watch")
    )
}
