//! The addresses at which a peer may be found.
//!
//! A name server can be slow, silent or outdated, so a caller who knows any address hardly waits for it. A
//! lookup that takes longer goes on, and serves a later attempt.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use futures_util::FutureExt;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::peers::endpoint::Endpoint;
use cartwheel_runtime::{Lookup, Resolver};

/// How long an attempt waits for lookups, if it has an address to try without them.
pub(super) const LOOKUP_HEAD_START: Duration = Duration::from_millis(250);
/// How much longer it waits if it has none. The resolver takes five seconds to pass over a dead name server.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(6);
/// When a lookup is given up for a new one. It keeps its thread, so this time doubles until one has ended.
const LOOKUP_LIFETIME: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub struct AddressBook {
    pub(super) resolver: Resolver,
    known: Mutex<Known>,
    /// Wakes the attempts that have no address to try.
    learned: Notify,
}

#[derive(Debug)]
struct Known {
    advertised: Arc<Host>,
    /// If all of a cluster's addresses change at once, no member can advertise the new ones.
    configured: Option<Arc<Host>>,
    last_call_from: Option<IpAddr>,
    last_reached: Option<SocketAddr>,
}

/// The addresses for one attempt to connect.
#[derive(Debug, Default)]
pub(super) struct Candidates {
    /// All addresses, in the order in which to try them.
    pub all: Vec<SocketAddr>,
    /// The addresses that are most surely the peer's. The others may belong to another machine by now.
    pub trusted: Vec<SocketAddr>,
}

impl AddressBook {
    pub fn new(advertised: Endpoint, configured: Option<Endpoint>, resolver: Resolver) -> Self {
        Self {
            resolver,
            known: Mutex::new(Known {
                advertised: Host::new(advertised),
                configured: configured.map(Host::new),
                last_call_from: None,
                last_reached: None,
            }),
            learned: Notify::new(),
        }
    }

    pub fn advertised(&self) -> Endpoint {
        self.known.lock().advertised.endpoint.clone()
    }

    pub fn set_advertised(&self, endpoint: Endpoint) {
        self.known.lock().advertised = Host::new(endpoint);
        self.learned.notify_waiters();
    }

    /// Records that the peer has connected from `ip`.
    pub fn on_call(&self, ip: IpAddr) {
        self.known.lock().last_call_from = Some(ip.to_canonical());
        self.learned.notify_waiters();
    }

    pub(super) fn of_last_call(&self) -> Option<SocketAddr> {
        self.known.lock().of_last_call()
    }

    /// Returns the address of the last connection for messages.
    pub(super) fn last_reached(&self) -> Option<SocketAddr> {
        self.known.lock().last_reached
    }

    pub(super) fn set_last_reached(&self, address: SocketAddr) {
        self.known.lock().last_reached = Some(address);
    }

    /// Looks the peer's names up, and returns at least one address.
    pub(super) async fn candidates(&self) -> io::Result<Candidates> {
        let hosts = self.known.lock().hosts();
        let lookups = join_all(hosts.iter().map(|host| async {
            let result = host.look_up(&self.resolver).await;
            self.learned.notify_waiters();
            result
        }));
        let patience = async {
            tokio::time::sleep(LOOKUP_HEAD_START).await;
            _ = timeout(LOOKUP_TIMEOUT, self.wait_for_any_address()).await;
        };
        let error = tokio::select! {
            biased;
            results = lookups => results.into_iter().find_map(Result::err),
            () = patience => Some(io::Error::new(io::ErrorKind::TimedOut, "the name server does not answer")),
        };

        let candidates = self.known.lock().candidates();
        if candidates.all.is_empty() {
            return Err(error.unwrap_or_else(|| io::Error::other("the name has no address")));
        }
        Ok(candidates)
    }

    async fn wait_for_any_address(&self) {
        loop {
            let learned = self.learned.notified();
            if !self.known.lock().candidates().all.is_empty() {
                return;
            }
            learned.await;
        }
    }
}

impl Known {
    /// Returns the advertised host, and then the configured one if it differs.
    fn hosts(&self) -> Vec<Arc<Host>> {
        let mut hosts = vec![Arc::clone(&self.advertised)];
        if let Some(configured) = &self.configured
            && configured.endpoint != self.advertised.endpoint
        {
            hosts.push(Arc::clone(configured));
        }
        hosts
    }

    /// Returns the address that the peer last connected from, if it advertises a host name. DNS can keep
    /// returning a restarted container's old address for a while.
    fn of_last_call(&self) -> Option<SocketAddr> {
        let advertised = &self.advertised.endpoint;
        if advertised.ip().is_some() {
            return None;
        }
        Some(SocketAddr::new(self.last_call_from?, advertised.port()))
    }

    fn candidates(&self) -> Candidates {
        let mut sources: Vec<_> = self.hosts().iter().map(|host| host.addresses()).collect();
        sources.insert(1, Vec::from_iter(self.of_last_call()));

        let mut trusted = sources
            .iter()
            .find(|source| !source.is_empty())
            .cloned()
            .unwrap_or_default();
        // A node may listen on only one of its host's addresses, and the others then always refuse.
        if let Some(reached) = self.last_reached
            && trusted.contains(&reached)
        {
            trusted = vec![reached];
        }

        let mut all = trusted.clone();
        for address in sources.concat() {
            if !all.contains(&address) {
                all.push(address);
            }
        }
        Candidates { all, trusted }
    }
}

/// An endpoint, and what it resolves to.
struct Host {
    endpoint: Endpoint,
    /// The answer to the last lookup that succeeded.
    answer: Mutex<Vec<SocketAddr>>,
    /// There is at most one, because each occupies a thread.
    lookup: tokio::sync::Mutex<Option<UnfinishedLookup>>,
}

struct UnfinishedLookup {
    answer: Lookup,
    began: Instant,
    lifetime: Duration,
}

impl Host {
    fn new(endpoint: Endpoint) -> Arc<Self> {
        Arc::new(Self {
            endpoint,
            answer: Mutex::default(),
            lookup: tokio::sync::Mutex::default(),
        })
    }

    fn addresses(&self) -> Vec<SocketAddr> {
        match self.endpoint.ip() {
            Some(ip) => vec![SocketAddr::new(ip, self.endpoint.port())],
            None => self.answer.lock().clone(),
        }
    }

    /// Updates the addresses. If this is cancelled, the next call continues the same lookup.
    async fn look_up(&self, resolver: &Resolver) -> io::Result<()> {
        if self.endpoint.ip().is_some() {
            return Ok(());
        }

        let mut lookup = self.lookup.lock().await;
        let expired = lookup.take_if(|lookup| lookup.began.elapsed() >= lookup.lifetime);
        let mut lifetime = LOOKUP_LIFETIME;
        if let Some(expired) = expired
            && expired.answer.now_or_never().is_none()
        {
            lifetime = 2 * expired.lifetime;
        }

        let (host, port) = self.endpoint.host_and_port();
        let unfinished = lookup.get_or_insert_with(|| UnfinishedLookup {
            answer: resolver.look_up(host, port),
            began: Instant::now(),
            lifetime,
        });
        let answer = unfinished.answer.as_mut().await;
        *lookup = None;

        *self.answer.lock() = cartwheel_dial::alternate_families(&answer?);
        Ok(())
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {:?}", self.endpoint, self.addresses())
    }
}

#[cfg(test)]
mod tests;
