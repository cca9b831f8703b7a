//! Applies one operation to the content of a value.

use alloc::vec::Vec;

use super::dots::DotStore;
use super::removed_counts::Collector;
use super::request_log::{PlaceHash, Recorder};
use super::{
    CountRemoval, DotSet, Edit, Field, FieldKind, FieldOp, FieldValue, Flag, FlagOp, Map, MapOp, Op, Refusal,
    Removal, RemovalTarget, Set, SetOp, State,
};
use crate::model::version::VersionVector;

/// An operation while it is being applied to a state.
pub(super) struct OpRun<'a> {
    pub edit: &'a Edit<'a>,
    /// The client's context, if it sent one.
    pub seen: Option<&'a VersionVector>,
    /// The path of fields from the outermost map to the value being modified.
    pub path: Vec<Field>,
    /// The removes in this operation. They must be deferred if this replica lacks dots of the context.
    pub deferred: Vec<Removal>,
    pub recorder: Recorder<'a>,
    pub removed: Collector<'a>,
}

impl OpRun<'_> {
    pub fn change(&mut self, state: &mut State, op: &Op) -> Result<(), Refusal> {
        match (state, op) {
            (State::Counter(counter), Op::Counter(amount)) => {
                counter.increment(self.edit, *amount);
            }
            (State::Set(set), Op::Set(op)) => self.change_set(set, op)?,
            (State::Map(map), Op::Map(op)) => self.change_map(map, op)?,
            _ => {}
        }
        Ok(())
    }

    fn change_set(&mut self, set: &mut Set, op: &SetOp) -> Result<(), Refusal> {
        for element in &op.adds {
            let dots = set.0.get(element);
            if dots.is_none() && self.is_renewal() {
                continue;
            }
            let place = || PlaceHash::of(&self.path).element(element);
            self.recorder
                .write(place, dots.into_iter().flat_map(DotSet::dots));
            set.add(self.edit.dot, element.clone());
        }

        for element in &op.removes {
            match self.seen {
                None => self.unless_repeated(set.remove(element))?,
                Some(seen) => {
                    set.remove_known(element, seen);
                    self.defer(RemovalTarget::Element(element.clone()));
                }
            }
        }
        Ok(())
    }

    fn change_map(&mut self, map: &mut Map, op: &MapOp) -> Result<(), Refusal> {
        for field in &op.removes {
            self.keep_totals(map, field)?;
            match self.seen {
                None => self.unless_repeated(map.remove(field))?,
                Some(seen) => {
                    map.remove_known(core::slice::from_ref(field), &RemovalTarget::Field, seen);
                    self.path.push(field.clone());
                    self.defer(RemovalTarget::Field);
                    self.path.pop();
                }
            }
        }

        for (name, op) in &op.updates {
            let field = Field {
                name: name.clone(),
                kind: op.kind(),
            };
            if self.is_renewal() && !map.0.contains_key(&field) {
                continue;
            }
            let value = map.touch(self.edit.dot, field.clone());
            self.path.push(field);
            self.change_field(value, op)?;
            self.path.pop();
        }
        Ok(())
    }

    fn keep_totals(&mut self, map: &Map, field: &Field) -> Result<(), Refusal> {
        match (self.edit.counts, field.kind) {
            (CountRemoval::Exact, _) => self.removed.add_field(map, field, &mut self.path),
            (CountRemoval::Refused, FieldKind::Counter | FieldKind::Map) => Err(Refusal::Unseen),
            _ => Ok(()),
        }
    }

    fn change_field(&mut self, value: &mut FieldValue, op: &FieldOp) -> Result<(), Refusal> {
        match (value, op) {
            (FieldValue::Counter(counter), FieldOp::Counter(amount)) if !self.is_renewal() => {
                self.recorder.increment(counter, &self.path, *amount);
            }
            (FieldValue::Register(register), FieldOp::Register(value)) => {
                self.recorder
                    .write(|| PlaceHash::of(&self.path), register.0.keys());
                register.assign(self.edit.dot, value.clone());
                // The client may have read values that have not arrived here yet. They must not win when they
                // do.
                self.defer(RemovalTarget::Field);
            }
            (FieldValue::Map(map), FieldOp::Map(op)) => self.change_map(map, op)?,
            (FieldValue::Set(set), FieldOp::Set(op)) => self.change_set(set, op)?,
            (FieldValue::Flag(flag), FieldOp::Flag(op)) => self.change_flag(flag, *op),
            _ => {}
        }
        Ok(())
    }

    fn change_flag(&mut self, flag: &mut Flag, op: FlagOp) {
        match (op, self.seen) {
            (FlagOp::Enable, _) if self.is_renewal() && !flag.is_on() => {}
            (FlagOp::Enable, _) => {
                self.recorder.write(|| PlaceHash::of(&self.path), flag.0.dots());
                flag.0.replace(self.edit.dot);
            }
            (FlagOp::Disable, None) => *flag = Flag::default(),
            (FlagOp::Disable, Some(seen)) => {
                flag.remove_dots(seen);
                self.defer(RemovalTarget::Flag);
            }
        }
    }

    /// Returns whether this is a numbered retry of an operation that the value already contains. It only gives
    /// the content a new dot, and must not restore what a client has removed since.
    fn is_renewal(&self) -> bool {
        self.edit.attempt > 0 && self.recorder.is_repeat()
    }

    /// Ignores that the target of a remove is missing, if an earlier attempt has removed it.
    fn unless_repeated(&self, removal: Result<(), Refusal>) -> Result<(), Refusal> {
        if self.recorder.is_repeat() {
            Ok(())
        } else {
            removal
        }
    }

    fn defer(&mut self, removed: RemovalTarget) {
        self.deferred.push(Removal {
            path: self.path.clone(),
            removed,
        });
    }
}
