//! A row of a plain file, whose cells are looked up by column name.

use std::borrow::Cow;
use std::fmt;

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use cartwheel_tables::csv_file::CELLS_MAX;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;

use super::COLUMNS;
use crate::input::json_error;

pub const NOT_UTF8: &str = "the text is not in UTF-8, or in the stated encoding; name the file's with --encoding, such as windows-1252";

#[derive(Clone)]
pub struct Cell {
    pub name: String,
    pub text: String,
    pub kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Text,
    /// Any JSON other than a string.
    Json,
    /// Bytes that are not UTF-8.
    Base64,
}

/// A row as it appears in the file.
#[derive(Default)]
pub struct Record {
    pub cells: Vec<Cell>,
    /// The original line, or `None` for CSV.
    pub json: Option<String>,
}

/// The fields of a JSON object. A map would silently keep only the last of two with one name. Fields beyond
/// the first one too many are left out.
#[derive(Default)]
struct Fields<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for Fields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Fields<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(field) = map.next_entry()? {
            if self.0.len() <= CELLS_MAX {
                self.0.push(field);
            }
        }
        Ok(self)
    }
}

impl Cell {
    fn is_null(&self) -> bool {
        self.kind == Kind::Json && self.text == "null"
    }

    fn bytes(&self) -> Result<Vec<u8>> {
        match self.kind {
            Kind::Base64 => Ok(BASE64_STANDARD.decode(&self.text)?),
            Kind::Text | Kind::Json => Ok(self.text.clone().into()),
        }
    }
}

impl Record {
    pub fn of_json(line: Vec<u8>) -> Result<Self> {
        let line = String::from_utf8(line).map_err(|_| anyhow!(NOT_UTF8))?;
        // Raw values keep the order of their fields, and all digits of their numbers.
        let Fields(mut fields) = serde_json::from_str(&line).map_err(|error| json_error(&error))?;

        ensure!(
            fields.len() <= CELLS_MAX,
            "the row has more than {CELLS_MAX} fields"
        );
        fields.sort_by(|one, other| one.0.cmp(&other.0));
        if let Some(pair) = fields.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            bail!("two fields are named {:?}", pair[0].0);
        }

        let mut cells = Vec::new();
        for (name, value) in fields {
            let is_json = !value.get().starts_with('"');
            let text = if is_json {
                Ok(value.get().to_owned())
            } else {
                serde_json::from_str(value.get())
            };
            cells.push(Cell {
                text: text.map_err(|_| anyhow!("`{name}` is not valid Unicode"))?,
                name,
                kind: if is_json { Kind::Json } else { Kind::Text },
            });
        }

        Ok(Self {
            cells,
            json: Some(line),
        })
    }

    /// Turns `{"base64": "..."}` into bytes, in the `columns` that can have no other objects.
    pub fn with_binary(mut self, columns: &[String]) -> Self {
        for cell in &mut self.cells {
            if cell.kind == Kind::Json
                && let Some(rest) = cell.text.strip_prefix(r#"{"base64":""#)
                && columns.contains(&cell.name)
            {
                cell.text = rest.trim_end_matches(['"', '}']).to_owned();
                cell.kind = Kind::Base64;
            }
        }
        self
    }

    /// Returns the whole row as a JSON object.
    pub fn as_cell(&self) -> Cell {
        let fields = self.cells.iter().map(|cell| {
            let value = if cell.is_null() {
                Value::Null
            } else {
                Value::from(&*cell.text)
            };
            (cell.name.clone(), value)
        });
        let text = self
            .json
            .clone()
            .unwrap_or_else(|| Value::Object(fields.collect()).to_string());
        Cell {
            name: String::new(),
            text,
            kind: Kind::Json,
        }
    }

    /// Fails if a column would be dropped, because an export does not have it.
    pub fn checked(&self) -> Result<&Self> {
        let mut seen = [false; COLUMNS.len()];
        for Cell { name, .. } in &self.cells {
            let column = COLUMNS.iter().position(|known| name.eq_ignore_ascii_case(known));
            if column.is_none_or(|column| std::mem::replace(&mut seen[column], true)) {
                let ignore = match self.json {
                    Some(_) => "--value-column value".to_owned(),
                    None => format!("--exclude {name}"),
                };
                bail!(
                    "unknown column `{name}`; ignore it with `{ignore}`, or store whole rows with `--key-column key`"
                );
            }
        }
        Ok(self)
    }

    /// Returns the cell of a column. Case is ignored unless a name matches exactly.
    pub fn get(&self, name: &str) -> Option<&Cell> {
        let exact = self.cells.iter().find(|cell| cell.name == name);
        exact.or_else(|| {
            self.cells
                .iter()
                .find(|cell| cell.name.eq_ignore_ascii_case(name))
        })
    }

    /// Like [`Self::get`], but a name that no column has can be a path into a JSON object, such as `user.id`.
    pub fn find(&self, path: &str) -> Option<Cow<'_, Cell>> {
        if let Some(cell) = self.get(path) {
            return Some(Cow::Borrowed(cell));
        }

        path.match_indices('.').find_map(|(dot, _)| {
            let outer = self.get(&path[..dot]).filter(|cell| cell.kind == Kind::Json)?;
            let inner = Self::of_json(outer.text.clone().into()).ok()?;
            Some(Cow::Owned(inner.find(&path[dot + 1..])?.into_owned()))
        })
    }

    /// Like [`Self::find`], but fails if the cell is missing or null.
    pub fn required(&self, path: &str) -> Result<Cow<'_, Cell>> {
        self.find(path)
            .filter(|cell| !cell.is_null())
            .with_context(|| format!("`{path}` is missing or null"))
    }

    /// Returns the key that the cells at `paths` form. Some of several may be empty or null.
    pub fn key(&self, paths: &[&str], separator: &str) -> Result<Vec<u8>> {
        let parts: Result<Vec<_>> = paths.iter().map(|path| self.part_of_key(path)).collect();
        let parts = parts?;
        ensure!(
            parts.iter().any(|part| !part.is_empty()),
            "`{}` must be a whole number, or text that is not empty",
            paths.join(",")
        );
        Ok(parts.join(separator.as_bytes()))
    }

    fn part_of_key(&self, path: &str) -> Result<Vec<u8>> {
        let Some(cell) = self.find(path) else {
            bail!("there is no column `{path}`; {}", self.advice_on_missing_key());
        };
        if cell.is_null() {
            return Ok(Vec::new());
        }

        if cell.kind == Kind::Json {
            if cell.text.starts_with('{')
                && let Some(field) = Self::of_json(cell.text.clone().into())?.cells.first()
            {
                bail!(
                    "`{path}` is an object; choose one of its fields, as with --key-column '{path}.{}'",
                    field.name
                );
            }
            let digits = cell.text.strip_prefix('-').unwrap_or(&cell.text);
            ensure!(
                digits.bytes().all(|byte| byte.is_ascii_digit()),
                "`{path}` must be a whole number, or text that is not empty"
            );
        }
        cell.bytes()
    }

    fn advice_on_missing_key(&self) -> String {
        let has_rows = |cell: &&Cell| {
            let elements = cell.text.strip_prefix('[').map(str::trim_start);
            cell.kind == Kind::Json
                && elements.is_some_and(|elements| elements.starts_with('{'))
                && cell
                    .name
                    .chars()
                    .all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
        };
        let usual = "name the one that has the keys with --key-column";
        match self
            .cells
            .iter()
            .filter(has_rows)
            .max_by_key(|cell| cell.text.len())
        {
            Some(_) if self.text("type") == Some("FeatureCollection") => {
                "the file is GeoJSON, so import its array with `jq .features FILE | cartwheel import -`"
                    .to_owned()
            }
            Some(Cell { name, .. }) => {
                format!("{usual}, or import the array `{name}` with `jq .{name} FILE | cartwheel import -`")
            }
            None => usual.to_owned(),
        }
    }

    pub fn text(&self, name: &str) -> Option<&str> {
        self.get(name)
            .filter(|cell| !cell.text.is_empty() && !cell.is_null())
            .map(|cell| &*cell.text)
    }

    pub fn bytes(&self, name: &str) -> Result<Option<Vec<u8>>> {
        let cell = self.text(name).and(self.get(name));
        cell.map(|cell| self.decode(name, cell.bytes()?)).transpose()
    }

    /// Returns the bytes of a value, or those that it has in base64 if the row says so.
    pub fn decode_value(&self, value: &Cell) -> Result<Vec<u8>> {
        self.decode("value", value.bytes()?)
    }

    /// Returns `text`, or the bytes that it has in base64 if the row says so for `column`.
    pub fn decode(&self, column: &str, text: Vec<u8>) -> Result<Vec<u8>> {
        let mut encoded = self.text("base64").unwrap_or_default().split_whitespace();
        ensure!(
            encoded.clone().all(|name| COLUMNS.contains(&name)),
            "`base64` must list the columns that are encoded, such as `value`"
        );

        if !encoded.any(|name| name == column) {
            return Ok(text);
        }
        BASE64_STANDARD
            .decode(text)
            .map_err(|error| anyhow!("`{column}` is not valid base64: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_field_is_refused() {
        let why = Record::of_json(br#"{"key":"a","value":1,"value":2}"#.into())
            .err()
            .expect("an error");
        assert!(
            why.to_string().contains("two fields are named \"value\""),
            "{why}"
        );
    }
}
