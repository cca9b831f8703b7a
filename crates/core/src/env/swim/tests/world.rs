//! The simulated network for the tests: a queue of timed events, with latency and loss derived from one seed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::env::swim::identity::Identity;
use crate::env::swim::{IgnoredSwimMessages, Swim, SwimEffect, SwimTimer};
use crate::model::id::NodeId;
use crate::model::time::Instant;

pub const INTERVAL: Duration = Duration::from_secs(1);
/// With this limit, a message and its answer both arrive within the probe timeout.
const LATENCY_MAX: Duration = Duration::from_millis(50);

enum NetworkEvent {
    Arrival {
        from: NodeId,
        to: NodeId,
        payload: Bytes,
    },
    Timer {
        node: NodeId,
        start_number: u64,
        timer: SwimTimer,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusChange {
    Down(NodeId),
    Alive(NodeId),
}

/// One boot of a running node.
struct Process {
    start_number: u64,
    swim: Swim,
}

pub struct World {
    pub now: Instant,
    pub loss_percent: u64,
    /// The changes that were found: the time, the node that found the change, and the change.
    pub log: Vec<(Instant, NodeId, StatusChange)>,
    /// The number of messages, including those that were lost.
    pub sent: u64,
    /// The length of the longest message, in bytes.
    pub longest: usize,
    pub suspicions: u64,
    /// A hash of all effects.
    pub digest: u64,
    nodes: u64,
    members: Vec<NodeId>,
    running: BTreeMap<NodeId, Process>,
    queue: BTreeMap<(Instant, u64), NetworkEvent>,
    cuts: BTreeSet<(NodeId, NodeId)>,
    sent_to: BTreeMap<NodeId, u64>,
    events_queued: u64,
    starts: u64,
    rng: ChaCha8Rng,
}

impl World {
    /// Starts all nodes at the same time, in their first boot.
    pub fn new(nodes: u64, seed: u64) -> Self {
        let mut key = [0; 32];
        key[..8].copy_from_slice(&seed.to_le_bytes());
        let mut world = Self {
            now: Instant(0),
            loss_percent: 0,
            log: Vec::new(),
            sent: 0,
            longest: 0,
            suspicions: 0,
            digest: 0,
            nodes,
            members: (0..nodes).map(NodeId).collect(),
            running: BTreeMap::new(),
            queue: BTreeMap::new(),
            cuts: BTreeSet::new(),
            sent_to: BTreeMap::new(),
            events_queued: 0,
            starts: 0,
            rng: ChaCha8Rng::from_seed(key),
        };
        for node in 0..nodes {
            world.start(NodeId(node), 1);
        }
        world
    }

    pub fn start(&mut self, node: NodeId, boot: u64) -> Instant {
        self.starts += 1;
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&self.rng.next_u64().to_le_bytes());
        let swim = Swim::new(node, boot, INTERVAL, seed);
        assert!(
            self.running
                .insert(
                    node,
                    Process {
                        start_number: self.starts,
                        swim
                    }
                )
                .is_none()
        );
        self.set_members(node, &self.members.clone());
        self.now
    }

    pub fn set_members(&mut self, node: NodeId, members: &[NodeId]) {
        let mut out = Vec::new();
        self.running
            .get_mut(&node)
            .expect("the node is running")
            .swim
            .set_members(self.now, members, &mut out);
        self.carry_out(node, out);
    }

    pub fn crash(&mut self, node: NodeId) -> Instant {
        self.running.remove(&node).expect("the node is running");
        self.now
    }

    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cuts.insert((from, to));
    }

    /// Cuts all links between the first `side` nodes and the others.
    pub fn partition(&mut self, side: u64) {
        for one in 0..side {
            for other in side..self.nodes {
                self.cut(NodeId(one), NodeId(other));
                self.cut(NodeId(other), NodeId(one));
            }
        }
    }

    pub fn heal(&mut self) {
        self.cuts.clear();
    }

    /// Runs for `intervals`, including the events at the last instant.
    pub fn run_intervals(&mut self, intervals: u64) {
        for _ in 0..intervals {
            self.run_to(self.now + INTERVAL);
        }
    }

    fn run_to(&mut self, end: Instant) {
        while let Some(entry) = self.queue.first_entry().filter(|entry| entry.key().0 <= end) {
            let ((at, _), event) = entry.remove_entry();
            self.now = at;
            self.handle_event(event);
        }
        self.now = end;
    }

    /// Runs until `is_done` returns `true`, and returns the time. Panics if that takes longer than `bound`.
    pub fn run_until(&mut self, what: &str, bound: Duration, is_done: impl Fn(&Self) -> bool) -> Instant {
        let end = self.now + bound;
        while !is_done(self) {
            assert!(self.now < end, "not within {bound:?}: {what}; {:?}", self.log);
            self.run_to(self.now + INTERVAL / 20);
        }
        self.now
    }

    fn handle_event(&mut self, event: NetworkEvent) {
        let mut out = Vec::new();
        let node = match event {
            NetworkEvent::Arrival { from, to, payload } => {
                let Some(process) = self.running.get_mut(&to) else {
                    return;
                };
                process.swim.handle(self.now, from, &payload, &mut out);
                to
            }
            NetworkEvent::Timer {
                node,
                start_number,
                timer,
            } => {
                let Some(process) = self
                    .running
                    .get_mut(&node)
                    .filter(|process| process.start_number == start_number)
                else {
                    return;
                };
                process.swim.on_timer(self.now, timer, &mut out);
                node
            }
        };
        self.carry_out(node, out);
    }

    fn carry_out(&mut self, node: NodeId, effects: Vec<SwimEffect>) {
        let start_number = self.running[&node].start_number;
        for effect in effects {
            self.trace(&alloc::format!("{:?} {node}", self.now).into_bytes());
            match effect {
                SwimEffect::Send { to, payload } => {
                    self.trace(&to.0.to_le_bytes());
                    self.trace(&payload);
                    self.send(node, to, payload);
                }
                SwimEffect::Arm { at, timer } => {
                    assert!(at > self.now);
                    self.trace(&alloc::format!("{at:?} {timer:?}").into_bytes());
                    self.suspicions += u64::from(matches!(timer, SwimTimer::Suspicion { .. }));
                    self.enqueue(
                        at,
                        NetworkEvent::Timer {
                            node,
                            start_number,
                            timer,
                        },
                    );
                }
                SwimEffect::Down(peer) => self.log.push((self.now, node, StatusChange::Down(peer))),
                SwimEffect::Alive(peer) => self.log.push((self.now, node, StatusChange::Alive(peer))),
            }
        }
    }

    fn trace(&mut self, bytes: &[u8]) {
        self.digest = xxhash_rust::xxh3::xxh3_64_with_seed(bytes, self.digest);
    }

    fn send(&mut self, from: NodeId, to: NodeId, payload: Bytes) {
        assert_ne!(from, to);
        self.sent += 1;
        *self.sent_to.entry(to).or_default() += 1;
        self.longest = self.longest.max(payload.len());
        let latency = Duration::from_nanos(
            1 + self.rng.next_u64() % u64::try_from(LATENCY_MAX.as_nanos()).expect("the latency fits"),
        );
        let lost = self.rng.next_u64() % 100 < self.loss_percent;
        if !lost && !self.cuts.contains(&(from, to)) {
            self.enqueue(self.now + latency, NetworkEvent::Arrival { from, to, payload });
        }
    }

    fn enqueue(&mut self, at: Instant, event: NetworkEvent) {
        self.events_queued += 1;
        self.queue.insert((at, self.events_queued), event);
    }

    pub fn is_suspected_by_any(&self, node: NodeId) -> bool {
        let mut members = self
            .running
            .values()
            .flat_map(|process| process.swim.foca.iter_members());
        members.any(|member| member.id().node == node && member.state() == foca::State::Suspect)
    }

    pub fn is_down_for_any(&self, node: NodeId) -> bool {
        self.running
            .values()
            .any(|process| process.swim.down.contains(&node))
    }

    pub fn is_down_for_all(&self, node: NodeId) -> bool {
        self.running
            .iter()
            .all(|(&by, process)| by == node || process.swim.down.contains(&node))
    }

    pub fn all_are_alive(&self) -> bool {
        self.running
            .values()
            .all(|process| process.swim.down().next().is_none())
    }

    pub fn down_count(&self) -> u64 {
        self.log
            .iter()
            .filter(|(_, _, change)| matches!(change, StatusChange::Down(_)))
            .count() as u64
    }

    pub fn alive_count(&self) -> u64 {
        self.log.len() as u64 - self.down_count()
    }

    pub fn sent_to(&self, node: NodeId) -> u64 {
        self.sent_to.get(&node).copied().unwrap_or(0)
    }

    pub fn identities(&self) -> impl Iterator<Item = Identity> + '_ {
        self.running.values().map(|process| *process.swim.foca.identity())
    }

    pub fn ignored(&self) -> IgnoredSwimMessages {
        self.running
            .values()
            .fold(IgnoredSwimMessages::default(), |sum, process| {
                IgnoredSwimMessages {
                    malformed: sum.malformed + process.swim.ignored().malformed,
                    strangers: sum.strangers + process.swim.ignored().strangers,
                }
            })
    }
}
