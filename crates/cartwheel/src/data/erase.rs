//! `cartwheel erase` deletes keys, and removes their values from the files of every member.
//!
//! The order matters. A compaction keeps whatever its store still has as a record, so it starts only once no
//! member has a value of the keys, not even for a hint. The flight recordings go last, because every step
//! before adds to them.

mod targets;

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use cartwheel_cli::output::{print_json_or, spinner};
use cartwheel_node::backups::ErasedRequest;
use cartwheel_node::{ObjectReport, ReplicaReport};
use http::Method;
use serde::Serialize;
use serde_json::{Value, json};

pub use self::targets::Args;
use super::object::Target;
use super::write::delete_all_versions;
use crate::common::client::{Client, to_json};
use crate::common::duration::now_ms;
use crate::common::passes::compact_members;
use crate::common::survey::{NodeSurvey, members};

/// The exit status if other directories or a tombstone still have some of the data.
const SOME_REMAINS: u8 = 3;
/// Long enough for several attempts to deliver a hint.
const SPREAD_TIMEOUT: Duration = Duration::from_mins(2);
const READER_TIMEOUT: Duration = Duration::from_mins(10);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Serialize)]
struct Erasure {
    keys: Vec<Value>,
    members: Vec<String>,
    /// The directories on each member that may still have the values.
    copies: BTreeMap<String, Vec<String>>,
    /// The nodes that have left or were removed, whose disks may too.
    former_members: Vec<String>,
    /// Whether the next backup drops the values. Members that run 0.2.0 cannot tell it to.
    leaves_new_backups: bool,
}

struct Erased {
    /// For each key.
    remainders: Vec<Remainder>,
    copies: BTreeMap<String, Vec<String>>,
    leaves_new_backups: bool,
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
    let targets = args.targets(client).await?;
    let erased = async {
        for target in &targets {
            delete_all_versions(client, target, None).await?;
        }
        let erased = erase_deleted(client, &members, &targets).await;
        erased.map_err(|why| anyhow!("deleted, but NOT ERASED: {why}. Fix that, and run this command again"))
    };
    let Erased {
        remainders,
        copies,
        leaves_new_backups,
    } = erased.await.map_err(|why| {
        if !args.uses_index() {
            return why;
        }
        let keys = Vec::from_iter(targets.iter().map(Target::to_string)).join(", ");
        anyhow!("{why}. No index finds a deleted key, so then name these with --also: {keys}")
    })?;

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
        leaves_new_backups,
    };
    print_json_or(json, &erasure, |erasure| text(erasure, &keys));
    let has_counts = keys.iter().any(|(_, remainder)| *remainder == Remainder::Counts);
    Ok(if erasure.copies.is_empty() && !has_counts {
        ExitCode::SUCCESS
    } else {
        SOME_REMAINS.into()
    })
}

async fn erase_deleted(client: &Client, members: &[NodeSurvey], targets: &[Target]) -> Result<Erased> {
    // This finds a member that is down, before the others spend hours on compactions.
    copies(client, members).await?;

    let mut remainders = Vec::new();
    for target in targets {
        let report = wait_until_deleted(client, target).await?;
        remainders.push(Remainder::of(&report));
    }
    let leaves_new_backups = tell_backups(client, members).await?;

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
    Ok(Erased {
        remainders,
        copies: copies(client, members).await?,
        leaves_new_backups,
    })
}

/// Makes the next backup drop all replaced values, as the compaction does: an index no longer finds a customer's deleted
/// keys. Returns whether any member can tell it so.
async fn tell_backups(client: &Client, members: &[NodeSurvey]) -> Result<bool> {
    let request = to_json(&ErasedRequest { time_ms: now_ms() });
    let tell = async |node: Client| {
        let response = node
            .send(Method::POST, "/cartwheel/backups/erased", request.clone())
            .await?;
        if response.status() == 404 {
            return Ok(false);
        }
        node.decode(&response).map(|()| true)
    };

    let mut is_told = false;
    for member in members {
        is_told |= at(member, client, &tell).await?;
    }
    Ok(is_told)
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
    if !erasure.leaves_new_backups {
        lines.push("Make the next backup with --full, or it keeps the values too.".to_owned());
    }
    lines.push("Not checked: backup folders, exports, disk snapshots and logs.".to_owned());
    lines.join("\n")
}
