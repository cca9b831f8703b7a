//! A stream that converts UTF-16 to UTF-8 and ends every row, including the last, with a line feed.

use std::io::{self, BufRead, BufReader, Read};

use encoding_rs::{UTF_16BE, UTF_16LE};

use super::layout::Dialect;
use super::quotes::Quotes;
use crate::decoding::Decoding;

/// Keeps an unclosed quote from pulling the rest of the file into memory.
const ROW_BYTES_MAX: usize = 4 << 20;

/// Each cell takes memory, even an empty one.
pub const CELLS_MAX: usize = 1_000_000;

const CHUNK_BYTES: u64 = 8 << 10;

pub type Source = Box<dyn Read + Send>;

pub struct Utf8Stream {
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
    /// Whether the last read hit the end of the file or the row size limit.
    pub is_exhausted: bool,
}

impl Utf8Stream {
    pub fn new(file: Source, dialect: &Dialect, separator: u8) -> io::Result<Self> {
        Ok(Self {
            file: in_utf8(file)?,
            converted: Vec::new(),
            position: 0,
            has_last_line_feed: false,
            kept: Vec::new(),
            kept_from: 0,
            row_start: 0,
            row_bytes: 0,
            row_bytes_max: ROW_BYTES_MAX,
            quotes: Quotes::new(dialect, separator),
            is_exhausted: false,
        })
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

    /// Replaces `converted` with the next chunk of the file, or with a last line feed at its end.
    fn convert_more(&mut self) -> io::Result<()> {
        self.converted.clear();
        self.position = 0;

        let mut chunk = self.file.by_ref().take(CHUNK_BYTES);
        if chunk.read_to_end(&mut self.converted)? == 0 {
            self.converted.push(b'\n');
            self.has_last_line_feed = true;
        }

        self.quotes.scan(&mut self.converted);
        Ok(())
    }
}

/// Drops the byte order mark of `file`, and decodes it if it is UTF-16.
fn in_utf8(file: Source) -> io::Result<Source> {
    let mut file = BufReader::new(file);
    // Without a byte order mark, UTF-16 shows in the zero bytes of its ASCII characters.
    Ok(match file.fill_buf()? {
        [0xef, 0xbb, 0xbf, ..] => {
            file.consume(3);
            Box::new(file)
        }
        [0xff, 0xfe, ..] | [_, 0, _, 0, ..] => Box::new(Decoding::new(file, UTF_16LE)),
        [0xfe, 0xff, ..] | [0, _, 0, _, ..] => Box::new(Decoding::new(file, UTF_16BE)),
        _ => Box::new(file),
    })
}

impl Read for Utf8Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.position == self.converted.len() && !self.has_last_line_feed {
            self.convert_more()?;
        }

        // To the parser, a row that is too long looks like the end of the file.
        let bytes = if self.row_bytes > self.row_bytes_max || self.quotes.separators > CELLS_MAX {
            0
        } else {
            (&self.converted[self.position..]).read(buffer)?
        };

        self.kept.extend_from_slice(&buffer[..bytes]);
        self.position += bytes;
        self.row_bytes += bytes;
        self.is_exhausted = bytes == 0;
        Ok(bytes)
    }
}
