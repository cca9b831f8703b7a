//! `cartwheel cluster ok-to-stop` checks that no key loses its quorum or its last copy if a member is stopped.

use std::process::ExitCode;
use std::time::Duration;

use cartwheel_node::ClusterReport;
use serde::Serialize;

use super::client::{Client, patiently};
use super::{NodeSurvey, Survey, print_result, survey};
use crate::output::{counted, print_progress};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Verdict {
    node: String,
    ok: bool,
    waits_for: Vec<String>,
}

#[derive(clap::Args)]
pub struct Args {
    /// The member that is to be stopped. The default is the node that is asked.
    name: Option<String>,
    /// Wait until the member can be stopped.
    #[arg(long)]
    wait: bool,
    /// Accept that keys with fewer than three homes lose their quorum, or their last copy.
    #[arg(long)]
    allow_few_homes: bool,
}

pub async fn run(
    client: &Client,
    Args { name, wait, allow_few_homes }: Args,
    json: bool,
) -> Result<ExitCode, String> {
    let cluster = patiently(async || client.cluster().await).await?;
    let name = &name.unwrap_or(cluster.node.clone());
    let mut last = Vec::new();
    let waits_for = loop {
        let now = obstacles(&patiently(async || survey(client).await).await?, name)?;
        if now.is_empty() || !wait {
            break now;
        }
        if now != last {
            print_progress(&format!("waiting: {}", now.join("; ")));
        }
        last = now;
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    let homes = cluster.ring.lowest_n_val.unwrap_or(u8::MAX).min(cluster.ring.n);
    if waits_for.is_empty() && homes < 3 && is_active(&cluster, name) && !allow_few_homes {
        return Err(format!(
            "some keys have {}, and lose their quorum whenever one of these stops; --allow-few-homes accepts that",
            counted(homes.into(), "home")
        ));
    }
    let verdict = Verdict { node: name.clone(), ok: waits_for.is_empty(), waits_for };
    print_result(json, &verdict, |verdict| match verdict.ok {
        true => format!("{name} can be stopped"),
        false => format!("do not stop {name} yet (--wait waits):\n  {}", verdict.waits_for.join("\n  ")),
    })?;
    Ok(if verdict.ok { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn is_active(cluster: &ClusterReport, name: &str) -> bool {
    cluster.members.iter().any(|it| it.name == name && ["member", "leaving"].contains(&it.status.as_str()))
}

/// Returns what must end before `name` may stop. An error means that waiting does not help.
fn obstacles(Survey { cluster, nodes }: &Survey, name: &str) -> Result<Vec<String>, String> {
    let member = |name: &str| cluster.members.iter().find(|member| member.name == name);
    if member(name).is_none() {
        return Err(format!("the cluster has no node {name:?}; `cartwheel cluster status` lists its nodes"));
    }
    if !is_active(cluster, name) {
        return Ok(Vec::new());
    }
    let mut found = Vec::new();
    if cluster.ring.phase != "settled" {
        found.push("the ring is changing".to_owned());
    }
    for node in nodes.iter().filter(|node| is_active(cluster, &node.name)) {
        let is_recovering = member(&node.name).is_some_and(|member| member.recovering);
        found.extend(lack_of_data(node, is_recovering).filter(|_| node.name != name));
        found.extend(copies_for_others(node, name));
    }
    Ok(found)
}

/// A silent member counts even if it shares no key with the node that is to stop, because it may hold hints for any home.
fn lack_of_data(NodeSurvey { name, silent, report, .. }: &NodeSurvey, is_recovering: bool) -> Option<String> {
    let Some(report) = report else {
        return Some(format!("{name} does not answer: {}", silent.as_deref().unwrap_or_default()));
    };
    if !report.serves {
        Some(format!(
            "{name} takes no requests: {}",
            report.held_back.as_deref().unwrap_or("it is not a member")
        ))
    } else if is_recovering || report.recovering + report.fetches > 0 {
        Some(format!("{name} is still fetching its data"))
    } else {
        None
    }
}

/// Describes the writes that `node` holds for homes that lack them. Those for `stopping` itself do not matter.
fn copies_for_others(NodeSurvey { name, report, .. }: &NodeSurvey, stopping: &str) -> Vec<String> {
    let Some(report) = report else { return Vec::new() };
    let hints = report.hints.iter().filter(|hint| hint.home != stopping && hint.keys > 0);
    let hints =
        hints.map(|hint| format!("{name} has {} for {}", counted(hint.keys as usize, "hint"), hint.home));
    let handoff = (report.handoff_open > 0).then(|| format!("{name} may still have records for other homes"));
    hints.chain(handoff).collect()
}
