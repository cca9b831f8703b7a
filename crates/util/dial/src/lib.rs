//! Connects to a host that has several addresses, as in RFC 8305 ("Happy Eyeballs").
//!
//! A firewall that is only open for IPv4 drops the packets to a host's IPv6 address. Trying the addresses one
//! after the other would then use up the caller's timeout on the first.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// How long an address is tried alone, before the next one is tried too.
const HEAD_START: Duration = Duration::from_millis(250);

/// Returns the first connection that succeeds, or the last error. The caller must limit the time.
pub async fn connect(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut untried = alternate_families(addresses).into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut last_error = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");

    loop {
        attempts.extend(untried.next().map(TcpStream::connect));
        match timeout(HEAD_START, attempts.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            Ok(Some(Err(error))) => last_error = error,
            Ok(None) => return Err(last_error),
            Err(_) => {}
        }
    }
}

/// Interleaves IPv4 and IPv6, because all addresses of one family tend to fail together.
fn alternate_families(addresses: &[SocketAddr]) -> Vec<SocketAddr> {
    let mut counts = [0; 2];
    let mut ranked = Vec::new();
    for address in addresses {
        let count = &mut counts[usize::from(address.is_ipv6())];
        *count += 1;
        ranked.push((*count, *address));
    }

    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, address)| address).collect()
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[test]
    fn the_second_attempt_uses_the_other_family() {
        let [a, b, c] = ["[::1]:1", "[::1]:2", "127.0.0.1:3"].map(|text| text.parse().unwrap());
        assert_eq!(alternate_families(&[a, b, c]), [a, c, b]);
    }

    #[tokio::test]
    async fn a_silent_address_is_passed_over() {
        // A listener whose queue is full drops further connections.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let full = socket.listen(1).unwrap();
        let silent = full.local_addr().unwrap();
        let mut queued = Vec::new();
        while let Ok(Ok(stream)) = timeout(HEAD_START, TcpStream::connect(silent)).await {
            queued.push(stream);
        }

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let working = listener.local_addr().unwrap();
        let stream = timeout(Duration::from_secs(60), connect(&[silent, working])).await;
        assert_eq!(stream.unwrap().unwrap().peer_addr().unwrap(), working);
        assert!(connect(&[]).await.is_err());
    }
}
