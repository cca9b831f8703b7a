//! Parses the JSON body of a data type update, in which a field such as `add` can occur more than once.

use std::fmt;

use bytes::Bytes;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;

/// A JSON value whose objects keep duplicate field names, because every one of those operations must be
/// applied.
pub enum OperationJson<'a> {
    /// The fields, in the order in which the client sent them.
    Object(Vec<(String, Self)>),
    /// The text of each element. Only strings are valid here, so anything else is never parsed into a tree.
    Array(Vec<&'a RawValue>),
    Other(Value),
}

impl OperationJson<'_> {
    pub fn fields(&self) -> Option<&[(String, Self)]> {
        if let Self::Object(fields) = self {
            Some(fields)
        } else {
            None
        }
    }

    pub fn plain(&self) -> Option<&Value> {
        if let Self::Other(value) = self {
            Some(value)
        } else {
            None
        }
    }

    /// Returns the elements, if this is an array of strings.
    pub fn strings(&self) -> Option<Vec<Bytes>> {
        let Self::Array(elements) = self else {
            return None;
        };
        let mut strings = Vec::with_capacity(elements.len());
        for element in elements {
            strings.push(serde_json::from_str::<String>(element.get()).ok()?.into());
        }
        Some(strings)
    }

    /// Removes all fields with this `name`, and returns their values.
    pub fn remove_fields(&mut self, name: &str) -> Vec<Self> {
        let Self::Object(fields) = self else {
            return Vec::new();
        };
        fields
            .extract_if(.., |(field, _)| field == name)
            .map(|(_, value)| value)
            .collect()
    }
}

impl fmt::Display for OperationJson<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |index| if index > 0 { "," } else { "" };
        match self {
            Self::Object(fields) => {
                f.write_str("{")?;
                for (index, (name, value)) in fields.iter().enumerate() {
                    write!(f, "{}{}:{value}", comma(index), Value::from(&**name))?;
                }
                f.write_str("}")
            }
            Self::Array(elements) => {
                f.write_str("[")?;
                for (index, element) in elements.iter().enumerate() {
                    write!(f, "{}{element}", comma(index))?;
                }
                f.write_str("]")
            }
            Self::Other(value) => value.fmt(f),
        }
    }
}

impl<'de> Deserialize<'de> for OperationJson<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(OperationVisitor)
    }
}

struct OperationVisitor;

macro_rules! visit_plain {
    ($($visit:ident: $type:ty),*) => {
        $(fn $visit<E>(self, value: $type) -> Result<Self::Value, E> {
            Ok(OperationJson::Other(value.into()))
        })*
    };
}

impl<'de> Visitor<'de> for OperationVisitor {
    type Value = OperationJson<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    visit_plain! {
        visit_bool: bool,
        visit_i64: i64,
        visit_u64: u64,
        visit_f64: f64,
        visit_str: &str,
        visit_string: String
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(OperationJson::Other(Value::Null))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut elements = Vec::with_capacity(1);
        while let Some(element) = items.next_element()? {
            elements.push(element);
        }
        Ok(OperationJson::Array(elements))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        // Most objects have one field, and a vector would otherwise start with room for four.
        let mut fields = Vec::with_capacity(1);
        while let Some(field) = map.next_entry()? {
            fields.push(field);
        }
        Ok(OperationJson::Object(fields))
    }
}
