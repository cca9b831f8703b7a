//! `cartwheel object` shows a key on each of its replicas.

use anyhow::Result;
use cartwheel_node::{ObjectReport, ReplicaReport, ReplicaState, VersionReport};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};

use super::object::KeyArgs;
use crate::common::output::{CommandResult, print_line, success_if, to_json};
use crate::common::table::Table;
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
        print_line(&if args.json {
            to_json(&report)
        } else {
            text(&report)
        });
        Ok(success_if(report.homes_agree))
    }))
}

/// Returns the report for the first interpretation of the names that has versions. Avoids gets, which would
/// trigger read repair.
async fn find(node: &client::Client, KeyArgs { bucket, name, names }: &KeyArgs) -> Result<ObjectReport> {
    let mut first = None;
    for bucket in names.buckets(bucket) {
        for key in names.meanings(name) {
            let [bucket_type, bucket, key] = [&bucket.bucket_type, &bucket.name, &key]
                .map(|name| percent_encode(&name.0, NON_ALPHANUMERIC));
            match node
                .get::<ObjectReport>(&format!("/replicas?type={bucket_type}&bucket={bucket}&key={key}"))
                .await
            {
                Ok(report) if !report.versions.is_empty() => return Ok(report),
                other => first = first.or(Some(other)),
            }
        }
    }
    first.expect("a name has at least one interpretation")
}

fn text(report: &ObjectReport) -> String {
    let ObjectReport {
        key,
        partition,
        verdict,
        ..
    } = report;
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
        let ReplicaReport {
            node,
            versions,
            lacks,
            hints,
            vector_clock,
            ..
        } = replica;
        let role = if replica.is_home { "home" } else { "other" };
        let cells = [
            labels(report, versions),
            labels(report, lacks),
            list(hints),
            list(vector_clock),
        ];
        let [has, lacks, hints, clock] = cells.map(|cell| {
            if replica.error.is_some() {
                "?".to_owned()
            } else {
                cell
            }
        });
        replicas.row(&[node, &role, &state(replica.state), &has, &lacks, &hints, &clock]);
    }
    let mut versions = Table::new(["version", "state", "dot", "has read", "written", "bytes", "value"]);
    for (number, version) in (1..).zip(&report.versions) {
        let VersionReport {
            dot,
            past,
            written_at,
            bytes,
            ..
        } = version;
        let state = if version.is_current { "current" } else { "replaced" };
        versions.row(&[
            &format!("v{number}"),
            &state,
            dot,
            &list(past),
            written_at,
            bytes,
            &value(version),
        ]);
    }
    let errors = report
        .replicas
        .iter()
        .filter_map(|replica| Some(format!("\n  {}: {}", replica.node, replica.error.as_ref()?)));
    let versions = if versions.is_empty() {
        String::new()
    } else {
        format!("{versions}\n\n")
    };
    format!(
        "{key}, partition {partition}\n\n{replicas}\n\n{versions}{verdict}{}",
        errors.collect::<String>()
    )
}

/// Returns the short names of versions, such as `v1 v3`.
fn labels(report: &ObjectReport, dots: &[String]) -> String {
    let versions = (1..)
        .zip(&report.versions)
        .filter(|(_, version)| dots.contains(&version.dot));
    list(
        &versions
            .map(|(number, _)| format!("v{number}"))
            .collect::<Vec<_>>(),
    )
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
    version.preview.as_ref().map_or_else(
        || format!("({})", version.kind),
        |preview| format!("\"{preview}\""),
    )
}
