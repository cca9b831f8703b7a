//! Writes the values of a Parquet column as JSON, without losing a digit or a byte.

use std::fmt::{Debug, Display};
use std::io::{self, Write};

use base64::prelude::{BASE64_STANDARD, Engine};
use chrono::{DateTime, NaiveDateTime};
use num_bigint::BigInt;
use parquet::data_type::{ByteArray, FixedLenByteArray, Int96};
use serde::de::IgnoredAny;

use crate::column::{DAY_NS, uuid};
use crate::meaning::Meaning;

const SECOND_NS: i128 = 1_000_000_000;
const JULIAN_DAY_OF_1970: i128 = 2_440_588;
/// Far beyond the digits of any database. The schema of a damaged file can state billions.
const SCALE_MAX: usize = 1_000;

/// A physical type of Parquet.
pub trait JsonValue {
    fn write(&self, meaning: Meaning, out: &mut Vec<u8>) -> io::Result<()>;
}

impl JsonValue for bool {
    fn write(&self, _: Meaning, out: &mut Vec<u8>) -> io::Result<()> {
        write!(out, "{self}")
    }
}

impl JsonValue for i32 {
    fn write(&self, meaning: Meaning, out: &mut Vec<u8>) -> io::Result<()> {
        write_integer((*self).into(), meaning, out)
    }
}

impl JsonValue for i64 {
    fn write(&self, meaning: Meaning, out: &mut Vec<u8>) -> io::Result<()> {
        write_integer((*self).into(), meaning, out)
    }
}

impl JsonValue for Int96 {
    fn write(&self, meaning: Meaning, out: &mut Vec<u8>) -> io::Result<()> {
        // The library's own conversion wraps around before the year 1678 and after 2261.
        let words = self.data();
        let ns = i64::from(words[1]) << 32 | i64::from(words[0]);
        let days = i128::from(words[2].cast_signed()) - JULIAN_DAY_OF_1970;
        write_integer(days * DAY_NS + i128::from(ns), meaning, out)
    }
}

impl JsonValue for f32 {
    fn write(&self, _: Meaning, out: &mut Vec<u8>) -> io::Result<()> {
        write_float(*self, out)
    }
}

impl JsonValue for f64 {
    fn write(&self, _: Meaning, out: &mut Vec<u8>) -> io::Result<()> {
        write_float(*self, out)
    }
}

impl JsonValue for ByteArray {
    fn write(&self, meaning: Meaning, out: &mut Vec<u8>) -> io::Result<()> {
        write_bytes(self.data(), meaning, out)
    }
}

impl JsonValue for FixedLenByteArray {
    fn write(&self, meaning: Meaning, out: &mut Vec<u8>) -> io::Result<()> {
        write_bytes(self.data(), meaning, out)
    }
}

fn write_integer(integer: i128, meaning: Meaning, out: &mut Vec<u8>) -> io::Result<()> {
    match meaning {
        // Parquet stores unsigned integers in signed types, so the sign extension must be undone.
        Meaning::Unsigned { bits } => write!(out, "{}", integer & ((1 << bits) - 1)),
        Meaning::Decimal { scale } => write_decimal(&integer, scale, out),
        Meaning::Date if let Some(time) = date_time(integer * DAY_NS) => write!(out, "\"{:?}\"", time.date()),
        Meaning::Timestamp { unit_ns, is_utc } if let Some(time) = date_time(integer * unit_ns) => {
            write!(out, "\"{time:?}{}\"", if is_utc { "Z" } else { "" })
        }
        Meaning::Time { unit_ns } if integer * unit_ns == DAY_NS => write!(out, "\"24:00:00\""),
        Meaning::Time { unit_ns }
            if (0..DAY_NS).contains(&(integer * unit_ns))
                && let Some(time) = date_time(integer * unit_ns) =>
        {
            write!(out, "\"{:?}\"", time.time())
        }
        // DuckDB and PostgreSQL mean infinity by the extremes.
        Meaning::Date | Meaning::Timestamp { .. }
            if [i32::MAX.into(), i64::MAX.into()].contains(&integer.abs()) =>
        {
            write!(out, "\"{}infinity\"", if integer < 0 { "-" } else { "" })
        }
        Meaning::Signed => write!(out, "{integer}"),
        _ => Err(io::Error::other(format!(
            "its value {integer} is out of the range of its type"
        ))),
    }
}

fn date_time(ns: i128) -> Option<NaiveDateTime> {
    let seconds = i64::try_from(ns.div_euclid(SECOND_NS)).ok()?;
    DateTime::from_timestamp(seconds, ns.rem_euclid(SECOND_NS) as u32).map(|time| time.naive_utc())
}

fn write_decimal(unscaled: &impl Display, scale: i32, out: &mut Vec<u8>) -> io::Result<()> {
    let text = unscaled.to_string();
    let digits = text.trim_start_matches('-');
    let sign = &text[..text.len() - digits.len()];
    match usize::try_from(scale) {
        Ok(0) => write!(out, "{text}"),
        Ok(scale @ ..=SCALE_MAX) => {
            let padded = format!("{digits:0>width$}", width = scale + 1);
            let (whole, fraction) = padded.split_at(padded.len() - scale);
            write!(out, "{sign}{whole}.{fraction}")
        }
        _ => write!(out, "{text}e{}", -i64::from(scale)),
    }
}

/// Writes the shortest digits that identify `float`. What JSON has no number for is spelt as by PostgreSQL.
fn write_float<F: Copy + Debug + Into<f64>>(float: F, out: &mut Vec<u8>) -> io::Result<()> {
    match float.into() {
        f64::INFINITY => write!(out, "\"Infinity\""),
        f64::NEG_INFINITY => write!(out, "\"-Infinity\""),
        other if other.is_nan() => write!(out, "\"NaN\""),
        _ => write!(out, "{float:?}"),
    }
}

fn write_bytes(bytes: &[u8], meaning: Meaning, out: &mut Vec<u8>) -> io::Result<()> {
    match (meaning, bytes) {
        (Meaning::Decimal { scale }, _) => write_decimal(&BigInt::from_signed_bytes_be(bytes), scale, out),
        (Meaning::Uuid, _) => write!(out, "\"{}\"", uuid(bytes)),
        (Meaning::Float16, &[low, high]) => write_float(half::f16::from_le_bytes([low, high]).to_f64(), out),
        (Meaning::Interval, _) if let ([months, days, ms], []) = bytes.as_chunks() => {
            let [months, days, ms] = [months, days, ms].map(|bytes| u32::from_le_bytes(*bytes));
            write!(out, r#"{{"months":{months},"days":{days},"milliseconds":{ms}}}"#)
        }
        (Meaning::Text | Meaning::Json, _) => match str::from_utf8(bytes) {
            Ok(text) if meaning == Meaning::Json && serde_json::from_str::<IgnoredAny>(text).is_ok() => {
                out.write_all(text.as_bytes())
            }
            Ok(text) => Ok(serde_json::to_writer(out, text)?),
            Err(_) => write!(out, r#"{{"base64":"{}"}}"#, BASE64_STANDARD.encode(bytes)),
        },
        _ => Err(io::Error::other("a value does not fit its type")),
    }
}
