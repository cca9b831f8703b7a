//! Name lookups. Each request opens a connection, so a slow name server would otherwise delay every one.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Instant;

use tokio::sync::Mutex;

/// An answer is reused for this many times as long as it took. A healthy name server is thus asked often
/// enough to follow a node that moves.
const REUSE_FACTOR: u32 = 10;

struct Answer {
    addresses: Vec<SocketAddr>,
    expires: Instant,
}

static ANSWERS: Mutex<BTreeMap<(String, u16), Answer>> = Mutex::const_new(BTreeMap::new());

/// Resolves `host`, or returns a recent answer.
pub async fn addresses(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let key = (host.to_owned(), port);
    let began = Instant::now();
    if let Some(answer) = ANSWERS.lock().await.get(&key)
        && began < answer.expires
    {
        return Ok(answer.addresses.clone());
    }

    let addresses: Vec<_> = tokio::net::lookup_host((host, port)).await?.collect();
    let mut answers = ANSWERS.lock().await;
    let answer = Answer {
        addresses: addresses.clone(),
        expires: Instant::now() + began.elapsed() * REUSE_FACTOR,
    };
    answers.insert(key, answer);
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::common::client::Client;

    #[test]
    fn a_slow_lookup_is_waited_for_once() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("bound").port();
        let mut client: Client = format!("localhost:{port}").parse().expect("a URL");
        client.response_timeout = Duration::from_millis(300);
        let is_sent = async || {
            let result = client
                .send_with(http::Method::GET, "/ping", &[], bytes::Bytes::new())
                .await;
            result.expect_err("nobody answers").is_sent
        };
        // A lookup has to wait for the only blocking thread.
        let runtime = tokio::runtime::Builder::new_current_thread()
            .max_blocking_threads(1)
            .enable_all()
            .build();
        runtime.expect("a runtime").block_on(async {
            tokio::task::spawn_blocking(|| std::thread::sleep(Duration::from_secs(1)));
            assert!(is_sent().await);
            let (release, held) = std::sync::mpsc::channel();
            tokio::task::spawn_blocking(move || held.recv_timeout(Duration::from_secs(30)));
            assert!(is_sent().await);
            release
                .send(())
                .expect("the second request did not wait for the thread");
        });
    }
}
