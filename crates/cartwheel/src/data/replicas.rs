//! `cartwheel object` shows a key on each of its replicas.

use anyhow::Result;
use cartwheel_cli::output::{CommandResult, print_line, success_if, to_json};
use cartwheel_cli::table::Table;
use cartwheel_node::{ObjectReport, ReplicaState, VersionReport};

use super::object::{KeyArgs, replicas_path};
use crate::common::{access, client};

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    target: KeyArgs,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    access: access::Args,
}

pub fn run(args: &Args) -> CommandResult {
    let node = args.access.client()?;
    Ok(client::run_command(async {
        let report = find(&node, &args.target).await?;
        let shown = if args.json {
            to_json(&report)
        } else {
            text(&report)
        };
        print_line(&shown);
        Ok(success_if(report.homes_agree))
    }))
}

/// Returns the report for the first interpretation of the names that has versions. Avoids gets, which would
/// trigger read repair.
async fn find(node: &client::Client, KeyArgs { bucket, name, names }: &KeyArgs) -> Result<ObjectReport> {
    let mut first = None;
    for bucket in names.buckets(bucket) {
        for key in names.meanings(name) {
            match node.get::<ObjectReport>(&replicas_path(&bucket, &key)).await {
                Ok(report) if !report.versions.is_empty() => return Ok(report),
                other => first = first.or(Some(other)),
            }
        }
    }
    first.expect("a name has at least one interpretation")
}

fn text(report: &ObjectReport) -> String {
    let replicas = replica_table(report);
    let mut text = format!("{}, partition {}\n\n{replicas}\n\n", report.key, report.partition);

    let versions = version_table(report);
    if !versions.is_empty() {
        text += &format!("{versions}\n\n");
    }

    text += &report.verdict;
    for replica in &report.replicas {
        if let Some(error) = &replica.error {
            text += &format!("\n  {}: {error}", replica.node);
        }
    }
    text
}

fn replica_table(report: &ObjectReport) -> Table {
    let mut replicas = Table::new([
        "node",
        "role",
        "state",
        "has",
        "lacks",
        "hints for",
        "vector clock",
    ]);
    for replica in &report.replicas {
        let role = if replica.is_home { "home" } else { "other" };
        let mut row = vec![
            replica.node.clone(),
            role.to_owned(),
            state(replica.state).to_owned(),
        ];
        let mut contents = [
            labels(report, &replica.versions),
            labels(report, &replica.lacks),
            list(&replica.hints),
            list(&replica.vector_clock),
        ];
        if replica.error.is_some() {
            contents.fill("?".to_owned());
        }
        row.extend(contents);
        replicas.push(row);
    }
    replicas
}

fn version_table(report: &ObjectReport) -> Table {
    let mut versions = Table::new(["version", "state", "dot", "has read", "written", "bytes", "value"]);
    for (number, version) in (1..).zip(&report.versions) {
        let state = if version.is_current { "current" } else { "replaced" };
        versions.row(&[
            &format!("v{number}"),
            &state,
            &version.dot,
            &list(&version.past),
            &version.written_at,
            &version.bytes,
            &value(version),
        ]);
    }
    versions
}

/// Returns the short names of versions, such as `v1 v3`.
fn labels(report: &ObjectReport, dots: &[String]) -> String {
    let labels: Vec<_> = (1..)
        .zip(&report.versions)
        .filter(|(_, version)| dots.contains(&version.dot))
        .map(|(number, _)| format!("v{number}"))
        .collect();
    list(&labels)
}

fn list(items: &[String]) -> String {
    if items.is_empty() {
        "none".to_owned()
    } else {
        items.join(" ")
    }
}

fn state(state: ReplicaState) -> &'static str {
    match state {
        ReplicaState::Current => "current",
        ReplicaState::Behind => "behind",
        ReplicaState::Missing => "missing",
        ReplicaState::Empty => "empty",
        ReplicaState::Unknown => "unknown",
    }
}

fn value(version: &VersionReport) -> String {
    match &version.preview {
        Some(preview) => format!("\"{preview}\""),
        None => format!("({})", version.kind),
    }
}
