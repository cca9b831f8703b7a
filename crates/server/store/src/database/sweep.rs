//! Scans that skip the entries that earlier scans found to be removed or expired.
//!
//! Removed entries stay in memory and in the tables until a merge drops them, which may never happen. A
//! *sweep* is therefore a scan that remembers each long run of ignored entries as a *vacancy*, which later
//! sweeps skip. A write into a vacancy splits it before the write becomes visible, so no entry is missed.
//!
//! Say that keys 1 to 10,000 were removed. The first sweep steps over all of them. The next one jumps to the
//! end after [`RUN_MIN`] steps. If key 500 is then set again, the vacancy is split around it.
//!
//! Sweeps run concurrently and share their vacancies, so a sweep may omit an entry of its snapshot that has
//! since been removed.
//!
//! Vacancies are kept only in memory. The [survey] finds those in the index before clients need them.

mod additions;
mod survey;
mod vacancies;

use std::collections::BTreeMap;
use std::ops::Bound;

use cartwheel_core::time::WallTime;
use cartwheel_core::version::Expiry;
use parking_lot::{Mutex, MutexGuard};

use self::additions::Additions;
use self::survey::Survey;
use self::vacancies::{Vacancies, Vacancy, successor};
use super::snapshot::Writes;
use super::{
    Change, Database, DatabaseState, EngineError, KEYSPACES, KeyRange, Keyspace, Slice, Snapshot, StoredValue,
};

/// The shortest run of ignored entries that becomes a vacancy. A seek costs about as much as this many steps.
const RUN_MIN: u64 = 16;

/// The entries that a sweep ignores, besides the removed ones.
#[derive(Clone, Copy)]
pub struct Filter {
    pub layer: Layer,
    /// Returns the time from which an entry with this value is ignored. All filters of a layer must agree on
    /// it.
    pub expiry: fn(&[u8]) -> Expiry,
    pub now: WallTime,
}

impl Filter {
    const NONE: Self = Self {
        layer: Layer::Base,
        expiry: |_| Expiry::NEVER,
        now: WallTime(u64::MAX),
    };
}

/// A group of filters that share their vacancies.
#[derive(Clone, Copy)]
pub enum Layer {
    Base,
    /// Filters that ignore at least what the base filters ignore, and can therefore use their vacancies too.
    Strict,
}

#[derive(Default)]
pub(super) struct Sweeps {
    keyspaces: Mutex<[KeyspaceState; KEYSPACES.len()]>,
    pub survey: Survey,
}

#[derive(Default)]
pub(super) struct KeyspaceState {
    /// The vacancies of each [`Layer`], valid as of the last batch.
    layers: [Vacancies; 2],
    /// For each running sweep, the keys that were set after its snapshot.
    running: BTreeMap<u64, Additions>,
}

impl Sweeps {
    /// Removes the keys that `changes` set from all vacancies. The caller must hold the returned guard until
    /// the changes are visible, so that no sweep starts in between.
    pub fn note(&self, changes: &[Change]) -> MutexGuard<'_, [KeyspaceState; KEYSPACES.len()]> {
        let mut all = self.keyspaces.lock();
        self.survey.note(changes);

        for Change { keyspace, key, .. } in changes.iter().filter(|change| change.value.is_some()) {
            let state = &mut all[*keyspace as usize];
            for vacancies in &mut state.layers {
                vacancies.divide(key);
            }
            for additions in state.running.values_mut() {
                additions.note(key);
            }
        }
        all
    }
}

impl Database {
    /// Returns a snapshot and its entries in `range`. Entries that a [`Layer::Base`] filter has ignored may
    /// be omitted.
    pub fn sweep(&self, keyspace: Keyspace, range: KeyRange) -> (Snapshot, Sweep<'_>) {
        let sweep = self.sweep_with(keyspace, range, Filter::NONE);
        (sweep.snapshot.clone(), sweep)
    }

    /// Returns the entries in `range` that `filter` does not ignore.
    pub fn sweep_with(&self, keyspace: Keyspace, range: KeyRange, filter: Filter) -> Sweep<'_> {
        self.shared.sweep(keyspace, range, filter)
    }

    #[cfg(test)]
    pub fn survey(&self) {
        self.shared.survey().expect("readable");
    }
}

impl DatabaseState {
    fn sweep(&self, keyspace: Keyspace, range: KeyRange, filter: Filter) -> Sweep<'_> {
        let sweeps = &self.sweeps;
        let mut all = sweeps.keyspaces.lock();
        let running = &mut all[keyspace as usize].running;
        let id = running.last_key_value().map_or(0, |(last, _)| last + 1);
        running.insert(id, Additions::new(&range));
        let snapshot = Snapshot::of(&self.view(), &self.snapshots);
        drop(all);

        let end = range.1.clone();
        let writes = snapshot.writes(keyspace, range);
        Sweep {
            sweeps,
            id,
            snapshot,
            keyspace,
            end,
            filter,
            writes,
            run: None,
        }
    }
}

/// An iterator over entries that skips known vacancies and records new ones. It ends after an error.
pub struct Sweep<'a> {
    sweeps: &'a Sweeps,
    id: u64,
    snapshot: Snapshot,
    keyspace: Keyspace,
    end: Bound<Vec<u8>>,
    filter: Filter,
    writes: Writes,
    run: Option<Run>,
}

/// The entries that a sweep has ignored since the last one that it returned.
struct Run {
    first: Slice,
    last: Slice,
    /// The end of the last vacancy that the sweep skipped.
    jumped_to: Vec<u8>,
    /// The latest expiry time among the entries.
    since: WallTime,
    steps: u64,
}

impl Iterator for Sweep<'_> {
    type Item = Result<(Slice, Slice), EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.step().transpose()? {
                Ok((key, Some(value))) => return Some(Ok((key, value))),
                Ok((_, None)) => {}
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

impl Sweep<'_> {
    /// Reads one entry. Returns its key, and its value unless it is ignored.
    fn step(&mut self) -> Result<Option<(Slice, Option<Slice>)>, EngineError> {
        let Some((key, value)) = self.writes.next().transpose()? else {
            return Ok(None);
        };

        let value = value.map(StoredValue::into_full);
        // A removed entry is treated as one that has always been expired.
        let expiry = value.as_deref().map_or(Expiry(WallTime(0)), self.filter.expiry);
        if expiry.is_due(self.filter.now) {
            self.ignore(&key, expiry.0);
            return Ok(Some((key, None)));
        }
        self.end_run();
        Ok(Some((key, value)))
    }

    /// Adds an entry to the run, and skips ahead if a long run has reached a vacancy.
    fn ignore(&mut self, key: &Slice, since: WallTime) {
        let run = self.run.get_or_insert_with(|| Run {
            first: key.clone(),
            last: key.clone(),
            jumped_to: Vec::new(),
            since,
            steps: 0,
        });
        run.last = key.clone();
        run.since = run.since.max(since);
        run.steps += 1;
        if !run.steps.is_multiple_of(RUN_MIN) {
            return;
        }

        let all = self.sweeps.keyspaces.lock();
        let layers = &all[self.keyspace as usize].layers[..=self.filter.layer as usize];
        let found = layers.iter().filter_map(|vacancies| vacancies.around(key));
        let valid = found.filter(|vacancy| vacancy.since <= self.filter.now);
        let Some(vacancy) = valid.max_by_key(|vacancy| &vacancy.end) else {
            return;
        };
        run.since = run.since.max(vacancy.since);
        run.jumped_to.clone_from(&vacancy.end);
        drop(all);

        let rest = (Bound::Included(run.jumped_to.clone()), self.end.clone());
        self.writes = self.snapshot.writes(self.keyspace, rest);
    }

    /// Records the run as a vacancy if it is long enough, excluding the keys that were set since the
    /// snapshot.
    fn end_run(&mut self) {
        let Some(run) = self.run.take() else { return };
        if run.steps < RUN_MIN {
            return;
        }

        let mut all = self.sweeps.keyspaces.lock();
        let KeyspaceState { layers, running, .. } = &mut all[self.keyspace as usize];
        let additions = &running[&self.id];
        let end = additions.limit(successor(&run.last).max(run.jumped_to));
        if *run.first >= *end {
            return;
        }

        let vacancies = &mut layers[self.filter.layer as usize];
        let vacancy = Vacancy {
            end: end.clone(),
            since: run.since,
            weight: run.steps,
        };
        vacancies.add(run.first.to_vec(), vacancy, self.filter.now);
        for key in additions.within(&run.first, &end) {
            vacancies.divide(key);
        }
    }
}

impl Drop for Sweep<'_> {
    fn drop(&mut self) {
        self.end_run();
        self.sweeps.keyspaces.lock()[self.keyspace as usize]
            .running
            .remove(&self.id);
    }
}

#[cfg(test)]
mod tests;
