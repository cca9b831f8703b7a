//! Dialing a peer: finding a working address, then performing the TLS and peer handshakes.

mod planted_bug;

use std::io;
use std::net::SocketAddr;

use cartwheel_link::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::peers::address_book::Candidates;
use crate::peers::frame::{FrameError, FrameReader};
use crate::peers::handshake::{Credentials, HELLO_BYTES_MAX, HandshakeError, Intent};
use crate::peers::outgoing::Peer;
use crate::peers::timeouts::{timeout_error, with_timeout};
use crate::planted_bugs::PlantedBug;
use cartwheel_runtime as runtime;
use cartwheel_tls::{PeerTrust, Stream, Verified};

pub type Connection = (
    FrameReader<tokio::io::ReadHalf<Stream>>,
    tokio::io::WriteHalf<Stream>,
);

pub struct Dialed {
    pub connection: Connection,
    pub certificate: Option<Verified>,
    pub trust: PeerTrust,
}

/// Connects to `peer`. At each address, the handshake verifies that the right node answered.
pub async fn connect(
    peer: &Peer,
    credentials: &Credentials,
    intent: Intent,
) -> Result<Dialed, HandshakeError> {
    let attempt = |address| connect_to(address, peer, credentials, intent);
    if intent == Intent::Inquiry
        && peer.is_connected()
        && let Some(address) = peer.addresses.last_reached()
    {
        return attempt(address).await;
    }
    if peer.planted_bug == Some(PlantedBug::DialAwaitedTwice)
        && let Some(last_call) = peer.addresses.of_last_call()
    {
        return Box::pin(planted_bug::race(&peer.addresses, last_call, attempt)).await;
    }

    let Candidates { all, trusted } = peer.addresses.candidates().await.map_err(FrameError::Io)?;
    match cartwheel_dial::first_success(all, attempt).await {
        Ok((_, dialed)) => Ok(dialed),
        Err(failures) => Err(most_telling(failures, &trusted)),
    }
}

/// What a failed attempt shows about the peer, from least to most.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    OtherAddress,
    NoRoute,
    Silent,
    NothingListens,
    Answered,
    /// The node must stop serving, whichever address has said so.
    OwnNameInUse,
}

/// Returns the error that stands for a whole attempt. It decides whether the peer counts as stopped or as cut
/// off.
fn most_telling(failures: Vec<(SocketAddr, HandshakeError)>, trusted: &[SocketAddr]) -> HandshakeError {
    let most_telling = failures.into_iter().max_by_key(|(address, error)| match error {
        HandshakeError::OwnNameInUse { .. } => Evidence::OwnNameInUse,
        _ if !trusted.contains(address) => Evidence::OtherAddress,
        HandshakeError::Connect(error) => match error.kind() {
            io::ErrorKind::ConnectionRefused => Evidence::NothingListens,
            io::ErrorKind::TimedOut => Evidence::Silent,
            _ => Evidence::NoRoute,
        },
        _ => Evidence::Answered,
    });
    most_telling.expect("at least one address was tried").1
}

async fn connect_to(
    address: SocketAddr,
    peer: &Peer,
    credentials: &Credentials,
    intent: Intent,
) -> Result<Dialed, HandshakeError> {
    let stream = with_timeout(CONNECT_TIMEOUT, "connecting", TcpStream::connect(address))
        .await
        .map_err(HandshakeError::Connect)?;
    stream.set_nodelay(true).map_err(FrameError::Io)?;
    runtime::limit_unsent(&stream, cartwheel_link::UNSENT_BYTES_MAX);

    let handshake = async {
        let (stream, certificate) = credentials
            .tls
            .connect(stream, &peer.name)
            .await
            .map_err(HandshakeError::Tls)?;
        let trust = match &certificate {
            Some(certificate) => credentials
                .withdrawals
                .check_peer(&certificate.proof, &peer.name)
                .map_err(HandshakeError::Withdrawn)?,
            None => PeerTrust::Full,
        };

        let (reader, mut writer) = tokio::io::split(stream);
        let mut reader = FrameReader::new(reader, HELLO_BYTES_MAX);
        credentials
            .call(&peer.name, intent, &mut reader, &mut writer)
            .await?;
        if intent == Intent::Messages {
            peer.addresses.set_last_reached(address);
        }
        Ok(Dialed {
            connection: (reader, writer),
            certificate,
            trust,
        })
    };
    timeout(HANDSHAKE_TIMEOUT, handshake)
        .await
        .map_err(|_| FrameError::Io(timeout_error("the handshake")))?
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind::{ConnectionRefused, NetworkUnreachable, TimedOut};

    use super::*;

    /// Returns whether the peer counts as stopped after these `errors`, of which the first `trusted` are at
    /// trusted addresses.
    fn is_stopped(errors: [HandshakeError; 2], trusted: usize) -> bool {
        let addresses = [1, 2].map(|host| SocketAddr::from(([192, 0, 2, host], 8099)));
        let failures = addresses.into_iter().zip(errors).collect();
        most_telling(failures, &addresses[..trusted]).is_refused_connection()
    }

    fn failed(kind: io::ErrorKind) -> HandshakeError {
        HandshakeError::Connect(kind.into())
    }

    #[test]
    fn an_address_that_cannot_be_reached_does_not_hide_a_refusal() {
        for other in [NetworkUnreachable, TimedOut] {
            assert!(is_stopped([ConnectionRefused, other].map(failed), 2));
            assert!(is_stopped([other, ConnectionRefused].map(failed), 2));
        }
    }

    #[test]
    fn a_refusal_elsewhere_does_not_make_a_running_peer_count_as_stopped() {
        assert!(!is_stopped([TimedOut, ConnectionRefused].map(failed), 1));
        assert!(!is_stopped(
            [HandshakeError::Closed, failed(ConnectionRefused)],
            2
        ));
    }
}
