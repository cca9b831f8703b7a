//! The node's side of the recorder, which collects inputs and never waits for the disk.
//!
//! Inputs are encoded into a batch, which is queued for the writer thread. If the queue is full, the batch is
//! dropped. A boot that has lost a batch or its first segment cannot be replayed, so from then on only
//! summaries are recorded.
//!
//! Some inputs are recorded as a *delta*: their difference from something recorded earlier, the *base*. Each
//! segment must be readable on its own, so the writer cannot start a new one between a base and its deltas.
//! The recorder therefore forgets its bases from time to time.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, channel, sync_channel};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Input, Output};
use cartwheel_wire::DeltaWriter;

use crate::digest::OutputDigest;
use crate::entry::{BootStart, Entries, Origin, Values};
use crate::redact::redact_input;
use crate::summary::Summarizer;
use crate::writer::{Job, Writer, segment_bytes, segment_span};

const BATCHES_MAX: usize = 4_096;
/// The maximum size of the inputs queued for writing, in bytes.
const QUEUE_BYTES_MAX: u64 = 64 << 20;
/// A batch is flushed when it reaches this size, or `COPIED_BYTES_MAX` excluding its large values.
pub(crate) const BATCH_BYTES: usize = 1 << 20;
const COPIED_BYTES_MAX: usize = 128 << 10;
/// A batch is flushed when its first input is this old.
const BATCH_SPAN: Duration = Duration::from_millis(20);
/// An idle node records an empty entry this often, which shows that it was running.
const HEARTBEAT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum size of all segments in the directory, in bytes.
    pub bytes_max: u64,
    /// The number of bytes to keep free on the disk. Below that, the recorder deletes its oldest segments,
    /// and stops if that is not enough. 0 disables the check.
    pub free_min: u64,
    /// The age at which an entry must be gone. Its segment is deleted up to a sixteenth of that earlier.
    pub age_max: Option<Duration>,
}

/// Statistics shared between the node and the writer thread. The counters start with the recorder.
#[derive(Debug, Default)]
pub struct Gauges {
    pub recorded: AtomicU64,
    /// The number of inputs dropped because the disk was too slow or failed.
    pub dropped: AtomicU64,
    /// The size of all segments in the directory, in bytes.
    pub bytes: AtomicU64,
    /// The error that stopped the writer thread.
    pub failed: OnceLock<String>,
    /// The size of the inputs queued for writing, in bytes.
    pub(crate) queued: AtomicU64,
    /// The number of bytes to keep free on the disk. Initially [`Limits::free_min`].
    pub(crate) free_min: AtomicU64,
    /// The number of bytes written since [`Recorder::measured_since`].
    pub(crate) written: AtomicU64,
    /// Whether the boot's first segment has been deleted.
    pub(crate) has_rotated: AtomicBool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordOutcome {
    Yes,
    /// This many inputs were dropped because the write queue is full. Later inputs of this boot cannot be
    /// replayed.
    Dropped(u64),
    /// The disk has failed, and the recorder has stopped.
    Failed,
}

/// Records the inputs of one node during one boot.
#[derive(Debug)]
pub struct Recorder {
    values: Values,
    digest: OutputDigest,
    summarizer: Summarizer,
    /// Whether inputs and digests are recorded, besides summaries.
    records_inputs: bool,
    /// When the recording began, or when it stopped recording inputs.
    measured_since: Instant,
    /// The time of the last input.
    now: Now,
    heartbeat_due: Instant,
    batch: Entries,
    deltas: DeltaWriter,
    /// The total size of the batches that depend on the current delta bases.
    dependent_bytes: u64,
    /// When the last batch that depends on no bases was flushed.
    bases_since: Instant,
    limits: Limits,
    /// The queue to the writer thread. `None` only while the recorder is being dropped.
    queue: Option<SyncSender<Job>>,
    writer: Option<JoinHandle<()>>,
    gauges: Arc<Gauges>,
}

impl Recorder {
    /// Starts a recording in `dir`, creating the directory if needed, and spawns the writer thread. `outputs`
    /// holds the core's first outputs and its next timeout.
    pub fn begin(
        dir: &Path,
        limits: Limits,
        origin: Origin,
        birth: BootStart,
        outputs: (&[Output], Option<Instant>),
    ) -> io::Result<Self> {
        let values = origin.values;
        let now = birth.now;
        let (outputs, next_timeout) = outputs;

        let mut summarizer = Summarizer::default();
        for output in outputs {
            summarizer.on_output(now.monotonic, output);
        }
        let mut digest = OutputDigest::default();
        let birth = BootStart {
            digest: digest.of(outputs, next_timeout, values),
            ..birth
        };

        let gauges = Arc::new(Gauges {
            free_min: AtomicU64::new(limits.free_min),
            ..Gauges::default()
        });
        let writer = Writer::begin(dir, limits, origin, birth, Arc::clone(&gauges))?;
        let (queue, jobs) = sync_channel(BATCHES_MAX);
        #[expect(clippy::disallowed_methods, reason = "the node watches `has_lost_its_thread`")]
        let writer = std::thread::Builder::new()
            .name("flight".into())
            .spawn(move || tracing::debug_span!("task", task = "flight").in_scope(|| writer.run(&jobs)))?;

        Ok(Self {
            values,
            digest,
            summarizer,
            records_inputs: values != Values::None,
            measured_since: now.monotonic,
            now,
            heartbeat_due: now.monotonic,
            batch: Entries::new(0),
            deltas: DeltaWriter::default().sharing_request_ids(),
            dependent_bytes: 0,
            bases_since: now.monotonic,
            limits,
            queue: Some(queue),
            writer: Some(writer),
            gauges,
        })
    }

    /// Records an `input` that the node is about to handle. For a peer message, pass its encoding in `bytes`
    /// to save encoding it again.
    pub fn record_input(&mut self, now: Now, input: &Input, bytes: Option<&Bytes>) {
        self.now = now;
        self.summarizer.on_input(now.monotonic, input);
        if !self.records_inputs {
            return;
        }

        match self.values {
            Values::Whole => self.add(now, input, bytes),
            Values::Hashes => self.add(now, &redact_input(input), None),
            Values::None => {}
        }
    }

    fn add(&mut self, now: Now, input: &Input, bytes: Option<&Bytes>) {
        match self.deltas.encode_input(input) {
            Some(delta) => self.batch.add_delta(now, &delta),
            None => self.batch.add(now, input, bytes),
        }
    }

    /// Records the last input's summaries, and the digest of its `outputs` and of the node's `next` timeout.
    pub fn record_outputs(&mut self, outputs: &[Output], next: Option<Instant>) {
        let now = self.now.monotonic;
        for output in outputs {
            self.summarizer.on_output(now, output);
        }

        if self.records_inputs {
            self.batch.add_digest(self.digest.of(outputs, next, self.values));
        } else if self.summarizer.encoded.is_empty() && now < self.heartbeat_due {
            return;
        } else {
            self.heartbeat_due = now + HEARTBEAT;
            self.batch.begin_entry(self.now);
        }

        self.batch.add_summaries(&self.summarizer.encoded);
        self.summarizer.encoded.clear();
    }

    /// Returns whether the boot can be re-executed up to the present.
    pub fn is_replayable(&self) -> bool {
        let Gauges {
            has_rotated,
            dropped,
            failed,
            ..
        } = self.gauges();
        self.records_inputs
            && !has_rotated.load(Ordering::Relaxed)
            && dropped.load(Ordering::Relaxed) == 0
            && failed.get().is_none()
    }

    /// Estimates the time in seconds until the beginning is deleted, if the boot is replayable, and otherwise
    /// until the latest summary is. Assumes the average rate so far, and returns `None` if there is none.
    pub fn lasts_seconds(&self) -> Option<u64> {
        let elapsed = self.now.monotonic.since(self.measured_since).as_secs();
        let written = self.gauges.written.load(Ordering::Relaxed);
        let bytes_per_second = written.checked_div(elapsed)?;

        // The writer deletes old segments in advance, to make room for a whole new one.
        let used = segment_bytes(self.limits) + if self.records_inputs { written } else { 0 };
        let until_full = self
            .limits
            .bytes_max
            .saturating_sub(used)
            .checked_div(bytes_per_second);
        let until_old = self.limits.age_max.map(|age| age.as_secs());
        until_full.into_iter().chain(until_old).min()
    }

    /// Returns when the current batch must be flushed, or `None` if it is empty.
    pub fn due(&self) -> Option<Instant> {
        let began = self.batch.began()?.monotonic;
        let is_full = self.batch.bytes() >= BATCH_BYTES || self.batch.copied_bytes() >= COPIED_BYTES_MAX;
        Some(if is_full { began } else { began + BATCH_SPAN })
    }

    /// Hands the current batch to the writer thread without blocking.
    pub fn flush(&mut self) -> RecordOutcome {
        if self.batch.began().is_none() {
            return RecordOutcome::Yes;
        }

        let next = self.batch.successor(COPIED_BYTES_MAX);
        let mut batch = std::mem::replace(&mut self.batch, next);

        if batch.needs_bases {
            self.dependent_bytes += batch.bytes() as u64;
        } else {
            self.bases_since = self.now.monotonic;
        }
        // The current segment is never deleted, so old bases would keep its entries beyond their age limit.
        let age = self.now.monotonic.since(self.bases_since);
        let is_old = segment_span(self.limits).is_some_and(|span| age >= span / 2);
        // Bases are normally forgotten after half a segment. They must then be written again, so large ones
        // are kept until twice their size has been recorded, or a quarter of the whole recording's limit.
        let bytes_max = (2 * self.deltas.bases_bytes()).min(self.limits.bytes_max / 4);
        if is_old || self.dependent_bytes >= bytes_max.max(segment_bytes(self.limits) / 2) {
            self.forget_bases();
        }

        if self.records_inputs && !self.is_replayable() {
            self.records_inputs = false;
            self.measured_since = self.now.monotonic;
            self.gauges.written.store(0, Ordering::Relaxed);
            self.forget_bases();
        }

        batch.leaves_bases = self.deltas.bases_bytes() > 0;
        self.batch.needs_bases = batch.leaves_bases;
        self.enqueue(batch)
    }

    /// Queues `batch` for the writer thread, or drops it if the queue is full or the thread has stopped.
    fn enqueue(&mut self, batch: Entries) -> RecordOutcome {
        let count = batch.count;
        let bytes = batch.bytes() as u64;
        // An empty queue accepts a batch of any size.
        let is_full = self.gauges.queued.load(Ordering::Relaxed) + bytes > QUEUE_BYTES_MAX
            && self.gauges.queued.load(Ordering::Relaxed) > 0;
        let Some(queue) = self.queue.as_ref() else {
            return RecordOutcome::Failed;
        };

        self.gauges.queued.fetch_add(bytes, Ordering::Relaxed);
        let sent = if is_full {
            Err(TrySendError::Full(Job::Write(batch)))
        } else {
            queue.try_send(Job::Write(batch))
        };
        let Err(error) = sent else {
            return RecordOutcome::Yes;
        };

        self.gauges.queued.fetch_sub(bytes, Ordering::Relaxed);
        self.gauges.dropped.fetch_add(count, Ordering::Relaxed);
        // Later deltas must not refer to bases in the dropped batch.
        self.forget_bases();
        match error {
            TrySendError::Full(_) => RecordOutcome::Dropped(count),
            TrySendError::Disconnected(_) => RecordOutcome::Failed,
        }
    }

    /// Forgets the delta bases, so that the writer can start a new segment with the next batch.
    fn forget_bases(&mut self) {
        self.deltas = DeltaWriter::default().sharing_request_ids();
        self.dependent_bytes = 0;
        self.batch.needs_bases = false;
    }

    /// Has the writer thread delete all segments, with everything that has been recorded so far. This boot
    /// cannot be replayed afterwards. The channel closes without a result if the thread has stopped.
    pub fn discard(&mut self) -> Receiver<io::Result<()>> {
        _ = self.flush();
        self.forget_bases();

        let (result, receiver) = channel();
        if let Some(queue) = &self.queue
            && let Err(TrySendError::Full(Job::Discard(_, result))) =
                queue.try_send(Job::Discard(self.now, result))
        {
            _ = result.send(Err(io::Error::other("the recorder cannot keep up with the disk")));
        }
        receiver
    }

    /// Changes [`Limits::free_min`].
    pub fn keep_free(&self, bytes: u64) {
        self.gauges.free_min.store(bytes, Ordering::Relaxed);
    }

    /// Returns whether the writer thread has panicked.
    pub fn has_lost_its_thread(&self) -> bool {
        self.writer.as_ref().is_some_and(JoinHandle::is_finished) && self.gauges.failed.get().is_none()
    }

    pub fn gauges(&self) -> &Gauges {
        &self.gauges
    }
}

/// Writes out everything recorded, even if the node panicked. The last input then has no digest.
impl Drop for Recorder {
    fn drop(&mut self) {
        _ = self.flush();
        // Closing the queue makes the writer thread exit once it has written the remaining batches.
        self.queue = None;
        if let Some(writer) = self.writer.take() {
            _ = writer.join();
        }
    }
}
