//! The history of changes to one data type, for the checkers.
//!
//! From the outside, the checkers can follow a counter or a set as long as nothing deletes it. Any other
//! history is opaque to them, and only the `Merged` oracle checks its value.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cartwheel_check::{Change, KeyHistory, KeyKind, Read, Reading, Write, WriteId};
use cartwheel_core::datatype::{MergedValue, Op, SetOp};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Siblings;

use crate::util::index::ClientIndex;
use crate::workload::changes::{Path, counter_value, elements};
use crate::workload::log::text;

#[derive(Debug)]
pub struct ChangeHistory {
    pub history: KeyHistory,
    /// The elements of each remove whose effect the checkers cannot predict. Either it is not known which
    /// read the remove's context came from, or the same operation also adds the element.
    unclear_removes: BTreeMap<RequestId, Vec<String>>,
    /// The elements of those removes that may have been applied. The checkers do not get to see them.
    unclear_elements: BTreeSet<String>,
}

fn kind_of(op: &Op) -> KeyKind {
    match op {
        Op::Counter(_) => KeyKind::Counter,
        Op::Set(_) => KeyKind::Set,
        Op::Map(_) | Op::Hll { .. } | Op::GSet(_) => KeyKind::Opaque,
    }
}

impl ChangeHistory {
    pub fn new(name: &str, first: &Op) -> Self {
        Self {
            history: KeyHistory::new(name, kind_of(first)),
            unclear_removes: BTreeMap::new(),
            unclear_elements: BTreeSet::new(),
        }
    }

    /// Adds a change, and returns the range of its entries in the history. `read` is the state whose context
    /// the change carries, and when a client last received it.
    pub fn begin(
        &mut self,
        client: ClientIndex,
        request: RequestId,
        op: &Op,
        read: Option<&(Siblings, u64)>,
        mut new_id: impl FnMut() -> WriteId,
    ) -> Range<usize> {
        if self.history.kind != kind_of(op) {
            self.history.kind = KeyKind::Opaque;
        }
        let parts = match op {
            Op::Counter(amount) => vec![Change::Increment(*amount)],
            Op::Set(op) => self.parts_of(request, op, read),
            Op::Map(_) | Op::Hll { .. } | Op::GSet(_) => vec![Change::Put],
        };

        let first = self.history.writes.len();
        for change in parts {
            self.history.writes.push(Write {
                id: new_id(),
                client: client.number(),
                change,
                ..Write::default()
            });
        }
        first..self.history.writes.len()
    }

    /// Splits an operation on a set into one change for each element.
    fn parts_of(&mut self, request: RequestId, op: &SetOp, read: Option<&(Siblings, u64)>) -> Vec<Change> {
        let mut parts: Vec<Change> = op.adds.iter().map(|element| Change::Add(text(element))).collect();

        let value = read.and_then(|(state, _)| MergedValue::of_any(state));
        for element in &op.removes {
            let read_ns = match read {
                Some((_, read_ns)) if !op.adds.contains(element) => *read_ns,
                _ => {
                    let unclear = self.unclear_removes.entry(request).or_default();
                    unclear.push(text(element));
                    continue;
                }
            };

            // A remove affects only the adds that its client has observed.
            let is_shown = value
                .iter()
                .flat_map(|merged| elements(merged, &Path::new()))
                .any(|shown| shown == element);
            if is_shown {
                parts.push(Change::Remove {
                    elements: vec![text(element)],
                    read_ns,
                });
            }
        }
        parts
    }

    pub fn note_maybe_applied(&mut self, request: RequestId) {
        if let Some(elements) = self.unclear_removes.remove(&request) {
            self.unclear_elements.extend(elements);
        }
    }

    /// Returns the history. That of a counter or a set gets the final read, and loses the unclear elements.
    pub fn finish(self, final_read: Option<(&Read, &Siblings)>) -> KeyHistory {
        let Self {
            mut history,
            unclear_elements,
            ..
        } = self;
        let Some((read, state)) = final_read else {
            return history;
        };

        let is_clear = |element: &String| !unclear_elements.contains(element);
        let merged = MergedValue::of_any(state);
        let value = match history.kind {
            KeyKind::Counter => Reading::Sum(merged.map_or(0, |value| counter_value(&value, &Path::new()))),
            KeyKind::Set => Reading::Elements(
                merged
                    .iter()
                    .flat_map(|value| elements(value, &Path::new()))
                    .map(text)
                    .filter(is_clear)
                    .collect(),
            ),
            _ => return history,
        };

        history.writes.retain(|write| match &write.change {
            Change::Add(element) => is_clear(element),
            Change::Remove { elements, .. } => elements.iter().all(is_clear),
            _ => true,
        });
        history.final_reads.push(Read { value, ..*read });
        history
    }
}
