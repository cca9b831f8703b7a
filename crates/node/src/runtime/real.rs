//! Runs a node on a real machine: the store's workers are threads.

use std::cell::RefCell;
use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

use cartwheel_core::internal::StorageCompletion;
use cartwheel_store::{OpenedStore, StoreHandle};
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
pub(crate) use tokio::task::JoinSet;
/// Runs work that may block on a thread of its own. It fails if the work panicked.
pub(crate) use tokio::task::spawn_blocking as blocking;

/// A connection must be idle for this long before the operating system sends the first keepalive probe.
const PROBE_AFTER: Duration = Duration::from_secs(30);
/// The pause between two probes, and the number of unanswered probes after which the connection is closed.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
const PROBES_MAX: u32 = 3;

/// Makes the operating system close the connection within a minute if the other machine disappears without closing it,
/// for example because it lost power. A peer that is alive may stay silent for any time, because its operating system
/// answers the probes.
pub(crate) fn keep_alive(stream: &TcpStream) -> io::Result<()> {
    let keepalive =
        TcpKeepalive::new().with_time(PROBE_AFTER).with_interval(PROBE_INTERVAL).with_retries(PROBES_MAX);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

/// Linux lets a writer go on only when a third of its buffer is free, which can be more than a megabyte. A client on a slow link
/// would then look like one that does not read.
#[cfg(target_os = "linux")]
pub(crate) fn limit_unsent(stream: &TcpStream) {
    const UNSENT_BYTES_MAX: u32 = 128 << 10;
    _ = SockRef::from(stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn limit_unsent(_: &TcpStream) {}

/// Copies the first bytes that the other side has sent into `buffer`. They can still be read from the connection. The
/// reference is exclusive because a simulated connection cannot be shared between threads.
pub(crate) async fn peek(stream: &mut TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
    stream.peek(buffer).await
}

/// Asks the operating system whether the other side has closed its sending side, or reset the connection. Unlike a peek, this
/// sees the end behind unread bytes, such as further requests or the last message of TLS. Tokio may not have heard of it yet.
pub(crate) fn has_input_ended(stream: &TcpStream) -> io::Result<bool> {
    let mut poll = Poll::new()?;
    let mut events = Events::with_capacity(1);
    poll.registry().register(&mut SourceFd(&stream.as_raw_fd()), Token(0), Interest::READABLE)?;
    poll.poll(&mut events, Some(Duration::ZERO))?;
    Ok(events.iter().any(mio::event::Event::is_read_closed))
}

pub(crate) fn start_store(
    opened: OpenedStore,
    partitions: u32,
    completions: impl Fn(Vec<StorageCompletion>) + Send + Sync + 'static,
) -> io::Result<StoreHandle> {
    opened.start(partitions, completions)
}

/// Returns a unique random number that nobody can guess. To save system calls, it requests many numbers from the
/// operating system at once.
pub(crate) fn unique() -> u128 {
    thread_local!(static NUMBERS: RefCell<Vec<u128>> = const { RefCell::new(Vec::new()) });
    NUMBERS.with_borrow_mut(|numbers| {
        if numbers.is_empty() {
            let bytes = super::random::<1_024>();
            numbers.extend(bytes.as_chunks().0.iter().copied().map(u128::from_le_bytes));
        }
        numbers.pop().expect("filled above")
    })
}
