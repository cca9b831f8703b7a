//! Request files, as described in `docs/lab/request-files.md`.

mod header;
mod time;

use std::path::Path;

use self::header::{Header, SIZE_UNITS, unit_named};
use self::time::Clock;
use crate::number::{EXACT_FLOAT_MAX, Notation, NumberError, split_unit};
use crate::rows::excerpt;
use crate::{Rows, Value};

/// The simulator reorders rows that are up to this many rows late, so the earliest time is within this many
/// rows of the start.
const DISORDER_ROWS_MAX: usize = 10_000;

/// The simulator's limit, also checked here because the first rows are all kept in memory.
const KEY_BYTES_MAX: usize = 30_000;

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
        let trace = if self.key.strip_suffix(".0").is_some_and(is_integer) {
            "`.0`"
        } else if self.key.contains('\u{a0}') {
            "no-break space"
        } else if self
            .key
            .contains(|letter| ('\u{300}'..='\u{36f}').contains(&letter))
        {
            "accent as a separate character"
        } else {
            return None;
        };
        Some(format!(
            "the key `{}` keeps its {trace}, so it differs from the usual spelling",
            excerpt(&self.key)
        ))
    }
}

/// An iterator over the requests in file order. It does not check that their times increase.
pub struct Requests {
    parser: Parser,
    /// The rows that were read ahead to find the start of the run.
    first_rows: std::vec::IntoIter<Request>,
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
            first_rows.push(parser.request()?);
        }
        let earliest_ns = first_rows.iter().map(|(ns, _)| *ns).min();
        let origin_ns = earliest_ns
            .filter(|_| parser.clock.as_ref().is_some_and(|clock| clock.is_absolute))
            .unwrap_or(0);
        let first_rows = Vec::from_iter(
            first_rows
                .into_iter()
                .filter_map(|row| counted_from(origin_ns, row)),
        );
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
        let request = counted_from(self.origin_ns, parser.request()?);
        request
            .map(Some)
            .ok_or_else(|| parser.rows.wrong(parser.header.time.column, time::TOO_EARLY))
    }
}

impl Iterator for Requests {
    type Item = Result<Request, String>;

    fn next(&mut self) -> Option<Self::Item> {
        self.first_rows
            .next()
            .map(Ok)
            .or_else(|| self.later_row().transpose())
    }
}

/// Makes the request's time relative to `origin_ns`. Returns `None` if it is before the origin.
fn counted_from(origin_ns: i128, (ns, request): (i128, Request)) -> Option<Request> {
    Some(Request {
        at_ns: u64::try_from(ns - origin_ns).ok()?,
        ..request
    })
}

impl Parser {
    fn open(path: &Path) -> Result<Self, String> {
        let mut rows = Rows::open(path, header::is_known)?;
        let header = Header::find(rows.names()).map_err(|error| format!("{}: {error}", path.display()))?;
        let numbers = Vec::from_iter(
            [header.time]
                .into_iter()
                .chain(header.size)
                .map(|field| field.column),
        );
        rows.select(&[&numbers[..], &[header.key, header.kind]].concat())?;
        Ok(Self {
            notation: rows.notation(&numbers),
            rows,
            header,
            clock: None,
        })
    }

    /// Parses the current row. Returns its time on the file's clock, and its request with `at_ns` unset.
    fn request(&mut self) -> Result<(i128, Request), String> {
        let Self {
            rows,
            header,
            notation,
            clock,
        } = self;
        let time = time::read(rows.value(header.time.column), header.time.unit, *notation);
        let ns = time.and_then(|time| match clock {
            Some(clock) => clock.in_ns(time),
            None => clock.insert(Clock::starting_with(time)?).in_ns(time),
        });
        let ns = ns.map_err(|problem| rows.wrong(header.time.column, &problem))?;
        let key = key(rows, header.key).map_err(|problem| rows.wrong(header.key, problem))?;
        let verb = verb(rows.value(header.kind)).map_err(|problem| rows.wrong(header.kind, &problem))?;
        let size_bytes = match header.size {
            Some(size) => {
                size_bytes(rows.value(size.column), size.unit.unwrap_or(1), *notation).map_err(|error| {
                    rows.wrong(
                        size.column,
                        &error.problem("a whole number of bytes up to 16 MiB, or nothing"),
                    )
                })?
            }
            None => None,
        };
        Ok((
            ns,
            Request {
                at_ns: 0,
                key,
                verb,
                size_bytes,
                line: rows.place().number(),
            },
        ))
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
    let text = if let Value::Text(text) = value {
        text.trim()
    } else {
        ""
    };
    let found = VERBS.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    found
        .map(|(_, verb)| *verb)
        .ok_or_else(|| format!("allowed: {}", VERBS.map(|(name, _)| name).join(", ")))
}

fn size_bytes(value: Value<'_>, column_unit: i128, notation: Notation) -> Result<Option<u32>, NumberError> {
    let (number, unit) = match value {
        _ if value.is_missing() || value == Value::Text("-") => return Ok(None),
        Value::Text(text) => match split_unit(text) {
            (number, "") => (Value::Text(number), column_unit),
            (number, unit) => (
                Value::Text(number),
                unit_named(SIZE_UNITS, unit).ok_or(NumberError::NoNumber)?,
            ),
        },
        _ => (value, column_unit),
    };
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
