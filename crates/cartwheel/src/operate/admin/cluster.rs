//! `cartwheel admin cluster` and `status`: Riak's commands for membership and statistics.

use std::process::ExitCode;

use anyhow::{Context, Result};
use cartwheel_cli::output::{print_line, print_success};
use cartwheel_node::{AdminAnswer, ChangeKind, ChangeReport, CommitRequest};
use serde_json::{Map, Value};

use super::erlang::term;
use crate::common::client::Client;
use crate::operate::cluster::{print_staged, stage, status};

#[derive(clap::Subcommand)]
pub enum Command {
    /// Show the members and how many partitions each one owns.
    Status,
    /// Stage a node to join the cluster.
    ///
    /// Send this command to any existing member. In Riak, by contrast, it is run on the joining node.
    Join {
        /// Name of the joining node.
        name: String,
    },
    /// Stage a member to hand off its data and leave the cluster.
    Leave {
        /// Name of the member. Defaults to the node that receives the command.
        name: Option<String>,
    },
    /// Stage the permanent removal of a dead member.
    ForceRemove {
        /// Name of the dead member.
        name: String,
    },
    /// Stage the replacement of a member by a new node, which takes over its partitions.
    Replace {
        /// Name of the member to replace.
        name: String,
        /// Name of the replacement node.
        with: String,
    },
    /// Stage the replacement of a dead member by a new node.
    ForceReplace {
        /// Name of the dead member.
        name: String,
        /// Name of the replacement node.
        with: String,
    },
    /// Show the staged changes, and which partitions they would move.
    Plan,
    /// Commit the staged changes.
    Commit {
        /// Commit despite the risks that `cartwheel cluster commit --help` lists. This can lose data.
        #[arg(long)]
        force: bool,
    },
    /// Discard the staged changes.
    Clear,
}

pub async fn run(command: Command, client: &Client) -> Result<ExitCode> {
    let change = match command {
        Command::Status => return status::run(client, false).await,
        Command::Plan => return print_staged(client, false, &client.plan().await?).await,
        Command::Commit { force } => {
            let plan = client.plan().await?.plan.context("no changes are staged")?;
            let request = CommitRequest {
                plan: Some(plan.plan),
                force,
            };
            let _: AdminAnswer = client.post("/cartwheel/cluster/commit", &request).await?;
            return print_success(&"Cluster changes committed");
        }
        Command::Clear => {
            let _: AdminAnswer = client.post("/cartwheel/cluster/clear", &()).await?;
            return print_success(&"Cleared staged cluster changes");
        }
        Command::Join { name } => ChangeReport::new(name, ChangeKind::Join),
        Command::Leave { name: Some(name) } => ChangeReport::new(name, ChangeKind::Leave),
        Command::Leave { name: None } => ChangeReport::new(client.cluster().await?.node, ChangeKind::Leave),
        Command::ForceRemove { name } => ChangeReport::new(name, ChangeKind::Remove),
        Command::Replace { name, with } => ChangeReport {
            with: Some(with),
            ..ChangeReport::new(name, ChangeKind::Replace)
        },
        Command::ForceReplace { name, with } => ChangeReport {
            with: Some(with),
            dead: true,
            ..ChangeReport::new(name, ChangeKind::Replace)
        },
    };
    stage(client, false, &change).await
}

pub async fn stats(client: &Client) -> Result<ExitCode> {
    let stats: Map<String, Value> = client.get("/stats").await?;
    for (name, value) in &stats {
        print_line(&format!("{name} : {}", term(value)));
    }
    Ok(ExitCode::SUCCESS)
}
