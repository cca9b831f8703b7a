//! Reading a map in place. Building the [`State`] of a large one would double its memory use.

use super::form::Form;
use super::large::LargeState;
use super::{DataType, Entry, Field, FieldValue, Map, State};
use crate::model::version::Dot;

/// A field of a map.
#[derive(Clone, Copy)]
pub struct FieldView<'a> {
    pub field: &'a Field,
    /// A nested set or map may be empty here. [`elements`](Self::elements) and [`fields`](Self::fields) return its
    /// content.
    pub entry: &'a Entry,
    /// The large state that holds the content, and the path of this field in it.
    large: Option<(&'a LargeState, &'a [Field])>,
}

impl DataType {
    /// Iterates over the fields of a map in order, without copying. Empty for other kinds.
    pub fn fields(&self) -> impl Iterator<Item = FieldView<'_>> {
        match &self.state {
            Form::Small(State::Map(map)) => fields(Some(map), None),
            Form::Small(_) => fields(None, None),
            Form::Large(large) => fields(None, Some((large, &[]))),
        }
    }
}

impl<'a> FieldView<'a> {
    /// Iterates over the fields of a nested map in order. Empty for other kinds.
    pub fn fields(self) -> impl Iterator<Item = Self> {
        match &self.entry.value {
            FieldValue::Map(map) => fields(Some(map), self.large),
            _ => fields(None, None),
        }
    }

    /// Iterates over the elements of a nested set in order, with their dots. Empty for other kinds.
    pub fn elements(self) -> impl Iterator<Item = (&'a [u8], &'a [Dot])> {
        let small = match &self.entry.value {
            FieldValue::Set(set) => Some(set.elements_with_dots()),
            _ => None,
        };
        let large = self.large.map(|(large, path)| large.elements_at(path));
        small.into_iter().flatten().chain(large.into_iter().flatten())
    }
}

fn fields<'a>(
    small: Option<&'a Map>,
    large: Option<(&'a LargeState, &'a [Field])>,
) -> impl Iterator<Item = FieldView<'a>> {
    let small = small
        .into_iter()
        .flat_map(|map| &map.0)
        .map(|(field, entry)| FieldView {
            field,
            entry,
            large: None,
        });
    let large = large.into_iter().flat_map(|(large, outer)| {
        large.fields_at(outer).filter_map(move |(path, entry)| {
            Some(FieldView {
                field: path.last()?,
                entry,
                large: Some((large, path)),
            })
        })
    });
    small.chain(large)
}
