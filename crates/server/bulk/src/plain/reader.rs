//! Turns the rows of a plain file into keys.

use std::collections::{BTreeSet, HashSet};

use anyhow::{Context, Error, Result, anyhow, bail, ensure};
use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::datatype::Kind;
use cartwheel_core::version::{SIBLINGS_MAX, Siblings};
use cartwheel_node::data::{KeyLine, PropsLine};
use cartwheel_riak::datatype::kind_name;
use cartwheel_tables::csv_file;

use super::record::{Cell, Record};
use super::{COLUMNS, Format, JSON, ROW_BYTES_MAX, Row};
use crate::input::Input;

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

#[derive(Clone, PartialEq, Eq)]
struct StatedBucket {
    bucket_type: Option<Vec<u8>>,
    name: Option<Vec<u8>>,
}

pub struct Reader {
    pub input: Input,
    csv: Option<csv_file::Reader>,
    columns: Columns,
    /// Whether the rows have the [columns](super::COLUMNS) of an export. The first row decides.
    is_export: Option<bool>,
    bucket: Option<Bucket>,
    /// The bucket that the first row names.
    first_bucket: Option<StatedBucket>,
    props: Vec<PropsLine>,
}

impl Reader {
    /// Starts reading. `bucket` replaces the one in the file, and `props` are those of the cluster.
    pub fn new(
        mut input: Input,
        format: Format,
        columns: Columns,
        bucket: Option<Bucket>,
        props: Vec<PropsLine>,
    ) -> Result<Self> {
        input.line_bytes_max = ROW_BYTES_MAX;
        let key = columns.key_column.as_deref().unwrap_or("key");
        let csv = if format == Format::Csv {
            Some(open_csv(&mut input, key)?)
        } else {
            None
        };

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

    pub fn next_key(&mut self) -> Result<Option<KeyLine>> {
        self.read_key().map_err(|why| self.input.error(why))
    }

    /// Returns a sentence for each kind of text that was left out so far.
    pub fn omissions(&self) -> impl Iterator<Item = String> {
        self.csv.iter().flat_map(csv_file::Reader::omissions)
    }

    /// Reads the rows of one key, which has a row for each sibling.
    fn read_key(&mut self) -> Result<Option<KeyLine>> {
        let Some(first) = self.next_row()? else {
            return Ok(None);
        };

        let key = first.key.clone();
        let count = first.siblings;
        let mut bytes = first.value.len();
        let mut versions = vec![first.into_version(0)?];
        for sibling in 1..count {
            let row = self.next_row()?.filter(|row| row.key == key);
            let row =
                row.with_context(|| format!("`siblings` announces {count} consecutive rows for {key}"))?;
            bytes += row.value.len();
            ensure!(
                bytes <= ROW_BYTES_MAX,
                "the siblings of {key} are too large: the limit is {ROW_BYTES_MAX} bytes"
            );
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

        let cells = cells_of(
            csv,
            self.columns.key_column.is_none() && self.columns.value_column.is_none(),
        );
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
        let value = match value_column.as_deref() {
            Some(name) => record.required(name)?,
            None if is_export => record.required("value")?,
            None => {
                whole = record.as_cell();
                &whole
            }
        };

        // Only in an export do the other columns describe the value.
        let details = if is_export {
            record.checked()?
        } else {
            &Record::default()
        };
        self.build_row(key, value, details).map(Some)
    }

    fn build_row(&mut self, key: &Cell, value: &Cell, details: &Record) -> Result<Row> {
        let bucket = self.bucket_of(details)?;
        let key = details.decode("key", &key.text)?;
        let bytes = details.decode("value", &value.text)?;

        let mut content_type = details.bytes("content_type")?;
        if content_type.is_none() && value.is_json {
            content_type = Some(JSON.into());
        }
        let datatype = details.text("datatype").or_else(|| self.datatype_of(&bucket));

        Ok(Row {
            key: Key::typed(&bucket.bucket_type, &bucket.name, &key),
            value: bytes,
            content_type,
            datatype: datatype.map(kind).transpose()?,
            siblings: sibling_count(details)?,
        })
    }

    fn datatype_of(&self, bucket: &Bucket) -> Option<&str> {
        let line = self
            .props
            .iter()
            .find(|line| line.bucket.is_none() && line.bucket_type.0 == bucket.bucket_type)?;
        line.props.get("datatype")?.as_str()
    }

    fn bucket_of(&mut self, details: &Record) -> Result<Bucket> {
        let stated = StatedBucket {
            bucket_type: details.bytes("bucket_type")?,
            name: details.bytes("bucket")?,
        };

        if let Some(bucket) = &self.bucket {
            let first = self.first_bucket.get_or_insert_with(|| stated.clone());
            if *first != stated {
                bail!("the file has several buckets, which --bucket would mix");
            }
            return Ok(bucket.clone());
        }

        let Some(name) = stated.name else {
            bail!("the row names no bucket; give one with --bucket");
        };
        Ok(Bucket {
            bucket_type: stated.bucket_type.as_deref().unwrap_or(Key::DEFAULT_TYPE).into(),
            name,
        })
    }
}

fn open_csv(input: &mut Input, key_column: &str) -> Result<csv_file::Reader> {
    let is_key = |name: &str| name.eq_ignore_ascii_case(key_column);
    let mut csv = input.parse_with(|bytes| csv_file::Reader::new(bytes, is_key))?;
    csv.set_row_bytes_max(ROW_BYTES_MAX);
    input.line = csv.line;

    if !csv.names.iter().any(|name| is_key(name)) {
        return Err(input.error(no_key(key_column)));
    }

    let mut seen = HashSet::new();
    for name in csv.names.iter().filter(|name| !name.is_empty()) {
        if !seen.insert(name) {
            return Err(input.error(format!("two columns are named {name:?}")));
        }
    }
    Ok(csv)
}

/// Returns the cells of the current row. Only a file that is, or `may_be_export`, loses its formula guards.
fn cells_of(csv: &mut csv_file::Reader, may_be_export: bool) -> Vec<Cell> {
    let is_export = csv.names == COLUMNS;
    let has_guards = is_export || (may_be_export && csv.names.iter().any(|name| name == "value"));

    let mut cells = Vec::new();
    let mut omissions = BTreeSet::new();
    for (index, name) in csv.names.iter().enumerate() {
        let field = csv.field(index);
        let text = if has_guards {
            csv_file::unguarded(field)
        } else {
            field
        };
        if text.len() < field.len() && !is_export {
            omissions.insert("the apostrophe that an export puts before a formula; --value-column keeps it");
        }

        if !name.is_empty() {
            cells.push(Cell {
                name: name.clone(),
                text: text.to_owned(),
                is_json: false,
            });
        } else if !text.is_empty() {
            omissions.insert("a cell whose column has no name");
        }
    }

    for what in omissions {
        csv.note_omission(what);
    }
    cells
}

fn sibling_count(details: &Record) -> Result<usize> {
    // pandas writes whole numbers as `2.0` if their column has gaps.
    let text = details.text("siblings").unwrap_or("1").trim_end_matches(".0");
    match text.parse() {
        Ok(count @ 1..=SIBLINGS_MAX) => Ok(count),
        _ => bail!("`siblings` must be from 1 to {SIBLINGS_MAX}"),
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
