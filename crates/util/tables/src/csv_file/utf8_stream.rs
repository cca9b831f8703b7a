//! A stream that converts UTF-16 to UTF-8 and ends every row, including the last, with a line feed.

use std::io::{self, BufRead, BufReader, Read};
use std::ops::Range;

use super::layout::Dialect;
use super::quotes::Quotes;

/// Keeps an unclosed quote from pulling the rest of the file into memory.
const ROW_BYTES_MAX: usize = 4 << 20;

/// Each cell takes memory, even an empty one.
pub const CELLS_MAX: usize = 1_000_000;

const CHUNK_BYTES: u64 = 8 << 10;

/// Stands for a code unit that cannot be decoded, since UTF-8 never has it.
const INVALID: u8 = 0xff;

const HIGH_SURROGATES: Range<u16> = 0xd800..0xdc00;

/// Decodes a UTF-16 code unit.
type ByteOrder = fn([u8; 2]) -> u16;

pub type Source = Box<dyn Read + Send>;

pub struct Utf8Stream {
    file: BufReader<Source>,
    /// `None` unless the file is UTF-16.
    byte_order: Option<ByteOrder>,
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
        // Without a byte order mark, UTF-16 shows in the zero bytes of its ASCII characters.
        let mut file = BufReader::new(file);
        let (mark_bytes, byte_order): (_, Option<ByteOrder>) = match file.fill_buf()? {
            [0xef, 0xbb, 0xbf, ..] => (3, None),
            [0xff, 0xfe, ..] => (2, Some(u16::from_le_bytes)),
            [0xfe, 0xff, ..] => (2, Some(u16::from_be_bytes)),
            [_, 0, _, 0, ..] => (0, Some(u16::from_le_bytes)),
            [0, _, 0, _, ..] => (0, Some(u16::from_be_bytes)),
            _ => (0, None),
        };
        file.consume(mark_bytes);

        Ok(Self {
            file,
            byte_order,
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

        if self.append_from_file(CHUNK_BYTES)? == 0 {
            self.converted.push(b'\n');
            self.has_last_line_feed = true;
        } else if let Some(byte_order) = self.byte_order {
            self.decode_utf16(byte_order)?;
        }

        self.quotes.scan(&mut self.converted);
        Ok(())
    }

    fn append_from_file(&mut self, bytes_max: u64) -> io::Result<usize> {
        self.file
            .by_ref()
            .take(bytes_max)
            .read_to_end(&mut self.converted)
    }

    fn decode_utf16(&mut self, byte_order: ByteOrder) -> io::Result<()> {
        // The two units of a surrogate pair must be decoded together.
        if let Some(last) = self.converted.last_chunk()
            && HIGH_SURROGATES.contains(&byte_order(*last))
        {
            self.append_from_file(2)?;
        }

        let (pairs, half_unit) = self.converted.as_chunks();
        let mut decoded = Vec::new();
        for letter in char::decode_utf16(pairs.iter().copied().map(byte_order)) {
            match letter {
                Ok(letter) => decoded.extend(letter.encode_utf8(&mut [0; 4]).bytes()),
                Err(_) => decoded.push(INVALID),
            }
        }
        decoded.extend(half_unit.iter().map(|_| INVALID));
        self.converted = decoded;
        Ok(())
    }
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
