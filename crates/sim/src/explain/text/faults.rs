//! Rows for the faults that a run injected, and for those in its scenario that it did not.

use std::collections::BTreeMap;

use super::row;
use crate::report::{MissedFault, Report};
use crate::scenario::counter::Counter;
use crate::util::words::{join, plural};

/// The maximum number of fault kinds that a brief report counts individually.
const KINDS_MAX: usize = 12;

/// The maximum number of faults that a brief report lists with their times.
const PERIODS_MAX: usize = 6;

/// The maximum number of missed faults that a brief report lists.
const MISSED_MAX: usize = 2;

pub(super) fn brief(report: &Report) -> Vec<String> {
    let counts = whole_faults(report.counters.clone(), &report.measurements.parts_of_faults);
    let mut rows = vec![injected_briefly(&counts)];
    rows.extend(periods(report, PERIODS_MAX));

    let is_listed = |missed: &&MissedFault| missed.of_nemesis.is_none();
    let listed = Vec::from_iter(report.missed_faults.iter().filter(is_listed));
    for missed in listed.iter().take(MISSED_MAX) {
        rows.push(row("missed", missed));
    }
    if let more @ 1.. = listed.len().saturating_sub(MISSED_MAX) {
        rows.push(row("", format!("... and {more} more of the listed faults")));
    }
    rows
}

/// Returns a row for each of the first `max` faults, with its nodes and times.
fn periods(report: &Report, max: usize) -> Vec<String> {
    let seconds = |ns: u64| (ns as f64 / 1e6).round() / 1e3;
    let faults = report.measurements.faults();

    let mut rows = Vec::new();
    for fault in faults.iter().take(max) {
        let [from, until] = [fault.from_ns, fault.until_ns].map(seconds);
        let end = if until > from {
            format!(" to {until} s")
        } else {
            String::new()
        };
        rows.push(row("", format!("{from} s{end}: {}", fault.name)));
    }
    if faults.len() > max {
        rows.push(row(
            "",
            format!("... and {} more, which --details lists", faults.len() - max),
        ));
    }
    rows
}

/// Returns `counts` without the [parts of faults](crate::report::Measurements::parts_of_faults).
pub fn whole_faults(
    mut counts: BTreeMap<Counter, u64>,
    parts: &BTreeMap<String, u64>,
) -> BTreeMap<Counter, u64> {
    for (counter, count) in &mut counts {
        *count = count.saturating_sub(parts.get(&counter.name()).copied().unwrap_or(0));
    }
    counts
}

pub(super) fn details(report: &Report) -> Vec<String> {
    let counts = whole_faults(report.counters.clone(), &report.measurements.parts_of_faults);
    let mut rows = vec![injected(&counts)];
    rows.extend(periods(report, usize::MAX));

    let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for missed in &report.missed_faults {
        match missed.of_nemesis {
            Some(kind) => by_reason.entry(kind.reason).or_default().push(kind.name),
            None => rows.push(row("missed", missed)),
        }
    }
    for (reason, kinds) in by_reason {
        rows.push(row("missed", describe_unused(&kinds, reason)));
    }
    rows
}

/// Returns a row with the count of each kind of fault.
pub fn injected(counts: &BTreeMap<Counter, u64>) -> String {
    let is_effect = |counter: &Counter| {
        matches!(
            counter,
            Counter::UnsyncedUpdatesLost
                | Counter::MessagesLost
                | Counter::MessagesDuplicated
                | Counter::MessagesDelayed
        )
    };
    let (effects, faults) = counts
        .clone()
        .into_iter()
        .partition(|(counter, _)| is_effect(counter));

    let lists = [faults, effects].map(|counts| kinds(&counts).join(", "));
    let text = join(lists.iter().filter(|list| !list.is_empty()), "; ");
    row("faults", if text.is_empty() { "none" } else { &text })
}

/// Like [`injected`], but truncates a long list.
pub fn injected_briefly(counts: &BTreeMap<Counter, u64>) -> String {
    let kinds = kinds(counts);
    if kinds.len() <= KINDS_MAX {
        return injected(counts);
    }
    let (named, others) = kinds.split_at(KINDS_MAX - 1);
    row(
        "faults",
        format!("{}, and {} other kinds", named.join(", "), others.len()),
    )
}

/// Describes `missed` in words that do not contradict the fault counts next to it.
pub fn missed_fault(missed: &MissedFault) -> String {
    match missed.of_nemesis {
        Some(kind) => describe_unused(&[kind.name], kind.reason),
        None => missed.to_string(),
    }
}

/// Says that the nemesis injected none of `kinds`.
///
/// The counts include listed faults and the parts of compound faults, so a run can have a partition even
/// though the nemesis added none.
fn describe_unused(kinds: &[&str], reason: &str) -> String {
    let kinds = join(kinds.iter().map(|kind| format!("`{kind}`")), ", ");
    format!("the nemesis added no {kinds} of its own: {reason}")
}

fn kinds(counts: &BTreeMap<Counter, u64>) -> Vec<String> {
    let counted = Counter::FAULTS
        .iter()
        .filter_map(|counter| Some((*counter, *counts.get(counter)?)));
    counted
        .filter(|(_, count)| *count > 0)
        .map(|(counter, count)| describe(counter, count))
        .collect()
}

fn describe(counter: Counter, count: u64) -> String {
    let many = match counter {
        Counter::PropsSet => "property changes".into(),
        Counter::TypesSet => "bucket type changes".into(),
        Counter::UnsyncedUpdatesLost => "stops that discarded unsynced data".into(),
        Counter::NRaises => "raises of N".into(),
        _ => counter.name().replace('_', " "),
    };
    plural(count, &join(many.split(' ').map(singular), " "), &many)
}

/// Returns the singular of one word of a fault name. In those names, only the plural noun ends in `s`.
fn singular(word: &str) -> String {
    let endings = [("ies", "y"), ("shes", "sh"), ("s", "")];
    let replaced = endings
        .iter()
        .find_map(|(many, one)| Some(format!("{}{one}", word.strip_suffix(many)?)));
    replaced.unwrap_or_else(|| word.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_fault_is_named_in_the_singular() {
        for (counter, one) in [
            (Counter::Crashes, "1 crash"),
            (Counter::Pauses, "1 pause"),
            (Counter::MessagesLost, "1 message lost"),
            (Counter::CopiesBeside, "1 copy beside"),
            (Counter::PropsSet, "1 property change"),
        ] {
            assert_eq!(describe(counter, 1), one);
        }
        for counter in Counter::FAULTS {
            let many = describe(*counter, 2);
            assert_eq!(
                many.split(' ').filter(|word| word.ends_with('s')).count(),
                1,
                "{many}"
            );
        }
    }
}
