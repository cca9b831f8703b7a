//! Plain data: files with one value in each row, which other programs can read and write.

mod backslashes;
mod details;
mod json_stream;
#[cfg(test)]
mod laws;
mod options;
mod parquet;
mod reader;
mod readings;
mod record;
mod records;
mod seen_keys;
mod table;
#[cfg(test)]
mod tests;

use anyhow::{Result, anyhow};
use base64::prelude::{BASE64_STANDARD, Engine};
use cartwheel_core::datatype::{DataType, Kind, Mutation, Op, State};
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Policy, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Answer, Key};
use cartwheel_node::data::{KeyLine, ROW_BYTES_MAX, VALUE_BYTES_MAX, shown};
use cartwheel_riak::JsonSize;
use cartwheel_riak::content::Content;
use cartwheel_riak::datatype::kind_name;
use cartwheel_riak::datatype::plain::{self, PlainError};

use self::details::Details;
pub use self::options::Options;
pub use self::reader::{Parsed, Reader};

/// The columns of an export. `base64` lists those of the first five that are in base64, and `siblings` is the
/// number of consecutive rows that belong to the key.
pub const COLUMNS: [&str; 9] = [
    "bucket_type",
    "bucket",
    "key",
    "value",
    "content_type",
    "datatype",
    "siblings",
    "base64",
    "details",
];

const JSON: &str = "application/json";
const BINARY: &str = "application/octet-stream";

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Everything about a key, in a form that only Cartwheel reads.
    Export,
    /// Plain values in JSON Lines.
    #[value(alias = "ndjson")]
    Jsonl,
    /// Plain values in CSV.
    Csv,
}

/// One value of a key.
struct Row {
    key: Key,
    value: Vec<u8>,
    content_type: Option<Vec<u8>>,
    datatype: Option<Kind>,
    siblings: usize,
    details: Details,
}

/// Returns the lines that a file of any `format` has for a key.
pub fn lines(key: &Key, state: &Siblings, format: Format) -> Result<Vec<u8>> {
    if format == Format::Export {
        let mut line = crate::json::encode_key(&KeyLine::encode(key, state.clone())?);
        line.push(b'\n');
        return Ok(line);
    }

    let versions = shown(Answer::new(state, Policy::KeepSiblings, None, Vec::new()));
    let mut lines = Vec::new();
    for version in &versions {
        let (content, datatype) = match &version.value {
            Value::Data(data) => (
                Content::from_data(data).map_err(|error| anyhow!("{key}: {error}"))?,
                None,
            ),
            Value::DataType(value) => {
                let content = Content {
                    value: plain::encode(value).into(),
                    ..Content::default()
                };
                (content, Some(value.kind()))
            }
            Value::Tombstone => continue,
        };
        // A get shows this type for a value that has none, whereas an import would choose text.
        let default_type = datatype.is_none().then(|| BINARY.into());
        let row = Row {
            key: key.clone(),
            details: Details::of(version, &content),
            value: content.value.into(),
            content_type: content.content_type.map(Vec::from).or(default_type),
            datatype,
            siblings: versions.len(),
        };

        lines.extend(match format {
            Format::Csv => cartwheel_tables::csv_file::line(row.cells(format)),
            _ => row.json_line().into(),
        });
    }
    Ok(lines)
}

/// Returns whether a cell can hold `text` without base64.
fn stays_text(text: &str, format: Format) -> bool {
    /// The longest escape, such as `\u0001`.
    const ESCAPE_BYTES_MAX: usize = 6;
    const CELL_BYTES_MAX: usize = ROW_BYTES_MAX - (1 << 20);

    let escapes = || {
        text.bytes()
            .filter(|byte| matches!(byte, ..b' ' | b'"' | b'\\'))
            .count()
    };
    if text.len() > CELL_BYTES_MAX / ESCAPE_BYTES_MAX
        && text.len() + (ESCAPE_BYTES_MAX - 1) * escapes() > CELL_BYTES_MAX
    {
        return false;
    }

    // Programs that read CSV change line ends, and stop at a NUL.
    format != Format::Csv || !(text.contains(['\r', '\0']) || cartwheel_tables::csv_file::hides_formula(text))
}

impl Row {
    fn bytes(&self) -> usize {
        self.value.len() + self.content_type.as_ref().map_or(0, Vec::len) + self.details.to_json().len()
    }

    /// Returns a cell for each of the [`COLUMNS`].
    fn cells(&self, format: Format) -> Vec<String> {
        let content_type = self.content_type.as_deref().unwrap_or_default();
        let parts = [
            self.key.bucket_type(),
            self.key.bucket(),
            self.key.key(),
            &self.value,
            content_type,
        ];

        let mut cells = Vec::new();
        let mut encoded = Vec::new();
        for (bytes, column) in parts.into_iter().zip(COLUMNS) {
            match str::from_utf8(bytes) {
                Ok(text)
                    if stays_text(text, format) || (format == Format::Jsonl && self.has_json_value()) =>
                {
                    cells.push(text.to_owned());
                }
                _ => {
                    cells.push(BASE64_STANDARD.encode(bytes));
                    encoded.push(column);
                }
            }
        }

        let siblings = if self.siblings > 1 {
            self.siblings.to_string()
        } else {
            String::new()
        };
        cells.extend([
            self.datatype.map_or("", kind_name).to_owned(),
            siblings,
            encoded.join(" "),
            self.details.to_json(),
        ]);
        cells
    }

    fn json_line(&self) -> String {
        let mut fields = Vec::new();
        for (column, cell) in COLUMNS.into_iter().zip(self.cells(Format::Jsonl)) {
            let json = match column {
                // JSON has line breaks only between its tokens.
                "value" if self.has_json_value() => cell.trim().replace(['\r', '\n'], ""),
                _ if cell.is_empty() && column != "value" => continue,
                "siblings" | "details" => cell,
                _ => serde_json::Value::from(cell).to_string(),
            };
            fields.push(format!("\"{column}\":{json}"));
        }
        format!("{{{}}}\n", fields.join(","))
    }

    /// Returns whether the value is embedded in its line as JSON, rather than quoted as a string. A JSON
    /// string or `null` is not embedded: an import would read `"a"` as the text `a`, and `null` as a missing
    /// value.
    fn has_json_value(&self) -> bool {
        if self.datatype.is_some() {
            return true;
        }

        let content_type = self.content_type.as_deref().unwrap_or_default();
        let is_declared = content_type.starts_with(JSON.as_bytes()) || content_type.ends_with(b"+json");
        if !is_declared {
            return false;
        }

        let Ok(text) = str::from_utf8(&self.value) else {
            return false;
        };
        let is_string_or_null = text.trim_start().starts_with(['"', 'n']);
        !is_string_or_null && JsonSize::of(&self.value).is_valid
    }

    /// Wraps the value in a version. The dot is made up to keep the siblings distinct, and is never stored. The
    /// data types of the `earlier` siblings count toward the limit on its size.
    fn into_version(self, earlier: &[Version]) -> Result<Version> {
        let dot = Dot {
            actor: Actor {
                node: NodeId(1),
                store: StoreId(1),
                boot: 1,
                sequence: 0,
            },
            counter: earlier.len() as u64 + 1,
        };
        let request = RequestId(dot.counter.into());
        let expiry = self.details.expiry()?;

        let value = match self.datatype {
            None => Content {
                value: self.value.into(),
                content_type: self.content_type.map(Into::into),
                ..self.details.into_content(&self.key)?
            }
            .to_value(),
            Some(Kind::Hll) => {
                let state = State::Hll(self.details.hll()?);
                Value::DataType(
                    DataType::from_parts([dot].into_iter().collect(), state, Default::default()).into(),
                )
            }
            Some(kind) => {
                let op = operation(kind, &self.value, earlier)?;
                let mut value = DataType::new(kind);
                value
                    .apply(&Mutation { op, context: None }, dot, request)
                    .map_err(|why| anyhow!("{why}"))?;
                Value::DataType(value.into())
            }
        };

        Ok(Version {
            dot,
            past: VersionVector::EMPTY,
            request,
            written_at: WallTime(0),
            value,
            expiry,
            removed: Default::default(),
        })
    }
}

/// Returns the operation that builds the data type `json`, unless no node could accept it with its `siblings`.
fn operation(kind: Kind, json: &[u8], siblings: &[Version]) -> Result<Op> {
    let sizes = siblings.iter().map(|version| match &version.value {
        Value::DataType(value) => value.size_bytes(),
        Value::Data(_) | Value::Tombstone => 0,
    });
    plain::decode(kind, json, VALUE_BYTES_MAX.saturating_sub(sizes.sum())).map_err(|why| match why {
        PlainError::TooLarge { .. } => {
            anyhow!("{why}, and data_type_bytes_max cannot exceed {VALUE_BYTES_MAX}; use several keys")
        }
        PlainError::Invalid(_) | PlainError::Paths(_) => why.into(),
    })
}
