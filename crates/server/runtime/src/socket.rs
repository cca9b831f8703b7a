//! A client socket that the server task can inspect, below TLS and the protocol buffering.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// The limit on unsent data in the kernel's buffer, which hides a slow client's progress from the node.
const UNSENT_BYTES_MAX: u32 = 128 << 10;

pub struct ClientSocket(Arc<Mutex<State>>);

/// A weak handle to a socket. The default value behaves like a closed socket.
#[derive(Clone, Debug, Default)]
pub struct SocketView(Weak<Mutex<State>>);

struct State {
    stream: TcpStream,
    /// When the node last received bytes after waiting for them. Anything it has read since had already
    /// arrived by then.
    input_at: Instant,
    is_waiting: bool,
}

impl ClientSocket {
    pub fn new(stream: TcpStream, accepted_at: Instant) -> Self {
        crate::limit_unsent(&stream, UNSENT_BYTES_MAX);
        Self(Arc::new(Mutex::new(State {
            stream,
            input_at: accepted_at,
            is_waiting: false,
        })))
    }

    pub fn view(&self) -> SocketView {
        SocketView(Arc::downgrade(&self.0))
    }
}

impl SocketView {
    /// Returns whether the client has hung up and its last request arrived before `time`. If the socket's
    /// state is unknown, assumes that it has hung up.
    pub fn is_abandoned_with_input_before(&self, time: Instant) -> bool {
        let Some(state) = self.0.upgrade() else {
            return true;
        };
        let state = state.lock();
        state.input_at < time && crate::has_input_ended(&state.stream).unwrap_or(true)
    }
}

impl AsyncRead for ClientSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.0.lock();
        let before = buffer.filled().len();
        let result = Pin::new(&mut state.stream).poll_read(cx, buffer);

        if state.is_waiting && buffer.filled().len() > before {
            state.input_at = Instant::now();
        }
        state.is_waiting = result.is_pending();
        result
    }
}

impl AsyncWrite for ClientSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0.lock().stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0.lock().stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.lock().stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_kernel_hides_little_of_the_progress_of_a_response() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a free port");
        let stream = TcpStream::connect(listener.local_addr().expect("bound"))
            .await
            .expect("connected");
        let socket = ClientSocket::new(stream, Instant::now());
        let unsent_bytes_max = socket2::SockRef::from(&socket.0.lock().stream).tcp_notsent_lowat();
        assert!((1..1 << 20).contains(&unsent_bytes_max.expect("the option exists")));
    }
}
