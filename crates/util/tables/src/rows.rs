//! A row-by-row reader for CSV and Parquet files.

use std::fmt::{self, Display};
use std::fs::File;
use std::io::{Read, Seek};
use std::path::{Path, PathBuf};

use crate::frame::{Kind, Metadata};
use crate::number::Notation;
use crate::{csv_file, parquet_file, signature};

/// How many CSV rows are examined to detect the decimal mark.
const NOTATION_ROWS_MAX: usize = 1_000;

/// Common spellings of a missing number.
const MISSING: [&str; 12] = [
    "", "NA", "N/A", "n/a", "#N/A", "<NA>", "NaN", "nan", "null", "NULL", "None", "\\N",
];

/// A raw cell. CSV cells are always text, or null if empty.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value<'a> {
    Null,
    Bool(bool),
    Int(i128),
    Float(f64),
    Text(&'a str),
    /// Nanoseconds since 1970.
    Timestamp(i128),
    /// Nanoseconds.
    Duration(i128),
}

/// A row's position, counted from 1: its first line in a CSV file, or its number in a Parquet file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    Line(u64),
    Row(u64),
}

/// A reader for one file. Each error is a single line that starts with the file's path.
pub struct Rows {
    path: PathBuf,
    source: Source,
}

enum Source {
    Csv(Box<csv_file::Reader>),
    Parquet(Box<dyn parquet_file::Reader>),
}

impl Rows {
    /// Opens a file. For CSV, the header is whichever of the first rows has the most names that `is_expected`
    /// accepts.
    pub fn open(path: &Path, is_expected: fn(&str) -> bool) -> Result<Self, String> {
        let source = Source::open(path, is_expected)
            .map_err(|error| format!("{}: cannot read it: {error}", path.display()))?;
        Ok(Self {
            path: path.to_owned(),
            source,
        })
    }

    pub fn names(&self) -> &[String] {
        match &self.source {
            Source::Csv(csv) => &csv.names,
            Source::Parquet(parquet) => parquet.names(),
        }
    }

    /// Returns the metadata entries written by Cartwheel.
    pub fn metadata(&self) -> Metadata {
        match &self.source {
            Source::Csv(_) => Metadata::new(),
            Source::Parquet(parquet) => parquet.metadata(),
        }
    }

    /// Returns the column's type, or `None` if it has none or one that Cartwheel's tables do not use.
    pub fn kind(&self, column: usize) -> Option<Kind> {
        match &self.source {
            Source::Csv(_) => None,
            Source::Parquet(parquet) => parquet.kind(column),
        }
    }

    /// Selects the columns to read. The others can have any type. Call this before the first row.
    pub fn select(&mut self, columns: &[usize]) -> Result<(), String> {
        let Source::Parquet(parquet) = &mut self.source else {
            return Ok(());
        };
        parquet
            .select(columns)
            .map_err(|error| format!("{}: {error}", self.path.display()))
    }

    /// Detects the decimal mark from the first rows of `columns`. Call this before the first row.
    pub fn notation(&self, columns: &[usize]) -> Notation {
        let Source::Csv(csv) = &self.source else {
            return Notation::Point;
        };
        let unknown = if csv.separator() == b',' {
            Notation::ProbablyPoint
        } else {
            Notation::Unknown
        };

        // Errors are ignored here, and reported when the rows are actually read.
        let Ok(mut ahead) = csv.reopen(&self.path) else {
            return unknown;
        };
        for _ in 0..NOTATION_ROWS_MAX {
            let Ok(true) = ahead.advance() else { break };
            for &column in columns {
                if let Some(notation) = Notation::shown_by(ahead.field(column)) {
                    return notation;
                }
            }
        }
        unknown
    }

    /// Moves to the next row that is not empty, and returns whether there is one.
    pub fn advance(&mut self) -> Result<bool, String> {
        let advanced = match &mut self.source {
            Source::Csv(csv) => csv.advance(),
            Source::Parquet(parquet) => parquet.advance(),
        };
        advanced.map_err(|error| format!("{}: {error}", self.place().within(&self.path)))
    }

    pub fn value(&self, column: usize) -> Value<'_> {
        match &self.source {
            Source::Csv(csv) => match csv.field(column) {
                "" => Value::Null,
                text => Value::Text(text),
            },
            Source::Parquet(parquet) => parquet.value(column),
        }
    }

    /// Returns whether the row ends before the last column. The missing cells are null.
    pub fn is_short(&self) -> bool {
        matches!(&self.source, Source::Csv(csv) if csv.is_short())
    }

    pub fn place(&self) -> Place {
        match &self.source {
            Source::Csv(csv) => Place::Line(csv.line),
            Source::Parquet(parquet) => Place::Row(parquet.row()),
        }
    }

    pub fn is_csv(&self) -> bool {
        matches!(self.source, Source::Csv(_))
    }

    /// Returns the error message for an invalid cell in the current row.
    pub fn wrong(&self, column: usize, problem: &str) -> String {
        self.place()
            .wrong(&self.path, &self.names()[column], self.value(column), problem)
    }
}

impl Source {
    fn open(path: &Path, is_expected: fn(&str) -> bool) -> Result<Self, Box<dyn std::error::Error>> {
        if !std::fs::metadata(path)?.is_file() {
            return Err("not a regular file".into());
        }

        let mut file = File::open(path)?;
        let mut start = Vec::new();
        file.by_ref()
            .take(signature::START_BYTES as u64)
            .read_to_end(&mut start)?;
        file.rewind()?;

        if let Some(why) = signature::refusal(&start) {
            return Err(why.into());
        }

        let extension = path.extension().unwrap_or_default();
        if signature::is_parquet(&start) || extension.eq_ignore_ascii_case("parquet") {
            Ok(Self::Parquet((parquet_file::library()?.open)(file)?))
        } else {
            Ok(Self::Csv(Box::new(csv_file::Reader::open(path, is_expected)?)))
        }
    }
}

impl Value<'_> {
    /// Returns whether this is null, or a word such as `NA`.
    pub fn is_missing(&self) -> bool {
        match self {
            Self::Text(text) => MISSING.contains(&text.trim()),
            other => *other == Self::Null,
        }
    }
}

impl Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Null => Ok(()),
            Self::Bool(value) => value.fmt(f),
            Self::Int(value) => value.fmt(f),
            Self::Float(value) => write!(f, "{value:?}"),
            Self::Text(value) => value.fmt(f),
            Self::Timestamp(ns) => match i64::try_from(ns) {
                Ok(ns) => write!(f, "{:?}", chrono::DateTime::from_timestamp_nanos(ns)),
                Err(_) => write!(f, "{ns} ns since 1970"),
            },
            Self::Duration(ns) => write!(f, "{} s", ns as f64 / 1e9),
        }
    }
}

impl Place {
    pub const fn number(self) -> u64 {
        let (Self::Line(number) | Self::Row(number)) = self;
        number
    }

    /// Formats the position with the file's path, as the start of an error message.
    pub fn within(self, path: &Path) -> String {
        match self {
            Self::Line(line) => format!("{}:{line}", path.display()),
            Self::Row(row) => format!("{}: row {row}", path.display()),
        }
    }

    /// Returns the error message for an invalid cell. `problem` says what is allowed.
    pub fn wrong(self, path: &Path, column: &str, value: Value<'_>, problem: &str) -> String {
        let value = if value == Value::Null {
            "empty".into()
        } else {
            format!("`{}`", excerpt(&value))
        };
        format!("{}: {}: {value}; {problem}", self.within(path), excerpt(&column))
    }
}

/// Returns the start of `text`, on one line.
pub(crate) fn excerpt(text: &impl Display) -> String {
    const BYTES_MAX: usize = 120;
    let text = text.to_string().replace('\n', "\\n");
    if text.len() <= BYTES_MAX {
        text
    } else {
        format!("{}...", &text[..text.floor_char_boundary(BYTES_MAX)])
    }
}
