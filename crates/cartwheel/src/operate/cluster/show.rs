use cartwheel_node::{
    AdminAnswer, ChangeKind, ChangeReport, ClusterReport, MemberReport, PlanReport, Report, RingReport,
    TransferReport,
};

use super::space;
use super::status::{ClusterStatus, address_cell};
use crate::common::advice::next_command;
use crate::common::output::{counted, quoted};
use crate::common::survey::{NodeSurvey, Survey, active_members};
use crate::common::table::Table;

const OWNERS_PER_LINE: usize = 8;

pub fn status(report: &ClusterStatus) -> String {
    let cluster = &report.cluster;
    let mut table = Table::new([
        "node", "status", "seen", "owns", "weight", "zone", "peer", "http", "https", "health",
    ]);
    for member in &cluster.members {
        let MemberReport {
            name,
            status,
            seen,
            owns,
            owns_next,
            weight,
            zone,
            peer,
            http,
            https,
            ..
        } = member;
        let owns = if owns == owns_next {
            owns.to_string()
        } else {
            format!("{owns} -> {owns_next}")
        };
        let peer = peer.as_deref().unwrap_or("-");
        let [http, https] = [http, https].map(|address| address_cell(member, address.as_deref()));
        let health = report.health_cell(member);
        table.row(&[
            name,
            status,
            seen,
            &owns,
            weight,
            &or_dash(zone),
            &peer,
            &http,
            &https,
            &health,
        ]);
    }
    let mut lines = vec![headline(cluster), table.to_string()];
    lines.extend(report.backup_line());
    lines.extend(report.health_lines());
    let with_old_ring: Vec<&str> = active_members(cluster)
        .filter(|member| !member.knows_ring)
        .map(|member| member.name.as_str())
        .collect();
    if !with_old_ring.is_empty() {
        lines.push(format!(
            "these members have not confirmed this ring yet: {}",
            with_old_ring.join(" ")
        ));
    }
    let joining = cluster.members.iter().filter(|member| member.status == "joining");
    let waiting = joining.filter(|member| !is_staged(cluster, &member.name));
    lines.extend(waiting.map(|member| {
        let name = &member.name;
        let join = next_command(&format!("cluster join {}", quoted(name)));
        format!("{name} is waiting to join: {join}")
    }));
    if !cluster.staged.is_empty() {
        lines.push(staged_changes(&cluster.staged));
        lines.push(format!(
            "to see what would move: {}",
            next_command("cluster plan")
        ));
    }
    lines.join("\n")
}

fn is_staged(cluster: &ClusterReport, name: &str) -> bool {
    cluster
        .staged
        .iter()
        .any(|change| change.node == name || change.with.as_deref() == Some(name))
}

fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

pub fn headline(cluster: &ClusterReport) -> String {
    let ClusterReport {
        cluster: name,
        node,
        ring,
        ..
    } = cluster;
    let RingReport {
        epoch,
        fingerprint,
        phase,
        n,
        next_n,
        owners,
        ..
    } = ring;
    let short = fingerprint.get(..8).unwrap_or(fingerprint);
    let TransferReport { all, done } = cluster.transfers;
    let progress = if all == 0 {
        String::new()
    } else {
        format!(" ({done} of {all} transfers done)")
    };
    let raised = next_n.map(|next| format!(" -> {next}")).unwrap_or_default();
    let shape = format!("{} partitions, n = {n}{raised}", owners.len());
    let recovering: Vec<&str> = cluster
        .members
        .iter()
        .filter(|member| member.recovering)
        .map(|member| member.name.as_str())
        .collect();
    let state = match phase.as_str() {
        "settled" if !recovering.is_empty() => format!("recovering the data of {}", recovering.join(" ")),
        _ => format!("{phase}{progress}"),
    };
    format!("cluster {name}, as {node} sees it: epoch {epoch} ({short}), {state}; {shape}")
}

fn staged_changes(changes: &[ChangeReport]) -> String {
    let lines: Vec<String> = changes
        .iter()
        .map(|change| format!("  {}", staged_change(change)))
        .collect();
    format!("staged:\n{}", lines.join("\n"))
}

fn staged_change(change: &ChangeReport) -> String {
    let node = &change.node;
    let zone = change.zone.as_deref().filter(|zone| !zone.is_empty());
    let zone = zone.map(|zone| format!(", zone {zone}")).unwrap_or_default();
    let weight = change.weight.unwrap_or(1);
    let with = change.with.as_deref().unwrap_or("?");
    match change.change {
        ChangeKind::Join => format!("{node} joins, weight {weight}{zone}"),
        ChangeKind::Set => format!("{node} gets weight {weight}{zone}"),
        ChangeKind::Leave => format!("{node} leaves"),
        ChangeKind::Remove => format!("{node} is removed permanently, as dead"),
        ChangeKind::Replace if change.dead => format!("{with} replaces {node}, which is dead"),
        ChangeKind::Replace => format!("{with} replaces {node}, which leaves"),
    }
}

pub fn plan(plan: &PlanReport, warnings: &[String]) -> String {
    let mut lines = Vec::new();
    if !plan.changes.is_empty() {
        lines.push(staged_changes(&plan.changes));
    }
    let mut balance = Table::new(["node", "owns", "then", "fetches"]);
    for node in &plan.balance {
        balance.row(&[&node.node, &node.before, &node.after, &node.fetches]);
    }
    lines.push(balance.to_string());
    lines.push(format!(
        "{} will change owner; new homes will fetch {}",
        counted(plan.moves.len(), "partition"),
        counted(plan.copies, "partition replica")
    ));
    lines.extend(space::of_plan(&plan.space));
    if plan.restarts {
        lines.push("the change in progress restarts with these nodes".to_owned());
    }
    lines.extend_from_slice(warnings);
    if plan.abandoned > 0 {
        let partitions = counted(plan.abandoned, "partition");
        lines.push(format!(
            "warning: every home of {partitions} is declared dead, so data can be lost"
        ));
    }
    lines.extend(
        plan.n
            .map(|n| format!("n is raised to {n}, and cannot be lowered again")),
    );
    lines.push(format!("plan {}", plan.plan));
    lines.join("\n")
}

pub fn admin_response(response: &AdminAnswer, warnings: &[String]) -> String {
    let mut staged = staged_changes(&response.staged).trim_end().to_owned();
    staged.extend(response.staged_n.map(|n| format!("\n  n is raised to {n}")));
    match (&response.plan, &response.problem) {
        (Some(planned), _) => {
            format!(
                "{}\ncommit it: {}",
                plan(planned, warnings),
                next_command("cluster commit")
            )
        }
        (None, Some(problem)) => format!(
            "{staged}\nthese changes cannot be committed: {}\n\
             they stay staged: stage further changes, or discard them with `{}`",
            problem.message,
            next_command("cluster clear")
        ),
        (None, None) if response.staged.is_empty() && response.staged_n.is_none() => {
            "no changes are staged".to_owned()
        }
        (None, None) => staged,
    }
}

pub fn ring(cluster: &ClusterReport) -> String {
    let RingReport {
        owners, next_owners, ..
    } = &cluster.ring;
    let cell = |partition: usize| match next_owners.as_ref().map(|next| &next[partition]) {
        Some(next) if *next != owners[partition] => format!("{}->{next}", owners[partition]),
        _ => owners[partition].clone(),
    };
    let width = (0..owners.len())
        .map(|partition| cell(partition).chars().count())
        .max()
        .unwrap_or(0);
    let mut lines = vec![headline(cluster)];
    for first in (0..owners.len()).step_by(OWNERS_PER_LINE) {
        let line = (first..owners.len().min(first + OWNERS_PER_LINE))
            .map(|partition| format!("{:<width$}", cell(partition)));
        lines.push(format!(
            "{first:>5}  {}",
            line.collect::<Vec<_>>().join("  ").trim_end()
        ));
    }
    let mut zones = Table::new(["node", "zone", "weight", "owns", "then"]);
    for member in cluster
        .members
        .iter()
        .filter(|member| member.owns + member.owns_next > 0)
    {
        let MemberReport {
            name,
            zone,
            weight,
            owns,
            owns_next,
            ..
        } = member;
        zones.row(&[name, &or_dash(zone), weight, owns, owns_next]);
    }
    lines.push(zones.to_string());
    lines.join("\n")
}

pub fn hints(survey: &Survey) -> String {
    let mut table = Table::new(["kept by", "for", "keys", "bytes"]);
    for node in &survey.nodes {
        for hint in node.report.iter().flat_map(|report| &report.hints) {
            table.row(&[&node.name, &hint.home, &hint.keys, &hint.bytes]);
        }
    }
    let found = if table.is_empty() {
        "no node stores any hints".to_owned()
    } else {
        table.to_string()
    };
    with_unreachable_nodes(found, &survey.nodes)
}

pub fn anti_entropy(survey: &Survey) -> String {
    let mut table = Table::new(["node", "comparing", "keys repaired", "to fetch", "recovering"]);
    for node in &survey.nodes {
        let Some(report) = &node.report else { continue };
        let Report {
            keys_repaired,
            fetches,
            recovering,
            anti_entropy_idle,
            ..
        } = report;
        let comparing = if *anti_entropy_idle { "no" } else { "yes" };
        table.row(&[&node.name, &comparing, keys_repaired, fetches, recovering]);
    }
    with_unreachable_nodes(table.to_string(), &survey.nodes)
}

pub fn with_unreachable_nodes(mut shown: String, nodes: &[NodeSurvey]) -> String {
    for node in nodes {
        if let Some(why) = &node.silent {
            shown += &format!("\nwithout {}: {why}", node.name);
        }
    }
    shown
}
