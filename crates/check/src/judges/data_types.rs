//! Checks counters and sets against their final reads.

use std::collections::{BTreeMap, BTreeSet};

use super::{Checker, describe};
use crate::history::Outcome;
use crate::judgement::{Exemption, Guarantee};
use crate::observations::{Change, KeyHistory, Reading, Write};
use crate::violation::ViolationKind::{Lost, Other, Returned};

/// With up to this many increments of unknown outcome, the checker tries every possible sum. With more, it
/// checks only the bounds.
const UNKNOWN_MAX: usize = 12;

/// A counter is guaranteed to recognise a retry within this many other updates.
const NAMES_REMEMBERED: usize = 256;

/// A counter contains each acknowledged increment exactly once, no refused one, and any other at most once.
/// This also holds for retried increments, unless [`NAMES_REMEMBERED`] others came in between.
pub(super) fn check_counter(checker: &mut Checker<'_>, key: &KeyHistory) {
    let mut acked = Vec::new();
    let mut unknown = Vec::new();
    let mut undone = Vec::new();
    for write in &key.writes {
        let Change::Increment(amount) = write.change else {
            continue;
        };
        match (checker.lasting_outcome(write), checker.undo_exemption(write)) {
            (Outcome::Acked, None) => acked.push(i128::from(amount)),
            (Outcome::Acked, Some(exemption)) => undone.push((i128::from(amount), exemption)),
            (Outcome::Unknown, _) => unknown.push(i128::from(amount)),
            (Outcome::Refused, _) => {}
        }
    }
    let optional: Vec<i128> = unknown
        .iter()
        .copied()
        .chain(undone.iter().map(|(amount, _)| *amount))
        .collect();
    let required = acked.iter().sum::<i128>();
    let undone_sum = undone.iter().map(|(amount, _)| amount).sum::<i128>();
    for read in &key.final_reads {
        let Reading::Sum(sum) = read.value else { continue };
        let is_concurrent = acked.len() > 1;
        checker.count(Guarantee::Kept, acked.len());
        checker.count(Guarantee::AllShown, if is_concurrent { acked.len() } else { 0 });
        checker.count(Guarantee::Once, key.writes.len());
        let sentence = || {
            let node = read.node;
            let name = &key.name;
            let others = optional.len();
            let unknown = match others {
                0 => String::new(),
                1 => ", with or without the increment of unknown outcome".into(),
                _ => format!(" plus some of the {others} increments of unknown outcome"),
            };
            format!(
                "at the end n{node} shows {sum} for {name}, which is not the acknowledged {required}{unknown}"
            )
        };
        if is_subset_sum(sum - required, &optional) {
            if let Some((_, exemption)) = undone.first()
                && !is_subset_sum(sum - required - undone_sum, &unknown)
            {
                checker.exempt(*exemption);
            }
        } else if is_subset_sum(
            sum - required,
            &[&optional[..], &late_retries(checker, key)].concat(),
        ) {
            checker.exempt(Exemption::RepeatedByClient);
        } else if sum > required {
            checker.report(Guarantee::Once, key.violation(Other).node(read.node), sentence);
        } else {
            let facts = key.violation(Lost).node(read.node);
            checker.report(Guarantee::Kept, facts.clone(), sentence);
            if is_concurrent {
                checker.report(Guarantee::AllShown, facts, sentence);
            }
        }
    }
}

fn late_retries(checker: &Checker<'_>, key: &KeyHistory) -> Vec<i128> {
    let is_late = |write: &&Write| {
        let overlaps =
            |other: &&Write| other.ended_ns() >= write.began_ns() && other.began_ns() <= write.ended_ns();
        write.is_repeated() && key.writes.iter().filter(overlaps).count() > NAMES_REMEMBERED
    };
    let amount = |write: &Write| {
        if let Change::Increment(amount) = write.change {
            Some(i128::from(amount))
        } else {
            None
        }
    };
    let Some(internals) = &checker.observations.internals else {
        return key.writes.iter().filter(is_late).filter_map(amount).collect();
    };
    let recounted = internals
        .recounted
        .iter()
        .filter_map(|id| key.writes.iter().find(|write| write.id == *id));
    recounted.filter_map(amount).collect()
}

fn is_subset_sum(sum: i128, amounts: &[i128]) -> bool {
    if amounts.len() > UNKNOWN_MAX {
        let bound = |keeps: fn(&&i128) -> bool| amounts.iter().filter(keeps).sum::<i128>();
        return (bound(|amount| **amount < 0)..=bound(|amount| **amount > 0)).contains(&sum);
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
    /// No remove can have seen an add that started after this time.
    last_read_ns: Option<u64>,
}

/// A set must contain an element if no remove can have seen an acknowledged add of it, and must not if an
/// acknowledged remove saw its only add. With several adds, a client cannot tell which ones it saw.
pub(super) fn check_set(checker: &mut Checker<'_>, key: &KeyHistory) {
    let mut elements: BTreeMap<&str, ElementHistory<'_>> = BTreeMap::new();
    for write in key
        .writes
        .iter()
        .filter(|write| write.outcome() != Outcome::Refused)
    {
        match &write.change {
            Change::Add(element) => elements.entry(element).or_default().adds.push(write),
            Change::Remove {
                elements: removed,
                read_ns,
            } => {
                for element in removed {
                    let history = elements.entry(element).or_default();
                    history.removes.push(write);
                    history.last_read_ns = history.last_read_ns.max(Some(*read_ns));
                }
            }
            _ => {}
        }
    }
    for read in &key.final_reads {
        let Reading::Elements(shown) = &read.value else {
            continue;
        };
        let is_added = |element: &str| {
            elements
                .get(element)
                .is_some_and(|history| !history.adds.is_empty())
        };
        let is_refused = |write: &&Write| write.outcome() == Outcome::Refused;
        checker.count(Guarantee::Once, key.writes.iter().filter(is_refused).count());
        for element in shown.iter().filter(|element| !is_added(element)) {
            let node = read.node;
            let name = &key.name;
            let why = "but it was never added, or every add was refused";
            checker.report(Guarantee::Once, key.violation(Other).node(node), || {
                format!("at the end n{node} shows {element} in {name}, {why}")
            });
        }
        for (element, history) in &elements {
            check_adds(checker, key, history, shown.contains(*element));
            check_removes(checker, key, history, shown, element);
        }
    }
}

fn check_adds(checker: &mut Checker<'_>, key: &KeyHistory, history: &ElementHistory<'_>, is_shown: bool) {
    let is_unseen = |add: &&&Write| {
        checker.lasting_outcome(add) == Outcome::Acked && Some(add.began_ns()) > history.last_read_ns
    };
    for add in Vec::from_iter(history.adds.iter().filter(is_unseen)) {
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

fn check_removes(
    checker: &mut Checker<'_>,
    key: &KeyHistory,
    history: &ElementHistory<'_>,
    shown: &BTreeSet<String>,
    element: &str,
) {
    let acked = history
        .removes
        .iter()
        .filter(|remove| checker.lasting_outcome(remove) == Outcome::Acked);
    let ([add], Some(remove)) = (
        &history.adds[..],
        acked.min_by_key(|remove| checker.undo_exemption(remove)),
    ) else {
        return;
    };
    checker.count(Guarantee::StaysDeleted, 1);
    checker.count(Guarantee::Once, (!add.is_repeated()).into());
    if !shown.contains(element) {
        return;
    }
    let facts = key.violation(Returned).write(add.id).successor(remove.id);
    match checker
        .undo_exemption(remove)
        .or(add.is_repeated().then_some(Exemption::RepeatedByClient))
    {
        Some(exemption) => checker.exempt(exemption),
        None => checker.report(Guarantee::StaysDeleted, facts, || {
            format!(
                "{element} is back at the end, although {} had seen its only add",
                describe(key, remove)
            )
        }),
    }
}
