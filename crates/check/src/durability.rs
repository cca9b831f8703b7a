//! The `NoLostAck` invariant: at the end of a run, the replicas hold every acknowledged write, or a later
//! write whose client had seen it.
//!
//! Deletes count as writes, with one exception: the cluster may reap a tombstone once no replica holds
//! anything that the delete superseded. A delete that no replica holds is therefore lost only if a write its
//! client had seen is still held. Otherwise the tombstone was reaped, and neither the delete nor the writes
//! its client had seen count as lost.
//!
//! A superseded version can also reappear for a harmless reason (see
//! [`Explanations::may_return`](crate::Explanations::may_return)). Such a version does not prove that a
//! delete was lost.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Copies, History, Operation, Outcome, WriteId};
use crate::knowledge::{held_by_key, known_to};

/// Returns the acknowledged writes that were lost, in ID order. See
/// [`Explanations::may_return`](crate::Explanations::may_return) for `may_return`.
pub fn lost<'a>(
    history: &'a History,
    copies: &Copies,
    may_return: &dyn Fn(WriteId) -> bool,
) -> Vec<&'a Operation> {
    let mut held = held_by_key(copies);
    let kept: BTreeMap<&str, BTreeSet<WriteId>> = held
        .iter()
        .map(|(key, held)| (*key, known_to(history, held)))
        .collect();
    let is_kept = |write: &Operation| {
        kept.get(write.key.as_str())
            .is_some_and(|kept| kept.contains(&write.id))
    };
    let missing: Vec<&Operation> = history.acked().filter(|write| !is_kept(write)).collect();

    // A missing write is not lost if it went with a reaped tombstone. Versions that may harmlessly return are
    // no evidence against that.
    for versions in held.values_mut() {
        versions.retain(|write| !may_return(*write));
    }
    let keys: BTreeSet<&str> = missing.iter().map(|write| write.key.as_str()).collect();
    let reaped_writes = reaped_writes(history, &held, &keys);

    missing
        .into_iter()
        .filter(|write| !reaped_writes.contains(&write.id))
        .collect()
}

/// Returns the deletes in `keys` whose tombstones may have been reaped, and all writes that their clients had
/// seen.
fn reaped_writes(
    history: &History,
    held: &BTreeMap<&str, BTreeSet<WriteId>>,
    keys: &BTreeSet<&str>,
) -> BTreeSet<WriteId> {
    let deletes: Vec<&Operation> = history
        .writes()
        .filter(|write| write.deletes && write.outcome != Outcome::Refused)
        .collect();

    // Newest first: a later delete has usually seen the earlier ones, so if it was reaped, they can be
    // skipped.
    let mut reaped_writes = BTreeSet::new();
    for delete in deletes.into_iter().rev() {
        let key = delete.key.as_str();
        if reaped_writes.contains(&delete.id) || !keys.contains(key) {
            continue;
        }

        let had_seen = known_to(history, &delete.seen);
        if held.get(key).is_none_or(|held| held.is_disjoint(&had_seen)) {
            reaped_writes.insert(delete.id);
            reaped_writes.extend(had_seen);
        }
    }
    reaped_writes
}
