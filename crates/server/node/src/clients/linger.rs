//! Lingering close, which ensures that the client receives the last response.
//!
//! The node rejects some requests without reading them, for example if the body is too large. Closing a
//! socket with unread bytes makes the operating system reset the connection, and the client could lose the
//! response.

use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

use super::pace::Pace;
use cartwheel_runtime::connection_limiter::ConnectionPermit;
use cartwheel_runtime::stop::StopSignal;

/// A client that sends nothing for this long has probably read the response.
const SILENCE_MAX: Duration = Duration::from_secs(1);
const DISCARD_BYTES_MAX: usize = 256 << 20;
const CHUNK_BYTES: usize = 16 << 10;

/// Discards the client's remaining input, subject to a [`Pace`] of `time_max`. Returns when the client closes
/// the connection or goes silent, when the connection is evicted, or when the node stops.
///
/// The caller must already have shut down the write side, so that the client knows the response is complete.
pub(crate) async fn discard_input(
    stream: &mut (impl AsyncRead + Unpin),
    permit: &ConnectionPermit,
    stop: &mut StopSignal,
    time_max: Duration,
) {
    tokio::select! {
        () = discard(stream, time_max) => {}
        () = permit.evicted() => {}
        () = stop.wait() => {}
    }
}

/// Discards the client's remaining input until it closes the connection or goes silent, subject to a [`Pace`]
/// of `time_max` and to [`DISCARD_BYTES_MAX`].
pub(crate) async fn discard(stream: &mut (impl AsyncRead + Unpin), time_max: Duration) {
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut discarded = 0;
    let mut pace = Pace::new(time_max);

    while discarded < DISCARD_BYTES_MAX {
        let read = timeout(SILENCE_MAX, stream.read(&mut chunk));
        let Ok(Ok(Ok(bytes @ 1..))) = pace.wait(read).await else {
            // The client is too slow or silent, or the connection is broken or closed.
            return;
        };
        pace.count(bytes);
        discarded += bytes;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::time::Instant;

    use super::*;
    use cartwheel_runtime::connection_limiter::ConnectionLimiter;

    const TIME_MAX: Duration = Duration::from_secs(30);

    #[tokio::test(start_paused = true)]
    async fn a_silent_or_endlessly_sending_client_is_dropped() {
        let permit = ConnectionLimiter::new(1, 1).acquire().await;
        let (_stop, mut stop) = StopSignal::channel();
        for (pause, expected) in [(SILENCE_MAX / 2, TIME_MAX), (TIME_MAX, SILENCE_MAX)] {
            let (mut client, mut node) = tokio::io::duplex(100);
            let sender = cartwheel_runtime::tasks::spawn_for_test(async move {
                while client.write_all(b"milk").await.is_ok() {
                    tokio::time::sleep(pause).await;
                }
            });
            let began = Instant::now();
            discard_input(&mut node, &permit, &mut stop, TIME_MAX).await;
            assert_eq!(began.elapsed().as_secs(), expected.as_secs());
            drop(node);
            sender.await.expect("no panic");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_stops_does_not_wait_for_clients() {
        let permit = ConnectionLimiter::new(1, 1).acquire().await;
        let (stop_sender, mut stop) = StopSignal::channel();
        let (_client, mut node) = tokio::io::duplex(100);
        stop_sender.send_replace(true);
        let began = Instant::now();
        discard_input(&mut node, &permit, &mut stop, TIME_MAX).await;
        assert_eq!(began.elapsed(), Duration::ZERO);
    }
}
