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
//! attempt that is no longer in the element, flag or field.
//!
//! As in a [withdrawal](super::withdrawal), an attempt stays where it has overwritten an add that the remove had
//! not seen, because it stands for that add. That is decided for each [place](super::places).

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::{LoggedRequest, PlaceHash, RequestLog};
use crate::model::datatype::dots::DotStore;
use crate::model::datatype::{
    DataType, DeferredRemovals, DotSet, Entry, Field, FieldValue, Map, Register, Removal, RemovalTarget, Set,
    State,
};
use crate::model::encodings::attempt::RequestHash;
use crate::model::version::{Dot, VersionVector, WriteHash};

/// The attempts that a remove has not seen, of the requests that it has.
struct MissedAttempts<'a> {
    entries: Vec<&'a LoggedRequest>,
    dots: BTreeSet<Dot>,
    /// What the remove has seen.
    covered: VersionVector,
    /// The log that has the attempts within `covered`.
    known: &'a RequestLog,
}

impl DataType {
    /// Applies `removals` to the attempts that their context `seen` has missed.
    pub(in crate::model::datatype) fn remove_missed_attempts<'a>(
        &mut self,
        removals: &(impl ExactSizeIterator<Item = &'a Removal> + Clone),
        seen: &VersionVector,
    ) {
        if removals.len() == 0 {
            return;
        }
        let Some(missed) = self.log.attempts_missed_by(seen, &self.log) else {
            return;
        };

        self.state.change(
            |selection| {
                removals
                    .clone()
                    .for_each(|removal| selection.add_removal(removal));
            },
            |state| {
                for removal in removals.clone() {
                    missed.apply(removal, state);
                }
            },
        );
    }

    pub(in crate::model::datatype) fn remove_attempts_missed_by_deferred(
        &mut self,
        deferred: &DeferredRemovals,
    ) {
        for (awaited, removals) in deferred.groups(&self.clock.clone()) {
            self.remove_missed_attempts(&removals.iter(), &awaited);
        }
    }

    /// Applies the removes in `version`, which has been merged into this value, to the attempts that it has missed.
    pub(in crate::model::datatype) fn remove_attempts_missed_by(&mut self, version: &Self) {
        self.remove_attempts_missed_by_deferred(&version.deferred);

        let Some(missed) = self.log.attempts_missed_by(&version.clock, &version.log) else {
            return;
        };
        let kept = version.to_state();
        self.state.change(
            |selection| selection.add_with_dots(&missed.dots),
            |state| match (state, &*kept) {
                (State::Set(set), State::Set(kept)) => {
                    missed.remove_from_set(set, PlaceHash::ROOT, Some(kept));
                }
                (State::Map(map), State::Map(kept)) => {
                    missed.remove_from_map(map, PlaceHash::ROOT, Some(kept));
                }
                _ => {}
            },
        );
    }

    /// Removes the attempts that the deletes among this value's siblings have missed.
    pub(in crate::model::datatype) fn delete_missed_attempts(&mut self, deleted: &VersionVector) {
        let deleted = deleted.with_generations_of(&self.clock);
        let Some(missed) = self.log.attempts_missed_by(&deleted, &self.log) else {
            return;
        };
        self.state.change(
            |selection| selection.add_with_dots(&missed.dots),
            |state| match state {
                State::GSet(set) => set.remove_attempts(|element, dots| {
                    missed.remove_adds(dots, PlaceHash::ROOT.element(element), &[]);
                }),
                State::Hll(hll) => hll.remove_attempts(&missed.removable(&missed.entries, None), &deleted),
                State::Set(set) => missed.remove_from_set(set, PlaceHash::ROOT, None),
                State::Map(map) => missed.remove_from_map(map, PlaceHash::ROOT, None),
                State::Counter(_) => {}
            },
        );
    }
}

impl RequestLog {
    /// Returns the attempts outside `seen` whose requests are within it, by its receipts, its attempt entries or
    /// the log `known`, or `None` if there are none.
    fn attempts_missed_by<'a>(&'a self, seen: &VersionVector, known: &'a Self) -> Option<MissedAttempts<'a>> {
        let retries = self.retries().chain(known.retries());
        let mut requests: BTreeSet<u64> = seen.attempts().iter().map(|attempt| attempt.request.0).collect();
        let mut numbered = requests.clone();
        numbered.extend(retries.map(|entry| entry.request));
        if numbered.is_empty() {
            return None;
        }

        // A deferred remove keeps only a part of its context, but has also seen what those attempts overwrote.
        let mut covered = seen.clone();
        for entry in known.attempts_of(numbered.iter().copied()) {
            if seen.contains(entry.dot) {
                requests.insert(entry.request);
                entry.overwritten(None).for_each(|dot| covered.insert(dot));
            }
        }

        let is_missed = |entry: &&LoggedRequest| {
            let write = WriteHash::of_update(RequestHash(entry.request));
            let has_receipt = seen.receipts().contains(write);
            // An import gives a write new dots in order to outlive its removal.
            let is_imported = entry.dot.actor != entry.dot.actor.before_renaming();
            (requests.contains(&entry.request) || has_receipt) && !seen.contains(entry.dot) && !is_imported
        };
        let entries: Vec<&LoggedRequest> = self
            .attempts_of(numbered)
            .into_iter()
            .map(|entry| &**entry)
            .filter(is_missed)
            .collect();
        let dots: BTreeSet<Dot> = entries.iter().map(|entry| entry.dot).collect();
        (!dots.is_empty()).then_some(MissedAttempts {
            entries,
            dots,
            covered,
            known,
        })
    }
}

impl MissedAttempts<'_> {
    /// Returns those of `removed` that stand for no other add at `place`, or in any place if that is `None`.
    fn removable(&self, removed: &[&LoggedRequest], place: Option<PlaceHash>) -> BTreeSet<Dot> {
        // One attempt can have overwritten another.
        let mut dots = BTreeSet::new();
        loop {
            let count = dots.len();
            for entry in removed {
                if entry
                    .overwritten(place)
                    .all(|dot| self.covered.contains(dot) || dots.contains(&dot))
                {
                    dots.insert(entry.dot);
                }
            }
            if dots.len() == count {
                return dots;
            }
        }
    }

    /// Returns the attempts to take out of `place`, in which the remove's version has the dots `kept`.
    fn removable_beside(&self, place: PlaceHash, kept: &[Dot]) -> BTreeSet<Dot> {
        let stands_for_kept =
            |entry: &&LoggedRequest| kept.iter().any(|dot| entry.has_overwritten(*dot, place));
        if self.entries.iter().any(stands_for_kept) {
            return BTreeSet::new();
        }

        // An attempt that has overwritten one of a request that was not removed stands for that request.
        let mut removed = self.entries.clone();
        removed.retain(|entry| kept.is_empty() || !self.is_not_removed(entry.request, place, kept));
        self.removable(&removed, Some(place))
    }

    /// Returns whether an attempt of `request` is among the dots `kept` at `place`, or was only overwritten there.
    /// Two requests can each overwrite an attempt of the other, so to take that for a remove could lose both.
    fn is_not_removed(&self, request: u64, place: PlaceHash, kept: &[Dot]) -> bool {
        let is_overwritten = |dot| {
            self.known
                .entries()
                .any(|other| other.has_overwritten(dot, place))
        };
        let mut attempts = self.known.attempts_of([request]).into_iter();
        attempts.any(|attempt| kept.contains(&attempt.dot) || is_overwritten(attempt.dot))
    }

    fn remove_adds(&self, adds: &mut DotSet, place: PlaceHash, kept: &[Dot]) {
        if adds.dots().iter().any(|dot| self.dots.contains(dot)) {
            adds.remove_all(&self.removable_beside(place, kept));
        }
    }

    fn remove_assignments(&self, register: &mut Register, place: PlaceHash, kept: Option<&Register>) {
        if register.0.keys().any(|dot| self.dots.contains(dot)) {
            let kept: Vec<Dot> = kept.into_iter().flat_map(|kept| kept.0.keys()).copied().collect();
            let dots = self.removable_beside(place, &kept);
            register.0.retain(|dot, _| !dots.contains(dot));
        }
    }

    /// Removes these attempts from the elements in which `kept` no longer has their requests.
    fn remove_from_set(&self, set: &mut Set, place: PlaceHash, kept: Option<&Set>) {
        set.0.retain(|element, adds| {
            let kept = kept.and_then(|kept| kept.0.get(element));
            self.remove_adds(adds, place.element(element), kept.map_or(&[], DotSet::dots));
            !adds.is_empty()
        });
    }

    /// Removes these attempts from the fields, flags and elements in which `kept` no longer has their requests.
    fn remove_from_map(&self, map: &mut Map, place: PlaceHash, kept: Option<&Map>) {
        map.0.retain(|field, entry| {
            let kept = kept.and_then(|kept| kept.0.get(field));
            self.remove_from_field(entry, place.field(field), kept.map(|kept| &kept.value));
            !entry.is_empty()
        });
    }

    fn remove_from_field(&self, entry: &mut Entry, place: PlaceHash, kept: Option<&FieldValue>) {
        if kept.is_none() {
            self.remove_adds(&mut entry.presence, place, &[]);
        }
        match (&mut entry.value, kept) {
            (FieldValue::Map(map), Some(FieldValue::Map(kept))) => {
                self.remove_from_map(map, place, Some(kept));
            }
            (FieldValue::Map(map), None) => self.remove_from_map(map, place, None),
            (FieldValue::Set(set), Some(FieldValue::Set(kept))) => {
                self.remove_from_set(set, place, Some(kept));
            }
            (FieldValue::Set(set), None) => self.remove_from_set(set, place, None),
            (FieldValue::Flag(flag), Some(FieldValue::Flag(kept))) => {
                self.remove_adds(&mut flag.0, place, kept.0.dots());
            }
            (FieldValue::Flag(flag), None) => self.remove_adds(&mut flag.0, place, &[]),
            (FieldValue::Register(register), Some(FieldValue::Register(kept))) => {
                self.remove_assignments(register, place, Some(kept));
            }
            (FieldValue::Register(register), None) => self.remove_assignments(register, place, None),
            // Beside other increments, the attempts stay, and readers subtract them. If a retry's count were gone, a
            // withdrawal would conclude that the remove had seen all that the retry had.
            (FieldValue::Counter(counter), None) => {
                let has_only_attempts = counter.0.iter().all(|(&actor, count)| {
                    count.origin.first == count.counter && self.dots.contains(&count.dot(actor))
                });
                if has_only_attempts {
                    counter.0.clear();
                }
            }
            _ => {}
        }
    }

    fn apply(&self, Removal { path, removed }: &Removal, state: &mut State) {
        match state {
            State::Set(set) => self.apply_to_set(removed, set, PlaceHash::ROOT),
            State::Map(map) => self.apply_to_map(path, removed, map, PlaceHash::ROOT),
            State::Counter(_) | State::Hll(_) | State::GSet(_) => {}
        }
    }

    fn apply_to_set(&self, removed: &RemovalTarget, set: &mut Set, place: PlaceHash) {
        if let RemovalTarget::Element(element) = removed
            && let Some(adds) = set.0.get_mut(element)
        {
            self.remove_adds(adds, place.element(element), &[]);
            if adds.is_empty() {
                set.0.remove(element);
            }
        }
    }

    fn apply_to_map(&self, path: &[Field], removed: &RemovalTarget, map: &mut Map, place: PlaceHash) {
        let Some((field, rest)) = path.split_first() else {
            return;
        };
        let Some(entry) = map.0.get_mut(field) else {
            return;
        };

        let place = place.field(field);
        match (rest, removed, &mut entry.value) {
            ([], RemovalTarget::Field, _) => self.remove_from_field(entry, place, None),
            ([], RemovalTarget::Flag, FieldValue::Flag(flag)) => self.remove_adds(&mut flag.0, place, &[]),
            ([], _, FieldValue::Set(set)) => self.apply_to_set(removed, set, place),
            (rest, _, FieldValue::Map(map)) => self.apply_to_map(rest, removed, map, place),
            _ => {}
        }
        if entry.is_empty() {
            map.0.remove(field);
        }
    }
}
