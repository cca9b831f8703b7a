//! The records of a plain file in any format.

use anyhow::Result;

use super::json_stream::JsonStream;
use super::parquet::ParquetRows;
use super::record::Record;
use super::table::Table;
use super::{Options, ROW_BYTES_MAX};
use crate::input::{Input, InputFormat};

pub enum Records {
    Table(Box<Table>),
    JsonLines,
    Json(JsonStream),
    Parquet(Box<ParquetRows>),
}

impl Records {
    pub fn open(input: &mut Input, format: InputFormat, options: &Options) -> Result<Self> {
        input.line_bytes_max = ROW_BYTES_MAX;
        Ok(match format {
            InputFormat::Csv | InputFormat::Tsv | InputFormat::Text | InputFormat::Mysql => {
                Self::Table(Box::new(Table::open(input, options)?))
            }
            InputFormat::Export | InputFormat::Jsonl => Self::JsonLines,
            InputFormat::Json => {
                input.unit = "row";
                Self::Json(JsonStream::new(input.buffered_text()?))
            }
            InputFormat::Parquet => {
                input.unit = "row";
                Self::Parquet(Box::new(ParquetRows::open(input, options)?))
            }
        })
    }

    /// Returns the next record, or as the inner error what is wrong with it, and appends its `text`: a row of a
    /// table, or else a line of JSON. After the outer error, no further record can be read.
    pub fn next(&mut self, input: &mut Input, text: &mut Vec<u8>) -> Result<Option<Result<Record>>> {
        let mut binary: &[String] = &[];
        let json = match self {
            Self::Table(table) => return table.next(input).inspect(|_| text.extend(table.text())),
            Self::JsonLines => input.next_line()?,
            Self::Json(stream) => {
                input.line += 1;
                input.bytes_read = stream.bytes_read;
                stream.next()?
            }
            Self::Parquet(rows) => {
                input.line += 1;
                let share = u128::from(input.size.unwrap_or(0)) * u128::from(input.line)
                    / (u128::from(rows.rows) + 1);
                input.bytes_read = share as u64;
                let json = rows.next_row()?;
                binary = &rows.binary_columns;
                json
            }
        };

        Ok(json.map(|json| {
            for line in json.split(|byte| matches!(byte, b'\r' | b'\n')) {
                text.extend_from_slice(line);
            }
            Ok(Record::of_json(json)?.with_binary(binary))
        }))
    }

    pub fn table(&self) -> Option<&Table> {
        match self {
            Self::Table(table) => Some(table),
            _ => None,
        }
    }
}
