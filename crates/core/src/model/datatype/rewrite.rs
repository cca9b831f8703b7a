//! Rewriting all content of a value under one new dot, for an undelete. Under the old dots, a home that still
//! has the tombstone would remove the content with its next change.

use super::form::Form;
use super::request_log::RequestLog;
use super::{DataType, FieldValue, Map, Set, State};
use crate::model::version::Dot;

impl DataType {
    pub(crate) fn rewrite(&mut self, dot: Dot) {
        let mut state = self.to_state().into_owned();
        match &mut state {
            State::Counter(counter) => counter.rewrite(dot),
            State::Set(set) => set.rewrite(dot),
            State::Map(map) => map.rewrite(dot),
            State::Hll(hll) => *hll = hll.listed_under(dot),
            State::GSet(set) => set.set_dots(&[dot].into_iter().collect()),
        }

        self.state = Form::of(state);
        self.log = RequestLog::default();
        self.clock.insert(dot);
    }
}

impl Set {
    fn rewrite(&mut self, dot: Dot) {
        for dots in self.0.values_mut() {
            dots.replace(dot);
        }
    }
}

impl Map {
    fn rewrite(&mut self, dot: Dot) {
        for entry in self.0.values_mut() {
            entry.presence.replace(dot);
            match &mut entry.value {
                FieldValue::Counter(counter) => counter.rewrite(dot),
                FieldValue::Register(register) => {
                    if let Some(value) = register.value() {
                        register.assign(dot, value.clone());
                    }
                }
                FieldValue::Map(map) => map.rewrite(dot),
                FieldValue::Flag(flag) if flag.is_on() => flag.0.replace(dot),
                FieldValue::Flag(_) => {}
                FieldValue::Set(set) => set.rewrite(dot),
            }
        }
    }
}
