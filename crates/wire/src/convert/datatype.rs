mod op;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_core::datatype::{
    Count, Counter, DEPTH_MAX, DataType, DeferredRemovals, DotSet, Entry, Field, FieldKind, FieldValue, Flag,
    Hll, Map, PRECISION_MAX, PRECISION_MIN, RecentRequest, Register, Removal, RemovalTarget, Set, State,
};
use cartwheel_core::version::{Actor, Dot, VersionVector};

use super::{
    Wire, checked_items, decode_list, from_halves, out_of_range, required, required_choice, to_halves,
};
use crate::error::{DecodeError, check_limit};
use crate::limits::RECENT_REQUESTS_MAX;
use crate::schema::datatype as schema;
use crate::schema::version::Vector;
use crate::schema::{FlatMessage, NoData};

impl From<&DataType> for schema::DataType {
    fn from(value: &DataType) -> Self {
        let positions = ClockPositions(value.clock());
        let state = match value.state() {
            State::Counter(counter) => schema::State::Counter(positions.encode_counter(counter)),
            State::Set(set) => schema::State::Set(positions.encode_set(set)),
            State::Map(map) => schema::State::Map(positions.encode_map(map)),
            State::Hll(hll) => schema::State::Hll(hll.into()),
            State::GSet(set) => {
                schema::State::GSet(set.iter().map(|it| positions.encode_element(it, [])).collect())
            }
        };
        let deferred = value.deferred();
        Self {
            clock: Some(value.clock().into()),
            state: Some(state),
            deferred: (!deferred.is_empty()).then(|| deferred.into()),
        }
    }
}

wire!(required DataType = schema::DataType);

impl TryFrom<schema::DataType> for DataType {
    type Error = DecodeError;
    fn try_from(value: schema::DataType) -> Result<Self, DecodeError> {
        let clock = VersionVector::from_wire(value.clock, "data_type.clock")?;
        let positions = ClockPositions(&clock);
        let state = match required_choice("data_type.state", value.state)? {
            schema::State::Counter(counter) => State::Counter(positions.decode_counter(counter)?),
            schema::State::Set(set) => State::Set(positions.decode_set(set)?),
            schema::State::Map(map) => State::Map(positions.decode_map(map, 1)?),
            schema::State::Hll(hll) => State::Hll(hll.try_into()?),
            schema::State::GSet(set) => {
                State::GSet(decode_list("elements", set, |element| Ok(element.value))?)
            }
        };
        let deferred = value.deferred.map(TryInto::try_into).transpose()?.unwrap_or_default();
        Ok(Self::from_parts(clock, state, deferred))
    }
}

/// The clock of a value. The dots in the encoded value refer to actors by their position in this clock.
struct ClockPositions<'a>(&'a VersionVector);

impl ClockPositions<'_> {
    fn position(&self, actor: Actor) -> u32 {
        let at = self.0.entries().binary_search_by_key(&actor, |dot| dot.actor);
        u32::try_from(at.expect("a value has seen all of its dots")).expect("clocks are short")
    }

    fn encode_dots<'b>(&self, dots: impl IntoIterator<Item = &'b Dot>) -> Vec<u64> {
        dots.into_iter().flat_map(|dot| [u64::from(self.position(dot.actor)), dot.counter]).collect()
    }

    fn decode_dot(&self, position: u64, counter: u64) -> Result<Dot, DecodeError> {
        let entry = usize::try_from(position).ok().and_then(|position| self.0.entries().get(position));
        let last = *entry.ok_or_else(|| out_of_range("place of an actor", position))?;
        match counter {
            0 => Err(DecodeError::ZeroCounter),
            _ if counter > last.counter => Err(out_of_range("counter of a dot", counter)),
            _ => Ok(Dot { counter, ..last }),
        }
    }

    fn decode_dots(&self, numbers: &[u64]) -> Result<DotSet, DecodeError> {
        let (pairs, rest) = numbers.as_chunks::<2>();
        if !rest.is_empty() {
            return Err(out_of_range("numbers of dots", numbers.len()));
        }
        pairs.iter().map(|&[position, counter]| self.decode_dot(position, counter)).collect()
    }

    fn encode_counter(&self, Counter(counts): &Counter) -> schema::Counter {
        counts.iter().map(|(&actor, count)| self.encode_count(actor, count)).collect()
    }

    fn encode_count(&self, actor: Actor, count: &Count) -> schema::Count {
        let (increments_high, increments_low) = to_halves(count.increments);
        let (decrements_high, decrements_low) = to_halves(count.decrements);
        schema::Count {
            actor: self.position(actor),
            counter: count.counter,
            increments_high,
            increments_low,
            decrements_high,
            decrements_low,
            requests: count.recent.iter().map(|recent| recent.request).collect(),
            amounts: count.recent.iter().map(|recent| recent.amount).collect(),
        }
    }

    fn decode_counter(&self, counter: schema::Counter) -> Result<Counter, DecodeError> {
        let count = |count: schema::Count| {
            let dot = self.decode_dot(count.actor.into(), count.counter)?;
            let (requests, amounts) = (count.requests, count.amounts);
            check_limit("recent requests", requests.len(), RECENT_REQUESTS_MAX)?;
            if requests.len() != amounts.len() {
                return Err(out_of_range("amounts of requests", amounts.len()));
            }
            let recent = requests.into_iter().zip(amounts);
            let count = Count {
                counter: dot.counter,
                increments: from_halves(count.increments_high, count.increments_low),
                decrements: from_halves(count.decrements_high, count.decrements_low),
                recent: recent.map(|(request, amount)| RecentRequest { request, amount }).collect(),
            };
            Ok((dot.actor, count))
        };
        decode_list("counts", counter, count).map(Counter)
    }

    fn encode_element<'b>(&self, value: &Bytes, dots: impl IntoIterator<Item = &'b Dot>) -> schema::Element {
        schema::Element { value: value.clone(), dots: self.encode_dots(dots) }
    }

    fn encode_set(&self, Set(elements): &Set) -> schema::Elements {
        elements.iter().map(|(value, dots)| self.encode_element(value, dots.dots())).collect()
    }

    fn decode_set(&self, set: schema::Elements) -> Result<Set, DecodeError> {
        let element = |schema::Element { value, dots }| Ok((value, self.decode_dots(&dots)?));
        decode_list("elements", set, element).map(Set)
    }

    fn encode_register(&self, Register(values): &Register) -> schema::Elements {
        values.iter().map(|(dot, value)| self.encode_element(value, [dot])).collect()
    }

    fn decode_register(&self, register: schema::Elements) -> Result<Register, DecodeError> {
        let mut values = BTreeMap::new();
        for schema::Element { value, dots } in checked_items("values of a register", register)? {
            for &dot in self.decode_dots(&dots)?.dots() {
                values.insert(dot, value.clone());
            }
        }
        Ok(Register(values))
    }

    fn encode_map(&self, Map(fields): &Map) -> schema::Map {
        let entry = |(field, entry): (&Field, &Entry)| schema::Entry {
            name: field.name.clone(),
            presence: self.encode_dots(entry.presence.dots()),
            value: Some(match &entry.value {
                FieldValue::Counter(counter) => schema::FieldValue::Counter(self.encode_counter(counter)),
                FieldValue::Register(values) => schema::FieldValue::Register(self.encode_register(values)),
                FieldValue::Map(map) => schema::FieldValue::Map(self.encode_map(map)),
                FieldValue::Flag(Flag(dots)) => {
                    schema::FieldValue::Flag(schema::Dots { dots: self.encode_dots(dots.dots()) })
                }
                FieldValue::Set(set) => schema::FieldValue::Set(self.encode_set(set)),
            }),
        };
        fields.iter().map(entry).collect()
    }

    fn decode_map(&self, map: schema::Map, depth: usize) -> Result<Map, DecodeError> {
        check_limit("maps within maps", depth, DEPTH_MAX)?;
        let entry = |entry: schema::Entry| {
            let presence = self.decode_dots(&entry.presence)?;
            let value = match required_choice("entry.value", entry.value)? {
                schema::FieldValue::Counter(counter) => FieldValue::Counter(self.decode_counter(counter)?),
                schema::FieldValue::Register(values) => FieldValue::Register(self.decode_register(values)?),
                schema::FieldValue::Map(map) => FieldValue::Map(self.decode_map(map, depth + 1)?),
                schema::FieldValue::Flag(flag) => FieldValue::Flag(Flag(self.decode_dots(&flag.dots)?)),
                schema::FieldValue::Set(set) => FieldValue::Set(self.decode_set(set)?),
            };
            Ok((Field { name: entry.name, kind: value.kind() }, Entry { presence, value }))
        };
        decode_list("fields", map, entry).map(Map)
    }
}

impl From<&Hll> for schema::Hll {
    fn from(hll: &Hll) -> Self {
        let registers = hll.registers();
        let counting = (0..=u16::MAX).zip(registers).filter(|(_, rank)| **rank > 0);
        let few = 3 * counting.clone().count() < registers.len();
        let sparse = counting.flat_map(|(at, &rank)| {
            let [low, high] = at.to_le_bytes();
            [low, high, rank]
        });
        Self {
            precision: hll.precision().into(),
            dense: if few { Bytes::new() } else { Bytes::copy_from_slice(registers) },
            sparse: if few { sparse.collect() } else { Bytes::new() },
        }
    }
}

impl TryFrom<schema::Hll> for Hll {
    type Error = DecodeError;
    fn try_from(hll: schema::Hll) -> Result<Self, DecodeError> {
        if !(u32::from(PRECISION_MIN)..=u32::from(PRECISION_MAX)).contains(&hll.precision) {
            return Err(out_of_range("hll.precision", hll.precision));
        }
        let mut registers = Vec::from(hll.dense);
        if registers.is_empty() {
            registers.resize(1 << hll.precision, 0);
        }
        let bad = |at: usize| out_of_range("registers of a HyperLogLog", at);
        let (triples, rest) = hll.sparse.as_chunks::<3>();
        if !rest.is_empty() {
            return Err(bad(hll.sparse.len()));
        }
        for &[low, high, rank] in triples {
            let at = usize::from(u16::from_le_bytes([low, high]));
            *registers.get_mut(at).ok_or_else(|| bad(at))? = rank;
        }
        let len = registers.len();
        let is_precise = len == 1 << hll.precision;
        Self::from_registers(registers).filter(|_| is_precise).ok_or_else(|| bad(len))
    }
}

impl From<&DeferredRemovals> for schema::DeferredRemovals {
    fn from(DeferredRemovals(waiting): &DeferredRemovals) -> Self {
        let group = |(seen, removals): (&Vec<Dot>, &BTreeSet<Removal>)| schema::RemovalGroup {
            seen: Some(Vector { dots: Some(FlatMessage(seen.iter().map(Into::into).collect())), latest: 0 }),
            removals: Some(removals.iter().map(Into::into).collect()),
        };
        waiting.iter().map(group).collect()
    }
}

impl TryFrom<schema::DeferredRemovals> for DeferredRemovals {
    type Error = DecodeError;
    fn try_from(deferred: schema::DeferredRemovals) -> Result<Self, DecodeError> {
        let group = |waiting: schema::RemovalGroup| {
            let seen = VersionVector::from_wire(waiting.seen, "waiting.seen")?;
            let removals = required("waiting.removals", waiting.removals)?;
            let removals = decode_list("deferred removes", removals, Removal::try_from)?;
            Ok((seen.entries().to_vec(), removals))
        };
        decode_list("contexts of deferred removes", deferred, group).map(Self)
    }
}

same_fields! {
    Removal = schema::Removal [path, removed: "removal.removed"]
    decode { check_limit("maps within maps", Vec::len(&path), DEPTH_MAX)?; }
}

convert! {
    required_choice RemovalTarget = schema::RemovalTarget {
        [] {RemovalTarget::Field} = {schema::RemovalTarget::Field(NoData {})}
        [element] {RemovalTarget::Element(element)} = {schema::RemovalTarget::Element(element)}
        [] {RemovalTarget::Flag} = {schema::RemovalTarget::Flag(NoData {})}
    }
}

codes!("kind of field", FieldKind: Counter, Register, Map, Flag, Set);

same_fields! { Field = schema::Field [name, kind] }
