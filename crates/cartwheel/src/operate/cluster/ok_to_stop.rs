//! `cartwheel cluster ok-to-stop` checks that no key loses its quorum or its last copy if a member is
//! stopped.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use cartwheel_cli::output::{counted, print_json_or, print_progress, success_if};
use cartwheel_core::membership::{MemberCondition, StopCheck, member_name};
use cartwheel_node::{HealthReport, MemberReport, Report, RingPhase};
use http::Method;
use serde::Serialize;

use crate::common::advice::next_command;
use crate::common::client::Client;
use crate::common::duration::seconds;
use crate::common::survey::{NodeSurvey, Survey, active_members, survey};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Verdict {
    node: String,
    ok: bool,
    waits_for: Vec<String>,
}

impl Verdict {
    fn text(&self) -> String {
        let node = &self.node;
        if self.ok {
            return format!("{node} can be stopped");
        }
        let obstacles = self.waits_for.join("\n  ");
        format!("do not stop {node} yet (use --wait to wait):\n  {obstacles}")
    }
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
    /// Allow keys with fewer than three primary replicas (homes) to lose their quorum or their last copy,
    /// including keys that were written before their n_val was raised.
    #[arg(long)]
    allow_few_homes: bool,
}

pub async fn run(client: &Client, args: Args, json: bool) -> Result<ExitCode> {
    let verdict = wait_for_verdict(client, args).await?;
    print_json_or(json, &verdict, Verdict::text);
    Ok(success_if(verdict.ok))
}

async fn wait_for_verdict(client: &Client, args: Args) -> Result<Verdict> {
    let mut last_printed = Vec::new();
    let mut first_node = None;
    let mut all_last_up_at = Instant::now();
    loop {
        let survey = survey(&client.patient()).await?;
        let first_node = first_node.get_or_insert_with(|| survey.cluster.node.clone());
        ensure!(
            args.name.is_some() || *first_node == survey.cluster.node,
            "{client} leads to both {first_node} and {}; name the member to stop",
            survey.cluster.node
        );

        let member = stopping_member(&survey, args.name.as_deref())?;
        let check = stop_check(&survey);
        let mut obstacles: Vec<String> = check.obstacles(&member).iter().map(ToString::to_string).collect();
        obstacles.extend(health_obstacles(&survey, &check, &member));

        // `--give-up-after` counts only an unbroken period in which another member is down.
        let mut gives_up = false;
        if let Some(seconds) = args.give_up_after
            && is_another_down(client, &survey, &check, &member).await
        {
            gives_up = all_last_up_at.elapsed().as_secs() >= seconds;
        } else {
            all_last_up_at = Instant::now();
        }

        if obstacles.is_empty() && check.has_too_few_homes(&member) && !args.allow_few_homes {
            let homes = counted(check.homes_min.into(), "home");
            let ring = &survey.cluster.ring;
            let which = match &ring.lowest_n_val_of {
                Some(owner) if check.homes_min < ring.n => format!(" (those of {owner}, if it has any)"),
                _ => String::new(),
            };
            bail!(
                "some keys have {homes}{which} and lose their quorum if any home stops; use \
                 --allow-few-homes to accept that"
            );
        }

        if !args.allow_few_homes && !check.has_too_few_homes(&member) {
            obstacles.extend(n_val_obstacle(&survey, &check, &member));
        }
        if obstacles.is_empty() || !args.wait || gives_up {
            return Ok(Verdict {
                node: args.name.unwrap_or(survey.cluster.node),
                ok: obstacles.is_empty(),
                waits_for: obstacles,
            });
        }

        if obstacles != last_printed {
            print_progress(&format!("waiting: {}", obstacles.join("; ")));
            last_printed = obstacles;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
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
    check.is_ring_changing = cluster.ring.phase != RingPhase::Settled;
    check.homes_min = cluster.ring.lowest_n_val.unwrap_or(u8::MAX).min(cluster.ring.n);

    for node in nodes {
        let Some(member) = active_members(cluster).find(|member| member.name == node.name) else {
            continue;
        };
        let condition = match &node.report {
            Some(report) => Ok(condition_of(member, report)),
            None => Err(node.silent.clone().unwrap_or_default()),
        };
        check.members.insert(node.name.clone(), condition);
    }
    check
}

fn condition_of(member: &MemberReport, report: &Report) -> MemberCondition {
    let mut condition = MemberCondition::default();
    if !report.serves {
        let why = report.held_back.as_deref().unwrap_or("it is not a member");
        condition.held_back = Some(why.to_owned());
    } else {
        condition.held_back.clone_from(&report.draining);
    }

    condition.is_fetching = member.recovering || report.recovering + report.fetches > 0;
    condition.hints = report
        .hints
        .iter()
        .map(|hint| (hint.home.clone(), hint.keys))
        .collect();
    condition.has_open_handoff = report.handoff_open > 0;
    condition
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

        // If two remaining members cannot reach each other, each may need the stopping one for its quorum.
        for peer in &report.suspected {
            if remains(name) && remains(peer) && check.members[peer].is_ok() {
                obstacles.push(format!("{name} gets no answer from {peer}"));
            }
        }
    }
    obstacles
}

/// Returns why keys that were written under a lower `n_val` may have no other copy than that on `stopping`.
fn n_val_obstacle(survey: &Survey, check: &StopCheck, stopping: &str) -> Option<String> {
    // A member that is not serving has no copy to take away, and no exchange with it would ever complete.
    let serves = matches!(check.members.get(stopping), Some(Ok(condition)) if condition.held_back.is_none());
    if !serves || survey.n_val_exchanges() == 0 {
        return None;
    }

    Some(format!(
        "an n_val has changed, and anti-entropy has not yet checked that older keys are on all their homes \
         (`{}` shows the progress; --allow-few-homes skips this)",
        next_command("cluster anti-entropy")
    ))
}

/// Returns whether a member other than `stopping` does not respond at all. A node that is opening its store
/// has no report either, but it responds and is worth waiting for.
async fn is_another_down(client: &Client, survey: &Survey, check: &StopCheck, stopping: &str) -> bool {
    let mut silent = 0;
    for node in &survey.nodes {
        let is_other_member = node.name != stopping && check.members.contains_key(&node.name);
        if is_other_member && node.report.is_none() && !responds(client, node).await {
            silent += 1;
        }
    }

    // Each unidentified node may be one of these members, at an address that it has not announced.
    silent > survey.unidentified
}

async fn responds(client: &Client, node: &NodeSurvey) -> bool {
    match client.other_node(node.http.as_deref().unwrap_or_default()) {
        Ok(other) => other.send_empty(Method::GET, "/health").await.is_ok(),
        Err(_) => false,
    }
}
