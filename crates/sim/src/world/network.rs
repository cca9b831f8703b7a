//! The simulated network: directed links between nodes, with latency, loss, duplication, reordering and
//! faults.

mod link_faults;
pub(crate) mod links;
pub(crate) mod message_role;
mod outages;
mod pending_requests;
mod segments;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::message::{Message, ReplicaMessage};

pub(crate) use self::link_faults::{LinkFailure, NO_LINK};
use self::message_role::{Role, message_size};
use self::outages::LinkOutages;
pub(crate) use self::pending_requests::PendingRequests;
pub(crate) use self::segments::{RETRANSMISSION_NS, Segment};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{Latency, NetworkSpec, Probability, Sites};
use crate::streams::{Draws, Streams};
use crate::util::index::{ClientIndex, NodeIndex};
use crate::world::event_queue::event_seeds::{EventPlace, EventSeed, EventSeeds, Subject};

/// The kind number of clock queries and their replies, which no message uses.
const INQUIRY_KIND: u8 = u8::MAX;

/// All links between nodes. Each message has its own latency, so a link can reorder messages unless the
/// scenario sets `network.ordered`.
#[derive(Debug)]
pub struct Network {
    spec: NetworkSpec,
    /// The latencies of writes, acks, reads and responses: the WARS model of the PBS paper.
    wars: [Latency; 4],
    pub sites: Sites,
    event_seeds: EventSeeds,
    pending_requests: PendingRequests<EventSeed>,
    nodes: usize,
    /// For each link, when it will have transmitted all messages sent so far.
    free_at_ns: Vec<u64>,
    /// For each link, when its last message arrives. Empty unless links preserve order.
    last_arrival_ns: Vec<u64>,
    faults: BTreeMap<(NodeIndex, NodeIndex), Vec<LinkFault>>,
    /// When a fault on each link last started or ended.
    changed_ns: BTreeMap<(NodeIndex, NodeIndex), u64>,
    /// When a cut of each link last ended.
    reconnected_ns: BTreeMap<(NodeIndex, NodeIndex), u64>,
    /// The links whose connections have not recovered from a fault yet.
    disrupted: BTreeSet<(NodeIndex, NodeIndex)>,
    /// Until when each link is blocked by a late segment, which delays all later ones even after its fault
    /// has ended.
    delayed_until_ns: BTreeMap<(NodeIndex, NodeIndex), u64>,
    /// The probability that a write breaks its connection.
    reset: Probability,
    /// Whether random loss, duplication, reordering and queueing have ended permanently.
    is_healed: bool,
    /// When an ideal link would have carried the values of all client requests so far.
    ideal_free_ns: u64,
    /// Until when that link was last congested.
    strained_until_ns: Option<u64>,
    request_timeout_ns: u64,
    /// How long a connection may take to work off a backlog after its cause has ended.
    drain_ns: u64,
    pub outages: LinkOutages,
    /// The number of messages sent, including lost ones.
    pub sent: u64,
    pub lost: u64,
    pub duplicated: u64,
    pub delayed: u64,
    /// What held up the last message, for the recorder.
    pub last_holdup: Holdup,
}

/// The effect of a fault on one directed link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    /// Drops all messages. The opposite direction is a separate link, and is not affected.
    Cut,
    /// Drops only replies to reads and writes.
    AcksDropped,
    /// Multiplies the latency of all messages by this factor.
    Slow(u32),
    /// Delays a percentage of the messages, by `by_ns` nanoseconds on average.
    Late { percent: u32, by_ns: u64 },
    /// Limits the bandwidth to this many KiB per second.
    Narrow(u32),
}

/// A leg of a request. The first four have the latencies of [`NetworkSpec::wars`], in that order.
#[derive(Clone, Copy, Debug)]
pub enum Leg {
    Write,
    Ack,
    Read,
    Response,
    Other,
}

/// What the network needs to know about a message to decide its fate.
struct Envelope {
    seed: EventSeed,
    leg: Leg,
    /// Whether the message is part of a request, in which case the checkers need to know its fate.
    is_of_request: bool,
}

/// The random part of a message's fate. It is drawn in the same way with and without faults, so that it
/// depends only on the message.
struct Transit {
    latency_ns: u64,
    usual_latency_ns: u64,
    is_lost: bool,
    duplicate_latency_ns: Option<u64>,
    reordering_ns: u64,
    /// The input of [`LinkFault::lateness`].
    lateness_draw: f64,
}

/// The delays of the zero, one or two copies of a message that arrive.
type Delays = std::iter::Flatten<std::array::IntoIter<Option<u64>, 2>>;

impl Network {
    pub fn new(spec: NetworkSpec, sites: Sites, nodes: usize, streams: Streams) -> Self {
        Self {
            wars: spec.wars(),
            spec,
            sites,
            event_seeds: EventSeeds::new(streams),
            pending_requests: PendingRequests::default(),
            nodes,
            free_at_ns: vec![0; nodes * nodes],
            last_arrival_ns: Vec::new(),
            faults: BTreeMap::new(),
            changed_ns: BTreeMap::new(),
            reconnected_ns: BTreeMap::new(),
            disrupted: BTreeSet::new(),
            delayed_until_ns: BTreeMap::new(),
            reset: Probability::default(),
            is_healed: false,
            ideal_free_ns: 0,
            request_timeout_ns: u64::MAX,
            drain_ns: 0,
            strained_until_ns: None,
            outages: LinkOutages::default(),
            sent: 0,
            lost: 0,
            duplicated: 0,
            delayed: 0,
            last_holdup: Holdup::default(),
        }
    }

    /// Returns the network of `scenario`, which is the same with and without a leader.
    pub fn of(scenario: &ScenarioFile, nodes: usize, streams: Streams) -> Self {
        let keys = &scenario.network;
        let mut network = Self::new(scenario.network.clone(), scenario.sites(), nodes, streams);

        // A request must tolerate messages that are late by a twentieth of its timeout.
        network.outages.late_ns = scenario.cluster.request_timeout.ns() / 20;
        network.request_timeout_ns = scenario.cluster.request_timeout.ns();
        network.drain_ns = 3 * network.request_timeout_ns;

        network.reset = keys.reset.unwrap_or_default();
        if keys.ordered == Some(true) {
            network.last_arrival_ns = vec![0; nodes * nodes];
        }
        network
    }

    /// Sends a message, and returns the delay of each copy that arrives, in nanoseconds. A lost message has
    /// no copies.
    pub fn send(&mut self, now_ns: u64, (from, to): (NodeIndex, NodeIndex), message: &Message) -> Delays {
        let seed = self.seed(now_ns, (from, to), message);
        let is_of_request = matches!(
            message,
            Message::Replica(_) | Message::Forward(_) | Message::Dots(_)
        );
        let envelope = Envelope {
            seed,
            leg: Leg::of(message),
            is_of_request,
        };
        self.carry(now_ns, from, to, envelope, || message_size(message))
    }

    /// Like [`Self::send`], for a message that does not belong to the core. Its kind and subject determine
    /// its random numbers.
    pub fn send_sized(
        &mut self,
        now_ns: u64,
        from: NodeIndex,
        to: NodeIndex,
        (kind, subject): (u8, Subject),
        leg: Leg,
        bytes: u64,
    ) -> Delays {
        let seed = self
            .event_seeds
            .seed(now_ns, EventPlace::Link { from, to, kind }, subject);
        let envelope = Envelope {
            seed,
            leg,
            is_of_request: false,
        };
        self.carry(now_ns, from, to, envelope, || bytes)
    }

    /// Decides the fate of a message. Calls `bytes` only if the link's bandwidth is limited.
    #[inline(always)]
    fn carry(
        &mut self,
        now_ns: u64,
        from: NodeIndex,
        to: NodeIndex,
        Envelope {
            seed,
            leg,
            is_of_request,
        }: Envelope,
        bytes: impl FnOnce() -> u64,
    ) -> Delays {
        self.sent += 1;
        let transit = self.draw_transit(from, to, seed, leg);

        let faults = self.faults_of((from, to));
        let is_dropped = faults.iter().any(|fault| fault.drops(leg));
        let slowness = slowness(faults);
        let late_ns: u64 = faults
            .iter()
            .map(|fault| fault.lateness(transit.lateness_draw))
            .sum();
        if is_dropped || (transit.is_lost && !self.is_healed) {
            self.lost += 1;
            // A fault is already recorded as an outage for as long as it lasts.
            if !is_dropped && is_of_request {
                self.outages.on_disruption((from, to), now_ns..now_ns);
            }
            return [None, None].into_iter().flatten();
        }

        let (duplicate_ns, extra_delay_ns) = if self.is_healed {
            (None, 0)
        } else {
            (transit.duplicate_latency_ns, transit.reordering_ns + late_ns)
        };
        self.duplicated += u64::from(duplicate_ns.is_some());
        self.delayed += u64::from(extra_delay_ns > 0);

        let queued_ns = match self.bandwidth_kib((from, to)) {
            Some(kib) => self.transmit(now_ns, (from, to), bytes(), kib),
            None => 0,
        };
        // No reply can arrive in time over a link with such a backlog.
        if queued_ns > self.request_timeout_ns {
            let until_ns = self.delayed_until_ns.entry((from, to)).or_default();
            *until_ns = (*until_ns).max(now_ns.saturating_add(queued_ns));
        }

        self.last_holdup = Holdup { late_ns, queued_ns };
        let unordered_ns = transit
            .latency_ns
            .saturating_mul(slowness)
            .saturating_add(extra_delay_ns)
            .saturating_add(queued_ns);

        // On an ordered link, a duplicate arrives together with its original.
        let ordered_ns = self.keep_order(now_ns, (from, to), unordered_ns, transit.usual_latency_ns);
        let first = ordered_ns.unwrap_or(unordered_ns);
        let second = duplicate_ns.map(|ns| ordered_ns.unwrap_or(ns.saturating_mul(slowness)));

        if is_of_request {
            self.outages
                .on_message(now_ns, (from, to), first, transit.usual_latency_ns);
        }
        [Some(first), second].into_iter().flatten()
    }

    #[inline(always)]
    fn draw_transit(&self, from: NodeIndex, to: NodeIndex, seed: EventSeed, leg: Leg) -> Transit {
        let mut draws = seed.draws();
        let latency = self.wars.get(leg as usize).unwrap_or(&self.spec.latency);
        let distance = self.sites.between_nodes(from, to);

        let latency_ns = latency.sample_with(distance, &mut draws);
        let is_lost = draws.happens(self.spec.loss.chance());
        let duplicate_latency_ns = if draws.happens(self.spec.duplication.chance()) {
            Some(latency.sample_with(distance, &mut draws))
        } else {
            None
        };
        let reordering_ns = if draws.happens(self.spec.reordering.chance()) {
            self.spec.reordering_delay.sample(&mut draws)
        } else {
            0
        };

        Transit {
            latency_ns,
            usual_latency_ns: latency.usual_ns() + distance.map_or(0, Latency::usual_ns),
            is_lost,
            duplicate_latency_ns,
            reordering_ns,
            lateness_draw: draws.unit(),
        }
    }

    /// Holds a message back until the previous one on its link has arrived. Returns its whole delay, or
    /// `None` if links may reorder messages.
    #[inline(always)]
    fn keep_order(
        &mut self,
        now_ns: u64,
        (from, to): (NodeIndex, NodeIndex),
        delay_ns: u64,
        usual_ns: u64,
    ) -> Option<u64> {
        let link = self.link_index(from, to);
        let last_ns = self.last_arrival_ns.get_mut(link)?;
        let ordered_ns = delay_ns.max(last_ns.saturating_sub(now_ns));

        self.last_holdup.late_ns += ordered_ns - delay_ns;
        *last_ns = now_ns.saturating_add(ordered_ns);
        if ordered_ns > usual_ns + self.outages.late_ns {
            self.delayed_until_ns.insert((from, to), *last_ns);
        }
        Some(ordered_ns)
    }

    fn link_index(&self, from: NodeIndex, to: NodeIndex) -> usize {
        from.position() * self.nodes + to.position()
    }

    /// Returns the delay of a clock query or its reply, or `None` if the link is cut.
    pub fn inquiry_delay(&mut self, now_ns: u64, (from, to): (NodeIndex, NodeIndex)) -> Option<u64> {
        let place = EventPlace::Link {
            from,
            to,
            kind: INQUIRY_KIND,
        };
        let mut draws = self.event_seeds.seed(now_ns, place, Subject::NONE).draws();
        let distance = self.sites.between_nodes(from, to);
        let latency = self.spec.latency.sample_with(distance, &mut draws);

        if self.is_cut((from, to)) {
            return None;
        }
        let faults = self.faults_of((from, to));
        let late_by: u64 = faults.iter().map(|fault| fault.lateness(draws.unit())).sum();
        Some(latency.saturating_mul(slowness(faults)).saturating_add(late_by))
    }

    /// Returns whether a request from `client` to `node` would be lost now, and whether a response would be.
    pub fn cuts_off(&self, client: ClientIndex, node: NodeIndex) -> [bool; 2] {
        let Some(neighbour) = self.sites.neighbour(client) else {
            return [false; 2];
        };
        [self.is_cut((neighbour, node)), self.is_cut((node, neighbour))]
    }

    /// Returns the KiB per second that a link carries now, or `None` if there is no limit.
    fn bandwidth_kib(&self, ends: (NodeIndex, NodeIndex)) -> Option<u64> {
        if self.is_healed {
            return None;
        }

        let of_faults = self.faults_of(ends).iter().filter_map(|fault| match fault {
            LinkFault::Narrow(kib) => Some(u64::from(*kib)),
            _ => None,
        });
        of_faults
            .chain([self.spec.bandwidth_kib])
            .filter(|kib| *kib > 0)
            .min()
    }

    /// Returns how long a request takes from `client` to `node`.
    pub fn request_latency_ns(&self, client: ClientIndex, node: NodeIndex, draws: &mut Draws) -> u64 {
        let [distance, _] = self.sites.round_trip(client, node);
        self.spec.client_latency().sample_with(distance, draws)
    }

    /// Returns how long a response takes from `node` to `client`.
    pub fn response_latency_ns(&self, client: ClientIndex, node: NodeIndex, draws: &mut Draws) -> u64 {
        let [_, distance] = self.sites.round_trip(client, node);
        self.spec.client_latency().sample_with(distance, draws)
    }

    /// Queues a message on a link with limited bandwidth. Returns the time until it is transmitted, in
    /// nanoseconds.
    fn transmit(&mut self, now_ns: u64, (from, to): (NodeIndex, NodeIndex), bytes: u64, kib: u64) -> u64 {
        let link = self.link_index(from, to);
        let free_at_ns = &mut self.free_at_ns[link];
        let transmission_ns = bytes.saturating_mul(1_000_000_000) / (kib * 1_024);
        *free_at_ns = (*free_at_ns).max(now_ns).saturating_add(transmission_ns);
        *free_at_ns - now_ns
    }

    /// Returns the seed of a message. A reply's seed is derived from that of its request.
    fn seed(&mut self, now_ns: u64, (from, to): (NodeIndex, NodeIndex), message: &Message) -> EventSeed {
        let (kind, role) = message_role::classify(message);
        let (request, subject) = match role {
            Role::Request(_, subject) => (None, subject),
            Role::PartialReply(op) => (self.pending_requests.get((to, from), op), Subject::NONE),
            Role::FinalReply(op) => (self.pending_requests.remove((to, from), op), Subject::NONE),
            Role::OneWay => (None, Subject::NONE),
        };
        if let Some(request) = request {
            return self.event_seeds.reply_seed(now_ns, request, kind);
        }

        let seed = self
            .event_seeds
            .seed(now_ns, EventPlace::Link { from, to, kind }, subject);
        if let Role::Request(op, _) = role {
            self.pending_requests.add(now_ns, (from, to), op, seed);
        }
        seed
    }

    pub fn add_fault(&mut self, now_ns: u64, from: NodeIndex, to: NodeIndex, fault: LinkFault) {
        self.faults.entry((from, to)).or_default().push(fault);
        self.outages.begin(now_ns, (from, to), fault);
        self.changed_ns.insert((from, to), now_ns);
    }

    /// Removes one instance of `fault` from the link.
    pub fn remove_fault(&mut self, now_ns: u64, from: NodeIndex, to: NodeIndex, fault: LinkFault) {
        let Some(faults) = self.faults.get_mut(&(from, to)) else {
            return;
        };

        if let Some(index) = faults.iter().position(|other| *other == fault) {
            faults.remove(index);
            self.outages.end(now_ns, (from, to), fault);
            if fault == LinkFault::Cut {
                self.reconnected_ns.insert((from, to), now_ns);
            }
            self.changed_ns.insert((from, to), now_ns);
        }

        if faults.is_empty() {
            self.faults.remove(&(from, to));
        }
    }

    /// Ends all faults, and all random loss, duplication and reordering.
    pub fn heal(&mut self, now_ns: u64) {
        for (link, faults) in std::mem::take(&mut self.faults) {
            if faults.contains(&LinkFault::Cut) {
                self.reconnected_ns.insert(link, now_ns);
            }
            self.changed_ns.insert(link, now_ns);
        }

        self.outages.end_all(now_ns);
        self.is_healed = true;
        // A message delayed by a fault must not block those sent after all faults have ended.
        self.last_arrival_ns.fill(0);
    }

    pub fn was_cut_since(&self, link: (NodeIndex, NodeIndex), since_ns: u64) -> bool {
        self.is_cut(link)
            || self
                .reconnected_ns
                .get(&link)
                .is_some_and(|at_ns| *at_ns >= since_ns)
    }

    /// Returns the time since which the link `from` → `to` has had no faults, or `None` if it has one now.
    pub fn clear_since(&self, from: NodeIndex, to: NodeIndex) -> Option<u64> {
        if self.faults.contains_key(&(from, to)) {
            return None;
        }

        let flows_since = self.flows_since((from, to))?;
        let changed_ns = self.changed_ns.get(&(from, to)).copied().unwrap_or(0);
        Some(changed_ns.max(flows_since))
    }
}

impl Leg {
    fn of(message: &Message) -> Self {
        let Message::Replica(message) = message else {
            return Self::Other;
        };
        match message {
            ReplicaMessage::Write { .. } | ReplicaMessage::Confirm { .. } => Self::Write,
            ReplicaMessage::WriteReply { .. } | ReplicaMessage::Held { .. } => Self::Ack,
            ReplicaMessage::Read { .. } | ReplicaMessage::ReadDigest { .. } => Self::Read,
            ReplicaMessage::ReadReply { .. } | ReplicaMessage::DigestReply { .. } => Self::Response,
        }
    }
}

impl LinkFault {
    fn drops(self, leg: Leg) -> bool {
        match self {
            Self::Cut => true,
            Self::AcksDropped => matches!(leg, Leg::Ack | Leg::Response),
            Self::Slow(_) | Self::Narrow(_) | Self::Late { .. } => false,
        }
    }

    fn slowness(self) -> u64 {
        if let Self::Slow(factor) = self {
            u64::from(factor)
        } else {
            1
        }
    }

    /// Returns the exponentially distributed delay that this fault adds to a message, in nanoseconds. The
    /// message's random number `draw`, between 0 and 1, decides both whether it is delayed and by how much.
    fn lateness(self, draw: f64) -> u64 {
        let Self::Late { percent, by_ns } = self else {
            return 0;
        };
        let share = f64::from(percent) / 100.0;
        if draw > share {
            0
        } else {
            (-libm::log(draw / share) * by_ns as f64) as u64
        }
    }
}

/// Returns the factor by which `faults` multiply a link's latency. Only the worst one counts.
fn slowness(faults: &[LinkFault]) -> u64 {
    faults.iter().map(|fault| fault.slowness()).max().unwrap_or(1)
}

/// The parts of a message's delay that link faults can cause.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Holdup {
    /// The time added by `late_link`, or spent behind other messages on an ordered link.
    pub late_ns: u64,
    /// The time added by a limited bandwidth.
    pub queued_ns: u64,
}

#[cfg(test)]
mod tests {
    use cartwheel_core::id::OpId;
    use cartwheel_core::message::LivenessMessage;

    use super::*;
    use crate::scenario::Span;

    const A: NodeIndex = NodeIndex::new(0);
    const B: NodeIndex = NodeIndex::new(1);

    const PING: Message = Message::Liveness(LivenessMessage::Ping);
    const ACK: Message = Message::Replica(ReplicaMessage::WriteReply {
        op: OpId(1),
        result: Ok(()),
    });

    fn network(reordering: f64) -> Network {
        let spec = NetworkSpec {
            latency: Latency::Fixed {
                value: Span::from_ms(1),
            },
            reordering: Probability::new(reordering).unwrap(),
            reordering_delay: Latency::Fixed {
                value: Span::from_ms(7),
            },
            ..NetworkSpec::default()
        };
        Network::new(spec, Sites::default(), 2, Streams::new(1))
    }

    fn delays_ms(network: &mut Network, message: &Message) -> Vec<u64> {
        network
            .send(0, (A, B), message)
            .map(|ns| ns / 1_000_000)
            .collect()
    }

    #[test]
    fn each_fault_affects_one_direction_only() {
        let mut network = network(0.0);
        network.add_fault(5, A, B, LinkFault::AcksDropped);
        assert_eq!(
            (delays_ms(&mut network, &PING), delays_ms(&mut network, &ACK)),
            (vec![1], vec![])
        );
        assert_eq!(
            (network.clear_since(A, B), network.clear_since(B, A)),
            (None, Some(0))
        );
        network.add_fault(6, A, B, LinkFault::Slow(20));
        assert_eq!(delays_ms(&mut network, &PING), [20]);
        network.add_fault(7, A, B, LinkFault::Cut);
        assert_eq!(delays_ms(&mut network, &PING), [] as [u64; 0]);
        for fault in [LinkFault::AcksDropped, LinkFault::Cut, LinkFault::Slow(20)] {
            network.remove_fault(8, A, B, fault);
        }
        assert_eq!(delays_ms(&mut network, &ACK), [1]);
        assert_eq!(network.clear_since(A, B), Some(8));
    }

    #[test]
    fn a_link_that_is_cut_twice_stays_cut_until_both_cuts_end() {
        let mut network = network(0.0);
        network.add_fault(1, A, B, LinkFault::Cut);
        network.add_fault(1, A, B, LinkFault::Cut);
        network.remove_fault(2, A, B, LinkFault::Cut);
        assert_eq!(network.clear_since(A, B), None);
        network.heal(3);
        assert_eq!(network.clear_since(A, B), Some(3));
    }

    #[test]
    fn a_disrupted_connection_excuses_only_its_own_link_until_it_has_recovered() {
        let mut network = network(0.0);
        network.set_disrupted(1, (A, B), true);
        assert_eq!(network.clear_since(A, B), None);
        assert_eq!(network.clear_since(B, A), Some(0));

        network.set_disrupted(5, (A, B), false);
        network.set_disrupted(9, (A, B), false);
        assert_eq!(network.clear_since(A, B), Some(5));
    }

    #[test]
    fn only_a_backlog_that_outlasts_the_request_timeout_blocks_a_link() {
        let mut network = network(0.0);
        network.spec.bandwidth_kib = 1;
        delays_ms(&mut network, &PING);
        let takes_ns = network.last_holdup.queued_ns;
        network.request_timeout_ns = 2 * takes_ns;

        delays_ms(&mut network, &PING);
        assert_eq!(network.clear_since(A, B), Some(0));

        delays_ms(&mut network, &PING);
        assert_eq!(network.clear_since(A, B), Some(3 * takes_ns));
        assert_eq!(network.clear_since(B, A), Some(0));
    }

    #[test]
    fn messages_queue_for_a_link_with_little_bandwidth() {
        let spec = NetworkSpec {
            latency: Latency::Fixed {
                value: Span::from_ms(1),
            },
            bandwidth_kib: 1,
            ..NetworkSpec::default()
        };
        let mut network = Network::new(spec, Sites::default(), 2, Streams::new(1));
        let transmission_ns = message_size(&PING) * 1_000 / 1_024;
        assert_eq!(delays_ms(&mut network, &PING), [1 + transmission_ns]);
        assert_eq!(
            delays_ms(&mut network, &PING),
            [1 + 2 * message_size(&PING) * 1_000 / 1_024],
            "behind the first"
        );
        network.heal(1);
        assert_eq!(delays_ms(&mut network, &PING), [1]);
    }

    #[test]
    fn messages_are_delayed_until_the_network_is_healed() {
        let mut network = network(1.0);
        assert_eq!(delays_ms(&mut network, &PING), [8]);
        network.heal(1);
        assert_eq!(delays_ms(&mut network, &PING), [1]);
    }
}
