//! Support for HTTP clients that half-close the connection after sending a request.
//!
//! To hyper, this looks like a client that has disconnected, and it aborts the request immediately. If told
//! to allow half-closed connections, hyper stops reading during a request, and so would miss real
//! disconnects. This module instead delays the end of input briefly, so that the node can respond first.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

use super::read_buffer::ReadBuffer;
use crate::clients::write_timeout::WriteTimeoutStream;
use cartwheel_runtime::connection_limiter::{ConnectionPermit, ConnectionState};

/// How long the node has to respond to a half-closed client before treating it as disconnected.
pub(crate) const RESPONSE_TIME_MAX: Duration = Duration::from_secs(1);

pub(crate) struct HalfClosedStream<'a> {
    stream: &'a mut WriteTimeoutStream,
    permit: &'a ConnectionPermit,
    read_buffer: ReadBuffer,
    has_received: bool,
    /// When to report the end of input to the reader.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl<'a> HalfClosedStream<'a> {
    pub fn new(
        stream: &'a mut WriteTimeoutStream,
        permit: &'a ConnectionPermit,
        read_buffer: ReadBuffer,
    ) -> Self {
        Self {
            stream,
            permit,
            read_buffer,
            has_received: false,
            deadline: None,
        }
    }
}

impl AsyncRead for HalfClosedStream<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let Self {
            stream,
            permit,
            read_buffer,
            ..
        } = &mut *self;
        let is_head = permit.state() != ConnectionState::Busy;
        ready!(read_buffer.poll_fill(Pin::new(&mut **stream), cx, buffer, is_head))?;

        let is_end_of_input = buffer.filled().len() == before && buffer.remaining() > 0;
        if !is_end_of_input {
            self.has_received = true;
        } else if self.has_received && self.permit.state() != ConnectionState::Idle {
            // The client may still be waiting for a response.
            let deadline = self
                .deadline
                .get_or_insert_with(|| Box::pin(tokio::time::sleep(RESPONSE_TIME_MAX)));
            ready!(deadline.as_mut().poll(cx));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for HalfClosedStream<'_> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.read_buffer.on_response();
        Pin::new(&mut *self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.read_buffer.on_response();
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
