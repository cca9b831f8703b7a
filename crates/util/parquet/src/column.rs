//! Reads one column of a row group, and interprets its values according to their logical type.

use cartwheel_tables::Value;
use cartwheel_tables::frame::Kind;
use num_bigint::{BigInt, BigUint};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::{ByteArray, DataType};
use parquet::errors::ParquetError;

use crate::meaning::Meaning;

/// Kept small, because a batch keeps its values' pages in memory and copies the values that it converts.
const BATCH_ROWS: usize = 64;
pub const DAY_NS: i128 = 86_400_000_000_000;
const UUID_HYPHENS: [usize; 4] = [8, 13, 18, 23];

impl Meaning {
    pub const fn kind(self) -> Option<Kind> {
        match self {
            Self::Bool => Some(Kind::Bool),
            Self::Signed | Self::Unsigned { .. } | Self::Decimal { scale: 0 } => Some(Kind::Int),
            Self::Float | Self::Decimal { .. } => Some(Kind::Float),
            Self::Text | Self::Json | Self::Uuid => Some(Kind::Text),
            _ => None,
        }
    }

    fn of_integer(self, integer: i128) -> Stored {
        Stored::Plain(match self {
            // Parquet stores unsigned integers in signed types, so the sign extension must be undone.
            Self::Unsigned { bits } => Value::Int(integer & ((1 << bits) - 1)),
            Self::Decimal { scale: scale @ 1.. } => return Stored::Text(format!("{integer}e-{scale}")),
            Self::Date => Value::Timestamp(integer * DAY_NS),
            Self::Timestamp { unit_ns, .. } => Value::Timestamp(integer * unit_ns),
            Self::Time { unit_ns } | Self::Duration { unit_ns } => Value::Duration(integer * unit_ns),
            _ => Value::Int(integer),
        })
    }

    fn of_bytes(self, bytes: &[u8]) -> Stored {
        match self {
            Self::Decimal { scale } => {
                let integer = BigInt::from_signed_bytes_be(bytes);
                match i128::try_from(&integer) {
                    Ok(integer) => self.of_integer(integer),
                    Err(_) if scale > 0 => Stored::Text(format!("{integer}e-{scale}")),
                    Err(_) => Stored::Text(integer.to_string()),
                }
            }
            Self::Uuid => Stored::Text(uuid(bytes)),
            _ => match str::from_utf8(bytes) {
                Ok(text) => Stored::Text(text.to_owned()),
                // Escaping keeps distinct binary keys distinct.
                Err(_) => Stored::Text(bytes.escape_ascii().to_string()),
            },
        }
    }
}

pub fn uuid(bytes: &[u8]) -> String {
    let mut text = format!("{:032x}", BigUint::from_bytes_be(bytes));
    for index in UUID_HYPHENS {
        text.insert(index, '-');
    }
    text
}

/// A [`Value`] that owns its text.
enum Stored {
    Plain(Value<'static>),
    Text(String),
    /// Shares its bytes with all rows that use the same dictionary entry.
    Utf8(ByteArray),
}

impl Stored {
    const NULL: Self = Self::Plain(Value::Null);

    fn of_float(float: f64) -> Self {
        if float.is_nan() {
            Self::NULL
        } else {
            Self::Plain(Value::Float(float))
        }
    }
}

/// A position in one column of a row group. It starts before the first row.
pub struct Cursor {
    reader: ColumnReader,
    meaning: Meaning,
    batch: Vec<Stored>,
    /// The index in `batch` after the current value.
    next: usize,
}

impl Cursor {
    pub const fn new(reader: ColumnReader, meaning: Meaning) -> Self {
        Self {
            reader,
            meaning,
            batch: Vec::new(),
            next: 0,
        }
    }

    pub fn advance(&mut self) -> Result<(), ParquetError> {
        if self.next == self.batch.len() {
            self.batch = self.read_batch()?;
            self.next = 0;
        }
        if self.batch.is_empty() {
            return Err(ParquetError::EOF(
                "a column has fewer values than its row group has rows".into(),
            ));
        }
        self.next += 1;
        Ok(())
    }

    pub fn value(&self) -> Value<'_> {
        // Before the first row, the index wraps around and is out of range.
        match self.batch.get(self.next.wrapping_sub(1)) {
            Some(Stored::Plain(value)) => *value,
            Some(Stored::Text(text)) => Value::Text(text),
            Some(Stored::Utf8(bytes)) => bytes.as_utf8().map_or(Value::Null, Value::Text),
            None => Value::Null,
        }
    }

    fn read_batch(&mut self) -> Result<Vec<Stored>, ParquetError> {
        let meaning = self.meaning;
        match &mut self.reader {
            ColumnReader::BoolColumnReader(reader) => read(reader, |value| Stored::Plain(Value::Bool(value))),
            ColumnReader::Int32ColumnReader(reader) => read(reader, |value| meaning.of_integer(value.into())),
            ColumnReader::Int64ColumnReader(reader) => read(reader, |value| meaning.of_integer(value.into())),
            ColumnReader::Int96ColumnReader(reader) => {
                read(reader, |value| meaning.of_integer(value.to_nanos().into()))
            }
            // Convert through decimal digits, so that 0.1 stays 0.1.
            ColumnReader::FloatColumnReader(reader) => read(reader, |value| {
                Stored::of_float(value.to_string().parse().unwrap_or(f64::NAN))
            }),
            ColumnReader::DoubleColumnReader(reader) => read(reader, Stored::of_float),
            ColumnReader::ByteArrayColumnReader(reader) => read(reader, |bytes| {
                if meaning == Meaning::Text && bytes.as_utf8().is_ok() {
                    Stored::Utf8(bytes)
                } else {
                    meaning.of_bytes(bytes.data())
                }
            }),
            ColumnReader::FixedLenByteArrayColumnReader(reader) => {
                read(reader, |bytes| meaning.of_bytes(bytes.data()))
            }
        }
    }
}

/// Reads the next batch, with one entry for each row, including the null ones.
fn read<T: DataType>(
    reader: &mut ColumnReaderImpl<T>,
    store: impl Fn(T::T) -> Stored,
) -> Result<Vec<Stored>, ParquetError> {
    let mut levels = Vec::new();
    let mut values = Vec::new();
    let (rows, ..) = reader.read_records(BATCH_ROWS, Some(&mut levels), None, &mut values)?;

    let mut values = values.into_iter().map(store);
    let mut batch = Vec::with_capacity(rows);
    for row in 0..rows {
        // A non-nullable column has no definition levels.
        let is_null = levels.get(row) == Some(&0);
        let value = if is_null { None } else { values.next() };
        batch.push(value.unwrap_or(Stored::NULL));
    }
    Ok(batch)
}
