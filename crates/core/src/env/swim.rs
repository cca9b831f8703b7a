//! SWIM failure detection (Das, Gupta, Motivala 2002), with suspicion and infection-style dissemination. It
//! finds out which members are up, at a load per node that does not depend on their number.
//!
//! The `foca` crate implements the protocol. It has no clock, sockets or randomness of its own, so the same
//! calls with the same seed have the same effects. This module supplies identities, times and the message
//! encoding, and adapts `foca` to the ring:
//!
//! - **The ring determines the members.** `foca` would let any node join, and would learn about members from
//!   other nodes. Here, non-members only get answers to their probes. Updates about them are removed before
//!   `foca` sees them, and a removed member is forgotten immediately.
//! - **The ring lists nodes, but not their boots.** A member starts as [`Identity::placeholder`]. A node
//!   accepts messages that are addressed to an earlier boot, and answers with its current identity. `foca`
//!   would ignore them until the new identity has spread, so every restart would raise a suspicion.
//! - **A member that is down can come back.** In SWIM, nobody contacts a member that is down, so the two
//!   halves of a healed partition would ignore each other forever. Here, each node keeps announcing itself to
//!   the members that it considers down, one per interval. A node that hears from such a member replies with
//!   a down notice, and the member comes back under a greater identity. `foca` can do this only while some
//!   other member is up.
//! - **A suspect is told directly**, by pings that contain the suspicion, for as long as it lasts
//!   (Lifeguard's buddy system, Dadgar et al. 2018). With gossip alone, a refutation would not reach nodes
//!   that missed the previous one. With eight nodes and 10% message loss, one suspicion in seventeen would
//!   then declare a live node down.
//! - **A refuted suspicion has no further effect.** `foca` sends a down notice even when a refuted suspicion
//!   times out. The receiver would change its identity needlessly, so such notices are dropped.
//! - **An old identity never outlives a newer one.** A node that starts on a stale disk may have a lower
//!   identity than before. When it hears of the greater one, it adopts an even greater one.

mod codec;
mod identity;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::fmt;
use core::num::{NonZeroU8, NonZeroUsize};
use core::ops::Bound;
use core::time::Duration;

use bytes::Bytes;
use foca::{Foca, Incarnation, Member, Message, NoCustomBroadcast, Notification, State, TimerToken};
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use self::codec::{PACKET_BYTES_MAX, Packet, SwimCodec};
use self::identity::Identity;
use crate::env::invariants::ends;
use crate::model::id::NodeId;
use crate::model::node_map::NodeMap;
use crate::model::time::Instant;

/// The paper's k: how many other nodes are asked to probe a node that does not answer. This value and the
/// next two are memberlist's defaults for local networks.
const INDIRECT_PROBES: NonZeroUsize = NonZeroUsize::new(3).expect("three is not zero");
/// How long a suspect has to refute a suspicion before it is declared down, in probe intervals per decimal
/// digit of the number of nodes. Updates take logarithmic time to reach the suspect and come back.
const SUSPICION_INTERVALS: u32 = 4;
/// How often each node retransmits an update, per decimal digit of the number of nodes.
const RETRANSMISSIONS: u32 = 4;

fn suspicion(interval: Duration, nodes: usize) -> Duration {
    interval.saturating_mul(SUSPICION_INTERVALS * digits(nodes))
}

fn foca_config(interval: Duration, nodes: usize) -> foca::Config {
    let transmissions = u8::try_from(RETRANSMISSIONS * digits(nodes)).unwrap_or(u8::MAX);
    foca::Config {
        probe_period: interval,
        // A probed node has this time to answer before other nodes are asked to probe it. It must be less
        // than half of the interval, because the indirect probe has to fit into the interval too.
        probe_rtt: interval * 3 / 10,
        num_indirect_probes: INDIRECT_PROBES,
        max_transmissions: NonZeroU8::new(transmissions).expect("the number of transmissions is at least 1"),
        suspect_to_down_after: suspicion(interval, nodes),
        // Only the ring removes members.
        remove_down_after: None,
        max_packet_size: NonZeroUsize::new(PACKET_BYTES_MAX).expect("PACKET_BYTES_MAX is not zero"),
        notify_down_members: true,
        periodic_announce: None,
        periodic_announce_to_down_members: None,
        periodic_gossip: None,
    }
}

/// Returns ceil(log10(`nodes` + 1)), the measure that memberlist uses for the size of a cluster, without
/// floats.
fn digits(nodes: usize) -> u32 {
    nodes.checked_ilog10().unwrap_or(0) + 1
}

/// An action for the caller, or a change that the failure detector has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SwimEffect {
    /// Send this message. It may get lost.
    Send { to: NodeId, payload: Bytes },
    /// Call [`Swim::on_timer`] at this time. Timers are never cancelled, but an outdated one has no effect.
    Arm { at: Instant, timer: SwimTimer },
    /// A member that was down is up.
    Alive(NodeId),
    /// A member that was up is down.
    Down(NodeId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SwimTimer {
    /// The probed member has not answered in time: ask other nodes to probe it. If both are due, this timer
    /// runs before [`SwimTimer::Probe`].
    IndirectProbe { probed: Identity, token: TimerToken },
    /// Evaluate the last probe, and start the next one.
    Probe { token: TimerToken },
    /// The suspect's time to refute the suspicion is up.
    Suspicion {
        suspect: Identity,
        incarnation: Incarnation,
        token: TimerToken,
    },
    /// Ping the suspect again.
    PingSuspect {
        suspect: Identity,
        incarnation: Incarnation,
    },
    /// Try to reach a member that is down.
    AnnounceToDown,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IgnoredSwimMessages {
    /// Messages that could not be decoded, or have a different version.
    pub malformed: u64,
    /// Messages from, for or about nodes that are not members.
    pub strangers: u64,
}

/// The failure detector of one node. It considers all members up until it finds that they are down.
pub(crate) struct Swim {
    me: NodeId,
    /// The paper's T': in each interval, a node probes one other node, and tries to reach one member that it
    /// considers down.
    interval: Duration,
    foca: Foca<Identity, SwimCodec, ChaCha8Rng, NoCustomBroadcast>,
    /// The members, each with its last known index in the list of `foca`.
    members: NodeMap<usize>,
    down: BTreeSet<NodeId>,
    /// The last down member to which this node has announced itself. The down members take turns.
    last_announced_to: NodeId,
    is_announcing: bool,
    ignored: IgnoredSwimMessages,
}

impl Swim {
    /// Creates the failure detector of a node that has just started, without any members. `boot` should be
    /// greater than at any earlier start. Otherwise other nodes mistake this node for its earlier boot, until
    /// it hears of that boot from them.
    pub fn new(me: NodeId, boot: u64, interval: Duration, seed: [u8; 32]) -> Self {
        let identity = Identity {
            boot,
            ..Identity::placeholder(me)
        };
        Self {
            me,
            interval,
            foca: Foca::new(
                identity,
                foca_config(interval, 1),
                ChaCha8Rng::from_seed(seed),
                SwimCodec,
            ),
            members: NodeMap::default(),
            down: BTreeSet::new(),
            last_announced_to: me,
            is_announcing: false,
            ignored: IgnoredSwimMessages::default(),
        }
    }

    /// Sets the members, which may include this node. Updates about all other nodes are ignored from now on.
    pub fn set_members(&mut self, now: Instant, members: &[NodeId], out: &mut Vec<SwimEffect>) {
        let members: NodeMap<_> = members
            .iter()
            .filter(|node| **node != self.me)
            .map(|node| (*node, 0))
            .collect();
        let left: Vec<NodeId> = self
            .members
            .nodes()
            .filter(|node| !members.contains(*node))
            .collect();
        let joined: Vec<NodeId> = members
            .nodes()
            .filter(|node| !self.members.contains(*node))
            .collect();

        let had_no_members = self.members.entries().is_empty();
        self.members = members;
        let config = foca_config(self.interval, self.members.entries().len() + 1);
        self.foca
            .set_config(config)
            .expect("the probe intervals are unchanged");

        for node in left {
            self.forget(now, node, out);
        }
        let joined = joined
            .into_iter()
            .map(|node| Member::alive(Identity::placeholder(node)));
        self.run(now, out, |foca, effects| foca.apply_many(joined, false, effects))
            .expect("the call encodes nothing, so it cannot fail");

        if had_no_members {
            self.announce_boot(now, out);
        }
    }

    /// Handles a message from `from`. Malformed messages are counted and ignored. Messages from unknown nodes
    /// are counted too, and only get an answer if they are probes.
    pub fn handle(&mut self, now: Instant, from: NodeId, payload: &[u8], out: &mut Vec<SwimEffect>) {
        let Ok(mut packet) = Packet::decode(payload) else {
            self.ignored.malformed += 1;
            return;
        };
        if !self.concerns_only_members(from, &packet) {
            self.ignored.strangers += 1;
            self.answer_unknown_node(from, &packet, out);
            return;
        }

        self.outgrow_known_identities(now, &packet, out);
        self.redirect_to_current_identity(&mut packet);
        self.filter_news(&mut packet.news);

        let bytes = packet
            .encode()
            .expect("a decoded packet fits when it is encoded again");
        let result = self.run(now, out, |foca, effects| foca.handle_data(&bytes, effects));
        if result.is_err() {
            self.ignored.malformed += 1;
        }
    }

    pub fn on_timer(&mut self, now: Instant, timer: SwimTimer, out: &mut Vec<SwimEffect>) {
        let timer = match timer {
            SwimTimer::AnnounceToDown => {
                self.announce_to_down(now, out);
                return;
            }
            SwimTimer::PingSuspect { suspect, incarnation } => {
                let suspicion = Member::new(suspect, incarnation, State::Suspect);
                if self.foca.iter_members().any(|member| *member == suspicion) {
                    self.run(now, out, |_, effects| effects.ping_suspect(suspect, incarnation));
                }
                return;
            }
            SwimTimer::Probe { token } => foca::Timer::ProbeRandomMember(token),
            SwimTimer::IndirectProbe { probed, token } => foca::Timer::SendIndirectProbe {
                probed_id: probed,
                token,
            },
            SwimTimer::Suspicion {
                suspect,
                incarnation,
                token,
            } => foca::Timer::ChangeSuspectToDown {
                member_id: suspect,
                incarnation,
                token,
            },
        };

        // An error only means that a timer was late or out of order. The next probe starts over.
        let _late = self.run(now, out, |foca, effects| foca.handle_timer(timer, effects));
    }

    pub fn down(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.down.iter().copied()
    }

    pub fn ignored(&self) -> IgnoredSwimMessages {
        self.ignored
    }

    /// Runs `act` on `foca`, and starts the timer for announcements if any member is down.
    fn run<R>(
        &mut self,
        now: Instant,
        out: &mut Vec<SwimEffect>,
        act: impl FnOnce(&mut Foca<Identity, SwimCodec, ChaCha8Rng, NoCustomBroadcast>, &mut Effects) -> R,
    ) -> R {
        let mut effects = Effects {
            now,
            interval: self.interval,
            me: *self.foca.identity(),
            members: &self.members,
            down: &mut self.down,
            out,
        };
        let result = act(&mut self.foca, &mut effects);

        if !self.down.is_empty() && !self.is_announcing {
            self.is_announcing = true;
            let at = now + self.interval;
            out.push(SwimEffect::Arm {
                at,
                timer: SwimTimer::AnnounceToDown,
            });
        }
        result
    }

    /// Announces this boot to a few members. They reply with the members that they know.
    fn announce_boot(&mut self, now: Instant, out: &mut Vec<SwimEffect>) {
        let after_me = self.members.nodes().filter(|node| *node > self.me);
        let around = after_me.chain(self.members.nodes().filter(|node| *node < self.me));
        let first_peers: Vec<NodeId> = around.take(INDIRECT_PROBES.get()).collect();
        for node in first_peers {
            self.announce(now, node, out);
        }
    }

    fn announce_to_down(&mut self, now: Instant, out: &mut Vec<SwimEffect>) {
        self.is_announcing = false;

        let later = (Bound::Excluded(self.last_announced_to), Bound::Unbounded);
        let Some(&node) = self.down.range(later).next().or(self.down.first()) else {
            return;
        };
        self.last_announced_to = node;
        self.announce(now, node, out);
    }

    fn announce(&mut self, now: Instant, node: NodeId, out: &mut Vec<SwimEffect>) {
        if let Some(identity) = self.known_identity(node) {
            self.run(now, out, |foca, effects| foca.announce(identity, effects))
                .expect("an announcement fits into a packet");
        }
    }

    fn forget(&mut self, now: Instant, node: NodeId, out: &mut Vec<SwimEffect>) {
        self.down.remove(&node);
        let Some(identity) = self.known_identity(node) else {
            return;
        };

        // `foca` removes only members that are down.
        let down = core::iter::once(Member::down(identity));
        self.run(now, out, |foca, effects| {
            foca.apply_many(down, false, &mut *effects)?;
            foca.handle_timer(foca::Timer::RemoveDown(identity), effects)
        })
        .expect("the call encodes nothing, so it cannot fail");
    }

    fn known_identity(&self, node: NodeId) -> Option<Identity> {
        self.foca
            .iter_membership_state()
            .map(|member| *member.id())
            .find(|identity| identity.node == node)
    }

    /// Returns the entry of `node` in the list of `foca`, or `None` if it is not a member. `foca` shuffles
    /// its list once per round of probes, and all cached indexes are then refreshed.
    fn known_member(&mut self, node: NodeId) -> Option<&Member<Identity>> {
        let cached = self.foca.iter_membership_state().nth(*self.members.get(node)?);
        if cached.is_some_and(|known| known.id().node == node) {
            return cached;
        }

        for (index, known) in self.foca.iter_membership_state().enumerate() {
            if let Some(cached_index) = self.members.get_mut(known.id().node) {
                *cached_index = index;
            }
        }
        self.foca.iter_membership_state().nth(*self.members.get(node)?)
    }

    /// Returns whether a packet comes from a member, is addressed to this node, and does not concern an
    /// unknown node.
    fn concerns_only_members(&self, from: NodeId, packet: &Packet) -> bool {
        let about = match packet.header.message {
            Message::PingReq { target: about, .. }
            | Message::IndirectPing { origin: about, .. }
            | Message::IndirectAck { target: about, .. }
            | Message::ForwardedAck { origin: about, .. } => about.node,
            _ => from,
        };

        packet.header.src.node == from
            && packet.header.dst.node == self.me
            && self.members.contains(from)
            && self.members.contains(about)
    }

    /// Answers the probe of an unknown node, which may be a member in a newer or older ring than this node's.
    /// Without an answer, it would suspect this node and tell others. Nothing else in its packet is used.
    fn answer_unknown_node(&self, from: NodeId, packet: &Packet, out: &mut Vec<SwimEffect>) {
        let foca::Header { src, dst, .. } = packet.header;
        let message = match packet.header.message {
            Message::Ping(probe) => Message::Ack(probe),
            Message::IndirectPing { origin, probe_number } => Message::IndirectAck {
                target: origin,
                probe_number,
            },
            _ => return,
        };
        if src.node != from || dst.node != self.me || from == self.me {
            return;
        }

        // The prober accepts an answer with any incarnation. Incarnation 0 never overrides another one.
        let header = foca::Header {
            src: *self.foca.identity(),
            src_incarnation: 0,
            dst: src,
            message,
        };
        let answer = Packet {
            header,
            news: Vec::new(),
        }
        .encode()
        .expect("a reply fits into a packet");
        out.push(SwimEffect::Send {
            to: from,
            payload: Bytes::from(answer),
        });
    }

    /// If other nodes know a greater identity of this node than its current one, adopts an even greater one.
    fn outgrow_known_identities(&mut self, now: Instant, packet: &Packet, out: &mut Vec<SwimEffect>) {
        let of_me = packet
            .news
            .iter()
            .map(|news| *news.id())
            .filter(|identity| identity.node == self.me);
        let greatest = of_me.fold(packet.header.dst, Ord::max);
        if greatest <= *self.foca.identity() {
            return;
        }

        if let Some(greater) = greatest.successor() {
            self.run(now, out, |foca, effects| foca.change_identity(greater, effects))
                .expect("a packet holds an identity");
        }
    }

    /// Keeps only new updates about members, and at most one about this node's current identity. That one may
    /// make the node change its identity. A second would then be about an earlier identity, which `foca`
    /// would mistake for another node.
    fn filter_news(&mut self, news: &mut Vec<Member<Identity>>) {
        let me = *self.foca.identity();
        let mut has_own_news = false;
        news.retain(|news| {
            if *news.id() == me {
                let is_first = !has_own_news;
                has_own_news = true;
                is_first
            } else {
                // Most updates are old, and `foca` would search all members for each.
                self.known_member(news.id().node)
                    .is_some_and(|known| known != news)
            }
        });
    }

    /// Redirects a packet for an earlier identity of this node to the current one. The exception is a notice
    /// that the earlier identity was declared down: it does not concern the current one.
    fn redirect_to_current_identity(&self, packet: &mut Packet) {
        if packet.header.message != Message::TurnUndead && packet.header.dst < *self.foca.identity() {
            packet.header.dst = *self.foca.identity();
        }
    }

    pub fn check_invariants(&self, may_have_timer: impl Fn(SwimTimer) -> bool) {
        for node in ends(&self.down) {
            assert!(self.members.contains(*node), "a node is down but is not a member");
        }
        if self.is_announcing {
            assert!(
                may_have_timer(SwimTimer::AnnounceToDown),
                "the announcements to down members have no timer"
            );
        }
    }
}

impl fmt::Debug for Swim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Swim")
            .field("identity", self.foca.identity())
            .field("members", &self.members)
            .field("down", &self.down)
            .field("ignored", &self.ignored)
            .finish_non_exhaustive()
    }
}

struct Effects<'a> {
    now: Instant,
    interval: Duration,
    me: Identity,
    members: &'a NodeMap<usize>,
    down: &'a mut BTreeSet<NodeId>,
    out: &'a mut Vec<SwimEffect>,
}

impl Effects<'_> {
    /// Pings the suspect with the suspicion, and schedules the next ping. If the suspect receives one of
    /// them, its answer refutes the suspicion.
    fn ping_suspect(&mut self, suspect: Identity, incarnation: Incarnation) {
        // Only `foca` knows this node's incarnation. Incarnation 0 never overrides another one.
        let header = foca::Header {
            src: self.me,
            src_incarnation: 0,
            dst: suspect,
            message: Message::Ping(0),
        };
        let news = alloc::vec![Member::new(suspect, incarnation, State::Suspect)];
        let ping = Packet { header, news }
            .encode()
            .expect("one piece of news fits into a packet");
        self.out.push(SwimEffect::Send {
            to: suspect.node,
            payload: Bytes::from(ping),
        });

        let timer = SwimTimer::PingSuspect { suspect, incarnation };
        self.out.push(SwimEffect::Arm {
            at: self.now + self.interval,
            timer,
        });
    }
}

impl foca::Runtime<Identity> for Effects<'_> {
    fn notify(&mut self, notification: Notification<'_, Identity>) {
        match notification {
            Notification::MemberUp(&Identity { node, .. }) => {
                if self.down.remove(&node) {
                    self.out.push(SwimEffect::Alive(node));
                }
            }
            Notification::MemberDown(&Identity { node, .. }) => {
                if self.members.contains(node) && self.down.insert(node) {
                    self.out.push(SwimEffect::Down(node));
                }
            }
            Notification::Rename(..)
            | Notification::Active
            | Notification::Idle
            | Notification::Defunct
            | Notification::Rejoin(_) => {}
        }
    }

    fn send_to(&mut self, to: Identity, data: &[u8]) {
        // `foca` sends a down notice even when a refuted suspicion times out.
        let is_groundless = Packet::is_down_notice(data) && !self.down.contains(&to.node);
        if self.members.contains(to.node) && !is_groundless {
            self.out.push(SwimEffect::Send {
                to: to.node,
                payload: Bytes::copy_from_slice(data),
            });
        }
    }

    fn submit_after(&mut self, event: foca::Timer<Identity>, after: Duration) {
        let timer = match event {
            foca::Timer::ProbeRandomMember(token) => SwimTimer::Probe { token },
            foca::Timer::SendIndirectProbe { probed_id, token } => SwimTimer::IndirectProbe {
                probed: probed_id,
                token,
            },
            foca::Timer::ChangeSuspectToDown {
                member_id,
                incarnation,
                token,
            } => {
                self.ping_suspect(member_id, incarnation);
                SwimTimer::Suspicion {
                    suspect: member_id,
                    incarnation,
                    token,
                }
            }
            foca::Timer::PeriodicAnnounce(_)
            | foca::Timer::PeriodicAnnounceDown(_)
            | foca::Timer::PeriodicGossip(_)
            | foca::Timer::RemoveDown(_) => unreachable!("{event:?} is switched off"),
        };

        self.out.push(SwimEffect::Arm {
            at: self.now + after,
            timer,
        });
    }
}
