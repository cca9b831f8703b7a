//! Three invariants checked at the end of a run:
//!
//! - `NoResurrect`: overwritten and deleted versions do not reappear.
//! - `SiblingBound`: no sibling supersedes another.
//! - `RefusedNotDone`: a refused write was not applied.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Copies, History, Operation, Outcome, WriteId};
use crate::knowledge::held_by_key;

/// A version that a replica still holds, although the client of a later write had seen it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SupersededVersion {
    /// The write whose version is held.
    pub old: WriteId,
    /// The later write, whose client had seen `old`.
    pub successor: WriteId,
}

/// Returns the versions that are still held although an acknowledged write superseded them, each with the
/// first such write.
pub fn resurrected(history: &History, copies: &Copies) -> Vec<SupersededVersion> {
    let mut first: BTreeMap<WriteId, WriteId> = BTreeMap::new();
    for SupersededVersion { old, successor } in find_superseded(history, copies) {
        let is_acked = history
            .write(successor)
            .is_some_and(|write| write.outcome == Outcome::Acked);
        if is_acked {
            first.entry(old).or_insert(successor);
        }
    }

    first
        .into_iter()
        .map(|(old, successor)| SupersededVersion { old, successor })
        .collect()
}

/// Returns the versions that are still held although another held version superseded them, regardless of
/// either write's outcome.
pub fn false_siblings(history: &History, copies: &Copies) -> Vec<SupersededVersion> {
    let held: BTreeSet<WriteId> = held_by_key(copies).into_values().flatten().collect();
    find_superseded(history, copies)
        .into_iter()
        .filter(|found| held.contains(&found.successor))
        .collect()
}

/// Pairs each held version with every write whose client had seen it, directly or transitively, ordered by
/// those writes. Few held versions are superseded, so the result is small.
fn find_superseded(history: &History, copies: &Copies) -> Vec<SupersededVersion> {
    let held: BTreeSet<WriteId> = held_by_key(copies).into_values().flatten().collect();

    // For each write, the held versions that its client had seen. Passes repeat until one adds nothing.
    let mut knows: BTreeMap<WriteId, BTreeSet<WriteId>> = BTreeMap::new();
    loop {
        let before: usize = knows.values().map(BTreeSet::len).sum();
        for write in history.writes().filter(|write| !write.seen.is_empty()) {
            let direct = write.seen.intersection(&held).copied();
            let transitive = write
                .seen
                .iter()
                .filter_map(|seen| knows.get(seen))
                .flatten()
                .copied();
            let known: BTreeSet<WriteId> = direct.chain(transitive).collect();
            if !known.is_empty() {
                knows.entry(write.id).or_default().extend(known);
            }
        }
        if knows.values().map(BTreeSet::len).sum::<usize>() == before {
            break;
        }
    }

    knows
        .into_iter()
        .flat_map(|(successor, olds)| {
            olds.into_iter()
                .map(move |old| SupersededVersion { old, successor })
        })
        .collect()
}

/// Returns the writes that are held although their clients were told they had not been applied.
pub fn refused_but_done<'a>(history: &'a History, copies: &Copies) -> Vec<&'a Operation> {
    let held = held_by_key(copies).into_values().flatten();
    held.filter_map(|id| history.write(id))
        .filter(|write| write.outcome == Outcome::Refused)
        .collect()
}
