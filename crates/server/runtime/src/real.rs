//! The runtime for a real machine, where the store's workers are threads.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::time::Duration;

use cartwheel_core::storage::StorageCompletion;
use cartwheel_store::{OpenedStore, StoreHandle};
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream};

/// How long a connection must be idle before the operating system sends the first keepalive probe.
const PROBE_AFTER: Duration = Duration::from_secs(30);
/// The interval between probes. The connection is closed after `PROBES_MAX` unanswered ones.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
const PROBES_MAX: u32 = 3;

/// Listens with the longest queue that the system allows. Tokio's holds 128 connections, and a client that
/// does not fit only tries again after a second.
pub async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = TcpListener::bind(address).await?;
    SockRef::from(&listener).listen(i32::MAX)?;
    Ok(listener)
}

/// Makes the operating system close the connection within a minute if the other machine disappears, for
/// example by losing power. A live peer may stay silent indefinitely, because its operating system answers
/// the probes.
pub fn keep_alive(stream: &TcpStream) -> io::Result<()> {
    let keepalive = TcpKeepalive::new()
        .with_time(PROBE_AFTER)
        .with_interval(PROBE_INTERVAL)
        .with_retries(PROBES_MAX);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

/// Limits the unsent data in the socket's buffer. Linux only wakes a writer once a third of the buffer is
/// free, which can be over a megabyte, so a client on a slow link would look as if it were not reading.
#[cfg(target_os = "linux")]
pub fn limit_unsent(stream: &TcpStream, bytes_max: u32) {
    _ = SockRef::from(stream).set_tcp_notsent_lowat(bytes_max);
}

#[cfg(not(target_os = "linux"))]
pub fn limit_unsent(_: &TcpStream, _: u32) {}

/// Copies the first received bytes into `buffer` without consuming them. Takes `&mut` because a simulated
/// connection cannot be shared between threads.
pub async fn peek(stream: &mut TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
    stream.peek(buffer).await
}

/// Asks the operating system whether the other side has half-closed or reset the connection, which Tokio may
/// not know yet. Unlike a peek, this detects the end even behind unread bytes, such as pipelined requests or
/// TLS's closing message.
pub fn has_input_ended(stream: &TcpStream) -> io::Result<bool> {
    let mut poll = Poll::new()?;
    let mut events = Events::with_capacity(1);
    poll.registry()
        .register(&mut SourceFd(&stream.as_raw_fd()), Token(0), Interest::READABLE)?;
    poll.poll(&mut events, Some(Duration::ZERO))?;
    Ok(events.iter().any(mio::event::Event::is_read_closed))
}

pub fn start_store(
    opened: OpenedStore,
    partitions: u32,
    completions: impl Fn(Vec<StorageCompletion>) + Send + Sync + 'static,
) -> io::Result<StoreHandle> {
    opened.start(partitions, completions)
}

/// Returns a unique, unpredictable random number. Fetches randomness in batches to save system calls.
pub fn unique() -> u128 {
    thread_local!(static NUMBERS: RefCell<Vec<u128>> = const { RefCell::new(Vec::new()) });
    NUMBERS.with_borrow_mut(|numbers| {
        if numbers.is_empty() {
            let bytes = super::random::<1_024>();
            numbers.extend(bytes.as_chunks().0.iter().copied().map(u128::from_le_bytes));
        }
        numbers.pop().expect("filled above")
    })
}

/// Runs blocking `work` on another thread. A panic continues in the calling task, whose owner handles it.
#[expect(clippy::disallowed_methods, reason = "the calling task is the owner")]
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops the calling task too.
        Err(_) => std::future::pending().await,
    }
}
