//! The writes to one of an application's data types, which the [specification](cartwheel_spec) judges at the
//! end of the run. Unlike the built-in workload, an application can delete a value and reuse a request ID.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use cartwheel_core::Key;
use cartwheel_core::datatype::{DataType, Hll, Kind, MergedValue, Mutation, Op, State};
use cartwheel_core::id::RequestId;
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::version::{Dot, Expiry, Siblings, Version};
use cartwheel_spec::{Fate, History};

use super::data_types::history::{Execution, HistoryBuilder, end_time};
use super::data_types::paths;
use crate::workload::log::text;

#[derive(Debug, Default)]
pub struct ChangeLog {
    writes: Vec<LoggedWrite>,
    /// The indexes of the updates with each request ID.
    by_request: BTreeMap<RequestId, Vec<usize>>,
    has_expired: bool,
}

#[derive(Debug)]
struct LoggedWrite {
    at_ns: u64,
    execution: Execution,
    /// `None` for a delete or a plain value, which have the same effect on a data type.
    mutation: Option<Arc<Mutation>>,
    is_acked: bool,
    /// Whether a fault destroyed all copies of the write.
    may_be_void: bool,
    /// Whether this is a reaped delete, and a stale disk may have brought back something that it had seen.
    may_be_undone: bool,
}

impl ChangeLog {
    /// Records that a coordinator holding `before` created `version` for `write`.
    pub fn on_version(&mut self, at_ns: u64, write: &Write, before: &Siblings, version: &Version) {
        let index = self.writes.len();
        let execution = Execution::new(index, write, before, version);
        let mutation = match &write.value {
            WriteContent::Changed(mutation) => Some(mutation.clone()),
            WriteContent::Value(_) => None,
        };

        let same_id = self.by_request.entry(version.request).or_default();
        if mutation.is_some() {
            same_id.push(index);
        }
        self.writes.push(LoggedWrite {
            at_ns,
            execution,
            mutation,
            is_acked: false,
            may_be_void: false,
            may_be_undone: false,
        });

        // If different updates share a request ID, a node may treat one as a retry of another, or apply both.
        let op = self.writes[index].op();
        if same_id.iter().any(|other| self.writes[*other].op() != op) {
            for other in same_id {
                self.writes[*other].execution.may_count_again = true;
            }
        }
    }

    pub fn on_acknowledged(&mut self, dot: Dot) {
        if let Some(write) = self.writes.iter_mut().rfind(|write| write.execution.dot == dot) {
            write.is_acked = true;
        }
    }

    pub fn on_copies_lost(&mut self, is_held: impl Fn(Dot) -> bool) {
        for write in &mut self.writes {
            write.may_be_void |= !is_held(write.execution.dot);
        }
    }

    /// Called when a node keeps an old `version` that no other disk knows of.
    pub fn on_old_version_kept(&mut self, version: &Version, is_held: impl Fn(Dot) -> bool) {
        for write in &mut self.writes {
            let is_reaped = write.mutation.is_none() && write.is_acked && !is_held(write.execution.dot);
            write.may_be_undone |= is_reaped && write.execution.has_seen_part_of(version);
        }
    }

    /// Stops requiring the deletes that a stale disk may have undone. Returns whether there are any.
    pub fn excuse_undone_deletes(&mut self) -> bool {
        for write in &mut self.writes {
            write.may_be_void |= write.may_be_undone;
        }
        self.writes.iter().any(|write| write.may_be_undone)
    }

    /// Notes whether `state` has expired versions. The `Expires` oracle checks whether they were due.
    pub fn note_expired(&mut self, state: &Siblings) {
        self.has_expired |= state.versions().iter().any(Version::has_expired);
    }

    pub fn requests_in(&self, state: &Siblings) -> Vec<RequestId> {
        let known = state.context().0;
        let seen = self
            .writes
            .iter()
            .filter(|write| known.contains(write.execution.dot));
        seen.map(|write| write.execution.request).collect()
    }

    pub fn has_expired(&self) -> bool {
        self.has_expired
    }

    /// Returns the writes that may have led to the final `state`. An operator rolled back those in `undone`.
    pub fn history(&self, settings: &History, state: &Siblings, undone: &[RangeInclusive<u64>]) -> History {
        let known = state.context().0;
        let mut builder = HistoryBuilder::new(settings);
        for write in &self.writes {
            let LoggedWrite {
                execution, mutation, ..
            } = write;
            let took_effect = write.is_acked || known.contains(execution.dot);
            let may_be_reaped = mutation.is_none() || execution.expiry != Expiry::NEVER;
            let may_be_void = write.may_be_void || undone.iter().any(|period| period.contains(&write.at_ns));

            if took_effect || may_be_reaped {
                let update = mutation
                    .as_ref()
                    .map(|mutation| (&mutation.op, mutation.context.as_ref()));
                builder.add(execution, update, took_effect && !may_be_void);
            }
        }
        builder.history
    }

    /// Returns the requests that may count again, once for each extra count.
    pub fn recounted(&self, history: &History) -> impl Iterator<Item = RequestId> {
        let requests = history
            .writes()
            .iter()
            .map(|write| RequestId(write.name))
            .enumerate();
        requests.filter_map(|(id, request)| {
            (self.by_request.get(&request)?.len() > 1 && history.may_count_again(id)).then_some(request)
        })
    }

    /// Describes each way in which the final `state` contradicts `history`.
    pub fn check(&self, key: &Key, history: &History, state: &Siblings) -> Vec<String> {
        let now = 0..=end_time(state);
        let value = MergedValue::of_any(state);

        // A HyperLogLog does not show its elements, so its registers are compared instead.
        if let Some(State::Hll(shown)) = value.as_deref().map(DataType::state) {
            let fates = history.fates_of_elements(&now);
            let [least, most] = [Fate::Live, Fate::Either].map(|min| self.registers(shown, &fates, min));
            let fits = |(index, register)| (least[index]..=most[index]).contains(register);
            if shown.registers().iter().enumerate().all(fits) {
                return Vec::new();
            }
            return vec![format!(
                "at the end {key} does not count the elements that it must"
            )];
        }

        let mismatches = history.check(&paths::reading(value.as_deref()), &now);
        mismatches
            .iter()
            .map(|mismatch| paths::describe(key, mismatch))
            .collect()
    }

    /// Returns the registers that `shown` would have with the elements whose fate is at least `min`.
    fn registers(&self, shown: &Hll, fates: &BTreeMap<String, Fate>, min: Fate) -> Vec<u8> {
        let added = self.writes.iter().flat_map(|write| match write.op() {
            Some(Op::Hll { adds, .. }) => &adds[..],
            _ => &[],
        });
        let adds = added
            .filter(|element| fates.get(&text(element)) >= Some(&min))
            .cloned()
            .collect();
        let mutation = Mutation {
            op: Op::Hll {
                precision: shown.precision(),
                adds,
            },
            context: None,
        };

        let mut value = DataType::new(Kind::Hll);
        value
            .apply(&mutation, self.writes[0].execution.dot, RequestId(0))
            .expect("adds are never refused");
        let State::Hll(hll) = value.state() else {
            unreachable!("an update keeps the kind")
        };
        hll.registers().to_vec()
    }
}

impl LoggedWrite {
    fn op(&self) -> Option<&Op> {
        self.mutation.as_ref().map(|mutation| &mutation.op)
    }
}
