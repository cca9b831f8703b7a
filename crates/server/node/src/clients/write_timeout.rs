//! A write timeout for clients that do not read their responses.
//!
//! hyper has a timeout for the request head, but not for the response, so such a client could hold its
//! connection and the response's memory forever. As on the protocol buffers port, the timeout applies to each
//! write: a slow client may take as long as it needs, provided that it keeps reading.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

use cartwheel_tls::Stream;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the client has not read its response for {} ms", .0.as_millis())]
pub(crate) struct WriteTimeout(pub Duration);

impl WriteTimeout {
    pub fn of(error: &io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().copied()
    }
}

/// A connection whose writes fail with [`WriteTimeout`] if the client reads nothing for `write_timeout`.
pub(crate) struct WriteTimeoutStream {
    stream: Stream,
    write_timeout: Duration,
    /// The deadline of the pending write. Most writes complete immediately and need none.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl WriteTimeoutStream {
    pub fn new(stream: Stream, write_timeout: Duration) -> Self {
        Self {
            stream,
            write_timeout,
            deadline: None,
        }
    }

    pub fn into_inner(self) -> Stream {
        self.stream
    }

    /// Polls a write, flush or shutdown, and fails it once it has been pending for the timeout.
    fn write_step<T>(
        &mut self,
        cx: &mut Context<'_>,
        step: impl FnOnce(Pin<&mut Stream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let done = step(Pin::new(&mut self.stream), cx);
        if done.is_ready() {
            self.deadline = None;
            return done;
        }

        let write_timeout = self.write_timeout;
        let deadline = self
            .deadline
            .get_or_insert_with(|| Box::pin(tokio::time::sleep(write_timeout)));
        ready!(deadline.as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(
            io::ErrorKind::TimedOut,
            WriteTimeout(write_timeout),
        )))
    }
}

impl AsyncRead for WriteTimeoutStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for WriteTimeoutStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.write_step(cx, |stream, cx| stream.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.write_step(cx, |stream, cx| stream.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.write_step(cx, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.write_step(cx, AsyncWrite::poll_shutdown)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_slow_client_may_continue_and_one_that_reads_nothing_times_out() {
        let (mut client, node) = tokio::io::duplex(10_000);
        let mut node = WriteTimeoutStream::new(Box::new(node), TIMEOUT);
        let reader = cartwheel_runtime::tasks::spawn_for_test(async move {
            let mut read = 0;
            while read < 100_000 {
                tokio::time::sleep(TIMEOUT / 2).await;
                read += client
                    .read(&mut [0; 10_000])
                    .await
                    .expect("the stream has not ended");
            }
            client
        });
        node.write_all(&[0; 100_000])
            .await
            .expect("the write succeeds while the other side reads");
        let client = reader.await.expect("no panic");
        tokio::time::sleep(100 * TIMEOUT).await;
        node.write_all(&[0; 10_000])
            .await
            .expect("idle time does not count towards the write timeout");
        let error = node
            .write_all(&[0; 10_000])
            .await
            .expect_err("the write times out if the other side does not read");
        assert_eq!(
            error.to_string(),
            "the client has not read its response for 1000 ms"
        );
        drop(client);
    }
}
