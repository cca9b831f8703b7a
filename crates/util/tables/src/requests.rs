//! Request files, as described in `docs/lab/request-files.md`.

mod header;
mod time;

use std::ops::RangeInclusive;
use std::path::Path;

use self::header::{Column, Header, SIZE_UNITS, unit_named};
use self::time::Clock;
use crate::number::{EXACT_FLOAT_MAX, Notation, NumberError, split_unit};
use crate::rows::excerpt;
use crate::{Rows, Value};

/// The simulator reorders rows that are up to this many rows late, so the earliest time is within this many
/// rows of the start.
const DISORDER_ROWS_MAX: usize = 10_000;

/// The simulator's limit, also checked here because the first rows are all kept in memory.
const KEY_BYTES_MAX: usize = 30_000;

const NO_BREAK_SPACE: char = '\u{a0}';
const COMBINING_ACCENTS: RangeInclusive<char> = '\u{300}'..='\u{36f}';

const VERBS: [(&str, Verb); 10] = [
    ("get", Verb::Get),
    ("put", Verb::Put),
    ("delete", Verb::Delete),
    ("read", Verb::Get),
    ("write", Verb::Put),
    ("set", Verb::Put),
    ("update", Verb::Put),
    ("insert", Verb::Put),
    ("del", Verb::Delete),
    ("remove", Verb::Delete),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    Get,
    Put,
    Delete,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The time since the start of the run.
    pub at_ns: u64,
    pub key: String,
    pub verb: Verb,
    pub size_bytes: Option<u32>,
    /// The line of a CSV file, or the row of a Parquet file.
    pub line: u64,
}

impl Request {
    /// Returns a warning if another program may have altered the key.
    pub fn doubt(&self) -> Option<String> {
        let is_integer = |digits: &str| digits.bytes().all(|byte| byte.is_ascii_digit());
        let oddity = if self.key.strip_suffix(".0").is_some_and(is_integer) {
            "`.0`"
        } else if self.key.contains(NO_BREAK_SPACE) {
            "no-break space"
        } else if self.key.contains(|letter| COMBINING_ACCENTS.contains(&letter)) {
            "accent as a separate character"
        } else {
            return None;
        };

        let key = excerpt(&self.key);
        Some(format!(
            "the key `{key}` keeps its {oddity}, so it differs from the usual spelling"
        ))
    }
}

/// An iterator over the requests in file order. It does not check that their times increase.
pub struct Requests {
    parser: Parser,
    /// The rows that were read ahead to find the start of the run.
    first_rows: std::vec::IntoIter<Request>,
    /// The start of the run, on the file's clock.
    origin_ns: i128,
}

struct Parser {
    rows: Rows,
    header: Header,
    notation: Notation,
    /// Determined by the first row.
    clock: Option<Clock>,
}

impl Requests {
    pub fn open(path: &Path) -> Result<Self, String> {
        let mut parser = Parser::open(path)?;
        let mut first_rows = Vec::new();
        while first_rows.len() <= DISORDER_ROWS_MAX && parser.rows.advance()? {
            first_rows.push(parser.row()?);
        }

        // With dates or Unix timestamps, the run starts at the earliest one. Other times already count from
        // its start.
        let is_absolute = parser.clock.as_ref().is_some_and(|clock| clock.is_absolute);
        let origin_ns = if is_absolute {
            first_rows.iter().map(|row| row.time_ns).min().unwrap_or(0)
        } else {
            0
        };

        let first_rows: Vec<Request> = first_rows
            .into_iter()
            .filter_map(|row| row.into_request(origin_ns))
            .collect();
        Ok(Self {
            parser,
            first_rows: first_rows.into_iter(),
            origin_ns,
        })
    }

    /// Returns a warning if the time unit had to be guessed.
    pub fn assumption(&self) -> Option<String> {
        let Parser {
            rows, header, clock, ..
        } = &self.parser;
        let unit = clock.as_ref()?.assumed_unit()?;
        let column = &rows.names()[header.time.column];
        Some(format!(
            "`{column}` is read as {unit} since 1970; if that is wrong, add the unit to the column's name"
        ))
    }

    fn later_row(&mut self) -> Result<Option<Request>, String> {
        let parser = &mut self.parser;
        if !parser.rows.advance()? {
            return Ok(None);
        }

        match parser.row()?.into_request(self.origin_ns) {
            Some(request) => Ok(Some(request)),
            None => Err(parser.rows.wrong(parser.header.time.column, time::TOO_EARLY)),
        }
    }
}

impl Iterator for Requests {
    type Item = Result<Request, String>;

    fn next(&mut self) -> Option<Self::Item> {
        match self.first_rows.next() {
            Some(request) => Some(Ok(request)),
            None => self.later_row().transpose(),
        }
    }
}

/// A [`Request`] whose time is still on the file's clock.
struct Row {
    time_ns: i128,
    key: String,
    verb: Verb,
    size_bytes: Option<u32>,
    line: u64,
}

impl Row {
    /// Makes the time relative to `origin_ns`. Returns `None` if it is before the origin.
    fn into_request(self, origin_ns: i128) -> Option<Request> {
        Some(Request {
            at_ns: u64::try_from(self.time_ns - origin_ns).ok()?,
            key: self.key,
            verb: self.verb,
            size_bytes: self.size_bytes,
            line: self.line,
        })
    }
}

impl Parser {
    fn open(path: &Path) -> Result<Self, String> {
        let mut rows = Rows::open(path, header::is_known)?;
        let header = Header::find(rows.names()).map_err(|error| format!("{}: {error}", path.display()))?;

        let mut numeric_columns = vec![header.time.column];
        if let Some(size) = header.size {
            numeric_columns.push(size.column);
        }
        rows.select(&[&numeric_columns[..], &[header.key, header.kind]].concat())?;

        Ok(Self {
            notation: rows.notation(&numeric_columns),
            rows,
            header,
            clock: None,
        })
    }

    fn row(&mut self) -> Result<Row, String> {
        let time_ns = self.time_ns();
        let Self { rows, header, .. } = &*self;
        Ok(Row {
            time_ns: time_ns.map_err(|problem| rows.wrong(header.time.column, &problem))?,
            key: key(rows, header.key).map_err(|problem| rows.wrong(header.key, problem))?,
            verb: verb(rows.value(header.kind)).map_err(|problem| rows.wrong(header.kind, &problem))?,
            size_bytes: self.size_bytes()?,
            line: rows.place().number(),
        })
    }

    /// Parses the time of the current row. The first row also sets up the clock.
    fn time_ns(&mut self) -> Result<i128, String> {
        let Column { column, unit } = self.header.time;
        let time = time::read(self.rows.value(column), unit, self.notation)?;
        let clock = match &mut self.clock {
            Some(clock) => clock,
            None => self.clock.insert(Clock::starting_with(time)?),
        };
        clock.in_ns(time)
    }

    fn size_bytes(&self) -> Result<Option<u32>, String> {
        let Some(Column { column, unit }) = self.header.size else {
            return Ok(None);
        };
        parse_size(self.rows.value(column), unit.unwrap_or(1), self.notation).map_err(|error| {
            let problem = error.problem("a whole number of bytes up to 16 MiB, or nothing");
            self.rows.wrong(column, &problem)
        })
    }
}

fn key(rows: &Rows, column: usize) -> Result<String, &'static str> {
    match rows.value(column) {
        Value::Text(text) if text.len() > KEY_BYTES_MAX => Err("too long; allowed: 1 to 30000 bytes"),
        Value::Text(text) if rows.is_csv() && text.trim_matches(' ').len() != text.len() => {
            Err("the spaces around it may or may not be part of the key; allowed: a key without them")
        }
        Value::Text(text) if rows.is_csv() && is_rounded(text) => {
            Err("a spreadsheet has rounded it; allowed: the key with all its digits, from a text column")
        }
        Value::Text(text) if !text.is_empty() => Ok(text.to_owned()),
        Value::Int(number) => Ok(number.to_string()),
        Value::Float(number) if number.fract() == 0.0 && number.abs() < EXACT_FLOAT_MAX => {
            Ok(number.to_string())
        }
        _ => Err("allowed: text, or a whole number"),
    }
}

fn is_rounded(text: &str) -> bool {
    text.contains("E+") && Notation::Unknown.read(Value::Text(text)) == Err(NumberError::Rounded)
}

fn verb(value: Value<'_>) -> Result<Verb, String> {
    if let Value::Text(text) = value
        && let Some((_, verb)) = VERBS
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(text.trim()))
    {
        return Ok(*verb);
    }

    let names = VERBS.map(|(name, _)| name).join(", ");
    Err(format!("allowed: {names}"))
}

/// Converts a size cell to bytes. A unit in the cell overrides that of the column.
fn parse_size(value: Value<'_>, column_unit: i128, notation: Notation) -> Result<Option<u32>, NumberError> {
    if value.is_missing() || value == Value::Text("-") {
        return Ok(None);
    }

    let (number, unit) = match value {
        Value::Text(text) => match split_unit(text) {
            (number, "") => (Value::Text(number), column_unit),
            (number, unit) => (
                Value::Text(number),
                unit_named(SIZE_UNITS, unit).ok_or(NumberError::NoNumber)?,
            ),
        },
        _ => (value, column_unit),
    };

    // A fraction of a larger unit is rounded to bytes, but a number of bytes must be whole.
    let number = notation.read(number)?;
    let bytes = if unit == 1 {
        number.whole()
    } else {
        number.times(unit)
    };
    bytes
        .and_then(|bytes| u32::try_from(bytes).ok())
        .map(Some)
        .ok_or(NumberError::NoNumber)
}
