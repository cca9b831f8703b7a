//! The format is that of RFC 4180, with a header line.

use std::io::{self, Read, Write};

use super::frame::{Cell, Column, Frame, Kind, Metadata, text};

pub fn write(frame: &Frame, out: &mut impl Write) -> io::Result<()> {
    let mut writer = csv::Writer::from_writer(out);
    writer.write_record(frame.columns.iter().map(|column| &column.name))?;
    for row in &frame.rows {
        writer.write_record(row.iter().map(text))?;
    }
    writer.flush()
}

/// Returns a table whose cells are all text.
pub fn read(file: impl Read) -> Result<Frame, csv::Error> {
    let mut reader = csv::Reader::from_reader(file);
    let columns = reader.headers()?.iter().map(|name| Column::new(name, Kind::Text)).collect();
    let rows = reader.records().map(|record| Ok(record?.iter().map(Cell::from).collect()));
    Ok(Frame { columns, rows: rows.collect::<Result<_, csv::Error>>()?, metadata: Metadata::new() })
}
