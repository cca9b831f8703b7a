//! The layout of segment headers and frames on disk.

use alloc::vec::Vec;

use crate::files::{FileError, Files};
use crate::read::DamageReport;

/// The alignment of frames.
pub const PAGE_BYTES: usize = 4096;
/// The offset of a segment's first frame, which follows the two segment headers.
pub const FRAMES_BEGIN: usize = 2 * PAGE_BYTES;

const MAGIC: &[u8; 8] = b"CWJRNL\x01\0";
const SEGMENT_HEADER_BYTES: usize = 36;
const FRAME_HEADER_BYTES: usize = 20;
/// The most known losses that fit in a header. Any others are reported on every start until their segments
/// are retired.
const KNOWN_RANGES_MAX: usize = 200;
const KNOWN_SEGMENTS_MAX: usize = 100;

/// The header of a segment. Its layout on disk is:
///
/// | bytes | content |
/// |---|---|
/// | 8 | `CWJRNL`, and the version of the format |
/// | 8 | `first` |
/// | 8 | `synced` |
/// | 4 | `salt` |
/// | 4 | 1 if there are `known_losses`, else 0 |
/// | 4 | crc32c of all fields above |
///
/// The known losses follow, if there are any:
///
/// | bytes | content |
/// |---|---|
/// | 4 | crc32c of the fields below |
/// | 1 | the number of damaged ranges |
/// | 1 | the number of lost segments |
/// | 16 each | the first and the last batch of each range |
/// | 8 each | the segments |
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentHeader {
    /// The sequence number of the first batch in the segment.
    pub first: u64,
    /// All batches up to this sequence number were synced when the header was written.
    pub synced: u64,
    /// The seed for the checksums of all frames in the segment.
    pub salt: u32,
    /// The losses in earlier segments that the store has handled.
    pub known_losses: Option<DamageReport>,
}

impl SegmentHeader {
    /// Encodes the header as a page. Every segment starts with two copies.
    pub fn page(&self) -> [u8; PAGE_BYTES] {
        let mut page = [0; PAGE_BYTES];
        page[..8].copy_from_slice(MAGIC);
        page[8..16].copy_from_slice(&self.first.to_le_bytes());
        page[16..24].copy_from_slice(&self.synced.to_le_bytes());
        page[24..28].copy_from_slice(&self.salt.to_le_bytes());
        page[28..32].copy_from_slice(&u32::from(self.known_losses.is_some()).to_le_bytes());

        let checksum = crc32c::crc32c(&page[..32]);
        page[32..SEGMENT_HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());

        if let Some(losses) = self.known_losses.as_ref().map(encode_losses) {
            page[SEGMENT_HEADER_BYTES..][..losses.len()].copy_from_slice(&losses);
        }
        page
    }

    /// Parses the header at the start of a segment. If both copies are valid, the second wins, because it is
    /// newer.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let copies = bytes.chunks(PAGE_BYTES).take(2).filter_map(Self::read_page);
        copies.reduce(|first, second| Self {
            known_losses: second.known_losses.or(first.known_losses),
            ..second
        })
    }

    fn read_page(page: &[u8]) -> Option<Self> {
        let (page, rest) = page.split_first_chunk::<SEGMENT_HEADER_BYTES>()?;
        let is_intact = page.starts_with(MAGIC) && crc32c::crc32c(&page[..32]) == u32_at(page, 32);
        if !is_intact {
            return None;
        }

        let has_losses = u32_at(page, 28) != 0;
        Some(Self {
            first: u64_at(page, 8),
            synced: u64_at(page, 16),
            salt: u32_at(page, 24),
            known_losses: if has_losses { decode_losses(rest) } else { None },
        })
    }
}

fn encode_losses(losses: &DamageReport) -> Vec<u8> {
    let ranges = losses.damaged.iter().take(KNOWN_RANGES_MAX);
    let segments = losses.lost_segments.iter().take(KNOWN_SEGMENTS_MAX);

    let mut bytes = Vec::from([ranges.len() as u8, segments.len() as u8]);
    for (from, through) in ranges {
        bytes.extend(from.to_le_bytes());
        bytes.extend(through.to_le_bytes());
    }
    for segment in segments {
        bytes.extend(segment.to_le_bytes());
    }

    [&crc32c::crc32c(&bytes).to_le_bytes()[..], &bytes].concat()
}

fn decode_losses(bytes: &[u8]) -> Option<DamageReport> {
    let ([.., range_count, segment_count], rest) = bytes.split_first_chunk::<6>()?;
    let (ranges, rest) = rest.split_at_checked(16 * usize::from(*range_count))?;
    let segments = rest.get(..8 * usize::from(*segment_count))?;

    let is_intact = crc32c::crc32c(&bytes[4..6 + ranges.len() + segments.len()]) == u32_at(bytes, 0);
    is_intact.then(|| DamageReport {
        damaged: ranges
            .chunks(16)
            .map(|range| (u64_at(range, 0), u64_at(range, 8)))
            .collect(),
        lost_segments: segments.chunks(8).map(|segment| u64_at(segment, 0)).collect(),
        torn: None,
    })
}

/// The header of a frame. It is stored twice: before the payload, and at the very end of the frame's last
/// page.
///
/// | bytes | content |
/// |---|---|
/// | 4 | `payload_bytes` |
/// | 4 | `payload_checksum`: crc32c, starting from the segment's salt |
/// | 8 | `sequence` |
/// | 4 | crc32c of all fields above, starting from the salt |
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameHeader {
    /// The sequence number of the batch. A seal has the number of the next batch.
    pub sequence: u64,
    payload_bytes: u32,
    payload_checksum: u32,
}

impl FrameHeader {
    fn encode(sequence: u64, payload: &[u8], salt: u32) -> [u8; FRAME_HEADER_BYTES] {
        let payload_bytes = u32::try_from(payload.len()).expect("a batch has less than 4 GiB");
        let mut bytes = [0; FRAME_HEADER_BYTES];
        bytes[..4].copy_from_slice(&payload_bytes.to_le_bytes());
        bytes[4..8].copy_from_slice(&crc32c::crc32c_append(salt, payload).to_le_bytes());
        bytes[8..16].copy_from_slice(&sequence.to_le_bytes());

        let checksum = crc32c::crc32c_append(salt, &bytes[..16]);
        bytes[16..].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    fn read(bytes: &[u8], salt: u32) -> Option<Self> {
        let bytes = bytes.first_chunk::<FRAME_HEADER_BYTES>()?;
        let is_intact = crc32c::crc32c_append(salt, &bytes[..16]) == u32_at(bytes, 16);
        is_intact.then(|| Self {
            payload_bytes: u32_at(bytes, 0),
            payload_checksum: u32_at(bytes, 4),
            sequence: u64_at(bytes, 8),
        })
    }

    /// Returns whether the frame is empty, and so proves that all earlier batches were synced.
    pub fn is_seal(&self) -> bool {
        self.payload_bytes == 0
    }

    pub fn frame_bytes(&self) -> usize {
        frame_bytes(self.payload_bytes as usize)
    }

    /// Returns the payload of the frame at offset `at`, if it is complete and its checksum matches. A frame
    /// with truncated padding is also invalid: the disk was full, and the journal rejected the batch.
    pub fn payload<'a>(&self, segment: &'a [u8], at: usize, salt: u32) -> Option<&'a [u8]> {
        let frame = segment.get(at..at + self.frame_bytes())?;
        let payload = &frame[FRAME_HEADER_BYTES..FRAME_HEADER_BYTES + self.payload_bytes as usize];
        (crc32c::crc32c_append(salt, payload) == self.payload_checksum).then_some(payload)
    }
}

fn frame_bytes(payload_bytes: usize) -> usize {
    (payload_bytes + 2 * FRAME_HEADER_BYTES).next_multiple_of(PAGE_BYTES)
}

/// Returns all readable frame headers of a segment with the offsets of their frames, ordered by offset.
///
/// An offset can have several headers: one from an incomplete batch, and one from the seal that the batch was
/// overwriting.
pub fn frame_headers(segment: &[u8], salt: u32) -> Vec<(usize, FrameHeader)> {
    let mut found = Vec::new();
    let pages = (0..).step_by(PAGE_BYTES).zip(segment.chunks(PAGE_BYTES));
    for (at, page) in pages.skip(FRAMES_BEGIN / PAGE_BYTES) {
        if let Some(header) = FrameHeader::read(page, salt) {
            found.push((at, header));
        }

        // The second copy ends its frame, so the frame's size leads back to the start.
        if let Some(tail) = page.get(PAGE_BYTES - FRAME_HEADER_BYTES..)
            && let Some(header) = FrameHeader::read(tail, salt)
            && let Some(start) = (at + PAGE_BYTES).checked_sub(header.frame_bytes())
        {
            found.push((start, header));
        }
    }

    // An intact frame was found twice.
    found.sort_unstable_by_key(|(at, head)| (*at, head.sequence, head.is_seal(), head.payload_checksum));
    found.dedup();
    found
}

/// The frame that is being written. Its buffer is reused for each batch.
#[derive(Clone, Debug, Default)]
pub struct Frame {
    bytes: Vec<u8>,
    payload_bytes: usize,
}

impl Frame {
    /// Replaces the payload with the bytes that `fill` appends.
    pub fn fill(&mut self, fill: impl FnOnce(&mut Vec<u8>)) {
        self.bytes.clear();
        self.bytes.resize(FRAME_HEADER_BYTES, 0);
        fill(&mut self.bytes);
        self.payload_bytes = self.bytes.len() - FRAME_HEADER_BYTES;
    }

    /// Adds both frame headers and writes the frame to the file at offset `at`.
    pub fn write(
        &mut self,
        files: &mut impl Files,
        (name, at): (&str, u64),
        sequence: u64,
        salt: u32,
    ) -> Result<(), FileError> {
        // A frame that is written again may still have its padding.
        self.bytes.truncate(FRAME_HEADER_BYTES + self.payload_bytes);
        let head = FrameHeader::encode(sequence, &self.bytes[FRAME_HEADER_BYTES..], salt);
        self.bytes[..FRAME_HEADER_BYTES].copy_from_slice(&head);

        if frame_bytes(self.payload_bytes) == PAGE_BYTES {
            return files.write_page(name, at, &self.bytes, &head);
        }

        self.bytes.resize(frame_bytes(self.payload_bytes), 0);
        *self
            .bytes
            .last_chunk_mut()
            .expect("a frame has room for its headers") = head;
        files.write(name, at, &self.bytes)
    }

    pub fn len(&self) -> u64 {
        frame_bytes(self.payload_bytes) as u64
    }
}

/// Encodes the header of a seal: the empty frame that proves that all batches before `next` were synced.
pub fn seal(next: u64, salt: u32) -> [u8; FRAME_HEADER_BYTES] {
    FrameHeader::encode(next, &[], salt)
}

/// Returns `head` and `tail` with zero padding between them.
#[inline]
pub fn padded<const BYTES: usize>(head: &[u8], tail: &[u8]) -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    bytes[..head.len()].copy_from_slice(head);
    bytes[BYTES - tail.len()..].copy_from_slice(tail);
    bytes
}

pub fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"))
}

pub fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("8 bytes"))
}
