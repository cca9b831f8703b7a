//! The printed summary of a replay: what was re-executed, and where it differs from the recording.

use std::collections::BTreeMap;

use cartwheel_cli::output::counted;
use cartwheel_flight::Difference;

use super::recordings::{Recordings, ReplayedBoot};
use super::time_arg::format_wall_time;

/// With more boots than this, they are summarized by node and only those with problems are listed.
const BOOTS_LISTED_MAX: usize = 20;
const OUTPUTS_LISTED_MAX: usize = 8;
const CHARS_MAX: usize = 400;

/// Explains what is shown of a boot after the first difference.
pub(super) const AFTER_DIFFERENCE: &str =
    "this release executes the inputs differently; from there on, the results of the replay are shown";

pub(super) fn summary(recordings: &Recordings, all: &[ReplayedBoot]) -> String {
    let end_ns = all.iter().map(|replayed| replayed.ends_ns).max().unwrap_or(0);
    let mut lines = vec![format!(
        "recorded      from {} on, {}",
        format_wall_time(recordings.base_us),
        seconds(end_ns)
    )];

    let mut by_node: BTreeMap<&str, Vec<&ReplayedBoot>> = BTreeMap::new();
    for replayed in all {
        by_node
            .entry(&replayed.boot.origin.name)
            .or_default()
            .push(replayed);
    }

    let lists_all = all.len() <= BOOTS_LISTED_MAX;
    for (name, boots) in &by_node {
        if !lists_all {
            lines.push(format!(
                "{name:<13} {} boots, {}",
                boots.len(),
                totals(boots.iter().copied())
            ));
        }
        for replayed in boots {
            if lists_all || has_problems(replayed) {
                describe_boot(&mut lines, replayed);
            }
        }
    }

    let boots = counted(all.len(), "boot");
    let nodes = counted(by_node.len(), "node");
    lines.push(format!(
        "in all        {boots} of {nodes}, {}",
        totals(all.iter())
    ));
    lines.join("\n")
}

/// Returns a summary such as `12345 inputs re-executed, outputs equal`.
pub(super) fn totals<'a>(boots: impl Iterator<Item = &'a ReplayedBoot> + Clone) -> String {
    let executed: u64 = boots.clone().map(|replayed| replayed.outcome.executed).sum();
    let read: u64 = boots.clone().map(|replayed| replayed.outcome.read).sum();
    if !boots.clone().any(ReplayedBoot::is_checked) {
        return format!("nothing re-executed, {read} inputs only read");
    }

    let differ = boots.filter(|replayed| replayed.differs()).count();
    let equal = match differ {
        0 => "outputs equal".to_owned(),
        differ => format!("{} DIFFER", counted(differ, "boot")),
    };
    let only_read = match read.saturating_sub(executed) {
        0 => String::new(),
        only => format!(", and {only} only read"),
    };
    format!("{executed} inputs re-executed, {equal}{only_read}")
}

fn has_problems(replayed: &ReplayedBoot) -> bool {
    replayed.differs() || replayed.outcome.panicked.is_some() || !replayed.outcome.notes.is_empty()
}

fn describe_boot(lines: &mut Vec<String>, replayed: &ReplayedBoot) {
    let ReplayedBoot {
        boot,
        begins_ns,
        ends_ns,
        outcome,
    } = replayed;
    let from = seconds(*begins_ns);
    let to = seconds(*ends_ns);
    let label = format!("{} boot {}", boot.origin.name, boot.origin.boot);
    let totals = totals(std::iter::once(replayed));
    lines.push(format!("{label:<13} {from} to {to}, {totals}"));

    let mut add_detail = |detail: &str| lines.push(format!("              {detail}"));
    for note in &outcome.notes {
        add_detail(note);
    }

    if let Some(difference) = &outcome.difference {
        let elapsed = difference.now.monotonic.since(boot.since.monotonic);
        describe_difference(difference, begins_ns + elapsed.as_nanos() as u64, &mut add_detail);
    }

    if let Some(index) = outcome.panicked {
        let what = if outcome.is_cut_short {
            "the core panics on this input again, as it did when this recording ended"
        } else {
            "the core PANICS on this input, but did not in the recorded run"
        };
        add_detail(&format!("input {index}: {what}"));
    }
}

fn describe_difference(difference: &Difference, at_ns: u64, add_detail: &mut impl FnMut(&str)) {
    let place = match difference.index {
        Some(index) => format!("input {index}"),
        None => "its start".to_owned(),
    };
    let at = seconds(at_ns);
    let input = truncate(&difference.input);
    add_detail(&format!("the first difference is at {place}, {at}: {input}"));

    let outputs = match difference.outputs.len() {
        0 => "nothing".to_owned(),
        count => counted(count, "output"),
    };
    add_detail(&format!(
        "only a digest of the original outputs is recorded, and it differs; the replay produces {outputs}"
    ));
    for output in difference.outputs.iter().take(OUTPUTS_LISTED_MAX) {
        add_detail(&format!("  {}", truncate(output)));
    }
    add_detail(AFTER_DIFFERENCE);
}

fn truncate(text: &str) -> String {
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

pub(super) fn seconds(ns: u64) -> String {
    format!("{}.{:03} s", ns / 1_000_000_000, ns / 1_000_000 % 1_000)
}
