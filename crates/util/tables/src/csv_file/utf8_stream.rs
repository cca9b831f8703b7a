//! A stream that converts UTF-16 to UTF-8 and ends every line, including the last, with a line feed.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};

use super::quotes::Quotes;

/// Keeps an unclosed quote from pulling the rest of the file into memory.
const ROW_BYTES_MAX: usize = 4 << 20;

type ByteOrder = fn([u8; 2]) -> u16;

pub struct Utf8Stream {
    file: BufReader<File>,
    /// `None` unless the file is UTF-16.
    unit_of: Option<ByteOrder>,
    converted: Vec<u8>,
    position: usize,
    follows_carriage_return: bool,
    has_last_line_feed: bool,
    row_bytes: usize,
    pub row_bytes_max: usize,
    pub quotes: Quotes,
    /// Whether the last read hit the end of the file or the row size limit.
    pub is_exhausted: bool,
}

impl Utf8Stream {
    pub fn new(file: File, separator: u8) -> io::Result<Self> {
        let mut file = BufReader::new(file);
        let (mark_bytes, unit_of): (_, Option<ByteOrder>) = match file.fill_buf()? {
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
            unit_of,
            converted: Vec::new(),
            position: 0,
            follows_carriage_return: false,
            has_last_line_feed: false,
            row_bytes: 0,
            row_bytes_max: ROW_BYTES_MAX,
            quotes: Quotes::new(separator),
            is_exhausted: false,
        })
    }

    pub const fn begin_row(&mut self) {
        self.row_bytes = 0;
    }

    fn convert_more(&mut self) -> io::Result<()> {
        const CHUNK_BYTES: u64 = 8 << 10;
        self.converted.clear();
        self.position = 0;
        if self
            .file
            .by_ref()
            .take(CHUNK_BYTES)
            .read_to_end(&mut self.converted)?
            == 0
        {
            self.converted.push(b'\n');
            self.has_last_line_feed = true;
        } else if let Some(unit_of) = self.unit_of {
            // The two units of a surrogate pair must be decoded together.
            if self
                .converted
                .last_chunk()
                .is_some_and(|last| (0xd800..0xdc00).contains(&unit_of(*last)))
            {
                self.file.by_ref().take(2).read_to_end(&mut self.converted)?;
            }
            let units = Vec::from_iter(self.converted.as_chunks().0.iter().copied().map(unit_of));
            self.converted = String::from_utf16_lossy(&units).into_bytes();
        }
        if self.follows_carriage_return || self.converted.contains(&b'\r') {
            self.converted.retain_mut(|byte| {
                let is_second_half =
                    std::mem::replace(&mut self.follows_carriage_return, *byte == b'\r') && *byte == b'\n';
                if *byte == b'\r' {
                    *byte = b'\n';
                }
                !is_second_half
            });
        }
        Ok(())
    }
}

impl Read for Utf8Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.position == self.converted.len() && !self.has_last_line_feed {
            self.convert_more()?;
        }
        let bytes = if self.row_bytes > self.row_bytes_max {
            0
        } else {
            (&self.converted[self.position..]).read(buffer)?
        };
        self.quotes.scan(&buffer[..bytes]);
        self.position += bytes;
        self.row_bytes += bytes;
        self.is_exhausted = bytes == 0;
        Ok(bytes)
    }
}
