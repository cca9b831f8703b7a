//! Translates a data type's updates and final value into the terms of the [specification](cartwheel_spec).

use std::collections::BTreeMap;

use cartwheel_core::datatype::{DataType, FieldValue, Map, Set, State};
use cartwheel_core::replica::Write;
use cartwheel_core::version::{Dot, Expiry, Siblings, Value, Version, VersionVector};
use cartwheel_spec::{Action, History, Reading, Seen, Time};

use crate::simulator::workload::changes::{Change, Effect, effect};
use crate::simulator::workload::log::text;

/// One execution of an update, identified by the dot it was given.
#[derive(Clone, Debug)]
pub struct Execution {
    /// The position among all executions in the run.
    pub number: usize,
    pub dot: Dot,
    attempt: u32,
    /// The versions that the coordinator had.
    base: VersionVector,
    earliest: Time,
    latest: Time,
    expiry: Expiry,
    /// Whether the specification allowed this retry to count again, because of updates that the run has since
    /// forgotten.
    pub may_count_again: bool,
}

impl Execution {
    /// Describes the execution in which a coordinator holding `before` created `version` for `write`.
    pub fn new(number: usize, write: &Write, before: &Siblings, version: &Version) -> Self {
        // If clocks are compared, an update's context carries its coordinator's time minus one microsecond.
        let coordinated_at = Some(write.context.0.latest().0).filter(|time| *time > 0).map(|time| time + 1);
        let times = [write.written_at.0, coordinated_at.unwrap_or(write.written_at.0)];
        // An assignment is ordered after its coordinator's earlier ones, and another node's clock may have
        // expired a value.
        let known_times = [version.dot.counter, latest_expiry(before)];
        Self {
            number,
            dot: version.dot,
            attempt: u32::try_from(write.context.0.attempt_of(write.request)).unwrap_or(u32::MAX),
            base: before.context().0,
            earliest: times.into_iter().min().unwrap_or(0),
            latest: times.into_iter().chain(known_times).max().unwrap_or(0),
            expiry: version.expiry,
            may_count_again: false,
        }
    }

    /// Adds this update and its base to `dots`.
    pub fn add_to(&self, dots: &mut VersionVector) {
        dots.join(&self.base);
        dots.insert(self.dot);
    }

    /// Returns whether this update's tombstone may have been reaped, leaving no trace of it or its base in
    /// `known`.
    pub fn may_be_reaped(&self, known: &VersionVector) -> bool {
        self.expiry != Expiry::NEVER && !self.base.entries().iter().any(|dot| known.contains(*dot))
    }
}

fn latest_expiry(state: &Siblings) -> Time {
    let expired = state.versions().iter().filter(|version| version.has_expired());
    expired.map(|version| version.expiry.0.0).max().unwrap_or(0)
}

/// Returns the latest time that the nodes may have reached when they ended up in `state`. Another oracle
/// checks their clocks.
pub fn end_time(state: &Siblings) -> Time {
    let values = state.versions().iter().filter(|version| matches!(version.value, Value::DataType(_)));
    let first_expiry = values.map(|version| version.expiry).min().unwrap_or(Expiry::NEVER);
    first_expiry.0.0.saturating_sub(1).max(latest_expiry(state))
}

/// Appends `executions`, which must be in order, to the empty `history`.
pub fn append_executions(
    history: &mut History,
    executions: &[(&Change, &Execution)],
    is_certain: impl Fn(&Change, &Execution) -> bool,
) {
    let mut by_actor: BTreeMap<_, Vec<(u64, usize)>> = BTreeMap::new();
    for (id, (change, execution)) in executions.iter().enumerate() {
        let seen_in = |vector: &VersionVector| {
            let mut seen = Seen::with_capacity(id);
            for dot in vector.entries() {
                let of_actor = by_actor.get(&dot.actor).into_iter().flatten();
                seen.extend(of_actor.take_while(|(counter, _)| *counter <= dot.counter).map(|(_, id)| *id));
            }
            seen
        };
        let mut write = cartwheel_spec::Write::new(change.request.0, action(change), execution.earliest);
        write.times = execution.earliest..=execution.latest;
        write.attempt = execution.attempt;
        write.is_certain = is_certain(change, execution);
        write.expires = execution.expiry.time().map(|time| time.0);
        write.base = seen_in(&execution.base);
        write.seen =
            change.context.as_ref().map_or_else(|| write.base.clone(), |context| seen_in(&context.0));
        if matches!(effect(&change.op), Some(Effect::Assign(..))) {
            write.seen.union_with(&write.base);
        }
        if execution.may_count_again {
            write.name = !write.name - id as u128;
            write.is_certain = false;
        }
        history.push(write);
        by_actor.entry(execution.dot.actor).or_default().push((execution.dot.counter, id));
    }
}

fn action(change: &Change) -> Action {
    use cartwheel_spec::Change::{Add, Assign, Count, Remove, RemoveField};
    let (path, change) = match effect(&change.op).expect("the workload makes only changes with an effect") {
        Effect::Count(path, amount) => (path, Count(amount)),
        Effect::Add(path, element) => (path, Add(text(&element))),
        Effect::Remove(path, Some(element)) => (path, Remove(text(&element))),
        Effect::Remove(path, None) => (path, RemoveField),
        Effect::Assign(path, value) => (path, Assign(text(&value))),
    };
    Action::Change(path.into_iter().map(String::from).collect(), change)
}

pub fn reading(value: Option<&DataType>) -> Reading {
    let mut reading = Reading::default();
    match value.map(DataType::state) {
        Some(State::Counter(counter)) => reading.parts.entry(Vec::new()).or_default().sum = counter.value(),
        Some(State::Set(set)) => add_set(&mut reading, Vec::new(), set),
        Some(State::Map(map)) => add_fields(&mut reading, &[], map),
        Some(State::Hll(_) | State::GSet(_)) | None => {}
    }
    reading
}

fn add_set(reading: &mut Reading, path: Vec<String>, set: &Set) {
    reading.parts.entry(path).or_default().elements.extend(set.elements().map(text));
}

fn add_fields(reading: &mut Reading, outer: &[String], map: &Map) {
    for (field, entry) in &map.0 {
        let path = [outer, &[text(&field.name)]].concat();
        match &entry.value {
            FieldValue::Counter(counter) => reading.parts.entry(path).or_default().sum = counter.value(),
            FieldValue::Register(register) => {
                reading.parts.entry(path).or_default().elements.extend(register.value().map(text));
            }
            FieldValue::Set(set) => add_set(reading, path, set),
            FieldValue::Map(inner) => add_fields(reading, &path, inner),
            FieldValue::Flag(_) => {}
        }
    }
}
