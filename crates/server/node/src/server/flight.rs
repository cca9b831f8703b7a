//! The node's flight recorder, which writes to `flight/` in the data directory: summaries by default, and all
//! of the core's inputs on request. If its disk fails, the node continues without it.

use std::io;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Boot, Input, Output};
use cartwheel_flight::{BootStart, Limits, Origin, RecordOutcome, Recorder, Values, default_bytes_max};

use crate::admin::report::FlightReport;
use crate::config::{FlightValues, Settings};

pub(crate) const DIRECTORY: &str = "flight";

/// The result of [`Recorder::discard`], which is yet to come.
pub(crate) type Discarding = Receiver<io::Result<()>>;

#[derive(Default)]
pub(crate) struct Flight {
    recorder: Option<Recorder>,
    has_logged_drops: bool,
    has_logged_failure: bool,
}

impl Flight {
    /// Starts recording. `outputs` holds the core's initial outputs and its next timeout.
    pub fn begin(settings: &Settings, boot: Boot, now: Now, outputs: (&[Output], Option<Instant>)) -> Self {
        let dir = settings.file.data.join(DIRECTORY);
        let bytes_max = settings
            .file
            .flight_bytes_max
            .unwrap_or_else(|| default_bytes_max(&dir));
        if bytes_max == 0 {
            return Self::default();
        }

        let values = match settings.file.flight_values {
            FlightValues::None => Values::None,
            FlightValues::Whole => Values::Whole,
            FlightValues::Hashes => Values::Hashes,
        };
        let origin = Origin {
            cluster: settings.file.cluster.clone(),
            name: settings.file.node.clone(),
            node: settings.core.node,
            store: boot.store,
            boot: boot.number,
            values,
            software: env!("CARGO_PKG_VERSION").to_owned(),
        };
        // `flush_if_due` sets the free space that the store needs.
        let limits = Limits {
            bytes_max,
            free_min: settings.file.disk_reserve_bytes,
            age_max: age_max(settings),
        };
        let start = BootStart {
            config: settings.core.clone(),
            boot,
            now,
            digest: 0,
        };

        match Recorder::begin(&dir, limits, origin, start, outputs) {
            Ok(recorder) => Self {
                recorder: Some(recorder),
                ..Self::default()
            },
            Err(error) => {
                tracing::warn!(dir = %dir.display(), %error, "no flight recorder");
                Self::default()
            }
        }
    }

    pub fn record_input(&mut self, now: Now, input: &Input, bytes: Option<&Bytes>) {
        if let Some(recorder) = &mut self.recorder {
            recorder.record_input(now, input, bytes);
        }
    }

    /// `next` is the core's next timeout.
    pub fn record_outputs(&mut self, outputs: &[Output], next: Option<Instant>) {
        if let Some(recorder) = &mut self.recorder {
            recorder.record_outputs(outputs, next);
        }
    }

    /// Returns when [`Self::flush_if_due`] must be called next.
    pub fn due(&self) -> Option<Instant> {
        self.recorder.as_ref()?.due()
    }

    /// Hands buffered inputs to the recorder's thread once there are enough of them or they are old enough.
    /// Never blocks. The recorder must leave `free_min` bytes free on the disk.
    pub fn flush_if_due(&mut self, now: Instant, free_min: impl FnOnce() -> u64) {
        let Some(recorder) = &mut self.recorder else {
            return;
        };
        if recorder.due().is_none_or(|due| due > now) {
            return;
        }

        recorder.keep_free(free_min());
        match recorder.flush() {
            RecordOutcome::Dropped(inputs) if !self.has_logged_drops => {
                self.has_logged_drops = true;
                tracing::warn!(
                    inputs,
                    "the flight recorder cannot keep up with the disk and drops inputs; this run \
                     cannot be replayed beyond this point"
                );
            }
            RecordOutcome::Failed if !self.has_logged_failure => {
                self.has_logged_failure = true;
                let error = recorder
                    .gauges()
                    .failed
                    .get()
                    .map_or("its thread has exited", String::as_str);
                tracing::warn!(error, "the flight recorder failed; nothing is recorded any more");
            }
            RecordOutcome::Yes | RecordOutcome::Dropped(_) | RecordOutcome::Failed => {}
        }
    }

    /// Returns `None` if there is no recorder.
    pub fn discard(&mut self) -> Option<Discarding> {
        self.recorder.as_mut().map(Recorder::discard)
    }

    pub fn has_lost_its_thread(&self) -> bool {
        self.recorder.as_ref().is_some_and(Recorder::has_lost_its_thread)
    }

    pub fn report(&self) -> Option<FlightReport> {
        let recorder = self.recorder.as_ref()?;
        let gauges = recorder.gauges();
        Some(FlightReport {
            recorded: gauges.recorded.load(Ordering::Relaxed),
            dropped: gauges.dropped.load(Ordering::Relaxed),
            bytes: gauges.bytes.load(Ordering::Relaxed),
            failed: gauges.failed.get().cloned(),
            replayable: recorder.is_replayable(),
            lasts_seconds: match gauges.failed.get() {
                Some(_) => None,
                None => recorder.lasts_seconds(),
            },
        })
    }
}

/// Summaries name keys, so by default they last no longer than the tombstone of a deleted key does.
fn age_max(settings: &Settings) -> Option<Duration> {
    if settings.file.flight_values != FlightValues::None {
        return None;
    }

    let reap_after = settings.core.reap_after?;
    Some(settings.core.tombstone_retention.unwrap_or(reap_after))
}
