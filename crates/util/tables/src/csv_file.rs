//! CSV files, as in RFC 4180, with a header line.

mod layout;
mod quotes;
mod reader;
mod row_stream;

use std::fs::File;
use std::io;

pub use self::layout::{Dialect, Header, Spaces};
pub use self::quotes::Oddities;
pub use self::reader::Reader;
pub use self::row_stream::CELLS_MAX;
use crate::frame::{Cell, Column, text};

pub struct Writer(csv::Writer<File>);

impl Writer {
    pub fn new(file: File, columns: &[Column]) -> io::Result<Self> {
        let mut writer = csv::Writer::from_writer(file);
        writer.write_record(columns.iter().map(|column| guarded(column.name.clone())))?;
        Ok(Self(writer))
    }

    pub fn push(&mut self, row: &[Cell]) -> io::Result<()> {
        Ok(self
            .0
            .write_record(row.iter().map(text).map(guarded_throughout))?)
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Returns one row in a form that [`unguarded`] restores. No cell may [hide a formula](hides_formula).
pub fn line(cells: impl IntoIterator<Item = String>) -> Vec<u8> {
    let cells = Vec::from_iter(cells.into_iter().map(guarded));

    // The writer searches the rest of a cell for quotes whenever its buffer is full, which a small buffer
    // would make quadratic.
    let bytes_max: usize = cells.iter().map(|cell| 2 * cell.len() + 4).sum();
    let mut writer = csv::WriterBuilder::new()
        .buffer_capacity(bytes_max + 4)
        .from_writer(Vec::new());
    writer.write_record(cells).expect("writing to memory cannot fail");
    writer.into_inner().expect("writing to memory cannot fail")
}

/// Guards against formula injection with a leading apostrophe, which makes spreadsheets treat a cell as text.
fn guarded(text: String) -> String {
    if needs_guard(&text) {
        format!("'{text}")
    } else {
        text
    }
}

/// Returns the positions at which a formula starts if a spreadsheet splits rows on semicolons or tabs. It then
/// sees no quotes around the cell either, so a line break starts a row.
fn inner_formulas(text: &str) -> impl Iterator<Item = usize> {
    let starts = text
        .match_indices([';', '\t', '\n', '\r'])
        .map(|(index, _)| index + 1);
    starts.filter(|start| {
        text[*start..]
            .trim_start_matches([' ', '"'])
            .starts_with(['=', '+', '-', '@'])
    })
}

/// Returns whether a leading apostrophe is not enough to keep the cell text in every spreadsheet.
pub fn hides_formula(text: &str) -> bool {
    inner_formulas(text).next().is_some()
}

fn guarded_throughout(mut text: String) -> String {
    for start in Vec::from_iter(inner_formulas(&text)).into_iter().rev() {
        text.insert(start, '\'');
    }
    guarded(text)
}

/// Removes the formula guard that the writer added, if any.
pub fn unguarded(text: &str) -> &str {
    text.strip_prefix('\'')
        .filter(|rest| needs_guard(rest))
        .unwrap_or(text)
}

/// Returns `true` for a formula, and for text that looks like a guarded formula.
fn needs_guard(text: &str) -> bool {
    let start = text.trim_start_matches(|letter: char| letter == '\'' || letter.is_whitespace());
    start.starts_with(['=', '+', '-', '@']) && text.parse::<f64>().is_err()
}
