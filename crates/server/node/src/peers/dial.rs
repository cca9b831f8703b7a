//! Dialing a peer: finding a working address, then performing the TLS and peer handshakes.

use std::io;
use std::pin::pin;
use std::time::Duration;

use cartwheel_link::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT};
use tokio::net::lookup_host;
use tokio::time::timeout;

use crate::config::endpoint::Endpoint;
use crate::peers::frame::{FrameError, FrameReader};
use crate::peers::handshake::{Credentials, HELLO_BYTES_MAX, HandshakeError, Intent};
use crate::peers::outgoing::Peer;
use crate::runtime;
use crate::tls::Stream;
use crate::util::sync::lock;

/// How long to wait for the first address before also trying a second one.
const HEAD_START: Duration = Duration::from_millis(250);

pub(crate) type Connection = (
    FrameReader<tokio::io::ReadHalf<Stream>>,
    tokio::io::WriteHalf<Stream>,
);

/// Connects to `peer`, and returns the connection and the protocol version. Tries the address that the peer
/// advertised, then the one it last connected from, then the configured one. In each case, the handshake
/// verifies that the right node answered.
pub(crate) async fn connect(
    peer: &Peer,
    credentials: &Credentials,
    intent: Intent,
) -> Result<(Connection, u32), HandshakeError> {
    // An inquiry would time out while waiting for a slow name server, so it reuses the resolved address of
    // the open link.
    let linked = *lock(&peer.link_address);
    if let Some(address) = linked
        && intent == Intent::Inquiry
        && peer.is_connected()
    {
        return connect_to(&address.into(), peer, credentials, intent).await;
    }

    let advertised = peer.address();
    let last_call = peer.address_of_last_call(&advertised);
    let error = match connect_to_first(&advertised, last_call, peer, credentials, intent).await {
        Ok(connection) => return Ok(connection),
        Err(error) => error,
    };

    match &peer.configured {
        Some(configured) if *configured != advertised => connect_to(configured, peer, credentials, intent)
            .await
            .map_err(|_| error),
        _ => Err(error),
    }
}

/// Connects to the `preferred` address, or to `other` if `preferred` fails or has not answered after
/// [`HEAD_START`].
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

    let mut first = pin!(first);
    let mut second = pin!(second);
    tokio::select! {
        result = &mut first => match result {
            Ok(connection) => Ok(connection),
            Err(error) => second.await.map_err(|_| error),
        },
        result = &mut second => match result {
            Ok(connection) => Ok(connection),
            Err(_) => first.await,
        },
    }
}

async fn connect_to(
    address: &Endpoint,
    peer: &Peer,
    credentials: &Credentials,
    intent: Intent,
) -> Result<(Connection, u32), HandshakeError> {
    // The resolver has its own timeouts, and takes five seconds to pass over a dead name server.
    let addresses: Vec<_> = lookup_host(address.host_and_port())
        .await
        .map_err(FrameError::Io)?
        .collect();
    let stream = with_timeout(CONNECT_TIMEOUT, "connecting", cartwheel_dial::connect(&addresses)).await?;
    let reached = stream.peer_addr().ok();
    stream.set_nodelay(true).map_err(FrameError::Io)?;
    runtime::limit_unsent(&stream, cartwheel_link::UNSENT_BYTES_MAX);

    let handshake = async {
        let stream = credentials
            .tls
            .connect(stream, &peer.name)
            .await
            .map_err(HandshakeError::Tls)?;
        let (reader, mut writer) = tokio::io::split(stream);
        let mut reader = FrameReader::new(reader, HELLO_BYTES_MAX);
        let version = credentials
            .call(&peer.name, intent, &mut reader, &mut writer)
            .await?;
        if intent == Intent::Messages {
            *lock(&peer.link_address) = reached;
        }
        Ok(((reader, writer), version))
    };
    timeout(HANDSHAKE_TIMEOUT, handshake)
        .await
        .map_err(|_| timeout_error("the handshake"))?
}

pub(super) async fn with_timeout<T>(
    limit: Duration,
    what: &'static str,
    work: impl Future<Output = io::Result<T>>,
) -> Result<T, FrameError> {
    Ok(timeout(limit, work).await.map_err(|_| timeout_error(what))??)
}

fn timeout_error(what: &str) -> FrameError {
    FrameError::Io(io::Error::new(
        io::ErrorKind::TimedOut,
        format!("{what} took too long"),
    ))
}
