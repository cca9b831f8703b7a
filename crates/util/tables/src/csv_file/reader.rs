//! A CSV reader that tolerates what spreadsheets and people add to a table, and notes what it leaves out.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Cursor, Read};
use std::path::Path;
use std::sync::Arc;

use csv::{ByteRecord, StringRecord, Terminator};

use super::layout::{Dialect, Header, Layout, Spaces};
use super::quotes::{Oddities, Quotes};
use super::row_stream::{CELLS_MAX, RowStream};
use crate::decoding::{Source, decoded};

/// The header must end within this many bytes.
const START_BYTES_MAX: u64 = 1 << 20;

pub struct Reader {
    csv: csv::Reader<RowStream>,
    /// The current record. `None` only while the next one is being read.
    record: Option<StringRecord>,
    dialect: Dialect,
    layout: Layout,
    pub names: Vec<String>,
    /// The first line above the header that has enough cells to be a row.
    pub row_above_header: Option<u64>,
    /// The first line of the current record, counted from 1.
    pub line: u64,
    /// The lines so far that the parser does not count: those that ended with a bare CR inside quotes, or a backslash.
    uncounted_lines: u64,
    /// Whether the current record is valid Unicode. If not, its other bytes appear as escapes such as `\xfc`.
    pub is_unicode: bool,
    pub oddities: Oddities,
    /// Each kind of text that was left out, with its first line and its number of rows.
    omissions: BTreeMap<&'static str, (u64, u64)>,
}

impl Reader {
    pub fn open(path: &Path, is_expected: impl Fn(&str) -> bool) -> Result<Self, String> {
        let reader = Self::new(open_file(path)?, &Dialect::default(), is_expected)?;
        if !reader.is_unicode || reader.text().contains(&0) {
            return Err("the header is not in UTF-8; save the file as \"CSV UTF-8\"".to_owned());
        }
        Ok(reader)
    }

    /// Reads the UTF-8 in `source` up to the first row. The header is the first row with the most names that `is_expected` accepts.
    pub fn new(
        mut source: Source,
        dialect: &Dialect,
        is_expected: impl Fn(&str) -> bool,
    ) -> Result<Self, String> {
        let mut start = Vec::new();
        source
            .by_ref()
            .take(START_BYTES_MAX)
            .read_to_end(&mut start)
            .map_err(|error| error.to_string())?;
        let start = Cursor::new(Arc::<[u8]>::from(start));

        let open_start = |separator| {
            let layout = Layout::NoHeader {
                separator,
                columns: 0,
            };
            Ok(Self::at_start(Box::new(start.clone()), dialect, layout))
        };
        let layout = Layout::detect(dialect, &open_start, is_expected)?;
        Self::before_first_row(Box::new(start.chain(source)), dialect, layout)
    }

    /// Returns another reader for the same file, positioned before the first row.
    pub fn reopen(&self, path: &Path) -> Result<Self, String> {
        Self::before_first_row(open_file(path)?, &self.dialect, self.layout)
    }

    fn at_start(source: Source, dialect: &Dialect, layout: Layout) -> Self {
        let mut dialect = dialect.clone();
        if matches!(layout, Layout::Header { is_padded: true, .. }) {
            dialect.spaces.get_or_insert(Spaces::Trim);
        }

        let stream = RowStream::new(source, &dialect, layout.separator());
        let csv = csv::ReaderBuilder::new()
            .delimiter(layout.separator())
            .quoting(dialect.quote.is_some())
            .quote(dialect.quote.unwrap_or(b'"'))
            .escape(dialect.escape)
            .terminator(Terminator::Any(b'\n'))
            .has_headers(false)
            .flexible(true)
            .from_reader(stream);

        Self {
            csv,
            record: None,
            dialect,
            layout,
            names: Vec::new(),
            row_above_header: None,
            line: 0,
            uncounted_lines: 0,
            is_unicode: true,
            oddities: Oddities::default(),
            omissions: BTreeMap::new(),
        }
    }

    fn before_first_row(source: Source, dialect: &Dialect, layout: Layout) -> Result<Self, String> {
        let reader = Self::at_start(source, dialect, layout);
        let names = match (layout, &dialect.header) {
            (Layout::Header { rows_above, .. }, _) => return Self::below_header(reader, rows_above),
            (_, Header::Given(names)) => names.clone(),
            (Layout::NoHeader { columns, .. }, _) => {
                (0..columns).map(|index| format!("column{index}")).collect()
            }
        };
        Ok(Self { names, ..reader })
    }

    fn below_header(mut reader: Self, rows_above_header: usize) -> Result<Self, String> {
        // The line, the number of cells, and whether it reads like a title.
        let mut above = Vec::new();
        for _ in 0..rows_above_header {
            reader.read_record()?;
            if !reader.field(0).starts_with("sep=") {
                reader.note_omission("text above the header");
                above.push((reader.line, reader.cells(), reader.looks_like_title()));
            }
        }
        reader.read_record()?;

        let mut names: Vec<String> = reader.fields().map(|name| name.trim().to_owned()).collect();
        while names.last().is_some_and(String::is_empty) {
            names.pop();
        }
        if reader.fields().any(|name| name != name.trim()) {
            reader.note_omission("the spaces around the names of columns");
        }

        let row = above
            .into_iter()
            .find(|(_, cells, is_title)| names.len() == 1 || (*cells >= names.len() && !is_title));
        Ok(Self {
            names,
            row_above_header: row.map(|(line, ..)| line),
            ..reader
        })
    }

    /// Returns whether the row is a comment, or a few words that a spreadsheet has padded with empty cells.
    fn looks_like_title(&self) -> bool {
        let is_alone = self.fields().skip(1).all(|cell| cell.trim().is_empty());
        self.field(0).starts_with("# ") || (is_alone && self.field(0).trim().contains(' '))
    }

    /// Moves to the next row that is neither blank nor a comment, and returns whether there is one.
    pub fn advance(&mut self) -> Result<bool, String> {
        let has_row = self.advance_to_any_width()?;
        if has_row && self.is_long() {
            let cells = self.cells();
            let columns = self.names.len();
            let separator = char::from(self.separator());
            return Err(format!(
                "the row has {cells} cells, but the header has {columns}; a cell that contains \
                 {separator:?} needs quotes"
            ));
        }
        Ok(has_row)
    }

    /// Like [`advance`](Self::advance), but accepts a row that [is too long](Self::is_long).
    pub fn advance_to_any_width(&mut self) -> Result<bool, String> {
        while self.read_record()? {
            if self.dialect.skips_lone_comments && self.names.len() > 1 && self.looks_like_comment() {
                self.note_omission("a comment");
                continue;
            }
            if self.line == 1 && self.text().len() == "sep=,".len() && self.text().starts_with(b"sep=") {
                continue;
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// Returns whether the row is one cell that starts like a comment, or like the fence of a Markdown block.
    pub fn looks_like_comment(&self) -> bool {
        self.cells() == 1 && (self.field(0).starts_with('#') || self.field(0).starts_with("```"))
    }

    /// Records that `what` is left out of the current row.
    fn note_omission(&mut self, what: &'static str) {
        let (_, rows) = self.omissions.entry(what).or_insert((self.line, 0));
        *rows += 1;
    }

    /// Returns a sentence for each way in which the rows so far differ from what RFC 4180 reads.
    pub fn omissions(&self) -> impl Iterator<Item = String> {
        self.omissions.iter().map(|(what, (line, rows))| match rows {
            1 => format!("line {line}: left out {what}"),
            _ => format!("line {line} and {} more: left out {what}", rows - 1),
        })
    }

    /// Returns a cell of the current row, or an empty string if the row ends before it.
    pub fn field(&self, column: usize) -> &str {
        let record = self.record.as_ref();
        record.and_then(|record| record.get(column)).unwrap_or_default()
    }

    /// Returns the current row as the file has it, without its line end.
    pub fn text(&self) -> &[u8] {
        let mut text = self.csv.get_ref().row_until(self.bytes_read());
        while let [b'\n', rest @ ..] | [rest @ .., b'\n'] = text {
            text = rest;
        }
        text
    }

    pub const fn separator(&self) -> u8 {
        self.layout.separator()
    }

    pub fn cells(&self) -> usize {
        self.record.as_ref().map_or(0, StringRecord::len)
    }

    pub fn set_row_bytes_max(&mut self, bytes: usize) {
        self.csv.get_mut().row_bytes_max = bytes;
    }

    pub fn bytes_read(&self) -> u64 {
        self.csv.position().byte()
    }

    /// Returns whether the row ends before a column that has a name.
    pub fn is_short(&self) -> bool {
        self.names.iter().skip(self.cells()).any(|name| !name.is_empty())
    }

    /// Adds the empty names at the end of the header. Call this before the first row.
    pub fn keep_unnamed_columns(&mut self) {
        self.names
            .resize(self.cells().max(self.names.len()), String::new());
    }

    pub fn has_quoted_cell(&self, column: usize) -> bool {
        self.dialect.quote.is_some()
            && Quotes::new(&self.dialect, self.separator()).has_quoted_cell(self.text(), column)
    }

    /// Returns whether the row has surplus cells. Blank ones do not count.
    pub fn is_long(&self) -> bool {
        self.fields()
            .skip(self.names.len())
            .any(|cell| !cell.trim().is_empty())
    }

    pub fn fields(&self) -> impl Iterator<Item = &str> {
        self.record.iter().flatten()
    }

    /// Reads the next record that has a non-blank cell.
    pub(super) fn read_record(&mut self) -> Result<bool, String> {
        loop {
            let mut bytes = self
                .record
                .take()
                .map_or_else(ByteRecord::new, StringRecord::into_byte_record);
            let start = self.bytes_read();
            self.csv.get_mut().begin_row(start);
            let has_record = self
                .csv
                .read_byte_record(&mut bytes)
                .map_err(|error| error.to_string())?;
            if !has_record && !self.csv.get_ref().is_cut {
                return Ok(false);
            }

            self.locate_record(&bytes)?;
            let end = self.bytes_read();
            self.oddities = self.csv.get_mut().quotes.take_oddities_before(end);
            self.uncounted_lines += self.csv.get_mut().quotes.take_escaped_line_feeds_before(end);

            let record = StringRecord::from_byte_record(bytes);
            self.is_unicode = record.is_ok();
            let record = record.unwrap_or_else(|error| {
                let cells = error.into_byte_record();
                cells.iter().map(escaped).collect()
            });
            let is_blank = record.as_slice().trim_start().is_empty();
            if is_blank && !record.as_slice().is_empty() {
                self.note_omission("a row of only white space");
            }
            self.record = Some(record);
            if !is_blank {
                return Ok(true);
            }
        }
    }

    /// Sets `line` for the record that was just read, even if it then fails because the record is incomplete.
    fn locate_record(&mut self, record: &ByteRecord) -> Result<(), String> {
        // A record's position includes the empty lines before it, so count back from its end instead.
        let inner_line_feeds = record.as_slice().iter().filter(|byte| **byte == b'\n').count();
        self.line = self.csv.position().line() + self.uncounted_lines - inner_line_feeds as u64;
        let after_returns = record.as_slice().split(|byte| *byte == b'\r').skip(1);
        self.uncounted_lines += after_returns.filter(|rest| !rest.starts_with(b"\n")).count() as u64;

        if self.csv.get_ref().is_cut {
            let limit = self.csv.get_ref().row_bytes_max;
            return Err(format!(
                "a quote is not closed, or the row has more than {limit} bytes or {CELLS_MAX} cells"
            ));
        }

        // The parser has also passed the line feed that ends a complete record.
        self.line -= 1;
        Ok(())
    }
}

fn open_file(path: &Path) -> Result<Source, String> {
    let text = File::open(path).and_then(|file| decoded(Box::new(file), encoding_rs::UTF_8));
    text.map_err(|error| error.to_string())
}

/// Keeps distinct cells distinct, without a guess at their encoding.
fn escaped(cell: &[u8]) -> String {
    str::from_utf8(cell).map_or_else(|_| cell.escape_ascii().to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = 100_000;

    /// Reads a table up to its end or an error. Returns the error, its line, and the bytes that were parsed.
    fn read(rows: &str) -> (Option<String>, u64, u64) {
        let file = Box::new(Cursor::new(format!("key,value\na,b\n{rows}")));
        let mut reader = Reader::new(file, &Dialect::default(), |name| name == "key").unwrap();
        reader.set_row_bytes_max(LIMIT);
        loop {
            match reader.advance() {
                Ok(true) => {}
                end => return (end.err(), reader.line, reader.bytes_read()),
            }
        }
    }

    #[test]
    fn an_open_quote_is_reported_without_parsing_the_rows_that_follow() {
        for rows in [LIMIT / 8, LIMIT] {
            let (error, line, parsed) = read(&format!("c,\"{}", "k,v\n".repeat(rows)));
            assert!(error.unwrap().starts_with("a quote is not closed"));
            assert_eq!(line, 3);
            assert!(parsed < 10_000, "{parsed}");
        }
    }

    #[test]
    fn a_row_may_be_as_large_as_the_limit() {
        let (error, line, _) = read(&format!(
            "c,\"{}\"\n{}",
            "v".repeat(LIMIT - 5),
            "k,v\n".repeat(9_000)
        ));
        assert_eq!((error, line), (None, 9_003));
    }

    #[test]
    fn the_limit_never_passes_for_the_end_of_the_file() {
        let (error, ..) = read(&format!("{}c,d\n", "\n".repeat(2 * LIMIT)));
        assert!(error.is_some());
    }
}
