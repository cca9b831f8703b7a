//! The format is that of RFC 4180, with a header line.

use std::fs::File;
use std::io::{self, Read};

use super::frame::{Cell, Column, Frame, Kind, Metadata, text};

pub struct Writer(csv::Writer<File>);

impl Writer {
    pub fn new(file: File, columns: &[Column]) -> io::Result<Self> {
        let mut writer = csv::Writer::from_writer(file);
        writer.write_record(columns.iter().map(|column| &column.name))?;
        Ok(Self(writer))
    }

    pub fn push(&mut self, row: &[Cell]) -> io::Result<()> {
        Ok(self.0.write_record(row.iter().map(text))?)
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Returns a table whose cells are all text.
pub fn read(file: impl Read) -> Result<Frame, csv::Error> {
    let mut reader = csv::Reader::from_reader(file);
    let columns = reader.headers()?.iter().map(|name| Column::new(name, Kind::Text)).collect();
    let rows = reader.records().map(|record| Ok(record?.iter().map(Cell::from).collect()));
    Ok(Frame { columns, rows: rows.collect::<Result<_, csv::Error>>()?, metadata: Metadata::new() })
}
