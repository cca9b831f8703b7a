//! A limit on open connections, and the choice of which one to evict when it is reached.
//!
//! Connections are evicted in this order:
//!
//! 1. Pending connections, oldest first. An unauthenticated client can open them for free, so they must not
//!    lock others out.
//! 2. Idle connections, longest idle first.
//!
//! Busy connections are never evicted. If all are busy, a new connection waits until one closes or stops
//! being busy.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use crate::keep_alive;

/// The backoff after `accept` fails, usually because of too many open files. Retrying immediately would only
/// add load.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
pub const EVICTED: &str = "it had sent no request, and was closed to make room for others";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionState {
    /// The node has not yet accepted a handshake or a request from this connection.
    Pending,
    Idle,
    Busy,
}

/// The limiter for one kind of connection, such as those from peers.
#[derive(Debug)]
pub struct ConnectionLimiter {
    /// One permit for each connection that may still be opened. Waiters are served in order.
    free: Arc<Semaphore>,
    /// Evicted connections do not count towards this limit, even while they are still open.
    pending_max: usize,
    connections: Mutex<Connections>,
}

#[derive(Debug, Default)]
struct Connections {
    by_id: BTreeMap<u64, Connection>,
    /// The IDs of pending connections, oldest first. Evicted ones are removed.
    pending: BTreeSet<u64>,
    /// The IDs of idle connections, keyed by [`Connection::idle_since`]. Evicted ones are removed.
    idle: BTreeMap<u64, u64>,
    /// The number of evictions deferred because all connections were busy.
    evictions_due: usize,
    /// The last sequence number issued. Sequence numbers order connections by age and by idle time.
    sequence: u64,
}

#[derive(Debug)]
struct Connection {
    state: ConnectionState,
    /// The sequence number at which the connection last became idle. Only valid while it is idle.
    idle_since: u64,
    is_evicted: bool,
    evicted: Arc<Notify>,
}

/// Dropping the permit makes room for another connection.
#[derive(Debug)]
pub struct ConnectionPermit {
    limiter: Arc<ConnectionLimiter>,
    id: u64,
    evicted: Arc<Notify>,
    /// Released after the connection has been removed from the limiter.
    _free: OwnedSemaphorePermit,
}

/// A guard for a connection that is waiting for a permit. Dropping it cancels the deferred eviction.
struct WaitingConnection<'a>(&'a ConnectionLimiter);

impl Drop for WaitingConnection<'_> {
    fn drop(&mut self) {
        let mut connections = self.0.connections.lock();
        connections.evictions_due = connections.evictions_due.saturating_sub(1);
    }
}

impl ConnectionLimiter {
    pub fn new(connections_max: u32, pending_max: usize) -> Arc<Self> {
        let free = Arc::new(Semaphore::new(connections_max as usize));
        Arc::new(Self {
            free,
            pending_max,
            connections: Mutex::default(),
        })
    }

    /// Accepts a connection, and waits for its permit. Cancel-safe: a connection that has no permit yet is
    /// closed.
    pub async fn accept(
        self: &Arc<Self>,
        listener: &TcpListener,
    ) -> (TcpStream, SocketAddr, ConnectionPermit) {
        let (stream, from) = accept(listener).await;
        (stream, from, self.acquire().await)
    }

    /// Waits for a permit, evicting another connection if necessary and possible. Cancel-safe: cancelling
    /// also withdraws an eviction that has not happened yet.
    pub async fn acquire(self: &Arc<Self>) -> ConnectionPermit {
        if let Some(free) = self.try_reserve() {
            return self.permit(free);
        }

        let waiting = WaitingConnection(self);
        let free = Arc::clone(&self.free)
            .acquire_owned()
            .await
            .expect("the semaphore is never closed");
        // The guard is only for a wait that is cancelled.
        std::mem::forget(waiting);
        self.permit(free)
    }

    /// Returns `None` if the limit is reached, without evicting a connection.
    pub fn try_acquire(self: &Arc<Self>) -> Option<ConnectionPermit> {
        let free = Arc::clone(&self.free).try_acquire_owned().ok()?;
        Some(self.permit(free))
    }

    fn permit(self: &Arc<Self>, free: OwnedSemaphorePermit) -> ConnectionPermit {
        let mut connections = self.connections.lock();
        while connections.pending.len() >= self.pending_max {
            connections.evict_one();
        }

        let (id, evicted) = connections.insert();
        ConnectionPermit {
            limiter: Arc::clone(self),
            id,
            evicted,
            _free: free,
        }
    }

    /// Takes a free slot. If there is none, evicts a connection, whose slot becomes free once it has closed.
    fn try_reserve(&self) -> Option<OwnedSemaphorePermit> {
        let free = Arc::clone(&self.free).try_acquire_owned().ok();
        if free.is_none() {
            self.connections.lock().evict_one();
        }
        free
    }
}

/// Accepts a connection, regardless of any limit.
pub async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match try_accept(listener).await {
            Ok(accepted) => return accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn try_accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    let (stream, from) = listener.accept().await?;
    stream.set_nodelay(true)?;
    // The node only reads from many of these connections, and the other side may be silent for hours. Without
    // keepalive, the node would never notice that it has disappeared.
    keep_alive(&stream)?;
    Ok((stream, from))
}

impl Connections {
    fn insert(&mut self) -> (u64, Arc<Notify>) {
        let id = self.next_sequence();
        let evicted = Arc::new(Notify::new());
        let connection = Connection {
            state: ConnectionState::Pending,
            idle_since: 0,
            is_evicted: false,
            evicted: Arc::clone(&evicted),
        };
        self.by_id.insert(id, connection);
        self.pending.insert(id);
        (id, evicted)
    }

    fn next_sequence(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    /// Evicts the next connection in line, or defers the eviction if there is none.
    fn evict_one(&mut self) {
        let id = match self.pending.pop_first() {
            Some(id) => Some(id),
            None => self.idle.pop_first().map(|(_, id)| id),
        };
        match id.and_then(|id| self.by_id.get_mut(&id)) {
            Some(connection) => {
                connection.is_evicted = true;
                connection.evicted.notify_one();
            }
            None => self.evictions_due += 1,
        }
    }

    /// Does not cancel an eviction: an evicted connection still has to close.
    fn set_state(&mut self, id: u64, state: ConnectionState) {
        let sequence = self.next_sequence();
        let Some(connection) = self.by_id.get_mut(&id) else {
            return;
        };

        // Take the connection out of its current queue. If it is missing there, it has already been evicted.
        let is_evictable = match connection.state {
            ConnectionState::Pending => self.pending.remove(&id),
            ConnectionState::Idle => self.idle.remove(&connection.idle_since).is_some(),
            ConnectionState::Busy => true,
        };
        connection.state = state;
        if !is_evictable {
            return;
        }

        match state {
            // The connection keeps its age, so a client cannot postpone its eviction by sending requests that
            // get rejected.
            ConnectionState::Pending => {
                self.pending.insert(id);
            }
            ConnectionState::Idle => {
                connection.idle_since = sequence;
                self.idle.insert(sequence, id);
            }
            ConnectionState::Busy => {}
        }

        if state != ConnectionState::Busy && self.evictions_due > 0 {
            self.evictions_due -= 1;
            self.evict_one();
        }
    }

    fn remove(&mut self, id: u64) {
        // This takes the connection out of `pending` and `idle`.
        self.set_state(id, ConnectionState::Busy);

        // A connection that closes by itself frees a slot, which saves one deferred eviction.
        if let Some(connection) = self.by_id.remove(&id)
            && !connection.is_evicted
        {
            self.evictions_due = self.evictions_due.saturating_sub(1);
        }
    }
}

impl ConnectionPermit {
    pub fn set_state(&self, state: ConnectionState) {
        self.limiter.connections.lock().set_state(self.id, state);
    }

    pub fn state(&self) -> ConnectionState {
        let connections = self.limiter.connections.lock();
        connections
            .by_id
            .get(&self.id)
            .map_or(ConnectionState::Pending, |connection| connection.state)
    }

    /// Waits until this connection is evicted. The caller must then close it, though a busy connection may
    /// finish its current request first. Once evicted, later calls return immediately. Cancel-safe.
    pub async fn evicted(&self) {
        self.evicted.notified().await;
        // Waiting has consumed the notification, so store another for the next call.
        self.evicted.notify_one();
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.limiter.connections.lock().remove(self.id);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    async fn is_evicted(permit: &ConnectionPermit) -> bool {
        timeout(Duration::from_millis(1), permit.evicted()).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn evicts_pending_connections_first_then_idle_ones_and_never_busy_ones() {
        let limiter = ConnectionLimiter::new(4, 4);
        let busy = limiter.acquire().await;
        let idle = limiter.acquire().await;
        let old = limiter.acquire().await;
        let young = limiter.acquire().await;
        busy.set_state(ConnectionState::Busy);
        idle.set_state(ConnectionState::Busy);
        idle.set_state(ConnectionState::Idle);
        let mut evicted = Vec::new();
        for (permit, name) in [(&old, "old"), (&young, "young"), (&idle, "idle")] {
            assert!(limiter.try_reserve().is_none());
            assert!(is_evicted(permit).await, "{name} is next");
            evicted.push(name);
        }
        assert!(limiter.try_reserve().is_none());
        assert!(!is_evicted(&busy).await);
        drop(old);
        let latest = limiter.acquire().await;
        assert!(!is_evicted(&latest).await);
    }

    #[tokio::test(start_paused = true)]
    async fn pending_connections_have_a_lower_limit_and_evict_only_each_other() {
        let limiter = ConnectionLimiter::new(100, 3);
        let busy = limiter.acquire().await;
        busy.set_state(ConnectionState::Busy);
        let pending = [
            limiter.acquire().await,
            limiter.acquire().await,
            limiter.acquire().await,
        ];
        let fourth = limiter.acquire().await;
        assert!(
            is_evicted(&pending[0]).await,
            "the oldest connection is evicted immediately"
        );
        for permit in [&busy, &pending[1], &pending[2], &fourth] {
            assert!(!is_evicted(permit).await);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_closed_connection_admits_the_next_one() {
        let limiter = ConnectionLimiter::new(1, 1);
        let first = limiter.acquire().await;
        first.set_state(ConnectionState::Busy);
        let waiting = crate::tasks::spawn_for_test({
            let limiter = Arc::clone(&limiter);
            async move { limiter.acquire().await }
        });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        drop(first);
        let _second = waiting.await.expect("no panic");
        assert!(limiter.try_acquire().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn connections_that_close_together_admit_as_many_waiting_listeners() {
        let limiter = ConnectionLimiter::new(3, 3);
        drop(limiter.acquire().await);
        let open = [
            limiter.acquire().await,
            limiter.acquire().await,
            limiter.acquire().await,
        ];
        let accept = || {
            let limiter = Arc::clone(&limiter);
            crate::tasks::spawn_for_test(async move { limiter.acquire().await })
        };
        let waiting = [accept(), accept()];
        tokio::task::yield_now().await;
        let [first, second, third] = open;
        assert!(is_evicted(&first).await && is_evicted(&second).await);
        assert!(
            !is_evicted(&third).await,
            "each listener needs only one connection to close"
        );
        drop((first, second));
        for listener in waiting {
            timeout(Duration::from_secs(1), listener)
                .await
                .expect("admitted")
                .expect("no panic");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_connection_is_evicted_when_it_becomes_idle_while_a_listener_waits() {
        let limiter = ConnectionLimiter::new(2, 2);
        let busy = [limiter.acquire().await, limiter.acquire().await];
        busy.iter()
            .for_each(|permit| permit.set_state(ConnectionState::Busy));
        assert!(limiter.try_reserve().is_none());
        busy.iter()
            .for_each(|permit| permit.set_state(ConnectionState::Idle));
        assert!(is_evicted(&busy[0]).await && !is_evicted(&busy[1]).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_refused_request_does_not_make_a_pending_connection_younger() {
        let limiter = ConnectionLimiter::new(2, 2);
        let old = limiter.acquire().await;
        let young = limiter.acquire().await;
        old.set_state(ConnectionState::Busy);
        old.set_state(ConnectionState::Pending);
        assert!(limiter.try_reserve().is_none());
        assert!(is_evicted(&old).await);
        drop(young);
    }
}
