//! The text of the HTML report for a recording.

use cartwheel_cli::output::counted;
use cartwheel_sim::page::PageHead;
use cartwheel_sim::trace::MergedTrace;

use super::recordings::{Recordings, ReplayedBoot, SHOWN_NS_DEFAULT};
use super::summary::{AFTER_DIFFERENCE, seconds, totals};
use super::time_arg::format_wall_time;

pub(super) fn head(
    recordings: &Recordings,
    boots: &[ReplayedBoot],
    merged: &MergedTrace,
    history: Vec<(String, Vec<String>)>,
    since: Option<u64>,
    until: Option<u64>,
) -> PageHead {
    let mut nodes: Vec<String> = recordings.recorded_nodes().into_values().collect();
    nodes.sort();
    let names = nodes.join(" ");

    let begins = format_wall_time(recordings.base_us);
    let period = shown_period(since, until);
    let facts = format!(
        "time 0 is {begins} · {} · shown: {period} · {} events",
        counted(boots.len(), "boot"),
        merged.recording.steps()
    );

    let notes = boots.iter().flat_map(|replayed| replayed.outcome.notes.clone());
    let findings = [
        ("Outputs differ", differences(recordings, boots)),
        ("What is missing", notes.collect()),
        ("Clocks", clocks(&nodes, merged)),
        ("Not shown", omissions(merged)),
    ];
    let findings = findings.into_iter().filter(|(_, lines)| !lines.is_empty());

    PageHead {
        title: format!("Flight of {names}"),
        about: "Recorded by the nodes themselves, and re-executed where possible; client requests are \
                shown as the nodes received and answered them."
            .into(),
        facts,
        verdict: verdict(boots).into(),
        summary: totals(boots.iter()),
        findings: findings
            .map(|(title, lines)| (title.to_owned(), lines))
            .chain(history)
            .collect(),
        counters: nodes.iter().flat_map(|name| node_counters(name, boots)).collect(),
        ..PageHead::default()
    }
}

fn shown_period(since_ns: Option<u64>, until_ns: Option<u64>) -> String {
    let until = until_ns.map_or_else(|| "the end".to_owned(), seconds);
    let since = match since_ns {
        Some(since_ns) => seconds(since_ns),
        None => format!("the last {} before it", seconds(SHOWN_NS_DEFAULT)),
    };
    format!("from {since} to {until}")
}

fn node_counters(name: &str, boots: &[ReplayedBoot]) -> [(String, u64); 2] {
    let own = boots.iter().filter(|replayed| replayed.boot.origin.name == name);
    let executed = own.clone().map(|replayed| replayed.outcome.executed).sum();
    [
        (format!("inputs of {name}"), executed),
        (format!("boots of {name}"), own.count() as u64),
    ]
}

fn verdict(boots: &[ReplayedBoot]) -> &'static str {
    if boots.iter().any(ReplayedBoot::differs) {
        "red"
    } else if boots.iter().any(ReplayedBoot::is_checked) {
        "green"
    } else {
        "not checked"
    }
}

fn differences(recordings: &Recordings, boots: &[ReplayedBoot]) -> Vec<String> {
    let mut lines = Vec::new();
    for replayed in boots {
        let Some(difference) = &replayed.outcome.difference else {
            continue;
        };
        let name = &replayed.boot.origin.name;
        let boot = replayed.boot.origin.boot;
        let index = match difference.index {
            Some(index) => format!("input {index}"),
            None => "its start".into(),
        };
        lines.push(recordings.with_node_names(&format!("{name} boot {boot}, {index}: {}", difference.input)));
    }

    if !lines.is_empty() {
        lines.push(AFTER_DIFFERENCE.to_owned());
    }
    lines
}

fn omissions(merged: &MergedTrace) -> Vec<String> {
    match merged.left_out {
        0 => Vec::new(),
        count => vec![format!(
            "{count} earlier events; select events with --since, --until and --key"
        )],
    }
}

fn clocks(nodes: &[String], merged: &MergedTrace) -> Vec<String> {
    if merged.is_contradictory {
        return vec!["some messages are shown as received before they were sent: clocks have jumped".into()];
    }

    let shifted = nodes
        .iter()
        .zip(&merged.offsets_ns)
        .filter(|(_, offset)| **offset > 0);
    let line = |(name, offset): (&String, &u64)| {
        let us = offset / 1_000;
        let ns = offset % 1_000;
        format!(
            "{name} is shown {us}.{ns:03} µs later than its clock says: it received messages before \
             they were sent"
        )
    };
    shifted.map(line).collect()
}
