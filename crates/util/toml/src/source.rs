//! A serde deserializer for a parsed document that tracks the path of each error.
//!
//! The `toml` crate has several deserializer types, and every scenario and settings type is monomorphized for
//! each of them, which would take a quarter of the compile time of `crates/sim`. This module uses one type
//! for all values.

use std::borrow::Cow;
use std::fmt::{self, Display};
use std::iter::Enumerate;

use serde::de::value::StrDeserializer;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, Unexpected, VariantAccess,
    Visitor,
};
use serde::forward_to_deserialize_any;
use toml::Spanned;
use toml::de::DeValue;

/// A value that could not be deserialized, and the path to it.
#[derive(Debug)]
pub struct ValueError {
    /// The keys and indexes that lead to the value, in reverse order: `.node`, `.crash`, `[1]`, `.fault`.
    steps: Vec<String>,
    pub message: String,
    pub problem: Problem,
}

/// The cause of a [`ValueError`], for callers that word their own message.
#[derive(Debug)]
pub enum Problem {
    MissingKey(&'static str),
    /// The last key of the path is not one of these. The message ends with their list.
    UnknownKey(&'static [&'static str]),
    UnknownVariant(String, &'static [&'static str]),
    /// A variant that has fields is given only by its name.
    BareVariant,
    /// An empty table stands where a variant is expected.
    NoVariant,
    /// A number, a boolean or a list stands where one of these variants is expected.
    NotAVariant(&'static [&'static str]),
    NotAList,
    Other,
}

impl ValueError {
    pub fn path(&self) -> String {
        let path: String = self.steps.iter().rev().map(String::as_str).collect();
        path.trim_start_matches('.').to_owned()
    }

    fn caused_by(self, problem: Problem) -> Self {
        Self { problem, ..self }
    }

    fn within(mut self, step: String) -> Self {
        self.steps.push(step);
        self
    }

    fn within_key(self, key: &str) -> Self {
        self.within(format!(".{key}"))
    }
}

impl Error for ValueError {
    fn custom<T: Display>(message: T) -> Self {
        Self {
            steps: Vec::new(),
            message: message.to_string(),
            problem: Problem::Other,
        }
    }

    fn unknown_field(field: &str, expected: &'static [&'static str]) -> Self {
        Self::custom(serde::de::value::Error::unknown_field(field, expected))
            .caused_by(Problem::UnknownKey(expected))
    }

    fn unknown_variant(variant: &str, expected: &'static [&'static str]) -> Self {
        Self::custom(serde::de::value::Error::unknown_variant(variant, expected))
            .caused_by(Problem::UnknownVariant(variant.into(), expected))
    }

    fn missing_field(field: &'static str) -> Self {
        Self::custom(serde::de::value::Error::missing_field(field)).caused_by(Problem::MissingKey(field))
    }
}

impl std::error::Error for ValueError {}

impl Display for ValueError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// A deserializer for one value of a document.
#[derive(Clone, Copy)]
pub struct Source<'a>(pub &'a DeValue<'a>);

impl<'de> Deserializer<'de> for Source<'_> {
    type Error = ValueError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.0 {
            DeValue::String(text) => visitor.visit_str(text),
            DeValue::Integer(number) => {
                if let Ok(number) = i64::from_str_radix(number.as_str(), number.radix()) {
                    return visitor.visit_i64(number);
                }
                match u64::from_str_radix(number.as_str(), number.radix()) {
                    Ok(number) => visitor.visit_u64(number),
                    Err(_) => Err(ValueError::invalid_value(unexpected(self.0), &visitor)),
                }
            }
            DeValue::Float(number) => match number.as_str().parse() {
                Ok(number) => visitor.visit_f64(number),
                Err(_) => Err(ValueError::invalid_value(unexpected(self.0), &visitor)),
            },
            DeValue::Boolean(value) => visitor.visit_bool(*value),
            DeValue::Datetime(_) => Err(ValueError::invalid_type(unexpected(self.0), &visitor)),
            DeValue::Array(items) => visitor.visit_seq(Items(items.iter().enumerate())),
            DeValue::Table(table) => visitor.visit_map(Entries {
                entries: table.iter(),
                value: None,
            }),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        visitor.visit_some(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.deserialize_any(visitor) {
            Err(error) if !self.0.is_array() => Err(error.caused_by(Problem::NotAList)),
            result => result,
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        match self.0 {
            DeValue::String(name) => visitor.visit_enum(Variant { name, content: None }),
            DeValue::Table(table) => {
                let mut entries = table.iter();
                match (entries.next(), entries.next()) {
                    (Some((name, content)), None) => visitor.visit_enum(Variant {
                        name: name.get_ref(),
                        content: Some(content.get_ref()),
                    }),
                    (None, _) => {
                        let expected = expected_one_of(variants);
                        Err(ValueError::custom(format!("empty; {expected}")).caused_by(Problem::NoVariant))
                    }
                    _ => Err(several_variants(table, variants)),
                }
            }
            // An enum with a `fixed` variant is taken to be a scenario's distribution of durations.
            _ if variants.contains(&"fixed") => Err(ValueError::custom(
                "expected a duration such as \"50ms\", or a distribution",
            )
            .caused_by(Problem::NotAVariant(variants))),
            _ => Err(ValueError::custom(expected_one_of(variants)).caused_by(Problem::NotAVariant(variants))),
        }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct
        tuple tuple_struct map struct identifier ignored_any
    }
}

fn expected_one_of(variants: &[&str]) -> String {
    format!("expected one of `{}`", variants.join("`, `"))
}

/// Returns the error for a table with several entries where an enum is expected.
fn several_variants(table: &toml::de::DeTable<'_>, variants: &'static [&'static str]) -> ValueError {
    let (known, unknown): (Vec<&str>, Vec<&str>) = table
        .keys()
        .map(|key| key.get_ref().as_ref())
        .partition(|key| variants.contains(key));

    match (&known[..], &unknown[..]) {
        (_, []) => ValueError::custom("several kinds; allowed: one of them"),
        ([kind, ..], [key, ..]) => {
            let message =
                format!("not allowed beside `{kind}`; move it into that table, or to its own section");
            ValueError::custom(message).within_key(key)
        }
        ([], _) => ValueError::custom(format!(
            "no kind; put these keys into a table such as `{} = {{ ... }}`",
            variants[0]
        )),
    }
}

/// Describes a value that no type accepts.
fn unexpected<'a>(value: &DeValue<'_>) -> Unexpected<'a> {
    Unexpected::Other(match value {
        DeValue::Integer(_) => "integer that is too large",
        DeValue::Float(_) => "floating-point number that is too large",
        _ => "date or time",
    })
}

struct Items<'a>(Enumerate<std::slice::Iter<'a, Spanned<DeValue<'a>>>>);

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = ValueError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, ValueError> {
        let Some((index, item)) = self.0.next() else {
            return Ok(None);
        };
        seed.deserialize(Source(item.get_ref()))
            .map(Some)
            .map_err(|error| error.within(format!("[{index}]")))
    }
}

struct Entries<'a> {
    entries: toml::map::Iter<'a, Spanned<Cow<'a, str>>, Spanned<DeValue<'a>>>,
    /// The entry whose key was read last.
    value: Option<(&'a str, &'a DeValue<'a>)>,
}

impl<'de> MapAccess<'de> for Entries<'_> {
    type Error = ValueError;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, ValueError> {
        let Some((key, value)) = self.entries.next() else {
            return Ok(None);
        };
        let key = key.get_ref().as_ref();
        self.value = Some((key, value.get_ref()));
        seed.deserialize(StrDeserializer::<ValueError>::new(key))
            .map(Some)
            .map_err(|error| error.within_key(key))
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, ValueError> {
        let (key, value) = self.value.take().expect("serde reads the key first");
        seed.deserialize(Source(value))
            .map_err(|error| error.within_key(key))
    }
}

/// An enum variant: either a bare name, or a table with one entry that maps the name to its content.
struct Variant<'a> {
    name: &'a str,
    content: Option<&'a DeValue<'a>>,
}

impl<'de, 'a> EnumAccess<'de> for Variant<'a> {
    type Error = ValueError;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), ValueError> {
        Ok((seed.deserialize(StrDeserializer::new(self.name))?, self))
    }
}

impl<'a> Variant<'a> {
    fn content(&self, expected: &'static str) -> Result<&'a DeValue<'a>, ValueError> {
        self.content
            .ok_or_else(|| ValueError::invalid_type(Unexpected::UnitVariant, &expected))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_> {
    type Error = ValueError;

    fn unit_variant(self) -> Result<(), ValueError> {
        match self.content {
            None => Ok(()),
            Some(DeValue::Table(table)) if table.is_empty() => Ok(()),
            Some(_) => Err(ValueError::custom("expected empty table").within_key(self.name)),
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, ValueError> {
        let content = self.content("newtype variant")?;
        seed.deserialize(Source(content))
            .map_err(|error| error.within_key(self.name))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _len: usize, visitor: V) -> Result<V::Value, ValueError> {
        let content = self.content("tuple variant")?;
        Source(content)
            .deserialize_any(visitor)
            .map_err(|error| error.within_key(self.name))
    }

    /// Rejects unknown fields, even if the type would ignore them.
    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        let content = self
            .content("struct variant")
            .map_err(|error| error.caused_by(Problem::BareVariant))?;
        if let DeValue::Table(table) = content
            && let Some(key) = table
                .keys()
                .map(|key| key.get_ref().as_ref())
                .find(|key| !fields.contains(key))
        {
            return Err(ValueError::unknown_field(key, fields)
                .within_key(key)
                .within_key(self.name));
        }

        Source(content)
            .deserialize_any(visitor)
            .map_err(|error| error.within_key(self.name))
    }
}
