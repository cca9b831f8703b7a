use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cartwheel_check::{
    Attempt, KeyHistory, KeyKind, Observations, Outcome, Write, WriteId, judge_guarantees,
};

use crate::cluster::Node;
use crate::http::{Response, get, put_as};

/// All clients use the same carts.
const CARTS: u64 = 4;

pub struct CartWorkload {
    nodes: Vec<SocketAddr>,
    /// The number of nodes that a client tries in turn before a request fails.
    attempts: usize,
    /// The time between two updates of a client.
    pause: Duration,
    began: Instant,
    next_id: AtomicU64,
    is_stopped: AtomicBool,
    /// The result of each attempt, for each request that failed at all nodes.
    failed_requests: Mutex<Vec<Vec<String>>>,
    /// Each write, with its cart.
    writes: Mutex<Vec<(u64, Write)>>,
}

/// Stops the clients when dropped, so that they also stop after a panic.
pub struct StopGuard<'a>(&'a AtomicBool);

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn path(cart: u64) -> String {
    format!("/buckets/carts/keys/cart-{cart}")
}

/// Parses a cart's value: the IDs of the writes that added its items, ending with the ID of the write itself.
fn items(value: &str) -> Vec<u64> {
    value
        .split(',')
        .map(|item| item.parse().expect("an id"))
        .collect()
}

impl CartWorkload {
    pub fn new(nodes: Vec<SocketAddr>, attempts: usize, pause: Duration) -> Self {
        Self {
            nodes,
            attempts,
            pause,
            began: Instant::now(),
            next_id: AtomicU64::new(1),
            is_stopped: AtomicBool::new(false),
            failed_requests: Mutex::default(),
            writes: Mutex::default(),
        }
    }

    pub fn acknowledged_count(&self) -> usize {
        let writes = self.writes.lock().expect("the lock is not poisoned");
        writes
            .iter()
            .filter(|(_, write)| write.outcome() == Outcome::Acked)
            .count()
    }

    pub fn failed_requests(&self) -> Vec<Vec<String>> {
        self.failed_requests
            .lock()
            .expect("the lock is not poisoned")
            .clone()
    }

    pub fn start(&self) -> StopGuard<'_> {
        self.is_stopped.store(false, Ordering::Relaxed);
        StopGuard(&self.is_stopped)
    }

    pub fn run_client(&self, client: u32) {
        let mut turn = u64::from(client);
        while !self.is_stopped.load(Ordering::Relaxed) {
            turn += 1;
            self.add_item(client, turn % CARTS, turn);
            std::thread::sleep(self.pause);
        }
    }

    /// Tries the nodes in turn, and returns the first response whose status is in `good`.
    fn try_nodes(
        &self,
        turn: u64,
        good: &[u16],
        request: impl Fn(SocketAddr) -> std::io::Result<Response>,
    ) -> Option<Response> {
        let first = usize::try_from(turn).expect("the number fits");
        let mut results = Vec::new();
        for attempt in 0..self.attempts {
            let node = (first + attempt) % self.nodes.len();
            let started = self.began.elapsed();
            let result = match request(self.nodes[node]) {
                Ok(response) if good.contains(&response.status) => return Some(response),
                Ok(response) if response.status == 400 => panic!("{response:?}"),
                Ok(response) => format!("{} {}", response.status, response.body.trim()),
                Err(error) => error.to_string(),
            };
            let ended = self.began.elapsed();
            results.push(format!("node {node}, from {started:?} to {ended:?}: {result}"));
        }
        self.failed_requests
            .lock()
            .expect("the lock is not poisoned")
            .push(results);
        None
    }

    fn add_item(&self, client: u32, cart: u64, turn: u64) {
        let Some(current) = self.try_nodes(turn, &[200, 300, 404], |node| get(node, &path(cart))) else {
            return;
        };
        let versions: Vec<Vec<u64>> = current.values().iter().map(|value| items(value)).collect();
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let union: BTreeSet<u64> = versions.iter().flatten().copied().collect();
        let body: Vec<String> = union.iter().chain([&id]).map(ToString::to_string).collect();
        let request = format!("{id:032x}");
        let body = body.join(",");
        let written = self.try_nodes(turn / 2, &[204], |node| {
            put_as(node, &path(cart), &request, current.vclock(), &body)
        });
        let own = |version: &Vec<u64>| WriteId(*version.last().expect("an id"));
        let ended_ns =
            u64::try_from(self.began.elapsed().as_nanos()).expect("the duration fits into 64 bits");
        let attempt = Attempt {
            node: 1,
            began_ns: 0,
            ended_ns,
            outcome: if written.is_some() {
                Outcome::Acked
            } else {
                Outcome::Unknown
            },
            failure: None,
        };
        let write = Write {
            id: WriteId(id),
            client,
            seen: versions.iter().map(own).collect(),
            attempts: vec![attempt],
            what: format!("adds item {id}"),
            ..Write::default()
        };
        self.writes
            .lock()
            .expect("the lock is not poisoned")
            .push((cart, write));
    }

    /// Asserts that each node has every acknowledged write, or a later write that descends from it. Returns
    /// the number of acknowledged writes.
    pub fn assert_no_write_lost(self, nodes: &[&Node]) -> u64 {
        let mut writes = self.writes.into_inner().expect("the lock is not poisoned");
        writes.sort_by_key(|(_, write)| write.id);

        let mut observations = Observations::default();
        for cart in 0..CARTS {
            let mut key = KeyHistory::new(path(cart), KeyKind::Siblings);
            let of_cart = writes.iter().filter(|(of, _)| *of == cart);
            key.writes = of_cart.map(|(_, write)| write.clone()).collect();

            let held = held_writes(nodes[0], cart);
            for node in &nodes[1..] {
                assert_eq!(
                    held_writes(node, cart),
                    held,
                    "{} differs on {}",
                    key.name,
                    node.name
                );
            }
            key.stored = Some(held.into_iter().map(|write| (write, 0)).collect());
            assert_items_present(&key, nodes[0], cart);
            observations.keys.push(key);
        }

        // Old versions that reappear are not checked. They are allowed if a request was executed twice, which
        // a client cannot detect.
        let verdict = judge_guarantees(&observations).stored;
        assert!(verdict.lost.is_empty(), "{verdict:#?}");
        verdict.writes.acked
    }
}

fn held_writes(node: &Node, cart: u64) -> BTreeSet<WriteId> {
    let last = |value: &String| WriteId(*items(value).last().expect("an id"));
    read_versions(node, cart).iter().map(last).collect()
}

fn read_versions(node: &Node, cart: u64) -> Vec<String> {
    let response = get(node.http, &format!("{}?r=all", path(cart))).expect("answered");
    assert!([200, 300].contains(&response.status), "{response:?}");
    response.values()
}

/// Checks directly that no acknowledged item is missing, without the checker.
fn assert_items_present(key: &KeyHistory, node: &Node, cart: u64) {
    let kept: BTreeSet<u64> = read_versions(node, cart)
        .iter()
        .flat_map(|value| items(value))
        .collect();
    let acked = key
        .writes
        .iter()
        .filter(|write| write.outcome() == Outcome::Acked);
    let missing = Vec::from_iter(acked.filter(|write| !kept.contains(&write.id.0)));
    assert!(missing.is_empty(), "{missing:#?}");
}
