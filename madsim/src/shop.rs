//! Clients that fill carts over HTTP, and the history of their requests.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use cartwheel_check::{
    Attempt, Change, Failure, History, KeyHistory, KeyKind, Operation, Outcome, Read, Reading, Write, WriteId,
};

use crate::cluster::{N, REQUEST_TIMEOUT};
use crate::http::{Client, Reply};
use crate::judges::ns;
use crate::random::RandomSource;
use crate::trace::Trace;

/// The maximum number of nodes that a client tries for one request.
const ATTEMPTS: usize = 3;

#[derive(Default)]
pub struct Shop {
    nodes: Vec<SocketAddr>,
    carts: usize,
    trace: Trace,
    next_id: AtomicU64,
    closed: AtomicBool,
    history: Mutex<History>,
    /// Everything that clients sent and received, by cart. Writes are in completion order.
    keys: Mutex<BTreeMap<String, KeyHistory>>,
}

pub const BUCKET: &str = "carts";

pub fn cart(number: usize) -> String {
    format!("cart-{number}")
}

fn path(cart: &str) -> String {
    format!("/buckets/{BUCKET}/keys/{cart}")
}

/// Parses a cart's value, or returns `None` if it does not belong to this cart. Each item is the ID of the
/// write that added it, and the last one is the write that stored this value.
pub fn items(cart: &str, value: &str) -> Option<Vec<u64>> {
    let items: Option<Vec<u64>> = value
        .strip_prefix(cart)?
        .strip_prefix(':')?
        .split(',')
        .map(|item| item.parse().ok())
        .collect();
    items.filter(|items| !items.is_empty())
}

/// Returns the write that stored a value with these items.
fn write_of(items: &[u64]) -> WriteId {
    WriteId(items[items.len() - 1])
}

fn lock<T>(what: &Mutex<T>) -> MutexGuard<'_, T> {
    what.lock().unwrap_or_else(PoisonError::into_inner)
}

pub struct Shopper {
    number: u32,
    random: RandomSource,
    clients: Vec<Client>,
}

impl Shopper {
    pub fn new(shop: &Shop, seed: u64, number: u32) -> Self {
        let clients = shop.nodes.iter().map(|node| Client::new(*node)).collect();
        Self {
            number,
            random: RandomSource::new(seed, 1 + u64::from(number)),
            clients,
        }
    }
}

impl Shop {
    pub fn new(nodes: Vec<SocketAddr>, carts: usize, trace: Trace) -> Self {
        Self {
            nodes,
            carts,
            trace,
            next_id: 1.into(),
            ..Self::default()
        }
    }

    pub fn carts(&self) -> impl Iterator<Item = String> {
        (0..self.carts).map(cart)
    }

    /// Tells the clients to stop. Each client first finishes its current operation.
    pub fn close(&self) {
        self.closed.store(true, Ordering::Relaxed);
    }

    pub fn history(&self) -> MutexGuard<'_, History> {
        lock(&self.history)
    }

    pub fn is_repeated(&self, id: WriteId) -> bool {
        lock(&self.keys)
            .values()
            .flat_map(|key| &key.writes)
            .any(|write| write.id == id && write.is_repeated())
    }

    pub fn key_histories(&self) -> Vec<KeyHistory> {
        let mut keys: Vec<KeyHistory> = lock(&self.keys).values().cloned().collect();
        keys.iter_mut()
            .for_each(|key| key.writes.sort_by_key(|write| write.id));
        keys
    }

    fn record(&self, cart: &str, change: impl FnOnce(&mut KeyHistory)) {
        change(
            lock(&self.keys)
                .entry(cart.to_owned())
                .or_insert_with(|| KeyHistory::new(cart, KeyKind::Siblings)),
        );
    }

    /// Reads each cart at each node, after all writes have ended.
    pub async fn final_reads(&self, shopper: &mut Shopper) -> Result<(), String> {
        for cart in self.carts() {
            for node in 0..self.nodes.len() {
                let read = self.read(shopper, node, &cart, 1).await;
                let (.., read) =
                    read.ok_or_else(|| format!("a healthy cluster did not show {cart} at n{}", node + 1))?;
                self.record(&cart, |key| key.final_reads.push(read));
            }
        }
        Ok(())
    }

    /// Returns the response, the items of each of its versions, and the read as the checkers see it.
    async fn read(
        &self,
        shopper: &mut Shopper,
        node: usize,
        cart: &str,
        attempts: usize,
    ) -> Option<(Reply, Vec<Vec<u64>>, Read)> {
        let get = CartRequest {
            method: "GET",
            cart,
            headers: &[("accept", "multipart/mixed, */*;q=0.5")],
            body: "",
        };
        let (shown, attempts) = self.ask(shopper, node, &get, attempts).await;
        let shown = shown?;
        let &Attempt { node, ended_ns, .. } = attempts.last()?;
        let versions: Option<Vec<Vec<u64>>> = shown.values().iter().map(|value| items(cart, value)).collect();
        let Some(versions) = versions else {
            self.trace.add_problem(format_args!(
                "{cart} was asked for, and {:?} was shown",
                shown.body()
            ));
            return None;
        };
        let value = Reading::Versions(
            versions
                .iter()
                .map(|items| write_of(items))
                .zip(shown.tags())
                .collect(),
        );
        Some((
            shown,
            versions,
            Read {
                node,
                ended_ns,
                value,
            },
        ))
    }

    pub async fn visit(&self, mut shopper: Shopper) {
        while !self.closed.load(Ordering::Relaxed) {
            let node = shopper.random.below(self.nodes.len());
            let cart = cart(shopper.random.below(self.carts));
            // The result is already in the history.
            self.add(&mut shopper, node, &cart, ATTEMPTS).await;
            let pause = shopper.random.time(5..150);
            tokio::time::sleep(pause).await;
        }
    }

    /// Reads a cart at `node`, adds one item, and writes it back. Returns `true` if both requests succeeded.
    /// Each request tries at most `attempts` nodes.
    pub async fn add(&self, shopper: &mut Shopper, node: usize, cart: &str, attempts: usize) -> bool {
        let Some((shown, versions, read)) = self.read(shopper, node, cart, attempts).await else {
            return false;
        };
        self.record(cart, |key| key.reads.push(read));
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let union: BTreeSet<u64> = versions.iter().flatten().copied().collect();
        let items: Vec<String> = union.iter().chain([&id]).map(ToString::to_string).collect();
        let request = format!("{id:032x}");
        let body = format!("{cart}:{}", items.join(","));
        let mut headers = vec![
            ("content-type", "text/plain"),
            ("x-cartwheel-request-id", &request),
        ];
        headers.extend(
            shown
                .header("x-riak-vclock")
                .map(|vclock| ("x-riak-vclock", vclock)),
        );
        let put = CartRequest {
            method: "PUT",
            cart,
            headers: &headers,
            body: &body,
        };
        let (written, attempts) = self.ask(shopper, node, &put, attempts).await;
        let seen: Vec<WriteId> = versions.iter().map(|items| write_of(items)).collect();
        let write = Write {
            id: WriteId(id),
            client: shopper.number,
            change: Change::Put,
            seen: seen.clone(),
            attempts,
        };
        self.record(cart, |key| key.writes.push(write));
        self.history().record(Operation {
            id: WriteId(id),
            client: shopper.number,
            key: cart.to_owned(),
            deletes: false,
            seen: seen.into_iter().collect(),
            what: format!("adds item {id}"),
            outcome: if written.is_some() {
                Outcome::Acked
            } else {
                Outcome::Unknown
            },
            ended_ns: self.trace.elapsed_ns(),
            acked_by: Vec::new(),
        });
        written.is_some()
    }

    /// Sends a request to `first`, and then to the nodes after it, until one succeeds. Returns the response,
    /// and all attempts.
    async fn ask(
        &self,
        shopper: &mut Shopper,
        first: usize,
        request: &CartRequest<'_>,
        attempts: usize,
    ) -> (Option<Reply>, Vec<Attempt>) {
        let mut made = Vec::new();
        for attempt in 0..attempts {
            let node = (first + attempt) % self.nodes.len();
            let CartRequest {
                method,
                cart,
                headers,
                body,
            } = *request;
            let label = format!("c{} {method} {cart} at n{}", shopper.number, node + 1);
            self.trace.log(format_args!(
                "{label}: {}",
                body.rsplit(',').next().unwrap_or_default()
            ));
            let began_ns = self.trace.elapsed_ns();
            let answered = shopper.clients[node]
                .send(method, &path(cart), headers, body.to_owned())
                .await;
            match &answered {
                Err(error) => self.trace.log(format_args!("{label}: {error}")),
                Ok(reply) => {
                    let own = |value: &String| items(cart, value)?.last().copied();
                    let shown: Vec<_> = reply.values().iter().map(own).collect();
                    self.trace.log(format_args!(
                        "{label}: {} {shown:?} {:016x}",
                        reply.status(),
                        reply.digest()
                    ));
                }
            }
            let node = node as u32 + 1;
            let ended_ns = self.trace.elapsed_ns();
            let reply = answered.ok();
            let failure = reply
                .as_ref()
                .filter(|reply| reply.status() == 503)
                .map(|reply| self.failure(reply));
            let is_done = reply.as_ref().is_some_and(|reply| reply.status() == 204);
            let outcome = if is_done { Outcome::Acked } else { Outcome::Unknown };
            made.push(Attempt {
                node,
                began_ns,
                ended_ns,
                outcome,
                failure,
            });
            let Some(reply) = reply else { continue };
            match (method, reply.status()) {
                ("GET", 200 | 300 | 404) | ("PUT", 204) => return (Some(reply), made),
                // The request failed, or its result is unknown.
                (_, 503) => {}
                (_, status) => {
                    self.trace
                        .add_problem(format_args!("{label} was answered {status}: {}", reply.body()));
                }
            }
        }
        (None, made)
    }

    fn failure(&self, reply: &Reply) -> Box<Failure> {
        let error = reply.body().trim_end().to_owned();
        let members = (1..=self.nodes.len() as u32).collect();
        Box::new(Failure {
            error,
            timeout_ns: ns(REQUEST_TIMEOUT),
            w: N / 2 + 1,
            members,
            ..Failure::default()
        })
    }
}

struct CartRequest<'a> {
    method: &'static str,
    cart: &'a str,
    headers: &'a [(&'a str, &'a str)],
    body: &'a str,
}
