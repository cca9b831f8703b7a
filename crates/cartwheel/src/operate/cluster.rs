//! `cartwheel cluster` shows the state of a cluster and changes its membership.

mod ok_to_stop;
pub mod show;
mod space;
pub mod status;
mod transfers;
mod upkeep;
mod warnings;

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use cartwheel_cli::output::{CommandResult, counted, print_line, print_result};
use cartwheel_node::{
    AcceptedLoss, AdminAnswer, CancelRequest, ChangeKind, ChangeReport, CommitRequest, RaiseRequest,
};

use crate::common::advice::next_command;
use crate::common::client::Client;
use crate::common::survey::survey;
use crate::common::{access, client};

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
        /// Declare the member dead: do not wait for it, and never let it return. The replacement
        /// fetches the data from the other members, so any writes that only the dead one has are lost.
        #[arg(long)]
        dead: bool,
    },
    /// Stage the permanent removal of a dead member. Any writes that only it has are lost.
    ///
    /// Its partitions are reassigned to the other members, and it cannot return with its data. To retire a
    /// running member, use `leave`.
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
    /// Prints the plan and then commits exactly that plan. Without --force, it refuses a plan that declares a
    /// running member dead, gives up all copies of a partition, or removes members while no majority answers.
    /// It also refuses one that needs an unreachable node, or whose data would not fit on the disks.
    Commit {
        /// Only commit if the current plan has this ID, as printed by `plan`.
        #[arg(long, value_name = "PLAN")]
        plan: Option<String>,
        /// Commit despite all of those risks. This can lose data, or split the cluster for good.
        ///
        /// A change that lacks a node or disk space waits for it.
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
        /// Remove those nodes even if they are running, or no majority of the members answers.
        #[arg(long, requires = "dead")]
        force: bool,
    },
    /// Discard the staged changes.
    Clear,
    /// Accept that partitions have lost data, which clears the `data_lost` health check.
    ///
    /// Changes no keys: what these partitions hold now counts as complete. A later loss is reported again.
    AcceptLoss,
    /// Let a node that waits with old data go on, although deleted keys may return.
    ///
    /// A node whose data may be older than the tombstone retention waits for the members that could tell. So does one
    /// whose old copy is the last of some keys. Use this if those members or newer data will not come back.
    ForceStart,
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
    /// Make the node read its configuration file again, as SIGHUP does.
    ///
    /// Applies the log level and the limits of background work and scrubs, and names the other changed
    /// settings, which need a restart.
    Reload,
    /// Check all of the node's files now and repair any damage.
    ///
    /// Exits with status 1 if any file was damaged.
    Scrub,
    /// Reclaim the disk space of the node's deleted and overwritten values now.
    ///
    /// Unless `flight_values` is set, this also deletes earlier flight recordings that contain values.
    ///
    /// To make sure that no member keeps the value of a key, use `cartwheel erase`.
    Compact {
        /// Compact all members concurrently. Exits with status 1 unless all of them succeed.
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

impl Share {
    fn into_change(self, node: String, kind: ChangeKind) -> ChangeReport {
        ChangeReport {
            weight: self.weight,
            zone: self.zone,
            ..ChangeReport::new(node, kind)
        }
    }
}

impl Command {
    fn is_about_one_node(&self) -> bool {
        match self {
            Self::Ready | Self::Reload | Self::Scrub => true,
            Self::Compact { all } => !all,
            Self::OkToStop(args) => args.name.is_none(),
            _ => false,
        }
    }
}

pub fn run(args: Args) -> CommandResult {
    if let Command::Set { share, .. } = &args.command
        && share.weight.is_none()
        && share.zone.is_none()
    {
        bail!("cluster set: nothing to set; specify --weight, --zone or both");
    }
    if args.command.is_about_one_node() {
        args.access.require_one_node()?;
    }

    let client = match &args.command {
        Command::Ready => args.access.client_without_user()?,
        _ => args.access.client()?,
    };
    Ok(client::run_command(run_command(args, &client)))
}

async fn run_command(Args { command, json, .. }: Args, client: &Client) -> Result<ExitCode> {
    match command {
        Command::Status => status::run(client, json).await,
        Command::Ready => print_result(json, &client.ready().await?, Clone::clone),
        Command::OkToStop(args) => ok_to_stop::run(client, args, json).await,
        Command::Ring => print_result(json, &client.cluster().await?, show::ring),
        Command::Hints => print_result(json, &survey(client).await?, show::hints),
        Command::AntiEntropy => print_result(json, &survey(client).await?, show::anti_entropy),
        Command::Transfers { watch: false } => transfers::show_once(client, json).await,
        Command::Transfers { watch: true } => transfers::watch(client, json).await,

        Command::AcceptLoss => accept_loss(client, json).await,
        Command::ForceStart => {
            let forced = client.post("/cartwheel/cluster/force-start", &()).await?;
            print_result(json, &forced, show::forced_start)
        }
        Command::Reload => print_result(json, &client.post("/cartwheel/reload", &()).await?, show::reload),
        Command::Scrub => upkeep::scrub(client, json).await,
        Command::Compact { all: false } => upkeep::compact(client, json).await,
        Command::Compact { all: true } => upkeep::compact_all(client, json).await,

        Command::Join { name, share } => {
            stage(client, json, &share.into_change(name, ChangeKind::Join)).await
        }
        Command::Set { name, share } => stage(client, json, &share.into_change(name, ChangeKind::Set)).await,
        Command::Leave { name } => stage(client, json, &ChangeReport::new(name, ChangeKind::Leave)).await,
        Command::Remove { name } => stage(client, json, &ChangeReport::new(name, ChangeKind::Remove)).await,
        Command::Replace { name, with, dead } => {
            let change = ChangeReport {
                with: Some(with),
                dead,
                ..ChangeReport::new(name, ChangeKind::Replace)
            };
            stage(client, json, &change).await
        }
        Command::RaiseN { n } => {
            let request = RaiseRequest { n };
            let response = client.post("/cartwheel/cluster/raise-n", &request).await?;
            print_staged(client, json, &response).await
        }

        Command::Plan => print_staged(client, json, &client.plan().await?).await,
        Command::Commit { plan, force } => commit(client, json, CommitRequest { plan, force }).await,
        Command::Cancel { dead, force } => {
            let request = CancelRequest { dead, force };
            let response: AdminAnswer = client.post("/cartwheel/cluster/cancel", &request).await?;
            print_result(json, &response, |_| format!("cancelled; {}", how_to_watch()))
        }
        Command::Clear => {
            let response: AdminAnswer = client.post("/cartwheel/cluster/clear", &()).await?;
            print_result(json, &response, |_| {
                "the staged changes were discarded".to_owned()
            })
        }
    }
}

pub async fn stage(client: &Client, json: bool, change: &ChangeReport) -> Result<ExitCode> {
    let response = client.post("/cartwheel/cluster/stage", change).await?;
    print_staged(client, json, &response).await
}

pub async fn print_staged(client: &Client, json: bool, response: &AdminAnswer) -> Result<ExitCode> {
    let warnings = warnings::of_changes(client, &response.staged).await?;
    print_result(json, response, |response| {
        show::admin_response(response, &warnings)
    })
}

/// Prints the plan and then commits exactly that plan. Fails if `request` names another one.
async fn commit(client: &Client, json: bool, mut request: CommitRequest) -> Result<ExitCode> {
    let plan = client.plan().await?.plan.context("no changes are staged")?;
    if let Some(expected) = &request.plan
        && *expected != plan.plan
    {
        let now = plan.plan;
        bail!("the staged plan is {now}, not {expected}; review it with `plan`");
    }

    if !json {
        let warnings = warnings::of_changes(client, &plan.changes).await?;
        print_line(&show::plan(&plan, &warnings));
    }

    request.plan = Some(plan.plan);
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
    let command = next_command("cluster transfers --watch");
    format!("to follow the progress: {command}")
}
