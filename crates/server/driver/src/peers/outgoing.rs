//! The driver of the [`Sender`] for the link to one peer, which connects when the sender asks for it and
//! transfers its bytes.
//!
//! The protocol tolerates lost messages, so no task ever waits for a peer.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::BytesMut;
use cartwheel_core::id::NodeId;
use cartwheel_core::message::{MembershipMessage, Message};
use cartwheel_core::time::Instant;
use cartwheel_link::{DropCause, Event, Limits, Priority, Sender};
use cartwheel_wire::limits::MESSAGE_BYTES_MAX;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Notify, mpsc};
use tokio::time::sleep_until;

use crate::peers::address_book::AddressBook;
use crate::peers::clock_offset::ClockReport;
use crate::peers::common_settings::CommonSettings;
use crate::peers::dial::{self, Connection, Dialed};
use crate::peers::endpoint::Endpoint;
use crate::peers::frame::FrameError;
use crate::peers::handshake::{Credentials, HandshakeError, Intent};
use crate::peers::listener::PeerInput;
use crate::peers::timeouts::write;
use crate::peers::trust::while_trusted;
use crate::planted_bugs::PlantedBug;
use cartwheel_runtime::{self as runtime, Clock};

/// The state of the link to one peer, shared between the server task and the task that sends to the peer.
#[derive(Debug)]
pub struct Peer {
    pub name: String,
    pub(super) addresses: AddressBook,
    link: Mutex<Link>,
    own_clock: Clock,
    /// Wakes the task when the sender may have something new to do.
    has_work: Notify,
    reconnect_requested: Notify,
    clock_doubted: Notify,
    clock: Mutex<Option<ClockReport>>,
    settings: Mutex<Option<CommonSettings>>,
    pub connects: AtomicU64,
    /// Why the last connection or attempt failed, unless one has succeeded since.
    failure: Mutex<Option<String>>,
    has_acknowledged: AtomicBool,
    has_stalled: AtomicBool,
    /// Whether the peer has announced a clean stop since the last connection to it was made.
    pub(super) has_stopped: AtomicBool,
    pub planted_bug: Option<PlantedBug>,
}

#[derive(Debug)]
struct Link {
    sender: Sender,
    dropped: BTreeMap<&'static str, u64>,
    /// Link reports waiting to be passed to this node's core.
    reports: Vec<Message>,
}

impl Peer {
    pub fn new(name: String, addresses: AddressBook, queue_max: usize) -> Self {
        let mut limits = Limits::default();
        limits.messages_max = queue_max;
        Self {
            name,
            addresses,
            link: Mutex::new(Link {
                sender: Sender::new(limits),
                dropped: BTreeMap::new(),
                reports: Vec::new(),
            }),
            own_clock: Clock::start(),
            has_work: Notify::new(),
            reconnect_requested: Notify::new(),
            clock_doubted: Notify::new(),
            clock: Mutex::default(),
            settings: Mutex::default(),
            connects: AtomicU64::default(),
            failure: Mutex::default(),
            has_acknowledged: AtomicBool::default(),
            has_stalled: AtomicBool::default(),
            has_stopped: AtomicBool::default(),
            planted_bug: None,
        }
    }

    /// Queues a message. If the queue is full, one message is dropped, possibly this one.
    pub fn send(&self, message: impl Into<Box<Message>>, priority: Priority) {
        self.with_sender(|sender| sender.push(message, priority));
        self.has_work.notify_one();
    }

    /// Records a request from the peer's background work.
    pub fn on_background_request(&self, message: &Message) {
        self.with_sender(|sender| sender.on_background_request(message));
    }

    /// Runs `act` on the sender, and then handles the events that it has produced.
    fn with_sender<R>(&self, act: impl FnOnce(&mut Sender) -> R) -> R {
        let mut link = self.link.lock();
        let result = act(&mut link.sender);

        while let Some(event) = link.sender.poll_event() {
            match event {
                Event::Report(report) => link.reports.push(Message::Link(report)),
                Event::Dropped { kind, cause, .. } => {
                    if let DropCause::TooLarge { bytes } = cause {
                        let max = MESSAGE_BYTES_MAX;
                        tracing::error!(peer = self.name, bytes, max, "message too large; not sent");
                    }
                    if cause.is_loss() {
                        *link.dropped.entry(kind).or_default() += 1;
                    }
                }
            }
        }
        result
    }

    fn now(&self) -> Instant {
        self.own_clock.monotonic(tokio::time::Instant::now())
    }

    /// Returns the number of dropped messages by kind. Messages are dropped if the queue is full, the peer is
    /// unreachable, or they are too large.
    pub fn dropped(&self) -> BTreeMap<&'static str, u64> {
        self.link.lock().dropped.clone()
    }

    /// Closes the current connection, if any, and opens another one.
    fn reconnect(&self) {
        self.reconnect_requested.notify_waiters();
    }

    /// Records that the peer has connected from `ip`, and retries immediately, since it is reachable again.
    pub fn on_call(&self, ip: IpAddr) {
        self.addresses.on_call(ip);
        // If this machine was paused along with both of its clocks, the new connection is the only sign of
        // it.
        self.doubt_clock();
        self.retry_now();
    }

    /// Cuts the reconnect backoff short. Call this when the peer has connected to this node or responded
    /// again.
    pub fn retry_now(&self) {
        self.with_sender(Sender::on_peer_returned);
        self.has_work.notify_one();
    }

    pub fn address(&self) -> Endpoint {
        self.addresses.advertised()
    }

    pub fn set_address(&self, address: Endpoint) {
        let present = self.address();
        if present != address {
            tracing::info!(peer = self.name, from = %present, to = %address, "peer address changed");
            self.addresses.set_advertised(address);
            self.reconnect();
        }
    }

    /// Drops the connection and all queued messages, because the peer has left the cluster.
    pub fn disconnect(&self) {
        self.with_sender(Sender::clear);
        self.reconnect();
    }

    pub fn is_connected(&self) -> bool {
        self.with_sender(|sender| sender.is_connected())
    }

    /// Returns whether the last connection or attempt failed, with no success since.
    pub fn has_failed(&self) -> bool {
        self.failure.lock().is_some()
    }

    /// Returns whether the peer has acknowledged any bytes since the last call.
    pub fn take_acknowledged(&self) -> bool {
        self.has_acknowledged.swap(false, Ordering::Relaxed)
    }

    /// Returns whether a connection has stalled since the last call.
    pub fn take_stalled(&self) -> bool {
        self.has_stalled.swap(false, Ordering::Relaxed)
    }

    /// Triggers an immediate measurement of the peer's clock.
    pub fn doubt_clock(&self) {
        self.clock_doubted.notify_one();
    }

    pub async fn clock_doubted(&self) {
        self.clock_doubted.notified().await;
    }

    /// Returns the last measurement of the peer's clock, unless the connection is gone.
    pub fn clock(&self) -> Option<ClockReport> {
        let clock = self.clock.lock();
        if self.is_connected() { *clock } else { None }
    }

    pub fn set_clock(&self, clock: Option<ClockReport>) {
        *self.clock.lock() = clock;
    }

    /// Returns the settings that the peer sent with its clock, unless the connection is gone.
    pub fn settings(&self) -> Option<CommonSettings> {
        let settings = self.settings.lock();
        if self.is_connected() {
            settings.clone()
        } else {
            None
        }
    }

    pub fn set_settings(&self, settings: Option<CommonSettings>) {
        *self.settings.lock() = settings;
    }

    pub fn queued(&self) -> usize {
        self.with_sender(|sender| sender.queued())
    }

    async fn wait_until_connection_is_due(&self) {
        loop {
            match self.with_sender(|sender| sender.connect_at()) {
                Some(at) if at <= self.now() => return,
                Some(at) => _ = tokio::time::timeout(at.since(self.now()), self.has_work.notified()).await,
                None => self.has_work.notified().await,
            }
        }
    }

    /// Passes reports to the core, dropping them if it is far behind. Waiting would stall the link, and the
    /// next report follows soon.
    fn pass_reports(&self, peer_inputs: &mpsc::Sender<PeerInput>) {
        for report in self.take_reports() {
            drop(peer_inputs.try_send(report));
        }
    }

    /// Passes reports to the core, waiting if necessary: the result of a connection attempt is reported only
    /// once, so it must not be dropped.
    async fn report_attempt(&self, peer_inputs: &mpsc::Sender<PeerInput>) {
        for report in self.take_reports() {
            drop(peer_inputs.send(report).await);
        }
    }

    fn take_reports(&self) -> impl Iterator<Item = PeerInput> {
        let reports = std::mem::take(&mut self.link.lock().reports);
        reports
            .into_iter()
            .map(|message| PeerInput::on_behalf_of(NodeId::from_name(&self.name), message))
    }
}

/// Maintains a connection to `peer` until the task is aborted.
pub async fn run(peer: Arc<Peer>, credentials: Arc<Credentials>, peer_inputs: mpsc::Sender<PeerInput>) -> ! {
    loop {
        peer.wait_until_connection_is_due().await;
        peer.with_sender(Sender::on_connecting);
        let reason = match dial::connect(&peer, &credentials, Intent::Messages).await {
            Ok(Dialed {
                connection,
                certificate,
                trust,
            }) => {
                tracing::info!(peer = peer.name, address = %peer.address(), "connected");
                peer.connects.fetch_add(1, Ordering::Relaxed);
                *peer.failure.lock() = None;
                peer.has_stopped.store(false, Ordering::Relaxed);
                peer.with_sender(|sender| sender.on_connected(peer.now()));
                peer.report_attempt(&peer_inputs).await;
                // The peer's clock may have changed while it was away.
                peer.doubt_clock();
                let sending = {
                    let peer = Arc::clone(&peer);
                    let peer_inputs = peer_inputs.clone();
                    async move { use_connection(&peer, connection, &peer_inputs).await }
                };
                while_trusted(certificate, &credentials.withdrawals, &peer.name, trust, sending)
                    .await
                    .unwrap_or(HandshakeError::NoLongerTrusted)
            }
            Err(error) => error,
        };

        peer.with_sender(|sender| {
            let now = peer.now();
            let random = u64::from_le_bytes(runtime::random());
            if reason.is_refused_connection() {
                sender.on_refused(now, random);
            } else {
                sender.on_failed(now, random);
            }
        });

        // Log a repeated failure only once, because a peer may be down for days.
        let failure = reason.to_string();
        let is_new = peer.failure.lock().replace(failure.clone()).as_ref() != Some(&failure);
        let is_absent = reason.is_hang_up() || reason.is_refused_connection();
        if is_new && !(is_absent && peer.has_stopped.load(Ordering::Relaxed)) {
            tracing::warn!(peer = peer.name, address = %peer.address(), error = failure, "no connection; trying again");
        }
        peer.report_attempt(&peer_inputs).await;

        if let HandshakeError::OwnNameInUse { occupied, .. } = reason {
            let message = Message::Membership(MembershipMessage::Occupied(occupied));
            let input = PeerInput::on_behalf_of(NodeId::from_name(&peer.name), message);
            drop(peer_inputs.send(input).await);
        }
        if peer.planted_bug == Some(PlantedBug::RefusedPeerForgotten) && reason.is_refused_connection() {
            std::future::pending::<()>().await;
        }
    }
}

/// Runs the connection until it ends, and returns why it did.
async fn use_connection(
    peer: &Peer,
    connection: Connection,
    peer_inputs: &mpsc::Sender<PeerInput>,
) -> HandshakeError {
    let (reader, writer) = connection;
    let (reader, buffer) = reader.into_parts();
    tokio::select! {
        // Stop writing to a connection that is being replaced, and read any acknowledgements before declaring
        // a stall.
        biased;
        () = peer.reconnect_requested.notified() => HandshakeError::Abandoned,
        Err(reason) = read_acknowledgements(peer, reader, buffer, peer_inputs) => reason,
        () = wait_for_stall(peer) => HandshakeError::Stalled,
        Err(error) = write_messages(peer, writer, peer_inputs) => error.into(),
    }
}

async fn read_acknowledgements(
    peer: &Peer,
    mut reader: impl AsyncRead + Unpin,
    mut buffer: BytesMut,
    peer_inputs: &mpsc::Sender<PeerInput>,
) -> Result<!, HandshakeError> {
    loop {
        buffer.reserve(4 << 10);
        if reader.read_buf(&mut buffer).await.map_err(FrameError::Io)? == 0 {
            return Err(HandshakeError::Closed);
        }
        peer.with_sender(|sender| sender.on_bytes(peer.now(), &mut buffer))
            .map_err(FrameError::Link)?;
        peer.has_acknowledged.store(true, Ordering::Relaxed);
        peer.pass_reports(peer_inputs);
        peer.has_work.notify_one();
    }
}

async fn wait_for_stall(peer: &Peer) {
    while !peer.with_sender(|sender| sender.is_stalled(peer.now())) {
        let at = peer.with_sender(|sender| sender.next_stall_check(peer.now()));
        sleep_until(peer.own_clock.instant(at)).await;
    }
    peer.has_stalled.store(true, Ordering::Relaxed);
}

async fn write_messages(
    peer: &Peer,
    mut writer: impl AsyncWrite + Unpin,
    peer_inputs: &mpsc::Sender<PeerInput>,
) -> Result<!, FrameError> {
    let mut out = BytesMut::new();
    loop {
        while !peer.with_sender(|sender| sender.can_transmit()) {
            peer.has_work.notified().await;
        }

        let mut messages = 0;
        peer.with_sender(|sender| sender.transmit(peer.now(), &mut out, |_| messages += 1));
        peer.pass_reports(peer_inputs);

        if peer.planted_bug == Some(PlantedBug::LoneFrameUnflushed) && messages == 1 {
            drop(writer.write_all(&out).await);
        } else {
            write(&mut writer, &out).await?;
        }
        out.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cartwheel_core::message::LivenessMessage;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::timeout;

    use super::*;
    use crate::peers::frame::FrameReader;
    use crate::peers::handshake::HELLO_BYTES_MAX;
    use cartwheel_runtime::Resolver;
    use cartwheel_runtime::tasks::Task;
    use cartwheel_tls::Proof;

    const PING: Message = Message::Liveness(LivenessMessage::Ping);

    fn credentials(node: &str) -> Arc<Credentials> {
        Arc::new(Credentials::plain("test", node))
    }

    fn link_to(address: Endpoint) -> (Arc<Peer>, Task<!>) {
        let addresses = AddressBook::new(address, None, Resolver::default());
        let peer = Arc::new(Peer::new("n2".to_owned(), addresses, 10));
        let link = run(Arc::clone(&peer), credentials("n1"), mpsc::channel(1).0);
        (peer, Task::spawn("link", link))
    }

    async fn accept_message(listener: &TcpListener) -> (Message, TcpStream) {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        let (reader, mut writer) = tokio::io::split(&mut stream);
        let mut reader = FrameReader::new(reader, HELLO_BYTES_MAX);
        credentials("n2")
            .answer(&Proof::NoTls, &mut reader, &mut writer)
            .await
            .expect("a peer");
        let payload = reader
            .next()
            .await
            .expect("a frame")
            .expect("the stream has not ended");
        (
            cartwheel_wire::decode_message(payload).expect("a message"),
            stream,
        )
    }

    #[tokio::test]
    async fn the_node_reconnects_after_a_break_a_silence_and_a_change_of_address() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let (peer, _task) = link_to(address.into());

        peer.send(PING, Priority::Foreground);
        let (message, connection) = accept_message(&listener).await;
        assert_eq!(message, PING);
        drop(connection);

        // The node may not have noticed the close yet, so resend the message until it arrives on a new
        // connection.
        let silent = loop {
            peer.send(PING, Priority::Foreground);
            if let Ok((message, connection)) =
                timeout(Duration::from_millis(100), accept_message(&listener)).await
            {
                assert_eq!(message, PING);
                break connection;
            }
        };
        // Nothing is acknowledged on this connection.
        while peer.is_connected() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        peer.send(PING, Priority::Foreground);
        let (message, _connection) = timeout(Duration::from_secs(10), accept_message(&listener))
            .await
            .expect("a connection");
        assert_eq!(message, PING);
        assert!(peer.connects.load(Ordering::Relaxed) >= 3);
        drop(silent);

        let new_listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        peer.set_address(new_listener.local_addr().expect("an address").into());
        peer.send(PING, Priority::Foreground);
        let (message, _connection) = timeout(Duration::from_secs(10), accept_message(&new_listener))
            .await
            .expect("a connection");
        assert_eq!(message, PING);
    }

    /// DNS still returns the previous address of a restarted peer. Only Linux has 127.0.0.2 by default.
    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn a_peer_is_called_at_the_address_from_which_it_has_connected() {
        let ip = IpAddr::from([127, 0, 0, 2]);
        let listener = TcpListener::bind((ip, 0)).await.expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let address = format!("localhost:{port}").parse().expect("an endpoint");
        let (peer, _task) = link_to(address);
        peer.on_call(ip);
        peer.send(PING, Priority::Foreground);
        let (message, _connection) = timeout(Duration::from_secs(10), accept_message(&listener))
            .await
            .expect("a connection");
        assert_eq!(message, PING);
    }
}
