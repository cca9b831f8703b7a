//! Tests of clusters of failure detectors on a seeded, simulated network. Times are measured in probe
//! intervals. All nodes start at the same time, so their intervals coincide.

mod world;

use alloc::vec::Vec;

use quickcheck::{Arbitrary, Gen};

use self::world::{INTERVAL, World};
use super::codec::{PACKET_BYTES_MAX, Packet};
use super::*;

/// Returns a cluster that has run for long enough that every node has heard from every other node.
fn settled_world(nodes: u64, seed: u64) -> World {
    let mut world = World::new(nodes, seed);
    world.run_intervals(2 * nodes);
    assert_eq!(world.log, [], "nothing has happened");
    world
}

/// Returns the number of periods until any node suspects a node that crashed just before a period.
fn periods_to_first_suspicion(nodes: u64, seed: u64) -> u64 {
    let mut world = World::new(nodes, seed);
    let victim = NodeId(seed % nodes);
    // Let the node crash at different points in a round of probes.
    world.run_intervals(4 + seed / nodes % (nodes - 1));
    let crashed = world.crash(victim);
    for period in 1.. {
        world.run_intervals(1);
        if world.is_suspected_by_any(victim) {
            assert_eq!(
                crashed + INTERVAL * u32::try_from(period).expect("the number fits"),
                world.now
            );
            return period;
        }
    }
    unreachable!("the loop has no upper bound");
}

/// In each period, each of n - 1 nodes probes one other node at random. The expected number of periods until
/// any of them probes the crashed node is therefore 1 / (1 - (1 - 1/(n-1))^(n-1)). The nodes are actually
/// probed in turn, which makes it a little less.
#[test]
#[ignore = "second tier: slow"]
fn the_first_suspicion_takes_as_long_as_theory_says() {
    const SEEDS: u64 = 600;
    for (nodes, theory_thousandths) in [(8, 1_515), (16, 1_551), (32, 1_567)] {
        let periods: u64 = (0..SEEDS)
            .map(|seed| periods_to_first_suspicion(nodes, seed))
            .sum();
        let mean_thousandths = periods * 1_000 / SEEDS;
        assert!(
            mean_thousandths.abs_diff(theory_thousandths) * 10 <= theory_thousandths,
            "{nodes} nodes: {mean_thousandths} thousandths of a period instead of {theory_thousandths}"
        );
    }
}

/// With round-robin probing, each node probes every other node at least once in 2n - 1 periods, whatever the
/// order. The probe itself takes one period, and then the suspicion has to time out. Updates from other nodes
/// can only make this faster.
#[test]
fn all_nodes_find_a_crashed_node_down_within_the_bound() {
    for (nodes, seed) in [(2, 1), (3, 2), (8, 3), (8, 4), (16, 5), (32, 6), (32, 7)] {
        let mut world = settled_world(nodes, seed);
        let victim = NodeId(seed % nodes);
        let crashed = world.crash(victim);
        let suspicion = suspicion(INTERVAL, usize::try_from(nodes).expect("the number fits"));
        let bound = INTERVAL * u32::try_from(2 * nodes).expect("the number fits") + suspicion;
        let took = world.run_until("all consider it down", bound, |world| {
            world.is_down_for_all(victim)
        });
        assert!(
            took.since(crashed) > suspicion,
            "the suspected node had time to refute the suspicion"
        );
        assert_eq!(
            world.down_count(),
            nodes - 1,
            "each member declares only the crashed node down, once"
        );
        world.run_intervals(20);
        assert_eq!(
            world.down_count(),
            nodes - 1,
            "no member changes its status afterwards"
        );
    }
}

/// With the default number of retransmissions, the news that a node is down reaches all nodes within a few
/// periods after the first suspicion timed out. Each node by itself would need much longer to find out.
#[test]
#[ignore = "second tier: slow"]
fn news_that_a_node_is_down_spreads_in_a_few_periods() {
    for seed in 0..20 {
        let mut world = settled_world(32, seed);
        let victim = NodeId(seed);
        world.crash(victim);
        let bound = INTERVAL * 100;
        let first = world.run_until("some node considers it down", bound, |world| {
            world.down_count() > 0
        });
        let all = world.run_until("all consider it down", bound, |world| {
            world.is_down_for_all(victim)
        });
        assert!(all.since(first) <= INTERVAL * 8, "{:?}", all.since(first));
    }
}

#[test]
fn a_one_way_cut_towards_one_peer_declares_no_node_down() {
    let mut world = settled_world(8, 1);
    world.cut(NodeId(2), NodeId(5));
    world.run_intervals(300);
    assert_eq!(world.log, []);
}

#[test]
fn a_cut_in_both_directions_between_two_nodes_declares_no_node_down() {
    let mut world = settled_world(8, 2);
    world.cut(NodeId(2), NodeId(5));
    world.cut(NodeId(5), NodeId(2));
    world.run_intervals(300);
    assert_eq!(world.log, []);
}

#[test]
fn a_lossy_network_raises_suspicions_that_are_refuted_under_the_same_identity() {
    let mut world = settled_world(16, 3);
    world.loss_percent = 20;
    world.run_intervals(500);
    assert!(world.suspicions > 0, "nothing was tested");
    assert_eq!(world.log, []);
    assert!(world.identities().all(|identity| identity.renewal == 0));
}

#[test]
fn a_node_that_restarts_after_it_was_declared_down_is_alive_everywhere_quickly() {
    let mut world = settled_world(16, 4);
    let victim = NodeId(9);
    world.crash(victim);
    world.run_until("all consider it down", INTERVAL * 100, |world| {
        world.is_down_for_all(victim)
    });
    let back = world.start(victim, 2);
    world.run_until(
        "the nodes that it contacts consider it up",
        INTERVAL / 20,
        |world| world.alive_count() >= 3,
    );
    let alive = world.run_until("it is alive everywhere", INTERVAL * 8, |world| {
        !world.is_down_for_any(victim)
    });
    assert!(alive > back);
    world.run_intervals(50);
    assert_eq!((world.down_count(), world.alive_count()), (15, 15), "once each");
}

#[test]
fn a_node_that_restarts_quickly_is_never_down() {
    for seed in 0..20 {
        let mut world = settled_world(8, seed);
        world.crash(NodeId(3));
        world.run_intervals(seed % 3);
        world.start(NodeId(3), 2);
        world.run_intervals(50);
        assert_eq!(world.log, []);
    }
}

/// A node has an old boot count if it starts on a stale disk, for example.
#[test]
fn a_node_that_starts_with_an_old_boot_number_is_still_found_alive() {
    for (boot, old_boot) in [(2, 1), (7, 0), (7, 7)] {
        let mut world = settled_world(8, 5);
        let victim = NodeId(3);
        world.crash(victim);
        world.start(victim, boot);
        world.run_intervals(20);
        world.crash(victim);
        world.run_until("all consider it down", INTERVAL * 40, |world| {
            world.is_down_for_all(victim)
        });
        world.start(victim, old_boot);
        world.run_until("it is alive everywhere", INTERVAL * 12, |world| {
            !world.is_down_for_any(victim)
        });
        let down_count = world.down_count();
        let alive_count = world.alive_count();
        world.run_intervals(50);
        assert_eq!(
            (world.down_count(), world.alive_count()),
            (down_count, alive_count),
            "no member changes its status afterwards"
        );
    }
}

#[test]
fn both_sides_of_a_partition_find_each_other_down_and_recover_afterwards() {
    for (nodes, side, seed) in [
        (2, 1, 1),
        (3, 1, 2),
        (8, 1, 3),
        (8, 4, 4),
        (16, 5, 5),
        (32, 16, 6),
    ] {
        let mut world = settled_world(nodes, seed);
        world.partition(side);
        world.run_until("each side considers the other down", INTERVAL * 200, |world| {
            world.down_count() == 2 * side * (nodes - side)
        });
        world.run_intervals(100);
        assert_eq!(
            world.down_count(),
            2 * side * (nodes - side),
            "only members of the other side are declared down"
        );
        world.heal();
        world.run_until("all are alive", INTERVAL * 20, World::all_are_alive);
        world.run_intervals(100);
        assert!(world.all_are_alive());
        assert_eq!(world.ignored(), IgnoredSwimMessages::default());
    }
}

#[test]
fn a_removed_member_is_forgotten_and_does_not_return_through_late_news() {
    let mut world = settled_world(8, 6);
    let removed = NodeId(4);
    let rest: Vec<NodeId> = (0..8).map(NodeId).filter(|&node| node != removed).collect();
    // Only half of the other nodes know yet that the member was removed.
    for node in [0, 1, 2, 3] {
        world.set_members(NodeId(node), &rest);
    }
    world.run_intervals(30);
    world.crash(removed);
    world.run_until(
        "the nodes that still list it consider it down",
        INTERVAL * 50,
        |world| world.down_count() == 3,
    );
    world.run_intervals(30);
    let by: Vec<NodeId> = world.log.iter().map(|&(_, by, _)| by).collect();
    assert!(by.iter().all(|&by| by > removed), "{by:?}");
    // After its removal, a member that is down no longer counts as down, and gets no announcements.
    for node in [5, 6, 7] {
        world.set_members(NodeId(node), &rest);
    }
    assert!(!world.is_down_for_any(removed));
    let sent = world.sent_to(removed);
    world.run_intervals(30);
    assert_eq!(world.sent_to(removed), sent);
}

#[test]
fn a_member_that_is_added_or_comes_back_under_its_name_is_probed() {
    let mut world = settled_world(4, 7);
    let all = [0, 1, 2, 3].map(NodeId);
    let old = [0, 1, 2].map(NodeId);
    for node in old {
        world.set_members(node, &old);
    }
    world.crash(NodeId(3));
    world.run_intervals(20);
    assert_eq!(world.log, []);
    for node in old {
        world.set_members(node, &all);
    }
    world.run_until("all consider it down", INTERVAL * 20, |world| {
        world.is_down_for_all(NodeId(3))
    });
    world.start(NodeId(3), 1);
    world.run_until("all are alive", INTERVAL * 10, World::all_are_alive);
}

#[test]
fn the_same_seed_has_the_same_effects() {
    let run = |seed| {
        let mut world = World::new(12, seed);
        world.loss_percent = 10;
        world.run_intervals(20);
        world.partition(5);
        world.run_intervals(40);
        world.heal();
        world.run_intervals(20);
        world.digest
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}

/// Without faults, each node sends two messages per period: a ping and an answer.
#[test]
#[ignore = "second tier: slow"]
fn load_per_node_does_not_grow_with_the_cluster() {
    for nodes in [4, 32, 128] {
        let mut world = settled_world(nodes, 8);
        let before = world.sent;
        world.run_intervals(50);
        assert_eq!(world.sent - before, 2 * 50 * nodes);
    }
}

#[test]
fn packets_are_bounded_when_a_big_cluster_starts_at_once() {
    let mut world = World::new(200, 9);
    world.run_intervals(10);
    assert!(
        world.longest > PACKET_BYTES_MAX - 50,
        "full ones were sent: {}",
        world.longest
    );
    assert!(world.longest <= PACKET_BYTES_MAX);
    assert_eq!(world.log, []);
}

fn single_node(peers: u64) -> (Swim, Vec<SwimEffect>) {
    let mut out = Vec::new();
    let mut swim = Swim::new(NodeId(0), 1, INTERVAL, [7; 32]);
    let members: Vec<NodeId> = (0..=peers).map(NodeId).collect();
    swim.set_members(Instant(0), &members, &mut out);
    (swim, out)
}

#[test]
fn an_empty_message_is_called_malformed() {
    let error = Packet::decode(&[]).expect_err("no header");
    assert_eq!(alloc::format!("{error}"), "malformed failure-detection message");
}

#[test]
fn malformed_messages_are_counted_and_ignored() {
    fn is_lawful(mut payloads: Vec<Vec<u8>>) -> bool {
        // A few random bytes can be a packet.
        payloads.retain(|payload| Packet::decode(payload).is_err());
        let (mut swim, mut out) = single_node(3);
        let effects = out.len();
        let count = payloads.len() as u64;
        for payload in payloads {
            swim.handle(Instant(1), NodeId(1), &payload, &mut out);
        }
        swim.ignored().malformed == count && out.len() == effects
    }
    cartwheel_laws::checker().quickcheck(is_lawful as fn(Vec<Vec<u8>>) -> bool);
}

/// A packet that can be decoded. It contains small numbers, so that it often concerns an existing node.
#[derive(Clone, Debug)]
struct AnyPacket {
    from: u64,
    bytes: Vec<u8>,
}

fn any_identity(g: &mut Gen) -> Identity {
    let boot = if u8::arbitrary(g) < 4 {
        u64::MAX
    } else {
        u64::arbitrary(g) % 3
    };
    let renewal = if u8::arbitrary(g) < 4 {
        u32::MAX
    } else {
        u32::arbitrary(g) % 3
    };
    Identity {
        node: NodeId(u64::arbitrary(g) % 5),
        boot,
        renewal,
    }
}

fn any_member(g: &mut Gen) -> Member<Identity> {
    let state = *g
        .choose(&[State::Alive, State::Suspect, State::Down])
        .expect("the list is not empty");
    let incarnation = if bool::arbitrary(g) {
        u16::arbitrary(g) % 3
    } else {
        u16::MAX
    };
    Member::new(any_identity(g), incarnation, state)
}

impl Arbitrary for AnyPacket {
    fn arbitrary(g: &mut Gen) -> Self {
        let src = Identity {
            node: NodeId(1 + u64::arbitrary(g) % 4),
            ..any_identity(g)
        };
        let dst = Identity {
            node: NodeId(0),
            ..any_identity(g)
        };
        let about = any_identity(g);
        let probe_number = u8::arbitrary(g) % 4;
        let message = match u8::arbitrary(g) % 10 {
            0 => Message::Ping(probe_number),
            1 => Message::Ack(probe_number),
            2 => Message::PingReq {
                target: about,
                probe_number,
            },
            3 => Message::IndirectPing {
                origin: about,
                probe_number,
            },
            4 => Message::IndirectAck {
                target: about,
                probe_number,
            },
            5 => Message::ForwardedAck {
                origin: about,
                probe_number,
            },
            6 => Message::Announce,
            7 => Message::Feed,
            8 => Message::Gossip,
            _ => Message::TurnUndead,
        };
        let has_no_news = matches!(message, Message::Announce | Message::TurnUndead);
        let count = if has_no_news { 0 } else { usize::arbitrary(g) % 4 };
        let news = (0..count).map(|_| any_member(g)).collect();
        let header = foca::Header {
            src,
            src_incarnation: u16::arbitrary(g) % 3,
            dst,
            message,
        };
        let packet = Packet { header, news };
        let mut bytes = packet.encode().expect("encodable");
        assert_eq!(Packet::decode(&bytes), Ok(packet));
        if u8::arbitrary(g) < 30 {
            let index = usize::arbitrary(g) % bytes.len();
            bytes[index] = u8::arbitrary(g);
        }
        Self {
            from: src.node.0,
            bytes,
        }
    }
}

fn is_answer(payload: &[u8]) -> bool {
    let message = Packet::decode(payload)
        .expect("own packets decode")
        .header
        .message;
    matches!(message, Message::Ack(_) | Message::IndirectAck { .. })
}

/// Sends random packets from members and unknown nodes, with timers in between. The failure detector must not
/// panic, and must know only members. Unknown nodes must get nothing but answers, and no packet may be too
/// long. `Down` and `Alive` must alternate for each node.
#[test]
fn random_packets_break_no_invariant() {
    fn is_lawful(packets: Vec<AnyPacket>) -> bool {
        let (mut swim, mut out) = single_node(3);
        let mut timers = BTreeSet::new();
        let mut down = BTreeSet::new();
        let mut now = Instant(0);
        for AnyPacket { from, bytes } in packets {
            swim.handle(now, NodeId(from), &bytes, &mut out);
            now = now + INTERVAL / 4;
            while let Some((_, timer)) = timers.first().copied().filter(|&(at, _)| at <= now) {
                timers.pop_first();
                swim.on_timer(now, timer, &mut out);
            }
            for effect in out.drain(..) {
                let is_allowed = match effect {
                    SwimEffect::Send { to, payload } => {
                        ((1..=3).contains(&to.0) || to.0 == from && is_answer(&payload))
                            && payload.len() <= PACKET_BYTES_MAX
                    }
                    SwimEffect::Arm { at, timer } => {
                        timers.insert((at, timer));
                        true
                    }
                    SwimEffect::Down(node) => down.insert(node),
                    SwimEffect::Alive(node) => down.remove(&node),
                };
                if !is_allowed {
                    return false;
                }
            }
        }
        let known = swim.foca.iter_membership_state().map(|member| member.id().node);
        swim.down().eq(down) && swim.members.nodes().eq(known.collect::<BTreeSet<_>>())
    }
    cartwheel_laws::checker()
        .tests(2_000)
        .quickcheck(is_lawful as fn(Vec<AnyPacket>) -> bool);
}
