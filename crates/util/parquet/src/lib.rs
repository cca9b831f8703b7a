//! Reads and writes Parquet files.

mod arrow_schema;
mod column;
mod guard;
mod json_rows;
mod json_value;
mod meaning;
mod range_index;
mod reader;
mod writer;

use cartwheel_tables::parquet_file::{self, Library};

pub use crate::json_rows::JsonRows;
use crate::reader::Reader;
use crate::writer::Writer;

/// Lets cartwheel-tables read and write Parquet.
pub fn register() {
    parquet_file::register(Library {
        open: |file| Ok(Box::new(Reader::new(file)?)),
        create: |file, columns, metadata| Ok(Box::new(Writer::new(file, columns, metadata)?)),
    });
}
