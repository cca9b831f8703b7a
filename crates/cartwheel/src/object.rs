//! `cartwheel object` shows a key on each of its replicas.

use std::ffi::{OsStr, OsString};
use std::process::ExitCode;

use cartwheel_node::{ObjectReport, ReplicaReport, ReplicaState, VersionReport};
use clap::builder::{OsStringValueParser, TypedValueParser};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};

use crate::cluster::{access, client};
use crate::output::{CommandResult, print_line, to_json};
use crate::table::Table;

#[derive(clap::Args)]
pub struct Args {
    /// The name of the bucket.
    #[arg(value_parser = name())]
    bucket: OsString,
    /// The key in that bucket.
    #[arg(value_name = "KEY", value_parser = name())]
    name: OsString,
    /// The bucket type.
    #[arg(long = "type", value_name = "TYPE", default_value = "default", value_parser = name())]
    bucket_type: OsString,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    access: access::Args,
}

fn name() -> impl TypedValueParser<Value = OsString> {
    OsStringValueParser::new()
        .try_map(|name| if name.is_empty() { Err("a name cannot be empty") } else { Ok(name) })
}

pub fn run(args: &Args) -> CommandResult {
    let node = args.access.client()?;
    let encode = |name: &OsStr| percent_encode(name.as_encoded_bytes(), NON_ALPHANUMERIC).to_string();
    let [bucket_type, bucket, key] = [&args.bucket_type, &args.bucket, &args.name].map(|name| encode(name));
    Ok(client::run_command(async {
        let report: ObjectReport =
            node.get(&format!("/replicas?type={bucket_type}&bucket={bucket}&key={key}")).await?;
        print_line(&if args.json { to_json(&report) } else { text(&report) });
        Ok(if report.homes_agree { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }))
}

fn text(report: &ObjectReport) -> String {
    let ObjectReport { key, partition, verdict, .. } = report;
    let mut replicas = Table::new(["node", "role", "state", "has", "lacks", "hints for", "vector clock"]);
    for replica in &report.replicas {
        let ReplicaReport { node, versions, lacks, hints, vector_clock, .. } = replica;
        let role = if replica.is_home { "home" } else { "other" };
        let cells = [labels(report, versions), labels(report, lacks), list(hints), list(vector_clock)];
        let [has, lacks, hints, clock] =
            cells.map(|cell| if replica.error.is_some() { "?".to_owned() } else { cell });
        replicas.row(&[node, &role, &state(replica.state), &has, &lacks, &hints, &clock]);
    }
    let mut versions = Table::new(["version", "state", "dot", "has read", "written", "bytes", "value"]);
    for (number, version) in (1..).zip(&report.versions) {
        let VersionReport { dot, past, written_at, bytes, .. } = version;
        let state = if version.is_current { "current" } else { "replaced" };
        versions.row(&[&format!("v{number}"), &state, dot, &list(past), written_at, bytes, &value(version)]);
    }
    let errors =
        report.replicas.iter().filter_map(|it| Some(format!("\n  {}: {}", it.node, it.error.as_ref()?)));
    let versions = if versions.is_empty() { String::new() } else { format!("{versions}\n\n") };
    format!("{key}, partition {partition}\n\n{replicas}\n\n{versions}{verdict}{}", errors.collect::<String>())
}

/// Returns the short names of versions, such as `v1 v3`.
fn labels(report: &ObjectReport, dots: &[String]) -> String {
    let versions = (1..).zip(&report.versions).filter(|(_, version)| dots.contains(&version.dot));
    list(&versions.map(|(number, _)| format!("v{number}")).collect::<Vec<_>>())
}

fn list(items: &[String]) -> String {
    if items.is_empty() { "none".to_owned() } else { items.join(" ") }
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
    version.preview.as_ref().map_or_else(|| format!("({})", version.kind), |preview| format!("\"{preview}\""))
}
