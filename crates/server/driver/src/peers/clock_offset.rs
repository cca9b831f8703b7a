//! How far a peer's clock is from this node's.

use std::time::Duration;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReport {
    /// Positive if the peer's clock is ahead of this node's.
    pub offset_us: i64,
    /// The maximum error of `offset_us`: half the round-trip time.
    pub error_us: u64,
}

impl ClockReport {
    /// Computes the offset from a request sent at `asked_us` on this node's clock, and answered at
    /// `answered_us` on the peer's.
    pub fn measure(asked_us: u64, answered_us: u64, round_trip: Duration) -> Self {
        let error_us = u64::try_from((round_trip / 2).as_micros()).unwrap_or(u64::MAX);
        let signed = |us: u64| i64::try_from(us).unwrap_or(i64::MAX);
        Self {
            offset_us: signed(answered_us) - signed(asked_us.saturating_add(error_us)),
            error_us,
        }
    }
}
