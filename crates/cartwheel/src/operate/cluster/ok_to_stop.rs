//! `cartwheel cluster ok-to-stop` checks that no key loses its quorum or its last copy if a member is
//! stopped.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use cartwheel_core::membership::{MemberCondition, StopCheck, member_name};
use cartwheel_node::HealthReport;
use http::Method;
use serde::Serialize;

use crate::common::advice::next_command;
use crate::common::client::Client;
use crate::common::duration::seconds;
use crate::common::output::{counted, print_progress, print_result, success_if};
use crate::common::survey::{NodeSurvey, Survey, active_members, survey};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Verdict {
    node: String,
    ok: bool,
    waits_for: Vec<String>,
}

#[derive(clap::Args)]
pub struct Args {
    /// Name of the member to stop. Defaults to the node that receives the command.
    pub name: Option<String>,
    /// Wait until the member can be stopped.
    #[arg(long)]
    wait: bool,
    /// Give up with exit status 1 once other members have been down for this long, as when the whole cluster
    /// is shutting down. For example, 90 (seconds) or 5m.
    #[arg(long, value_name = "TIME", value_parser = seconds::<u64>, requires = "wait")]
    give_up_after: Option<u64>,
    /// Allow keys with fewer than three primary replicas (homes) to lose their quorum or their last copy.
    #[arg(long)]
    allow_few_homes: bool,
}

pub async fn run(
    client: &Client,
    Args {
        name,
        wait,
        give_up_after,
        allow_few_homes,
    }: Args,
    json: bool,
) -> Result<ExitCode> {
    let mut last = Vec::new();
    let mut first_node = None;
    let mut all_ran_at = Instant::now();
    let (name, member, check, waits_for) = loop {
        let survey = survey(&client.patient()).await?;
        let first_node = first_node.get_or_insert_with(|| survey.cluster.node.clone());
        ensure!(
            name.is_some() || *first_node == survey.cluster.node,
            "{client} leads to both {first_node} and {}; name the member to stop",
            survey.cluster.node
        );

        let member = stopping_member(&survey, name.as_deref())?;
        let check = stop_check(&survey);
        let mut now: Vec<String> = check.obstacles(&member).iter().map(ToString::to_string).collect();
        now.extend(health_obstacles(&survey, &check, &member));
        let is_other = |node: &&NodeSurvey| node.name != member && check.members.contains_key(&node.name);
        let gives_up = match give_up_after {
            Some(seconds)
                if count_silent(client, survey.nodes.iter().filter(is_other)).await > survey.unidentified =>
            {
                all_ran_at.elapsed().as_secs() >= seconds
            }
            _ => {
                all_ran_at = Instant::now();
                false
            }
        };
        if now.is_empty() || !wait || gives_up {
            break (name.unwrap_or(survey.cluster.node), member, check, now);
        }
        if now != last {
            print_progress(&format!("waiting: {}", now.join("; ")));
        }
        last = now;
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    if waits_for.is_empty() && check.has_too_few_homes(&member) && !allow_few_homes {
        bail!(
            "some keys have {} and lose their quorum if any home stops; use --allow-few-homes to accept that",
            counted(check.homes_min.into(), "home")
        );
    }
    let verdict = Verdict {
        node: name.clone(),
        ok: waits_for.is_empty(),
        waits_for,
    };
    print_result(json, &verdict, |verdict| {
        if verdict.ok {
            format!("{name} can be stopped")
        } else {
            format!(
                "do not stop {name} yet (use --wait to wait):\n  {}",
                verdict.waits_for.join("\n  ")
            )
        }
    })?;
    Ok(success_if(verdict.ok))
}

fn stopping_member(Survey { cluster, .. }: &Survey, name: Option<&str>) -> Result<String> {
    let Some(name) = name else {
        return Ok(cluster.node.clone());
    };
    let is_known = |name: &str| cluster.members.iter().any(|member| member.name == name);
    ensure!(
        is_known(name),
        "the cluster has no node {name:?}; `{}` lists its nodes",
        next_command("cluster status")
    );
    Ok(member_name(name, is_known))
}

fn stop_check(Survey { cluster, nodes, .. }: &Survey) -> StopCheck {
    let mut check = StopCheck::default();
    check.is_ring_changing = cluster.ring.phase != "settled";
    check.homes_min = cluster.ring.lowest_n_val.unwrap_or(u8::MAX).min(cluster.ring.n);
    for NodeSurvey {
        name, silent, report, ..
    } in nodes
    {
        let Some(member) = active_members(cluster).find(|member| member.name == *name) else {
            continue;
        };
        let condition = report.as_ref().map(|report| {
            let mut condition = MemberCondition::default();
            let why = report.held_back.as_deref().unwrap_or("it is not a member");
            condition.held_back = (!report.serves).then(|| why.to_owned());
            condition.is_fetching = member.recovering || report.recovering + report.fetches > 0;
            condition.hints = report
                .hints
                .iter()
                .map(|hint| (hint.home.clone(), hint.keys))
                .collect();
            condition.has_open_handoff = report.handoff_open > 0;
            condition
        });
        check.members.insert(
            name.clone(),
            condition.ok_or_else(|| silent.clone().unwrap_or_default()),
        );
    }
    check
}

/// Returns why the other members could not cover for `stopping`, or why it might not start again.
fn health_obstacles(survey: &Survey, check: &StopCheck, stopping: &str) -> Vec<String> {
    // No quorum depends on a node that is not a member.
    if !check.members.contains_key(stopping) {
        return Vec::new();
    }
    let remains = |name: &String| name != stopping && check.members.contains_key(name);
    let mut obstacles = Vec::new();
    for NodeSurvey { name, report, .. } in &survey.nodes {
        let Some(report) = report else { continue };
        for failed in report.health.iter().flat_map(HealthReport::failed) {
            if (remains(name) && failed.affects_quorum()) || (name == stopping && failed.affects_restart()) {
                obstacles.push(failed.describe(name));
            }
        }
        // A running member can owe its quorum to the one that stops.
        for peer in report
            .suspected
            .iter()
            .filter(|peer| remains(name) && remains(peer))
        {
            if check.members[peer].is_ok() {
                obstacles.push(format!("{name} gets no answer from {peer}"));
            }
        }
    }
    obstacles
}

/// Counts the `nodes` that do not respond at their announced address. A node that is opening its store has no
/// report either, but it responds and is worth waiting for.
async fn count_silent(client: &Client, nodes: impl Iterator<Item = &NodeSurvey>) -> usize {
    let mut count = 0;
    for node in nodes.filter(|node| node.report.is_none()) {
        match client.other_node(node.http.as_deref().unwrap_or_default()) {
            Ok(other) if other.send_empty(Method::GET, "/health").await.is_ok() => {}
            _ => count += 1,
        }
    }
    count
}
