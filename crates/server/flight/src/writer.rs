//! The recorder's writer thread, which appends frames to segments.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, Sender};
use std::time::Duration;

use cartwheel_core::time::Now;

use crate::entry::{BootStart, Entries, Head, Origin, Values};
use crate::format::{self, FrameEncoder, MAGIC};
use crate::recorder::{BATCH_BYTES, Gauges, Limits};
use crate::repeated_values::WrittenValues;
use crate::ring::Ring;

/// The approximate number of segments in a directory. Each new one replaces the oldest.
const SEGMENTS: u32 = 16;
/// Bounded because a reader loads a whole segment into memory.
const SEGMENT_BYTES_MAX: u64 = 64 << 20;
/// Without regular syncs, the operating system would flush hundreds of megabytes in one burst and stall the
/// store's syncs.
const SYNC_STEP_BYTES: u64 = 512 << 10;
/// The writer skips syncs while more than this is queued, so that they do not cause dropped inputs.
const QUEUED_BYTES_MAX: u64 = 8 << 20;

pub(crate) fn segment_bytes(limits: Limits) -> u64 {
    (limits.bytes_max / u64::from(SEGMENTS)).clamp(1, SEGMENT_BYTES_MAX)
}

pub(crate) fn segment_span(limits: Limits) -> Option<Duration> {
    limits.age_max.map(|age| age / SEGMENTS)
}

#[derive(Debug)]
pub(crate) enum Job {
    Write(Entries),
    /// Deletes everything that has been written, and reports the result.
    Discard(Now, Sender<io::Result<()>>),
}

#[derive(Debug)]
pub(crate) struct Writer {
    ring: Ring,
    segment_bytes: u64,
    segment_span: Option<Duration>,
    file: File,
    /// The size of the current segment, in bytes.
    written: u64,
    head: Head,
    /// The number of the input that follows those written so far.
    next: u64,
    values: WrittenValues,
    content: Vec<u8>,
    encoder: FrameEncoder,
    gauges: Arc<Gauges>,
}

impl Writer {
    pub fn begin(
        dir: &Path,
        limits: Limits,
        origin: Origin,
        birth: BootStart,
        gauges: Arc<Gauges>,
    ) -> io::Result<Self> {
        let mut ring = Ring::open(dir, limits)?;
        let segment_bytes = segment_bytes(limits);
        let file = ring.begin(segment_bytes, birth.now.wall)?;

        let head = Head {
            place: 0,
            first: 0,
            since: birth.now,
            // The cluster state in it has password hashes, and is of no use without the inputs.
            birth: (origin.values != Values::None).then_some(birth),
            origin,
        };
        let mut writer = Self {
            ring,
            segment_bytes,
            segment_span: segment_span(limits),
            file,
            written: 0,
            head,
            next: 0,
            values: WrittenValues::default(),
            content: Vec::new(),
            encoder: FrameEncoder::default(),
            gauges,
        };
        writer.write_head()?;
        Ok(writer)
    }

    fn write_head(&mut self) -> io::Result<()> {
        self.written = 0;
        self.values = WrittenValues::default();
        self.write(&MAGIC)?;
        let head = format::frame(&self.head.encode());
        self.write(&head)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.ring.free_space()?;
        self.file.write_all(bytes)?;

        let steps = self.written / SYNC_STEP_BYTES;
        self.written += bytes.len() as u64;
        let ends_step = self.written / SYNC_STEP_BYTES > steps;
        if ends_step && self.gauges.queued.load(Ordering::Relaxed) <= QUEUED_BYTES_MAX {
            self.file.sync_data()?;
            drop_from_page_cache(&self.file, self.written - self.written % SYNC_STEP_BYTES);
        }

        self.ring.set_last_size(self.written)?;
        self.gauges
            .written
            .fetch_add(bytes.len() as u64, Ordering::Relaxed);
        self.update_gauges();
        Ok(())
    }

    fn update_gauges(&self) {
        // This boot has begun `place + 1` segments, and the oldest are deleted first.
        let has_rotated = self.ring.segment_count() <= self.head.place;
        self.gauges.has_rotated.store(has_rotated, Ordering::Relaxed);
        self.gauges.bytes.store(self.ring.bytes(), Ordering::Relaxed);
    }

    /// Writes `batch`. Starts a new segment if the current one is full, or if the inputs before the batch
    /// were dropped.
    fn write_frame(&mut self, mut batch: Entries) -> io::Result<()> {
        self.gauges
            .queued
            .fetch_sub(batch.bytes() as u64, Ordering::Relaxed);
        self.ring.keep_free(self.gauges.free_min.load(Ordering::Relaxed));
        let Some(began) = batch.began() else { return Ok(()) };

        // The next batches may contain deltas from this one, and must then go into the same segment. They
        // can fill half a segment, by size or by time, before the recorder forgets its bases, so leave room for them.
        let reserved = if batch.leaves_bases {
            self.segment_bytes / 2
        } else {
            0
        };
        let span = began.monotonic.since(self.head.since.monotonic);
        let is_old = |span_max| {
            span >= if batch.leaves_bases {
                span_max / 2
            } else {
                span_max
            }
        };
        let is_full = self.written + reserved >= self.segment_bytes || self.segment_span.is_some_and(is_old);
        let follows_gap = batch.first != self.next;
        // A delta must be in the same segment as its base.
        if follows_gap || (is_full && !batch.needs_bases) {
            self.begin_segment(batch.first, began)?;
        }
        self.ring.delete_expired(began.wall)?;

        let mut content = std::mem::take(&mut self.content);
        let mut encoder = std::mem::take(&mut self.encoder);
        batch.write(self.head.since, &mut self.values, &mut content);
        self.write(encoder.frame(&content))?;
        // Reuse the buffers, unless a large input has inflated them.
        if content.len() <= 2 * BATCH_BYTES {
            content.clear();
            self.content = content;
            self.encoder = encoder;
        }

        self.next += batch.count;
        self.gauges.recorded.fetch_add(batch.count, Ordering::Relaxed);
        Ok(())
    }

    /// Starts the boot's next segment, whose first input has the number `first` and the time `since`.
    fn begin_segment(&mut self, first: u64, since: Now) -> io::Result<()> {
        self.next = first;
        self.file = self.ring.begin(self.segment_bytes, since.wall)?;
        self.head = Head {
            origin: self.head.origin.clone(),
            place: self.head.place + 1,
            first,
            since,
            birth: None,
        };
        self.write_head()
    }

    fn discard(&mut self, now: Now, result: &Sender<io::Result<()>>) -> io::Result<()> {
        self.begin_segment(self.next, now)?;
        let deleted = self.ring.delete_earlier();
        self.update_gauges();
        // The caller may have stopped waiting.
        _ = result.send(deleted);
        Ok(())
    }

    /// Writes batches until the recorder is dropped. On error, records the reason and stops the recorder.
    pub fn run(mut self, jobs: &Receiver<Job>) {
        for job in jobs {
            let done = match job {
                Job::Write(batch) => self.write_frame(batch),
                Job::Discard(now, result) => self.discard(now, &result),
            };
            if let Err(error) = done {
                _ = self.gauges.failed.set(error.to_string());
                return;
            }
        }
    }
}

/// Advises the operating system to evict the file's first `bytes` from the page cache. The node never reads
/// its recordings, so they would only displace the store's tables. Failure is harmless.
#[cfg(target_os = "linux")]
fn drop_from_page_cache(file: &File, bytes: u64) {
    let _result = rustix::fs::fadvise(
        file,
        0,
        std::num::NonZero::new(bytes),
        rustix::fs::Advice::DontNeed,
    );
}

#[cfg(not(target_os = "linux"))]
fn drop_from_page_cache(_: &File, _: u64) {}
