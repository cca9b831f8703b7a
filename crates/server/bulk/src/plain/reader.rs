//! Turns the rows of a plain file into keys.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, Hash, Hasher, RandomState};

use anyhow::{Context, Error, Result, bail, ensure};
use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::datatype::Kind;
use cartwheel_core::version::{SIBLINGS_MAX, Siblings};
use cartwheel_node::data::{KeyLine, PropsLine};
use cartwheel_riak::datatype::kind_name;

use super::record::{Cell, Record};
use super::table::Table;
use super::{Format, JSON, Options, ROW_BYTES_MAX, Row, TEXT};
use crate::input::Input;

/// What the next rows of a file are.
pub enum Parsed {
    Key {
        line: KeyLine,
        /// Equal for two keys of a file that have the same values.
        digest: u64,
    },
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
    /// `None` for JSON Lines.
    table: Option<Table>,
    options: Options,
    /// Whether the rows have the [columns](super::COLUMNS) of an export. The first row decides.
    is_export: Option<bool>,
    bucket: Option<Bucket>,
    /// The bucket that the first row names.
    first_bucket: Option<StatedBucket>,
    /// The data type of each bucket type that has one.
    datatypes: HashMap<Vec<u8>, String>,
    hasher: RandomState,
    /// The hashes of the keys to which a row has given a content type that a later row must not inherit.
    typed_keys: HashSet<u64>,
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
        format: Format,
        options: Options,
        bucket: Option<Bucket>,
        props: Vec<PropsLine>,
    ) -> Result<Self> {
        input.line_bytes_max = ROW_BYTES_MAX;
        let table = if format == Format::Csv {
            Some(Table::open(&mut input, &options)?)
        } else {
            None
        };

        let types = props.into_iter().filter(|line| line.bucket.is_none());
        let datatypes = types.filter_map(|line| {
            let datatype = line.props.get("datatype")?.as_str()?.to_owned();
            Some((line.bucket_type.0, datatype))
        });

        Ok(Self {
            input,
            table,
            options,
            is_export: None,
            bucket,
            first_bucket: None,
            datatypes: datatypes.collect(),
            hasher: RandomState::new(),
            typed_keys: HashSet::new(),
            text: Vec::new(),
            unread: None,
            fatal: None,
        })
    }

    /// Reads the rows of the next key. Fails if the rest of the file cannot be read.
    pub fn next_key(&mut self) -> Result<Option<Parsed>> {
        self.text.clear();
        let parsed = self.read_key().unwrap_or_else(|why| Some(Parsed::Invalid(why)));
        match self.fatal.take() {
            Some(why) => Err(self.input.error(why)),
            None => Ok(parsed),
        }
    }

    /// Returns the header of a table as the file has it.
    pub fn header(&self) -> Option<&[u8]> {
        self.table.as_ref()?.header.as_deref()
    }

    /// Returns the lines that [`Self::next_key`] has last read.
    pub fn text(&self) -> &[u8] {
        &self.text
    }

    /// Returns a sentence for each guess so far, and for each kind of text that was left out.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.table.iter().flat_map(Table::warnings)
    }

    /// Reads the rows of one key, which has a row for each sibling.
    fn read_key(&mut self) -> Result<Option<Parsed>> {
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
        self.reset_earlier_type(&key, &mut rows);

        let mut digest = self.hasher.build_hasher();
        let mut versions = Vec::new();
        for row in rows {
            (&row.value, row.content_type.as_deref().unwrap_or(TEXT.as_bytes())).hash(&mut digest);
            versions.push(row.into_version(&versions)?);
        }
        Ok(Some(Parsed::Key {
            line: KeyLine::encode(&key, Siblings::from_versions(versions))?,
            digest: digest.finish(),
        }))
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

    /// A value without a content type keeps that of its key. But if an earlier row has set that, it only
    /// describes that row's value.
    fn reset_earlier_type(&mut self, key: &Key, rows: &mut [Row]) {
        let stores_whole_rows = self.options.value_column.is_none() && self.is_export == Some(false);
        if stores_whole_rows {
            return;
        }

        let hash = self.hasher.hash_one(key);
        if self.typed_keys.contains(&hash) {
            for row in rows.iter_mut() {
                row.content_type.get_or_insert_with(|| TEXT.into());
            }
        }
        let is_typed = |row: &Row| {
            row.content_type
                .as_ref()
                .is_some_and(|name| name != TEXT.as_bytes())
        };
        if rows.iter().any(is_typed) {
            self.typed_keys.insert(hash);
        }
    }

    /// Returns `None` at the end of the file, and after a fatal error.
    fn next_record(&mut self) -> Option<Result<Record>> {
        let next = match &mut self.table {
            Some(table) => table
                .next(&mut self.input)
                .inspect(|_| self.text.extend(table.text())),
            None => self.input.next_line().map(|line| {
                self.text.extend_from_slice(line.as_deref().unwrap_or_default());
                line.map(Record::of_json)
            }),
        };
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

        let key = record.key(self.options.key_column())?;
        let value = match &self.options.value_column {
            Some(name) => record.required(name)?,
            None if is_export => record.required("value")?,
            None => Cow::Owned(record.as_cell()),
        };

        // Only in an export do the other columns describe the value.
        let details = if is_export {
            record.checked()?
        } else {
            &Record::default()
        };
        self.build_row(&key, &value, details).map(Some)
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
        self.datatypes.get(&bucket.bucket_type).map(String::as_str)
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

fn sibling_count(details: &Record) -> Result<usize> {
    // pandas writes whole numbers as `2.0` if their column has gaps.
    let text = details.text("siblings").unwrap_or("1").trim_end_matches(".0");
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
