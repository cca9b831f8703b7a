//! Checks counters and sets against their final reads.

use std::collections::{BTreeMap, BTreeSet};

use super::{HistoryChecker, describe};
use crate::history::Outcome;
use crate::judgement::{Exemption, Guarantee};
use crate::observations::{Change, KeyHistory, Reading, Write};
use crate::violation::ViolationKind::{Lost, Other, Returned};

/// With up to this many increments of unknown outcome, the checker tries every possible sum. With more, it
/// checks only the bounds.
const UNKNOWN_MAX: usize = 12;

/// A counter is guaranteed to recognise a retry within this many other updates.
const REQUEST_IDS_REMEMBERED: usize = 256;

/// The amounts of a counter's increments that were not refused.
#[derive(Default)]
struct Increments {
    acked: Vec<i128>,
    unknown: Vec<i128>,
    /// Acknowledged, but a fault or a restore may have undone them.
    undone: Vec<i128>,
    /// The exemption for the first of `undone`.
    undo_exemption: Option<Exemption>,
}

impl Increments {
    fn of(checker: &HistoryChecker<'_>, key: &KeyHistory) -> Self {
        let mut increments = Self::default();
        for write in &key.writes {
            let Some(amount) = increment_of(write) else {
                continue;
            };
            match (checker.outcome_after_expiry(write), checker.undo_exemption(write)) {
                (Outcome::Acked, None) => increments.acked.push(amount),
                (Outcome::Acked, Some(exemption)) => {
                    increments.undone.push(amount);
                    increments.undo_exemption.get_or_insert(exemption);
                }
                (Outcome::Unknown, _) => increments.unknown.push(amount),
                (Outcome::Refused, _) => {}
            }
        }
        increments
    }

    /// Checks that `sum` consists of all acknowledged increments and any subset of the others. For example,
    /// with an acknowledged 5 and increments of 1 and 3 with unknown outcome, 5, 6, 8 and 9 are correct.
    fn judge_sum(&self, checker: &HistoryChecker<'_>, key: &KeyHistory, sum: i128) -> SumVerdict {
        let surplus = sum - self.acked.iter().sum::<i128>();
        let optional = [&self.unknown[..], &self.undone].concat();
        if is_subset_sum(surplus, &optional) {
            // The exemption only counts as used if the sum cannot be explained without it.
            let undone_sum: i128 = self.undone.iter().sum();
            if let Some(exemption) = self.undo_exemption
                && !is_subset_sum(surplus - undone_sum, &self.unknown)
            {
                return SumVerdict::Exempt(exemption);
            }
            return SumVerdict::Correct;
        }

        let with_retries = [optional, late_retries(checker, key)].concat();
        if is_subset_sum(surplus, &with_retries) {
            SumVerdict::Exempt(Exemption::RepeatedByClient)
        } else if surplus > 0 {
            SumVerdict::TooHigh
        } else {
            SumVerdict::TooLow
        }
    }
}

enum SumVerdict {
    Correct,
    Exempt(Exemption),
    TooHigh,
    TooLow,
}

/// Checks that a counter contains each acknowledged increment exactly once, no refused one, and any other at
/// most once. This also holds for retried increments, unless [`REQUEST_IDS_REMEMBERED`] others came in
/// between.
pub(super) fn check_counter(checker: &mut HistoryChecker<'_>, key: &KeyHistory) {
    let increments = Increments::of(checker, key);
    let acked = increments.acked.len();
    let is_concurrent = acked > 1;

    for read in &key.final_reads {
        let Reading::Sum(sum) = read.value else { continue };
        checker.count(Guarantee::Kept, acked);
        checker.count(Guarantee::Once, key.writes.len());
        if is_concurrent {
            checker.count(Guarantee::AllShown, acked);
        }

        let sentence = || describe_wrong_sum(key, read.node, sum, &increments);
        match increments.judge_sum(checker, key, sum) {
            SumVerdict::Correct => {}
            SumVerdict::Exempt(exemption) => checker.exempt(exemption),
            SumVerdict::TooHigh => {
                checker.report(Guarantee::Once, key.violation(Other).node(read.node), sentence);
            }
            SumVerdict::TooLow => {
                let facts = key.violation(Lost).node(read.node);
                checker.report(Guarantee::Kept, facts.clone(), sentence);
                if is_concurrent {
                    checker.report(Guarantee::AllShown, facts, sentence);
                }
            }
        }
    }
}

fn describe_wrong_sum(key: &KeyHistory, node: u32, sum: i128, increments: &Increments) -> String {
    let required: i128 = increments.acked.iter().sum();
    let optional = increments.unknown.len() + increments.undone.len();
    let name = &key.name;
    let unknown = match optional {
        0 => String::new(),
        1 => ", with or without the increment of unknown outcome".into(),
        _ => format!(" plus some of the {optional} increments of unknown outcome"),
    };
    format!("at the end n{node} shows {sum} for {name}, which is not the acknowledged {required}{unknown}")
}

fn increment_of(write: &Write) -> Option<i128> {
    match write.change {
        Change::Increment(amount) => Some(amount.into()),
        _ => None,
    }
}

/// Returns the amounts that may count twice, because the counter may have forgotten their request IDs before
/// they were retried. A simulator names these increments; otherwise they are inferred from the history.
fn late_retries(checker: &HistoryChecker<'_>, key: &KeyHistory) -> Vec<i128> {
    match &checker.observations.internals {
        Some(internals) => internals
            .recounted
            .iter()
            .filter_map(|id| key.writes.iter().find(|write| write.id == *id))
            .filter_map(increment_of)
            .collect(),
        None => key
            .writes
            .iter()
            .filter(|write| is_late_retry(key, write))
            .filter_map(increment_of)
            .collect(),
    }
}

/// Returns whether `write` was retried, and overlaps more updates than a counter has to remember.
fn is_late_retry(key: &KeyHistory, write: &Write) -> bool {
    let period = write.began_ns()..=write.ended_ns();
    let overlapping = key.writes.iter().filter(|other| other.overlaps(&period));
    write.is_repeated() && overlapping.count() > REQUEST_IDS_REMEMBERED
}

/// Returns whether some of `amounts` add up to `sum`. Only exact for up to [`UNKNOWN_MAX`] amounts.
fn is_subset_sum(sum: i128, amounts: &[i128]) -> bool {
    if amounts.len() > UNKNOWN_MAX {
        let lowest: i128 = amounts.iter().filter(|amount| **amount < 0).sum();
        let highest: i128 = amounts.iter().filter(|amount| **amount > 0).sum();
        return (lowest..=highest).contains(&sum);
    }

    let Some((first, rest)) = amounts.split_first() else {
        return sum == 0;
    };
    is_subset_sum(sum, rest) || is_subset_sum(sum - first, rest)
}

/// The updates to one element that were not refused.
#[derive(Default)]
struct ElementHistory<'a> {
    adds: Vec<&'a Write>,
    removes: Vec<&'a Write>,
    removes_list_adds: bool,
}

impl ElementHistory<'_> {
    /// Returns whether `remove` had seen `add`, or `None` if their clients cannot tell.
    fn has_seen(&self, remove: &Write, add: &Write) -> Option<bool> {
        if matches!(remove.change, Change::Remove { read_ns, .. } if read_ns < add.began_ns()) {
            return Some(false);
        }
        // The remove's read has returned the element.
        if self.adds.len() == 1 || (self.removes_list_adds && remove.seen.contains(&add.id)) {
            return Some(true);
        }

        // A client learns the dot of only the attempt that is acknowledged.
        let has_known_dot = add.outcome() == Outcome::Acked && !add.is_repeated();
        (self.removes_list_adds && has_known_dot && add.ended_ns() < remove.began_ns()).then_some(false)
    }
}

fn element_histories(key: &KeyHistory) -> BTreeMap<&str, ElementHistory<'_>> {
    let mut elements: BTreeMap<&str, ElementHistory<'_>> = BTreeMap::new();
    for write in &key.writes {
        if write.outcome() == Outcome::Refused {
            continue;
        }
        match &write.change {
            Change::Add(element) => elements.entry(element).or_default().adds.push(write),
            Change::Remove {
                elements: removed, ..
            } => {
                for element in removed {
                    let history = elements.entry(element).or_default();
                    history.removes.push(write);
                    history.removes_list_adds = key.removes_list_adds;
                }
            }
            _ => {}
        }
    }
    elements
}

/// Checks that a set contains an element if no remove can have seen an acknowledged add of it, and does not
/// if acknowledged removes saw all its adds.
pub(super) fn check_set(checker: &mut HistoryChecker<'_>, key: &KeyHistory) {
    let elements = element_histories(key);
    let refused = key
        .writes
        .iter()
        .filter(|write| write.outcome() == Outcome::Refused)
        .count();

    for read in &key.final_reads {
        let Reading::Elements(shown) = &read.value else {
            continue;
        };

        checker.count(Guarantee::Once, refused);
        for element in shown {
            let was_added = elements
                .get(element.as_str())
                .is_some_and(|history| !history.adds.is_empty());
            if was_added {
                continue;
            }
            let node = read.node;
            let name = &key.name;
            let why = "but it was never added, or every add was refused";
            checker.report(Guarantee::Once, key.violation(Other).node(node), || {
                format!("at the end n{node} shows {element} in {name}, {why}")
            });
        }

        for (element, history) in &elements {
            check_adds(checker, key, history, shown, element);
            check_removes(checker, key, history, shown, element);
        }
    }
}

/// Checks that `element` is shown if it has an acknowledged add that no remove can have seen.
fn check_adds(
    checker: &mut HistoryChecker<'_>,
    key: &KeyHistory,
    history: &ElementHistory<'_>,
    shown: &BTreeSet<String>,
    element: &str,
) {
    let is_shown = shown.contains(element);
    for add in &history.adds {
        let mut removes = history.removes.iter().rev();
        let may_be_removed = removes.any(|remove| history.has_seen(remove, add) != Some(false));
        if may_be_removed || checker.outcome_after_expiry(add) != Outcome::Acked {
            continue;
        }

        // The add is concurrent with every remove, because none of their clients had seen it.
        let is_concurrent = !history.removes.is_empty();
        checker.count(Guarantee::Kept, 1);
        checker.count(Guarantee::AllShown, is_concurrent.into());
        if is_shown {
            continue;
        }
        if let Some(exemption) = checker.undo_exemption(add) {
            checker.exempt(exemption);
            continue;
        }

        let sentence = || {
            format!(
                "{} is gone at the end, although no remove had seen it",
                describe(key, add)
            )
        };
        let facts = key.violation(Lost).write(add.id);
        checker.report(Guarantee::Kept, facts.clone(), sentence);
        if is_concurrent {
            checker.report(Guarantee::AllShown, facts, sentence);
        }
    }
}

/// Checks that `element` is not shown if an acknowledged remove had seen each of its adds.
fn check_removes(
    checker: &mut HistoryChecker<'_>,
    key: &KeyHistory,
    history: &ElementHistory<'_>,
    shown: &BTreeSet<String>,
    element: &str,
) {
    let remove_of = |add: &Write| {
        let removes = history.removes.iter().filter(|remove| {
            checker.outcome_after_expiry(remove) == Outcome::Acked
                && history.has_seen(remove, add) == Some(true)
        });
        // Prefer a remove that cannot have been undone: `None` sorts first.
        removes
            .min_by_key(|remove| checker.undo_exemption(remove))
            .copied()
    };
    // The latest add is the least likely to have a remove.
    let removes: Option<Vec<&Write>> = history.adds.iter().rev().map(|add| remove_of(add)).collect();
    let Some((removes, add)) = removes.zip(history.adds.last()) else {
        return;
    };

    let observations = checker.observations;
    let applied_once = history
        .adds
        .iter()
        .filter(|add| !observations.may_be_repeated(add))
        .count();
    checker.count(Guarantee::StaysDeleted, history.adds.len());
    checker.count(Guarantee::Once, applied_once);
    if !shown.contains(element) {
        return;
    }

    if let Some(exemption) = removes.iter().find_map(|remove| checker.undo_exemption(remove)) {
        checker.exempt(exemption);
    } else if applied_once < history.adds.len() {
        checker.exempt(Exemption::RepeatedByClient);
    } else {
        let facts = key.violation(Returned).write(add.id).successor(removes[0].id);
        checker.report(Guarantee::StaysDeleted, facts, || {
            let remove = describe(key, removes[0]);
            let adds = if history.adds.len() == 1 {
                "its only add"
            } else {
                "its last add, and the others were removed too"
            };
            format!("{element} is back at the end, although {remove} had seen {adds}")
        });
    }
}
