//! A CSV reader that tolerates what spreadsheets and people add to a table, and notes what it leaves out.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Cursor, Read};
use std::path::Path;
use std::sync::Arc;

use csv::{ByteRecord, StringRecord, Terminator};

use super::layout::{Dialect, Header, Layout};
use super::utf8_stream::{CELLS_MAX, Source, Utf8Stream};

/// The header must end within this many bytes.
const START_BYTES_MAX: u64 = 1 << 20;

pub struct Reader {
    csv: csv::Reader<Utf8Stream>,
    /// The current record. `None` only while the next one is being read.
    record: Option<StringRecord>,
    dialect: Dialect,
    layout: Layout,
    pub names: Vec<String>,
    /// Whether the header has a space after each separator, in which case spaces around cells are trimmed.
    is_padded: bool,
    /// The first line of the current record, counted from 1.
    pub line: u64,
    /// The lines so far that ended with a bare CR inside quotes, which the parser does not count.
    quoted_returns: u64,
    /// Whether the current record is valid Unicode. If not, it is read as Latin-1.
    pub is_unicode: bool,
    /// Whether text follows a closing quote in the current record, which may then have swallowed other rows.
    pub has_stray_quote: bool,
    /// Each kind of text that was left out, with its first line and its number of rows.
    omissions: BTreeMap<&'static str, (u64, u64)>,
}

impl Reader {
    pub fn open(path: &Path, is_expected: impl Fn(&str) -> bool) -> Result<Self, String> {
        Self::new(open_file(path)?, &Dialect::default(), is_expected)
    }

    /// Reads up to the first row. The header is the first row with the most names that `is_expected` accepts.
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
            Self::at_start(Box::new(start.clone()), dialect, layout)
        };
        let layout = Layout::detect(dialect, &open_start, is_expected)?;
        Self::before_first_row(Box::new(start.chain(source)), dialect, layout)
    }

    /// Returns another reader for the same file, positioned before the first row.
    pub fn reopen(&self, path: &Path) -> Result<Self, String> {
        Self::before_first_row(open_file(path)?, &self.dialect, self.layout)
    }

    fn at_start(source: Source, dialect: &Dialect, layout: Layout) -> Result<Self, String> {
        let stream =
            Utf8Stream::new(source, dialect, layout.separator()).map_err(|error| error.to_string())?;
        let csv = csv::ReaderBuilder::new()
            .delimiter(layout.separator())
            .quoting(dialect.quote.is_some())
            .quote(dialect.quote.unwrap_or(b'"'))
            .escape(dialect.escape)
            .terminator(Terminator::Any(b'\n'))
            .has_headers(false)
            .flexible(true)
            .from_reader(stream);

        Ok(Self {
            csv,
            record: None,
            dialect: dialect.clone(),
            layout,
            names: Vec::new(),
            is_padded: false,
            line: 0,
            quoted_returns: 0,
            is_unicode: true,
            has_stray_quote: false,
            omissions: BTreeMap::new(),
        })
    }

    fn before_first_row(source: Source, dialect: &Dialect, layout: Layout) -> Result<Self, String> {
        let reader = Self::at_start(source, dialect, layout)?;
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
        for _ in 0..rows_above_header {
            reader.read_record()?;
            if !reader.field(0).starts_with("sep=") {
                reader.note_omission("text above the header");
            }
        }
        reader.read_record()?;

        let mut names: Vec<String> = reader.fields().map(|name| name.trim().to_owned()).collect();
        while names.last().is_some_and(String::is_empty) {
            names.pop();
        }
        let is_padded = names.len() > 1
            && reader
                .fields()
                .take(names.len())
                .skip(1)
                .all(|name| name.starts_with(' '));

        if reader.fields().any(|name| name != name.trim()) {
            reader.note_omission("the spaces around the names of columns");
        }

        Ok(Self {
            names,
            is_padded,
            ..reader
        })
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
            if self.names.len() > 1 && self.looks_like_comment() {
                self.note_omission("a comment");
                continue;
            }
            if self.line == 1 && self.text().len() == "sep=,".len() && self.text().starts_with(b"sep=") {
                continue;
            }

            if self.is_padded {
                self.note_omission(
                    "the spaces and quotes around cells, because the header has such spaces too",
                );
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// Returns whether the row is one cell that starts like a comment, or like the fence of a Markdown block.
    pub(super) fn looks_like_comment(&self) -> bool {
        self.cells() == 1 && (self.field(0).starts_with('#') || self.field(0).starts_with("```"))
    }

    /// Records that `what` is left out of the current row.
    pub fn note_omission(&mut self, what: &'static str) {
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
        let field = self
            .record
            .as_ref()
            .and_then(|record| record.get(column))
            .unwrap_or_default();
        if !self.is_padded {
            return field;
        }

        // The parser does not recognize a quote after a space.
        let field = field.trim_matches(' ');
        let quote = self.dialect.quote.map(char::from);
        quote
            .and_then(|quote| field.strip_prefix(quote)?.strip_suffix(quote))
            .unwrap_or(field)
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

    pub fn is_short(&self) -> bool {
        self.cells() < self.names.len()
    }

    /// Returns whether the row has surplus cells. Blank ones do not count.
    pub fn is_long(&self) -> bool {
        self.fields()
            .skip(self.names.len())
            .any(|cell| !cell.trim().is_empty())
    }

    pub(super) fn fields(&self) -> impl Iterator<Item = &str> {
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
            self.has_stray_quote = self.csv.get_mut().quotes.take_strays_before(end);

            let record = StringRecord::from_byte_record(bytes);
            self.is_unicode = record.is_ok();
            let record = record.unwrap_or_else(|error| error.into_byte_record().iter().map(decode).collect());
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
        self.line = self.csv.position().line() + self.quoted_returns - inner_line_feeds as u64;
        let after_returns = record.as_slice().split(|byte| *byte == b'\r').skip(1);
        self.quoted_returns += after_returns.filter(|rest| !rest.starts_with(b"\n")).count() as u64;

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
    Ok(Box::new(File::open(path).map_err(|error| error.to_string())?))
}

/// Decodes UTF-8, falling back to Latin-1. Excel's plain CSV uses a Windows code page. Latin-1 is right for
/// most of western Europe, and keeps distinct strings distinct everywhere else.
fn decode(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    }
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
