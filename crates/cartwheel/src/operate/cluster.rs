//! `cartwheel cluster` shows the state of a cluster, and changes its members.

mod backup;
mod ok_to_stop;
pub mod show;
mod space;
pub mod status;
mod transfers;
mod upkeep;

use std::process::ExitCode;
use std::time::Duration;

use cartwheel_node::{
    AdminAnswer, BackupReport, BackupRequest, CancelRequest, ChangeKind, ChangeReport, CommitRequest,
    RaiseRequest,
};

use crate::common::client::Client;
use crate::common::output::{CommandResult, print_line, print_result, quoted};
use crate::common::survey::survey;
use crate::common::{access, client};

/// A backup can take long, because the node reads its whole disk.
const BACKUP_TIMEOUT: Duration = Duration::from_hours(6);

#[derive(clap::Args)]
#[command(
    after_help = "Exit status: 0 if the command succeeded, 1 if the cluster refused it or could not be reached, 2 on bad input."
)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    access: access::Args,
    /// Print the response of the node as JSON.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Show the members: their status, how many partitions they own, whether they answer, and their health.
    Status,
    /// Check whether the node takes client requests, for health checks. This needs no user. The exit status is 0 if the
    /// node takes them, and 1 if not.
    Ready,
    /// Check that no key loses its quorum or its last copy if a member is stopped now. The exit status is 0 if so. Otherwise it is 1,
    /// and the output says what to wait for.
    ///
    /// The check assumes the default quorum, a majority of the homes of a key.
    OkToStop(ok_to_stop::Args),
    /// Stage a new node to join the cluster. The node must be running and must have contacted the cluster.
    Join {
        /// The new node.
        name: String,
        #[command(flatten)]
        share: Share,
    },
    /// Stage a member to leave. It then hands its data over to the other members.
    Leave {
        /// The member that is to leave the cluster.
        name: String,
    },
    /// Stage the replacement of a member by a new node, which takes over exactly the partitions of the member.
    Replace {
        /// The member that is replaced.
        name: String,
        /// The new node.
        with: String,
        /// The member is dead: the cluster does not wait for it, and its data never returns. The new node fetches the data from the other
        /// members.
        #[arg(long)]
        dead: bool,
    },
    /// Stage the removal of a dead member, whose data never returns. Its partitions go to the other members.
    Remove {
        /// The dead member.
        name: String,
    },
    /// Stage a new weight or zone for a member.
    Set {
        /// The member whose weight or zone is to change.
        name: String,
        #[command(flatten)]
        share: Share,
    },
    /// Show the staged changes, how much they would move, and whether the data fits on the disks.
    Plan,
    /// Commit the staged changes. This shows the plan first, and commits exactly this plan, unless the data will not fit.
    Commit {
        /// Commit only if the current plan has this id, which `plan` prints.
        #[arg(long, value_name = "PLAN")]
        plan: Option<String>,
        /// Commit even if a node that the change needs cannot be reached, or if the data will not fit. The change then waits for
        /// that node, or for space. While n is being raised, this also allows the removal of a partition's last home.
        #[arg(long)]
        force: bool,
    },
    /// Stage a higher n, the number of copies of each key. It cannot be lowered again.
    RaiseN {
        /// The new n. The cluster needs at least this many members, together with the staged joins.
        n: u8,
    },
    /// Take back the change that is copying data. The nodes that it adds leave again, leaving members stay, and n stays as it was.
    Cancel {
        /// A node that the change adds, and that will not run again. It is removed with whatever it holds.
        #[arg(long, value_name = "NAME")]
        dead: Vec<String>,
    },
    /// Discard the staged changes.
    Clear,
    /// Show the data transfers between nodes: their size and rate, the time left, and what they wait for.
    Transfers {
        /// Continue until all transfers have finished.
        #[arg(long)]
        watch: bool,
    },
    /// Show the hints that nodes store for members that were not available.
    Hints,
    /// Show which nodes compare data, and how many differences they have repaired.
    AntiEntropy,
    /// Show the owner of each partition, now and after the current change.
    Ring,
    /// Check all files of the node now, and repair those that are damaged. The exit status is 1 if there were any.
    Scrub,
    /// Free the space of the node's deleted and replaced values now.
    Compact,
    /// Copy the data of the node into its directory for backups. The node keeps serving requests.
    Backup {
        /// The name under which the copy is stored in the directory for backups.
        name: String,
        /// Back up every member, at the same time. The exit status is 1 unless all of them succeed.
        #[arg(long)]
        all: bool,
    },
}

#[derive(clap::Args)]
struct Share {
    /// The share of the data that the node gets, relative to the other nodes.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    weight: Option<u16>,
    /// The zone of the node. Nodes in the same zone can fail together, so replicas are spread over zones.
    #[arg(long)]
    zone: Option<String>,
}

pub fn run(args: Args) -> CommandResult {
    if let Command::Set { share: Share { weight: None, zone: None }, .. } = args.command {
        return Err("cluster set: nothing to set; give --weight, --zone or both".into());
    }
    let client = match &args.command {
        Command::Ready => args.access.client_without_user()?,
        _ => args.access.client()?,
    };
    Ok(client::run_command(run_command(args, client)))
}

async fn run_command(Args { command, json, .. }: Args, mut client: Client) -> Result<ExitCode, String> {
    let change = ChangeReport::new;
    let change = match command {
        Command::Status => return status::run(&client, json).await,
        Command::Ready => return print_result(json, &client.ready().await?, Clone::clone),
        Command::OkToStop(args) => return ok_to_stop::run(&client, args, json).await,
        Command::Scrub => return upkeep::scrub(&client, json).await,
        Command::Compact => return upkeep::compact(&client, json).await,
        Command::Ring => return print_result(json, &client.cluster().await?, show::ring),
        Command::Backup { name, all } => {
            client.response_timeout = BACKUP_TIMEOUT;
            if all {
                return backup::back_up(&client, &name, json).await;
            }
            let bar = crate::common::output::spinner("copying");
            let copied: BackupReport = client.post("/cartwheel/backup", &BackupRequest { name }).await?;
            drop(bar);
            return print_result(json, &copied, |BackupReport { path, records, bytes }| {
                format!(
                    "copied {records} keys, {bytes} bytes, to {path} on the node's machine; deleted keys count too"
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
                &client.post("/cartwheel/cluster/raise-n", &RaiseRequest { n }).await?,
            )
            .await;
        }
        Command::Cancel { dead } => {
            let response: AdminAnswer =
                client.post("/cartwheel/cluster/cancel", &CancelRequest { dead }).await?;
            return print_result(json, &response, |_| format!("cancelled; {}", how_to_watch(&client)));
        }
        Command::Clear => {
            let response: AdminAnswer = client.post("/cartwheel/cluster/clear", &()).await?;
            return print_result(json, &response, |_| "the staged changes were discarded".to_owned());
        }
        Command::Join { name, share: Share { weight, zone } } => {
            ChangeReport { weight, zone, ..change(name, ChangeKind::Join) }
        }
        Command::Set { name, share: Share { weight, zone } } => {
            ChangeReport { weight, zone, ..change(name, ChangeKind::Set) }
        }
        Command::Leave { name } => change(name, ChangeKind::Leave),
        Command::Remove { name } => change(name, ChangeKind::Remove),
        Command::Replace { name, with, dead } => {
            ChangeReport { with: Some(with), dead, ..change(name, ChangeKind::Replace) }
        }
    };
    stage(&client, json, &change).await
}

pub async fn stage(client: &Client, json: bool, change: &ChangeReport) -> Result<ExitCode, String> {
    print_staged(client, json, &client.post("/cartwheel/cluster/stage", change).await?).await
}

pub async fn print_staged(client: &Client, json: bool, response: &AdminAnswer) -> Result<ExitCode, String> {
    let alive = alive_members_to_remove(client, &response.staged).await?;
    print_result(json, response, |response| show::admin_response(response, &alive))
}

/// Returns the members that the staged changes treat as dead, but that answer the node.
async fn alive_members_to_remove(client: &Client, changes: &[ChangeReport]) -> Result<Vec<String>, String> {
    let dead = changes.iter().filter(|change| change.dead || change.change == ChangeKind::Remove);
    let dead: Vec<&String> = dead.map(|change| &change.node).collect();
    if dead.is_empty() {
        return Ok(Vec::new());
    }
    let members = client.cluster().await?.members;
    let alive = members.into_iter().filter(|member| ["alive", "self"].contains(&member.seen.as_str()));
    Ok(alive.map(|member| member.name).filter(|name| dead.contains(&name)).collect())
}

/// Shows the plan, and then commits exactly this plan. It fails if the user expected another one.
async fn commit(
    client: &Client,
    json: bool,
    expected: Option<String>,
    force: bool,
) -> Result<ExitCode, String> {
    let plan = client.plan().await?.plan.ok_or("no changes are staged")?;
    if let Some(expected) = expected.filter(|expected| *expected != plan.plan) {
        let now = plan.plan;
        return Err(format!("the staged plan is {now}, not {expected}; review it with `plan`"));
    }
    if !json {
        print_line(&show::plan(&plan, &alive_members_to_remove(client, &plan.changes).await?));
    }
    let request = CommitRequest { plan: Some(plan.plan), force };
    let response: AdminAnswer = client.post("/cartwheel/cluster/commit", &request).await?;
    print_result(json, &response, |_| format!("committed; {}", how_to_watch(client)))
}

fn how_to_watch(client: &Client) -> String {
    format!(
        "to follow the progress: cartwheel cluster transfers --watch --node {}",
        quoted(client.to_string())
    )
}
