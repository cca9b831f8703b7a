//! Helpers shared by several checks: which writes the replicas hold, and which writes a client had seen.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Copies, Copy, History, WriteId};

/// Returns, for each key, the writes whose version at least one replica holds.
pub(crate) fn held_by_key(copies: &Copies) -> BTreeMap<&str, BTreeSet<WriteId>> {
    copies
        .iter()
        .map(|(key, copies)| (key.as_str(), held_by_any(copies)))
        .collect()
}

pub(crate) fn held_by_any(copies: &[Copy]) -> BTreeSet<WriteId> {
    copies
        .iter()
        .flat_map(|copy| copy.versions.iter().copied())
        .collect()
}

/// Returns `writes` and all writes that their clients had seen, directly or through other writes.
pub(crate) fn known_to(history: &History, writes: &BTreeSet<WriteId>) -> BTreeSet<WriteId> {
    let mut known = BTreeSet::new();
    let mut pending: Vec<WriteId> = writes.iter().copied().collect();
    while let Some(id) = pending.pop() {
        if !known.insert(id) {
            continue;
        }
        if let Some(write) = history.write(id) {
            pending.extend(write.seen.iter().copied().filter(|seen| !known.contains(seen)));
        }
    }
    known
}
