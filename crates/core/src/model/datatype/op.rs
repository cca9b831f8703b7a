//! The operations with which clients modify data types.

use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

use super::map::{Field, FieldKind, FieldValue, Map};
use super::{MergedValue, State};
use crate::model::version::{Context, Siblings};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    Counter,
    Set,
    Map,
    Hll,
    /// A grow-only set.
    GSet,
}

/// A client's change to a data type, which the coordinator sends to its store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Mutation {
    pub op: Op,
    /// The versions that the client has seen. Only their elements are removed. With `None`, elements are
    /// removed regardless of version.
    pub context: Option<Context>,
}

/// An operation on a data type. The variant determines the data type's kind.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    Counter(i64),
    Set(SetOp),
    Map(MapOp),
    Hll {
        /// The bucket's precision. A value with a higher precision is reduced to it.
        precision: u8,
        adds: Vec<Bytes>,
    },
    GSet(Vec<Bytes>),
}

/// An operation on a set. Adds are applied before removes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SetOp {
    pub adds: Vec<Bytes>,
    pub removes: Vec<Bytes>,
}

/// An operation on a map. Removes are applied first, then the updates in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct MapOp {
    pub removes: Vec<Field>,
    /// The fields to update, by name. The operation determines the field's kind.
    pub updates: Vec<(Bytes, FieldOp)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum FieldOp {
    Counter(i64),
    Register(Bytes),
    Map(MapOp),
    Flag(FlagOp),
    Set(SetOp),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FlagOp {
    Enable,
    Disable,
}

/// Why an operation was rejected. The value is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Refusal {
    /// The element to remove does not exist. This is an error only without a context.
    NoElement(Bytes),
    /// The field to remove does not exist. This is an error only without a context.
    NoField(Field),
    /// Maps are nested deeper than `max`, which is [`DEPTH_MAX`](super::DEPTH_MAX).
    TooDeep { max: usize },
    /// The operation would add a deferred remove beyond [`DEFERRED_MAX`](super::DEFERRED_MAX).
    TooManyDeferred { max: usize },
    /// The operation would make the value grow to at least `bytes`, beyond
    /// [`Config::data_type_bytes_max`](crate::Config).
    TooLarge { bytes: u64, max: u64 },
    /// The write would remove a counter that has been incremented since its client's read, and the counter no
    /// longer knows by how much. Or the same holds for the adds to a HyperLogLog.
    Changed,
    /// The write may remove a counter or a deferred remove, and the versions that its client has read cannot be found.
    Unseen,
}

impl Mutation {
    /// Returns whether this has no context, and disables a flag that is not on in `siblings`.
    pub(crate) fn disables_unseen_flag(&self, siblings: &Siblings) -> bool {
        let (Op::Map(op), None) = (&self.op, &self.context) else {
            return false;
        };
        if !op.disables_flag_outside(None) {
            return false;
        }

        let value = MergedValue::of(siblings, Kind::Map).value;
        match value.as_ref().map(|value| value.to_state()).as_deref() {
            Some(State::Map(map)) => op.disables_flag_outside(Some(map)),
            _ => true,
        }
    }
}

impl Op {
    pub fn kind(&self) -> Kind {
        match self {
            Self::Counter(_) => Kind::Counter,
            Self::Set(_) => Kind::Set,
            Self::Map(_) => Kind::Map,
            Self::Hll { .. } => Kind::Hll,
            Self::GSet(_) => Kind::GSet,
        }
    }

    pub fn value_bytes(&self) -> u64 {
        match self {
            Self::Counter(_) => 8,
            Self::Set(op) => op.value_bytes(),
            Self::Map(op) => op.value_bytes(),
            Self::Hll { adds, .. } | Self::GSet(adds) => total(adds),
        }
    }

    pub(crate) fn removes_fields(&self) -> bool {
        let removes = |op: &MapOp| !op.removes.is_empty();
        matches!(self, Self::Map(op) if removes(op))
            || self.any_field(|op| matches!(op, FieldOp::Map(op) if removes(op)))
    }

    /// Returns whether `is_wanted` holds for the operation on any field, at any depth.
    pub(super) fn any_field(&self, is_wanted: impl Fn(&FieldOp) -> bool) -> bool {
        matches!(self, Self::Map(op) if op.any_field(&is_wanted))
    }

    /// Returns the depth of nested maps in the operation, or 0 if it changes no map.
    pub fn depth(&self) -> usize {
        if let Self::Map(op) = self { op.depth() } else { 0 }
    }

    /// Returns a copy with `convert` applied to every element and register value.
    #[must_use]
    pub fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        match self {
            Self::Counter(amount) => Self::Counter(*amount),
            Self::Set(op) => Self::Set(op.with_values(convert)),
            Self::Map(op) => Self::Map(op.with_values(convert)),
            Self::Hll { precision, adds } => Self::Hll {
                precision: *precision,
                adds: adds.iter().map(convert).collect(),
            },
            Self::GSet(adds) => Self::GSet(adds.iter().map(convert).collect()),
        }
    }
}

impl SetOp {
    fn value_bytes(&self) -> u64 {
        total(&self.adds) + total(&self.removes)
    }

    fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        Self {
            adds: self.adds.iter().map(convert).collect(),
            removes: self.removes.iter().map(convert).collect(),
        }
    }
}

impl MapOp {
    fn value_bytes(&self) -> u64 {
        let removes = self.removes.iter().map(|field| field.name.len() as u64);
        let updates = self
            .updates
            .iter()
            .map(|(name, op)| name.len() as u64 + op.value_bytes());
        removes.chain(updates).sum()
    }

    fn any_field(&self, is_wanted: &impl Fn(&FieldOp) -> bool) -> bool {
        let is_within = |op: &FieldOp| matches!(op, FieldOp::Map(inner) if inner.any_field(is_wanted));
        self.updates.iter().any(|(_, op)| is_wanted(op) || is_within(op))
    }

    fn disables_flag_outside(&self, map: Option<&Map>) -> bool {
        self.updates.iter().any(|(name, op)| {
            let field = Field {
                name: name.clone(),
                kind: op.kind(),
            };
            match (op, map.and_then(|map| Some(&map.0.get(&field)?.value))) {
                (FieldOp::Flag(_), Some(FieldValue::Flag(flag))) if flag.is_on() => false,
                (FieldOp::Map(op), Some(FieldValue::Map(inner))) => op.disables_flag_outside(Some(inner)),
                (FieldOp::Map(op), _) => op.disables_flag_outside(None),
                _ => *op == FieldOp::Flag(FlagOp::Disable),
            }
        })
    }

    fn depth(&self) -> usize {
        let nested = |(_, op): &(Bytes, FieldOp)| if let FieldOp::Map(op) = op { op.depth() } else { 0 };
        1 + self.updates.iter().map(nested).max().unwrap_or(0)
    }

    fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        let updates = self
            .updates
            .iter()
            .map(|(name, op)| (name.clone(), op.with_values(convert)));
        Self {
            removes: self.removes.clone(),
            updates: updates.collect(),
        }
    }
}

impl FieldOp {
    pub fn kind(&self) -> FieldKind {
        match self {
            Self::Counter(_) => FieldKind::Counter,
            Self::Register(_) => FieldKind::Register,
            Self::Map(_) => FieldKind::Map,
            Self::Flag(_) => FieldKind::Flag,
            Self::Set(_) => FieldKind::Set,
        }
    }

    fn value_bytes(&self) -> u64 {
        match self {
            Self::Counter(_) | Self::Flag(_) => 8,
            Self::Register(value) => value.len() as u64,
            Self::Map(op) => op.value_bytes(),
            Self::Set(op) => op.value_bytes(),
        }
    }

    fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        match self {
            Self::Counter(amount) => Self::Counter(*amount),
            Self::Register(value) => Self::Register(convert(value)),
            Self::Map(op) => Self::Map(op.with_values(convert)),
            Self::Flag(op) => Self::Flag(*op),
            Self::Set(op) => Self::Set(op.with_values(convert)),
        }
    }
}

fn total(elements: &[Bytes]) -> u64 {
    elements.iter().map(|element| element.len() as u64).sum()
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoElement(element) => write!(f, "cannot remove the element {element:?}: it is not present"),
            Self::NoField(Field { name, kind }) => {
                write!(f, "cannot remove the {kind:?} {name:?}: it is not present")
            }
            Self::Changed => f.write_str(
                "the value has changed since this context was read, so it cannot be removed exactly; read it \
                 again, or send no context",
            ),
            Self::Unseen => f.write_str(
                "the versions in this context were not found, so they cannot be removed exactly; \
                 read the key again, or send no context",
            ),
            Self::TooDeep { max } => write!(f, "maps are nested deeper than {max}"),
            Self::TooManyDeferred { max } => {
                write!(
                    f,
                    "{max} removes already wait for changes that their clients had seen"
                )
            }
            Self::TooLarge { bytes, max } => write!(
                f,
                "the value would take at least {bytes} bytes, and data_type_bytes_max is {max}; remove \
                 elements, or use several keys"
            ),
        }
    }
}
