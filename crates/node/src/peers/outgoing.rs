//! Implements the outgoing connection to one peer. The node opens it for the first message. If it breaks, the node
//! opens it again for the next message.
//!
//! Messages may get lost, so no task ever waits for a peer. The queue of each peer is limited, and the node counts the
//! messages that it drops (`queue`).

mod queue;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::BytesMut;
use cartwheel_core::id::NodeId;
use cartwheel_core::internal::Message;
use cartwheel_core::message::MembershipMessage;
use cartwheel_wire::AmendmentWriter;
use queue::Queue;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc};
use tokio::time::timeout;

use crate::config::endpoint::Endpoint;
use crate::peers::clocks::ClockReport;
use crate::peers::frame::{self, FrameReader};
use crate::peers::handshake::{AMENDMENTS_VERSION, Credentials, HELLO_BYTES_MAX, HandshakeError, Intent};
use crate::peers::listener::PeerInput;
use crate::planted_bugs::PlantedBug;
use crate::runtime::jittered;
use crate::sync::lock;
use crate::tls::Stream;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time after which the node tries a second address while the first one does not answer.
const HEAD_START: Duration = Duration::from_millis(250);
/// A connection is broken if the peer accepts no data for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(50);
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// The maximum number of messages written before a flush, and the number of bytes after which no more messages are
/// added.
const BATCH_MAX: usize = 64;
const BATCH_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub(crate) struct Peer {
    pub name: String,
    address: Mutex<Endpoint>,
    /// The address from the configuration, if it has one. The node tries it when `address` does not work: if all
    /// addresses of a cluster have changed at once, no member can report the new ones.
    pub configured: Option<Endpoint>,
    last_call_from: Mutex<Option<IpAddr>>,
    queue: Mutex<Queue>,
    queue_max: usize,
    message_queued: Notify,
    reconnect_requested: Notify,
    peer_returned: Notify,
    is_connected: AtomicBool,
    clock_doubted: Notify,
    clock: Mutex<Option<ClockReport>>,
    pub connects: AtomicU64,
    /// The last connection or attempt has failed, and none has succeeded since.
    pub has_failed: AtomicBool,
    pub planted_bug: Option<PlantedBug>,
}

impl Peer {
    pub fn new(name: String, address: Endpoint, queue_max: usize) -> Self {
        Self {
            name,
            address: Mutex::new(address),
            configured: None,
            last_call_from: Mutex::default(),
            queue: Mutex::default(),
            queue_max,
            message_queued: Notify::new(),
            reconnect_requested: Notify::new(),
            peer_returned: Notify::new(),
            is_connected: AtomicBool::default(),
            clock_doubted: Notify::new(),
            clock: Mutex::default(),
            connects: AtomicU64::default(),
            has_failed: AtomicBool::default(),
            planted_bug: None,
        }
    }

    /// If the queue is full, it drops a message, which can be this one.
    pub fn send(&self, message: Message) {
        self.queue().push(message, self.queue_max);
        self.message_queued.notify_one();
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        lock(&self.queue)
    }

    /// Returns the number of dropped messages of each kind. Messages are dropped if the queue is full, if the peer cannot
    /// be reached, or if they are too large.
    pub fn dropped(&self) -> BTreeMap<&'static str, u64> {
        self.queue().dropped.clone()
    }

    /// Closes the current connection, if any, and opens another one. Call this when the peer does not answer: after a
    /// network partition the old connection can stay open but silent until TCP sends again.
    pub fn reconnect(&self) {
        self.reconnect_requested.notify_waiters();
    }

    /// Records that the peer has connected to this node from `ip`, and retries at once, because the peer can be reached
    /// again.
    pub fn on_call(&self, ip: IpAddr) {
        *lock(&self.last_call_from) = Some(ip);
        // If this machine has stood still with both of its clocks, the new call is the only sign of it.
        self.doubt_clock();
        self.retry_now();
    }

    /// Returns the address from which the peer has last connected, if its reported address is a name. For a while, DNS can
    /// return the previous address of a container that was restarted.
    fn address_of_last_call(&self, reported: &Endpoint) -> Option<Endpoint> {
        let ip = *lock(&self.last_call_from);
        ip.filter(|_| reported.ip().is_none()).map(|ip| SocketAddr::new(ip, reported.port()).into())
    }

    /// Ends the current pause between two connection attempts, or else the next one. Call this when the peer has connected
    /// to this node or has answered again.
    ///
    /// Otherwise messages to a peer that has come back would wait for the rest of the pause, and fallbacks would
    /// replace it for as long.
    pub fn retry_now(&self) {
        self.peer_returned.notify_one();
    }

    pub fn address(&self) -> Endpoint {
        lock(&self.address).clone()
    }

    pub fn set_address(&self, address: Endpoint) {
        let mut present = lock(&self.address);
        if *present != address {
            tracing::info!(peer = self.name, from = %*present, to = %address, "moved");
            *present = address;
            drop(present);
            self.reconnect();
        }
    }

    /// Drops all queued messages and the connection, because the peer has left the cluster for ever. If the peer
    /// connects again, this node tells it so.
    pub fn disconnect(&self) {
        self.drop_queue();
        self.reconnect();
    }

    /// By the time that the peer can be reached again, no request waits for replies to the queued messages any more.
    fn drop_queue(&self) {
        self.queue().clear();
    }

    pub fn is_connected(&self) -> bool {
        self.is_connected.load(Ordering::Relaxed)
    }

    /// Has the peer's clock measured again at once.
    pub fn doubt_clock(&self) {
        self.clock_doubted.notify_one();
    }

    pub async fn clock_doubted(&self) {
        self.clock_doubted.notified().await;
    }

    /// Returns the last measurement of the peer's clock, unless the connection is gone.
    pub fn clock(&self) -> Option<ClockReport> {
        lock(&self.clock).filter(|_| self.is_connected())
    }

    pub fn set_clock(&self, clock: Option<ClockReport>) {
        *lock(&self.clock) = clock;
    }

    pub fn queued(&self) -> usize {
        self.queue().len()
    }

    async fn wait_for_message(&self) {
        while self.queued() == 0 {
            self.message_queued.notified().await;
        }
    }

    /// Waits for about `backoff`, or until the peer is known to have come back. It returns the backoff for the next
    /// pause.
    pub async fn pause(&self, backoff: Duration) -> Duration {
        tokio::select! {
            biased; // The peer may be known to be back already.
            () = self.peer_returned.notified() => BACKOFF_MIN,
            () = tokio::time::sleep(jittered(backoff)) => (backoff * 2).min(BACKOFF_MAX),
        }
    }

    fn take_batch(&self, out: &mut BytesMut, amendments: &mut Option<AmendmentWriter>) -> usize {
        for taken in 0..BATCH_MAX {
            let Some(message) = self.queue().pop() else { return taken };
            write_message(out, &message, self, amendments);
            if out.len() >= BATCH_BYTES {
                return taken + 1;
            }
        }
        BATCH_MAX
    }
}

/// Keeps a connection to `peer` until the task is aborted.
pub(crate) async fn run(
    peer: Arc<Peer>,
    credentials: Arc<Credentials>,
    peer_inputs: mpsc::Sender<PeerInput>,
) {
    let mut backoff = BACKOFF_MIN;
    let mut last_failure = String::new();
    loop {
        peer.wait_for_message().await;
        let reason = match connect(&peer, &credentials, Intent::Messages).await {
            Ok((connection, version)) => {
                tracing::info!(peer = peer.name, address = %peer.address(), "connected");
                peer.connects.fetch_add(1, Ordering::Relaxed);
                peer.has_failed.store(false, Ordering::Relaxed);
                (backoff, last_failure) = (BACKOFF_MIN, String::new());
                peer.is_connected.store(true, Ordering::Relaxed);
                // A peer that has come back may have another clock.
                peer.doubt_clock();
                let reason = tokio::select! {
                    biased; // Write nothing more to a connection that is to be replaced.
                    () = peer.reconnect_requested.notified() => HandshakeError::Abandoned,
                    reason = send_messages(&peer, connection, version) => reason,
                };
                peer.is_connected.store(false, Ordering::Relaxed);
                reason
            }
            Err(error) => {
                peer.drop_queue();
                if let HandshakeError::OwnNameInUse { occupied, .. } = error {
                    let (from, message) =
                        (NodeId::from_name(&peer.name), MembershipMessage::Occupied(occupied));
                    let message = Message::Membership(message);
                    drop(peer_inputs.send(PeerInput::Message { from, message, bytes: None }).await);
                }
                if peer.planted_bug == Some(PlantedBug::RefusedPeerForgotten) && error.is_refused_connection()
                {
                    return;
                }
                error
            }
        };
        peer.has_failed.store(true, Ordering::Relaxed);
        // Log a repeated failure only once, because a peer may be down for days.
        let failure = reason.to_string();
        if failure != last_failure {
            tracing::warn!(peer = peer.name, address = %peer.address(), error = failure, "no connection; trying again");
            last_failure = failure;
        }
        backoff = peer.pause(backoff).await;
    }
}

pub(crate) type Connection = (FrameReader<tokio::io::ReadHalf<Stream>>, tokio::io::WriteHalf<Stream>);

/// Connects to the address that the peer has reported, or else to the one from which it has last connected, or else to the
/// one in the configuration. In all cases the handshake checks that the right node answers. The function also returns the
/// version of the protocol.
pub(crate) async fn connect(
    peer: &Peer,
    credentials: &Credentials,
    intent: Intent,
) -> Result<(Connection, u32), HandshakeError> {
    let reported = peer.address();
    match connect_to_first(&reported, peer.address_of_last_call(&reported), peer, credentials, intent).await {
        Ok(connection) => Ok(connection),
        Err(error) => match peer.configured.as_ref().filter(|configured| **configured != reported) {
            Some(configured) => connect_to(configured, peer, credentials, intent).await.map_err(|_| error),
            None => Err(error),
        },
    }
}

/// Connects to the `preferred` address, or to `other` if `preferred` fails or has not answered after [`HEAD_START`].
async fn connect_to_first(
    preferred: &Endpoint,
    other: Option<Endpoint>,
    peer: &Peer,
    credentials: &Credentials,
    intent: Intent,
) -> Result<(Connection, u32), HandshakeError> {
    let first = connect_to(preferred, peer, credentials, intent);
    let Some(other) = other else { return first.await };
    let second = async {
        tokio::time::sleep(HEAD_START).await;
        connect_to(&other, peer, credentials, intent).await
    };
    let (mut first, mut second) = (pin!(first), pin!(second));
    tokio::select! {
        result = &mut first => match result {
            Ok(connection) => Ok(connection),
            Err(error) => second.await.map_err(|_| error),
        },
        Ok(connection) = &mut second => Ok(connection),
    }
}

async fn connect_to(
    address: &Endpoint,
    peer: &Peer,
    credentials: &Credentials,
    intent: Intent,
) -> Result<(Connection, u32), HandshakeError> {
    let stream =
        with_timeout(CONNECT_TIMEOUT, "connecting", TcpStream::connect(address.host_and_port())).await?;
    stream.set_nodelay(true).map_err(frame::FrameError::Io)?;
    let handshake = async {
        let stream = credentials.tls.connect(stream, &peer.name).await.map_err(HandshakeError::Tls)?;
        let (reader, mut writer) = tokio::io::split(stream);
        let mut reader = FrameReader::new(reader, HELLO_BYTES_MAX);
        let version = credentials.call(&peer.name, intent, &mut reader, &mut writer).await?;
        Ok(((reader, writer), version))
    };
    timeout(HANDSHAKE_TIMEOUT, handshake).await.map_err(|_| timeout_error("the handshake"))?
}

/// Returns the reason why the connection ended.
async fn send_messages(peer: &Peer, (mut reader, mut writer): Connection, version: u32) -> HandshakeError {
    let mut amendments = (version >= AMENDMENTS_VERSION).then(AmendmentWriter::default);
    let mut out = BytesMut::new();
    loop {
        tokio::select! {
            // The called side never sends anything after the handshake, so anything that arrives ends the connection.
            heard = reader.next() => return match heard {
                Err(error) => error.into(),
                Ok(_) => HandshakeError::Closed,
            },
            () = peer.wait_for_message() => {}
        }
        let messages = peer.take_batch(&mut out, &mut amendments);
        if peer.planted_bug == Some(PlantedBug::LoneFrameUnflushed) && messages == 1 {
            drop(writer.write_all(&out).await);
            out.clear();
            continue;
        }
        if let Err(error) = write(&mut writer, &out).await {
            return error.into();
        }
        out.clear();
    }
}

/// Fails if the peer accepts no data for [`WRITE_TIMEOUT`]. A large message may take longer than that on a slow link.
async fn write<W: AsyncWrite + Unpin>(writer: &mut W, mut out: &[u8]) -> Result<(), frame::FrameError> {
    while !out.is_empty() {
        let written = with_timeout(WRITE_TIMEOUT, "writing", writer.write(out)).await?;
        if written == 0 {
            return Err(frame::FrameError::Io(io::ErrorKind::WriteZero.into()));
        }
        out = &out[written..];
    }
    with_timeout(WRITE_TIMEOUT, "writing", writer.flush()).await
}

/// Drops the message if it is too large, because the peer would close the connection.
fn write_message(
    out: &mut BytesMut,
    message: &Message,
    peer: &Peer,
    amendments: &mut Option<AmendmentWriter>,
) {
    let max = cartwheel_wire::limits::MESSAGE_BYTES_MAX;
    let bytes = frame::put(out, max, |out| match amendments {
        Some(amendments) => amendments.put_message(out, message),
        None => cartwheel_wire::put_message(out, message),
    });
    if bytes > max {
        // The peer never gets the bases in this message.
        *amendments = amendments.take().map(|_| AmendmentWriter::default());
        tracing::error!(peer = peer.name, bytes, max, "message too large; not sent");
        peer.queue().count(message);
    }
}

async fn with_timeout<T>(
    limit: Duration,
    what: &'static str,
    work: impl Future<Output = io::Result<T>>,
) -> Result<T, frame::FrameError> {
    Ok(timeout(limit, work).await.map_err(|_| timeout_error(what))??)
}

fn timeout_error(what: &str) -> frame::FrameError {
    frame::FrameError::Io(io::Error::new(io::ErrorKind::TimedOut, format!("{what} took too long")))
}

#[cfg(test)]
mod tests {
    use cartwheel_core::message::LivenessMessage;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;
    use crate::tls::Proof;

    const PING: Message = Message::Liveness(LivenessMessage::Ping);

    fn credentials(node: &str) -> Arc<Credentials> {
        Arc::new(Credentials::plain("test", node))
    }

    async fn accept_message(listener: &TcpListener) -> (Message, TcpStream) {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        let (reader, mut writer) = tokio::io::split(&mut stream);
        let mut reader = FrameReader::new(reader, HELLO_BYTES_MAX);
        credentials("n2").answer(&Proof::NoTls, &mut reader, &mut writer).await.expect("a peer");
        let payload = reader.next().await.expect("a frame").expect("the stream has not ended");
        (cartwheel_wire::decode_message(payload).expect("a message"), stream)
    }

    #[tokio::test]
    async fn the_node_reconnects_after_a_break_a_silence_and_a_change_of_address() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let peer = Arc::new(Peer::new("n2".to_owned(), address.into(), 10));
        let running = tokio::spawn(run(Arc::clone(&peer), credentials("n1"), mpsc::channel(1).0));

        peer.send(PING);
        let (message, connection) = accept_message(&listener).await;
        assert_eq!(message, PING);
        drop(connection);

        // The node may not have noticed yet that the connection is closed. Repeat the message until it arrives on a new
        // one.
        let silent = loop {
            peer.send(PING);
            if let Ok((message, connection)) =
                timeout(Duration::from_millis(100), accept_message(&listener)).await
            {
                assert_eq!(message, PING);
                break connection;
            }
        };
        peer.reconnect();
        peer.send(PING);
        let (message, _connection) =
            timeout(Duration::from_secs(10), accept_message(&listener)).await.expect("a connection");
        assert_eq!(message, PING);
        assert!(peer.connects.load(Ordering::Relaxed) >= 3);
        drop(silent);

        let new_listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        peer.set_address(new_listener.local_addr().expect("an address").into());
        peer.send(PING);
        let (message, _connection) =
            timeout(Duration::from_secs(10), accept_message(&new_listener)).await.expect("a connection");
        assert_eq!(message, PING);
        running.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_peer_may_take_its_time_and_one_that_accepts_nothing_times_out() {
        let (mut peer, mut node) = tokio::io::duplex(10_000);
        let reader = tokio::spawn(async move {
            for _ in 0..10 {
                tokio::time::sleep(WRITE_TIMEOUT / 2).await;
                peer.read_exact(&mut [0; 10_000]).await.expect("the stream has not ended");
            }
            peer
        });
        write(&mut node, &[0; 100_000]).await.expect("the peer reads");
        let _silent = reader.await.expect("no panic");
        let error = write(&mut node, &[0; 20_000]).await.expect_err("the peer reads nothing");
        assert!(error.to_string().contains("writing took too long"), "{error}");
    }

    /// DNS still returns the previous address of a restarted peer.
    #[tokio::test]
    async fn a_peer_is_called_at_the_address_from_which_it_has_connected() {
        let ip = IpAddr::from([127, 0, 0, 2]);
        let listener = TcpListener::bind((ip, 0)).await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let address = format!("localhost:{port}").parse().expect("an endpoint");
        let peer = Arc::new(Peer::new("n2".to_owned(), address, 10));
        let running = tokio::spawn(run(Arc::clone(&peer), credentials("n1"), mpsc::channel(1).0));
        peer.on_call(ip);
        peer.send(PING);
        let (message, _connection) =
            timeout(Duration::from_secs(10), accept_message(&listener)).await.expect("a connection");
        assert_eq!(message, PING);
        running.abort();
    }

    #[tokio::test]
    async fn a_peer_that_has_come_back_ends_the_backoff() {
        let peer = Peer::new("n2".to_owned(), std::net::SocketAddr::from(([127, 0, 0, 1], 1)).into(), 2);
        assert_eq!(peer.pause(BACKOFF_MIN).await, BACKOFF_MIN * 2, "the backoff doubles after a full pause");
        peer.retry_now();
        assert_eq!(
            peer.pause(BACKOFF_MAX).await,
            BACKOFF_MIN,
            "the pause ends early, and the backoff is reset"
        );
    }
}
