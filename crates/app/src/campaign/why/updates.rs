//! Shows the updates that make up the wrong value of a data type.

use std::sync::Arc;

use cartwheel_core::ClientOp;
use cartwheel_core::datatype::{DataType, MergedValue, Mutation};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Value;
use cartwheel_sim::trace::data_type_in_words;
use cartwheel_sim::words::counted;

use super::reads::{as_siblings, made_up_dot};
use super::writes::Write;
use super::{Event, Finding, Inquiry, Kind, SUSPECTS_MAX};
use crate::story::answer_in_words;

const SHOWN_MAX: usize = 6;

impl Inquiry<'_> {
    /// Tests whether the failure goes away if the read at `index` reflects other updates.
    pub(super) fn wrong_updates(&self, index: usize) -> Option<Finding> {
        let read = &self.accesses[index];
        let answer = read.answer()?;
        let started = Vec::from_iter(
            self.writes_of(&read.key)
                .filter(|write| write.first.at_ns < read.ended_ns),
        );
        let is_included = |write: &Write<'_>| read.updates.contains(&write.first.request);
        let included = Vec::from_iter(started.iter().copied().filter(|write| is_included(write)));
        let value = data_type_in_words(&value_of(&started, is_included)?);

        // After a delete, an expiry or a concurrent remove, the value is not just its updates in order.
        let is_explained = match MergedValue::of_any(&answer.siblings) {
            Some(found) => data_type_in_words(&found) == value,
            None => included.is_empty(),
        };
        if !is_explained {
            return None;
        }

        // Returns the value of the counted updates, if reading it instead makes the run pass.
        let passing_value = |is_counted: &dyn Fn(&Write<'_>) -> bool| {
            let other = value_of(&started, is_counted)?;
            let words = data_type_in_words(&other);
            let siblings = as_siblings(
                [&Value::DataType(Arc::new(other))].into_iter(),
                answer.context().0.latest(),
            );
            (words != value && self.passes_with(index, siblings)).then_some(words)
        };

        // A visit that went on after a missing update may have relied on it, so such updates are tried first.
        let mut suspects = started.clone();
        suspects.sort_by_key(|write| {
            !is_included(write) && included.iter().any(|other| other.first.who == write.first.who)
        });

        // The first experiment leaves out all failed updates. Each further one adds or removes one update.
        let without_failed = passing_value(&|write| is_included(write) && write.acknowledgement().is_some());
        let (wanted, toggled) = match without_failed {
            Some(wanted) => (wanted, None),
            None => suspects
                .into_iter()
                .rev()
                .take(SUSPECTS_MAX)
                .find_map(|suspect| {
                    let wanted =
                        passing_value(&|write| is_included(write) != (write.index == suspect.index))?;
                    Some((wanted, Some(suspect)))
                })?,
        };

        let changes = counted(included.len(), "change");
        let remark =
            format!("That value is made up of {changes}. If the read returns {wanted}, the run passes");
        let mut finding = Finding::new(&read.key, self.composition(included));
        finding.kind = Kind::Effect;
        finding.events.push(Event::from(read).remark(remark));
        if let Some(write) = toggled {
            let lack = (!is_included(write)).then(|| format!("The read of {} lacks this change", read.who));
            finding
                .events
                .push(lack.into_iter().fold(self.update(write), Event::remark).blamed());
        }
        Some(finding)
    }

    /// Tells of the updates that make up a value. If there are too many, it prefers those that got an error.
    fn composition(&self, mut updates: Vec<&Write<'_>>) -> Vec<Event> {
        updates.sort_by_key(|write| write.acknowledgement().is_none());
        updates
            .into_iter()
            .rev()
            .take(SHOWN_MAX)
            .map(|write| self.update(write))
            .collect()
    }

    fn update(&self, write: &Write<'_>) -> Event {
        match self.earlier_answers(write.index).pop() {
            Some(answer) => Event::from(write).tail(format!("after reading {}", answer_in_words(answer))),
            None => write.into(),
        }
    }
}

/// Applies the selected writes in order. Returns `None` unless all `writes` are updates.
fn value_of(writes: &[&Write<'_>], is_selected: impl Fn(&Write<'_>) -> bool) -> Option<DataType> {
    let mut value = None;
    for (write, number) in writes.iter().zip(1..) {
        let ClientOp::Update { op, .. } = &write.first.op else {
            return None;
        };
        let value = value.get_or_insert_with(|| DataType::new(op.kind()));
        if is_selected(write) && value.kind() == op.kind() {
            let mutation = Mutation {
                op: op.clone(),
                context: None,
            };
            // A remove that finds nothing has no effect.
            _ = value.apply(&mutation, made_up_dot(number), RequestId(number.into()));
        }
    }
    value
}
