//! Measurement of peers' clocks against this node's. The core needs the readings for expiry. The health
//! checks use them too, because last-write-wins relies on individual clocks.

use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::ClockReading;
use cartwheel_core::id::NodeId;
use cartwheel_core::time::{Now, WallTime};
use tokio::sync::mpsc;

use crate::peers::clock_offset::ClockReport;
use crate::peers::handshake::Credentials;
use crate::peers::inquiry::{self, Question};
use crate::peers::listener::PeerInput;
use crate::peers::outgoing::Peer;
use cartwheel_runtime::Clock;

/// The backoff after a failed measurement doubles from `RETRY_MIN` up to `RETRY_MAX`.
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(30);

/// A request sent at `asked_at` and `asked_us` on this node's monotonic and wall clocks, and answered at
/// `answered_us` on the peer's clock.
#[derive(Clone, Copy, Debug)]
pub struct Measurement {
    pub asked_at: tokio::time::Instant,
    pub asked_us: u64,
    pub answered_us: u64,
}

/// Periodically measures the clock of `peer` while it is connected, and passes the readings to the core.
/// Also records the settings in its replies.
pub async fn watch(
    peer: Arc<Peer>,
    credentials: Arc<Credentials>,
    own_clock: Clock,
    peer_inputs: mpsc::Sender<PeerInput>,
) -> ! {
    let mut pause = RETRY_MAX;
    let mut backoff = RETRY_MIN;
    loop {
        _ = tokio::time::timeout(pause, peer.clock_doubted()).await;
        // A former member's address may belong to its successor, which would reject the inquiry.
        if !peer.is_connected() || credentials.saved_cluster.has_left(&peer.name) {
            pause = RETRY_MAX;
            continue;
        }

        let Ok((settings, measurement)) = inquiry::ask(&peer, &credentials, &Question::default()).await
        else {
            peer.set_clock(None);
            peer.set_settings(None);
            pause = backoff;
            backoff = (backoff * 2).min(RETRY_MAX);
            continue;
        };

        let Measurement {
            asked_at,
            asked_us,
            answered_us,
        } = measurement;
        let clock = ClockReport::measure(asked_us, answered_us, asked_at.elapsed());
        peer.set_clock(Some(clock));

        let asked = Now {
            monotonic: own_clock.monotonic(asked_at),
            wall: WallTime(asked_us),
        };
        let reading = ClockReading::new(NodeId::from_name(&peer.name), asked, WallTime(answered_us));
        pause = reading.repeat_after();
        peer.set_settings(serde_json::from_slice(&settings).ok());
        backoff = RETRY_MIN;
        drop(peer_inputs.send(PeerInput::Clock(reading)).await);
    }
}
