//! A position in the entries of a leaf column, whatever its physical type.

use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::DataType;
use parquet::errors::{ParquetError, Result};

use super::Levels;
use crate::column::{BATCH_ROWS, Meaning};
use crate::json_value::JsonValue;

pub(super) trait Leaf: Send {
    fn peek(&mut self) -> Result<Levels>;
    /// Returns whether the next entry is a further element of the list at this repetition `level`.
    fn continues(&self, level: i16) -> bool;
    /// Passes an entry that has no value.
    fn skip(&mut self) -> Result<()>;
    fn write(&mut self, json: &mut Vec<u8>) -> Result<()>;
}

pub(super) fn open(reader: ColumnReader, meaning: Meaning) -> Box<dyn Leaf> {
    match reader {
        ColumnReader::BoolColumnReader(reader) => Box::new(Entries::new(reader, meaning)),
        ColumnReader::Int32ColumnReader(reader) => Box::new(Entries::new(reader, meaning)),
        ColumnReader::Int64ColumnReader(reader) => Box::new(Entries::new(reader, meaning)),
        ColumnReader::Int96ColumnReader(reader) => Box::new(Entries::new(reader, meaning)),
        ColumnReader::FloatColumnReader(reader) => Box::new(Entries::new(reader, meaning)),
        ColumnReader::DoubleColumnReader(reader) => Box::new(Entries::new(reader, meaning)),
        ColumnReader::ByteArrayColumnReader(reader) => Box::new(Entries::new(reader, meaning)),
        ColumnReader::FixedLenByteArrayColumnReader(reader) => Box::new(Entries::new(reader, meaning)),
    }
}

/// A reader with a batch of whole rows.
struct Entries<T: DataType> {
    reader: ColumnReaderImpl<T>,
    meaning: Meaning,
    /// These two are empty if the level is always 0.
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    values: Vec<T::T>,
    entries: usize,
    next_entry: usize,
    next_value: usize,
}

impl<T: DataType> Entries<T> {
    fn new(reader: ColumnReaderImpl<T>, meaning: Meaning) -> Self {
        Self {
            reader,
            meaning,
            definitions: Vec::new(),
            repetitions: Vec::new(),
            values: Vec::new(),
            entries: 0,
            next_entry: 0,
            next_value: 0,
        }
    }

    fn read_batch(&mut self) -> Result<()> {
        self.definitions.clear();
        self.repetitions.clear();
        self.values.clear();
        self.next_entry = 0;
        self.next_value = 0;
        (_, _, self.entries) = self.reader.read_records(
            BATCH_ROWS,
            Some(&mut self.definitions),
            Some(&mut self.repetitions),
            &mut self.values,
        )?;
        if self.entries == 0 {
            return Err(too_few_values());
        }
        Ok(())
    }
}

fn too_few_values() -> ParquetError {
    ParquetError::EOF("a column has fewer values than its row group has rows".into())
}

impl<T: DataType<T: JsonValue>> Leaf for Entries<T> {
    fn peek(&mut self) -> Result<Levels> {
        if self.next_entry == self.entries {
            self.read_batch()?;
        }
        let level = |levels: &[i16]| levels.get(self.next_entry).copied().unwrap_or(0);
        Ok(Levels {
            definition: level(&self.definitions),
            repetition: level(&self.repetitions),
        })
    }

    fn continues(&self, level: i16) -> bool {
        self.repetitions.get(self.next_entry) == Some(&level)
    }

    fn skip(&mut self) -> Result<()> {
        self.peek()?;
        self.next_entry += 1;
        Ok(())
    }

    fn write(&mut self, json: &mut Vec<u8>) -> Result<()> {
        self.skip()?;
        let value = self.values.get(self.next_value).ok_or_else(too_few_values)?;
        self.next_value += 1;
        Ok(value.write(self.meaning, json)?)
    }
}
