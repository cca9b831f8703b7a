//! Removes exactly the increments that a client has seen.
//!
//! A [`Count`] is the sum of one actor's increments, under the dot of the latest. A delete or remove drops the
//! counts whose dots it has seen. But a count that has grown since has a later dot, and still includes the
//! increments that were seen.
//!
//! | event | count of A | removed | value |
//! |---|---|---|---|
//! | A adds 10, and a client reads that. | 10 at `A:1` | | 10 |
//! | The client deletes the key at B. | | 10 up to `A:1` | |
//! | Meanwhile, A adds 1. | 11 at `A:2` | | |
//! | The two versions meet. | 11 at `A:2` | 10 up to `A:1` | 1 |
//!
//! So **a write keeps the total of each count that it removes, and every merge subtracts that from later copies
//! of the count.** A tombstone or plain value keeps the totals for a whole key, and a map those of its removed
//! fields. A write that replaces either inherits them. A write that cannot know the totals is refused.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::hash::{Hash, Hasher};

use super::counter::{COUNT_BYTES, CountPrefix};
use super::{
    Counter, DataType, DeferredRemovals, Field, FieldValue, Form, Kind, Map, Refusal, RequestLog, State,
};
use crate::model::version::{Actor, Dot, VersionVector};

/// The number of totals that a write inherits, beside those of the counts that it removes itself.
pub const INHERITED_TOTALS_MAX: usize = 1_024;

/// An upper bound on the size of a total or a field without its name, both in memory and encoded.
const PART_BYTES: u64 = 160;
/// The memory of the first node of a field's map, however few entries it has.
const NODE_BYTES: u64 = 800;

/// The totals of the counts that were removed from one key, and for a delete also the deferred removes of
/// the value that it has replaced. It is cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemovedCounts(Option<Arc<Totals>>, Option<Arc<DeferredRemovals>>);

/// The removed totals of one counter, or of all counters within a map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Totals {
    pub counts: BTreeMap<Actor, CountPrefix>,
    pub fields: BTreeMap<Field, Totals>,
}

impl From<Totals> for RemovedCounts {
    fn from(totals: Totals) -> Self {
        Self((!totals.is_empty()).then(|| Arc::new(totals)), None)
    }
}

/// Hashes nothing if empty, so that the versions and values of other releases keep their hashes.
impl Hash for RemovedCounts {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if let Some(totals) = &self.0 {
            totals.hash(state);
        }
        if let Some(deferred) = &self.1 {
            deferred.hash(state);
        }
    }
}

impl RemovedCounts {
    pub const NONE: Self = Self(None, None);

    pub fn totals(&self) -> Option<&Totals> {
        self.0.as_deref()
    }

    pub fn deferred(&self) -> Option<&DeferredRemovals> {
        self.1.as_deref()
    }

    #[must_use]
    pub fn with_deferred(self, deferred: DeferredRemovals) -> Self {
        Self(self.0, (!deferred.is_empty()).then(|| Arc::new(deferred)))
    }

    /// Keeps the later of two totals of one count.
    pub(crate) fn join(&mut self, other: &Self) {
        if let Some(deferred) = other.deferred() {
            Arc::make_mut(self.1.get_or_insert_default()).join(deferred);
        }
        match (&mut self.0, &other.0) {
            (_, None) => {}
            (None, Some(_)) => self.0.clone_from(&other.0),
            (Some(own), Some(added)) if own == added => {}
            (Some(own), Some(added)) => Arc::make_mut(own).join(added),
        }
    }

    /// Returns these totals under other names of their actors.
    pub(crate) fn renamed(&self, rename: &impl Fn(Actor) -> Actor) -> Self {
        let deferred = self.deferred().map(|deferred| Arc::new(deferred.renamed(rename)));
        Self(
            self.totals().map(|totals| Arc::new(totals.renamed(rename))),
            deferred,
        )
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        self.totals()
            .map_or(0, |totals| totals.bytes(PART_BYTES, PART_BYTES + NODE_BYTES))
    }

    /// Counts a total and a field as a counter and a map count theirs.
    #[inline]
    pub(crate) fn value_bytes(&self) -> u64 {
        self.totals().map_or(0, |totals| totals.bytes(COUNT_BYTES, 0))
    }

    pub(crate) fn len(&self) -> usize {
        self.totals().map_or(0, |totals| totals.dots().len())
    }

    /// Drops the totals of the actors that `copy`, from another copy of the same version, has forgotten.
    pub(crate) fn forget_with(&mut self, copy: &Self) {
        if self.0 != copy.0 {
            let dots = copy.totals().map(Totals::dots).unwrap_or_default();
            let actors: BTreeSet<Actor> = dots.iter().map(|dot| dot.actor).collect();
            self.retain(&|dot| actors.contains(&dot.actor));
        }
    }

    /// Drops the totals of `actor`, which has subtracted them, and whose later counts replace all earlier ones.
    pub(crate) fn forget(&mut self, actor: Actor) {
        self.retain(&|dot| dot.actor != actor);
    }

    /// Drops all but about [`INHERITED_TOTALS_MAX`] totals. First go those of actors whose node has moved on to
    /// another in `clock`, and then the oldest of the actors that have the most.
    pub(crate) fn limit(&mut self, clock: &VersionVector) {
        let Some(totals) = self.totals() else { return };
        let mut dots = totals.dots();
        if dots.len() <= INHERITED_TOTALS_MAX {
            return;
        }

        dots.sort_unstable_by_key(|dot| Reverse(*dot));
        let mut ranked = Vec::new();
        for own in dots.chunk_by(|one, next| one.actor == next.actor) {
            let actor = own[0].actor;
            let is_successor = |other: &Dot| other.actor.node == actor.node && other.actor.boot > actor.boot;
            let has_ended = clock.entries().iter().any(is_successor);
            ranked.extend(own.iter().enumerate().map(|(age, dot)| (has_ended, age, *dot)));
        }
        ranked.sort_unstable();

        // One update can change many counters under one dot. Their totals go together.
        let dropped: BTreeSet<Dot> = ranked[INHERITED_TOTALS_MAX..]
            .iter()
            .map(|(.., dot)| *dot)
            .collect();
        self.retain(&|dot| !dropped.contains(&dot));
    }

    /// Drops the totals of each generation that has a successor within `seen`. Its counts cannot grow any more, so
    /// a write with that causal history removes them whole.
    pub(crate) fn forget_ended_generations(&mut self, seen: &VersionVector) {
        let dots = self.totals().map(Totals::dots).unwrap_or_default();
        for lane in seen.entries() {
            let is_seen = |dot: &Dot| dot.actor.is_generation_of(lane.actor) && dot.counter <= lane.counter;
            if let Some(latest) = dots.iter().copied().filter(is_seen).max_by_key(|dot| dot.counter) {
                self.retain(&|dot| !is_seen(&dot) || dot.actor == latest.actor);
            }
        }
    }

    fn retain(&mut self, is_kept: &impl Fn(Dot) -> bool) {
        if let Some(totals) = self.totals()
            && !totals.dots().into_iter().all(is_kept)
        {
            let mut kept = totals.clone();
            kept.retain(is_kept);
            self.0 = Self::from(kept).0;
        }
    }
}

impl Totals {
    /// Returns the dot up to which each count was removed.
    pub fn dots(&self) -> Vec<Dot> {
        let own = self.counts.iter().map(|(&actor, prefix)| Dot {
            actor,
            counter: prefix.counter,
        });
        own.chain(self.fields.values().flat_map(Self::dots)).collect()
    }

    fn is_empty(&self) -> bool {
        self.counts.is_empty() && self.fields.is_empty()
    }

    fn join(&mut self, other: &Self) {
        for (&actor, &prefix) in &other.counts {
            let own = self.counts.entry(actor).or_insert(prefix);
            *own = prefix.max(*own);
        }
        for (field, totals) in &other.fields {
            self.fields.entry(field.clone()).or_default().join(totals);
        }
    }

    fn retain(&mut self, is_kept: &impl Fn(Dot) -> bool) {
        self.counts.retain(|&actor, prefix| {
            is_kept(Dot {
                actor,
                counter: prefix.counter,
            })
        });
        self.fields.retain(|_, totals| {
            totals.retain(is_kept);
            !totals.is_empty()
        });
    }

    fn renamed(&self, rename: &impl Fn(Actor) -> Actor) -> Self {
        let counts = self
            .counts
            .iter()
            .map(|(&actor, &prefix)| (rename(actor), prefix));
        let fields = self.fields.iter();
        Self {
            counts: counts.collect(),
            fields: fields
                .map(|(field, totals)| (field.clone(), totals.renamed(rename)))
                .collect(),
        }
    }

    fn bytes(&self, count_bytes: u64, field_bytes: u64) -> u64 {
        let of_field = |(field, totals): (&Field, &Self)| {
            field_bytes + field.name.len() as u64 + totals.bytes(count_bytes, field_bytes)
        };
        count_bytes * self.counts.len() as u64 + self.fields.iter().map(of_field).sum::<u64>()
    }

    /// Calls `visit` with the path and the totals of each counter.
    fn visit<'a>(&'a self, path: &mut Vec<Field>, visit: &mut impl FnMut(&[Field], &'a Self)) {
        if !self.counts.is_empty() {
            visit(path, self);
        }
        for (field, totals) in &self.fields {
            path.push(field.clone());
            totals.visit(path, visit);
            path.pop();
        }
    }
}

/// Collects the totals that a delete or remove must keep.
pub(super) struct Collector<'a> {
    /// What its client had seen, or `None` for everything.
    seen: Option<&'a VersionVector>,
    log: &'a RequestLog,
    totals: Totals,
}

impl<'a> Collector<'a> {
    pub fn new(seen: Option<&'a VersionVector>, log: &'a RequestLog) -> Self {
        Self {
            seen,
            log,
            totals: Totals::default(),
        }
    }

    pub fn finish(self) -> RemovedCounts {
        self.totals.into()
    }

    /// Adds the counters in `field` of `map`, which is at `path`.
    pub fn add_field(&mut self, map: &Map, field: &Field, path: &mut Vec<Field>) -> Result<(), Refusal> {
        let Some(entry) = map.0.get(field) else {
            return Ok(());
        };
        path.push(field.clone());
        match &entry.value {
            FieldValue::Counter(counter) => self.add_counter(counter, path)?,
            FieldValue::Map(inner) => self.add_map(inner, path)?,
            FieldValue::Register(_) | FieldValue::Flag(_) | FieldValue::Set(_) => {}
        }
        path.pop();
        Ok(())
    }

    fn add_map(&mut self, map: &Map, path: &mut Vec<Field>) -> Result<(), Refusal> {
        map.0
            .keys()
            .try_for_each(|field| self.add_field(map, field, path))
    }

    fn add_counter(&mut self, counter: &Counter, path: &[Field]) -> Result<(), Refusal> {
        for (&actor, count) in &counter.0 {
            let seen = self.seen.map_or(u64::MAX, |seen| seen.counter(actor));
            if !count.includes_changes_up_to(seen) {
                continue;
            }

            let added = count
                .added_since(seen)
                .or_else(|| self.log.added_since(seen, count.dot(actor), path))
                .ok_or(Refusal::Changed)?;
            let mut totals = &mut self.totals;
            for field in path {
                totals = totals.fields.entry(field.clone()).or_default();
            }
            totals.counts.insert(actor, count.prefix(seen, added));
        }
        Ok(())
    }
}

impl DataType {
    /// Returns the totals of the fields that were removed from this map, until their actors have subtracted them.
    pub fn removed_counts(&self) -> &RemovedCounts {
        &self.removed
    }

    #[must_use]
    pub fn with_removed_counts(self, removed: RemovedCounts) -> Self {
        Self { removed, ..self }
    }

    /// Returns the totals of the counts that a delete with the context `seen` removes.
    pub(crate) fn counts_seen_by(&self, seen: &VersionVector) -> Result<RemovedCounts, Refusal> {
        if !self.kind().has_counts() {
            return Ok(RemovedCounts::NONE);
        }

        let seen = seen.with_generations_of(&self.clock);
        let mut collector = Collector::new(Some(&seen), &self.log);
        match &*self.to_state() {
            State::Counter(counter) => collector.add_counter(counter, &[])?,
            State::Map(map) => collector.add_map(map, &mut Vec::new())?,
            State::Set(_) | State::Hll(_) | State::GSet(_) => {}
        }
        Ok(collector.finish())
    }
}

impl Kind {
    fn has_counts(self) -> bool {
        matches!(self, Self::Counter | Self::Map)
    }
}

impl Form {
    /// Subtracts the `removed` totals from the counts that still include them.
    pub(super) fn subtract(&mut self, removed: &RemovedCounts) {
        let Some(removed) = removed.totals() else {
            return;
        };

        let mut found = Vec::new();
        removed.visit(&mut Vec::new(), &mut |path, totals| {
            if self
                .counter(path)
                .is_some_and(|counter| counter.includes_any(&totals.counts))
            {
                found.push((path.to_vec(), &totals.counts));
            }
        });
        if found.is_empty() {
            return;
        }

        self.change(
            |selection| selection.add_fields(found.iter().map(|(path, _)| &path[..])),
            |state| {
                for (path, prefixes) in &found {
                    if let Some(counter) = state.counter_mut(path) {
                        counter.remove_prefixes(prefixes);
                    }
                }
            },
        );
    }
}
