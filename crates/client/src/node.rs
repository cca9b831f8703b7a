//! The client's view of one node: its address, its connection pool, and whether it is available.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use cartwheel_riak::pb::code;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use crate::builder::{CONNECT_TIMEOUT, Limits};
use crate::connection::{ConnectError, Connection, Credentials, Owner, dial, encode_empty};
use crate::deadline::{Deadline, Timeouts, instant_after};
use crate::name::{Name, nodes_of};

#[cfg(test)]
mod tests;

/// The delay between a node's failure and the next ping. Starts at the minimum, and doubles with each
/// consecutive failure up to the maximum.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// How long a connection waits for a lookup, if it has addresses from an earlier one.
const KNOWN_LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// The deadline for opening a ping's connection, which leaves time for a slow name server.
const PING_OPEN_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Node {
    /// `host:port`.
    pub address: String,
    name: Weak<Name>,
    credentials: Option<Credentials>,
    limits: Limits,
    /// One permit for each connection that may still be leased.
    permits: Arc<Semaphore>,
    state: Mutex<State>,
    /// The number of requests in progress, including those that wait for a connection.
    requests: AtomicUsize,
}

#[derive(Default)]
struct State {
    /// Those of one machine. Empty until its name has been looked up.
    addresses: Vec<SocketAddr>,
    /// Unused connections with the time of their last use. The most recently used one is last.
    idle: Vec<(Connection, Instant)>,
    /// When to ping a node that has not responded since its last failure. `None` if the node is available.
    ping_at: Option<Instant>,
    backoff: Duration,
}

/// A connection that is reserved for one request. Dropping the lease closes the connection;
/// [`release`](Self::release) returns it to the pool.
pub(crate) struct Lease {
    pub connection: Connection,
    /// Whether the connection came from the pool. The node may have closed it while it was idle, so a failure
    /// does not mean that the node is down.
    pub is_reused: bool,
    node: Arc<Node>,
    _permit: OwnedSemaphorePermit,
}

/// Counts a request as in progress until this guard is dropped.
pub(crate) struct RequestGuard<'a> {
    node: &'a Node,
    has_ended: bool,
}

impl Node {
    pub fn new(address: String, name: Weak<Name>, credentials: Option<Credentials>, limits: &Limits) -> Self {
        Self {
            address,
            name,
            credentials,
            limits: limits.clone(),
            permits: Arc::new(Semaphore::new(limits.connections_max)),
            state: Mutex::default(),
            requests: AtomicUsize::new(0),
        }
    }

    /// Leases an idle connection from the pool, or opens a new one. Waits if the maximum number of
    /// connections is in use.
    ///
    /// With `tried`, the other available nodes of the same name are dialled too if this one does not accept at once.
    pub async fn lease(
        self: &Arc<Self>,
        timeouts: Timeouts,
        tried: Option<&[Arc<Self>]>,
    ) -> Result<Lease, ConnectError> {
        let permit = timeouts.wait(Arc::clone(&self.permits).acquire_owned()).await;
        // The semaphore is never closed, so the second error cannot occur.
        let permit = permit
            .map_err(|_| ConnectError::AllInUse)?
            .map_err(std::io::Error::other)?;

        while let Some(mut connection) = self.take_idle() {
            if !connection.is_stale().await {
                return Ok(Lease {
                    connection,
                    is_reused: true,
                    node: Arc::clone(self),
                    _permit: permit,
                });
            }
        }

        let opened = self.open(timeouts, tried).await;
        // An overloaded node still serves the connections that it has accepted, so they stay in the pool.
        if let Err(error) = &opened
            && !matches!(error, ConnectError::Overloaded(_))
        {
            self.mark_failed();
        }

        // A new connection does not mark the node as available: the kernel accepts it even if the process
        // hangs.
        let connection = opened?;
        Ok(Lease {
            connection,
            is_reused: false,
            node: Arc::clone(self),
            _permit: permit,
        })
    }

    async fn open(
        self: &Arc<Self>,
        timeouts: Timeouts,
        tried: Option<&[Arc<Self>]>,
    ) -> Result<Connection, ConnectError> {
        let mut others = Vec::new();
        if let Some(name) = self.name.upgrade() {
            self.look_up(&name, timeouts).await?;
            if let Some(tried) = tried {
                others = nodes_of(&[name]);
                others.retain(|other| {
                    other.backoff().is_zero() && !other.is_among(tried) && !Arc::ptr_eq(other, self)
                });
            }
        }

        let candidates = std::iter::once(self).chain(&others);
        let addresses = Vec::from_iter(candidates.flat_map(|node| node.state().addresses.clone()));
        let connect = async {
            let (reached, stream) = dial(&self.address, &addresses).await?;
            let has_accepted =
                |node: &Self| reached.is_some_and(|address| node.state().addresses.contains(&address));
            match others.into_iter().find(|other| has_accepted(other)) {
                Some(other) if !has_accepted(self) => Err(ConnectError::Elsewhere(other)),
                _ => Connection::open(stream, &self.address, self.credentials.as_ref(), timeouts).await,
            }
        };
        timeouts.for_connect().wait(connect).await?
    }

    /// Fails only if no address is known from an earlier lookup.
    async fn look_up(&self, name: &Arc<Name>, timeouts: Timeouts) -> std::io::Result<()> {
        if self.state().addresses.is_empty() {
            return timeouts.for_lookup().wait(name.look_up()).await?;
        }
        // The task goes on if the name server is slow, so that a later connection has its answer.
        let name = Arc::clone(name);
        _ = timeout(
            KNOWN_LOOKUP_TIMEOUT,
            tokio::spawn(async move { name.look_up().await }),
        )
        .await;
        Ok(())
    }

    pub fn has_addresses(&self, addresses: &[SocketAddr]) -> bool {
        let own = &self.state().addresses;
        own.len() == addresses.len() && own.iter().all(|address| addresses.contains(address))
    }

    pub fn move_to(&self, addresses: Vec<SocketAddr>) {
        *self.state() = State {
            addresses,
            ..State::default()
        };
    }

    pub fn is_among(self: &Arc<Self>, nodes: &[Arc<Self>]) -> bool {
        nodes.iter().any(|other| Arc::ptr_eq(self, other))
    }

    /// Takes the most recently used connection that this process and runtime have opened.
    fn take_idle(&self) -> Option<Connection> {
        self.close_idle();

        let owner = Owner::current();
        let idle = &mut self.state().idle;
        if let Some(index) = idle.iter().rposition(|(connection, _)| connection.owner == owner) {
            let (connection, _) = idle.remove(index);
            return Some(connection);
        }

        // Other owners' connections count towards the limit, so close the oldest to make room.
        if idle.len() > self.permits.available_permits() {
            idle.remove(0);
        }
        None
    }

    pub fn close_idle(&self) {
        let now = Instant::now();
        self.state()
            .idle
            .retain(|(_, last_used)| now.duration_since(*last_used) < self.limits.idle_timeout);
    }

    pub fn begin_request(&self) -> RequestGuard<'_> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        RequestGuard {
            node: self,
            has_ended: false,
        }
    }

    /// Returns the number of requests in progress.
    pub fn load(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }

    /// Returns the current delay between pings, or zero if the node is available.
    pub fn backoff(&self) -> Duration {
        self.state().backoff
    }

    /// Pings a failed node in a separate task, so that no request has to wait for it.
    pub fn ping_if_due(self: &Arc<Self>) {
        let mut state = self.state();
        if state.ping_at.is_some_and(|at| at <= Instant::now()) {
            // The task may be dropped along with its runtime, so schedule the next ping now.
            let delay = self.ping_timeout().saturating_mul(2).min(BACKOFF_MAX);
            state.ping_at = Some(instant_after(delay));
            drop(state);
            tokio::spawn(Arc::clone(self).ping());
        }
    }

    fn ping_timeout(&self) -> Duration {
        let Limits {
            connect_timeout,
            attempt_timeout,
            ..
        } = self.limits;
        connect_timeout
            .unwrap_or(CONNECT_TIMEOUT)
            .min(attempt_timeout.unwrap_or(Duration::MAX))
    }

    async fn ping(self: Arc<Self>) {
        let deadline = Deadline::after(self.ping_timeout().max(PING_OPEN_TIMEOUT));
        let opening = Timeouts {
            deadline,
            connect: None,
            silence: Some(self.ping_timeout()),
        };
        let Ok(mut lease) = self.lease(opening, None).await else {
            return;
        };

        let timeouts = &mut Timeouts::until(Deadline::after(self.ping_timeout()));
        let request = encode_empty(code::PING_REQ);
        match lease.connection.exchange(&request, timeouts).await {
            Ok(response) if response.code == code::PING_RESP => lease.release(),
            _ => self.mark_failed(),
        }
    }

    /// Makes the client avoid this node until it responds again.
    pub fn mark_failed(&self) {
        let mut state = self.state();
        state.backoff = (state.backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
        state.ping_at = Some(Instant::now() + state.backoff);
        // The unused connections lead to the same node, so they are probably broken too.
        state.idle.clear();
        // The other family may lead to another process.
        state.addresses.reverse();
    }

    pub fn idle(&self) -> usize {
        self.state().idle.len()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl Lease {
    pub fn node(&self) -> &str {
        &self.node.address
    }

    /// Returns the connection to the pool, and marks the node as available. The caller must have read the
    /// whole response.
    pub fn release(self) {
        let Self { connection, node, .. } = self;
        let mut state = node.state();
        state.ping_at = None;
        state.backoff = Duration::ZERO;
        state.idle.push((connection, Instant::now()));
    }
}

impl RequestGuard<'_> {
    /// Ends a request that ran to completion, with or without success, instead of being cancelled.
    pub fn end(mut self) {
        self.has_ended = true;
    }
}

impl Drop for RequestGuard<'_> {
    fn drop(&mut self) {
        self.node.requests.fetch_sub(1, Ordering::Relaxed);

        // If the program always drops its requests before they time out, this is the only sign that the node
        // is silent.
        if !self.has_ended {
            let mut state = self.node.state();
            state.backoff = state.backoff.max(BACKOFF_MIN);
            state.ping_at.get_or_insert_with(Instant::now);
        }
    }
}
