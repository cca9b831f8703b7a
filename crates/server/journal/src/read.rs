//! Journal replay, and detection of missing batches.

use alloc::format;
use alloc::vec::Vec;
use core::fmt;

use crate::files::{FileError, Files};
use crate::format::{FRAMES_BEGIN, SegmentHeader, frame_headers};
use crate::segments::{self, Span, name};

/// What was missing from a journal when it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DamageReport {
    /// Ranges (first and last sequence number) of batches that were synced and cannot be read.
    pub damaged: Vec<(u64, u64)>,
    /// Segments that are missing, or cannot be read at all.
    pub lost_segments: Vec<u64>,
    /// The last batch, if it is incomplete. Usually the node lost power while writing it, and it was never
    /// acknowledged as durable. It may also have been durable and then corrupted immediately.
    pub torn: Option<u64>,
}

impl DamageReport {
    /// Returns whether synced batches are missing, in which case the store has lost acknowledged writes.
    pub fn is_loss(&self) -> bool {
        !self.damaged.is_empty() || !self.lost_segments.is_empty()
    }

    pub(crate) fn without(mut self, known: &Self) -> Self {
        self.lost_segments
            .retain(|lost| !known.lost_segments.contains(lost));

        // Removing a known range leaves the parts before and after it, either of which may be empty.
        for &(first, last) in &known.damaged {
            let around =
                |(from, through): (u64, u64)| [(from, through.min(first - 1)), (from.max(last + 1), through)];
            self.damaged = self
                .damaged
                .into_iter()
                .flat_map(around)
                .filter(|(from, through)| from <= through)
                .collect();
        }
        self
    }
}

impl fmt::Display for DamageReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let damaged = self.damaged.iter();
        let damaged = damaged.map(|(from, through)| format!("batches {from} to {through} are damaged"));
        let lost = self
            .lost_segments
            .iter()
            .map(|lost| format!("{} is missing or unreadable", name(*lost)));
        let torn = self.torn.iter().map(|torn| format!("batch {torn} is incomplete"));
        f.write_str(&damaged.chain(lost).chain(torn).collect::<Vec<_>>().join(", "))
    }
}

pub struct Replay {
    /// All damage, including the known losses.
    pub report: DamageReport,
    pub known_losses: DamageReport,
    /// The sequence number of the next batch.
    pub next: u64,
    /// The payload of the batch before `next`, if it can be read.
    pub last: Option<Vec<u8>>,
    /// The highest segment number that was ever used.
    pub newest: u64,
    /// The oldest segment that is still needed.
    pub oldest: u64,
    /// The number of bytes in use in all segments.
    pub bytes: u64,
}

/// Passes all readable batches to `take`, in order.
pub fn replay(files: &impl Files, mut take: impl FnMut(u64, &[u8])) -> Result<Replay, FileError> {
    let span = Span::read(files)?;
    let mut present = segments::list(files)?;
    // The file of a retired segment may still exist.
    present.retain(|segment| span.is_none_or(|span| *segment >= span.oldest));

    let required = span.map(|span| span.oldest..=span.newest).into_iter().flatten();
    let mut report = DamageReport {
        lost_segments: required.filter(|segment| !present.contains(segment)).collect(),
        ..DamageReport::default()
    };

    let mut headers = Vec::new();
    for &segment in &present {
        match SegmentHeader::read(&files.read(&name(segment), 0..FRAMES_BEGIN as u64)?) {
            Some(header) => headers.push((segment, header)),
            None => report.lost_segments.push(segment),
        }
    }

    let newest_present = present.last().copied().unwrap_or(0);
    let (oldest, newest) = match span {
        Some(span) => (span.oldest, span.newest.max(newest_present)),
        None => (present.first().copied().unwrap_or(1), newest_present),
    };
    let mut replayed = Replay {
        next: headers.first().map_or(1, |(_, header)| header.first),
        last: None,
        newest,
        oldest,
        bytes: 0,
        known_losses: headers
            .iter()
            .rev()
            .find_map(|(_, header)| header.known_losses.clone())
            .unwrap_or_default(),
        report,
    };

    for (index, (segment, header)) in headers.iter().enumerate() {
        let end = headers.get(index + 1).map(|(_, next)| next.first);
        let bytes = files.read(&name(*segment), 0..u64::MAX)?;
        replayed.bytes += replayed.read_segment(&bytes, header, end, &mut take);
    }
    Ok(replayed)
}

impl Replay {
    /// Replays one segment and returns the number of bytes in use. `end` is the first sequence number of the
    /// next segment.
    fn read_segment(
        &mut self,
        bytes: &[u8],
        header: &SegmentHeader,
        end: Option<u64>,
        take: &mut impl FnMut(u64, &[u8]),
    ) -> u64 {
        self.next = header.first;
        self.report.torn = None;

        let mut at = FRAMES_BEGIN;
        let mut last = None;
        for (begin, frame_header) in frame_headers(bytes, header.salt) {
            // After a failed write or a restart, the journal writes its last batch again at the start of a
            // new segment. Only that copy counts.
            let is_superseded = end.is_some_and(|end| frame_header.sequence >= end);
            let is_already_passed = begin < at || frame_header.sequence < self.next;
            if is_superseded || is_already_passed {
                continue;
            }

            // The journal wrote this frame, so it had synced all batches before it.
            self.require_synced_before(frame_header.sequence);
            if frame_header.is_seal() {
                continue;
            }

            let Some(payload) = frame_header.payload(bytes, begin, header.salt) else {
                self.report.torn = Some(frame_header.sequence);
                continue;
            };
            take(frame_header.sequence, payload);
            self.next = frame_header.sequence + 1;
            self.report.torn = None;
            at = begin + frame_header.frame_bytes();
            last = Some((frame_header.sequence, payload));
        }

        // The next segment's header, or else this one's, may prove that more batches were synced.
        self.require_synced_before(end.unwrap_or(header.synced + 1));
        self.last = match last {
            Some((sequence, payload)) if sequence + 1 == self.next => Some(payload.to_vec()),
            _ => None,
        };
        at as u64
    }

    /// Reports the batches that are missing before `sequence` as damaged, because all of them were synced.
    fn require_synced_before(&mut self, sequence: u64) {
        if self.next < sequence {
            self.report.damaged.push((self.next, sequence - 1));
            self.next = sequence;
            self.report.torn = None;
        }
    }
}
