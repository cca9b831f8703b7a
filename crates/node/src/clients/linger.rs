//! Closes a connection in such a way that its client gets the last response.
//!
//! The node refuses some requests before it has read them, for example if their body is too large. If it then closed the
//! connection with unread bytes, the operating system would reset the connection, and the client could lose the response.

use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

use super::pace::Pace;
use crate::connection_limiter::ConnectionPermit;
use crate::lifecycle::stop::StopSignal;

/// A client that sends nothing for this long has probably read the response.
const SILENCE_MAX: Duration = Duration::from_secs(1);
const DISCARD_BYTES_MAX: usize = 256 << 20;
const CHUNK_BYTES: usize = 16 << 10;

/// Reads and discards what the client still sends, at the [`Pace`] of `time_max`. It returns when the client closes
/// the connection or becomes silent, when the node needs the connection for another client, or when it stops.
///
/// The caller must have closed the sending side of the connection, so that the client knows that the response is
/// complete.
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

/// Reads and discards what the client still sends, until it closes the connection or becomes silent. The [`Pace`] of
/// `time_max` and [`DISCARD_BYTES_MAX`] limit this.
pub(crate) async fn discard(stream: &mut (impl AsyncRead + Unpin), time_max: Duration) {
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut discarded = 0;
    let mut pace = Pace::new(time_max);
    while discarded < DISCARD_BYTES_MAX
        && let Ok(Ok(Ok(bytes @ 1..))) = pace.wait(timeout(SILENCE_MAX, stream.read(&mut chunk))).await
    {
        pace.count(bytes);
        discarded += bytes;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::time::Instant;

    use super::*;
    use crate::connection_limiter::ConnectionLimiter;

    const TIME_MAX: Duration = Duration::from_secs(30);

    #[tokio::test(start_paused = true)]
    async fn a_client_that_is_silent_or_never_ends_is_left() {
        let permit = ConnectionLimiter::new(1, 1).acquire().await;
        let (_stop, mut stop) = StopSignal::channel();
        for (pause, expected) in [(SILENCE_MAX / 2, TIME_MAX), (TIME_MAX, SILENCE_MAX)] {
            let (mut client, mut node) = tokio::io::duplex(100);
            let sender = tokio::spawn(async move {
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
