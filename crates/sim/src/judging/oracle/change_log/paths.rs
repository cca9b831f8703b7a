//! Flattens data types and their updates into paths, so that one rule covers elements, fields, flags and
//! registers.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_core::datatype::{Field, FieldOp, FieldValue, FlagOp, Map, MapOp, Mutation, Op, SetOp, State};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Field(Field),
    /// An element of a set, or a value of a register.
    Value(Bytes),
    Enabled,
}

/// The empty path is the whole value.
pub type Path = Vec<Part>;

fn child(path: &[Part], part: Part) -> Path {
    path.iter().cloned().chain([part]).collect()
}

pub fn in_words(path: &[Part]) -> String {
    let words = path.iter().rev().map(|part| match part {
        Part::Field(Field { name, kind }) => {
            format!("the {} {}", format!("{kind:?}").to_lowercase(), name.escape_ascii())
        }
        Part::Value(value) => format!("\"{}\"", value[..value.len().min(100)].escape_ascii()),
        Part::Enabled => "\"enabled\"".into(),
    });
    if path.is_empty() { "its value".into() } else { Vec::from_iter(words).join(" in ") }
}

/// Everything that a value contains, or that an update adds.
#[derive(Debug, Default)]
pub struct Content {
    pub paths: BTreeSet<Path>,
    pub sums: BTreeMap<Path, i128>,
}

impl Content {
    /// Flattens `state`. A HyperLogLog has no visible elements.
    pub fn of(state: &State) -> Self {
        let mut content = Self::default();
        match state {
            State::Counter(counter) => content.count(&[], counter.value()),
            State::Set(set) => content.add(&[], set.elements()),
            State::GSet(set) => content.add(&[], set),
            State::Map(map) => content.add_map(&[], map),
            State::Hll(_) => {}
        }
        content
    }

    fn count(&mut self, path: &[Part], amount: i128) {
        *self.sums.entry(path.to_vec()).or_default() += amount;
    }

    fn add<'a>(&mut self, path: &[Part], values: impl IntoIterator<Item = &'a Bytes>) {
        self.paths.extend(values.into_iter().map(|value| child(path, Part::Value(value.clone()))));
    }

    fn add_map(&mut self, path: &[Part], map: &Map) {
        for (field, entry) in &map.0 {
            let path = child(path, Part::Field(field.clone()));
            match &entry.value {
                FieldValue::Counter(counter) => self.count(&path, counter.value()),
                FieldValue::Register(register) => self.add(&path, register.0.values()),
                FieldValue::Map(map) => self.add_map(&path, map),
                FieldValue::Flag(flag) => {
                    self.paths.extend(flag.is_on().then(|| child(&path, Part::Enabled)));
                }
                FieldValue::Set(set) => self.add(&path, set.elements()),
            }
            self.paths.insert(path);
        }
    }
}

/// Whose view determines what a remove covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Witness {
    Client,
    Coordinator,
}

#[derive(Debug, Default)]
pub struct Effects {
    pub added: Content,
    /// Each remove also covers all longer paths.
    pub removed: Vec<(Path, Witness)>,
}

impl Effects {
    pub fn of(Mutation { op, context }: &Mutation) -> Self {
        let witness = if context.is_some() { Witness::Client } else { Witness::Coordinator };
        let mut effects = Self::default();
        match op {
            Op::Counter(amount) => effects.added.count(&[], (*amount).into()),
            Op::Set(op) => effects.change_set(&[], op, witness),
            Op::Map(op) => effects.change_map(&[], op, witness),
            Op::GSet(adds) | Op::Hll { adds, .. } => effects.added.add(&[], adds),
        }
        effects
    }

    fn remove(&mut self, path: Path, witness: Witness) {
        // The coordinator has also seen the earlier parts of this update.
        if witness == Witness::Coordinator {
            let Content { paths, sums } = &mut self.added;
            while let Some(added) =
                paths.range::<Path, _>(&path..).next().filter(|added| added.starts_with(&path)).cloned()
            {
                paths.remove(&added);
                sums.remove(&added);
            }
        }
        self.removed.push((path, witness));
    }

    fn change_set(&mut self, path: &[Part], op: &SetOp, witness: Witness) {
        self.added.add(path, &op.adds);
        op.removes.iter().for_each(|element| self.remove(child(path, Part::Value(element.clone())), witness));
    }

    fn change_map(&mut self, path: &[Part], op: &MapOp, witness: Witness) {
        op.removes.iter().for_each(|field| self.remove(child(path, Part::Field(field.clone())), witness));
        for (name, op) in &op.updates {
            let path = child(path, Part::Field(Field { name: name.clone(), kind: op.kind() }));
            match op {
                FieldOp::Counter(amount) => self.added.count(&path, (*amount).into()),
                FieldOp::Register(value) => {
                    self.remove(path.clone(), Witness::Client);
                    self.remove(path.clone(), Witness::Coordinator);
                    self.added.add(&path, [value]);
                }
                FieldOp::Map(op) => self.change_map(&path, op, witness),
                FieldOp::Flag(FlagOp::Enable) => _ = self.added.paths.insert(child(&path, Part::Enabled)),
                FieldOp::Flag(FlagOp::Disable) => self.remove(child(&path, Part::Enabled), witness),
                FieldOp::Set(op) => self.change_set(&path, op, witness),
            }
            self.added.paths.insert(path);
        }
    }
}
