//! Keeps a counter from adding an imported count to a later copy of itself.
//!
//! An [import](crate::io::import) can rename the actors of a counter. If a stale disk then brings back a
//! later state of that counter, one history is present under two names. A count includes all earlier ones of
//! its actor, so only the latest may be read. The exception is an actor that has started from zero after a
//! delete.
//!
//! The earlier count stays in the store, because a delete of the later one may still arrive.

use alloc::vec::Vec;

use super::{Counter, DataType, FieldValue, Kind, Map, State};
use crate::model::version::{Dot, VersionVector};

impl DataType {
    /// Returns this value without the counts that others include, or `None` if it can have no such counts.
    /// `deleted` is what its siblings have deleted.
    pub(super) fn without_included_counts(&self, deleted: &VersionVector) -> Option<Self> {
        let clock = self.clock.entries();
        let renamed = clock
            .iter()
            .filter(|dot| dot.actor != dot.actor.before_renaming());
        let overtaken: VersionVector = renamed
            .filter(|dot| clock.iter().any(|other| follows(*other, **dot)))
            .copied()
            .collect();
        if overtaken.is_empty() || !matches!(self.kind(), Kind::Counter | Kind::Map) {
            return None;
        }

        let deleted = deleted.with_generations_of(&self.clock);
        let mut value = self.clone();
        value.state.change(
            |selection| selection.add_written_by(&overtaken),
            |state| match state {
                State::Counter(counter) => counter.remove_included_counts(&deleted),
                State::Map(map) => map.remove_included_counts(&deleted),
                State::Set(_) | State::Hll(_) | State::GSet(_) => {}
            },
        );
        Some(value)
    }
}

impl Counter {
    fn remove_included_counts(&mut self, deleted: &VersionVector) {
        let dots: Vec<Dot> = self.dots().collect();
        for &dot in &dots {
            if dots.iter().any(|&later| includes(later, dot, deleted)) {
                self.0.remove(&dot.actor);
            }
        }
    }
}

impl Map {
    fn remove_included_counts(&mut self, deleted: &VersionVector) {
        for entry in self.0.values_mut() {
            match &mut entry.value {
                FieldValue::Counter(counter) => counter.remove_included_counts(deleted),
                FieldValue::Map(map) => map.remove_included_counts(deleted),
                FieldValue::Register(_) | FieldValue::Flag(_) | FieldValue::Set(_) => {}
            }
        }
    }
}

/// Returns whether the count at `later` includes the one at `dot`: it follows it, and that count was not
/// deleted under the name of `later`.
fn includes(later: Dot, dot: Dot, deleted: &VersionVector) -> bool {
    let renamed = Dot {
        actor: later.actor,
        ..dot
    };
    follows(later, dot) && !deleted.contains(renamed)
}

/// Returns whether `later` comes after `dot` in the history of one actor. Of two names for the same dot, the
/// higher one does.
fn follows(later: Dot, dot: Dot) -> bool {
    later.actor.before_renaming() == dot.actor.before_renaming()
        && (later.counter, later.actor) > (dot.counter, dot.actor)
}
