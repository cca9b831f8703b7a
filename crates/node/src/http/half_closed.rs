//! Answers HTTP clients that close their sending side behind a request.
//!
//! A client that has gone also closes its sending side, and hyper ends the request as soon as it sees that. It does not read
//! during a request if it is told to allow half-closed connections, so it would not notice clients that have gone. This module
//! therefore hides the end of the input for a moment, so that the node can respond first.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

use crate::clients::write_timeout::WriteTimeoutStream;
use crate::connection_limiter::{ConnectionPermit, ConnectionState};

/// The time for the response to a client that has closed its sending side. After that, the client counts as gone.
pub(crate) const RESPONSE_TIME_MAX: Duration = Duration::from_secs(1);

pub(crate) struct HalfClosedStream<'a> {
    stream: &'a mut WriteTimeoutStream,
    permit: &'a ConnectionPermit,
    has_received: bool,
    /// The time at which the reader learns of the end of the input.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl<'a> HalfClosedStream<'a> {
    pub fn new(stream: &'a mut WriteTimeoutStream, permit: &'a ConnectionPermit) -> Self {
        Self { stream, permit, has_received: false, deadline: None }
    }
}

impl AsyncRead for HalfClosedStream<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut *self.stream).poll_read(cx, buffer))?;
        if buffer.filled().len() > before || buffer.remaining() == 0 {
            self.has_received = true;
        } else if self.has_received && self.permit.state() != ConnectionState::Idle {
            let deadline =
                self.deadline.get_or_insert_with(|| Box::pin(tokio::time::sleep(RESPONSE_TIME_MAX)));
            ready!(deadline.as_mut().poll(cx));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for HalfClosedStream<'_> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_shutdown(cx)
    }
}
