//! Simulates clients that fill carts over HTTP, and records the results of their writes.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use cartwheel_check::{History, Operation, Outcome, WriteId};

use crate::cluster::FORWARD_TIMEOUT;
use crate::http::{Client, Reply};
use crate::random::RandomSource;
use crate::trace::Trace;

/// The maximum number of nodes to which a client sends a request, one after another.
const ATTEMPTS: usize = 3;

#[derive(Default)]
pub struct Shop {
    nodes: Vec<SocketAddr>,
    carts: usize,
    trace: Trace,
    next_id: AtomicU64,
    closed: AtomicBool,
    history: Mutex<History>,
    /// Writes that were requested more than once, or may have been. They may have been applied twice.
    repeated: Mutex<BTreeSet<WriteId>>,
}

pub const BUCKET: &str = "carts";

pub fn cart(number: usize) -> String {
    format!("cart-{number}")
}

fn path(cart: &str) -> String {
    format!("/buckets/{BUCKET}/keys/{cart}")
}

/// Returns the items in the value of a cart. Each item is the id of the write that added it. The last item is the id of
/// the write that has stored this value. `None`: the value does not belong to this cart.
pub fn items(cart: &str, value: &str) -> Option<Vec<u64>> {
    let items: Option<Vec<u64>> =
        value.strip_prefix(cart)?.strip_prefix(':')?.split(',').map(|item| item.parse().ok()).collect();
    items.filter(|items| !items.is_empty())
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
        Self { number, random: RandomSource::new(seed, 1 + u64::from(number)), clients }
    }
}

impl Shop {
    pub fn new(nodes: Vec<SocketAddr>, carts: usize, trace: Trace) -> Self {
        Self { nodes, carts, trace, next_id: 1.into(), ..Self::default() }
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
        lock(&self.repeated).contains(&id)
    }

    pub async fn visit(&self, mut shopper: Shopper) {
        while !self.closed.load(Ordering::Relaxed) {
            let node = shopper.random.below(self.nodes.len());
            let cart = cart(shopper.random.below(self.carts));
            // The result is ignored here, because the history contains it.
            self.add(&mut shopper, node, &cart, ATTEMPTS).await;
            let pause = shopper.random.time(5..150);
            tokio::time::sleep(pause).await;
        }
    }

    /// Reads a cart at `node`, adds one item to those in the response, and writes the result. Returns true if both
    /// requests have succeeded. Each request is sent to at most `attempts` nodes, one after another.
    pub async fn add(&self, shopper: &mut Shopper, node: usize, cart: &str, attempts: usize) -> bool {
        let get = CartRequest {
            method: "GET",
            cart,
            headers: &[("accept", "multipart/mixed, */*;q=0.5")],
            body: "",
        };
        let (Some(shown), _) = self.ask(shopper, node, &get, attempts).await else { return false };
        let versions: Option<Vec<Vec<u64>>> = shown.values().iter().map(|value| items(cart, value)).collect();
        let Some(versions) = versions else {
            self.trace.add_problem(format_args!("{cart} was asked for, and {:?} was shown", shown.body()));
            return false;
        };
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let union: BTreeSet<u64> = versions.iter().flatten().copied().collect();
        let items: Vec<String> = union.iter().chain([&id]).map(ToString::to_string).collect();
        let (request, body) = (format!("{id:032x}"), format!("{cart}:{}", items.join(",")));
        let mut headers = vec![("content-type", "text/plain"), ("x-cartwheel-request-id", &request)];
        headers.extend(shown.header("x-riak-vclock").map(|vclock| ("x-riak-vclock", vclock)));
        let put = CartRequest { method: "PUT", cart, headers: &headers, body: &body };
        let began = Instant::now();
        let (written, asked) = self.ask(shopper, node, &put, attempts).await;
        // After this time, a node also sends the put to another coordinator, because the first one has not answered.
        if asked > 1 || began.elapsed() >= FORWARD_TIMEOUT {
            lock(&self.repeated).insert(WriteId(id));
        }
        let own = |version: &Vec<u64>| WriteId(version[version.len() - 1]);
        self.history().record(Operation {
            id: WriteId(id),
            client: shopper.number,
            key: cart.to_owned(),
            deletes: false,
            seen: versions.iter().map(own).collect(),
            what: format!("adds item {id}"),
            outcome: if written.is_some() { Outcome::Acked } else { Outcome::Unknown },
            ended_ns: self.trace.elapsed_ns(),
            acked_by: Vec::new(),
        });
        written.is_some()
    }

    /// Sends a request to `first`, and then to the nodes after it, until one succeeds. Returns the response, and the
    /// number of nodes that were asked.
    async fn ask(
        &self,
        shopper: &mut Shopper,
        first: usize,
        request: &CartRequest<'_>,
        attempts: usize,
    ) -> (Option<Reply>, usize) {
        for attempt in 0..attempts {
            let node = (first + attempt) % self.nodes.len();
            let CartRequest { method, cart, headers, body } = *request;
            let label = format!("c{} {method} {cart} at n{}", shopper.number, node + 1);
            self.trace.tell(format_args!("{label}: {}", body.rsplit(',').next().unwrap_or_default()));
            let answered = shopper.clients[node].send(method, &path(cart), headers, body.to_owned()).await;
            match &answered {
                Err(error) => self.trace.tell(format_args!("{label}: {error}")),
                Ok(reply) => {
                    let own = |value: &String| items(cart, value)?.last().copied();
                    let shown: Vec<_> = reply.values().iter().map(own).collect();
                    self.trace.tell(format_args!(
                        "{label}: {} {shown:?} {:016x}",
                        reply.status(),
                        reply.digest()
                    ));
                }
            }
            let Ok(reply) = answered else { continue };
            match (method, reply.status()) {
                ("GET", 200 | 300 | 404) | ("PUT", 204) => return (Some(reply), attempt + 1),
                // The request has failed, or its result is unknown.
                (_, 503) => {}
                (_, status) => {
                    self.trace.add_problem(format_args!("{label} was answered {status}: {}", reply.body()));
                }
            }
        }
        (None, attempts)
    }
}

struct CartRequest<'a> {
    method: &'static str,
    cart: &'a str,
    headers: &'a [(&'a str, &'a str)],
    body: &'a str,
}
