//! Decides which groups of a schema become JSON objects, and which arrays.

use std::ops::Range;

use parquet::basic::{ConvertedType, Repetition};
use parquet::errors::{ParquetError, Result};
use parquet::schema::types::Type;

use super::Levels;

/// Keeps the recursion within the stack.
const DEPTH_MAX: usize = 100;

pub(super) struct Field {
    /// In JSON, with a colon.
    pub name: String,
    pub node: Node,
}

pub(super) struct Node {
    pub repetition: Repetition,
    pub levels: Levels,
    pub leaves: Range<usize>,
    pub shape: Shape,
}

pub(super) enum Shape {
    Leaf,
    Struct(Vec<Field>),
    /// A group that only annotates its one field as a list, or as an element.
    Wrapper(Box<Node>),
    /// A key that is text, and its value.
    Entry(Box<[Node; 2]>),
}

pub(super) fn columns(root: &Type) -> Result<Vec<Field>> {
    Builder { leaves: 0 }.fields(root, Levels::default(), 0)
}

pub(super) fn json_name(name: &str) -> String {
    format!("{}:", serde_json::Value::from(name))
}

struct Builder {
    leaves: usize,
}

impl Builder {
    fn fields(&mut self, group: &Type, levels: Levels, depth: usize) -> Result<Vec<Field>> {
        let mut fields = Vec::new();
        for field in group.get_fields() {
            fields.push(Field {
                name: json_name(field.name()),
                node: self.node(field, group, levels, depth + 1)?,
            });
        }
        Ok(fields)
    }

    fn node(&mut self, field: &Type, parent: &Type, mut levels: Levels, depth: usize) -> Result<Node> {
        if depth > DEPTH_MAX || (field.is_group() && field.get_fields().is_empty()) {
            let why = format!(
                "`{}` is empty, or nested more than {DEPTH_MAX} deep",
                field.name()
            );
            return Err(ParquetError::General(why));
        }
        let repetition = field.get_basic_info().repetition();
        levels.definition += i16::from(repetition != Repetition::REQUIRED);
        levels.repetition += i16::from(repetition == Repetition::REPEATED);

        let first_leaf = self.leaves;
        let mut child = |child: &Type| self.node(child, field, levels, depth + 1);
        let shape = match field.is_group().then(|| field.get_fields()) {
            None => {
                self.leaves += 1;
                Shape::Leaf
            }
            Some([only]) if is_collection(field) || wraps_element(field, parent) => {
                Shape::Wrapper(Box::new(child(only)?))
            }
            Some([key, value]) if is_collection(parent) && is_map(parent) && is_text_key(key) => {
                Shape::Entry(Box::new([child(key)?, child(value)?]))
            }
            Some(_) => Shape::Struct(self.fields(field, levels, depth)?),
        };
        Ok(Node {
            repetition,
            levels,
            leaves: first_leaf..self.leaves,
            shape,
        })
    }
}

fn is_map(group: &Type) -> bool {
    let annotation = group.get_basic_info().converted_type();
    matches!(annotation, ConvertedType::MAP | ConvertedType::MAP_KEY_VALUE)
}

fn is_repeated(field: &Type) -> bool {
    field.get_basic_info().repetition() == Repetition::REPEATED
}

fn is_collection(group: &Type) -> bool {
    let is_annotated = is_map(group) || group.get_basic_info().converted_type() == ConvertedType::LIST;
    is_annotated && matches!(group.get_fields(), [only] if is_repeated(only))
}

/// Returns whether `group`, which has one field, is the middle of a list's three levels. Old writers omit that,
/// and the format's rules for backward compatibility tell them apart.
fn wraps_element(group: &Type, list: &Type) -> bool {
    let is_element = is_repeated(&group.get_fields()[0])
        || group.name() == "array"
        || group.name() == format!("{}_tuple", list.name());
    is_collection(list) && !is_element
}

fn is_text_key(key: &Type) -> bool {
    let info = key.get_basic_info();
    info.converted_type() == ConvertedType::UTF8 && info.repetition() == Repetition::REQUIRED
}
