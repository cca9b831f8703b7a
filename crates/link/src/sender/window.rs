//! The congestion window. It limits the chunks in flight so that no long queue builds up in the sockets or
//! the network, where small messages would have to wait behind it regardless of priority.
//!
//! As in FAST TCP, the window is scaled once per round trip by the ratio of the target round-trip time to the
//! measured one.

use std::collections::VecDeque;
use std::time::Duration;

use cartwheel_core::time::Instant;

use crate::LinkError;

/// The target queueing delay is a quarter of the shortest round-trip time, within these limits.
const DELAY_MIN: Duration = Duration::from_millis(10);
const DELAY_MAX: Duration = Duration::from_millis(50);
const WINDOW_BYTES_MAX: u64 = 64 << 20;
const CHUNK_BYTES_MAX: u64 = 256 << 10;
/// After this long without chunks in flight, the window is reset, as in TCP.
const IDLE_TIME: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct Window {
    bytes: u64,
    bytes_min: u64,
    in_flight: u64,
    /// The last time at which a chunk was in flight.
    busy_at: Instant,
    /// The send time and size of each unacknowledged chunk or probe.
    unacknowledged: VecDeque<(Instant, u64)>,
    acknowledged: u64,
    /// The round-trip time without any queueing caused by this link.
    base: Duration,
    /// The number of the chunk that filled the window. Only its round trip reflects the queueing caused by a
    /// full window.
    measured_frame: Option<u64>,
}

impl Window {
    pub fn new(bytes_min: u64) -> Self {
        Self {
            bytes: bytes_min,
            bytes_min,
            in_flight: 0,
            busy_at: Instant::default(),
            unacknowledged: VecDeque::new(),
            acknowledged: 0,
            base: Duration::MAX,
            measured_frame: None,
        }
    }

    pub fn has_room(&self) -> bool {
        self.in_flight < self.bytes
    }

    /// Returns the size of the next chunk.
    pub fn chunk_bytes(&mut self, now: Instant) -> usize {
        if self.in_flight == 0 && now.since(self.busy_at) >= IDLE_TIME {
            self.bytes = self.bytes_min;
        }
        (self.bytes / 8).max(self.bytes_min.div_ceil(4)).min(CHUNK_BYTES_MAX) as usize
    }

    /// Records a frame that the receiver will acknowledge. A probe has no bytes.
    pub fn on_sent(&mut self, now: Instant, bytes: u64) {
        self.unacknowledged.push_back((now, bytes));
        if bytes > 0 {
            self.in_flight += bytes;
            if !self.has_room() {
                self.measured_frame.get_or_insert(self.acknowledged + self.unacknowledged.len() as u64);
            }
        }
    }

    pub fn oldest_unacknowledged(&self) -> Option<Instant> {
        self.unacknowledged.front().map(|(sent_at, _)| *sent_at)
    }

    /// Records that `count` frames have arrived so far, and returns the longest of the new round trips.
    pub fn on_ack(&mut self, now: Instant, count: u64) -> Result<Duration, LinkError> {
        let new = count.checked_sub(self.acknowledged).and_then(|new| usize::try_from(new).ok());
        let Some(new) = new.filter(|new| (1..=self.unacknowledged.len()).contains(new)) else {
            return Err(LinkError::Protocol("it acknowledges frames that were not sent"));
        };
        let longest = now.since(self.unacknowledged[0].0);
        let shortest = now.since(self.unacknowledged[new - 1].0);
        let was_full = !self.has_room();
        if self.in_flight > 0 {
            self.busy_at = now;
        }
        self.in_flight -= self.unacknowledged.drain(..new).map(|(_, bytes)| bytes).sum::<u64>();
        self.acknowledged = count;
        self.base = self.base.min(shortest);
        if self.measured_frame.take_if(|frame| *frame <= count).is_some() {
            // A queue would release the chunks one by one. If they all arrive together, a process was paused.
            let is_burst = was_full && self.in_flight == 0 && new > 1;
            self.adjust(if is_burst { self.base } else { shortest });
        }
        Ok(longest)
    }

    fn adjust(&mut self, round_trip: Duration) {
        if self.bytes == self.bytes_min && round_trip > self.base + 2 * DELAY_MAX {
            // No link targets a delay this long, so it comes from other traffic or a longer route. Backing
            // off would starve this link.
            self.base = round_trip;
        }
        let delay = (self.base / 4).clamp(DELAY_MIN, DELAY_MAX);
        let scaled = if round_trip <= self.base + delay / 4 {
            2 * self.bytes
        } else {
            (u128::from(self.bytes) * (self.base + delay).as_nanos() / round_trip.as_nanos()) as u64
        };
        self.bytes = scaled.clamp(self.bytes / 2, 2 * self.bytes).clamp(self.bytes_min, WINDOW_BYTES_MAX);
    }
}
