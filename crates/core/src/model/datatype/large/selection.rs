//! Selection of the places in a large state that an operation can read or modify.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::part::{Part, Place};
use super::tree::Tree;
use crate::model::datatype::{Field, FieldOp, MapOp, Op, Removal, RemovalTarget};
use crate::model::version::{Dot, VersionVector};

/// A set of places that always includes the fields enclosing each of them.
pub struct Selection<'a> {
    tree: &'a Tree,
    pub(super) places: BTreeSet<Place>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(tree: &'a Tree) -> Self {
        Self {
            tree,
            places: BTreeSet::new(),
        }
    }

    pub fn add_op(&mut self, op: &Op) {
        match op {
            Op::Set(op) => self.add_elements(&[], op.adds.iter().chain(&op.removes)),
            Op::GSet(adds) => self.add_elements(&[], adds.iter()),
            Op::Map(op) => self.add_map_op(&mut Vec::new(), op),
            Op::Counter(_) | Op::Hll { .. } => {}
        }
    }

    pub fn add_removal(&mut self, Removal { path, removed }: &Removal) {
        match removed {
            RemovalTarget::Element(element) => self.add_elements(path, [element].into_iter()),
            RemovalTarget::Field | RemovalTarget::Flag => self.add_field_with_content(path),
        }
    }

    pub fn add_written_by(&mut self, seen: &VersionVector) {
        let tree = self.tree;
        self.add_parts(tree.parts_with_dots(seen));
    }

    /// Adds the parts that have one of `dots`. This visits all the earlier parts of their actors.
    pub fn add_with_dots(&mut self, dots: &BTreeSet<Dot>) {
        let tree = self.tree;
        let up_to_dots: VersionVector = dots.iter().copied().collect();
        for part in tree.parts_with_dots(&up_to_dots) {
            part.visit_dots(|dot| {
                if dots.contains(&dot) {
                    self.add(part.place.clone());
                }
            });
        }
    }

    pub fn add_fields<'b>(&mut self, paths: impl Iterator<Item = &'b [Field]>) {
        for path in paths {
            self.add(Place::field(path));
        }
    }

    pub(super) fn add_parts<'b>(&mut self, parts: impl IntoIterator<Item = &'b Part>) {
        for part in parts {
            self.add(part.place.clone());
        }
    }

    fn add_map_op(&mut self, path: &mut Vec<Field>, op: &MapOp) {
        for field in &op.removes {
            path.push(field.clone());
            self.add_field_with_content(path);
            path.pop();
        }

        for (name, op) in &op.updates {
            path.push(Field {
                name: name.clone(),
                kind: op.kind(),
            });
            self.add(Place::field(path));
            match op {
                FieldOp::Map(op) => self.add_map_op(path, op),
                FieldOp::Set(op) => self.add_elements(path, op.adds.iter().chain(&op.removes)),
                FieldOp::Counter(_) | FieldOp::Register(_) | FieldOp::Flag(_) => {}
            }
            path.pop();
        }
    }

    fn add_elements<'b>(&mut self, path: &[Field], elements: impl Iterator<Item = &'b Bytes>) {
        let path: Arc<[Field]> = path.into();
        for element in elements {
            self.add(Place::element(&path, element));
        }
    }

    fn add_field_with_content(&mut self, path: &[Field]) {
        let parts = self.tree.parts_from(&Place::field(path));
        self.add_parts(parts.take_while(|part| part.place.path.starts_with(path)));
    }

    fn add(&mut self, place: Place) {
        let containers = place.path.len() - usize::from(place.element.is_none());
        for length in (1..=containers).rev() {
            // If a field is already selected, so are those that enclose it.
            if !self.places.insert(Place::field(&place.path[..length])) {
                break;
            }
        }
        self.places.insert(place);
    }
}
