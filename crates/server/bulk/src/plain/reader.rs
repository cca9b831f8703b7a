//! Turns the rows of a plain file into keys.

use std::borrow::Cow;
use std::collections::HashMap;
use std::io;

use anyhow::{Context, Error, Result, anyhow, bail, ensure};
use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::datatype::Kind;
use cartwheel_core::version::{SIBLINGS_MAX, Siblings};
use cartwheel_node::data::{KeyLine, PropsLine};
use cartwheel_riak::datatype::kind_name;

use super::details::Details;
use super::options::RepeatedKey;
use super::record::{self, Cell, Record};
use super::records::Records;
use super::seen_keys::{SeenKeys, Sighting};
use super::{BINARY, JSON, Options, ROW_BYTES_MAX, Row};
use crate::input::{Input, InputFormat};

/// What the next rows of a file are.
pub enum Parsed {
    Key(KeyLine),
    /// Another row has the same key and values, and is imported instead.
    Duplicate,
    /// Another row has the same key, and the user has chosen that one.
    Superseded,
    /// Why the rows cannot be imported. Those that follow are not affected.
    Invalid(Error),
}

#[derive(Clone, PartialEq, Eq)]
struct StatedBucket {
    bucket_type: Option<Vec<u8>>,
    name: Option<Vec<u8>>,
}

pub struct Reader {
    pub input: Input,
    records: Records,
    options: Options,
    /// Whether the rows have the [columns](super::COLUMNS) of an export. The first row decides.
    is_export: Option<bool>,
    bucket: Option<Bucket>,
    /// The bucket that the first row names.
    first_bucket: Option<StatedBucket>,
    /// The data type of each bucket type that has one.
    datatypes: HashMap<Vec<u8>, String>,
    /// The row to import for each key so far. For `--repeated-key last`, it has all keys from the start.
    seen: SeenKeys,
    /// Whether any row so far has had details.
    pub has_details: bool,
    /// The rows that were last parsed, as the file has them.
    text: Vec<u8>,
    /// A row that was read too early, with its text.
    unread: Option<(Row, Vec<u8>)>,
    /// Why no further row can be read.
    fatal: Option<Error>,
}

impl Reader {
    /// Starts reading. `bucket` replaces the one in the file, and `props` are those of the cluster.
    pub fn new(
        mut input: Input,
        format: InputFormat,
        options: Options,
        bucket: Option<Bucket>,
        props: &[PropsLine],
    ) -> Result<Self> {
        let mut seen = SeenKeys::new().map_err(no_room)?;
        if options.repeated_key == Some(RepeatedKey::Last) {
            // If the earlier rows were written too, a repeated import would not write what an interrupted one did.
            let first_pass = Self::open(
                input.duplicate()?,
                format,
                options.clone(),
                bucket.clone(),
                props,
                seen,
            )?;
            seen = first_pass.find_last_rows().map_err(no_room)?;
        }
        Self::open(input, format, options, bucket, props, seen)
    }

    fn open(
        mut input: Input,
        format: InputFormat,
        options: Options,
        bucket: Option<Bucket>,
        props: &[PropsLine],
        seen: SeenKeys,
    ) -> Result<Self> {
        let types = props.iter().filter(|line| line.bucket.is_none());
        let datatypes = types.filter_map(|line| {
            let datatype = line.props.get("datatype")?.as_str()?.to_owned();
            Some((line.bucket_type.0.clone(), datatype))
        });

        Ok(Self {
            records: Records::open(&mut input, format, &options)?,
            input,
            options,
            is_export: None,
            bucket,
            first_bucket: None,
            datatypes: datatypes.collect(),
            seen,
            has_details: false,
            text: Vec::new(),
            unread: None,
            fatal: None,
        })
    }

    /// Errors in the file are left to the second pass.
    fn find_last_rows(mut self) -> io::Result<SeenKeys> {
        while let Some(line) = self.read_key().transpose()
            && self.fatal.is_none()
        {
            if let Ok(line) = line {
                let slot = self.seen.find(&[&line.bucket_type, &line.bucket, &line.key])?;
                self.seen.set(&slot, self.sighting(&line))?;
            }
        }
        Ok(self.seen)
    }

    /// Reads the rows of the next key. Fails if the rest of the file cannot be read.
    pub fn next_key(&mut self) -> Result<Option<Parsed>> {
        let line = self.read_key();
        if let Some(why) = self.fatal.take() {
            return Err(self.input.error(why));
        }
        match line {
            Ok(line) => line
                .map(|line| self.unless_repeated(line).map_err(no_room))
                .transpose(),
            Err(why) => Ok(Some(Parsed::Invalid(why))),
        }
    }

    fn sighting(&self, line: &KeyLine) -> Sighting {
        Sighting {
            line: self.input.line,
            digest: self.seen.digest(&line.versions),
        }
    }

    fn unless_repeated(&mut self, line: KeyLine) -> io::Result<Parsed> {
        let own = self.sighting(&line);
        let slot = self.seen.find(&[&line.bucket_type, &line.bucket, &line.key])?;
        let Some(chosen) = slot.sighting else {
            self.seen.set(&slot, own)?;
            return Ok(Parsed::Key(line));
        };

        Ok(if chosen.line == own.line {
            Parsed::Key(line)
        } else if chosen.digest == own.digest {
            Parsed::Duplicate
        } else if self.options.repeated_key.is_some() {
            Parsed::Superseded
        } else {
            let has_several = self.options.key_columns(|_| false).len() > 1;
            let separator = if has_several {
                " (if their cells differ, give another --key-separator)"
            } else {
                ""
            };
            Parsed::Invalid(anyhow!(
                "{} {} has the key {:?} too{separator}; keep one row with --repeated-key first or --repeated-key last, or name all \
                 columns of the key, as in --key-column a,b, and delete the keys imported so far",
                self.input.unit,
                chosen.line,
                line.key.to_string()
            ))
        })
    }

    /// Returns the header of a table as the file has it.
    pub fn header(&self) -> Option<&[u8]> {
        self.records.table()?.header.as_deref()
    }

    /// Returns the lines that [`Self::next_key`] has last read.
    pub fn text(&self) -> &[u8] {
        &self.text
    }

    /// Returns a sentence for each kind of text that was left out.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.records
            .table()
            .into_iter()
            .flat_map(super::table::Table::warnings)
    }

    /// Reads the rows of one key, which has a row for each sibling.
    fn read_key(&mut self) -> Result<Option<KeyLine>> {
        self.text.clear();
        let Some(first) = self.next_row()? else {
            return Ok(None);
        };

        let key = first.key.clone();
        let count = first.siblings;
        let mut bytes = first.bytes();
        let mut rows = vec![first];
        for _ in 1..count {
            let row = self.next_sibling(&key)?;
            let row =
                row.with_context(|| format!("`siblings` announces {count} consecutive rows for {key}"))?;
            bytes += row.bytes();
            ensure!(
                bytes <= ROW_BYTES_MAX,
                "the siblings of {key} are too large: the limit is {ROW_BYTES_MAX} bytes"
            );
            rows.push(row);
        }

        let mut versions = Vec::new();
        for row in rows {
            self.has_details |= !row.details.is_empty();
            versions.push(row.into_version(&versions)?);
        }
        Ok(Some(KeyLine::encode(&key, Siblings::from_versions(versions))?))
    }

    /// Returns the next row if it has this `key`. Another is left for the next key.
    fn next_sibling(&mut self, key: &Key) -> Result<Option<Row>> {
        let start = self.text.len();
        match self.next_row()? {
            Some(row) if row.key != *key => {
                self.unread = Some((row, self.text.split_off(start)));
                Ok(None)
            }
            row => Ok(row),
        }
    }

    /// Returns `None` at the end of the file, and after a fatal error.
    fn next_record(&mut self) -> Option<Result<Record>> {
        let next = self.records.next(&mut self.input, &mut self.text);
        self.text.push(b'\n');

        next.unwrap_or_else(|why| {
            self.fatal = Some(why);
            None
        })
    }

    fn next_row(&mut self) -> Result<Option<Row>> {
        if let Some((row, text)) = self.unread.take() {
            self.text.extend(text);
            return Ok(Some(row));
        }

        let Some(record) = self.next_record().transpose()? else {
            return Ok(None);
        };
        let is_export = *self
            .is_export
            .get_or_insert(self.options.has_default_columns() && record.get("value").is_some());

        let key_columns = self.options.key_columns(|name| record.get(name).is_some());
        let key = record.key(&key_columns, self.options.key_separator())?;
        let value = match &self.options.value_column {
            Some(name) => record.required(name)?,
            None if is_export => record.required("value")?,
            None => Cow::Owned(record.as_cell()),
        };

        // Only in an export do the other columns describe the value.
        let columns = if is_export {
            record.checked()?
        } else {
            &Record::default()
        };
        self.build_row(key, &value, columns).map(Some)
    }

    fn build_row(&mut self, key: Vec<u8>, value: &Cell, columns: &Record) -> Result<Row> {
        let bucket = self.bucket_of(columns)?;
        let key = columns.decode("key", key)?;
        let bytes = columns.decode_value(value)?;

        let content_type = columns.bytes("content_type")?.or(match value.kind {
            record::Kind::Text => None,
            record::Kind::Json => Some(JSON.into()),
            record::Kind::Base64 => Some(BINARY.into()),
        });
        let datatype = columns.text("datatype").or_else(|| self.datatype_of(&bucket));

        Ok(Row {
            key: Key::typed(&bucket.bucket_type, &bucket.name, &key),
            value: bytes,
            content_type,
            datatype: datatype.map(kind).transpose()?,
            siblings: sibling_count(columns)?,
            details: columns
                .text("details")
                .map(Details::parse)
                .transpose()?
                .unwrap_or_default(),
        })
    }

    fn datatype_of(&self, bucket: &Bucket) -> Option<&str> {
        self.datatypes.get(&bucket.bucket_type).map(String::as_str)
    }

    fn bucket_of(&mut self, columns: &Record) -> Result<Bucket> {
        let stated = StatedBucket {
            bucket_type: columns.bytes("bucket_type")?,
            name: columns.bytes("bucket")?,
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

fn no_room(error: impl std::fmt::Display) -> Error {
    anyhow!("cannot remember the file's keys in a temporary file: {error}; set TMPDIR to a folder with room")
}

fn sibling_count(columns: &Record) -> Result<usize> {
    // pandas writes whole numbers as `2.0` if their column has gaps.
    let text = columns.text("siblings").unwrap_or("1").trim_end_matches(".0");
    match text.parse() {
        Ok(count @ 1..=SIBLINGS_MAX) => Ok(count),
        _ => bail!("`siblings` must be from 1 to {SIBLINGS_MAX}"),
    }
}

fn kind(name: &str) -> Result<Kind> {
    let kinds = [Kind::Counter, Kind::Set, Kind::Map, Kind::GSet, Kind::Hll];
    let found = kinds.into_iter().find(|kind| kind_name(*kind) == name);
    found.with_context(|| format!("`datatype` must be one of {}", kinds.map(kind_name).join(", ")))
}
