//! Updates and deletes of grow-only sets and HyperLogLogs, as far as they concern the whole value.

#[cfg(test)]
mod tests;

use alloc::borrow::Cow;

use bytes::Bytes;

use super::form::Form;
use super::request_log::{PlaceHash, Recorder};
use super::{CountRemoval, DataType, DotSet, Edit, Kind, Op, RequestLog, State};
use crate::model::limits::KeptIds;
use crate::model::version::{Dot, VersionVector};

impl Edit<'_> {
    /// Returns whether all members keep what exact deletes need.
    pub(super) fn is_exact(&self) -> bool {
        self.counts != CountRemoval::ByDots
    }
}

impl DataType {
    /// Applies `edit` if it adds to a grow-only set or a HyperLogLog. Returns whether it does.
    pub(super) fn grow(&mut self, edit: &Edit<'_>) -> bool {
        match &edit.mutation.op {
            Op::GSet(adds) => self.add_elements(edit, adds),
            Op::Hll { precision, adds } => self.add_to_registers(edit, *precision, adds),
            _ => return false,
        }
        self.forget_requests(edit, &VersionVector::EMPTY);
        self.clock.insert(edit.dot);
        true
    }

    fn add_to_registers(&mut self, edit: &Edit<'_>, precision: u8, adds: &[Bytes]) {
        let mut recorder = Recorder::new(self, edit, &VersionVector::EMPTY);
        let Form::Small(State::Hll(hll)) = &mut self.state else {
            return;
        };

        let is_in_outage = matches!(edit.limits.kept_ids, Some(KeptIds::UpTo(_)));
        if is_in_outage {
            hll.keep_recent_adds(&self.clock, edit.second);
        } else {
            hll.age_recent_adds(&self.clock, edit.second);
        }
        recorder.replace(&hll.add_all(edit.dot, precision, adds));

        if edit.is_exact() {
            self.log = recorder.finish(&self.clock);
        }
    }

    fn add_elements(&mut self, edit: &Edit<'_>, adds: &[Bytes]) {
        // Until all members keep the dots, each update of a large set would have to restore them.
        let has_dots = self.has_dots().unwrap_or(edit.is_exact());
        let mut recorder = Recorder::new(self, edit, &VersionVector::EMPTY);
        // A retry of what the set already contains must not restore what a client has deleted since.
        let is_renewal = edit.attempt > 0 && recorder.is_repeat();
        self.state.change(
            |selection| selection.add_op(&edit.mutation.op),
            |state| {
                let State::GSet(set) = state else { return };
                for element in adds {
                    let dots = set.as_set().0.get(element);
                    if dots.is_none() && is_renewal {
                        continue;
                    }
                    let place = || PlaceHash::ROOT.element(element);
                    recorder.write(place, dots.into_iter().flat_map(DotSet::dots));
                    set.add(has_dots.then_some(edit.dot), element.clone());
                }
            },
        );

        if has_dots {
            self.log = recorder.finish(&self.clock);
        }
    }

    /// Returns whether the elements of a grow-only set have dots, or `None` if there are no such elements.
    fn has_dots(&self) -> Option<bool> {
        if self.kind() != Kind::GSet {
            return None;
        }
        self.elements().next().map(|(_, dots)| !dots.is_empty())
    }

    /// Gives the elements of a grow-only set that has no dots those of the `versions` that hold it. A delete
    /// that has seen these versions has seen all adds.
    pub(super) fn restore_dots(&mut self, versions: &[Dot]) {
        if self.has_dots() != Some(false) {
            return;
        }

        let content_dot = |version: &Dot| {
            let is_own = |dot: &&Dot| dot.actor == version.actor || dot.actor.is_generation_of(version.actor);
            let mut own = self.clock.entries().iter().filter(is_own);
            own.find(|dot| dot.counter == version.counter).copied()
        };
        let dots: Option<DotSet> = versions.iter().map(content_dot).collect();
        self.set_dots(&dots.unwrap_or_else(|| self.clock.entries().iter().copied().collect()));
        // Those dots now stand for more than the logged requests.
        self.log = RequestLog::default();
    }

    /// Gives all elements of a grow-only set the same `dots`.
    pub(super) fn set_dots(&mut self, dots: &DotSet) {
        if let State::GSet(mut set) = self.to_state().into_owned() {
            set.set_dots(dots);
            self.state = Form::of(State::GSet(set));
        }
    }

    /// Like [`merge`](Self::merge), but first removes what is `deleted` from grow-only values. Their merge can
    /// be left without the dots that this takes.
    pub(super) fn merge_after_delete(&self, other: &Self, deleted: &VersionVector) -> Self {
        if deleted.is_empty() || !matches!(self.kind(), Kind::GSet | Kind::Hll) {
            return self.merge(other);
        }
        let [mut own, mut other] = [self.clone(), other.clone()];
        for value in [&mut own, &mut other] {
            value.delete(deleted);
            value.delete_missed_attempts(deleted);
        }
        own.merge(&other)
    }

    /// Returns the state to merge with that of `other`. A grow-only set loses its dots if `other` has none.
    pub(super) fn state_to_merge_with(&self, other: &Self) -> Cow<'_, Form> {
        if self.has_dots() != Some(true) || other.has_dots() != Some(false) {
            return Cow::Borrowed(&self.state);
        }
        let mut value = self.clone();
        value.set_dots(&DotSet::default());
        Cow::Owned(value.state)
    }

    /// Returns whether merging `other` would leave the elements or registers of this value as they are.
    pub(super) fn has_content_of(&self, other: &Self) -> bool {
        let merged = self.merge(other);
        match (&merged.state, &self.state) {
            (Form::Small(State::Hll(merged)), Form::Small(State::Hll(own))) => {
                merged.registers() == own.registers()
            }
            _ => merged.size_bytes() == self.size_bytes(),
        }
    }

    /// Returns whether this is a HyperLogLog from which a delete with the context `seen` may fail to remove
    /// what its client has seen. `deleted` is what the value's siblings have deleted.
    pub(super) fn is_too_late_to_delete(&self, seen: &VersionVector, deleted: &VersionVector) -> bool {
        let Form::Small(State::Hll(hll)) = &self.state else {
            return false;
        };

        let deleted = deleted.with_generations_of(&self.clock);
        let mut all = seen.with_generations_of(&self.clock);
        all.join(&deleted);
        let removes_more = |dot: &Dot| all.counter(dot.actor).min(dot.counter) > deleted.counter(dot.actor);
        let required = hll.recent_adds().map_or(&self.clock, |recent| &recent.required);
        self.clock.entries().iter().any(removes_more) && !all.covers(required)
    }
}
