//! Measures JSON before it is parsed into a tree, which can take a hundred times as much memory as the text.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JsonSize {
    /// The number of elements and fields at any depth, up to the first error.
    pub items: u64,
    pub is_valid: bool,
}

impl JsonSize {
    pub fn of(json: &[u8]) -> Self {
        let mut items = 0;
        let mut parser = serde_json::Deserializer::from_slice(json);
        let is_valid = Counter(&mut items).deserialize(&mut parser).is_ok() && parser.end().is_ok();
        Self { items, is_valid }
    }
}

struct Counter<'a>(&'a mut u64);

impl<'de> DeserializeSeed<'de> for Counter<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

macro_rules! visit_plain {
    ($($visit:ident: $type:ty),*) => {
        $(fn $visit<E>(self, _: $type) -> Result<(), E> {
            Ok(())
        })*
    };
}

impl<'de> Visitor<'de> for Counter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    visit_plain! { visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(Counter(self.0))?.is_some() {
            *self.0 += 1;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        while fields.next_key::<IgnoredAny>()?.is_some() {
            *self.0 += 1;
            fields.next_value_seed(Counter(self.0))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_counted_at_any_depth_and_before_an_error() {
        for (json, items, is_valid) in [
            ("1", 0, true),
            (r#"{"a":[1,"x,y",null],"b":{"c":true}}"#, 6, true),
            ("[1,2,?", 2, false),
            ("[] []", 0, false),
        ] {
            assert_eq!(
                JsonSize::of(json.as_bytes()),
                JsonSize { items, is_valid },
                "{json}"
            );
        }
    }
}
