//! Clients that fill carts over HTTP, and the history of their requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cartwheel_check::{
    Attempt, Change, Failure, KeyHistory, KeyKind, Outcome, Read, Reading, Write, WriteId,
};
use parking_lot::Mutex;

use crate::cluster::{N, REQUEST_TIMEOUT};
use crate::http::{Client, Reply};
use crate::judges::ns;
use crate::random::RandomSource;
use crate::trace::Trace;

/// The maximum number of nodes that a client tries for one request.
const ATTEMPTS: usize = 3;

/// The state that all clients share.
#[derive(Default)]
pub struct Shop {
    nodes: usize,
    carts: usize,
    trace: Trace,
    next_id: AtomicU64,
    closed: AtomicBool,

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

/// One client, with an HTTP client for each node.
pub struct Shopper {
    number: u32,
    random: RandomSource,
    clients: Vec<Client>,
}

impl Shopper {
    pub fn new(shop: &Shop, seed: u64, number: u32) -> Self {
        let clients = (0..shop.nodes).map(Client::new).collect();
        Self {
            number,
            random: RandomSource::new(seed, 1 + u64::from(number)),
            clients,
        }
    }

    /// Drops all connections, because a node that has moved never closes its own.
    pub fn reconnect(&mut self) {
        self.clients = (0..self.clients.len()).map(Client::new).collect();
    }
}

impl Shop {
    pub fn new(nodes: usize, carts: usize, trace: Trace) -> Self {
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

    /// Records the writes that the disks of the homes of `cart` hold at the end.
    pub fn add_stored(&self, cart: &str, writes: &BTreeSet<WriteId>) {
        // A disk has no `ETag`, so each version counts as one that no client has read.
        self.record(cart, |key| {
            key.stored = Some(writes.iter().map(|write| (*write, 0)).collect());
        });
    }

    pub fn key_histories(&self) -> Vec<KeyHistory> {
        let mut keys: Vec<KeyHistory> = self.keys.lock().values().cloned().collect();
        for key in &mut keys {
            key.writes.sort_by_key(|write| write.id);
        }
        keys
    }

    fn record(&self, cart: &str, change: impl FnOnce(&mut KeyHistory)) {
        let mut keys = self.keys.lock();
        let key = keys
            .entry(cart.to_owned())
            .or_insert_with(|| KeyHistory::new(cart, KeyKind::Siblings));
        change(key);
    }

    /// Reads each cart at each node, after all writes have ended.
    pub async fn final_reads(&self, shopper: &mut Shopper) -> Result<(), String> {
        for cart in self.carts() {
            for node in 0..self.nodes {
                let Some(CartRead { read, .. }) = self.read(shopper, node, &cart, 1).await else {
                    return Err(format!("a healthy cluster did not show {cart} at n{}", node + 1));
                };
                self.record(&cart, |key| key.final_reads.push(read));
            }
        }
        Ok(())
    }

    /// Reads a cart. Returns `None` if all attempts fail, or if the response is not this cart.
    async fn read(
        &self,
        shopper: &mut Shopper,
        node: usize,
        cart: &str,
        attempts: usize,
    ) -> Option<CartRead> {
        let get = CartRequest {
            method: "GET",
            cart,
            headers: &[("accept", "multipart/mixed, */*;q=0.5")],
            body: "",
        };
        let (reply, attempts) = self.send(shopper, node, &get, attempts).await;
        let reply = reply?;
        let &Attempt { node, ended_ns, .. } = attempts.last()?;

        let versions: Option<Vec<Vec<u64>>> = reply.values().iter().map(|value| items(cart, value)).collect();
        let Some(versions) = versions else {
            self.trace.add_problem(format_args!(
                "{cart} was asked for, and {:?} was shown",
                reply.body()
            ));
            return None;
        };

        let writes = versions.iter().map(|items| write_of(items));
        let value = Reading::Versions(writes.zip(reply.tags()).collect());
        let read = Read {
            node,
            ended_ns,
            value,
        };
        Some(CartRead {
            reply,
            versions,
            read,
        })
    }

    /// Adds items to random carts at random nodes, until the shop is closed.
    pub async fn visit(&self, mut shopper: Shopper) {
        while !self.closed.load(Ordering::Relaxed) {
            let node = shopper.random.below(self.nodes);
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
        let Some(CartRead {
            reply,
            versions,
            read,
        }) = self.read(shopper, node, cart, attempts).await
        else {
            return false;
        };
        self.record(cart, |key| key.reads.push(read));

        // The new item comes last, where it identifies this write.
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let union: BTreeSet<u64> = versions.iter().flatten().copied().collect();
        let items: Vec<String> = union.iter().chain([&id]).map(ToString::to_string).collect();
        let body = format!("{cart}:{}", items.join(","));

        let request_id = format!("{id:032x}");
        let mut headers = vec![
            ("content-type", "text/plain"),
            ("x-cartwheel-request-id", &request_id),
        ];
        if let Some(vclock) = reply.header("x-riak-vclock") {
            headers.push(("x-riak-vclock", vclock));
        }
        let put = CartRequest {
            method: "PUT",
            cart,
            headers: &headers,
            body: &body,
        };
        let (written, attempts) = self.send(shopper, node, &put, attempts).await;

        let seen: Vec<WriteId> = versions.iter().map(|items| write_of(items)).collect();
        let write = Write {
            id: WriteId(id),
            client: shopper.number,
            change: Change::Put,
            seen,
            attempts,
            what: format!("adds item {id}"),
            acked_by: Vec::new(),
        };
        self.record(cart, |key| key.writes.push(write));
        written.is_some()
    }

    /// Sends a request to `first`, and then to the nodes after it, until one succeeds. Returns the response,
    /// and all attempts.
    async fn send(
        &self,
        shopper: &mut Shopper,
        first: usize,
        request: &CartRequest<'_>,
        attempts: usize,
    ) -> (Option<Reply>, Vec<Attempt>) {
        let CartRequest {
            method,
            cart,
            headers,
            body,
        } = *request;
        let mut made = Vec::new();
        for attempt in 0..attempts {
            let node = (first + attempt) % self.nodes;
            let label = format!("c{} {method} {cart} at n{}", shopper.number, node + 1);
            let last_item = body.rsplit(',').next().unwrap_or_default();
            self.trace.log(format_args!("{label}: {last_item}"));

            let began_ns = self.trace.elapsed_ns();
            let answered = shopper.clients[node]
                .send(method, &path(cart), headers, body.to_owned())
                .await;
            match &answered {
                Err(error) => self.trace.log(format_args!("{label}: {error}")),
                Ok(reply) => self.log_reply(&label, cart, reply),
            }
            let reply = answered.ok();
            made.push(self.finish_attempt(node, began_ns, reply.as_ref()));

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

    fn log_reply(&self, label: &str, cart: &str, reply: &Reply) {
        let status = reply.status();
        let writes: Vec<Option<u64>> = reply
            .values()
            .iter()
            .map(|value| items(cart, value)?.last().copied())
            .collect();
        let digest = reply.digest();
        self.trace
            .log(format_args!("{label}: {status} {writes:?} {digest:016x}"));
    }

    /// Describes an attempt that has just ended, for the checkers.
    fn finish_attempt(&self, node: usize, began_ns: u64, reply: Option<&Reply>) -> Attempt {
        let (outcome, failure) = match reply {
            Some(reply) if reply.status() == 204 => (Outcome::Acked, None),
            Some(reply) if reply.status() == 503 => (Outcome::Unknown, Some(self.failure(reply))),
            _ => (Outcome::Unknown, None),
        };
        Attempt {
            node: node as u32 + 1,
            began_ns,
            ended_ns: self.trace.elapsed_ns(),
            outcome,
            failure,
        }
    }

    fn failure(&self, reply: &Reply) -> Box<Failure> {
        let error = reply.body().trim_end().to_owned();
        let members = (1..=self.nodes as u32).collect();
        Box::new(Failure {
            error,
            timeout_ns: ns(REQUEST_TIMEOUT),
            w: N / 2 + 1,
            members,
            ..Failure::default()
        })
    }
}

/// A successful read of a cart.
struct CartRead {
    reply: Reply,
    /// The items of each version.
    versions: Vec<Vec<u64>>,
    /// The read as the checkers see it.
    read: Read,
}

struct CartRequest<'a> {
    method: &'static str,
    cart: &'a str,
    headers: &'a [(&'a str, &'a str)],
    body: &'a str,
}
