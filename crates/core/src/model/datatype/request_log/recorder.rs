//! Builds the log entry of an operation while it is being applied.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::places::{OVERWRITES_MAX, PlaceHash};
use super::removed_increments::RemovedIncrement;
use super::{CounterPaths, LoggedRequest, RequestEffect, RequestLog};
use crate::model::datatype::counter::{CountedRequest, Memory};
use crate::model::datatype::{Counter, DataType, Edit, Field, Op};
use crate::model::encodings::attempt::RequestHash;
use crate::model::version::{Dot, VersionVector};

/// The most overwritten dots of one actor that an entry lists one by one.
const REPLACED_MAX: usize = OVERWRITES_MAX;

pub(in crate::model::datatype) struct Recorder<'a> {
    edit: &'a Edit<'a>,
    request: u64,
    log: RequestLog,
    /// The entries that the operation has changed or added.
    changed: BTreeMap<Dot, Arc<LoggedRequest>>,
    /// The entries that counters must know: the disputed ones, and the earlier attempts of this request.
    relevant: Vec<Arc<LoggedRequest>>,
    /// The increments that the editing actor has yet to subtract.
    removed: Vec<RemovedIncrement>,
    memory: Memory,
    replaced: BTreeSet<Dot>,
    /// The replaced dots with their places. Stops growing once there are too many to record.
    overwrites: Vec<(Dot, PlaceHash)>,
    places_written: usize,
    increments: BTreeMap<Vec<Field>, Increment>,
}

#[derive(Default)]
struct Increment {
    amount: i64,
    /// See [`RequestEffect::count_gaps`].
    gap: u64,
}

impl<'a> Recorder<'a> {
    /// Starts the entry of `edit`. `deleted` is what the siblings of `value` have deleted.
    pub fn new(value: &DataType, edit: &'a Edit<'a>, deleted: &VersionVector) -> Self {
        let RequestHash(request) = RequestHash::of(edit.request);

        let mut relevant = value.disputed_requests();
        relevant.retain(|entry| entry.request != request);
        relevant.extend(value.log.attempts_of([request]).into_iter().cloned());

        let mut removed = value.removed_increments(deleted, edit.retries);
        removed.retain(|increment| increment.attempt.actor == edit.dot.actor);

        let memory = if edit.limits.logs_requests {
            let own = value.log.chunks_of(edit.dot.actor.node);
            Memory::Log {
                requests: own.map(|chunk| chunk.counted.len()).sum(),
            }
        } else {
            Memory::Counts
        };

        Self {
            edit,
            request,
            log: value.log.clone(),
            changed: BTreeMap::new(),
            relevant,
            removed,
            memory,
            replaced: BTreeSet::new(),
            overwrites: Vec::new(),
            places_written: 0,
            increments: BTreeMap::new(),
        }
    }

    /// Returns whether the value already contains an attempt of this request.
    pub fn is_repeat(&self) -> bool {
        self.relevant.iter().any(|entry| entry.request == self.request)
    }

    /// Records that the operation writes to `place`, which had `dots`.
    pub fn write<'b>(&mut self, place: impl Fn() -> PlaceHash, dots: impl IntoIterator<Item = &'b Dot>) {
        self.places_written += 1;
        for &dot in dots.into_iter().filter(|dot| **dot != self.edit.dot) {
            self.replaced.insert(dot);
            if self.overwrites.len() <= OVERWRITES_MAX {
                self.overwrites.push((dot, place()));
            }
        }
    }

    /// Records that the operation overwrites `dots`, if it has no places.
    pub fn replace<'b>(&mut self, dots: impl IntoIterator<Item = &'b Dot>) {
        self.replaced
            .extend(dots.into_iter().filter(|dot| **dot != self.edit.dot));
    }

    /// Adds `amount` to the counter at `path`, unless it has counted this request before.
    pub fn increment(&mut self, counter: &mut Counter, path: &[Field], amount: i64) {
        let dot = self.edit.dot;
        let previous = counter.0.get(&dot.actor).map(|count| count.counter);
        let logged: Vec<CountedRequest> = self
            .relevant
            .iter()
            .filter_map(|entry| entry.counted_in(counter, path))
            .collect();
        let Some(mut subtracted) = counter.increment_in_map(self.edit, amount, &logged, self.memory) else {
            return;
        };

        for RemovedIncrement { attempt, .. } in self.removed.extract_if(.., |removed| removed.path == path) {
            if previous.is_some() && !subtracted.contains(&attempt.request) {
                counter.subtract_attempt(&attempt);
                subtracted.push(attempt.request);
            }
        }

        if previous.is_none() {
            self.revise(path, None, |_| true);
        } else if !subtracted.is_empty() {
            self.revise(path, Some(0), |request| subtracted.contains(&request));
        }

        let increment = self.increments.entry(path.to_vec()).or_default();
        if previous == Some(dot.counter) {
            // The operation lists this counter more than once.
            increment.amount = increment.amount.saturating_add(amount);
        } else {
            increment.amount = amount;
            increment.gap = previous.map_or(0, |counter| dot.counter.saturating_sub(counter));
        }
    }

    /// Sets the amount at `path` for those requests of the editing actor that are `is_selected`.
    fn revise(&mut self, path: &[Field], amount: Option<i64>, is_selected: impl Fn(u64) -> bool) {
        let actor = self.edit.dot.actor;
        let counted = self
            .log
            .chunks_of(actor.node)
            .filter(|chunk| !chunk.counted.is_empty());
        for entry in counted.flat_map(|chunk| &chunk.entries) {
            if entry.dot.actor == actor
                && is_selected(entry.request)
                && let Some(index) = entry.effect.counters.position(path)
                && self.changed.get(&entry.dot).unwrap_or(entry).effect.amounts[index].is_some()
            {
                let changed = self.changed.entry(entry.dot).or_insert_with(|| Arc::clone(entry));
                let effect = changed.effect_mut();
                effect.amounts[index] = amount;
                effect.revision += 1;
            }
        }
    }

    /// Returns the log after the operation. `clock` is that of the value before it.
    pub fn finish(mut self, clock: &VersionVector) -> RequestLog {
        let edit = self.edit;
        let writes_content = match &edit.mutation.op {
            Op::Set(op) => !op.adds.is_empty(),
            Op::Map(op) => !op.updates.is_empty(),
            Op::GSet(adds) | Op::Hll { adds, .. } => !adds.is_empty(),
            Op::Counter(_) => false,
        };
        if !writes_content || !edit.limits.logs_requests || edit.request.is_anonymous() {
            return self.log.with_entries(self.changed.into_values());
        }

        let mut count_gaps: Vec<u64> = self.increments.values().map(|increment| increment.gap).collect();
        while matches!(count_gaps[..], [.., before, last] if before == last) {
            count_gaps.pop();
        }

        let (replaced, replaced_earlier) = split_latest(self.replaced);
        let mut overwrites = Vec::new();
        if self.places_written + self.increments.len() > 1 && self.overwrites.len() <= OVERWRITES_MAX {
            for (dot, place) in self.overwrites {
                let index = replaced.binary_search(&dot).expect("so few dots are all listed");
                overwrites.push(place.overwrite(index));
            }
        }

        let effect = RequestEffect {
            attempt: edit.attempt,
            seen: if edit.attempt > 0 {
                clock.clone()
            } else {
                VersionVector::EMPTY
            },
            replaced,
            replaced_earlier,
            overwrites,
            amounts: self
                .increments
                .values()
                .map(|increment| Some(increment.amount))
                .collect(),
            counters: Arc::new(CounterPaths::new(self.increments.into_keys().collect())),
            count_gaps,
            revision: 0,
            is_withdrawn: false,
        };
        let entry = LoggedRequest {
            dot: edit.dot,
            request: self.request,
            second: edit.second,
            effect: Arc::new(effect),
        };
        self.changed.insert(edit.dot, Arc::new(entry));
        self.log.with_entries(self.changed.into_values())
    }
}

/// Returns the latest [`REPLACED_MAX`] dots of each actor, and a vector that covers the others.
fn split_latest(dots: BTreeSet<Dot>) -> (Vec<Dot>, VersionVector) {
    let dots: Vec<Dot> = dots.into_iter().collect();
    let mut latest = Vec::new();
    let mut earlier = Vec::new();
    for own in dots.chunk_by(|one, next| one.actor == next.actor) {
        let (older, newer) = own.split_at(own.len().saturating_sub(REPLACED_MAX));
        latest.extend_from_slice(newer);
        earlier.extend(older.last().copied());
    }
    (latest, earlier.into_iter().collect())
}
