//! Lets a remove cover the attempts that it has missed, of the numbered requests that it has seen.
//!
//! | event | node A | node B |
//! |---|---|---|
//! | A adds milk for request R, and its response is lost. | milk `A:1` | |
//! | Another client reads the milk, and removes it. | nothing | |
//! | R is retried on B, which has missed both. | | milk `B:1` |
//!
//! A merge would keep `B:1`, like any add that is concurrent with a remove. But the logs show that it repeats
//! `A:1`. So **what was removed from one attempt is removed from all**. A remove with a context shows that by the
//! attempts that its client had seen. Once a remove has been applied, its version shows it by having logged an
//! attempt, and lacking the element, flag or field.
//!
//! As in a [withdrawal](super::withdrawal), an attempt stays if it has overwritten an add that the remove had not
//! seen, because it stands for that add.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::{LoggedRequest, RequestLog};
use crate::model::datatype::dots::DotStore;
use crate::model::datatype::{DataType, Entry, Field, FieldValue, Map, Removal, RemovalTarget, Set, State};
use crate::model::encodings::attempt::RequestHash;
use crate::model::version::{Dot, VersionVector, WriteHash};

impl DataType {
    /// Applies `removals` to the attempts that their context `seen` has missed.
    pub(in crate::model::datatype) fn remove_missed_attempts(
        &mut self,
        removals: &[Removal],
        seen: &VersionVector,
    ) {
        if removals.is_empty() {
            return;
        }
        let dots = self.log.attempts_missed_by(seen, &self.log);
        if dots.is_empty() {
            return;
        }

        self.state.change(
            |selection| removals.iter().for_each(|removal| selection.add_removal(removal)),
            |state| {
                for removal in removals {
                    state.remove_attempts_from(removal, &dots);
                }
            },
        );
    }

    /// Applies the removes in `version`, which has been merged into this value, to the attempts that it has missed.
    pub(in crate::model::datatype) fn remove_attempts_missed_by(&mut self, version: &Self) {
        for (awaited, removal) in version.deferred.removals() {
            self.remove_missed_attempts(core::slice::from_ref(removal), &awaited);
        }

        let dots = self.log.attempts_missed_by(&version.clock, &version.log);
        if dots.is_empty() {
            return;
        }
        let kept = version.to_state();
        self.state.change(
            |selection| selection.add_with_dots(&dots),
            |state| match (state, &*kept) {
                (State::Set(set), State::Set(kept)) => set.remove_attempts(&dots, Some(kept)),
                (State::Map(map), State::Map(kept)) => map.remove_attempts(&dots, Some(kept)),
                _ => {}
            },
        );
    }

    /// Removes from a grow-only set the attempts that the deletes among its siblings have missed. Its merge is a
    /// union, so they can return with each one.
    pub(in crate::model::datatype) fn delete_missed_attempts(&mut self, deleted: &VersionVector) {
        let dots = self
            .log
            .attempts_missed_by(&deleted.with_generations_of(&self.clock), &self.log);
        if dots.is_empty() {
            return;
        }
        self.state.change(
            |selection| selection.add_with_dots(&dots),
            |state| {
                if let State::GSet(set) = state {
                    set.remove_attempts(&dots);
                }
            },
        );
    }
}

impl RequestLog {
    /// Returns the attempts outside `seen` whose requests are within it, by its receipts, its attempt entries or
    /// the log `known`. Leaves out those that stand for another add.
    fn attempts_missed_by(&self, seen: &VersionVector, known: &Self) -> BTreeSet<Dot> {
        let retries = self.entries.iter().chain(known.entries());
        let retries = retries.filter(|entry| entry.effect.attempt > 0);
        let mut requests: BTreeSet<u64> = seen.attempts().iter().map(|attempt| attempt.request.0).collect();
        let mut numbered = requests.clone();
        numbered.extend(retries.map(|entry| entry.request));
        if numbered.is_empty() {
            return BTreeSet::new();
        }

        // A deferred remove keeps only a part of its context, but has also seen what those attempts overwrote.
        let mut covered = seen.clone();
        for entry in known.entries() {
            if numbered.contains(&entry.request) && seen.contains(entry.dot) {
                requests.insert(entry.request);
                entry.overwritten().for_each(|dot| covered.insert(dot));
            }
        }

        let is_missed = |entry: &&LoggedRequest| {
            let write = WriteHash::of_update(RequestHash(entry.request));
            let has_receipt = numbered.contains(&entry.request) && seen.receipts().contains(write);
            // An import gives a write new dots in order to outlive its removal.
            let is_imported = entry.dot.actor != entry.dot.actor.before_renaming();
            (requests.contains(&entry.request) || has_receipt) && !seen.contains(entry.dot) && !is_imported
        };
        let entries = self.entries.iter().map(|entry| &**entry);
        let missed: Vec<&LoggedRequest> = entries.filter(is_missed).collect();

        // One attempt can have overwritten another.
        let mut dots = BTreeSet::new();
        loop {
            let count = dots.len();
            for entry in &missed {
                if self.may_withdraw(entry, |dot| covered.contains(dot), &dots) {
                    dots.insert(entry.dot);
                }
            }
            if dots.len() == count {
                return dots;
            }
        }
    }
}

impl LoggedRequest {
    fn overwritten(&self) -> impl Iterator<Item = Dot> {
        let earlier = self.effect.replaced_earlier.entries();
        self.effect.replaced.iter().chain(earlier).copied()
    }
}

impl State {
    fn remove_attempts_from(&mut self, Removal { path, removed }: &Removal, dots: &BTreeSet<Dot>) {
        match self {
            Self::Set(set) => set.remove_attempts_from(removed, dots),
            Self::Map(map) => map.remove_attempts_from(path, removed, dots),
            Self::Counter(_) | Self::Hll(_) | Self::GSet(_) => {}
        }
    }
}

impl Set {
    fn remove_attempts_from(&mut self, removed: &RemovalTarget, dots: &BTreeSet<Dot>) {
        if let RemovalTarget::Element(element) = removed
            && let Some(own) = self.0.get_mut(element)
        {
            own.remove_all(dots);
            if own.is_empty() {
                self.0.remove(element);
            }
        }
    }

    /// Removes `dots` from the elements that `kept` lacks.
    fn remove_attempts(&mut self, dots: &BTreeSet<Dot>, kept: Option<&Self>) {
        self.0.retain(|element, own| {
            if kept.is_none_or(|kept| !kept.0.contains_key(element)) {
                own.remove_all(dots);
            }
            !own.is_empty()
        });
    }
}

impl Map {
    fn remove_attempts_from(&mut self, path: &[Field], removed: &RemovalTarget, dots: &BTreeSet<Dot>) {
        let Some((field, rest)) = path.split_first() else {
            return;
        };
        let Some(entry) = self.0.get_mut(field) else {
            return;
        };

        match (rest, removed, &mut entry.value) {
            ([], RemovalTarget::Field, _) => entry.remove_attempts(dots, None),
            ([], RemovalTarget::Flag, FieldValue::Flag(flag)) => flag.0.remove_all(dots),
            ([], _, FieldValue::Set(set)) => set.remove_attempts_from(removed, dots),
            (rest, _, FieldValue::Map(map)) => map.remove_attempts_from(rest, removed, dots),
            _ => {}
        }
        if entry.is_empty() {
            self.0.remove(field);
        }
    }

    /// Removes `dots` from the fields, flags and elements that `kept` lacks.
    fn remove_attempts(&mut self, dots: &BTreeSet<Dot>, kept: Option<&Self>) {
        self.0.retain(|field, entry| {
            let kept = kept.and_then(|kept| kept.0.get(field));
            entry.remove_attempts(dots, kept.map(|kept| &kept.value));
            !entry.is_empty()
        });
    }
}

impl Entry {
    fn remove_attempts(&mut self, dots: &BTreeSet<Dot>, kept: Option<&FieldValue>) {
        if kept.is_none() {
            self.presence.remove_all(dots);
        }
        match (&mut self.value, kept) {
            (FieldValue::Map(map), Some(FieldValue::Map(kept))) => map.remove_attempts(dots, Some(kept)),
            (FieldValue::Map(map), None) => map.remove_attempts(dots, None),
            (FieldValue::Set(set), Some(FieldValue::Set(kept))) => set.remove_attempts(dots, Some(kept)),
            (FieldValue::Set(set), None) => set.remove_attempts(dots, None),
            (FieldValue::Flag(_), Some(FieldValue::Flag(kept))) if kept.is_on() => {}
            (FieldValue::Flag(flag), _) => flag.0.remove_all(dots),
            (FieldValue::Register(register), None) => register.0.retain(|dot, _| !dots.contains(dot)),
            // A count is a sum, so it can go only if the attempt is all that it has.
            (FieldValue::Counter(counter), None) => counter.0.retain(|&actor, count| {
                count.origin.first != count.counter || !dots.contains(&count.dot(actor))
            }),
            _ => {}
        }
    }
}
