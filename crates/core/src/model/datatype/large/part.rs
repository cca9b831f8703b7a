//! Splitting a state into its elements and fields, and reassembling it.
//!
//! Peers and journals hold the digests of these parts, so the bytes that are hashed must never change.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::Hash;
use core::iter::{self, Peekable};
use core::mem;

use bytes::Bytes;
use smallvec::SmallVec;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::model::canonical::CanonicalBytes;
use crate::model::datatype::size::{of_content, of_field};
use crate::model::datatype::{
    Counter, DotSet, Entry, Field, FieldValue, GSet, Kind, Map, Register, Set, State,
};
use crate::model::version::Dot;

/// The memory overhead of a part, including its share of the tree.
const PART_MEMORY_BYTES: u64 = 136;
/// A field takes at most about this many times its size in memory.
const FIELD_MEMORY_FACTOR: u64 = 4;

/// The position of an element or a field. A field sorts immediately before everything that it contains.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place {
    /// The path from the outermost map to the field itself, or to the element's set.
    pub path: Arc<[Field]>,
    pub element: Option<SmallVec<[u8; 24]>>,
}

#[derive(Debug, Hash)]
enum Content {
    /// The element's dots. A grow-only set may have none.
    Element(SmallVec<[Dot; 1]>),
    /// A nested set or map is stored empty here, because its content is in separate parts.
    Field(Box<Entry>),
}

/// One element or field. It owns its bytes, because a slice would keep an entire network buffer alive.
#[derive(Debug)]
pub struct Part {
    pub place: Place,
    content: Content,
    pub digest: u128,
    /// For an element of a grow-only set, a hash that includes its dots, which `digest` leaves out. 0 if there
    /// are no such dots.
    pub dots_digest: u64,
    /// The part starts a new tree node at every height up to this one. One part in 16 reaches the next level.
    pub level: u8,
}

/// Sizes summed over a set of parts.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    pub value_bytes: u64,
    pub size_bytes: u64,
    pub memory_bytes: u64,
    pub has_ids_in_counts: bool,
}

impl Totals {
    pub fn plus(self, other: Self) -> Self {
        Self {
            value_bytes: self.value_bytes + other.value_bytes,
            size_bytes: self.size_bytes + other.size_bytes,
            memory_bytes: self.memory_bytes + other.memory_bytes,
            has_ids_in_counts: self.has_ids_in_counts || other.has_ids_in_counts,
        }
    }
}

impl Place {
    pub fn field(path: &[Field]) -> Self {
        Self {
            path: path.into(),
            element: None,
        }
    }

    pub fn element(path: &Arc<[Field]>, element: &[u8]) -> Self {
        Self {
            path: Arc::clone(path),
            element: Some(SmallVec::from_slice(element)),
        }
    }
}

impl Part {
    pub fn totals(&self) -> Totals {
        let mut totals = match (&self.content, self.place.path.last()) {
            (Content::Field(entry), Some(field)) => {
                let size_bytes = of_field(field, entry);
                let names: usize = self
                    .place
                    .path
                    .iter()
                    .map(|outer| size_of::<Field>() + outer.name.len())
                    .sum();
                Totals {
                    value_bytes: field.name.len() as u64 + entry.value.value_bytes(),
                    size_bytes,
                    memory_bytes: FIELD_MEMORY_FACTOR * size_bytes + names as u64,
                    has_ids_in_counts: entry.value.has_ids_in_counts(),
                }
            }
            _ => {
                let element = self.place.element.as_deref().unwrap_or_default();
                Totals {
                    value_bytes: element.len() as u64,
                    size_bytes: of_content(element),
                    memory_bytes: element.len() as u64,
                    has_ids_in_counts: false,
                }
            }
        };

        totals.memory_bytes += PART_MEMORY_BYTES;
        self.visit_dots(|_| totals.memory_bytes += size_of::<Dot>() as u64);
        totals
    }

    pub fn visit_dots(&self, mut visit: impl FnMut(Dot)) {
        let dots = match &self.content {
            Content::Element(dots) => &dots[..],
            Content::Field(entry) => {
                visit_value_dots(&entry.value, &mut visit);
                entry.presence.dots()
            }
        };
        for &dot in dots {
            visit(dot);
        }
    }

    /// Returns the element with its dots, or `None` if this is a field.
    pub fn element(&self) -> Option<(&[u8], &[Dot])> {
        let Content::Element(dots) = &self.content else {
            return None;
        };
        Some((self.place.element.as_deref()?, dots))
    }

    /// Returns the entry of a field, or `None` if this is an element.
    pub fn entry(&self) -> Option<&Entry> {
        match &self.content {
            Content::Field(entry) => Some(entry),
            Content::Element(_) => None,
        }
    }

    pub fn counter(&self) -> Option<&Counter> {
        match &self.entry()?.value {
            FieldValue::Counter(counter) => Some(counter),
            _ => None,
        }
    }

    /// Returns the part of a field that has no dots of its own, and exists only for what it contains.
    pub fn container(place: &Place) -> Option<Arc<Self>> {
        let entry = Entry {
            presence: DotSet::default(),
            value: place.path.last()?.kind.empty(),
        };
        let mut splitter = Splitter::default();
        splitter.add(place.clone(), Content::Field(Box::new(entry)));
        splitter.parts.pop()
    }
}

/// Visits the dots in a field's value, except those of nested sets and maps, which are in other parts.
fn visit_value_dots(value: &FieldValue, visit: &mut impl FnMut(Dot)) {
    match value {
        FieldValue::Counter(counter) => {
            for dot in counter.dots() {
                visit(dot);
            }
        }
        FieldValue::Register(register) => {
            for &dot in register.0.keys() {
                visit(dot);
            }
        }
        FieldValue::Flag(flag) => {
            for &dot in flag.0.dots() {
                visit(dot);
            }
        }
        FieldValue::Map(_) | FieldValue::Set(_) => {}
    }
}

/// Returns the parts of `state` in the order of their places. They take over its counters and registers, which
/// are most of a map's memory.
pub fn split(state: State) -> Vec<Arc<Part>> {
    let mut splitter = Splitter::default();
    let root: Arc<[Field]> = Arc::new([]);
    match state {
        State::Set(set) => splitter.add_set(&root, &set),
        State::Map(map) => splitter.add_map(&root, map),
        State::GSet(set) => splitter.add_gset(&root, &set),
        State::Counter(_) | State::Hll(_) => {}
    }
    splitter.parts
}

#[derive(Default)]
struct Splitter {
    parts: Vec<Arc<Part>>,
    bytes: CanonicalBytes,
}

impl Splitter {
    fn add(&mut self, place: Place, content: Content) {
        let part = self.part(place, content);
        self.parts.push(Arc::new(part));
    }

    fn part(&mut self, place: Place, content: Content) -> Part {
        // The level depends only on the place, so a change of content does not reshape the tree.
        self.bytes.clear();
        place.hash(&mut self.bytes);
        let level = (xxh3_64(self.bytes.as_slice()).trailing_zeros() / 4) as u8;

        content.hash(&mut self.bytes);
        Part {
            place,
            content,
            digest: xxh3_128(self.bytes.as_slice()),
            dots_digest: 0,
            level,
        }
    }

    fn add_gset(&mut self, path: &Arc<[Field]>, set: &GSet) {
        for (element, dots) in set.as_set().elements_with_dots() {
            let mut part = self.part(Place::element(path, element), Content::Element(SmallVec::new()));
            if !dots.is_empty() {
                dots.hash(&mut self.bytes);
                part.dots_digest = xxh3_64(self.bytes.as_slice());
                part.content = Content::Element(SmallVec::from_slice(dots));
            }
            self.parts.push(Arc::new(part));
        }
    }

    fn add_set(&mut self, path: &Arc<[Field]>, set: &Set) {
        for (element, dots) in &set.0 {
            self.add(
                Place::element(path, element),
                Content::Element(SmallVec::from_slice(dots.dots())),
            );
        }
    }

    fn add_map(&mut self, outer: &[Field], map: Map) {
        for (Field { name, kind }, mut entry) in map.0 {
            let name = Bytes::copy_from_slice(&name);
            let path: Arc<[Field]> = outer.iter().cloned().chain([Field { name, kind }]).collect();

            let nested = match &mut entry.value {
                value @ (FieldValue::Map(_) | FieldValue::Set(_)) => Some(mem::replace(value, kind.empty())),
                FieldValue::Register(Register(values)) => {
                    for value in values.values_mut() {
                        *value = Bytes::copy_from_slice(value);
                    }
                    None
                }
                FieldValue::Counter(_) | FieldValue::Flag(_) => None,
            };
            let place = Place {
                path: Arc::clone(&path),
                element: None,
            };
            self.add(place, Content::Field(Box::new(entry)));

            match nested {
                Some(FieldValue::Map(map)) => self.add_map(&path, map),
                Some(FieldValue::Set(set)) => self.add_set(&path, &set),
                _ => {}
            }
        }
    }
}

/// The inverse of [`split`]. For every part, `parts` must include the fields that contain it.
pub fn join<'a>(kind: Kind, parts: impl Iterator<Item = &'a Part>) -> State {
    let mut parts = parts.peekable();
    let state = match kind {
        Kind::Map => State::Map(take_map(&mut parts, 1)),
        Kind::GSet => State::GSet(GSet::new(Set(take_elements(&mut parts).collect()))),
        _ => State::Set(Set(take_elements(&mut parts).collect())),
    };
    assert!(parts.next().is_none(), "a part lacks the field that contains it");
    state
}

fn take_elements<'a>(
    parts: &mut Peekable<impl Iterator<Item = &'a Part>>,
) -> impl Iterator<Item = (Bytes, DotSet)> {
    iter::from_fn(|| {
        let (element, dots) = parts.next_if(|part| part.place.element.is_some())?.element()?;
        Some((Bytes::copy_from_slice(element), dots.iter().copied().collect()))
    })
}

fn take_map<'a>(parts: &mut Peekable<impl Iterator<Item = &'a Part>>, depth: usize) -> Map {
    Map(iter::from_fn(|| take_field(parts, depth)).collect())
}

/// Takes the next part and everything that it contains, if it is a field at `depth`.
fn take_field<'a>(
    parts: &mut Peekable<impl Iterator<Item = &'a Part>>,
    depth: usize,
) -> Option<(Field, Entry)> {
    let part = parts.next_if(|part| part.place.path.len() == depth)?;
    let Content::Field(entry) = &part.content else {
        return None;
    };

    let value = match &entry.value {
        FieldValue::Map(_) => FieldValue::Map(take_map(parts, depth + 1)),
        FieldValue::Set(_) => FieldValue::Set(Set(take_elements(parts).collect())),
        value => value.clone(),
    };

    let field = part.place.path.last()?.clone();
    let presence = entry.presence.clone();
    Some((field, Entry { presence, value }))
}
