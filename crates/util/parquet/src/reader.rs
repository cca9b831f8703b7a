//! Reads the selected columns of a Parquet file in lockstep. Only one page and the dictionary of each are in
//! memory, however large a row group is.

use std::fs::File;

use cartwheel_tables::frame::{Kind, Metadata};
use cartwheel_tables::{Value, parquet_file};
use parquet::errors::ParquetError;
use parquet::file::metadata::KeyValue;
use parquet::file::reader::{FileReader, SerializedFileReader};

use crate::column::Cursor;
use crate::guard;
use crate::meaning::{self, Meaning};
use crate::range_index::RangeIndex;

pub struct Reader {
    file: SerializedFileReader<File>,
    names: Vec<String>,
    /// For each leaf column.
    meanings: Vec<Result<Meaning, String>>,
    selected: Vec<Selected>,
    /// One entry per column, `None` unless it is selected.
    cursors: Vec<Option<Cursor>>,
    /// Exposed as the last column.
    range_index: Option<RangeIndex>,
    next_group: usize,
    rows_left_in_group: i64,
    row: u64,
}

struct Selected {
    column: usize,
    /// The index among the leaf columns. A nested column has several.
    leaf: usize,
    meaning: Meaning,
}

impl Reader {
    pub fn new(file: File) -> Result<Self, ParquetError> {
        let file = guard::open(file)?;
        let fields = file.metadata().file_metadata().schema().get_fields();
        let names: Vec<String> = fields.iter().map(|field| field.name().to_owned()).collect();
        let cursors = names.iter().map(|_| None).collect();
        let mut reader = Self {
            meanings: meaning::of_leaves(file.metadata().file_metadata()),
            file,
            names,
            selected: Vec::new(),
            cursors,
            range_index: None,
            next_group: 0,
            rows_left_in_group: 0,
            row: 0,
        };

        if let Some(index) = RangeIndex::of(reader.file.metadata().file_metadata()) {
            reader.names.push(index.name.clone());
            reader.range_index = Some(index);
        }
        Ok(reader)
    }

    fn next_row(&mut self) -> Result<bool, ParquetError> {
        loop {
            self.row += 1;
            while self.rows_left_in_group <= 0 {
                if self.next_group == self.file.num_row_groups() {
                    return Ok(false);
                }
                self.begin_group()?;
            }

            self.rows_left_in_group -= 1;
            for cursor in self.cursors.iter_mut().flatten() {
                cursor.advance()?;
            }

            let has_value = self
                .cursors
                .iter()
                .flatten()
                .any(|cursor| cursor.value() != Value::Null);
            if has_value {
                return Ok(true);
            }
        }
    }

    fn begin_group(&mut self) -> Result<(), ParquetError> {
        let group = self.file.get_row_group(self.next_group)?;
        for selected in &self.selected {
            let reader = group.get_column_reader(selected.leaf)?;
            self.cursors[selected.column] = Some(Cursor::new(reader, selected.meaning));
        }

        self.rows_left_in_group = group.metadata().num_rows();
        self.next_group += 1;
        Ok(())
    }

    fn key_values(&self) -> impl Iterator<Item = &KeyValue> {
        self.file
            .metadata()
            .file_metadata()
            .key_value_metadata()
            .into_iter()
            .flatten()
    }

    /// Finds out where a column is stored and what its values mean. Returns `None` for lists, structs and
    /// unsupported types.
    fn describe(&self, column: usize) -> Option<Selected> {
        let schema = self.file.metadata().file_metadata().schema_descr();
        let leaf = (0..schema.num_columns()).find(|leaf| schema.get_column_root_idx(*leaf) == column)?;
        let stored = schema.column(leaf);
        if stored.max_rep_level() > 0 || !schema.get_column_root(leaf).is_primitive() {
            return None;
        }

        let meaning = *self.meanings[leaf].as_ref().ok()?;
        if matches!(meaning, Meaning::Float16 | Meaning::Interval) {
            return None;
        }

        Some(Selected {
            column,
            leaf,
            meaning,
        })
    }
}

impl parquet_file::Reader for Reader {
    fn names(&self) -> &[String] {
        &self.names
    }

    fn metadata(&self) -> Metadata {
        self.key_values()
            .filter(|pair| pair.key.starts_with("cartwheel."))
            .map(|pair| (pair.key.clone(), pair.value.clone().unwrap_or_default()))
            .collect()
    }

    fn kind(&self, column: usize) -> Option<Kind> {
        self.describe(column)?.meaning.kind()
    }

    /// Selects the columns to read. Fails if one has an unsupported type or compression.
    fn select(&mut self, columns: &[usize]) -> Result<(), String> {
        for &column in columns {
            // The range index is not stored, so it needs no cursor.
            if column >= self.cursors.len() {
                continue;
            }

            let name = &self.names[column];
            let selected = self.describe(column).ok_or_else(|| {
                format!(
                    "the type of column `{name}` cannot be read; allowed: numbers, text, booleans, \
                     timestamps, durations"
                )
            })?;
            guard::check_compression(&self.file, selected.leaf)?;
            self.selected.push(selected);
        }
        Ok(())
    }

    /// Moves to the next row. Skips rows in which all selected columns are null, which pandas produces from
    /// empty spreadsheet rows.
    fn advance(&mut self) -> Result<bool, String> {
        guard::catch(|| self.next_row()).map_err(|error| error.to_string())
    }

    fn row(&self) -> u64 {
        self.row
    }

    fn value(&self, column: usize) -> Value<'_> {
        match (self.cursors.get(column), &self.range_index) {
            (Some(Some(cursor)), _) => cursor.value(),
            (None, Some(index)) => Value::Int(index.at(self.row)),
            _ => Value::Null,
        }
    }
}
