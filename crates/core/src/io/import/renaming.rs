//! Renaming of the actors in an exported key's history, so that no earlier tombstone covers them.
//!
//! A renaming adds a constant to the upper half of each actor's boot count, which no store reaches by
//! counting. The actors thus keep their order, and a key's context shows how it was renamed. Any later import
//! of the same history is renamed in the same way and then merges as usual, so no sibling is duplicated and
//! no counter counts twice.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::model::datatype::request_log::{LoggedRequest, RequestEffect, RequestLog};
use crate::model::datatype::{
    Counter, DataType, DotSet, Entry, FieldValue, Flag, GSet, Hll, Map, RecentAdds, Register, Set, State,
};
use crate::model::id::RequestId;
use crate::model::version::{Actor, Context, Dot, Siblings, Value, Version, VersionVector};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Renaming(u64);

impl Renaming {
    pub const NONE: Self = Self(0);

    /// Returns the latest renaming under which `held` covers any of the history of `exported`.
    pub fn between(exported: &Context, held: &Context) -> Option<Self> {
        let exported = latest_renamings(exported);
        let held = latest_renamings(held);
        exported
            .iter()
            .filter_map(|(actor, own)| Some(held.get(actor)?.saturating_sub(*own)))
            .max()
            .map(Self)
    }

    /// Returns a renaming that has not been used yet. A tombstone reaped under `fence` covers only the
    /// renamings of lower fences, but an export can carry those of another cluster.
    pub fn unused(exported: &Context, fence: u64) -> Self {
        let mut renaming = Self(fence);
        while renaming.collides_with(&exported.0) {
            renaming.0 = renaming.0.wrapping_add(1);
        }
        renaming
    }

    /// Returns whether this renaming turns an actor of `history` into one that it already contains.
    fn collides_with(self, history: &VersionVector) -> bool {
        history
            .actor_entries()
            .iter()
            .any(|dot| history.counter(self.actor(dot.actor)) > 0)
    }

    /// Renames `state`. Each renamed version supersedes its original, which a home may have from another
    /// import.
    pub fn apply(self, state: &Siblings) -> Siblings {
        let has_delete = state.versions().iter().any(|version| !version.is_data_type());
        let renamed = state
            .versions()
            .iter()
            .map(|version| self.version(version, has_delete));
        Siblings::from_versions(renamed.collect())
    }

    fn version(self, version: &Version, has_delete: bool) -> Version {
        let mut past = self.with_renamed(&version.past);
        past.insert(version.dot);
        let value = match &version.value {
            Value::DataType(value) => {
                Value::DataType(Arc::new(self.data_type(value, version.dot, has_delete)))
            }
            other => other.clone(),
        };

        // The request gets a new ID too, because a tombstone also deletes the earlier attempts of a request,
        // whatever their dots.
        let request = RequestId(version.request.0.wrapping_add(u128::from(self.0) << 96));
        Version {
            dot: self.dot(version.dot),
            past,
            request,
            value,
            removed: version.removed.renamed(&|actor| self.actor(actor)),
            ..version.clone()
        }
    }

    fn actor(self, actor: Actor) -> Actor {
        Actor {
            boot: actor.boot.wrapping_add(self.0 << Actor::BOOT_BITS),
            ..actor
        }
    }

    fn dot(self, dot: Dot) -> Dot {
        Dot {
            actor: self.actor(dot.actor),
            ..dot
        }
    }

    fn dots<T: FromIterator<Dot>>(self, dots: &[Dot]) -> T {
        dots.iter().map(|dot| self.dot(*dot)).collect()
    }

    fn with_renamed(self, vector: &VersionVector) -> VersionVector {
        let mut both: VersionVector = self.dots(vector.actor_entries());
        both.join(vector);
        both
    }

    fn data_type(self, value: &DataType, version: Dot, has_delete: bool) -> DataType {
        let state = match &*value.to_state() {
            State::Counter(counter) => State::Counter(self.counter(counter)),
            State::Set(set) => State::Set(self.set(set)),
            State::Map(map) => State::Map(self.map(map)),
            // The exported delete must still find the adds that it had removed.
            State::Hll(hll) if has_delete => {
                let recent = hll.recent_adds().map(|recent| self.recent_adds(recent));
                State::Hll(hll.clone().with_recent_adds(recent))
            }
            State::Hll(hll) => State::Hll(self.hll(hll, value.clock(), version)),
            State::GSet(set) => State::GSet(GSet::new(self.set(set.as_set()))),
        };
        let deferred = value.deferred().renamed(&|actor| self.actor(actor));

        DataType::from_parts(self.with_renamed(value.clock()), state, deferred)
            .with_request_log(self.log(value.request_log()))
            .with_removed_counts(value.removed_counts().renamed(&|actor| self.actor(actor)))
    }

    fn log(self, log: &RequestLog) -> RequestLog {
        let mut renamed = Vec::new();
        for entry in log.entries() {
            let effect = RequestEffect {
                seen: self.dots(entry.effect.seen.entries()),
                replaced: self.dots(&entry.effect.replaced),
                replaced_earlier: self.dots(entry.effect.replaced_earlier.entries()),
                ..RequestEffect::clone(&entry.effect)
            };
            renamed.push(Arc::new(LoggedRequest {
                dot: self.dot(entry.dot),
                // As for a version, no tombstone may take this for an earlier attempt.
                request: entry.request.wrapping_add(self.0),
                second: entry.second,
                effect: Arc::new(effect),
            }));
        }
        RequestLog::new(renamed)
    }

    /// Lists all registers under the new dot of their `version`, which is in `clock`. Under a dot that is not new,
    /// another copy could list other adds.
    fn hll(self, hll: &Hll, clock: &VersionVector, version: Dot) -> Hll {
        let is_own = |dot: &&Dot| dot.actor == version.actor || dot.actor.is_generation_of(version.actor);
        let mut own = clock.actor_entries().iter().filter(is_own);
        match own.find(|dot| dot.counter == version.counter) {
            Some(&dot) if self != Self::NONE => hll.listed_under(self.dot(dot)),
            _ => hll.clone().with_recent_adds(None),
        }
    }

    fn recent_adds(self, recent: &RecentAdds) -> RecentAdds {
        let by_actor = recent.by_actor.iter();
        RecentAdds {
            by_actor: by_actor
                .map(|(actor, adds)| (self.actor(*actor), adds.clone()))
                .collect(),
            forgotten: self.dots(recent.forgotten.entries()),
            required: self.dots(recent.required.entries()),
            marked: self.dots(recent.marked.entries()),
            waiting_since: recent.waiting_since,
        }
    }

    fn counter(self, Counter(counts): &Counter) -> Counter {
        Counter(
            counts
                .iter()
                .map(|(actor, count)| (self.actor(*actor), count.clone()))
                .collect(),
        )
    }

    fn set(self, Set(elements): &Set) -> Set {
        Set(elements
            .iter()
            .map(|(element, dots)| (element.clone(), self.dots::<DotSet>(dots.dots())))
            .collect())
    }

    fn map(self, Map(fields): &Map) -> Map {
        let rename = |entry: &Entry| Entry {
            presence: self.dots(entry.presence.dots()),
            value: self.field(&entry.value),
        };
        Map(fields
            .iter()
            .map(|(field, entry)| (field.clone(), rename(entry)))
            .collect())
    }

    fn field(self, value: &FieldValue) -> FieldValue {
        match value {
            FieldValue::Counter(counter) => FieldValue::Counter(self.counter(counter)),
            FieldValue::Register(Register(values)) => {
                let values = values.iter().map(|(dot, value)| (self.dot(*dot), value.clone()));
                FieldValue::Register(Register(values.collect()))
            }
            FieldValue::Map(map) => FieldValue::Map(self.map(map)),
            FieldValue::Flag(Flag(enabled)) => FieldValue::Flag(Flag(self.dots(enabled.dots()))),
            FieldValue::Set(set) => FieldValue::Set(self.set(set)),
        }
    }
}

/// Maps each original actor to its latest renaming.
fn latest_renamings(context: &Context) -> BTreeMap<Actor, u64> {
    let mut latest = BTreeMap::new();
    // The entries are in order, so the latest renaming of an actor comes last.
    for Dot { actor, .. } in context.0.actor_entries() {
        latest.insert(actor.before_renaming(), actor.boot >> Actor::BOOT_BITS);
    }
    latest
}
