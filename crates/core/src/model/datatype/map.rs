//! Maps, whose fields are data types themselves.

use alloc::collections::BTreeMap;

use bytes::Bytes;

use super::counter::Counter;
use super::deferred::RemovalTarget;
use super::dots::{DotSet, DotStore};
use super::op::Refusal;
use super::register::{Flag, Register};
use super::set::Set;
use crate::model::version::{Dot, VersionVector};

/// An observed-remove map. Removing a field affects only the changes that the client had seen, so a
/// concurrent change to the field survives.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Map(pub BTreeMap<Field, Entry>);

/// The key of a map entry. Fields with the same name but different kinds are distinct.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Field {
    pub name: Bytes,
    pub kind: FieldKind,
}

/// Fields with the same name are listed in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FieldKind {
    Counter,
    Register,
    Map,
    Flag,
    Set,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    /// The dots of the latest changes. They keep a field alive even if its value is empty, such as a set
    /// without elements.
    pub presence: DotSet,
    pub value: FieldValue,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum FieldValue {
    Counter(Counter),
    Register(Register),
    Map(Map),
    Flag(Flag),
    Set(Set),
}

impl FieldKind {
    pub(super) fn empty(self) -> FieldValue {
        match self {
            Self::Counter => FieldValue::Counter(Counter::default()),
            Self::Register => FieldValue::Register(Register::default()),
            Self::Map => FieldValue::Map(Map::default()),
            Self::Flag => FieldValue::Flag(Flag::default()),
            Self::Set => FieldValue::Set(Set::default()),
        }
    }
}

impl FieldValue {
    pub fn kind(&self) -> FieldKind {
        match self {
            Self::Counter(_) => FieldKind::Counter,
            Self::Register(_) => FieldKind::Register,
            Self::Map(_) => FieldKind::Map,
            Self::Flag(_) => FieldKind::Flag,
            Self::Set(_) => FieldKind::Set,
        }
    }

    pub(super) fn value_bytes(&self) -> u64 {
        match self {
            Self::Counter(counter) => counter.value_bytes(),
            Self::Register(register) => register.0.values().map(|value| value.len() as u64).sum(),
            Self::Map(map) => map.value_bytes(),
            Self::Flag(_) => 1,
            Self::Set(set) => set.elements().map(|element| element.len() as u64).sum(),
        }
    }

    pub(super) fn has_ids_in_counts(&self) -> bool {
        match self {
            Self::Counter(counter) => counter.remembered().next().is_some(),
            Self::Map(map) => map.has_ids_in_counts(),
            Self::Register(_) | Self::Flag(_) | Self::Set(_) => false,
        }
    }

    pub(super) fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        match self {
            Self::Register(Register(values)) => Self::Register(Register(
                values.iter().map(|(dot, value)| (*dot, convert(value))).collect(),
            )),
            Self::Map(map) => Self::Map(map.with_values(convert)),
            Self::Set(set) => Self::Set(set.with_values(convert)),
            Self::Counter(_) | Self::Flag(_) => self.clone(),
        }
    }
}

impl Map {
    /// Marks `field` as changed by `dot`, creating it if necessary, and returns its value.
    pub(super) fn touch(&mut self, dot: Dot, field: Field) -> &mut FieldValue {
        let kind = field.kind;
        let entry = self.0.entry(field).or_insert_with(|| Entry {
            presence: DotSet::default(),
            value: kind.empty(),
        });
        entry.presence.replace(dot);
        &mut entry.value
    }

    pub(super) fn remove(&mut self, field: &Field) -> Result<(), Refusal> {
        match self.0.remove(field) {
            Some(_) => Ok(()),
            None => Err(Refusal::NoField(field.clone())),
        }
    }

    /// Removes whatever the dots in `seen` wrote to the target at the end of `path`.
    pub(super) fn remove_known(&mut self, path: &[Field], removed: &RemovalTarget, seen: &VersionVector) {
        let Some((field, rest)) = path.split_first() else {
            return;
        };
        let Some(entry) = self.0.get_mut(field) else {
            return;
        };

        match (rest, removed, &mut entry.value) {
            ([], RemovalTarget::Field, _) => entry.remove_dots(seen),
            ([], RemovalTarget::Element(element), FieldValue::Set(set)) => set.remove_known(element, seen),
            ([], RemovalTarget::Flag, FieldValue::Flag(flag)) => flag.remove_dots(seen),
            (rest, _, FieldValue::Map(map)) => map.remove_known(rest, removed, seen),
            _ => {}
        }

        if entry.is_empty() {
            self.0.remove(field);
        }
    }

    pub(super) fn counter(&self, path: &[Field]) -> Option<&Counter> {
        let (field, rest) = path.split_first()?;
        match &self.0.get(field)?.value {
            FieldValue::Counter(counter) => Some(counter),
            FieldValue::Map(map) => map.counter(rest),
            _ => None,
        }
    }

    pub(super) fn counter_mut(&mut self, path: &[Field]) -> Option<&mut Counter> {
        let (field, rest) = path.split_first()?;
        match &mut self.0.get_mut(field)?.value {
            FieldValue::Counter(counter) => Some(counter),
            FieldValue::Map(map) => map.counter_mut(rest),
            _ => None,
        }
    }

    pub(super) fn has_ids_in_counts(&self) -> bool {
        self.0.values().any(|entry| entry.value.has_ids_in_counts())
    }

    /// Returns the nesting depth, counting this map as one level.
    pub fn depth(&self) -> usize {
        let nested = |entry: &Entry| {
            if let FieldValue::Map(map) = &entry.value {
                map.depth()
            } else {
                0
            }
        };
        1 + self.0.values().map(nested).max().unwrap_or(0)
    }

    pub(super) fn value_bytes(&self) -> u64 {
        self.0
            .iter()
            .map(|(field, entry)| field.name.len() as u64 + entry.value.value_bytes())
            .sum()
    }

    pub(super) fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        let entry = |entry: &Entry| Entry {
            presence: entry.presence.clone(),
            value: entry.value.with_values(convert),
        };
        Self(
            self.0
                .iter()
                .map(|(field, value)| (field.clone(), entry(value)))
                .collect(),
        )
    }
}

impl DotStore for Entry {
    fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        Self {
            presence: self.presence.merge(clock, &other.presence, other_clock),
            value: self.value.merge(clock, &other.value, other_clock),
        }
    }

    fn remove_dots(&mut self, seen: &VersionVector) {
        self.presence.remove_dots(seen);
        self.value.remove_dots(seen);
    }

    fn is_empty(&self) -> bool {
        self.presence.is_empty() && self.value.is_empty()
    }
}

impl DotStore for FieldValue {
    /// The values are always of the same kind, because the kind is part of the [`Field`].
    fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        match (self, other) {
            (Self::Counter(own), Self::Counter(other)) => Self::Counter(own.merge(clock, other, other_clock)),
            (Self::Register(own), Self::Register(other)) => {
                Self::Register(own.merge(clock, other, other_clock))
            }
            (Self::Map(own), Self::Map(other)) => Self::Map(own.merge(clock, other, other_clock)),
            (Self::Flag(own), Self::Flag(other)) => Self::Flag(own.merge(clock, other, other_clock)),
            (Self::Set(own), Self::Set(other)) => Self::Set(own.merge(clock, other, other_clock)),
            _ => self.clone(),
        }
    }

    fn remove_dots(&mut self, seen: &VersionVector) {
        match self {
            Self::Counter(value) => value.remove_dots(seen),
            Self::Register(value) => value.remove_dots(seen),
            Self::Map(value) => value.remove_dots(seen),
            Self::Flag(value) => value.remove_dots(seen),
            Self::Set(value) => value.remove_dots(seen),
        }
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Counter(value) => value.is_empty(),
            Self::Register(value) => value.is_empty(),
            Self::Map(value) => value.is_empty(),
            Self::Flag(value) => value.is_empty(),
            Self::Set(value) => value.is_empty(),
        }
    }
}
