//! Turns the rows of a plain file into keys.

use std::path::Path;

use anyhow::{Context, Error, Result, anyhow, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use cartwheel_core::Key;
use cartwheel_core::datatype::Kind;
use cartwheel_core::version::{SIBLINGS_MAX, Siblings};
use cartwheel_node::data::{KeyLine, PropsLine};
use cartwheel_riak::datatype::kind_name;
use cartwheel_tables::csv_file;
use serde_json::Value;
use serde_json::value::RawValue;

use super::{COLUMNS, Format, JSON, Row};
use crate::data::input::{Input, json_error};
use crate::data::names::Bucket;

#[derive(Clone, clap::Args)]
#[group(skip)]
pub struct Columns {
    /// Column of plain data that has the key, if it is not `key`. The value is then the whole row, as JSON.
    #[arg(long, value_name = "NAME")]
    pub key_column: Option<String>,
    /// Column of plain data that has the value. The other columns are ignored.
    #[arg(long, value_name = "NAME")]
    pub value_column: Option<String>,
}

struct Cell {
    name: String,
    text: String,
    /// Whether `text` is JSON other than a string.
    is_json: bool,
}

/// A row as it stands in the file.
struct Record {
    cells: Vec<Cell>,
    /// `None` for CSV.
    json: Option<String>,
}

pub struct Reader {
    pub input: Input,
    csv: Option<csv_file::Reader>,
    columns: Columns,
    /// Whether the rows have the [`COLUMNS`] of an export. The first row decides.
    is_export: Option<bool>,
    bucket: Option<Bucket>,
    /// The bucket that the first row names.
    first_bucket: Option<[Option<Vec<u8>>; 2]>,
    props: Vec<PropsLine>,
}

impl Reader {
    /// `bucket` replaces the one in the file, and `props` are those of the cluster.
    pub fn new(
        mut input: Input,
        format: Format,
        columns: Columns,
        bucket: Option<Bucket>,
        props: Vec<PropsLine>,
    ) -> Result<Self> {
        let key = columns.key_column.as_deref().unwrap_or("key");
        let open = |path: &Path| {
            csv_file::Reader::open(path, |name| name.eq_ignore_ascii_case(key)).map_err(Error::msg)
        };
        let mut csv = (format == Format::Csv).then(|| input.reopen(open)).transpose()?;
        if let Some(csv) = &mut csv {
            csv.set_row_bytes_max(cartwheel_node::data::LINE_BYTES_MAX);
            input.line = csv.line;
            if !csv.names.iter().any(|name| name.eq_ignore_ascii_case(key)) {
                return Err(input.error(no_key(key)));
            }
            let mut seen = std::collections::HashSet::new();
            if let Some(name) = csv
                .names
                .iter()
                .find(|name| !name.is_empty() && !seen.insert(*name))
            {
                return Err(input.error(format!("two columns are named {name:?}")));
            }
        }
        Ok(Self {
            input,
            csv,
            columns,
            is_export: None,
            bucket,
            first_bucket: None,
            props,
        })
    }

    pub fn next(&mut self) -> Result<Option<KeyLine>> {
        self.next_key().map_err(|why| self.input.error(why))
    }

    fn next_key(&mut self) -> Result<Option<KeyLine>> {
        let Some(first) = self.next_row()? else {
            return Ok(None);
        };
        let key = first.key.clone();
        let count = first.siblings;
        let mut versions = vec![first.into_version(0)?];
        for sibling in 1..count {
            let row = self.next_row()?.filter(|row| row.key == key);
            let row =
                row.with_context(|| format!("`siblings` announces {count} consecutive rows for {key}"))?;
            versions.push(row.into_version(sibling as u64)?);
        }
        Ok(Some(KeyLine::encode(&key, Siblings::from_versions(versions))?))
    }

    fn next_record(&mut self) -> Result<Option<Record>> {
        let Some(csv) = &mut self.csv else {
            return self.input.next_line()?.map(Record::of_json).transpose();
        };
        let has_row = csv.advance();
        self.input.line = csv.line;
        self.input.bytes_read = csv.bytes_read();
        if !has_row.map_err(Error::msg)? {
            return Ok(None);
        }
        ensure!(
            csv.is_unicode,
            "the file is not in UTF-8; save it as \"CSV UTF-8\""
        );
        if csv.has_stray_quote {
            bail!("text follows a closing quote; put the whole cell in quotes, and double those inside it");
        }
        if csv.is_short() {
            bail!(
                "the row has fewer cells than the {} of the header",
                csv.names.len()
            );
        }
        let cells = csv
            .names
            .iter()
            .enumerate()
            .filter(|(_, name)| !name.is_empty())
            .map(|(index, name)| Cell {
                name: name.clone(),
                text: csv_file::unguarded(csv.field(index)).to_owned(),
                is_json: false,
            });
        let cells: Vec<Cell> = cells.collect();
        if cells.iter().all(|cell| cell.text.trim() == cell.name) {
            bail!("the header is repeated; remove this line");
        }
        Ok(Some(Record { cells, json: None }))
    }

    fn next_row(&mut self) -> Result<Option<Row>> {
        let Some(record) = self.next_record()? else {
            return Ok(None);
        };
        let Columns {
            key_column,
            value_column,
        } = self.columns.clone();
        let has_defaults = key_column.is_none() && value_column.is_none();
        let is_export = *self
            .is_export
            .get_or_insert(has_defaults && record.get("value").is_some());
        let key_column = key_column.as_deref().unwrap_or("key");
        let key = record.get(key_column).ok_or_else(|| no_key(key_column))?;
        if key.text.is_empty() || (key.is_json && key.text.parse::<i128>().is_err()) {
            bail!("`{key_column}` must be a whole number, or text that is not empty");
        }
        let whole;
        let value = match value_column.as_deref().or(is_export.then_some("value")) {
            Some(name) => record
                .get(name)
                .filter(|cell| !cell.is_null())
                .with_context(|| format!("`{name}` is missing or null"))?,
            None => {
                whole = record.as_cell();
                &whole
            }
        };
        let details = if is_export {
            record.checked()?
        } else {
            &Record {
                cells: Vec::new(),
                json: None,
            }
        };
        let Bucket { bucket_type, name } = self.bucket_of(details)?;
        let of_type = self
            .props
            .iter()
            .find(|line| line.bucket.is_none() && line.bucket_type == bucket_type);
        let datatype = details
            .text("datatype")
            .or_else(|| of_type?.props.get("datatype")?.as_str());
        // pandas writes whole numbers as `2.0` if their column has gaps.
        let siblings = details
            .text("siblings")
            .unwrap_or("1")
            .trim_end_matches(".0")
            .parse()
            .ok();
        Ok(Some(Row {
            key: Key::typed(&bucket_type.0, &name.0, &details.decode("key", &key.text)?),
            value: details.decode("value", &value.text)?,
            content_type: details
                .bytes("content_type")?
                .or_else(|| value.is_json.then(|| JSON.into())),
            datatype: datatype.map(kind).transpose()?,
            siblings: siblings
                .filter(|count| (1..=SIBLINGS_MAX).contains(count))
                .with_context(|| format!("`siblings` must be from 1 to {SIBLINGS_MAX}"))?,
        }))
    }

    fn bucket_of(&mut self, details: &Record) -> Result<Bucket> {
        let stated = [details.bytes("bucket_type")?, details.bytes("bucket")?];
        match (&self.bucket, stated) {
            (Some(bucket), stated) if *self.first_bucket.get_or_insert_with(|| stated.clone()) == stated => {
                Ok(bucket.clone())
            }
            (Some(_), _) => Err(anyhow!("the file has several buckets, which --bucket would mix")),
            (None, [bucket_type, Some(name)]) => Ok(Bucket {
                bucket_type: bucket_type.as_deref().unwrap_or(Key::DEFAULT_TYPE).into(),
                name: name[..].into(),
            }),
            (None, _) => Err(anyhow!("the row names no bucket; give one with --bucket")),
        }
    }
}

fn no_key(column: &str) -> Error {
    anyhow!("there is no column `{column}`; name the one that has the keys with --key-column")
}

fn kind(name: &str) -> Result<Kind> {
    let kinds = [Kind::Counter, Kind::Set, Kind::Map, Kind::GSet, Kind::Hll];
    let found = kinds.into_iter().find(|kind| kind_name(*kind) == name);
    found.with_context(|| format!("`datatype` must be one of {}", kinds.map(kind_name).join(", ")))
}

impl Cell {
    fn is_null(&self) -> bool {
        self.is_json && self.text == "null"
    }
}

impl Record {
    fn of_json(line: Vec<u8>) -> Result<Self> {
        let line = String::from_utf8(line).map_err(|_| anyhow!("the file is not in UTF-8"))?;
        // Raw values keep the order of their fields, and all digits of their numbers.
        let fields: std::collections::BTreeMap<String, &RawValue> =
            serde_json::from_str(&line).map_err(|error| json_error(&error))?;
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
                is_json,
            });
        }
        Ok(Self {
            cells,
            json: Some(line),
        })
    }

    /// Returns the whole row as a JSON object.
    fn as_cell(&self) -> Cell {
        let fields = self
            .cells
            .iter()
            .map(|cell| (cell.name.clone(), Value::from(&*cell.text)));
        let text = self
            .json
            .clone()
            .unwrap_or_else(|| Value::Object(fields.collect()).to_string());
        Cell {
            name: String::new(),
            text,
            is_json: true,
        }
    }

    /// Fails if a column would be dropped, because an export does not have it.
    fn checked(&self) -> Result<&Self> {
        match self
            .cells
            .iter()
            .find(|cell| !COLUMNS.iter().any(|known| cell.name.eq_ignore_ascii_case(known)))
        {
            None => Ok(self),
            Some(Cell { name, .. }) => Err(anyhow!(
                "unknown column `{name}`; ignore it with `--value-column value`, or store whole rows \
                 with `--key-column key`"
            )),
        }
    }

    fn get(&self, name: &str) -> Option<&Cell> {
        let exact = self.cells.iter().find(|cell| cell.name == name);
        exact.or_else(|| {
            self.cells
                .iter()
                .find(|cell| cell.name.eq_ignore_ascii_case(name))
        })
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.get(name)
            .filter(|cell| !cell.text.is_empty() && !cell.is_null())
            .map(|cell| &*cell.text)
    }

    fn bytes(&self, name: &str) -> Result<Option<Vec<u8>>> {
        self.text(name).map(|text| self.decode(name, text)).transpose()
    }

    fn decode(&self, column: &str, text: &str) -> Result<Vec<u8>> {
        let mut encoded = self.text("base64").unwrap_or_default().split_whitespace();
        ensure!(
            encoded.clone().all(|name| COLUMNS.contains(&name)),
            "`base64` must list the columns that are encoded, such as `value`"
        );
        if !encoded.any(|name| name == column) {
            return Ok(text.into());
        }
        BASE64_STANDARD
            .decode(text)
            .map_err(|error| anyhow!("`{column}` is not valid base64: {error}"))
    }
}
