//! The frames that the receiver has yet to acknowledge. They show whether the connection moves, and how fast.
//! How many there may be is left to TCP.

use std::collections::VecDeque;
use std::time::Duration;

use cartwheel_core::time::Instant;

use crate::LinkError;

const CHUNK_BYTES_MAX: u64 = 256 << 10;

/// A small message waits for at most one chunk, which should take no longer than this.
const CHUNK_TIME: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub(super) struct InFlight {
    chunk_bytes_min: u64,
    frames: VecDeque<Frame>,
    /// The number of acknowledged frames.
    pub acknowledged: u64,
    acknowledged_bytes: u64,
    /// When the last acknowledged frame was sent, or the first one after an idle period.
    sending_since: Instant,
    /// The bytes that arrived per [`CHUNK_TIME`], while the last acknowledged frame was in flight.
    rate: u64,
}

#[derive(Debug)]
struct Frame {
    sent_at: Instant,
    bytes: u64,
    /// The value of [`InFlight::acknowledged_bytes`] when the frame was sent.
    acknowledged_before: u64,
    /// The value of [`InFlight::sending_since`] then.
    sending_since: Instant,
}

impl InFlight {
    pub fn new(chunk_bytes_min: u64) -> Self {
        Self {
            chunk_bytes_min,
            frames: VecDeque::new(),
            acknowledged: 0,
            acknowledged_bytes: 0,
            sending_since: Instant::default(),
            rate: 0,
        }
    }

    /// Returns the size of the next chunk.
    pub fn chunk_bytes(&self) -> usize {
        self.rate.max(self.chunk_bytes_min).min(CHUNK_BYTES_MAX) as usize
    }

    /// Records a frame that the receiver will acknowledge. A probe has no bytes.
    pub fn on_sent(&mut self, now: Instant, bytes: u64) {
        if self.frames.is_empty() {
            self.sending_since = now;
        }
        self.frames.push_back(Frame {
            sent_at: now,
            bytes,
            acknowledged_before: self.acknowledged_bytes,
            sending_since: self.sending_since,
        });
    }

    pub fn oldest_unacknowledged(&self) -> Option<Instant> {
        self.frames.front().map(|frame| frame.sent_at)
    }

    /// Records that `count` frames have arrived so far, and returns the longest of the new round trips.
    pub fn on_ack(&mut self, now: Instant, count: u64) -> Result<Duration, LinkError> {
        let new = count
            .checked_sub(self.acknowledged)
            .and_then(|new| usize::try_from(new).ok());
        let Some(new) = new.filter(|new| (1..=self.frames.len()).contains(new)) else {
            return Err(LinkError::Protocol("it acknowledges frames that were not sent"));
        };

        let Frame {
            sent_at,
            acknowledged_before,
            sending_since,
            ..
        } = self.frames[0];
        let round_trip = now.since(sent_at);
        self.sending_since = self.frames[new - 1].sent_at;
        self.acknowledged = count;
        self.acknowledged_bytes += self.frames.drain(..new).map(|frame| frame.bytes).sum::<u64>();

        // After a stall, the acknowledgements of all that was sent during it come at once. As in BBR, the rate is
        // therefore no higher than the one at which those bytes were sent.
        let interval = round_trip.max(self.sending_since.since(sending_since));
        let bytes = u128::from(self.acknowledged_bytes - acknowledged_before);
        self.rate = (bytes * CHUNK_TIME.as_nanos() / interval.as_nanos().max(1)) as u64;
        Ok(round_trip)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_acknowledgements_after_a_stall_do_not_make_the_path_look_fast() {
        let at = |ms: u64| Instant::default() + Duration::from_millis(ms);
        let mut in_flight = InFlight::new(64);
        for ms in 0..600 {
            in_flight.on_sent(at(ms), 500);
        }

        in_flight.on_ack(at(600), 1).unwrap();
        in_flight.on_sent(at(600), 500);
        in_flight.on_ack(at(601), 600).unwrap();
        in_flight.on_ack(at(602), 601).unwrap();
        assert_eq!(
            in_flight.chunk_bytes(),
            1_000,
            "the path carries 500 bytes per millisecond"
        );
    }
}
