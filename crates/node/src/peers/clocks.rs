//! Compares the clock of this node with that of a peer. Clocks decide about expiry and under last-write-wins, so an
//! operator must learn when they disagree.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::peers::handshake::Credentials;
use crate::peers::inquiry::{self, Question};
use crate::peers::outgoing::Peer;

const MEASURE_INTERVAL: Duration = Duration::from_secs(30);
/// The time between two looks at a peer to which there is no connection.
const WAIT_INTERVAL: Duration = Duration::from_secs(1);
/// The alert `CartwheelClocksDisagree` and the status page have the same limit.
const OFFSET_US_MAX: u64 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReport {
    /// The offset is positive if the peer's clock is ahead of this node's.
    pub offset_us: i64,
    /// The true offset differs from `offset_us` by at most this much: half of the round trip.
    pub error_us: u64,
}

impl ClockReport {
    /// This node asked at `asked_us` by its own clock, and the peer answered at `answered_us` by the other one.
    pub(crate) fn measure(asked_us: u64, answered_us: u64, round_trip: Duration) -> Self {
        let error_us = u64::try_from((round_trip / 2).as_micros()).unwrap_or(u64::MAX);
        let signed = |us: u64| i64::try_from(us).unwrap_or(i64::MAX);
        Self { offset_us: signed(answered_us) - signed(asked_us.saturating_add(error_us)), error_us }
    }

    /// A slow reply alone never makes this true.
    fn is_off(self) -> bool {
        self.offset_us.unsigned_abs().saturating_sub(self.error_us) > OFFSET_US_MAX
    }
}

/// Measures the clock of `peer` regularly while this node is connected to it.
pub(crate) async fn watch(peer: &Peer, credentials: &Credentials) {
    let mut was_off = false;
    loop {
        tokio::time::sleep(WAIT_INTERVAL).await;
        if !peer.is_connected() {
            continue;
        }
        let clock = inquiry::ask(peer, credentials, &Question::default()).await.ok().map(|(_, clock)| clock);
        peer.set_clock(clock);
        if let Some(clock) = clock.filter(|clock| clock.is_off() != was_off) {
            was_off = clock.is_off();
            let (peer, ahead_ms) = (&peer.name, clock.offset_us / 1_000);
            if was_off {
                tracing::warn!(
                    peer,
                    ahead_ms,
                    "the peer's clock disagrees with this node's; check NTP on both"
                );
            } else {
                tracing::info!(peer, ahead_ms, "the peer's clock no longer disagrees");
            }
        }
        // A peer that has come back may have another clock.
        _ = tokio::time::timeout(MEASURE_INTERVAL, peer.disconnected()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_is_off_only_if_no_delay_of_the_messages_explains_its_time() {
        let measure = |answered_s: u64, round_trip_s| {
            let clock =
                ClockReport::measure(100_000_000, answered_s * 1_000_000, Duration::from_secs(round_trip_s));
            (clock.offset_us / 1_000_000, clock.is_off())
        };
        assert_eq!([measure(102, 0), measure(98, 0), measure(100, 0)], [(2, true), (-2, true), (0, false)]);
        assert_eq!([measure(100, 6), measure(106, 6), measure(108, 6)], [(-3, false), (3, false), (5, true)]);
    }
}
