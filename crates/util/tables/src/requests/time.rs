//! Converts a file's times into nanoseconds. The first row determines how all of them are interpreted.

use std::ops::Range;

use chrono::{DateTime, NaiveTime};

use super::header::{TIME_UNITS, unit_named};
use crate::Value;
use crate::number::{Decimal, Notation, NumberError, split_unit};

const SECOND_NS: i128 = 1_000_000_000;

/// A larger first time is more likely a time of day, an uptime, or a spreadsheet's date serial number, which
/// is at least 25,569.
const START_NS_MAX: i128 = 6 * 3_600 * SECOND_NS;

const RUN_NS_MAX: i128 = 366 * 86_400 * SECOND_NS;

/// The years 1990 to 2099, a range narrow enough that a number falls in it for at most one unit.
const EPOCH_NS: Range<i128> = 631_152_000 * SECOND_NS..4_102_444_800 * SECOND_NS;

const EPOCH_UNITS: [(&str, i128); 4] = [
    ("seconds", SECOND_NS),
    ("milliseconds", 1_000_000),
    ("microseconds", 1_000),
    ("nanoseconds", 1),
];

pub const TOO_EARLY: &str = "it is before the times of the first rows; sort the file by time";

const ALLOWED: &str = "a number, a duration such as 250ms, or a date such as 2024-03-01T10:00:00Z";

#[derive(Clone, Copy)]
pub enum Time {
    /// Neither the cell nor its column has a unit.
    Bare(Decimal),
    Span {
        ns: i128,
    },
    Date {
        ns: i128,
        has_offset: bool,
    },
}

pub struct Clock {
    first: Time,
    /// The unit of bare numbers, from `EPOCH_UNITS`.
    unit: (&'static str, i128),
    /// Whether the times are dates or Unix timestamps.
    pub is_absolute: bool,
    /// The times of later rows must lie in this range.
    allowed_ns: Range<i128>,
}

impl Clock {
    pub fn starting_with(first: Time) -> Result<Self, String> {
        let is_epoch = |unit_ns| first.in_ns(unit_ns).is_some_and(|ns| EPOCH_NS.contains(&ns));
        let epoch_unit = EPOCH_UNITS.into_iter().find(|(_, unit_ns)| is_epoch(*unit_ns));
        let unit = epoch_unit.unwrap_or(EPOCH_UNITS[0]);
        let is_absolute = epoch_unit.is_some() || first.has_offset().is_some();
        let allowed_ns = match first.in_ns(unit.1) {
            // A much earlier time, such as a placeholder 0, must not become the start of the run.
            Some(ns) if is_absolute => ns - START_NS_MAX..ns + RUN_NS_MAX,
            Some(..START_NS_MAX) => 0..RUN_NS_MAX,
            _ => {
                return Err(
                    "the first time is ambiguous; allowed: less than 6 hours since the start of the run, \
                     a time since 1970, or a date; numbers are seconds unless the column has a name such \
                     as time_ms"
                        .into(),
                );
            }
        };
        Ok(Self {
            first,
            unit,
            is_absolute,
            allowed_ns,
        })
    }

    /// Returns the unit of bare numbers, unless it is seconds.
    pub fn assumed_unit(&self) -> Option<&'static str> {
        Some(self.unit.0).filter(|_| self.unit.1 != SECOND_NS)
    }

    pub fn in_ns(&self, time: Time) -> Result<i128, String> {
        let problem = match (self.first.has_offset(), time.in_ns(self.unit.1)) {
            (first, _) if first != time.has_offset() => match first {
                None => "allowed: a number or a duration, as in the first row",
                Some(true) => "allowed: a date with Z or an offset, as in the first row",
                Some(false) => "allowed: a date without an offset, as in the first row",
            },
            (_, Some(ns)) if self.allowed_ns.contains(&ns) => return Ok(ns),
            (_, Some(..0)) if !self.is_absolute => "allowed: a time of 0 or more",
            (_, Some(ns)) if ns < self.allowed_ns.start => TOO_EARLY,
            _ => "allowed: up to a year after the start",
        };
        Err(problem.into())
    }
}

impl Time {
    fn in_ns(self, bare_unit_ns: i128) -> Option<i128> {
        match self {
            Self::Bare(number) => number.times(bare_unit_ns),
            Self::Span { ns } | Self::Date { ns, .. } => Some(ns),
        }
    }

    /// Returns `None` unless this is a date.
    const fn has_offset(self) -> Option<bool> {
        if let Self::Date { has_offset, .. } = self {
            Some(has_offset)
        } else {
            None
        }
    }
}

/// Parses a time cell. The error says what is allowed.
pub fn read(value: Value<'_>, column_unit_ns: Option<i128>, notation: Notation) -> Result<Time, String> {
    let number = |value, unit_ns: Option<i128>| {
        let number = notation.read(value)?;
        let Some(unit_ns) = unit_ns else {
            return Ok(Time::Bare(number));
        };
        Ok(Time::Span {
            ns: number.times(unit_ns).ok_or(NumberError::NoNumber)?,
        })
    };
    let time = match value {
        Value::Timestamp(ns) => Ok(Time::Date { ns, has_offset: true }),
        Value::Duration(ns) => Ok(Time::Span { ns }),
        Value::Text(text) if text.contains(':') => date(text.trim())
            .or_else(|| stopwatch(text.trim()))
            .ok_or(NumberError::NoNumber),
        Value::Text(text) => match split_unit(text) {
            (_, "") => number(value, column_unit_ns),
            (digits, unit) => {
                let unit_ns = unit_named(TIME_UNITS, unit).ok_or(NumberError::NoNumber);
                match unit_ns.and_then(|unit_ns| number(Value::Text(digits), Some(unit_ns))) {
                    Err(NumberError::NoNumber) => compound_duration(text).ok_or(NumberError::NoNumber),
                    time => time,
                }
            }
        },
        _ => number(value, column_unit_ns),
    };
    time.map_err(|error| error.problem(ALLOWED))
}

/// Parses `1m 30s`, as in scenario files.
fn compound_duration(text: &str) -> Option<Time> {
    Some(Time::Span {
        ns: humantime::parse_duration(text).ok()?.as_nanos().try_into().ok()?,
    })
}

/// Parses `00:01:30.5`, and pandas's `0 days 00:01:30.5`.
fn stopwatch(text: &str) -> Option<Time> {
    let (days, text) = text.split_once(" days ").unwrap_or(("0", text));
    let time: NaiveTime = text
        .replace(',', ".")
        .parse()
        .ok()
        .filter(|_| text.matches(':').count() == 2)?;
    let day_ns = i128::from(days.parse::<u32>().ok()?) * 86_400 * SECOND_NS;
    Some(Time::Span {
        ns: day_ns + i128::from((time - NaiveTime::MIN).num_nanoseconds()?),
    })
}

/// Parses ISO 8601 with seconds. Dates that start with the day or month are ambiguous, and missing seconds
/// mean that a spreadsheet has dropped them.
fn date(text: &str) -> Option<Time> {
    let day = text.get(..10)?;
    let time = text.get(11..)?;
    if !matches!(
        text.as_bytes(),
        [_, _, _, _, b'-' | b'/', _, _, _, _, _, b'T' | b't' | b' ', ..]
    ) {
        return None;
    }
    let has_offset = time.contains(['+', '-', 'Z', 'z', 'U']);
    let text = format!(
        "{}T{}{}",
        day.replace('/', "-"),
        time.replace(',', "."),
        if has_offset { "" } else { "Z" }
    );
    // The first parser is the fastest. The second also accepts `+0100` and `UTC`, and the third `+01`.
    let date = DateTime::parse_from_rfc3339(&text).or_else(|_| text.parse());
    let date = date
        .or_else(|_| DateTime::parse_from_str(&text, "%Y-%m-%dT%H:%M:%S%.f%#z"))
        .ok()?;
    let ns = i128::from(date.timestamp()) * SECOND_NS + i128::from(date.timestamp_subsec_nanos());
    Some(Time::Date { ns, has_offset })
}
