//! Data types. Their dots name an actor by its position in the value's clock, so most parts need that clock.

mod counter;
mod hll;
mod op;
mod request_log;

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel_core::datatype::{
    DEPTH_MAX, DataType, DeferredRemovals, Difference, DotSet, Entry, Field, FieldKind, FieldValue,
    FieldView, Flag, GSet, Kind, Map, Register, Removal, RemovalTarget, Set, State,
};
use cartwheel_core::version::{Actor, Dot, VersionVector};

use crate::codec::{
    FIXED, Fields, ITEMS, Inline, Layout, List, OrDefault, Repeated, Result, Writer, out_of_range,
};
use crate::error::{DecodeError, check_limit};
use crate::limits::{DEFERRED_CONTEXTS_MAX, DEFERRED_REMOVALS_MAX, ELEMENTS_MAX};

const ELEMENTS: List = List(("elements", ELEMENTS_MAX));
const VALUES: List = List(("values of a register", ELEMENTS_MAX));
const FIELDS: List = List(("fields", ELEMENTS_MAX));

impl Layout for DataType {
    fn put_fields(&self, out: &mut Writer) {
        let clock = Clock(self.clock());
        out.field(1, self.clock());
        match self.kind() {
            // A large set or map is encoded straight from its parts, without building its `State`.
            Kind::Set => clock.put_elements(out, 3, self.elements()),
            Kind::Map => clock.put_map(out, 4, self.fields()),
            Kind::GSet => clock.put_elements(out, 6, self.elements()),
            Kind::Counter | Kind::Hll => match &*self.to_state() {
                State::Counter(counter) => clock.put_counter(out, 2, counter),
                State::Hll(hll) => out.nested(5, |out| clock.put_hll(out, hll)),
                State::Set(_) | State::GSet(_) | State::Map(_) => unreachable!("the kind matches the state"),
            },
        }

        let deferred = self.deferred();
        put_fields!(out, 7 deferred as OrDefault);
        if !self.request_log().is_empty() {
            out.nested(8, |out| clock.put_log(out, self.request_log()));
        }
        let removed = self.removed_counts();
        put_fields!(out, 9 removed as OrDefault);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 vector, 7 deferred as OrDefault, 9 removed as OrDefault);
        let clock = Clock(&vector);
        let state = match fields.choice(0b111_1100) {
            Some(2) => State::Counter(clock.read_counter(fields, 2)?),
            Some(3) => State::Set(clock.read_set(fields, 3)?),
            Some(4) => State::Map(clock.read_map(fields, 4, 1)?),
            Some(5) => State::Hll(clock.read_hll(&fields.message_or_empty(5)?)?),
            Some(6) => State::GSet(GSet::new(clock.read_set(fields, 6)?)),
            _ => return Err(DecodeError::UnknownMessage { choice: "State" }),
        };
        let log = fields
            .has(8)
            .then(|| clock.read_log(&fields.message_or_empty(8)?))
            .transpose()?;
        Ok(Self::from_parts(vector, state, deferred)
            .with_request_log(log.unwrap_or_default())
            .with_removed_counts(removed))
    }
}

#[derive(Clone, Copy)]
struct Clock<'a>(&'a VersionVector);

impl Clock<'_> {
    fn position(self, actor: Actor) -> usize {
        let index = self.0.entries().binary_search_by_key(&actor, |dot| dot.actor);
        index.expect("a value's clock covers all of its dots")
    }

    /// Appends two numbers for each dot: the position of its actor, and its counter.
    fn put_dots(self, out: &mut Writer, tag: u32, dots: &[Dot]) {
        out.packed(
            tag,
            dots.iter()
                .flat_map(|dot| [self.position(dot.actor) as u64, dot.counter]),
        );
    }

    fn last_dot(self, position: u64) -> Result<Dot> {
        let entry = usize::try_from(position)
            .ok()
            .and_then(|position| self.0.entries().get(position));
        entry
            .copied()
            .ok_or_else(|| out_of_range("position of an actor", position))
    }

    /// Returns a dot, which the clock must cover.
    fn dot(self, position: u64, counter: u64) -> Result<Dot> {
        let last = self.last_dot(position)?;
        match counter {
            0 => Err(DecodeError::ZeroCounter),
            _ if counter > last.counter => Err(out_of_range("counter of a dot", counter)),
            _ => Ok(Dot { counter, ..last }),
        }
    }

    fn read_dots(self, fields: &Fields, tag: u32) -> Result<DotSet> {
        read_pairs(fields, tag, |position, counter| self.dot(position, counter))
    }

    fn put_elements<'b>(
        self,
        out: &mut Writer,
        tag: u32,
        elements: impl Iterator<Item = (&'b [u8], &'b [Dot])>,
    ) {
        out.list(tag, elements, |out, (value, dots)| {
            out.slice_unless_empty(1, value);
            self.put_dots(out, 2, dots);
        });
    }

    fn read_element(self, fields: &Fields) -> Result<(Bytes, DotSet)> {
        Ok((fields.get(1)?, self.read_dots(fields, 2)?))
    }

    fn read_set(self, fields: &Fields, tag: u32) -> Result<Set> {
        ELEMENTS
            .read_with(fields, tag, |element| self.read_element(element))
            .map(Set)
    }

    fn read_register(self, fields: &Fields, tag: u32) -> Result<Register> {
        let elements: Vec<_> = VALUES.read_with(fields, tag, |element| self.read_element(element))?;
        let mut values = BTreeMap::new();
        for (value, dots) in elements {
            values.extend(dots.dots().iter().map(|dot| (*dot, value.clone())));
        }
        Ok(Register(values))
    }

    fn put_map<'b>(self, out: &mut Writer, tag: u32, fields: impl Iterator<Item = FieldView<'b>>) {
        out.list(tag, fields, |out, view| self.put_entry(out, view));
    }

    fn put_entry(self, out: &mut Writer, view: FieldView<'_>) {
        let Entry { presence, value } = view.entry;
        out.field(1, &view.field.name);
        self.put_dots(out, 2, presence.dots());
        match value {
            FieldValue::Counter(counter) => self.put_counter(out, 3, counter),
            FieldValue::Register(Register(values)) => {
                let elements = values
                    .iter()
                    .map(|(dot, value)| (&value[..], std::slice::from_ref(dot)));
                self.put_elements(out, 4, elements);
            }
            FieldValue::Map(_) => self.put_map(out, 5, view.fields()),
            FieldValue::Flag(Flag(dots)) => out.nested(6, |out| self.put_dots(out, 1, dots.dots())),
            FieldValue::Set(_) => self.put_elements(out, 7, view.elements()),
        }
    }

    fn read_map(self, fields: &Fields, tag: u32, depth: usize) -> Result<Map> {
        check_limit("maps within maps", depth, DEPTH_MAX)?;
        FIELDS
            .read_with(fields, tag, |entry| self.read_entry(entry, depth))
            .map(Map)
    }

    fn read_entry(self, fields: &Fields, depth: usize) -> Result<(Field, Entry)> {
        let presence = self.read_dots(fields, 2)?;
        let value = match fields.choice(0b1111_1000) {
            Some(3) => FieldValue::Counter(self.read_counter(fields, 3)?),
            Some(4) => FieldValue::Register(self.read_register(fields, 4)?),
            Some(5) => FieldValue::Map(self.read_map(fields, 5, depth + 1)?),
            Some(6) => FieldValue::Flag(Flag(self.read_dots(&fields.message_or_empty(6)?, 1)?)),
            Some(7) => FieldValue::Set(self.read_set(fields, 7)?),
            _ => return Err(DecodeError::UnknownMessage { choice: "FieldValue" }),
        };
        Ok((
            Field {
                name: fields.get(1)?,
                kind: value.kind(),
            },
            Entry { presence, value },
        ))
    }
}

/// Reads dots that take two numbers each.
fn read_pairs<C: FromIterator<Dot>>(
    fields: &Fields,
    tag: u32,
    dot: impl Fn(u64, u64) -> Result<Dot>,
) -> Result<C> {
    let numbers: Vec<u64> = fields.numbers(tag)?;
    let (pairs, []) = numbers.as_chunks() else {
        return Err(out_of_range("numbers of dots", numbers.len()));
    };
    pairs
        .iter()
        .map(|&[position, number]| dot(position, number))
        .collect()
}

const DEFERRED: List = List(("deferred removes", DEFERRED_REMOVALS_MAX));

impl Layout for DeferredRemovals {
    fn put_fields(&self, out: &mut Writer) {
        for (seen, removals) in &self.0 {
            out.nested(ITEMS, |out| {
                out.list(1, seen, |out, dot| dot.put_fields(out));
                out.list(2, removals, |out, removal| removal.put_fields(out));
            });
        }
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        let group = |group: &Fields| {
            let seen: VersionVector = group.get(1)?;
            Ok((
                seen.entries().to_vec(),
                DEFERRED.read_with(group, 2, Removal::read_fields)?,
            ))
        };
        fields
            .repeated(
                ITEMS,
                ("contexts of deferred removes", DEFERRED_CONTEXTS_MAX),
                group,
            )
            .map(Self)
    }
}

const PATH: Repeated = Repeated(("maps within maps", DEPTH_MAX));

message!(Removal { 1 path as PATH, 2 removed as Inline });

choice!(RemovalTarget, {
    2 {} => Self::Field,
    3 element => Self::Element(element),
    4 {} => Self::Flag,
});

message!(Field { 1 name, 2 kind });
codes!(FieldKind, "kind of field", { 1 Self::Counter, 2 Self::Register, 3 Self::Map, 4 Self::Flag, 5 Self::Set });

const REMOVED: List = List(("removed parts", DEFERRED_REMOVALS_MAX));

impl Layout for Difference {
    fn put_fields(&self, out: &mut Writer) {
        let Self {
            base_digest,
            result_digest,
            dots_digest,
            changed,
            removed,
            ..
        } = self;
        put_fields!(out, 1 base_digest, 3 result_digest, 5 changed, 6 removed as REMOVED, 7 dots_digest as FIXED);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 base_digest, 3 result_digest, 5 changed, 6 removed as REMOVED, 7 dots_digest as FIXED);
        Ok(Self::new(
            [base_digest, result_digest],
            dots_digest,
            changed,
            removed,
        ))
    }
}
