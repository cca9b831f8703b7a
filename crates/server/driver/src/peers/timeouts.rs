//! Time limits for the operations on a peer's socket.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// A connection is considered broken if its socket accepts no data for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Fails if the peer accepts no data for [`WRITE_TIMEOUT`]. Writing all of `out` may take longer on a slow
/// link.
pub(super) async fn write<W: AsyncWrite + Unpin>(writer: &mut W, mut out: &[u8]) -> io::Result<()> {
    while !out.is_empty() {
        let written = with_timeout(WRITE_TIMEOUT, "writing", writer.write(out)).await?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        out = &out[written..];
    }
    with_timeout(WRITE_TIMEOUT, "writing", writer.flush()).await
}

pub(super) async fn with_timeout<T>(
    limit: Duration,
    what: &'static str,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    timeout(limit, work).await.map_err(|_| timeout_error(what))?
}

pub(super) fn timeout_error(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{what} took too long"))
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;
    use cartwheel_runtime::tasks::Task;

    #[tokio::test(start_paused = true)]
    async fn a_slow_peer_may_take_its_time_and_one_that_accepts_nothing_times_out() {
        let (mut peer, mut node) = tokio::io::duplex(10_000);
        let reader = Task::spawn("reader", async move {
            for _ in 0..10 {
                tokio::time::sleep(WRITE_TIMEOUT / 2).await;
                peer.read_exact(&mut [0; 10_000])
                    .await
                    .expect("the stream has not ended");
            }
            peer
        });
        write(&mut node, &[0; 100_000]).await.expect("the peer reads");
        let _silent = reader.await.expect("no panic");
        let error = write(&mut node, &[0; 20_000])
            .await
            .expect_err("the peer reads nothing");
        assert!(error.to_string().contains("writing took too long"), "{error}");
    }
}
