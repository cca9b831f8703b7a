//! Shows the updates that make up the wrong value of a data type.

use std::sync::Arc;

use cartwheel_core::ClientOp;
use cartwheel_core::datatype::{DataType, MergedValue, Mutation};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Value;
use cartwheel_sim::counted;
use cartwheel_sim::trace::data_type_in_words;

use super::reads::{as_siblings, made_up_dot};
use super::writes::Write;
use super::{Finding, Inquiry, SUSPECTS_MAX};
use crate::story::answer_in_words;

const SHOWN_MAX: usize = 6;

impl Inquiry<'_> {
    /// Tests whether the failure goes away if the read at `index` reflects other updates.
    pub(super) fn wrong_updates(&self, index: usize) -> Option<Finding> {
        let read = &self.accesses[index];
        let answer = read.answer()?;
        let all = Vec::from_iter(
            self.writes_of(&read.key)
                .filter(|write| write.first.at_ns < read.ended_ns),
        );
        let is_included = |write: &Write<'_>| read.updates.contains(&write.first.request);
        let included = Vec::from_iter(all.iter().copied().filter(|write| is_included(write)));
        let value = data_type_in_words(&value_of(&all, is_included)?);
        // After a delete, an expiry or a concurrent remove, the value is not just its updates in order.
        if MergedValue::of_any(&answer.siblings)
            .map_or(!included.is_empty(), |found| data_type_in_words(&found) != value)
        {
            return None;
        }
        let passes = |is_counted: &dyn Fn(&Write<'_>) -> bool| {
            let other = value_of(&all, is_counted)?;
            let words = data_type_in_words(&other);
            let siblings = as_siblings(
                [&Value::DataType(Arc::new(other))].into_iter(),
                answer.context().0.latest(),
            );
            (words != value && self.passes_with(index, siblings)).then_some(words)
        };
        // A visit that went on after a missing update may have relied on it, so such updates are tried first.
        let mut suspects = all.clone();
        suspects.sort_by_key(|write| {
            !is_included(write) && included.iter().any(|other| other.first.who == write.first.who)
        });
        let mut missing = None;
        let wanted =
            passes(&|write| is_included(write) && write.acknowledgement().is_some()).or_else(|| {
                suspects.iter().rev().take(SUSPECTS_MAX).find_map(|toggled| {
                    missing = Some(*toggled).filter(|write| !is_included(write));
                    passes(&|write| is_included(write) != (write.index == toggled.index))
                })
            })?;
        let mut finding = Finding {
            is_effect: true,
            ..Finding::new(&read.key, [read.in_words()])
        };
        finding.sentences.extend(self.composition(included));
        finding
            .sentences
            .extend(missing.map(|write| format!("It lacks this change: {}", self.update_in_words(write))));
        finding
            .sentences
            .push(format!("If the read returns {wanted}, the run passes"));
        Some(finding)
    }

    fn composition(&self, mut updates: Vec<&Write<'_>>) -> Option<String> {
        let count = updates.len();
        if count > SHOWN_MAX {
            updates.sort_by_key(|write| write.acknowledgement().is_none());
            updates.drain(..count - SHOWN_MAX);
        }
        let parts = Vec::from_iter(updates.iter().map(|write| self.update_in_words(write))).join("; ");
        let such_as = if count > SHOWN_MAX { ", such as" } else { "" };
        (count > 0).then(|| {
            format!(
                "That value is made up of {}{such_as}: {parts}",
                counted(count, "change")
            )
        })
    }

    fn update_in_words(&self, write: &Write<'_>) -> String {
        let read = self.earlier_answers(write.index).pop();
        let after = read
            .map(|answer| format!(", after reading {}", answer_in_words(answer)))
            .unwrap_or_default();
        let result = if write.acknowledgement().is_some() {
            ""
        } else {
            ", and got an error"
        };
        format!("{}{after}{result}", write.first.in_words())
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
            // A remove that finds nothing has no effect.
            _ = value.apply(
                &Mutation {
                    op: op.clone(),
                    context: None,
                },
                made_up_dot(number),
                RequestId(number.into()),
            );
        }
    }
    value
}
