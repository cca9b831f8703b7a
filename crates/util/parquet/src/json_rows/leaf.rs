//! A position in the entries of a leaf column, whatever its physical type.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};

use parquet::column::page::PageReader;
use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::DataType;
use parquet::errors::{ParquetError, Result};
use parquet::schema::types::ColumnDescriptor;

use super::Levels;
use super::pages::{FlatPages, Repetitions};
use crate::json_value::JsonValue;
use crate::meaning::Meaning;

const BATCH_ENTRIES_MAX: usize = 256;

pub(super) trait Leaf: Send {
    /// Returns the levels of the next entry, or `None` at the end of the row group.
    fn peek(&mut self) -> Result<Option<Levels>>;
    /// Passes an entry that has no value.
    fn skip(&mut self) -> Result<()>;
    fn write(&mut self, json: &mut Vec<u8>) -> Result<()>;
}

pub(super) fn open(column: &ColumnDescriptor, pages: Box<dyn PageReader>, meaning: Meaning) -> Box<dyn Leaf> {
    let (sender, next_pages) = channel();
    let pages = FlatPages {
        pages,
        level_max: column.max_rep_level(),
        has_definitions: column.max_def_level() > 0,
        repetitions: sender,
    };
    let flat = ColumnDescriptor::new(
        column.self_type_ptr(),
        column.max_def_level(),
        0,
        column.path().clone(),
    );
    let column = Column {
        name: column.path().string(),
        meaning,
        next_pages,
    };

    match get_column_reader(Arc::new(flat), Box::new(pages)) {
        ColumnReader::BoolColumnReader(reader) => column.entries(reader),
        ColumnReader::Int32ColumnReader(reader) => column.entries(reader),
        ColumnReader::Int64ColumnReader(reader) => column.entries(reader),
        ColumnReader::Int96ColumnReader(reader) => column.entries(reader),
        ColumnReader::FloatColumnReader(reader) => column.entries(reader),
        ColumnReader::DoubleColumnReader(reader) => column.entries(reader),
        ColumnReader::ByteArrayColumnReader(reader) => column.entries(reader),
        ColumnReader::FixedLenByteArrayColumnReader(reader) => column.entries(reader),
    }
}

struct Column {
    name: String,
    meaning: Meaning,
    next_pages: Receiver<Repetitions>,
}

impl Column {
    fn entries<T: DataType<T: JsonValue>>(self, reader: ColumnReaderImpl<T>) -> Box<dyn Leaf> {
        Box::new(Entries {
            column: self,
            reader,
            repetitions: Repetitions::default(),
            definitions: Vec::new(),
            values: Vec::new(),
            entries: 0,
            next_entry: 0,
            next_value: 0,
        })
    }
}

/// A reader with a batch of entries.
struct Entries<T: DataType> {
    column: Column,
    reader: ColumnReaderImpl<T>,
    /// Those of the rest of the current page.
    repetitions: Repetitions,
    /// Empty if the level is always 0.
    definitions: Vec<i16>,
    values: Vec<T::T>,
    entries: usize,
    next_entry: usize,
    next_value: usize,
}

impl<T: DataType> Entries<T> {
    fn read_batch(&mut self) -> Result<()> {
        self.definitions.clear();
        self.values.clear();
        self.next_entry = 0;
        self.next_value = 0;

        // A batch ends with its page, because its values keep their pages in memory.
        let count = self.repetitions.entries.clamp(1, BATCH_ENTRIES_MAX);
        (_, _, self.entries) =
            self.reader
                .read_records(count, Some(&mut self.definitions), None, &mut self.values)?;
        if let Ok(page) = self.column.next_pages.try_recv() {
            self.repetitions = page;
        }
        Ok(())
    }
}

pub(super) fn too_few_values() -> ParquetError {
    ParquetError::EOF("a column has fewer values than its row group has rows".into())
}

impl<T: DataType<T: JsonValue>> Leaf for Entries<T> {
    fn peek(&mut self) -> Result<Option<Levels>> {
        if self.next_entry == self.entries {
            self.read_batch()?;
        }
        let repetition = self.repetitions.peek().filter(|_| self.next_entry < self.entries);
        Ok(repetition.map(|repetition| Levels {
            definition: self.definitions.get(self.next_entry).copied().unwrap_or(0),
            repetition,
        }))
    }

    fn skip(&mut self) -> Result<()> {
        self.peek()?.ok_or_else(too_few_values)?;
        self.next_entry += 1;
        self.repetitions.advance();
        Ok(())
    }

    fn write(&mut self, json: &mut Vec<u8>) -> Result<()> {
        self.skip()?;
        let value = self.values.get(self.next_value).ok_or_else(too_few_values)?;
        self.next_value += 1;
        let Column { name, meaning, .. } = &self.column;
        value
            .write(*meaning, json)
            .map_err(|why| ParquetError::General(format!("column `{name}`: {why}")))
    }
}
