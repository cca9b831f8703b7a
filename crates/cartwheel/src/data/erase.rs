//! `cartwheel erase` deletes keys, and removes their values from the files of every member.
//!
//! The order matters. A compaction keeps whatever its store still has as a record, so it starts only once no
//! member has a value of the keys, not even for a hint. The flight recordings go last, because every step
//! before adds to them.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use cartwheel_cli::output::{print_json_or, spinner};
use cartwheel_node::data::UserBytes;
use cartwheel_node::{ObjectReport, ReplicaReport};
use serde::Serialize;
use serde_json::{Value, json};

use super::names::{NameArgs, name};
use super::object::{KeyArgs, Target};
use super::write::delete_all_versions;
use crate::common::client::Client;
use crate::common::passes::compact_members;
use crate::common::survey::{NodeSurvey, members};

/// The exit status if other directories or a tombstone still have some of the data.
const SOME_REMAINS: u8 = 3;
/// Long enough for several attempts to deliver a hint.
const SPREAD_TIMEOUT: Duration = Duration::from_mins(2);
const READER_TIMEOUT: Duration = Duration::from_mins(10);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(clap::Args)]
pub struct Args {
    /// Bucket name, as BUCKET or TYPE/BUCKET.
    #[arg(value_parser = name())]
    bucket: UserBytes,
    /// Key names.
    #[arg(value_name = "KEY", required = true, value_parser = name())]
    keys: Vec<UserBytes>,
    #[command(flatten)]
    names: NameArgs,
}

#[derive(Serialize)]
struct Erasure {
    keys: Vec<Value>,
    members: Vec<String>,
    /// The directories on each member that may still have the values.
    copies: BTreeMap<String, Vec<String>>,
    /// The nodes that have left or were removed, whose disks may too.
    former_members: Vec<String>,
}

/// What the stores still have of an erased key, from least to most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Remainder {
    Nothing,
    Name,
    /// The tombstone of a data type needs these to merge with concurrent operations.
    Counts,
}

impl Remainder {
    fn of(report: &ObjectReport) -> Self {
        if report.versions.iter().any(|version| version.keeps_removed) {
            Self::Counts
        } else if report.versions.is_empty() {
            Self::Nothing
        } else {
            Self::Name
        }
    }
}

pub async fn run(client: &Client, args: &Args, json: bool) -> Result<ExitCode> {
    let members = members(client).await?;
    let mut targets = Vec::new();
    for key in &args.keys {
        let key = KeyArgs {
            bucket: args.bucket.clone(),
            name: key.clone(),
            names: args.names.clone(),
        };
        targets.push(match key.find_stored(client).await? {
            Some(stored) => stored,
            None => key.find_for_write(client).await?,
        });
    }

    for target in &targets {
        delete_all_versions(client, target, None).await?;
    }
    let erased = erase_deleted(client, &members, &targets).await;
    let (remainders, copies) = erased
        .map_err(|why| anyhow!("deleted, but NOT ERASED: {why}. Fix that, and run this command again"))?;

    let keys = Vec::from_iter(targets.iter().zip(remainders));
    let cluster = client.cluster().await?;
    let former = cluster
        .members
        .into_iter()
        .filter(|member| member.status.is_gone());
    let erasure = Erasure {
        keys: Vec::from_iter(
            keys.iter()
                .map(|(key, remainder)| key.json(json!({ "remains": remainder }))),
        ),
        members: members.into_iter().map(|member| member.name).collect(),
        copies,
        former_members: former.map(|member| member.name).collect(),
    };
    print_json_or(json, &erasure, |erasure| text(erasure, &keys));
    let has_counts = keys.iter().any(|(_, remainder)| *remainder == Remainder::Counts);
    Ok(if erasure.copies.is_empty() && !has_counts {
        ExitCode::SUCCESS
    } else {
        SOME_REMAINS.into()
    })
}

/// Returns what remains of each key, and the other copies on each member.
async fn erase_deleted(
    client: &Client,
    members: &[NodeSurvey],
    targets: &[Target],
) -> Result<(Vec<Remainder>, BTreeMap<String, Vec<String>>)> {
    // This finds a member that is down, before the others spend hours on compactions.
    copies(client, members).await?;

    let mut remainders = Vec::new();
    for target in targets {
        let report = wait_until_deleted(client, target).await?;
        remainders.push(Remainder::of(&report));
    }

    for compaction in compact_members(client, members).await {
        if let Some(why) = compaction.error {
            bail!("{}: {why}", compaction.node);
        }
    }
    for member in members {
        at(member, client, wait_for_readers).await?;
        let discard = async |node: Client| node.post("/cartwheel/discard-recordings", &()).await;
        let _: Value = at(member, client, discard).await?;
    }

    for (target, remainder) in targets.iter().zip(&mut remainders) {
        let report: ObjectReport = client.get(&target.replicas_path()).await?;
        if let Some(why) = obstacle(&report) {
            bail!("after the compaction, {why}");
        }
        *remainder = Remainder::of(&report).max(*remainder);
    }
    let known = BTreeSet::from_iter(members.iter().map(|member| &member.name));
    for member in client.cluster().await?.members {
        let is_new = member.status.is_active() && !known.contains(&member.name);
        ensure!(!is_new, "{} has joined meanwhile", member.name);
    }
    Ok((remainders, copies(client, members).await?))
}

async fn copies(client: &Client, members: &[NodeSurvey]) -> Result<BTreeMap<String, Vec<String>>> {
    let mut copies = BTreeMap::new();
    for member in members {
        let paths: Vec<String> = at(member, client, async |node| node.get("/cartwheel/copies").await).await?;
        if !paths.is_empty() {
            copies.insert(member.name.clone(), paths);
        }
    }
    Ok(copies)
}

/// Waits until the tables that the compaction has replaced are deleted, which their last reader does.
async fn wait_for_readers(node: Client) -> Result<()> {
    const PATH: &str = "/cartwheel/unlisted-tables";

    let _bar = spinner("waiting for a scrub or backup that reads replaced files");
    let began = Instant::now();
    let mut waiting: BTreeSet<String> = node.get(PATH).await?;
    while let Some(file) = waiting.first() {
        ensure!(
            began.elapsed() < READER_TIMEOUT,
            "a scrub or backup is still reading {file}"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
        waiting = &waiting & &node.get::<BTreeSet<String>>(PATH).await?;
    }
    Ok(())
}

async fn at<T>(
    member: &NodeSurvey,
    client: &Client,
    request: impl AsyncFnOnce(Client) -> Result<T>,
) -> Result<T> {
    let result = async { request(member.client(client)?).await }.await;
    result.map_err(|why| anyhow!("{}: {why}", member.name))
}

/// Deletes again while it waits, because a hint can bring a sibling that the first delete did not see. The
/// read before each delete also repairs the homes.
async fn wait_until_deleted(client: &Client, target: &Target) -> Result<ObjectReport> {
    let _bar = spinner("waiting until every member has the delete");
    let began = Instant::now();
    loop {
        let report = client.get(&target.replicas_path()).await?;
        let Some(why) = obstacle(&report) else {
            return Ok(report);
        };
        ensure!(began.elapsed() < SPREAD_TIMEOUT, "{why}");

        tokio::time::sleep(POLL_INTERVAL).await;
        delete_all_versions(client, target, None).await?;
    }
}

/// Returns why some member may have a value of the key, or may still get one.
fn obstacle(report: &ObjectReport) -> Option<String> {
    let key = &report.key;
    let values = report
        .versions
        .iter()
        .filter(|version| version.kind != "tombstone");
    let values = BTreeSet::from_iter(values.map(|version| &version.dot));
    for ReplicaReport {
        node,
        error,
        versions,
        ..
    } in &report.replicas
    {
        if let Some(error) = error {
            return Some(format!("{node} cannot be asked for {key}: {error}"));
        }
        if versions.iter().any(|dot| values.contains(dot)) {
            return Some(format!(
                "{node} has a value of {key}, for a hint or from a new write"
            ));
        }
    }
    (!report.homes_agree).then(|| format!("the replicas of {key} differ"))
}

fn text(erasure: &Erasure, keys: &[(&Target, Remainder)]) -> String {
    let members = erasure.members.join(", ");
    let mut lines = vec![format!(
        "compacted {members}, and deleted their flight recordings"
    )];
    for (key, remainder) in keys {
        lines.push(match remainder {
            Remainder::Nothing => format!("{key}: not found, so no store has a value or the name; if you expected one, check the spelling"),
            Remainder::Name => format!("{key}: no store has a value; its tombstone keeps the name"),
            Remainder::Counts => format!(
                "NOT ERASED: the tombstone of {key} keeps its name, and the names and totals of its counters or \
                 the elements of pending removes"
            ),
        });
    }

    if keys.iter().any(|(_, remainder)| *remainder != Remainder::Nothing) {
        lines.push(
            "To erase a tombstone, run this again after `tombstone_retention_ms`, a week by default."
                .to_owned(),
        );
    }
    for (member, paths) in &erasure.copies {
        lines.extend(paths.iter().map(|path| format!("NOT ERASED: {path} on {member}")));
    }
    if !erasure.former_members.is_empty() {
        let former = erasure.former_members.join(", ");
        lines.push(format!("Not checked: the disks of the former members {former}."));
    }
    lines.push("Not checked: backup folders, exports, disk snapshots and logs.".to_owned());
    lines.join("\n")
}
