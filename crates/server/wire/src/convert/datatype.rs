mod counter;
mod op;
mod recent_adds;
mod request_log;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_core::datatype::{
    DEPTH_MAX, DataType, DeferredRemovals, DotSet, Entry, Field, FieldKind, FieldValue, FieldView, Flag,
    GSet, Hll, Kind, Map, PRECISION_MAX, PRECISION_MIN, Register, Removal, RemovalTarget, Set, State,
};
use cartwheel_core::version::{Actor, Dot, VersionVector};

pub use self::counter::encode_removed;
use super::{
    Result, checked_items, choice, codes, decode_all, decode_list, encode_all, from_code, optional,
    out_of_range, present, required, to_code,
};
use crate::error::{DecodeError, check_limit};
use crate::proto::removal::Removed;
use crate::proto::{self, data_type, map_entry};

impl From<&DataType> for proto::DataType {
    fn from(value: &DataType) -> Self {
        let positions = ClockPositions(value.clock());
        let state = match value.kind() {
            // A large set or map is encoded straight from its parts, without building its `State`.
            Kind::Set => data_type::State::Set(positions.encode_elements(value.elements())),
            Kind::GSet => data_type::State::Gset(positions.encode_elements(value.elements())),
            Kind::Map => data_type::State::Map(positions.encode_fields(value.fields())),
            Kind::Counter | Kind::Hll => match &*value.to_state() {
                State::Counter(counter) => data_type::State::Counter(positions.encode_counter(counter)),
                State::Hll(hll) => data_type::State::Hll(proto::Hll {
                    recent_adds: hll
                        .recent_adds()
                        .map(|recent| positions.encode_recent_adds(recent)),
                    ..hll.into()
                }),
                State::Set(_) | State::GSet(_) | State::Map(_) => unreachable!("the kind matches the state"),
            },
        };

        let deferred = value.deferred();
        Self {
            clock: Some(value.clock().into()),
            state: Some(state),
            deferred: (!deferred.is_empty()).then(|| deferred.into()),
            request_log: positions.encode_log(value.request_log()),
            removed: encode_removed(value.removed_counts()),
        }
    }
}

impl TryFrom<proto::DataType> for DataType {
    type Error = DecodeError;
    fn try_from(value: proto::DataType) -> Result<Self> {
        let proto::DataType {
            clock,
            state,
            deferred,
            request_log,
            removed,
        } = value;

        let clock: VersionVector = required("data_type.clock", clock)?;
        let positions = ClockPositions(&clock);
        let state = match choice("data_type.state", state)? {
            data_type::State::Counter(counter) => State::Counter(positions.decode_counter(counter)?),
            data_type::State::Set(set) => State::Set(positions.decode_set(set)?),
            data_type::State::Map(map) => State::Map(positions.decode_map(map, 1)?),
            data_type::State::Hll(hll) => {
                let recent = hll
                    .recent_adds
                    .as_ref()
                    .map(|recent| positions.decode_recent_adds(recent));
                State::Hll(Hll::try_from(hll)?.with_recent_adds(recent.transpose()?))
            }
            data_type::State::Gset(set) => State::GSet(GSet::new(positions.decode_set(set)?)),
        };

        let deferred = optional(deferred)?.unwrap_or_default();
        let log = positions.decode_log(request_log)?;
        Ok(Self::from_parts(clock, state, deferred)
            .with_request_log(log)
            .with_removed_counts(optional(removed)?.unwrap_or_default()))
    }
}

/// Translates between actors and their positions in a value's clock, which is how encoded dots refer to them.
struct ClockPositions<'a>(&'a VersionVector);

impl ClockPositions<'_> {
    fn position(&self, actor: Actor) -> u32 {
        let index = self.0.entries().binary_search_by_key(&actor, |dot| dot.actor);
        u32::try_from(index.expect("a value's clock covers all of its dots"))
            .expect("a clock has fewer than 2^32 entries")
    }

    /// Returns two numbers for each dot: the position of its actor, and its counter.
    fn numbers(&self, dots: &[Dot]) -> impl Iterator<Item = u64> + Clone {
        dots.iter()
            .flat_map(|dot| [u64::from(self.position(dot.actor)), dot.counter])
    }

    fn encode_dots(&self, dots: &[Dot]) -> Vec<u64> {
        self.numbers(dots).collect()
    }

    /// Decodes a dot, which the clock must cover.
    fn decode_dot(&self, position: u64, counter: u64) -> Result<Dot> {
        let entry = usize::try_from(position)
            .ok()
            .and_then(|position| self.0.entries().get(position));
        let last = *entry.ok_or_else(|| out_of_range("position of an actor", position))?;

        match counter {
            0 => Err(DecodeError::ZeroCounter),
            _ if counter > last.counter => Err(out_of_range("counter of a dot", counter)),
            _ => Ok(Dot { counter, ..last }),
        }
    }

    fn decode_dots(&self, numbers: &[u64]) -> Result<DotSet> {
        let (pairs, rest) = numbers.as_chunks::<2>();
        if !rest.is_empty() {
            return Err(out_of_range("numbers of dots", numbers.len()));
        }
        pairs
            .iter()
            .map(|&[position, counter]| self.decode_dot(position, counter))
            .collect()
    }

    fn encode_elements<'b>(
        &self,
        elements: impl Iterator<Item = (&'b [u8], &'b [Dot])>,
    ) -> proto::ElementList {
        let mut list = proto::ElementList::default();
        for (value, dots) in elements {
            list.push(value, self.numbers(dots));
        }
        list
    }

    fn decode_set(&self, set: proto::ElementList) -> Result<Set> {
        let element = |proto::Element { value, dots }| Ok((value, self.decode_dots(&dots)?));
        decode_list("elements", set.decoded, element).map(Set)
    }

    fn encode_register(&self, Register(values): &Register) -> proto::ElementList {
        self.encode_elements(
            values
                .iter()
                .map(|(dot, value)| (&value[..], std::slice::from_ref(dot))),
        )
    }

    fn decode_register(&self, register: proto::ElementList) -> Result<Register> {
        let mut values = BTreeMap::new();
        for proto::Element { value, dots } in checked_items("values of a register", register.decoded)? {
            for &dot in self.decode_dots(&dots)?.dots() {
                values.insert(dot, value.clone());
            }
        }
        Ok(Register(values))
    }

    fn encode_fields<'b>(&self, fields: impl Iterator<Item = FieldView<'b>>) -> proto::MapEntryList {
        fields.map(|view| self.encode_field(view)).collect()
    }

    fn encode_field(&self, view: FieldView<'_>) -> proto::MapEntry {
        let Entry { presence, value } = view.entry;
        let value = match value {
            FieldValue::Counter(counter) => map_entry::Value::Counter(self.encode_counter(counter)),
            FieldValue::Register(values) => map_entry::Value::Register(self.encode_register(values)),
            FieldValue::Map(_) => map_entry::Value::Map(self.encode_fields(view.fields())),
            FieldValue::Flag(Flag(dots)) => map_entry::Value::Flag(proto::Dots {
                dots: self.encode_dots(dots.dots()),
            }),
            FieldValue::Set(_) => map_entry::Value::Set(self.encode_elements(view.elements())),
        };
        proto::MapEntry {
            name: view.field.name.clone(),
            presence: self.encode_dots(presence.dots()),
            value: Some(value),
        }
    }

    fn decode_map(&self, map: proto::MapEntryList, depth: usize) -> Result<Map> {
        check_limit("maps within maps", depth, DEPTH_MAX)?;
        decode_list("fields", map, |entry| self.decode_entry(entry, depth)).map(Map)
    }

    fn decode_entry(&self, entry: proto::MapEntry, depth: usize) -> Result<(Field, Entry)> {
        let proto::MapEntry {
            name,
            presence,
            value,
        } = entry;

        let presence = self.decode_dots(&presence)?;
        let value = match choice("entry.value", value)? {
            map_entry::Value::Counter(counter) => FieldValue::Counter(self.decode_counter(counter)?),
            map_entry::Value::Register(values) => FieldValue::Register(self.decode_register(values)?),
            map_entry::Value::Map(map) => FieldValue::Map(self.decode_map(map, depth + 1)?),
            map_entry::Value::Flag(flag) => FieldValue::Flag(Flag(self.decode_dots(&flag.dots)?)),
            map_entry::Value::Set(set) => FieldValue::Set(self.decode_set(set)?),
        };

        let kind = value.kind();
        Ok((Field { name, kind }, Entry { presence, value }))
    }
}

/// Encodes only the registers, because the recent adds need the clock.
impl From<&Hll> for proto::Hll {
    fn from(hll: &Hll) -> Self {
        let precision = hll.precision().into();
        let registers = hll.registers();
        // Most registers of a sparse value are zero, so they are tested in blocks.
        let blocks = (0..=u16::MAX).step_by(16).zip(registers.as_chunks::<16>().0);
        let blocks = blocks.filter(|(_, block)| u128::from_ne_bytes(**block) != 0);
        let nonzero = blocks
            .flat_map(|(first, block)| (first..=first + 15).zip(block))
            .filter(|(_, rank)| **rank > 0);

        // The sparse form takes three bytes per nonzero register, and the dense form one per register.
        if 3 * nonzero.clone().count() >= registers.len() {
            return Self {
                precision,
                dense: Bytes::copy_from_slice(registers),
                sparse: Bytes::new(),
                recent_adds: None,
            };
        }

        let sparse = nonzero.flat_map(|(index, &rank)| {
            let [low, high] = index.to_le_bytes();
            [low, high, rank]
        });
        Self {
            precision,
            dense: Bytes::new(),
            sparse: sparse.collect(),
            recent_adds: None,
        }
    }
}

impl TryFrom<proto::Hll> for Hll {
    type Error = DecodeError;
    fn try_from(hll: proto::Hll) -> Result<Self> {
        let proto::Hll {
            precision,
            dense,
            sparse,
            recent_adds: _,
        } = hll;

        if !(u32::from(PRECISION_MIN)..=u32::from(PRECISION_MAX)).contains(&precision) {
            return Err(out_of_range("hll.precision", precision));
        }

        let mut registers = Vec::from(dense);
        if registers.is_empty() {
            registers.resize(1 << precision, 0);
        }

        let bad = |got: usize| out_of_range("registers of a HyperLogLog", got);
        let (triples, rest) = sparse.as_chunks::<3>();
        if !rest.is_empty() {
            return Err(bad(sparse.len()));
        }
        for &[low, high, rank] in triples {
            let index = usize::from(u16::from_le_bytes([low, high]));
            *registers.get_mut(index).ok_or_else(|| bad(index))? = rank;
        }

        let len = registers.len();
        if len != 1 << precision {
            return Err(bad(len));
        }
        Self::from_registers(registers).ok_or_else(|| bad(len))
    }
}

impl From<&DeferredRemovals> for proto::RemovalGroupList {
    fn from(DeferredRemovals(waiting): &DeferredRemovals) -> Self {
        let group = |(seen, removals): (&Vec<Dot>, &BTreeSet<Removal>)| proto::RemovalGroup {
            seen: Some(proto::VersionVector {
                dots: encode_all(seen),
                ..proto::VersionVector::default()
            }),
            removals: Some(removals.iter().map(Into::into).collect()),
        };
        waiting.iter().map(group).collect()
    }
}

impl TryFrom<proto::RemovalGroupList> for DeferredRemovals {
    type Error = DecodeError;
    fn try_from(deferred: proto::RemovalGroupList) -> Result<Self> {
        let group = |proto::RemovalGroup { seen, removals }| {
            let seen: VersionVector = required("waiting.seen", seen)?;
            let removals = present("waiting.removals", removals)?;
            let removals = decode_list("deferred removes", removals, Removal::try_from)?;
            Ok((seen.entries().to_vec(), removals))
        };
        decode_list("contexts of deferred removes", deferred, group).map(Self)
    }
}

impl From<&Removal> for proto::Removal {
    fn from(Removal { path, removed }: &Removal) -> Self {
        let removed = match removed {
            RemovalTarget::Field => Removed::Field(()),
            RemovalTarget::Flag => Removed::Flag(()),
            RemovalTarget::Element(element) => Removed::Element(element.clone()),
        };
        Self {
            path: encode_all(path),
            removed: Some(removed),
        }
    }
}

impl TryFrom<proto::Removal> for Removal {
    type Error = DecodeError;
    fn try_from(proto::Removal { path, removed }: proto::Removal) -> Result<Self> {
        check_limit("maps within maps", path.len(), DEPTH_MAX)?;
        let path = decode_all(path)?;
        let removed = match choice("removal.removed", removed)? {
            Removed::Field(()) => RemovalTarget::Field,
            Removed::Flag(()) => RemovalTarget::Flag,
            Removed::Element(element) => RemovalTarget::Element(element),
        };
        Ok(Self { path, removed })
    }
}

codes!(FIELD_KINDS: FieldKind => proto::FieldKind { Counter, Register, Map, Flag, Set });

impl From<&Field> for proto::Field {
    fn from(Field { name, kind }: &Field) -> Self {
        Self {
            name: name.clone(),
            kind: to_code(FIELD_KINDS, *kind),
        }
    }
}

impl TryFrom<proto::Field> for Field {
    type Error = DecodeError;
    fn try_from(proto::Field { name, kind }: proto::Field) -> Result<Self> {
        Ok(Self {
            name,
            kind: from_code("kind of field", FIELD_KINDS, kind)?,
        })
    }
}
