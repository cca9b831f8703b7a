//! Lets periodic scans jump over the entries that earlier scans have found removed.
//!
//! A *sweep* takes entries from a keyspace again and again, and these are then removed. Removed entries stay in the memory and in
//! the tables until a merge drops them, which on an idle node may never happen. So a sweep remembers each long run of them as a
//! *vacancy*: a range without entries. A write into a vacancy divides it before the next sweep begins, so no entry is missed.
//!
//! Vacancies are only in memory. The first sweep after a start finds them again.

mod vacancies;

use std::mem;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::{Mutex, MutexGuard};

use self::vacancies::{BYTES_MAX, Vacancies, memory_of, successor};
use super::snapshot::Writes;
use super::{Change, Database, EngineError, KEYSPACES, KeyRange, Keyspace, Slice, Snapshot};
use crate::sync::lock;

/// A seek costs about as much as this many steps, so a shorter run of removed entries is no vacancy.
const RUN_MIN: usize = 16;

#[derive(Default)]
pub(super) struct Sweeps {
    /// A sweep holds the lock of its keyspace until it ends.
    vacancies: [Mutex<Vacancies>; KEYSPACES.len()],
    additions: Mutex<AllAdditions>,
}

/// `None`: the keyspace had no sweep yet, or more additions than the memory holds. Its vacancies are then invalid.
type AllAdditions = [Option<Additions>; KEYSPACES.len()];

/// The keys that were set since the last sweep of a keyspace began.
pub(super) struct Additions {
    /// No sweep has gone beyond this bound, so the keys behind it do not matter.
    horizon: Bound<Vec<u8>>,
    keys: Vec<Slice>,
    bytes: usize,
}

impl Sweeps {
    /// The caller must hold the result until the changes are visible, so that no sweep begins in between.
    pub fn note(&self, changes: &[Change]) -> MutexGuard<'_, AllAdditions> {
        let mut all = lock(&self.additions);
        for Change { keyspace, key, .. } in changes.iter().filter(|change| change.value.is_some()) {
            let slot = &mut all[*keyspace as usize];
            let Some(additions) = slot.as_mut().filter(|it| is_within(key, &it.horizon)) else { continue };
            additions.keys.push(key.clone());
            additions.bytes += memory_of(key);
            slot.take_if(|it| it.bytes > BYTES_MAX);
        }
        all
    }
}

impl Database {
    /// Returns a snapshot, and its entries in `range`. Another sweep of the keyspace waits until this one is dropped.
    pub fn sweep(&self, keyspace: Keyspace, range: KeyRange) -> (Snapshot, Sweep<'_>) {
        let mut vacancies = lock(&self.shared.sweeps.vacancies[keyspace as usize]);
        let mut all = lock(&self.shared.sweeps.additions);
        let (slot, end) = (&mut all[keyspace as usize], range.1.clone());
        let added = slot.as_mut().map(|it| mem::take(&mut it.keys));
        let horizon = slot.take().map_or(end.clone(), |it| later(it.horizon, end.clone()));
        *slot = Some(Additions { horizon, keys: Vec::new(), bytes: 0 });
        let snapshot = self.snapshot();
        drop(all);
        match added {
            Some(keys) => keys.iter().for_each(|key| vacancies.divide(key)),
            None => *vacancies = Vacancies::default(),
        }
        let writes = snapshot.writes(keyspace, range);
        (snapshot.clone(), Sweep { snapshot, keyspace, end, writes, vacancies, steps: 0 })
    }
}

/// This iterator ends after an error.
pub struct Sweep<'a> {
    snapshot: Snapshot,
    keyspace: Keyspace,
    end: Bound<Vec<u8>>,
    writes: Writes,
    vacancies: MutexGuard<'a, Vacancies>,
    /// The number of removed entries that the sweep has read.
    steps: usize,
}

impl Iterator for Sweep<'_> {
    type Item = Result<(Slice, Slice), EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (before, mut first, mut vacancy) = (self.steps, None, None::<Range<Vec<u8>>>);
        let entry = loop {
            let removed = match self.writes.next() {
                Some(Ok((key, None))) => key,
                Some(Ok((key, Some(value)))) => break Some(Ok((key, value.into_whole()))),
                Some(Err(error)) => break Some(Err(error)),
                None => break None,
            };
            self.steps += 1;
            let first = first.get_or_insert_with(|| removed.clone());
            if (self.steps - before).is_multiple_of(RUN_MIN) {
                vacancy = Some(first.to_vec()..self.jump(&removed));
            }
        };
        vacancy.into_iter().for_each(|vacancy| self.vacancies.add(vacancy));
        entry
    }
}

impl Sweep<'_> {
    /// Goes to the end of the vacancy of the key `removed`, if it lies in one. It returns the first key that may have an entry.
    fn jump(&mut self, removed: &[u8]) -> Vec<u8> {
        let Some(next) = self.vacancies.end_of(removed) else { return successor(removed) };
        self.writes = self.snapshot.writes(self.keyspace, (Bound::Included(next.to_vec()), self.end.clone()));
        next.to_vec()
    }
}

fn is_within(key: &[u8], end: &Bound<Vec<u8>>) -> bool {
    RangeBounds::<[u8]>::contains(&(Bound::Unbounded, end.as_ref().map(Vec::as_slice)), key)
}

/// Returns an upper bound that includes all keys of the two others.
fn later(one: Bound<Vec<u8>>, other: Bound<Vec<u8>>) -> Bound<Vec<u8>> {
    use Bound::{Excluded, Included, Unbounded};
    match (one, other) {
        (Included(one) | Excluded(one), Included(other) | Excluded(other)) => Included(one.max(other)),
        _ => Unbounded,
    }
}

#[cfg(test)]
mod tests;
