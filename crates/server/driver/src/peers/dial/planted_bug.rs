//! The code of [`PlantedBug::DialAwaitedTwice`](crate::planted_bugs::PlantedBug::DialAwaitedTwice).

use std::net::SocketAddr;
use std::pin::pin;

use crate::peers::address_book::{AddressBook, LOOKUP_HEAD_START};
use crate::peers::frame::FrameError;
use crate::peers::handshake::HandshakeError;

pub(super) async fn race<T, F: Future<Output = Result<T, HandshakeError>>>(
    addresses: &AddressBook,
    last_call: SocketAddr,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<T, HandshakeError> {
    let mut by_name = pin!(async {
        let (host, port) = addresses.advertised().host_and_port();
        let found = addresses.resolver.look_up(host, port).await;
        attempt(found.map_err(FrameError::Io)?[0]).await
    });
    let mut by_last_call = pin!(async {
        tokio::time::sleep(LOOKUP_HEAD_START).await;
        attempt(last_call).await
    });

    tokio::select! {
        result = &mut by_name => match result {
            Ok(connection) => Ok(connection),
            // The bug: the other branch may have completed with an error.
            Err(error) => by_last_call.await.map_err(|_| error),
        },
        Ok(connection) = &mut by_last_call => Ok(connection),
    }
}
