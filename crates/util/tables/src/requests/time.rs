//! Converts a file's times into nanoseconds. The first row determines how all of them are interpreted.
//!
//! For example, if the first time is `0.5`, numbers are seconds since the start of the run. If it is
//! `1709287200000`, they are milliseconds since 1970, because no other unit gives a plausible date.

use std::ops::Range;

use chrono::{DateTime, NaiveTime};

use super::header::{TIME_UNITS, unit_named};
use crate::Value;
use crate::number::{Decimal, Notation, NumberError, split_unit};

const SECOND_NS: i128 = 1_000_000_000;
const DAY_NS: i128 = 86_400 * SECOND_NS;

/// A larger first time is more likely a time of day, an uptime, or a spreadsheet's date serial number, which
/// is at least 25,569.
const START_NS_MAX: i128 = 6 * 3_600 * SECOND_NS;

const RUN_NS_MAX: i128 = 366 * DAY_NS;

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

/// The way in which a time is written, which must be the same in all rows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    NumberOrDuration,
    DateWithOffset,
    DateWithoutOffset,
}

pub struct Clock {
    format: Format,
    /// The name of the unit of bare numbers.
    unit_name: &'static str,
    unit_ns: i128,
    /// Whether the times are dates or Unix timestamps.
    pub is_absolute: bool,
    /// The times of later rows must lie in this range.
    allowed_ns: Range<i128>,
}

impl Clock {
    pub fn starting_with(first: Time) -> Result<Self, String> {
        let is_epoch = |unit_ns| first.in_ns(unit_ns).is_some_and(|ns| EPOCH_NS.contains(&ns));
        let epoch_unit = EPOCH_UNITS.into_iter().find(|(_, unit_ns)| is_epoch(*unit_ns));
        let (unit_name, unit_ns) = epoch_unit.unwrap_or(EPOCH_UNITS[0]);
        let is_absolute = epoch_unit.is_some() || matches!(first, Time::Date { .. });

        let allowed_ns = match first.in_ns(unit_ns) {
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
            format: first.format(),
            unit_name,
            unit_ns,
            is_absolute,
            allowed_ns,
        })
    }

    /// Returns the unit of bare numbers, unless it is seconds.
    pub fn assumed_unit(&self) -> Option<&'static str> {
        (self.unit_ns != SECOND_NS).then_some(self.unit_name)
    }

    /// Converts a time to nanoseconds. Fails if it is written unlike the first one, or is out of range.
    pub fn in_ns(&self, time: Time) -> Result<i128, String> {
        if time.format() != self.format {
            let allowed = match self.format {
                Format::NumberOrDuration => "a number or a duration",
                Format::DateWithOffset => "a date with Z or an offset",
                Format::DateWithoutOffset => "a date without an offset",
            };
            return Err(format!("allowed: {allowed}, as in the first row"));
        }

        match time.in_ns(self.unit_ns) {
            Some(ns) if self.allowed_ns.contains(&ns) => Ok(ns),
            Some(..0) if !self.is_absolute => Err("allowed: a time of 0 or more".into()),
            Some(ns) if ns < self.allowed_ns.start => Err(TOO_EARLY.into()),
            _ => Err("allowed: up to a year after the start".into()),
        }
    }
}

impl Time {
    fn in_ns(self, bare_unit_ns: i128) -> Option<i128> {
        match self {
            Self::Bare(number) => number.times(bare_unit_ns),
            Self::Span { ns } | Self::Date { ns, .. } => Some(ns),
        }
    }

    const fn format(self) -> Format {
        match self {
            Self::Bare(_) | Self::Span { .. } => Format::NumberOrDuration,
            Self::Date { has_offset: true, .. } => Format::DateWithOffset,
            Self::Date {
                has_offset: false, ..
            } => Format::DateWithoutOffset,
        }
    }
}

/// Parses a time cell. The error says what is allowed.
pub fn read(value: Value<'_>, column_unit_ns: Option<i128>, notation: Notation) -> Result<Time, String> {
    let time = match value {
        Value::Timestamp(ns) => Ok(Time::Date { ns, has_offset: true }),
        Value::Duration(ns) => Ok(Time::Span { ns }),
        Value::Text(text) => read_text(text, column_unit_ns, notation),
        _ => read_number(value, column_unit_ns, notation),
    };
    time.map_err(|error| error.problem(ALLOWED))
}

fn read_text(text: &str, column_unit_ns: Option<i128>, notation: Notation) -> Result<Time, NumberError> {
    if text.contains(':') {
        let text = text.trim();
        return date(text)
            .or_else(|| stopwatch(text))
            .ok_or(NumberError::NoNumber);
    }

    let (digits, unit) = split_unit(text);
    if unit.is_empty() {
        return read_number(Value::Text(text), column_unit_ns, notation);
    }

    if let Some(unit_ns) = unit_named(TIME_UNITS, unit) {
        match read_number(Value::Text(digits), Some(unit_ns), notation) {
            // The unit may be the last of several, as in `1m 30s`.
            Err(NumberError::NoNumber) => {}
            time => return time,
        }
    }
    compound_duration(text).ok_or(NumberError::NoNumber)
}

fn read_number(value: Value<'_>, unit_ns: Option<i128>, notation: Notation) -> Result<Time, NumberError> {
    let number = notation.read(value)?;
    let Some(unit_ns) = unit_ns else {
        return Ok(Time::Bare(number));
    };
    let ns = number.times(unit_ns).ok_or(NumberError::NoNumber)?;
    Ok(Time::Span { ns })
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
    // `01:30` could be hours and minutes, or minutes and seconds.
    if text.matches(':').count() != 2 {
        return None;
    }

    let time: NaiveTime = text.replace(',', ".").parse().ok()?;
    let day_ns = i128::from(days.parse::<u32>().ok()?) * DAY_NS;
    Some(Time::Span {
        ns: day_ns + i128::from((time - NaiveTime::MIN).num_nanoseconds()?),
    })
}

/// Parses ISO 8601 with seconds. Dates that start with the day or month are ambiguous, and missing seconds
/// mean that a spreadsheet has dropped them.
fn date(text: &str) -> Option<Time> {
    // The first ten bytes are the day, as in `2024-03-01`, and one separator follows them.
    let day = text.get(..10)?;
    let time = text.get(11..)?;
    let starts_with_year = matches!(text.as_bytes()[4], b'-' | b'/');
    let has_time = matches!(text.as_bytes()[10], b'T' | b't' | b' ');
    if !starts_with_year || !has_time {
        return None;
    }

    // Normalize the separators, and read a date without an offset as UTC. `U` is for the suffix `UTC`.
    let has_offset = time.contains(['+', '-', 'Z', 'z', 'U']);
    let day = day.replace('/', "-");
    let time = time.replace(',', ".");
    let zone = if has_offset { "" } else { "Z" };
    let text = format!("{day}T{time}{zone}");

    // The first parser is the fastest. The second also accepts `+0100` and `UTC`, and the third `+01`.
    let date = DateTime::parse_from_rfc3339(&text)
        .or_else(|_| text.parse())
        .or_else(|_| DateTime::parse_from_str(&text, "%Y-%m-%dT%H:%M:%S%.f%#z"))
        .ok()?;
    let ns = i128::from(date.timestamp()) * SECOND_NS + i128::from(date.timestamp_subsec_nanos());
    Some(Time::Date { ns, has_offset })
}
