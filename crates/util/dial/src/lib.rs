//! Connects to a host that has several addresses, as in RFC 8305 ("Happy Eyeballs").
//!
//! A firewall that is only open for IPv4 drops the packets to a host's IPv6 address. Trying the addresses one
//! after the other would then use up the caller's timeout on the first.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// How long an address is tried alone, before the next one is tried too.
const HEAD_START: Duration = Duration::from_millis(250);

/// Returns the first connection that succeeds. The caller must limit the time.
///
/// A refusal is preferred to other errors, because it comes from the host itself.
pub async fn connect(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let failures = match first_success(alternate_families(addresses), TcpStream::connect).await {
        Ok((_, stream)) => return Ok(stream),
        Err(failures) => failures,
    };

    let errors = failures.into_iter().map(|(_, error)| error);
    let error = errors.max_by_key(|error| error.kind() == io::ErrorKind::ConnectionRefused);
    Err(error.unwrap_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the name has no address")))
}

/// Tries `addresses` in order, and returns the first success, or all errors. An attempt begins when another
/// has failed, or when the previous one has had its head start.
pub async fn first_success<T, E, F: Future<Output = Result<T, E>>>(
    addresses: Vec<SocketAddr>,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<(SocketAddr, T), Vec<(SocketAddr, E)>> {
    let mut untried = addresses.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut failures = Vec::new();

    loop {
        if let Some(address) = untried.next() {
            let result = attempt(address);
            attempts.push(async move { (address, result.await) });
        }
        match timeout(HEAD_START, attempts.next()).await {
            Ok(Some((address, Ok(success)))) => return Ok((address, success)),
            Ok(Some((address, Err(error)))) => failures.push((address, error)),
            Ok(None) => return Err(failures),
            Err(_) => {}
        }
    }
}

/// Interleaves IPv4 and IPv6, because all addresses of one family tend to fail together.
pub fn alternate_families(addresses: &[SocketAddr]) -> Vec<SocketAddr> {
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

/// Splits the addresses of a name into those of each machine, and keeps their order.
///
/// A machine is taken to have at most one address of each family. Nothing says which belong together, so they are
/// paired by their rank.
pub fn by_machine(addresses: &[SocketAddr]) -> Vec<Vec<SocketAddr>> {
    let rank = |address: &SocketAddr| {
        let lower = addresses
            .iter()
            .filter(|other| other.is_ipv6() == address.is_ipv6() && *other < address);
        BTreeSet::from_iter(lower).len()
    };

    let mut machines: Vec<Vec<SocketAddr>> = Vec::new();
    for address in addresses {
        match machines
            .iter_mut()
            .find(|machine| rank(&machine[0]) == rank(address))
        {
            Some(machine) if machine.contains(address) => {}
            Some(machine) => machine.push(*address),
            None => machines.push(vec![*address]),
        }
    }
    machines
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

    #[test]
    fn a_machine_has_one_address_of_each_family() {
        let [a, b, c] = ["[::1]:1", "127.0.0.2:1", "127.0.0.1:1"].map(|text| text.parse().unwrap());
        assert_eq!(by_machine(&[a, c, c]), [[a, c]]);
        assert_eq!(by_machine(&[a, b, c]), [vec![a, c], vec![b]]);
    }

    #[tokio::test]
    async fn an_address_without_a_route_does_not_hide_a_refusal() {
        // TCP cannot connect to a multicast address, so nothing leaves the machine.
        let [refusing, unroutable] = ["127.0.0.1:1", "[ff01::1]:1"].map(|text| text.parse().unwrap());
        for addresses in [[refusing, unroutable], [unroutable, refusing]] {
            let error = connect(&addresses).await.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
        }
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
