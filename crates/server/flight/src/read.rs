//! A segment reader that tolerates damage.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel_wire::{DecodeError, DeltaReader};

use crate::entry::{Head, RecordedInput, decode_entries};
use crate::format::{
    self, FRAME_HEAD_BYTES, FrameOutcome, MAGIC, MAGIC_1, MAGIC_2, MAGIC_3, PAYLOAD_BYTES_MAX,
};
use crate::repeated_values::ReadValues;

#[derive(Debug, thiserror::Error)]
pub enum SegmentError {
    #[error("{}: cannot be read: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
    /// The file is not a segment, or has an unsupported format version.
    #[error("{}: no flight recording of format 1 to {}", path.display(), MAGIC[7])]
    Magic { path: PathBuf },
    /// The first frame is torn or damaged, so the node and the boot are unknown.
    #[error("{}: its header is torn or damaged", path.display())]
    Head { path: PathBuf },
    /// The first frame is valid, but this release cannot decode it.
    #[error("{}: its header cannot be read: {error}", path.display())]
    Decode { path: PathBuf, error: DecodeError },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// An input and its number.
    Input(u64, Box<RecordedInput>),
    /// A one-line description of a damaged frame. Later frames are still readable.
    Damage(String),
    /// A one-line description of unreadable bytes at the end of the segment, caused by a torn frame (as after
    /// a `kill -9`) or a damaged length.
    Torn(String),
}

/// An iterator over the inputs in one file of a recording.
#[derive(Debug)]
pub struct Segment {
    pub head: Head,
    path: PathBuf,
    bytes: Bytes,
    offset: usize,
    /// The large values read so far, or `None` for a segment in format 1.
    values: Option<ReadValues>,
    deltas: DeltaReader,
    /// The inputs of the last frame that have not been returned yet.
    remaining: VecDeque<(u64, RecordedInput)>,
}

impl Segment {
    pub fn open(path: &Path) -> Result<Self, SegmentError> {
        let bytes = fs::read(path).map_err(|error| SegmentError::Io {
            path: path.to_owned(),
            error,
        })?;
        Self::of(path, bytes.into())
    }

    /// Reads a segment from memory. `path` is only used in messages.
    pub fn of(path: &Path, bytes: Bytes) -> Result<Self, SegmentError> {
        let (head, offset) = parse_head(path, &bytes)?;
        let values = (!bytes.starts_with(&MAGIC_1)).then(ReadValues::default);
        let deltas = DeltaReader::default();
        Ok(Self {
            head,
            path: path.to_owned(),
            bytes,
            offset,
            values,
            deltas,
            remaining: VecDeque::new(),
        })
    }
}

impl Iterator for Segment {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        if let Some((index, input)) = self.remaining.pop_front() {
            return Some(Item::Input(index, Box::new(input)));
        }

        let left = self.bytes.len() - self.offset;
        let path = self.path.display();
        match format::next(&self.bytes[self.offset..]) {
            FrameOutcome::End => None,
            FrameOutcome::Torn => {
                self.offset = self.bytes.len();
                Some(Item::Torn(format!(
                    "{path}: its last {left} bytes cannot be read"
                )))
            }
            FrameOutcome::Damaged(bytes) => {
                let damage = format!("{path}: {bytes} bytes at offset {} are damaged", self.offset);
                self.offset += bytes;
                Some(Item::Damage(damage))
            }
            FrameOutcome::Frame(plain, bytes) => {
                let start = self.offset;
                self.offset += bytes;

                let plain = match &mut self.values {
                    Some(values) => values.restore(plain),
                    None => Ok(plain),
                };
                match plain.and_then(|plain| decode_entries(self.head.since, plain, &mut self.deltas)) {
                    Ok((first, inputs)) => {
                        self.remaining = (first..).zip(inputs).collect();
                        self.next()
                    }
                    Err(error) => Some(Item::Damage(format!(
                        "{path}: {bytes} bytes at offset {start}: {error}"
                    ))),
                }
            }
        }
    }
}

/// Parses the segment header, and returns it with the offset of the next frame.
fn parse_head(path: &Path, bytes: &[u8]) -> Result<(Head, usize), SegmentError> {
    let path = || path.to_owned();
    let frames = [MAGIC, MAGIC_3, MAGIC_2, MAGIC_1]
        .iter()
        .find_map(|magic| bytes.strip_prefix(magic));
    // After a crash, a new file can end within the magic bytes.
    if frames.is_none() && !MAGIC.starts_with(bytes) {
        return Err(SegmentError::Magic { path: path() });
    }

    let Some(FrameOutcome::Frame(plain, taken)) = frames.map(format::next) else {
        return Err(SegmentError::Head { path: path() });
    };
    let head = Head::decode(plain).map_err(|error| SegmentError::Decode { path: path(), error })?;
    Ok((head, MAGIC.len() + taken))
}

/// Reads the header of a segment without loading the rest.
pub(crate) fn read_head(path: &Path) -> Result<Head, SegmentError> {
    let bytes = read_first_frame(path).map_err(|error| SegmentError::Io {
        path: path.to_owned(),
        error,
    })?;
    parse_head(path, &bytes).map(|(head, _)| head)
}

/// Reads the magic bytes and the first frame, or as much of them as the file contains.
fn read_first_frame(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let mut bytes = Vec::new();
    (&mut file)
        .take((MAGIC.len() + FRAME_HEAD_BYTES) as u64)
        .read_to_end(&mut bytes)?;

    let size = bytes
        .get(MAGIC.len()..MAGIC.len() + 4)
        .and_then(|size| size.try_into().ok());
    let size = size.map_or(0, u32::from_le_bytes).min(PAYLOAD_BYTES_MAX as u32);
    file.take(size.into()).read_to_end(&mut bytes)?;
    Ok(bytes)
}
