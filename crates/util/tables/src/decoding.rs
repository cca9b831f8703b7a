//! Turns the bytes of a file into UTF-8.

use std::io::{self, BufRead, Cursor, Read};

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_rw::{DecodingReader, MalformedError};

const BOM_BYTES_MAX: u64 = 3;

pub type Source = Box<dyn Read + Send>;

/// A byte order mark overrides `encoding`. UTF-8 is passed on unchecked, so that an invalid row keeps its bytes.
pub fn decoded(mut file: Source, encoding: &'static Encoding) -> io::Result<Source> {
    let mut start = Vec::new();
    file.by_ref().take(BOM_BYTES_MAX).read_to_end(&mut start)?;
    let (encoding, bom_bytes) = Encoding::for_bom(&start).unwrap_or((encoding, 0));
    let rest = Cursor::new(start.split_off(bom_bytes)).chain(file);

    if encoding == UTF_8 {
        return Ok(Box::new(rest));
    }
    let reader = DecodingReader::new(
        io::BufReader::new(rest),
        encoding.new_decoder_without_bom_handling(),
    );
    Ok(Box::new(MarksInvalid(reader)))
}

/// Yields `\xff` for bytes that the encoding does not have. UTF-8 never has that byte, so its row is refused,
/// whereas a replacement character would be stored.
struct MarksInvalid<R>(DecodingReader<R>);

impl<R: BufRead> Read for MarksInvalid<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer) {
            Err(error) if MalformedError::wrapped_in(&error).is_some() => (&b"\xff"[..]).read(buffer),
            result => result,
        }
    }
}
