//! A listening port for clients. It accepts connections, and serves each in a task once it has a permit.

use std::sync::Arc;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, Semaphore};

use crate::clients::access_watch::AccessWatch;
use crate::clients::admission::ResponseMemory;
use crate::clients::api::ClientApi;
use crate::clients::connection::ClientConnection;
use crate::security::Origin;
use crate::{http, pb};
use cartwheel_runtime as runtime;
use cartwheel_runtime::connection_limiter::{ConnectionLimiter, ConnectionPermit, accept};
use cartwheel_runtime::socket::ClientSocket;
use cartwheel_runtime::stop::StopSignal;
use cartwheel_runtime::tasks::Connections;
use cartwheel_tls::{Proof, Transport};

#[derive(Clone, Copy)]
pub(crate) enum Protocol {
    Http,
    /// Clients request TLS with a message.
    ProtocolBuffers,
}

impl Protocol {
    async fn serve(self, stream: ClientSocket, client: ClientConnection, tls: Transport) {
        match self {
            Self::Http => http::serve(stream, client, &tls).await,
            Self::ProtocolBuffers => pb::serve(Box::new(stream), client, &tls).await,
        }
    }
}

pub(crate) struct ClientPort {
    pub protocol: Protocol,
    pub listener: TcpListener,
    pub tls: Transport,
    /// Shared by all client ports.
    pub limiter: Arc<ConnectionLimiter>,
    /// The maximum number of accepted connections that wait for a permit. Further ones stay in the
    /// kernel's backlog, where the node cannot inspect their requests.
    pub waiting_max: usize,
}

/// The maximum number of connections admitted beyond the limit because their first request is a health check.
pub(super) const PROBES_MAX: u32 = 8;

impl ClientPort {
    /// Serves connections until the stop signal, then waits for busy connections to send their responses.
    pub async fn serve(self, api: Arc<ClientApi>, mut stop: StopSignal) {
        let waiting = Arc::new(Semaphore::new(self.waiting_max));
        let queue = Arc::new(Queue {
            limiter: Arc::clone(&self.limiter),
            turn: Mutex::default(),
            has_probes: matches!(self.protocol, Protocol::Http) && !self.tls.has_tls(),
            probes: ConnectionLimiter::new(PROBES_MAX, PROBES_MAX as usize),
        });

        let mut connections = Connections::default();
        loop {
            let accepted = async {
                let slot = Arc::clone(&waiting).acquire_owned().await;
                (accept(&self.listener).await, slot)
            };
            let ((mut stream, from), slot) = tokio::select! {
                accepted = connections.wait_for(accepted) => accepted,
                () = stop.wait() => break,
            };
            let accepted_at = tokio::time::Instant::now();
            let mut permit = self.limiter.try_acquire();

            let api = Arc::clone(&api);
            let stop = stop.clone();
            let queue = Arc::clone(&queue);
            let protocol = self.protocol;
            let tls = self.tls.clone();
            connections.spawn("client-connection", async move {
                if permit.is_none() {
                    permit = queue.wait(&mut stream, stop.clone()).await;
                }
                let Some(permit) = permit else { return };
                drop(slot);

                let stream = ClientSocket::new(stream, accepted_at);
                let watch = Arc::<AccessWatch>::default();
                let client = ClientConnection {
                    memory: ResponseMemory::new(&api.bodies.budget),
                    api: Arc::clone(&api),
                    watch: Arc::clone(&watch),
                    from,
                    origin: Origin {
                        address: from.ip(),
                        proof: Proof::NoTls,
                    },
                    socket: stream.view(),
                    permit: Arc::new(permit),
                    stop,
                };
                // Without TLS, a client has neither a certificate nor a login.
                let needs_watch = tls.has_tls();
                // Boxed, or this task would keep room for a connection that has moved to another.
                let connection = Box::pin(protocol.serve(stream, client, tls));
                if needs_watch {
                    watch.run(&api, from, connection).await;
                } else {
                    connection.await;
                }
            });
        }

        drop(self.listener);
        connections.join_all().await;
    }
}

/// A port's connections that are waiting for a permit.
struct Queue {
    limiter: Arc<ConnectionLimiter>,
    /// Lets only one connection at a time trigger an eviction. Otherwise, a burst of new connections could
    /// evict all idle ones.
    turn: Mutex<()>,
    /// Whether the node can peek at the first request of a waiting connection, which TLS prevents.
    has_probes: bool,
    /// Limits the extra connections for health checks. Without them, an overloaded node would appear dead,
    /// and its supervisor would kill it.
    probes: Arc<ConnectionLimiter>,
}

impl Queue {
    /// Returns `None` if the node stops first.
    async fn wait(&self, stream: &mut TcpStream, mut stop: StopSignal) -> Option<ConnectionPermit> {
        let permit = async {
            let _turn = self.turn.lock().await;
            self.limiter.acquire().await
        };
        tokio::select! {
            biased;
            () = stop.wait() => None,
            permit = permit => Some(permit),
            () = asks_for_probe(stream), if self.has_probes => Some(self.probes.acquire().await),
        }
    }
}

/// Completes if the client's first request is a health check, and otherwise stays pending forever.
async fn asks_for_probe(stream: &mut TcpStream) {
    const PROBES: [&[u8]; 6] = [
        b"GET /health ",
        b"GET /health/checks ",
        b"GET /ready ",
        b"HEAD /health ",
        b"HEAD /health/checks ",
        b"HEAD /ready ",
    ];

    let mut start = [0; 20];
    match runtime::peek(stream, &mut start).await {
        Ok(length) if PROBES.iter().any(|probe| start[..length].starts_with(probe)) => {}
        _ => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cartwheel_core::ClientError;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::timeout;

    use super::*;
    use crate::security::in_process::Node;

    #[tokio::test]
    async fn probes_are_answered_while_all_connections_are_busy() {
        let mut node = Node::new();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        let limiter = ConnectionLimiter::new(1, 1);
        let port = ClientPort {
            protocol: Protocol::Http,
            listener,
            tls: Transport::default(),
            limiter,
            // One client and one probe wait. A connection that is being served must not count.
            waiting_max: 2,
        };
        let (_stop, stop) = StopSignal::channel();
        cartwheel_runtime::tasks::spawn_for_test(port.serve(Arc::clone(&node.api), stop));
        let send = async |path: &str| {
            let mut stream = TcpStream::connect(address).await.expect("connected");
            let request = format!("GET {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n");
            stream.write_all(request.as_bytes()).await.expect("sent");
            stream
        };
        let _busy = send("/buckets/b/keys/k").await;
        let call = node.client_calls.recv().await.expect("a request");
        let mut waiting = send("/ping").await;
        let mut response = String::new();
        for _ in 0..2 * PROBES_MAX {
            response.clear();
            let mut probe = send("/health").await;
            let answer = timeout(Duration::from_secs(20), probe.read_to_string(&mut response)).await;
            answer.expect("the probe is accepted").expect("answered");
            assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        }
        assert!(
            timeout(Duration::from_millis(20), waiting.read_u8())
                .await
                .is_err(),
            "the connection must wait"
        );
        call.answer
            .send(Err(ClientError::Timeout { needed: 2, got: 1 }.into()))
            .expect("the node waits");
        response.clear();
        waiting.read_to_string(&mut response).await.expect("answered");
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
}
