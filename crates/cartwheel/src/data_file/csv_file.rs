//! The format is that of RFC 4180, with a header line.

use std::fs::File;
use std::io::{self, Read};

use super::frame::{Cell, Column, Frame, Kind, Metadata, text};

pub struct Writer(csv::Writer<File>);

impl Writer {
    pub fn new(file: File, columns: &[Column]) -> io::Result<Self> {
        let mut writer = csv::Writer::from_writer(file);
        writer.write_record(columns.iter().map(|column| guarded(column.name.clone())))?;
        Ok(Self(writer))
    }

    pub fn push(&mut self, row: &[Cell]) -> io::Result<()> {
        Ok(self.0.write_record(row.iter().map(text).map(guarded))?)
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// A spreadsheet takes a cell for text if it begins with an apostrophe.
fn guarded(text: String) -> String {
    if needs_guard(&text) { format!("'{text}") } else { text }
}

fn unguarded(text: &str) -> &str {
    text.strip_prefix('\'').filter(|rest| needs_guard(rest)).unwrap_or(text)
}

/// This is true for a formula, and for a text that looks like a guarded one.
fn needs_guard(text: &str) -> bool {
    let start = text.trim_start_matches(|letter: char| letter == '\'' || letter.is_whitespace());
    start.starts_with(['=', '+', '-', '@']) && text.parse::<f64>().is_err()
}

/// Returns a table whose cells are all text. It also reads what pandas and spreadsheets make of a table: UTF-16, other separators with
/// a decimal comma, a column for the index, and empty rows and columns.
pub fn read(mut file: impl Read) -> Result<Frame, csv::Error> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let text = decode(&bytes);
    let text =
        text.split_once('\n').filter(|(first, _)| first.starts_with("sep=")).map_or(&*text, |(_, rest)| rest);
    let header = text.lines().next().unwrap_or_default();
    let separator = [b'\t', b';', b',']
        .into_iter()
        .max_by_key(|it| header.matches(char::from(*it)).count())
        .unwrap_or(b',');
    let mut reader =
        csv::ReaderBuilder::new().delimiter(separator).trim(csv::Trim::Headers).from_reader(text.as_bytes());
    let names = reader.headers()?.clone();
    let named =
        || names.iter().enumerate().filter(|(_, name)| !name.is_empty() && !name.starts_with("Unnamed: "));
    let cell = |text: &str| {
        let with_point = text.replace(',', ".");
        Cell::from(if separator != b',' && with_point.parse::<f64>().is_ok() {
            &with_point
        } else {
            unguarded(text)
        })
    };
    let mut rows = Vec::new();
    for record in reader.records() {
        let record = record?;
        if record.iter().any(|text| !text.is_empty()) {
            rows.push(named().map(|(at, _)| cell(&record[at])).collect());
        }
    }
    let columns = named().map(|(_, name)| Column::new(unguarded(name), Kind::Text)).collect();
    Ok(Frame { columns, rows, metadata: Metadata::new() })
}

fn decode(bytes: &[u8]) -> String {
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(&Vec::from_iter(rest.as_chunks().0.iter().copied().map(unit)))
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8_lossy(rest).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_becomes_no_formula_and_is_read_back_as_it_was() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let rows = ["=1+1", "'=1", "@a", "-a", "-1.5", "'a"].map(|text| vec![Cell::from(text)]);
        let mut writer = Writer::new(file.reopen().unwrap(), &[Column::new("zone", Kind::Text)]).unwrap();
        rows.iter().for_each(|row| writer.push(row).unwrap());
        writer.finish().unwrap();
        let written = std::fs::read_to_string(file.path()).unwrap();
        assert_eq!(written, "zone\n'=1+1\n''=1\n'@a\n'-a\n-1.5\n'a\n");
        assert_eq!(read(written.as_bytes()).unwrap().rows, rows);
    }
}
