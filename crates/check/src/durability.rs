//! Checks the promise `NoLostAck`: at the end of a run, the replicas hold each acknowledged write, or a later write
//! whose client had seen it.
//!
//! A delete is a write too, but with one exception. The cluster may remove its tombstone once no replica holds anything
//! that the delete had superseded. If no replica holds a delete, it is therefore lost only if a write that its client
//! had seen is still held. Otherwise the tombstone has been reaped, and neither the delete nor the writes that its
//! client had seen are lost.
//!
//! A superseded version can also return for a harmless reason (see
//! [`Explanations::may_return`](crate::Explanations::may_return)). Such a version does not prove that a delete was lost.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Copies, History, Operation, Outcome, WriteId};
use crate::knowledge::{held_by_key, known_to};

/// Returns the lost writes in the order of their ids. `may_return` has the same meaning as in
/// [`Explanations`](crate::Explanations).
pub fn lost<'a>(
    history: &'a History,
    copies: &Copies,
    may_return: &dyn Fn(WriteId) -> bool,
) -> Vec<&'a Operation> {
    let mut held = held_by_key(copies);
    let kept: BTreeMap<&str, BTreeSet<WriteId>> =
        held.iter().map(|(key, held)| (*key, known_to(history, held))).collect();
    let is_kept =
        |write: &Operation| kept.get(write.key.as_str()).is_some_and(|kept| kept.contains(&write.id));
    let missing: Vec<&Operation> = history.acked().filter(|write| !is_kept(write)).collect();
    let keys: BTreeSet<&str> = missing.iter().map(|write| write.key.as_str()).collect();
    held.values_mut().for_each(|held| held.retain(|write| !may_return(*write)));
    let reaped_writes = reaped_writes(history, &held, &keys);
    missing.into_iter().filter(|write| !reaped_writes.contains(&write.id)).collect()
}

/// Returns the deletes in `keys` whose tombstones may have been reaped, and all writes that their clients had seen.
fn reaped_writes(
    history: &History,
    held: &BTreeMap<&str, BTreeSet<WriteId>>,
    keys: &BTreeSet<&str>,
) -> BTreeSet<WriteId> {
    let mut reaped_writes = BTreeSet::new();
    // A later delete has usually seen the earlier ones. If it was reaped, they need no search of their own.
    let deletes: Vec<&Operation> =
        history.writes().filter(|write| write.deletes && write.outcome != Outcome::Refused).collect();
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
