//! Flattens data types and their updates into the paths of the [specification](cartwheel_spec).

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::datatype::{
    DataType, FieldKind, FieldOp, FieldValue, FlagOp, Map, MapOp, Op, SetOp, State,
};
use cartwheel_core::version::Context;
use cartwheel_spec::{Action, Change, Mismatch, Path, Reading, Wrong};

use crate::workload::log::text;

/// The name and only element of an imaginary set inside each value and field. Every update adds to it,
/// because a value exists even if it is empty. The name sorts after those of fields.
const PRESENCE: &str = "~";

/// The only element of a flag.
const ENABLED: &str = "enabled";

fn child(path: &[String], name: String) -> Path {
    path.iter().cloned().chain([name]).collect()
}

fn field(path: &[String], kind: FieldKind, name: &Bytes) -> Path {
    let kind = format!("{kind:?}").to_lowercase();
    child(path, format!("{kind} `{}`", text(name)))
}

/// Describes a mismatch in the final value of `key`.
pub fn describe(key: &Key, mismatch: &Mismatch) -> String {
    let Mismatch {
        path, wrong, text, ..
    } = mismatch;
    let (fields, problem) = match (path.strip_suffix(&[PRESENCE.to_owned()]), wrong) {
        (Some(fields), Wrong::Lost) => (fields, "is missing"),
        (Some(fields), _) => (fields, "exists, although it must be gone"),
        (None, _) => (&path[..], &text[..]),
    };

    let place = fields
        .iter()
        .fold(key.to_string(), |outer, field| format!("the {field} in {outer}"));
    format!("at the end {place} {problem}")
}

/// Translates an update that a client sent with `context`.
pub fn action(op: &Op, context: Option<&Context>) -> Action {
    let mut update = Update {
        changes: BTreeMap::new(),
        sees_itself: context.is_none(),
    };
    update.touch(&[]);

    match op {
        Op::Counter(amount) => update.at(&[]).push(Change::Count(*amount)),
        Op::Set(op) => update.change_set(&[], op),
        Op::Map(op) => update.change_map(&[], op),
        Op::GSet(adds) | Op::Hll { adds, .. } => {
            update.at(&[]).extend(adds.iter().map(text).map(Change::Grow));
        }
    }

    let with_path = |(path, all): (Path, Vec<Change>)| all.into_iter().map(move |one| (path.clone(), one));
    Action::Changes(update.changes.into_iter().flat_map(with_path).collect())
}

struct Update {
    changes: BTreeMap<Path, Vec<Change>>,
    /// Whether removes also cover the earlier parts of this update, as they do without a context.
    sees_itself: bool,
}

impl Update {
    fn at(&mut self, path: &[String]) -> &mut Vec<Change> {
        self.changes.entry(path.to_vec()).or_default()
    }

    /// Records that the value at `path` exists.
    fn touch(&mut self, path: &[String]) {
        self.changes
            .insert(child(path, PRESENCE.into()), vec![Change::Add(PRESENCE.into())]);
    }

    fn remove(&mut self, path: &[String], element: String) {
        if self.sees_itself {
            self.at(path)
                .retain(|change| !matches!(change, Change::Add(added) if *added == element));
        }
        self.at(path).push(Change::Remove(element));
    }

    fn change_set(&mut self, path: &[String], op: &SetOp) {
        self.at(path).extend(op.adds.iter().map(text).map(Change::Add));
        for element in &op.removes {
            self.remove(path, text(element));
        }
    }

    fn change_map(&mut self, outer: &[String], op: &MapOp) {
        for removed in &op.removes {
            let path = field(outer, removed.kind, &removed.name);
            if self.sees_itself {
                self.changes.retain(|changed, _| !changed.starts_with(&path));
            }
            self.at(&path).push(Change::RemoveField);
        }

        for (name, op) in &op.updates {
            let path = field(outer, op.kind(), name);
            match op {
                FieldOp::Counter(amount) => self.at(&path).push(Change::Count(*amount)),
                FieldOp::Register(value) => {
                    *self.at(&path) = vec![Change::Assign(text(value))];
                    // A register is never empty.
                    continue;
                }
                FieldOp::Map(op) => self.change_map(&path, op),
                FieldOp::Flag(FlagOp::Enable) => self.at(&path).push(Change::Add(ENABLED.into())),
                FieldOp::Flag(FlagOp::Disable) => self.remove(&path, ENABLED.into()),
                FieldOp::Set(op) => self.change_set(&path, op),
            }
            self.touch(&path);
        }
    }
}

/// Translates a final value. A HyperLogLog has no visible elements.
pub fn reading(value: Option<&DataType>) -> Reading {
    let mut reading = Reading::default();
    let Some(value) = value else { return reading };

    let whole = reading.parts.entry(Path::new()).or_default();
    match value.state() {
        State::Counter(counter) => whole.sum = counter.value(),
        State::Set(set) => whole.elements.extend(set.elements().map(text)),
        State::GSet(set) => whole.elements.extend(set.elements().map(text)),
        State::Map(map) => add_fields(&mut reading, &[], map),
        State::Hll(_) => {}
    }
    add_presence(&mut reading, &[]);
    reading
}

fn add_presence(reading: &mut Reading, path: &[String]) {
    reading
        .parts
        .entry(child(path, PRESENCE.into()))
        .or_default()
        .elements
        .insert(PRESENCE.into());
}

fn add_fields(reading: &mut Reading, outer: &[String], map: &Map) {
    for (shown, entry) in &map.0 {
        let path = field(outer, shown.kind, &shown.name);
        let content = reading.parts.entry(path.clone()).or_default();
        match &entry.value {
            FieldValue::Counter(counter) => content.sum = counter.value(),
            FieldValue::Register(register) => {
                content.elements.extend(register.value().map(text));
                continue;
            }
            FieldValue::Set(set) => content.elements.extend(set.elements().map(text)),
            FieldValue::Map(inner) => add_fields(reading, &path, inner),
            FieldValue::Flag(flag) => {
                if flag.is_on() {
                    content.elements.insert(ENABLED.into());
                }
            }
        }
        add_presence(reading, &path);
    }
}
