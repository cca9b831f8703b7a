//! Parses the JSON body of a data type update, in which a field such as `add` can occur more than once.

use std::fmt;

use serde::de::value::SeqAccessDeserializer;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// A JSON value whose objects keep duplicate field names, because every one of those operations must be
/// applied.
pub enum OperationJson {
    /// The fields, in the order in which the client sent them.
    Object(Vec<(String, OperationJson)>),
    Other(Value),
}

impl OperationJson {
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

impl fmt::Display for OperationJson {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Object(fields) => {
                let fields: Vec<String> = fields
                    .iter()
                    .map(|(name, value)| format!("{}:{value}", Value::from(&**name)))
                    .collect();
                write!(f, "{{{}}}", fields.join(","))
            }
            Self::Other(value) => value.fmt(f),
        }
    }
}

impl<'de> Deserialize<'de> for OperationJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(OperationVisitor)
    }
}

struct OperationVisitor;

macro_rules! visit_plain {
    ($($visit:ident: $type:ty),*) => {
        $(fn $visit<E>(self, value: $type) -> Result<OperationJson, E> {
            Ok(OperationJson::Other(value.into()))
        })*
    };
}

impl<'de> Visitor<'de> for OperationVisitor {
    type Value = OperationJson;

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

    fn visit_unit<E>(self) -> Result<OperationJson, E> {
        Ok(OperationJson::Other(Value::Null))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<OperationJson, A::Error> {
        Value::deserialize(SeqAccessDeserializer::new(items)).map(OperationJson::Other)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<OperationJson, A::Error> {
        let mut fields = Vec::new();
        while let Some(field) = map.next_entry()? {
            fields.push(field);
        }
        Ok(OperationJson::Object(fields))
    }
}
