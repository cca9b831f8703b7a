//! The text of the HTML report for a recording.

use cartwheel_sim::report::page::PageHead;
use cartwheel_sim::trace::MergedTrace;

use super::recordings::{Recordings, ReplayedBoot, SHOWN_NS_DEFAULT};
use super::summary::{AFTER_DIFFERENCE, seconds, totals};
use super::time_arg::format_wall_time;
use crate::common::output::counted;

pub(super) fn head(
    recordings: &Recordings,
    all: &[ReplayedBoot],
    merged: &MergedTrace,
    history: Vec<(String, Vec<String>)>,
    since: Option<u64>,
    until: Option<u64>,
) -> PageHead {
    let mut nodes: Vec<String> = recordings.recorded_nodes().into_values().collect();
    nodes.sort();
    let names = nodes.join(" ");
    let is_red = all.iter().any(ReplayedBoot::differs);
    let is_checked = all.iter().any(ReplayedBoot::is_checked);
    let begins = format_wall_time(recordings.base_us);
    let until = until.map_or_else(|| "the end".to_owned(), seconds);
    let since = since.map_or_else(
        || format!("the last {} before it", seconds(SHOWN_NS_DEFAULT)),
        seconds,
    );
    let facts = format!(
        "time 0 is {begins} · {} · shown: from {since} to {until} · {} events",
        counted(all.len(), "boot"),
        merged.recording.steps()
    );
    let differences = all
        .iter()
        .filter_map(|replayed| Some((replayed, replayed.outcome.difference.as_ref()?)));
    let differences = differences.map(|(replayed, difference)| {
        let name = &replayed.boot.origin.name;
        let boot = replayed.boot.origin.boot;
        let index = difference
            .index
            .map_or_else(|| "its start".into(), |index| format!("input {index}"));
        recordings.with_node_names(&format!("{name} boot {boot}, {index}: {}", difference.input))
    });
    let mut differences: Vec<String> = differences.collect();
    if !differences.is_empty() {
        differences.push(AFTER_DIFFERENCE.to_owned());
    }
    let left_out = format!(
        "{} earlier events; select events with --since, --until and --key",
        merged.left_out
    );
    let findings = [
        ("Outputs differ", differences),
        (
            "What is missing",
            all.iter()
                .flat_map(|replayed| replayed.outcome.notes.clone())
                .collect(),
        ),
        ("Clocks", clocks(&nodes, merged)),
        (
            "Not shown",
            if merged.left_out > 0 {
                vec![left_out]
            } else {
                Vec::new()
            },
        ),
    ];
    let findings = findings.into_iter().filter(|(_, lines)| !lines.is_empty());
    let counters = nodes.iter().flat_map(|name| {
        let boots = || all.iter().filter(|replayed| replayed.boot.origin.name == *name);
        let executed = boots().map(|replayed| replayed.outcome.executed).sum();
        [
            (format!("inputs of {name}"), executed),
            (format!("boots of {name}"), boots().count() as u64),
        ]
    });
    PageHead {
        title: format!("Flight of {names}"),
        about: "Recorded by the nodes themselves, and re-executed where possible; client requests are \
                shown as the nodes received and answered them."
            .into(),
        facts,
        verdict: if is_red {
            "red"
        } else if is_checked {
            "green"
        } else {
            "not checked"
        }
        .into(),
        summary: totals(all.iter()),
        findings: findings
            .map(|(title, lines)| (title.to_owned(), lines))
            .chain(history)
            .collect(),
        counters: counters.collect(),
        ..PageHead::default()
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
