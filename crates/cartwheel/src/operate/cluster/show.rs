//! The text that the `cartwheel cluster` commands print.

use cartwheel_cli::output::{counted, quoted};
use cartwheel_cli::table::Table;
use cartwheel_node::{
    AdminAnswer, ChangeKind, ChangeReport, ClusterReport, ForcedStart, PlanReport, ReloadReport, Report,
    RingPhase, RingReport, TransferReport, notes,
};
use console::{Alignment, measure_text_width, pad_str};

use super::space;
use super::status::{ClusterStatus, address_cell};
use crate::common::advice::next_command;
use crate::common::survey::{NodeSurvey, Survey, active_members};

const OWNERS_PER_LINE: usize = 8;

pub fn status(report: &ClusterStatus) -> String {
    let cluster = &report.cluster;
    let mut lines = vec![headline(cluster), member_table(report).to_string()];
    lines.extend(report.backup_line());
    lines.extend(report.versions_line());
    lines.extend(report.health_lines());
    lines.extend(report.note_lines());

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

    lines.extend(notes::waiting_to_join(cluster, |words| {
        let words = Vec::from_iter(words.iter().map(quoted));
        next_command(&format!("cluster {}", words.join(" ")))
    }));

    if !cluster.staged.is_empty() {
        lines.push(staged_changes(&cluster.staged));
        let plan = next_command("cluster plan");
        lines.push(format!("to see what would move: {plan}"));
    }
    lines.join("\n")
}

fn member_table(report: &ClusterStatus) -> Table {
    let mut table = Table::new([
        "node", "status", "seen", "owns", "weight", "zone", "peer", "http", "https", "health",
    ]);
    for member in &report.cluster.members {
        let owns = if member.owns == member.owns_next {
            member.owns.to_string()
        } else {
            format!("{} -> {}", member.owns, member.owns_next)
        };
        table.row(&[
            &member.name,
            &member.status,
            &member.seen,
            &owns,
            &member.weight,
            &or_dash(&member.zone),
            &member.peer.as_deref().unwrap_or("-"),
            &address_cell(member, member.http.as_deref()),
            &address_cell(member, member.https.as_deref()),
            &report.health_cell(member),
        ]);
    }
    table
}

fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

pub fn headline(cluster: &ClusterReport) -> String {
    let ring = &cluster.ring;
    let fingerprint = ring.fingerprint.get(..8).unwrap_or(&ring.fingerprint);
    let state = ring_state(cluster);

    let mut shape = format!("{} partitions, n = {}", ring.owners.len(), ring.n);
    if let Some(next) = ring.next_n {
        shape += &format!(" -> {next}");
    }
    format!(
        "cluster {}, as {} sees it: epoch {} ({fingerprint}), {state}; {shape}",
        cluster.cluster, cluster.node, ring.epoch
    )
}

fn ring_state(cluster: &ClusterReport) -> String {
    let phase = &cluster.ring.phase;
    let recovering: Vec<&str> = cluster
        .members
        .iter()
        .filter(|member| member.recovering)
        .map(|member| member.name.as_str())
        .collect();
    if *phase == RingPhase::Settled && !recovering.is_empty() {
        return format!("recovering the data of {}", recovering.join(" "));
    }

    match cluster.transfers {
        TransferReport { all: 0, .. } => phase.to_string(),
        TransferReport { all, done } => format!("{phase} ({done} of {all} transfers done)"),
    }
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

    let mut balance = Table::new(["node", "owns", "will own", "fetches"]);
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
            "warning: every home of some keys in {partitions} is declared dead, which loses them, so `commit` needs --force"
        ));
    }
    if let Some(n) = plan.n {
        lines.push(format!("n is raised to {n}, and cannot be lowered again"));
    }

    lines.push(format!("plan {}", plan.plan));
    lines.join("\n")
}

pub fn admin_response(response: &AdminAnswer, warnings: &[String]) -> String {
    let mut staged = staged_changes(&response.staged).trim_end().to_owned();
    if let Some(n) = response.staged_n {
        staged += &format!("\n  n is raised to {n}");
    }

    match (&response.plan, &response.problem) {
        (Some(planned), _) => {
            let commit = next_command("cluster commit");
            format!("{}\ncommit it: {commit}", plan(planned, warnings))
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
    let mut lines = vec![headline(cluster)];

    let cells: Vec<String> = (0..cluster.ring.owners.len())
        .map(|partition| owner_cell(&cluster.ring, partition))
        .collect();
    let width = cells
        .iter()
        .map(|cell| measure_text_width(cell))
        .max()
        .unwrap_or(0);
    for (index, row) in cells.chunks(OWNERS_PER_LINE).enumerate() {
        let first = index * OWNERS_PER_LINE;
        let padded: Vec<_> = row
            .iter()
            .map(|cell| pad_str(cell, width, Alignment::Left, None))
            .collect();
        lines.push(format!("{first:>5}  {}", padded.join("  ").trim_end()));
    }

    let mut zones = Table::new(["node", "zone", "weight", "owns", "will own"]);
    for member in &cluster.members {
        if member.owns + member.owns_next > 0 {
            zones.row(&[
                &member.name,
                &or_dash(&member.zone),
                &member.weight,
                &member.owns,
                &member.owns_next,
            ]);
        }
    }
    lines.push(zones.to_string());
    lines.join("\n")
}

/// Returns the owner of `partition`, as `n1->n4` if the current change moves it.
fn owner_cell(ring: &RingReport, partition: usize) -> String {
    let owner = &ring.owners[partition];
    match &ring.next_owners {
        Some(next) if next[partition] != *owner => format!("{owner}->{}", next[partition]),
        _ => owner.clone(),
    }
}

pub fn forced_start(
    ForcedStart {
        node,
        without,
        is_stale,
    }: &ForcedStart,
) -> String {
    let without = without.join(", ");
    if !is_stale {
        format!(
            "{node} goes on without {without}. If its data is an old copy, keys that were deleted since are readable \
             again until one of those returns, and for good if none does or the key is written meanwhile. Other \
             waiting nodes may follow it"
        )
    } else if without.is_empty() {
        format!("{node} goes on with its old copy. Keys that were deleted since it was made can return")
    } else {
        format!(
            "{node} goes on without {without}. Keys that were deleted since its old copy was made can return, \
             except where a running home has complete data"
        )
    }
}

pub fn reload(
    ReloadReport {
        applied,
        needs_restart,
    }: &ReloadReport,
) -> String {
    let mut lines = Vec::new();
    if !applied.is_empty() {
        lines.push(format!("applied: {}", applied.join(", ")));
    }
    if !needs_restart.is_empty() {
        lines.push(format!("needs a restart: {}", needs_restart.join(", ")));
    }
    if lines.is_empty() {
        lines.push("no setting has changed".to_owned());
    }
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

    let mut shown = table.to_string();
    let left = survey.n_val_exchanges();
    if left > 0 {
        let exchanges = counted(left, "more exchange");
        shown += &format!("\nafter {exchanges}, keys written under an earlier n_val are on all their homes");
    }
    with_unreachable_nodes(shown, &survey.nodes)
}

pub fn with_unreachable_nodes(mut shown: String, nodes: &[NodeSurvey]) -> String {
    for node in nodes {
        if let Some(why) = &node.silent {
            shown += &format!("\nwithout {}: {why}", node.name);
        }
    }
    shown
}
