//! Reads each row of a Parquet file as a JSON object, with its lists, maps and structs. Only one page and the
//! dictionary of each column are in memory, however large a row group is.
//!
//! Parquet stores only the leaves of a row, as in Dremel (Melnik et al., 2010). An entry's *definition level*
//! counts the optional and repeated fields on its path that are present, and its *repetition level* says which
//! list it continues. The library's own assembly of rows rounds timestamps, and panics on some types.

mod counts;
mod leaf;
mod pages;
mod schema;

use std::fs::File;

use parquet::basic::Repetition;
use parquet::errors::{ParquetError, Result};
use parquet::file::reader::{FileReader, SerializedFileReader};

use self::leaf::{Leaf, too_few_values};
use self::schema::{Field, Node, Shape, json_name};
use crate::guard;
use crate::meaning::{self, Meaning};
use crate::range_index::RangeIndex;

pub struct JsonRows {
    file: SerializedFileReader<File>,
    columns: Vec<Field>,
    /// For each leaf column. One that is left out has `Null`.
    meanings: Vec<Meaning>,
    range_index: Option<RangeIndex>,
    /// The fields that every row has besides its columns, in JSON.
    constants: Vec<String>,
    leaves: Vec<Box<dyn Leaf>>,
    next_group: usize,
    rows_left_in_group: i64,
    row_bytes_max: usize,
    /// The number of the current row, counted from 1.
    pub row: u64,
}

/// The levels of an entry, or those of the entries in which a field is present, and repeated.
#[derive(Clone, Copy, Default)]
struct Levels {
    definition: i16,
    repetition: i16,
}

impl JsonRows {
    /// Fails if a column has a type that cannot be read. Such a column is left out instead, unless it `is_needed`.
    pub fn new(file: File, row_bytes_max: usize, is_needed: &dyn Fn(&str) -> bool) -> Result<Self, String> {
        let file = guard::open(file).map_err(|error| error.to_string())?;
        let metadata = file.metadata().file_metadata();
        let columns = guard::catch(|| schema::columns(metadata.schema()));
        let mut columns = columns.map_err(|error| error.to_string())?;

        let mut meanings = Vec::new();
        for (leaf, meaning) in meaning::of_leaves(metadata).into_iter().enumerate() {
            guard::check_compression(&file, leaf)?;
            let meaning = match meaning {
                Ok(Meaning::Duration { .. }) => Err("Duration".to_owned()),
                other => other,
            };
            if let Err(name) = &meaning {
                let column = metadata.schema_descr().get_column_root(leaf).name();
                if is_needed(column) {
                    return Err(format!(
                        "the column `{column}` has the type {name}, which cannot be read; cast it to text or a number \
                         when you write the file, or leave it out"
                    ));
                }
                columns.retain(|field| !field.node.leaves.contains(&leaf));
            }
            meanings.push(meaning.unwrap_or(Meaning::Null));
        }

        Ok(Self {
            columns,
            meanings,
            constants: Vec::new(),
            range_index: RangeIndex::of(metadata),
            file,
            leaves: Vec::new(),
            next_group: 0,
            rows_left_in_group: 0,
            row_bytes_max,
            row: 0,
        })
    }

    pub fn rows(&self) -> u64 {
        self.file.metadata().file_metadata().num_rows().unsigned_abs()
    }

    /// Returns the columns whose values are `{"base64": "..."}` if they are not UTF-8.
    pub fn binary_columns(&self) -> Vec<String> {
        let leaves = self
            .file
            .metadata()
            .file_metadata()
            .schema_descr()
            .columns()
            .iter();
        leaves
            .zip(&self.meanings)
            .filter(|(leaf, meaning)| leaf.path().parts().len() == 1 && **meaning == Meaning::Text)
            .map(|(leaf, _)| leaf.name().to_owned())
            .collect()
    }

    /// Adds a column with the same text or null in every row, unless the file has one with that `name`.
    pub fn add_constant(&mut self, name: &str, value: Option<&str>) {
        let name = json_name(name);
        if self.columns.iter().all(|column| column.name != name) {
            self.constants
                .push(format!("{name}{}", serde_json::Value::from(value)));
        }
    }

    pub fn next_row(&mut self) -> Result<Option<Vec<u8>>, String> {
        guard::catch(|| self.read_row()).map_err(|error| error.to_string())
    }

    fn read_row(&mut self) -> Result<Option<Vec<u8>>> {
        self.row += 1;
        while self.rows_left_in_group <= 0 {
            if self.next_group == self.file.num_row_groups() {
                return Ok(None);
            }
            self.begin_group()?;
        }
        self.rows_left_in_group -= 1;

        let mut row = Row {
            leaves: &mut self.leaves,
            json: Vec::new(),
            bytes_max: self.row_bytes_max,
        };
        row.write_struct(&self.columns)?;
        let mut json = row.json;
        let index = self.range_index.as_ref();
        let index = index.map(|index| format!("{}{}", json_name(&index.name), index.at(self.row)));
        for field in index.iter().chain(&self.constants) {
            json.pop();
            if json.len() > 1 {
                json.push(b',');
            }
            json.extend(field.bytes());
            json.push(b'}');
        }
        Ok(Some(json))
    }

    fn begin_group(&mut self) -> Result<()> {
        self.leaves.clear();
        let group = self.file.get_row_group(self.next_group)?;
        for (index, column) in group.metadata().schema_descr().columns().iter().enumerate() {
            let pages = group.get_column_page_reader(index)?;
            self.leaves.push(leaf::open(column, pages, self.meanings[index]));
        }

        self.rows_left_in_group = group.metadata().num_rows();
        self.next_group += 1;
        Ok(())
    }
}

/// A row that is being assembled.
struct Row<'a> {
    leaves: &'a mut [Box<dyn Leaf>],
    json: Vec<u8>,
    bytes_max: usize,
}

impl Row<'_> {
    fn write_struct(&mut self, fields: &[Field]) -> Result<()> {
        self.json.push(b'{');
        for (index, field) in fields.iter().enumerate() {
            if index > 0 {
                self.json.push(b',');
            }
            self.json.extend(field.name.bytes());
            self.write(&field.node)?;
        }
        self.json.push(b'}');
        Ok(())
    }

    fn write(&mut self, node: &Node) -> Result<()> {
        let next = self.leaves[node.leaves.start]
            .peek()?
            .ok_or_else(too_few_values)?;
        let is_present = next.definition >= node.levels.definition;
        if !is_present {
            for leaf in &mut self.leaves[node.leaves.clone()] {
                leaf.skip()?;
            }
        }

        match node.repetition {
            Repetition::REPEATED => {
                let [open, close] = if matches!(node.shape, Shape::Entry(_)) {
                    *b"{}"
                } else {
                    *b"[]"
                };
                self.json.push(open);
                if is_present {
                    self.write_elements(node)?;
                }
                self.json.push(close);
            }
            _ if is_present => self.write_shape(node)?,
            _ => self.json.extend(b"null"),
        }

        if self.json.len() > self.bytes_max {
            let why = format!("the row is too large: the limit is {} bytes", self.bytes_max);
            return Err(ParquetError::General(why));
        }
        Ok(())
    }

    fn write_elements(&mut self, node: &Node) -> Result<()> {
        self.write_shape(node)?;
        while let Some(next) = self.leaves[node.leaves.start].peek()?
            && next.repetition == node.levels.repetition
            && self.json.len() <= self.bytes_max
        {
            self.json.push(b',');
            self.write_shape(node)?;
        }
        Ok(())
    }

    fn write_shape(&mut self, node: &Node) -> Result<()> {
        match &node.shape {
            Shape::Leaf => self.leaves[node.leaves.start].write(&mut self.json),
            Shape::Struct(fields) => self.write_struct(fields),
            Shape::Wrapper(inner) => self.write(inner),
            Shape::Entry(entry) => {
                self.write(&entry[0])?;
                self.json.push(b':');
                self.write(&entry[1])
            }
        }
    }
}
