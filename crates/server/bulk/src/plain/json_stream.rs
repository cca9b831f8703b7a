//! Splits JSON into its objects, whether they are the elements of arrays or follow one another.

use std::io::{BufRead, BufReader};

use anyhow::{Result, anyhow, bail, ensure};
use cartwheel_tables::decoding::Source;

use super::ROW_BYTES_MAX;

#[derive(Clone, Copy)]
enum Place {
    Outside,
    ArrayStart,
    AfterElement,
    AfterComma,
}

pub struct JsonStream {
    text: BufReader<Source>,
    place: Place,
    pub bytes_read: u64,
}

impl JsonStream {
    pub const fn new(text: BufReader<Source>) -> Self {
        Self {
            text,
            place: Place::Outside,
            bytes_read: 0,
        }
    }

    /// Returns the next object. Only its brackets are checked.
    pub fn next(&mut self) -> Result<Option<Vec<u8>>> {
        use Place::{AfterComma, AfterElement, ArrayStart, Outside};

        loop {
            self.place = match (self.place, self.fill()?.first().copied()) {
                (Outside, None) => return Ok(None),
                (_, None) => bail!("the file is truncated: it ends inside an array"),
                (place, Some(byte)) if byte.is_ascii_whitespace() => place,
                (Outside, Some(b'{')) => return self.read_object().map(Some),
                (ArrayStart | AfterComma, Some(b'{')) => {
                    self.place = AfterElement;
                    return self.read_object().map(Some);
                }
                (Outside, Some(b'[')) => ArrayStart,
                (AfterElement, Some(b',')) => AfterComma,
                (ArrayStart | AfterElement | AfterComma, Some(b']')) => Outside,
                (AfterElement, _) => bail!("invalid JSON: expected a comma or `]` before this row"),
                _ => bail!("expected a JSON object for each row"),
            };
            self.consume(1);
        }
    }

    fn read_object(&mut self) -> Result<Vec<u8>> {
        let mut object = Vec::new();
        let mut nesting = Nesting::default();
        loop {
            let bytes = self.fill()?;
            ensure!(
                !bytes.is_empty(),
                "incomplete JSON: the file is truncated, or an object is not closed"
            );

            let end = bytes.iter().position(|byte| nesting.ends_with(*byte));
            let count = end.map_or(bytes.len(), |end| end + 1);
            object.extend_from_slice(&bytes[..count]);
            self.consume(count);
            ensure!(
                object.len() <= ROW_BYTES_MAX,
                "the object has more than {ROW_BYTES_MAX} bytes; if the rows are an array in it, as in GeoJSON, \
                 extract that with `jq`"
            );
            if end.is_some() {
                return Ok(object);
            }
        }
    }

    fn fill(&mut self) -> Result<&[u8]> {
        self.text
            .fill_buf()
            .map_err(|error| anyhow!("cannot read: {error}"))
    }

    fn consume(&mut self, bytes: usize) {
        self.text.consume(bytes);
        self.bytes_read += bytes as u64;
    }
}

#[derive(Default)]
struct Nesting {
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl Nesting {
    /// Returns whether `byte` closes the outermost object.
    fn ends_with(&mut self, byte: u8) -> bool {
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' => self.is_escaped = self.is_in_string,
            b'"' => self.is_in_string = !self.is_in_string,
            b'{' if !self.is_in_string => self.depth += 1,
            b'}' if !self.is_in_string => self.depth -= 1,
            _ => {}
        }
        self.depth == 0
    }
}
