//! A stream that ends every row, including the last, with a line feed, and stops at one that is too large.

use std::io::{self, Read};

use super::layout::Dialect;
use super::quotes::Quotes;
use crate::decoding::Source;

/// Keeps an unclosed quote from pulling the rest of the file into memory.
const ROW_BYTES_MAX: usize = 4 << 20;

/// The maximum number of cells in a row. Each takes memory, even an empty one.
pub const CELLS_MAX: usize = 1_000_000;

const CHUNK_BYTES: u64 = 8 << 10;

pub struct RowStream {
    file: Source,
    converted: Vec<u8>,
    /// The number of bytes in `converted` that have been read.
    position: usize,
    has_last_line_feed: bool,
    /// The bytes that have been read from the offset `kept_from` on, which include the current row.
    kept: Vec<u8>,
    kept_from: u64,
    row_start: u64,
    row_bytes: usize,
    pub row_bytes_max: usize,
    pub quotes: Quotes,
    /// Whether the stream has ended at a row that is too large or has no end. The parser may not have seen any of it.
    pub is_cut: bool,
}

impl RowStream {
    pub fn new(file: Source, dialect: &Dialect, separator: u8) -> Self {
        Self {
            file,
            converted: Vec::new(),
            position: 0,
            has_last_line_feed: false,
            kept: Vec::new(),
            kept_from: 0,
            row_start: 0,
            row_bytes: 0,
            row_bytes_max: ROW_BYTES_MAX,
            quotes: Quotes::new(dialect, separator),
            is_cut: false,
        }
    }

    /// Notes that the next row starts at `offset`.
    pub fn begin_row(&mut self, offset: u64) {
        self.row_start = offset;
        self.row_bytes = 0;
        self.quotes.separators = 0;

        if offset - self.kept_from > CHUNK_BYTES {
            self.kept.drain(..(offset - self.kept_from) as usize);
            self.kept_from = offset;
        }
    }

    /// Returns the current row, which ends at `offset`.
    pub fn row_until(&self, offset: u64) -> &[u8] {
        &self.kept[(self.row_start - self.kept_from) as usize..(offset - self.kept_from) as usize]
    }

    /// Replaces `converted` with the next chunks of the file, up to one in which a row ends. So the parser never
    /// makes its own copies of a row that turns out to be too large.
    fn convert_more(&mut self) -> io::Result<()> {
        self.converted = Vec::new();
        self.position = 0;

        let rows = self.quotes.rows;
        while self.quotes.rows == rows && !self.has_last_line_feed && !self.is_row_too_large() {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES as usize);
            if self.file.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk)? == 0 {
                chunk.push(b'\n');
                self.has_last_line_feed = true;
            }
            self.quotes.scan(&mut chunk);
            self.converted.append(&mut chunk);
        }

        let has_no_end = self.quotes.rows == rows && !self.converted.is_empty();
        if has_no_end || self.is_row_too_large() {
            self.is_cut = true;
            self.converted = Vec::new();
        }
        Ok(())
    }

    /// The last chunk may belong to the next rows, so it does not count.
    fn is_row_too_large(&self) -> bool {
        self.row_bytes + self.converted.len() > self.row_bytes_max + CHUNK_BYTES as usize
            || self.quotes.separators > CELLS_MAX
    }
}

impl Read for RowStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // To the parser, a cut looks like the end of the file.
        while self.position == self.converted.len() && !self.has_last_line_feed && !self.is_cut {
            self.convert_more()?;
        }

        let bytes = (&self.converted[self.position..]).read(buffer)?;
        self.kept.extend_from_slice(&buffer[..bytes]);
        self.position += bytes;
        self.row_bytes += bytes;
        Ok(bytes)
    }
}
