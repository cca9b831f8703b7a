//! The peer port, which accepts connections from peers and reads their messages.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cartwheel_core::ClockReading;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Callee;
use cartwheel_core::message::Message;
use cartwheel_link::{HANDSHAKE_TIMEOUT, Priority, Received, Receiver};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::error::SendError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use crate::peers::callers::CallerConnection;
use crate::peers::dial::Connection;
use crate::peers::frame::{FrameError, FrameReader};
use crate::peers::handshake::{Caller, Credentials, HELLO_BYTES_MAX, HandshakeError, Intent};
use crate::peers::inquiry::{self, InquiryError, Responder};
use crate::peers::roster::{Roster, UNKNOWN_CALLERS_MAX};
use crate::peers::timeouts::write;
use crate::peers::trust::while_trusted;
use cartwheel_runtime::Clock;
use cartwheel_runtime::connection_limiter::{ConnectionLimiter, ConnectionPermit, ConnectionState};
use cartwheel_runtime::tasks::Connections;
use cartwheel_tls::{PeerTrust, Verified};

/// Each peer needs one connection.
const PEER_CONNECTIONS_MAX: u32 = 1024;
/// The maximum number of peer connections with an incomplete handshake. At the limit, the oldest is evicted,
/// so that a flood of them cannot lock peers out.
const PENDING_MAX: usize = 256;

/// The channel to the server task counts messages, so each connection may have only a few large ones in it.
const LARGE_MESSAGES_MAX: usize = 4;
const LARGE_MESSAGE_BYTES: usize = 32 << 10;

#[derive(Debug)]
pub enum PeerInput {
    /// A peer has connected from `ip`. Its messages follow.
    Caller { caller: Caller, ip: IpAddr },
    Message {
        from: NodeId,
        /// Boxed, because it is moved several times on its way to the core.
        message: Box<Message>,
        /// The encoded message, or `None` if it was generated locally or received as a delta.
        bytes: Option<Bytes>,
        priority: Priority,
        /// Held by a large message until the server task has taken it.
        slot: Option<OwnedSemaphorePermit>,
    },
    /// Another process has connected under the name of `node`. The server pings the process that is currently
    /// accepted as `node`, to find out whether it is still alive.
    Contested { node: NodeId },
    /// The peer has announced a clean stop.
    Stopping { node: NodeId },
    /// A reading of a peer's clock.
    Clock(ClockReading),
}

impl PeerInput {
    /// Wraps a locally generated message about the peer `from`.
    pub fn on_behalf_of(from: NodeId, message: Message) -> Self {
        Self::Message {
            from,
            message: Box::new(message),
            bytes: None,
            priority: Priority::Foreground,
            slot: None,
        }
    }

    fn is_large(&self) -> bool {
        matches!(self, Self::Message { bytes: Some(bytes), .. } if bytes.len() >= LARGE_MESSAGE_BYTES)
    }
}

/// What every incoming peer connection needs from the node.
#[derive(Clone)]
pub struct Inbox {
    pub credentials: Arc<Credentials>,
    pub roster: Roster,
    /// Counts a refused caller with the reason. If that is to be logged, returns how many others were not.
    pub count_refusal: Arc<dyn Fn(std::net::IpAddr, String) -> Option<u64> + Send + Sync>,
    pub peer_inputs: mpsc::Sender<PeerInput>,
    pub responder: Responder,
}

pub async fn run(listener: TcpListener, inbox: Inbox) -> ! {
    let mut connections = Connections::default();
    let limiter = ConnectionLimiter::new(PEER_CONNECTIONS_MAX, PENDING_MAX);
    loop {
        let (stream, from, permit) = connections.wait_for(limiter.accept(&listener)).await;
        let inbox = inbox.clone();
        connections.spawn("peer-connection", async move {
            let Err(error) = serve_peer(stream, from, &permit, &inbox).await else {
                return;
            };
            if error.is_hang_up() {
                tracing::debug!(%from, %error, "a caller has hung up");
                return;
            }

            if let Some(unsaid) = (inbox.count_refusal)(from.ip(), error.to_string()) {
                tracing::warn!(%from, %error, unsaid, "peer connection not accepted");
            }
        });
    }
}

/// Serves one connection until it ends. Only fails if the caller is not accepted.
async fn serve_peer(
    stream: TcpStream,
    address: SocketAddr,
    permit: &ConnectionPermit,
    inbox: &Inbox,
) -> Result<(), HandshakeError> {
    let result = tokio::select! {
        result = timeout(HANDSHAKE_TIMEOUT, handshake(stream, inbox)) => {
            result.map_err(|_| HandshakeError::TimedOut)?
        }
        () = permit.evicted() => return Err(HandshakeError::Evicted),
    };
    if let Err(HandshakeError::CallerNameInUse { node, .. }) = &result {
        drop(inbox.peer_inputs.send(PeerInput::Contested { node: *node }).await);
    }
    let (caller, connection, certificate) = result?;

    if caller.intent == Intent::Inquiry {
        answer_inquiry(&caller, connection, inbox).await;
        return Ok(());
    }

    // A link stays busy for as long as it is open, so it is never evicted.
    permit.set_state(ConnectionState::Busy);
    let peer = caller.name.clone();
    let from = NodeId::from_name(&caller.name);
    let too_many = |_| HandshakeError::TooManyUnknown {
        max: UNKNOWN_CALLERS_MAX,
    };
    let unknown_permit = inbox.roster.reserve_for_unknown(from).map_err(too_many)?;
    tracing::info!(peer, from = %address, release = caller.release, "peer connected");
    let connected = caller
        .boot
        .map(|boot| inbox.credentials.callers.open_connection(from, boot));

    let call = PeerInput::Caller {
        caller: caller.clone(),
        ip: address.ip(),
    };
    let reading = {
        let caller = caller.clone();
        let inbox = inbox.clone();
        async move {
            match inbox.peer_inputs.send(call).await {
                Ok(()) => {
                    read_messages(connection, &caller, connected.as_ref(), &inbox, unknown_permit).await
                }
                Err(_) => Ok(End::Stopping),
            }
        }
    };
    let withdrawals = &inbox.credentials.withdrawals;
    let ended = while_trusted(certificate, withdrawals, &peer, caller.trust, reading).await;

    let reason = match ended.unwrap_or(Ok(End::Withdrawn)) {
        Ok(End::Withdrawn) => "its certificate is no longer trusted".to_owned(),
        Ok(End::Closed) => "closed".to_owned(),
        Ok(End::Stopping) => "this node is stopping".to_owned(),
        Err(error) => error.to_string(),
    };
    tracing::info!(peer, from = %address, reason, "peer disconnected");
    Ok(())
}

/// Failures are not logged here, because the caller reports them to whoever asked.
async fn answer_inquiry(caller: &Caller, connection: Connection, inbox: &Inbox) {
    let node = NodeId::from_name(&caller.name);
    let is_known = inbox.roster.knows(node) && caller.trust == PeerTrust::Full;
    let answer = inquiry::answer(connection, |question| async move {
        if !is_known {
            return Err(InquiryError::UnknownCaller);
        }
        if question.is_stopping {
            drop(inbox.peer_inputs.send(PeerInput::Stopping { node }).await);
        }
        (inbox.responder)(question).await
    });
    drop(answer.await);
}

async fn handshake(
    stream: TcpStream,
    inbox: &Inbox,
) -> Result<(Caller, Connection, Option<Verified>), HandshakeError> {
    stream.set_nodelay(true).map_err(FrameError::Io)?;
    let (stream, proof, certificate) = inbox
        .credentials
        .tls
        .accept(stream)
        .await
        .map_err(HandshakeError::Tls)?;

    let (reader, mut writer) = tokio::io::split(stream);
    let mut reader = FrameReader::new(reader, HELLO_BYTES_MAX);
    let caller = inbox.credentials.answer(&proof, &mut reader, &mut writer).await?;
    Ok((caller, (reader, writer), certificate))
}

/// Why a link has ended without an error.
enum End {
    Closed,
    Stopping,
    Withdrawn,
}

/// Reads messages until the connection ends, and returns why it did.
async fn read_messages(
    (reader, mut writer): Connection,
    caller: &Caller,
    connected: Option<&CallerConnection>,
    inbox: &Inbox,
    mut unknown_permit: Option<OwnedSemaphorePermit>,
) -> Result<End, FrameError> {
    let from = NodeId::from_name(&caller.name);
    let callee = caller.callee;

    let (mut reader, buffer) = reader.into_parts();
    let mut receiver = Receiver::with_buffer(buffer);
    let clock = Clock::start();
    let mut inputs = Vec::new();
    let mut acknowledgement = BytesMut::new();
    let large_slots = Arc::new(Semaphore::new(LARGE_MESSAGES_MAX));

    loop {
        decode_messages(&mut receiver, from, callee, &mut inputs)?;

        let report = receiver.report(clock.monotonic(tokio::time::Instant::now()));
        if let Some(report) = report
            && callee.accepts(&report)
        {
            inputs.push(PeerInput::on_behalf_of(from, report));
        }

        receiver.acknowledge(&mut acknowledgement);
        if !acknowledgement.is_empty() {
            write(&mut writer, &acknowledgement).await?;
            acknowledgement.clear();
        }

        if !inputs.is_empty() {
            if let Some(connected) = connected {
                connected.record_message();
            }
            // If the cluster now knows the node, make room for another unknown node.
            if unknown_permit.is_some() && inbox.roster.knows(from) {
                unknown_permit = None;
            }
        }
        if pass_on(&mut inputs, &inbox.peer_inputs, &large_slots)
            .await
            .is_err()
        {
            return Ok(End::Stopping);
        }

        if reader.read_buf(receiver.buffer()).await? == 0 {
            return Ok(End::Closed);
        }
        inbox.roster.on_heard(from);
    }
}

/// Moves `inputs` to the server task. Small ones reserve their room together, which is cheaper.
async fn pass_on(
    inputs: &mut Vec<PeerInput>,
    server: &mpsc::Sender<PeerInput>,
    large_slots: &Arc<Semaphore>,
) -> Result<(), SendError<()>> {
    let mut inputs = inputs.drain(..);
    while !inputs.as_slice().is_empty() {
        let upcoming = inputs.as_slice().iter().take(server.capacity().max(1));
        let small = upcoming.take_while(|input| !input.is_large()).count();
        if small > 0 {
            for (permit, input) in server.reserve_many(small).await?.zip(&mut inputs) {
                permit.send(input);
            }
        } else if let Some(mut large) = inputs.next() {
            if let PeerInput::Message { slot, .. } = &mut large {
                *slot = Arc::clone(large_slots).acquire_owned().await.ok();
            }
            server.reserve().await?.send(large);
        }
    }
    Ok(())
}

fn decode_messages(
    receiver: &mut Receiver,
    from: NodeId,
    callee: Callee,
    inputs: &mut Vec<PeerInput>,
) -> Result<(), FrameError> {
    while let Some(Received {
        message,
        encoding,
        priority,
        ..
    }) = receiver.next_message()?
    {
        match message {
            Ok(message) => {
                if callee.accepts(&message) {
                    inputs.push(PeerInput::Message {
                        from,
                        message: Box::new(message),
                        bytes: encoding,
                        priority,
                        slot: None,
                    });
                }
            }
            // The protocol tolerates lost messages.
            Err(error) => {
                tracing::warn!(node = %from, %error, "skipped a message that this release cannot decode");
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
